//! Which two operations a violation is about, and what kind it is.
//!
//! Most violations come down to two: one saw something wrong, and another had done what it should have
//! seen, or saw too much of. Where each was answered, and what was so then, tells the cause.

use rashomon_checker::explain::{self, Role};
use rashomon_checker::history::{History, OpId, Operation, Outcome, Value};
use rashomon_checker::transactions::{self, Dependency};

use crate::guarantees::Row;
use crate::operation::{TRANSACTION, is_read, steps};
use crate::results::Finding;

/// What kind of thing went wrong, as far as it tells where to look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    /// Something old was seen.
    Stale,
    /// What had been confirmed is gone for good.
    Lost,
    /// Something took effect twice.
    Twice,
    /// Things are in another order than they happened in.
    Reordered,
    /// What had failed took effect.
    Undead,
    /// Two updates of one value both succeeded.
    Clobbered,
    /// What was deleted came back.
    Buried,
    /// Nodes have different values in the end.
    Apart,
    /// A client did not see what it had done or seen itself.
    Forgotten,
    /// Values stand side by side that do not belong there.
    Siblings,
    /// A transaction was seen in part, or read at several moments.
    Torn,
    /// Transactions each overwrote what the other had read.
    Skewed,
    /// What all objects hold together changed.
    Uneven,
    /// A transaction did not see its own changes.
    Blind,
    /// A value came from nowhere.
    Nowhere,
    /// Two had at once what only one may have.
    Shared,
    /// A lease ended before its time.
    Expired,
    /// None of these.
    Other,
}

/// The operations that matter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scene {
    pub(super) symptom: Symptom,
    /// The operation that saw something wrong.
    pub(super) observer: OpId,
    /// The operation that it contradicts.
    pub(super) other: Option<OpId>,
}

/// What later reads say of a value that was missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// This one saw it.
    SeenAgain(OpId),
    /// None of so many did.
    Gone(usize),
    /// There is none that could tell.
    Unknown,
}

impl Scene {
    /// The scene of operations that no order explains.
    pub(super) fn of_finding(finding: &Finding) -> Self {
        let explanation = &finding.explanation;
        let with = |roles: &[Role]| {
            let of = |role: &Role| explanation.proof.iter().find(|evidence| evidence.role == *role);
            roles.iter().find_map(of).map(|evidence| evidence.operation)
        };
        let missed = [Role::Missed, Role::Newer, Role::Cleared];
        let (symptom, other) = match explanation.cause {
            explain::Cause::StaleRead => (Symptom::Stale, with(&missed)),
            explain::Cause::LostUpdate => match with(&[Role::Took]) {
                Some(took) => (Symptom::Clobbered, Some(took)),
                None => (Symptom::Lost, with(&missed)),
            },
            explain::Cause::DuplicateEffect => (Symptom::Twice, with(&[Role::Made])),
            explain::Cause::OutOfOrder | explain::Cause::OrderCycle => {
                (Symptom::Reordered, with(&[Role::Newer, Role::Other, Role::Made]))
            }
            explain::Cause::ReadOfFailedWrite => (Symptom::Undead, with(&[Role::Failed])),
            explain::Cause::ValueFromNowhere => (Symptom::Nowhere, None),
            explain::Cause::ValueFromTheFuture => (Symptom::Nowhere, with(&[Role::Later])),
            explain::Cause::TwoOwners | explain::Cause::NotHeld => {
                (Symptom::Shared, with(&[Role::Same, Role::Other]))
            }
            _ => (Symptom::Other, with(&missed)),
        };
        Scene { symptom, observer: explanation.operation, other }
    }

    fn of_transactions(row: &Row, violation: &transactions::Violation) -> Option<Self> {
        use transactions::Anomaly;
        let symptom = match violation.anomaly {
            Anomaly::StaleRead | Anomaly::NonMonotonicRead | Anomaly::CausalityViolation => {
                Symptom::Stale
            }
            Anomaly::DuplicateElement => Symptom::Twice,
            Anomaly::LostAppend | Anomaly::IncompatibleOrder | Anomaly::DirtyWrite => {
                Symptom::Reordered
            }
            Anomaly::AbortedRead | Anomaly::DirtyUpdate => Symptom::Undead,
            Anomaly::LostUpdate => Symptom::Clobbered,
            Anomaly::WriteSkew | Anomaly::G2Item => Symptom::Skewed,
            Anomaly::Internal | Anomaly::FutureRead => Symptom::Blind,
            Anomaly::ThinAirRead => Symptom::Nowhere,
            Anomaly::NonRepeatableRead
            | Anomaly::FracturedRead
            | Anomaly::IntermediateRead
            | Anomaly::GSingle
            | Anomaly::LongFork => Symptom::Torn,
            _ => Symptom::Other,
        };
        // Positions in the violation are those of the row, unless a transaction is no operation.
        let whole = row.operations.len() == violation.transactions.len();
        let at = |position: usize| row.operations.get(position).map(|line| line.id);
        let missed = violation.steps.iter().find(|step| step.dependency == Dependency::Rw);
        if let Some(step) = missed.filter(|_| whole) {
            return Some(Scene { symptom, observer: at(step.from)?, other: at(step.to) });
        }
        let observer = row.operations.iter().max_by_key(|line| line.ret)?;
        let other = row.operations.iter().find(|line| line.id != observer.id);
        Some(Scene { symptom, observer: observer.id, other: other.map(|line| line.id) })
    }

    /// The scene of another guarantee that is broken.
    pub(super) fn of_row(history: &History, row: &Row) -> Option<Self> {
        if let Some(violation) = &row.transactions {
            return Scene::of_transactions(row, violation);
        }
        let symptom = symptom(&row.guarantee);
        let reads = |id: OpId| {
            let operation = history.operation(id);
            is_read(operation.f(), || operation.input())
        };
        let last = row.operations.iter().rev();
        let observer = last.clone().find(|line| reads(line.id)).or(last.clone().next())?;
        let other = last.clone().find(|line| !reads(line.id) && line.id != observer.id);
        let other = other.or_else(|| last.clone().find(|line| line.id != observer.id));
        Some(Scene { symptom, observer: observer.id, other: other.map(|line| line.id) })
    }

    /// Whether the observer saw what was added after the value that it missed. Then it is not behind: it has
    /// another past.
    pub(super) fn is_another_past(&self, history: &History) -> bool {
        let other = self.other.map(|id| history.operation(id));
        let Some((other, (key, missed))) = other.and_then(|it| Some((it, made(&it)?))) else {
            return false;
        };
        let saw: Vec<Value> = seen(&history.operation(self.observer), &key).collect();
        let saw: Vec<&Value> = saw.iter().filter_map(Value::as_list).flatten().collect();
        !saw.is_empty()
            && !saw.contains(&&missed)
            && history
                .operations()
                .filter(|it| it.call() > other.ret())
                .any(|it| made(&it).is_some_and(|(its, value)| its == key && saw.contains(&&value)))
    }

    /// What became of the value that was missed.
    pub(super) fn fate(&self, history: &History) -> Fate {
        let Some(other) = self.other.map(|id| history.operation(id)) else { return Fate::Unknown };
        let Some((key, made)) = made(&other) else { return Fate::Unknown };
        let observer = history.operation(self.observer);
        let old = seen(&observer, &key).next();
        let mut without = 0;
        let is_later = |it: &Operation<'_>| {
            it.call() > observer.ret() && it.outcome() == Outcome::Ok && it.id() != other.id()
        };
        for later in history.operations().filter(is_later) {
            for value in seen(&later, &key) {
                match has(&value, &made) {
                    true => return Fate::SeenAgain(later.id()),
                    // A register that has changed since tells nothing; a list keeps what it has.
                    false if value.as_list().is_some() || Some(&value) == old.as_ref() => {
                        without += 1;
                    }
                    false => return Fate::Unknown,
                }
            }
        }
        if without == 0 { Fate::Unknown } else { Fate::Gone(without) }
    }
}

/// What kind of violation breaks a guarantee, or a property of a collection.
fn symptom(guarantee: &str) -> Symptom {
    match guarantee {
        "convergence" => Symptom::Apart,
        "no-resurrection" => Symptom::Buried,
        "no-early-expiry" => Symptom::Expired,
        "no-false-concurrency" => Symptom::Siblings,
        "constant-total" | "no-negative-balances" => Symptom::Uneven,
        "read-your-writes" | "monotonic-reads" | "monotonic-writes" | "writes-follow-reads" => {
            Symptom::Forgotten
        }
        "no-lost-writes" | "no-lost-elements" | "no-lost-messages" => Symptom::Lost,
        "no-values-from-nowhere"
        | "no-elements-from-nowhere"
        | "no-messages-from-nowhere"
        | "no-events-from-nowhere" => Symptom::Nowhere,
        "no-duplicates" | "unique" => Symptom::Twice,
        _ => Symptom::Stale,
    }
}

/// What an operation left behind, and where.
fn made(operation: &Operation<'_>) -> Option<(Option<Value>, Value)> {
    let input = operation.input();
    if operation.f() == TRANSACTION {
        let step = steps(&input).find(|step| !step.is_read())?;
        return Some((Some(step.key), step.value));
    }
    match (operation.f(), input.as_list()) {
        ("read" | "get", _) => None,
        ("cas", Some([_, new])) => Some((operation.key(), new.clone())),
        // A log shows a message with its offset, as the answer does.
        ("send", _) if operation.outcome() == Outcome::Ok => {
            Some((operation.key(), operation.output()))
        }
        _ => Some((operation.key(), input)),
    }
}

/// What an operation saw of an object.
fn seen<'a>(
    operation: &Operation<'_>,
    key: &'a Option<Value>,
) -> impl Iterator<Item = Value> + use<'a> {
    let output = operation.output();
    let values: Vec<Value> = if operation.f() == TRANSACTION {
        let of_key =
            |step: &crate::operation::Step| step.is_read() && Some(&step.key) == key.as_ref();
        steps(&output).filter(of_key).map(|step| step.value).collect()
    } else if operation.key() == *key && is_read(operation.f(), || operation.input()) {
        vec![output]
    } else {
        Vec::new()
    };
    values.into_iter()
}

/// Whether a value is this one, or contains it.
fn has(value: &Value, made: &Value) -> bool {
    value == made || value.as_list().is_some_and(|list| list.contains(made))
}
