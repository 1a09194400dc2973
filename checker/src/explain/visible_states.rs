//! Finds the states that a read could have seen at any point between its invocation and its
//! completion.
//!
//! The read is replaced by an operation that records the state, and an operation that always fails
//! is appended to the history. The search then reports a violation at that last operation, with all
//! states that it reached. Each of those includes the state recorded at the read.

use crate::history::{History, OpId};
use crate::linearizability::{Budget, Outcome, Problem, decide_without_pruning};
use crate::model::{Call, Specification};

#[derive(Debug)]
struct StateRecordingModel<'a, S>(&'a S);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ProbeOperation<O> {
    Plain(O),
    RecordState,
    AlwaysFail,
}

impl<S: Specification> Specification for StateRecordingModel<'_, S> {
    type Operation = ProbeOperation<S::Operation>;
    /// The current state, and the state recorded at the read.
    type State = (S::State, Option<S::State>);

    fn init(&self) -> Self::State {
        (self.0.init(), None)
    }

    fn step(&self, (now, seen): &Self::State, step: &Self::Operation) -> Option<Self::State> {
        match step {
            ProbeOperation::Plain(operation) => Some((self.0.step(now, operation)?, seen.clone())),
            ProbeOperation::RecordState => Some((now.clone(), Some(now.clone()))),
            ProbeOperation::AlwaysFail => None,
        }
    }

    fn is_read(&self, step: &Self::Operation) -> bool {
        matches!(step, ProbeOperation::Plain(operation) if self.0.is_read(operation))
    }

    fn size(&self, (now, seen): &Self::State) -> usize {
        self.0.size(now) + seen.as_ref().map_or(0, |seen| self.0.size(seen))
    }

    fn describe(&self, history: &History, (now, _): &Self::State) -> String {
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
    let replace = |call: &Call<S::Operation>| Call {
        id: call.id,
        call: call.call,
        ret: call.ret,
        operation: match call.id == read.id {
            true => ProbeOperation::RecordState,
            false => ProbeOperation::Plain(call.operation.clone()),
        },
    };
    let (call, ret) = (read.ret + 1, read.ret + 2);
    let end = Call { id: OpId(u32::MAX), call, ret, operation: ProbeOperation::AlwaysFail };
    let calls: Vec<_> = calls.iter().map(replace).chain([end]).collect();
    let specification = &StateRecordingModel(specification);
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
