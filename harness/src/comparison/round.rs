//! One run of a comparison: its verdict and its measurements.

use rashomon_checker::consistency::Options;
use rashomon_checker::history::Event;

use super::measure::Measures;
use crate::judge::{JudgeError, Judged, Scope, judge_events};
use crate::plan::Plan;
use crate::results::VerdictWord;
use crate::run::Recovery;
use crate::script::Script;

/// One judged run.
#[derive(Debug)]
pub struct Round {
    /// What came out.
    pub judged: Judged,
    /// What it cost.
    pub measures: Measures,
}

impl Round {
    /// Judges and measures a run of these operations.
    ///
    /// # Errors
    /// When its events are no history.
    pub fn of(
        plan: &Plan,
        script: &Script,
        events: &[Event],
        recovery: Recovery,
        scope: &Scope,
    ) -> Result<Self, JudgeError> {
        let mut judged = judge_events(plan, events, recovery, scope)?;
        let results = &mut judged.results;
        // A store that a fault cannot strike is compared all the same.
        if results.untested && results.coverage.successful_reads > 0 {
            (results.verdict, results.untested) = (VerdictWord::Valid, false);
        }
        let options = Options { clocks: plan.guarantees.clocks, ..Options::default() };
        let (history, faults) = (&judged.history, &judged.results.coverage.faults);
        let recovery = &judged.results.recovery;
        let of = (script, plan.nodes, plan.client_links);
        let measures = Measures::of(history, faults, of, recovery, &options);
        Ok(Round { judged, measures })
    }
}
