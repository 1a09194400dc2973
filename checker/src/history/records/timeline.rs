//! Turns operations that have a call time and a return time into events.
//!
//! A client keeps one process while each of its operations is called no earlier than the previous
//! one returned. Equal times then still order the two, because a client does one thing at a time.
//! There are two exceptions, in which that order would be a guess:
//!
//! - If any two operations of a client overlap, several threads share its ID, as when every
//!   `ClientId` is 0. Its operations are then ordered only by strictly increasing times.
//! - Operations that take no time and share a time are ordered by their place in the file, but only
//!   if the file lists every other pair of a client's operations in order.
//!
//! Operations that are not ordered get separate processes, and so does a client after an
//! indeterminate operation.
//!
//! A `final-reads` event is placed by its time if that lies among the call times, and otherwise by
//! its line.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use rustc_hash::FxHashMap;

use super::process_allocator::{ProcessAllocator, SplitCause};
use crate::history::event::EventType;
use crate::history::rows::batch::{EventRow, InternedProcess};
use crate::history::rows::reading::{Reading, Rule};
use crate::history::value::intern::ValueId;

/// An operation with the times of its call and return.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordedOperation {
    /// Position of the row that holds the completion, or would hold it if there were one.
    pub(crate) row: usize,
    pub(crate) call: i128,
    /// Return time, or `None` if no return was observed.
    pub(crate) ret: Option<i128>,
    pub(crate) argument: ValueId,
    pub(crate) call_line: u32,
}

impl RecordedOperation {
    /// Returns the time at which the client learned the outcome, if it did.
    fn determined_at(&self, rows: &[EventRow]) -> Option<i128> {
        self.ret.filter(|_| rows[self.row].kind != EventType::Info)
    }

    /// Returns the period for which the client certainly waited. The return time of an
    /// indeterminate operation is often made up, as the end of the test.
    fn period(&self, rows: &[EventRow]) -> (i128, i128) {
        (self.call, self.determined_at(rows).unwrap_or(self.call))
    }
}

#[derive(Debug, Default)]
struct Client {
    /// The period of the previous operation, during a pass over them.
    previous: Option<(i128, i128)>,
    is_listed_out_of_order: bool,
    has_overlaps: bool,
    has_process: bool,
    /// The processes whose latest operation has returned, by the position of their first operation.
    idle: BTreeMap<usize, ClientProcess>,
    /// The other processes that have not ended.
    busy: BinaryHeap<Reverse<ClientProcess>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ClientProcess {
    /// The return and call time of its latest operation.
    ret: i128,
    call: i128,
    number: u64,
    /// The position of its first operation.
    first: usize,
    /// The [step](Point::step) of that return.
    step: u32,
}

/// The place of an event in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Point {
    time: i128,
    /// Orders the events of one process at one time. It is even for calls and odd for returns.
    step: u32,
    operation: usize,
}

/// Returns the events of `operations`, sorted by time, with times that count from the first call.
/// `rows` holds their completions.
pub(crate) fn to_events(
    operations: &mut [RecordedOperation],
    rows: &mut [EventRow],
    allocator: &mut ProcessAllocator,
    reading: &mut Reading,
) -> Vec<EventRow> {
    let mut clients: FxHashMap<u64, Client> = FxHashMap::default();
    let is_listed_in_order = sort_and_survey(operations, rows, &mut clients);
    let mut points = Vec::with_capacity(2 * operations.len());
    let mut touching = 0;
    for (position, operation) in operations.iter().enumerate() {
        let mut step = 0;
        if let Some(id) = rows[operation.row].client() {
            let client = clients.entry(id).or_default();
            let (call, end) = operation.period(rows);
            let is_next = |process: &ClientProcess| {
                let is_ambiguous = !is_listed_in_order && process.call == end;
                process.ret < call || process.ret == call && !client.has_overlaps && !is_ambiguous
            };
            while let Some(&Reverse(process)) = client.busy.peek().filter(|next| next.0.ret <= call)
            {
                client.idle.insert(process.first, process);
                client.busy.pop();
            }
            let first = client
                .idle
                .values()
                .copied()
                .find(is_next)
                .map_or(position, |process| process.first);
            let number = match client.idle.remove(&first) {
                Some(process) => {
                    step = if process.ret == call { process.step + 1 } else { 0 };
                    touching += usize::from(step > 0);
                    process.number
                }
                None if !std::mem::replace(&mut client.has_process, true) => id,
                None => allocator.split(id, operation.call_line, client.split_cause()),
            };
            let ret_step = if end == call { step + 1 } else { 1 };
            let process = ClientProcess { number, first, call, ret: end, step: ret_step };
            client.busy.extend(operation.determined_at(rows).map(|_| Reverse(process)));
            rows[operation.row].actor = InternedProcess::Client(number);
        }
        points.push(Point { time: operation.call, step, operation: position });
        if let Some(time) = operation.ret {
            let step = if time == operation.call { step + 1 } else { 1 };
            points.push(Point { time, step, operation: position });
        }
    }
    if clients.len() == 1 {
        let mut rule = Rule::new(
            "operations of the only client",
            "a call at the previous return",
            "ordered after it",
        );
        rule.advise("several threads share its ID", "process=none");
        reading.add(rule, touching);
    }
    points.sort_unstable();
    let start = operations.first().map_or(0, |operation| operation.call);
    let event = |point: &Point| {
        let operation = &operations[point.operation];
        let time = u64::try_from(point.time - start).ok();
        let row = EventRow { time, ..rows[operation.row] };
        if !point.step.is_multiple_of(2) {
            return row;
        }
        EventRow {
            kind: EventType::Invoke,
            value: operation.argument,
            error: ValueId::NIL,
            line: operation.call_line,
            ..row
        }
    };
    points.iter().map(event).collect()
}

impl Client {
    /// Returns why none of this client's processes can take its next operation.
    fn split_cause(&self) -> SplitCause {
        match self.idle.len() + self.busy.len() {
            0 => SplitCause::Indeterminate,
            _ if self.has_overlaps => SplitCause::Overlap,
            _ => SplitCause::UnknownOrder,
        }
    }
}

/// Sorts `operations` by time, and finds the clients whose operations overlap. Returns whether the
/// operations of each other client were in order, by their `index` or else by their place.
fn sort_and_survey(
    operations: &mut [RecordedOperation],
    rows: &[EventRow],
    clients: &mut FxHashMap<u64, Client>,
) -> bool {
    let determined = |operation: &RecordedOperation| {
        let period = (operation.call, operation.determined_at(rows)?);
        Some((rows[operation.row].client()?, period))
    };
    crate::common::sort::by_key(operations, |operation| rows[operation.row].index);
    for (id, period) in operations.iter().filter_map(determined) {
        let client = clients.entry(id).or_default();
        client.is_listed_out_of_order |= client.previous.replace(period) > Some(period);
    }
    clients.values_mut().for_each(|client| client.previous = None);
    operations.sort_by_key(|operation| operation.period(rows));
    for operation in &*operations {
        let Some(id) = rows[operation.row].client() else { continue };
        let (client, period) = (clients.entry(id).or_default(), operation.period(rows));
        let call = operation.call;
        client.has_overlaps |= client.previous.replace(period).is_some_and(|(_, ret)| call < ret);
    }
    clients.values().all(|client| client.has_overlaps || !client.is_listed_out_of_order)
}
