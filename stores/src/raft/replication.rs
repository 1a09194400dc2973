//! Log replication, commitment and applying entries (§3.5, §3.6.2). The leader pipelines entries to
//! followers and writes to its own disk in parallel (§10.2).
//!
//! The node never blocks on the disk. Writes that accumulate during one fsync become durable
//! together in the next (group commit).

use super::events::Note;
use super::log::{self, Entry, Index, Payload, Term};
use super::message::{Body, Outcome};
use super::mutants::Bug;
use super::quorum_contact::QuorumContact;
use super::read::PendingReads;
use super::snapshot::SnapshotTransfer;
use super::{Leader, Raft, RoleState, Timer, UnsyncedWrite};
use crate::kv;
use crate::replica::effects::Effects;
use crate::replica::{NodeId, Refusal, RequestId, Time};

/// A leader's view of a follower's log.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// Highest index known to be durable and matching on the follower (the paper's `matchIndex`).
    pub(super) matched: Index,
    /// Index of the next entry to send (the paper's `nextIndex`).
    next: Index,
    /// Maximum number of entries in flight, further capped by `Options::append_window`. A rejection
    /// resets it to 1, and every acknowledgement of new entries doubles it. Most rejections come
    /// from reordered messages; resending a full window for each would cause more reordering and an
    /// escalating number of retransmissions.
    window: u64,
    /// Whether the leader is probing, streaming entries or sending a snapshot.
    pub(super) mode: ReplicationMode,
    /// Latest heartbeat round that the follower has acknowledged.
    pub(super) round: u64,
}

/// The leader's replication mode for one follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ReplicationMode {
    /// Searching for the point where the logs diverge, one request at a time.
    Probe {
        /// Whether a probing AppendEntries request is in flight. The next one is sent after the
        /// response, or with the next heartbeat.
        sent: bool,
    },
    /// The logs are known to match, so entries are pipelined without waiting for responses.
    Stream,
    /// The follower needs compacted entries and is receiving a snapshot.
    Snapshot(SnapshotTransfer),
}

impl Progress {
    /// Creates the progress for a new follower, assuming that its log ends at `last_index`.
    pub(super) fn new(last_index: Index) -> Self {
        let mode = ReplicationMode::Probe { sent: false };
        Progress { matched: 0, next: last_index + 1, window: u64::MAX, mode, round: 0 }
    }

    /// Returns `true` if flow control allows another request with entries.
    fn can_send(&self, window_max: u64) -> bool {
        match &self.mode {
            ReplicationMode::Probe { sent } => !sent,
            ReplicationMode::Stream => self.next <= self.matched + window_max.min(self.window),
            ReplicationMode::Snapshot(transfer) => !transfer.sent,
        }
    }

    /// Records that the follower's log matches the leader's up to `index`.
    fn record_match(&mut self, index: Index) {
        if index > self.matched {
            self.window = self.window.saturating_mul(2);
        }
        self.matched = self.matched.max(index);
        self.next = self.next.max(self.matched + 1);
        // Switch to pipelining, unless a snapshot transfer is still needed: a delayed
        // response to an earlier request must not abort it.
        if !matches!(
            &self.mode,
            ReplicationMode::Snapshot(transfer) if !transfer.is_obsolete_at(index)
        ) {
            self.mode = ReplicationMode::Stream;
        }
    }

    /// Records that the follower lacks the entry at `prev_index`, and probes again from about `hint`.
    fn record_conflict(&mut self, prev_index: Index, hint: Index) {
        // Responses may be delayed or duplicated. Ignore a rejection at or below the match
        // index, or one that does not belong to the current probe.
        let stale = match self.mode {
            ReplicationMode::Probe { .. } => prev_index != self.next - 1,
            ReplicationMode::Stream => false,
            ReplicationMode::Snapshot(_) => true,
        };
        if !stale && prev_index > self.matched {
            let hint = match self.mode {
                // A pipelined request was lost or reordered: resume after the match index.
                ReplicationMode::Stream => self.matched + 1,
                _ => hint,
            };
            self.next = hint.min(prev_index).max(self.matched + 1);
            self.mode = ReplicationMode::Probe { sent: false };
            self.window = 1;
        }
    }
}

impl Leader {
    /// Creates the state of a new leader, which initially assumes that all logs match its own
    /// (§3.5).
    pub(super) fn new(others: &[NodeId], last_index: Index, now: Time) -> Self {
        Leader {
            followers: others.iter().map(|id| (*id, Progress::new(last_index))).collect(),
            writes: [].into(),
            reads: PendingReads::default(),
            contact: QuorumContact::new(now),
            snapshot_text: None,
            handover: None,
            change: None,
        }
    }
}

impl Raft {
    /// Appends and replicates a client's command or transaction. Rejects it if this node is not the
    /// leader or is busy.
    pub(super) fn propose(&mut self, id: RequestId, payload: Payload, out: &mut Effects<Self>) {
        let RoleState::Leader(leader) = &self.state else {
            return out.reply_at_once(id, Err(Refusal::NotLeader { leader: self.leader }));
        };
        // During a leadership transfer the log must not grow, because the target has to catch up
        // completely.
        if leader.writes.len() >= self.options.requests_max || leader.handover.is_some() {
            planted!(self.options, BusyButLogged => {
                self.append_as_leader(payload, out);
                self.send_entries(out);
            });
            return out.reply_at_once(id, Err(Refusal::Busy));
        }
        planted!(self.options, CasRefusedEarly => if let Some(output) = self.refuse_cas_early(&payload) {
            return out.reply_at_once(id, Ok(output));
        });
        planted!(self.options, CasAtLeader => let payload = match self.evaluate_cas_early(payload) {
            Ok(write) => write,
            Err(output) => return out.reply_at_once(id, Ok(output)),
        });
        planted!(self.options, SplitTransaction => let payload = self.withhold_last_write(payload));
        let index = self.append_as_leader(payload, out);
        planted!(self.options, SplitTransaction => self.append_withheld_write(out));
        planted!(self.options, ProposedTwice => self.append_again(index, out));
        self.counters.writes_proposed += 1;
        planted!(self.options, AckBeforeCommit => {
            out.reply(id, Ok(kv::Output::Done));
            return self.send_entries(out);
        });
        if let RoleState::Leader(leader) = &mut self.state {
            leader.writes.insert(index, id);
        }
        self.send_entries(out);
    }

    /// Appends and persists an entry of the current term on the leader. Returns its index.
    pub(super) fn append_as_leader(&mut self, payload: Payload, out: &mut Effects<Self>) -> Index {
        let index = self.log.last_index() + 1;
        let entry = Entry { index, term: self.hard.term, payload };
        let ticket = out.persist(vec![log::write_entry(&entry)]);
        self.unsynced.push_back(UnsyncedWrite { ticket, last_index: index });
        self.append_in_memory(entry, out);
        index
    }

    /// Appends an entry to the in-memory log. A configuration entry takes effect immediately.
    fn append_in_memory(&mut self, entry: Entry, out: &mut Effects<Self>) {
        let index = entry.index;
        let payload = entry.payload.clone();
        self.log.push(entry);
        self.adopt_configuration(index, &payload, out);
    }

    /// Sends a heartbeat to every follower, with the entries that it has not acknowledged.
    pub(super) fn send_heartbeats(&mut self, now: Time, out: &mut Effects<Self>) {
        if let RoleState::Leader(leader) = &mut self.state {
            leader.contact.begin_heartbeat_round(now);
            // A leader that is the only voter is always in contact with a majority, however late
            // the timer fires.
            self.update_quorum_contact();
        }
        if self.step_down_if_quorum_lost(now, out) {
            return;
        }
        let interval = self.options.heartbeat;
        planted!(self.options, SlowHeartbeats => let interval = self.options.election_min * 4 / 5);
        if matches!(self.state, RoleState::Leader(_)) {
            out.set_timer(Timer::Heartbeat, now + interval);
            self.advance_transfer(out);
            self.advance_learner_catch_up(out);
            self.broadcast_append_entries(out);
        }
    }

    /// Sends an AppendEntries request to every follower, including any entries that are due.
    pub(super) fn broadcast_append_entries(&mut self, out: &mut Effects<Self>) {
        for position in 0..self.others.len() {
            self.send_append(self.others[position], out);
        }
    }

    /// Sends new entries to every follower that is below its limit of unacknowledged entries.
    pub(super) fn send_entries(&mut self, out: &mut Effects<Self>) {
        for position in 0..self.others.len() {
            self.send_entries_to(self.others[position], out);
        }
    }

    fn send_entries_to(&mut self, to: NodeId, out: &mut Effects<Self>) {
        let last_index = self.log.last_index();
        let window_max = self.options.append_window;
        while let RoleState::Leader(leader) = &self.state
            && let Some(progress) = leader.followers.get(to)
            && progress.next <= last_index
            && progress.can_send(window_max)
        {
            self.send_append(to, out);
        }
    }

    fn send_append(&mut self, to: NodeId, out: &mut Effects<Self>) {
        let RoleState::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.followers.get_mut(to) else { return };
        let prev_index = progress.next - 1;
        let is_compacted = prev_index < self.log.base().index;
        planted!(self.options, SnapshotWithheld
            => let is_compacted = prev_index + 1 < self.log.base().index);
        if is_compacted || matches!(progress.mode, ReplicationMode::Snapshot(_)) {
            return self.send_snapshot_chunk(to, out);
        }
        // While probing, every request starts at the same index, so the follower's flow-control
        // window does not apply.
        let count_max = match &mut progress.mode {
            ReplicationMode::Probe { sent } => {
                *sent = true;
                if self.options.bare_probes { 0 } else { self.options.append_window }
            }
            ReplicationMode::Stream | ReplicationMode::Snapshot(_) => {
                let window = self.options.append_window.min(progress.window);
                (progress.matched + window).saturating_sub(prev_index)
            }
        };
        let bytes_max = self.options.append_bytes_max;
        planted!(self.options, OneByOne => let bytes_max = 0);
        let entries = self.log.batch_from(progress.next, count_max, bytes_max);
        if progress.mode == ReplicationMode::Stream {
            progress.next += entries.len() as Index;
        }
        let body = Body::Append {
            prev_index,
            prev_term: self.log.term_at(prev_index).unwrap_or_default(),
            entries,
            commit: self.commit,
            round: leader.contact.round,
        };
        planted!(self.options, LeaderWaitsForDisk => return self.send(to, body, out));
        // Send without waiting for the leader's own fsync. This is safe because the leader counts
        // itself towards a commit only once its copy is durable.
        self.send_at_once(to, body, out);
    }

    /// Runs the AppendEntries consistency check and, if it passes, stores the leader's entries
    /// (§3.5).
    pub(super) fn append_from_leader(
        &mut self,
        mut prev_index: Index,
        mut prev_term: Term,
        mut entries: Vec<Entry>,
        commit: Index,
        out: &mut Effects<Self>,
    ) -> Outcome {
        let base = self.log.base();
        if prev_index < base.index {
            // Compacted entries are committed, so they match the leader's and can be skipped.
            let covered = entries.len().min((base.index - prev_index) as usize);
            entries.drain(..covered);
            (prev_index, prev_term) = (base.index, base.term);
        }
        let term = self.log.term_at(prev_index);
        planted!(self.options, PrevTermUnchecked => let prev_term = term.unwrap_or(prev_term));
        if term != Some(prev_term) {
            planted!(self.options, SlowBackup
                => return Outcome::Conflict { prev_index, term: None, index: prev_index });
            // Report the first index of the conflicting term, so that the leader skips a whole term
            // per round trip instead of one entry (end of §3.5).
            let index = match term {
                Some(term) => self.log.first_of_term(term),
                None => self.log.last_index() + 1,
            };
            return Outcome::Conflict { prev_index, term, index };
        }
        let last_sent = prev_index + entries.len() as Index;
        self.store_entries(prev_index, entries, out);
        // Cap the commit index at the last entry sent: later local entries may conflict with the
        // leader's log.
        let safe_commit = commit.min(last_sent);
        planted!(self.options, CommitBeyondSent => let safe_commit = commit);
        planted!(self.options, CommitGoesBack
            => self.commit = self.commit.min(safe_commit.max(base.index)));
        self.commit_up_to(safe_commit, out);
        planted!(self.options, OwnLengthMatched => let last_sent = self.log.last_index());
        Outcome::Match { index: last_sent }
    }

    /// Stores new entries, truncating the log at the first conflict. Matching entries are kept,
    /// including any after the last entry sent, because the request may be a delayed one.
    fn store_entries(&mut self, after: Index, entries: Vec<Entry>, out: &mut Effects<Self>) {
        let mut writes = Vec::new();
        planted!(self.options, TruncateAlways if self.log.last_index() > after => {
            writes.push(log::write_truncation(after + 1));
            self.truncate_log(after + 1, out);
        });
        for entry in entries {
            match self.log.term_at(entry.index) {
                Some(term) if term == entry.term => continue,
                Some(_) => {
                    let from = entry.index;
                    let to = self.log.last_index();
                    planted!(self.options, ConflictKept => continue);
                    planted!(self.options, LastEntryKept if from == to => continue);
                    out.note(Note::Truncated { from, to });
                    writes.push(log::write_truncation(from));
                    self.truncate_log(from, out);
                }
                None => {}
            }
            writes.push(log::write_entry(&entry));
            self.append_in_memory(entry, out);
        }
        if !writes.is_empty() {
            let ticket = out.persist(writes);
            self.unsynced.push_back(UnsyncedWrite { ticket, last_index: self.log.last_index() });
        }
    }

    /// Truncates the log at `from`, and rolls back the configuration and the durable index to
    /// match.
    fn truncate_log(&mut self, from: Index, out: &mut Effects<Self>) {
        self.log.truncate(from);
        self.revert_configuration(from, out);
        self.durable = self.durable.min(from - 1);
        for write in &mut self.unsynced {
            write.last_index = write.last_index.min(from - 1);
        }
    }

    pub(super) fn on_append_response(
        &mut self,
        from: NodeId,
        round: u64,
        outcome: Outcome,
        out: &mut Effects<Self>,
    ) {
        let RoleState::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.followers.get_mut(from) else { return };
        planted!(self.options, OldRoundRead => let round = leader.contact.round);
        progress.round = progress.round.max(round);
        match outcome {
            Outcome::Match { index } => {
                planted!(self.options, OptimisticMatch => let index = progress.next - 1);
                progress.record_match(index);
                self.advance_commit(out);
            }
            Outcome::Conflict { prev_index, term, index } => {
                let last_in_term = term.and_then(|term| self.log.last_of_term(term));
                progress.record_conflict(prev_index, last_in_term.map_or(index, |last| last + 1));
            }
        }
        self.send_entries_to(from, out);
        self.update_quorum_contact();
        self.serve_reads(out);
        self.advance_transfer(out);
        self.advance_learner_catch_up(out);
    }

    /// Commits the highest entry that is durable on a majority, if it is from the current term.
    /// Entries from earlier terms are committed only indirectly, never by counting replicas
    /// (§3.6.2).
    pub(super) fn advance_commit(&mut self, out: &mut Effects<Self>) {
        let RoleState::Leader(leader) = &self.state else { return };
        let own = self.durable;
        planted!(self.options, LeaderCountsUnsynced => let own = self.log.last_index());
        // The index stored on a majority normally matters only if it is above the commit index.
        // During a membership change the voters may differ, so compute that index even if it is not
        // higher.
        let is_stable = leader.change.is_none() && self.members().is_voter(self.id);
        let minimum = if is_stable { self.commit + 1 } else { 0 };
        let Some(index) = self.majority_value(minimum, own, |progress| progress.matched) else {
            return;
        };
        let own_term = self.log.term_at(index) == Some(self.hard.term);
        planted!(self.options, OldTermCommitted => let own_term = true);
        if own_term {
            self.commit_up_to(index, out);
            self.start_read_round(out);
            self.finish_membership_change(out);
        }
    }

    /// Advances the commit index to `index`, applies the newly committed entries in order, and
    /// replies to the waiting clients.
    fn commit_up_to(&mut self, index: Index, out: &mut Effects<Self>) {
        self.commit = self.commit.max(index);
        while self.applied < self.commit
            && let Some(entry) = self.log.get(self.applied + 1)
        {
            self.applied = entry.index;
            planted!(self.options, _ => {
                self.apply_with_bug(out);
                continue
            });
            if let Some(output) = entry.payload.execute(&mut self.store) {
                self.reply_to_writer(output, out);
            }
        }
    }

    /// Sends the `output` of the entry that was just applied to its client, if one waits here.
    pub(super) fn reply_to_writer(&mut self, output: kv::Output, out: &mut Effects<Self>) {
        if let RoleState::Leader(leader) = &mut self.state
            && let Some(id) = leader.writes.remove(&self.applied)
        {
            // The entry is durable on a majority, so the reply does not wait for the disk.
            out.reply_at_once(id, Ok(output));
        }
    }
}
