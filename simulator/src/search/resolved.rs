//! Turns a run into the scenario that describes exactly what happened in it.

use rashomon_harness::internal::workload::script::Script;
use rashomon_nemesis::Schedule;

use crate::faults::churn;
use crate::output::recorded::Recorded;
use crate::scenario::{Scenario, walk};

impl Scenario {
    /// Returns a scenario that describes exactly what happened in the `recorded` run. It has only
    /// the operations that were invoked. Its faults have times and name the nodes that they
    /// affected, unless that would change the run.
    pub(crate) fn resolved(&self, recorded: &Recorded) -> Self {
        let operations = self.operations.operations();
        let begun = recorded.begun.iter().map(|index| operations[*index].clone()).collect();
        let pool = self.operations.pool();
        let timed = Schedule::new(0, recorded.struck.clone());
        Scenario {
            operations: pool.into_iter().fold(Script::new(begun), Script::with_pool),
            schedule: if self.runs_the_same_with(&timed) { timed } else { self.schedule.clone() },
            ..self.clone()
        }
    }

    /// Returns whether `timed`, the steps that a run executed, can replace the schedule.
    fn runs_the_same_with(&self, timed: &Schedule) -> bool {
        // A recorded healing step does not say which faults it left active.
        if self.schedule.cures_partially() {
            return false;
        }
        if !self.schedule.has_sequence() {
            return true;
        }
        // Membership changes affect the nodes' settings, even if the sequence never reaches them.
        let has_same_settings =
            churn::changes_members(&self.schedule) == churn::changes_members(timed);
        // With client links, a timed partition would drop the response that a step waited for.
        has_same_settings && !self.client_links && walk::can_be_timed(&self.schedule)
    }
}
