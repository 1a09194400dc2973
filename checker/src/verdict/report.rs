//! The result of a check. Its JSON form is what `rashomon check --json` prints for each history.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem;

use serde::{Deserialize, Serialize};

use super::check::isolation::LevelOrder;
use super::check::self_checked::SELF_CHECKED;
use super::counterexample::Counterexample;
use super::finding::{Finding, FindingKind, Findings, VerdictKind};
use super::guarantees::{self, LINEARIZABLE, Row, Status};
use super::input::subject::Subject;
use super::outcomes::Outcomes;
use crate::common::text::{abbreviate_message, one_line};
use crate::engines::witness::Witness;
use crate::history::operation::{History, Meaning};
use crate::history::records::numbering::in_records;
use crate::linearizability::verdict::Bound;
use crate::model::problem::Engine;
use crate::verifier::Accepted;

/// The result of checking one history.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    /// The name of the history.
    pub file: String,
    /// The history's file format.
    pub format: String,
    /// The model that the history was checked against.
    pub model: String,
    /// The number of operations.
    pub operations: usize,
    /// The number of objects that were checked separately: keys, or the elements of a set.
    pub keys: usize,
    /// The number of those objects that each engine checked.
    pub engines: BTreeMap<Engine, usize>,
    // `verdict`, `why` and `untested` are derived from `findings`. Only `update_verdict` sets them.
    verdict: VerdictKind,
    why: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    untested: bool,
    #[serde(default)]
    findings: Findings,
    /// An assumption that the verdict may depend on, such as the initial value or the meaning of
    /// `nil`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// For transactions, text that says which isolation levels hold, and why the others do not.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub proof: String,
    /// `Some(true)` if the verdict is VALID, and every required guarantee is
    /// [verified](Self::is_verified).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certified: Option<bool>,
    /// For each guarantee that was checked, whether it is verified.
    #[serde(default)]
    verified: BTreeMap<String, bool>,
    #[serde(skip)]
    pub(super) accepted_linearization: Option<Accepted>,
    /// The counterexample, if the history is not linearizable.
    #[serde(default, rename = "finding", skip_serializing_if = "Option::is_none")]
    pub counterexample: Option<Counterexample>,
    /// The limit that the search reached, if it reached one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound: Option<Bound>,
    /// A linearization, if one was found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub witness: Option<Witness>,
    /// For transactions, a valid order for each of the strongest isolation levels that hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub orders: Vec<LevelOrder>,
    /// One row for each guarantee that was checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guarantees: Vec<Row>,
    /// Counts of attempted and successful operations.
    outcomes: Outcomes,
    /// The duration of each phase.
    pub milliseconds: Milliseconds,
    /// The check's memory use.
    pub memory: Memory,
    /// Irregularities in the file, such as a truncated last line.
    pub warnings: Vec<String>,
    /// What the reader made of the records that were no plain success, one line for each kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reading: Vec<String>,
    /// The object, collection or transaction model that was used. Not serialized.
    #[serde(skip)]
    pub subject: Option<Subject>,
    /// The checked history, which the counterexample refers to. Empty after
    /// [`Spec::check_as`](super::spec::Spec::check_as), which only borrows the history, and after the
    /// fast reader for files of transactions. Not serialized.
    #[serde(skip)]
    pub history: History,
    /// The meanings of results that the check of linearizability has chosen, by function.
    #[serde(skip)]
    pub(super) result_meanings: Vec<Option<Meaning>>,
}

/// The duration of each phase of a check, in milliseconds.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Milliseconds {
    /// Time spent reading the history.
    pub read: f64,
    /// Time spent checking the history.
    pub check: f64,
    /// Time spent verifying the witness.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certify: Option<f64>,
}

impl Milliseconds {
    /// Returns the sum of all phases.
    pub fn total(self) -> f64 {
        self.read + self.check + self.certify.unwrap_or(0.0)
    }
}

/// The memory that a check used, in bytes, by its own accounting. Zero if it was not measured.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Memory {
    /// Bytes used to store the history.
    pub history: usize,
    /// Peak bytes used by the linearizability searches, summed over those that ran at the same
    /// time.
    pub engines: usize,
}

impl Report {
    /// Returns the verdict, which follows from the [findings](Self::findings).
    pub fn verdict(&self) -> VerdictKind {
        self.verdict
    }

    /// Explains the verdict in one line.
    pub fn why(&self) -> &str {
        &self.why
    }
}

#[doc(hidden)]
impl Report {
    pub(super) fn new(subject: Option<Subject>, operations: usize) -> Self {
        Report {
            file: String::new(),
            format: String::new(),
            model: subject.as_ref().map_or("no model".to_owned(), Subject::to_string),
            operations,
            keys: 0,
            engines: BTreeMap::new(),
            verdict: VerdictKind::Unknown,
            why: String::new(),
            untested: false,
            findings: Findings::default(),
            hint: None,
            proof: String::new(),
            certified: None,
            verified: BTreeMap::new(),
            accepted_linearization: None,
            counterexample: None,
            bound: None,
            witness: None,
            orders: Vec::new(),
            guarantees: Vec::new(),
            outcomes: Outcomes::default(),
            milliseconds: Milliseconds::default(),
            memory: Memory::default(),
            warnings: Vec::new(),
            reading: Vec::new(),
            subject,
            history: History::default(),
            result_meanings: Vec::new(),
        }
    }

    /// Builds the report for a history that was checked incrementally. `rows` holds the result for
    /// each guarantee, and `recorded` holds the findings that the history's own events record, such
    /// as node crashes.
    pub fn of_rows(
        subject: Subject,
        operations: usize,
        rows: Vec<Row>,
        outcomes: Outcomes,
        recorded: Findings,
    ) -> Self {
        let mut report = Report { guarantees: rows, ..Report::new(Some(subject), operations) };
        report.add_outcomes_and_findings(outcomes, recorded);
        report
    }

    /// Returns every reason why the history is not valid.
    pub fn findings(&self) -> &Findings {
        &self.findings
    }

    /// Returns whether `guarantee` held, and a verifier that is independent of the search has replayed
    /// an order of the operations that proves it.
    pub fn is_verified(&self, guarantee: &str) -> bool {
        self.verified.get(guarantee) == Some(&true)
    }

    /// Records that `guarantee` is verified, provided that it held.
    pub(super) fn mark_verified(&mut self, guarantee: &str, accepted: Accepted) {
        if guarantee == LINEARIZABLE {
            self.accepted_linearization = Some(accepted);
        }
        self.verified.insert(guarantee.to_owned(), true);
    }

    /// Returns the counts of operation outcomes, excluding the final reads.
    pub fn outcomes(&self) -> &Outcomes {
        &self.outcomes
    }

    /// Returns a violation that no later events can undo.
    pub fn certain_violation(&self) -> Option<&Finding> {
        self.findings.iter().find(|finding| finding.is_certain_violation())
    }

    /// Adds a finding that the history does not record, and updates the verdict.
    pub fn add(&mut self, finding: Finding) {
        self.findings.add(finding);
        self.update_verdict();
    }

    /// Makes the verdict UNKNOWN, because it depends on `subject`: another reading of the history has
    /// another verdict.
    pub fn mark_doubtful(&mut self, subject: &str) {
        let why = one_line(format!("whether there is a violation depends on {subject}"));
        let decisive = guarantees::first_violated(&self.guarantees)
            .or(guarantees::undecided(&self.guarantees));
        let doubted = decisive.map_or(Status::Held, |row| row.verdict);
        for row in self.guarantees.iter_mut().filter(|row| row.verdict == doubted) {
            let (guarantee, why) = (row.guarantee.clone(), Some(why.clone()));
            *row = Row { guarantee, why, ..Row::new("", row.given, Status::Unknown) };
        }
        (self.counterexample, self.witness, self.hint) = (None, None, None);
        (self.orders, self.proof) = (Vec::new(), String::new());
        self.update_verdict();
    }

    /// Merges in the report for another [shard of the keys](super::spec::Spec::share) of the same
    /// history. Returns `true` if the merged report shows the counterexample of `other`.
    pub fn merge(&mut self, mut other: Report) -> bool {
        let is_swapped = other.merge_priority() > self.merge_priority();
        if is_swapped {
            mem::swap(self, &mut other);
        }
        for row in &other.guarantees {
            let is_verified =
                self.verified.entry(row.guarantee.to_string()).or_insert(self.operations == 0);
            *is_verified &= other.is_verified(&row.guarantee);
        }
        self.operations += other.operations;
        self.keys += other.keys;
        for (engine, count) in other.engines {
            *self.engines.entry(engine).or_default() += count;
        }
        self.milliseconds.read += other.milliseconds.read;
        self.milliseconds.check += other.milliseconds.check;
        self.memory.history = self.memory.history.max(other.memory.history);
        self.memory.engines = self.memory.engines.max(other.memory.engines);
        if let (Some(own), Some(more)) = (&mut self.counterexample, other.counterexample) {
            let also = &mut own.explanation.also_violated;
            also.extend(more.explanation.key);
            also.extend(more.explanation.also_violated);
        }
        // A witness for one shard does not cover the others.
        self.witness = None;
        guarantees::merge(&mut self.guarantees, other.guarantees);
        self.outcomes.merge(other.outcomes);
        self.findings.extend(other.findings);
        self.update_verdict();
        is_swapped
    }

    /// Returns a sort key that selects which shard's report leads a merged report. The earliest
    /// violation wins, and then a report whose check hit a limit.
    fn merge_priority(&self) -> (Reverse<u32>, bool, bool) {
        let place = self.counterexample.as_ref().map_or(u32::MAX, |it| it.explanation.place.event);
        (
            Reverse(place),
            guarantees::first_violated(&self.guarantees).is_some(),
            self.bound.is_some(),
        )
    }

    /// Makes the messages refer to records instead of lines, for a file that is one line.
    pub(super) fn reword_lines_as_records(&mut self) {
        let reasons = self.guarantees.iter_mut().filter_map(|row| row.why.as_mut());
        let sentence = self.counterexample.iter_mut().map(|found| found.explanation.sentence_mut());
        let others = self.hint.iter_mut().chain(&mut self.warnings).chain([&mut self.proof]);
        for message in reasons.chain(sentence).chain(others) {
            *message = in_records(message);
        }
        self.update_verdict();
    }

    /// Adds the history's outcome counts and recorded findings, and computes the verdict.
    pub(super) fn add_outcomes_and_findings(&mut self, outcomes: Outcomes, recorded: Findings) {
        self.outcomes = outcomes;
        self.findings.extend(recorded);
        self.update_verdict();
    }

    /// Recomputes the findings that derive from guarantees and outcomes, and then the verdict.
    pub(super) fn update_verdict(&mut self) {
        use FindingKind::{AlwaysFailed, Guarantee, NotExercised, Undecided};
        let reasons = self.guarantees.iter_mut().filter_map(|row| row.why.as_mut());
        for message in reasons.chain([&mut self.proof]) {
            *message = abbreviate_message(mem::take(message));
        }
        let is_derived = |it: &Finding| match it.kind {
            Guarantee | Undecided => {
                self.guarantees.iter().any(|row| it.name.as_deref() == Some(&row.guarantee))
            }
            kind => matches!(kind, AlwaysFailed | NotExercised),
        };
        let recorded = mem::take(&mut self.findings).into_iter().filter(|it| !is_derived(it));
        let mut findings: Findings = recorded.collect();
        if findings.is_cut_short() {
            let why = "the run ended before the final reads were complete";
            guarantees::mark_final_state_undecided(&mut self.guarantees, why);
        } else if findings.iter().any(|it| it.name.as_deref() == Some(Finding::NO_DEADLINE)) {
            let why = "the replicas may still converge, because no deadline was stated";
            guarantees::mark_final_state_undecided(&mut self.guarantees, why);
        }
        findings.extend(Findings::of_rows(&self.guarantees));
        let outcomes = &self.outcomes;
        findings.extend(outcomes.always_failed());
        let unexercised = match self.operations {
            _ if self.model == SELF_CHECKED => None,
            0 => Some("nothing was tested: there are no operations".to_owned()),
            _ => guarantees::why_too_little_was_tested(&self.guarantees, &self.model),
        };
        findings.extend(
            unexercised.map(|why| Finding::new(NotExercised, why + &outcomes.error_clause())),
        );
        let is_linearizable = |row: &Row| row.given && row.guarantee == LINEARIZABLE;
        self.why = match findings.decisive() {
            Some(finding) => finding.message.clone(),
            None if self.guarantees.iter().any(is_linearizable) => LINEARIZABLE.to_owned(),
            None if self.model == SELF_CHECKED => "no command or assertion failed".to_owned(),
            None => match guarantees::untested_clauses(&self.guarantees) {
                untested if untested.is_empty() => "every guarantee held".to_owned(),
                untested => format!("every guarantee that was tested held{untested}"),
            },
        };
        (self.verdict, self.untested) = (findings.verdict(), findings.is_untested());
        self.findings = findings;
        let is_proved = |row: &Row| row.verdict == Status::Held && self.is_verified(&row.guarantee);
        let mut required = self.guarantees.iter().filter(|row| row.given).peekable();
        let is_certified = self.verdict == VerdictKind::Valid
            && required.peek().is_some()
            && required.all(is_proved);
        self.verified =
            self.guarantees.iter().map(|row| (row.guarantee.to_string(), is_proved(row))).collect();
        self.certified = is_certified.then_some(true);
    }
}
