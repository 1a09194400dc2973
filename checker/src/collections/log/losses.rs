//! Decides for each message whether it was delivered, lost, or not reached by any consumer.

use rustc_hash::FxHashSet;

use super::super::happened;
use super::filing::{Read, Sent, Start};
use super::{Case, Proof, both};
use crate::history::{Operation, Value};

/// What became of a send.
pub(super) enum Delivery {
    /// The message was read, and no later read of the whole log lacks it.
    Delivered,
    Lost(Proof),
    /// The send was acknowledged, and no consumer has read as far as the message.
    Unread,
    /// The send is indeterminate, or an indeterminate poll may have consumed the message.
    Excused,
}

/// The reads of one log, indexed to find those that passed a message.
pub(super) struct Losses<'a, 'h> {
    case: &'a Case<'a, 'h>,
    /// Each read of the whole log, with its messages.
    wholes: Vec<(Operation<'h>, FxHashSet<&'a Value>)>,
    by_offset: Frontier<'a, 'h>,
    /// By the rank at which the message's send was invoked.
    by_send: Frontier<'a, 'h>,
}

impl<'a, 'h> Losses<'a, 'h> {
    pub(super) fn new(case: &'a Case<'a, 'h>) -> Self {
        let wholes = case.log.runs.iter().filter_map(|run| match run.start {
            Start::Whole(by) => Some((by, run.read.iter().map(|read| &read.message).collect())),
            Start::Anywhere | Start::At(..) => None,
        });
        let invoked =
            |read: &'a Read<'h>| Some((i64::from(case.first_send(&read.message)?.by.call()), read));
        Losses {
            case,
            wholes: wholes.collect(),
            by_offset: Frontier::new(case.log.reads().map(|read| (read.offset, read)).collect()),
            by_send: Frontier::new(case.log.reads().filter_map(invoked).collect()),
        }
    }

    pub(super) fn delivery(&self, sent: &Sent<'_>) -> Delivery {
        let first = self.case.first.get(&sent.message).copied();
        if let Some(proof) = self.missing_from_whole(sent, first) {
            return Delivery::Lost(proof);
        }
        if first.is_some() {
            return Delivery::Delivered;
        }
        if !happened(&sent.by) {
            return Delivery::Excused;
        }
        let later = match sent.offset {
            Some(offset) => self.by_offset.first_above(offset),
            // Without an offset, a message that was sent after the acknowledgement is known to be later.
            None => self.by_send.first_above(i64::from(sent.by.ret())),
        };
        match later {
            None => Delivery::Unread,
            Some(later) if self.case.may_have_been_polled(&sent.message, later.by.ret()) => {
                Delivery::Excused
            }
            Some(later) => Delivery::Lost(both(
                (sent.by, sent.described()),
                ", and nobody ever read it, though ",
                (later.by, format!("read on to offset {}", later.offset)),
            )),
        }
    }

    /// Finds a read of the whole log that lacks the message, though it began after the message was
    /// acknowledged or read.
    fn missing_from_whole(&self, sent: &Sent<'_>, first: Option<&Read<'_>>) -> Option<Proof> {
        let earlier_read = first.filter(|read| read.by.ret() < sent.by.ret());
        let known = earlier_read.map_or(sent.by, |read| read.by);
        let mut wholes = self.wholes.iter();
        let (whole, _) =
            wholes.find(|(by, read)| by.call() > known.ret() && !read.contains(&sent.message))?;
        let did = match earlier_read {
            Some(read) => format!("read {}", read.message),
            None => sent.described(),
        };
        let between = match first {
            Some(_) => ", and it was missing when ",
            None => ", and nobody ever read it, though ",
        };
        Some(both((known, did), between, (*whole, "read the whole log".to_owned())))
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
