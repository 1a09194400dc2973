//! Former names of renamed items, and the set of simulated fault kinds from release 0.1.0 (commit
//! 92e839f), which the crate `rashomon` exports under its old path. See `docs/upgrading.md`.
#![doc(hidden)]
#![allow(deprecated)]

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use rand_chacha::ChaCha8Rng;
use rashomon_harness::plan::Plan;
use rashomon_harness::system::System;
use rashomon_nemesis::{FaultKind, FaultKinds, ParseError};
use rashomon_stores::catalogue::Store;
use rashomon_systems::builtin::Builtin;

use crate::faults::random_faults::{RandomFault, RandomFaults};
use crate::scenario::environment::{Environment, random_kinds, scheduled_kinds, supported_kinds};
use crate::{RecordOptions, Scenario};

/// Like [`FaultKinds`], but also parses `network` as `link`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[deprecated(note = "use `rashomon_nemesis::FaultKinds`")]
pub struct Kinds(pub BTreeSet<FaultKind>);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
#[deprecated(note = "use `rashomon_nemesis::FaultKinds`")]
pub struct UnsuitableKind(String);

impl Kinds {
    /// Returns a random subset of the fault kinds, which is empty only if `self` is.
    pub fn draw(&self, rng: &mut ChaCha8Rng) -> Self {
        Kinds(random_kinds(&self.into(), rng).0)
    }

    /// Checks the fault kinds against `store`. If all kinds were requested, the unsupported ones
    /// are dropped. Otherwise an unsupported kind is an error.
    pub fn suiting(self, store: Store) -> Result<Self, UnsuitableKind> {
        // The kinds do not depend on the cluster's size, so any valid size will do.
        let system = Builtin(store);
        let profile = system.nodes().0.find_map(|nodes| system.profile(nodes).ok());
        let invalid = || UnsuitableKind(format!("{store} cannot run on any number of nodes"));
        let kinds = supported_kinds(FaultKinds(self.0), &profile.ok_or_else(invalid)?);
        kinds.map(|kinds| Kinds(kinds.0)).map_err(UnsuitableKind)
    }

    /// Returns the fault kinds that are injected by a schedule rather than by the environment:
    /// partitions and kills.
    pub fn packages(&self) -> FaultKinds {
        scheduled_kinds(&self.into())
    }
}

impl From<&Kinds> for FaultKinds {
    fn from(kinds: &Kinds) -> Self {
        FaultKinds(kinds.0.clone())
    }
}

impl FromStr for Kinds {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let rename = |name| if name == "network" { "link" } else { name };
        let names: Vec<&str> = text.split(',').map(str::trim).map(rename).collect();
        names.join(",").parse().map(|FaultKinds(kinds)| Kinds(kinds))
    }
}

impl fmt::Display for Kinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FaultKinds::from(self).fmt(f)
    }
}

/// Items that the crate root re-exports.
pub(crate) mod root {
    #[deprecated(note = "use `FaultStats`")]
    pub type Hardship = crate::FaultStats;

    #[deprecated(note = "use `TimeRange`")]
    pub type Stretch = crate::TimeRange;
}

/// Items that [`crate::explore`] re-exports.
pub(crate) mod explore {
    use std::ops::RangeInclusive;

    use crate::search::explore::{Exploration, ExploreOptions};
    use crate::verdict::SeedError;
    use crate::{Settings, Simulated};

    #[deprecated(note = "use `ExploreOptions`")]
    pub type Manner<'a> = crate::search::explore::ExploreOptions<'a>;

    #[deprecated(note = "use `explore_system`")]
    pub fn explore_of(
        system: &dyn Simulated,
        settings: &Settings,
        seeds: RangeInclusive<u64>,
        options: ExploreOptions<'_>,
    ) -> Result<Exploration, SeedError> {
        crate::search::explore::explore_system(system, settings, seeds, options)
    }
}

/// Items that [`crate::scenario`] re-exports.
pub(crate) mod scenario {
    #[deprecated(note = "use `InvalidScenario`")]
    pub use crate::scenario::InvalidScenario as Nonsense;
}

/// Items that [`crate::random_faults`] re-exports.
pub(crate) mod random_faults {
    #[deprecated(note = "use `ParseRandomFaultError`")]
    pub use crate::faults::random_faults::ParseRandomFaultError as MishapError;
}

/// Items that [`crate::system`] re-exports.
pub(crate) mod system {
    #[deprecated(note = "use `StoresWithoutInvariants`")]
    pub use crate::system::StoresWithoutInvariants as Unwatched;
}

/// Items that [`crate::verdict`] re-exports.
pub(crate) mod verdict {
    use crate::verdict::{CheckedRun, SeedError};
    use crate::{RecordOptions, Settings, Simulated};

    #[deprecated(note = "use `CheckedRun`")]
    pub type Seed = crate::verdict::CheckedRun;

    #[deprecated(note = "use `run_system_seed`")]
    pub fn run_seed_of(
        system: &dyn Simulated,
        settings: &Settings,
        seed: u64,
        record: RecordOptions,
    ) -> Result<CheckedRun, SeedError> {
        crate::verdict::run_system_seed(system, settings, seed, record)
    }
}

/// Items that [`crate::environment`] re-exports.
pub(crate) mod environment {
    use rashomon_harness::system::Profile;
    use rashomon_nemesis::FaultKinds;

    #[deprecated(note = "use `supported_kinds`")]
    pub fn suiting(requested: FaultKinds, profile: &Profile) -> Result<FaultKinds, String> {
        crate::scenario::environment::supported_kinds(requested, profile)
    }
}

#[doc(hidden)]
impl Scenario {
    #[deprecated(note = "use `Scenario::from_plan`")]
    pub fn of(plan: &Plan) -> Self {
        Self::from_plan(plan)
    }
}

impl RandomFaults {
    #[deprecated(note = "use `RandomFaults::interval`")]
    pub fn every(&self, fault: RandomFault) -> Option<u64> {
        self.interval(fault)
    }

    #[deprecated(note = "use `RandomFaults::generate`")]
    pub fn draw(kinds: &FaultKinds, leases: bool, rng: &mut ChaCha8Rng) -> Self {
        Self::generate(kinds, leases, rng)
    }
}

impl Environment {
    #[deprecated(note = "use `Environment::FAULT_FREE`")]
    pub const FAIR: Self = Self::FAULT_FREE;

    #[deprecated(note = "use `Environment::generate`")]
    pub fn draw(kinds: &FaultKinds, leases: bool, rng: &mut ChaCha8Rng) -> Self {
        Self::generate(kinds, leases, rng)
    }
}

#[doc(hidden)]
impl RecordOptions {
    #[deprecated(note = "use `RecordOptions::EVENT_LOG`")]
    pub const STORY: Self = Self::EVENT_LOG;
}
