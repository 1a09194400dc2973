//! Counts the faults of a run's environment, which its history does not record.

use rashomon_harness::triage::Measures;
use rashomon_nemesis::{Action, NodeFault};

use crate::scenario::environment::{Chance, Environment, Latency};
use crate::verdict::CheckedRun;

/// A latency that varies by this many nanoseconds is a fault, and not that of a quiet data centre.
const SLOW_SPREAD: u64 = 4_000_000;

impl Latency {
    /// Returns whether this latency is a fault, where `usual` is none.
    pub(crate) fn is_slow(self, usual: Latency) -> bool {
        self.least > usual.least || self.spread >= SLOW_SPREAD
    }
}

impl CheckedRun {
    /// Adds the faults of the environment to `measures`. Each applies throughout the run, and counts
    /// as one fault.
    #[doc(hidden)]
    pub fn add_environment_to(&self, measures: &mut Measures) {
        let (environment, traffic) = (&self.scenario.climate, &self.recorded.traffic);
        let chances = [
            ("lose", environment.loss, traffic.lost > 0),
            ("duplicate", environment.duplication, traffic.duplicated > 0),
            ("slow", environment.holding, traffic.held > 0),
            ("power-loss", environment.power_loss, self.has_random_power_loss()),
        ];
        for (kind, chance, took_effect) in chances {
            if chance != Chance::NEVER {
                measures.add_fault(kind, took_effect);
            }
        }
        let usual = Environment::FAULT_FREE;
        if environment.latency.is_slow(usual.latency) || environment.uneven != usual.uneven {
            measures.add_fault("slow", true);
        }
        if environment.fsync.is_slow(usual.fsync) {
            measures.add_fault("slow-disk", true);
        }
        if environment.drift_ppm > 0 {
            measures.add_fault("clock-drift", true);
        }
    }

    /// Returns whether nodes crashed more often than the run's other faults can explain.
    fn has_random_power_loss(&self) -> bool {
        let stopped_nodes = |action| match action {
            Action::Shutdown(_, nodes)
            | Action::Retire(nodes)
            | Action::Node(NodeFault::Squeeze, nodes) => nodes.len() as u64,
            _ => 0,
        };
        let faults = &self.judged.results.coverage.faults;
        let scheduled: u64 =
            faults.iter().filter_map(|fault| fault.action()).map(stopped_nodes).sum();
        let stats = &self.recorded.hardship;
        stats.crashes > scheduled + stats.disk_failures
    }
}
