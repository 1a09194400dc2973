//! Incremental pairing of events into operations.
//!
//! A process has at most one pending operation, so that is the only state kept per process.

use std::borrow::Borrow;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::event::{Event, EventType};
use super::key_shard::KeyShardAssigner;
use super::operation::{History, NEVER, NO_NODE, OpId, Outcome, Place};
use super::rows::batch::{EventRow, InternTables};
use super::rows::event_builder::is_built_in_function;
use super::value::Value;
use super::value::intern::{NameId, ValueId};
use crate::common::text::one_line;

/// Error for events that do not form a well-formed history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// A process completes an operation but has none pending.
    #[error(
        "{place}: process {process} completes ({kind}) `{f}`, but it has no operation pending; \
         an invocation is missing before it, or the record of a whole operation has no `call` time"
    )]
    NotInvoked {
        /// Location of the completion.
        place: Place,
        /// The process number.
        process: u64,
        /// Type of the completion: `ok`, `fail` or `info`.
        kind: &'static str,
        /// The function name.
        f: String,
    },
    /// A process invokes an operation while its previous one is pending.
    #[error(
        "{place}: process {process} invokes `{f}` while its operation of {since} is pending; \
         a process may have only one pending operation"
    )]
    StillPending {
        /// Location of the second invocation.
        place: Place,
        /// The process number.
        process: u64,
        /// Function name of the second invocation.
        f: String,
        /// Location of the pending invocation.
        since: Place,
    },
    /// A process is reused after an indeterminate operation.
    #[error(
        "{place}: process {process} is used again after an indeterminate operation (info, {since}); \
         later operations need a new process number; to have one assigned, add --map process=process"
    )]
    UsedAfterInfo {
        /// Location of the new invocation.
        place: Place,
        /// The process number.
        process: u64,
        /// Location of the `info` event.
        since: Place,
    },
    /// A completion has a different operation name (`f`) from its invocation.
    #[error(
        "{place}: process {process} completes `{completed}`, but it invoked `{invoked}` ({since})"
    )]
    OtherFunction {
        /// Location of the completion.
        place: Place,
        /// The process number.
        process: u64,
        /// Operation name recorded in the completion.
        completed: String,
        /// Operation name recorded in the invocation.
        invoked: String,
        /// Location of the invocation.
        since: Place,
    },
    /// A completion's key differs from that of its invocation.
    #[error(
        "{place}: process {process} completes an operation on key {completed}, \
         but it invoked one on key {invoked} ({since})"
    )]
    OtherKey {
        /// Location of the completion.
        place: Place,
        /// The process number.
        process: u64,
        /// Key recorded in the completion.
        completed: Value,
        /// Key recorded in the invocation.
        invoked: Value,
        /// Location of the invocation.
        since: Place,
    },
    /// A completion with an earlier time than its invocation.
    #[error(
        "{place}: process {process} completes {behind} ns before its invocation ({since}); \
         times must come from one monotonic clock"
    )]
    TimeRunsBackwards {
        /// Location of the completion.
        place: Place,
        /// The process number.
        process: u64,
        /// Nanoseconds by which the completion precedes the invocation.
        behind: u64,
        /// Location of the invocation.
        since: Place,
    },
    /// The history has more events, values, functions or nodes than ids can represent.
    #[error("the history is too long: more than {limit} {what}; split it by key or by time")]
    TooLong {
        /// The kind of item that exceeds the limit, such as `events`.
        what: &'static str,
        /// Maximum supported number of items of that kind.
        limit: u64,
    },
}

/// State of a client process.
#[derive(Clone, Copy, Debug)]
enum ProcessState {
    /// No operation is pending. Holds the time of the last completion, if known.
    Idle(Option<u64>),
    Pending(PendingInvocation),
    /// The process had an indeterminate operation and must not be used again. Holds the position of
    /// the `info` event.
    Retired(u32),
}

/// An invocation that awaits its completion.
#[derive(Clone, Copy, Debug)]
struct PendingInvocation {
    /// Id of the operation, or `None` if it is dropped because its key belongs to another shard.
    id: Option<OpId>,
    event: u32,
    time: Option<u64>,
    function: u16,
    key: ValueId,
}

/// Builds a [`History`] by pairing each invocation with its completion.
#[derive(Debug, Default)]
pub(super) struct HistoryBuilder {
    history: History,
    processes: ProcessIds,
    states: Vec<ProcessState>,
    functions: CompactNameIds,
    nodes: CompactNameIds,
    /// Positions of the events of non-client processes, such as the nemesis.
    named: Vec<u32>,
    /// The functions whose `info` events were skipped, each with the error for a later invocation.
    markers: FxHashMap<NameId, HistoryError>,
    timestamps: TimestampTracker,
    assigner: Option<KeyShardAssigner>,
}

impl HistoryBuilder {
    /// Creates a builder that keeps only the operations on the keys that `assigner` selects. All
    /// events are still counted, so that line numbers and positions match those of the whole
    /// history.
    pub(super) fn for_shard(assigner: Option<KeyShardAssigner>) -> Self {
        HistoryBuilder { assigner, ..HistoryBuilder::default() }
    }

    /// Adds the next event. Must not be called again after an error.
    #[inline]
    pub(super) fn add_event(
        &mut self,
        row: &EventRow,
        tables: &InternTables,
    ) -> Result<(), HistoryError> {
        let history = &mut self.history;
        let event = history.ranks.event_count();
        if event >= MAX_EVENTS {
            return Err(too_long_error("events", MAX_EVENTS));
        }
        if tables.values.len() as u64 > u64::from(MAX_VALUES) {
            return Err(too_long_error("values", MAX_VALUES));
        }
        history.lines.push(row.line);
        history.times.push(row.time);
        let Some(process) = row.client() else {
            history.ranks.skip_event();
            history.named.push(tables.resolve_event(row));
            self.named.push(event);
            return Ok(());
        };
        let id = self.processes.get_or_assign_id(process, &mut history.processes);
        if id as usize == self.states.len() {
            self.states.push(ProcessState::Idle(None));
        }
        match (row.kind, self.states[id as usize]) {
            (EventType::Invoke, ProcessState::Idle(since)) => {
                self.timestamps.record_invocation_at_completion_time(id, since, row.time);
                self.on_invocation(row, id, event, tables)
            }
            // Elle's histories may abandon a transaction, which is then indeterminate.
            (EventType::Invoke, ProcessState::Pending(pending))
                if &**tables.names.get(row.f) == "txn"
                    && self.functions.find_id(row.f) == Some(pending.function) =>
            {
                self.on_invocation(row, id, event, tables)
            }
            (EventType::Invoke, ProcessState::Pending(PendingInvocation { event: since, .. })) => {
                Err(HistoryError::StillPending {
                    place: self.history.event_location(event),
                    process,
                    f: tables.names.get(row.f).to_string(),
                    since: self.history.event_location(since),
                })
            }
            (EventType::Invoke, ProcessState::Retired(since)) => Err(HistoryError::UsedAfterInfo {
                place: self.history.event_location(event),
                process,
                since: self.history.event_location(since),
            }),
            (_, ProcessState::Pending(pending)) => {
                self.check_completion(row, event, (process, &pending), tables)?;
                self.update_process_on_completion(row, id, event);
                match pending.id {
                    Some(operation) => self.store_completion(row, event, operation, tables),
                    None => Ok(()),
                }
            }
            (kind, ProcessState::Idle(_) | ProcessState::Retired(_)) => {
                let place = self.history.event_location(event);
                let f = tables.names.get(row.f);
                let error = HistoryError::NotInvoked {
                    place,
                    process,
                    kind: kind.as_str(),
                    f: f.to_string(),
                };
                // Skipping an update whose invocation is missing could cause a false violation.
                if kind != EventType::Info
                    || is_built_in_function(f)
                    || self.functions.find_id(row.f).is_some()
                {
                    return Err(error);
                }
                if let Entry::Vacant(first) = self.markers.entry(row.f) {
                    first.insert(error);
                    self.history.file_warnings.push(format!(
                        "`{}` is never invoked, so its `info` events were skipped; the first is {place}",
                        one_line(f)
                    ));
                }
                self.history.ranks.skip_event();
                Ok(())
            }
        }
    }

    fn on_invocation(
        &mut self,
        row: &EventRow,
        process: u32,
        event: u32,
        tables: &InternTables,
    ) -> Result<(), HistoryError> {
        if let Some(error) = self.markers.get(&row.f) {
            return Err(error.clone());
        }
        let history = &mut self.history;
        let function =
            self.functions.get_or_assign_id(row.f, tables, &mut history.functions, "functions")?;
        let node = match row.node {
            Some(node) => self.nodes.get_or_assign_id(node, tables, &mut history.nodes, "nodes")?,
            None => NO_NODE,
        };
        let is_in_share =
            self.assigner.as_mut().is_none_or(|assigner| assigner.is_in_shard(row.key));
        let id = is_in_share.then_some(OpId(history.len() as u32));
        let pending = PendingInvocation { id, event, time: row.time, function, key: row.key };
        self.states[process as usize] = ProcessState::Pending(pending);
        self.timestamps.record_timestamp(row.time, false);
        let rank = history.ranks.push();
        if !is_in_share {
            history.is_share = true;
            return Ok(());
        }
        let columns = &mut history.columns;
        columns.process.push(process);
        columns.function.push(function);
        columns.outcome.push(Outcome::Info);
        columns.node.push(node);
        columns.key.push(row.key);
        columns.input.push(row.value);
        columns.output.push(ValueId::NIL);
        columns.call.push(rank);
        columns.ret.push(NEVER);
        Ok(())
    }

    /// Updates the process's state and the real-time order after a completion event.
    fn update_process_on_completion(&mut self, row: &EventRow, process: u32, event: u32) {
        let history = &mut self.history;
        self.states[process as usize] = if outcome_of(row.kind) == Outcome::Info {
            self.timestamps.is_complete &= row.time.is_some();
            history.ranks.skip_event();
            ProcessState::Retired(event)
        } else {
            self.timestamps.record_timestamp(row.time, true);
            history.ranks.push();
            ProcessState::Idle(row.time)
        };
    }

    fn store_completion(
        &mut self,
        row: &EventRow,
        event: u32,
        id: OpId,
        tables: &InternTables,
    ) -> Result<(), HistoryError> {
        let history = &mut self.history;
        let columns = &mut history.columns;
        let operation = id.0 as usize;
        if row.error != ValueId::NIL {
            history.errors.insert(id.0, row.error);
        }
        if let Some(node) = row.node {
            let node = self.nodes.get_or_assign_id(node, tables, &mut history.nodes, "nodes")?;
            match columns.node[operation] {
                NO_NODE => columns.node[operation] = node,
                requested if requested == node => {}
                _ => {
                    history.responders.insert(id.0, node);
                }
            }
        }
        columns.outcome[operation] = outcome_of(row.kind);
        if columns.outcome[operation] == Outcome::Info {
            // The value of an `info` is not a result: it may repeat the argument, and some
            // recorders put the error there.
            history.info_events.insert(id.0, event);
            if ![ValueId::NIL, columns.input[operation]].contains(&row.value) {
                history.info_values.insert(id.0, row.value);
            }
        } else {
            columns.output[operation] = row.value;
            columns.ret[operation] = history.ranks.len() - 1;
        }
        Ok(())
    }

    fn check_completion(
        &self,
        row: &EventRow,
        event: u32,
        (process, pending): (u64, &PendingInvocation),
        tables: &InternTables,
    ) -> Result<(), HistoryError> {
        let history = &self.history;
        let place = || history.event_location(event);
        let since = || history.event_location(pending.event);
        let &PendingInvocation { function, key, time: call_time, .. } = pending;
        if self.functions.find_id(row.f) != Some(function) {
            return Err(HistoryError::OtherFunction {
                place: place(),
                process,
                completed: tables.names.get(row.f).to_string(),
                invoked: history.functions[usize::from(function)].to_string(),
                since: since(),
            });
        }
        if row.key != ValueId::NIL && row.key != key {
            return Err(HistoryError::OtherKey {
                place: place(),
                process,
                completed: tables.values.get(row.key),
                invoked: tables.values.get(key),
                since: since(),
            });
        }
        if let (Some(call), Some(ret)) = (call_time, row.time)
            && ret < call
        {
            return Err(HistoryError::TimeRunsBackwards {
                place: place(),
                process,
                behind: call - ret,
                since: since(),
            });
        }
        Ok(())
    }

    /// Returns the finished history. `tables` must be the tables in which the added events were
    /// interned.
    pub(super) fn finish(mut self, tables: InternTables) -> History {
        if self.timestamps.is_complete && !self.timestamps.is_in_order {
            self.sort_events_by_time();
            self.history.has_unordered_ties = self.timestamps.has_competing_ties;
        }
        self.history.values = tables.values;
        self.history.columns.shrink_to_fit();
        self.history.times.shrink_to_fit();
        self.history
    }

    /// Sets the index of each non-client event to its position in the file. This is needed if some
    /// events lack an index.
    pub(super) fn renumber_named_events(&mut self) {
        for (event, position) in self.history.named.iter_mut().zip(&self.named) {
            event.index = u64::from(*position);
        }
    }

    /// Sorts all invocations and all `ok` and `fail` completions by timestamp, to get the real-time
    /// order.
    ///
    /// At equal times invocations come first, so that the operations count as concurrent. The
    /// exception is a process that completes one operation and invokes the next at the same time:
    /// these two must stay in order. Only one process per timestamp gets this exception, because
    /// granting it to two would also order one's operation before the other's.
    fn sort_events_by_time(&mut self) {
        let history = &mut self.history;
        let time = |rank: u32| history.times.get(history.ranks.event_at(rank));
        let times: Vec<_> = (0..history.ranks.len()).map(|rank| time(rank).unwrap_or(0)).collect();
        let mut points = vec![(0, false); times.len()];
        let columns = &history.columns;
        for ((&process, &call), &ret) in columns.process.iter().zip(&columns.call).zip(&columns.ret)
        {
            points[call as usize] = (process, false);
            if ret != NEVER {
                points[ret as usize] = (process, true);
            }
        }
        let key = |rank: u32| {
            let (time, (process, is_return)) = (times[rank as usize], points[rank as usize]);
            let place = match self.timestamps.back_to_back.get(&time) {
                Some(one) if *one == process => 1,
                _ => 2 * u8::from(is_return),
            };
            (time, place)
        };
        history.sort_events(key);
    }
}

/// Limits that keep event positions and value ids from overflowing. The number of values is checked
/// only after a whole batch is interned. That is safe because a batch adds far fewer than 2^30
/// values, and ids below 2^31 are available.
const MAX_EVENTS: u32 = u32::MAX / 2;
const MAX_VALUES: u32 = 1 << 30;

fn too_long_error(what: &'static str, limit: u32) -> HistoryError {
    HistoryError::TooLong { what, limit: u64::from(limit) }
}

/// Tracks whether every event has a timestamp, and whether the timestamps are already sorted.
#[derive(Debug)]
struct TimestampTracker {
    is_complete: bool,
    is_in_order: bool,
    last: (u64, bool),
    /// For each timestamp, the first process that both completed an operation and invoked the next
    /// one at that time.
    back_to_back: FxHashMap<u64, u32>,
    /// Whether a second process did so at the same time.
    has_competing_ties: bool,
}

impl Default for TimestampTracker {
    fn default() -> Self {
        TimestampTracker {
            is_complete: true,
            is_in_order: true,
            last: (0, false),
            back_to_back: FxHashMap::default(),
            has_competing_ties: false,
        }
    }
}

impl TimestampTracker {
    /// Records that `process` invoked an operation at the same timestamp as it completed the
    /// previous one, if it did.
    fn record_invocation_at_completion_time(
        &mut self,
        process: u32,
        returned: Option<u64>,
        now: Option<u64>,
    ) {
        if let Some(now) = now.filter(|_| now == returned) {
            self.has_competing_ties |= *self.back_to_back.entry(now).or_insert(process) != process;
        }
    }

    /// Records the timestamp of an invocation, or of an `ok` or `fail` completion.
    fn record_timestamp(&mut self, time: Option<u64>, is_return: bool) {
        let Some(time) = time else {
            self.is_complete = false;
            return;
        };
        let point = (time, is_return);
        self.is_in_order &= self.last <= point;
        self.last = point;
    }
}

/// Returns the outcome for a completion of type `kind`.
fn outcome_of(kind: EventType) -> Outcome {
    match kind {
        EventType::Ok => Outcome::Ok,
        EventType::Fail => Outcome::Fail,
        EventType::Info | EventType::Invoke => Outcome::Info,
    }
}

/// Maps process numbers to dense ids.
#[derive(Debug, Default)]
struct ProcessIds {
    /// Dense ids of the process numbers below [`MAX_DIRECTLY_INDEXED_PROCESS`], indexed by process
    /// number. [`NEVER`] marks an unused entry.
    small: Vec<u32>,
    large: FxHashMap<u64, u32>,
}

/// Process numbers below this limit are looked up in a vector instead of a hash map.
const MAX_DIRECTLY_INDEXED_PROCESS: u64 = 1 << 20;

impl ProcessIds {
    fn get_or_assign_id(&mut self, process: u64, processes: &mut Vec<u64>) -> u32 {
        let id = if process < MAX_DIRECTLY_INDEXED_PROCESS {
            let process = process as usize;
            if process >= self.small.len() {
                self.small.resize(process + 1, NEVER);
            }
            &mut self.small[process]
        } else {
            self.large.entry(process).or_insert(NEVER)
        };
        if *id == NEVER {
            *id = processes.len() as u32;
            processes.push(process);
        }
        *id
    }
}

/// Assigns dense 16-bit ids to operation names or node names, to store them compactly.
#[derive(Debug, Default)]
struct CompactNameIds {
    /// The 16-bit id of each name, indexed by [`NameId`]. [`NO_NODE`] marks an unused entry.
    ids: Vec<u16>,
}

impl CompactNameIds {
    /// Returns the 16-bit id of `name`, if it has one.
    fn find_id(&self, name: NameId) -> Option<u16> {
        self.ids.get(name.0 as usize).copied().filter(|id| *id != NO_NODE)
    }

    /// Returns the index of `name` in `names`, appending it if it is new.
    fn get_or_assign_id(
        &mut self,
        name: NameId,
        tables: &InternTables,
        names: &mut Vec<Arc<str>>,
        what: &'static str,
    ) -> Result<u16, HistoryError> {
        if let Some(id) = self.find_id(name) {
            return Ok(id);
        }
        let id = u16::try_from(names.len()).ok().filter(|id| *id != NO_NODE);
        let id = id.ok_or_else(|| too_long_error(what, u32::from(NO_NODE)))?;
        if self.ids.len() <= name.0 as usize {
            self.ids.resize(tables.names.len(), NO_NODE);
        }
        self.ids[name.0 as usize] = id;
        names.push(Arc::clone(tables.names.get(name)));
        Ok(id)
    }
}

#[doc(hidden)]
impl History {
    /// Builds a history by pairing each process's invocations with their completions, in event
    /// order.
    ///
    /// An invocation without a completion becomes `info`. Nothing is dropped: failed operations are
    /// kept although they impose no constraints, and events of named processes are available from
    /// [`History::named_events`].
    ///
    /// # Errors
    ///
    /// [`HistoryError`], with the line number, if the events of a process are not well-formed.
    pub fn from_events(events: &[Event]) -> Result<Self, HistoryError> {
        History::from_stream(&mut events.iter())
    }

    /// Like [`from_events`](Self::from_events), but reads from an iterator, so that the events need
    /// not all be in memory.
    pub(crate) fn from_stream<E: Borrow<Event>>(
        events: &mut dyn Iterator<Item = E>,
    ) -> Result<Self, HistoryError> {
        let mut tables = InternTables::new();
        let mut pairing = HistoryBuilder::default();
        for event in events {
            let row = tables.intern_event(event.borrow());
            pairing.add_event(&row, &tables)?;
        }
        Ok(pairing.finish(tables))
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::super::event::{Event, Process};
    use super::*;
    use crate::history::value::Value;

    /// Builds a history from `(process, invocation time, completion time)` tuples.
    fn history_from_intervals(operations: &[(u64, u64, u64)]) -> History {
        let event = |process, kind, time| Event {
            index: 0,
            time: Some(time),
            process: Process::Client(process),
            kind,
            f: "read".into(),
            key: None,
            value: Value::Nil,
            node: None,
            error: None,
            line: 0,
        };
        let events = operations.iter().flat_map(|(process, begin, end)| {
            [event(*process, EventType::Invoke, *begin), event(*process, EventType::Ok, *end)]
        });
        History::from_events(&events.collect::<Vec<_>>()).expect("a history")
    }

    #[test]
    fn operations_with_equal_times_are_ordered_only_within_a_process() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut back_to_back = 0;
        for _ in 0..2_000 {
            let mut operations = Vec::new();
            for process in 0..rng.random_range(1..4) {
                let mut now = rng.random_range(0..3);
                for _ in 0..rng.random_range(1..5) {
                    let begin = now + rng.random_range(0..2);
                    now = begin + rng.random_range(0..2);
                    operations.push((process, begin, now));
                }
            }
            let history = history_from_intervals(&operations);
            let mut instants: FxHashMap<u64, Vec<u64>> = FxHashMap::default();
            for pair in operations.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
                if pair[0].2 == pair[1].1 {
                    instants.entry(pair[0].2).or_default().push(pair[0].0);
                }
            }
            for (first, one) in (0..).zip(&operations) {
                for (second, other) in (0..).zip(&operations) {
                    let (a, b) = (history.operation(OpId(first)), history.operation(OpId(second)));
                    let is_before = a.ret() < b.call();
                    if one.0 != other.0 {
                        assert_eq!(is_before, one.2 < other.1, "{operations:?}");
                    } else if first < second {
                        let alone = instants
                            .values()
                            .all(|processes| processes.iter().all(|it| *it == one.0));
                        assert!(is_before || !alone, "{operations:?}");
                        back_to_back += u32::from(is_before && one.2 == other.1);
                    }
                }
            }
        }
        assert!(back_to_back > 1_000, "{back_to_back} pairs had equal times");
    }
}
