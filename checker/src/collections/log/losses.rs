//! Decides for each message whether it was delivered, lost, or not reached by any consumer.

use rustc_hash::FxHashSet;

use super::super::succeeded;
use super::grouping::{ReadRecord, SentMessage, StartPosition};
use super::{Counterexample, LogIndex, describe_operation_pair};
use crate::history::{Operation, Value};

/// The delivery status of a sent message.
pub(super) enum DeliveryStatus {
    /// The message was read, and no later read of the whole log lacks it.
    Delivered,
    Lost(Counterexample),
    /// The send was acknowledged, and no consumer has read as far as the message.
    Unread,
    /// The message was never read, but is not provably lost: its send is indeterminate, or an
    /// indeterminate poll may have consumed it.
    Inconclusive,
}

/// Finds lost messages in one log. Indexes the reads, to find those that returned a later message
/// than a given one.
pub(super) struct LossDetector<'a, 'h> {
    indexed: &'a LogIndex<'a, 'h>,
    /// Each read of the whole log, with its messages.
    full_reads: Vec<(Operation<'h>, FxHashSet<&'a Value>)>,
    by_offset: EarliestReadIndex<'a, 'h>,
    /// The reads, indexed by when the message that they returned was sent (the send's position in
    /// the history).
    by_send: EarliestReadIndex<'a, 'h>,
}

impl<'a, 'h> LossDetector<'a, 'h> {
    pub(super) fn new(indexed: &'a LogIndex<'a, 'h>) -> Self {
        let full_reads = indexed.log.sequences.iter().filter_map(|sequence| match sequence.start {
            StartPosition::FullRead(by) => {
                Some((by, sequence.read.iter().map(|read| &read.message).collect()))
            }
            StartPosition::Unknown | StartPosition::At(..) => None,
        });
        let invoked = |read: &'a ReadRecord<'h>| {
            Some((i64::from(indexed.first_send(&read.message)?.by.call()), read))
        };
        LossDetector {
            indexed,
            full_reads: full_reads.collect(),
            by_offset: EarliestReadIndex::new(
                indexed.log.reads().map(|read| (read.offset, read)).collect(),
            ),
            by_send: EarliestReadIndex::new(indexed.log.reads().filter_map(invoked).collect()),
        }
    }

    pub(super) fn delivery_status(&self, sent: &SentMessage<'_>) -> DeliveryStatus {
        let first = self.indexed.first.get(&sent.message).copied();
        if let Some(proof) = self.find_full_read_lacking_message(sent, first) {
            return DeliveryStatus::Lost(proof);
        }
        if first.is_some() {
            return DeliveryStatus::Delivered;
        }
        if !succeeded(&sent.by) {
            return DeliveryStatus::Inconclusive;
        }
        let later = match sent.offset {
            Some(offset) => self.by_offset.earliest_read_above(offset),
            // The send returned no offset, so use real time instead: any message whose send was
            // invoked after this send completed comes later in the log.
            None => self.by_send.earliest_read_above(i64::from(sent.by.ret())),
        };
        match later {
            None => DeliveryStatus::Unread,
            Some(later) if self.indexed.may_have_been_polled(&sent.message, later.by.ret()) => {
                DeliveryStatus::Inconclusive
            }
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
        let earlier_read = first.filter(|read| read.by.ret() < sent.by.ret());
        let known = earlier_read.map_or(sent.by, |read| read.by);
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
            (known, action),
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
