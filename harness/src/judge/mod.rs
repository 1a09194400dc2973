//! The judgement of a run. For a live one it is made from the history file alone: what is on disk
//! is what is checked. A simulated one can be had again at any time, and is judged from its events.

mod by_key;
mod key_file;
mod long;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_checker::collections::{Collection, CollectionError, Property};
use rashomon_checker::consistency;
use rashomon_checker::history::{
    Event, History, HistoryError, LoadError, Operation, Outcome, ReadOptions, load_file,
};
use rashomon_checker::linearizability::{self, CertificateError, Limit, Options, Verdict};
use rashomon_checker::model::{Model, ModelError};
use rashomon_checker::transactions::{Contradiction, Isolation, Level, Order, Refusal};

use crate::cause::{Case, Cause};
use crate::figures::count;
use crate::guarantees::{self, Guarantees, Judgement, Kept, LINEARIZABLE, Row};
use crate::isolation;
use crate::operation::{is_read, tells};
use crate::plan::Plan;
use crate::results::{Coverage, Finding, FunctionSummary, Latency, Remarks, Results, VerdictWord};
use crate::run::chronicle::{self, FaultSpan};
use crate::run::run_dir::RunDir;
use crate::run::{Recovery, jepsen, name_final_readers};
use crate::subject::{ParseSubjectError, Subject};

pub use by_key::ByKey;
pub use long::{Digest, Found};

/// Why a run could not be judged.
#[derive(Debug, thiserror::Error)]
pub enum JudgeError {
    /// Its history cannot be read.
    #[error("the run's history cannot be read")]
    Read(#[from] LoadError),
    /// There is no room for the events of its keys.
    #[error("cannot use a temporary file beside the history")]
    Temporary(#[from] std::io::Error),
    /// What its cluster left to say cannot be read.
    #[error("the run's remarks.json makes no sense")]
    Remarks(#[from] serde_json::Error),
    /// Its events are no history.
    #[error("the run's history makes no sense")]
    History(#[from] HistoryError),
    /// The workload's model cannot read the operations.
    #[error("the workload's model cannot read the run's operations")]
    Model(#[from] ModelError),
    /// The engine's witness was refused: a bug in the checker.
    #[error("the order that was found is refused by the verifier")]
    Certificate(#[from] CertificateError),
    /// The workload names a model that there is none of.
    #[error("the workload names no model")]
    Subject(#[from] ParseSubjectError),
    /// The operations are not those of the workload's collection.
    #[error("the run's operations are not those of a collection")]
    Collection(#[from] CollectionError),
    /// The operations are no transactions.
    #[error("the run's operations are no transactions")]
    Transactions(#[from] Refusal),
    /// An order of transactions was refused: a bug in the checker.
    #[error("the order of transactions that was found is refused by the verifier")]
    Contradiction(#[from] Contradiction),
}

/// A judged run.
#[derive(Debug)]
pub struct Judged {
    /// What came out.
    pub results: Results,
    /// The operations, for the report's timeline.
    pub history: History,
}

/// How thoroughly a run is judged.
#[derive(Clone, Debug)]
pub struct Scope {
    /// Whether it is also judged by guarantees that the system does not give, if it is not linearizable.
    pub all: bool,
    /// What the verdict may cost.
    pub limits: Options,
}

impl Scope {
    /// For a live run: by every guarantee, within a minute or so.
    pub fn live() -> Self {
        Scope { all: true, limits: Options::within(Duration::from_secs(60)) }
    }

    /// For a simulated run. The same seed has the same verdict on any machine, so no clock may decide.
    pub fn simulated(all: bool) -> Self {
        // Without a bound, listing the states that a long list could have had takes as long as a hundred runs.
        let explanation_limit = Limit::Steps(100_000);
        let limits =
            Options { limit: Limit::Steps(u64::MAX), explanation_limit, ..Options::default() };
        Scope { all, limits }
    }
}

/// Judges a run. `stopped_by` names the signal that ended it early, if one did.
///
/// # Errors
/// When the history cannot be read, which no run of ours should bring about.
pub fn judge(
    plan: &Plan,
    directory: &RunDir,
    recovery: Recovery,
    stopped_by: Option<&str>,
) -> Result<Judged, JudgeError> {
    // Operations take far less memory than their events.
    let loaded = load_file(&directory.history(), ReadOptions::default())?;
    complete(judge_history(plan, loaded.history, recovery, &Scope::live())?, directory, stopped_by)
}

/// Adds what is known of a live run beside its history.
///
/// # Errors
/// When what its cluster left to say cannot be read.
pub fn complete(
    mut judged: Judged,
    directory: &RunDir,
    stopped_by: Option<&str>,
) -> Result<Judged, JudgeError> {
    if let Ok(remarks) = fs::read(directory.remarks()) {
        let Remarks { warnings, figures, broken } = serde_json::from_slice(&remarks)?;
        judged.results.warnings = warnings;
        judged.results.figures.extend(figures);
        if let Some(why) = broken {
            (judged.results.verdict, judged.results.why) = (VerdictWord::Violation, why);
            judged.results.untested = false;
        }
    }
    judged.results.stopped_by = stopped_by.map(str::to_owned);
    judged.results.run = directory.path().to_owned();
    Ok(judged)
}

/// Judges the events of a run that has no directory yet.
///
/// # Errors
/// When they are no history, or none of the workload's model.
pub fn judge_events(
    plan: &Plan,
    events: &[Event],
    recovery: Recovery,
    scope: &Scope,
) -> Result<Judged, JudgeError> {
    judge_history(plan, History::from_events(events)?, recovery, scope)
}

/// Whether the history of a run that still goes on breaks a guarantee, whatever will follow.
///
/// # Errors
/// As [`judge`].
pub fn is_broken_already(plan: &Plan, history: &Path) -> Result<bool, JudgeError> {
    let history = load_file(history, ReadOptions::default())?.history;
    let scope = Scope { all: false, ..Scope::live() };
    let (rows, _) = judge_guarantees(plan, &plan.workload.model.parse()?, &history, &scope)?;
    Ok(guarantees::broken_for_good(&rows).is_some())
}

fn judge_guarantees(
    plan: &Plan,
    subject: &Subject,
    history: &History,
    scope: &Scope,
) -> Result<(Vec<Row>, Option<Finding>), JudgeError> {
    // A short run may end before its first operation. It has tested nothing, which is no error.
    if history.is_empty() {
        return Ok((Vec::new(), None));
    }
    let given = &plan.guarantees;
    match subject {
        Subject::Object(model) => judge_object(history, model, given, scope),
        Subject::Collection(collection) => {
            Ok((judge_collection(history, collection, given)?, None))
        }
        Subject::Transactions(_) => Ok((judge_transactions(history, given, scope)?, None)),
    }
}

fn judge_history(
    plan: &Plan,
    history: History,
    recovery: Recovery,
    scope: &Scope,
) -> Result<Judged, JudgeError> {
    let subject: Subject = plan.workload.model.parse()?;
    let found = judge_guarantees(plan, &subject, &history, scope)?;
    let writes = || history.operations().filter(|operation| !only_reads(operation));
    let is_written = writes().any(|it| it.outcome() != Outcome::Fail) || writes().count() < REFUSED;
    let tested = Tested { operations: history.len(), is_written };
    let totals = Totals { coverage: coverage(&history), functions: functions(&history), tested };
    conclude(plan, history, recovery, found, totals)
}

/// What is counted over all operations of a run.
struct Totals {
    coverage: Coverage,
    functions: Vec<FunctionSummary>,
    tested: Tested,
}

/// The results of a run, of whose history this is the part to show.
fn conclude(
    plan: &Plan,
    history: History,
    recovery: Recovery,
    (mut guarantees, finding): (Vec<Row>, Option<Finding>),
    Totals { coverage, functions, tested }: Totals,
) -> Result<Judged, JudgeError> {
    for why in guarantees.iter_mut().filter_map(|row| row.why.as_mut()) {
        *why = name_final_readers(why);
    }
    let (mut verdict, mut why) = decide(&guarantees, &recovery, &coverage, tested);
    let mut untested =
        verdict == VerdictWord::Unknown && guarantees::undecided(&guarantees).is_none();
    if let Some(exceeded) = chronicle::exceeded(history.named_events())
        && verdict != VerdictWord::Violation
    {
        (verdict, why, untested) =
            (VerdictWord::Unknown, format!("the run was ended early: {exceeded}"), false);
    }
    let cause = Cause::of(&Case {
        history: &history,
        coverage: &coverage,
        finding: finding.as_ref(),
        guarantees: &guarantees,
        system: &plan.store,
    });
    let results = Results {
        schema: Results::SCHEMA,
        verdict,
        untested,
        why,
        model: plan.workload.model.parse::<Subject>()?.to_string(),
        finding,
        cause,
        guarantees,
        recovery,
        coverage,
        warnings: Vec::new(),
        figures: Vec::new(),
        functions,
        messages: Vec::new(),
        stopped_by: None,
        reproduce: plan.command(),
        run: PathBuf::new(),
        plan: plan.clone(),
    };
    Ok(Judged { results, history })
}

/// By the model of a single object: one order of all operations, or weaker guarantees.
fn judge_object(
    history: &History,
    model: &Model,
    given: &Guarantees,
    scope: &Scope,
) -> Result<(Vec<Row>, Option<Finding>), JudgeError> {
    let verdict = linearizability::check(history, model, &scope.limits)?;
    if let Verdict::Valid(witness) = &verdict {
        linearizability::certify(history, model, witness)?;
    }
    let options = consistency::Options::of(model, given.clocks);
    let judgement = Judgement { guarantees: given, all: scope.all, options: &options };
    let finding = match &verdict {
        Verdict::Invalid(explanation) => Some(Finding::of(history, explanation)),
        Verdict::Valid(_) | Verdict::Unknown(_) => None,
    };
    Ok((judgement.rows(history, Some(&verdict)), finding))
}

/// By the properties of a collection. Some follow from a guarantee of the system's own. What all reads of a bank have
/// in common is guaranteed from snapshot isolation on, because with less an update may be lost. All others are
/// kept by any system that guarantees something.
///
/// # Errors
/// When an operation is none of the collection's.
pub fn judge_collection(
    history: &History,
    collection: &Collection,
    given: &Guarantees,
) -> Result<Vec<Row>, CollectionError> {
    let needed = Level::new(Isolation::SnapshotIsolation, Order::Free);
    let is_isolated = given.level().is_some_and(|level| level.implies(needed));
    let is_bank = matches!(collection, Collection::Bank { .. });
    let is_given = |property: &Property| {
        let follows = property.guarantee().map(|guarantee| given.others.contains(&guarantee));
        is_isolated || follows.unwrap_or(!is_bank && !given.is_nothing())
    };
    let properties = collection.judge(history)?.into_iter();
    let row = |property: Property| {
        let is_given = property.is_required && is_given(&property);
        Row::of(property.name, is_given, property.finding, history)
    };
    Ok(properties.map(row).collect())
}

/// By the isolation that the system guarantees, and others that are well known.
fn judge_transactions(
    history: &History,
    given: &Guarantees,
    scope: &Scope,
) -> Result<Vec<Row>, JudgeError> {
    let given: Vec<Level> = given.level().into_iter().collect();
    let mut others = isolation::well_known().to_vec();
    others.retain(|level| scope.all && !given.contains(level));
    let judged = isolation::judge(history, (&given, &others), true)?;
    if let Some((verified, _)) = judged.verified {
        verified?;
    }
    Ok(judged.rows)
}

/// Whether an operation leaves everything as it was.
fn only_reads(operation: &Operation<'_>) -> bool {
    is_read(operation.f(), || operation.input())
}

/// So many writes are not all refused by chance: the system, or its client, does not know them. A short run
/// under faults may well refuse a few.
const REFUSED: usize = 20;

/// What a run did.
#[derive(Clone, Copy, Debug)]
struct Tested {
    operations: usize,
    /// Whether some write may have happened, if many were to.
    is_written: bool,
}

/// Puts everything together: nothing masks a violation, and nothing tested is not valid.
fn decide(
    rows: &[Row],
    recovery: &Recovery,
    coverage: &Coverage,
    tested: Tested,
) -> (VerdictWord, String) {
    if let Some(row) = guarantees::broken(rows) {
        return (VerdictWord::Violation, guarantees::sentence(row));
    }
    if let Some(missing) = &recovery.missing {
        let why = format!("after every fault was healed the store did not recover: {missing}");
        return (VerdictWord::Violation, why);
    }
    let unknown = |why: String| (VerdictWord::Unknown, why);
    if let Some(row) = guarantees::undecided(rows) {
        return unknown(guarantees::sentence(row));
    }
    if coverage.successful_reads == 0 {
        return unknown("no read succeeded, so nothing was tested".into());
    }
    if !tested.is_written {
        return unknown("every write was refused, so reads had nothing to show".into());
    }
    if guarantees::untested(rows) {
        return unknown(guarantees::UNTESTED.into());
    }
    if !coverage.faults.is_empty() && coverage.faults.iter().all(|fault| !fault.took_effect) {
        return unknown("no fault took effect, so the store was not tested under faults".into());
    }
    (VerdictWord::Valid, kept(rows, tested.operations))
}

/// What to say when every guarantee held.
fn kept(rows: &[Row], operations: usize) -> String {
    let operations = count(operations);
    let given: Vec<&str> = rows.iter().filter(|row| row.given).map(|row| &*row.guarantee).collect();
    let kept = match given.as_slice() {
        [LINEARIZABLE] => return format!("{operations} operations are linearizable"),
        [] => {
            return format!(
                "{operations} operations, with nothing guaranteed that they could break"
            );
        }
        given => format!("{operations} operations keep every guarantee: {}", given.join(", ")),
    };
    // An example of what is not guaranteed: of transactions the weakest level that does not hold.
    let is_example = |row: &&Row| row.guarantee == LINEARIZABLE || row.transactions.is_some();
    match rows.iter().filter(is_example).find(|row| !row.given && row.verdict == Kept::Violated) {
        Some(Row { guarantee, why: Some(why), .. }) => {
            format!("{kept}; not {guarantee}, as expected of this store: {why}")
        }
        _ => kept,
    }
}

/// What a history tells of faults and leaders, and how much of it they touched.
pub fn coverage(history: &History) -> Coverage {
    let events = history.named_events();
    let mut faults = chronicle::faults(events);
    if faults.is_empty() {
        faults = jepsen::faults(events);
    }
    let spans = under_faults(&faults);
    let mut overlapping = 0;
    let mut successful_reads = 0;
    for operation in history.operations() {
        let from = operation.call_time().unwrap_or(0);
        overlapping += usize::from(overlap(&spans, from, operation.return_time().unwrap_or(from)));
        successful_reads += usize::from(
            operation.outcome() == Outcome::Ok && tells(operation.f(), || operation.input()),
        );
    }
    let (leaders, memory) = (chronicle::leader_changes(events), chronicle::memory(events));
    Coverage { faults, leaders, memory, overlapping, successful_reads }
}

/// When a fault stood.
fn under_faults(faults: &[FaultSpan]) -> Vec<(u64, u64)> {
    join(faults.iter().map(|fault| (fault.from_ns, fault.to_ns.unwrap_or(u64::MAX))).collect())
}

/// Stretches of time joined where they touch, in order: a run of days has thousands of faults.
fn join(mut spans: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    spans.sort_unstable();
    spans.dedup_by(|next, last| {
        let touches = next.0 <= last.1;
        if touches {
            last.1 = last.1.max(next.1);
        }
        touches
    });
    spans
}

/// Whether a stretch of time has something in common with one of these.
fn overlap(spans: &[(u64, u64)], from: u64, to: u64) -> bool {
    // The first that is not over yet.
    let next = spans.partition_point(|span| span.1 < from);
    spans.get(next).is_some_and(|span| span.0 <= to)
}

/// Counts and latencies of every function, by name.
pub fn functions(history: &History) -> Vec<FunctionSummary> {
    let mut names: Vec<&str> = history.functions().collect();
    names.sort_unstable();
    let of = |name: &str| {
        let mut summary = FunctionSummary::new(name);
        let mut latencies = Vec::new();
        for operation in history.operations().filter(|operation| operation.f() == name) {
            match operation.outcome() {
                Outcome::Ok => summary.ok += 1,
                Outcome::Fail => summary.fail += 1,
                Outcome::Info => summary.info += 1,
            }
            if let (Outcome::Ok, Some(from), Some(to)) =
                (operation.outcome(), operation.call_time(), operation.return_time())
            {
                latencies.push(to - from);
            }
        }
        summary.latency = Latency::of(latencies);
        summary
    };
    names.into_iter().map(of).collect()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn row(guarantee: &'static str, given: bool, verdict: Kept) -> Row {
        let why = (verdict != Kept::Held).then(|| "process 1 read 5".to_owned());
        Row { why, ..Row::new(guarantee, given, verdict) }
    }

    fn decided(rows: &[Row]) -> (VerdictWord, String) {
        let recovery = Recovery { took_ms: Some(1), missing: None };
        let (faults, leaders) = (Vec::new(), Vec::new());
        let coverage =
            Coverage { faults, leaders, memory: Vec::new(), overlapping: 0, successful_reads: 1 };
        decide(rows, &recovery, &coverage, Tested { operations: 9, is_written: true })
    }

    #[test]
    fn final_readers_are_called_so() {
        let said = "key x1: process 1000000002 read 5 (line 9), but process 1 wrote 6";
        let named = "key x1: the final reader at n3 read 5 (line 9), but process 1 wrote 6";
        assert_eq!(name_final_readers(said), named);
        assert_eq!(name_final_readers("a process that process"), "a process that process");
    }

    proptest! {
        #[test]
        fn joined_stretches_have_all_that_the_single_ones_have(
            lengths in vec((0_u64..30, 0_u64..8), 0..6),
            from in 0_u64..40,
            length in 0_u64..6,
        ) {
            let spans: Vec<_> = lengths.into_iter().map(|(from, length)| (from, from + length)).collect();
            let to = from + length;
            let expected = spans.iter().any(|span| span.0 <= to && from <= span.1);
            prop_assert_eq!(overlap(&join(spans), from, to), expected);
        }
    }

    #[test]
    fn only_guarantees_that_are_given_can_be_broken() {
        let weak =
            |verdict| [row(LINEARIZABLE, false, Kept::Violated), row("convergence", true, verdict)];
        let (word, why) = decided(&weak(Kept::Held));
        assert_eq!(word, VerdictWord::Valid);
        assert!(
            why.contains("every guarantee: convergence; not linearizable, as expected"),
            "{why}"
        );
        assert!(why.ends_with("process 1 read 5"), "{why}");
        let (word, why) = decided(&weak(Kept::Violated));
        assert_eq!(
            (word, &*why),
            (VerdictWord::Violation, "convergence is broken: process 1 read 5")
        );
        let (word, why) = decided(&weak(Kept::Unknown));
        assert_eq!((word, &*why), (VerdictWord::Unknown, "convergence: process 1 read 5"));
        let (word, why) = decided(&[row(LINEARIZABLE, true, Kept::Violated)]);
        assert_eq!((word, &*why), (VerdictWord::Violation, "process 1 read 5"));
        let (word, why) = decided(&[row(LINEARIZABLE, true, Kept::Held)]);
        assert_eq!((word, &*why), (VerdictWord::Valid, "9 operations are linearizable"));
    }
}
