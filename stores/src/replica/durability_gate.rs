//! Holds messages back until the writes that they depend on are durable.

use std::collections::VecDeque;

use super::{Effect, NodeId, Replica, Ticket};

/// Holds messages and replies back until the disk writes that they depend on are durable. Used by
/// both the live node and the simulator.
#[derive(Clone, Debug)]
pub struct Gate<R: Replica> {
    durable: Ticket,
    /// The held messages and replies, sorted by the sequence number of the disk write that each
    /// depends on. This is nearly always their arrival order.
    held: VecDeque<(Ticket, Effect<R>)>,
}

impl<R: Replica> Default for Gate<R> {
    fn default() -> Self {
        Gate { durable: Ticket::NONE, held: VecDeque::new() }
    }
}

impl<R: Replica> Gate<R> {
    /// Returns `effect` if it can be executed now. Otherwise holds it until the disk write that it
    /// depends on is durable.
    pub fn admit(&mut self, effect: Effect<R>) -> Option<Effect<R>> {
        let Some(after) = self.waits_for(&effect) else { return Some(effect) };
        self.held.insert(self.count_held_up_to(after), (after, effect));
        None
    }

    /// Returns the sequence number of the disk write that must become durable before `effect` is
    /// executed, or `None` if it can be executed now.
    #[inline]
    pub fn waits_for(&self, effect: &Effect<R>) -> Option<Ticket> {
        match effect {
            Effect::Send { after, .. } | Effect::Reply { after, .. } if *after > self.durable => {
                Some(*after)
            }
            _ => None,
        }
    }

    /// Marks the disk writes up to sequence number `ticket` as durable, and returns the messages
    /// and replies that were waiting for them. These are ordered by write sequence number, then by
    /// arrival.
    pub fn stored(&mut self, ticket: Ticket) -> impl Iterator<Item = Effect<R>> {
        self.durable = self.durable.max(ticket);
        self.held.drain(..self.count_held_up_to(self.durable)).map(|(_, effect)| effect)
    }

    /// Returns the number of held effects that depend only on disk writes up to sequence number
    /// `ticket`.
    fn count_held_up_to(&self, ticket: Ticket) -> usize {
        self.held.partition_point(|(after, _)| *after <= ticket)
    }

    /// Iterates over the held messages and their recipients.
    pub fn messages(&self) -> impl Iterator<Item = (NodeId, &R::Message)> {
        self.held.iter().filter_map(|(_, effect)| match effect {
            Effect::Send { to, message, .. } => Some((*to, message)),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Raft;
    use crate::replica::{Refusal, RequestId};

    fn reply(after: u64, to: u64) -> Effect<Raft> {
        Effect::Reply { after: Ticket(after), to: RequestId(to), reply: Err(Refusal::Busy) }
    }

    fn reply_request_ids(effects: Vec<Effect<Raft>>) -> Vec<u64> {
        let target = |effect| match effect {
            Effect::Reply { to, .. } => to.0,
            other => panic!("{other:?} is not a reply"),
        };
        effects.into_iter().map(target).collect()
    }

    #[test]
    fn replies_are_held_until_their_disk_write_is_durable() {
        let mut gate = Gate::default();
        assert!(gate.admit(reply(0, 1)).is_some(), "a reply that depends on no write is not held");
        for (after, to) in [(2, 2), (1, 3), (3, 4), (2, 5)] {
            assert!(gate.admit(reply(after, to)).is_none());
        }
        assert_eq!(
            reply_request_ids(gate.stored(Ticket(2)).collect()),
            [3, 2, 5],
            "replies are released in write order, then in arrival order"
        );
        assert!(gate.admit(reply(2, 6)).is_some(), "write 2 is already durable");
        assert!(
            gate.stored(Ticket(1)).next().is_none(),
            "reporting an older write releases nothing"
        );
        assert!(gate.admit(reply(2, 7)).is_some());
        assert_eq!(reply_request_ids(gate.stored(Ticket(9)).collect()), [4]);
    }
}
