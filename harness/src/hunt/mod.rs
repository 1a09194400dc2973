//! Hunts: campaigns that choose their own runs in order to find bugs without guidance.
//!
//! This module chooses runs and summarises results; it starts no processes. A hunt is a
//! [campaign](crate::campaign) with one cell. Each line of its log is an [`Entry`]: the usual
//! record plus a [`Note`] with hunt-specific data. The hunt's whole state is rebuilt from the log,
//! so it can be resumed, sharded and merged.
//!
//! | module | purpose |
//! |---|---|
//! | `space` | the settings, workloads and faults that a store supports |
//! | `trial` | one run: its setup and its timeline of faults |
//! | `generate`, `patterns`, `aimed` | random trials, with faults at fixed times or at crash points |
//! | `points` | crash point coverage, and the choice of points to try next |
//! | `outcome` | classifies a run's result as a finding or a documented weakness |
//! | `state` | the log entries, grouped into findings |
//! | `minimise` | shortens the timeline of a finding, and measures how often it reproduces |
//! | `summary` | the result |

mod aimed;
mod generate;
mod minimise;
mod outcome;
mod patterns;
mod points;
mod space;
mod state;
mod summary;
#[cfg(test)]
mod tests;
mod trial;
mod tried;

pub use minimise::{Attempts, Minimised, Phase, minimise};
pub use outcome::{Outcome, Weakness};
pub use space::{Choices, Space};
pub use state::{Entry, Hunt, Note, Reproduction};
pub use summary::{Covered, Finding, PointCounts, Summary, WeaknessSeen};
pub use trial::{Setup, Timeline, Trial};

use crate::campaign::{Cell, Part, Plan, Shard};
use crate::comparison::plan::Mode;
use crate::shell::quote;

/// Value of [`Cell::faults`] that marks a campaign as a hunt.
const HUNT_MARKER: &str = "hunt";
/// Number of run seeds reserved for each hunt seed.
const SEEDS_PER_HUNT: u64 = 1_000_000;

/// Returns the campaign plan for a hunt. It has more runs than any time budget allows.
pub fn plan(store: &str, bug: Option<&str>, seed: u32, shard: Shard) -> Plan {
    let planted = bug.map_or(String::new(), |bug| format!(" --bug {bug}"));
    let given = quote(crate::plan::as_given(store));
    let command = format!("rashomon hunt --store {given}{planted} --seed {seed}");
    let (store, bug) = (store.to_owned(), bug.map(str::to_owned));
    let cell = Cell { store, bug, workload: "all".into(), faults: HUNT_MARKER.into() };
    let first = u64::from(seed) * SEEDS_PER_HUNT;
    Plan {
        schema: Plan::SCHEMA,
        manner: Mode::Live,
        parts: vec![Part { cell, command }],
        first,
        last: first + SEEDS_PER_HUNT - 1,
        repeat: 1,
        shards: shard.count,
    }
}

/// Returns whether a campaign is a hunt.
pub fn is_hunt(plan: &Plan) -> bool {
    plan.parts.iter().any(|part| part.cell.faults == HUNT_MARKER)
}
