//! Deprecated `rashomon::sim` module of release 0.1.0, which adapts the old simulator API to the
//! current one.
#![deprecated(note = "use the crate `rashomon_simulator`")]

pub mod scenario;
pub mod system;
pub mod witness;

use std::time::Duration;

use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::system::Profile;
use rashomon_harness::workload::WorkloadName;
use rashomon_nemesis::{FaultKind, FaultKinds, Schedule};
use rashomon_simulator as current;
// The glob re-exports the `labs` module whenever the simulator is built with that feature. Names
// defined in this file take precedence over the glob.
pub use rashomon_simulator::*;
use rashomon_stores::catalogue::Store;
pub use rashomon_stores::invariants;
use rashomon_stores::raft::ReadMode;
use rashomon_systems::builtin;
pub use scenario::Scenario;
pub use system::{Subject, System};

use super::compare::contestant::Contestant;

pub type Telling = RecordOptions;

#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    pub store: String,
    pub bug: Option<String>,
    pub reads: ReadMode,
    pub workload: WorkloadName,
    pub nemesis: climate::Kinds,
    pub schedule: Option<Schedule>,
    pub swarm: bool,
    pub nodes: u16,
    pub concurrency: u16,
    pub rate: f64,
    pub time_limit: Duration,
}

impl Settings {
    /// Returns the command that replays `seed`.
    pub fn command(&self, seed: u64) -> String {
        current::Settings::from(self).command(seed)
    }
}

impl From<&Settings> for current::Settings {
    fn from(settings: &Settings) -> Self {
        let Settings { reads, workload, swarm, nodes, concurrency, rate, time_limit, .. } =
            *settings;
        let store = match settings.store.parse() {
            Ok(store) => Contestant { store, reads }.to_string(),
            Err(_) => settings.store.clone(),
        };
        let mut profile = profile(&store, nodes);
        profile.trusts_clocks |= reads == ReadMode::Lease;
        current::Settings {
            profile,
            bug: settings.bug.clone(),
            workload,
            nemesis: (&settings.nemesis).into(),
            schedule: settings.schedule.clone(),
            swarm,
            nodes,
            concurrency,
            rate,
            time_limit,
            choices: None,
        }
    }
}

/// Returns the capabilities of the store called `name`. They must be derived from the name, because
/// the deprecated traits have no method that returns them.
///
/// A name that is not a valid built-in store gets default capabilities, as for a user's own
/// protocol. If the name was a mistake, the simulation reports the error.
pub(super) fn profile(name: &str, nodes: u16) -> Profile {
    let store = name.parse::<Store>().ok();
    match (store, store.and_then(|store| builtin::profile(store, nodes).ok())) {
        // Callers of this deprecated API expect stale reads with `reads=local` to be a violation,
        // although the store does not claim linearizability in that mode.
        (Some(Store::Raft(raft)), Some(profile)) if raft.reads == ReadMode::Local => {
            Profile { guarantees: Guarantees::linearizable(), ..profile }
        }
        (_, Some(profile)) => profile,
        (_, None) => Profile {
            name: name.to_owned(),
            functions: &["read", "write", "cas", "get", "append", "add", "increment"],
            faults: FaultKinds(FaultKind::ALL.into()),
            guarantees: Guarantees::linearizable(),
            has_leader: false,
            changes_members: true,
            hands_over: true,
            retries_safe: false,
            survives_disk_loss: true,
            trusts_clocks: false,
        },
    }
}

pub mod climate {
    pub use rashomon_nemesis::{FaultKind as Kind, ParseError as UnknownKind};
    pub use rashomon_simulator::deprecated::{Kinds, UnsuitableKind};
    pub use rashomon_simulator::environment::{
        Chance, Environment as Climate, EnvironmentError as ClimateError, Latency,
    };
}

pub mod mishap {
    pub use rashomon_simulator::random_faults::{
        MishapError, RandomFault as Mishap, RandomFaults as Mishaps,
    };
}

pub mod explore {
    use std::ops::RangeInclusive;

    use rashomon_simulator::explore as current;
    pub use rashomon_simulator::explore::{Coverage, Exploration, Manner};

    use super::system::SystemAdapter;
    use super::verdict::SeedError;
    use super::{Settings, Stores, System};

    pub fn explore(
        settings: &Settings,
        seeds: RangeInclusive<u64>,
        manner: Manner<'_>,
    ) -> Result<Exploration, SeedError> {
        explore_of(&Stores, settings, seeds, manner)
    }

    pub fn explore_of(
        system: &dyn System,
        settings: &Settings,
        seeds: RangeInclusive<u64>,
        manner: Manner<'_>,
    ) -> Result<Exploration, SeedError> {
        current::explore_of(&SystemAdapter(system), &settings.into(), seeds, manner)
    }
}

pub mod shrink {
    use rashomon_simulator::Scenario;
    pub use rashomon_simulator::shrink::{Shrunk, Size, Symptom};

    use super::System;
    use super::system::SystemAdapter;
    use super::verdict::SeedError;

    pub fn shrink(
        system: &dyn System,
        scenario: impl Into<Scenario>,
        tries_max: usize,
    ) -> Result<Option<Shrunk>, SeedError> {
        rashomon_simulator::shrink::shrink(&SystemAdapter(system), scenario.into(), tries_max)
    }
}

pub mod verdict {
    pub use rashomon_simulator::verdict::{Seed, SeedError, write_history};
    use rashomon_simulator::{Scenario, verdict as current};

    use super::system::SystemAdapter;
    use super::{Settings, Stores, System, Telling};

    pub fn run_seed(settings: &Settings, seed: u64, record: Telling) -> Result<Seed, SeedError> {
        run_seed_of(&Stores, settings, seed, record)
    }

    pub fn run_seed_of(
        system: &dyn System,
        settings: &Settings,
        seed: u64,
        record: Telling,
    ) -> Result<Seed, SeedError> {
        current::run_seed_of(&SystemAdapter(system), &settings.into(), seed, record)
    }

    pub fn run_scenario(
        system: &dyn System,
        scenario: impl Into<Scenario>,
        record: Telling,
    ) -> Result<Seed, SeedError> {
        current::run_scenario(&SystemAdapter(system), scenario.into(), record)
    }
}
