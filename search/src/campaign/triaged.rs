//! A campaign's summary with its violations grouped by their evidence. [`Summary`] alone sees only
//! each run's [`Record`](crate::triage::record::Record), and cannot gain fields.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;

use rashomon_harness::internal::judge::violation::Severity;
use serde::Serialize;

use super::minimised::{Minimised, MinimisedRun, run_to_minimise, with_needs};
use super::plan::{Plan, Shard};
use super::summary::{Example, KindRuns, Summary, group_violations, shard_records_by_slot};
use super::tally::Tally;
use crate::triage::associations::{Association, ComparedKind, associate};
use crate::triage::evidence::Line;
use crate::triage::groups::Run;
use crate::triage::identity::Identity;
use crate::triage::known::KnownIssues;
use crate::triage::record::{Cell, Ending, Record};
use crate::triage::waived::Leftovers;

/// Returns the associations of each of `groups`, which are the kinds of violation in `runs`.
fn associations_of(groups: &[KindRuns<'_>], runs: &[Run<'_>]) -> Vec<Vec<Association>> {
    fn slot(record: &Record) -> (u64, u32, &Cell) {
        (record.seed, record.round, &record.cell)
    }
    let indices = BTreeMap::from_iter(runs.iter().map(|run| slot(run.record)).zip(0..));
    let members_of = |group: &KindRuns<'_>| {
        Vec::from_iter(group.runs.iter().map(|run| indices[&slot(run.record)]))
    };
    let members: Vec<Vec<usize>> = groups.iter().map(members_of).collect();
    let kinds = groups.iter().zip(&members).map(|(group, members)| ComparedKind {
        runs: members,
        needs: group.runs.iter().find_map(|run| run.needs),
    });
    associate(runs, &[], &Vec::from_iter(kinds))
}

/// What identifies one kind of violation.
#[derive(Clone, Debug, Serialize)]
pub struct Identified {
    /// The symptom and its evidence, in one line.
    pub title: String,
    /// Number of runs that have the symptom in the title.
    pub runs_with_symptom: usize,
    /// The harm done by the worst symptom.
    pub severity: Severity,
    /// The log lines that identify the bug.
    pub evidence: Vec<String>,
    /// The kinds of fault that preceded the violation in every run.
    pub faults: BTreeSet<String>,
    /// An entry for a file of known issues that matches these violations, as TOML.
    pub known_issue: String,
    /// The short form of one of the violations, if a simulated campaign minimised it.
    #[serde(rename = "minimised", skip_serializing_if = "Option::is_none")]
    pub minimised_run: Option<MinimisedRun>,
    /// A copy of the `result` of `minimised_run`, which JSON and reports do not use.
    #[serde(skip)]
    pub minimised: Option<Minimised>,
    /// The faults, workloads and settings with which the violation is more frequent.
    pub associations: Vec<Association>,
    /// The cell and the seed of the run that a simulated campaign has yet to minimise.
    #[serde(skip)]
    pub to_minimise: Option<(Cell, u64)>,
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
    /// The untested runs, and the runs' warnings.
    #[serde(flatten)]
    pub tally: Tally,
}

impl Triaged {
    /// Regroups the violations in `summary` by the evidence of its `runs`, and by the results of
    /// minimising some of them.
    pub fn with_minimised_runs(
        mut summary: Summary,
        runs: &[Run<'_>],
        known: &KnownIssues,
        minimised: &[MinimisedRun],
    ) -> Self {
        let runs = &with_needs(runs, &summary, minimised)[..];
        let describe = |(group, associations): (KindRuns<'_>, _)| {
            let (result, best) =
                (MinimisedRun::of_kind(&group, minimised), run_to_minimise(&group));
            let is_done = result.is_some_and(|result| result.describes(&best));
            let KindRuns { mut kind, mut identity, runs } = group;
            if let Some(short) = result
                && let Some(origin) = runs.iter().find(|run| short.describes(run))
            {
                let Minimised { violation, is_minimal, needs, .. } = &short.result;
                identity.describe_run(violation, is_minimal.then_some(needs));
                kind.first = Example::of(origin.record);
            }
            let identified = Identified {
                title: identity.title(None),
                runs_with_symptom: identity.symptoms()[0].1,
                severity: identity.severity(),
                evidence: identity.lines().to_vec(),
                faults: identity.preceding_faults(),
                known_issue: identity.known_issue(),
                minimised_run: result.cloned(),
                minimised: result.map(|short| short.result.clone()),
                associations,
                to_minimise: (!is_done).then(|| (best.record.cell.clone(), best.record.seed)),
                identity,
            };
            (kind, identified)
        };
        let groups = group_violations(runs, &summary.cells);
        let associations = associations_of(&groups, runs);
        let findings;
        (summary.kinds, findings) = groups.into_iter().zip(associations).map(describe).unzip();
        for row in &mut summary.cells {
            let own = runs.iter().filter(|run| run.record.cell == row.cell);
            row.known = NonZero::new(own.filter(|run| run.has_only_known_issues()).count() as u64);
        }
        // A hunt's reruns are not among its runs, but their violations count.
        if !summary.kinds.is_empty() {
            summary.verdict = Ending::Violation;
        }
        Triaged { summary, findings, leftovers: Leftovers::of(runs, known), tally: Tally::of(runs) }
    }

    /// Marks each kind of violation as new, ongoing or gone since the campaign `before`.
    #[must_use]
    pub fn against(self, before: &Triaged) -> Self {
        let Triaged { summary, findings, leftovers, tally } = self;
        let is_same =
            |now: usize, old: usize| findings[now].identity.is_same(&before.findings[old].identity);
        Triaged {
            summary: summary.against_by(&before.summary, is_same),
            findings,
            leftovers,
            tally,
        }
    }
}

impl From<&Summary> for Triaged {
    fn from(summary: &Summary) -> Self {
        Triaged {
            summary: summary.clone(),
            findings: Vec::new(),
            leftovers: Leftovers::default(),
            tally: Tally::default(),
        }
    }
}

/// Returns the line of each run of `shard` that has one, in the order of the plan.
pub fn lines_of_shard<'a>(plan: &Plan, shard: Shard, lines: &'a [Line]) -> Vec<&'a Line> {
    shard_records_by_slot(plan, shard, lines).into_values().collect()
}
