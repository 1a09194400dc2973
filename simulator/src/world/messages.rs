//! Records the messages between nodes, including lost ones, and the nodes' logs, so that a report can
//! show what led to a violation.

use std::collections::{BTreeMap, VecDeque};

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

/// The time before and after the interval in which log lines are recorded too, in nanoseconds.
const LOG_MARGIN_NS: u64 = 3_000_000_000;
/// Maximum number of log lines. The latest are kept.
const MAX_LOG_LINES: usize = 100_000;

/// Something that a node did, such as winning an election.
#[derive(Clone, Debug)]
pub struct LogLine {
    /// The time, in nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The node.
    pub node: NodeId,
    /// What it did, without its name.
    pub text: String,
}

/// Collects the messages within a time interval, and the log lines around it.
#[derive(Clone, Debug)]
pub(crate) struct MessageRecorder {
    interval: TimeRange,
    pub(crate) messages: Vec<MessageLine>,
    pub(crate) log_lines: VecDeque<LogLine>,
    /// The commit index of each node after its last step.
    committed: BTreeMap<NodeId, u64>,
}

impl MessageRecorder {
    pub(crate) fn new(interval: TimeRange) -> Self {
        MessageRecorder {
            interval,
            messages: Vec::new(),
            log_lines: VecDeque::new(),
            committed: BTreeMap::new(),
        }
    }

    fn add_log_line(&mut self, time_ns: u64, node: NodeId, text: impl FnOnce() -> String) {
        let TimeRange { from_ns, to_ns } = self.interval;
        if (from_ns.saturating_sub(LOG_MARGIN_NS)..=to_ns + LOG_MARGIN_NS).contains(&time_ns) {
            if self.log_lines.len() == MAX_LOG_LINES {
                self.log_lines.pop_front();
            }
            self.log_lines.push_back(LogLine { time_ns, node, text: text() });
        }
    }
}

impl<R: Replica, W> World<R, W> {
    /// Records what `node` did in the event log and the message recorder, if they are enabled.
    pub(super) fn log_for(&mut self, node: NodeId, text: impl Fn() -> String) {
        self.log(|| format!("{node} {}", text()));
        if let Some(recorder) = &mut self.message_recorder {
            recorder.add_log_line(self.now, node, text);
        }
    }

    /// Records a log line if the last step of `node` has raised its commit index.
    #[cold]
    pub(super) fn record_commit(&mut self, node: NodeId) {
        let Some(index) = self.core(node).map(|core| core.status().commit_index) else { return };
        if let Some(recorder) = &mut self.message_recorder
            && recorder.committed.insert(node, index).unwrap_or(0) < index
        {
            recorder.add_log_line(self.now, node, || format!("commits up to entry {index}"));
        }
    }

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
        if let Some(MessageRecorder { interval, messages, .. }) = &mut self.message_recorder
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
