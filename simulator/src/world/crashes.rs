//! Records the crashes that no step of the schedule asked for.

use rashomon_harness::internal::events::fault_log;
use rashomon_harness::internal::events::fault_log::{BACKGROUND_IDS, CRASH};
use rashomon_harness::internal::text::figures::many;
use rashomon_stores::replica::{NodeId, Replica};

use super::{World, node_index};

/// Why the environment stopped a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CrashCause {
    PowerLoss,
    /// A fault has taken away memory or a working disk. Holds the reason, such as `its disk is full`.
    NoResource(&'static str),
}

/// A crash after which the node has not yet restarted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Crash {
    fault: u64,
    cause: CrashCause,
    lost_batches: u64,
}

impl<R: Replica, W> World<R, W> {
    /// Crashes a node and records that. Returns `false` if it was already down.
    pub(super) fn crash_unscheduled(&mut self, id: NodeId, cause: CrashCause) -> bool {
        let lost_before = self.stats.lost_batches;
        if !self.take_down(id) {
            return false;
        }
        let fault = BACKGROUND_IDS + self.stats.crashes;
        let lost_batches = self.stats.lost_batches - lost_before;
        self.nodes[node_index(id)].crash = Some(Crash { fault, cause, lost_batches });
        let (kind, sentence) = match cause {
            CrashCause::PowerLoss => ("power-loss", format!("{id} lost power at a random time")),
            CrashCause::NoResource(reason) => (CRASH, format!("{id} stops because {reason}")),
        };
        self.crash_entries.push(fault_log::random_fault(fault, kind, id, &sentence));
        self.crash_entries.push(fault_log::took_effect(fault));
        true
    }

    /// Records the end of the crash of a node that is starting, if the environment caused it.
    pub(super) fn end_crash(&mut self, id: NodeId) {
        let Some(crash) = self.nodes[node_index(id)].crash.take() else { return };
        let observed = match crash.lost_batches {
            0 if crash.cause == CrashCause::PowerLoss => {
                "the power loss discarded no data".to_owned()
            }
            0 => "the node lost no data".to_owned(),
            lost => format!("{} lost", many(lost as usize, "unsynced write")),
        };
        self.crash_entries.push(fault_log::healed(crash.fault, true, &observed));
    }
}
