//! Records the messages between nodes, including lost ones, so that a report can show what led to a
//! violation.

use rashomon_checker::internal::common::text::truncate_with_ellipsis;
use rashomon_harness::internal::results::messages::{DeliveryStatus, MessageLine};
use rashomon_stores::replica::{NodeId, Replica};

use super::World;

/// A time interval, in nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeRange {
    /// Start of the interval, inclusive.
    pub from_ns: u64,
    /// End of the interval, inclusive.
    pub to_ns: u64,
}

/// Maximum number of characters recorded per message.
const MAX_MESSAGE_CHARS: usize = 600;

/// Collects the messages within a time interval.
#[derive(Clone, Debug)]
pub(crate) struct MessageRecorder {
    pub(crate) interval: TimeRange,
    pub(crate) messages: Vec<MessageLine>,
}

impl<R: Replica, W> World<R, W> {
    /// Records a message and its outcome in the event log and the message recorder, if they are
    /// enabled.
    #[inline]
    pub(super) fn record_message(
        &mut self,
        link: (NodeId, NodeId),
        status: DeliveryStatus,
        message: &R::Message,
    ) {
        if self.event_log.is_some() || self.message_recorder.is_some() {
            self.format_and_record_message(link, status, message);
        }
    }

    #[cold]
    fn format_and_record_message(
        &mut self,
        (from, to): (NodeId, NodeId),
        status: DeliveryStatus,
        message: &R::Message,
    ) {
        self.log(|| match status {
            DeliveryStatus::Arrived => format!("{from} -> {to}  {message:?}"),
            DeliveryStatus::Lost => format!("{from} -> {to}  lost: {message:?}"),
            DeliveryStatus::Cut => format!("{from} -> {to}  lost in a partition: {message:?}"),
            DeliveryStatus::Held => format!("{from} -> {to}  held: {message:?}"),
        });
        let now = self.now();
        if let Some(MessageRecorder { interval, messages }) = &mut self.message_recorder
            && (interval.from_ns..=interval.to_ns).contains(&now)
        {
            let contents = truncate_with_ellipsis(&format!("{message:?}"), MAX_MESSAGE_CHARS);
            let text = match R::label(message) {
                Some(label) => format!("{label}\n{contents}"),
                None => contents,
            };
            let (from, to) = (from.to_string(), to.to_string());
            messages.push(MessageLine { time_ns: now, from, to, fate: status, text });
        }
    }
}
