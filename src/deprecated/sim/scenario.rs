//! Deprecated `rashomon::sim::scenario` module of release 0.1.0: a scenario that is generated from
//! the old [`Settings`].

use std::ops::{Deref, DerefMut};
use std::path::Path;

use rashomon_harness::plan::Plan;
use rashomon_simulator as current;
pub use rashomon_simulator::scenario::{Nonsense, ScenarioError};
use serde::{Deserialize, Serialize};

use super::{Recorded, Settings, profile};
use crate::contract::Contract;

/// Wraps the simulator's scenario, whose fields and other methods are reached through `Deref`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Scenario(current::Scenario);

impl Scenario {
    pub fn generate(seed: u64, settings: &Settings) -> Self {
        Scenario(current::Scenario::generate(seed, &settings.into()))
    }

    pub fn read(path: &Path) -> Result<Self, ScenarioError> {
        current::Scenario::read(path).map(Scenario)
    }

    pub fn resolved(&self, recorded: &Recorded) -> Self {
        Scenario(self.0.resolved(recorded))
    }

    pub fn contract(&self) -> Contract {
        self.plan().guarantees.into()
    }

    pub fn plan(&self) -> Plan {
        self.0.plan(&profile(&self.store, self.nodes))
    }
}

impl Deref for Scenario {
    type Target = current::Scenario;

    fn deref(&self) -> &current::Scenario {
        &self.0
    }
}

impl DerefMut for Scenario {
    fn deref_mut(&mut self) -> &mut current::Scenario {
        &mut self.0
    }
}

impl From<current::Scenario> for Scenario {
    fn from(scenario: current::Scenario) -> Self {
        Scenario(scenario)
    }
}

impl From<Scenario> for current::Scenario {
    fn from(scenario: Scenario) -> Self {
        scenario.0
    }
}
