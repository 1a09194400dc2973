//! The guarantees that a system claims, and the result of checking each one.
//!
//! Violating a claimed guarantee gives the verdict VIOLATION. Violations of other guarantees are
//! reported for information only. For example, an eventually consistent store does not claim
//! linearizability, so its report includes a counterexample without failing the test.

pub mod assumptions;

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::counterexample::OperationLine;
use crate::collections::{Collection, CollectionError, Property};
use crate::consistency::check::{Answer, ONE_WRITE_ORDER, Question};
use crate::consistency::clocks::Clocks;
use crate::consistency::guarantee::Guarantee;
use crate::consistency::hierarchy::Anomaly;
use crate::consistency::hierarchy::constraint_graph::Reason;
use crate::consistency::options::Options;
use crate::consistency::result::{self, Edge, GuaranteeResult, NOT_READ, NOT_READ_TWICE};
use crate::consistency::write_order::GUARANTEES as ORDERING_WRITES;
use crate::history::operation::{History, OpId};
use crate::linearizability::verdict::Verdict;
use crate::model::budget::Budget;
use crate::transactions::level::{Isolation, Level, Order, UnknownLevel};
use crate::transactions::violation::Violation;
use assumptions::name_assumptions;

/// The name of the linearizability guarantee.
pub const LINEARIZABLE: &str = "linearizable";

/// The text form of an empty set of guarantees.
const NO_GUARANTEES: &str = "none";

/// The guarantees that a system claims. The text form lists their names, as in `convergence,
/// no-lost-writes`, or is `none`. If the system orders writes by imperfect clocks, a suffix names
/// them, as in `convergence by hybrid clocks` or `convergence by clocks within 50ms`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(into = "String", try_from = "String")]
pub struct Guarantees {
    /// Whether the system claims linearizability.
    pub linearizable: bool,
    /// Guarantees claimed in addition to, or instead of, linearizability.
    pub others: Vec<Guarantee>,
    /// The claimed isolation level. If this is `None`, a linearizable system must be strictly
    /// serializable.
    pub isolation: Option<Level>,
    /// The kind of clocks by which the system orders writes.
    pub clocks: Clocks,
}

impl Guarantees {
    /// Returns linearizability, which implies all other guarantees.
    pub fn linearizable() -> Self {
        Guarantees { linearizable: true, ..Guarantees::only([], Clocks::PERFECT) }
    }
}

#[doc(hidden)]
impl Guarantees {
    /// Returns linearizability for single operations, and the level `isolation` for transactions.
    pub fn isolated(isolation: Level) -> Self {
        Guarantees { isolation: Some(isolation), ..Guarantees::linearizable() }
    }

    /// Returns only the guarantees in `others`, without linearizability.
    pub fn only(others: impl IntoIterator<Item = Guarantee>, clocks: Clocks) -> Self {
        let others = others.into_iter().collect();
        Guarantees { linearizable: false, others, isolation: None, clocks }
    }

    /// Returns the claimed or implied isolation level, if there is one.
    pub fn level(&self) -> Option<Level> {
        self.isolation.or_else(|| self.linearizable.then_some(Level::STRICT_SERIALIZABLE))
    }

    /// Returns the guarantees of any durable replicated store: eventually every write is present,
    /// and all replicas agree. Only these remain if followers serve reads from their local state.
    pub fn eventual() -> Self {
        let eventual = [
            Guarantee::Convergence,
            Guarantee::NoLostWrites,
            Guarantee::NoResurrection,
            Guarantee::NoValuesFromNowhere,
        ];
        Guarantees::only(eventual, Clocks::PERFECT)
    }

    /// Returns these guarantees with the clocks of `store`, unless they name clocks of their own.
    #[must_use]
    pub fn with_default_clocks(self, store: &Guarantees) -> Self {
        let clocks = if self.clocks == Clocks::PERFECT { store.clocks } else { self.clocks };
        Guarantees { clocks, ..self }
    }

    /// Returns the guarantees that apply to a cluster of `nodes` nodes. A single node cannot diverge.
    #[must_use]
    pub fn for_cluster_size(mut self, nodes: u16) -> Self {
        self.others.retain(|guarantee| nodes > 1 || *guarantee != Guarantee::Convergence);
        self
    }

    /// Returns whether the result of any of these guarantees can depend on the store's clocks.
    pub fn depend_on_clocks(&self) -> bool {
        self.others.iter().any(|guarantee| ORDERING_WRITES.contains(guarantee))
    }

    /// Returns whether these guarantees leave open how the store orders writes. Linearizability does
    /// not, and perfect clocks are only their default.
    pub fn leave_clocks_open(&self) -> bool {
        self.clocks == Clocks::PERFECT && !self.linearizable
    }

    /// Returns `true` if no guarantee is claimed.
    pub fn is_empty(&self) -> bool {
        !self.linearizable && self.others.is_empty() && self.isolation.is_none()
    }

    /// Returns whether guarantees are named, but none that applies to collections or transactions.
    pub(super) fn are_only_for_objects(&self) -> bool {
        let eventual = Guarantees::eventual().others;
        let applies = self.level().is_some() || self.others.iter().any(|it| eventual.contains(it));
        !applies && !self.is_empty()
    }

    /// Returns the names of the guarantees, separated by commas. Unlike `Display`, this omits the
    /// suffix that describes the store's clocks.
    pub fn names(&self) -> String {
        let strongest = self.linearizable.then(|| LINEARIZABLE.to_owned()).into_iter();
        let others = self.others.iter().map(ToString::to_string);
        let isolation = self.isolation.iter().map(Level::to_string);
        let names: Vec<String> = strongest.chain(others).chain(isolation).collect();
        if names.is_empty() { NO_GUARANTEES.to_owned() } else { names.join(", ") }
    }
}

/// Returns the text that follows a list of guarantees to say that a system orders writes by `clocks`.
fn clock_suffix(clocks: Clocks) -> String {
    match clocks {
        Clocks::PERFECT => String::new(),
        Clocks::Within(_) => format!(" by clocks within {clocks}"),
        Clocks::Hybrid | Clocks::Unknown => format!(" by {clocks} clocks"),
    }
}

/// Splits `text` into the names of guarantees and the clocks of its [suffix](clock_suffix), if it has
/// one.
fn split_clock_suffix(text: &str) -> Option<(&str, Clocks)> {
    let (names, suffix) = text.rsplit_once(" by ")?;
    let clocks = suffix.strip_prefix("clocks within ").or(suffix.strip_suffix(" clocks"))?;
    // Perfect clocks are the default of the text form, so it could not record that they were stated.
    Some((names, clocks.parse().ok().filter(|clocks| *clocks != Clocks::PERFECT)?))
}

/// The error returned when parsing an unknown guarantee name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown guarantee `{name}`; expected {LINEARIZABLE}, {known}, `all` or `{NO_GUARANTEES}`; for \
     transactions: {levels}{}",
    if .name.contains(" by ") { "; state the clocks with --clocks, or `clocks` in a store file" } else { "" }
)]
pub struct UnknownGuarantee {
    name: String,
    known: String,
    levels: UnknownLevel,
}

impl FromStr for Guarantees {
    type Err = UnknownGuarantee;

    /// Parses a comma-separated list of guarantees, or `all`, or `none`.
    fn from_str(text: &str) -> Result<Self, UnknownGuarantee> {
        let (names, clocks) = split_clock_suffix(text).unwrap_or((text, Clocks::PERFECT));
        let mut guarantees = Guarantees::only([], clocks);
        if names == "all" {
            return Ok(Guarantees {
                linearizable: true,
                others: Guarantee::ALL.to_vec(),
                ..guarantees
            });
        }
        for name in names.split(',').map(str::trim).filter(|_| names != NO_GUARANTEES) {
            if name == LINEARIZABLE {
                guarantees.linearizable = true;
                continue;
            }
            // `causal` names both a single-object guarantee and an isolation level. Try
            // single-object guarantees first, because the isolation level can be requested by a
            // longer name.
            if let Ok(guarantee) = name.parse() {
                guarantees.others.push(guarantee);
                continue;
            }
            let level = name.parse().map_err(|levels| UnknownGuarantee {
                name: name.to_owned(),
                known: Guarantee::ALL.map(Guarantee::as_str).join(", "),
                levels,
            })?;
            guarantees.isolation = Some(level);
        }
        Ok(guarantees)
    }
}

impl fmt::Display for Guarantees {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.names(), clock_suffix(self.clocks))
    }
}

impl From<Guarantees> for String {
    fn from(guarantees: Guarantees) -> String {
        guarantees.to_string()
    }
}

impl TryFrom<String> for Guarantees {
    type Error = UnknownGuarantee;

    fn try_from(text: String) -> Result<Self, UnknownGuarantee> {
        text.parse()
    }
}

/// The result of checking one guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// No violation was found.
    Held,
    /// The guarantee was violated.
    Violated,
    /// The check could not decide.
    Unknown,
}

/// A guarantee, and the result of checking it on a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "GuaranteeRow"))]
pub struct Row {
    /// The guarantee's name.
    pub guarantee: Cow<'static, str>,
    /// Whether the system claims the guarantee. Only claimed guarantees affect the verdict.
    pub given: bool,
    /// Whether the guarantee held.
    pub verdict: Status,
    /// Number of times that the history could have violated the guarantee.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tested: Option<u64>,
    /// The reason why the guarantee is violated or undecided, or cannot be checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The operations that prove a violation, in invocation order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<OperationLine>,
    /// The standard name of the anomaly, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<Anomaly>,
    /// The cycle of ordering constraints that proves the violation, if there is one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<OrderConstraint>,
    /// The transactions that violate an isolation level, and the dependencies between them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<Box<Violation>>,
}

/// An ordering constraint between two operations.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OrderConstraint {
    /// The operation that must come first.
    pub from: OperationLine,
    /// The operation that must come second.
    pub to: OperationLine,
    /// The reason for the constraint.
    pub reason: Reason,
}

impl Row {
    /// Creates a row with a result but no details.
    pub fn new(guarantee: &'static str, given: bool, verdict: Status) -> Self {
        let (tested, why, anomaly) = (None, None, None);
        let (operations, cycle) = (Vec::new(), Vec::new());
        let guarantee = guarantee.into();
        let transactions = None;
        Row { guarantee, given, verdict, tested, why, operations, anomaly, cycle, transactions }
    }

    /// Creates a row from `result`, including the operations that prove a violation.
    pub(crate) fn of(
        guarantee: &'static str,
        given: bool,
        result: GuaranteeResult,
        history: &History,
    ) -> Self {
        let line = |id: &OpId| OperationLine::of(history, *id);
        let row = Row::new(guarantee, given, Status::Held);
        match result {
            GuaranteeResult::Held { tested } => Row { tested: Some(tested), ..row },
            GuaranteeResult::Unknown { why } => {
                Row { verdict: Status::Unknown, why: Some(why), ..row }
            }
            GuaranteeResult::Violated(violation) => {
                let before = |edge: &Edge| OrderConstraint {
                    from: line(&edge.from),
                    to: line(&edge.to),
                    reason: edge.reason,
                };
                Row {
                    verdict: Status::Violated,
                    operations: violation.proof.iter().map(line).collect(),
                    cycle: violation.cycle.iter().map(before).collect(),
                    anomaly: violation.anomaly,
                    why: Some(violation.sentence),
                    ..row
                }
            }
        }
    }

    /// Returns the result as text. Only a claimed guarantee is described as violated.
    pub fn outcome(&self) -> String {
        match self.verdict {
            Status::Held => "held",
            Status::Violated if self.given => "violated",
            Status::Violated => "not met (not claimed)",
            Status::Unknown => "undecided",
        }
        .to_owned()
    }

    /// Returns a one-line summary, such as `held, tested 512 times`, or the result with its reason.
    pub fn summary(&self) -> String {
        let outcome = self.outcome();
        match (&self.why, self.tested) {
            (_, Some(0)) => self.describe_tests(),
            (Some(why), _) => format!("{outcome}: {why}"),
            (None, Some(_)) => format!("{outcome}, {}", self.describe_tests()),
            (None, None) => outcome,
        }
    }

    /// Says how often a guarantee that held was tested, as in `tested 512 times`.
    pub fn describe_tests(&self) -> String {
        let scope = if self.is_per_key() { ", on each key alone" } else { "" };
        match (self.tested, &self.why) {
            (None, _) => String::new(),
            (Some(0), None) => "never tested".to_owned(),
            (Some(0), Some(why)) => format!("never tested: it {why}"),
            (Some(1), _) => format!("tested once{scope}"),
            (Some(tested), _) => format!("tested {tested} times{scope}"),
        }
    }

    /// Returns whether the guarantee usually spans keys, but was checked for each key on its own.
    fn is_per_key(&self) -> bool {
        self.guarantee.parse().is_ok_and(Guarantee::is_of_sessions)
    }
}

/// Settings for checking a history against guarantees.
#[derive(Clone, Copy, Debug)]
pub struct GuaranteeCheck<'a> {
    /// The guarantees that the system claims.
    pub guarantees: &'a Guarantees,
    /// Whether to check the unclaimed guarantees too.
    pub all: bool,
    /// Options for the checks, such as the initial value of registers.
    pub options: &'a Options,
}

impl GuaranteeCheck<'_> {
    /// Checks the claimed guarantees, and returns one row of results for each. If the caller passes
    /// a `linearizability` verdict, its row comes first. If `self.all` is set, the unclaimed
    /// guarantees are checked too, unless the history is linearizable, which implies them all.
    pub fn rows(&self, history: &History, linearizability: Option<&Verdict>) -> Vec<Row> {
        self.rows_within(history, linearizability, Some(self.options.clocks), &Budget::unlimited())
    }

    /// Like [`rows`](Self::rows), but a guarantee is unknown if deciding it exceeds `budget`.
    /// `stated` has the clocks of the options, unless nobody stated them.
    pub(super) fn rows_within(
        &self,
        history: &History,
        linearizability: Option<&Verdict>,
        stated: Option<Clocks>,
        budget: &Budget,
    ) -> Vec<Row> {
        let given = self.guarantees;
        let strongest = linearizability
            .map(|verdict| linearizability_row(given.linearizable, history, verdict));
        let mut rows: Vec<Row> = strongest.into_iter().collect();
        let all = self.all && rows.iter().all(|row| row.verdict != Status::Held);
        let is_requested = |guarantee: &Guarantee| all || given.others.contains(guarantee);
        let requested: Vec<Guarantee> = Guarantee::ALL.into_iter().filter(is_requested).collect();
        let question =
            Question { together: &given.others, ..Question::new(&requested, self.options) };
        let answer = question.answer(history, budget);
        let depends_on_clocks = answer.depends_on_clocks;
        rows.extend(self.rows_of(answer, history));
        if !depends_on_clocks {
            return rows;
        }
        let is_rechecked = |guarantee: &&Guarantee| {
            ORDERING_WRITES.contains(guarantee)
                && (stated.is_none() || given.others.contains(guarantee))
        };
        name_assumptions(&mut rows, stated, &|assumption, names| {
            let is_named = |it: &Guarantee| names.is_none_or(|names| names.contains(&it.as_str()));
            let guarantees: &Vec<Guarantee> =
                &requested.iter().filter(is_rechecked).copied().filter(is_named).collect();
            let together = if names.is_none() { question.together } else { &[] };
            let question = Question { guarantees, together, assumption, ..question };
            self.rows_of(question.answer(history, budget), history)
        });
        rows
    }

    /// Returns a row for each guarantee of `answer`, and one more if they do not hold together.
    fn rows_of(&self, answer: Answer, history: &History) -> Vec<Row> {
        let Answer { rows, together, uncheckable, .. } = answer;
        let row = |result::Row { guarantee, result }| {
            let is_given = self.guarantees.others.contains(&guarantee);
            let row = Row::of(guarantee.as_str(), is_given, result, history);
            match uncheckable.iter().find(|(other, _)| *other == guarantee) {
                // A conflict can involve a guarantee that cannot fail on its own.
                Some((_, why)) if row.verdict == Status::Held && together.is_none() => {
                    Row { tested: Some(0), why: Some(why.clone()), ..row }
                }
                _ => row,
            }
        };
        let together =
            together.clone().map(|result| Row::of(ONE_WRITE_ORDER, true, result, history));
        rows.into_iter().map(row).chain(together).collect()
    }
}

pub(super) fn linearizability_row(given: bool, history: &History, verdict: &Verdict) -> Row {
    let finding = match verdict {
        Verdict::Valid(_) => GuaranteeResult::Held { tested: history.len() as u64 },
        Verdict::Unknown(bound) => GuaranteeResult::Unknown { why: bound.to_string() },
        Verdict::Invalid(explanation) => GuaranteeResult::Violated(result::Violation::new(
            explanation.sentence().to_owned(),
            explanation.minimal.clone(),
        )),
    };
    Row::of(LINEARIZABLE, given, finding, history)
}

/// Checks the properties of a collection, such as a set or a bank, and returns one row of results
/// for each. A property is unknown if deciding it exceeds `budget`.
///
/// `given` determines which of the required properties count as claimed. A system that claims
/// snapshot isolation or stronger claims them all. Otherwise, a property that corresponds to a
/// guarantee is claimed if that guarantee is. Any other property is claimed if the system claims
/// anything at all. The exception is a bank's properties, because weaker isolation allows lost
/// updates.
///
/// # Errors
/// If the collection does not support one of the operations.
pub(super) fn collection_rows(
    history: &History,
    collection: &Collection,
    given: &Guarantees,
    budget: &Budget,
) -> Result<Vec<Row>, CollectionError> {
    let needed = Level::new(Isolation::SnapshotIsolation, Order::Free);
    let is_isolated = given.level().is_some_and(|level| level.implies(needed));
    let is_bank = matches!(collection, Collection::Bank { .. });
    let is_given = |property: &Property| {
        let follows = property.guarantee().map(|guarantee| given.others.contains(&guarantee));
        is_isolated || follows.unwrap_or(!is_bank && !given.is_empty())
    };
    let properties = collection.check_within(history, budget)?.into_iter();
    let row = |property: Property| {
        let is_given = property.is_required && is_given(&property);
        Row::of(property.name, is_given, property.result, history)
    };
    Ok(properties.map(row).collect())
}

/// Returns the rows of the claimed guarantees.
fn claimed_rows(rows: &[Row]) -> impl Iterator<Item = &Row> {
    rows.iter().filter(|row| row.given)
}

/// Returns the first claimed guarantee that was violated.
pub fn first_violated(rows: &[Row]) -> Option<&Row> {
    claimed_rows(rows).find(|row| row.verdict == Status::Violated)
}

/// Guarantees that can be checked only after the final reads. Until then, a missing write may just
/// be late, and the order of writes, which is inferred from the final reads, is not known.
const NEEDS_FINAL_STATE: [&str; 9] = [
    ONE_WRITE_ORDER,
    "monotonic-writes",
    "writes-follow-reads",
    "convergence",
    "no-lost-writes",
    "no-resurrection",
    "no-lost-elements",
    "no-lost-messages",
    "nothing-skipped",
];

/// Whether a violation of `guarantee` is certain only once the system has reached its final state.
pub(super) fn needs_final_state(guarantee: &str) -> bool {
    NEEDS_FINAL_STATE.contains(&guarantee)
}

/// Returns the first claimed guarantee with a violation that no later events can undo.
pub fn first_certain_violation(rows: &[Row]) -> Option<&Row> {
    claimed_rows(rows)
        .find(|row| row.verdict == Status::Violated && !needs_final_state(&row.guarantee))
}

/// Returns whether a claimed guarantee is violated, at least with perfect clocks, in a way that later
/// final reads may undo.
pub fn has_provisional_violation(rows: &[Row]) -> bool {
    claimed_rows(rows).any(is_provisional_violation)
}

fn is_provisional_violation(row: &Row) -> bool {
    (row.verdict == Status::Violated || row.needs_stated_clocks())
        && needs_final_state(&row.guarantee)
}

/// For a run that has not seen the final state, changes violations that depend on the final reads to
/// undecided, with the reason `why`. A write that seems lost may only have been late.
pub(super) fn mark_final_state_undecided(rows: &mut [Row], why: &str) {
    for row in rows {
        if is_provisional_violation(row) {
            let why = Some(why.to_owned());
            let guarantee = row.guarantee.clone();
            *row = Row { guarantee, why, ..Row::new("", row.given, Status::Unknown) };
        }
    }
}

/// Merges into `rows` the results `others` for other keys of the same history. For each guarantee,
/// the worse result wins. If both are violations, the one in `rows` is kept.
pub(super) fn merge(rows: &mut Vec<Row>, others: Vec<Row>) {
    let severity = |row: &Row| match (row.verdict, row.why.as_deref()) {
        // A result that is undecided only for lack of final reads ranks lowest, so that any other
        // key's result replaces it.
        (Status::Unknown, Some(NOT_READ | NOT_READ_TWICE)) => 0,
        (Status::Held, _) => 1,
        (Status::Unknown, _) if !row.needs_stated_clocks() => 2,
        (Status::Unknown, _) => 3,
        (Status::Violated, _) => 4,
    };
    for other in others {
        match rows.iter_mut().find(|row| row.guarantee == other.guarantee) {
            None => rows.push(other),
            Some(row) if severity(&other) > severity(row) => *row = other,
            Some(row) => {
                row.tested = row.tested.map(|own| own + other.tested.unwrap_or(0));
                // A guarantee can be checked if any key has tested it.
                row.why = row.why.take().filter(|_| row.tested.is_none_or(|tested| tested == 0));
            }
        }
    }
}

/// Returns the first claimed guarantee that could not be decided.
pub fn undecided(rows: &[Row]) -> Option<&Row> {
    claimed_rows(rows).find(|row| row.verdict == Status::Unknown)
}

/// Returns `true` if there are claimed guarantees, and the history exercised none of them.
fn untested(rows: &[Row]) -> bool {
    claimed_rows(rows).next().is_some() && claimed_rows(rows).all(|row| row.tested == Some(0))
}

/// Returns a message if the history tested too little for a VALID verdict: no operation could have
/// violated any claimed guarantee, or the most important guarantee of `model`.
pub(super) fn why_too_little_was_tested(rows: &[Row], model: &str) -> Option<String> {
    let main = match model.parse() {
        Ok(Collection::Bank { .. }) => "constant-total",
        Ok(Collection::SetFull { .. }) => "no-lost-elements",
        Ok(Collection::TotalQueue { .. } | Collection::Log) => "no-lost-messages",
        Ok(Collection::Lease) => "no-early-expiry",
        Ok(Collection::Watch) => "nothing-skipped",
        _ => LINEARIZABLE,
    };
    match claimed_rows(rows).find(|row| row.guarantee == main && row.tested == Some(0)) {
        Some(_) if main == LINEARIZABLE => {
            Some("nothing was tested: no operation observed the effect of another".to_owned())
        }
        _ if untested(rows) => Some(UNTESTED.to_owned() + &uncheckable_clauses(rows)),
        Some(_) => Some(format!("{main} was not tested: no operation could have violated it")),
        None => None,
    }
}

/// Describes the claimed guarantees in `rows`, none of which is violated or undecided, as what some
/// operations satisfy. Names those that were not tested separately.
pub fn describe_satisfied(rows: &[Row]) -> String {
    let tested = claimed_rows(rows).filter(|row| row.tested != Some(0));
    let (per_key, others): (Vec<&Row>, Vec<&Row>) = tested.partition(|row| row.is_per_key());
    let mut lists = vec![names(&others)];
    lists.extend((!per_key.is_empty()).then(|| format!("{} on each key alone", names(&per_key))));
    lists.retain(|list| !list.is_empty());
    let untested = untested_clauses(rows);
    let which = if untested.is_empty() { "" } else { " that was tested" };
    format!("every guarantee{which}: {}{untested}", lists.join(", and "))
}

/// Returns clauses that name the claimed guarantees which nothing tested, each after a semicolon.
pub fn untested_clauses(rows: &[Row]) -> String {
    let is_untested = |row: &&Row| row.tested == Some(0) && row.why.is_none();
    let untested: Vec<&Row> = claimed_rows(rows).filter(is_untested).collect();
    let clause = match untested.len() {
        0 => String::new(),
        1 => format!("; {} was not tested", names(&untested)),
        _ => format!("; {} were not tested", names(&untested)),
    };
    clause + &uncheckable_clauses(rows)
}

fn uncheckable_clauses(rows: &[Row]) -> String {
    let is_uncheckable = |row: &&Row| row.tested == Some(0) && row.why.is_some();
    let rows: Vec<&Row> = claimed_rows(rows).filter(is_uncheckable).collect();
    let clause =
        |same: &[&Row]| format!("; {} {}", names(same), same[0].why.as_deref().unwrap_or_default());
    rows.chunk_by(|one, next| one.why == next.why).map(clause).collect()
}

fn names(rows: &[&Row]) -> String {
    rows.iter().map(|row| &*row.guarantee).collect::<Vec<_>>().join(", ")
}

/// The message for a history that exercised no claimed guarantee.
const UNTESTED: &str = "nothing was tested: no operation could have violated a guarantee";

/// Describes a guarantee that was violated or could not be decided. The message starts with the
/// guarantee's name, except for linearizability.
pub fn sentence(row: &Row) -> String {
    let why = row.why.as_deref().unwrap_or_default();
    match (&*row.guarantee, row.verdict) {
        (LINEARIZABLE, _) => why.to_owned(),
        (guarantee, Status::Violated) => format!("{guarantee} is violated: {why}"),
        (guarantee, _) => format!("{guarantee}: {why}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consistency::guarantee::Guarantee;

    #[test]
    fn summary_includes_how_often_the_guarantee_was_tested() {
        let summary = |tested| {
            Row { tested: Some(tested), ..Row::new(LINEARIZABLE, true, Status::Held) }.summary()
        };
        assert_eq!(
            [0, 1, 2].map(summary),
            ["never tested", "held, tested once", "held, tested 2 times"]
        );
    }

    #[test]
    fn guarantees_round_trip_through_text() {
        for text in [
            "linearizable",
            "none",
            "convergence, no-lost-writes",
            "linearizable, sequential",
            "convergence by hybrid clocks",
            "none by unknown clocks",
            "no-lost-writes by clocks within 1500us",
            "linearizable, snapshot-isolation",
            "strict-serializable",
        ] {
            let guarantees: Guarantees = text.parse().expect(text);
            assert_eq!(guarantees.to_string(), text);
        }
        // Reports on queues call `no-lost-writes` by this name, so it must parse too.
        let messages: Guarantees = "no-lost-messages".parse().expect("a known alias");
        assert_eq!(messages.to_string(), "no-lost-writes");
        let all: Guarantees = "all".parse().expect("`all` is accepted");
        assert!(all.linearizable && all.others.len() == Guarantee::ALL.len());
        let error = "linearizable,speed".parse::<Guarantees>().unwrap_err().to_string();
        assert!(error.contains("`speed`") && error.contains("linearizable, sequential"), "{error}");
    }
}
