//! The I/O-free core of a leaderless, eventually consistent store, in which any node serves any
//! request.
//!
//! The design follows Dynamo (DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store",
//! SOSP 2007), to which section numbers (§) refer. Every node replicates every key: a write is sent
//! to all nodes and acknowledged once it is durable on `w` of them. Three mechanisms recover from
//! lost messages, from fastest to most thorough: hinted handoff resends unacknowledged writes
//! (§4.6), read repair updates stale replicas (§5), and anti-entropy compares digests of all data
//! between pairs of nodes (§4.7). `docs/stores.md` lists the store's guarantees.
//!
//! | module | role |
//! |---|---|
//! | [`mod@self`] | node state, message dispatch, the clock |
//! | [`settings`] | conflict resolution, quorum sizes and optional features |
//! | [`object`] | the state of a key, and its merge function |
//! | `coordinator` | requests: quorums, sessions, read repair (§4.5, §5) |
//! | `commands` | executing a command on the state of a key |
//! | `hinted_handoff` | hinted handoff (§4.6) |
//! | `anti_entropy` | anti-entropy (§4.7) |
//! | `merkle_tree` | a node's data in memory, by Merkle leaf |
//! | `tombstones` | garbage collection of tombstones |
//! | [`message`] | peer messages |
//! | [`mutants`] | planted bugs; the other modules are correct without their `planted!` statements |
//!
//! **Durability.** A state is durable before it is sent to a client or a peer.
//!
//! **Time.** Every message carries its sender's hybrid logical clock, and a node advances its clock
//! when it receives a later time. A write's timestamp therefore exceeds all timestamps that its
//! node has seen, and connected nodes agree on the age of a message. A message older than the grace
//! period is ignored, because it might resurrect a garbage-collected key (see `tombstones`).
//!
//! **Simplifications.** There is no partitioning ring, and membership is fixed. States are sent
//! whole, so each addition to a set costs as much as the whole set. Writes have no total order, so
//! there is no session table: a retried write may count twice, and clients retry only after a
//! definite failure.

mod anti_entropy;
mod commands;
mod coordinator;
pub mod events;
mod hinted_handoff;
mod merkle_tree;
pub mod message;
pub mod mutants;
pub(crate) mod object;
pub mod settings;
#[cfg(test)]
mod tests;
mod tombstones;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::{Deserialize, Serialize};

use crate::clock::dotted::Dot;
use crate::clock::hybrid::{Clock, Stamp};
use crate::kv::Key;
use crate::kv::value::Value;
use crate::replica::effects::Effects;
use crate::replica::{
    Input, NodeId, RecoverError, Replica, Setup, Slot, Status, Ticket, Time, Write,
};
use coordinator::PendingRequest;
use events::Note;
use hinted_handoff::HandoffHints;
use merkle_tree::{MerkleTree, StoredObject};
use message::{Body, Message};
use mutants::Bug;
use object::{Object, Rule};
use settings::Settings;
use tombstones::TombstoneGcState;

/// Configuration options of an eventual store node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Conflict resolution, quorum sizes and optional features, as in `eventual:siblings,r=2`.
    pub settings: Settings,
    /// Mean interval between anti-entropy exchanges.
    pub exchange_every: Duration,
    /// Interval of the maintenance timer, which resends messages, times out requests and collects
    /// tombstones.
    pub look_every: Duration,
    /// Delay before an unacknowledged message is resent.
    pub resend_after: Duration,
    /// Timeout for a request to reach its quorum.
    pub patience: Duration,
    /// Grace period: the time for which a tombstone is kept after all nodes have acknowledged it.
    /// Messages at least this old are ignored, so that they cannot resurrect a deleted key.
    pub grace: Duration,
    /// Number of leaves in the Merkle tree; must be the same on every node.
    pub leaves: usize,
    /// Maximum number of keys in one anti-entropy message, unless a single Merkle leaf covers more.
    pub keys_max: usize,
    /// Maximum number of pending client requests.
    pub requests_max: usize,
    /// Maximum number of unacknowledged keys that hinted handoff tracks for each peer.
    pub hints_max: usize,
    /// Maximum number of concurrent values (siblings) of a key. At this limit, writes without a
    /// causal context are rejected.
    pub siblings_max: usize,
    /// The planted bug to enable, if any.
    pub bug: Option<Bug>,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            settings: Settings::DEFAULT,
            exchange_every: Duration::from_millis(200),
            look_every: Duration::from_millis(50),
            resend_after: Duration::from_millis(200),
            patience: Duration::from_millis(1_500),
            grace: Duration::from_secs(30),
            leaves: 256,
            keys_max: 512,
            requests_max: 4096,
            hints_max: 10_000,
            siblings_max: 128,
            bug: None,
        }
    }
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Starts an anti-entropy exchange with a random peer.
    Exchange,
    /// Runs periodic maintenance; see [`Options::look_every`].
    Look,
}

/// A record in durable storage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// Node-wide metadata.
    Node {
        /// Sequence number of the node's last update. It is persisted so that update IDs (dots) are
        /// not reused after a restart.
        count: u64,
        /// A lower bound on the node's hybrid logical clock.
        at: Stamp,
    },
    /// The state of a key.
    Object(Arc<Object>),
}

const NODE_METADATA_SLOT: Slot = Slot::Numbered(0, 0);
const OBJECTS_NAMESPACE: u8 = 1;

/// Returns the storage key under which the state of `key` is persisted.
pub(crate) fn slot(key: &Key) -> Slot {
    Slot::Named(OBJECTS_NAMESPACE, key.clone())
}

/// A node of an eventual store.
#[derive(Clone, Debug)]
pub struct Eventual {
    id: NodeId,
    others: Vec<NodeId>,
    options: Options,
    rng: ChaCha8Rng,
    /// Local clock time at which the current input is being handled.
    now: Time,
    /// Amount by which the local clock lags the latest time seen in a message.
    clock_lag: Duration,
    /// Amount by which the wall clock was set back. Only the planted bug [`Bug::WallClock`] reads
    /// that clock.
    wall_clock_lag: Duration,
    clock: Clock,
    /// Sequence number of this node's last update, from which update IDs (dots) are generated.
    count: u64,
    tree: MerkleTree,
    /// Client requests that are waiting for other replicas, by a locally assigned ID.
    pending: BTreeMap<u64, PendingRequest>,
    next_pending: u64,
    hints: HandoffHints,
    tombstones: BTreeMap<Key, TombstoneGcState>,
    writes: u64,
    reads: u64,
    /// Used only by the planted bug [`Bug::OlderRepaired`]: for each key, the older of two values
    /// that a read found.
    older_values: BTreeMap<Key, Value>,
}

impl Replica for Eventual {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Note = Note;
    type Options = Options;

    fn label(message: &Message) -> Option<String> {
        Some(message.label())
    }

    fn recover(
        setup: Setup,
        options: Options,
        disk: Vec<(Slot, Record)>,
        now: Time,
        out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        let mut rng = ChaCha8Rng::seed_from_u64(setup.seed);
        let mut node = Eventual {
            id: setup.id,
            others: setup.members.into_iter().filter(|member| *member != setup.id).collect(),
            tree: MerkleTree::new(options.leaves),
            // Start request IDs at a random number, so that late responses to reads from before a
            // restart are not mistaken for responses to new reads.
            next_pending: rng.random(),
            rng,
            options,
            now,
            clock_lag: Duration::ZERO,
            wall_clock_lag: Duration::ZERO,
            clock: Clock::default(),
            count: 0,
            pending: BTreeMap::new(),
            hints: HandoffHints::default(),
            tombstones: BTreeMap::new(),
            writes: 0,
            reads: 0,
            older_values: BTreeMap::new(),
        };
        node.load_records(disk)?;
        out.set_timer(Timer::Look, now + node.options.look_every);
        node.set_anti_entropy_timer(out);
        Ok(node)
    }

    fn set_wall_clock_lag(&mut self, lag: Duration) {
        self.wall_clock_lag = lag;
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>) {
        self.now = now;
        match input {
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::Request { id, request } => self.on_request(id, request, out),
            Input::Timer(Timer::Exchange) => self.start_anti_entropy(out),
            Input::Timer(Timer::Look) => {
                self.expire_or_resend_requests(out);
                self.resend_hinted_keys(out);
                self.collect_tombstones(out);
                out.set_timer(Timer::Look, now + self.options.look_every);
            }
            Input::Stored(_) => {}
        }
    }

    fn leads(&self) -> Option<u64> {
        None
    }

    fn status(&self) -> Status {
        let mut voters = self.others.clone();
        voters.push(self.id);
        voters.sort_unstable();
        Status {
            voters,
            digest: self.tree.root(),
            writes_proposed: self.writes,
            reads_served: self.reads,
            ..Status::of_peer(self.id)
        }
    }
}

/// Accessors for the invariant checker.
impl Eventual {
    /// Iterates over all keys and their states, including tombstones. Nodes with the same keys have
    /// them in the same order.
    pub fn objects(&self) -> impl Iterator<Item = (&Key, &Object)> {
        (0..self.leaf_digests().len()).flat_map(|leaf| self.objects_in_leaf(leaf))
    }

    /// Returns the digests of the Merkle tree's leaves. Each changes with any key under its leaf.
    pub(crate) fn leaf_digests(&self) -> &[u64] {
        self.tree.digests()
    }

    /// Iterates over the keys under one Merkle leaf, and their states.
    pub(crate) fn objects_in_leaf(&self, leaf: usize) -> impl Iterator<Item = (&Key, &Object)> {
        self.tree.leaf(leaf).map(|(key, stored)| (key, &*stored.object))
    }
}

impl Eventual {
    /// Loads the stored records during recovery.
    fn load_records(&mut self, disk: Vec<(Slot, Record)>) -> Result<(), RecoverError> {
        let mut latest = Stamp::default();
        for (slot, record) in disk {
            match (slot, record) {
                (NODE_METADATA_SLOT, Record::Node { count, at }) => {
                    self.count = count;
                    latest = latest.max(at);
                }
                (Slot::Named(OBJECTS_NAMESPACE, key), Record::Object(object)) => {
                    latest =
                        object.versions.iter().map(|version| version.at).fold(latest, Stamp::max);
                    self.insert_in_memory(&key, object, Ticket::NONE);
                }
                (slot, _) => {
                    return Err(RecoverError(format!("unexpected record in slot {slot:?}")));
                }
            }
        }
        planted!(self.options, CountForgotten => self.count = 0);
        planted!(self.options, ClockForgotten => latest = Stamp::default());
        self.clock = Clock::after(latest);
        self.clock_lag = latest.time().saturating_sub(self.now);
        Ok(())
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Effects<Self>) {
        let Message { at, body } = message;
        self.clock_lag += at.time().saturating_sub(self.adjusted_time());
        if at.time() + self.options.grace <= self.adjusted_time() {
            return out.note(Note::TooOld { from });
        }
        self.clock.receive(self.adjusted_time(), at);
        self.hints.record_contact(from, self.now);
        match body {
            Body::Store { key, object } => {
                self.merge_peer_state(&key, &object, out);
                self.send_write_ack(from, key, out);
            }
            Body::Stored { key, seen } => {
                if self.get(&key).is_none_or(|own| seen.covers(&own.seen)) {
                    self.hints.record_ack(from, &key);
                }
                self.on_write_ack(from, &key, &seen, out);
            }
            Body::Fetch { key, read } => {
                let object = self.object(&key);
                self.send(from, Body::Fetched { key, read, object }, out);
            }
            Body::Fetched { key, read, object } => {
                self.on_read_response(from, &key, read, &object, out);
            }
            Body::Leaves(leaves) => self.on_merkle_leaves(from, &leaves, out),
            Body::Keys { leaves, keys } => self.on_key_digests(from, &leaves, keys, out),
            Body::Exchange { key, object } => self.on_anti_entropy_state(from, key, &object, out),
            Body::Dead { key, digest } => {
                if self.digest(&key) == digest {
                    self.send(from, Body::IsDead { key, digest }, out);
                }
            }
            Body::IsDead { key, digest } => self.on_tombstone_ack(from, &key, digest),
            Body::Collect { key, digest } => {
                planted!(self.options, CollectedAnyway => let digest = self.digest(&key));
                if self.digest(&key) == digest {
                    self.garbage_collect_key(&key, out);
                }
            }
        }
    }

    /// Acknowledges this node's state of `key` to a peer, once it is durable.
    fn send_write_ack(&mut self, to: NodeId, key: Key, out: &mut Effects<Self>) {
        let seen = self.get(&key).map(|object| object.seen.clone()).unwrap_or_default();
        self.send(to, Body::Stored { key, seen }, out);
    }

    /// Merges a peer's state of `key`. Returns `true` if the local state changed.
    fn merge_peer_state(&mut self, key: &Key, theirs: &Object, out: &mut Effects<Self>) -> bool {
        let existing = self.get(key);
        let mut object = existing.cloned().unwrap_or_default();
        object.merge(theirs, self.merge_rule());
        let changed = existing != Some(&object) && object != Object::default();
        if changed {
            self.store_object(key, Arc::new(object), Vec::new(), out);
        }
        changed
    }

    /// Applies a local update to `key` with a new dot and timestamp, and persists the result.
    fn apply_local_update(
        &mut self,
        key: &Key,
        apply: impl FnOnce(&mut Object, Dot, Stamp, Rule),
        out: &mut Effects<Self>,
    ) -> LocalUpdate {
        self.count += 1;
        let dot = Dot { node: self.id, count: self.count };
        let at = self.next_timestamp();
        let mut object = self.get(key).cloned().unwrap_or_default();
        apply(&mut object, dot, at, self.merge_rule());
        object.seen.learn(dot);
        let object = Arc::new(object);
        let node = Record::Node { count: self.count, at };
        self.store_object(key, object.clone(), vec![Write::Put(NODE_METADATA_SLOT, node)], out);
        LocalUpdate { object, dot, at }
    }

    /// Replaces the state of `key` in memory and on disk, in one batch with `writes`.
    fn store_object(
        &mut self,
        key: &Key,
        object: Arc<Object>,
        mut writes: Vec<Write<Record>>,
        out: &mut Effects<Self>,
    ) {
        let count = object.versions.len();
        if count > 1 && count > self.get(key).map_or(0, |stored| stored.versions.len()) {
            out.note(Note::Siblings { key: key.clone(), count });
        }
        let slot = slot(key);
        planted!(self.options, NoTombstones if object.is_tombstone() => {
            self.remove_from_memory(key);
            writes.push(Write::Erase(slot.clone(), slot));
            out.persist(writes);
            return;
        });
        writes.push(Write::Put(slot, Record::Object(object.clone())));
        let ticket = out.persist(writes);
        self.insert_in_memory(key, object, ticket);
    }

    /// Removes a garbage-collected key from memory and disk.
    fn garbage_collect_key(&mut self, key: &Key, out: &mut Effects<Self>) {
        let seen = self.get(key).map(|object| object.seen.clone()).unwrap_or_default();
        let had_value = self.get(key).is_some_and(|object| !object.is_tombstone());
        self.remove_from_memory(key);
        let slot = slot(key);
        // Persist the clock too, so that delayed messages that could resurrect the key are still
        // rejected as too old after a restart.
        let at = self.clock.tick(self.adjusted_time());
        let node = Record::Node { count: self.count, at };
        out.persist(vec![Write::Put(NODE_METADATA_SLOT, node), Write::Erase(slot.clone(), slot)]);
        out.note(Note::Collected { key: key.clone(), seen, had_value });
    }

    fn insert_in_memory(&mut self, key: &Key, object: Arc<Object>, ticket: Ticket) {
        let digest = object.digest(key);
        self.track_tombstone(key, &object, digest);
        self.tree.insert(key, StoredObject { object, digest, ticket });
    }

    fn remove_from_memory(&mut self, key: &Key) {
        self.tombstones.remove(key);
        self.tree.remove(key);
    }

    fn get(&self, key: &Key) -> Option<&Object> {
        self.tree.get(key).map(|stored| &*stored.object)
    }

    /// Returns the state of `key`, or an empty state if the key is absent.
    fn object(&self, key: &Key) -> Arc<Object> {
        self.tree.get(key).map(|stored| stored.object.clone()).unwrap_or_default()
    }

    fn digest(&self, key: &Key) -> u64 {
        self.tree.get(key).map_or(0, |stored| stored.digest)
    }

    /// Returns the state of `key` with its digest and its disk write, in one lookup.
    fn stored(&self, key: &Key) -> StoredObject {
        let absent = || StoredObject { object: Arc::default(), digest: 0, ticket: Ticket::NONE };
        self.tree.get(key).map_or_else(absent, StoredObject::clone)
    }

    fn merge_rule(&self) -> Rule {
        Rule { conflicts: self.options.settings.conflicts, bug: self.options.bug }
    }

    /// Returns the local time, adjusted forward to the fastest clock seen in any message.
    fn adjusted_time(&self) -> Time {
        self.now + self.clock_lag
    }

    /// Returns the timestamp for a new update.
    fn next_timestamp(&mut self) -> Stamp {
        let at = self.clock.tick(self.adjusted_time());
        planted!(self.options, WallClock
            => return Clock::default().tick(self.now.saturating_sub(self.wall_clock_lag)));
        planted!(self.options, TiesByArrival
            => return Clock::default().tick(Duration::from_secs(self.adjusted_time().as_secs())));
        at
    }

    /// Sends a message once all earlier writes are durable.
    fn send(&mut self, to: NodeId, body: Body, out: &mut Effects<Self>) {
        let message = Message { at: self.clock.tick(self.adjusted_time()), body };
        planted!(self.options, SaidTwice => out.send(to, message.clone()));
        out.send(to, message);
    }

    /// Sends `body` to all peers.
    fn broadcast(&mut self, body: &Body, out: &mut Effects<Self>) {
        for index in 0..self.others.len() {
            self.send(self.others[index], body.clone(), out);
        }
    }

    fn set_anti_entropy_timer(&mut self, out: &mut Effects<Self>) {
        let every = self.options.exchange_every;
        planted!(self.options, SeldomExchange => let every = every * 10);
        // Add jitter, so that nodes that started together do not stay synchronised.
        let wait = self.rng.random_range(every / 2..=every * 3 / 2);
        out.set_timer(Timer::Exchange, self.now + wait);
    }
}

/// The result of a local update.
#[derive(Debug)]
struct LocalUpdate {
    /// The key's state after the update.
    object: Arc<Object>,
    /// The unique ID (dot) of the update.
    dot: Dot,
    /// The update's timestamp.
    at: Stamp,
}

/// A set of nodes that have responded.
type RespondedNodes = BTreeSet<NodeId>;
