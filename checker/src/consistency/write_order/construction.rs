//! One attempt to build an order of the writes while the sources of some observations are open.
//!
//! The order grows from the oldest write. An open observation takes the first version that it can,
//! once all its predecessors are placed. A write that no open observation can use is placed as early
//! as possible, which never hurts. The other writes are placed only when nothing else can be, in the
//! order in which they completed. That last choice is a guess, so a failure proves nothing.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::constraints::{Constraints, Sources};
use super::register::Access;
use crate::history::operation::NEVER;
use crate::history::value::intern::ValueId;

/// The position by which an access had completed, and the index of its component in the graph.
type Due = (u32, usize);

/// The writes of one value that can be placed, and the observations that wait for one.
#[derive(Default)]
struct Queues {
    writes: BTreeSet<Due>,
    observations: BTreeSet<Due>,
}

struct Construction<'a> {
    constraints: &'a Constraints<'a>,
    /// For each observation, whether it has no source yet.
    is_open: Vec<bool>,
    /// The open observations that must get a source, as `(completion, observation)`.
    required: BTreeSet<(u32, usize)>,
    /// For each component, the number of edges from components that are not placed yet.
    blockers: Vec<u32>,
    /// The components that have just lost their last blocker.
    unblocked: Vec<usize>,
    /// The components of the writes that no open observation can use.
    unused_writes: Vec<usize>,
    /// The queues of each value that has an open observation.
    by_value: FxHashMap<ValueId, Queues>,
    /// The entries of all those queues, with their values.
    held_writes: BTreeSet<(Due, ValueId)>,
    waiting: BTreeSet<(Due, ValueId)>,
    /// The last version in the order.
    newest: Access,
}

/// Tries to build an order that has a source for each of the observations in `required`. The
/// constraints must have no contradiction. Returns an observation that is left without a source.
pub(super) fn first_without_source(
    constraints: &Constraints<'_>,
    sources: &Sources,
    required: &[usize],
) -> Option<usize> {
    required.first()?;
    let register = constraints.register;
    let is_open =
        |index: usize| sources[index].is_none() && constraints.counts(Access::Observation(index));
    let is_open: Vec<bool> = (0..sources.len()).map(is_open).collect();
    let open = register.observations.iter().zip(&is_open).filter(|(_, is_open)| **is_open);
    let by_value = open.map(|(observation, _)| (observation.value, Queues::default())).collect();
    let mut blockers = vec![0; constraints.components.len()];
    for edge in constraints.graph.raw_edges() {
        let [from, to] =
            [edge.source(), edge.target()].map(|node| constraints.component_of[node.index()]);
        blockers[to] += u32::from(from != to);
    }
    let mut construction = Construction {
        constraints,
        is_open,
        required: required
            .iter()
            .map(|index| (register.observations[*index].span.ret, *index))
            .collect(),
        unblocked: (0..blockers.len()).filter(|component| blockers[*component] == 0).collect(),
        blockers,
        unused_writes: Vec::new(),
        by_value,
        held_writes: BTreeSet::new(),
        waiting: BTreeSet::new(),
        newest: Access::Initial,
    };
    construction.run().err()
}

impl Construction<'_> {
    fn run(&mut self) -> Result<(), usize> {
        while let Some(&(_, first_required)) = self.required.first() {
            match self.unblocked.pop() {
                Some(component) => self.enqueue(component)?,
                None => {
                    let next = self.unused_writes.pop().or_else(|| self.choose_held_write());
                    self.place(next.ok_or(first_required)?)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the version of `component`, or else its observation, if it has either.
    fn main_access(&self, component: usize) -> Option<Access> {
        self.constraints.accesses_in(component).min()
    }

    fn due(&self, component: usize) -> Due {
        let accesses = self.constraints.accesses_in(component);
        let spans = accesses.filter_map(|access| self.constraints.register.span(access));
        (spans.map(|span| span.ret).min().unwrap_or(NEVER), component)
    }

    /// Places a component whose predecessors are all placed, or puts it in a queue.
    fn enqueue(&mut self, component: usize) -> Result<(), usize> {
        let register = self.constraints.register;
        let Some(access) = self.main_access(component) else { return self.place(component) };
        let due = self.due(component);
        let value = register.value(access);
        match (access, self.by_value.get_mut(&value)) {
            (Access::Write(_), None) => self.unused_writes.push(component),
            (Access::Write(_), Some(queues)) => {
                queues.writes.insert(due);
                self.held_writes.insert((due, value));
            }
            (Access::Observation(index), Some(queues))
                if self.is_open[index] && !register.can_observe(index, self.newest) =>
            {
                queues.observations.insert(due);
                self.waiting.insert((due, value));
            }
            _ => return self.place(component),
        }
        Ok(())
    }

    /// Takes the write that completed first, or one for an observation that completed even earlier.
    /// An indeterminate write is only used in the second way.
    fn choose_held_write(&mut self) -> Option<usize> {
        let first =
            self.held_writes.first().copied().filter(|((position, _), _)| *position < NEVER);
        let limit = first.map_or(NEVER, |((position, _), _)| position);
        let mut urgent = self.waiting.iter().take_while(|((position, _), _)| *position < limit);
        let wanted = urgent.find_map(|&((completed, _), value)| {
            let writes = &self.by_value.get(&value)?.writes;
            let is_in_time = |(_, component): &&Due| {
                let write = self.main_access(*component);
                let span = write.and_then(|write| self.constraints.register.span(write));
                span.is_some_and(|span| span.call < completed)
            };
            let acknowledged = writes.first().filter(is_in_time);
            Some((*acknowledged.or_else(|| writes.range((NEVER, 0)..).find(is_in_time))?, value))
        });
        let (due, value) = wanted.or(first)?;
        self.held_writes.remove(&(due, value));
        self.by_value.get_mut(&value)?.writes.remove(&due);
        Some(due.1)
    }

    /// Appends `component` to the order. Fails with an observation in it that cannot have its version.
    fn place(&mut self, component: usize) -> Result<(), usize> {
        let constraints = self.constraints;
        if let Some(write @ Access::Write(_)) = self.main_access(component) {
            self.newest = write;
            let (value, span) =
                (constraints.register.value(write), constraints.register.span(write));
            if let (Some(queues), Some(span)) = (self.by_value.get_mut(&value), span) {
                for due in queues.observations.split_off(&(span.call, 0)) {
                    self.waiting.remove(&(due, value));
                    self.unblocked.push(due.1);
                }
            }
        }
        for access in constraints.accesses_in(component) {
            if let Access::Observation(index) = access
                && self.required.remove(&(constraints.register.observations[index].span.ret, index))
                && !constraints.register.can_observe(index, self.newest)
            {
                return Err(index);
            }
        }
        for node in &constraints.components[component] {
            for next in constraints.graph.neighbors(*node) {
                let next = constraints.component_of[next.index()];
                if next != component {
                    self.blockers[next] -= 1;
                    self.unblocked.extend((self.blockers[next] == 0).then_some(next));
                }
            }
        }
        Ok(())
    }
}
