//! Appending, matching, committing and applying (§3.5, §3.6.2), with entries on their way to
//! followers before earlier ones are acknowledged, and in parallel with the leader's own disk
//! (§10.2).

use super::contact::Contact;
use super::log::{Entry, Index, Payload, Term};
use super::message::{Body, Outcome};
use super::mutants::Bug;
use super::read::Reads;
use super::snapshot::Transfer;
use super::{Leader, Note, Raft, State, Timer, log, mutants};
use crate::kv;
use crate::replica::{Effects, NodeId, Refusal, RequestId, Time};

/// A leader's view of a follower's log.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// The follower has the leader's log up to here, on its disk.
    pub(super) matched: Index,
    /// The next entry to send.
    next: Index,
    /// How many entries may be under way, within the limit of the options. After a gap the leader
    /// goes back and begins with one entry, and doubles the number with every success. Most gaps
    /// are only reordered messages: if the leader repeated a full window for each, the repetitions
    /// would be reordered in turn, and cause more and more of them.
    window: u64,
    /// Whether `next` is a guess, known to match, or compacted at the leader.
    pub(super) mode: Mode,
    /// The latest round that the follower has answered.
    pub(super) round: u64,
}

/// How a leader sends its log to a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// Looks for the place where the logs diverge: one append at a time.
    Probe {
        /// One is on its way; the next waits for the answer, or for the next heartbeat.
        sent: bool,
    },
    /// The logs match up to `next`: entries are sent without waiting for answers.
    Stream,
    /// The follower needs entries that are compacted, and gets a snapshot.
    Snapshot(Transfer),
}

impl Progress {
    /// The progress of an unknown follower, whose log is guessed to end at an index.
    pub(super) fn new(last_index: Index) -> Self {
        let mode = Mode::Probe { sent: false };
        Progress { matched: 0, next: last_index + 1, window: u64::MAX, mode, round: 0 }
    }
}

impl Leader {
    /// At the beginning of a term the leader guesses that all logs are like its own (§3.5).
    pub(super) fn new(others: &[NodeId], last_index: Index, now: Time) -> Self {
        Leader {
            followers: others.iter().map(|id| (*id, Progress::new(last_index))).collect(),
            writes: [].into(),
            reads: Reads::default(),
            contact: Contact::new(now),
            snapshot_text: None,
            handover: None,
            change: None,
        }
    }
}

impl Raft {
    /// Accepts a client's command or transaction, if this node leads.
    pub(super) fn propose(&mut self, id: RequestId, payload: Payload, out: &mut Effects<Self>) {
        let State::Leader(leader) = &self.state else {
            return out.reply_at_once(id, Err(Refusal::NotLeader { leader: self.leader }));
        };
        // During a leadership transfer the log must not grow: the next leader needs all of it.
        if leader.writes.len() >= self.options.requests_max || leader.handover.is_some() {
            if self.bug(Bug::BusyButLogged) {
                self.append_own(payload, out);
                self.send_entries(out);
            }
            return out.reply_at_once(id, Err(Refusal::Busy));
        }
        let payload = match self.options.bug {
            Some(Bug::CasAtLeader) => match self.decided_early(payload) {
                Ok(payload) => payload,
                Err(output) => return out.reply_at_once(id, Ok(output)),
            },
            _ => payload,
        };
        let (payload, rest) = self.split(payload);
        let index = self.append_own(payload.clone(), out);
        if let Some(rest) = rest {
            self.append_own(rest, out);
        }
        if self.bug(Bug::ProposedTwice) && mutants::has_session(&payload) {
            self.append_own(payload, out);
        }
        self.counters.writes_proposed += 1;
        if self.bug(Bug::AckBeforeCommit) {
            out.reply(id, Ok(kv::Output::Done));
            return self.send_entries(out);
        }
        if let State::Leader(leader) = &mut self.state {
            leader.writes.insert(index, id);
        }
        self.send_entries(out);
    }

    /// Adds an entry of the current term to this leader's log.
    pub(super) fn append_own(&mut self, payload: Payload, out: &mut Effects<Self>) -> Index {
        let index = self.log.last_index() + 1;
        let entry = Entry { index, term: self.hard.term, payload };
        let ticket = out.persist(vec![log::write_entry(&entry)]);
        self.unsynced.push_back((ticket, index));
        self.push(entry, out);
        index
    }

    /// Adds an entry to the log; a configuration is in force from now on.
    fn push(&mut self, entry: Entry, out: &mut Effects<Self>) {
        let (index, payload) = (entry.index, entry.payload.clone());
        self.log.push(entry);
        self.adopt(index, &payload, out);
    }

    /// Sends a heartbeat to every follower, with the entries that it has not acknowledged.
    pub(super) fn heartbeat(&mut self, now: Time, out: &mut Effects<Self>) {
        if let State::Leader(leader) = &mut self.state {
            leader.contact.begin_round(now);
            // A leader that is a majority alone has contact to it, however late this is.
            self.renew_contact();
        }
        if self.step_down_if_alone(now, out) {
            return;
        }
        let often = match self.options.bug {
            Some(Bug::SlowHeartbeats) => self.options.election_min * 4 / 5,
            _ => self.options.heartbeat,
        };
        if matches!(self.state, State::Leader(_)) {
            out.set_timer(Timer::Heartbeat, now + often);
            self.hand_over(out);
            self.catch_up(out);
            self.broadcast(out);
        }
    }

    /// Sends an append to every follower, with entries if there are any to send.
    pub(super) fn broadcast(&mut self, out: &mut Effects<Self>) {
        for position in 0..self.others.len() {
            self.send_append(self.others[position], out);
        }
    }

    /// Sends new entries to every follower that can take them now.
    pub(super) fn send_entries(&mut self, out: &mut Effects<Self>) {
        for position in 0..self.others.len() {
            self.send_entries_to(self.others[position], out);
        }
    }

    fn send_entries_to(&mut self, to: NodeId, out: &mut Effects<Self>) {
        let last_index = self.log.last_index();
        let most = self.options.append_window;
        while let State::Leader(leader) = &self.state
            && let Some(progress) = leader.followers.get(to)
            && progress.next <= last_index
            && match &progress.mode {
                Mode::Probe { sent } => !sent,
                Mode::Stream => progress.next <= progress.matched + most.min(progress.window),
                Mode::Snapshot(transfer) => !transfer.sent,
            }
        {
            self.send_append(to, out);
        }
    }

    fn send_append(&mut self, to: NodeId, out: &mut Effects<Self>) {
        let (one, waits) = (self.bug(Bug::OneByOne), self.bug(Bug::LeaderWaitsForDisk));
        let State::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.followers.get_mut(to) else { return };
        let prev_index = progress.next - 1;
        let lacks_last = prev_index + 1 == self.log.base().index;
        let withheld = lacks_last && self.options.bug == Some(Bug::SnapshotWithheld);
        if matches!(progress.mode, Mode::Snapshot(_))
            || prev_index < self.log.base().index && !withheld
        {
            return self.send_chunk(to, out);
        }
        // A probe looks for the place where the logs diverge; no other message is under way then.
        let count_max = match &mut progress.mode {
            Mode::Probe { sent } => {
                *sent = true;
                if self.options.bare_probes { 0 } else { self.options.append_window }
            }
            Mode::Stream | Mode::Snapshot(_) => {
                let window = self.options.append_window.min(progress.window);
                (progress.matched + window).saturating_sub(prev_index)
            }
        };
        let bytes_max = if one { 0 } else { self.options.append_bytes_max };
        let entries = self.log.batch_from(progress.next, count_max, bytes_max);
        if progress.mode == Mode::Stream {
            progress.next += entries.len() as Index;
        }
        let body = Body::Append {
            prev_index,
            prev_term: self.log.term_at(prev_index).unwrap_or_default(),
            entries,
            commit: self.commit,
            round: leader.contact.round,
        };
        if waits {
            return self.send(to, body, out);
        }
        // An append promises nothing about the leader's own disk; see the top of `raft`.
        self.send_at_once(to, body, out);
    }

    /// Takes the leader's entries, if the log matches before the first of them (§3.5).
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
            // Entries that the snapshot covers are committed, so the leader has the same.
            let covered = entries.len().min((base.index - prev_index) as usize);
            entries.drain(..covered);
            (prev_index, prev_term) = (base.index, base.term);
        }
        let term = self.log.term_at(prev_index);
        let unchecked = self.bug(Bug::PrevTermUnchecked) && term.is_some();
        if term != Some(prev_term) && !unchecked {
            // §3.5 at its end: say where the run of entries of the conflicting term begins, so
            // that the leader skips a term and not an entry per round trip.
            if self.bug(Bug::SlowBackup) {
                return Outcome::Conflict { prev_index, term: None, index: prev_index };
            }
            let index = match term {
                Some(term) => self.log.first_of_term(term),
                None => self.log.last_index() + 1,
            };
            return Outcome::Conflict { prev_index, term, index };
        }
        let last_sent = prev_index + entries.len() as Index;
        self.store_entries(prev_index, entries, out);
        // Not simply the leader's commit: what follows the entries sent may contradict its log.
        let known = if self.bug(Bug::CommitBeyondSent) { commit } else { commit.min(last_sent) };
        if self.bug(Bug::CommitGoesBack) {
            self.commit = self.commit.min(known.max(base.index));
        }
        self.commit_up_to(known, out);
        let own_length = self.bug(Bug::OwnLengthMatched);
        Outcome::Match { index: if own_length { self.log.last_index() } else { last_sent } }
    }

    /// Stores new entries. An entry that contradicts the leader's is removed with all after it.
    /// Entries that match are kept, also those after the entries sent, because the message may be
    /// an old one.
    fn store_entries(&mut self, after: Index, entries: Vec<Entry>, out: &mut Effects<Self>) {
        let mut writes = Vec::new();
        if self.bug(Bug::TruncateAlways) && self.log.last_index() > after {
            writes.push(log::write_truncation(after + 1));
            self.truncate(after + 1, out);
        }
        for entry in entries {
            match self.log.term_at(entry.index) {
                Some(term) if term == entry.term || self.bug(Bug::ConflictKept) => continue,
                Some(_) if self.bug(Bug::LastEntryKept) && entry.index == self.log.last_index() => {
                    continue;
                }
                Some(_) => {
                    let (from, to) = (entry.index, self.log.last_index());
                    out.note(Note::Truncated { from, to });
                    writes.push(log::write_truncation(from));
                    self.truncate(from, out);
                }
                None => {}
            }
            writes.push(log::write_entry(&entry));
            self.push(entry, out);
        }
        if !writes.is_empty() {
            let ticket = out.persist(writes);
            self.unsynced.push_back((ticket, self.log.last_index()));
        }
    }

    /// Forgets removed entries in the record of batches that are being written.
    fn truncate(&mut self, from: Index, out: &mut Effects<Self>) {
        self.log.truncate(from);
        self.abandon(from, out);
        self.durable = self.durable.min(from - 1);
        for (_, index) in &mut self.unsynced {
            *index = (*index).min(from - 1);
        }
    }

    pub(super) fn on_appended(
        &mut self,
        from: NodeId,
        round: u64,
        outcome: Outcome,
        out: &mut Effects<Self>,
    ) {
        let (optimistic, any_round) = (self.bug(Bug::OptimisticMatch), self.bug(Bug::OldRoundRead));
        let State::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.followers.get_mut(from) else { return };
        progress.round = progress.round.max(if any_round { leader.contact.round } else { round });
        match outcome {
            Outcome::Match { index } => {
                let index = if optimistic { progress.next - 1 } else { index };
                if index > progress.matched {
                    progress.window = progress.window.saturating_mul(2);
                }
                progress.matched = progress.matched.max(index);
                progress.next = progress.next.max(progress.matched + 1);
                // An answer to what was sent before does not end a snapshot's transfer.
                if !matches!(&progress.mode, Mode::Snapshot(transfer) if !transfer.ends_at(index)) {
                    progress.mode = Mode::Stream;
                }
                self.advance_commit(out);
            }
            Outcome::Conflict { prev_index, term, index } => {
                // Answers arrive late and twice: only what the follower is not known to have can
                // be missing, and only the probe under way can fail.
                let stale = match progress.mode {
                    Mode::Probe { .. } => prev_index != progress.next - 1,
                    Mode::Stream => false,
                    Mode::Snapshot(_) => true,
                };
                if !stale && prev_index > progress.matched {
                    let own = term.and_then(|term| self.log.last_of_term(term));
                    let hint = match progress.mode {
                        // Something of the stream is missing: it begins again where logs met.
                        Mode::Stream => progress.matched + 1,
                        _ => own.map_or(index, |last| last + 1),
                    };
                    progress.next = hint.min(prev_index).max(progress.matched + 1);
                    progress.mode = Mode::Probe { sent: false };
                    progress.window = 1;
                }
            }
        }
        self.send_entries_to(from, out);
        self.renew_contact();
        self.serve_reads(out);
        self.hand_over(out);
        self.catch_up(out);
    }

    /// Commits what a majority has on its disks, if it is of the current term: entries of earlier
    /// terms are committed by the ones that follow them, never by counting (§3.6.2).
    pub(super) fn advance_commit(&mut self, out: &mut Effects<Self>) {
        let State::Leader(leader) = &self.state else { return };
        let own = match self.options.bug {
            Some(Bug::LeaderCountsUnsynced) => self.log.last_index(),
            _ => self.durable,
        };
        // Only what is new matters, unless members change: then the majority may be another one.
        let is_stable = leader.change.is_none() && self.members().is_voter(self.id);
        let least = if is_stable { self.commit + 1 } else { 0 };
        let Some(index) = self.reached(least, own, |progress| progress.matched) else { return };
        let own_term = self.log.term_at(index) == Some(self.hard.term);
        if own_term || self.bug(Bug::OldTermCommitted) {
            self.commit_up_to(index, out);
            self.ask_quorum(out);
            self.conclude_change(out);
        }
    }

    /// Applies what is committed, in order, and answers the clients that wait for it.
    fn commit_up_to(&mut self, index: Index, out: &mut Effects<Self>) {
        self.commit = self.commit.max(index);
        while self.applied < self.commit
            && let Some(entry) = self.log.get(self.applied + 1)
        {
            self.applied = entry.index;
            let payload = self.applied(entry);
            let sessions =
                self.bug(Bug::NewestSessionDropped).then(|| self.store.sessions().clone());
            let Some(output) = payload.execute(&mut self.store) else { continue };
            if let Some(before) = sessions {
                self.store.drop_new_session(before);
            }
            if self.bug(Bug::SessionlessTwice) && !mutants::has_session(&payload) {
                payload.execute(&mut self.store);
            }
            if self.bug(Bug::ConflictWritten) {
                mutants::write_anyway(&payload, &output, &mut self.store);
            }
            if let State::Leader(leader) = &mut self.state
                && let Some(id) = leader.writes.remove(&self.applied)
            {
                // A majority has it on its disks, so the reply waits for no write.
                out.reply_at_once(id, Ok(output));
            } else if self.bug(Bug::AnsweredByIndex) {
                self.answer_by_index(self.applied, &output, out);
            }
        }
    }
}
