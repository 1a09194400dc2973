//! `rashomon sim --shard`: splits a seed range across machines, and merges the results.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::Path;

use rashomon_checker::VerdictKind;
use rashomon_harness::campaign::Shard;
use rashomon_nemesis::verbs;
use rashomon_simulator::Settings;
use serde::{Deserialize, Serialize};

use super::summary::{Summary, print_summary};
use crate::cli::shared::shards::{self, ShardResult, Work};
use crate::exit::Exit;

/// The full seed range and the settings that all shards share.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::cli) struct ShardedSeeds {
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
        summary: &Summary,
    ) -> Result<(), Box<dyn std::error::Error>> {
        shards::write_result(directory, (self, shard, summary))
    }
}

impl Work for ShardedSeeds {
    const PREFIX: &str = "seeds";
    type Summary = Summary;

    fn add(summary: &mut Summary, later: Summary) {
        summary.add(later);
    }

    fn is_empty_in(&self, shard: Shard) -> bool {
        self.of_shard(shard).is_none()
    }
}

/// Prints the merged results of shards, and returns the exit code.
pub(in crate::cli) fn print_merged(merged: ShardResult<ShardedSeeds>, json: bool) -> Exit {
    let (incomplete, mut summary) = (merged.incomplete(), merged.summary);
    let verdicts = incomplete.iter().map(|finding| finding.kind.verdict());
    summary.verdict = verdicts.fold(summary.verdict, VerdictKind::worst);
    print_summary(&summary, json);
    if let Some(finding) = incomplete {
        print_stderr!("{}", finding.message);
    }
    summary.verdict.into()
}
