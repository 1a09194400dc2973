//! Merges the results of shards, and writes the result files of `check --shard`.
//!
//! A shard of that command writes one file when it finishes, and starts again from the
//! beginning if it is interrupted. Campaigns can be resumed, so they use a log instead.

use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::anyhow;
use rashomon_campaign::internal::output::OutputKind;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_harness::internal::directory::run_dir::create_output_directory;
use rashomon_harness::internal::migrate::{self, Upgrade};
use rashomon_harness::internal::run_files::version::Versioned;
use rashomon_harness::internal::text::text_file;
use rashomon_search::campaign::plan::Shard;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The stored results of one or more shards of a command.
pub(crate) trait Mergeable: Sized {
    /// Reads the results of this kind in `directory`.
    fn read(directory: &Path) -> anyhow::Result<Vec<Self>>;

    /// Returns the key by which results are sorted before they are merged.
    fn position(&self) -> Shard;

    /// Adds the results of other shards.
    ///
    /// # Errors
    /// If they come from another command. Returns a description of each command.
    fn add(&mut self, other: Self) -> Result<(), [String; 2]>;
}

/// Merges all results of one kind in `directories`. Returns `None` if there are none.
pub(crate) fn merge<M: Mergeable>(directories: &[PathBuf]) -> anyhow::Result<Option<M>> {
    let mut parts = Vec::new();
    for directory in directories {
        parts.extend(M::read(directory)?);
    }
    sort::by(&mut parts, M::position);
    let mut parts = parts.into_iter();
    let Some(mut merged) = parts.next() else { return Ok(None) };
    parts.try_for_each(|part| merged.add(part)).map_err(|[one, other]| {
        anyhow!("cannot merge shards that come from different commands:\n  {one}\n  {other}")
    })?;
    Ok(Some(merged))
}

/// The command and input that were split into shards. Only results of equal work can be merged.
pub(crate) trait Work: PartialEq + fmt::Display + Serialize + DeserializeOwned {
    /// File name prefix of the results.
    const PREFIX: &str;
    /// Converts a stored result to the current format.
    const UPGRADE: Upgrade;
    /// The result of a shard.
    type Summary: Serialize + DeserializeOwned;

    /// Adds the result of a later shard to `summary`.
    fn add(summary: &mut Self::Summary, later: Self::Summary);

    /// Returns `true` if `shard` has nothing to do, and so writes no result.
    fn is_empty_in(&self, _shard: Shard) -> bool {
        false
    }
}

/// The result file of a finished shard, or several merged ones.
#[derive(Serialize, Deserialize)]
pub(crate) struct ShardResult<W, S = <W as Work>::Summary> {
    pub(crate) work: W,
    shard: Shard,
    pub(crate) summary: S,
    /// The other shards that have been merged in, in ascending order.
    #[serde(skip)]
    added: Vec<Shard>,
}

/// Atomically writes the result file of a shard to `directory`.
pub(crate) fn write_result<W: Work>(
    directory: &Path,
    (work, shard, summary): (W, Shard, &W::Summary),
) -> anyhow::Result<()> {
    let path = directory.join(format!("{}-{}-of-{}.json", W::PREFIX, shard.index, shard.count));
    let result = ShardResult { work, shard, summary, added: Vec::new() };
    let text = serde_json::to_vec(&Versioned::new(result))?;
    create_output_directory(directory)
        .and_then(|()| OutputKind::Shard.check(&path))
        .and_then(|()| text_file::replace(&path, &text))
        .map_err(|error| anyhow!("cannot write {}: {error}", path.display()))
}

impl<W: Work> ShardResult<W> {
    fn includes(&self, shard: Shard) -> bool {
        shard == self.shard || self.added.binary_search(&shard).is_ok()
    }

    /// Returns the finding that lists the shards without a result, if there are any.
    pub(crate) fn incomplete(&self) -> Option<Finding> {
        let is_complete = |shard| self.includes(shard) || self.work.is_empty_in(shard);
        Shard::finding(&Shard::missing(self.shard.count, is_complete))
    }
}

impl<W: Work> Mergeable for ShardResult<W> {
    fn read(directory: &Path) -> anyhow::Result<Vec<Self>> {
        let entries = fs::read_dir(directory)
            .map_err(|error| anyhow!("cannot read {}: {error}", directory.display()))?;
        let is_result = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let rest = name.strip_prefix(W::PREFIX).and_then(|rest| rest.strip_prefix('-'));
            rest.is_some_and(|rest| rest.ends_with(".json"))
        };
        let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        paths.retain(is_result);
        paths.sort();
        let read = |path: &PathBuf| {
            let failed = |error: &dyn fmt::Display| {
                anyhow!("{} is not a valid shard result: {error}", path.display())
            };
            let text = fs::read(path).map_err(|error| failed(&error))?;
            migrate::from_json(&text, W::UPGRADE).map_err(|error| failed(&error))
        };
        paths.iter().map(read).collect()
    }

    fn position(&self) -> Shard {
        self.shard
    }

    fn add(&mut self, other: Self) -> Result<(), [String; 2]> {
        if other.work != self.work || other.shard.count != self.shard.count {
            return Err(
                [&*self, &other].map(|it| format!("{}, in {} shards", it.work, it.shard.count))
            );
        }
        if !self.includes(other.shard) {
            self.added.push(other.shard);
            W::add(&mut self.summary, other.summary);
        }
        Ok(())
    }
}
