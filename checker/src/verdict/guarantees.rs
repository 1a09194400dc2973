//! Guarantees: what a system promises its clients, and so by what it is judged.
//!
//! Breaking a guarantee that the system gives is a violation; breaking another one is information, and
//! shown as that. An eventual store is not linearizable and says so: an example of it is part of every
//! report, and no reason to fail.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::collections::{Collection, CollectionError, Property};
use crate::consistency::{self, Anomaly, Clocks, Edge, Finding, Guarantee, Options, Reason};
use crate::history::{History, OpId};
use crate::linearizability::{Budget, Verdict};
use crate::transactions::{self, Isolation, Level, Order, UnknownLevel};

use super::OperationLine;

/// The name of the one guarantee that is judged by an order of all operations.
pub const LINEARIZABLE: &str = "linearizable";

/// What is written where nothing is guaranteed.
const NONE: &str = "none";

/// What a system guarantees. Its text names the guarantees, as in `convergence, no-lost-writes`, or says
/// `none`. Where the system orders writes by clocks that are not perfect, that stands behind it, as in
/// `convergence by hybrid clocks`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Guarantees {
    /// One order explains all that clients see.
    pub linearizable: bool,
    /// What it guarantees beside that, or instead.
    pub others: Vec<Guarantee>,
    /// The isolation of its transactions, where that is not implied: a linearizable system has strictly
    /// serializable ones.
    pub isolation: Option<Level>,
    /// By which clocks it orders writes.
    pub clocks: Clocks,
}

impl Guarantees {
    /// The strongest, which implies all others.
    pub fn linearizable() -> Self {
        Guarantees { linearizable: true, ..Guarantees::these([], Clocks::PERFECT) }
    }

    /// Linearizable operations, and transactions of this isolation.
    pub fn isolated(isolation: Level) -> Self {
        Guarantees { isolation: Some(isolation), ..Guarantees::linearizable() }
    }

    /// These alone.
    pub fn these(others: impl IntoIterator<Item = Guarantee>, clocks: Clocks) -> Self {
        let others = others.into_iter().collect();
        Guarantees { linearizable: false, others, isolation: None, clocks }
    }

    /// The isolation of its transactions, if it guarantees any.
    pub fn level(&self) -> Option<Level> {
        self.isolation.or_else(|| self.linearizable.then_some(Level::STRICT_SERIALIZABLE))
    }

    /// What every replicated store guarantees that keeps what it is told: in the end all is there, and
    /// the same everywhere. It is all that is left where followers answer reads from what they have.
    pub fn lasting() -> Self {
        let lasting = [
            Guarantee::Convergence,
            Guarantee::NoLostWrites,
            Guarantee::NoResurrection,
            Guarantee::NoValuesFromNowhere,
        ];
        Guarantees::these(lasting, Clocks::PERFECT)
    }

    /// Whether it is nothing at all.
    pub fn is_nothing(&self) -> bool {
        !self.linearizable && self.others.is_empty() && self.isolation.is_none()
    }

    /// The names, without the clocks.
    pub fn names(&self) -> String {
        let strongest = self.linearizable.then(|| LINEARIZABLE.to_owned()).into_iter();
        let others = self.others.iter().map(ToString::to_string);
        let isolation = self.isolation.iter().map(Level::to_string);
        let names: Vec<String> = strongest.chain(others).chain(isolation).collect();
        if names.is_empty() { NONE.to_owned() } else { names.join(", ") }
    }
}

/// What is written behind the names, for clocks that are not perfect.
const CLOCKS: [(Clocks, &str); 2] =
    [(Clocks::Hybrid, " by hybrid clocks"), (Clocks::Unknown, " by unknown clocks")];

/// A text that names no guarantees.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no guarantee `{name}`; there are {LINEARIZABLE}, {known}, `all` and `{NONE}`, and for \
     transactions: {levels}"
)]
pub struct UnknownGuarantee {
    name: String,
    known: String,
    levels: UnknownLevel,
}

impl FromStr for Guarantees {
    type Err = UnknownGuarantee;

    /// Reads `linearizable`, or names with commas, or `all`, or `none`.
    fn from_str(text: &str) -> Result<Self, UnknownGuarantee> {
        let clocks =
            CLOCKS.iter().find_map(|(clocks, words)| Some((*clocks, text.strip_suffix(words)?)));
        let (clocks, names) = clocks.unwrap_or((Clocks::PERFECT, text));
        let mut guarantees = Guarantees::these([], clocks);
        if names == "all" {
            return Ok(Guarantees {
                linearizable: true,
                others: Guarantee::ALL.to_vec(),
                ..guarantees
            });
        }
        for name in names.split(',').map(str::trim).filter(|_| names != NONE) {
            if name == LINEARIZABLE {
                guarantees.linearizable = true;
                continue;
            }
            // `causal` is that of single objects; the level has a longer name too.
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
        let clocks = CLOCKS.iter().find(|(clocks, _)| *clocks == self.clocks);
        write!(f, "{}{}", self.names(), clocks.map_or("", |(_, words)| words))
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

/// What a history says of a guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kept {
    /// Nothing speaks against it.
    Held,
    /// It was broken.
    Violated,
    /// Nobody can tell.
    Unknown,
}

impl Kept {
    /// The word for it.
    pub fn as_str(self) -> &'static str {
        match self {
            Kept::Held => "held",
            Kept::Violated => "violated",
            Kept::Unknown => "unknown",
        }
    }
}

/// A guarantee, and what a history says of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// Its name.
    pub guarantee: Cow<'static, str>,
    /// Whether the system gives it: then it is a violation to break it.
    pub given: bool,
    /// Whether it held.
    pub verdict: Kept,
    /// How often it was put to the test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tested: Option<u64>,
    /// Why it is violated, or unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The operations that prove a violation, by invocation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<OperationLine>,
    /// What the literature calls the violation, if it has a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<Anomaly>,
    /// Where operations come before each other in a circle, that circle.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<Before>,
    /// The transactions that cannot all precede each other, and why, where an isolation level is broken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<Box<transactions::Violation>>,
}

/// One operation comes before another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Before {
    /// The earlier one.
    pub from: OperationLine,
    /// The later one.
    pub to: OperationLine,
    /// Why.
    pub reason: Reason,
}

impl Row {
    /// Whether a guarantee held, without a reason.
    pub fn new(guarantee: &'static str, given: bool, verdict: Kept) -> Self {
        let (tested, why, anomaly) = (None, None, None);
        let (operations, cycle) = (Vec::new(), Vec::new());
        let guarantee = guarantee.into();
        let transactions = None;
        Row { guarantee, given, verdict, tested, why, operations, anomaly, cycle, transactions }
    }

    /// What was found out about a guarantee, with the operations that prove it.
    pub fn of(guarantee: &'static str, given: bool, finding: Finding, history: &History) -> Self {
        let line = |id: &OpId| OperationLine::of(history, *id);
        let row = Row::new(guarantee, given, Kept::Held);
        match finding {
            Finding::Held { tested } => Row { tested: Some(tested), ..row },
            Finding::Unknown { why } => Row { verdict: Kept::Unknown, why: Some(why), ..row },
            Finding::Violated(violation) => {
                let before = |edge: &Edge| Before {
                    from: line(&edge.from),
                    to: line(&edge.to),
                    reason: edge.reason,
                };
                Row {
                    verdict: Kept::Violated,
                    operations: violation.proof.iter().map(line).collect(),
                    cycle: violation.cycle.iter().map(before).collect(),
                    anomaly: violation.anomaly,
                    why: Some(violation.sentence),
                    ..row
                }
            }
        }
    }

    /// Whether it held, and that it need not have where the system does not give it.
    pub fn outcome(&self) -> String {
        let excused = !self.given && self.verdict != Kept::Held;
        format!("{}{}", self.verdict.as_str(), if excused { " (not guaranteed)" } else { "" })
    }

    /// In a line: `held, tested 512 times`, or why not.
    pub fn remark(&self) -> String {
        let outcome = self.outcome();
        match (&self.why, self.tested) {
            (Some(why), _) => format!("{outcome}: {why}"),
            (None, Some(0)) => "never tested".to_owned(),
            (None, Some(1)) => format!("{outcome}, tested once"),
            (None, Some(tested)) => format!("{outcome}, tested {tested} times"),
            (None, None) => outcome,
        }
    }
}

/// How a history is judged by guarantees.
#[derive(Clone, Copy, Debug)]
pub struct Judgement<'a> {
    /// Those that the system gives.
    pub guarantees: &'a Guarantees,
    /// Whether to judge by the others too.
    pub all: bool,
    /// What is known of registers before their first write.
    pub options: &'a Options,
}

impl Judgement<'_> {
    /// A row for whether the history is linearizable, if that is known, and one for each guarantee that
    /// the system gives. With `all`, one for every guarantee, unless the history is linearizable, which
    /// implies them.
    pub fn rows(&self, history: &History, linearizability: Option<&Verdict>) -> Vec<Row> {
        self.rows_within(history, linearizability, &Budget::unlimited())
    }

    /// Like [`rows`](Self::rows), but a guarantee is unknown if deciding it exceeds `budget`.
    pub(super) fn rows_within(
        &self,
        history: &History,
        linearizability: Option<&Verdict>,
        budget: &Budget,
    ) -> Vec<Row> {
        let given = self.guarantees;
        let strongest =
            linearizability.map(|verdict| strongest(given.linearizable, history, verdict));
        let mut rows: Vec<Row> = strongest.into_iter().collect();
        let all = self.all && rows.iter().all(|row| row.verdict != Kept::Held);
        let is_asked = |guarantee: &Guarantee| all || given.others.contains(guarantee);
        let asked: Vec<Guarantee> = Guarantee::ALL.into_iter().filter(is_asked).collect();
        for consistency::Row { promise: guarantee, finding } in
            consistency::judge_within(history, &asked, self.options, budget)
        {
            let is_given = given.others.contains(&guarantee);
            rows.push(Row::of(guarantee.as_str(), is_given, finding, history));
        }
        rows
    }
}

pub(super) fn strongest(given: bool, history: &History, verdict: &Verdict) -> Row {
    let finding = match verdict {
        Verdict::Valid(_) => Finding::Held { tested: history.len() as u64 },
        Verdict::Unknown(bound) => Finding::Unknown { why: bound.to_string() },
        Verdict::Invalid(explanation) => Finding::Violated(consistency::Violation::new(
            explanation.sentence().to_owned(),
            explanation.minimal.clone(),
        )),
    };
    Row::of(LINEARIZABLE, given, finding, history)
}

/// By the properties of a collection. Some follow from a guarantee of the system's own. What all reads of a bank have
/// in common is guaranteed from snapshot isolation on, because with less an update may be lost. All others are
/// kept by any system that guarantees something.
///
/// # Errors
/// When an operation is none of the collection's.
pub fn collection_rows(
    history: &History,
    collection: &Collection,
    given: &Guarantees,
) -> Result<Vec<Row>, CollectionError> {
    collection_rows_within(history, collection, given, &Budget::unlimited())
}

/// Like [`collection_rows`], but a property is unknown if deciding it exceeds `budget`.
pub(super) fn collection_rows_within(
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
        is_isolated || follows.unwrap_or(!is_bank && !given.is_nothing())
    };
    let properties = collection.judge_within(history, budget)?.into_iter();
    let row = |property: Property| {
        let is_given = property.is_required && is_given(&property);
        Row::of(property.name, is_given, property.finding, history)
    };
    Ok(properties.map(row).collect())
}

/// Returns the rows of the guarantees that the system gives.
fn given(rows: &[Row]) -> impl Iterator<Item = &Row> {
    rows.iter().filter(|row| row.given)
}

/// The first guarantee that the system gives and that was broken.
pub fn broken(rows: &[Row]) -> Option<&Row> {
    given(rows).find(|row| row.verdict == Kept::Violated)
}

/// What only the end of a history tells: until then, what is missing may be late, and the order of writes is
/// taken from the last of the final reads.
const IN_THE_END: [&str; 8] = [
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
    IN_THE_END.contains(&guarantee)
}

/// The first guarantee that the system gives and that stays broken, whatever else happens.
pub fn broken_for_good(rows: &[Row]) -> Option<&Row> {
    given(rows).find(|row| row.verdict == Kept::Violated && !needs_final_state(&row.guarantee))
}

/// Marks as undecided the violations that a run which was cut short cannot prove: a missing write may only have
/// been late.
pub(super) fn doubt_final_state(rows: &mut [Row]) {
    for row in rows {
        if row.verdict == Kept::Violated && needs_final_state(&row.guarantee) {
            let why = Some("the run ended before the final reads were complete".to_owned());
            let guarantee = row.guarantee.clone();
            *row = Row { guarantee, why, ..Row::new("", row.given, Kept::Unknown) };
        }
    }
}

/// Adds to `rows` the results for other keys of the same history. Of two violations, the first is kept.
pub(super) fn merge(rows: &mut Vec<Row>, others: Vec<Row>) {
    let weight = |row: &Row| match (row.verdict, row.why.as_deref()) {
        // Keys without final reads say nothing, as long as some other key has them.
        (Kept::Unknown, Some(consistency::NOT_READ | consistency::NOT_READ_TWICE)) => 0,
        (Kept::Held, _) => 1,
        (Kept::Unknown, _) => 2,
        (Kept::Violated, _) => 3,
    };
    for other in others {
        match rows.iter_mut().find(|row| row.guarantee == other.guarantee) {
            None => rows.push(other),
            Some(row) if weight(&other) > weight(row) => *row = other,
            Some(row) => row.tested = row.tested.map(|own| own + other.tested.unwrap_or(0)),
        }
    }
}

/// The first guarantee that the system gives and that nobody can decide.
pub fn undecided(rows: &[Row]) -> Option<&Row> {
    given(rows).find(|row| row.verdict == Kept::Unknown)
}

/// Whether the history puts none of the guarantees to the test that the system gives.
pub fn untested(rows: &[Row]) -> bool {
    given(rows).next().is_some() && given(rows).all(|row| row.tested == Some(0))
}

/// Says why a history checked as `model` is no evidence: it exercised no guarantee, or not the main one.
pub(super) fn why_unexercised(rows: &[Row], model: &str) -> Option<String> {
    let main = match model.parse() {
        Ok(Collection::Bank { .. }) => "constant-total",
        Ok(Collection::SetFull { .. }) => "no-lost-elements",
        Ok(Collection::TotalQueue { .. } | Collection::Log) => "no-lost-messages",
        Ok(Collection::Lease) => "no-early-expiry",
        Ok(Collection::Watch) => "nothing-skipped",
        _ => LINEARIZABLE,
    };
    match given(rows).find(|row| row.guarantee == main && row.tested == Some(0)) {
        Some(_) if main == LINEARIZABLE => {
            Some("nothing was tested: no operation observed what another had done".to_owned())
        }
        _ if untested(rows) => Some(UNTESTED.to_owned()),
        Some(_) => Some(format!("{main} was not tested: no operation could have violated it")),
        None => None,
    }
}

/// What to say where that is so.
pub const UNTESTED: &str = "nothing was tested: no operation could have broken a guarantee";

/// What to say of a guarantee that was broken, or could not be decided. That no order explains what was
/// seen needs no name.
pub fn sentence(row: &Row) -> String {
    let why = row.why.as_deref().unwrap_or_default();
    match (&*row.guarantee, row.verdict) {
        (LINEARIZABLE, _) => why.to_owned(),
        (guarantee, Kept::Violated) => format!("{guarantee} is broken: {why}"),
        (guarantee, _) => format!("{guarantee}: {why}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_says_how_often_it_was_tested() {
        let remark = |tested| {
            Row { tested: Some(tested), ..Row::new(LINEARIZABLE, true, Kept::Held) }.remark()
        };
        assert_eq!(
            [0, 1, 2].map(remark),
            ["never tested", "held, tested once", "held, tested 2 times"]
        );
    }

    #[test]
    fn guarantees_are_written_and_read() {
        for text in [
            "linearizable",
            "none",
            "convergence, no-lost-writes",
            "linearizable, sequential",
            "convergence by hybrid clocks",
            "none by unknown clocks",
            "linearizable, snapshot-isolation",
            "strict-serializable",
        ] {
            let guarantees: Guarantees = text.parse().expect(text);
            assert_eq!(guarantees.to_string(), text);
        }
        // As a verdict on a queue has it.
        let messages: Guarantees = "no-lost-messages".parse().expect("it is printed");
        assert_eq!(messages.to_string(), "no-lost-writes");
        let all: Guarantees = "all".parse().expect("all of them");
        assert!(all.linearizable && all.others.len() == Guarantee::ALL.len());
        let error = "linearizable,speed".parse::<Guarantees>().unwrap_err().to_string();
        assert!(error.contains("`speed`") && error.contains("linearizable, sequential"), "{error}");
    }
}
