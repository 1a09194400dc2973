//! Preprocesses a register's history for the search. Computes the list of events, each pending
//! operation's index in the bit sets, and how long each value can be observed.

use rustc_hash::FxHashMap;

use super::WORD_BITS;
use super::action::{RegisterAction, ValueNumbering};
use super::dominance_memo::ConfigurationSize;
use super::last_use::last_observable_positions;
use super::packed_counters::{CounterAllocator, PackedCounter};
use crate::history::operation::NEVER;
use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::budget::{BudgetMeter, Resource};
use crate::model::objects::cas_register::RegisterOperation;

/// An event in the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The invocation of an operation that is not indeterminate. A matching `Return` event follows,
    /// except for a no-op ([`RegisterAction::Nothing`]).
    Call(u32),
    /// The completion of an operation.
    Return(u32),
    /// The invocation of an indeterminate operation. Holds the index of its group of identical
    /// operations.
    InvokeIndeterminate(u32),
    /// Marks the point at which the search stops tracking a group of identical indeterminate
    /// operations, because no later operation can observe the value that they write.
    RetireGroup(u32),
}

/// A group of identical indeterminate operations, which the search treats as interchangeable.
#[derive(Debug)]
pub(super) struct IdenticalIndeterminateOps {
    pub(super) action: RegisterAction,
    /// The operations, in invocation order.
    pub(super) members: Vec<u32>,
    pub(super) counter: PackedCounter,
}

/// The next uses of one register value by operations that have not been invoked yet, as history
/// positions.
#[derive(Clone, Copy, Debug)]
pub(super) struct NextUses {
    /// The earliest completion among the future operations that read or expect the value, not
    /// counting indeterminate ones.
    pub(super) need: u32,
    /// The next invocation of an operation that reads or expects the value.
    pub(super) observer: u32,
    /// The next invocation of a write or compare-and-set that writes the value.
    pub(super) source: u32,
}

impl NextUses {
    const NO_FURTHER_USES: NextUses = NextUses { need: NEVER, observer: NEVER, source: NEVER };
}

/// The history of one register, preprocessed for the linearizability search.
#[derive(Debug)]
pub(super) struct PreparedHistory {
    pub(super) events: Vec<Event>,
    /// Each operation's function and values, by operation index.
    pub(super) actions: Vec<RegisterAction>,
    /// The history positions of each operation's invocation and completion.
    pub(super) calls: Vec<u32>,
    pub(super) returns: Vec<u32>,
    /// For each completed operation, its bit index in the sets of pending operations. For each
    /// indeterminate operation, the index of its group in `kinds`.
    pub(super) places: Vec<u32>,
    pub(super) kinds: Vec<IdenticalIndeterminateOps>,
    /// For each value, the groups of indeterminate operations that write it, as indices into
    /// `kinds`. Likewise, `indeterminate_cas` lists the groups of compare-and-sets that expect each
    /// value.
    pub(super) indeterminate_writers: Vec<Vec<u32>>,
    pub(super) indeterminate_cas: Vec<Vec<u32>>,
    /// For each value, the history positions of its first read and write. `ahead` holds, for each
    /// operation, the next read and write of the same values after its invocation.
    pub(super) initial_next_uses: Vec<NextUses>,
    pub(super) ahead: Vec<NextUses>,
    /// The history position at which the first failed compare-and-set is invoked.
    pub(super) mismatch: u32,
    /// For each write, the history position by which it has definitely been overwritten: the
    /// earliest completion among the updates invoked after the write completed.
    pub(super) overwritten: Vec<u32>,
    /// For each value, the history position of the last completion of an operation that could
    /// observe the value.
    pub(super) last_observable_positions: Vec<u32>,
    pub(super) values: ValueNumbering,
    pub(super) widths: ConfigurationSize,
    pub(super) guard_bits: Vec<u64>,
}

/// ID of the register's starting value.
pub(super) const START_VALUE: u32 = 0;

impl PreparedHistory {
    /// Preprocesses `calls`, which must be in invocation order. Returns `None` if any of them is
    /// not a register operation.
    pub(super) fn new<O>(
        start: ValueId,
        calls: &[Call<O>],
        as_register: impl Fn(&O) -> Option<RegisterOperation>,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<Option<PreparedHistory>, Resource> {
        // Reserve memory for each operation: two events with their sort keys, the operation itself,
        // its invocation and completion, and the next uses of its values.
        meter.reserve(calls.len() * 96)?;
        let mut values = ValueNumbering::default();
        values.value_number(start);
        let mut actions = Vec::with_capacity(calls.len());
        for call in calls {
            let Some(operation) = as_register(&call.operation) else { return Ok(None) };
            actions.push(values.encode_action(operation));
        }
        // Reserve memory for each value: its ID, its next and last uses, and its lists of
        // indeterminate operations.
        meter.reserve(values.len() * 96)?;
        let returns: Vec<u32> = calls.iter().map(|call| call.ret).collect();
        let of = |is_indeterminate: bool| {
            let both = actions.iter().copied().zip(returns.iter().copied());
            both.filter(move |&(_, ret)| (ret == NEVER) == is_indeterminate)
        };
        let last_observable_positions =
            last_observable_positions(values.len(), of(false), of(true).map(|(action, _)| action));
        let mut plan = PreparedHistory {
            events: Vec::with_capacity(2 * calls.len()),
            places: vec![0; calls.len()],
            kinds: Vec::new(),
            indeterminate_writers: vec![Vec::new(); values.len()],
            indeterminate_cas: vec![Vec::new(); values.len()],
            initial_next_uses: vec![NextUses::NO_FURTHER_USES; values.len()],
            ahead: vec![NextUses::NO_FURTHER_USES; calls.len()],
            mismatch: NEVER,
            overwritten: vec![NEVER; calls.len()],
            widths: ConfigurationSize { slots: 0, spent: 0 },
            guard_bits: Vec::new(),
            calls: calls.iter().map(|call| call.call).collect(),
            actions,
            returns,
            last_observable_positions,
            values,
        };
        plan.group_indeterminate_ops(calls);
        plan.compute_next_uses(calls);
        plan.build_timeline(calls);
        plan.compute_overwrite_positions();
        Ok(Some(plan))
    }

    /// Returns `true` if the indeterminate update `op` could affect the verdict, because some
    /// operation could observe its value.
    fn can_affect_verdict<O>(&self, op: u32, calls: &[Call<O>]) -> bool {
        let action = self.actions[op as usize];
        action
            .written_value()
            .is_some_and(|value| self.last_observable_position(value) > calls[op as usize].call)
    }

    /// Returns the history position of the last completion of an operation that could observe
    /// `value`.
    pub(super) fn last_observable_position(&self, value: u32) -> u32 {
        self.last_observable_positions[value as usize]
    }

    /// Returns the operation that completes at the history position `position`.
    pub(super) fn operation_completing_at(&self, position: u32) -> Option<u32> {
        let op = self.returns.iter().position(|&ret| ret == position && ret != NEVER);
        op.map(|op| op as u32)
    }

    pub(super) fn is_indeterminate(&self, op: u32) -> bool {
        self.returns[op as usize] == NEVER
    }

    /// Groups identical indeterminate operations, omitting those that cannot affect the verdict.
    fn group_indeterminate_ops<O>(&mut self, calls: &[Call<O>]) {
        let mut numbers: FxHashMap<RegisterAction, u32> = FxHashMap::default();
        for op in 0..calls.len() as u32 {
            if !self.is_indeterminate(op) || !self.can_affect_verdict(op, calls) {
                continue;
            }
            let action = self.actions[op as usize];
            let kind = *numbers.entry(action).or_insert_with(|| {
                let number = self.kinds.len() as u32;
                if let Some(value) = action.written_value() {
                    self.indeterminate_writers[value as usize].push(number);
                }
                if let Some(value) = action.required_value() {
                    self.indeterminate_cas[value as usize].push(number);
                }
                self.kinds.push(IdenticalIndeterminateOps {
                    action,
                    members: Vec::new(),
                    counter: PackedCounter::default(),
                });
                number
            });
            self.kinds[kind as usize].members.push(op);
            self.places[op as usize] = kind;
        }
    }

    /// Computes when each value is next read and written after each invocation, scanning the
    /// operations backwards.
    fn compute_next_uses<O>(&mut self, calls: &[Call<O>]) {
        for op in (0..calls.len() as u32).rev() {
            let (action, index) = (self.actions[op as usize], op as usize);
            let is_indeterminate = self.is_indeterminate(op);
            if let RegisterAction::Mismatch(_) = action {
                self.ahead[index].observer = self.mismatch;
                self.mismatch = calls[index].call;
            }
            let is_relevant = !is_indeterminate || self.can_affect_verdict(op, calls);
            if let Some(value) = action.required_value().filter(|_| is_relevant) {
                let initial_next_uses = &mut self.initial_next_uses[value as usize];
                self.ahead[index] = *initial_next_uses;
                initial_next_uses.observer = calls[index].call;
                if !is_indeterminate {
                    initial_next_uses.need = initial_next_uses.need.min(self.returns[index]);
                }
            }
            if let Some(value) = action.written_value().filter(|_| is_relevant) {
                let source = &mut self.initial_next_uses[value as usize].source;
                self.ahead[index].source = *source;
                *source = calls[index].call;
            }
        }
    }

    /// Computes the point by which each write has definitely been overwritten, scanning the events
    /// backwards.
    fn compute_overwrite_positions(&mut self) {
        let mut first = NEVER;
        for &event in self.events.iter().rev() {
            match event {
                Event::Call(op) if self.actions[op as usize].written_value().is_some() => {
                    first = first.min(self.returns[op as usize]);
                }
                Event::Return(op) => self.overwritten[op as usize] = first,
                Event::Call(_) | Event::InvokeIndeterminate(_) | Event::RetireGroup(_) => {}
            }
        }
    }

    /// Builds the list of events. Also assigns a bit index to each completed operation, and a
    /// counter to each group of indeterminate ones. Both are reused once they are free.
    fn build_timeline<O>(&mut self, calls: &[Call<O>]) {
        let mut points: Vec<(u32, Event)> = Vec::with_capacity(2 * calls.len());
        for (call, op) in calls.iter().zip(0..) {
            let action = self.actions[op as usize];
            match (self.is_indeterminate(op), action) {
                (false, RegisterAction::Nothing) => points.push((call.call, Event::Call(op))),
                (false, _) => {
                    points.push((call.call, Event::Call(op)));
                    points.push((call.ret, Event::Return(op)));
                }
                (true, _) if self.can_affect_verdict(op, calls) => {
                    points.push((call.call, Event::InvokeIndeterminate(self.places[op as usize])));
                }
                (true, _) => {}
            }
        }
        for (kind, number) in self.kinds.iter().zip(0..) {
            if let Some(value) = kind.action.written_value() {
                points.push((self.last_observable_position(value), Event::RetireGroup(number)));
            }
        }
        // The sort must be stable, so that a `RetireGroup` event stays after the completion with
        // the same history position.
        points.sort_by_key(|&(position, _)| position);
        let (mut free, mut used) = (Vec::new(), 0);
        let (mut layout, mut invoked) = (CounterAllocator::default(), vec![0; self.kinds.len()]);
        for &(_, event) in &points {
            match event {
                Event::Call(op) if self.actions[op as usize] == RegisterAction::Nothing => {}
                Event::Call(op) => {
                    self.places[op as usize] = free.pop().unwrap_or_else(|| {
                        used += 1;
                        used - 1
                    });
                }
                Event::Return(op) => free.push(self.places[op as usize]),
                Event::InvokeIndeterminate(kind) => {
                    let IdenticalIndeterminateOps { members, counter, .. } =
                        &mut self.kinds[kind as usize];
                    if invoked[kind as usize] == 0 {
                        *counter = layout.allocate(members.len() as u32);
                    }
                    invoked[kind as usize] += 1;
                }
                Event::RetireGroup(kind) => layout.release(self.kinds[kind as usize].counter),
            }
        }
        self.guard_bits = layout.into_guard_bits();
        let slots = (used as usize).div_ceil(WORD_BITS).max(1);
        self.widths = ConfigurationSize { slots, spent: self.guard_bits.len() };
        self.events = points.into_iter().map(|(_, event)| event).collect();
    }
}
