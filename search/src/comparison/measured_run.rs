//! What a comparison keeps of its runs: everything that a summary needs, but no history.

use std::mem::take;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::coordinator::probe::log::ProbeLog;
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::system::Profile;
use serde::{Deserialize, Serialize};

use super::anomalies::RunAnomalies;
use super::challenge::Races;
use super::deletion::has_enough_deletes;
use super::hierarchy::vacuous_guarantees;
use super::measure::Measures;
use super::totals::RunMeasures;

/// The number of a run's first operations among which a workload with compare-and-sets has one.
const OPERATIONS_WITH_CAS: usize = 1_000;

/// One of the runs that a store gets for each seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunKind {
    /// The run that gives the figures.
    Measured,
    /// The run with a load that provokes anomalies.
    Contention,
    /// The run with deletes.
    Deletion,
}

impl RunKind {
    /// Returns the words that follow a store's name for such a run.
    pub fn words(self) -> &'static str {
        match self {
            RunKind::Measured => "",
            RunKind::Contention => " under contention",
            RunKind::Deletion => " with deletes",
        }
    }

    /// Returns the end of the name of such a run's directory.
    pub fn suffix(self) -> &'static str {
        match self {
            RunKind::Measured => "",
            RunKind::Contention => "-contention",
            RunKind::Deletion => "-deletes",
        }
    }
}

/// The runs of one store with one seed.
#[derive(Debug, Serialize, Deserialize)]
pub struct SeedRuns {
    /// The run that gives the figures.
    pub measured: MeasuredRun,
    /// The contention run, if there was one.
    pub contention: Option<ContentionRun>,
    /// The run with deletes, if there was one.
    pub deletion: Option<DeletionRun>,
}

impl From<MeasuredRun> for SeedRuns {
    fn from(measured: MeasuredRun) -> Self {
        SeedRuns { measured, contention: None, deletion: None }
    }
}

impl SeedRuns {
    /// Returns the verdict of these runs together, and its reason.
    pub fn verdict(&self) -> (VerdictKind, String) {
        let measured = &self.measured.results;
        // A contention run only looks for violations, so it need not be conclusive.
        let contention = self.contention.as_ref().map(|run| (&run.results, "under contention"));
        let contention = contention.filter(|(run, _)| run.verdict == VerdictKind::Violation);
        // Replicas that still differ may leave the run with deletes undecided, which must not pass.
        let deletion = self.deletion.as_ref().map(|run| (&run.results, "with deletes"));
        let deletion = deletion.filter(|(run, _)| !run.untested);

        let (mut verdict, mut why) = (measured.verdict, measured.why.clone());
        for (run, kind) in contention.into_iter().chain(deletion) {
            if verdict.worst(run.verdict) != verdict {
                (verdict, why) = (run.verdict, format!("{kind}, {}", run.why));
            }
        }
        (verdict, why)
    }

    /// Returns the results of each run.
    pub fn results_mut(&mut self) -> impl Iterator<Item = &mut Results> {
        let contention = self.contention.as_mut().map(|run| &mut run.results);
        let deletion = self.deletion.as_mut().map(|run| &mut run.results);
        [&mut self.measured.results].into_iter().chain(contention).chain(deletion)
    }
}

/// One checked and measured run.
#[derive(Debug, Serialize, Deserialize)]
pub struct MeasuredRun {
    /// The verdict, with a plan that has no operations.
    pub results: Results,
    pub(super) anomalies: RunAnomalies,
    /// The guarantees that linearizability implies, but that the run did not exercise.
    pub(super) vacuous: Vec<String>,
    /// Whether the store got writes in place of compare-and-sets.
    pub(super) lacks_cas: bool,
    /// The operations that count as reads, if the store defines the workload. A stored plan lacks them.
    pub(super) own_reads: Option<Vec<String>>,
    /// Number of clients.
    pub(super) pool: u16,
    pub(super) measures: RunMeasures,
    pub(super) timeline: Timeline,
}

/// The timeline of one run, for charts.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Timeline {
    /// For every request that was sent, its time and whether it got a response.
    pub beats: Vec<(u64, bool)>,
    /// The invocation time of each stale read.
    pub stale: Vec<u64>,
    /// The faults that were injected.
    pub faults: Vec<FaultSpan>,
}

impl MeasuredRun {
    /// Measures a run that has been checked, and in which the `probe` may have run.
    pub fn new(judged: Judged, probe: Option<&ProbeLog>) -> Self {
        let Judged { results, history } = &judged;
        let plan = &results.plan;
        let script = script_of(plan);
        let options = options_of(plan);
        let faults = &results.coverage.faults;
        let of = (&script, plan.nodes, plan.client_links);
        let mut all = Measures::of(history, faults, of, &results.recovery, &options);

        // Whether a compare-and-set without a response needed a quorum is unknown.
        let has_plain_writes = history.operations().any(|operation| operation.f() == "write");
        let measure = |is_read: bool| {
            let requests = Measures::of_requests(history, faults, of, |request| {
                plan.workload.is_read(request) == is_read
                    && !(has_plain_writes && &*request.f == "cas")
            });
            Measures { phases: requests.phases, sides: requests.sides, ..Measures::default() }
        };
        let lacks_cas = has_plain_writes
            && history.functions().all(|function| function != "cas")
            && script
                .iter()
                .take(OPERATIONS_WITH_CAS)
                .any(|planned| &*planned.operation.f == "cas");

        let reads_in_calm = all.reads_in_calm(history, &options);
        let timeline = Timeline {
            stale: all.stale.iter().map(|stale| stale.at_ns).collect(),
            beats: take(&mut all.beats),
            faults: take(&mut all.faults),
        };
        let measures = RunMeasures {
            all,
            reads: measure(true),
            writes: measure(false),
            responses: timeline.beats.iter().filter(|(_, answered)| *answered).count(),
            reads_in_calm,
            delays: probe.map(ProbeLog::delays),
        };
        MeasuredRun {
            anomalies: RunAnomalies::of(&judged),
            vacuous: vacuous_guarantees(&judged),
            lacks_cas,
            own_reads: plan.workload.custom().map(|custom| custom.reads.clone()),
            pool: script.clients(),
            measures,
            timeline,
            results: without_operations(judged),
        }
    }

    /// Returns the kind of finding that must not affect this run's verdict, if any. A store may
    /// support none of the requested faults, as with a single node under partitions. It is then
    /// compared without faults, and "no fault took effect" is ignored.
    pub fn waiver(plan: &Plan, profile: &Profile) -> Option<FindingKind> {
        Capabilities::of_profile(profile.clone(), plan.nodes).comparison_waiver(plan)
    }
}

/// A checked contention run.
#[derive(Debug, Serialize, Deserialize)]
pub struct ContentionRun {
    pub(super) results: Results,
    pub(super) anomalies: RunAnomalies,
    pub(super) has_enough_races: bool,
}

impl From<Judged> for ContentionRun {
    fn from(judged: Judged) -> Self {
        ContentionRun {
            anomalies: RunAnomalies::of(&judged),
            has_enough_races: Races::of(&judged.history, judged.results.plan.nodes).are_enough(),
            results: without_operations(judged),
        }
    }
}

/// A checked run with deletes.
#[derive(Debug, Serialize, Deserialize)]
pub struct DeletionRun {
    pub(super) results: Results,
    pub(super) has_enough_deletes: bool,
}

impl From<Judged> for DeletionRun {
    fn from(judged: Judged) -> Self {
        let has_enough_deletes = has_enough_deletes(&judged);
        DeletionRun { results: without_operations(judged), has_enough_deletes }
    }
}

fn without_operations(Judged { mut results, .. }: Judged) -> Results {
    results.plan.operations = None;
    results
}

/// Returns the assumptions under which the staleness of a run's reads is measured.
pub(super) fn options_of(plan: &Plan) -> Options {
    Options { clocks: plan.guarantees.clocks, ..Options::default() }
}

/// Returns the planned operations of a run. Without any, the script has only the number of clients.
fn script_of(plan: &Plan) -> Script {
    plan.operations.clone().unwrap_or_else(|| Script::default().with_pool(plan.concurrency))
}
