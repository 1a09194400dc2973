//! Shortens the faults of a failing scenario, within the budget that a campaign can spare.
//!
//! This applies the [shrinker](super::shrink) in another order. The budget may pay for only a few
//! whole runs, so each scenario is cut off at its violation, which makes later runs cheap. Faults
//! go first, because a campaign shows them. Operations are removed only if the budget is ample.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_harness::triage::Evidence;
use rashomon_nemesis::{FaultKind, Node, Schedule, Step, TextDuration};

use super::checkpoints::Times;
use super::edits::{
    map_times, operations, steps, truncated_at, with_operations, with_renamed_nodes,
    with_rounded_times, with_steps,
};
use super::shrink::{Limits, Shrinker, Symptom};
use crate::Scenario;
use crate::faults::random_faults::RandomFault;
use crate::scenario::environment::{Chance, Environment};
use crate::system::Stores;
use crate::verdict::CheckedRun;

/// Maximum number of runs, which bounds the time of very short ones.
const TRIES_MAX: usize = 2_000;
/// The percentages of the budget after which each phase ends. The rest is for rounding the times.
const LAST_FAULTS_PERCENT: u64 = 70;
const ALL_FAULTS_PERCENT: u64 = 95;
/// Operations are removed only if the faults took less than this percentage of the budget.
const OPERATIONS_PERCENT: u64 = 33;
/// Operations are removed only if the budget pays for this many whole runs.
const OPERATIONS_RUNS_MIN: u64 = 50;
/// The time for which clients continue after a violation, which may come later in a similar run.
const AFTERMATH: Duration = Duration::from_millis(300);
/// The time for which clients work before the first of the steps that are moved to the start.
const WARM_UP: Duration = Duration::from_millis(300);
/// Number of times that the last faults are tried without success.
const ATTEMPTS_MAX: u32 = 12;
/// Each attempt with the same steps starts them this much later, which changes the whole run.
const RETRY_DELAY: Duration = Duration::from_millis(13);
/// The numbers of last faults that are tried without the earlier ones.
const LAST_FAULTS: [usize; 6] = [1, 2, 3, 5, 8, 13];

/// A scenario that has the violation of a longer one.
#[derive(Debug)]
pub struct Shortened {
    /// The scenario, which was run and showed the violation.
    pub scenario: Scenario,
    /// The steps of its run, followed by the faults of its environment.
    pub faults: Vec<String>,
    /// The kinds of these faults.
    pub kinds: BTreeSet<String>,
    /// Whether none of these faults could be removed.
    pub is_minimal: bool,
}

/// Shortens `scenario`, whose run had the `evidence`. No further candidate is tried once `work` has
/// been spent, or `stop` returns `true`. Returns `None` if the violation does not recur.
pub fn shorten(
    scenario: &Scenario,
    evidence: &Evidence,
    work: u64,
    stop: &dyn Fn() -> bool,
) -> Option<Shortened> {
    let latest = RefCell::new(Evidence::default());
    let lines_max = scenario.schedule.lines().len();
    let keep = |run: &CheckedRun, times: &Times| {
        let own = Some(run.evidence(times, None)).filter(|own| own.repeats(evidence))?;
        if run.scenario.schedule.lines().len() > lines_max {
            return None;
        }
        let kept = cut_off(&with_timed_steps(run), own.time_of_repeating(evidence));
        latest.replace(own);
        Some(kept)
    };
    let limits = Limits { tries: TRIES_MAX, work, stop };
    let mut shrinker = Shrinker::new(&Stores, scenario.clone(), &keep, limits);
    let start = cut_off(scenario, evidence.time_of_violation());
    let is_cut = start != *scenario;
    let has_started = if is_cut { shrinker.run_candidate(start) } else { shrinker.try_prefixes() };
    if !has_started && !shrinker.run_candidate(scenario.clone()) {
        return None;
    }
    shrinker.limits.work = work / 100 * LAST_FAULTS_PERCENT;
    shrinker.keep_last_faults();
    shrinker.limits.work = work / 100 * ALL_FAULTS_PERCENT;
    let is_minimal = shrinker.remove_faults();
    (shrinker.limits.work, shrinker.retry_large) = (work, false);
    if !steps(&shrinker.best).is_empty() {
        shrinker.round_times();
    }
    if evidence.simulated_work().is_some_and(|own_work| work / OPERATIONS_RUNS_MIN >= own_work) {
        shrinker.limits.work = work / 100 * OPERATIONS_PERCENT;
        shrinker.drop_clients();
        shrinker.remove_chunks(operations, with_operations);
    }
    // A scenario that was cut off has not been run in that form. If it passes, its witness remains.
    let is_confirmed = shrinker.witness.as_ref()?.scenario == shrinker.best
        || shrinker.run_candidate(shrinker.best.clone());
    let run = shrinker.witness?;
    let breach = run.recorded.breach.as_ref().map(|breach| Symptom::Breach(breach.invariant));
    let expect = breach.or_else(|| Symptom::of(&run)).map(|symptom| symptom.to_string());
    // A run reaches only a small part of a sequence.
    let steps = with_timed_steps(&run).schedule.lines();
    let kinds = latest.borrow().fault_kinds_with(&steps);
    let environment = environment_faults(&run.scenario.climate).into_iter();
    let environment = environment.map(|fault| format!("throughout: {}", fault.description));
    Some(Shortened {
        faults: steps.into_iter().chain(environment).collect(),
        kinds,
        is_minimal: is_minimal && is_confirmed,
        scenario: Scenario { expect, ..run.scenario },
    })
}

/// Returns the scenario of `run` with the steps of its sequence at the times at which they acted,
/// so that it can be cut off. That usually gives the same run.
fn with_timed_steps(run: &CheckedRun) -> Scenario {
    let mut scenario = run.scenario.clone();
    if !scenario.schedule.sequence().is_empty() {
        scenario.schedule = Schedule::new(0, run.recorded.struck.clone());
    }
    scenario
}

/// Returns `scenario` without the steps after its violation at `at_ns`.
fn cut_off(scenario: &Scenario, at_ns: Option<u64>) -> Scenario {
    let Some(at) = at_ns.map(Duration::from_nanos) else { return scenario.clone() };
    let end = Duration::from_millis(at.as_millis() as u64) + AFTERMATH;
    let early = steps(scenario).iter().filter(|step| step.at <= at).cloned().collect();
    truncated_at(&with_steps(scenario, early), end.min(scenario.time_limit))
}

impl Shrinker<'_> {
    /// Tries ever longer beginnings of a scenario whose violation shows only at the end of a run.
    fn try_prefixes(&mut self) -> bool {
        let length = self.best.time_limit;
        [16, 8, 4]
            .into_iter()
            .any(|parts| self.try_candidate(truncated_at(&self.best, length / parts)))
    }

    /// Removes faults until none can be removed. Returns `false` if shrinking is stopped before that.
    fn remove_faults(&mut self) -> bool {
        loop {
            let before = self.best.clone();
            self.try_change(with_steps(&calm(&self.best), Vec::new()));
            self.try_change(calm(&self.best));
            self.try_change(with_steps(&self.best, Vec::new()));
            self.remove_kinds_of_steps();
            self.remove_environment_faults();
            self.remove_chunks(steps, with_steps);
            if steps(&self.best).is_empty() && self.best == calm(&self.best) {
                return true;
            }
            if self.should_stop() {
                return false;
            }
            // The remaining faults may matter only for this seed's timing, so try other seeds.
            if self.best == before && std::mem::replace(&mut self.retry_large, true) {
                return true;
            }
        }
    }

    /// Tries `candidate` unless it is the best scenario already.
    fn try_change(&mut self, candidate: Scenario) -> bool {
        candidate != self.best && self.try_candidate(candidate)
    }

    /// Tries the last few faults alone, soon after the start. They are the likeliest cause, and
    /// such a run is so cheap that it can be retried until its timing is right.
    fn keep_last_faults(&mut self) {
        let mut attempt: u32 = 0;
        while attempt < ATTEMPTS_MAX && !self.should_stop() {
            let all = steps(&self.best).iter().enumerate();
            let injections = all.filter(|(_, step)| step.fault.is_injection());
            let injections = Vec::from_iter(injections.map(|(index, _)| index));
            let first_steps = LAST_FAULTS
                .iter()
                .filter_map(|count| Some(injections[injections.len().checked_sub(*count)?]));
            let warm_up = WARM_UP + RETRY_DELAY * attempt;
            let mut candidates =
                Vec::from_iter(first_steps.filter_map(|first| self.starting_with(first, warm_up)));
            // Only a much shorter run is worth retrying.
            candidates.retain(|moved| {
                moved.time_limit * 2 <= self.best.time_limit
                    || attempt == 0 && steps(moved).len() * 2 <= steps(&self.best).len()
            });
            // Every other attempt also does without the faults of the environment.
            let is_calm = attempt.is_multiple_of(2);
            let is_kept = candidates
                .into_iter()
                .any(|moved| self.try_candidate_once(if is_calm { calm(&moved) } else { moved }));
            attempt = if is_kept { 0 } else { attempt + 1 };
        }
    }

    /// Returns the best scenario from its step `first` on, which is moved to `warm_up` after the
    /// first election.
    fn starting_with(&self, first: usize, warm_up: Duration) -> Option<Scenario> {
        let late_steps = &steps(&self.best)[first..];
        let leaders = &self.witness.as_ref()?.judged.results.coverage.leaders;
        let elected = Duration::from_nanos(leaders.first().map_or(0, |leader| leader.time_ns));
        let shift = late_steps[0].at.saturating_sub(elected + warm_up);
        let late_operations = operations(&self.best).iter().filter(|planned| planned.at >= shift);
        let late = with_steps(&self.best, late_steps.to_vec());
        let late = with_operations(&late, late_operations.cloned().collect());
        let moved = with_rounded_times(&map_times(&late, |time| time.saturating_sub(shift)), 1_000);
        // The steps must name the run's first leader where they named the leader of their time.
        let mut earlier = leaders
            .iter()
            .filter(|leader| Duration::from_nanos(leader.time_ns) <= late_steps[0].at);
        let pair = [leaders.first(), earlier.next_back()];
        let [Some(one), Some(other)] = pair.map(|leader| leader?.node.parse::<Node>().ok()) else {
            return Some(moved);
        };
        let swap = |node: Node| match node {
            _ if node == one => Some(other),
            _ if node == other => Some(one),
            _ => Some(node),
        };
        Some(with_renamed_nodes(&moved, &swap))
    }

    /// Tries to remove all steps that inject one kind of fault, for each kind in turn.
    fn remove_kinds_of_steps(&mut self) {
        let kind_of = |step: &Step| FaultKind::of(&step.fault);
        let kinds: BTreeSet<FaultKind> = steps(&self.best).iter().filter_map(kind_of).collect();
        for kind in kinds.iter().filter(|_| kinds.len() > 1) {
            let others = steps(&self.best).iter().filter(|step| kind_of(step) != Some(*kind));
            self.try_change(with_steps(&self.best, others.cloned().collect()));
        }
    }

    /// Tries to remove the faults of the environment, starting with halves and ending with single ones.
    fn remove_environment_faults(&mut self) {
        let mut length = environment_faults(&self.best.climate).len().div_ceil(2);
        while length > 0 {
            let mut kept = 0;
            while kept < environment_faults(&self.best.climate).len() {
                let climate = without_faults(self.best.climate, kept, length);
                if !self.try_change(Scenario { climate, ..self.best.clone() }) {
                    kept += length;
                }
            }
            length /= 2;
        }
    }
}

/// One fault of an environment.
struct EnvironmentFault {
    description: String,
    /// The environment without this fault.
    without: Environment,
}

fn environment_faults(environment: &Environment) -> Vec<EnvironmentFault> {
    const FAULT_FREE: Environment = Environment::FAULT_FREE;
    let mut faults = Vec::new();
    let mut add = |description: String, remove: &dyn Fn(&mut Environment)| {
        let mut without = *environment;
        remove(&mut without);
        if without != *environment {
            faults.push(EnvironmentFault { description, without });
        }
    };
    let Environment { latency, fsync, loss, duplication, holding, uneven, power_loss, .. } =
        *environment;
    for fault in RandomFault::ALL {
        let Some(interval) = environment.every.interval(fault) else { continue };
        let interval = TextDuration(Duration::from_nanos(interval));
        let description = format!("{} about every {interval} on each node", fault.name());
        add(description, &|calm| calm.every.set(fault, None));
    }
    add(format!("{loss} of messages are lost"), &|calm| calm.loss = Chance::NEVER);
    add(format!("{duplication} of messages are duplicated"), &|calm| {
        calm.duplication = Chance::NEVER;
    });
    add(format!("{holding} of messages are delayed"), &|calm| calm.holding = Chance::NEVER);
    add(format!("power is lost in {power_loss} of fsyncs"), &|calm| {
        calm.power_loss = Chance::NEVER;
    });
    add(format!("clocks drift by up to {} ppm", environment.drift_ppm), &|calm| calm.drift_ppm = 0);
    add(format!("links differ in latency by up to {uneven} times"), &|calm| {
        calm.uneven = FAULT_FREE.uneven;
    });
    if latency.is_slow(FAULT_FREE.latency) {
        add(format!("messages take {latency}"), &|calm| calm.latency = FAULT_FREE.latency);
    }
    if fsync.is_slow(FAULT_FREE.fsync) {
        add(format!("fsyncs take {fsync}"), &|calm| calm.fsync = FAULT_FREE.fsync);
    }
    faults
}

/// Returns `environment` without up to `count` of its faults, from the one with the index `from` on.
fn without_faults(mut environment: Environment, from: usize, count: usize) -> Environment {
    for _ in 0..count {
        let Some(fault) = environment_faults(&environment).into_iter().nth(from) else { break };
        environment = fault.without;
    }
    environment
}

/// Returns `scenario` without the faults of its environment.
fn calm(scenario: &Scenario) -> Scenario {
    Scenario { climate: without_faults(scenario.climate, 0, usize::MAX), ..scenario.clone() }
}
