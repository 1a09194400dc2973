//! Incremental pairing of events into operations.
//!
//! A process has at most one pending operation, so that is the only state kept per process.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::batch::{Row, Tables};
use super::event::EventType;
use super::intern::{NameId, ValueId};
use super::operation::{History, NEVER, NO_NODE, OpId, Outcome, Place};
use super::share::KeyAssigner;
use super::value::Value;

/// Error for events that do not form a well-formed history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// A process completes an operation but has none pending.
    #[error(
        "{place}: process {process} completes ({kind}) `{f}`, but it has no operation pending; \
         an invocation is missing before it"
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
         later operations need a new process number"
    )]
    UsedAfterInfo {
        /// Location of the new invocation.
        place: Place,
        /// The process number.
        process: u64,
        /// Location of the `info` event.
        since: Place,
    },
    /// A completion's function differs from that of its invocation.
    #[error(
        "{place}: process {process} completes `{completed}`, but it invoked `{invoked}` ({since})"
    )]
    OtherFunction {
        /// Location of the completion.
        place: Place,
        /// The process number.
        process: u64,
        /// The function at the completion.
        completed: String,
        /// The function at the invocation.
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
        /// The key at the completion.
        completed: Value,
        /// The key at the invocation.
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
        /// Maximum number of such items.
        limit: u64,
    },
}

/// State of a client process.
#[derive(Clone, Copy, Debug)]
enum ProcessState {
    /// No operation is pending. Holds the time of the last completion, if known.
    Idle(Option<u64>),
    Pending(Pending),
    /// Retired by the `info` event at this position.
    Retired(u32),
}

/// An invocation that awaits its completion.
#[derive(Clone, Copy, Debug)]
struct Pending {
    /// `None` for an operation on a key of another share, which is not kept.
    id: Option<OpId>,
    event: u32,
    time: Option<u64>,
    function: u16,
    key: ValueId,
}

/// A history under construction.
#[derive(Debug, Default)]
pub(super) struct Pairing {
    history: History,
    processes: Processes,
    states: Vec<ProcessState>,
    functions: ShortIds,
    nodes: ShortIds,
    /// Positions of the named events.
    named: Vec<u32>,
    clock: Clock,
    assigner: Option<KeyAssigner>,
}

impl Pairing {
    /// Creates a pairing that keeps only the operations on the keys that `assigner` selects. All
    /// events are still recorded, so that locations and ranks match those of the whole history.
    pub(super) fn of_share(assigner: Option<KeyAssigner>) -> Self {
        Pairing { assigner, ..Pairing::default() }
    }

    /// Adds the next event. Must not be called again after an error.
    #[inline]
    pub(super) fn row(&mut self, row: &Row, tables: &Tables) -> Result<(), HistoryError> {
        let history = &mut self.history;
        let event = history.ranks.events();
        if event >= MAX_EVENTS {
            return Err(too_long("events", MAX_EVENTS));
        }
        if tables.values.len() as u64 > u64::from(MAX_VALUES) {
            return Err(too_long("values", MAX_VALUES));
        }
        history.lines.push(row.line);
        history.times.push(row.time);
        let Some(process) = row.client() else {
            history.ranks.skip();
            history.named.push(tables.event(row));
            self.named.push(event);
            return Ok(());
        };
        let id = self.processes.id(process, &mut history.processes);
        if id as usize == self.states.len() {
            self.states.push(ProcessState::Idle(None));
        }
        match (row.kind, self.states[id as usize]) {
            (EventType::Invoke, ProcessState::Idle(since)) => {
                self.clock.chain(id, since, row.time);
                self.invoke(row, id, event, tables)
            }
            (EventType::Invoke, ProcessState::Pending(Pending { event: since, .. })) => {
                Err(HistoryError::StillPending {
                    place: self.history.place(event),
                    process,
                    f: tables.names.get(row.f).to_string(),
                    since: self.history.place(since),
                })
            }
            (EventType::Invoke, ProcessState::Retired(since)) => Err(HistoryError::UsedAfterInfo {
                place: self.history.place(event),
                process,
                since: self.history.place(since),
            }),
            (_, ProcessState::Pending(pending)) => {
                self.check_completion(row, event, (process, &pending), tables)?;
                self.end(row, id, event);
                match pending.id {
                    Some(operation) => self.complete(row, event, operation, tables),
                    None => Ok(()),
                }
            }
            (kind, ProcessState::Idle(_) | ProcessState::Retired(_)) => {
                Err(HistoryError::NotInvoked {
                    place: self.history.place(event),
                    process,
                    kind: kind.as_str(),
                    f: tables.names.get(row.f).to_string(),
                })
            }
        }
    }

    fn invoke(
        &mut self,
        row: &Row,
        process: u32,
        event: u32,
        tables: &Tables,
    ) -> Result<(), HistoryError> {
        let history = &mut self.history;
        let function = self.functions.id(row.f, tables, &mut history.functions, "functions")?;
        let node = match row.node {
            Some(node) => self.nodes.id(node, tables, &mut history.nodes, "nodes")?,
            None => NO_NODE,
        };
        let is_in_share = self.assigner.as_mut().is_none_or(|assigner| assigner.has(row.key));
        let id = is_in_share.then_some(OpId(history.len() as u32));
        let pending = Pending { id, event, time: row.time, function, key: row.key };
        self.states[process as usize] = ProcessState::Pending(pending);
        self.clock.tick(row.time, false);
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

    /// Updates the process state, the clock and the ranks for a completion.
    fn end(&mut self, row: &Row, process: u32, event: u32) {
        let history = &mut self.history;
        self.states[process as usize] = if outcome(row.kind) == Outcome::Info {
            self.clock.is_complete &= row.time.is_some();
            history.ranks.skip();
            ProcessState::Retired(event)
        } else {
            self.clock.tick(row.time, true);
            history.ranks.push();
            ProcessState::Idle(row.time)
        };
    }

    fn complete(
        &mut self,
        row: &Row,
        event: u32,
        id: OpId,
        tables: &Tables,
    ) -> Result<(), HistoryError> {
        let history = &mut self.history;
        let columns = &mut history.columns;
        let operation = id.0 as usize;
        if row.error != ValueId::NIL {
            history.errors.insert(id.0, row.error);
        }
        if let Some(node) = row.node {
            let node = self.nodes.id(node, tables, &mut history.nodes, "nodes")?;
            match columns.node[operation] {
                NO_NODE => columns.node[operation] = node,
                requested if requested == node => {}
                _ => {
                    history.responders.insert(id.0, node);
                }
            }
        }
        columns.outcome[operation] = outcome(row.kind);
        if columns.outcome[operation] == Outcome::Info {
            // The value of an `info` is not a result: it may repeat the argument, and some
            // recorders put the error there.
            history.info_events.insert(id.0, event);
        } else {
            columns.output[operation] = row.value;
            columns.ret[operation] = history.ranks.len() - 1;
        }
        Ok(())
    }

    fn check_completion(
        &self,
        row: &Row,
        event: u32,
        (process, pending): (u64, &Pending),
        tables: &Tables,
    ) -> Result<(), HistoryError> {
        let history = &self.history;
        let place = || history.place(event);
        let since = || history.place(pending.event);
        let &Pending { function, key, time: call_time, .. } = pending;
        if self.functions.known(row.f) != Some(function) {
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

    /// Returns the finished history. `tables` must be those that the rows refer to.
    pub(super) fn finish(mut self, tables: Tables) -> History {
        if self.clock.is_complete && !self.clock.is_in_order {
            self.rank_by_time();
        }
        self.history.values = tables.values;
        self.history.columns.shrink();
        self.history.times.shrink();
        self.history
    }

    /// Sets the index of each named event to its position, for files in which some events lack an
    /// index.
    pub(super) fn renumber_named_events(&mut self) {
        for (event, position) in self.history.named.iter_mut().zip(&self.named) {
            event.index = u64::from(*position);
        }
    }

    /// Ranks all invocations and all `ok` and `fail` completions by time.
    ///
    /// At equal times invocations come first, so that ties do not order operations. Consecutive
    /// operations of one process must still be ordered. Ranks can express that for only one process
    /// per timestamp: doing it for two would also order their operations relative to each other.
    fn rank_by_time(&mut self) {
        let history = &mut self.history;
        let time = |rank: u32| history.times.get(history.ranks.event(rank));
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
            let place = match self.clock.chained.get(&time) {
                Some(one) if *one == process => 1,
                _ => 2 * u8::from(is_return),
            };
            (time, place)
        };
        let ranks = history.ranks.sort_by_key(key);
        for rank in history.columns.call.iter_mut().chain(&mut history.columns.ret) {
            // Indeterminate operations keep `NEVER` as their completion rank.
            *rank = ranks.get(*rank as usize).copied().unwrap_or(NEVER);
        }
    }
}

/// Limits that keep ranks and ids from overflowing. The value limit is checked after a batch is
/// interned, which is safe because a batch adds far fewer values than the gap up to the inline
/// integer ids.
const MAX_EVENTS: u32 = u32::MAX / 2;
const MAX_VALUES: u32 = 1 << 30;

fn too_long(what: &'static str, limit: u32) -> HistoryError {
    HistoryError::TooLong { what, limit: u64::from(limit) }
}

/// Tracks whether all events have times, and whether those are in event order.
#[derive(Debug)]
struct Clock {
    is_complete: bool,
    is_in_order: bool,
    last: (u64, bool),
    /// For each timestamp, the first process that both completed an operation and invoked the next
    /// one at that time.
    chained: FxHashMap<u64, u32>,
}

impl Default for Clock {
    fn default() -> Self {
        Clock {
            is_complete: true,
            is_in_order: true,
            last: (0, false),
            chained: FxHashMap::default(),
        }
    }
}

impl Clock {
    /// Records `process` in `chained` if it invokes at the same time as it last returned.
    fn chain(&mut self, process: u32, returned: Option<u64>, now: Option<u64>) {
        if let Some(now) = now.filter(|_| now == returned) {
            self.chained.entry(now).or_insert(process);
        }
    }

    /// Records the time of a ranked event.
    fn tick(&mut self, time: Option<u64>, is_return: bool) {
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
fn outcome(kind: EventType) -> Outcome {
    match kind {
        EventType::Ok => Outcome::Ok,
        EventType::Fail => Outcome::Fail,
        EventType::Info | EventType::Invoke => Outcome::Info,
    }
}

/// Maps process numbers to dense ids.
#[derive(Debug, Default)]
struct Processes {
    /// Ids of processes below [`SMALL_PROCESS`], indexed by number. [`NEVER`] marks an unused
    /// entry.
    small: Vec<u32>,
    large: FxHashMap<u64, u32>,
}

/// Process numbers below this limit are looked up in a vector instead of a hash map.
const SMALL_PROCESS: u64 = 1 << 20;

impl Processes {
    fn id(&mut self, process: u64, processes: &mut Vec<u64>) -> u32 {
        let id = if process < SMALL_PROCESS {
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

/// Maps the names used in one column to dense 16-bit ids.
#[derive(Debug, Default)]
struct ShortIds {
    /// Short ids, indexed by [`NameId`]. [`NO_NODE`] marks an unused entry.
    ids: Vec<u16>,
}

impl ShortIds {
    /// Returns the short id of `name`, if it has one.
    fn known(&self, name: NameId) -> Option<u16> {
        self.ids.get(name.0 as usize).copied().filter(|id| *id != NO_NODE)
    }

    /// Returns the index of `name` in `names`, appending it if it is new.
    fn id(
        &mut self,
        name: NameId,
        tables: &Tables,
        names: &mut Vec<Arc<str>>,
        what: &'static str,
    ) -> Result<u16, HistoryError> {
        if let Some(id) = self.known(name) {
            return Ok(id);
        }
        let id = u16::try_from(names.len()).ok().filter(|id| *id != NO_NODE);
        let id = id.ok_or_else(|| too_long(what, u32::from(NO_NODE)))?;
        if self.ids.len() <= name.0 as usize {
            self.ids.resize(tables.names.len(), NO_NODE);
        }
        self.ids[name.0 as usize] = id;
        names.push(Arc::clone(tables.names.get(name)));
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::super::event::{Event, Process};
    use super::*;
    use crate::history::Value;

    /// Builds a history from `(process, invocation time, completion time)` tuples.
    fn history(operations: &[(u64, u64, u64)]) -> History {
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
    fn equal_times_order_only_operations_of_one_process() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut chained = 0;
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
            let history = history(&operations);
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
                        chained += u32::from(is_before && one.2 == other.1);
                    }
                }
            }
        }
        assert!(chained > 1_000, "{chained} pairs had equal times");
    }
}
