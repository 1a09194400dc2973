//! Holds messages back until the writes that they depend on are durable.

use std::collections::VecDeque;

use super::{Effect, NodeId, Replica, Ticket};

/// Holds sends and replies back until the writes that they depend on are durable, for every host.
#[derive(Clone, Debug)]
pub struct Gate<R: Replica> {
    durable: Ticket,
    /// In the order of tickets, which is nearly always that of arrival.
    held: VecDeque<(Ticket, Effect<R>)>,
}

impl<R: Replica> Default for Gate<R> {
    fn default() -> Self {
        Gate { durable: Ticket::NONE, held: VecDeque::new() }
    }
}

impl<R: Replica> Gate<R> {
    /// Returns the effect if it may be carried out now, and keeps it otherwise.
    pub fn admit(&mut self, effect: Effect<R>) -> Option<Effect<R>> {
        let Some(after) = self.waits_for(&effect) else { return Some(effect) };
        self.held.insert(self.up_to(after), (after, effect));
        None
    }

    /// The ticket that an effect has to wait for, if any.
    #[inline]
    pub fn waits_for(&self, effect: &Effect<R>) -> Option<Ticket> {
        match effect {
            Effect::Send { after, .. } | Effect::Reply { after, .. } if *after > self.durable => {
                Some(*after)
            }
            _ => None,
        }
    }

    /// Notes that everything up to the ticket is durable, and releases the effects that waited for
    /// it, in the order of tickets and, within one ticket, of arrival.
    pub fn stored(&mut self, ticket: Ticket) -> impl Iterator<Item = Effect<R>> {
        self.durable = self.durable.max(ticket);
        self.held.drain(..self.up_to(self.durable)).map(|(_, effect)| effect)
    }

    /// How many effects wait for this ticket or an earlier one.
    fn up_to(&self, ticket: Ticket) -> usize {
        self.held.partition_point(|(after, _)| *after <= ticket)
    }

    /// The messages that wait, each with its receiver.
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

    fn targets(effects: Vec<Effect<Raft>>) -> Vec<u64> {
        let target = |effect| match effect {
            Effect::Reply { to, .. } => to.0,
            other => panic!("{other:?} is no reply"),
        };
        effects.into_iter().map(target).collect()
    }

    #[test]
    fn the_gate_holds_back_what_is_not_durable() {
        let mut gate = Gate::default();
        assert!(gate.admit(reply(0, 1)).is_some(), "it waits for nothing");
        for (after, to) in [(2, 2), (1, 3), (3, 4), (2, 5)] {
            assert!(gate.admit(reply(after, to)).is_none());
        }
        assert_eq!(
            targets(gate.stored(Ticket(2)).collect()),
            [3, 2, 5],
            "by ticket, then by arrival"
        );
        assert!(gate.admit(reply(2, 6)).is_some(), "what it waits for is durable");
        assert!(gate.stored(Ticket(1)).next().is_none(), "an old report changes nothing");
        assert!(gate.admit(reply(2, 7)).is_some());
        assert_eq!(targets(gate.stored(Ticket(9)).collect()), [4]);
    }
}
