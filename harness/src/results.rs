//! The results of a run, as written to `results.json`. The schema is versioned: fields may be added
//! at any time, but a field's meaning changes only with [`Results::SCHEMA`].

use std::path::PathBuf;
use std::{fs, io};

use rashomon_checker::verdict::{self, FindingKind, Findings};
#[doc(no_inline)]
pub use rashomon_checker::verdict::{Counterexample as Finding, OperationLine, VerdictKind};
use serde::{Deserialize, Serialize};

use crate::facts::{self, Note, NoteKind};
use crate::guarantees::{self, LINEARIZABLE, Row, Status};
use crate::judge::cause::Cause;
use crate::plan::Plan;
use crate::run::Recovery;
use crate::run::fault_log::{FaultSpan, LeaderChange, MemoryUse};
use crate::run::run_dir::RunDir;
use crate::run_files::format1;
use crate::text::figures::{count, many};

#[doc(hidden)]
pub use crate::facts::{
    CAVEAT_PREFIX, DIFFERENCES_NOTE, NODE_DATA_NOTE, SERVICES_NOTE, SETTINGS_NOTE,
};

/// The outcome of one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Results {
    /// The version of this schema.
    pub schema: u32,
    /// The verdict, which follows from the [problems](Self::findings).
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finding: Option<Finding>,
    /// The diagnosis of the violation, if the history has enough information for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// One entry for each guarantee that was checked, followed by one for each other finding, such
    /// as a crash (see [`Row::is_finding`]). In JSON these are the two lists `guarantees` and
    /// `findings`.
    #[serde(flatten, with = "rows")]
    #[cfg_attr(feature = "schema", schemars(with = "rows::Fields"))]
    pub guarantees: Vec<Row>,
    /// Whether and how quickly the store recovered after all faults were healed.
    pub recovery: Recovery,
    /// The faults, leader changes and reads that the run covered.
    pub coverage: Coverage,
    /// Statements from the system's documentation about the reported anomaly, one per line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Additional measurements and notes, one per line. A line that starts with `warning: ` limits
    /// what the verdict shows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub figures: Vec<String>,
    /// Outcome counts and latencies for each operation type.
    pub functions: Vec<FunctionSummary>,
    /// Messages that the nodes involved in the violation exchanged before it, if messages were
    /// recorded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<MessageLine>,
    /// The signal that ended the run early, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<String>,
    /// The command that repeats the run.
    pub reproduce: String,
    /// The run's directory.
    pub run: PathBuf,
    /// The run's plan.
    pub plan: Plan,
}

impl Results {
    /// The current version of the schema.
    pub const SCHEMA: u32 = 2;

    /// Returns the command that repeats the run, if only the user's own program or test can do so.
    #[doc(hidden)]
    pub fn own_program_command(&self) -> Option<&str> {
        let is_ours = self.reproduce.is_empty() || self.reproduce.starts_with("rashomon ");
        (!is_ours).then_some(&self.reproduce)
    }

    /// Returns the names of n1, n2 and so on that the run's faults, schedule or directory record, if
    /// any.
    #[doc(hidden)]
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

    /// Parses a `results.json` of any release. Unknown fields are ignored. Results that have no
    /// list of findings get the finding that explains their verdict.
    ///
    /// # Errors
    /// If `json` does not hold results.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        let mut results: Self = serde_json::from_slice(json).or_else(|error| {
            let mut fields = serde_json::from_slice(json)?;
            match format1::upgrade_results(&mut fields) {
                true => serde_json::from_slice(&serde_json::to_vec(&fields)?),
                false => Err(error),
            }
        })?;
        if let Some(finding) = results.unlisted_finding() {
            let findings: Findings = results.findings().into_iter().chain([finding]).collect();
            findings.attach_to(&mut results.guarantees);
        }
        Ok(results)
    }

    /// Returns the finding behind the verdict, if the results do not list it. The first two
    /// releases stored only the verdict and its explanation.
    pub(crate) fn unlisted_finding(&self) -> Option<verdict::Finding> {
        if self.findings().verdict() == self.verdict {
            return None;
        }
        let finding = |kind| verdict::Finding::new(kind, &self.why);
        Some(match self.verdict {
            VerdictKind::Valid => return None,
            VerdictKind::Unknown if self.untested => finding(FindingKind::NotExercised),
            VerdictKind::Unknown => finding(FindingKind::Undecided),
            _ if self.finding.is_some() && self.guarantees_linearizable() => {
                finding(FindingKind::Guarantee).named(LINEARIZABLE)
            }
            _ if self.recovery.missing.is_some() => finding(FindingKind::NotRecovered),
            VerdictKind::Violation => {
                finding(FindingKind::Invariant).named(facts::invariant_name(&self.why))
            }
        })
    }

    /// Returns every reason why the run is not valid.
    pub fn findings(&self) -> Findings {
        Findings::of_rows(&self.guarantees)
    }

    /// Returns the result of each guarantee that was checked.
    #[doc(hidden)]
    pub fn checked_guarantees(&self) -> impl Iterator<Item = &Row> {
        self.guarantees.iter().filter(|row| !row.is_finding())
    }

    /// Adds a finding and recomputes the verdict.
    pub fn add_finding(&mut self, finding: verdict::Finding) {
        let mut findings = self.findings();
        findings.add(finding);
        self.set_findings(&findings);
    }

    /// Excludes findings of `kind` from the verdict and recomputes it. A guarantee cannot be
    /// waived: plan the run with different guarantees instead.
    pub fn waive(&mut self, kind: FindingKind) {
        let mut findings = self.findings();
        findings.waive(kind);
        self.set_findings(&findings);
    }

    /// Puts the finding with this `message` before the others of its kind, and so in the headline.
    #[doc(hidden)]
    pub fn lead_with(&mut self, message: &str) {
        let (first, others): (Vec<_>, Vec<_>) =
            self.findings().into_iter().partition(|finding| finding.message == message);
        self.set_findings(&first.into_iter().chain(others).collect());
    }

    /// Replaces the findings, and derives the verdict from them.
    pub(crate) fn set_findings(&mut self, findings: &Findings) {
        findings.attach_to(&mut self.guarantees);
        let findings = self.findings();
        (self.verdict, self.untested) = (findings.verdict(), findings.is_untested());
        self.why = findings
            .decisive()
            .map_or_else(|| self.valid_verdict_sentence(), |it| it.message.clone());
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
        let mut rows = self.checked_guarantees();
        if let Some(decisive) = self.findings().decisive() {
            return rows.find(|row| verdict::Finding::of_row(row).as_ref() == Some(decisive));
        }
        // Isolation levels are ordered so that the weakest violated one comes first.
        let is_example = |row: &&Row| row.guarantee == LINEARIZABLE || row.transactions.is_some();
        rows.filter(is_example).find(|row| !row.given && row.verdict == Status::Violated)
    }

    /// Adds a warning that limits what the verdict shows. Reports print it next to the verdict.
    #[doc(hidden)]
    pub fn add_warning(&mut self, warning: &str) {
        self.figures.push(Note { kind: NoteKind::Warning, text: warning }.to_string());
    }

    /// Returns the lines of [`figures`](Self::figures) with their kinds.
    #[doc(hidden)]
    pub fn notes(&self) -> impl Iterator<Item = Note<'_>> {
        self.figures.iter().map(|line| Note::read(line))
    }

    /// Returns the [warnings about the verdict](Self::add_warning).
    #[doc(hidden)]
    pub fn verdict_warnings(&self) -> impl Iterator<Item = &str> {
        self.notes().filter(|note| note.kind == NoteKind::Warning).map(|note| note.text)
    }

    /// Returns the lines of [`figures`](Self::figures) that are not warnings.
    #[doc(hidden)]
    pub fn measurements(&self) -> impl Iterator<Item = &String> {
        self.figures.iter().filter(|figure| Note::read(figure).kind != NoteKind::Warning)
    }

    /// Returns the file name of the run's history.
    pub fn history_name(&self) -> String {
        let history = RunDir::open(&self.run).history();
        history.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Makes reports explain the violation of `guarantee`, which a claimed guarantee implies.
    #[doc(hidden)]
    pub fn focus_on(&mut self, guarantee: &str) {
        let is_wanted = |row: &Row| row.guarantee == guarantee && row.verdict == Status::Violated;
        if let Some(index) = self.guarantees.iter().position(is_wanted) {
            self.guarantees[index].given = true;
            self.guarantees[..=index].rotate_right(1);
        }
    }

    /// Returns the first claimed guarantee that was violated.
    pub fn first_violated(&self) -> Option<&Row> {
        guarantees::first_violated(&self.guarantees)
    }

    /// Returns the operations of the counterexample, or nothing if no guarantee was violated.
    pub fn proof(&self) -> Vec<&OperationLine> {
        match (&self.finding, self.first_violated()) {
            (Some(finding), Some(row)) if row.guarantee == LINEARIZABLE => finding.shown(),
            (_, Some(row)) => row.operations.iter().collect(),
            (_, None) => Vec::new(),
        }
    }

    /// Returns the name of the violation in `row`: the linearizability cause, the transaction
    /// anomaly, or else the guarantee's name.
    pub fn cause_of(&self, row: &Row) -> String {
        match (&self.finding, &row.transactions) {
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

/// Serialises [`Results::guarantees`] as the two JSON fields `guarantees` and `findings`.
mod rows {
    use std::borrow::Cow;

    use rashomon_checker::verdict::Findings;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::guarantees::Row;

    #[derive(Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    pub(super) struct Fields<'a> {
        /// The result of each guarantee that was checked.
        guarantees: Vec<Cow<'a, Row>>,
        /// Every reason why the run is not valid.
        #[serde(default)]
        findings: Findings,
    }

    pub(super) fn serialize<S: Serializer>(rows: &[Row], serializer: S) -> Result<S::Ok, S::Error> {
        let guarantees = rows.iter().filter(|row| !row.is_finding()).map(Cow::Borrowed).collect();
        Fields { guarantees, findings: Findings::of_rows(rows) }.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Row>, D::Error> {
        let Fields { guarantees, findings } = Fields::deserialize(from)?;
        let mut rows = guarantees.into_iter().map(Cow::into_owned).collect();
        findings.attach_to(&mut rows);
        Ok(rows)
    }
}

/// Information about a run that is not in its history. A cluster may save it in the run directory
/// when it stops.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Remarks {
    /// Warnings from the system's documentation, one per line.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// Measurements, one per line.
    #[serde(default)]
    pub figures: Vec<String>,
    /// A violation that is independent of client results, such as a protocol error or an unprovoked
    /// crash.
    #[serde(default)]
    pub broken: Option<String>,
}

impl Remarks {
    /// Creates remarks that consist of [warnings about the verdict](Results::add_warning).
    #[doc(hidden)]
    pub fn of_warnings(warnings: impl IntoIterator<Item = String>) -> Self {
        let line = |text: String| Note { kind: NoteKind::Warning, text: &text }.to_string();
        Remarks { figures: warnings.into_iter().map(line).collect(), ..Remarks::default() }
    }

    /// Adds these remarks to those that are already saved in `directory`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    #[doc(hidden)]
    pub fn add_to(mut self, directory: &RunDir) -> io::Result<()> {
        let saved = crate::judge::remarks(directory).unwrap_or_default();
        self.figures.iter_mut().for_each(|it| *it = crate::system::redaction::redact(it));
        // Several nodes may add the same note.
        self.figures.retain(|figure| !saved.figures.contains(figure));
        self.warnings.extend(saved.warnings);
        self.figures.extend(saved.figures);
        self.broken = self.broken.or(saved.broken);
        fs::write(directory.remarks(), serde_json::to_vec(&self)?)
    }
}

/// A message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[doc(hidden)]
pub struct MessageLine {
    /// Time at which the message arrived or was blocked, in nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// Whether the message was delivered.
    pub fate: DeliveryStatus,
    /// The message's contents. If there are several lines, the first is a short label.
    pub text: String,
}

/// The delivery status of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[doc(hidden)]
pub enum DeliveryStatus {
    /// The message was delivered.
    Arrived,
    /// The network dropped the message.
    Lost,
    /// A partition blocked the message.
    Cut,
    /// The message is delayed until its link is restored.
    Held,
}

/// The conditions that a run actually exercised.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Coverage {
    /// Every fault, and whether it took effect. An entry of the kind `sequence` is not a fault: it
    /// records that the workload ended before the schedule's sequence did.
    pub faults: Vec<FaultSpan>,
    /// All observed leader changes. Changes after the time limit are leadership transfers that the
    /// harness made for the final reads.
    pub leaders: Vec<LeaderChange>,
    /// Periodic samples of the processes' memory use. Empty for simulated runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub memory: Vec<MemoryUse>,
    /// Number of operations that overlapped an active fault.
    pub overlapping: usize,
    /// Number of reads that succeeded.
    pub successful_reads: usize,
}

/// Outcome counts and latency for one operation type.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FunctionSummary {
    /// The operation's function name, such as `read`.
    pub f: String,
    /// Number of operations that succeeded.
    pub ok: usize,
    /// Number of operations that definitely failed.
    pub fail: usize,
    /// Number of indeterminate operations.
    pub info: usize,
    /// Latency of the successful operations; `None` if there were none.
    pub latency: Option<Latency>,
}

impl FunctionSummary {
    /// Creates an empty summary for the function `f`.
    pub fn new(f: &str) -> Self {
        FunctionSummary { f: f.to_owned(), ok: 0, fail: 0, info: 0, latency: None }
    }
}

/// Quantiles of latency, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Latency {
    /// The median.
    pub p50_ns: u64,
    /// The 99th percentile.
    pub p99_ns: u64,
    /// The maximum.
    pub max_ns: u64,
}

impl Latency {
    /// Computes the nearest-rank quantiles of `sample`. Returns `None` if it is empty.
    pub fn of(mut sample: Vec<u64>) -> Option<Self> {
        sample.sort_unstable();
        let rank = |percent: usize| sample.get((sample.len() * percent).div_ceil(100).max(1) - 1);
        Some(Latency { p50_ns: *rank(50)?, p99_ns: *rank(99)?, max_ns: *sample.last()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remarks_from_several_sources_are_all_saved() {
        let directory = tempfile::tempdir().unwrap();
        let directory = RunDir::open(directory.path());
        for warning in ["clients", "disks"] {
            Remarks::of_warnings([warning.to_owned()]).add_to(&directory).unwrap();
        }
        let saved = crate::judge::remarks(&directory).unwrap();
        assert_eq!(saved.figures, ["warning: disks", "warning: clients"]);
    }

    #[test]
    fn latency_quantiles_are_values_from_the_sample() {
        assert_eq!(Latency::of(vec![]), None);
        let one = Latency { p50_ns: 7, p99_ns: 7, max_ns: 7 };
        assert_eq!(Latency::of(vec![7]), Some(one));
        let hundred = Latency::of((1..=100).rev().collect());
        assert_eq!(hundred, Some(Latency { p50_ns: 50, p99_ns: 99, max_ns: 100 }));
    }
}
