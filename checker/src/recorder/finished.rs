//! Long tests: a key that is finished is judged and forgotten.
//!
//! Linearizability is local (Herlihy & Wing, TOPLAS 1990), so the verdict is that of the whole history.

use rustc_hash::FxHashSet;

use super::{Failure, Log, Recorded, Recorder, Tested, TypedHistory, lock};
use crate::model::SequentialModel;

/// What is kept of finished keys.
#[derive(Default)]
pub(super) struct Finished {
    keys: FxHashSet<String>,
    tested: Tested,
    /// Whether some answer could have been wrong.
    is_observed: bool,
    /// Every later assertion repeats it: a panic in a task of its own may go unseen.
    failure: Option<String>,
}

impl<Op: Clone, Ret: Clone> Recorder<Op, Ret> {
    /// Judges the [keys](SequentialModel::key) on which no operation will begin any more, and forgets all but their
    /// names. A key with an operation under way is left for the next call.
    ///
    /// End the test with [`assert_linearizable`](Self::assert_linearizable), which judges the rest.
    ///
    /// # Panics
    ///
    /// As that does, except that these keys need not have tested anything; and if a finished key was used again.
    #[track_caller]
    pub fn finish_keys<M>(&self, start: &M, is_finished: impl Fn(&str) -> bool)
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        // Clients wait meanwhile. Otherwise the test could end while a violation is neither recorded nor reported.
        let mut log = lock(&self.log);
        let history = TypedHistory::of(&log.take(M::key, is_finished));
        let finished = &mut log.finished;
        finished.assert_sound::<M>(&history);
        finished.keys.extend(history.operations.iter().filter_map(|(op, _)| M::key(op)));
        // This stays if the model panics.
        finished.failure = Some("the judgement of finished keys has panicked".to_owned());
        (finished.tested, finished.is_observed) =
            match finished.and(history.judge(start, &Default::default())) {
                Ok(tested) => (tested, true),
                Err(Failure::Untested(tested)) => (tested, false),
                Err(failure) => finished.fail(format!("{failure}{}", self.traces(&history))),
            };
        finished.failure = None;
    }
}

impl<Op, Ret> Log<Op, Ret> {
    /// Takes out the operations of finished keys that have none under way.
    fn take(
        &mut self,
        key: fn(&Op) -> Option<String>,
        is_finished: impl Fn(&str) -> bool,
    ) -> Vec<Recorded<Op, Ret>> {
        let under_way = self.operations.iter().filter(|it| it.end.is_none());
        let busy: FxHashSet<String> = under_way.filter_map(|it| key(&it.op)).collect();
        // Each key is asked about once: the answer may change, and a key must go as a whole.
        let mut going: FxHashSet<String> =
            self.operations.iter().filter_map(|it| key(&it.op)).collect();
        going.retain(|key| !busy.contains(key) && is_finished(key));
        let goes = |it: &mut Recorded<Op, Ret>| key(&it.op).is_some_and(|key| going.contains(&key));
        let taken = self.operations.extract_if(.., goes).collect();
        let idle = self.idle.values().flatten().copied();
        self.processes = self.operations.iter().map(|it| it.process).chain(idle).collect();
        taken
    }
}

impl Finished {
    /// Panics if a finished key has failed, or is in this history again. Its state is forgotten, so any verdict on it
    /// could be wrong.
    #[track_caller]
    pub(super) fn assert_sound<M: SequentialModel>(
        &mut self,
        history: &TypedHistory<M::Op, M::Ret>,
    ) {
        if let Some(failure) = &self.failure {
            panic!("{failure}");
        }
        let mut keys = history.operations.iter().filter_map(|(op, _)| M::key(op));
        if let Some(key) = keys.find(|key| self.keys.contains(key)) {
            self.fail(format!(
                "key {key} was used after `finish_keys`: finish it later, or take a new key"
            ));
        }
    }

    #[track_caller]
    fn fail(&mut self, why: String) -> ! {
        panic!("{}", self.failure.insert(why))
    }

    /// The judgement of the finished keys together with that of others.
    pub(super) fn and(&self, judged: Result<Tested, Failure>) -> Result<Tested, Failure> {
        let sum = |more: Tested| Tested {
            answered: self.tested.answered + more.answered,
            unknown: self.tested.unknown + more.unknown,
            concurrent: self.tested.concurrent + more.concurrent,
        };
        match judged {
            Err(Failure::Untested(more)) if !self.is_observed => Err(Failure::Untested(sum(more))),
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

    /// An operation is a key, and what is written unless it reads. It returns the value.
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

    /// The result, or the first words of the panic.
    fn caught<T>(f: impl FnOnce() -> T) -> Result<T, String> {
        catch_unwind(AssertUnwindSafe(f)).map_err(|panic| {
            let text = panic.downcast::<String>().expect("it has words");
            text.split(':').next().unwrap_or_default().to_owned()
        })
    }

    fn below(limit: usize) -> impl Fn(&str) -> bool {
        move |key| key.parse().is_ok_and(|key: usize| key < limit)
    }

    /// In each step a client begins an operation or ends it: rightly, wrongly, or without an answer.
    fn verdict(steps: &[(usize, Option<u8>, u8)], finishes: bool) -> Result<Tested, String> {
        let recorder = Recorder::new();
        let (mut values, mut calls) = (vec![0; steps.len()], [None, None, None]);
        for (step, &(client, written, luck)) in steps.iter().enumerate() {
            let key = step / 10;
            match (calls[client].take(), luck) {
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
                // A panic that nobody sees.
                let _ = caught(|| recorder.finish_keys(&Register(0), below(key)));
            }
        }
        caught(|| recorder.assert_linearizable(&Register(0)))
    }

    proptest! {
        #[test]
        fn the_verdict_is_that_of_the_whole_history(
            steps in vec((0..3_usize, proptest::option::of(1..4_u8), 0..40_u8), 0..60),
        ) {
            prop_assert_eq!(verdict(&steps, true), verdict(&steps, false));
        }
    }

    #[test]
    fn nothing_but_names_is_kept() {
        let recorder = Recorder::new();
        for key in 0..100 {
            recorder.client(0).invoke((key, Some(1))).unknown();
            recorder.client(0).invoke((key, None)).ok(1);
            recorder.finish_keys(&Register(0), below(key));
            let log = lock(&recorder.log);
            assert_eq!((log.operations.len(), log.processes.len()), (2, 2));
        }
        assert_eq!(recorder.assert_linearizable(&Register(0)).answered, 100);
    }

    #[test]
    fn a_key_that_is_used_again_is_no_violation_but_a_mistake() {
        let recorder = Recorder::new();
        recorder.client(0).invoke((7, Some(1))).ok(1);
        recorder.finish_keys(&Register(0), |_| true);
        recorder.client(0).invoke((7, None)).ok(1);
        let verdict = caught(|| recorder.assert_linearizable(&Register(0)));
        assert_eq!(verdict, Err("key 7 was used after `finish_keys`".to_owned()));
    }
}
