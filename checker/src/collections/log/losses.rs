//! Decides for each message whether it was delivered, lost, or not reached by any consumer.
//!
//! A message is lost if a `read` of the whole log lacks it, although it was acknowledged or read
//! earlier. It is also lost if it was acknowledged and never read, but a later message was read.
//! That case is undecided if an indeterminate poll by a consumer assigned to the log could have
//! consumed it, unless the later message's consumer had moved to the beginning.
//!
//! The records that a failed or indeterminate transaction polled must agree with the log, but those
//! of a failed one do not count as read. Two transactions may poll the same record.

use rustc_hash::FxHashSet;

use super::grouping::{ReadRecord, SentMessage, StartPosition};
use super::{Counterexample, LogIndex, describe_operation_pair};
use crate::history::operation::{Operation, Outcome};
use crate::history::value::Value;

/// The delivery status of a sent message.
pub(super) enum DeliveryStatus {
    /// The message was read, and no later read of the whole log lacks it.
    Delivered,
    Lost(Counterexample),
    /// The send was acknowledged, and no consumer has read as far as the message.
    Unread,
    /// Later messages were read and this one was not, but an indeterminate poll may have consumed it.
    MaybeConsumed,
    /// The send is indeterminate, and nothing shows that it took effect.
    MaybeNotSent,
}

/// Finds lost messages in one log. Indexes the reads, to find those that returned a later message
/// than a given one.
pub(super) struct LossDetector<'a, 'h> {
    indexed: &'a LogIndex<'a, 'h>,
    /// Each read of the whole log, with its messages.
    full_reads: Vec<(Operation<'h>, FxHashSet<&'a Value>)>,
    /// The messages that indeterminate polls list.
    maybe_delivered: FxHashSet<&'a Value>,
    all: LaterReads<'a, 'h>,
    /// The reads of consumers that started at the beginning, and so skip nothing that others consumed.
    from_beginning: LaterReads<'a, 'h>,
}

/// Finds reads of messages that are later in the log than a given one.
struct LaterReads<'a, 'h> {
    by_offset: EarliestReadIndex<'a, 'h>,
    /// The reads, indexed by when the message that they returned was sent (the send's position in
    /// the history).
    by_send: EarliestReadIndex<'a, 'h>,
}

impl<'a, 'h> LaterReads<'a, 'h> {
    fn new(indexed: &LogIndex<'a, 'h>, reads: &[&'a ReadRecord<'h>]) -> Self {
        let invoked = |read: &&'a ReadRecord<'h>| {
            Some((i64::from(indexed.first_send(&read.message)?.by.call()), *read))
        };
        LaterReads {
            by_offset: EarliestReadIndex::new(reads.iter().map(|it| (it.offset, *it)).collect()),
            by_send: EarliestReadIndex::new(reads.iter().filter_map(invoked).collect()),
        }
    }

    /// Returns the earliest-completing read of a message after that of `sent`.
    fn after(&self, sent: &SentMessage<'_>) -> Option<&'a ReadRecord<'h>> {
        match sent.offset {
            Some(offset) => self.by_offset.earliest_read_above(offset),
            // The send returned no offset, so use real time instead: any message whose send was
            // invoked after this one was stored comes later in the log.
            None => self.by_send.earliest_read_above(i64::from(sent.stored?.ret())),
        }
    }
}

impl<'a, 'h> LossDetector<'a, 'h> {
    pub(super) fn new(indexed: &'a LogIndex<'a, 'h>) -> Self {
        let full_reads = indexed.log.sequences.iter().filter_map(|sequence| match sequence.start {
            StartPosition::FullRead(by) => {
                Some((by, sequence.read.iter().map(|read| &read.message).collect()))
            }
            _ => None,
        });
        let rewound = indexed
            .log
            .sequences
            .iter()
            .filter(|it| matches!(it.start, StartPosition::Beginning(_)));
        let uncommitted = indexed.log.uncommitted_polls.iter().flat_map(|poll| &poll.read);
        LossDetector {
            indexed,
            full_reads: full_reads.collect(),
            maybe_delivered: uncommitted
                .filter(|it| it.by.outcome() == Outcome::Info)
                .map(|it| &it.message)
                .collect(),
            all: LaterReads::new(indexed, &Vec::from_iter(indexed.log.reads())),
            from_beginning: LaterReads::new(
                indexed,
                &Vec::from_iter(rewound.flat_map(|it| &it.read)),
            ),
        }
    }

    pub(super) fn delivery_status(&self, sent: &SentMessage<'_>) -> DeliveryStatus {
        let first = self.indexed.first.get(&sent.message).copied();
        if let Some(proof) = self.find_full_read_lacking_message(sent, first) {
            return DeliveryStatus::Lost(proof);
        }
        // A poll that timed out while committing may still list what it read.
        if first.is_some() || self.maybe_delivered.contains(&sent.message) {
            return DeliveryStatus::Delivered;
        }
        if sent.stored.is_none() {
            return DeliveryStatus::MaybeNotSent;
        }
        let Some(later) = self.all.after(sent) else { return DeliveryStatus::Unread };
        let is_excused = self.indexed.may_have_been_polled(&sent.message, later.by.ret());
        match if is_excused { self.from_beginning.after(sent) } else { Some(later) } {
            None => DeliveryStatus::MaybeConsumed,
            Some(later) => DeliveryStatus::Lost(describe_operation_pair(
                (sent.by, sent.describe_send()),
                ", but it was never read, although ",
                (later.by, format!("read the later offset {}", later.offset)),
            )),
        }
    }

    /// Finds a read of the whole log that lacks the message of `sent`, although the read was
    /// invoked after that message was acknowledged or first read.
    fn find_full_read_lacking_message(
        &self,
        sent: &SentMessage<'_>,
        first: Option<&ReadRecord<'_>>,
    ) -> Option<Counterexample> {
        let earlier_read =
            first.filter(|read| sent.stored.is_none_or(|it| read.by.ret() <= it.ret()));
        let known = earlier_read.map(|read| read.by).or(sent.stored)?;
        let mut full_reads = self.full_reads.iter();
        let (whole, _) = full_reads
            .find(|(by, read)| by.call() > known.ret() && !read.contains(&sent.message))?;
        let action = match earlier_read {
            Some(read) => format!("read {}", read.message),
            None => sent.describe_send(),
        };
        let separator = match first {
            Some(_) => ", but it was missing when ",
            None => ", but it was never read, although ",
        };
        Some(describe_operation_pair(
            (earlier_read.map_or(sent.by, |read| read.by), action),
            separator,
            (*whole, "read the whole log".to_owned()),
        ))
    }
}

/// Reads sorted by a position, such as their offset. Each entry holds the earliest-completing read
/// at that position or a higher one.
struct EarliestReadIndex<'a, 'h>(Vec<(i64, &'a ReadRecord<'h>)>);

impl<'a, 'h> EarliestReadIndex<'a, 'h> {
    fn new(mut reads: Vec<(i64, &'a ReadRecord<'h>)>) -> Self {
        reads.sort_by_key(|(position, _)| *position);
        for index in (1..reads.len()).rev() {
            if reads[index].1.by.ret() < reads[index - 1].1.by.ret() {
                reads[index - 1].1 = reads[index].1;
            }
        }
        EarliestReadIndex(reads)
    }

    /// Returns the earliest-completing read among those whose position is greater than `position`.
    fn earliest_read_above(&self, position: i64) -> Option<&'a ReadRecord<'h>> {
        self.0.get(self.0.partition_point(|(at, _)| *at <= position)).map(|(_, read)| *read)
    }
}
