//! Takes consistent distributed snapshots of a running simulated cluster.
//!
//! The collector works like the command for live clusters. It asks one node to start a snapshot,
//! collects each node's local part once that is complete, and checks that the parts are consistent.
//! It has its own random stream, so it does not affect the run.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_stores::internal::observe::cut::Cut;
use rashomon_stores::internal::observe::mutants::Bug;
use rashomon_stores::internal::observe::snapshot::Part;
use rashomon_stores::replica::{NodeId, Replica};

use crate::world::World;

/// Interval between checks for completed parts of a distributed snapshot, in nanoseconds.
pub(crate) const POLL_INTERVAL: u64 = 20_000_000;

/// Time after which an incomplete snapshot is abandoned, in nanoseconds. A node is probably down.
const SNAPSHOT_TIMEOUT: u64 = 5_000_000_000;

/// Settings for periodic snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Snapshots {
    /// Mean interval between snapshots.
    pub every: Duration,
    /// A bug to plant in the snapshot algorithm, if any.
    pub bug: Option<Bug>,
}

/// The outcome of a snapshot.
pub(crate) enum SnapshotOutcome<R: Replica> {
    /// The snapshot is complete.
    Complete(Cut<R, R::Message>),
    /// The nodes' parts are inconsistent, because a node crashed during the snapshot.
    Inconsistent,
    /// The snapshot did not complete in time.
    TimedOut,
}

/// A snapshot whose parts are still being collected.
#[derive(Debug)]
struct PendingSnapshot<R: Replica> {
    snapshot: u64,
    nodes: Vec<NodeId>,
    started_at: u64,
    parts: BTreeMap<NodeId, Part<R, R::Message>>,
}

/// Starts snapshots and collects their parts.
#[derive(Debug)]
pub(crate) struct SnapshotCollector<R: Replica> {
    rng: ChaCha8Rng,
    bug: Option<Bug>,
    interval: Option<u64>,
    next_start: u64,
    last_id: u64,
    pending: Option<PendingSnapshot<R>>,
    complete: u64,
    with_messages: u64,
    inconsistent: u64,
    timed_out: u64,
}

impl<R: Replica> SnapshotCollector<R> {
    /// Creates the collector for a run with `seed`.
    pub(crate) fn new(seed: u64, snapshots: Option<Snapshots>) -> Self {
        let interval = snapshots.map(|snapshots| snapshots.every.as_nanos() as u64);
        SnapshotCollector {
            rng: stream(seed, Stream::Snapshots),
            bug: snapshots.and_then(|snapshots| snapshots.bug),
            interval,
            next_start: interval.unwrap_or(u64::MAX),
            last_id: 0,
            pending: None,
            complete: 0,
            with_messages: 0,
            inconsistent: 0,
            timed_out: 0,
        }
    }

    /// Returns `true` if snapshots are taken periodically.
    pub(crate) fn is_periodic(&self) -> bool {
        self.interval.is_some()
    }

    /// Returns `true` if a snapshot is in progress.
    pub(crate) fn is_busy(&self) -> bool {
        self.pending.is_some()
    }

    /// Collects the parts of the snapshot in progress, or starts a snapshot if one is due. Returns
    /// the outcome when a snapshot ends.
    pub(crate) fn poll<W>(
        &mut self,
        nodes: &[NodeId],
        world: &mut World<R, W>,
    ) -> Option<SnapshotOutcome<R>> {
        if self.pending.is_none() {
            if let Some(interval) = self.interval
                && world.now() >= self.next_start
            {
                self.next_start =
                    world.now() + self.rng.random_range(interval / 2..=interval * 3 / 2);
                self.begin_snapshot(nodes, world);
            }
            return None;
        }
        self.collect_parts(world)
    }

    /// Starts a snapshot of `nodes`, with a random one of them as the initiator. Does nothing if
    /// that node is down.
    pub(crate) fn begin_snapshot<W>(&mut self, nodes: &[NodeId], world: &mut World<R, W>) {
        if nodes.is_empty() {
            return;
        }
        let initiator = nodes[self.rng.random_range(0..nodes.len())];
        self.last_id += 1;
        if world.begin_snapshot(initiator, self.last_id) {
            let (snapshot, nodes, started_at) = (self.last_id, nodes.to_vec(), world.now());
            world.log(|| format!("{initiator} begins snapshot {snapshot}"));
            self.pending =
                Some(PendingSnapshot { snapshot, nodes, started_at, parts: BTreeMap::new() });
        }
    }

    fn collect_parts<W>(&mut self, world: &mut World<R, W>) -> Option<SnapshotOutcome<R>> {
        let pending = self.pending.as_mut()?;
        let PendingSnapshot { snapshot, nodes, parts, .. } = pending;
        for node in &*nodes {
            let part = world.snapshot_part(*node).filter(|part| part.snapshot == *snapshot);
            if let Some(part) = part.filter(|part| part.is_complete(nodes)) {
                parts.entry(*node).or_insert_with(|| part.clone());
            }
        }
        if parts.len() < nodes.len() {
            let is_expired = world.now() >= pending.started_at + SNAPSHOT_TIMEOUT;
            return is_expired.then(|| {
                self.pending = None;
                self.timed_out += 1;
                SnapshotOutcome::TimedOut
            });
        }
        let PendingSnapshot { snapshot, nodes, parts, .. } = self.pending.take()?;
        let assemble = if self.bug == Some(Bug::CrashIgnored) { Cut::unverified } else { Cut::of };
        match assemble(snapshot, &nodes, parts) {
            Ok(cut) => {
                self.complete += 1;
                self.with_messages += u64::from(cut.in_flight().next().is_some());
                world.log(|| format!("snapshot {snapshot} is complete"));
                Some(SnapshotOutcome::Complete(cut))
            }
            Err(why) => {
                self.inconsistent += 1;
                world.log(|| format!("snapshot {snapshot} is discarded as inconsistent: {why}"));
                Some(SnapshotOutcome::Inconsistent)
            }
        }
    }

    /// Returns the coverage counters, or an empty list if no snapshot was attempted.
    pub(crate) fn coverage_counters(&self) -> Vec<(&'static str, u64)> {
        if self.last_id == 0 {
            return Vec::new();
        }
        vec![
            ("snapshots taken", self.complete),
            ("snapshots with messages on their way", self.with_messages),
            ("snapshots void by a crash", self.inconsistent),
            ("snapshots given up", self.timed_out),
        ]
    }
}
