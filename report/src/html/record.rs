//! Loads a run's message record, and matches each sent message with its delivery or loss.

use std::collections::BTreeMap;

use rashomon_harness::run::messages::{Event, read};
use rashomon_harness::run::run_dir::RunDir;

use super::diagram::Delivery;

/// A recorded message. Times use the record's clock, not the history's.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) id: u64,
    pub(super) sent: u64,
    pub(super) src: String,
    pub(super) dest: String,
    /// The actual sender, if that is not `src`.
    pub(super) via: Option<String>,
    pub(super) kind: String,
    pub(super) body: String,
    /// Length of the body in bytes, before truncation.
    pub(super) bytes: usize,
    pub(super) end: Delivery,
    /// The reason why the message was lost, if it was.
    pub(super) reason: String,
}

impl Message {
    pub(super) fn sender(&self) -> &str {
        self.via.as_ref().unwrap_or(&self.src)
    }

    pub(super) fn is_error(&self) -> bool {
        self.kind == "error"
    }
}

#[derive(Debug, Default)]
pub(super) struct Record {
    /// The messages, in the order in which they were sent.
    pub(super) messages: Vec<Message>,
    /// The record time that corresponds to time zero in the history.
    pub(super) origin: u64,
    /// Maps each node's name in the history to its name in messages.
    pub(super) nodes: BTreeMap<String, String>,
    /// The reason for each gap in the record, keyed by the index of the next message.
    pub(super) gaps: BTreeMap<usize, String>,
}

impl Record {
    pub(super) fn read(directory: &RunDir) -> Self {
        let mut record = Record::default();
        read(directory, |event| record.add(event));
        record
    }

    fn add(&mut self, event: Event) {
        match event {
            Event::Begin { time_ns, nodes } => (self.origin, self.nodes) = (time_ns, nodes),
            Event::Send { time_ns: sent, id, src, dest, via, kind, body, bytes } => {
                let (end, reason) = (Delivery::Unknown, String::new());
                let message = Message { id, sent, src, dest, via, kind, body, bytes, end, reason };
                self.messages.push(message);
            }
            Event::Recv { time_ns, id } => self.end(id, Delivery::Arrived(time_ns), String::new()),
            Event::Lost { id, reason, .. } => self.end(id, Delivery::Lost, reason),
            Event::Gap { reason } => _ = self.gaps.insert(self.messages.len(), reason),
            _ => {}
        }
    }

    fn end(&mut self, id: u64, end: Delivery, reason: String) {
        if let Ok(index) = self.messages.binary_search_by_key(&id, |message| message.id) {
            let message = &mut self.messages[index];
            (message.end, message.reason) = (end, reason);
        }
    }

    /// Returns the index of the first message sent at or after the history time `time_ns`.
    pub(super) fn index_at(&self, time_ns: u64) -> usize {
        let time = self.origin.saturating_add(time_ns);
        self.messages.partition_point(|message| message.sent < time)
    }

    /// Translates a node's name in the history to its name in messages.
    pub(super) fn name<'a>(&'a self, node: &'a str) -> &'a str {
        self.nodes.get(node).map_or(node, String::as_str)
    }
}
