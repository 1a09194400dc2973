//! One run of a comparison: its verdict and its measurements.

use rashomon_checker::consistency::Options;
use rashomon_checker::history::Event;
use rashomon_checker::verdict::FindingKind;

use super::measure::Measures;
use crate::judge::{EvaluationError, Judged, Scope, judge_events};
use crate::plan::Plan;
use crate::run::Recovery;
use crate::script::Script;
use crate::system::Profile;

/// One checked and measured run.
#[derive(Debug)]
pub struct MeasuredRun {
    /// The verdict and the history.
    pub judged: Judged,
    /// Availability, latency and staleness.
    pub measures: Measures,
}

impl MeasuredRun {
    /// Checks and measures a run of the operations in `script`. If the run injected no fault, the
    /// finding "no effective fault" is waived, so that the store can still be compared.
    ///
    /// # Errors
    /// Fails if the events do not form a history.
    pub fn of(
        plan: &Plan,
        script: &Script,
        events: &[Event],
        recovery: Recovery,
        scope: &Scope,
    ) -> Result<Self, EvaluationError> {
        let mut judged = judge_events(plan, events, recovery, scope)?;
        if judged.results.coverage.faults.is_empty() {
            judged.results.waive(FindingKind::NoEffectiveFault);
        }
        Ok(MeasuredRun::measure(judged, script))
    }

    /// Measures a run that has been checked.
    pub fn new(judged: Judged) -> Self {
        let script = judged.results.plan.operations.clone().unwrap_or_default();
        MeasuredRun::measure(judged, &script)
    }

    fn measure(judged: Judged, script: &Script) -> Self {
        let Judged { results, history } = &judged;
        let plan = &results.plan;
        let options = Options { clocks: plan.guarantees.clocks, ..Options::default() };
        let of = (script, plan.nodes, plan.client_links);
        let measures =
            Measures::of(history, &results.coverage.faults, of, &results.recovery, &options);
        MeasuredRun { judged, measures }
    }

    /// Returns the finding that a comparison waives for this run, if any. A store that supports none of the
    /// requested faults, such as a single node under partitions, is compared without them.
    pub fn waiver(plan: &Plan, profile: &Profile) -> Option<FindingKind> {
        let (supported, _) = profile.split_faults(&plan.faults.kinds());
        supported.0.is_empty().then_some(FindingKind::NoEffectiveFault)
    }
}
