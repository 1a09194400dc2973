//! Finds the states that a read could have seen at any point between its invocation and its
//! completion.
//!
//! The read is replaced by an operation that records the state, and an operation that always fails
//! is appended to the history. The search then reports a violation at that last operation, with all
//! states that it reached. Each of those includes the state recorded at the read.

use crate::engines::decide_without_pruning;
use crate::history::operation::{History, OpId};
use crate::model::budget::Budget;
use crate::model::interned::{InternedObject, InternedSpecification};
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Specification};

#[derive(Debug)]
struct StateRecordingModel<'a, 'object>(&'a dyn InternedObject<'object>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ProbeOperation {
    Plain(u32),
    RecordState,
    AlwaysFail,
}

impl Specification for StateRecordingModel<'_, '_> {
    type Operation = ProbeOperation;
    /// The current state, and the state recorded at the read.
    type State = (u32, Option<u32>);

    fn init(&self) -> Self::State {
        (self.0.init(), None)
    }

    fn step(&self, &(now, seen): &Self::State, step: &ProbeOperation) -> Option<Self::State> {
        match *step {
            ProbeOperation::Plain(operation) => Some((self.0.step(now, operation)?, seen)),
            ProbeOperation::RecordState => Some((now, Some(now))),
            ProbeOperation::AlwaysFail => None,
        }
    }

    fn is_read(&self, step: &ProbeOperation) -> bool {
        matches!(*step, ProbeOperation::Plain(operation) if self.0.is_read(operation))
    }

    fn size(&self, &(now, seen): &Self::State) -> usize {
        self.0.size(now) + seen.map_or(0, |seen| self.0.size(seen))
    }

    fn describe(&self, history: &History, &(now, _): &Self::State) -> String {
        self.0.describe(history, now)
    }
}

/// Returns every state that `read` could have seen in a legal order of `calls`. The completion of
/// `read` must be the last event of `calls`. Returns an empty list if the budget runs out.
pub(super) fn visible_states<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
    read: &Call<S::Operation>,
    budget: &Budget,
) -> Vec<S::State> {
    let (object, calls) = InternedSpecification::new(specification, calls);
    let mut states = Vec::new();
    for id in visible_state_ids(&object, &calls, read.with_operation(()), budget) {
        states.push(object.state(id));
    }
    states
}

fn visible_state_ids(
    object: &dyn InternedObject<'_>,
    calls: &[Call<u32>],
    read: Call<()>,
    budget: &Budget,
) -> Vec<u32> {
    let replace = |call: &Call<u32>| {
        call.with_operation(match call.id == read.id {
            true => ProbeOperation::RecordState,
            false => ProbeOperation::Plain(call.operation),
        })
    };
    let (call, ret) = (read.ret + 1, read.ret + 2);
    let end = Call { id: OpId(u32::MAX), call, ret, operation: ProbeOperation::AlwaysFail };
    let calls: Vec<_> = calls.iter().map(replace).chain([end]).collect();
    let specification = &StateRecordingModel(object);
    let problem = Problem { specification, start: &specification.init(), calls: &calls };
    let mut visible = Vec::new();
    if let Outcome::Violation { stuck, states } = decide_without_pruning(&problem, budget)
        && stuck as usize == calls.len() - 1
    {
        for seen in states.into_iter().filter_map(|(_, seen)| seen) {
            if !visible.contains(&seen) {
                visible.push(seen);
            }
        }
    }
    visible
}
