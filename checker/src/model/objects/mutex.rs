//! Mutex model with `acquire` and `release`. As in Knossos, the holder is not tracked: any process
//! may release a held mutex.

use crate::history::operation::History;
use crate::model::cause::{Case, Diagnosed, ProvenCause};
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    ModelError, Part, Specification, decode_part, group_by_key, unknown_function_error,
};

/// Specification of a mutex without an owner.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mutex;

/// An operation on a mutex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum MutexOperation {
    /// Acquired the mutex, which must have been free.
    Acquire,
    /// Released the mutex, which must have been held.
    Release,
}

pub(crate) fn decode_parts(history: &History) -> Result<Vec<Part<Mutex>>, ModelError> {
    group_by_key(history)
        .into_iter()
        .map(|(key, ids)| {
            decode_part(history, key, &ids, Mutex, |_, operation| match operation.f() {
                "acquire" => Ok(Some(MutexOperation::Acquire)),
                "release" => Ok(Some(MutexOperation::Release)),
                _ => Err(unknown_function_error(operation, "mutex")),
            })
        })
        .collect()
}

impl Specification for Mutex {
    type Operation = MutexOperation;
    /// Whether the mutex is held.
    type State = bool;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> bool {
        false
    }

    fn step(&self, held: &bool, operation: &MutexOperation) -> Option<bool> {
        match operation {
            MutexOperation::Acquire => (!held).then_some(true),
            MutexOperation::Release => held.then_some(false),
        }
    }

    fn overwrites(&self, _operation: &MutexOperation) -> bool {
        true
    }

    fn observes(&self, observer: &MutexOperation, mutator: &MutexOperation) -> bool {
        // Acquires and releases must alternate, so each depends only on the other kind.
        observer != mutator
    }

    fn diagnose(&self, case: &Case<'_, MutexOperation>) -> Option<ProvenCause> {
        self.proven_cause(case)
    }

    fn describe(&self, _history: &History, held: &bool) -> String {
        if *held { "held" } else { "free" }.to_owned()
    }
}
