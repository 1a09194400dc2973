//! Seeds in several parts, each on a machine of its own: what each leaves, and what they come to together.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use rashomon_checker::verdict::FindingKind;
use rashomon_harness::campaign::Shard;
use rashomon_simulator::Settings;
use serde::{Deserialize, Serialize};

use super::summary::{Summary, tell};
use crate::cli::shards::{self, Merged};
use crate::exit::Exit;

/// How the names of these files begin.
const STEM: &str = "seeds";

/// All seeds, of which each shard has a part.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Seeds {
    /// The command that runs seed 0: it holds every setting.
    command: String,
    first: u64,
    last: u64,
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} and seeds {}..{}", self.command, self.first, self.last)
    }
}

impl Seeds {
    pub(super) fn of(settings: &Settings, seeds: &RangeInclusive<u64>) -> Self {
        Seeds { command: settings.command(0), first: *seeds.start(), last: *seeds.end() }
    }

    /// Those of a shard, if there are any.
    pub(super) fn of_shard(&self, shard: Shard) -> Option<RangeInclusive<u64>> {
        shard.slice(self.first, self.last).map(|(first, last)| first..=last)
    }

    /// Leaves what came of a shard.
    pub(super) fn complete(
        self,
        directory: &Path,
        shard: Shard,
        summary: Summary,
    ) -> Result<(), Box<dyn std::error::Error>> {
        shards::complete(directory, STEM, (self, shard, summary))
    }
}

/// Tells what all shards in some directories came to; `None` if there are none.
pub(in crate::cli) fn merge(
    directories: &[PathBuf],
    json: bool,
) -> Result<Option<Exit>, Box<dyn std::error::Error>> {
    let left = shards::read::<Seeds, Summary>(directories, STEM)?;
    let Some(merged) = shards::merge(left, Summary::add)? else { return Ok(None) };
    let Merged { work, mut summary, mut missing } = merged;
    missing.retain(|shard| work.of_shard(*shard).is_some());
    if !missing.is_empty() {
        summary.verdict = summary.verdict.worst(FindingKind::MissingShards.verdict());
    }
    tell(&summary, json);
    if !missing.is_empty() {
        tell!("{}", shards::not_complete(&missing));
    }
    Ok(Some(summary.verdict.into()))
}
