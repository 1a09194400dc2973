//! Merges the event traces (logs of send, receive and local events) of several nodes, orders their
//! events by happened-before, and verifies their vector clocks.
//!
//! | module | what it does |
//! |---|---|
//! | [`mod@self`] | reads traces and merges them |
//! | [`verify`] | recomputes every clock from the send and receive events |
//! | [`shiviz`] | exports traces for the ShiViz visualiser |
//!
//! The trace format is described in [`trace`](rashomon_stores::internal::observe::trace).

pub mod shiviz;
pub mod verify;

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::history::read::decode::read_at_most;
use rashomon_harness::internal::directory::run_dir::TRACES as DIRECTORY;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_stores::internal::observe::trace::{Event, ParseTraceError, read};
use rashomon_stores::replica::NodeId;

/// Maximum size of the trace of one node.
const MAX_TRACE_BYTES: u64 = 1 << 30;

/// An error for traces that are unreadable or inconsistent.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    /// A file or directory cannot be read.
    #[error("cannot read {}", .0.display())]
    Unreadable(PathBuf, #[source] io::Error),
    /// The directory contains no traces.
    #[error("no trace files (*.jsonl) in {}", .0.display())]
    Empty(PathBuf),
    /// The test run did not record event traces, because `--trace-nodes` was not given.
    #[error("the run {} has no traces; run it with --trace-nodes", .0.display())]
    Untraced(PathBuf),
    /// The file is not a valid trace.
    #[error("{} is not a node trace", .0.display())]
    NoTrace(PathBuf, #[source] ParseTraceError),
    /// The events of a node are not numbered consecutively.
    #[error(
        "event {found} follows event {expected} in the node's trace: events are missing or duplicated"
    )]
    OutOfOrder {
        /// The event that is out of sequence.
        found: EventId,
        /// The event before `found` in the same node's trace. Its number is 0 if `found` comes
        /// first.
        expected: EventId,
    },
}

/// The identifier of an event: `n1:57` is the 57th event of node 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventId {
    /// The node at which the event occurred.
    pub node: NodeId,
    /// The event's position in the node's trace, starting at 1.
    pub number: u64,
}

impl EventId {
    /// Returns the identifier of `event`.
    pub fn of(event: &Event) -> Self {
        EventId { node: event.node, number: event.number() }
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.node, self.number)
    }
}

impl FromStr for EventId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.strip_prefix('n').and_then(|rest| rest.split_once(':'));
        let numbers = parts.map(|(node, number)| (node.parse(), number.parse()));
        match numbers {
            Some((Ok(node), Ok(number))) => Ok(EventId { node: NodeId(node), number }),
            _ => Err(format!("invalid event id {text:?}: expected NODE:NUMBER, as in n1:57")),
        }
    }
}

/// The causal order of two events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Both are the same event.
    Same,
    /// The first event happened before the second.
    Before,
    /// The second event happened before the first.
    After,
    /// Neither event happened before the other.
    Concurrent,
}

/// Returns the causal order of two events, according to their vector clocks.
pub fn order(one: &Event, other: &Event) -> Order {
    match (one.happened_before(other), other.happened_before(one)) {
        (true, _) => Order::Before,
        (_, true) => Order::After,
        _ if EventId::of(one) == EventId::of(other) => Order::Same,
        _ => Order::Concurrent,
    }
}

/// The events of several nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traces {
    nodes: BTreeMap<NodeId, Vec<Event>>,
    /// Files whose last line is truncated, because the node crashed or is still running.
    pub cut_off: Vec<PathBuf>,
}

impl Traces {
    /// Reads traces from files, and from the `*.jsonl` files in directories. For a run directory,
    /// reads its `trace/` subdirectory.
    ///
    /// # Errors
    /// When a path cannot be read or is not a valid trace.
    pub fn read(paths: &[PathBuf]) -> Result<Self, TraceError> {
        let mut traces = Traces::default();
        for path in paths {
            let path = if path.is_dir() { trace_directory(path)? } else { path.clone() };
            let files = if path.is_dir() { trace_files(&path)? } else { vec![path] };
            for file in files {
                let read_whole = |file| read_at_most(file, MAX_TRACE_BYTES, "trace a shorter run");
                let bytes = fs::File::open(&file)
                    .and_then(read_whole)
                    .map_err(|error| TraceError::Unreadable(file.clone(), error))?;
                let complete_bytes =
                    traces.add(&bytes).map_err(|error| TraceError::NoTrace(file.clone(), error))?;
                if complete_bytes < bytes.len() {
                    traces.cut_off.push(file);
                }
            }
        }
        Ok(traces)
    }

    /// Parses a trace and adds its events. Returns the number of bytes in complete lines.
    ///
    /// # Errors
    /// When `bytes` is not a valid trace.
    pub fn add(&mut self, bytes: &[u8]) -> Result<usize, ParseTraceError> {
        let found = read(bytes)?;
        for event in found.events {
            self.nodes.entry(event.node).or_default().push(event);
        }
        Ok(found.whole)
    }

    /// Returns the events of each node, in trace order.
    pub fn nodes(&self) -> &BTreeMap<NodeId, Vec<Event>> {
        &self.nodes
    }

    /// Returns the event `name`, if the traces contain it.
    pub fn get(&self, name: EventId) -> Option<&Event> {
        let index = usize::try_from(name.number.checked_sub(1)?).ok()?;
        // Fast path: if no event is missing, event number `n` is at index `n - 1`.
        let events = self.nodes.get(&name.node)?;
        let at_index = events.get(index).filter(|event| event.number() == name.number);
        at_index.or_else(|| events.iter().find(|event| event.number() == name.number))
    }

    /// Returns all events in an order that is consistent with happened-before: by the sum of their
    /// vector clock, then by node.
    pub fn merged(&self) -> Vec<&Event> {
        let mut events: Vec<&Event> = self.nodes.values().flatten().collect();
        // If one event happened before another, its clock has a smaller sum.
        sort::by(&mut events, |event| (clock_sum(event), event.node));
        events
    }
}

fn clock_sum(event: &Event) -> u64 {
    event.clock.iter().map(|(_, count)| count).sum()
}

/// Returns the directory that holds the traces: `path` or its `trace/` subdirectory.
fn trace_directory(path: &Path) -> Result<PathBuf, TraceError> {
    let subdirectory = path.join(DIRECTORY);
    if subdirectory.is_dir() {
        return Ok(subdirectory);
    }
    match RunDir::open(path).history().is_file() {
        true => Err(TraceError::Untraced(path.to_owned())),
        false => Ok(path.to_owned()),
    }
}

/// Returns the trace files in `directory`, sorted by name.
fn trace_files(directory: &Path) -> Result<Vec<PathBuf>, TraceError> {
    let unreadable = |error| TraceError::Unreadable(directory.to_owned(), error);
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        if path.extension().is_some_and(|extension| extension == "jsonl") {
            files.push(path);
        }
    }
    files.sort();
    if files.is_empty() { Err(TraceError::Empty(directory.to_owned())) } else { Ok(files) }
}
