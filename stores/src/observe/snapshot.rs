//! One node's local snapshot (its *part*) in a Chandy-Lamport snapshot of a running cluster.
//!
//! Chandy and Lamport, "Distributed Snapshots: Determining Global States of Distributed Systems",
//! 1985: a node records its state and sends a *marker* on every link, and a node that receives its
//! first marker for a snapshot does the same. Messages that arrive on a link after that, but were
//! sent before the marker, form the channel's state. The paper assumes reliable FIFO links. Here
//! links lose, duplicate and reorder messages, and nodes crash, so the algorithm is extended
//! following Lai and Yang ("On Distributed Snapshots", 1987) and Mattern (1993):
//!
//! - Every message carries the number of the latest snapshot that its sender has recorded. A node
//!   that receives a higher number than its own records its state *before* handling the message, so
//!   a post-cut message cannot affect a pre-cut state.
//! - Messages are numbered, and a marker carries the number sent on its link before the cut. The
//!   receiver thus knows which are missing, and closes the channel when none are or after a timeout
//!   ([`SnapshotOptions::patience`]). Messages still missing then are counted as lost or late.
//! - Markers are resent until the peer's marker arrives, and a marker can request one in reply.
//! - A duplicated message is recorded at most once, and only if it had not arrived before the cut.
//! - A crash discards the recorded part. Messages and markers carry their sender's incarnation, and
//!   a snapshot that mixes incarnations of one node is invalid; see [`super::cut`].
//!
//! Messages that the sender holds back until a disk write is durable (see
//! [`crate::replica::Gate`](crate::replica::durability_gate::Gate)) are also part of the channel: [`Part::held`].
//!
//! A restarted node does not know what its previous incarnation received, so messages on its links
//! are counted only after a first snapshot has waited for the timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Envelope;
use super::mutants::Bug;
use crate::clock::vector::Vector;
use crate::replica::{NodeId, Time};

/// Maximum number of missing sequence numbers tracked per link; older gaps count as lost messages.
const MISSING_MESSAGES_MAX: usize = 1024;

/// Options for recording snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotOptions {
    /// Time for which a node waits for missing messages after a peer's marker has arrived. It then
    /// stops recording that channel.
    pub patience: Duration,
    /// Interval at which a snapshot marker is resent to peers whose own marker has not arrived.
    pub resend: Duration,
    /// The planted bug to enable, if any.
    pub bug: Option<Bug>,
}

impl SnapshotOptions {
    /// Maximum number of times that a marker is resent to an unresponsive peer.
    const MARKER_RESENDS_MAX: u32 = 200;
}

/// A Chandy-Lamport marker, which announces that the sender has recorded its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Marker {
    /// Snapshot number.
    pub snapshot: u64,
    /// The sender's incarnation: the number of times that it has started.
    pub incarnation: u64,
    /// Number of messages that the sender sent to this receiver between its last start and
    /// recording its state.
    pub sent: u64,
    /// Whether the receiver should reply with its own marker, because the sender has not received
    /// it yet.
    pub wants: bool,
}

/// The state of a node at the moment when it takes its local snapshot.
#[derive(Clone, Debug)]
pub struct View<S, M> {
    /// The protocol's state.
    pub state: S,
    /// Outgoing messages that are waiting for a disk write to become durable, with their receivers.
    pub held: Vec<(NodeId, M)>,
}

/// One node's local snapshot: its state and its incoming channels, as part of a Chandy-Lamport
/// snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part<S, M> {
    /// Snapshot number.
    pub snapshot: u64,
    /// The node that recorded this local snapshot.
    pub node: NodeId,
    /// The node's incarnation: the number of times that it has started.
    pub incarnation: u64,
    /// Local clock time at which the state was recorded.
    pub at: Time,
    /// The node's vector clock when the state was recorded, if tracing is enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Vector>,
    /// The node's recorded state.
    pub state: S,
    /// Outgoing messages that were waiting for a disk write when the state was recorded, with their
    /// receivers.
    pub held: Vec<(NodeId, M)>,
    /// The node's incoming channels, by sender.
    pub channels: BTreeMap<NodeId, Channel<M>>,
}

/// The recorded state of an incoming link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Channel<M> {
    /// Latest incarnation of the sender from which a message arrived before the receiver recorded
    /// its state, or 0 if none did.
    pub heard: u64,
    /// The incarnations of the sender that have recorded a state for this snapshot, as seen in
    /// their messages and markers. There are several if the sender crashed during the snapshot.
    pub recorded_by: BTreeSet<u64>,
    /// The sender's snapshot marker, once it has arrived.
    pub marker: Option<ReceivedMarker>,
    /// Whether recording of this channel has finished.
    pub closed: bool,
    /// Number of messages that were sent before the sender recorded its state but have not arrived,
    /// because they were lost or are still in flight.
    pub missing: u64,
    /// The in-flight messages: those sent before the sender recorded its state, and received after
    /// the receiver recorded its own.
    pub messages: Vec<InChannel<M>>,
}

/// A snapshot marker that has arrived from a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedMarker {
    /// The sender's incarnation.
    pub incarnation: u64,
    /// Number of messages that the sender sent to this node before recording its state.
    pub sent: u64,
    /// Arrival time of the marker, on the receiver's clock.
    pub at: Time,
}

/// A message that was in flight when the snapshot was taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InChannel<M> {
    /// The sender's incarnation.
    pub incarnation: u64,
    /// The message's sequence number on its link.
    pub number: u64,
    /// The message.
    pub message: M,
}

impl<M> Channel<M> {
    fn new(heard: u64) -> Self {
        Channel {
            heard,
            recorded_by: BTreeSet::new(),
            marker: None,
            closed: false,
            missing: 0,
            messages: Vec::new(),
        }
    }
}

impl<S, M> Part<S, M> {
    /// Returns `true` if this node has finished recording the channels from all other nodes in
    /// `nodes`.
    pub fn is_complete(&self, nodes: &[NodeId]) -> bool {
        let mut others = nodes.iter().filter(|node| **node != self.node);
        others.all(|node| self.channels.get(node).is_some_and(|channel| channel.closed))
    }

    /// Converts the recorded state and messages to other types. The closure `message` is given each
    /// message's sender, or `None` for an outgoing message that was waiting for a disk write.
    pub(crate) fn map<T, N>(
        &self,
        state: impl FnOnce(&Self) -> T,
        message: impl Fn(&Self, Option<NodeId>, &M) -> N,
    ) -> Part<T, N> {
        let held = self.held.iter().map(|(to, held)| (*to, message(self, None, held))).collect();
        let channel = |(from, channel): (&NodeId, &Channel<M>)| {
            let in_channel = channel.messages.iter().map(|found| InChannel {
                incarnation: found.incarnation,
                number: found.number,
                message: message(self, Some(*from), &found.message),
            });
            let messages = in_channel.collect();
            let Channel { heard, marker, closed, missing, .. } = *channel;
            let recorded_by = channel.recorded_by.clone();
            let channel = Channel { heard, recorded_by, marker, closed, missing, messages };
            (*from, channel)
        };
        let channels = self.channels.iter().map(channel).collect();
        let Part { snapshot, node, incarnation, at, .. } = *self;
        let (clock, state) = (self.clock.clone(), state(self));
        Part { snapshot, node, incarnation, at, clock, state, held, channels }
    }
}

/// Tracks which sequence numbers have arrived on a link.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ReceivedSequenceNumbers {
    incarnation: u64,
    /// Highest sequence number received.
    highest: u64,
    /// Sequence numbers below `highest` that have not arrived.
    gaps: BTreeSet<u64>,
    /// Whether some messages on this link may be missing from the tracked sequence numbers, because
    /// they were sent before the receiver or the sender last restarted.
    has_untracked: bool,
}

impl ReceivedSequenceNumbers {
    /// Records the arrival of a message. Returns `false` if it is known to be a duplicate.
    fn record(&mut self, envelope: &Envelope) -> bool {
        if envelope.incarnation > self.incarnation {
            *self = ReceivedSequenceNumbers::new(envelope.incarnation);
        }
        if envelope.incarnation < self.incarnation {
            return true;
        }
        if envelope.number <= self.highest {
            return self.gaps.remove(&envelope.number);
        }
        // Track at most `MISSING_MESSAGES_MAX` missing messages. Only a long partition loses more,
        // and the oldest then count as lost.
        let first =
            (self.highest + 1).max(envelope.number.saturating_sub(MISSING_MESSAGES_MAX as u64));
        self.gaps.extend(first..envelope.number);
        while self.gaps.len() > MISSING_MESSAGES_MAX {
            self.gaps.pop_first();
        }
        self.highest = envelope.number;
        true
    }

    fn new(incarnation: u64) -> Self {
        // If the sender has restarted, messages from before the restart may still arrive.
        let has_untracked = incarnation != 1;
        ReceivedSequenceNumbers { incarnation, highest: 0, gaps: BTreeSet::new(), has_untracked }
    }

    /// Returns how many of the first `sent` messages have not arrived.
    fn missing(&self, sent: u64) -> u64 {
        self.gaps.range(..=sent).count() as u64 + sent.saturating_sub(self.highest)
    }

    /// Stops waiting for missing messages with sequence numbers up to `sent`.
    fn stop_waiting_for_messages(&mut self, incarnation: u64, sent: u64) {
        if incarnation == self.incarnation {
            self.gaps = self.gaps.split_off(&(sent + 1));
            self.highest = self.highest.max(sent);
            self.has_untracked = false;
        }
    }
}

/// Records one node's local snapshots. The recorder is reused across restarts of the node, and each
/// restart resets it.
#[derive(Clone, Debug)]
pub(crate) struct Recorder<S, M> {
    node: NodeId,
    options: SnapshotOptions,
    incarnation: u64,
    peers: BTreeSet<NodeId>,
    /// Number of the latest snapshot that the node has recorded since it last started.
    snapshot: u64,
    /// Number of messages sent to each peer since the node last started.
    sent: BTreeMap<NodeId, u64>,
    /// Number of messages that had been sent to each peer when the latest snapshot was recorded.
    sent_by_cut: BTreeMap<NodeId, u64>,
    arrivals: BTreeMap<NodeId, ReceivedSequenceNumbers>,
    part: Option<Part<S, M>>,
    resends: u32,
    next_tick: Option<Time>,
    markers: Vec<(NodeId, Marker)>,
}

impl<S, M: Clone> Recorder<S, M> {
    /// Creates a recorder for a node that has not started yet.
    pub(crate) fn new(node: NodeId, options: SnapshotOptions) -> Self {
        Recorder {
            node,
            options,
            incarnation: 0,
            peers: BTreeSet::new(),
            snapshot: 0,
            sent: BTreeMap::new(),
            sent_by_cut: BTreeMap::new(),
            arrivals: BTreeMap::new(),
            part: None,
            resends: 0,
            next_tick: None,
            markers: Vec::new(),
        }
    }

    /// Resets the recorder for a new incarnation, keeping only the peers.
    pub(crate) fn started(&mut self, incarnation: u64) {
        let peers = std::mem::take(&mut self.peers);
        *self = Recorder { incarnation, peers, ..Recorder::new(self.node, self.options) };
    }

    /// Registers `peer`, so that snapshots record the messages in flight from it.
    pub(crate) fn add_peer(&mut self, peer: NodeId) {
        if peer != self.node {
            self.peers.insert(peer);
        }
    }

    /// Returns the number of the latest snapshot that the node has recorded since it last started,
    /// or 0.
    pub(crate) fn snapshot(&self) -> u64 {
        self.snapshot
    }

    /// Returns the node's local snapshot for the latest distributed snapshot.
    pub(crate) fn part(&self) -> Option<&Part<S, M>> {
        self.part.as_ref()
    }

    /// Removes and returns the snapshot markers that are ready to send, with their recipients.
    pub(crate) fn take_markers(&mut self) -> Vec<(NodeId, Marker)> {
        std::mem::take(&mut self.markers)
    }

    /// Returns the time at which [`Recorder::tick`] must next be called, if any.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.next_tick
    }

    /// Assigns a sequence number to an outgoing message, and returns the metadata to attach to it.
    pub(crate) fn sent(&mut self, to: NodeId) -> Envelope {
        self.add_peer(to);
        let number = self.sent.entry(to).or_insert(0);
        *number += 1;
        let number = *number;
        let snapshot = self.snapshot;
        planted!(self.options, MarkerLate if self.resends == 0 && self.part.is_some()
            => let snapshot = 0);
        Envelope { incarnation: self.incarnation, number, snapshot, clock: None }
    }

    /// Returns `true` if `snapshot` is newer than the last one recorded. If an incoming message or
    /// marker carries such a number, call [`Recorder::record`] before handling it.
    pub(crate) fn is_newer(&self, snapshot: u64) -> bool {
        snapshot > self.snapshot
    }

    /// Records the node's state as its local snapshot for `snapshot`, and queues markers for all
    /// peers.
    pub(crate) fn record(
        &mut self,
        now: Time,
        snapshot: u64,
        view: View<S, M>,
        clock: Option<Vector>,
    ) {
        self.snapshot = snapshot;
        self.sent_by_cut = self.sent.clone();
        let channel = |peer: &NodeId| {
            let heard = self.arrivals.get(peer).map_or(0, |heard| heard.incarnation);
            (*peer, Channel::new(heard))
        };
        let channels = self.peers.iter().map(channel).collect();
        let (node, incarnation) = (self.node, self.incarnation);
        let View { state, held } = view;
        let part = Part { snapshot, node, incarnation, at: now, clock, state, held, channels };
        self.part = Some(part);
        self.resends = 0;
        self.next_tick = Some(now + self.options.resend);
        planted!(self.options, MarkerLate => return);
        self.request_markers();
    }

    /// Queues a snapshot marker for each peer whose own marker has not arrived, asking that peer to
    /// reply.
    fn request_markers(&mut self) {
        let Some(part) = &self.part else { return };
        let lacks = |(_, channel): &(&NodeId, &Channel<M>)| channel.marker.is_none();
        let lacking: Vec<NodeId> =
            part.channels.iter().filter(lacks).map(|(peer, _)| *peer).collect();
        for peer in lacking {
            self.queue_marker(peer, true);
        }
    }

    fn queue_marker(&mut self, to: NodeId, wants: bool) {
        let sent = &self.sent_by_cut;
        planted!(self.options, MarkerLate => let sent = &self.sent);
        let sent = sent.get(&to).copied().unwrap_or(0);
        let (snapshot, incarnation) = (self.snapshot, self.incarnation);
        self.markers.push((to, Marker { snapshot, incarnation, sent, wants }));
    }

    /// Records an incoming message; check [`Recorder::is_newer`] first. `envelope` is `None` for a
    /// message that was sent before its sender started attaching metadata.
    pub(crate) fn received(
        &mut self,
        now: Time,
        from: NodeId,
        envelope: Option<&Envelope>,
        message: &M,
    ) {
        let (incarnation, number, snapshot) =
            envelope.map_or((0, 0, 0), |found| (found.incarnation, found.number, found.snapshot));
        let is_new = envelope.is_none_or(|envelope| {
            let own = self.incarnation;
            let arrivals = self.arrivals.entry(from).or_insert_with(|| {
                let arrivals = ReceivedSequenceNumbers::new(incarnation);
                ReceivedSequenceNumbers {
                    has_untracked: arrivals.has_untracked || own != 1 || number != 1,
                    ..arrivals
                }
            });
            arrivals.record(envelope)
        });
        self.add_peer(from);
        let Some(part) = &mut self.part else { return };
        let channel = part.channels.entry(from).or_insert_with(|| Channel::new(0));
        let before_cut = snapshot < part.snapshot
            && channel.marker.is_none_or(|marker| incarnation <= marker.incarnation);
        if snapshot == part.snapshot {
            channel.recorded_by.insert(incarnation);
        }
        let is_in_flight = is_new && before_cut && !channel.closed;
        planted!(self.options, ChannelForgotten => let is_in_flight = false);
        if is_in_flight {
            channel.messages.push(InChannel { incarnation, number, message: message.clone() });
        }
        self.close_channel_if_complete(now, from);
    }

    /// Handles a peer's marker; check [`Recorder::is_newer`] first.
    pub(crate) fn marker_received(&mut self, now: Time, from: NodeId, marker: Marker) {
        self.add_peer(from);
        let Some(part) = &mut self.part else { return };
        if marker.snapshot == part.snapshot {
            let channel = part.channels.entry(from).or_insert_with(|| Channel::new(0));
            channel.recorded_by.insert(marker.incarnation);
            if channel.marker.is_none() {
                let Marker { incarnation, sent, .. } = marker;
                channel.marker = Some(ReceivedMarker { incarnation, sent, at: now });
                // Drop messages that the sender sent after a restart: they were sent after it
                // recorded its state, so they were not in flight.
                channel.messages.retain(|found| found.incarnation <= marker.incarnation);
                self.close_channel_if_complete(now, from);
            }
        }
        if marker.wants {
            self.queue_marker(from, false);
        }
    }

    /// Stops recording the channel from `from` once its marker has arrived, and either all earlier
    /// messages have arrived too or the wait has timed out.
    fn close_channel_if_complete(&mut self, now: Time, from: NodeId) {
        let patience = self.options.patience;
        let Some(part) = &mut self.part else { return };
        let Some(channel) = part.channels.get_mut(&from).filter(|channel| !channel.closed) else {
            return;
        };
        let Some(ReceivedMarker { incarnation, sent, at }) = channel.marker else { return };
        let arrivals = self.arrivals.get_mut(&from);
        let known = arrivals.as_ref().filter(|arrivals| arrivals.incarnation == incarnation);
        let has_untracked = match &known {
            Some(arrivals) => arrivals.has_untracked,
            None => (self.incarnation, incarnation) != (1, 1),
        };
        channel.missing = known.map_or(sent, |arrivals| arrivals.missing(sent));
        let timed_out = now >= at + patience;
        if timed_out || (channel.missing == 0 && !has_untracked) {
            channel.closed = true;
            if let Some(arrivals) = arrivals {
                arrivals.stop_waiting_for_messages(incarnation, sent);
            }
        }
    }

    /// Resends unanswered markers and closes channels that have timed out.
    pub(crate) fn tick(&mut self, now: Time) {
        if self.next_tick.is_none_or(|next_tick| now < next_tick) {
            return;
        }
        let Some(part) = &self.part else { return };
        let open: Vec<NodeId> = part
            .channels
            .iter()
            .filter(|(_, channel)| !channel.closed)
            .map(|(peer, _)| *peer)
            .collect();
        for peer in &open {
            self.close_channel_if_complete(now, *peer);
        }
        self.request_markers();
        self.resends += 1;
        let keep_ticking = !open.is_empty() && self.resends < SnapshotOptions::MARKER_RESENDS_MAX;
        self.next_tick = keep_ticking.then(|| now + self.options.resend);
    }

    /// Returns `true` if the planted bug [`Bug::StateLate`] is enabled and it is time to record the
    /// node's state a second time.
    pub(crate) fn records_late(&self, now: Time) -> bool {
        let first = self.resends == 0 && self.next_tick.is_some_and(|next_tick| now >= next_tick);
        self.options.bug == Some(Bug::StateLate) && first
    }

    /// Implements the planted bug [`Bug::StateLate`]: overwrites the recorded state with the node's
    /// later state.
    pub(crate) fn record_late(&mut self, view: View<S, M>) {
        if let Some(part) = &mut self.part {
            (part.state, part.held) = (view.state, view.held);
        }
    }
}
