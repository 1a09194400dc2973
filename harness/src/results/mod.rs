//! The results of a run, as written to `results.json`. The schema is versioned: fields may be added
//! at any time, but a field's meaning changes only with [`Results::SCHEMA`].

pub(crate) mod cause;
pub(crate) mod judged;
pub(crate) mod messages;
pub(crate) mod obstacle;
pub(crate) mod recovery;
pub(crate) mod remarks;
pub(crate) mod statistics;

use std::path::PathBuf;
use std::{fs, io};

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::counterexample::{Counterexample, OperationLine};
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_checker::internal::verdict::finding::{FindingKind, Findings};
use rashomon_checker::internal::verdict::guarantees::{self, LINEARIZABLE, Row, Status};
use serde::{Deserialize, Serialize};

use self::messages::MessageLine;
use self::statistics::Coverage;
use crate::directory::run_dir::RunDir;
use crate::migrate;
use crate::notes::note::Note;
use crate::operation::statistics::FunctionSummary;
use crate::plan::Plan;
use crate::results::cause::Cause;
use crate::results::recovery::Recovery;
use crate::text::figures::{count, many};

/// The outcome of one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Results {
    /// The version of this schema.
    pub schema: u32,
    /// The verdict, which follows from the `findings`.
    pub verdict: VerdictKind,
    /// Whether the verdict is UNKNOWN because the run tested nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub untested: bool,
    /// One sentence that explains the verdict.
    pub why: String,
    /// The model that the history was checked against.
    pub model: String,
    /// The counterexample, if the history is not linearizable. It is a violation only if the system
    /// claims linearizability.
    #[serde(rename = "finding", default, skip_serializing_if = "Option::is_none")]
    pub counterexample: Option<Counterexample>,
    /// The diagnosis of the violation, if the history has enough information for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The result of each guarantee that was checked.
    pub guarantees: Vec<Row>,
    /// Every reason why the run is not valid.
    pub findings: Findings,
    /// Whether and how quickly the store recovered after all faults were healed.
    pub recovery: Recovery,
    /// The faults, leader changes and reads that the run covered.
    pub coverage: Coverage,
    /// Statements from the system's documentation about the reported anomaly, one per line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What the run reports besides its findings. JSON also has these as text, in `figures`.
    #[serde(flatten, with = "notes")]
    #[cfg_attr(feature = "schema", schemars(with = "notes::Fields"))]
    pub notes: Vec<Note>,
    /// Outcome counts and latencies for each operation type.
    pub functions: Vec<FunctionSummary>,
    /// The number of failed compare-and-sets that may have found another value, which is not checked.
    #[serde(default)]
    pub unchecked_refusals: u64,
    /// Messages that the nodes involved in the violation exchanged before it, if messages were
    /// recorded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<MessageLine>,
    /// The signal that ended the run early, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<String>,
    /// The command that repeats the run.
    pub reproduce: String,
    /// Whether the store exists only in the program or test that made the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_own_program: bool,
    /// The run's directory.
    pub run: PathBuf,
    /// The run's plan.
    pub plan: Plan,
}

#[doc(hidden)]
impl Results {
    /// The current version of the schema.
    pub const SCHEMA: u32 = migrate::results::SCHEMA;

    /// Returns the command that repeats the run, if only the user's own program or test can do so.
    pub fn own_program_command(&self) -> Option<&str> {
        self.in_own_program.then_some(&self.reproduce)
    }

    /// Returns the names of n1, n2 and so on that the run's faults, schedule or directory record, if
    /// any.
    pub fn node_names(&self) -> Vec<String> {
        let recorded = self.coverage.node_names();
        match self.plan.faults.explicit_schedule() {
            _ if !recorded.all().is_empty() => recorded.all().to_vec(),
            Some(schedule) if !schedule.node_names().is_empty() => schedule.node_names().to_vec(),
            _ => crate::run_files::logs::linked_names(&RunDir::open(&self.run), self.plan.nodes),
        }
    }

    /// Reads the results of a run. Returns `None` if there are none, for example because the run
    /// was killed.
    ///
    /// # Errors
    /// Fails, naming the file, if it cannot be read or parsed.
    pub fn read(run: &RunDir) -> io::Result<Option<Self>> {
        let results = match fs::read(run.results()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            json => json.and_then(|json| Ok(Self::from_json(&json)?)),
        };
        let named = |error| format!("cannot read {}: {error}", run.results().display());
        results.map(Some).map_err(|error| io::Error::other(named(error)))
    }

    /// Parses a `results.json`. Unknown fields are ignored.
    ///
    /// # Errors
    /// If `json` does not hold results.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        migrate::from_json(json, migrate::results::upgrade)
    }

    /// Adds a finding and recomputes the verdict.
    pub fn add_finding(&mut self, finding: Finding) {
        self.findings.add(finding);
        self.update_verdict();
    }

    /// Excludes findings of `kind` from the verdict and recomputes it. A guarantee cannot be
    /// waived: plan the run with different guarantees instead.
    pub fn waive(&mut self, kind: FindingKind) {
        self.findings.waive(kind);
        self.update_verdict();
    }

    /// Puts the finding with this `message` before the others of its kind, and so in the headline.
    pub fn lead_with(&mut self, message: &str) {
        let (first, others): (Vec<_>, Vec<_>) =
            self.findings.iter().cloned().partition(|finding| finding.message == message);
        self.findings = first.into_iter().chain(others).collect();
        self.update_verdict();
    }

    /// Recomputes the findings that the guarantees imply, and then the verdict.
    pub fn update_verdict(&mut self) {
        let mut findings = Findings::of_rows(&self.guarantees);
        let is_of_row = |other: &Finding| {
            findings.iter().any(|own| (own.kind, &own.name) == (other.kind, &other.name))
        };
        let others: Vec<_> =
            self.findings.iter().filter(|other| !is_of_row(other)).cloned().collect();
        findings.extend(others);
        self.verdict = findings.verdict();
        self.untested = findings.is_untested();
        self.why = match findings.decisive() {
            Some(finding) => finding.message.clone(),
            None => self.valid_verdict_sentence(),
        };
        self.findings = findings;
    }

    /// Returns the sentence for a VALID verdict, which lists the guarantees that held.
    fn valid_verdict_sentence(&self) -> String {
        if self.plan.workload.is_self_checked() {
            return match self.totals()[1] {
                0 => "no assertion failed".to_owned(),
                passed => format!("{} passed, and no assertion failed", many(passed, "command")),
            };
        }
        let operations = count(self.totals()[0]);
        let given: Vec<&str> =
            self.guarantees.iter().filter(|row| row.given).map(|row| &*row.guarantee).collect();
        match given.as_slice() {
            [LINEARIZABLE] => format!("{operations} operations are linearizable"),
            [] if self.plan.expected => {
                format!("{operations} operations, but --expect has no guarantee for this workload")
            }
            [] => format!("{operations} operations, but the store claims no guarantee to check"),
            _ => format!(
                "{operations} operations satisfy {}",
                guarantees::describe_satisfied(&self.guarantees)
            ),
        }
    }

    /// Returns the guarantee to explain in reports. This is the guarantee that decides the verdict.
    /// For a valid run, it is a violated guarantee that the store does not claim, if there is one.
    pub fn explained(&self) -> Option<&Row> {
        let mut rows = self.guarantees.iter();
        if let Some(decisive) = self.findings.decisive() {
            return rows.find(|row| Finding::of_row(row).as_ref() == Some(decisive));
        }
        // Isolation levels are ordered so that the weakest violated one comes first.
        let is_example = |row: &&Row| row.guarantee == LINEARIZABLE || row.transactions.is_some();
        rows.filter(is_example).find(|row| !row.given && row.verdict == Status::Violated)
    }

    /// Returns the text of the notes that reports show as warnings, next to the verdict.
    pub fn verdict_warnings(&self) -> impl Iterator<Item = &str> {
        self.notes.iter().filter(|note| note.is_warning()).map(|note| note.text.as_str())
    }

    /// Returns the file name of the run's history.
    pub fn history_name(&self) -> String {
        let history = RunDir::open(&self.run).history();
        history.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Makes reports explain the violation of `guarantee`, which a claimed guarantee implies.
    pub fn focus_on(&mut self, guarantee: &str) {
        let is_wanted = |row: &Row| row.guarantee == guarantee && row.verdict == Status::Violated;
        if let Some(index) = self.guarantees.iter().position(is_wanted) {
            self.guarantees[index].given = true;
            self.guarantees[..=index].rotate_right(1);
            self.update_verdict();
        }
    }

    /// Returns the first claimed guarantee that was violated.
    pub fn first_violated(&self) -> Option<&Row> {
        guarantees::first_violated(&self.guarantees)
    }

    /// Returns the operations of the counterexample, or nothing if no guarantee was violated.
    pub fn proof(&self) -> Vec<&OperationLine> {
        match (&self.counterexample, self.first_violated()) {
            (Some(finding), Some(row)) if row.guarantee == LINEARIZABLE => finding.shown(),
            (_, Some(row)) => row.operations.iter().collect(),
            (_, None) => Vec::new(),
        }
    }

    /// Returns the name of the violation in `row`: the linearizability cause, the transaction
    /// anomaly, or else the guarantee's name.
    pub fn cause_of(&self, row: &Row) -> String {
        match (&self.counterexample, &row.transactions) {
            (Some(finding), _) if row.guarantee == LINEARIZABLE => {
                finding.explanation.cause.to_string()
            }
            (_, Some(violation)) => violation.anomaly.to_string(),
            _ => row.guarantee.to_string(),
        }
    }

    /// Returns `false` if linearizability was checked but is not claimed by the system.
    pub fn guarantees_linearizable(&self) -> bool {
        self.guarantees.iter().all(|row| row.given || row.guarantee != LINEARIZABLE)
    }

    /// Returns the number of operations as `[total, ok, fail, info]`.
    pub fn totals(&self) -> [usize; 4] {
        let [ok, fail, info] = self.functions.iter().fold([0; 3], |[ok, fail, info], function| {
            [ok + function.ok, fail + function.fail, info + function.info]
        });
        [ok + fail + info, ok, fail, info]
    }
}

/// Serialises [`Results::notes`] as the two JSON fields `notes` and `figures`.
mod notes {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::notes::note::Note;

    #[derive(Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    pub(super) struct Fields {
        /// What the run reports besides its findings. A note cannot affect the verdict.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        notes: Vec<Note>,
        /// The text of each note. A line that starts with `warning: ` limits what the verdict shows.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        figures: Vec<String>,
    }

    pub(super) fn serialize<S: Serializer>(notes: &[Note], to: S) -> Result<S::Ok, S::Error> {
        let figures = notes.iter().map(Note::as_figure).collect();
        Fields { notes: notes.to_vec(), figures }.serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Note>, D::Error> {
        Fields::deserialize(from).map(|fields| fields.notes)
    }
}
