//! Checks that a run tested enough for a VALID verdict: reads and writes succeeded during the
//! workload, a requested fault took effect, and an upgrade reached its last node.
//!
//! If the workload ends while a fault is active, operations still pending do not count, because
//! they may have succeeded only after the fault was healed.
//!
//! These rules need the run's plan, which `rashomon check` may not have. A run therefore records
//! the resulting findings in its history.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::collections::Collection;
use rashomon_checker::internal::history::event::{Event, Process};
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::internal::verdict::outcomes::{OutcomeCounter, Outcomes};
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::{Action, FaultPlan, Schedule, Shutdown};

use crate::events::fault_log;
use crate::events::fault_log::FaultSpan;
use crate::operation::functions::{is_read, observes_state};
use crate::plan::Plan;
use crate::planning::upgrade::chooses_version;

/// Collects, event by event, the evidence that a run's reads, writes and faults were really
/// exercised.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    counter: OutcomeCounter,
    succeeded: SuccessTimes,
    non_client_events: Vec<Event>,
    has_work_ended: bool,
}

/// Times of the first successful read and write, in nanoseconds since the start of the run.
#[derive(Clone, Debug, Default)]
struct SuccessTimes {
    read: Option<u64>,
    write: Option<u64>,
    /// Time of the first success of each operation type. Needed for custom workloads, where the
    /// name does not reveal whether an operation reads.
    functions: BTreeMap<String, u64>,
    /// Time of the last successful operation.
    last: u64,
}

impl SuccessTimes {
    /// Records a successful operation.
    fn record_success(&mut self, f: &str, value: impl Fn() -> Value, time: Option<u64>) {
        let time = time.unwrap_or(0);
        self.last = self.last.max(time);
        self.read = self.read.or_else(|| observes_state(f, &value).then_some(time));
        self.write = self.write.or_else(|| (!is_read(f, &value)).then_some(time));
        if !self.functions.contains_key(f) {
            self.functions.insert(f.to_owned(), time);
        }
    }

    fn first_success_of(&self, functions: &[String]) -> Option<u64> {
        functions.iter().filter_map(|f| self.functions.get(f)).copied().min()
    }
}

/// Returns the time from which successful operations do not count as evidence. This is the
/// workload's time limit if a fault was still active then, and `u64::MAX` otherwise.
fn cutoff_for_counting_successes(plan: &Plan, faults: &[FaultSpan]) -> u64 {
    let limit = (plan.time_limit_s * 1e9) as u64;
    let is_active = |fault: &FaultSpan| fault.to_ns.is_none_or(|healed| healed >= limit);
    if faults.iter().any(is_active) { limit } else { u64::MAX }
}

impl Evidence {
    pub(crate) fn add(&mut self, event: &Event) {
        let is_mismatch = &*event.f == "cas" && event.value == Value::Bool(false);
        if self.counter.add(event) && !is_mismatch && !self.has_work_ended {
            self.succeeded.record_success(&event.f, || event.value.clone(), event.time);
        } else if matches!(event.process, Process::Named(_)) {
            self.non_client_events.push(event.clone());
        }
    }

    /// Ignores all operations that succeed from now on. Used when a run is stopped before its time
    /// limit.
    pub(crate) fn mark_workload_stopped(&mut self) {
        self.has_work_ended = true;
    }

    pub(crate) fn outcomes(&self) -> &Outcomes {
        self.counter.outcomes()
    }

    pub(crate) fn faults(&self) -> Vec<FaultSpan> {
        fault_log::faults(&self.non_client_events)
    }

    /// Returns a finding for each of reads, writes and faults that the run failed to exercise.
    pub(crate) fn findings(&self, plan: &Plan) -> Vec<Finding> {
        let faults = self.faults();
        let mut findings = missing_evidence(plan, &self.succeeded, self.outcomes(), &faults);
        let schedule = plan.faults.explicit_schedule().filter(|_| !self.has_work_ended);
        if schedule.is_some_and(|schedule| has_unfinished_upgrade(schedule, &faults)) {
            let message =
                "the run ended before the upgrade reached its last node; raise --time-limit";
            findings.push(Finding::new(FindingKind::NoEffectiveFault, message));
        }
        findings
    }
}

/// Returns a finding for each of reads, writes and faults that the run failed to exercise, given
/// its complete history.
pub(super) fn findings(
    plan: &Plan,
    history: &History,
    outcomes: &Outcomes,
    faults: &[FaultSpan],
) -> Vec<Finding> {
    let mut succeeded = SuccessTimes::default();
    let deadline = cutoff_for_counting_successes(plan, faults);
    let is_in_time = |time: Option<u64>| time.is_none_or(|time| time < deadline);
    let working = history.working_operations().filter(|it| !it.is_mismatch());
    for operation in
        working.filter(|it| it.outcome() == Outcome::Ok && is_in_time(it.return_time()))
    {
        succeeded.record_success(operation.f(), || operation.input(), operation.return_time());
        if succeeded.read.and(succeeded.write).is_some() && plan.workload.custom().is_none() {
            break;
        }
    }
    missing_evidence(plan, &succeeded, outcomes, faults)
}

fn missing_evidence(
    plan: &Plan,
    succeeded: &SuccessTimes,
    outcomes: &Outcomes,
    faults: &[FaultSpan],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let only_reads =
        matches!(plan.workload.model.parse(), Ok(Collection::Echo | Collection::UniqueIds));
    let is_late = |time: Option<u64>| {
        time.is_none_or(|time| time >= cutoff_for_counting_successes(plan, faults))
    };
    // The run itself records whether commands have tested anything.
    let has_commands = plan.workload.commands().is_some() || plan.workload.is_self_checked();
    let (no_reads, no_writes) = match plan.workload.custom() {
        _ if has_commands => (false, false),
        // In a custom workload, a write such as `acquire` may also return state. So require only a
        // successful write here, and let the checker decide whether any operation observed the
        // store.
        Some(custom) if !custom.writes.is_empty() => {
            (false, is_late(succeeded.first_success_of(&custom.writes)))
        }
        Some(custom) => (is_late(succeeded.first_success_of(&custom.reads)), false),
        None => (is_late(succeeded.read), is_late(succeeded.write) && !only_reads),
    };
    for (kind, what, is_missing) in
        [(FindingKind::NoReads, "read", no_reads), (FindingKind::NoWrites, "write", no_writes)]
    {
        if is_missing {
            let message = format!(
                "no {what} succeeded while clients were working, so consistency was not tested{}",
                outcomes.error_clause()
            );
            findings.push(Finding::new(kind, message));
        }
    }
    let were_requested = faults.iter().any(FaultSpan::is_fault) || requests_faults(&plan.faults);
    if were_requested && !faults.iter().any(|fault| fault.took_effect) {
        let message = "no fault took effect, so the store was not tested under faults";
        findings.push(Finding::new(FindingKind::NoEffectiveFault, message));
    }
    let first_fault = first_effective(faults);
    let lacks_final_reads =
        !has_commands && plan.workload.custom().is_some_and(|it| it.final_read.is_none());
    if findings.is_empty() && lacks_final_reads && first_fault.is_some_and(|it| succeeded.last < it)
    {
        let message = "no operation succeeded after the first fault, so the fault's effect was not \
                       tested; make the workload run for longer, or define a `final_read` for it";
        findings.push(Finding::new(FindingKind::NoEffectiveFault, message));
    }
    findings
}

/// Returns whether `schedule` ends its upgrade with a stop at a fixed time, and no shutdown among `faults`
/// has restarted that node since its version was chosen. Late steps keep their order, so the last one tells.
fn has_unfinished_upgrade(schedule: &Schedule, faults: &[FaultSpan]) -> bool {
    let steps = schedule.steps();
    let Some(last) = steps.iter().rposition(|step| chooses_version(step) && !step.is_in_sequence())
    else {
        return false;
    };
    let Some(NodeSet(picks)) = steps[last].nodes() else { return false };
    let &[Pick::Node(node)] = &picks[..] else { return false };
    let stop = Fault::Shutdown(Shutdown::Stop, NodeSet::nodes([node]));
    if steps[last..].iter().all(|step| step.fault() != Some(&stop)) {
        return false;
    }
    let Some(choice) = faults.iter().find(|fault| fault.step_in(schedule) == Some(last)) else {
        return true;
    };
    let restarts_node = |fault: &FaultSpan| {
        matches!(fault.action(), Some(Action::Shutdown(_, nodes)) if nodes.contains(&node))
            && fault.to_ns.is_none_or(|restart| restart >= choice.from_ns)
    };
    !faults.iter().any(restarts_node)
}

/// Returns the time from which an answer tests `fault`. A node may still answer while it shuts down.
pub(crate) fn injection_end(fault: &FaultSpan) -> u64 {
    match fault.action() {
        Some(Action::Shutdown(..)) => fault.took_effect_ns.unwrap_or(fault.from_ns),
        _ => fault.from_ns,
    }
}

fn first_effective(faults: &[FaultSpan]) -> Option<u64> {
    faults.iter().filter(|fault| fault.took_effect).map(injection_end).min()
}

fn requests_faults(faults: &FaultPlan) -> bool {
    match faults {
        FaultPlan::Drawn { .. } => !faults.kinds().0.is_empty(),
        FaultPlan::Given(schedule) => {
            schedule.has_directives() || schedule.steps().iter().any(|step| step.is_injection())
        }
    }
}
