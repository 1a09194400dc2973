//! Invariant: a Raft node's votes and acknowledged log entries are on disk before it sends the vote
//! or acknowledgement, and survive every crash. Both kinds of message are called *promises* here.
//!
//! Ongaro, *Consensus: Bridging Theory and Practice* (2014), figure 3.1: term, vote and log are
//! "updated on stable storage before responding to RPCs"; §3.8 describes the failures that result
//! otherwise. A vote promises that the node will cast no other vote in that term and will not take
//! part in earlier terms. An acknowledgement promises that the entries stay in the log unless a
//! later leader truncates them. Both are checked against the disk when the message is sent. They
//! are checked again after a restart, to verify that recovery reads the stored state back.

use crate::raft::Raft;
use crate::raft::log::{EntryId, HARD, HardState, Index, Log, Record, SNAPSHOT, Term, entry_slot};
use crate::raft::message::{Body, Message, Outcome};
use crate::replica::NodeId;
use crate::replica::node_collections::NodeMap;
use crate::witness::InvariantViolation;
use crate::witness::promise::Promise;
use crate::witness::promise::Records;

const INVARIANT_NAME: &str = "durable promises";

/// The term, vote and log entry that one node has reported to its peers, and so must not lose.
#[derive(Clone, Copy, Debug, Default)]
struct ReportedState {
    /// The minimum term that the node may have from now on.
    term: Term,
    /// The term and candidate of the node's latest vote.
    vote: Option<(Term, NodeId)>,
    /// The last acknowledged entry that no leader has since truncated.
    last: EntryId,
}

/// For each node, the term, vote and log entry that it has reported to its peers.
#[derive(Clone, Debug, Default)]
pub(super) struct DurablePromises(NodeMap<ReportedState>);

/// Returns `true` if `message` is a vote request, a granted vote or a log acknowledgement. The
/// sender must persist its state before sending these.
#[inline]
pub(super) fn is_promise(message: &Message) -> bool {
    matches!(
        message.body,
        Body::RequestVote { .. }
            | Body::Vote { granted: true }
            | Body::Appended { outcome: Outcome::Match { .. }, .. }
    )
}

impl DurablePromises {
    /// Checks that a sent vote or log acknowledgement is backed by `disk`, the sender's durable
    /// records. Also remembers it, for the check after a restart.
    pub(super) fn check_sent(
        &mut self,
        promise: &Promise<Message>,
        core: &Raft,
        disk: &Records<Raft>,
    ) -> Result<(), InvariantViolation> {
        let Promise { from, to, message } = promise;
        let known = self.0.entry(*from).get_or_insert_default();
        match message.body {
            // A candidate votes for itself.
            Body::RequestVote { .. } => known.check_vote(*from, message.term, *from, disk),
            Body::Vote { .. } => known.check_vote(*from, message.term, *to, disk),
            Body::Appended { outcome: Outcome::Match { index }, .. } => {
                known.check_ack(*from, message.term, index, core, disk)
            }
            _ => Ok(()),
        }
    }

    /// Records that a node truncated its log at index `from` on its leader's instruction.
    pub(super) fn on_log_truncated(&mut self, node: NodeId, from: Index, log: &Log) {
        let known = self.0.entry(node).get_or_insert_default();
        if known.last.index >= from {
            let index = from - 1;
            known.last =
                log.term_at(index).map_or(EntryId::default(), |term| EntryId { index, term });
        }
    }

    /// Records that a node installed its leader's snapshot. If that discarded the node's last
    /// acknowledged entry, the entry is not required after a restart, because the snapshot may not
    /// be durable yet.
    pub(super) fn on_snapshot_installed(&mut self, node: NodeId, log: &Log) {
        let known = self.0.entry(node).get_or_insert_default();
        if !contains_entry(log, known.last) {
            known.last = EntryId::default();
        }
    }

    /// Checks that a restarted node still has the term, vote and entries that it reported to its
    /// peers. Returns two flags: whether there was anything to check, and whether that included a
    /// vote in the node's current term.
    pub(super) fn check_after_restart(
        &self,
        node: NodeId,
        core: &Raft,
    ) -> Result<(bool, bool), InvariantViolation> {
        let Some(known) = self.0.get(node) else { return Ok((false, false)) };
        let HardState { term, vote } = core.hard_state();
        if term < known.term {
            let before = known.term;
            let what = format!("{node} restarts in term {term}, but had reached term {before}");
            return Err(InvariantViolation::new(INVARIANT_NAME, what));
        }
        let voted = known.vote.filter(|(voted, _)| *voted == term);
        if let Some((_, candidate)) = voted.filter(|(_, candidate)| vote != Some(*candidate)) {
            let what = format!("{node} restarts without its vote for {candidate} in term {term}");
            return Err(InvariantViolation::new(INVARIANT_NAME, what));
        }
        if !contains_entry(core.log(), known.last) {
            let EntryId { index, term } = known.last;
            let what = format!(
                "{node} restarts without entry {index} of term {term}, which it had acknowledged"
            );
            return Err(InvariantViolation::new(INVARIANT_NAME, what));
        }
        Ok((true, voted.is_some()))
    }
}

/// Returns `true` if `log` contains the entry `id`, or a snapshot that covers it.
fn contains_entry(log: &Log, id: EntryId) -> bool {
    id.index <= log.base().index || log.term_at(id.index) == Some(id.term)
}

impl ReportedState {
    fn check_vote(
        &mut self,
        node: NodeId,
        term: Term,
        candidate: NodeId,
        disk: &Records<Raft>,
    ) -> Result<(), InvariantViolation> {
        let stored = stored_hard_state(disk);
        if stored.term < term || (stored.term == term && stored.vote != Some(candidate)) {
            let what = format!(
                "{node} sends its vote for {candidate} in term {term} before the vote is durable"
            );
            return Err(InvariantViolation::new(INVARIANT_NAME, what));
        }
        if let Some((_, other)) =
            self.vote.filter(|(voted, other)| (*voted == term) && *other != candidate)
        {
            let what = format!("{node} votes for both {other} and {candidate} in term {term}");
            return Err(InvariantViolation::new(INVARIANT_NAME, what));
        }
        if self.vote.is_none_or(|(voted, _)| voted < term) {
            self.vote = Some((term, candidate));
        }
        self.term = self.term.max(term);
        Ok(())
    }

    fn check_ack(
        &mut self,
        node: NodeId,
        term: Term,
        index: Index,
        core: &Raft,
        disk: &Records<Raft>,
    ) -> Result<(), InvariantViolation> {
        if index == 0 {
            // An acknowledgement of index 0 covers no entries, so there is nothing to check.
            return Ok(());
        }
        // Skip acknowledgements that only repeat earlier ones, which most do. Also skip them if the
        // node has since entered a later term, because a new leader may have overwritten the entry.
        let is_repeated = term <= self.term && index <= self.last.index;
        if is_repeated || core.hard_state().term != term {
            return Ok(());
        }
        let stored = stored_term(index, disk);
        let is_stored = match core.log().term_at(index) {
            Some(expected) => stored == Some(expected) || is_in_stored_snapshot(index, disk),
            // The entry is compacted in memory. The snapshot may not be durable yet, so accept
            // either the entry or the snapshot on disk.
            None => stored.is_some() || is_in_stored_snapshot(index, disk),
        };
        if stored_hard_state(disk).term < term || !is_stored {
            let what =
                format!("{node} acknowledges entry {index} in term {term} before it is durable");
            return Err(InvariantViolation::new(INVARIANT_NAME, what));
        }
        self.term = self.term.max(term);
        if index > self.last.index {
            // If the entry is on disk only as part of a snapshot, its term is unknown. Use 0: the
            // check after a restart ignores the terms of compacted entries.
            self.last = EntryId { index, term: stored.unwrap_or_default() };
        }
        Ok(())
    }
}

fn stored_hard_state(disk: &Records<Raft>) -> HardState {
    match disk.get(&HARD) {
        Some(Record::Hard(hard)) => *hard,
        _ => HardState::default(),
    }
}

/// Returns the term of the stored entry at `index`.
fn stored_term(index: Index, disk: &Records<Raft>) -> Option<Term> {
    match disk.get(&entry_slot(index)) {
        Some(Record::Entry(entry)) => Some(entry.term),
        _ => None,
    }
}

/// Returns `true` if the stored snapshot covers `index`.
fn is_in_stored_snapshot(index: Index, disk: &Records<Raft>) -> bool {
    let snapshot = disk.get(&SNAPSHOT);
    matches!(snapshot, Some(Record::Snapshot(snapshot)) if snapshot.last.index >= index)
}

#[cfg(test)]
mod tests {
    use super::super::test_support::{entry, node};
    use super::*;

    const VOTER: NodeId = NodeId(1);

    fn promise(to: u16, term: Term, body: Body) -> Promise<Message> {
        Promise { from: VOTER, to: NodeId(to), message: Message { term, body } }
    }

    fn vote(to: u16, term: Term) -> Promise<Message> {
        promise(to, term, Body::Vote { granted: true })
    }

    fn ack(term: Term, index: Index) -> Promise<Message> {
        promise(2, term, Body::Appended { round: 1, outcome: Outcome::Match { index } })
    }

    fn disk_with(term: Term, vote: Option<u16>, terms: &[Term]) -> Records<Raft> {
        let hard = Record::Hard(HardState { term, vote: vote.map(NodeId) });
        let entries = (1..).zip(terms);
        let entries = entries.map(|(at, term)| (entry_slot(at), Record::Entry(entry(at, *term))));
        [(HARD, hard)].into_iter().chain(entries).collect()
    }

    #[test]
    fn vote_must_be_durable_when_sent_and_unique_per_term() {
        let core = node(&[]);
        let mut promises = DurablePromises::default();
        let early = promises.check_sent(&vote(2, 3), &core, &disk_with(2, None, &[]));
        assert!(early.is_err(), "the vote is not on disk yet");
        assert_eq!(promises.check_sent(&vote(2, 3), &core, &disk_with(3, Some(2), &[])), Ok(()));
        assert_eq!(
            promises.check_sent(&vote(2, 3), &core, &disk_with(4, None, &[])),
            Ok(()),
            "a delayed duplicate of the vote is allowed"
        );
        assert!(
            promises.check_sent(&vote(3, 3), &core, &disk_with(3, Some(3), &[])).is_err(),
            "a second vote in the same term is a violation"
        );
        assert_eq!(
            promises.check_sent(&vote(3, 4), &core, &disk_with(4, Some(3), &[])),
            Ok(()),
            "a different vote in a later term is allowed"
        );
    }

    #[test]
    fn acknowledged_entries_must_be_durable_unless_truncated() {
        let mut promises = DurablePromises::default();
        let core = node(&[1, 1, 2]);
        assert!(promises.check_sent(&ack(2, 3), &core, &disk_with(2, None, &[1, 1])).is_err());
        assert!(promises.check_sent(&ack(2, 3), &core, &disk_with(2, None, &[1, 1, 1])).is_err());
        assert_eq!(promises.check_sent(&ack(2, 3), &core, &disk_with(2, None, &[1, 1, 2])), Ok(()));
        assert_eq!(promises.check_after_restart(VOTER, &core), Ok((true, false)));
        assert!(
            promises.check_after_restart(VOTER, &node(&[1, 1])).is_err(),
            "the restarted node has lost its term and entry 3"
        );
        assert!(
            promises.check_after_restart(VOTER, &node(&[1, 2, 3])).is_err(),
            "entry 3 has changed"
        );
        promises.on_log_truncated(VOTER, 3, node(&[1, 1]).log());
        assert_eq!(promises.check_after_restart(VOTER, &node(&[1, 1, 3])), Ok((true, false)));
    }

    #[test]
    fn installed_snapshot_need_not_be_durable_until_acknowledged() {
        let mut promises = DurablePromises::default();
        let acknowledged =
            promises.check_sent(&ack(1, 3), &node(&[1, 1, 1]), &disk_with(1, None, &[1, 1, 1]));
        assert_eq!(acknowledged, Ok(()));
        promises.on_snapshot_installed(VOTER, node(&[1, 1, 1, 2]).log());
        assert!(
            promises.check_after_restart(VOTER, &node(&[1, 1])).is_err(),
            "the snapshot kept the acknowledged entry, so it must survive"
        );
        promises.on_snapshot_installed(VOTER, node(&[2, 2]).log());
        assert_eq!(
            promises.check_after_restart(VOTER, &node(&[1, 1])),
            Ok((true, false)),
            "the snapshot discarded the acknowledged entry, so it need not survive"
        );
    }

    #[test]
    fn term_and_vote_must_survive_recovery() {
        let mut promises = DurablePromises::default();
        assert_eq!(
            promises.check_after_restart(VOTER, &node(&[])),
            Ok((false, false)),
            "the node has not voted yet"
        );
        promises
            .check_sent(&vote(2, 3), &node(&[]), &disk_with(3, Some(2), &[]))
            .expect("the vote is stored");
        assert!(
            promises.check_after_restart(VOTER, &node(&[2])).is_err(),
            "the node restarts in an earlier term"
        );
        assert!(
            promises.check_after_restart(VOTER, &node(&[3])).is_err(),
            "the node has lost its vote"
        );
        assert_eq!(
            promises.check_after_restart(VOTER, &node(&[4])),
            Ok((true, false)),
            "the vote is obsolete in a later term"
        );
    }
}
