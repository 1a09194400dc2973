//! The results of a run, as written to `results.json`. The schema is versioned: fields may be
//! added, but what a field means changes only with [`Results::SCHEMA`].

use std::path::PathBuf;
use std::{fs, io};

use rashomon_checker::verdict::{self, FindingKind, Findings};
pub use rashomon_checker::verdict::{Counterexample as Finding, OperationLine, VerdictWord};
use serde::{Deserialize, Serialize};

use crate::cause::Cause;
use crate::figures::count;
use crate::format1;
use crate::guarantees::{self, Kept, LINEARIZABLE, Row};
use crate::plan::Plan;
use crate::run::Recovery;
use crate::run::chronicle::{FaultSpan, LeaderChange, MemoryUse};
use crate::run::run_dir::RunDir;

/// The outcome of one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Results {
    /// The version of this schema.
    pub schema: u32,
    /// The verdict, which follows from the [findings](Self::findings).
    pub verdict: VerdictWord,
    /// Whether there is no verdict because nothing was really tested.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub untested: bool,
    /// The verdict in a sentence.
    pub why: String,
    /// The model that the history was judged by.
    pub model: String,
    /// Why no order explains the history, if none does: a violation if the system is to be linearizable,
    /// and else an example of what it does not guarantee.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finding: Option<Finding>,
    /// Why a guarantee was broken, as far as that is recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// A row for each guarantee that was checked, and then one for each other finding ([`Row::is_finding`]).
    /// In JSON these are the two lists `guarantees` and `findings`.
    #[serde(flatten, with = "rows")]
    pub guarantees: Vec<Row>,
    /// What became of the store after healing.
    pub recovery: Recovery,
    /// What was really tested.
    pub coverage: Coverage,
    /// What the system's documentation says about the reported anomaly, a line each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What the system's clients measured beside that, a line each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub figures: Vec<String>,
    /// Counts and latencies, function by function.
    pub functions: Vec<FunctionSummary>,
    /// What the nodes concerned by a violation said to each other before it, where that is known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<MessageLine>,
    /// The signal that ended the run early, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<String>,
    /// The command that repeats the run.
    pub reproduce: String,
    /// The run's directory.
    pub run: PathBuf,
    /// The plan.
    pub plan: Plan,
}

impl Results {
    /// The current version of the schema.
    pub const SCHEMA: u32 = 2;

    /// Reads the results of a run. Returns `None` if it has none, as after it was killed.
    ///
    /// # Errors
    /// If the file cannot be read or parsed. The error names it.
    pub fn read(run: &RunDir) -> io::Result<Option<Self>> {
        let results = match fs::read(run.results()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            json => json.and_then(|json| Ok(Self::from_json(&json)?)),
        };
        let named = |error| format!("cannot read {}: {error}", run.results().display());
        results.map(Some).map_err(|error| io::Error::other(named(error)))
    }

    /// Parses a `results.json` of any release. Unknown fields are ignored.
    ///
    /// # Errors
    /// If `json` does not hold results.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json).or_else(|error| {
            let mut fields = serde_json::from_slice(json)?;
            match format1::upgrade_results(&mut fields) {
                true => serde_json::from_slice(&serde_json::to_vec(&fields)?),
                false => Err(error),
            }
        })
    }

    /// Returns every reason why the run is not valid.
    pub fn findings(&self) -> Findings {
        Findings::of_rows(&self.guarantees)
    }

    /// Adds a finding, and computes the verdict again.
    pub fn add_finding(&mut self, finding: verdict::Finding) {
        let mut findings = self.findings();
        findings.add(finding);
        self.set_findings(&findings);
    }

    /// Stops findings of `kind` from affecting the verdict, and computes it again. A guarantee cannot be waived:
    /// plan the run with other guarantees instead.
    pub fn waive(&mut self, kind: FindingKind) {
        let mut findings = self.findings();
        findings.waive(kind);
        self.set_findings(&findings);
    }

    /// Replaces the findings, and derives the verdict from them.
    pub(crate) fn set_findings(&mut self, findings: &Findings) {
        findings.attach_to(&mut self.guarantees);
        let findings = self.findings();
        (self.verdict, self.untested) = (findings.verdict(), findings.is_untested());
        self.why = findings.decisive().map_or_else(|| self.why_valid(), |it| it.message.clone());
    }

    /// Says which guarantees held.
    fn why_valid(&self) -> String {
        let operations = count(self.totals()[0]);
        let given: Vec<&str> =
            self.guarantees.iter().filter(|row| row.given).map(|row| &*row.guarantee).collect();
        let kept = match given.as_slice() {
            [LINEARIZABLE] => return format!("{operations} operations are linearizable"),
            [] => {
                return format!(
                    "{operations} operations, with nothing guaranteed that they could break"
                );
            }
            given => format!("{operations} operations keep every guarantee: {}", given.join(", ")),
        };
        match self.explained() {
            Some(Row { guarantee, why: Some(why), .. }) => {
                format!("{kept}; not {guarantee}, as expected of this store: {why}")
            }
            _ => kept,
        }
    }

    /// Returns the guarantee that [`why`](Self::why) explains: the one that decides the verdict, or for a valid run
    /// an example of what the system does not guarantee.
    pub fn explained(&self) -> Option<&Row> {
        let mut rows = self.guarantees.iter().filter(|row| !row.is_finding());
        if let Some(decisive) = self.findings().decisive() {
            return rows.find(|row| verdict::Finding::of_row(row).as_ref() == Some(decisive));
        }
        // Of transactions, the weakest level that does not hold comes first.
        let is_example = |row: &&Row| row.guarantee == LINEARIZABLE || row.transactions.is_some();
        rows.filter(is_example).find(|row| !row.given && row.verdict == Kept::Violated)
    }

    /// The name of the history beside the results.
    pub fn history_name(&self) -> String {
        let history = RunDir::open(&self.run).history();
        history.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// The first guarantee of the system that was broken.
    pub fn broken(&self) -> Option<&Row> {
        guarantees::broken(&self.guarantees)
    }

    /// The operations that prove that it was broken; none if no guarantee was.
    pub fn proof(&self) -> Vec<&OperationLine> {
        match (&self.finding, self.broken()) {
            (Some(finding), Some(row)) if row.guarantee == LINEARIZABLE => finding.shown(),
            (_, Some(row)) => row.operations.iter().collect(),
            (_, None) => Vec::new(),
        }
    }

    /// What the violation of a guarantee is called: the cause, the anomaly of transactions, or else the guarantee.
    pub fn cause_of(&self, row: &Row) -> String {
        match (&self.finding, &row.transactions) {
            (Some(finding), _) if row.guarantee == LINEARIZABLE => {
                finding.explanation.cause.to_string()
            }
            (_, Some(violation)) => violation.anomaly.to_string(),
            _ => row.guarantee.to_string(),
        }
    }

    /// Whether the system guarantees that one order explains everything.
    pub fn guarantees_linearizable(&self) -> bool {
        self.guarantees.iter().all(|row| row.given || row.guarantee != LINEARIZABLE)
    }

    /// Operations, and how many of them ended ok, fail, and info.
    pub fn totals(&self) -> [usize; 4] {
        let [ok, fail, info] = self.functions.iter().fold([0; 3], |[ok, fail, info], function| {
            [ok + function.ok, fail + function.fail, info + function.info]
        });
        [ok + fail + info, ok, fail, info]
    }
}

/// Keeps guarantees and findings in one list of rows, and in two JSON fields.
mod rows {
    use std::borrow::Cow;

    use rashomon_checker::verdict::Findings;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::guarantees::Row;

    #[derive(Serialize, Deserialize)]
    struct Fields<'a> {
        guarantees: Vec<Cow<'a, Row>>,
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

/// What a cluster knows of its run that the history does not tell. It may leave it in the run's directory when it
/// stops.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remarks {
    /// What the system's documentation warns of, a line each.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// What was measured, a line each.
    #[serde(default)]
    pub figures: Vec<String>,
    /// What went wrong that is a violation whatever clients saw: a node broke its protocol, or crashed by itself.
    #[serde(default)]
    pub broken: Option<String>,
}

/// A message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageLine {
    /// When it arrived or was stopped, in nanoseconds since the run began.
    pub time_ns: u64,
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// What became of it.
    pub fate: MessageFate,
    /// What it said.
    pub text: String,
}

/// What became of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MessageFate {
    /// It arrived.
    Arrived,
    /// The network lost it.
    Lost,
    /// It ran into a link that was cut.
    Cut,
    /// It waits until its link is open again.
    Held,
}

/// What a run really tested.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Coverage {
    /// Every fault, and whether it took effect.
    pub faults: Vec<FaultSpan>,
    /// Every leader that was noticed. Those after the time limit were made to lead for the final reads.
    pub leaders: Vec<LeaderChange>,
    /// How much memory the processes had, from time to time; nothing of simulated ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub memory: Vec<MemoryUse>,
    /// How many operations were under way while a fault stood.
    pub overlapping: usize,
    /// How many reads were answered.
    pub successful_reads: usize,
}

/// How the operations of one function ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FunctionSummary {
    /// The function.
    pub f: String,
    /// How many happened.
    pub ok: usize,
    /// How many certainly did not.
    pub fail: usize,
    /// How many nobody knows of.
    pub info: usize,
    /// How long those that happened took; `None` if there are none.
    pub latency: Option<Latency>,
}

impl FunctionSummary {
    /// Nothing counted yet.
    pub fn new(f: &str) -> Self {
        FunctionSummary { f: f.to_owned(), ok: 0, fail: 0, info: 0, latency: None }
    }
}

/// Quantiles of latency, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    /// The median.
    pub p50_ns: u64,
    /// 99 of 100 are no slower.
    pub p99_ns: u64,
    /// The slowest.
    pub max_ns: u64,
}

impl Latency {
    /// The quantiles of a sample, by nearest rank; `None` if it is empty.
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
    fn quantiles_are_members_of_the_sample() {
        assert_eq!(Latency::of(vec![]), None);
        let one = Latency { p50_ns: 7, p99_ns: 7, max_ns: 7 };
        assert_eq!(Latency::of(vec![7]), Some(one));
        let hundred = Latency::of((1..=100).rev().collect());
        assert_eq!(hundred, Some(Latency { p50_ns: 50, p99_ns: 99, max_ns: 100 }));
    }
}
