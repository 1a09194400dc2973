//! Searches for the item that each take removed, where repeated values or indeterminate operations
//! leave a choice. The check for unique items then verifies the matching, and builds the order.
//!
//! Each completion is one layer of the [search](crate::engines::elements::search). A take is
//! matched as late as possible: at its completion, or when another take needs an item out of the
//! way. An operation is *open* from its invocation until it completes or is matched.

mod priority_queue;
mod queue;
mod stack;
mod stack_set;

use std::hash::Hash;

use rustc_hash::FxHashMap;

use crate::engines::elements::search::first_violation::{Answer, Effort};
use crate::engines::elements::search::persistent::{RankSet, Trail};
use crate::engines::elements::search::reserve::{Reserve, Reserved};
use crate::engines::elements::timeline::Event;
use crate::history::operation::NEVER;
use crate::model::Call;
use crate::model::budget::{Budget, Resource};
use crate::model::objects::container::ContainerOperation;
use crate::model::objects::container_items::RemovalOrder;

/// The value of a take that found nothing, which ranks after all others, and that of a take whose
/// result is unknown.
const NOTHING: u32 = u32::MAX;
const UNKNOWN: u32 = u32::MAX - 1;

/// Penalty for each indeterminate operation that a state has used, and the greatest penalty for an
/// open operation that is about to complete.
const INDETERMINATE_PENALTY: i64 = 256;
const URGENCY_PENALTY: i64 = 64;

/// A take, and the put whose item it removed, as indices of operations.
#[derive(Clone, Copy)]
pub(super) struct Pair {
    pub(super) put: u32,
    pub(super) take: u32,
}

/// A put or a take. Values are numbered from 0, and times are indices into the list of events.
#[derive(Clone, Copy)]
pub(super) struct Operation {
    is_put: bool,
    value: u32,
    pub(super) call: u32,
    pub(super) ret: u32,
}

/// The operations of a history, without the type of its items.
pub(super) struct Matcher {
    pub(super) operations: Vec<Operation>,
    values: usize,
    solve: Solver,
}

/// The search for one kind of container.
type Solver = fn(&Prefix, Effort, &Budget) -> Result<Answer<Vec<Pair>>, Resource>;

impl Matcher {
    pub(super) fn new<T: Copy + Eq + Hash>(
        calls: &[Call<ContainerOperation<T>>],
        timeline: &[Event],
        removal_order: RemovalOrder<T>,
    ) -> Self {
        let item = |call: &Call<ContainerOperation<T>>| match call.operation {
            ContainerOperation::Put(item) | ContainerOperation::Take(item) => Some(item),
            ContainerOperation::TakeNothing | ContainerOperation::TakeUnknown => None,
        };
        let mut items = Vec::from_iter(calls.iter().filter_map(item));
        if let RemovalOrder::Smallest(key) = removal_order {
            items.sort_unstable_by_key(|&item| key(item));
        }
        let mut numbers = FxHashMap::default();
        for item in items {
            let number = numbers.len() as u32;
            numbers.entry(item).or_insert(number);
        }
        let operation = |call: &Call<ContainerOperation<T>>| Operation {
            is_put: matches!(call.operation, ContainerOperation::Put(_)),
            value: match item(call) {
                Some(item) => numbers[&item],
                None if call.operation == ContainerOperation::TakeNothing => NOTHING,
                None => UNKNOWN,
            },
            call: NEVER,
            ret: NEVER,
        };
        let mut operations = Vec::from_iter(calls.iter().map(operation));
        for (event, time) in timeline.iter().zip(0..) {
            let operation = &mut operations[event.call() as usize];
            *if event.is_return() { &mut operation.ret } else { &mut operation.call } = time;
        }
        let solve = match removal_order {
            RemovalOrder::Oldest => queue::solve,
            RemovalOrder::Newest => stack::solve,
            RemovalOrder::Smallest(_) => priority_queue::solve,
        };
        Matcher { operations, values: numbers.len(), solve }
    }

    /// Searches for a matching under which the events before index `end` are linearizable.
    pub(super) fn solve(
        &self,
        end: u32,
        effort: Effort,
        budget: &Budget,
    ) -> Result<Answer<Vec<Pair>>, Resource> {
        (self.solve)(&Prefix::new(self, end), effort, budget)
    }

    /// Returns the first completion that the numbers of operations rule out, whatever their order:
    /// a value is taken more often than it was put, or nothing is found although too few takes were
    /// invoked to remove all items.
    pub(super) fn first_miscount(&self, timeline: &[Event]) -> Option<u32> {
        // The greatest and the smallest possible number of items of each value.
        let (mut most, mut least) = (vec![0_i32; self.values], vec![0_i32; self.values]);
        // The smallest possible number of all items, and the last event after which it allowed an
        // empty container.
        let (mut least_in_all, mut empty_after) = (0, None);
        for (event, time) in timeline.iter().zip(0..) {
            let operation = self.operations[event.call() as usize];
            let value = operation.value as usize;
            match (operation.is_put, event.is_return(), operation.value) {
                (_, true, NOTHING) if empty_after < Some(operation.call) => return Some(time),
                (_, _, NOTHING) | (_, true, UNKNOWN) => {}
                (_, false, UNKNOWN) => least_in_all -= 1,
                (true, false, _) => most[value] += 1,
                (true, true, _) => {
                    least[value] += 1;
                    least_in_all += i32::from(least[value] > 0);
                }
                (false, false, _) => {
                    least_in_all -= i32::from(least[value] > 0);
                    least[value] -= 1;
                }
                (false, true, _) if most[value] == 0 => return Some(time),
                (false, true, _) => most[value] -= 1,
            }
            if least_in_all <= 0 {
                empty_after = Some(time);
            }
        }
        None
    }
}

/// The operations that are invoked before some event. Those that complete later are indeterminate.
struct Prefix {
    operations: Vec<Operation>,
    /// For each value, how often it is put and taken.
    usage: Vec<Usage>,
    /// The completed operations, in order of completion.
    completions: Vec<u32>,
    /// For each completion, the number of operations that are invoked before it.
    invoked: Vec<u32>,
    /// The indeterminate operations. The class of a put is its value, and that of a take is
    /// [`take_class`] of its value.
    reserve: Reserve,
}

#[derive(Clone, Copy, Default)]
struct Usage {
    puts: u32,
    completed_takes: u32,
    /// Takes that return the value after the end of the prefix.
    pending_takes: u32,
}

fn take_class(value: u32) -> i64 {
    !i64::from(value)
}

/// The part of a search state that all containers have.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Unmatched {
    /// The open operations that are going to complete, in invocation order.
    open: Vec<u32>,
    /// The ranks of the unused indeterminate operations, and the number of used ones.
    unused: RankSet,
    used: u32,
}

/// An operation that can be matched.
#[derive(Clone, Copy)]
enum Partner {
    /// The operation with this index, which completes.
    Completed(u32),
    /// The indeterminate operation with this rank.
    Reserved(u32),
}

impl Prefix {
    fn new(matcher: &Matcher, end: u32) -> Self {
        let invoked = matcher.operations.iter().take_while(|operation| operation.call < end);
        let mut operations = Vec::from_iter(invoked.copied());
        let mut usage = vec![Usage::default(); matcher.values];
        let (mut completions, mut reserved) = (Vec::new(), Vec::new());
        for (operation, index) in operations.iter_mut().zip(0..) {
            let Operation { is_put, value, call, ret } = *operation;
            if ret < end {
                completions.push(index);
            } else {
                operation.ret = NEVER;
                let class = if is_put { value.into() } else { take_class(value) };
                reserved.push(Reserved { class, call, index });
            }
            if let Some(usage) = usage.get_mut(value as usize) {
                usage.puts += u32::from(is_put);
                usage.completed_takes += u32::from(!is_put && ret < end);
                usage.pending_takes += u32::from(!is_put && ret >= end);
            }
        }
        crate::common::sort::by_key(&mut completions, |&index| operations[index as usize].ret);
        let mut count = 0;
        let invoked = Vec::from_iter(completions.iter().map(|&index| {
            let ret = operations[index as usize].ret;
            count += operations[count..].iter().take_while(|other| other.call < ret).count();
            count as u32
        }));
        Prefix { operations, usage, completions, invoked, reserve: Reserve::new(reserved) }
    }

    fn get(&self, index: u32) -> Operation {
        self.operations[index as usize]
    }

    /// Returns the time of the completion of `layer`.
    fn now(&self, layer: usize) -> u32 {
        self.get(self.completions[layer]).ret
    }

    fn usage(&self, value: u32) -> Usage {
        self.usage[value as usize]
    }

    fn call_of(&self, partner: Partner) -> u32 {
        match partner {
            Partner::Completed(index) => self.get(index).call,
            Partner::Reserved(rank) => self.reserve.get(rank).call,
        }
    }

    /// Returns how many items the take that completes in `layer` may pass in search of a repeated
    /// value. Indeterminate takes could remove any number of them, but rarely have.
    fn look_ahead(&self, layer: usize, width: usize) -> usize {
        let overlapping = self.invoked[layer] - self.completions[layer];
        2 * (overlapping as usize + width)
    }

    /// Returns the operations that become open in `layer`.
    fn opened_in(&self, layer: usize) -> impl Iterator<Item = u32> {
        let first = layer.checked_sub(1).map_or(0, |previous| self.invoked[previous]);
        let end = self.invoked.get(layer).copied().unwrap_or(first);
        (first..end).filter(|&index| self.get(index).ret != NEVER)
    }

    /// Returns a state in which no operation is open or used.
    fn nothing_matched(&self) -> Unmatched {
        Unmatched { open: Vec::new(), unused: self.reserve.all(), used: 0 }
    }

    /// Returns the open puts or takes of `value`.
    fn open(&self, unmatched: &Unmatched, is_put: bool, value: u32) -> impl Iterator<Item = u32> {
        unmatched.open.iter().copied().filter(move |&index| {
            let operation = self.get(index);
            operation.value == value && operation.is_put == is_put
        })
    }

    /// Returns the first unused indeterminate put of `value`, if it is invoked before `time`.
    fn indeterminate_put(&self, unmatched: &Unmatched, value: u32, time: u32) -> Option<Partner> {
        self.reserve.first(&unmatched.unused, value.into(), time).map(Partner::Reserved)
    }

    /// Returns the rank of the first indeterminate take that is invoked before `time` and may remove an
    /// item of `value`. There is none if completed takes need all such items. Takes that returned
    /// `value` after the end of the prefix are used up first, because they can remove nothing else.
    fn indeterminate_take(&self, unmatched: &Unmatched, value: u32, time: u32) -> Option<u32> {
        let Usage { puts, completed_takes, pending_takes } = self.usage(value);
        if puts <= completed_takes {
            return None;
        }
        let first = |value| self.reserve.first(&unmatched.unused, take_class(value), time);
        let own = if pending_takes > 0 { first(value) } else { None };
        own.or_else(|| first(UNKNOWN))
    }

    /// Returns the best take to remove an item of `value` at `time`: the one that completes first.
    /// In any order that uses another one now, the two can swap their items.
    fn next_take(&self, unmatched: &Unmatched, value: u32, time: u32) -> Option<Partner> {
        let open = self.open(unmatched, false, value).min_by_key(|&take| self.get(take).ret);
        let indeterminate = || self.indeterminate_take(unmatched, value, time);
        open.map(Partner::Completed).or_else(|| indeterminate().map(Partner::Reserved))
    }

    /// Marks `put` and `take` as matched, and records the pair in `trail`.
    fn pair(
        &self,
        unmatched: &mut Unmatched,
        trail: &mut Trail<Pair>,
        put: Partner,
        take: Partner,
    ) {
        let [put, take] = [put, take].map(|partner| match partner {
            Partner::Completed(index) => {
                unmatched.close(index);
                index
            }
            Partner::Reserved(rank) => {
                unmatched.unused.toggle(rank);
                unmatched.used += 1;
                self.reserve.get(rank).index
            }
        });
        trail.push(Pair { put, take });
    }

    /// Favours states that have used few indeterminate operations, and whose open operations are in
    /// the first half of their duration.
    fn penalty(&self, layer: usize, unmatched: &Unmatched) -> i64 {
        let now = i64::from(self.now(layer));
        let urgency = |&index: &u32| {
            let (call, ret) = (i64::from(self.get(index).call), i64::from(self.get(index).ret));
            URGENCY_PENALTY * (2 * now - call - ret) / (ret - call)
        };
        let urgency: i64 = unmatched.open.iter().map(urgency).sum();
        INDETERMINATE_PENALTY * i64::from(unmatched.used) + urgency
    }
}

impl Unmatched {
    /// Removes the operation `index` from the open ones, and returns whether it was open.
    fn close(&mut self, index: u32) -> bool {
        self.open.binary_search(&index).map(|place| self.open.remove(place)).is_ok()
    }
}
