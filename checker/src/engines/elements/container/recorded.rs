//! Groups the operations of a container by item, for the values that are inserted only once.

use std::hash::Hash;

use rustc_hash::FxHashMap;

use super::NONE;
use crate::engines::elements::timeline::{Event, timeline};
use crate::history::operation::NEVER;
use crate::model::Call;
use crate::model::objects::container::ContainerOperation;
use crate::model::objects::container_items::{EmptyRemoval, Item, Items};
use ContainerOperation::{Put, Take, TakeNothing, TakeUnknown};

/// The history of a queue or stack as it was recorded, grouped by item. Indeterminate operations
/// are not yet resolved.
#[derive(Debug)]
pub(super) struct RecordedHistory<T> {
    pub(super) timeline: Vec<Event>,
    /// The items whose values are inserted once, in the order in which their insertions were invoked.
    recorded_items: Vec<RecordedItem<T>>,
    pub(super) has_repeated_values: bool,
    empties: Vec<EmptyRemoval>,
    /// Event indices at which indeterminate dequeues or pops are invoked.
    pub(super) indeterminate_takes: Vec<u32>,
    /// Index of the first completion event that is a violation in any order, such as a second
    /// removal of the same item. [`NEVER`] if there is none.
    pub(super) impossible: u32,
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
    /// Groups the operations of a history by item.
    pub(super) fn group_by_item(calls: &[Call<ContainerOperation<T>>]) -> Self {
        let timeline = timeline(calls);
        let (mut begins, mut ends) = (vec![NEVER; calls.len()], vec![NEVER; calls.len()]);
        for (event, place) in timeline.iter().zip(0..) {
            let side = if event.is_return() { &mut ends } else { &mut begins };
            side[event.call() as usize] = place;
        }
        let mut recorded = RecordedHistory {
            timeline,
            recorded_items: Vec::with_capacity(calls.len() / 2),
            has_repeated_values: false,
            empties: Vec::new(),
            indeterminate_takes: Vec::new(),
            impossible: NEVER,
        };
        let mut numbers = FxHashMap::with_capacity_and_hasher(calls.len() / 2, Default::default());
        for (call, (&put_call, &put_ret)) in calls.iter().zip(begins.iter().zip(&ends)) {
            let Put(value) = call.operation else { continue };
            let number = recorded.recorded_items.len() as u32;
            numbers.entry(value).and_modify(|number| *number = NONE).or_insert(number);
            let (take_call, take_ret, first_take) = (NEVER, NEVER, NEVER);
            let item = RecordedItem { value, put_call, put_ret, take_call, take_ret, first_take };
            recorded.recorded_items.push(item);
        }
        for (index, call) in calls.iter().enumerate() {
            let (begin, end) = (begins[index], ends[index]);
            match &call.operation {
                Put(_) => {}
                Take(value) => match numbers.get(value) {
                    Some(&NONE) => {}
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
        if numbers.len() < recorded.recorded_items.len() {
            recorded.has_repeated_values = true;
            recorded.recorded_items.retain(|item| numbers[&item.value] != NONE);
        }
        recorded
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

    /// Returns the history of the events before index `end`, grouped by item.
    pub(super) fn normalised_prefix(&self, end: u32) -> Items<T> {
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
        self.with_empties(list, end)
    }

    /// Combines `list` with the removals that found nothing before index `end`.
    pub(super) fn with_empties(&self, list: Vec<Item<T>>, end: u32) -> Items<T> {
        let empties = self.empties.iter().filter(|empty| empty.ret < end).copied().collect();
        Items { list, empties, places: self.timeline.len() as u32 }
    }

    /// Lets the indeterminate removals that are invoked at the events `takes` remove the oldest items
    /// that no other operation removes.
    pub(super) fn remove_oldest_items(&self, takes: &[u32], items: &mut Items<T>) {
        let mut untaken = Vec::from_iter(items.list.iter_mut().filter(|item| item.take == NONE));
        untaken.sort_unstable_by_key(|item| item.put_ret);
        for (item, &take) in untaken.into_iter().zip(takes) {
            item.take_call = take.max(item.put_call);
            item.take = self.timeline[take as usize].call();
        }
    }
}
