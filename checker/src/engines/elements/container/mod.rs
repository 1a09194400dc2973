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
//! - An indeterminate take of a queue removes the oldest item that no other take removes. This finds
//!   a valid order whenever one exists.
//!
//! The take of an item is *in doubt* if its value is put more than once, or if an indeterminate take
//! may have removed it from another container than a queue. Leaving items out keeps a history
//! linearizable, so a violation among the other items is a violation. If they have none, [`matching`]
//! searches for the takes of the items in doubt.

mod interval_coverage;
mod matching;
pub(crate) mod narrowing;
pub(crate) mod priority_queue;
pub(crate) mod queue;
mod recorded;
pub(crate) mod stack;
pub(crate) mod unordered_queue;

use std::cell::OnceCell;
use std::collections::VecDeque;

use super::run_engine;
use super::search::first_violation::{Answer, Effort, order_or_first_violation};
use crate::common::bisect::{Probe, first_failure};
use crate::history::operation::NEVER;
use crate::model::Call;
use crate::model::budget::{Budget, BudgetMeter, Resource};
use crate::model::objects::container::{Container, ContainerOperation, Discipline};
use crate::model::objects::container_items::{Item, Items};
use crate::model::problem::{Outcome, Problem};
use ContainerOperation::{Put, Take, TakeUnknown};
use matching::{Matcher, Pair};
use recorded::RecordedHistory;

/// Estimated memory use per operation, in bytes. It covers the operation's events, two
/// representations of its item, a hash table entry, and entries in sorted lists.
const BYTES_PER_OP: usize = 96;
/// Estimated memory use per operation for matching takes with puts.
const MATCHING_BYTES_PER_OP: usize = 96;

/// Sentinel index that means "no operation" or "no item".
pub(super) const NONE: u32 = u32::MAX;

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
/// (unsupported) if the container does not start empty, or if the search for a matching gives up.
pub(crate) fn decide<D: Discipline>(
    problem: &Problem<'_, Container<D>>,
    budget: &Budget,
) -> Option<Outcome<VecDeque<D::Item>>> {
    if !problem.start.is_empty() {
        return None;
    }
    run_engine(budget, problem.calls.len() * BYTES_PER_OP, |meter| {
        let check = ContainerCheck::new(problem.specification.discipline(), problem.calls);
        let timeline = &check.recorded.timeline;
        let end = check.first_miscount();
        let proved = match check.without_search(end) {
            Answer::Found(order) if end == NEVER => return Ok(Some(Ok(order))),
            Answer::Found(_) => return Ok(Some(Err(timeline[end as usize].call()))),
            Answer::Undecided => (end != NEVER).then_some(end),
            Answer::Refuted { .. } => Some(check.first_certain_violation(end, meter)),
        };
        let mut completions = Vec::from_iter(0..timeline.len() as u32);
        completions.retain(|&event| timeline[event as usize].is_return());
        let mut check_prefix = |end, effort| check.with_search(end, effort, budget);
        let found = order_or_first_violation(&completions, proved, &mut check_prefix)?;
        Ok(found.map(|found| found.map_err(|event| timeline[event as usize].call())))
    })
}

/// Checks the prefixes of one history. A prefix consists of the events before the index `end`, and
/// operations that complete later are indeterminate in it.
struct ContainerCheck<'a, D: Discipline> {
    discipline: &'a D,
    calls: &'a [Call<ContainerOperation<D::Item>>],
    recorded: RecordedHistory<D::Item>,
    matcher: OnceCell<Option<Matcher>>,
}

impl<'a, D: Discipline> ContainerCheck<'a, D> {
    fn new(discipline: &'a D, calls: &'a [Call<ContainerOperation<D::Item>>]) -> Self {
        let recorded = RecordedHistory::group_by_item(calls);
        ContainerCheck { discipline, calls, recorded, matcher: OnceCell::new() }
    }

    fn matcher(&self) -> Option<&Matcher> {
        let matcher = |order| Matcher::new(self.calls, &self.recorded.timeline, order);
        self.matcher.get_or_init(|| self.discipline.removal_order().map(matcher)).as_ref()
    }

    /// Returns the first completion that counting rules out, or [`NEVER`]. The other methods need a
    /// prefix that ends before it.
    fn first_miscount(&self) -> u32 {
        let RecordedHistory { timeline, impossible, has_repeated_values, .. } = &self.recorded;
        let counted = has_repeated_values.then(|| self.matcher()?.first_miscount(timeline));
        counted.flatten().unwrap_or(NEVER).min(*impossible)
    }

    fn order(&self, items: &Items<D::Item>) -> Option<Vec<u32>> {
        let mut order = Vec::with_capacity(2 * items.list.len() + items.empties.len());
        self.discipline.order(items, |index| order.push(index)).then_some(order)
    }

    /// Checks the items of a prefix whose takes are not in doubt.
    fn without_search(&self, end: u32) -> Answer<Vec<u32>> {
        let mut items = self.recorded.normalised_prefix(end);
        let count = items.list.len();
        let takes = &self.recorded.indeterminate_takes;
        let takes = &takes[..takes.partition_point(|&place| place < end)];
        if !takes.is_empty() {
            // If an item's removal is still pending, an indeterminate removal could have taken the
            // item instead.
            items
                .list
                .retain(|item| item.take_ret != NEVER || D::TAKES_IN_ORDER && item.take == NONE);
            self.recorded.remove_oldest_items(takes, &mut items);
        }
        match self.order(&items) {
            None => Answer::Refuted { reached: 0, proved: None },
            Some(_) if self.recorded.has_repeated_values || items.list.len() < count => {
                Answer::Undecided
            }
            Some(order) => Answer::Found(order),
        }
    }

    /// Returns the first event after which [`Self::without_search`] finds a violation, given that it
    /// finds one before `end`.
    fn first_certain_violation(&self, end: u32, meter: &mut BudgetMeter<'_>) -> u32 {
        let timeline = &self.recorded.timeline;
        let mut completions = Vec::from_iter(0..end.min(timeline.len() as u32));
        completions.retain(|&event| timeline[event as usize].is_return());
        let last = completions.len() as i64 - 1;
        let first = first_failure(0..=last, None, &mut |number| {
            if meter.poll_deadline().is_err() {
                return Probe::Stop;
            }
            let answer = self.without_search(completions[number as usize] + 1);
            Probe::fails_if(matches!(answer, Answer::Refuted { .. }))
        });
        completions[first as usize]
    }

    /// Checks all items of a prefix.
    fn with_search(
        &self,
        end: u32,
        effort: Effort,
        budget: &Budget,
    ) -> Result<Answer<Vec<u32>>, Resource> {
        let answer = self.without_search(end);
        let is_decided = !matches!(answer, Answer::Undecided);
        let Some(matcher) = (!is_decided).then(|| self.matcher()).flatten() else {
            return Ok(answer);
        };
        let mut meter = budget.meter();
        meter.reserve(self.calls.len() * MATCHING_BYTES_PER_OP)?;
        let answer = matcher.solve(end, effort, budget)?;
        Ok(answer.and_then(|pairs| self.order(&self.matched_prefix(matcher, &pairs, end)?)))
    }

    /// Returns the items of a prefix whose takes are given by `pairs`. Returns `None` unless each
    /// completed take has an item of its own that it can have returned, so that a linearization never
    /// depends on the search being right.
    fn matched_prefix(
        &self,
        matcher: &Matcher,
        pairs: &[Pair],
        end: u32,
    ) -> Option<Items<D::Item>> {
        let mut partners = vec![NONE; self.calls.len()];
        for &Pair { put, take } in pairs {
            let earlier = [(put, take), (take, put)]
                .map(|(one, other)| std::mem::replace(&mut partners[one as usize], other));
            (earlier == [NONE; 2]).then_some(())?;
        }
        let times = |index: u32| match matcher.operations.get(index as usize) {
            Some(operation) if operation.ret < end => (operation.call, operation.ret),
            Some(operation) => (operation.call, NEVER),
            None => (NEVER, NEVER),
        };
        let mut list = Vec::new();
        for (call, put) in self.calls.iter().zip(0..) {
            let take = partners[put as usize];
            let ((put_call, put_ret), (take_call, take_ret)) = (times(put), times(take));
            let taken = self.calls.get(take as usize).map(|call| call.operation);
            match (call.operation, taken) {
                (Put(_), _) if put_ret == NEVER && take_ret == NEVER => {}
                (Put(value), Some(Take(other))) if value != other => return None,
                (Put(_), _) if take_ret < put_call => return None,
                (Put(value), None | Some(Take(_) | TakeUnknown)) => {
                    let (put_ret, take_call) = (put_ret.min(take_ret), take_call.max(put_call));
                    list.push(Item { value, put_call, put_ret, take_call, take_ret, put, take });
                }
                (Take(_), None) if put_ret != NEVER => return None,
                (_, None) | (Take(_) | TakeUnknown, Some(Put(_))) => {}
                (_, Some(_)) => return None,
            }
        }
        Some(self.recorded.with_empties(list, end))
    }
}
