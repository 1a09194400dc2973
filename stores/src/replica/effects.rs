//! The effects of a core's steps, collected for its host.

use std::io;

use super::{Effect, NodeId, Replica, Reply, RequestId, Ticket, Time, Write};

/// Collects the effects of a step. One is used for a whole incarnation of the core, because it also
/// numbers the tickets.
#[derive(Clone, Debug)]
pub struct Effects<R: Replica> {
    list: Vec<Effect<R>>,
    last_ticket: Ticket,
    /// The size of all effects after the first [`UNWEIGHED`], in bytes.
    bytes: usize,
    endless: bool,
}

/// A step with this many effects is in an endless loop: the busiest have some thousands.
const EFFECTS_MAX: usize = 100_000;
/// So is a step whose effects have this many bytes.
const BYTES_MAX: usize = 64 << 20;
/// The first effects of a step are not measured, because that takes time and few steps have more.
const UNWEIGHED: usize = 1_000;

impl<R: Replica> Default for Effects<R> {
    fn default() -> Self {
        Effects { list: Vec::new(), last_ticket: Ticket::NONE, bytes: 0, endless: false }
    }
}

impl<R: Replica> Effects<R> {
    /// Persists a batch; everything sent or replied from now on waits for it by default.
    pub fn persist(&mut self, writes: Vec<Write<R::Record>>) -> Ticket {
        self.last_ticket = Ticket(self.last_ticket.0 + 1);
        self.push(Effect::Persist { ticket: self.last_ticket, writes });
        self.last_ticket
    }

    /// The ticket of the latest batch, or [`Ticket::NONE`].
    pub fn last_ticket(&self) -> Ticket {
        self.last_ticket
    }

    /// Sends once everything persisted so far is durable.
    #[inline]
    pub fn send(&mut self, to: NodeId, message: R::Message) {
        self.push(Effect::Send { after: self.last_ticket, to, message });
    }

    /// Sends without waiting for the disk: only for messages that depend on no write under way.
    #[inline]
    pub fn send_at_once(&mut self, to: NodeId, message: R::Message) {
        self.push(Effect::Send { after: Ticket::NONE, to, message });
    }

    /// Replies once everything persisted so far is durable.
    pub fn reply(&mut self, to: RequestId, reply: Reply) {
        self.push(Effect::Reply { after: self.last_ticket, to, reply });
    }

    /// Replies once this ticket is durable: only for replies that depend on no later write.
    pub fn reply_after(&mut self, after: Ticket, to: RequestId, reply: Reply) {
        self.push(Effect::Reply { after, to, reply });
    }

    /// Replies without waiting for the disk: only for replies that are safe for another reason.
    #[inline]
    pub fn reply_at_once(&mut self, to: RequestId, reply: Reply) {
        self.push(Effect::Reply { after: Ticket::NONE, to, reply });
    }

    /// Sets or moves a timer.
    #[inline]
    pub fn set_timer(&mut self, timer: R::Timer, at: Time) {
        self.push(Effect::SetTimer { timer, at });
    }

    /// Reports an event to logs, traces and coverage counters.
    pub fn note(&mut self, note: R::Note) {
        self.push(Effect::Note(note));
    }

    /// Lets everything leave without waiting for the disk: for a planted bug.
    pub(crate) fn wait_for_nothing(&mut self) {
        for effect in &mut self.list {
            if let Effect::Send { after, .. } | Effect::Reply { after, .. } = effect {
                *after = Ticket::NONE;
            }
        }
    }

    /// Whether there are none to take.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Takes the effects collected so far, in order.
    pub fn drain(&mut self) -> std::vec::Drain<'_, Effect<R>> {
        self.bytes = 0;
        self.list.drain(..)
    }

    /// The same for hosts with a list to spare, which must be empty: no effect is moved.
    pub fn swap(&mut self, spare: &mut Vec<Effect<R>>) {
        self.bytes = 0;
        std::mem::swap(&mut self.list, spare);
    }

    /// Whether a step was ended because it had more effects than any needs.
    pub fn is_endless(&self) -> bool {
        self.endless
    }

    #[inline(always)]
    fn push(&mut self, effect: Effect<R>) {
        self.list.push(effect);
        if self.list.len() > UNWEIGHED {
            self.weigh();
        }
    }

    /// Counts the latest effect of many.
    ///
    /// # Panics
    /// When there are so many that the step must be in an endless loop. Nothing else can end it, and it
    /// would take all memory.
    #[cold]
    fn weigh(&mut self) {
        self.bytes += self.list.last().map_or(0, Effect::size);
        let (count, megabytes) = (self.list.len(), self.bytes >> 20);
        self.endless = count >= EFFECTS_MAX || self.bytes >= BYTES_MAX;
        assert!(!self.endless, "{count} effects of {megabytes} MB in one step: an endless loop");
    }
}

impl<R: Replica> Effect<R> {
    /// Its approximate size in bytes.
    fn size(&self) -> usize {
        let mut size = Size(0);
        // Writing to it never fails, and what cannot be serialized cannot be sent either.
        let _ = match self {
            Effect::Persist { writes, .. } => serde_json::to_writer(&mut size, writes),
            Effect::Send { message, .. } => serde_json::to_writer(&mut size, message),
            Effect::Reply { reply, .. } => serde_json::to_writer(&mut size, reply),
            Effect::SetTimer { .. } | Effect::Note(_) => Ok(()),
        };
        size.0
    }
}

/// Counts the bytes that are written to it.
struct Size(usize);

impl io::Write for Size {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{self, AssertUnwindSafe};

    use super::*;
    use crate::kv::{Output, Value};
    use crate::raft::Raft;
    use crate::replica::Refusal;

    #[test]
    fn effects_wait_for_what_was_persisted_before_them() {
        let mut out = Effects::<Raft>::default();
        out.reply(RequestId(1), Err(Refusal::Busy));
        let ticket = out.persist(Vec::new());
        out.reply(RequestId(2), Err(Refusal::Busy));
        out.reply_at_once(RequestId(3), Err(Refusal::Busy));
        let afters: Vec<_> = out
            .drain()
            .filter_map(|effect| match effect {
                Effect::Reply { after, .. } => Some(after),
                _ => None,
            })
            .collect();
        assert_eq!(afters, [Ticket::NONE, ticket, Ticket::NONE]);
    }

    /// Whether so many replies of a size are ended as an endless loop.
    fn is_endless(count: u64, bytes: usize) -> bool {
        let mut out = Effects::<Raft>::default();
        let value = Output::Value(Value::text(&"x".repeat(bytes)));
        let replies = || (0..count).for_each(|id| out.reply(RequestId(id), Ok(value.clone())));
        let ended = panic::catch_unwind(AssertUnwindSafe(replies)).is_err();
        assert_eq!(ended, out.is_endless());
        ended
    }

    #[test]
    fn a_step_that_goes_on_for_ever_is_ended_before_memory_is() {
        assert!(!is_endless(50_000, 1), "clients may be many");
        assert!(is_endless(u64::MAX, 1));
        assert!(!is_endless(1_000, 1 << 20), "and states may be large");
        assert!(is_endless(2_000, 1 << 20));
    }

    #[test]
    fn what_is_taken_is_no_longer_counted() {
        let mut out = Effects::<Raft>::default();
        for _ in 0..3 {
            (0..60_000).for_each(|id| out.reply(RequestId(id), Err(Refusal::Busy)));
            assert_eq!(out.drain().count(), 60_000);
        }
    }
}
