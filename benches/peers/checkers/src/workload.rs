//! Generates the benchmark histories. Every checker is measured on the same ones.

#[path = "../../../../checker/benches/workload/registers.rs"]
mod registers;
#[path = "../../../../checker/benches/workload/structures.rs"]
mod structures;

use std::fs::File;
use std::io;
use std::path::Path;

use rashomon_checker::History;
use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::history::event::{Event, EventType};
use rashomon_checker::internal::history::pairing::HistoryError;

use crate::peers::{Check, Peer, Queue, Register, Stack};
use crate::simulation::{simulate, write};
use Workload::{Repeated, Unique};
use registers::Registers;
use structures::Structure;

/// An object type and the mix of operations on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    /// Reads and writes of a register, with unique values.
    Unique {
        clients: usize,
    },
    /// Reads, writes and compare-and-set operations over five values. A compare-and-set may return
    /// false.
    Repeated {
        clients: usize,
    },
    /// Enqueues of unique values, and dequeues.
    Queue,
    Stack,
}

impl Workload {
    /// The workloads in the comparison.
    pub(crate) const ALL: [Workload; 5] = [
        Unique { clients: 5 },
        Unique { clients: 20 },
        Repeated { clients: 30 },
        Workload::Queue,
        Workload::Stack,
    ];

    /// Returns the heading used in tables and plots.
    pub(crate) fn title(self) -> String {
        match self {
            Unique { clients } => format!("One register, unique values, {clients} clients"),
            Repeated { clients } => format!("One register, 5 values, 30 % cas, {clients} clients"),
            Workload::Queue => "A queue, unique values, 16 clients".to_owned(),
            Workload::Stack => "A stack, unique values, 16 clients".to_owned(),
        }
    }

    /// Returns the size of the largest history to measure.
    pub(crate) fn max_operations(self) -> usize {
        match self {
            Unique { clients: 20 } => 10_000_000,
            Repeated { .. } => 100_000,
            _ => 1_000_000,
        }
    }

    /// Returns the name of Rashomon's model for this workload.
    pub(crate) fn model(self) -> &'static str {
        match self {
            Unique { .. } => "register(0)",
            Repeated { .. } => "cas-register(0)",
            Workload::Queue => "queue",
            Workload::Stack => "stack",
        }
    }

    fn generate_events(self, operations: usize) -> Box<dyn Iterator<Item = Event>> {
        match self {
            Unique { clients } => {
                Box::new(simulate(Registers::new(1, None, 0), operations, clients))
            }
            Repeated { clients } => {
                Box::new(simulate(Registers::new(1, Some(5), 30), operations, clients))
            }
            Workload::Queue => Box::new(simulate(Structure::new("queue"), operations, 16)),
            Workload::Stack => Box::new(simulate(Structure::new("stack"), operations, 16)),
        }
    }

    /// Writes a history with `operations` operations to `path`.
    pub(crate) fn write(self, operations: usize, path: &Path, format: Format) -> io::Result<()> {
        let out = io::BufWriter::new(File::create(path)?);
        write(out, self.generate_events(operations), format)?.into_inner()?;
        Ok(())
    }

    /// Returns a short history in which one operation returns a value that was never written.
    pub(crate) fn invalid_history(self) -> Result<History, HistoryError> {
        let mut events: Vec<Event> = self.generate_events(8).collect();
        let returns_value = |event: &&mut Event| {
            event.kind == EventType::Ok && ["read", "dequeue", "pop"].contains(&&*event.f)
        };
        if let Some(event) = events.iter_mut().rev().find(returns_value) {
            event.value = Value::Int(-1);
        }
        History::from_events(&events)
    }

    /// Prepares a check of `history` by `peer`.
    pub(crate) fn for_peer(self, peer: Peer, history: &History) -> Check {
        match self {
            Unique { .. } | Repeated { .. } => peer.prepare::<Register>(history),
            Workload::Queue => peer.prepare::<Queue>(history),
            Workload::Stack => peer.prepare::<Stack>(history),
        }
    }
}
