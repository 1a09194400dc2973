//! Leadership transfer (§3.10): an election without a time-out.
//!
//! The leader accepts no more writes, brings the other node up to date, and tells it to stand for
//! election at once (TimeoutNow). Requests for votes say that the leader asked for this election,
//! so voters do not ignore them although there is a leader (§4.2.3). Therefore the leader has no
//! lease for the rest of its term. If the transfer takes longer than an election time-out, it is
//! given up, and the leader continues.

use super::message::Body;
use super::mutants::Bug;
use super::{Note, Raft, State};
use crate::kv::Output;
use crate::replica::{Effects, NodeId, Refusal, RequestId, Time};

/// A leadership transfer under way.
#[derive(Clone, Debug)]
pub(super) struct Handover {
    /// The request that is answered at its end.
    request: RequestId,
    /// The next leader.
    to: NodeId,
    /// When it is given up.
    until: Time,
    /// Whether the other has been told to stand for election.
    pub(super) told: bool,
}

impl Raft {
    /// Begins a transfer, if this node leads and the other is a voter.
    pub(super) fn transfer(&mut self, request: RequestId, to: NodeId, out: &mut Effects<Self>) {
        let may_lead = to != self.id && self.members().is_voter(to);
        let until = self.now + self.options.election_max;
        let State::Leader(leader) = &mut self.state else {
            return out.reply_at_once(request, Err(Refusal::NotLeader { leader: self.leader }));
        };
        if leader.handover.is_some() || leader.change.is_some() {
            return out.reply_at_once(request, Err(Refusal::Busy));
        }
        if !may_lead {
            let why = format!("{to} is not another voter");
            return out.reply_at_once(request, Err(Refusal::Inapplicable { why }));
        }
        leader.handover = Some(Handover { request, to, until, told: false });
        self.hand_over(out);
    }

    /// Continues a transfer: tells the other node to stand for election once it has all of the log,
    /// and gives up when the time is over.
    pub(super) fn hand_over(&mut self, out: &mut Effects<Self>) {
        let State::Leader(leader) = &mut self.state else { return };
        let Some(handover) = &mut leader.handover else { return };
        let (request, to) = (handover.request, handover.to);
        if self.now >= handover.until {
            leader.handover = None;
            let why = format!("{to} did not take over in time");
            return out.reply_at_once(request, Err(Refusal::Unfinished { why }));
        }
        let matched = leader.followers.get(to).map(|progress| progress.matched);
        let has_all = matched == Some(self.log.last_index());
        if !handover.told && (has_all || self.options.bug == Some(Bug::EagerTransfer)) {
            handover.told = true;
            if self.options.bug != Some(Bug::TransferKeepsLease) {
                leader.contact.give_up_lease();
            }
            out.note(Note::TimeoutNow { to });
            self.send_at_once(to, Body::TimeoutNow, out);
        }
    }

    /// The leader tells this node to stand for election.
    pub(super) fn on_timeout_now(&mut self, from: NodeId, out: &mut Effects<Self>) {
        if self.leader == Some(from) && self.members().is_voter(self.id) {
            self.start_election(self.now, true, out);
        }
    }
}

impl Handover {
    /// Answers the request of the transfer when this node has stepped down.
    pub(super) fn answer(&self, out: &mut Effects<Raft>) {
        let lost = Refusal::LostLeadership { leader: None };
        out.reply_at_once(self.request, if self.told { Ok(Output::Done) } else { Err(lost) });
    }
}
