//! Leader election: timeouts, voting, and the start of a leader's term (§3.4).
//!
//! A node collects pre-votes before it starts an election (§9.6), so a node that rejoins after a
//! partition, or that was removed from the cluster, has not raised its term meanwhile.

use rand::RngExt;

use super::events::Note;
use super::log::{self, EntryId, HardState, Payload};
use super::message::Body;
use super::mutants::Bug;
use super::{Candidate, Leader, Raft, RoleState, Timer, mutants};
use crate::replica::effects::Effects;
use crate::replica::{NodeId, Time};

impl Raft {
    /// Resets the election timer to a random timeout from the configured range. Randomisation makes
    /// split votes rare (§3.4).
    pub(super) fn reset_election_timer(&mut self, now: Time, out: &mut Effects<Self>) {
        let timeout = self.rng.random_range(self.options.election_min..=self.options.election_max);
        out.set_timer(Timer::Election, now + timeout);
    }

    /// Returns `true` if this node heard from a leader within the minimum election timeout, even
    /// one of an earlier term. Such a node ignores candidates, so that a node rejoining after a
    /// partition cannot depose a working leader (§4.2.3). Leases rely on this too (§6.4.1). A
    /// leader itself ignores candidates only if check quorum is enabled.
    pub(super) fn has_recent_leader(&self, now: Time) -> bool {
        planted!(self.options, Disruptable | LeaseUnprotected => return false);
        match self.state {
            RoleState::Leader(_) => self.options.check_quorum,
            _ => self
                .last_leader_contact
                .is_some_and(|at| now.saturating_sub(at) < self.options.election_min),
        }
    }

    pub(super) fn on_election_timer(&mut self, now: Time, out: &mut Effects<Self>) {
        match self.state {
            RoleState::Leader(_) => {}
            // Keep the timer running, because this node may become a voter later.
            _ if !self.may_campaign() => self.reset_election_timer(now, out),
            _ if self.options.pre_vote => self.start_pre_election(now, out),
            _ => self.start_election(now, false, out),
        }
    }

    pub(super) fn on_heartbeat_timer(&mut self, now: Time, out: &mut Effects<Self>) {
        match self.state {
            RoleState::Leader(_) => self.send_heartbeats(now, out),
            RoleState::Candidate(_) => self.request_votes(now, out),
            RoleState::PreCandidate(_) | RoleState::Follower => {}
        }
    }

    /// Requests pre-votes (§9.6). A pre-vote is not binding and is not persisted.
    fn start_pre_election(&mut self, now: Time, out: &mut Effects<Self>) {
        self.state = RoleState::PreCandidate([].into());
        self.leader = None;
        out.note(Note::PreElectionStarted { term: self.hard.term + 1 });
        self.reset_election_timer(now, out);
        let last_index = self.log.last_index();
        let last_term = self.log.last_term();
        for to in &self.others {
            self.send(*to, Body::RequestPreVote { last_index, last_term }, out);
        }
        self.on_pre_vote(now, self.id, true, out);
    }

    /// Responds whether this node would vote for `candidate` in the next term.
    pub(super) fn on_request_pre_vote(
        &mut self,
        candidate: NodeId,
        last: EntryId,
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
        let quorum = self.quorum();
        let counts = self.quorum_members().contains(&from);
        let RoleState::PreCandidate(votes) = &mut self.state else { return };
        if granted && counts {
            votes.insert(from);
        }
        if votes.len() >= quorum {
            self.start_election(now, false, out);
        }
    }

    /// Starts an election in the next term. `transfer` is set if the election is part of a
    /// leadership transfer (§3.10).
    pub(super) fn start_election(&mut self, now: Time, transfer: bool, out: &mut Effects<Self>) {
        let term = self.hard.term + 1;
        planted!(self.options, TermsInTens => let term = self.hard.term + 10);
        self.hard = HardState { term, vote: Some(self.id) };
        planted!(self.options, OwnVoteUnrecorded => self.hard.vote = None);
        let vote_ticket = out.persist(vec![log::write_hard_state(self.hard)]);
        let unanswered = self.others.clone();
        let candidate = Candidate { votes: [].into(), vote_ticket, unanswered, transfer };
        self.state = RoleState::Candidate(candidate);
        self.leader = None;
        self.counters.elections_started += 1;
        out.note(Note::ElectionStarted { term });
        self.reset_election_timer(now, out);
        self.request_votes(now, out);
    }

    /// Sends RequestVote to the peers that have not responded, and schedules a retry after one
    /// heartbeat interval. Requests and responses may be lost, voters may crash, and duplicate
    /// requests are harmless (§3.4 and the end of §3.7).
    fn request_votes(&mut self, now: Time, out: &mut Effects<Self>) {
        let RoleState::Candidate(candidate) = &self.state else { return };
        let last_index = self.log.last_index();
        let last_term = self.log.last_term();
        let transfer = candidate.transfer;
        for to in &candidate.unanswered {
            self.send(*to, Body::RequestVote { last_index, last_term, transfer }, out);
        }
        out.set_timer(Timer::Heartbeat, now + self.options.heartbeat);
    }

    /// Returns `true` if a log that ends with `last` is at least as up to date as this node's.
    /// Compares the last terms first, then the lengths (§3.6.1).
    fn is_up_to_date(&self, last: EntryId) -> bool {
        let own = EntryId { index: self.log.last_index(), term: self.log.last_term() };
        planted!(self.options, VoteUnchecked => return true);
        planted!(self.options, LengthFirst
            => return (last.index, last.term) >= (own.index, own.term));
        (last.term, last.index) >= (own.term, own.index)
    }

    /// Grants at most one vote per term (§3.4), and only to a candidate whose log is up to date.
    pub(super) fn on_request_vote(
        &mut self,
        now: Time,
        candidate: NodeId,
        last: EntryId,
        transfer: bool,
        out: &mut Effects<Self>,
    ) {
        let can_vote = self.hard.vote.is_none_or(|vote| vote == candidate);
        planted!(self.options, SecondVote => let can_vote = true);
        let granted = can_vote && self.is_up_to_date(last);
        planted!(self.options, TransferUnchecked if transfer => let granted = can_vote);
        if granted && self.hard.vote.is_none() {
            self.hard.vote = Some(candidate);
            out.persist(vec![log::write_hard_state(self.hard)]);
            out.note(Note::VoteGranted { term: self.hard.term, candidate });
        }
        if granted {
            self.reset_election_timer(now, out);
        }
        planted!(self.options, VoteBeforeFsync
            => return self.send_at_once(candidate, Body::Vote { granted }, out));
        self.send(candidate, Body::Vote { granted }, out);
    }

    pub(super) fn on_vote(
        &mut self,
        now: Time,
        from: NodeId,
        granted: bool,
        out: &mut Effects<Self>,
    ) {
        let quorum = self.quorum();
        let counts = self.quorum_members().contains(&from);
        let RoleState::Candidate(candidate) = &mut self.state else { return };
        candidate.unanswered.retain(|node| *node != from);
        if granted && counts {
            planted!(self.options, VoteCountedTwice
                => let from = mutants::new_voter(&candidate.votes));
            candidate.votes.insert(from);
        }
        if candidate.votes.len() >= quorum {
            self.become_leader(now, out);
        }
    }

    /// Becomes leader and appends a no-op entry. Once that entry is committed, all earlier entries
    /// are known to be committed too (§3.6.2, §6.4).
    fn become_leader(&mut self, now: Time, out: &mut Effects<Self>) {
        let term = self.hard.term;
        let last_index = self.log.last_index();
        let leader = Leader::new(&self.others, last_index, now);
        planted!(self.options, MatchRemembered
            => let leader = self.bug_state.with_old_matches(leader));
        self.state = RoleState::Leader(Box::new(leader));
        self.counters.elections_won += 1;
        self.record_leader(self.id);
        out.note(Note::BecameLeader { term, last_index });
        self.append_as_leader(Payload::Noop, out);
        self.send_heartbeats(now, out);
    }
}
