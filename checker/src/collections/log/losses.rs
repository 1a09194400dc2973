//! Decides for each message whether it was delivered, lost, or not reached by any consumer.

use rustc_hash::FxHashSet;

use super::super::succeeded;
use super::grouping::{Read, Sent, Start};
use super::{LogIndex, Proof, both};
use crate::history::{Operation, Value};

/// The delivery status of a sent message.
pub(super) enum Delivery {
    /// The message was read, and no later read of the whole log lacks it.
    Delivered,
    Lost(Proof),
    /// The send was acknowledged, and no consumer has read as far as the message.
    Unread,
    /// The send is indeterminate, or an indeterminate poll may have consumed the message.
    Excused,
}

/// The reads of one log, indexed to find those that went past a given message.
pub(super) struct Losses<'a, 'h> {
    indexed: &'a LogIndex<'a, 'h>,
    /// Each read of the whole log, with its messages.
    full_reads: Vec<(Operation<'h>, FxHashSet<&'a Value>)>,
    by_offset: Frontier<'a, 'h>,
    /// The reads, indexed by the invocation rank of their message's send.
    by_send: Frontier<'a, 'h>,
}

impl<'a, 'h> Losses<'a, 'h> {
    pub(super) fn new(indexed: &'a LogIndex<'a, 'h>) -> Self {
        let full_reads = indexed.log.runs.iter().filter_map(|run| match run.start {
            Start::Whole(by) => Some((by, run.read.iter().map(|read| &read.message).collect())),
            Start::Anywhere | Start::At(..) => None,
        });
        let invoked = |read: &'a Read<'h>| {
            Some((i64::from(indexed.first_send(&read.message)?.by.call()), read))
        };
        Losses {
            indexed,
            full_reads: full_reads.collect(),
            by_offset: Frontier::new(indexed.log.reads().map(|read| (read.offset, read)).collect()),
            by_send: Frontier::new(indexed.log.reads().filter_map(invoked).collect()),
        }
    }

    pub(super) fn delivery(&self, sent: &Sent<'_>) -> Delivery {
        let first = self.indexed.first.get(&sent.message).copied();
        if let Some(proof) = self.missing_from_full_read(sent, first) {
            return Delivery::Lost(proof);
        }
        if first.is_some() {
            return Delivery::Delivered;
        }
        if !succeeded(&sent.by) {
            return Delivery::Excused;
        }
        let later = match sent.offset {
            Some(offset) => self.by_offset.first_above(offset),
            // Without an offset, a message that was sent after the acknowledgement is known to be later.
            None => self.by_send.first_above(i64::from(sent.by.ret())),
        };
        match later {
            None => Delivery::Unread,
            Some(later) if self.indexed.may_have_been_polled(&sent.message, later.by.ret()) => {
                Delivery::Excused
            }
            Some(later) => Delivery::Lost(both(
                (sent.by, sent.described()),
                ", but it was never read, although ",
                (later.by, format!("read the later offset {}", later.offset)),
            )),
        }
    }

    /// Finds a read of the whole log that lacks the message, though it began after the message was
    /// acknowledged or read.
    fn missing_from_full_read(&self, sent: &Sent<'_>, first: Option<&Read<'_>>) -> Option<Proof> {
        let earlier_read = first.filter(|read| read.by.ret() < sent.by.ret());
        let known = earlier_read.map_or(sent.by, |read| read.by);
        let mut full_reads = self.full_reads.iter();
        let (whole, _) = full_reads
            .find(|(by, read)| by.call() > known.ret() && !read.contains(&sent.message))?;
        let action = match earlier_read {
            Some(read) => format!("read {}", read.message),
            None => sent.described(),
        };
        let separator = match first {
            Some(_) => ", but it was missing when ",
            None => ", but it was never read, although ",
        };
        Some(both((known, action), separator, (*whole, "read the whole log".to_owned())))
    }
}

/// Sorted positions, each with the read that completed first among those at or above it.
struct Frontier<'a, 'h>(Vec<(i64, &'a Read<'h>)>);

impl<'a, 'h> Frontier<'a, 'h> {
    fn new(mut reads: Vec<(i64, &'a Read<'h>)>) -> Self {
        reads.sort_by_key(|(position, _)| *position);
        for index in (1..reads.len()).rev() {
            if reads[index].1.by.ret() < reads[index - 1].1.by.ret() {
                reads[index - 1].1 = reads[index].1;
            }
        }
        Frontier(reads)
    }

    /// Returns the first read to complete among those above `position`.
    fn first_above(&self, position: i64) -> Option<&'a Read<'h>> {
        self.0.get(self.0.partition_point(|(at, _)| *at <= position)).map(|(_, read)| *read)
    }
}
