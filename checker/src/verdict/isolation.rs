//! Transactions, judged by isolation levels, in the same rows as other guarantees.

use std::time::{Duration, Instant};

use crate::history::{self, Outcome};
use crate::transactions::{
    self, Answer, Contradiction, History, Isolation, Level, MicroOp, Options, Order, Refusal,
    Report, Violation,
};

use super::OperationLine;
use super::guarantees::{Kept, Row};

/// What came out for a history of transactions.
#[derive(Debug)]
pub struct Judged {
    /// A row for each level that was asked for.
    pub rows: Vec<Row>,
    /// The answers for all levels up to the strongest of them.
    pub report: Report,
    /// The line on which each transaction ended, by its position in the history.
    pub lines: Vec<u32>,
    /// How many transactions there are.
    pub transactions: usize,
    /// What the verifier says of the orders that prove what holds, if it was asked, and how long that took.
    pub verified: Option<(Result<(), Contradiction>, Duration)>,
}

/// Judges recorded operations as transactions. `given` are the levels that the system guarantees, `others`
/// those that are only of interest.
///
/// # Errors
/// When an operation is no transaction, or two write the same value.
pub fn judge(
    history: &history::History,
    (given, others): (&[Level], &[Level]),
    certify: bool,
) -> Result<Judged, Refusal> {
    let transactions = History::from_operations(history)?;
    let mut judged = judge_transactions(&transactions, (given, others), certify);
    for row in &mut judged.rows {
        let Some(violation) = &row.transactions else { continue };
        row.operations = violation
            .transactions
            .iter()
            .filter_map(|participant| transactions::operation_at(history, participant.line))
            .map(|id| OperationLine::of(history, id))
            .collect();
    }
    Ok(judged)
}

/// The same for transactions that are no operations of a general history.
pub fn judge_transactions(
    history: &History,
    (given, others): (&[Level], &[Level]),
    certify: bool,
) -> Judged {
    let asked = || given.iter().chain(others);
    let up_to = asked().map(|level| level.isolation).max().unwrap_or(Isolation::Serializable);
    let report = transactions::check(history, &Options { up_to, ..Options::default() });
    let verified = certify.then(|| {
        let mut witnesses = report.witnesses.iter();
        let began = Instant::now();
        let verified = witnesses.try_for_each(|witness| transactions::verify(history, witness));
        (verified, began.elapsed())
    });
    // Without any read nothing was tested.
    let is_tested = history.transactions().any(|transaction| {
        transaction.outcome() == Outcome::Ok
            && transaction.operations().iter().any(|it| matches!(it, MicroOp::Read(..)))
    });
    let tested = if is_tested { history.len() } else { 0 };
    let rows = asked().map(|level| row(*level, given.contains(level), &report, tested)).collect();
    let lines = history.transactions().map(|transaction| transaction.line()).collect();
    Judged { rows, report, lines, transactions: history.len(), verified }
}

/// The levels that are known best, from the weakest: what a report tells beside what was promised.
pub fn well_known() -> [Level; 4] {
    let isolations =
        [Isolation::ReadCommitted, Isolation::SnapshotIsolation, Isolation::Serializable];
    let [committed, snapshot, serializable] =
        isolations.map(|isolation| Level::new(isolation, Order::Free));
    [committed, snapshot, serializable, Level::STRICT_SERIALIZABLE]
}

fn row(level: Level, given: bool, report: &Report, transactions: usize) -> Row {
    let row = |verdict| Row { guarantee: level.to_string().into(), ..Row::new("", given, verdict) };
    match report.answer(level) {
        Answer::Valid => Row { tested: Some(transactions as u64), ..row(Kept::Held) },
        Answer::Unknown(limit) => Row { why: Some(limit.to_string()), ..row(Kept::Unknown) },
        Answer::Violation(_) => {
            let violation = report.violation(level);
            let why = violation.map(|violation| violation.anomaly.to_string());
            Row { why, transactions: violation.map(boxed), ..row(Kept::Violated) }
        }
    }
}

fn boxed(violation: &Violation) -> Box<Violation> {
    Box::new(violation.clone())
}
