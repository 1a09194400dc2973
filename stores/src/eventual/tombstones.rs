//! Garbage collection of tombstones, without resurrecting deleted keys.
//!
//! A deleted key is kept as a tombstone, because a node that missed the deletion would otherwise
//! resurrect it. Cassandra and Riak remove tombstones after a grace period, and the key does
//! reappear if a node or message is delayed for longer. Here the member with the lowest ID asks all
//! others whether they have the same tombstone. Once all have acknowledged, it waits for the grace
//! period, and then all nodes remove the key. After that, only an old message could resurrect the
//! key. Because messages advance clocks, such a message is older than the grace period on every
//! node that has removed the key, and is ignored.
//!
//! The cost is that no tombstone is removed while a node is down.

use std::time::Duration;

use super::message::Body;
use super::mutants::Bug;
use super::object::Object;
use super::{Eventual, RespondedNodes};
use crate::kv::Key;
use crate::replica::effects::Effects;
use crate::replica::{NodeId, Time};

/// Maximum number of tombstones that one garbage collection pass asks the peers about. The same
/// limit applies to the tombstones that it removes.
const TOMBSTONES_PER_PASS_MAX: usize = 64;

/// Interval at which the peers are asked again whether they have a tombstone, as a multiple of
/// [`super::Options::resend_after`].
const TOMBSTONE_REQUERY_INTERVALS: u32 = 5;

/// Garbage collection state of a deleted key.
#[derive(Clone, Debug)]
pub(super) struct TombstoneGcState {
    /// Digest of the key's state.
    digest: u64,
    /// The peers that have confirmed that they hold the same tombstone.
    acked_by: RespondedNodes,
    /// Start of the grace period after which the tombstone is removed: the time of the latest
    /// acknowledgement from a peer, or of the deletion if there is none yet.
    grace_start: Time,
    /// Time at which the peers were last asked whether they have this tombstone.
    queried_at: Option<Time>,
}

impl Eventual {
    /// Starts or stops tracking `key` for garbage collection, depending on whether its new state is
    /// a tombstone.
    pub(super) fn track_tombstone(&mut self, key: &Key, object: &Object, digest: u64) {
        let is_coordinator = self.is_gc_coordinator();
        planted!(self.options, HastyGrave => let is_coordinator = true);
        if is_coordinator && object.is_tombstone() {
            let tombstone = TombstoneGcState {
                digest,
                acked_by: RespondedNodes::new(),
                grace_start: self.now,
                queried_at: None,
            };
            self.tombstones.insert(key.clone(), tombstone);
        } else {
            self.tombstones.remove(key);
        }
    }

    /// Returns `true` if this node has the lowest ID, and therefore coordinates the garbage
    /// collection of tombstones.
    fn is_gc_coordinator(&self) -> bool {
        self.others.iter().all(|other| self.id < *other)
    }

    /// Runs one garbage collection pass. Asks the peers to acknowledge tombstones, and removes the
    /// tombstones that all peers acknowledged at least a grace period ago.
    pub(super) fn collect_tombstones(&mut self, out: &mut Effects<Self>) {
        let grace = self.options.grace;
        planted!(self.options, HastyGrave => let grace = Duration::from_millis(200));
        let (now, requery_after) =
            (self.now, self.options.resend_after * TOMBSTONE_REQUERY_INTERVALS);
        let (mut to_query, mut due) = (Vec::new(), Vec::new());
        for (key, tombstone) in &mut self.tombstones {
            let is_on_all_nodes = tombstone.acked_by.len() == self.others.len();
            planted!(self.options, HastyGrave => let is_on_all_nodes = true);
            if is_on_all_nodes {
                if tombstone.grace_start + grace <= now && due.len() < TOMBSTONES_PER_PASS_MAX {
                    due.push((key.clone(), tombstone.digest));
                }
            } else if tombstone.queried_at.is_none_or(|at| at + requery_after <= now)
                && to_query.len() < TOMBSTONES_PER_PASS_MAX
            {
                tombstone.queried_at = Some(now);
                to_query.push((key.clone(), tombstone.digest));
            }
        }
        for (key, digest) in to_query {
            self.broadcast(&Body::Dead { key, digest }, out);
        }
        for (key, digest) in due {
            self.garbage_collect_key(&key, out);
            planted!(self.options, HastyGrave => continue);
            self.broadcast(&Body::Collect { key, digest }, out);
        }
    }

    /// Records that a peer has the same tombstone.
    pub(super) fn on_tombstone_ack(&mut self, from: NodeId, key: &Key, digest: u64) {
        if let Some(tombstone) = self.tombstones.get_mut(key)
            && tombstone.digest == digest
            && tombstone.acked_by.insert(from)
        {
            tombstone.grace_start = self.now;
        }
    }
}
