//! The output of a simulated run, and the options that select it.

use rashomon_checker::internal::history::event::Event;
use rashomon_harness::internal::results::messages::MessageLine;
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_search::triage::coverage::{FaultStats, Traffic};
use rashomon_stores::replica::NodeId;
use rashomon_stores::witness::InvariantViolation;

use crate::output::snapshots::Snapshots;
use crate::world::messages::{LogLine, TimeRange};

/// Selects the output to record in addition to the history. None of it affects the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordOptions {
    /// Whether to record a human-readable log of all events.
    pub story: bool,
    /// Whether to record each node's events with vector clocks.
    pub node_traces: bool,
    /// If set, consistent snapshots are taken and passed to the invariant checker.
    pub snapshots: Option<Snapshots>,
    /// If set, messages between nodes are recorded during this interval, and log lines around it.
    pub messages: Option<TimeRange>,
}

impl RecordOptions {
    /// Records only the history.
    pub const NOTHING: RecordOptions =
        RecordOptions { story: false, node_traces: false, snapshots: None, messages: None };
    /// Records the history and the human-readable event log.
    pub const EVENT_LOG: RecordOptions = RecordOptions { story: true, ..RecordOptions::NOTHING };
    /// Records the history and each node's events.
    pub const NODE_TRACES: RecordOptions =
        RecordOptions { node_traces: true, ..RecordOptions::NOTHING };
}

/// The output of a simulated run.
#[derive(Debug)]
pub struct Recorded {
    /// The history.
    pub events: Vec<Event>,
    /// Whether and how fast the store recovered after healing.
    pub recovery: Recovery,
    /// The first invariant violation, if any.
    pub breach: Option<InvariantViolation>,
    /// The time of that violation, in nanoseconds since the start of the run.
    pub breach_ns: Option<u64>,
    /// Network statistics.
    pub traffic: Traffic,
    /// Statistics on node faults.
    pub fault_stats: FaultStats,
    /// Coverage counters of the invariant checker and the simulator, including those that are zero.
    pub sightings: Vec<(&'static str, u64)>,
    /// Duration of the run, in nanoseconds of virtual time.
    pub virtual_ns: u64,
    /// Number of simulated events.
    pub simulated: u64,
    /// The human-readable event log, if requested.
    pub story: Option<String>,
    /// The events recorded at each node (see [`trace`](rashomon_stores::internal::observe::trace)), if requested.
    pub traces: Vec<(NodeId, Vec<u8>)>,
    /// The fault schedule steps that were executed, with their actual times and target nodes.
    pub struck: Vec<Step>,
    /// Indexes of the scenario's operations that were invoked.
    pub begun: Vec<usize>,
    /// The messages between nodes in time order, if requested.
    pub messages: Vec<MessageLine>,
    /// What the nodes did around the time of those messages, in time order.
    pub log_lines: Vec<LogLine>,
}
