//! A campaign's summary with its violations grouped by their evidence. [`Summary`] alone sees only
//! each run's [`Record`](super::Record), and cannot gain fields.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Ending;
use super::plan::{Plan, Shard};
use super::summary::{Summary, group_violations, shard_records_by_slot};
use crate::search::triage::{Identity, KnownIssues, Leftovers, Line, Run, Severity};

/// The short form of a simulated run that still shows the run's kind of violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Minimised {
    /// The short schedule, one step or environment fault per line. Empty if none is needed.
    pub steps: Vec<String>,
    /// The kinds of fault that remain, named as in a run's evidence.
    pub needs: BTreeSet<String>,
    /// The number of operations that remain.
    pub operations: usize,
    /// Whether minimising ended because no fault could be removed, and not for lack of budget.
    pub is_minimal: bool,
    /// The command that replays the short scenario.
    pub command: String,
}

/// What identifies one kind of violation.
#[derive(Clone, Debug, Serialize)]
pub struct Identified {
    /// The symptom and its evidence, in one line.
    pub title: String,
    /// The harm done by the worst symptom.
    pub severity: Severity,
    /// The log lines that identify the bug.
    pub evidence: Vec<String>,
    /// The kinds of fault that preceded the violation in every run.
    pub faults: BTreeSet<String>,
    /// An entry for a file of known issues that matches these violations, as TOML.
    pub known_issue: String,
    /// The short form of the first violation, if a simulated campaign minimised it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minimised: Option<Minimised>,
    #[serde(skip)]
    identity: Identity,
}

/// The result of a campaign, as the commands print it.
#[derive(Clone, Debug, Serialize)]
pub struct Triaged {
    /// The summary. Known issues count as valid runs.
    #[serde(flatten)]
    pub summary: Summary,
    /// One element for each of the summary's `kinds`, or none if the evidence was not read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Identified>,
    /// What did not affect the verdict.
    #[serde(flatten)]
    pub leftovers: Leftovers,
}

impl Triaged {
    /// Regroups the violations in `summary` by the evidence of its `runs`.
    pub fn of(mut summary: Summary, runs: &[Run<'_>], known: &KnownIssues) -> Self {
        let describe = |identity: Identity| Identified {
            title: identity.title(None),
            severity: identity.severity(),
            evidence: identity.lines().to_vec(),
            faults: identity.common_faults(),
            known_issue: identity.known_issue(),
            minimised: None,
            identity,
        };
        let groups = group_violations(runs, &summary.cells).into_iter();
        let findings;
        (summary.kinds, findings) = groups.map(|(kind, it)| (kind, describe(it))).unzip();
        // A hunt's reruns are not among its runs, but their violations count.
        if !summary.kinds.is_empty() {
            summary.verdict = Ending::Violation;
        }
        Triaged { summary, findings, leftovers: Leftovers::of(runs, known) }
    }

    /// Marks each kind of violation as new, ongoing or gone since the campaign `before`.
    #[must_use]
    pub fn against(self, before: &Triaged) -> Self {
        let Triaged { summary, findings, leftovers } = self;
        let is_same =
            |now: usize, old: usize| findings[now].identity.is_same(&before.findings[old].identity);
        Triaged { summary: summary.against_by(&before.summary, is_same), findings, leftovers }
    }
}

impl From<&Summary> for Triaged {
    fn from(summary: &Summary) -> Self {
        Triaged { summary: summary.clone(), findings: Vec::new(), leftovers: Leftovers::default() }
    }
}

/// Returns the line of each run of `shard` that has one, in the order of the plan.
pub fn lines_of_shard<'a>(plan: &Plan, shard: Shard, lines: &'a [Line]) -> Vec<&'a Line> {
    shard_records_by_slot(plan, shard, lines).into_values().collect()
}
