//! Finds the two conflicting operations of a violation, and classifies the violation.
//!
//! Most violations involve two operations. One of them, the observer, returned a wrong result. It
//! either missed the effect of the other operation, or saw an effect that it should not have seen.
//! The nodes that served the two operations, and the faults active at the time, point to the cause.

use rashomon_checker::History;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::history::operation::OpId;
use rashomon_checker::internal::model::cause::{Cause, Role};
use rashomon_checker::internal::transactions::violation::{Dependency, Violation};
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::internal::verdict::guarantees::Row;

use crate::operation::functions::is_read;

/// The class of a violation, used to suggest likely bugs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    /// A read returned an outdated value.
    Stale,
    /// An acknowledged write was permanently lost.
    Lost,
    /// An operation took effect twice.
    Duplicated,
    /// Operations took effect in the wrong order.
    Reordered,
    /// A failed operation took effect.
    FailedWriteVisible,
    /// Two conflicting updates of the same value both succeeded.
    LostUpdate,
    /// A deleted value reappeared.
    Resurrected,
    /// Replicas did not converge.
    Diverged,
    /// A client missed its own earlier write or a value it had already read.
    SessionAnomaly,
    /// Values were returned as concurrent siblings although they are not concurrent.
    Siblings,
    /// A transaction was partly visible, or did not read from a single snapshot.
    Torn,
    /// Two transactions each overwrote a value that the other had read.
    WriteSkew,
    /// A bank's total changed, or a balance became negative.
    WrongBalance,
    /// A transaction's reads contradict its own writes.
    OwnWriteMissed,
    /// A read returned a value that had not been written.
    UnwrittenValue,
    /// Mutual exclusion was violated.
    TwoOwners,
    /// A lease expired early.
    Expired,
    /// Any other result that no order of the operations explains.
    Other,
    /// A violation that points to no kind of bug, such as a log consumer that goes backwards.
    Unclassified,
}

/// The symptom of a violation and the operations involved.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conflict {
    pub(super) symptom: Symptom,
    /// The operation that returned a wrong result.
    pub(super) observer: OpId,
    /// The operation that the wrong result contradicts, such as a write that a read missed.
    pub(super) other: Option<OpId>,
}

impl Conflict {
    /// Extracts the conflict from a linearizability violation.
    pub(super) fn from_linearizability_violation(counterexample: &Counterexample) -> Self {
        let explanation = &counterexample.explanation;
        let with = |roles: &[Role]| {
            let of = |role: &Role| explanation.proof.iter().find(|evidence| evidence.role == *role);
            roles.iter().find_map(of).map(|evidence| evidence.operation)
        };
        let missed = [Role::Missed, Role::Newer, Role::Cleared];
        let (symptom, other) = match explanation.cause {
            Cause::StaleRead => (Symptom::Stale, with(&missed)),
            Cause::LostUpdate => match with(&[Role::Took]) {
                Some(took) => (Symptom::LostUpdate, Some(took)),
                None => (Symptom::Lost, with(&missed)),
            },
            Cause::DuplicateEffect => (Symptom::Duplicated, with(&[Role::Made])),
            Cause::OutOfOrder | Cause::OrderCycle => {
                (Symptom::Reordered, with(&[Role::Newer, Role::Other, Role::Made]))
            }
            Cause::ReadOfFailedWrite => (Symptom::FailedWriteVisible, with(&[Role::Failed])),
            Cause::ValueFromNowhere => (Symptom::UnwrittenValue, None),
            Cause::ValueFromTheFuture => (Symptom::UnwrittenValue, with(&[Role::Later])),
            Cause::TwoOwners | Cause::NotHeld => {
                (Symptom::TwoOwners, with(&[Role::Same, Role::Other]))
            }
            _ => (Symptom::Other, with(&missed)),
        };
        Conflict { symptom, observer: explanation.operation, other }
    }

    fn of_transactions(row: &Row, violation: &Violation) -> Option<Self> {
        use rashomon_checker::internal::transactions::anomaly::Anomaly;
        let symptom = match violation.anomaly {
            Anomaly::StaleRead | Anomaly::NonMonotonicRead | Anomaly::CausalityViolation => {
                Symptom::Stale
            }
            Anomaly::DuplicateElement => Symptom::Duplicated,
            Anomaly::LostAppend | Anomaly::IncompatibleOrder | Anomaly::DirtyWrite => {
                Symptom::Reordered
            }
            Anomaly::AbortedRead | Anomaly::DirtyUpdate => Symptom::FailedWriteVisible,
            Anomaly::LostUpdate => Symptom::LostUpdate,
            Anomaly::WriteSkew | Anomaly::G2Item => Symptom::WriteSkew,
            Anomaly::Internal | Anomaly::FutureRead => Symptom::OwnWriteMissed,
            Anomaly::ThinAirRead => Symptom::UnwrittenValue,
            Anomaly::NonRepeatableRead
            | Anomaly::FracturedRead
            | Anomaly::IntermediateRead
            | Anomaly::GSingle
            | Anomaly::LongFork => Symptom::Torn,
            _ => Symptom::Other,
        };
        // `violation.steps` refers to transactions by index. Those indices are valid for
        // `row.operations` only if every transaction is an operation of the history.
        let indices_match = row.operations.len() == violation.transactions.len();
        let at = |position: usize| row.operations.get(position).map(|line| line.id);
        let missed = violation.steps.iter().find(|step| step.dependency == Dependency::Rw);
        if let Some(step) = missed.filter(|_| indices_match) {
            return Some(Conflict { symptom, observer: at(step.from)?, other: at(step.to) });
        }
        let observer = row.operations.iter().max_by_key(|line| line.ret)?;
        let other = row.operations.iter().find(|line| line.id != observer.id);
        Some(Conflict { symptom, observer: observer.id, other: other.map(|line| line.id) })
    }

    /// Extracts the conflict from a violation of a guarantee other than linearizability.
    pub(super) fn from_guarantee_violation(history: &History, row: &Row) -> Option<Self> {
        if let Some(violation) = &row.transactions {
            return Conflict::of_transactions(row, violation);
        }
        let symptom = symptom_of_guarantee(&row.guarantee);
        let reads = |id: OpId| {
            let operation = history.operation(id);
            is_read(operation.f(), || operation.input())
        };
        let last = row.operations.iter().rev();
        let observer = last.clone().find(|line| reads(line.id)).or(last.clone().next())?;
        let other = last.clone().find(|line| !reads(line.id) && line.id != observer.id);
        let other = other.or_else(|| last.clone().find(|line| line.id != observer.id));
        Some(Conflict { symptom, observer: observer.id, other: other.map(|line| line.id) })
    }
}

/// Returns the symptom for a violation of a guarantee or collection property.
fn symptom_of_guarantee(guarantee: &str) -> Symptom {
    match guarantee {
        "convergence" => Symptom::Diverged,
        "no-resurrection" => Symptom::Resurrected,
        "no-early-expiry" => Symptom::Expired,
        "no-false-concurrency" => Symptom::Siblings,
        "constant-total" | "no-negative-balances" => Symptom::WrongBalance,
        "read-your-writes" | "monotonic-reads" | "monotonic-writes" | "writes-follow-reads" => {
            Symptom::SessionAnomaly
        }
        "no-lost-writes" | "no-lost-elements" | "no-lost-messages" => Symptom::Lost,
        "no-values-from-nowhere"
        | "no-elements-from-nowhere"
        | "no-messages-from-nowhere"
        | "no-events-from-nowhere" => Symptom::UnwrittenValue,
        "no-duplicates" | "unique" => Symptom::Duplicated,
        "one-message-per-offset" => Symptom::Reordered,
        "no-stale-reads" => Symptom::Stale,
        name if name.parse::<Guarantee>().is_ok() => Symptom::Stale,
        _ => Symptom::Unclassified,
    }
}
