//! Bounds the memory of long tests by checking and discarding finished keys.
//!
//! Linearizability is local (Herlihy & Wing, TOPLAS 1990), so the verdict equals that for the whole
//! history.

use rustc_hash::FxHashSet;

use super::replay::Tested;
use super::typed::{Failure, TypedHistory};
use super::{OperationLog, RecordedOperation, Recorder};
use crate::model::sequential::SequentialModel;

/// Summary of the keys that were already checked and discarded.
#[derive(Default)]
pub(super) struct FinishedKeys {
    keys: FxHashSet<String>,
    tested: Tested,
    /// Whether any result on these keys would have been illegal in another state, so that the check
    /// tested something.
    is_tested: bool,
    /// Message of an earlier failure. Every later assertion repeats it, because a panic in a
    /// spawned task may go unnoticed.
    failure: Option<String>,
}

impl<Op: Clone, Ret: Clone> Recorder<Op, Ret> {
    /// Checks the [keys](SequentialModel::key) for which `is_finished` returns true, and discards
    /// their operations. No operation may be invoked on them afterwards. A key with a pending
    /// operation is left for the next call.
    ///
    /// End the test with [`assert_linearizable`](Self::assert_linearizable), which checks the
    /// remaining keys.
    ///
    /// # Panics
    ///
    /// Like `assert_linearizable`, except that these keys need not have tested anything. Also
    /// panics if a finished key was used again.
    #[track_caller]
    pub fn finish_keys<M>(&self, start: &M, is_finished: impl Fn(&str) -> bool)
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        // Hold the lock during the check. Otherwise the test could end before a violation is
        // recorded or reported.
        let mut log = self.log.lock();
        let history = TypedHistory::of(&log.take_finished_keys(M::key, is_finished));
        let finished = &mut log.finished;
        finished.assert_no_failure_or_key_reuse::<M>(&history);
        finished.keys.extend(history.operations.iter().filter_map(|(op, _)| M::key(op)));
        // Set a failure message in advance, so that it remains if the model panics during the
        // check.
        finished.failure = Some("the check of finished keys panicked".to_owned());
        (finished.tested, finished.is_tested) = match finished
            .combine_with_remaining_keys(history.check_and_verify(start, &Default::default()))
        {
            Ok(tested) => (tested, true),
            Err(Failure::Untested(tested)) => (tested, false),
            Err(failure) => finished
                .fail(format!("{failure}{}", self.reproduction_hints(&history, Some(&failure)))),
        };
        finished.failure = None;
    }
}

impl<Op, Ret> OperationLog<Op, Ret> {
    /// Removes and returns the operations of finished keys that have no pending operation.
    fn take_finished_keys(
        &mut self,
        key: fn(&Op) -> Option<String>,
        is_finished: impl Fn(&str) -> bool,
    ) -> Vec<RecordedOperation<Op, Ret>> {
        let pending = self.operations.iter().filter(|it| it.end.is_none());
        let busy: FxHashSet<String> = pending.filter_map(|it| key(&it.op)).collect();
        // Call `is_finished` only once per key. It may answer differently each time, and either all
        // or none of a key's operations must be removed.
        let mut finished_keys: FxHashSet<String> =
            self.operations.iter().filter_map(|it| key(&it.op)).collect();
        finished_keys.retain(|key| !busy.contains(key) && is_finished(key));
        let is_removed = |it: &mut RecordedOperation<Op, Ret>| {
            key(&it.op).is_some_and(|key| finished_keys.contains(&key))
        };
        let taken = self.operations.extract_if(.., is_removed).collect();
        let idle = self.idle.values().flatten().copied();
        self.processes = self.operations.iter().map(|it| it.process).chain(idle).collect();
        taken
    }
}

impl FinishedKeys {
    /// Panics if the check of a finished key failed, or if `history` uses a finished key again. The
    /// state of a finished key has been discarded, so any verdict on it could be wrong.
    #[track_caller]
    pub(super) fn assert_no_failure_or_key_reuse<M: SequentialModel>(
        &mut self,
        history: &TypedHistory<M::Op, M::Ret>,
    ) {
        if let Some(failure) = &self.failure {
            panic!("{failure}");
        }
        let mut keys = history.operations.iter().filter_map(|(op, _)| M::key(op));
        if let Some(key) = keys.find(|key| self.keys.contains(key)) {
            self.fail(format!(
                "key {key} was used after `finish_keys`: finish the key later, or use a new key"
            ));
        }
    }

    #[track_caller]
    fn fail(&mut self, message: String) -> ! {
        panic!("{}", self.failure.insert(message))
    }

    /// Combines the result for the finished keys with `result`, the result for other keys.
    pub(super) fn combine_with_remaining_keys(
        &self,
        result: Result<Tested, Failure>,
    ) -> Result<Tested, Failure> {
        let sum = |more: Tested| Tested {
            answered: self.tested.answered + more.answered,
            unknown: self.tested.unknown + more.unknown,
            concurrent: self.tested.concurrent + more.concurrent,
        };
        match result {
            Err(Failure::Untested(more)) if !self.is_tested => Err(Failure::Untested(sum(more))),
            Ok(more) | Err(Failure::Untested(more)) => Ok(sum(more)),
            failure => failure,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::model::sequential::SequentialModel;

    /// Test model. An operation is a key and an optional value to write, and it returns the
    /// register's value.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    struct Register(u8);

    impl SequentialModel for Register {
        type Op = (usize, Option<u8>);
        type Ret = u8;

        fn step(&self, (_, written): &Self::Op, ret: Option<&u8>) -> Vec<Self> {
            let value = written.unwrap_or(self.0);
            if ret.is_none_or(|ret| *ret == value) { vec![Register(value)] } else { Vec::new() }
        }

        fn key((key, _): &Self::Op) -> Option<String> {
            Some(key.to_string())
        }
    }

    /// Runs `f` and returns its result, or its panic message up to the first colon.
    fn catch_panic<T>(f: impl FnOnce() -> T) -> Result<T, String> {
        catch_unwind(AssertUnwindSafe(f)).map_err(|panic| {
            let text = panic.downcast::<String>().expect("the panic has a message");
            text.split(':').next().unwrap_or_default().to_owned()
        })
    }

    fn keys_below(limit: usize) -> impl Fn(&str) -> bool {
        move |key| key.parse().is_ok_and(|key: usize| key < limit)
    }

    /// Runs a scripted test. In each step a client invokes an operation, or completes it with a
    /// correct, wrong, failed or indeterminate result.
    fn run_script(steps: &[(usize, Option<u8>, u8)], finishes: bool) -> Result<Tested, String> {
        let recorder = Recorder::new();
        let (mut values, mut calls) = (vec![0; steps.len()], [None, None, None]);
        for (step, &(client, written, outcome)) in steps.iter().enumerate() {
            let key = step / 10;
            match (calls[client].take(), outcome) {
                (None, _) => {
                    values[key] = written.unwrap_or(values[key]);
                    let call = recorder.client(client as u64).invoke((key, written));
                    calls[client] = Some((call, values[key]));
                }
                (Some((call, value)), 0) => call.ok(value + 1),
                (Some((call, _)), 1) => call.fail(),
                (Some((call, _)), 2..8) => call.unknown(),
                (Some((call, value)), _) => call.ok(value),
            }
            if finishes {
                // Ignore any panic, as happens when `finish_keys` runs in a spawned task.
                let _ = catch_panic(|| recorder.finish_keys(&Register(0), keys_below(key)));
            }
        }
        catch_panic(|| recorder.assert_linearizable(&Register(0)))
    }

    proptest! {
        #[test]
        fn finishing_keys_does_not_change_the_verdict(
            steps in vec((0..3_usize, proptest::option::of(1..4_u8), 0..40_u8), 0..60),
        ) {
            prop_assert_eq!(run_script(&steps, true), run_script(&steps, false));
        }
    }

    #[test]
    fn operations_of_finished_keys_are_discarded() {
        let recorder = Recorder::new();
        for key in 0..100 {
            recorder.client(0).invoke((key, Some(1))).unknown();
            recorder.client(0).invoke((key, None)).ok(1);
            recorder.finish_keys(&Register(0), keys_below(key));
            let log = recorder.log.lock();
            assert_eq!((log.operations.len(), log.processes.len()), (2, 2));
        }
        assert_eq!(recorder.assert_linearizable(&Register(0)).answered, 100);
    }

    #[test]
    fn reusing_a_finished_key_is_a_usage_error() {
        let recorder = Recorder::new();
        recorder.client(0).invoke((7, Some(1))).ok(1);
        recorder.finish_keys(&Register(0), |_| true);
        recorder.client(0).invoke((7, None)).ok(1);
        let verdict = catch_panic(|| recorder.assert_linearizable(&Register(0)));
        assert_eq!(verdict, Err("key 7 was used after `finish_keys`".to_owned()));
    }
}
