//! Simulates the runs of a [campaign](rashomon_harness::campaign), which keeps evidence of each.

use std::collections::BTreeMap;

use rashomon_checker::history::History;
use rashomon_harness::triage::{Evidence, Measures, Simulation};

use super::checkpoints::{Checkpoints, Times};
use crate::system::{Simulated, Stores};
use crate::verdict::{CheckedRun, SeedError, check_recorded};
use crate::{Scenario, Settings};

/// Recording and checking one event of a history costs about as much as simulating this many.
const HISTORY_EVENT_WORK: u64 = 8;

/// Runs `seed` like [`run_seed`](crate::verdict::run_seed), and also returns the run's evidence.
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
    pub(super) fn work(&self) -> u64 {
        self.recorded.simulated + HISTORY_EVENT_WORK * self.recorded.events.len() as u64
    }

    /// Returns the evidence of the run, which had these `times`. Its measures need the `history`.
    pub(super) fn evidence(&self, times: &Times, history: Option<&History>) -> Evidence {
        let results = &self.judged.results;
        let mut evidence = Evidence::of(results, history);
        let simulation = Simulation { work: self.work(), breaches: times.breaches.clone() };
        evidence.add_simulation(simulation, &self.starts_of_environment(times), &results.why);
        evidence
    }

    /// Returns the time from which each fault of the environment took effect, in nanoseconds. A
    /// power loss can be rare, whereas the others apply from the start.
    fn starts_of_environment(&self, times: &Times) -> BTreeMap<String, u64> {
        let mut environment = Measures::default();
        self.add_environment_to(&mut environment);
        let effective = environment.faults.into_iter().filter(|(_, count)| count.effective > 0);
        let mut starts = BTreeMap::from_iter(effective.map(|(kind, _)| (kind, 0)));
        starts.extend(times.first_power_loss_ns.map(|at_ns| ("power-loss".to_owned(), at_ns)));
        starts
    }
}
