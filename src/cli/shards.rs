//! What the shards of some work leave in a directory, and what they come to together.
//!
//! Campaigns have records that a killed one goes on from, and files of their own. Here is what is enough for work
//! that is done again from the start: simulated seeds, and histories judged by key.

use std::fs;
use std::path::{Path, PathBuf};

use rashomon_harness::campaign::Shard;
use rashomon_harness::text_file;
use rashomon_harness::version::Versioned;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::output::Output;

/// The file of a shard that is complete.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Complete<W, S> {
    /// All the work, of which the shard did a part: other work has another one.
    work: W,
    shard: Shard,
    summary: S,
}

/// What some shards come to.
#[derive(Debug)]
pub(super) struct Merged<W, S> {
    pub(super) work: W,
    pub(super) summary: S,
    /// Shards that left nothing.
    pub(super) missing: Vec<Shard>,
}

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// Leaves what came of a shard, by a rename: a file that is there is complete. `stem` begins its name.
pub(super) fn complete<W: Serialize, S: Serialize>(
    directory: &Path,
    stem: &str,
    (work, shard, summary): (W, Shard, S),
) -> Fallible<()> {
    let Shard { index, count } = shard;
    let path = directory.join(format!("{stem}-{index}-of-{count}.json"));
    let text = serde_json::to_vec(&Versioned::new(Complete { work, shard, summary }))?;
    fs::create_dir_all(directory)
        .and_then(|()| Output::Shard.check(&path))
        .and_then(|()| text_file::replace(&path, &std::process::id().to_string(), &text))
        .map_err(|error| format!("cannot write {}: {error}", path.display()).into())
}

/// What shards left in some directories.
pub(super) fn read<W: DeserializeOwned, S: DeserializeOwned>(
    directories: &[PathBuf],
    stem: &str,
) -> Fallible<Vec<Complete<W, S>>> {
    let mut complete = Vec::new();
    for directory in directories {
        let entries = fs::read_dir(directory)
            .map_err(|error| format!("cannot read {}: {error}", directory.display()))?;
        let is_left = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let rest = name.strip_prefix(stem).and_then(|rest| rest.strip_prefix('-'));
            rest.is_some_and(|rest| rest.ends_with(".json"))
        };
        let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        paths.retain(is_left);
        paths.sort();
        for path in paths {
            let failed = |error: &dyn std::fmt::Display| {
                format!("{} is not what a shard leaves: {error}", path.display())
            };
            let text = fs::read(&path).map_err(|error| failed(&error))?;
            complete.push(serde_json::from_slice(&text).map_err(|error| failed(&error))?);
        }
    }
    Ok(complete)
}

/// Adds up what shards left, in their order; `None` if there is nothing.
pub(super) fn merge<W: PartialEq + std::fmt::Display, S>(
    mut shards: Vec<Complete<W, S>>,
    add: impl Fn(&mut S, S),
) -> Fallible<Option<Merged<W, S>>> {
    shards.sort_by_key(|it| it.shard);
    shards.dedup_by_key(|it| it.shard);
    let mut shards = shards.into_iter();
    let Some(Complete { work, shard, mut summary }) = shards.next() else { return Ok(None) };
    let mut there = vec![shard];
    for Complete { work: other, shard: later, summary: more } in shards {
        if other != work || later.count != shard.count {
            let (one, other) =
                (format!("{work} in {}", shard.count), format!("{other} in {}", later.count));
            return Err(format!("these are shards of different work:\n  {one}\n  {other}").into());
        }
        there.push(later);
        add(&mut summary, more);
    }
    let all = (1..=shard.count).map(|index| Shard { index, ..shard });
    let missing = all.filter(|shard| !there.contains(shard)).collect();
    Ok(Some(Merged { work, summary, missing }))
}

/// Which shards are missing, in words.
pub(super) fn not_complete(missing: &[Shard]) -> String {
    let missing: Vec<String> = missing.iter().map(Shard::to_string).collect();
    format!("not complete: shard {}", missing.join(", "))
}
