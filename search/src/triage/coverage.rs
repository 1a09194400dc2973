//! What simulated runs have tested. The counts of several runs add up.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Test coverage, summed over seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// Number of seeds run.
    pub seeds: u64,
    /// Number of seeds that tested something and found no violation.
    pub valid: u64,
    /// Number of seeds with a violation.
    pub violations: u64,
    /// Number of seeds whose check was undecided.
    pub unknown: u64,
    /// Number of seeds that tested nothing, because no read succeeded or no fault took effect.
    pub untested: u64,
    /// For each guarantee that the store does not claim, the number of seeds that violate it.
    pub not_guaranteed: BTreeMap<Cow<'static, str>, u64>,
    /// Total number of operations.
    pub operations: u64,
    /// Number of operations that succeeded.
    pub ok: u64,
    /// Number of operations that definitely failed.
    pub fail: u64,
    /// Number of indeterminate operations.
    pub info: u64,
    /// Number of operations that overlapped an active fault.
    pub overlapping: u64,
    /// For each fault kind, the number of faults injected and the number that took effect.
    pub faults: BTreeMap<String, (u64, u64)>,
    /// Network statistics.
    pub traffic: Traffic,
    /// Statistics on node faults.
    pub fault_stats: FaultStats,
    /// Coverage counters: how often each situation of interest, such as a snapshot installation,
    /// occurred.
    pub sometimes: BTreeMap<Cow<'static, str>, u64>,
    /// Total virtual time, in nanoseconds.
    pub virtual_ns: u64,
    /// Number of simulated events.
    pub events: u64,
}

impl Coverage {
    /// Adds the counts of `other` to `self`.
    pub fn add(&mut self, other: &Coverage) {
        self.seeds += other.seeds;
        self.valid += other.valid;
        self.violations += other.violations;
        self.unknown += other.unknown;
        self.untested += other.untested;
        for (guarantee, seeds) in &other.not_guaranteed {
            *self.not_guaranteed.entry(guarantee.clone()).or_default() += seeds;
        }
        self.operations += other.operations;
        self.ok += other.ok;
        self.fail += other.fail;
        self.info += other.info;
        self.overlapping += other.overlapping;
        for (kind, (injected, effective)) in &other.faults {
            let (all_injected, all_effective) = self.faults.entry(kind.clone()).or_default();
            *all_injected += injected;
            *all_effective += effective;
        }
        self.traffic.add(other.traffic);
        self.fault_stats.add(other.fault_stats);
        for (name, count) in &other.sometimes {
            *self.sometimes.entry(name.clone()).or_default() += count;
        }
        self.virtual_ns += other.virtual_ns;
        self.events += other.events;
    }
}

/// Network statistics of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Number of messages sent between nodes.
    pub sent: u64,
    /// Number of messages delivered to a running node, including duplicates.
    pub delivered: u64,
    /// Number of messages lost at random.
    pub lost: u64,
    /// Number of messages that were duplicated.
    pub duplicated: u64,
    /// Number of messages that got a long random delay.
    pub held: u64,
    /// Number of messages lost to a partition or another scheduled link fault.
    pub stopped: u64,
    /// Number of messages that a faulty link queued until it healed.
    pub waited: u64,
    /// Number of messages delayed by a slow or rate-limited link.
    pub slowed: u64,
}

impl Traffic {
    /// Adds the counts of `other` to `self`.
    fn add(&mut self, other: Traffic) {
        self.sent += other.sent;
        self.delivered += other.delivered;
        self.lost += other.lost;
        self.duplicated += other.duplicated;
        self.held += other.held;
        self.stopped += other.stopped;
        self.waited += other.waited;
        self.slowed += other.slowed;
    }
}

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
    fn add(&mut self, other: FaultStats) {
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
    pub fn coverage_counters(&self) -> Vec<(&'static str, u64)> {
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
