//! Groups the violations of a campaign into kinds, and describes each kind by its evidence.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::judge::violation::Severity;
use serde::{Deserialize, Serialize};

use super::minimised::{MinimisedRun, run_to_minimise, with_needs};
use super::summary::{Example, Row};
use super::trend::Trend;
use crate::comparison::hierarchy::Interval;
use crate::triage::associations::{Association, ComparedKind, associate};
use crate::triage::groups::{self, Run};
use crate::triage::identity::Identity;
use crate::triage::record::{Cell, Record};

/// All violations of one store that have the same cause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Kind {
    /// The store's name, with its planted bug if any.
    pub system: String,
    /// The violated guarantee and the anomaly.
    #[serde(flatten)]
    pub signature: Signature,
    /// Number of runs with this kind of violation.
    pub violations: u64,
    /// Number of this store's runs that ended VALID or VIOLATION.
    pub runs: u64,
    /// The 95 % confidence interval of `violations / runs`.
    pub rate: Option<Interval>,
    /// An example: the run that was minimised, or else the first that has a counterexample, if any does.
    pub first: Example,
    /// The change since an earlier campaign, if one was given for comparison.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trend: Option<Trend>,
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
    /// The faults, workloads and settings with which the violation is more frequent.
    pub associations: Vec<Association>,
    /// The cell and the seed of the run that a simulated campaign has yet to minimise.
    #[serde(skip)]
    pub to_minimise: Option<(Cell, u64)>,
    #[serde(skip)]
    pub(super) identity: Identity,
}

/// One kind of violation, and the runs that have it.
pub(super) struct KindRuns<'a> {
    pub(super) kind: Kind,
    pub(super) identity: Identity,
    /// All runs of the kind, in order.
    pub(super) runs: Vec<Run<'a>>,
}

/// Groups the violations of each store, and lists the most frequent kind first.
pub(super) fn group_violations<'a>(runs: &[Run<'a>], cells: &[Row]) -> Vec<KindRuns<'a>> {
    let mut systems: BTreeMap<String, Vec<Run<'a>>> = BTreeMap::new();
    runs.iter().for_each(|run| systems.entry(run.record.cell.system()).or_default().push(*run));
    let mut kinds = Vec::new();
    for (system, runs) in systems {
        for group in groups::group(&runs) {
            let worst = group.worst_runs.iter().map(|index| runs[*index]);
            let first =
                worst.min_by_key(|it| it.record.proof.is_empty()).expect("a group has runs");
            let why = first.evidence.and_then(|it| group.identity.why_in(it));
            let why = why.filter(|_| first.record.proof.is_empty()).unwrap_or(&first.record.why);
            // A hunt's reruns are evidence, but are not among its runs.
            let members = Vec::from_iter(group.runs.iter().map(|index| runs[*index]));
            let counted = members.iter().filter(|run| !run.record.is_rerun());
            let (violations, runs) =
                (counted.count().max(1) as u64, conclusive_runs(cells, &system));
            let signature = group.identity.signature_in(first.record);
            let kind = Kind {
                system: system.clone(),
                signature: signature.clone(),
                violations,
                runs,
                rate: Interval::of(violations, runs),
                first: Example { why: why.to_owned(), ..Example::of(first.record) },
                trend: None,
            };
            kinds.push(KindRuns { kind, identity: group.identity, runs: members });
        }
    }
    let order =
        |it: &Kind| (std::cmp::Reverse(it.violations), it.system.clone(), it.signature.clone());
    kinds.sort_by_cached_key(|group| order(&group.kind));
    kinds
}

/// Returns the number of runs of `system` that ended VALID or VIOLATION.
pub(super) fn conclusive_runs(cells: &[Row], system: &str) -> u64 {
    let rows = cells.iter().filter(|row| row.cell.system() == system);
    rows.map(|row| row.counts.valid + row.counts.violations).sum()
}

/// Returns each kind of violation in `runs` with what identifies it, the most frequent first. The
/// results of minimising can split a kind, because they show which faults a run needs.
pub(super) fn describe(
    runs: &[Run<'_>],
    cells: &[Row],
    minimised: &[MinimisedRun],
) -> Vec<(Kind, Identified)> {
    let runs = with_needs(runs, cells, minimised);
    let groups = group_violations(&runs, cells);
    let associations = associations_of(&groups, &runs);
    let mut described = Vec::new();
    for (group, associations) in groups.into_iter().zip(associations) {
        let short = MinimisedRun::of_kind(&group, minimised);
        let best = run_to_minimise(&group);
        let is_minimised = short.is_some_and(|short| short.describes(&best));
        let KindRuns { mut kind, mut identity, runs } = group;
        let mut shown_run = None;
        if let Some(short) = short
            && let Some(origin) = runs.iter().find(|run| short.describes(run))
        {
            identity.describe_run(&short.violation, short.is_minimal.then_some(&short.needs));
            kind.first = Example::of(origin.record);
            shown_run = short.evidence.as_ref();
        }
        // The entry must match the runs as they were, but the title and the lines go with the example.
        let mut shown = identity.clone();
        shown_run.into_iter().for_each(|evidence| shown.quote_only_from(evidence));
        let identified = Identified {
            title: shown.title(None),
            runs_with_symptom: identity.symptoms()[0].1,
            severity: identity.severity(),
            evidence: shown.lines().to_vec(),
            faults: identity.preceding_faults(),
            known_issue: identity.known_issue(),
            minimised_run: short.cloned(),
            associations,
            to_minimise: (!is_minimised).then(|| (best.record.cell.clone(), best.record.seed)),
            identity,
        };
        described.push((kind, identified));
    }
    described
}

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
