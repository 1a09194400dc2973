//! `rashomon sim --shard`: splits a seed range across machines, and merges the results.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::SystemTime;

use rashomon_checker::VerdictKind;
use rashomon_harness::internal::migrate::{self, Upgrade};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::summary::SummaryView;
use rashomon_search::campaign::plan::Shard;
use rashomon_simulator::Settings;
use serde::{Deserialize, Serialize};

use super::summary::{Summary, print_summary, view};
use crate::cli::shared::shards::{self, ShardResult, Work};
use crate::exit::Exit;

/// The name of a directory with the result of an unsharded range, between its time and its seeds.
const WHOLE_RESULT_NAME: &str = "sim-seeds";

/// The full seed range and the settings that all shards share.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::cli) struct ShardedSeeds {
    /// The command that runs seed 0, which includes every setting.
    command: String,
    first: u64,
    last: u64,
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

    /// Writes the result of all seeds to a new directory in `parent`, where `report` finds it.
    pub(super) fn write_whole_result(
        self,
        parent: &Path,
        summary: &Summary,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let name = format!("{WHOLE_RESULT_NAME}-{}-to-{}", self.first, self.last);
        let directory = RunDir::create(parent, &name, SystemTime::now()).map_err(|error| {
            format!("cannot create a directory in {}: {error}", parent.display())
        })?;
        self.write_result(directory.path(), Shard::WHOLE, summary)
    }

    /// Returns whether [`Self::write_whole_result`] created `directory`, which is then no shard.
    pub(in crate::cli) fn is_whole_result(directory: &Path) -> bool {
        let name = directory.file_name().unwrap_or_default().to_string_lossy();
        name.contains(&format!("Z-{WHOLE_RESULT_NAME}-"))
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
    const UPGRADE: Upgrade = migrate::shards::upgrade_seeds;
    type Summary = Summary;

    fn add(summary: &mut Summary, later: Summary) {
        summary.add(later);
    }

    fn is_empty_in(&self, shard: Shard) -> bool {
        self.of_shard(shard).is_none()
    }
}

/// Returns the summary of the `merged` shards, and the message that names the missing ones.
fn summary_of(merged: ShardResult<ShardedSeeds>) -> (Summary, Option<String>) {
    let (incomplete, mut summary) = (merged.incomplete(), merged.summary);
    let verdicts = incomplete.iter().map(|finding| finding.kind.verdict());
    summary.verdict = verdicts.fold(summary.verdict, VerdictKind::worst);
    // Only a signal ends the seeds early without a violation.
    let planned = merged.work.last.saturating_sub(merged.work.first).saturating_add(1);
    let interruption = summary.interruption(planned).filter(|_| summary.coverage.violations == 0);
    (summary, incomplete.map(|finding| finding.message).or(interruption))
}

/// Returns the view of the `merged` shards for a page, and the exit code.
pub(in crate::cli) fn merged_view(merged: ShardResult<ShardedSeeds>) -> (SummaryView, Exit) {
    let (summary, incomplete) = summary_of(merged);
    let mut view = view(&summary);
    view.title = "simulation".into();
    view.sentence.extend(incomplete.map(|shards| format!("; {shards}")));
    (view, summary.verdict.into())
}

/// Prints the merged results of shards, and returns the exit code.
pub(in crate::cli) fn print_merged(merged: ShardResult<ShardedSeeds>, json: bool) -> Exit {
    let (summary, incomplete) = summary_of(merged);
    if let Some(shards) = &incomplete {
        print_stderr!("{shards}");
    }
    print_summary(&summary, incomplete.as_deref(), json);
    summary.verdict.into()
}
