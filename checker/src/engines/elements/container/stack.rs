//! Linearizability check for stacks.
//!
//! An item is definitely on the stack from the completion of its push to the invocation of its pop.
//! That interval is the item's *span*. The stack may be empty in the gaps between spans, so each
//! stretch between two gaps is an independent problem. Within a stretch the stack is never empty,
//! so one item stays at the bottom throughout: an item that can be pushed before all others and
//! popped after them. If several qualify, the choice does not matter, because the others then fit
//! anywhere above it. The engine puts that item at the bottom, removes its span, and recurses on
//! the new gaps. If no item qualifies, there is no valid order.
//!
//! An item whose push and pop overlap can be pushed and popped at a single instant, in any state. A
//! pop that found the stack empty must lie in one of the top-level gaps.
//!
//! The result that the spans alone decide linearizability is due to Lee & Mathur, "Efficient
//! decrease-and-conquer linearizability monitoring", OOPSLA 2025.

use super::NONE;
use super::interval_coverage::IntervalCoverage;
use crate::history::operation::NEVER;
use crate::model::objects::container_items::{EmptyRemoval, Items};

/// Finds a linearization of a stack's history, and calls `emit` with each operation's index in that
/// order. Returns `false` if there is none.
pub(crate) fn order<T>(items: &Items<T>, emit: impl FnMut(u32)) -> bool {
    let mut stack = SimulatedStack::new(items);
    let mut emitter = LinearizationWriter::new(items, emit);
    for first in 0..stack.spans.len() {
        while !stack.seen[first] {
            let start = stack.spans[first].put_ret;
            while let Some((end, take)) = stack.pop_if_due_before(start) {
                emitter.emit_pop(end, take);
            }
            if stack.on_stack.is_empty() && !emitter.emit_empty_pops_until(start) {
                return false;
            }
            match stack.push_bottom_item(first) {
                Some(put) => emitter.emit_push(start, put),
                None => return false,
            }
        }
    }
    while let Some((end, take)) = stack.pop_if_due_before(NEVER) {
        emitter.emit_pop(end, take);
    }
    let is_empty = stack.on_stack.is_empty();
    emitter.finish(is_empty)
}

/// The interval during which an item is definitely on the stack: from the completion of its push to
/// the invocation of its pop.
#[derive(Clone, Copy, Debug)]
struct PresenceInterval {
    put_ret: u32,
    take_ret: u32,
    put: u32,
    take: u32,
    /// The intervals that end while this one lasts, as the index range `from..to` of
    /// `SimulatedStack::ends`. This interval's own end is at index `to`.
    from: u32,
    to: u32,
}

/// The contents of the stack while the linearization is being built, and the items that have yet to
/// be pushed.
struct SimulatedStack {
    /// The interval during which each item is definitely on the stack, ordered by start time.
    spans: Vec<PresenceInterval>,
    seen: Vec<bool>,
    /// The event index at which each interval in `spans` ends, in ascending order. `coverage`
    /// counts the intervals that continue past each of these events.
    ends: Vec<u32>,
    coverage: IntervalCoverage,
    /// Items whose push has not been invoked yet, as `(invocation time, index into spans)` in
    /// invocation order.
    arrivals: std::iter::Peekable<std::vec::IntoIter<(u32, u32)>>,
    /// Indices into `spans` of the items whose push has been invoked, but that are not on the stack
    /// yet.
    pending: Vec<u32>,
    /// The items on the stack, as indices into `spans`, each with the event after which it can be
    /// popped.
    on_stack: Vec<(u32, u32)>,
}

impl SimulatedStack {
    fn new<T>(items: &Items<T>) -> Self {
        let is_span = |&index: &u32| {
            let item = &items.list[index as usize];
            item.put_ret < item.take_call
        };
        let mut by_end = items.sorted_by_event(|item| item.take_call);
        by_end.retain(is_span);
        let take_call = |&index: &u32| items.list[index as usize].take_call;
        let ends: Vec<u32> = by_end.iter().map(take_call).take_while(|&end| end != NEVER).collect();
        let mut number = vec![NONE; items.list.len()];
        let mut spans = Vec::with_capacity(by_end.len());
        let mut from = 0;
        for index in items.sorted_by_event(|item| item.put_ret).into_iter().filter(is_span) {
            let item = &items.list[index as usize];
            from += ends[from..].iter().take_while(|&&end| end < item.put_ret).count();
            number[index as usize] = spans.len() as u32;
            let (put_ret, take_ret, put, take) = (item.put_ret, item.take_ret, item.put, item.take);
            spans.push(PresenceInterval { put_ret, take_ret, put, take, from: from as u32, to: 0 });
        }
        for (&index, end) in by_end.iter().zip(0..) {
            spans[number[index as usize] as usize].to = ends.len().min(end) as u32;
        }
        let arrivals = items.list.iter().zip(number).filter(|&(_, number)| number != NONE);
        let arrivals: Vec<_> = arrivals.map(|(item, number)| (item.put_call, number)).collect();
        SimulatedStack {
            seen: vec![false; spans.len()],
            coverage: IntervalCoverage::new(&coverage_counts(&spans, ends.len())),
            spans,
            ends,
            arrivals: arrivals.into_iter().peekable(),
            pending: Vec::new(),
            on_stack: Vec::new(),
        }
    }

    /// Pops the top item if it is scheduled to be popped before the event `place`. Returns the
    /// scheduled event and the index of the pop operation.
    fn pop_if_due_before(&mut self, place: u32) -> Option<(u32, u32)> {
        let (span, end) = self.on_stack.pop_if(|&mut (_, end)| end < place)?;
        Some((end, self.spans[span as usize].take))
    }

    /// Chooses and pushes the bottom item for the group of overlapping intervals that starts with
    /// `spans[first]`. That item must be able to stay on the stack until the whole group has ended.
    /// Returns the index of its push operation, or `None` if no item can.
    fn push_bottom_item(&mut self, first: usize) -> Option<u32> {
        let PresenceInterval { put_ret: start, from, .. } = self.spans[first];
        while let Some((_, span)) = self.arrivals.next_if(|&(call, _)| call < start) {
            self.pending.push(span);
        }
        let gap = self.coverage.next_uncovered(from as usize);
        let end = gap.map_or(NEVER, |point| self.ends[point]);
        let spans = &self.spans;
        let begins = |&(_, &span): &(usize, &u32)| spans[span as usize].put_ret < end;
        let candidates = self.pending.iter().enumerate().filter(begins);
        let (place, &bottom) =
            candidates.max_by_key(|&(_, &span)| spans[span as usize].take_ret)?;
        let span = self.spans[bottom as usize];
        if span.take_ret <= end && span.take_ret != NEVER {
            return None;
        }
        self.pending.swap_remove(place);
        self.seen[bottom as usize] = true;
        self.coverage.remove_interval(span.from as usize..span.to as usize);
        self.on_stack.push((bottom, end));
        Some(span.put)
    }
}

/// Counts, at the end of each interval in `spans`, how many other intervals are still open. `ends`
/// is the number of intervals that have an end.
fn coverage_counts(spans: &[PresenceInterval], ends: usize) -> Vec<u32> {
    let mut counts = vec![0_i32; ends + 1];
    for span in spans {
        counts[span.from as usize] += 1;
        counts[span.to as usize] -= 1;
    }
    let mut count = 0;
    let running = counts[..ends].iter().map(|change| {
        count += change;
        count as u32
    });
    running.collect()
}

/// Outputs the linearization of a stack's history. It also inserts the operations that leave the
/// stack unchanged: a push with an immediate pop, and a pop that found the stack empty.
struct LinearizationWriter<F> {
    emit: F,
    /// Items that are popped immediately after being pushed, as `(event index, push operation, pop
    /// operation)`.
    transient: std::iter::Peekable<std::vec::IntoIter<(u32, u32, u32)>>,
    empties: std::iter::Peekable<std::vec::IntoIter<EmptyRemoval>>,
    /// Index of the event after which the most recent pop was linearized.
    last_end: u32,
}

impl<F: FnMut(u32)> LinearizationWriter<F> {
    fn new<T>(items: &Items<T>, emit: F) -> Self {
        let mut transient: Vec<_> = items
            .list
            .iter()
            .filter(|item| item.take_call < item.put_ret)
            .map(|item| (item.take_call, item.put, item.take))
            .collect();
        transient.sort_unstable();
        LinearizationWriter {
            emit,
            transient: transient.into_iter().peekable(),
            empties: items.empties.clone().into_iter().peekable(),
            last_end: 0,
        }
    }

    /// Emits the items whose push and pop overlap in time before the event `place`. Each is emitted
    /// as a push followed immediately by its pop.
    fn emit_push_pop_pairs_until(&mut self, place: u32) {
        while let Some((_, put, take)) = self.transient.next_if(|&(at, ..)| at < place) {
            (self.emit)(put);
            (self.emit)(take);
        }
    }

    /// Emits a push that is linearized just before the event with index `place`.
    fn emit_push(&mut self, place: u32, put: u32) {
        self.emit_push_pop_pairs_until(place);
        (self.emit)(put);
    }

    /// Emits a pop that is linearized just after the event with index `place`.
    fn emit_pop(&mut self, place: u32, take: u32) {
        self.emit_push_pop_pairs_until(place);
        (self.emit)(take);
        self.last_end = place;
    }

    /// Emits the pops that found the stack empty and were invoked before the event `place`. The
    /// stack must be empty. Returns `false` if one of these pops completed before the stack became
    /// empty.
    fn emit_empty_pops_until(&mut self, place: u32) -> bool {
        while let Some(empty) = self.empties.next_if(|empty| empty.call < place) {
            let instant = empty.call.max(self.last_end);
            if empty.ret <= instant {
                return false;
            }
            self.emit_push_pop_pairs_until(instant + 1);
            (self.emit)(empty.index);
        }
        true
    }

    /// Emits the remaining operations. Returns `false` if one of them is a pop that found the stack
    /// empty when it could not have been.
    fn finish(mut self, is_empty: bool) -> bool {
        let all_found = match is_empty {
            true => self.emit_empty_pops_until(NEVER),
            false => self.empties.peek().is_none(),
        };
        self.emit_push_pop_pairs_until(NEVER);
        all_found
    }
}
