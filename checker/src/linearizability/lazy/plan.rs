//! Preprocesses a register's history for the search. Computes the list of events, each pending
//! operation's index in the bit sets, and how long each value can be observed.

use rustc_hash::FxHashMap;

use super::WORD;
use super::action::{Action, Values};
use super::antichain::Widths;
use super::needs::last_needs;
use super::spent::{Counter, Layout};
use crate::history::{NEVER, ValueId};
use crate::linearizability::budget::{Meter, Resource};
use crate::model::{Call, RegisterOperation};

/// An event in the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The invocation of an operation that completes. An [`Action::Nothing`] has no matching return
    /// event.
    Call(u32),
    /// The completion of an operation.
    Return(u32),
    /// The invocation of an indeterminate operation. Holds the index of its group of identical
    /// operations.
    Crash(u32),
    /// The point after which nothing can observe the value that this group of identical
    /// indeterminate operations writes. The search then stops tracking the group.
    Retire(u32),
}

/// A group of identical indeterminate operations, which the search treats as interchangeable.
#[derive(Debug)]
pub(super) struct CrashedKind {
    pub(super) action: Action,
    /// The operations, in invocation order.
    pub(super) members: Vec<u32>,
    pub(super) counter: Counter,
}

/// The next uses of one register value by operations that have not been invoked yet, as history
/// positions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lookahead {
    /// The earliest completion among the future operations that read or expect the value, not
    /// counting indeterminate ones.
    pub(super) need: u32,
    /// The next invocation of an operation that reads or expects the value.
    pub(super) observer: u32,
    /// The next invocation of a write or compare-and-set that writes the value.
    pub(super) source: u32,
}

impl Lookahead {
    const NOTHING: Lookahead = Lookahead { need: NEVER, observer: NEVER, source: NEVER };
}

/// The history of one register, preprocessed for the linearizability search.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) events: Vec<Event>,
    /// Each operation's function and values, by operation index.
    pub(super) actions: Vec<Action>,
    /// The history positions of each operation's invocation and completion.
    pub(super) calls: Vec<u32>,
    pub(super) returns: Vec<u32>,
    /// For each completed operation, its bit index in the sets of pending operations. For each
    /// indeterminate operation, the index of its group in `kinds`.
    pub(super) places: Vec<u32>,
    pub(super) kinds: Vec<CrashedKind>,
    /// Groups of indeterminate operations (indices into `kinds`), by value. `crashed_sources` lists
    /// the groups that write each value, and `crashed_cas` the compare-and-sets that expect it.
    pub(super) crashed_sources: Vec<Vec<u32>>,
    pub(super) crashed_cas: Vec<Vec<u32>>,
    /// The next uses of each value at the start of the history. `ahead` holds, for each operation,
    /// the next uses of its values after its invocation.
    pub(super) initial_lookahead: Vec<Lookahead>,
    pub(super) ahead: Vec<Lookahead>,
    /// The history position at which the first failed compare-and-set is invoked.
    pub(super) mismatch: u32,
    /// For each write, the history position by which it has definitely been overwritten: the
    /// earliest completion among the updates invoked after the write completed.
    pub(super) overwritten: Vec<u32>,
    /// For each value, the history position of the last completion of an operation that could
    /// observe the value.
    pub(super) last_needs: Vec<u32>,
    pub(super) values: Values,
    pub(super) widths: Widths,
    pub(super) spare: Vec<u64>,
}

/// ID of the register's starting value.
pub(super) const START: u32 = 0;

impl Plan {
    /// Preprocesses `calls`, which must be in invocation order. Returns `None` if any of them is
    /// not a register operation.
    pub(super) fn new<O>(
        start: ValueId,
        calls: &[Call<O>],
        as_register: impl Fn(&O) -> Option<RegisterOperation>,
        meter: &mut Meter<'_>,
    ) -> Result<Option<Plan>, Resource> {
        // Reserve memory for each operation: two events with their sort keys, the operation itself,
        // its invocation and completion, and the next uses of its values.
        meter.reserve(calls.len() * 96)?;
        let mut values = Values::default();
        values.number(start);
        let mut actions = Vec::with_capacity(calls.len());
        for call in calls {
            let Some(operation) = as_register(&call.operation) else { return Ok(None) };
            actions.push(values.action(operation));
        }
        // Reserve memory for each value: its ID, its next and last uses, and its lists of
        // indeterminate operations.
        meter.reserve(values.len() * 96)?;
        let returns: Vec<u32> = calls.iter().map(|call| call.ret).collect();
        let of = |is_crashed: bool| {
            let both = actions.iter().copied().zip(returns.iter().copied());
            both.filter(move |&(_, ret)| (ret == NEVER) == is_crashed)
        };
        let last_needs = last_needs(values.len(), of(false), of(true).map(|(action, _)| action));
        let mut plan = Plan {
            events: Vec::with_capacity(2 * calls.len()),
            places: vec![0; calls.len()],
            kinds: Vec::new(),
            crashed_sources: vec![Vec::new(); values.len()],
            crashed_cas: vec![Vec::new(); values.len()],
            initial_lookahead: vec![Lookahead::NOTHING; values.len()],
            ahead: vec![Lookahead::NOTHING; calls.len()],
            mismatch: NEVER,
            overwritten: vec![NEVER; calls.len()],
            widths: Widths { slots: 0, spent: 0 },
            spare: Vec::new(),
            calls: calls.iter().map(|call| call.call).collect(),
            actions,
            returns,
            last_needs,
            values,
        };
        plan.group_crashed(calls);
        plan.compute_lookahead(calls);
        plan.build_timeline(calls);
        plan.compute_overwritten();
        Ok(Some(plan))
    }

    /// Returns `true` if the indeterminate update `op` could affect the verdict, because some
    /// operation could observe its value.
    fn is_needed<O>(&self, op: u32, calls: &[Call<O>]) -> bool {
        let action = self.actions[op as usize];
        action.produces().is_some_and(|value| self.last_need(value) > calls[op as usize].call)
    }

    /// Returns the history position of the last completion of an operation that could observe
    /// `value`.
    pub(super) fn last_need(&self, value: u32) -> u32 {
        self.last_needs[value as usize]
    }

    /// Returns the operation that completes at the history position `rank`.
    pub(super) fn returning(&self, rank: u32) -> Option<u32> {
        let op = self.returns.iter().position(|&ret| ret == rank && ret != NEVER);
        op.map(|op| op as u32)
    }

    pub(super) fn is_crashed(&self, op: u32) -> bool {
        self.returns[op as usize] == NEVER
    }

    /// Groups identical indeterminate operations, omitting those that cannot affect the verdict.
    fn group_crashed<O>(&mut self, calls: &[Call<O>]) {
        let mut numbers: FxHashMap<Action, u32> = FxHashMap::default();
        for op in 0..calls.len() as u32 {
            if !self.is_crashed(op) || !self.is_needed(op, calls) {
                continue;
            }
            let action = self.actions[op as usize];
            let kind = *numbers.entry(action).or_insert_with(|| {
                let number = self.kinds.len() as u32;
                if let Some(value) = action.produces() {
                    self.crashed_sources[value as usize].push(number);
                }
                if let Some(value) = action.needs() {
                    self.crashed_cas[value as usize].push(number);
                }
                self.kinds.push(CrashedKind {
                    action,
                    members: Vec::new(),
                    counter: Counter::default(),
                });
                number
            });
            self.kinds[kind as usize].members.push(op);
            self.places[op as usize] = kind;
        }
    }

    /// Computes when each value is next read and written after each invocation, scanning the
    /// operations backwards.
    fn compute_lookahead<O>(&mut self, calls: &[Call<O>]) {
        for op in (0..calls.len() as u32).rev() {
            let (action, index) = (self.actions[op as usize], op as usize);
            let is_crashed = self.is_crashed(op);
            if let Action::Mismatch(_) = action {
                self.ahead[index].observer = self.mismatch;
                self.mismatch = calls[index].call;
            }
            let is_relevant = !is_crashed || self.is_needed(op, calls);
            if let Some(value) = action.needs().filter(|_| is_relevant) {
                let initial_lookahead = &mut self.initial_lookahead[value as usize];
                self.ahead[index] = *initial_lookahead;
                initial_lookahead.observer = calls[index].call;
                if !is_crashed {
                    initial_lookahead.need = initial_lookahead.need.min(self.returns[index]);
                }
            }
            if let Some(value) = action.produces().filter(|_| is_relevant) {
                let source = &mut self.initial_lookahead[value as usize].source;
                self.ahead[index].source = *source;
                *source = calls[index].call;
            }
        }
    }

    /// Computes the point by which each write has definitely been overwritten, scanning the events
    /// backwards.
    fn compute_overwritten(&mut self) {
        let mut first = NEVER;
        for &event in self.events.iter().rev() {
            match event {
                Event::Call(op) if self.actions[op as usize].produces().is_some() => {
                    first = first.min(self.returns[op as usize]);
                }
                Event::Return(op) => self.overwritten[op as usize] = first,
                Event::Call(_) | Event::Crash(_) | Event::Retire(_) => {}
            }
        }
    }

    /// Builds the list of events. Also assigns a bit index to each completed operation, and a
    /// counter to each group of indeterminate ones. Both are reused once they are free.
    fn build_timeline<O>(&mut self, calls: &[Call<O>]) {
        let mut points: Vec<(u32, Event)> = Vec::with_capacity(2 * calls.len());
        for (call, op) in calls.iter().zip(0..) {
            let action = self.actions[op as usize];
            match (self.is_crashed(op), action) {
                (false, Action::Nothing) => points.push((call.call, Event::Call(op))),
                (false, _) => {
                    points.push((call.call, Event::Call(op)));
                    points.push((call.ret, Event::Return(op)));
                }
                (true, _) if self.is_needed(op, calls) => {
                    points.push((call.call, Event::Crash(self.places[op as usize])));
                }
                (true, _) => {}
            }
        }
        for (kind, number) in self.kinds.iter().zip(0..) {
            if let Some(value) = kind.action.produces() {
                points.push((self.last_need(value), Event::Retire(number)));
            }
        }
        // The sort must be stable, so that a `Retire` event stays after the completion with the
        // same history position.
        points.sort_by_key(|&(rank, _)| rank);
        let (mut free, mut used) = (Vec::new(), 0);
        let (mut layout, mut invoked) = (Layout::default(), vec![0; self.kinds.len()]);
        for &(_, event) in &points {
            match event {
                Event::Call(op) if self.actions[op as usize] == Action::Nothing => {}
                Event::Call(op) => {
                    self.places[op as usize] = free.pop().unwrap_or_else(|| {
                        used += 1;
                        used - 1
                    });
                }
                Event::Return(op) => free.push(self.places[op as usize]),
                Event::Crash(kind) => {
                    let CrashedKind { members, counter, .. } = &mut self.kinds[kind as usize];
                    if invoked[kind as usize] == 0 {
                        *counter = layout.allocate(members.len() as u32);
                    }
                    invoked[kind as usize] += 1;
                }
                Event::Retire(kind) => layout.release(self.kinds[kind as usize].counter),
            }
        }
        self.spare = layout.into_spare_bits();
        let slots = (used as usize).div_ceil(WORD).max(1);
        self.widths = Widths { slots, spent: self.spare.len() };
        self.events = points.into_iter().map(|(_, event)| event).collect();
    }
}
