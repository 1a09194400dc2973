//! Shrinks a failing scenario to a small one with the same symptom.
//!
//! Applies delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing
//! Input", IEEE TSE 2002) to each part of the scenario. Every candidate is run, and is kept only if it
//! [repeats](Evidence::repeats) the violation. Shrinking is deterministic.
//!
//! A campaign's budget may pay for only a few whole runs. So each scenario is first cut off at its
//! violation, which makes later runs cheap. Faults go next, because a summary shows them, and everything
//! else only if the budget is ample.

mod details;
mod edits;
mod environment;
mod faults;
mod shrinker;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use rashomon_search::triage::evidence::Evidence;
use serde::Serialize;

use super::symptom::Symptom;
use crate::run::checkpoints::{Checkpoints, Times};
use crate::scenario::Scenario;
use crate::system::Simulated;
use crate::verdict::check::check_recorded;
use crate::verdict::{CheckedRun, SeedError};
use edits::{active_clients, operations, with_operations};
use environment::environment_faults;
use faults::fault_count;
use shrinker::{Keep, Shrinker, cut_off, with_timed_steps};

/// The percentages of the work after which each pass over the faults ends. The rest confirms the result.
const LAST_FAULTS_PERCENT: u64 = 50;
const ALL_FAULTS_PERCENT: u64 = 88;
const ROUNDING_PERCENT: u64 = 94;
/// Operations are removed only if the faults took less than this percentage of the work.
const OPERATIONS_PERCENT: u64 = 33;
/// Operations are removed only if the work pays for this many whole runs.
const OPERATIONS_RUNS_MIN: u64 = 50;
/// The work that a thorough search first spends on the faults, in whole runs. Its later passes are
/// cheaper, because they have few operations.
const THOROUGH_RUNS: u64 = 20;

/// The size of a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Size {
    /// Number of schedule steps that inject a fault or change the cluster.
    pub faults: usize,
    /// Number of nodes.
    pub nodes: u16,
    /// Number of clients with at least one operation.
    pub clients: usize,
    /// Number of operations.
    pub operations: usize,
    /// Duration of the workload, in milliseconds.
    pub time_limit_ms: u64,
}

impl Size {
    /// Measures `scenario`.
    pub fn of(scenario: &Scenario) -> Self {
        let steps = scenario.schedule.steps();
        Size {
            faults: steps.iter().filter(|step| step.is_injection()).count(),
            nodes: scenario.nodes,
            clients: active_clients(scenario).len(),
            operations: scenario.operations.operations().len(),
            time_limit_ms: scenario.time_limit.as_millis() as u64,
        }
    }
}

/// The conditions on which shrinking stops.
#[derive(Clone, Copy)]
#[allow(missing_debug_implementations, reason = "it holds a closure")]
pub struct Budget<'a> {
    /// Maximum number of runs.
    pub tries: usize,
    /// The total work, in simulated events, after which no run starts.
    pub work: u64,
    /// Whether to go on after `work` has been spent, until nothing more can be removed.
    pub is_thorough: bool,
    /// Returns whether to stop at once.
    pub stop: &'a dyn Fn() -> bool,
}

/// The result of shrinking.
#[derive(Debug)]
pub struct Shrunk {
    /// The run of the smallest scenario found.
    pub run: CheckedRun,
    /// The violation that the smallest scenario still shows.
    pub symptom: Symptom,
    /// Size of the original scenario, counting only the operations and faults that were executed
    /// (see `Scenario::resolved`).
    pub from: Size,
    /// Number of scenarios that were run.
    pub tries: usize,
    /// Whether shrinking ended because nothing more could be removed, rather than at the limit or
    /// on request.
    pub is_minimal: bool,
}

/// Shrinks `scenario`, using at most about `tries_max` runs. Returns `None` if it shows no violation.
///
/// # Errors
/// If the original scenario cannot be run or checked.
pub fn shrink(
    system: &dyn Simulated,
    scenario: Scenario,
    tries_max: usize,
) -> Result<Option<Shrunk>, SeedError> {
    shrink_until(system, scenario, tries_max, &AtomicBool::new(false))
}

/// Like [`shrink`], but returns the smallest scenario found so far once `stop` is set.
///
/// # Errors
/// If the original scenario cannot be run or checked.
pub fn shrink_until(
    system: &dyn Simulated,
    scenario: Scenario,
    tries_max: usize,
    stop: &AtomicBool,
) -> Result<Option<Shrunk>, SeedError> {
    let mut checkpoints = Checkpoints::for_single_run(scenario.clone());
    let recorded = system.resume(&scenario, &mut checkpoints);
    let run = check_recorded(system, scenario, recorded)?;
    if Symptom::of(&run).is_none() {
        return Ok(None);
    }
    let evidence = run.evidence(&checkpoints.times, None);
    let budget = Budget {
        tries: tries_max,
        work: run.work().saturating_mul(THOROUGH_RUNS),
        is_thorough: true,
        stop: &|| stop.load(Ordering::Relaxed),
    };
    let from = Size::of(&run.scenario.resolved(&run.recorded));
    let Some(Smallest { run, tries, is_minimal }) =
        minimise(system, &run.scenario, &evidence, budget)
    else {
        return Ok(None);
    };
    Ok(Symptom::of(&run).map(|symptom| Shrunk { run, symptom, from, tries, is_minimal }))
}

/// The smallest scenario that a search has found.
#[derive(Debug)]
pub struct Smallest {
    /// Its run, which has the violation.
    pub run: CheckedRun,
    /// Number of scenarios that were run.
    pub tries: usize,
    /// Whether no fault can be removed, or after a thorough search, nothing at all.
    pub is_minimal: bool,
}

impl Smallest {
    /// Returns the steps that the run reached, followed by the faults of its environment.
    pub fn faults(&self) -> Vec<String> {
        let mut lines = self.steps();
        for fault in environment_faults(&self.run.scenario.environment) {
            lines.push(format!("throughout: {}", fault.description));
        }
        if self.run.has_clock_offsets() {
            lines.push("throughout: the clocks start apart".to_owned());
        }
        lines
    }

    /// Returns the kinds of those faults.
    pub fn fault_kinds(&self) -> BTreeSet<String> {
        self.run.evidence(&Times::default(), None).fault_kinds_with(&self.steps())
    }

    fn steps(&self) -> Vec<String> {
        with_timed_steps(&self.run).schedule.lines()
    }
}

/// Shrinks `scenario`, whose run had the `evidence`. Returns `None` if the violation does not recur.
pub fn minimise(
    system: &dyn Simulated,
    scenario: &Scenario,
    evidence: &Evidence,
    budget: Budget<'_>,
) -> Option<Smallest> {
    let share = |percent: u64| budget.work / 100 * percent;
    let mut shrinker = Shrinker::new(system, scenario, evidence, budget);
    if budget.is_thorough {
        // The details need most of the tries.
        shrinker.budget.tries /= 4;
    }
    let start = cut_off(scenario, evidence.time_of_violation());
    if !(shrinker.try_prefixes(start.time_limit)
        || shrinker.run_candidate(start)
        || shrinker.run_candidate(scenario.clone()))
    {
        return None;
    }

    shrinker.budget.work = share(LAST_FAULTS_PERCENT);
    shrinker.keep_last_faults();
    shrinker.budget.work = share(ALL_FAULTS_PERCENT);
    shrinker.remove_faults();
    shrinker.budget.work = share(ROUNDING_PERCENT);
    shrinker.synchronise_clocks();
    shrinker.round_times_of_steps();
    if evidence.simulated_work().is_some_and(|work| budget.work / OPERATIONS_RUNS_MIN >= work) {
        shrinker.budget.work = share(OPERATIONS_PERCENT);
        shrinker.drop_clients();
        shrinker.remove_chunks(operations, with_operations);
    }

    // A scenario that was cut off has not been run in that form. If it passes, its witness remains.
    shrinker.keep = Keep::Everything;
    if !shrinker.run_candidate(shrinker.best.clone()) {
        shrinker.best = shrinker.witness.as_ref()?.scenario.clone();
    }
    let is_minimal = if budget.is_thorough {
        let witness = shrinker.witness.as_ref()?;
        shrinker.best = witness.scenario.resolved(&witness.recorded);
        shrinker.keep = Keep::Executed;
        shrinker.budget = Budget { work: u64::MAX, ..budget };
        shrinker.shrink_to_fixpoint()
    } else {
        shrinker.budget = budget;
        shrinker.remove_single_faults();
        !shrinker.best.schedule.has_sequence()
            && (!shrinker.should_stop() || fault_count(&shrinker.best) == 0)
    };

    let run = shrinker.witness?;
    let expect = Symptom::of(&run).map(|symptom| symptom.to_string());
    let scenario = Scenario { expect, ..shrinker.best };
    Some(Smallest { run: CheckedRun { scenario, ..run }, tries: shrinker.tries, is_minimal })
}
