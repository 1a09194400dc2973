//! Leadership transfer (§3.10): an election that does not wait for a timeout.
//!
//! The leader stops accepting writes, brings the target up to date, and sends it TimeoutNow, which
//! starts an election immediately. The target's vote requests are marked as part of a transfer, so
//! voters do not ignore them even though they have a leader (§4.2.3). The leader therefore gives up
//! its lease for the rest of its term. If the transfer takes longer than an election timeout, the
//! leader aborts it and resumes normal operation.

use super::events::Note;
use super::message::Body;
use super::mutants::Bug;
use super::{Raft, RoleState};
use crate::kv::Output;
use crate::replica::effects::Effects;
use crate::replica::{NodeId, Refusal, RequestId, Time};

/// A leadership transfer in progress.
#[derive(Clone, Debug)]
pub(super) struct LeadershipTransfer {
    /// The admin request to reply to when the transfer ends.
    request: RequestId,
    /// The target of the transfer.
    to: NodeId,
    /// Time at which the transfer is aborted.
    deadline: Time,
    /// Whether TimeoutNow has been sent to the target.
    pub(super) timeout_now_sent: bool,
}

impl Raft {
    /// Starts a leadership transfer, if this node is the leader and `to` is another voter.
    pub(super) fn start_leadership_transfer(
        &mut self,
        request: RequestId,
        to: NodeId,
        out: &mut Effects<Self>,
    ) {
        let valid_target = to != self.id && self.members().is_voter(to);
        let deadline = self.now + self.options.election_max;
        let RoleState::Leader(leader) = &mut self.state else {
            return out.reply_at_once(request, Err(Refusal::NotLeader { leader: self.leader }));
        };
        if leader.handover.is_some() || leader.change.is_some() {
            return out.reply_at_once(request, Err(Refusal::Busy));
        }
        if !valid_target {
            let why = format!("the transfer target {to} must be a voter other than the leader");
            return out.reply_at_once(request, Err(Refusal::Inapplicable { why }));
        }
        leader.handover =
            Some(LeadershipTransfer { request, to, deadline, timeout_now_sent: false });
        self.advance_transfer(out);
    }

    /// Advances a transfer: sends TimeoutNow once the target has the whole log, and aborts at the
    /// deadline.
    pub(super) fn advance_transfer(&mut self, out: &mut Effects<Self>) {
        let RoleState::Leader(leader) = &mut self.state else { return };
        let Some(handover) = &mut leader.handover else { return };
        let (request, to) = (handover.request, handover.to);
        if self.now >= handover.deadline {
            leader.handover = None;
            let why = format!("the leadership transfer to {to} timed out");
            return out.reply_at_once(request, Err(Refusal::Unfinished { why }));
        }
        let matched = leader.followers.get(to).map(|progress| progress.matched);
        let caught_up = matched == Some(self.log.last_index());
        planted!(self.options, EagerTransfer => let caught_up = true);
        if caught_up && !handover.timeout_now_sent {
            handover.timeout_now_sent = true;
            leader.contact.revoke_lease();
            out.note(Note::TimeoutNow { to });
            self.send_at_once(to, Body::TimeoutNow, out);
        }
    }

    /// Handles TimeoutNow by starting an election, if the sender is the leader and this node is a
    /// voter.
    pub(super) fn on_timeout_now(&mut self, from: NodeId, out: &mut Effects<Self>) {
        if self.leader == Some(from) && self.members().is_voter(self.id) {
            self.start_election(self.now, true, out);
        }
    }
}

impl LeadershipTransfer {
    /// Replies to the transfer request after this node has stepped down.
    pub(super) fn reply_after_step_down(&self, out: &mut Effects<Raft>) {
        let lost = Refusal::LostLeadership { leader: None };
        out.reply_at_once(
            self.request,
            if self.timeout_now_sent { Ok(Output::Done) } else { Err(lost) },
        );
    }
}
