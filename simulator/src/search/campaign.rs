//! Simulates the runs of a [campaign](rashomon_search::campaign), which keeps evidence of each.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_search::triage::evidence::Evidence;
use rashomon_search::triage::simulation::Simulation;

use crate::run::checkpoints::{Checkpoints, Times};
use crate::scenario::Scenario;
use crate::scenario::settings::Settings;
use crate::system::{Simulated, Stores};
use crate::verdict::check::check_recorded;
use crate::verdict::{CheckedRun, SeedError};

/// Recording and checking one event of a history costs about as much as simulating this many.
const HISTORY_EVENT_WORK: u64 = 8;

/// Runs `seed` like [`run_seed`](crate::verdict::check::run_seed), and also returns the run's evidence.
///
/// # Errors
/// If the seed cannot be simulated or checked.
pub fn simulate(settings: &Settings, seed: u64) -> Result<(CheckedRun, Evidence), SeedError> {
    let mut checkpoints = Checkpoints::for_single_run(Scenario::generate(seed, settings));
    let scenario = checkpoints.base.clone();
    let recorded = Stores.resume(&scenario, &mut checkpoints);
    let mut run = check_recorded(&Stores, scenario, recorded)?;
    run.judged.results.reproduce = settings.command(seed);
    let evidence = run.evidence(&checkpoints.times, Some(&run.judged.history));
    Ok((run, evidence))
}

impl CheckedRun {
    /// Returns the cost of the run, in simulated events. Unlike its CPU time, this is the same on
    /// every machine.
    pub(crate) fn work(&self) -> u64 {
        self.recorded.simulated + HISTORY_EVENT_WORK * self.recorded.events.len() as u64
    }

    /// Returns the evidence of the run, which had these `times`. Its measures need the `history`.
    pub(crate) fn evidence(&self, times: &Times, history: Option<&History>) -> Evidence {
        let results = &self.judged.results;
        let mut evidence = Evidence::of(results, history);
        let simulation =
            Simulation { work: self.work(), breaches: times.breaches.clone(), coverage: None };
        evidence.add_simulation(simulation, &self.starts_of_environment(), &results.why);
        evidence
    }

    /// Returns the faults of the environment that took effect. Each applies from time 0.
    fn starts_of_environment(&self) -> BTreeMap<String, u64> {
        self.effective_environment().map(|kind| (kind.to_owned(), 0)).collect()
    }
}
