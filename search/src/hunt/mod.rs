//! Hunts: campaigns that choose their own runs in order to find bugs without guidance.
//!
//! This module chooses runs and summarises results; it starts no processes. A hunt is stored as a
//! [campaign](crate::campaign) of one store. Each line of its log is an [`Entry`](state::Entry): the usual run
//! record plus hunt-specific data (a [`Note`](state::Note)). The hunt's whole state is rebuilt from the log, so
//! it can be resumed, sharded and merged.
//!
//! | module | purpose |
//! |---|---|
//! | `search_space` | the settings, workloads and faults that a store supports |
//! | `trial`, `timeline` | the settings and fault schedule of one run |
//! | `generate`, `walk` | random settings, and faults as a random walk over the cluster's state |
//! | `drill` | runs that provoke one activity again and again, and interrupt it at each step |
//! | `coverage` | how often each fault, activity and crash point was tested, and which to try next |
//! | `outcome` | classifies a run's result as a finding or a documented weakness |
//! | `state`, `violation_group` | the log entries, grouped into findings |
//! | `minimise`, `shrinker` | simplifies the run of a finding, and measures how often it reproduces |
//! | `scheduler` | divides the time between searching, measuring and minimising |
//! | `summary` | the result |

pub mod coverage;
pub(crate) mod drill;
mod generate;
mod minimise;
pub mod outcome;
pub mod scheduler;
pub mod search_space;
mod shrinker;
pub mod state;
pub mod summary;
#[cfg(test)]
mod tests;
pub(crate) mod timeline;
mod trial;
mod violation_group;
pub mod walk;

use rashomon_checker::internal::common::text::quote;
use rashomon_harness::internal::directory::store_name::as_given;

use crate::campaign::plan::{Part, Plan, Shard};
use crate::comparison::plan::Mode;
use crate::triage::record::Cell;

/// Number of consecutive run seeds reserved for one hunt, so that hunts with different seeds share
/// no runs.
const SEEDS_PER_HUNT: u64 = 1_000_000;

/// Returns the campaign plan for a hunt. The plan lists more runs than can finish, so the time
/// budget ends the hunt.
pub fn plan(store: &str, bug: Option<&str>, seed: u32, shard: Shard) -> Plan {
    let planted = bug.map_or(String::new(), |bug| format!(" --bug {bug}"));
    let given = quote(as_given(store));
    let command = format!("rashomon hunt --store {given}{planted} --seed {seed}");
    let (store, bug) = (store.to_owned(), bug.map(str::to_owned));
    let cell = Cell { store, bug, workload: "all".into(), faults: Cell::HUNT.into() };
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

/// Returns the seed of the hunt `plan`.
pub fn seed_of(plan: &Plan) -> Option<u32> {
    u32::try_from(plan.first / SEEDS_PER_HUNT).ok().filter(|_| is_hunt(plan))
}

/// Returns whether a campaign is a hunt.
pub fn is_hunt(plan: &Plan) -> bool {
    plan.parts.iter().any(|part| part.cell.is_hunt())
}
