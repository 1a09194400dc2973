//! Preprocessing shared by the engines for queues, stacks and priority queues.
//!
//! If each item is put at most once, every take identifies its put, and a history is a list of
//! items with two intervals each (Lee & Mathur, "Efficient decrease-and-conquer linearizability
//! monitoring", OOPSLA 2025). An item is *definitely present* from the completion of its put to the
//! invocation of its take. Items are normalised so that no crashed (indeterminate) operations
//! remain:
//!
//! - An item that is never taken counts as taken after everything else.
//! - A put completes no later than its take, and a take is invoked no earlier than its put.
//! - A crashed put whose item was never taken did not take effect.
//! - A crashed take may have removed any item. It is assumed to remove the item that the container
//!   would return among those that no other take removes. For a queue, this finds a valid order
//!   whenever one exists. For other containers it is a heuristic, and the engine declines if
//!   neither the heuristic nor the definite operations decide the result.

use std::collections::VecDeque;
use std::hash::Hash;

use rustc_hash::FxHashMap;

use super::run_engine;
use super::timeline::{Event, timeline};
use crate::history::NEVER;
use crate::linearizability::{Budget, Outcome, Problem};
use crate::model::{Call, Container, ContainerOperation, Discipline};

use ContainerOperation::{Put, Take, TakeNothing, TakeUnknown};

/// Bytes used per operation: its events, its item in recorded and normalised form, a hash table
/// entry, and the engine's sorted lists.
const BYTES_PER_CALL: usize = 96;

/// Sentinel for no operation.
pub(super) const NONE: u32 = u32::MAX;

/// An item that is put once. Times are positions in the timeline, and [`NEVER`] is later than all
/// of them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item<T> {
    pub(super) value: T,
    /// Invocation and completion of the put.
    pub(super) put_call: u32,
    pub(super) put_ret: u32,
    /// Invocation and completion of the take.
    pub(super) take_call: u32,
    pub(super) take_ret: u32,
    /// Indices of the put and the take. `take` is `NONE` if the item is never taken.
    pub(super) put: u32,
    pub(super) take: u32,
}

/// A take that found the container empty: its invocation, completion and index.
#[derive(Clone, Copy, Debug)]
pub(super) struct Empty {
    pub(super) call: u32,
    pub(super) ret: u32,
    pub(super) index: u32,
}

/// The normalised history of a container.
#[derive(Debug)]
pub struct Items<T> {
    /// The items, ordered by the invocation of their put.
    pub(super) list: Vec<Item<T>>,
    /// Takes that found the container empty, in invocation order.
    pub(super) empties: Vec<Empty>,
    /// Number of positions in the timeline.
    pub(super) places: u32,
}

impl<T> Items<T> {
    /// Returns the items' indices sorted by a timeline position, which must be unique per item.
    /// Items whose position is [`NEVER`] come last.
    pub(super) fn by(&self, place: impl Fn(&Item<T>) -> u32) -> Vec<u32> {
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

/// Checks a container. Returns `None` if an item is put twice, if the container does not start
/// empty, or if the heuristic for crashed takes is inconclusive.
pub(crate) fn decide<D: Discipline>(
    problem: &Problem<'_, Container<D>>,
    budget: &Budget,
) -> Option<Outcome<VecDeque<D::Item>>> {
    if !problem.start.is_empty() {
        return None;
    }
    run_engine(budget, problem.calls.len() * BYTES_PER_CALL, |meter| {
        let Some(recorded) = Recorded::read(problem.calls) else { return Ok(None) };
        let discipline = problem.specification.discipline();
        let mut order = Vec::with_capacity(problem.calls.len());
        let end = recorded.impossible;
        match recorded.check_prefix(discipline, end, &mut order) {
            None => return Ok(None),
            Some(true) if end == NEVER => return Ok(Some(Ok(order))),
            Some(true) => return Ok(Some(Err(recorded.timeline[end as usize].call()))),
            Some(false) => {}
        }
        // Binary search. The prefix before `good` is linearizable, and the prefix before `bad` is
        // not.
        let (mut good, mut bad) = (0, end.min(recorded.timeline.len() as u32));
        while good + 1 < bad {
            meter.tick()?;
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

/// A container's history before normalisation.
#[derive(Debug)]
struct Recorded<T> {
    timeline: Vec<Event>,
    /// The items, ordered by the invocation of their put.
    recorded_items: Vec<RecordedItem<T>>,
    empties: Vec<Empty>,
    /// Timeline positions at which crashed takes are invoked.
    crashed_takes: Vec<u32>,
    /// Position of the first completion that is impossible in any order, such as a second take of
    /// an item.
    impossible: u32,
}

/// The recorded put and takes of one item, as timeline positions.
#[derive(Clone, Copy, Debug)]
struct RecordedItem<T> {
    value: T,
    put_call: u32,
    put_ret: u32,
    /// Invocation and completion of the take that completes first.
    take_call: u32,
    take_ret: u32,
    /// The earliest invocation of any take of this item.
    first_take: u32,
}

impl<T: Copy + Eq + Hash> Recorded<T> {
    /// Indexes a history by item. Returns `None` if an item is put twice.
    fn read(calls: &[Call<ContainerOperation<T>>]) -> Option<Self> {
        let timeline = timeline(calls);
        let (mut begins, mut ends) = (vec![NEVER; calls.len()], vec![NEVER; calls.len()]);
        for (event, place) in timeline.iter().zip(0..) {
            let side = if event.is_return() { &mut ends } else { &mut begins };
            side[event.call() as usize] = place;
        }
        let mut recorded = Recorded {
            timeline,
            recorded_items: Vec::with_capacity(calls.len() / 2),
            empties: Vec::new(),
            crashed_takes: Vec::new(),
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
                    Some(&number) => recorded.take(number, begin, end),
                    None => recorded.impossible = recorded.impossible.min(end),
                },
                TakeNothing if end == NEVER => {}
                TakeNothing => {
                    recorded.empties.push(Empty { call: begin, ret: end, index: index as u32 });
                }
                TakeUnknown => recorded.crashed_takes.push(begin),
            }
        }
        Some(recorded)
    }

    /// Records a take of item `number`. Takes must be recorded in invocation order.
    fn take(&mut self, number: u32, call: u32, ret: u32) {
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

    /// Returns whether the events before position `end` are linearizable, and if so writes the
    /// order to `order`. Operations that complete later are treated as indeterminate. Returns
    /// `None` if the heuristic is inconclusive.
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
        let mut items = self.until(end);
        let crashed_takes =
            &self.crashed_takes[..self.crashed_takes.partition_point(|&place| place < end)];
        if crashed_takes.is_empty() || items.list.iter().all(|item| item.take_ret != NEVER) {
            return Some(has_order(&items));
        }
        if !D::TAKES_IN_ORDER && has_order(&items) {
            return Some(true);
        }
        // An item whose take is still pending could also be removed by a crashed take.
        let mut certain = self.until(end);
        certain
            .list
            .retain(|item| item.take_ret != NEVER || D::TAKES_IN_ORDER && item.take == NONE);
        self.assign_crashed_takes(discipline, crashed_takes, &mut items);
        if has_order(&items) {
            return Some(true);
        }
        self.assign_crashed_takes(discipline, crashed_takes, &mut certain);
        if has_order(&certain) { None } else { Some(false) }
    }

    /// Returns the normalised items for the events before position `end`.
    fn until(&self, end: u32) -> Items<T> {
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

    /// Assigns items that no other take removes to the crashed takes. Each take gets the item that
    /// the container would return, as soon as one is available.
    fn assign_crashed_takes<D: Discipline<Item = T>>(
        &self,
        discipline: &D,
        crashed_takes: &[u32],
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
        let mut crashed_takes = crashed_takes.iter().copied().peekable();
        let (mut present, mut waiting) = (VecDeque::new(), VecDeque::new());
        for (place, value) in arrivals {
            while let Some(taker) = crashed_takes.next_if(|&taker| taker < place) {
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
        for (taker, value) in crashed_takes.zip(present) {
            assign(taker, value);
        }
    }
}
