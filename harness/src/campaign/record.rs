//! One finished run of a campaign, in a line.

use std::fmt;

use rashomon_checker::verdict::FindingKind;
use serde::{Deserialize, Serialize};

use super::plan::Cell;
use crate::results::{Results, VerdictWord};

/// How a run ended. Of two, the greater one is told of both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Ending {
    /// Nothing was violated.
    Valid,
    /// Nobody can tell, or nothing was tested.
    Unknown,
    /// The cluster or a fault could not be set up, however often it was tried.
    Infrastructure,
    /// Rashomon failed.
    Bug,
    /// Something was violated.
    Violation,
}

impl Ending {
    /// In capitals, as it stands at the end of a run.
    pub fn as_str(self) -> &'static str {
        match self {
            Ending::Valid => "VALID",
            Ending::Unknown => "UNKNOWN",
            Ending::Infrastructure => "INFRASTRUCTURE",
            Ending::Bug => "BUG IN RASHOMON",
            Ending::Violation => "VIOLATION",
        }
    }

    /// Whether there is a verdict, which stands however often the campaign is started again.
    pub fn is_verdict(self) -> bool {
        matches!(self, Ending::Valid | Ending::Unknown | Ending::Violation)
    }
}

impl From<VerdictWord> for Ending {
    fn from(verdict: VerdictWord) -> Self {
        match verdict {
            VerdictWord::Valid => Ending::Valid,
            VerdictWord::Unknown => Ending::Unknown,
            VerdictWord::Violation => Ending::Violation,
        }
    }
}

/// What kind of violation it is, whatever the run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Signature {
    /// What was broken: a guarantee, `recovery`, `invariant`, or another kind of finding such as `crash`.
    pub guarantee: String,
    /// By what: `stale-read`, `G-single`, …
    pub cause: String,
}

impl Signature {
    /// That of a run's violation, if it has one.
    pub fn of(results: &Results) -> Option<Self> {
        if results.verdict != VerdictWord::Violation {
            return None;
        }
        let of = |guarantee: &str, cause: String| Signature { guarantee: guarantee.into(), cause };
        let finding = results.findings().decisive().cloned();
        let kind = finding.as_ref().map(|finding| finding.kind);
        let name = finding.and_then(|finding| finding.name);
        Some(match (kind, results.broken()) {
            (Some(FindingKind::Guarantee), Some(row)) => of(&row.guarantee, results.cause_of(row)),
            (Some(FindingKind::Invariant), _) => Signature::invariant(&name.unwrap_or_default()),
            (Some(FindingKind::NotRecovered) | None, _)
                if results.recovery.missing.is_some() && name.is_none() =>
            {
                of("recovery", "not-recovered".into())
            }
            (Some(kind), _) => of(kind.as_str(), name.unwrap_or_else(|| kind.to_string())),
            // Releases without findings stored only a sentence, which begins with the name of the invariant.
            (None, _) => {
                Signature::invariant(results.why.split_once(':').map_or("unnamed", |it| it.0))
            }
        })
    }

    /// That of a broken invariant.
    pub fn invariant(name: &str) -> Self {
        Signature { guarantee: "invariant".into(), cause: name.into() }
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = self.cause.replace('-', " ");
        if self.cause == self.guarantee {
            let is_finding = FindingKind::all().any(|kind| kind.as_str() == self.cause);
            return write!(f, "{cause}{}", if is_finding { "" } else { " broken" });
        }
        write!(f, "{cause} ({})", self.guarantee)
    }
}

/// What is kept of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// What was run.
    #[serde(flatten)]
    pub cell: Cell,
    /// With which seed.
    pub seed: u64,
    /// How often that was run before.
    #[serde(default)]
    pub round: u32,
    /// How it ended.
    pub ending: Ending,
    /// The same in a sentence.
    pub why: String,
    /// Whether there is no verdict because nothing was really tested.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub untested: bool,
    /// What kind of violation it is, if it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<Signature>,
    /// The operations that prove a violation, drawn with characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub proof: String,
    /// How many operations there were.
    #[serde(default)]
    pub operations: usize,
    /// How many faults took effect.
    #[serde(default)]
    pub faults_effective: usize,
    /// How often it was tried: more than once only where the infrastructure failed.
    pub tries: u32,
    /// How long it took, in seconds.
    pub seconds: f64,
    /// The command that runs it again.
    pub command: String,
    /// Its directory, below that of the campaign, if it was kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

impl Record {
    /// A run that ended so.
    pub fn new(cell: &Cell, seed: u64, ending: Ending, why: String, command: String) -> Self {
        Record {
            cell: cell.clone(),
            seed,
            round: 0,
            ending,
            why,
            untested: false,
            kind: None,
            proof: String::new(),
            operations: 0,
            faults_effective: 0,
            tries: 1,
            seconds: 0.0,
            command,
            run: None,
        }
    }

    /// A run that was judged, without a drawing of its proof.
    pub fn of(cell: &Cell, results: &Results) -> Self {
        let ending = Ending::from(results.verdict);
        let seed = results.plan.seed;
        let record =
            Record::new(cell, seed, ending, results.why.clone(), results.reproduce.clone());
        let faults = results.coverage.faults.iter().filter(|fault| fault.took_effect);
        Record {
            untested: results.untested,
            kind: Signature::of(results),
            operations: results.totals()[0],
            faults_effective: faults.count(),
            ..record
        }
    }
}
