//! The results of minimising simulated runs, and the choice of one run for each kind of violation.

use std::collections::BTreeSet;

use rashomon_harness::internal::judge::signature::Signature;
use serde::{Deserialize, Serialize};

use super::kinds::{KindRuns, group_violations};
use super::summary::Row;
use crate::triage::evidence::Evidence;
use crate::triage::groups::Run;
use crate::triage::record::Cell;

/// Violations in the same period of this length are equally cheap to minimise.
const PERIOD_NS: u64 = 2_000_000_000;

/// The short form of a simulated run that still shows the run's kind of violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MinimisedRun {
    /// The store, workload and faults of the run.
    #[serde(flatten)]
    pub cell: Cell,
    /// The run's seed.
    pub seed: u64,
    /// The violation that was preserved. Known issues can leave a run with another one.
    pub violation: Signature,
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
    /// One sentence that describes the violation in the short run. If it is empty, the
    /// result preserves an invariant's violation, but perhaps not what clients saw.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub why: String,
    /// Text diagram of the short run's counterexample, if it has one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub proof: String,
    /// The number of nodes at the start, if it differs because membership changes were left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<u16>,
    /// The symptom in the short run, if it differs from that of the whole run.
    #[serde(skip)]
    pub other_symptom: Option<Signature>,
    /// The evidence of the short run, if its nodes have logs of their own.
    #[serde(skip)]
    pub evidence: Option<Evidence>,
}

impl MinimisedRun {
    /// The ending that turns the name of a run's directory into that of its short form.
    pub const SUFFIX: &str = "-minimised";

    /// Returns whether this is the short form of `run`.
    pub(super) fn is_of(&self, run: &Run<'_>) -> bool {
        let mut violations = run.evidence.into_iter().flat_map(Evidence::counted);
        (self.seed, &self.cell) == (run.record.seed, &run.record.cell)
            && violations.any(|violation| violation.signature == self.violation)
    }

    /// Returns whether the result has the symptom of `run`, and describes it.
    pub(super) fn describes(&self, run: &Run<'_>) -> bool {
        let symptom = run.evidence.and_then(Evidence::identifying_signature);
        self.is_of(run) && symptom == Some(&self.violation) && !self.why.is_empty()
    }

    /// Returns the result for the run of `group` that is the best to minimise, of those that have one.
    pub(super) fn of_kind<'a>(group: &KindRuns<'_>, all: &'a [Self]) -> Option<&'a Self> {
        let with_result = |run: &Run<'_>| {
            let result = all.iter().find(|result| result.is_of(run))?;
            Some((Unsuitability::of(run), result))
        };
        let results = group.runs.iter().filter_map(with_result);
        results.min_by_key(|(unsuitability, _)| *unsuitability).map(|(_, result)| result)
    }
}

/// Returns the first of the runs of `group` that are the best to minimise.
pub(super) fn run_to_minimise<'a>(group: &KindRuns<'a>) -> Run<'a> {
    let best = group.runs.iter().min_by_key(|run| Unsuitability::of(run));
    *best.expect("a kind has runs")
}

/// Orders the runs of a kind, the best to minimise first. The order of two runs does not depend on
/// the kind's example, so the best run of a campaign is also the best of its shard.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Unsuitability {
    /// Whether no client saw anything.
    is_internal: bool,
    lacks_counterexample: bool,
    /// The period of the violation. Every fault before it costs runs to remove, and each of these
    /// runs lasts until the violation.
    period: u64,
}

impl Unsuitability {
    fn of(run: &Run<'_>) -> Self {
        let symptom = run.evidence.and_then(Evidence::symptom);
        let at_ns = run.evidence.and_then(Evidence::time_of_violation).unwrap_or(u64::MAX);
        Unsuitability {
            is_internal: symptom.is_none_or(|symptom| symptom.is_root_cause),
            lacks_counterexample: run.record.proof.is_empty(),
            period: at_ns / PERIOD_NS,
        }
    }
}

/// Returns `runs` with the needs of one minimised run for each kind of violation.
pub(super) fn with_needs<'a>(
    runs: &[Run<'a>],
    cells: &[Row],
    minimised: &'a [MinimisedRun],
) -> Vec<Run<'a>> {
    if minimised.is_empty() {
        return runs.to_vec();
    }
    let groups = group_violations(runs, cells);
    let mut chosen =
        Vec::from_iter(groups.iter().filter_map(|group| MinimisedRun::of_kind(group, minimised)));
    chosen.retain(|short| short.is_minimal);
    let add_needs = |run: &Run<'a>| match chosen.iter().find(|short| short.describes(run)) {
        Some(&short) => Run { needs: Some(&short.needs), ..*run },
        None => *run,
    };
    runs.iter().map(add_needs).collect()
}
