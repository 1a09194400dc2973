//! `rashomon sim --shard`: splits a seed range across machines, and merges the results.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use rashomon_checker::verdict::FindingKind;
use rashomon_harness::campaign::Shard;
use rashomon_nemesis::verbs;
use rashomon_simulator::Settings;
use serde::{Deserialize, Serialize};

use super::summary::{Summary, print_summary};
use crate::cli::shards::{self, MergedShards};
use crate::exit::Exit;

/// File name prefix of the shard results.
const RESULT_FILE_PREFIX: &str = "seeds";

/// The full seed range and the settings that all shards share.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ShardedSeeds {
    /// The command that runs seed 0, which includes every setting.
    command: String,
    first: u64,
    last: u64,
}

/// Treats old and new spellings of fault names in the command as equal, so that shards written by
/// an earlier release can be merged.
impl PartialEq for ShardedSeeds {
    fn eq(&self, other: &ShardedSeeds) -> bool {
        let key =
            |seeds: &ShardedSeeds| (verbs::to_current(&seeds.command), seeds.first, seeds.last);
        key(self) == key(other)
    }
}

impl fmt::Display for ShardedSeeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} and seeds {}..{}", self.command, self.first, self.last)
    }
}

impl ShardedSeeds {
    pub(super) fn of(settings: &Settings, seeds: &RangeInclusive<u64>) -> Self {
        ShardedSeeds { command: settings.command(0), first: *seeds.start(), last: *seeds.end() }
    }

    /// Returns the seeds of `shard`, or `None` if it has none.
    pub(super) fn of_shard(&self, shard: Shard) -> Option<RangeInclusive<u64>> {
        shard.slice(self.first, self.last).map(|(first, last)| first..=last)
    }

    /// Writes the result file of `shard` to `directory`.
    pub(super) fn write_result(
        self,
        directory: &Path,
        shard: Shard,
        summary: Summary,
    ) -> Result<(), Box<dyn std::error::Error>> {
        shards::write_result(directory, RESULT_FILE_PREFIX, (self, shard, summary))
    }
}

/// Merges and prints the shard results in `directories`. Returns `None` if there are none.
pub(in crate::cli) fn merge(
    directories: &[PathBuf],
    json: bool,
) -> Result<Option<Exit>, Box<dyn std::error::Error>> {
    let results = shards::read_results::<ShardedSeeds, Summary>(directories, RESULT_FILE_PREFIX)?;
    let Some(merged) = shards::merge(results, Summary::add)? else { return Ok(None) };
    let MergedShards { work, mut summary, mut missing } = merged;
    missing.retain(|shard| work.of_shard(*shard).is_some());
    if !missing.is_empty() {
        summary.verdict = summary.verdict.worst(FindingKind::MissingShards.verdict());
    }
    print_summary(&summary, json);
    if !missing.is_empty() {
        print_stderr!("{}", shards::describe_missing(&missing));
    }
    Ok(Some(summary.verdict.into()))
}
