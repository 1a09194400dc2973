//! Hunts: campaigns that choose their own runs, to find bugs without a hint.
//!
//! This module decides and summarises; it starts no process. A hunt is a [campaign](crate::campaign) with one cell.
//! Each line of its log is an [`Entry`]: the usual record, and a [`Note`] with what the run contributed. All that a
//! hunt knows is rebuilt from these lines, so it can be resumed, sharded and merged.
//!
//! | module | job |
//! |---|---|
//! | `space` | the choices that a store offers |
//! | `trial` | one run: its setup and its timeline of faults |
//! | `generate`, `patterns`, `aimed` | random trials, with faults at fixed times or at crash points |
//! | `points` | which crash points were seen and tried, and which to try next |
//! | `outcome` | whether a run shows a finding or a documented weakness |
//! | `state` | the entries so far, grouped into findings |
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
use crate::comparison::plan::Manner;
use crate::shell::quote;

/// What the cell of a hunt has in place of kinds of fault.
const FAULTS: &str = "hunt";
/// The number of run seeds that belong to each seed of a hunt.
const SEEDS: u64 = 1_000_000;

/// Returns the campaign that a hunt is. It has more runs than any time budget allows.
pub fn plan(store: &str, bug: Option<&str>, seed: u32, shard: Shard) -> Plan {
    let planted = bug.map_or(String::new(), |bug| format!(" --bug {bug}"));
    let given = quote(crate::plan::as_given(store));
    let command = format!("rashomon hunt --store {given}{planted} --seed {seed}");
    let (store, bug) = (store.to_owned(), bug.map(str::to_owned));
    let cell = Cell { store, bug, workload: "all".into(), faults: FAULTS.into() };
    let first = u64::from(seed) * SEEDS;
    Plan {
        schema: Plan::SCHEMA,
        manner: Manner::Live,
        parts: vec![Part { cell, command }],
        first,
        last: first + SEEDS - 1,
        repeat: 1,
        shards: shard.count,
    }
}

/// Whether a campaign is a hunt.
pub fn is_hunt(plan: &Plan) -> bool {
    plan.parts.iter().any(|part| part.cell.faults == FAULTS)
}
