//! Loads the network messages that were recorded during a run, and matches each sent message with
//! its delivery or loss.

use std::collections::BTreeMap;

use rashomon_harness::internal::run_files::messages::{Event, read};
use rashomon_harness::run::run_dir::RunDir;

use super::message_diagram::Delivery;

/// A recorded network message. Its times come from the message recorder's clock, which starts
/// earlier than the history's.
#[derive(Debug)]
pub(crate) struct RecordedMessage {
    pub(crate) id: u64,
    pub(crate) sent: u64,
    pub(crate) src: String,
    pub(crate) dest: String,
    /// The node that actually sent the message, if it differs from the claimed sender `src`.
    pub(crate) via: Option<String>,
    pub(crate) kind: String,
    pub(crate) body: String,
    /// Length of the body in bytes, before truncation.
    pub(crate) bytes: usize,
    pub(crate) end: Delivery,
    /// The reason why the message was lost, if it was.
    pub(crate) reason: String,
}

impl RecordedMessage {
    pub(crate) fn sender(&self) -> &str {
        self.via.as_ref().unwrap_or(&self.src)
    }

    pub(crate) fn is_error(&self) -> bool {
        self.kind == "error"
    }
}

#[derive(Debug, Default)]
pub(crate) struct MessageRecord {
    /// The messages, in the order in which they were sent.
    pub(crate) messages: Vec<RecordedMessage>,
    /// The time on the message recorder's clock at which the history starts.
    pub(crate) origin: u64,
    /// Maps each node's name in the history to its name in messages.
    pub(crate) nodes: BTreeMap<String, String>,
    /// The reason for each gap in which messages were not recorded, keyed by the index of the first
    /// message after the gap.
    pub(crate) gaps: BTreeMap<usize, String>,
}

impl MessageRecord {
    pub(crate) fn read(directory: &RunDir) -> Self {
        let mut record = MessageRecord::default();
        read(directory, |event| record.apply_event(event));
        record
    }

    fn apply_event(&mut self, event: Event) {
        match event {
            Event::Begin { time_ns, nodes } => (self.origin, self.nodes) = (time_ns, nodes),
            Event::Send { time_ns: sent, id, src, dest, via, kind, body, bytes } => {
                let (end, reason) = (Delivery::Unknown, String::new());
                let message =
                    RecordedMessage { id, sent, src, dest, via, kind, body, bytes, end, reason };
                self.messages.push(message);
            }
            Event::Recv { time_ns, id } => {
                self.set_delivery(id, Delivery::Arrived(time_ns), String::new());
            }
            Event::Lost { id, reason, .. } => self.set_delivery(id, Delivery::Lost, reason),
            Event::Gap { reason } => _ = self.gaps.insert(self.messages.len(), reason),
            _ => {}
        }
    }

    fn set_delivery(&mut self, id: u64, end: Delivery, reason: String) {
        if let Ok(index) = self.messages.binary_search_by_key(&id, |message| message.id) {
            let message = &mut self.messages[index];
            (message.end, message.reason) = (end, reason);
        }
    }

    /// Returns the index of the first message sent at or after the history time `time_ns`.
    pub(crate) fn first_index_at_time(&self, time_ns: u64) -> usize {
        let time = self.origin.saturating_add(time_ns);
        self.messages.partition_point(|message| message.sent < time)
    }

    /// Translates a node's name in the history to its name in messages.
    pub(crate) fn message_name_of_node<'a>(&'a self, node: &'a str) -> &'a str {
        self.nodes.get(node).map_or(node, String::as_str)
    }
}
