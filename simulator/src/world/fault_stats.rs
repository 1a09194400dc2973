//! Statistics on node faults.

use serde::{Deserialize, Serialize};

/// Counts of the node faults in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultStats {
    /// Number of crashes.
    pub crashes: u64,
    /// Number of crashes that lost unsynced writes.
    pub crashes_with_loss: u64,
    /// Number of unsynced write batches lost in crashes.
    pub lost_batches: u64,
    /// Number of random pauses.
    pub pauses: u64,
    /// Number of random clock jumps.
    pub clock_jumps: u64,
    /// Number of timer deadlines that random clock jumps skipped over.
    pub deadlines_jumped: u64,
    /// Number of random changes of a clock's rate.
    pub rate_changes: u64,
    /// Number of periods with a slow CPU.
    pub slow_cpus: u64,
    /// Number of times that a node stopped because of an fsync failure or a full disk.
    pub disk_failures: u64,
    /// Number of times that a node stopped because of a random full-disk fault.
    pub writes_without_room: u64,
    /// Number of nodes lost to a corrupted record on their disk.
    pub lost_nodes: u64,
    /// Number of random faults that affected a leader.
    pub of_leaders: u64,
    /// Number of completed fsyncs.
    pub syncs: u64,
}

impl FaultStats {
    /// Adds the counts of `other` to `self`.
    pub(crate) fn add(&mut self, other: FaultStats) {
        self.crashes += other.crashes;
        self.crashes_with_loss += other.crashes_with_loss;
        self.lost_batches += other.lost_batches;
        self.pauses += other.pauses;
        self.clock_jumps += other.clock_jumps;
        self.deadlines_jumped += other.deadlines_jumped;
        self.rate_changes += other.rate_changes;
        self.slow_cpus += other.slow_cpus;
        self.disk_failures += other.disk_failures;
        self.writes_without_room += other.writes_without_room;
        self.lost_nodes += other.lost_nodes;
        self.of_leaders += other.of_leaders;
        self.syncs += other.syncs;
    }

    /// Returns the coverage counters for faults, which apply to every store.
    pub(crate) fn coverage_counters(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("crashes that lost unsynced data", self.crashes_with_loss),
            ("pauses", self.pauses),
            ("clocks leapt ahead", self.clock_jumps),
            ("deadlines leapt over", self.deadlines_jumped),
            ("clocks changed their rate", self.rate_changes),
            ("processors were slow", self.slow_cpus),
            ("disks failed", self.disk_failures),
            ("writes found a full disk", self.writes_without_room),
            ("nodes lost to bit rot", self.lost_nodes),
            ("mishaps of leaders", self.of_leaders),
        ]
    }
}
