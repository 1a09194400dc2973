//! Shrinks a failing scenario to a small one with the same kind of violation.
//!
//! Applies delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing
//! Input", IEEE TSE 2002) to each part of the scenario until nothing more can be removed. The
//! passes that remove the most come first, and cosmetic ones last. Every candidate is run, and is
//! kept only if it fails in the same way. Shrinking is deterministic.

use std::borrow::Cow;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rashomon_checker::internal::model::cause::Cause;
use rashomon_checker::internal::verdict::guarantees::LINEARIZABLE;
use rashomon_harness::internal::workload::script::Planned;
use rashomon_nemesis::Node;
use serde::Serialize;

use super::edits::{
    active_clients, map_times, operations, steps, truncated_at, with_operations,
    with_rounded_times, with_steps, without_node,
};
use crate::faults::random_faults::RandomFault;
use crate::output::recorded::RecordOptions;
use crate::run::checkpoints::{Checkpoints, Times};
use crate::scenario::Scenario;
use crate::scenario::environment::Environment;
use crate::scenario::environment::distributions::Chance;
use crate::scenario::tuning::{SYNCHRONISED, Tuning};
use crate::scenario::value_encoding::Values;
use crate::system::Simulated;
use crate::verdict::check::{check_recorded, run_scenario};
use crate::verdict::{CheckedRun, SeedError};

/// The kind of violation that a run shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The history is not linearizable, with this cause.
    Anomaly(Cause),
    /// The history violates this guarantee, which the store claims.
    Broken(Cow<'static, str>),
    /// The store did not recover after healing.
    Stuck,
    /// This invariant was violated, without any effect visible to clients.
    Breach(&'static str),
}

impl fmt::Display for Symptom {
    /// Writes a short name, such as `stale-read`, `stuck` or `election safety`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Symptom::Anomaly(cause) => cause.fmt(f),
            Symptom::Broken(guarantee) => f.write_str(guarantee),
            Symptom::Stuck => f.write_str("stuck"),
            Symptom::Breach(invariant) => f.write_str(invariant),
        }
    }
}

impl Symptom {
    /// Returns the kind of violation in `run`, or `None` if it has no violation.
    pub fn of(run: &CheckedRun) -> Option<Self> {
        let results = &run.judged.results;
        if let Some(row) = results.first_violated() {
            return Some(match &results.counterexample {
                Some(finding) if row.guarantee == LINEARIZABLE => {
                    Symptom::Anomaly(finding.explanation.cause)
                }
                _ => Symptom::Broken(row.guarantee.clone()),
            });
        }
        if results.recovery.missing.is_some() {
            return Some(Symptom::Stuck);
        }
        run.recorded.breach.as_ref().map(|violated| Symptom::Breach(violated.invariant))
    }
}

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

/// Shrinks `scenario`, using at most `tries_max` runs. Returns `None` if it shows no violation.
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
    let run = run_scenario(system, scenario, RecordOptions::NOTHING)?;
    let Some(symptom) = Symptom::of(&run) else { return Ok(None) };
    // A run is the same without the operations and faults that it did not execute.
    let executed = |run: &CheckedRun| run.scenario.resolved(&run.recorded);
    let keep = |run: &CheckedRun, _: &Times| {
        (Symptom::of(run).as_ref() == Some(&symptom)).then(|| executed(run))
    };
    let limits =
        Limits { tries: tries_max, work: u64::MAX, stop: &|| stop.load(Ordering::Relaxed) };
    let mut shrinker = Shrinker::new(system, executed(&run), &keep, limits);
    (shrinker.tries, shrinker.witness) = (1, Some(run));
    let from = Size::of(&shrinker.best);
    let is_minimal = shrinker.shrink_to_fixpoint();
    let Shrinker { best, witness, tries, .. } = shrinker;
    let scenario = Scenario { expect: Some(symptom.to_string()), ..best };
    Ok(witness.map(|run| Shrunk {
        run: CheckedRun { scenario, ..run },
        symptom,
        from,
        tries,
        is_minimal,
    }))
}

/// A candidate scenario with at most this many operations is retried with other seeds if it does
/// not fail. Larger ones are retried only after shrinking has stalled.
const SMALL_SCENARIO_OPERATIONS: usize = 30;
/// Number of other seeds with which a candidate scenario is rerun if it shows no violation.
const EXTRA_SEEDS: usize = 7;

/// Decides whether a run, which had the given times, has the violation to be preserved.
/// If so, returns its scenario without the parts that cannot matter.
pub(super) type Keep<'a> = &'a dyn Fn(&CheckedRun, &Times) -> Option<Scenario>;

/// The conditions on which shrinking stops.
#[derive(Clone, Copy)]
pub(super) struct Limits<'a> {
    /// Maximum number of runs.
    pub(super) tries: usize,
    /// The total [work](CheckedRun::work) after which no run starts.
    pub(super) work: u64,
    pub(super) stop: &'a dyn Fn() -> bool,
}

pub(super) struct Shrinker<'a> {
    system: &'a dyn Simulated,
    keep: Keep<'a>,
    /// The smallest failing scenario.
    pub(super) best: Scenario,
    /// The run from which `best` was derived.
    pub(super) witness: Option<CheckedRun>,
    checkpoints: Checkpoints,
    tries: usize,
    work: u64,
    pub(super) limits: Limits<'a>,
    /// Whether a large candidate scenario that shows no violation is rerun with other seeds, as
    /// small ones always are.
    retry_large: bool,
}

impl<'a> Shrinker<'a> {
    pub(super) fn new(
        system: &'a dyn Simulated,
        best: Scenario,
        keep: Keep<'a>,
        limits: Limits<'a>,
    ) -> Self {
        let checkpoints = Checkpoints::new(best.clone());
        let (tries, work, retry_large) = (0, 0, false);
        Shrinker {
            system,
            keep,
            best,
            witness: None,
            checkpoints,
            tries,
            work,
            limits,
            retry_large,
        }
    }

    pub(super) fn should_stop(&self) -> bool {
        self.tries >= self.limits.tries || self.work >= self.limits.work || (self.limits.stop)()
    }

    /// Repeats all shrinking passes until none makes the scenario smaller. Returns `false` if
    /// shrinking is stopped before that.
    fn shrink_to_fixpoint(&mut self) -> bool {
        loop {
            let before = self.best.clone();
            self.reduce_time_limit();
            self.shift_times_earlier();
            self.simplify_environment();
            self.reset_parameters();
            self.remove_chunks(steps, with_steps);
            self.drop_clients();
            self.remove_chunks(operations, with_operations);
            self.drop_nodes();
            self.merge_clients();
            self.round_times();
            if self.should_stop() {
                return false;
            }
            if self.best == before {
                if self.retry_large || operations(&before).len() <= SMALL_SCENARIO_OPERATIONS {
                    return true;
                }
                // The remaining operations and faults may matter only for this seed's timing, so
                // try other seeds.
                self.retry_large = true;
            }
        }
    }

    /// Runs `candidate`, and keeps it if it shows the same kind of violation. A candidate may pass
    /// by chance, so a small one is retried with other seeds.
    fn try_candidate(&mut self, mut candidate: Scenario) -> bool {
        let retry = self.retry_large || operations(&candidate).len() <= SMALL_SCENARIO_OPERATIONS;
        for _ in 0..if retry { 1 + EXTRA_SEEDS } else { 1 } {
            if self.try_candidate_once(candidate.clone()) {
                return true;
            }
            candidate.seed = candidate.seed.wrapping_add(1);
        }
        false
    }

    pub(super) fn try_candidate_once(&mut self, candidate: Scenario) -> bool {
        candidate != self.best && !self.should_stop() && self.run_candidate(candidate)
    }

    /// Runs `candidate` whatever the limits, and keeps it if it shows the same kind of violation.
    pub(super) fn run_candidate(&mut self, candidate: Scenario) -> bool {
        if candidate.check().is_err() {
            return false;
        }
        self.tries += 1;
        let skipped_before = self.checkpoints.skipped;
        let recorded = self.system.resume(&candidate, &mut self.checkpoints);
        // Discard a candidate that cannot be simulated or checked.
        let Ok(run) = check_recorded(self.system, candidate, recorded) else {
            return false;
        };
        self.work += run.work() - (self.checkpoints.skipped - skipped_before);
        let Some(kept) = (self.keep)(&run, &self.checkpoints.times) else { return false };
        self.checkpoints.base = kept.clone();
        (self.best, self.witness) = (kept, Some(run));
        true
    }

    /// Reduces the time limit as far as possible.
    fn reduce_time_limit(&mut self) {
        let mut reduction = self.best.time_limit / 2;
        while reduction >= Duration::from_millis(50) {
            let end = self.best.time_limit.saturating_sub(reduction);
            if !self.try_candidate(truncated_at(&self.best, end)) {
                reduction /= 2;
            }
        }
    }

    /// Shifts all steps and operations earlier, to shorten the idle time at the start.
    fn shift_times_earlier(&mut self) {
        let scenario = &self.best;
        let first_step = steps(scenario).first().map(|step| step.at);
        let first_operation = operations(scenario).first().map(|planned| planned.at);
        let mut earlier = first_step.into_iter().chain(first_operation).min().unwrap_or_default();
        while earlier >= Duration::from_millis(50) {
            if !self.try_candidate(map_times(&self.best, |time| time.saturating_sub(earlier))) {
                earlier /= 2;
            } else {
                return;
            }
        }
    }

    /// Tries to remove the environment's faults: first all at once, then one by one.
    fn simplify_environment(&mut self) {
        const FAULT_FREE: Environment = Environment::FAULT_FREE;
        let changes: [fn(&mut Environment); 10] = [
            |environment| *environment = FAULT_FREE,
            |environment| environment.loss = Chance::NEVER,
            |environment| environment.duplication = Chance::NEVER,
            |environment| environment.holding = Chance::NEVER,
            |environment| environment.held_max = FAULT_FREE.held_max,
            |environment| environment.uneven = FAULT_FREE.uneven,
            |environment| environment.power_loss = Chance::NEVER,
            |environment| environment.drift_ppm = 0,
            |environment| environment.fsync = FAULT_FREE.fsync,
            |environment| environment.latency = FAULT_FREE.latency,
        ];
        for change in changes {
            let mut candidate = self.best.clone();
            change(&mut candidate.environment);
            self.try_candidate(candidate);
        }
        for fault in RandomFault::ALL {
            let mut candidate = self.best.clone();
            candidate.environment.every.set(fault, None);
            self.try_candidate(candidate);
        }
        if let Some(candidate) = self.with_synchronised_clocks() {
            self.try_candidate(candidate);
        }
    }

    /// Returns the best scenario without its clock offsets, if they count as a fault.
    pub(super) fn with_synchronised_clocks(&self) -> Option<Scenario> {
        // Only the names of built-in stores take suffixes.
        let has_offsets = self.system.is_selectable() && self.witness.as_ref()?.has_clock_offsets();
        let store = self.best.store.clone() + SYNCHRONISED;
        has_offsets.then(|| Scenario { store, ..self.best.clone() })
    }

    /// Tries to reset the value encoding, sessions, limits and store settings to their defaults.
    fn reset_parameters(&mut self) {
        let changes: [fn(&mut Scenario); 4] = [
            |scenario| scenario.values = Values::Integers,
            |scenario| scenario.sessionless = 0,
            |scenario| scenario.small_limits = false,
            |scenario| {
                let (name, tuning) = Tuning::split(&scenario.store);
                let clocks = if scenario.store.ends_with(SYNCHRONISED) { SYNCHRONISED } else { "" };
                scenario.store = tuning.mark(name.split(':').next().unwrap_or(name)) + clocks;
            },
        ];
        for change in changes {
            let mut candidate = self.best.clone();
            change(&mut candidate);
            // If the scenario names its guarantees, keep the store's settings, because those
            // guarantees may hold only with them.
            let is_comparable =
                candidate.guarantees.is_none() || candidate.store == self.best.store;
            if is_comparable && candidate != self.best {
                self.try_candidate(candidate);
            }
        }
    }

    /// Tries to remove chunks of `items`, starting with halves and ending with single items.
    pub(super) fn remove_chunks<T: Clone>(
        &mut self,
        items: fn(&Scenario) -> &[T],
        with: fn(&Scenario, Vec<T>) -> Scenario,
    ) {
        let mut length = items(&self.best).len().div_ceil(2);
        while length > 0 {
            let mut from = 0;
            // Building a candidate copies every item, even if the candidate is not run.
            while from < items(&self.best).len() && !self.should_stop() {
                let all = items(&self.best);
                let to = all.len().min(from + length);
                let rest = [&all[..from], &all[to..]].concat();
                if !self.try_candidate(with(&self.best, rest)) {
                    from = to;
                }
            }
            length /= 2;
        }
    }

    /// Tries to remove all operations of each client in turn.
    pub(super) fn drop_clients(&mut self) {
        for client in active_clients(&self.best) {
            let others = operations(&self.best).iter();
            let others = others.filter(|planned| planned.client != client).cloned().collect();
            self.try_candidate(with_operations(&self.best, others));
        }
    }

    /// Tries to remove each node in turn, starting with the last.
    fn drop_nodes(&mut self) {
        let mut node = self.best.nodes;
        while node > 0 && self.best.nodes > 1 {
            self.try_candidate(without_node(&self.best, Node(node)));
            node -= 1;
        }
    }

    /// Tries to move each client's operations to another client, or else to give it a lower number.
    fn merge_clients(&mut self) {
        let all = active_clients(&self.best);
        for (index, client) in all.iter().enumerate().rev() {
            let merged = all[..index].iter().any(|other| self.rename_client(*client, *other));
            if !merged {
                let free = (0..*client).find(|number| !all.contains(number));
                if let Some(free) = free {
                    self.rename_client(*client, free);
                }
            }
        }
    }

    fn rename_client(&mut self, client: u16, name: u16) -> bool {
        let rename = |planned: &Planned| match planned.client == client {
            true => Planned { client: name, ..planned.clone() },
            false => planned.clone(),
        };
        let renamed = operations(&self.best).iter().map(rename).collect();
        self.try_candidate(with_operations(&self.best, renamed))
    }

    /// Tries to round all times, for readability.
    fn round_times(&mut self) {
        for unit in [100_000, 10_000, 1_000] {
            if self.try_candidate(with_rounded_times(&self.best, unit)) {
                return;
            }
        }
    }
}
