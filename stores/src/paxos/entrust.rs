//! Requests that another node proposes, so that few nodes compete for a key.
//!
//! Two proposers of one key overtake each other, and each conflict costs a round trip and a rest. So a
//! node hands its requests to the one that has the highest promise for the key. That one proposes them
//! together with its own: where it has accepted last, in one round trip (§2.2.1). Nobody is elected, and
//! no guarantee depends on it: a node that gets no answer in time proposes the requests itself, and
//! does so until another proposal is accepted.
//!
//! A request can then be proposed by both nodes. So only reads are handed on, and commands with a
//! session, which take effect once.

use std::collections::VecDeque;

use super::line::{Asker, Entrusted, Waiting};
use super::message::{Age, Ballot, Body, Want};
use super::{Note, Paxos};
use crate::kv::Key;
use crate::replica::{Effects, NodeId, Reply};

impl Paxos {
    /// Hands the queued requests for a key to the node that proposes for it, if there is one.
    pub(super) fn entrust(&mut self, key: &Key, out: &mut Effects<Self>) {
        let Some(to) = self.other_proposer(key) else { return };
        let Some(line) = self.lines.get_mut(key) else { return };
        let others: VecDeque<Waiting>;
        (others, line.queue) = line.queue.drain(..).partition(Waiting::can_be_entrusted);
        if others.is_empty() {
            return;
        }
        out.note(Note::Entrusted { key: key.clone(), to, requests: others.len() });
        let until = self.now + self.options.trust;
        for mut waiting in others {
            // A ballot is a number that this node never uses twice, even after a crash.
            let ticket = self.next_ballot(Ballot::NONE, out);
            let body =
                Body::Entrust { ticket, age: self.age, want: Box::new(waiting.want.clone()) };
            self.post(to, key, body, out);
            waiting.proposed = matches!(waiting.want, Want::Write(_));
            if let Some(line) = self.lines.get_mut(key) {
                let until = until.min(waiting.until);
                line.entrusted.push(Entrusted { ticket, until, waiting });
            }
        }
    }

    /// The node that has the highest promise for a key, if it is another one and was heard lately.
    fn other_proposer(&self, key: &Key) -> Option<NodeId> {
        let line = self.lines.get(key)?;
        if line.is_alone || line.round.is_some() || line.queue.is_empty() {
            return None;
        }
        let node = self.acceptor.promised(key).node;
        let is_near = |heard| self.now < heard + self.options.trust;
        let is_there = self.heard.get(node).is_some_and(|heard| is_near(*heard));
        (node != self.id && is_there && self.configuration.is_member(node)).then_some(node)
    }

    /// Another node asks this one to propose a request.
    pub(super) fn on_entrust(
        &mut self,
        from: NodeId,
        key: &Key,
        (ticket, age, want): (Ballot, Age, Want),
        out: &mut Effects<Self>,
    ) {
        // What was sent before the key was collected may be forgotten, and must not be done again.
        if self.acceptor.listens_to(from, age) {
            let until = self.now + self.options.patience;
            let asker = Asker::Node(from, ticket);
            self.line_up(key, Waiting { asker, want, until, proposed: false }, out);
        }
    }

    /// The other node has answered.
    pub(super) fn on_entrusted(
        &mut self,
        by: NodeId,
        key: &Key,
        (ticket, reply): (Ballot, Reply),
        out: &mut Effects<Self>,
    ) {
        let Some(line) = self.lines.get_mut(key) else { return };
        let Some(place) = line.entrusted.iter().position(|it| it.ticket == ticket) else { return };
        let Entrusted { waiting, .. } = line.entrusted.swap_remove(place);
        if reply.is_ok() {
            out.note(Note::Answered { key: key.clone(), by });
            self.count(&waiting);
            self.reply(waiting.asker, key, reply, out);
        } else {
            line.is_alone = true;
            line.queue.push_front(waiting);
        }
    }

    /// Takes requests back that were not answered in time.
    pub(super) fn take_back(&mut self, key: &Key) {
        let now = self.now;
        let Some(line) = self.lines.get_mut(key) else { return };
        let late = line.entrusted.extract_if(.., |it| it.until <= now);
        let late: Vec<Waiting> = late.map(|it| it.waiting).collect();
        line.is_alone |= !late.is_empty();
        for waiting in late.into_iter().rev() {
            line.queue.push_front(waiting);
        }
    }
}

impl Waiting {
    /// Whether it does no harm if two nodes propose it.
    fn can_be_entrusted(&self) -> bool {
        self.asker.is_client()
            && match &self.want {
                Want::Read => true,
                Want::Write(command) => command.session.is_some(),
            }
    }
}
