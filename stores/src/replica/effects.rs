//! The buffer in which a protocol core collects its effects: the disk writes, messages, replies and
//! timers that the live node or simulator must execute.

use std::io;

use super::{Effect, NodeId, Replica, Reply, RequestId, Ticket, Time, Write};

/// Collects the actions that a protocol core requests while handling an input. The same instance
/// must be used until the node crashes, because it also numbers the disk writes.
#[derive(Clone, Debug)]
pub struct Effects<R: Replica> {
    list: Vec<Effect<R>>,
    last_ticket: Ticket,
    /// Total size in bytes of the effects after the first [`EFFECTS_BEFORE_SIZE_CHECK`].
    bytes: usize,
    endless: bool,
}

/// Maximum number of effects for one input; reaching it is treated as an infinite loop. A correct
/// protocol produces at most a few thousand.
const EFFECTS_PER_INPUT_MAX: usize = 100_000;
/// Maximum total size in bytes of the effects for one input; reaching it is treated as an infinite
/// loop.
const EFFECT_BYTES_PER_INPUT_MAX: usize = 64 << 20;
/// Number of effects that one input may produce before their sizes are measured. Measuring is slow,
/// and few inputs produce more.
const EFFECTS_BEFORE_SIZE_CHECK: usize = 1_000;

impl<R: Replica> Default for Effects<R> {
    fn default() -> Self {
        Effects { list: Vec::new(), last_ticket: Ticket::NONE, bytes: 0, endless: false }
    }
}

impl<R: Replica> Effects<R> {
    /// Starts an atomic batch of disk writes, and returns its sequence number. By default, later
    /// messages and replies wait until the batch is durable.
    pub fn persist(&mut self, writes: Vec<Write<R::Record>>) -> Ticket {
        self.last_ticket = Ticket(self.last_ticket.0 + 1);
        self.push(Effect::Persist { ticket: self.last_ticket, writes });
        self.last_ticket
    }

    /// Returns the sequence number of the latest batch of disk writes, or [`Ticket::NONE`] if there
    /// is none.
    pub(crate) fn last_ticket(&self) -> Ticket {
        self.last_ticket
    }

    /// Sends `message` to a peer once all earlier disk writes are durable.
    #[inline]
    pub fn send(&mut self, to: NodeId, message: R::Message) {
        self.push(Effect::Send { after: self.last_ticket, to, message });
    }

    /// Sends `message` to a peer without waiting for the disk. Use only for messages that depend on
    /// no pending write.
    #[inline]
    pub(crate) fn send_at_once(&mut self, to: NodeId, message: R::Message) {
        self.push(Effect::Send { after: Ticket::NONE, to, message });
    }

    /// Replies to a client once all earlier disk writes are durable.
    pub fn reply(&mut self, to: RequestId, reply: Reply) {
        self.push(Effect::Reply { after: self.last_ticket, to, reply });
    }

    /// Replies to a client once the disk writes up to sequence number `after` are durable. Use only
    /// for replies that depend on no later write.
    pub(crate) fn reply_after(&mut self, after: Ticket, to: RequestId, reply: Reply) {
        self.push(Effect::Reply { after, to, reply });
    }

    /// Replies to a client without waiting for the disk. Use only for replies that depend on no
    /// pending write.
    #[inline]
    pub(crate) fn reply_at_once(&mut self, to: RequestId, reply: Reply) {
        self.push(Effect::Reply { after: Ticket::NONE, to, reply });
    }

    /// Sets or reschedules a timer.
    #[inline]
    pub fn set_timer(&mut self, timer: R::Timer, at: Time) {
        self.push(Effect::SetTimer { timer, at });
    }

    /// Emits a diagnostic event, for logging, tracing and coverage counters.
    pub fn note(&mut self, note: R::Note) {
        self.push(Effect::Note(note));
    }

    /// Makes all collected messages and replies skip waiting for the disk. Used by a planted bug.
    pub(crate) fn skip_durability_waits(&mut self) {
        for effect in &mut self.list {
            if let Effect::Send { after, .. } | Effect::Reply { after, .. } = effect {
                *after = Ticket::NONE;
            }
        }
    }

    #[inline(always)]
    fn push(&mut self, effect: Effect<R>) {
        self.list.push(effect);
        if self.list.len() > EFFECTS_BEFORE_SIZE_CHECK {
            self.check_limits();
        }
    }

    /// Adds the size of the latest effect to the total, and enforces the limits on the effects of
    /// one input.
    ///
    /// # Panics
    /// Panics if a limit is reached. A panic is the only way to stop an infinite loop in the
    /// protocol before it exhausts memory.
    #[cold]
    fn check_limits(&mut self) {
        self.bytes += self.list.last().map_or(0, Effect::size);
        let (count, megabytes) = (self.list.len(), self.bytes >> 20);
        self.endless = count >= EFFECTS_PER_INPUT_MAX || self.bytes >= EFFECT_BYTES_PER_INPUT_MAX;
        assert!(!self.endless, "{count} effects of {megabytes} MB in one step: an endless loop");
    }
}

#[doc(hidden)]
impl<R: Replica> Effects<R> {
    /// Returns `true` if there are no collected effects.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Takes the effects collected so far, in order.
    pub fn drain(&mut self) -> std::vec::Drain<'_, Effect<R>> {
        self.bytes = 0;
        self.list.drain(..)
    }

    /// Takes the collected effects by swapping buffers with `spare`, which must be empty. Unlike
    /// [`drain`](Self::drain), this does not copy the effects.
    pub fn swap(&mut self, spare: &mut Vec<Effect<R>>) {
        self.bytes = 0;
        std::mem::swap(&mut self.list, spare);
    }

    /// Returns `true` if the handling of an input was aborted as an infinite loop, because it
    /// produced too many effects.
    pub fn is_endless(&self) -> bool {
        self.endless
    }
}

impl<R: Replica> Effect<R> {
    /// Returns the approximate size in bytes.
    fn size(&self) -> usize {
        let mut size = ByteCounter(0);
        // Ignore errors: counting bytes never fails, and an effect that cannot be serialized cannot
        // be sent either.
        let _ = match self {
            Effect::Persist { writes, .. } => serde_json::to_writer(&mut size, writes),
            Effect::Send { message, .. } => serde_json::to_writer(&mut size, message),
            Effect::Reply { reply, .. } => serde_json::to_writer(&mut size, reply),
            Effect::SetTimer { .. } | Effect::Note(_) => Ok(()),
        };
        size.0
    }
}

/// A writer that only counts bytes.
struct ByteCounter(usize);

impl io::Write for ByteCounter {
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
    use crate::kv::Output;
    use crate::kv::value::Value;
    use crate::raft::Raft;
    use crate::replica::Refusal;

    #[test]
    fn replies_wait_for_earlier_writes() {
        let mut out = Effects::<Raft>::default();
        out.reply(RequestId(1), Err(Refusal::Busy));
        let ticket = out.persist(Vec::new());
        out.reply(RequestId(2), Err(Refusal::Busy));
        out.reply_at_once(RequestId(3), Err(Refusal::Busy));
        let tickets: Vec<_> = out
            .drain()
            .filter_map(|effect| match effect {
                Effect::Reply { after, .. } => Some(after),
                _ => None,
            })
            .collect();
        assert_eq!(tickets, [Ticket::NONE, ticket, Ticket::NONE]);
    }

    /// Returns `true` if `count` replies of `bytes` bytes each trigger the infinite-loop guard.
    fn triggers_loop_guard(count: u64, bytes: usize) -> bool {
        let mut out = Effects::<Raft>::default();
        let value = Output::Value(Value::text(&"x".repeat(bytes)));
        let replies = || (0..count).for_each(|id| out.reply(RequestId(id), Ok(value.clone())));
        let panicked = panic::catch_unwind(AssertUnwindSafe(replies)).is_err();
        assert_eq!(panicked, out.is_endless());
        panicked
    }

    #[test]
    fn infinite_loop_panics_before_memory_runs_out() {
        assert!(!triggers_loop_guard(50_000, 1), "many small replies are allowed");
        assert!(triggers_loop_guard(u64::MAX, 1));
        assert!(!triggers_loop_guard(1_000, 1 << 20), "a few large replies are allowed");
        assert!(triggers_loop_guard(2_000, 1 << 20));
    }

    #[test]
    fn drained_effects_do_not_count_towards_the_infinite_loop_limit() {
        let mut out = Effects::<Raft>::default();
        for _ in 0..3 {
            (0..60_000).for_each(|id| out.reply(RequestId(id), Err(Refusal::Busy)));
            assert_eq!(out.drain().count(), 60_000);
        }
    }
}
