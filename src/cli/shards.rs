//! Writes and merges the result files of `sim --shard` and `check --shard`.
//!
//! Each shard writes one file when it finishes, and starts again from the beginning if it is
//! interrupted. Campaigns can be resumed, so they use a log instead.

use std::fs;
use std::path::{Path, PathBuf};

use rashomon_harness::campaign::Shard;
use rashomon_harness::text_file;
use rashomon_harness::version::Versioned;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::output::OutputKind;

/// The result file of a finished shard.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ShardResult<W, S> {
    /// Identifies the command and input that were split into shards. Only results with equal values
    /// can be merged.
    work: W,
    shard: Shard,
    summary: S,
}

/// The merged results of several shards.
#[derive(Debug)]
pub(super) struct MergedShards<W, S> {
    pub(super) work: W,
    pub(super) summary: S,
    /// Shards without a result file.
    pub(super) missing: Vec<Shard>,
}

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// Atomically writes the result file of a shard to `directory`. The file name starts with `stem`.
pub(super) fn write_result<W: Serialize, S: Serialize>(
    directory: &Path,
    stem: &str,
    (work, shard, summary): (W, Shard, S),
) -> Fallible<()> {
    let Shard { index, count } = shard;
    let path = directory.join(format!("{stem}-{index}-of-{count}.json"));
    let text = serde_json::to_vec(&Versioned::new(ShardResult { work, shard, summary }))?;
    fs::create_dir_all(directory)
        .and_then(|()| OutputKind::Shard.check(&path))
        .and_then(|()| text_file::replace(&path, &std::process::id().to_string(), &text))
        .map_err(|error| format!("cannot write {}: {error}", path.display()).into())
}

/// Reads the shard result files in `directories` whose names start with `stem`.
pub(super) fn read_results<W: DeserializeOwned, S: DeserializeOwned>(
    directories: &[PathBuf],
    stem: &str,
) -> Fallible<Vec<ShardResult<W, S>>> {
    let mut results = Vec::new();
    for directory in directories {
        let entries = fs::read_dir(directory)
            .map_err(|error| format!("cannot read {}: {error}", directory.display()))?;
        let is_result = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let rest = name.strip_prefix(stem).and_then(|rest| rest.strip_prefix('-'));
            rest.is_some_and(|rest| rest.ends_with(".json"))
        };
        let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        paths.retain(is_result);
        paths.sort();
        for path in paths {
            let failed = |error: &dyn std::fmt::Display| {
                format!("{} is not a valid shard result: {error}", path.display())
            };
            let text = fs::read(&path).map_err(|error| failed(&error))?;
            results.push(serde_json::from_slice(&text).map_err(|error| failed(&error))?);
        }
    }
    Ok(results)
}

/// Merges shard results in shard order, using `add`. Returns `None` if there are none.
pub(super) fn merge<W: PartialEq + std::fmt::Display, S>(
    mut shards: Vec<ShardResult<W, S>>,
    add: impl Fn(&mut S, S),
) -> Fallible<Option<MergedShards<W, S>>> {
    shards.sort_by_key(|it| it.shard);
    shards.dedup_by_key(|it| it.shard);
    let mut shards = shards.into_iter();
    let Some(ShardResult { work, shard, mut summary }) = shards.next() else { return Ok(None) };
    let mut present = vec![shard];
    for ShardResult { work: other, shard: later, summary: more } in shards {
        if other != work || later.count != shard.count {
            let (one, other) = (
                format!("{work}, in {} shards", shard.count),
                format!("{other}, in {} shards", later.count),
            );
            return Err(format!(
                "cannot merge shards that come from different commands:\n  {one}\n  {other}"
            )
            .into());
        }
        present.push(later);
        add(&mut summary, more);
    }
    let all = (1..=shard.count).map(|index| Shard { index, ..shard });
    let missing = all.filter(|shard| !present.contains(shard)).collect();
    Ok(Some(MergedShards { work, summary, missing }))
}

/// Formats the list of missing shards.
pub(super) fn describe_missing(missing: &[Shard]) -> String {
    let missing: Vec<String> = missing.iter().map(Shard::to_string).collect();
    format!("incomplete: shard {}", missing.join(", "))
}
