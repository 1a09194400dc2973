//! Decides whether an indeterminate poll may have consumed a message.
//!
//! A history has no result for such a poll. Its client may nevertheless have received records and
//! committed their offsets, so the next consumer may legitimately start after those records.

use crate::history::operation::Operation;

/// A set of indeterminate or unfinished polls.
pub(super) struct IndeterminatePolls {
    /// For each poll, in invocation order: the position of its invocation in the history, and the
    /// latest end time of this poll and all earlier ones.
    polls: Vec<(u32, u64)>,
    /// Whether the end times in `polls` are timestamps. Otherwise they are the event numbers of the
    /// `info` completions.
    is_timed: bool,
}

impl IndeterminatePolls {
    pub(super) fn new(polls: &[Operation<'_>], is_timed: bool) -> Self {
        let end = |poll: &Operation<'_>| match is_timed {
            true => poll.return_time(),
            false => poll.return_place().map(|place| u64::from(place.event)),
        };
        let mut polls: Vec<_> =
            polls.iter().map(|poll| (poll.call(), end(poll).unwrap_or(u64::MAX))).collect();
        polls.sort_unstable();
        let mut latest = 0;
        for (_, end) in &mut polls {
            latest = latest.max(*end);
            *end = latest;
        }
        IndeterminatePolls { polls, is_timed }
    }

    /// Returns whether some poll may have consumed the message of `send`: the poll was invoked
    /// before history position `before`, and had not ended when `send` was invoked.
    pub(super) fn may_have_read(&self, send: Operation<'_>, before: u32) -> bool {
        let sent = match self.is_timed {
            true => send.call_time().unwrap_or(0),
            false => u64::from(send.call_place().event),
        };
        let invoked = self.polls.partition_point(|(call, _)| *call < before);
        self.polls[..invoked].last().is_some_and(|(_, end)| *end >= sent)
    }
}
