//! The other guarantees for typed histories.
//!
//! Sessions, staleness and convergence are about who read what was written, which a model's steps do
//! not tell. So the test says what its operations are as reads and writes.

use std::sync::Arc;

use super::typed::event;
use super::{Recorder, TypedHistory};
use crate::consistency::{self, Finding, Guarantee};
use crate::history::{Event, EventType, History, Outcome, Process, Value};

/// An operation in the words of the history format: the function, such as `read` or `write`, the key,
/// and the value: the argument as long as there is no result, and the result then.
pub type Words = (&'static str, Option<Value>, Value);

impl<Op, Ret> TypedHistory<Op, Ret> {
    /// The history in the words of the [models that have a name](crate::Model) and of the other
    /// [guarantees](consistency). `words` is asked for each operation without its result, and again with
    /// it if there is one; it leaves out an operation with `None`.
    pub fn in_words(&self, words: impl Fn(&Op, Option<&Ret>) -> Option<Words>) -> History {
        let mut events: Vec<Event> = Vec::with_capacity(2 * self.len());
        for (operation, (op, ret)) in self.history.operations().zip(&self.operations) {
            let process = Process::Client(operation.process());
            let mut push = |index: u32, kind, (f, key, value): Words| {
                let event = event(index, process.clone(), kind, &Arc::from(f), value);
                events.push(Event { key, ..event });
            };
            let Some(asked) = words(op, None) else { continue };
            let told = ret.as_ref().and_then(|ret| words(op, Some(ret))).unwrap_or(asked.clone());
            push(operation.call_place().event, EventType::Invoke, asked);
            if let Some(over) = operation.return_place() {
                let kind = match operation.outcome() {
                    Outcome::Ok => EventType::Ok,
                    Outcome::Fail => EventType::Fail,
                    Outcome::Info => EventType::Info,
                };
                push(over.event, kind, told);
            }
        }
        crate::sort::by_key(&mut events, |event| event.index);
        History::from_events(&events).expect("processes do one thing at a time")
    }

    /// What speaks against the first of these guarantees that is not kept, or that nothing put to the
    /// test.
    fn broken(&self, guarantees: &[Guarantee], history: &History) -> Option<String> {
        let rows = consistency::judge(history, guarantees, &consistency::Options::default());
        rows.into_iter().find_map(|row| match row.finding {
            Finding::Held { tested: 0 } => Some(format!("nothing put {} to the test", row.promise)),
            Finding::Held { .. } => None,
            Finding::Violated(violation) => {
                Some(format!("{} is broken: {}", row.promise, violation.sentence))
            }
            Finding::Unknown { why } => Some(format!("{} cannot be judged: {why}", row.promise)),
        })
    }
}

impl<Op: Clone, Ret: Clone> Recorder<Op, Ret> {
    /// Panics unless the history keeps these guarantees; `words` says what its operations are, as in
    /// [`TypedHistory::in_words`].
    ///
    /// ```
    /// use rashomon_checker::consistency::Guarantee;
    /// # use rashomon_checker::Recorder;
    ///
    /// #[derive(Clone)]
    /// enum Op { Get(&'static str), Put(&'static str, i64) }
    ///
    /// let recorder = Recorder::new();
    /// let client = recorder.client(0);
    /// client.invoke(Op::Put("x", 1)).ok(None);
    /// client.invoke(Op::Get("x")).ok(Some(1));
    ///
    /// recorder.assert_guarantees(&[Guarantee::ReadYourWrites], |op, ret| match op {
    ///     Op::Get(key) => Some(("read", Some((*key).into()), ret.copied().flatten().into())),
    ///     Op::Put(key, value) => Some(("write", Some((*key).into()), (*value).into())),
    /// });
    /// ```
    ///
    /// # Panics
    ///
    /// With the operations that break a guarantee, or the reason why it is not known to be kept.
    #[track_caller]
    pub fn assert_guarantees(
        &self,
        guarantees: &[Guarantee],
        words: impl Fn(&Op, Option<&Ret>) -> Option<Words>,
    ) {
        let history = self.history();
        if let Some(why) = history.broken(guarantees, &history.in_words(words)) {
            panic!("{why}{}", self.traces(&history));
        }
    }
}
