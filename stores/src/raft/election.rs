//! Leader election: time-outs, votes, and the beginning of a term (§3.4).
//!
//! Before a node stands for election it asks for pre-votes (§9.6). So a node that returns from a
//! partition, or that was removed from the cluster, does not increase the other nodes' terms.

use rand::RngExt;

use super::log::{HardState, Index, Payload, Term};
use super::message::Body;
use super::mutants::Bug;
use super::{Candidate, Leader, Note, Raft, State, Timer, log};
use crate::replica::{Effects, NodeId, Time};

impl Raft {
    /// Sets the election timer to a random time from the configured range. Two nodes rarely draw
    /// the same time, which makes split votes rare (§3.4).
    pub(super) fn reset_election_timer(&mut self, now: Time, out: &mut Effects<Self>) {
        let wait = self.rng.random_range(self.options.election_min..=self.options.election_max);
        out.set_timer(Timer::Election, now + wait);
    }

    /// Whether this node got a leader's message within the least election time-out. If so, it
    /// ignores candidates, so that a node which returns from a partition does not depose a working
    /// leader (§4.2.3). Leases depend on this, too (§6.4.1), so it holds also when the term has
    /// changed since. For a leader itself it is true as long as the leader checks its majority.
    pub(super) fn hears_a_leader(&self, now: Time) -> bool {
        if self.bug(Bug::Disruptable) || self.bug(Bug::LeaseUnprotected) {
            return false;
        }
        match self.state {
            State::Leader(_) => self.options.check_quorum,
            _ => self.heard.is_some_and(|at| now.saturating_sub(at) < self.options.election_min),
        }
    }

    pub(super) fn on_election_timer(&mut self, now: Time, out: &mut Effects<Self>) {
        match self.state {
            State::Leader(_) => {}
            // It may become a voter yet.
            _ if !self.may_stand() => self.reset_election_timer(now, out),
            _ if self.options.pre_vote => self.start_pre_election(now, out),
            _ => self.start_election(now, false, out),
        }
    }

    pub(super) fn on_heartbeat_timer(&mut self, now: Time, out: &mut Effects<Self>) {
        match self.state {
            State::Leader(_) => self.heartbeat(now, out),
            State::Candidate(_) => self.ask_for_votes(now, out),
            State::PreCandidate(_) | State::Follower => {}
        }
    }

    /// Asks for pre-votes (§9.6). They bind no node, and nothing is stored.
    fn start_pre_election(&mut self, now: Time, out: &mut Effects<Self>) {
        self.state = State::PreCandidate([].into());
        self.leader = None;
        out.note(Note::PreElectionStarted { term: self.hard.term + 1 });
        self.reset_election_timer(now, out);
        let (last_index, last_term) = (self.log.last_index(), self.log.last_term());
        for to in &self.others {
            self.send(*to, Body::RequestPreVote { last_index, last_term }, out);
        }
        self.on_pre_vote(now, self.id, true, out);
    }

    /// Answers whether this node would vote for a candidate in the next term.
    pub(super) fn on_request_pre_vote(
        &mut self,
        candidate: NodeId,
        last: (Term, Index),
        out: &mut Effects<Self>,
    ) {
        let granted = self.is_up_to_date(last);
        self.send(candidate, Body::PreVote { granted }, out);
    }

    pub(super) fn on_pre_vote(
        &mut self,
        now: Time,
        from: NodeId,
        granted: bool,
        out: &mut Effects<Self>,
    ) {
        let (quorum, counts) = (self.quorum(), self.counted().contains(&from));
        let State::PreCandidate(votes) = &mut self.state else { return };
        if granted && counts {
            votes.insert(from);
        }
        if votes.len() >= quorum {
            self.start_election(now, false, out);
        }
    }

    /// Stands for election in the next term; `transfer` says that the leader asked for it (§3.10).
    pub(super) fn start_election(&mut self, now: Time, transfer: bool, out: &mut Effects<Self>) {
        let term = self.hard.term + if self.bug(Bug::TermsInTens) { 10 } else { 1 };
        let vote = Some(self.id).filter(|_| !self.bug(Bug::OwnVoteUnrecorded));
        self.hard = HardState { term, vote };
        let ballot = out.persist(vec![log::write_hard(self.hard)]);
        let unanswered = self.others.clone();
        let candidate = Candidate { votes: [].into(), ballot, unanswered, transfer };
        self.state = State::Candidate(candidate);
        self.leader = None;
        self.counters.elections_started += 1;
        out.note(Note::ElectionStarted { term });
        self.reset_election_timer(now, out);
        self.ask_for_votes(now, out);
    }

    /// Asks the voters that have not answered for their votes, and again after each heartbeat
    /// interval while this node is a candidate in this term. A request or its answer may be lost, a
    /// voter may crash, and repeated requests are harmless (§3.4 and the end of §3.7).
    fn ask_for_votes(&mut self, now: Time, out: &mut Effects<Self>) {
        let State::Candidate(candidate) = &self.state else { return };
        let (last_index, last_term) = (self.log.last_index(), self.log.last_term());
        let transfer = candidate.transfer;
        for to in &candidate.unanswered {
            self.send(*to, Body::RequestVote { last_index, last_term, transfer }, out);
        }
        out.set_timer(Timer::Heartbeat, now + self.options.heartbeat);
    }

    /// Whether a log that ends like this is at least as up to date as this node's: the last terms
    /// decide, then the lengths (§3.6.1).
    fn is_up_to_date(&self, last: (Term, Index)) -> bool {
        let (last_term, last_index) = (self.log.last_term(), self.log.last_index());
        match self.options.bug {
            Some(Bug::VoteUnchecked) => true,
            Some(Bug::LengthFirst) => (last.1, last.0) >= (last_index, last_term),
            _ => last >= (last_term, last_index),
        }
    }

    /// Grants at most one vote per term (§3.4), and only to a candidate whose log is up to date.
    pub(super) fn on_request_vote(
        &mut self,
        now: Time,
        candidate: NodeId,
        last: (Term, Index),
        transfer: bool,
        out: &mut Effects<Self>,
    ) {
        let free = self.hard.vote.is_none_or(|vote| vote == candidate);
        let trusted = transfer && self.bug(Bug::TransferUnchecked);
        let granted = (free || self.bug(Bug::SecondVote)) && (trusted || self.is_up_to_date(last));
        if granted && self.hard.vote.is_none() {
            self.hard.vote = Some(candidate);
            out.persist(vec![log::write_hard(self.hard)]);
            out.note(Note::VoteGranted { term: self.hard.term, candidate });
        }
        if granted {
            self.reset_election_timer(now, out);
        }
        if self.bug(Bug::VoteBeforeFsync) {
            return self.send_at_once(candidate, Body::Vote { granted }, out);
        }
        self.send(candidate, Body::Vote { granted }, out);
    }

    pub(super) fn on_vote(
        &mut self,
        now: Time,
        from: NodeId,
        granted: bool,
        out: &mut Effects<Self>,
    ) {
        let (quorum, counts) = (self.quorum(), self.counted().contains(&from));
        let again = self.bug(Bug::VoteCountedTwice);
        let State::Candidate(candidate) = &mut self.state else { return };
        candidate.unanswered.retain(|node| *node != from);
        if granted && counts {
            // No node has voted under this name yet.
            let stranger = NodeId(u16::MAX - candidate.votes.len() as u16);
            candidate.votes.insert(if again { stranger } else { from });
        }
        if candidate.votes.len() >= quorum {
            self.become_leader(now, out);
        }
    }

    /// Begins the term with an entry of its own. When that entry is committed, the leader knows
    /// that all entries before it are (§3.6.2, §6.4).
    fn become_leader(&mut self, now: Time, out: &mut Effects<Self>) {
        let (term, last_index) = (self.hard.term, self.log.last_index());
        let mut leader = Leader::new(&self.others, last_index, now);
        self.recall_leadership(&mut leader);
        self.state = State::Leader(Box::new(leader));
        self.counters.elections_won += 1;
        self.learn_leader(self.id);
        out.note(Note::BecameLeader { term, last_index });
        self.append_own(Payload::Noop, out);
        self.heartbeat(now, out);
    }
}
