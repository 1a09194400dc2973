//! Preprocessing shared by the linearizability checks for queues, stacks and priority queues. A
//! *put* is an enqueue or a push, and a *take* is a dequeue or a pop.
//!
//! If each item is put at most once, every take identifies its put, and a history is a list of
//! items with two intervals each (Lee & Mathur, "Efficient decrease-and-conquer linearizability
//! monitoring", OOPSLA 2025). An item is *definitely present* from the completion of its put to the
//! invocation of its take. Items are normalised so that no indeterminate operations remain:
//!
//! - An item that is never taken counts as taken after everything else.
//! - A put completes no later than its take, and a take is invoked no earlier than its put.
//! - An indeterminate put whose item was never taken did not take effect.
//! - An indeterminate take may have removed any item. Among the items that no other take removes,
//!   it is assumed to remove the one that the container would return first. For a queue, this finds
//!   a valid order whenever one exists. For other containers it is a heuristic. If the heuristic
//!   fails and the completed operations alone show no violation, the history is left to another
//!   engine.

use std::collections::VecDeque;
use std::hash::Hash;

use rustc_hash::FxHashMap;

use super::run_engine;
use super::timeline::{Event, timeline};
use crate::history::NEVER;
use crate::linearizability::{Budget, Outcome, Problem};
use crate::model::{Call, Container, ContainerOperation, Discipline};

use ContainerOperation::{Put, Take, TakeNothing, TakeUnknown};

/// Estimated memory use per operation, in bytes. It covers the operation's events, two
/// representations of its item, a hash table entry, and entries in sorted lists.
const BYTES_PER_OP: usize = 96;

/// Sentinel index that means "no operation" or "no item".
pub(super) const NONE: u32 = u32::MAX;

/// An item of a queue or stack, with the operations that inserted (`put`) and removed (`take`) it.
/// Times are indices into the list of events, and [`NEVER`] is later than all of them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item<T> {
    pub(super) value: T,
    /// Times at which the item's insertion was invoked and completed.
    pub(super) put_call: u32,
    pub(super) put_ret: u32,
    /// Times at which the item's removal was invoked and completed.
    pub(super) take_call: u32,
    pub(super) take_ret: u32,
    /// Indices of the operations that inserted and removed the item. `take` is `NONE` if the item
    /// is never removed.
    pub(super) put: u32,
    pub(super) take: u32,
}

/// A dequeue or pop that found the container empty: its invocation time, completion time and
/// operation index.
#[derive(Clone, Copy, Debug)]
pub(super) struct EmptyRemoval {
    pub(super) call: u32,
    pub(super) ret: u32,
    pub(super) index: u32,
}

/// The history of a queue or stack, grouped by item, with indeterminate operations resolved.
#[derive(Debug)]
pub struct Items<T> {
    /// The items, in the order in which their insertions were invoked.
    pub(super) list: Vec<Item<T>>,
    /// Dequeues or pops that found the container empty, in invocation order.
    pub(super) empties: Vec<EmptyRemoval>,
    /// Number of events (invocations and completions) in the history.
    pub(super) places: u32,
}

impl<T> Items<T> {
    /// Returns the items' indices, sorted by the event index that `place` returns for each item. No
    /// two items may have the same event index, except [`NEVER`], which sorts last.
    pub(super) fn sorted_by_event(&self, place: impl Fn(&Item<T>) -> u32) -> Vec<u32> {
        let mut at = vec![NONE; self.places as usize];
        let mut last = Vec::new();
        for (item, index) in self.list.iter().zip(0..) {
            match place(item) {
                NEVER => last.push(index),
                place => at[place as usize] = index,
            }
        }
        at.retain(|&index| index != NONE);
        at.extend(last);
        at
    }
}

/// Checks the history of a queue, stack or priority queue for linearizability. Returns `None`
/// (unsupported) if an item is inserted twice, if the container does not start empty, or if the
/// result depends on which items the indeterminate removals took.
pub(crate) fn decide<D: Discipline>(
    problem: &Problem<'_, Container<D>>,
    budget: &Budget,
) -> Option<Outcome<VecDeque<D::Item>>> {
    if !problem.start.is_empty() {
        return None;
    }
    run_engine(budget, problem.calls.len() * BYTES_PER_OP, |meter| {
        let Some(recorded) = RecordedHistory::group_by_item(problem.calls) else { return Ok(None) };
        let discipline = problem.specification.discipline();
        let mut order = Vec::with_capacity(problem.calls.len());
        let end = recorded.impossible;
        match recorded.check_prefix(discipline, end, &mut order) {
            None => return Ok(None),
            Some(true) if end == NEVER => return Ok(Some(Ok(order))),
            Some(true) => return Ok(Some(Err(recorded.timeline[end as usize].call()))),
            Some(false) => {}
        }
        // Binary search for the first event that makes the history non-linearizable. The events
        // before index `good` are linearizable, and those before index `bad` are not.
        let (mut good, mut bad) = (0, end.min(recorded.timeline.len() as u32));
        while good + 1 < bad {
            meter.poll_deadline()?;
            let middle = good.midpoint(bad);
            match recorded.check_prefix(discipline, middle, &mut order) {
                None => return Ok(None),
                Some(true) => good = middle,
                Some(false) => bad = middle,
            }
        }
        Ok(Some(Err(recorded.timeline[good as usize].call())))
    })
}

/// The history of a queue or stack as it was recorded, grouped by item. Indeterminate operations
/// are not yet resolved.
#[derive(Debug)]
struct RecordedHistory<T> {
    timeline: Vec<Event>,
    /// The items, in the order in which their insertions were invoked.
    recorded_items: Vec<RecordedItem<T>>,
    empties: Vec<EmptyRemoval>,
    /// Event indices at which indeterminate dequeues or pops are invoked.
    indeterminate_takes: Vec<u32>,
    /// Index of the first completion event that is a violation in any order, such as a second
    /// removal of the same item. [`NEVER`] if there is none.
    impossible: u32,
}

/// The recorded insertion and removals of one item. Times are indices into the list of events.
#[derive(Clone, Copy, Debug)]
struct RecordedItem<T> {
    value: T,
    put_call: u32,
    put_ret: u32,
    /// Invocation and completion time of the item's removal. If there are several removals, this is
    /// the one that completes first.
    take_call: u32,
    take_ret: u32,
    /// The earliest invocation time of any removal of this item.
    first_take: u32,
}

impl<T: Copy + Eq + Hash> RecordedHistory<T> {
    /// Groups the operations of a history by item. Returns `None` if an item is inserted twice.
    fn group_by_item(calls: &[Call<ContainerOperation<T>>]) -> Option<Self> {
        let timeline = timeline(calls);
        let (mut begins, mut ends) = (vec![NEVER; calls.len()], vec![NEVER; calls.len()]);
        for (event, place) in timeline.iter().zip(0..) {
            let side = if event.is_return() { &mut ends } else { &mut begins };
            side[event.call() as usize] = place;
        }
        let mut recorded = RecordedHistory {
            timeline,
            recorded_items: Vec::with_capacity(calls.len() / 2),
            empties: Vec::new(),
            indeterminate_takes: Vec::new(),
            impossible: NEVER,
        };
        let mut numbers = FxHashMap::with_capacity_and_hasher(calls.len() / 2, Default::default());
        for (call, (&put_call, &put_ret)) in calls.iter().zip(begins.iter().zip(&ends)) {
            let Put(value) = call.operation else { continue };
            if numbers.insert(value, recorded.recorded_items.len() as u32).is_some() {
                return None;
            }
            let (take_call, take_ret, first_take) = (NEVER, NEVER, NEVER);
            let item = RecordedItem { value, put_call, put_ret, take_call, take_ret, first_take };
            recorded.recorded_items.push(item);
        }
        for (index, call) in calls.iter().enumerate() {
            let (begin, end) = (begins[index], ends[index]);
            match &call.operation {
                Put(_) => {}
                Take(value) => match numbers.get(value) {
                    Some(&number) => recorded.record_removal(number, begin, end),
                    None => recorded.impossible = recorded.impossible.min(end),
                },
                TakeNothing if end == NEVER => {}
                TakeNothing => {
                    recorded.empties.push(EmptyRemoval {
                        call: begin,
                        ret: end,
                        index: index as u32,
                    });
                }
                TakeUnknown => recorded.indeterminate_takes.push(begin),
            }
        }
        Some(recorded)
    }

    /// Records a dequeue or pop that returned the item with index `number`. Calls must be made in
    /// invocation order.
    fn record_removal(&mut self, number: u32, call: u32, ret: u32) {
        let item = &mut self.recorded_items[number as usize];
        let mut impossible_at = ret;
        if item.first_take == NEVER {
            item.first_take = call;
        }
        if item.take_call == NEVER || ret < item.take_ret {
            impossible_at = item.take_ret;
            (item.take_call, item.take_ret) = (call, ret);
        }
        if item.take_ret < item.put_call {
            impossible_at = item.take_ret;
        }
        self.impossible = self.impossible.min(impossible_at);
    }

    /// Returns whether the events before index `end` are linearizable, and if so writes the
    /// linearization to `order`. Operations that complete later are treated as indeterminate.
    /// Returns `None` if guessing the items of indeterminate removals does not settle the question.
    fn check_prefix<D: Discipline<Item = T>>(
        &self,
        discipline: &D,
        end: u32,
        order: &mut Vec<u32>,
    ) -> Option<bool> {
        let mut has_order = |items: &Items<T>| {
            order.clear();
            discipline.order(items, |index| order.push(index))
        };
        let mut items = self.normalised_prefix(end);
        let indeterminate_takes = &self.indeterminate_takes
            [..self.indeterminate_takes.partition_point(|&place| place < end)];
        if indeterminate_takes.is_empty() || items.list.iter().all(|item| item.take_ret != NEVER) {
            return Some(has_order(&items));
        }
        if !D::TAKES_IN_ORDER && has_order(&items) {
            return Some(true);
        }
        // If an item's removal is still pending, an indeterminate removal could have taken the item
        // instead. Such items cannot prove a violation, so leave them out.
        let mut certain = self.normalised_prefix(end);
        certain
            .list
            .retain(|item| item.take_ret != NEVER || D::TAKES_IN_ORDER && item.take == NONE);
        self.assign_indeterminate_removals(discipline, indeterminate_takes, &mut items);
        if has_order(&items) {
            return Some(true);
        }
        self.assign_indeterminate_removals(discipline, indeterminate_takes, &mut certain);
        if has_order(&certain) { None } else { Some(false) }
    }

    /// Returns the history of the events before index `end`, grouped by item.
    fn normalised_prefix(&self, end: u32) -> Items<T> {
        let invoked =
            &self.recorded_items[..self.recorded_items.partition_point(|item| item.put_call < end)];
        let mut list = Vec::with_capacity(invoked.len());
        for item in invoked {
            let put_ret = if item.put_ret < end { item.put_ret } else { NEVER };
            let (take_call, take_ret) = match item {
                _ if item.take_ret < end => (item.take_call, item.take_ret),
                _ if item.first_take < end => (item.first_take, NEVER),
                _ => (NEVER, NEVER),
            };
            if put_ret == NEVER && take_ret == NEVER {
                continue;
            }
            list.push(Item {
                value: item.value,
                put_call: item.put_call,
                put_ret: put_ret.min(take_ret),
                take_call: take_call.max(item.put_call),
                take_ret,
                put: self.timeline[item.put_call as usize].call(),
                take: self.timeline.get(take_call as usize).map_or(NONE, |event| event.call()),
            });
        }
        let empties = self.empties.iter().filter(|empty| empty.ret < end).copied().collect();
        Items { list, empties, places: self.timeline.len() as u32 }
    }

    /// Guesses which item each indeterminate dequeue or pop removed. Only items that no other
    /// operation removes are considered, in the order in which the container would return them.
    fn assign_indeterminate_removals<D: Discipline<Item = T>>(
        &self,
        discipline: &D,
        indeterminate_takes: &[u32],
        items: &mut Items<T>,
    ) {
        let is_untaken = |&index: &usize| items.list[index].take == NONE;
        let mut untaken: Vec<usize> = (0..items.list.len()).filter(is_untaken).collect();
        untaken.sort_unstable_by_key(|&index| items.list[index].put_ret);
        let numbers: FxHashMap<T, usize> =
            untaken.iter().map(|&index| (items.list[index].value, index)).collect();
        let arrival = |&index: &usize| (items.list[index].put_ret, items.list[index].value);
        let arrivals: Vec<(u32, T)> = untaken.iter().map(arrival).collect();
        let mut assign = |taker: u32, value: T| {
            let item = &mut items.list[numbers[&value]];
            item.take_call = taker.max(item.put_call);
            item.take = self.timeline[taker as usize].call();
        };
        let mut indeterminate_takes = indeterminate_takes.iter().copied().peekable();
        let (mut present, mut waiting) = (VecDeque::new(), VecDeque::new());
        for (place, value) in arrivals {
            while let Some(taker) = indeterminate_takes.next_if(|&taker| taker < place) {
                match present.pop_front() {
                    Some(value) => assign(taker, value),
                    None => waiting.push_back(taker),
                }
            }
            discipline.put(&mut present, value);
            if let (Some(taker), Some(value)) = (waiting.pop_front(), present.front()) {
                assign(taker, *value);
                present.pop_front();
            }
        }
        for (taker, value) in indeterminate_takes.zip(present) {
            assign(taker, value);
        }
    }
}
