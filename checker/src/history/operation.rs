//! Operations: invocations paired with their completions, stored in columns.
//!
//! An operation is a closed interval between two events. One operation precedes another only if it
//! completes strictly before the other is invoked (Herlihy & Wing, TOPLAS 1990, section 2). The
//! endpoints are *ranks*: dense integers, ordered by time if every client event has one and by line
//! otherwise. At equal times, invocations rank before completions, so intervals that touch are
//! concurrent and a coarse clock cannot introduce a false order.
//!
//! The columnar layout is private and typically takes 37 bytes per operation. [`Operation`] is a
//! view of one row.

use std::fmt;
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};

use super::event::Event;
use super::event_columns::{EventLineNumbers, EventTimestamps, RealTimeOrder};
use super::rows::reading::Reading;
use super::rows::unused_fields::UnusedFields;
use super::value::Value;
use super::value::intern::{ValueId, ValueTable};

/// Sentinel for the completion position of an indeterminate (`info`) operation, which may take
/// effect at any later time.
pub const NEVER: u32 = u32::MAX;

/// Name (`f`) of the marker event that ends the workload and starts the final reads.
pub(crate) const FINAL_READS: &str = "final-reads";

/// Sentinel in the node column for an unknown node.
pub(super) const NO_NODE: u16 = u16::MAX;

/// Id of an operation in a [`History`]. Ids count from 0 in the order of the invocation lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OpId(pub u32);

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The operation succeeded.
    Ok,
    /// The operation definitely did not take effect.
    Fail,
    /// The outcome is indeterminate: the operation may take effect at any later time, or never.
    Info,
}

/// Location of an event: its line in the file, and its position in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Place {
    /// 1-based line in the file, 0 if there is no file.
    pub line: u32,
    /// 0-based position among the events of the history.
    pub event: u32,
}

impl Place {
    /// Returns the event's line number. For an event that was not read from a file, returns the
    /// line it would have if the history were saved.
    pub(crate) fn effective_line(self) -> u32 {
        if self.line == 0 { self.event + 1 } else { self.line }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "event {}", self.event),
            line => write!(f, "line {line}"),
        }
    }
}

/// A recorded history of operations.
#[derive(Clone, Debug, Default)]
pub struct History {
    pub(super) columns: OperationColumns,
    /// Position of the `info` event of each indeterminate operation, by operation id. These events
    /// are not part of the real-time order.
    pub(super) info_events: FxHashMap<u32, u32>,
    /// The value of each `info` event, by operation id, unless it is nil or repeats the argument.
    pub(super) info_values: FxHashMap<u32, ValueId>,
    pub(super) errors: FxHashMap<u32, ValueId>,
    /// The responding node, by operation id, if it differs from the node that received the request.
    pub(super) responders: FxHashMap<u32, u16>,
    pub(super) lines: EventLineNumbers,
    pub(super) times: EventTimestamps,
    pub(super) ranks: RealTimeOrder,
    pub(super) processes: Vec<u64>,
    pub(super) functions: Vec<Arc<str>>,
    pub(super) nodes: Vec<Arc<str>>,
    pub(super) values: ValueTable,
    pub(super) named: Vec<Event>,
    /// Whether only one shard of the keys was loaded, and operations on other keys were dropped.
    pub(super) is_share: bool,
    /// Client names, by process number, if the recording uses names.
    pub(crate) clients: FxHashMap<u64, Arc<str>>,
    /// The first process of each named client, by the numbers of all its processes.
    pub(super) first_processes: FxHashMap<u64, u64>,
    /// Whether `ranks` leaves out the order of some [`Tie`](super::ties::Tie), and no check has chosen one.
    pub(crate) has_unordered_ties: bool,
    /// Whether the file is one line, so that each line number is the number of a record instead.
    pub(crate) numbers_records: bool,
    /// The fields of the file that were not read.
    pub(crate) unused: UnusedFields,
    /// The time in the file from which the history's times count.
    pub(crate) time_origin: i128,
    /// What the reader made of the records.
    pub(crate) reading: Reading,
    /// Positions of the [flagged](Operation::is_flagged) invocations and of the completions that
    /// [report a rebalance](Operation::was_rebalanced), in ascending order.
    pub(crate) flagged: Vec<usize>,
    /// Whether the file had only completions, so that the order of its transactions is unknown.
    pub(crate) lacks_invocations: bool,
    /// If so, the process that the file names for each of this history's processes, unless it names
    /// none.
    pub(crate) recorded_processes: Option<Vec<u64>>,
    /// Warnings about the file that no variant of [`Warning`](super::error::Warning) can express, as plain
    /// text.
    pub(crate) file_warnings: Vec<String>,
    /// Excerpt of the first line that was skipped because it is not an event. Empty if no line was
    /// skipped.
    pub(crate) first_skipped: String,
    /// For each function, the meaning with which the model `kv` checks its results. `None` until a
    /// check has chosen the meanings, and empty if no result is checked.
    pub(crate) result_meanings: Option<Vec<Option<Meaning>>>,
    /// The words for an outcome that are checked as results, because they were written as values.
    pub(crate) written_words: FxHashSet<ValueId>,
}

/// What an update of a key returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The value before the update.
    Old,
    /// The value after the update.
    New,
    /// Whether the key had a value.
    Found,
    /// Whether the key had no value.
    Created,
}

impl Meaning {
    pub(crate) const ALL: [Meaning; 4] =
        [Meaning::Old, Meaning::New, Meaning::Found, Meaning::Created];

    /// Returns the name in the option `results=` of the model `kv`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Meaning::Old => "old",
            Meaning::New => "new",
            Meaning::Found => "found",
            Meaning::Created => "created",
        }
    }

    /// Returns whether the result is true or false, and not a value of the key.
    pub(crate) fn is_flag(self) -> bool {
        matches!(self, Meaning::Found | Meaning::Created)
    }
}

/// Column storage with one row per operation.
#[derive(Clone, Debug, Default)]
pub(super) struct OperationColumns {
    /// Index into [`History::processes`].
    pub(super) process: Vec<u32>,
    /// Index into [`History::functions`].
    pub(super) function: Vec<u16>,
    pub(super) outcome: Vec<Outcome>,
    /// Index into [`History::nodes`], or [`NO_NODE`].
    pub(super) node: Vec<u16>,
    /// The key, or [`ValueId::NIL`] if there is none.
    pub(super) key: Vec<ValueId>,
    pub(super) input: Vec<ValueId>,
    pub(super) output: Vec<ValueId>,
    pub(super) call: Vec<u32>,
    pub(super) ret: Vec<u32>,
}

impl OperationColumns {
    /// Releases unused capacity.
    pub(super) fn shrink_to_fit(&mut self) {
        self.process.shrink_to_fit();
        self.function.shrink_to_fit();
        self.outcome.shrink_to_fit();
        self.node.shrink_to_fit();
        for values in [&mut self.key, &mut self.input, &mut self.output] {
            values.shrink_to_fit();
        }
        self.call.shrink_to_fit();
        self.ret.shrink_to_fit();
    }

    fn heap_bytes(&self) -> usize {
        let values = self.key.capacity() + self.input.capacity() + self.output.capacity();
        let numbers = self.process.capacity() + self.call.capacity() + self.ret.capacity();
        let short = self.function.capacity() + self.node.capacity();
        values * size_of::<ValueId>()
            + numbers * size_of::<u32>()
            + short * size_of::<u16>()
            + self.outcome.capacity() * size_of::<Outcome>()
    }
}

#[doc(hidden)]
impl History {
    /// Returns the time in the file from which the operations' times count.
    pub fn time_origin(&self) -> i128 {
        self.time_origin
    }

    /// Returns the number of operations.
    pub fn len(&self) -> usize {
        self.columns.process.len()
    }

    /// Returns whether the history has no operations.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns all operations in id order.
    pub fn operations(&self) -> impl ExactSizeIterator<Item = Operation<'_>> {
        (0..self.len() as u32).map(|id| Operation { history: self, id: OpId(id) })
    }

    /// Returns the operation with the given id.
    ///
    /// # Panics
    ///
    /// If `id` is out of range, which can happen if it belongs to another history.
    pub fn operation(&self, id: OpId) -> Operation<'_> {
        assert!((id.0 as usize) < self.len(), "no operation {} in this history", id.0);
        Operation { history: self, id }
    }

    /// Returns the names of all invoked functions, in order of first use.
    pub fn functions(&self) -> impl Iterator<Item = &str> {
        self.functions.iter().map(|name| &**name)
    }

    /// Returns a display name for `process`: the client's name if one was recorded, or else
    /// `process 3`.
    pub fn client(&self, process: u64) -> String {
        self.client_name(process)
            .map_or_else(|| format!("process {process}"), crate::common::text::one_line)
    }

    /// Returns the client name of `process`, if one was recorded.
    fn client_name(&self, process: u64) -> Option<&str> {
        self.clients.get(&process).map(|name| &**name)
    }

    /// Sets the client name of each of the given processes.
    pub(crate) fn name_clients(&mut self, mut names: Vec<(u64, Arc<str>)>) {
        crate::common::sort::by_key(&mut names, |(process, _)| *process);
        let mut first: FxHashMap<&str, u64> = FxHashMap::default();
        for (process, name) in &names {
            self.first_processes.insert(*process, *first.entry(name).or_insert(*process));
        }
        self.clients = names.into_iter().collect();
    }

    /// Returns the events of non-client processes, such as the nemesis, in file order.
    pub fn named_events(&self) -> &[Event] {
        &self.named
    }

    /// Returns the operations invoked before the `final-reads` marker event, or all operations if
    /// there is no marker.
    pub fn working_operations(&self) -> impl Iterator<Item = Operation<'_>> {
        let end = self.named_events().iter().find(|event| &*event.f == FINAL_READS);
        self.operations().filter(move |operation| !end.is_some_and(|end| operation.follows(end)))
    }

    /// Returns whether only one shard of the keys was loaded, and operations on other keys were
    /// dropped.
    pub(crate) fn is_share(&self) -> bool {
        self.is_share
    }

    /// Returns the number of positions in the real-time order, which has one for each invocation
    /// and each `ok` or `fail` completion. If all keys were read, every position belongs to an
    /// operation.
    pub fn ranks(&self) -> u32 {
        self.ranks.len()
    }

    /// Returns the memory use in bytes, excluding the events of non-client processes. The size of
    /// hash tables is estimated.
    pub fn bytes(&self) -> usize {
        let info_bytes = self.info_events.capacity() * size_of::<(u32, u32)>();
        let errors =
            (self.errors.capacity() + self.info_values.capacity()) * size_of::<(u32, ValueId)>();
        let responders = self.responders.capacity() * size_of::<(u32, u16)>();
        let timeline = self.lines.heap_bytes() + self.times.heap_bytes() + self.ranks.heap_bytes();
        let processes = self.processes.capacity() * size_of::<u64>();
        self.columns.heap_bytes()
            + self.values.heap_bytes()
            + timeline
            + processes
            + info_bytes
            + errors
            + responders
    }

    pub(crate) fn values(&self) -> &ValueTable {
        &self.values
    }

    /// Returns the location of the event at position `event`.
    pub(super) fn event_location(&self, event: u32) -> Place {
        Place { line: self.lines.get(event), event }
    }
}

/// A view of one operation of a [`History`].
#[derive(Clone, Copy, Debug)]
pub struct Operation<'a> {
    history: &'a History,
    id: OpId,
}

impl<'a> Operation<'a> {
    fn row_index(self) -> usize {
        self.id.0 as usize
    }

    /// Returns the operation's id.
    pub fn id(self) -> OpId {
        self.id
    }

    /// Returns the client process number.
    pub fn process(self) -> u64 {
        self.history.processes[self.history.columns.process[self.row_index()] as usize]
    }

    /// Returns the number of the client's first process. It identifies a client that the reader had
    /// to split into several processes.
    pub(crate) fn client_number(self) -> u64 {
        let process = self.process();
        self.history.first_processes.get(&process).copied().unwrap_or(process)
    }

    /// Returns the client's display name; see [`History::client`].
    pub fn client(self) -> String {
        self.history.client(self.process())
    }

    /// Returns the client's name, if one was recorded.
    pub(crate) fn client_name(self) -> Option<&'a str> {
        self.history.client_name(self.process())
    }

    /// Returns the function name, such as `read`, `write` or `cas`.
    pub fn f(self) -> &'a str {
        &self.history.functions[usize::from(self.history.columns.function[self.row_index()])]
    }

    /// Returns the function's index in [`History::functions`].
    #[inline]
    pub(crate) fn function_id(self) -> usize {
        usize::from(self.history.columns.function[self.row_index()])
    }

    /// Returns the key, if the operation has one.
    pub fn key(self) -> Option<Value> {
        self.key_id().map(|key| self.history.values.get(key))
    }

    /// Returns the argument, which is the value of the invocation.
    pub fn input(self) -> Value {
        self.history.values.get(self.input_id())
    }

    /// Returns the result, which is the value of the completion. It is `Nil` for an indeterminate
    /// operation.
    pub fn output(self) -> Value {
        self.history.values.get(self.output_id())
    }

    /// Returns the value of the completion, even if the operation is indeterminate. That may be a
    /// partial result, or an error.
    pub(crate) fn completion_value(self) -> Value {
        let value = self.history.info_values.get(&self.id.0).copied();
        self.history.values.get(value.unwrap_or(self.output_id()))
    }

    /// Returns whether the operation succeeded, failed or is indeterminate.
    pub fn outcome(self) -> Outcome {
        self.history.columns.outcome[self.row_index()]
    }

    /// Returns whether this is a compare-and-set that found another value, and so only read.
    pub fn is_mismatch(self) -> bool {
        self.history.values.atom(self.output_id()) == Some(&Value::Bool(false))
            && self.outcome() == Outcome::Ok
            && self.f() == "cas"
    }

    /// Returns the position of the invocation in the history's real-time order.
    pub fn call(self) -> u32 {
        self.history.columns.call[self.row_index()]
    }

    /// Returns the position of the completion in the history's real-time order, or [`NEVER`] for an
    /// indeterminate operation.
    pub fn ret(self) -> u32 {
        self.history.columns.ret[self.row_index()]
    }

    /// Returns the invocation time in nanoseconds since the start of the run, if recorded.
    pub fn call_time(self) -> Option<u64> {
        self.history.times.get(self.history.ranks.event_at(self.call()))
    }

    /// Returns the time of the completion event (including `info`) in nanoseconds since the start
    /// of the run, if recorded.
    pub fn return_time(self) -> Option<u64> {
        self.return_event().and_then(|event| self.history.times.get(event))
    }

    /// Returns the location of the invocation.
    pub fn call_place(self) -> Place {
        self.history.event_location(self.history.ranks.event_at(self.call()))
    }

    /// Returns whether the operation was invoked after `event`, which must be one of
    /// [`History::named_events`].
    pub(crate) fn follows(self, event: &Event) -> bool {
        let place = self.call_place();
        match (event.line, place.line) {
            (0, _) | (_, 0) => u64::from(place.event) > event.index,
            (end, line) => line > end,
        }
    }

    /// Returns whether the invocation has Jepsen's flag for its function: `:final? true` for a final
    /// read, or `:seek-to-beginning? true` for an `assign` that rewinds a consumer.
    pub(crate) fn is_flagged(self) -> bool {
        let flagged = &self.history.flagged;
        !flagged.is_empty() && flagged.binary_search(&(self.call_place().event as usize)).is_ok()
    }

    /// Returns whether the completion has a non-empty `:rebalance-log`, in which Jepsen's Kafka
    /// client lists the rebalances of its consumer group during the operation.
    pub(crate) fn was_rebalanced(self) -> bool {
        let is_flagged = |event: u32| self.history.flagged.binary_search(&(event as usize)).is_ok();
        self.return_event().is_some_and(is_flagged)
    }

    /// Returns the location of the completion event (including `info`), if there is one.
    pub fn return_place(self) -> Option<Place> {
        self.return_event().map(|event| self.history.event_location(event))
    }

    /// Returns the node that the request was sent to, if recorded.
    pub fn node(self) -> Option<&'a str> {
        self.history
            .nodes
            .get(usize::from(self.history.columns.node[self.row_index()]))
            .map(|node| &**node)
    }

    /// Returns the node that responded, if recorded. It differs from [`Self::node`] if the client
    /// was redirected.
    pub fn answered_by(self) -> Option<&'a str> {
        match self.history.responders.get(&self.id.0) {
            Some(node) => self.history.nodes.get(usize::from(*node)).map(|node| &**node),
            None => self.node(),
        }
    }

    /// Returns the reason for a failed or indeterminate outcome, if recorded.
    pub fn error(self) -> Option<Value> {
        self.history.errors.get(&self.id.0).map(|error| self.history.values.get(*error))
    }

    /// Returns the position of the completion event (including `info`), if there is one.
    fn return_event(self) -> Option<u32> {
        match self.ret() {
            NEVER => self.history.info_events.get(&self.id.0).copied(),
            rank => Some(self.history.ranks.event_at(rank)),
        }
    }

    pub(crate) fn key_id(self) -> Option<ValueId> {
        let key = self.history.columns.key[self.row_index()];
        (key != ValueId::NIL).then_some(key)
    }

    pub(crate) fn input_id(self) -> ValueId {
        self.history.columns.input[self.row_index()]
    }

    pub(crate) fn output_id(self) -> ValueId {
        self.history.columns.output[self.row_index()]
    }
}
