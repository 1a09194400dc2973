//! Snapshots, which bound the log's size (§5) and catch up followers that need compacted entries
//! (§5.3).
//!
//! Every node compacts its log independently (§5.1). After a configured number of applied entries,
//! a snapshot of the state machine, including client sessions, replaces them in memory and, in one
//! atomic batch, on disk.
//!
//! A leader that has compacted entries which a follower needs sends its snapshot as JSON, one chunk
//! at a time (InstallSnapshot, §5.3). The follower responds with the offset that it needs next. A
//! transfer can therefore resume after message loss, and even under another leader, because all
//! nodes serialize a snapshot at a given index identically. A transfer also continues if the leader
//! compacts again; otherwise a fast-growing log would restart it for ever.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::events::Note;
use super::log::{self, EntryId, Index, Log};
use super::membership::Membership;
use super::message::{Body, Chunk, Outcome};
use super::mutants::Bug;
use super::replication::ReplicationMode;
use super::{Raft, RoleState, UnsyncedWrite, mutants};
use crate::kv;
use crate::replica::NodeId;
use crate::replica::effects::Effects;

/// The state that replaces a prefix of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last entry that the snapshot covers.
    pub last: EntryId,
    /// The cluster configuration as of the snapshot's last entry (§4.1).
    pub members: Arc<Membership>,
    /// The state machine as of the snapshot's last entry, including the client sessions (§6.3).
    pub state: kv::Store,
}

impl Snapshot {
    /// Serializes the snapshot to JSON. The result is identical on all nodes.
    pub fn text(&self) -> String {
        // Serialization cannot fail: all map keys are strings or numbers.
        serde_json::to_string(self).expect("a snapshot serializes to JSON")
    }
}

/// A snapshot transfer to a follower, on the leader's side.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SnapshotTransfer {
    /// The last entry that the snapshot covers.
    last: EntryId,
    text: Arc<str>,
    /// Byte offset of the next chunk.
    offset: usize,
    /// Whether a chunk is in flight. The next one waits for the response or the next heartbeat.
    pub(super) sent: bool,
}

impl SnapshotTransfer {
    /// Returns `true` if a follower whose log matches the leader's up to `index` does not need this
    /// snapshot.
    pub(super) fn is_obsolete_at(&self, index: Index) -> bool {
        index >= self.last.index
    }

    /// Returns the next chunk: about `bytes_max` bytes, extended to a character boundary and to at
    /// least one character.
    fn next_chunk(&self, bytes_max: usize) -> Chunk {
        let mut end = (self.offset + bytes_max.max(1)).min(self.text.len());
        while !self.text.is_char_boundary(end) {
            end += 1;
        }
        Chunk {
            last: self.last,
            offset: self.offset,
            text: self.text[self.offset..end].into(),
            done: end == self.text.len(),
        }
    }
}

/// A partially received snapshot.
#[derive(Clone, Debug)]
pub(super) struct IncomingSnapshot {
    last: EntryId,
    text: String,
}

impl Raft {
    /// Compacts the applied entries into a snapshot if enough have accumulated (§5.1).
    pub(super) fn compact_log_if_due(&mut self, out: &mut Effects<Self>) {
        let index = self.applied;
        let every = self.options.snapshot_every;
        planted!(self.options, EagerSnapshots => let every = 1);
        if index - self.log.base().index < every.max(self.snapshot_distance).max(1) {
            return;
        }
        let Some(term) = self.log.term_at(index) else { return };
        let last = EntryId { index, term };
        let members = self.configurations.at(index).clone();
        let bytes: usize = self.store.iter().map(|(key, value)| key.len() + value.size()).sum();
        self.snapshot_distance = (bytes / self.options.snapshot_bytes_per_entry.max(1)) as u64;
        let state = self.store.clone();
        let mut snapshot = Snapshot { last, members: members.clone(), state };
        planted!(self.options, ConfigNotInSnapshot => {
            let first = self.snapshot.as_ref().map(|earlier| &earlier.members);
            snapshot.members = first.unwrap_or(self.configurations.base_configuration()).clone();
        });
        planted!(self.options, SnapshotLacksLast => snapshot.state = self.state_before(index));
        planted!(self.options, SessionsNotInSnapshot => snapshot.state.forget_sessions());
        planted!(self.options, VersionsNotInSnapshot => snapshot.state.forget_versions());
        planted!(self.options, SnapshotInTwoSteps => {
            let empty = Snapshot { state: kv::Store::default(), ..snapshot.clone() };
            out.persist(log::write_snapshot(&Arc::new(empty), true));
        });
        let snapshot = Arc::new(snapshot);
        let writes = log::write_snapshot(&snapshot, true);
        planted!(self.options, SnapshotDropsLog
            => let writes = log::write_snapshot(&snapshot, false));
        out.persist(writes);
        out.note(Note::Compacted { last });
        self.log.compact(last);
        planted!(self.options, SnapshotDropsLog => self.log = Log::after_snapshot(last));
        self.compact_configurations(index, members, true, out);
        self.snapshot = Some(snapshot);
    }

    /// Sends the next snapshot chunk to a follower, starting a transfer of the latest snapshot if
    /// none is in progress.
    pub(super) fn send_snapshot_chunk(&mut self, to: NodeId, out: &mut Effects<Self>) {
        let RoleState::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.followers.get_mut(to) else { return };
        if !matches!(progress.mode, ReplicationMode::Snapshot(_)) {
            let Some(snapshot) = &self.snapshot else { return };
            let last = snapshot.last;
            let cached = leader.snapshot_text.as_ref().filter(|(covers, _)| *covers == last);
            let text = cached.map_or_else(|| Arc::from(snapshot.text()), |(_, text)| text.clone());
            leader.snapshot_text = Some((last, text.clone()));
            progress.mode =
                ReplicationMode::Snapshot(SnapshotTransfer { last, text, offset: 0, sent: false });
            out.note(Note::SnapshotSent { to, last });
        }
        let ReplicationMode::Snapshot(transfer) = &mut progress.mode else { return };
        transfer.sent = true;
        let chunk = transfer.next_chunk(self.options.snapshot_chunk_bytes);
        planted!(self.options,
            CutInCharacter if chunk.text.len() > self.options.snapshot_chunk_bytes
            => let chunk = mutants::with_last_character_cut(chunk));
        let body = Body::InstallSnapshot { chunk, round: leader.contact.round };
        // The snapshot contains only committed entries, so it need not wait for the disk.
        self.send_at_once(to, body, out);
    }

    /// Handles a follower's response to a chunk by sending the chunk at the requested offset.
    pub(super) fn on_snapshot_chunk_response(
        &mut self,
        from: NodeId,
        last: EntryId,
        at: usize,
        wanted: usize,
        round: u64,
        out: &mut Effects<Self>,
    ) {
        let RoleState::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.followers.get_mut(from) else { return };
        progress.round = progress.round.max(round);
        // Responses may be delayed or duplicated; only the response to the chunk in flight counts.
        if let ReplicationMode::Snapshot(transfer) = &mut progress.mode
            && (transfer.last, transfer.offset) == (last, at)
            && transfer.text.is_char_boundary(wanted)
        {
            transfer.offset = wanted;
            transfer.sent = false;
            self.send_snapshot_chunk(from, out);
        }
        self.update_quorum_contact();
        self.serve_reads(out);
    }

    /// Buffers a chunk of the leader's snapshot, and installs the snapshot after the final chunk.
    pub(super) fn on_snapshot_chunk(
        &mut self,
        from: NodeId,
        chunk: Chunk,
        round: u64,
        out: &mut Effects<Self>,
    ) {
        let Chunk { last, offset, text, done } = chunk;
        let outcome = Outcome::Match { index: last.index };
        let is_stale = last.index <= self.commit;
        planted!(self.options, StaleSnapshot => let is_stale = false);
        if is_stale {
            // This node has already committed the entries that the snapshot covers, so just
            // acknowledge them. The response waits until they are durable.
            self.incoming = None;
            return self.send(from, Body::Appended { round, outcome }, out);
        }
        let partial = self.incoming.take().filter(|incoming| incoming.last == last);
        let mut incoming = partial.unwrap_or(IncomingSnapshot { last, text: String::new() });
        let is_next = offset == incoming.text.len();
        if is_next {
            incoming.text.push_str(&text);
        }
        if !(is_next && done) {
            let wanted = incoming.text.len();
            self.incoming = Some(incoming);
            let body = Body::ChunkReceived { last, at: offset, wanted, round };
            return self.send(from, body, out);
        }
        match serde_json::from_str::<Snapshot>(&incoming.text) {
            Ok(snapshot) if snapshot.last == last => {
                self.install_snapshot(&Arc::new(snapshot), out);
                self.send(from, Body::Appended { round, outcome }, out);
            }
            _ => out.note(Note::Nonsense { from, why: "the snapshot that it sent is malformed" }),
        }
    }

    /// Installs `snapshot`, replacing the log up to its last entry, or the whole log if that entry
    /// is not in it (§5.3).
    fn install_snapshot(&mut self, snapshot: &Arc<Snapshot>, out: &mut Effects<Self>) {
        let last = snapshot.last;
        let keep_rest = self.log.term_at(last.index) == Some(last.term);
        let ticket = out.persist(log::write_snapshot(snapshot, keep_rest));
        out.note(Note::SnapshotInstalled { last });
        if !keep_rest {
            // The log is discarded. Disk writes that are still pending may contain its entries, so
            // their completion must not advance the durable index.
            self.durable = 0;
            self.unsynced.clear();
            self.unsynced.push_back(UnsyncedWrite { ticket, last_index: last.index });
        }
        self.log.compact(last);
        self.compact_configurations(last.index, snapshot.members.clone(), keep_rest, out);
        self.commit = last.index;
        self.applied = last.index;
        self.snapshot = Some(snapshot.clone());
        planted!(self.options, SnapshotWithoutState => return);
        self.store = snapshot.state.clone();
    }

    /// Returns the latest snapshot, if any. Its last entry is the base of the log.
    pub fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.snapshot.as_ref()
    }
}
