//! One run of a comparison: its verdict and its measurements.

use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::system::Profile;

use super::measure::Measures;

/// One checked and measured run.
#[derive(Debug)]
pub struct MeasuredRun {
    /// The verdict and the history.
    pub judged: Judged,
    /// Availability, latency and staleness.
    pub measures: Measures,
}

/// The runs of a measured run's seed that only look for violations.
#[derive(Debug, Default)]
pub struct Challenges {
    /// The contention run, if there was one.
    pub contention: Option<Judged>,
    /// The run with deletes, if there was one.
    pub deletion: Option<Judged>,
}

impl MeasuredRun {
    /// Measures a run that has been checked.
    pub fn new(judged: Judged) -> Self {
        let script = script_of(&judged.results.plan);
        let Judged { results, history } = &judged;
        let plan = &results.plan;
        let options = options_of(plan);
        let of = (&script, plan.nodes, plan.client_links);
        let measures =
            Measures::of(history, &results.coverage.faults, of, &results.recovery, &options);
        MeasuredRun { judged, measures }
    }

    /// Returns the kind of finding that must not affect this run's verdict, if any. A store may
    /// support none of the requested faults, as with a single node under partitions. It is then
    /// compared without faults, and "no fault took effect" is ignored.
    pub fn waiver(plan: &Plan, profile: &Profile) -> Option<FindingKind> {
        Capabilities::of_profile(profile.clone(), plan.nodes).comparison_waiver(plan)
    }
}

/// Returns the assumptions under which the staleness of a run's reads is measured.
pub(super) fn options_of(plan: &Plan) -> Options {
    Options { clocks: plan.guarantees.clocks, ..Options::default() }
}

/// Returns the planned operations of a run. Without any, the script has only the number of clients.
pub(super) fn script_of(plan: &Plan) -> Script {
    plan.operations.clone().unwrap_or_else(|| Script::default().with_pool(plan.concurrency))
}
