//! Checks transactions against isolation levels, and reports the results as guarantee rows.

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::history::operation::{self, Outcome};
use crate::model::budget::{Budget, Limit};
use crate::transactions::check::{self, Decided};
use crate::transactions::elle_models::{ElleAnswer, ElleLevel};
use crate::transactions::input::error::InvalidHistory;
use crate::transactions::input::history::{History, MicroOp};
use crate::transactions::input::read::operation_of;
use crate::transactions::level::{Isolation, Level, Order};
use crate::transactions::report::{self, Answer, Options, Report, Witness};
use crate::transactions::violation::Violation;
use crate::verdict::counterexample::OperationLine;
use crate::verdict::guarantees::{Row, Status};
use crate::verifier::Accepted;
use crate::verifier::transactions::{Contradiction, verify_within};

/// The result of checking a history of transactions.
#[derive(Debug)]
pub struct IsolationResult {
    /// The result for each requested isolation level.
    pub rows: Vec<Row>,
    /// The detailed results for all isolation levels up to the strongest requested one.
    pub report: Report,
    /// The line on which each transaction completed, indexed by its position in the history.
    pub lines: Vec<u32>,
    /// Number of transactions.
    pub transactions: usize,
    /// The result and duration of verifying the witnesses, if verification was requested.
    pub verified: Option<(Result<(), Contradiction>, Duration)>,
}

/// An order of the transactions that proves that the history satisfies an isolation level.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LevelOrder {
    /// The isolation level that the order satisfies.
    pub level: Level,
    /// The transactions in order, each identified by the line of its completion in the history
    /// file. A transaction that reads from a snapshot appears twice: where it takes its snapshot,
    /// and where it commits.
    pub lines: Vec<u32>,
}

impl IsolationResult {
    /// Returns a witness for each of the strongest isolation levels that the history satisfies. A
    /// witness is an order of the transactions that is valid at that level.
    pub(crate) fn witness_orders(&self) -> Vec<LevelOrder> {
        let line = |position: &u32| self.lines[*position as usize];
        let order = |it: &Witness| LevelOrder {
            level: it.level,
            lines: it.order.iter().map(line).collect(),
        };
        self.report.witnesses.iter().map(order).collect()
    }

    /// Returns the text that explains the result. If the user requested isolation levels, it
    /// describes the violation of the weakest required level. Otherwise it lists the results for
    /// all levels.
    pub(crate) fn explanation_text(&self, has_named_levels: bool) -> String {
        let report = &self.report;
        if !has_named_levels {
            return format!("\n{report}");
        }
        let required = self.rows.iter().filter(|row| row.given);
        let violations = required.filter_map(|row| row.transactions.as_deref());
        let proof = violations.min_by_key(|violation| violation.level.isolation).map(|violation| {
            let holds: Vec<String> = report.strongest().iter().map(Level::to_string).collect();
            let holds = if holds.is_empty() { "none".to_owned() } else { holds.join(", ") };
            format!("{violation}strongest levels that hold: {holds}\n")
        });
        proof.unwrap_or_default()
    }
}

/// Returns the weakest isolation level that forbids an anomaly, given Elle's name for the anomaly.
///
/// # Errors
/// If the name is unknown. The message lists the known names.
pub fn weakest_level_forbidding(anomaly: &str) -> Result<Level, String> {
    if let Some(level) = anomaly.strip_suffix("-cycle-exists").and_then(|it| it.parse().ok()) {
        return Ok(level);
    }
    let (name, order) = Order::split_anomaly(anomaly);
    let isolation = match name {
        "G0" | "internal" | "future-read" | "duplicate-elements" | "cyclic-versions" => {
            Isolation::ReadUncommitted
        }
        "G1" | "G1a" | "G1b" | "G1c" | "dirty-update" | "incompatible-order" | "G-monotonic"
        | "G-MSR" => Isolation::ReadCommitted,
        "G-single" | "G-single-item" | "G-nonadjacent" | "G-nonadjacent-item" | "GSI" | "G-SI"
        | "GSIa" | "GSIb" | "G-SIb" | "lost-update" | "G-cursor" => Isolation::SnapshotIsolation,
        "G2-item" | "write-skew" => Isolation::RepeatableRead,
        "G2" | "G-update" | "predicate-read-miss" => Isolation::Serializable,
        _ => {
            return Err(
                "expected G0, G1a, G1b, G1c, G-single, G-nonadjacent, lost-update, G2-item, \
                 write-skew, G2 or another Elle anomaly, \
                 optionally followed by -process or -realtime"
                    .to_owned(),
            );
        }
    };
    Ok(Level::new(isolation, order))
}

/// Checks the operations of `history` as transactions. `given` lists the levels that the system
/// claims, and `others` the levels that are checked for information.
///
/// # Errors
/// If an operation is not a transaction, or if two transactions add the same element to a set.
pub fn check(
    history: &operation::History,
    (given, others): (&[Level], &[Level]),
    certify: bool,
) -> Result<IsolationResult, InvalidHistory> {
    let transactions = History::from_operations(history)?;
    let mut checked = check_transactions(&transactions, (given, others), certify);
    attach_violating_operations(&mut checked.rows, history, &transactions);
    Ok(checked)
}

/// Adds to each violation the operations of `history` that take part in it.
pub(crate) fn attach_violating_operations(
    rows: &mut [Row],
    history: &operation::History,
    transactions: &History,
) {
    for row in rows {
        let Some(violation) = &row.transactions else { continue };
        row.operations = violation
            .transactions
            .iter()
            .filter_map(|participant| operation_of(history, transactions, participant.index))
            .map(|id| OperationLine::of(history, id))
            .collect();
    }
}

/// Like [`check`], for a history that is already in the form of transactions.
fn check_transactions(
    history: &History,
    (given, others): (&[Level], &[Level]),
    certify: bool,
) -> IsolationResult {
    let budget = Budget::new(Limit::Steps(u64::MAX), Options::default().memory);
    let mut checked = check_within(history, (given, others), &[], &budget).0;
    checked.verified = certify.then(|| {
        let began = Instant::now();
        (verified_levels(history, &checked.report, true, &budget).map(drop), began.elapsed())
    });
    checked
}

/// The verifier's usual limit for its work on stale reads: a base amount, plus an amount for each read
/// and write.
const VERIFIER_WORK: (usize, usize) = (10_000_000, 64);

/// Verifies the orders in `report`, and returns the levels that they prove. That takes linear time, or
/// until the deadline of `budget` if `is_thorough`.
pub(super) fn verified_levels(
    history: &History,
    report: &Report,
    is_thorough: bool,
    budget: &Budget,
) -> Result<Vec<(Level, Accepted)>, Contradiction> {
    let mut levels = Vec::new();
    for witness in &report.witnesses {
        let work_left = Cell::new(VERIFIER_WORK.0 + VERIFIER_WORK.1 * history.operations());
        let has_time = Cell::new(is_thorough);
        let may_work = |units: usize| {
            work_left.set(work_left.get().saturating_sub(units));
            has_time.set(has_time.get() && (work_left.get() > 0 || budget.work(units).is_ok()));
            work_left.get() > 0 || has_time.get()
        };
        if let Some(accepted) = verify_within(history, witness, &may_work)? {
            let implied = Level::all().filter(|level| history.implies(witness.level, *level));
            levels.extend(implied.map(|level| (level, accepted)));
        }
    }
    Ok(levels)
}

/// Like [`check_transactions`], but limited by `budget`, and also requires Elle's consistency
/// models in `elle`. Also returns notes to print with the result.
pub(crate) fn check_within(
    history: &History,
    (given, others): (&[Level], &[Level]),
    elle: &[ElleLevel],
    budget: &Budget,
) -> (IsolationResult, Vec<String>) {
    let requested = || given.iter().chain(others);
    // The required levels may use the whole time limit. Levels that do not affect the verdict get
    // only a part of it.
    let for_elle =
        elle.iter().flat_map(|it| it.needed_level(history).into_iter().chain([it.basis()]));
    let required: Vec<Level> = given.iter().copied().chain(for_elle).collect();
    let up_to = required.iter().chain(others).map(|level| level.isolation).max();
    // An order for read uncommitted explains no read, so only a stronger one can be verified.
    let up_to = up_to.unwrap_or(Isolation::Serializable).max(Isolation::ReadCommitted);
    // Do not use the step limit of `budget`. It is meant for the linearizability search, whose
    // steps cost much more than those of the isolation search.
    let steps = match budget.remaining() {
        Limit::Time(_) => u64::MAX,
        Limit::Steps(_) => Options::default().steps,
    };
    let options = Options { up_to, steps, memory: budget.memory() };
    let decided = check::check_within(history, &options, &required, budget);
    // If no committed transaction read anything, no isolation level could have been violated.
    let is_tested = history.has_predicate_reads()
        || history.transactions().any(|transaction| {
            transaction.outcome() == Outcome::Ok
                && transaction.operations().iter().any(|it| matches!(it, MicroOp::Read(..)))
        });
    let tested = if is_tested { history.len() } else { 0 };
    let mut rows: Vec<Row> =
        requested().map(|level| row(*level, given.contains(level), &decided, tested)).collect();
    rows.extend(elle.iter().map(|level| {
        let row =
            |verdict| Row { guarantee: level.to_string().into(), ..Row::new("", true, verdict) };
        match level.decide(history, &decided, &budget.extended()) {
            ElleAnswer::Valid => Row { tested: Some(tested as u64), ..row(Status::Held) },
            ElleAnswer::Unknown(why) => Row { why: Some(why), ..row(Status::Unknown) },
            ElleAnswer::Violated(violation) => Row {
                why: Some(violation.name().to_owned()),
                transactions: Some(violation),
                ..row(Status::Violated)
            },
        }
    }));
    let no_order = history.lacks_invocations.then(|| report::Limit::NoTimes.to_string());
    for row in rows.iter_mut().filter(|row| no_order.is_some() && row.why == no_order) {
        let why = "the history has no invocation events, so the order of transactions that this \
                   level needs cannot be checked; try a weaker order, as in -c serializable";
        row.why = Some(why.to_owned());
    }
    let lines = history.transactions().map(|transaction| transaction.line()).collect();
    let late: Vec<String> = decided.late.iter().map(|(level, _)| level.to_string()).collect();
    let mut notes: Vec<String> = elle.iter().map(|level| level.note()).collect();
    if !late.is_empty() {
        notes.push(format!("undecided within --time-limit: {}", late.join(", ")));
    }
    if !decided.skipped.is_empty() {
        let skipped = Vec::from_iter(decided.skipped.iter().map(Level::to_string)).join(", ");
        notes.push(format!("undecided by a short search: {skipped}; for a full one, use -c"));
    }
    let permits_phantoms = |level: &Level| {
        level.isolation == Isolation::RepeatableRead
            && decided.report.answer(*level) == Answer::Valid
    };
    if history.has_predicate_reads() && given.iter().any(permits_phantoms) {
        let note = "repeatable-read lets other transactions change the result of a predicate read; \
                    to protect a returned key, also record an `r` step for it";
        notes.push(note.to_owned());
    }
    (
        IsolationResult {
            rows,
            report: decided.report,
            lines,
            transactions: history.len(),
            verified: None,
        },
        notes,
    )
}

/// Returns the best-known isolation levels, weakest first. Reports list them in addition to the
/// claimed ones.
pub fn well_known() -> [Level; 4] {
    let isolations =
        [Isolation::ReadCommitted, Isolation::SnapshotIsolation, Isolation::Serializable];
    let [committed, snapshot, serializable] =
        isolations.map(|isolation| Level::new(isolation, Order::Free));
    [committed, snapshot, serializable, Level::STRICT_SERIALIZABLE]
}

fn row(level: Level, given: bool, decided: &Decided, transactions: usize) -> Row {
    let report = &decided.report;
    let row = |verdict| Row { guarantee: level.to_string().into(), ..Row::new("", given, verdict) };
    match report.answer(level) {
        Answer::Valid => Row { tested: Some(transactions as u64), ..row(Status::Held) },
        Answer::Unknown(_) => Row { why: decided.why_unknown(level), ..row(Status::Unknown) },
        Answer::Violation(_) => {
            let violation = report.violation(level);
            let why = violation.map(|violation| violation.name().to_owned());
            Row { why, transactions: violation.map(clone_boxed), ..row(Status::Violated) }
        }
    }
}

fn clone_boxed(violation: &Violation) -> Box<Violation> {
    Box::new(violation.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anomalies_map_to_the_weakest_level_that_forbids_them() {
        let level = |name: &str| weakest_level_forbidding(name).map(|level| level.to_string());
        assert_eq!(level("G1c").as_deref(), Ok("read-committed"));
        assert_eq!(level("G0-realtime").as_deref(), Ok("strict-read-uncommitted"));
        assert_eq!(level("G2-item-process").as_deref(), Ok("session-repeatable-read"));
        assert!(level("G7").unwrap_err().contains("G-single"));
    }
}
