//! Whether a run tested enough for a valid verdict: reads and writes succeeded while clients were working, and a
//! requested fault took effect.
//!
//! These rules need the plan, so a run records their findings in its history, where `rashomon check` finds them.

use rashomon_checker::collections::Collection;
use rashomon_checker::history::{Event, History, Outcome, Process, Value};
use rashomon_checker::verdict::{Finding, FindingKind, OutcomeCounter, Outcomes};
use rashomon_nemesis::FaultPlan;

use crate::operation::{is_read, tells};
use crate::plan::Plan;
use crate::run::chronicle::{self, FaultSpan};

/// Collects the evidence of a run event by event.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    counter: OutcomeCounter,
    succeeded: Succeeded,
    named: Vec<Event>,
}

/// Whether a read and a write have succeeded.
#[derive(Clone, Copy, Debug, Default)]
struct Succeeded {
    read: bool,
    write: bool,
}

impl Succeeded {
    fn add(&mut self, f: &str, value: impl Fn() -> Value) {
        self.read = self.read || tells(f, &value);
        self.write = self.write || !is_read(f, &value);
    }
}

impl Evidence {
    pub(crate) fn add(&mut self, event: &Event) {
        if self.counter.add(event) {
            self.succeeded.add(&event.f, || event.value.clone());
        } else if matches!(event.process, Process::Named(_)) {
            self.named.push(event.clone());
        }
    }

    pub(crate) fn outcomes(&self) -> &Outcomes {
        self.counter.outcomes()
    }

    /// Returns what the run has not tested.
    pub(crate) fn findings(&self, plan: &Plan) -> Vec<Finding> {
        missing(plan, self.succeeded, self.outcomes(), &chronicle::faults(&self.named))
    }
}

/// Returns what the run with this whole history has not tested.
pub(super) fn findings(
    plan: &Plan,
    history: &History,
    outcomes: &Outcomes,
    faults: &[FaultSpan],
) -> Vec<Finding> {
    let mut succeeded = Succeeded::default();
    for operation in history.working_operations().filter(|it| it.outcome() == Outcome::Ok) {
        succeeded.add(operation.f(), || operation.input());
        if succeeded.read && succeeded.write {
            break;
        }
    }
    missing(plan, succeeded, outcomes, faults)
}

fn missing(
    plan: &Plan,
    succeeded: Succeeded,
    outcomes: &Outcomes,
    faults: &[FaultSpan],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let only_reads =
        matches!(plan.workload.model.parse(), Ok(Collection::Echo | Collection::UniqueIds));
    for (kind, what, is_missing) in [
        (FindingKind::NoReads, "read", !succeeded.read),
        (FindingKind::NoWrites, "write", !succeeded.write && !only_reads),
    ] {
        if is_missing {
            let message = format!(
                "no {what} succeeded while clients were working, so consistency was not tested{}",
                outcomes.remark()
            );
            findings.push(Finding::new(kind, message));
        }
    }
    let were_requested = !faults.is_empty() || requests_faults(&plan.faults);
    if were_requested && !faults.iter().any(|fault| fault.took_effect) {
        let message = "no fault took effect, so the store was not tested under faults";
        findings.push(Finding::new(FindingKind::NoEffectiveFault, message));
    }
    findings
}

fn requests_faults(faults: &FaultPlan) -> bool {
    match faults {
        FaultPlan::Drawn { .. } => !faults.kinds().0.is_empty(),
        FaultPlan::Given(schedule) => schedule.steps().iter().any(|step| step.fault.is_strike()),
    }
}
