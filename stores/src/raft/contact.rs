//! A leader's contact to its majority: whether it still has one (check quorum, §6.2), and until
//! when no other node can become leader (leases, §6.4.1).
//!
//! Every heartbeat begins a round, a number that followers return in their answers. When a majority
//! has answered a round, each of them got a message of this leader after the round began, by the
//! leader's own clock. That time, the *contact*, is all that is needed:
//!
//! - A leader whose contact is older than an election time-out has lost its majority, and there may
//!   be another leader. It steps down, so that its clients ask other nodes.
//! - A node that got a leader's message ignores candidates for the least election time-out, by its
//!   own clock. So for that time after the contact no other leader can be elected, and the leader
//!   may answer reads without a quorum: this is the lease. Clocks run at different rates, between
//!   `1 - d` and `1 + d`, so the lease is shorter by the factor `(1 - d) / (1 + d)`. Offsets of
//!   clocks do not matter. A node that restarts does not know when it last got such a message, so
//!   it behaves as if it had just got one.

use std::collections::VecDeque;
use std::time::Duration;

use super::mutants::Bug;
use super::{Options, Raft, State};
use crate::replica::{Effects, Time};

/// How many rounds a leader remembers the beginning of; without check quorum there is no other
/// bound.
const ROUNDS_MAX: usize = 256;

/// The latest time at which a majority certainly followed.
#[derive(Clone, Debug)]
pub(super) struct Contact {
    /// The latest round.
    pub(super) round: u64,
    /// The beginnings of the rounds that no majority has answered yet.
    began: VecDeque<(u64, Time)>,
    /// The beginning of the latest round that a majority has answered.
    at: Time,
    /// Whether that was a round, and not the election.
    answered: bool,
    /// Whether another node may be elected in spite of the lease.
    given_up: bool,
}

impl Contact {
    /// The contact at the beginning of a term. There is no lease yet: the voters may have got their
    /// last message from an earlier leader, long ago.
    pub(super) fn new(now: Time) -> Self {
        Contact { round: 0, began: VecDeque::new(), at: now, answered: false, given_up: false }
    }

    /// Begins a round.
    pub(super) fn begin_round(&mut self, now: Time) {
        self.round += 1;
        self.began.push_back((self.round, now));
        if self.began.len() > ROUNDS_MAX {
            self.began.pop_front();
        }
    }

    /// From now on another node may be elected in spite of this leader (§3.10).
    pub(super) fn give_up_lease(&mut self) {
        self.given_up = true;
    }

    /// A majority has answered a round, or a later one.
    fn answered(&mut self, round: u64) {
        while let Some((began, at)) = self.began.front().copied()
            && began <= round
        {
            self.began.pop_front();
            self.at = at;
            self.answered = true;
        }
    }
}

impl Options {
    /// How long after a contact a leader may answer reads without a quorum.
    fn lease(&self) -> Duration {
        let (million, drift) = (1_000_000, self.clock_drift_ppm.min(1_000_000));
        match self.bug {
            Some(Bug::LeaseWithoutMargin) => self.election_min,
            Some(Bug::LeaseTooLong) => self.election_max * 2,
            Some(Bug::ShortLease) => self.election_min / 4,
            _ => self.election_min * (million - drift) / (million + drift),
        }
    }
}

impl Raft {
    /// The latest round that a majority, this leader included if it votes, has answered.
    pub(super) fn followed_round(&self, least: u64) -> Option<u64> {
        let State::Leader(leader) = &self.state else { return None };
        self.reached(least, leader.contact.round, |progress| progress.round)
    }

    /// Updates the contact after an answer.
    pub(super) fn renew_contact(&mut self) {
        let State::Leader(leader) = &self.state else { return };
        // Most answers are to rounds that a majority has answered already.
        let Some((oldest, _)) = leader.contact.began.front() else { return };
        let (round, late) = (self.followed_round(*oldest), self.bug(Bug::LeaseFromAnswer));
        let State::Leader(leader) = &mut self.state else { return };
        if let Some(round) = round {
            leader.contact.answered(round);
        }
        if late && leader.contact.answered {
            leader.contact.at = self.now;
        }
    }

    /// Steps down if this leader has lost its majority (§6.2); returns whether it did.
    pub(super) fn step_down_if_alone(&mut self, now: Time, out: &mut Effects<Self>) -> bool {
        let State::Leader(leader) = &mut self.state else { return false };
        let silence = now.saturating_sub(leader.contact.at);
        // A leader that reads without a quorum does not notice that it has none.
        let asks = self.options.check_quorum && self.options.bug != Some(Bug::StaleRead);
        let alone = asks && silence > self.options.election_max;
        if !alone && self.bug(Bug::LeaseFromCheck) {
            self.remember_check(now);
            return false;
        }
        let State::Leader(leader) = &mut self.state else { return false };
        if alone {
            // It is not the other's election that ends this leadership.
            if let Some(handover) = &mut leader.handover {
                handover.told = false;
            }
            self.leader = None;
            self.become_follower(now, out);
        }
        alone
    }

    /// Whether this leader holds a lease (§6.4.1).
    pub(super) fn has_lease(&self, now: Time) -> bool {
        let State::Leader(leader) = &self.state else { return false };
        let Contact { answered, given_up, .. } = leader.contact;
        let at = match self.options.bug {
            Some(Bug::LeaseFromCheck) => leader.contact.at.max(self.last_check()),
            _ => leader.contact.at,
        };
        let holds = now < at + self.options.lease();
        answered && !given_up && (holds || self.bug(Bug::LeaseByRole))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_contact_is_the_beginning_of_the_last_round_that_was_answered() {
        let at = Duration::from_millis;
        let mut contact = Contact::new(at(5));
        for now in [10, 20, 30] {
            contact.begin_round(at(now));
        }
        contact.answered(0);
        assert_eq!((contact.at, contact.answered), (at(5), false));
        contact.answered(2);
        assert_eq!((contact.at, contact.answered), (at(20), true));
        contact.answered(1);
        assert_eq!(contact.at, at(20), "an old answer says nothing new");
        for now in 0..1000 {
            contact.begin_round(at(100 + now));
        }
        assert_eq!(contact.began.len(), ROUNDS_MAX);
    }

    #[test]
    fn a_lease_ends_before_anybody_votes_whatever_the_clocks() {
        let options = Options { clock_drift_ppm: 50_000, ..Options::default() };
        // The leader's clock is as slow as it may be, a voter's as fast.
        let lease_lasts = options.lease().as_secs_f64() / 0.95;
        let promise_lasts = options.election_min.as_secs_f64() / 1.05;
        assert!(lease_lasts <= promise_lasts && lease_lasts > 0.99 * promise_lasts);
        let lawless = Options { clock_drift_ppm: u32::MAX, ..Options::default() };
        assert_eq!(lawless.lease(), Duration::ZERO);
    }
}
