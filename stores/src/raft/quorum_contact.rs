//! A leader's contact with a majority, used for check quorum (§6.2) and leases (§6.4.1).
//!
//! Every heartbeat starts a numbered *round*, and followers echo the number in their responses.
//! When a majority has acknowledged a round, each of those nodes received a message from this
//! leader after the round started. That start time, on the leader's clock, is the time of last
//! *contact*. It has two uses:
//!
//! - If the last contact is older than an election timeout, the leader has lost its majority and
//!   another leader may exist. It steps down, so that its clients try other nodes.
//! - A node that receives a leader's message ignores candidates for the minimum election timeout,
//!   on its own clock. For that long after the contact, no other leader can be elected, and the
//!   leader may serve reads without a quorum: this is the lease. Clock rates vary between `1 - d`
//!   and `1 + d`, so the lease is shortened by the factor `(1 - d) / (1 + d)`. Clock offsets do not
//!   matter. A restarted node does not know when it last heard from a leader, so it behaves as if
//!   it just had.

use std::collections::VecDeque;
use std::time::Duration;

use super::mutants::Bug;
use super::{Options, Raft, RoleState};
use crate::replica::Time;
use crate::replica::effects::Effects;

/// Maximum number of unacknowledged heartbeat rounds that a leader tracks. If check quorum is
/// disabled, an isolated leader would otherwise accumulate them without limit.
const PENDING_HEARTBEAT_ROUNDS_MAX: usize = 256;

/// Tracks the latest time at which a majority is known to have followed this leader.
#[derive(Clone, Debug)]
pub(super) struct QuorumContact {
    /// Number of the latest heartbeat round.
    pub(super) round: u64,
    /// Number and start time of each heartbeat round that a majority has not yet acknowledged.
    pending_rounds: VecDeque<(u64, Time)>,
    /// Start time of the latest heartbeat round that a majority has acknowledged, or initially the
    /// time of the election.
    at: Time,
    /// Whether a majority has acknowledged any heartbeat round in this term.
    acknowledged: bool,
    /// Whether a leadership transfer has invalidated the lease for the rest of the term.
    lease_revoked: bool,
}

impl QuorumContact {
    /// Creates the state for a newly elected leader. It holds no lease yet, because the followers
    /// only start ignoring other candidates once they receive a heartbeat.
    pub(super) fn new(now: Time) -> Self {
        QuorumContact {
            round: 0,
            pending_rounds: VecDeque::new(),
            at: now,
            acknowledged: false,
            lease_revoked: false,
        }
    }

    /// Starts a new heartbeat round at `now`.
    pub(super) fn begin_heartbeat_round(&mut self, now: Time) {
        self.round += 1;
        self.pending_rounds.push_back((self.round, now));
        if self.pending_rounds.len() > PENDING_HEARTBEAT_ROUNDS_MAX {
            self.pending_rounds.pop_front();
        }
    }

    /// Revokes the lease, because a leadership transfer lets another node win an election at any
    /// time (§3.10).
    pub(super) fn revoke_lease(&mut self) {
        self.lease_revoked = true;
    }

    /// Records that a majority has acknowledged the heartbeat round `round`, and with it all
    /// earlier rounds.
    fn on_round_acknowledged(&mut self, round: u64) {
        while let Some((pending, at)) = self.pending_rounds.front().copied()
            && pending <= round
        {
            self.pending_rounds.pop_front();
            self.at = at;
            self.acknowledged = true;
        }
    }
}

impl Options {
    /// Returns the lease duration: how long a leader may serve reads locally, counted from the
    /// start of the last heartbeat round that a majority acknowledged.
    fn lease_duration(&self) -> Duration {
        let (million, drift) = (1_000_000, self.clock_drift_ppm.min(1_000_000));
        planted!(self, LeaseWithoutMargin => return self.election_min);
        planted!(self, LeaseTooLong => return self.election_max * 2);
        planted!(self, ShortLease => return self.election_min / 4);
        self.election_min * (million - drift) / (million + drift)
    }
}

impl Raft {
    /// Returns the latest heartbeat round that a majority has acknowledged, or `None` if it is
    /// below `minimum`. The leader counts itself if it is a voter.
    pub(super) fn majority_acked_heartbeat_round(&self, minimum: u64) -> Option<u64> {
        let RoleState::Leader(leader) = &self.state else { return None };
        self.majority_value(minimum, leader.contact.round, |progress| progress.round)
    }

    /// Advances the time of the leader's last contact with a majority, if a majority has
    /// acknowledged a new heartbeat round.
    pub(super) fn update_quorum_contact(&mut self) {
        let RoleState::Leader(leader) = &self.state else { return };
        // Return early if no heartbeat round is pending, which is the case for most responses.
        let Some((oldest, _)) = leader.contact.pending_rounds.front() else { return };
        let round = self.majority_acked_heartbeat_round(*oldest);
        let RoleState::Leader(leader) = &mut self.state else { return };
        if let Some(round) = round {
            leader.contact.on_round_acknowledged(round);
        }
        planted!(self.options, LeaseFromAnswer if leader.contact.acknowledged
            => leader.contact.at = self.now);
    }

    /// Steps down if this leader has lost contact with a majority (§6.2). Returns `true` if it did.
    pub(super) fn step_down_if_quorum_lost(&mut self, now: Time, out: &mut Effects<Self>) -> bool {
        let RoleState::Leader(leader) = &mut self.state else { return false };
        let silence = now.saturating_sub(leader.contact.at);
        let lost_quorum = self.options.check_quorum && silence > self.options.election_max;
        planted!(self.options, StaleRead => let lost_quorum = false);
        planted!(self.options, LeaseFromCheck if !lost_quorum
            => self.bug_state.last_quorum_check = now);
        if lost_quorum {
            // The leader steps down for lack of a quorum, so a pending transfer must not report
            // success.
            if let Some(handover) = &mut leader.handover {
                handover.timeout_now_sent = false;
            }
            self.leader = None;
            self.become_follower(now, out);
        }
        lost_quorum
    }

    /// Returns `true` if this node is the leader and holds a valid lease (§6.4.1).
    pub(super) fn has_lease(&self, now: Time) -> bool {
        let RoleState::Leader(leader) = &self.state else { return false };
        let QuorumContact { at, acknowledged, lease_revoked, .. } = leader.contact;
        planted!(self.options, TransferKeepsLease => let lease_revoked = false);
        planted!(self.options, LeaseFromCheck => let at = at.max(self.bug_state.last_quorum_check));
        let unexpired = now < at + self.options.lease_duration();
        planted!(self.options, LeaseByRole => let unexpired = true);
        acknowledged && !lease_revoked && unexpired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contact_time_is_the_start_of_the_last_acknowledged_round() {
        let at = Duration::from_millis;
        let mut contact = QuorumContact::new(at(5));
        for now in [10, 20, 30] {
            contact.begin_heartbeat_round(at(now));
        }
        contact.on_round_acknowledged(0);
        assert_eq!((contact.at, contact.acknowledged), (at(5), false));
        contact.on_round_acknowledged(2);
        assert_eq!((contact.at, contact.acknowledged), (at(20), true));
        contact.on_round_acknowledged(1);
        assert_eq!(contact.at, at(20), "a stale acknowledgement changes nothing");
        for now in 0..1000 {
            contact.begin_heartbeat_round(at(100 + now));
        }
        assert_eq!(contact.pending_rounds.len(), PENDING_HEARTBEAT_ROUNDS_MAX);
    }

    #[test]
    fn lease_expires_before_any_vote_under_maximum_drift() {
        let options = Options { clock_drift_ppm: 50_000, ..Options::default() };
        // Worst case: the leader's clock is as slow as allowed, and the voter's as fast.
        let lease_lasts = options.lease_duration().as_secs_f64() / 0.95;
        let promise_lasts = options.election_min.as_secs_f64() / 1.05;
        assert!(lease_lasts <= promise_lasts && lease_lasts > 0.99 * promise_lasts);
        let unbounded_drift = Options { clock_drift_ppm: u32::MAX, ..Options::default() };
        assert_eq!(unbounded_drift.lease_duration(), Duration::ZERO);
    }
}
