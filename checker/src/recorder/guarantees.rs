//! Checks guarantees other than linearizability on typed histories.
//!
//! Session guarantees, staleness and convergence depend on which write each read observed, which a
//! model's step function does not reveal. The test therefore describes its operations as reads and
//! writes.

use std::sync::Arc;

use super::Recorder;
use super::typed::{TypedHistory, event};
use crate::consistency::check::{ONE_WRITE_ORDER, Question};
use crate::consistency::guarantee::Guarantee;
use crate::consistency::options;
use crate::consistency::result::GuaranteeResult;
use crate::history::event::{Event, EventType, Process};
use crate::history::operation::{History, Outcome};
use crate::history::value::Value;
use crate::model::budget::Budget;

/// An operation as a history file records it: the function (such as `read` or `write`), the key and
/// the value. The value is the result if there is one, and otherwise the argument.
pub type UntypedOp = (&'static str, Option<Value>, Value);

impl<Op, Ret> TypedHistory<Op, Ret> {
    /// Converts to an untyped [`History`] for the [built-in models](crate::model::built_in::Model) and the other
    /// [guarantees](crate::consistency).
    ///
    /// `convert` is called for each operation without its result, and again with the result if
    /// there is one. If the first call returns `None`, the operation is omitted.
    pub fn to_untyped(&self, convert: impl Fn(&Op, Option<&Ret>) -> Option<UntypedOp>) -> History {
        let mut events: Vec<Event> = Vec::with_capacity(2 * self.operations.len());
        for (operation, (op, ret)) in self.history.operations().zip(&self.operations) {
            let process = Process::Client(operation.process());
            let mut push = |index: u32, kind, (f, key, value): UntypedOp| {
                let event = event(index, process.clone(), kind, &Arc::from(f), value);
                events.push(Event { key, ..event });
            };
            let Some(invocation) = convert(op, None) else { continue };
            let completion =
                ret.as_ref().and_then(|ret| convert(op, Some(ret))).unwrap_or(invocation.clone());
            push(operation.call_place().event, EventType::Invoke, invocation);
            if let Some(completed_at) = operation.return_place() {
                let kind = match operation.outcome() {
                    Outcome::Ok => EventType::Ok,
                    Outcome::Fail => EventType::Fail,
                    Outcome::Info => EventType::Info,
                };
                push(completed_at.event, kind, completion);
            }
        }
        crate::common::sort::by_key(&mut events, |event| event.index);
        History::from_events(&events).expect("the recorder produces well-formed histories")
    }

    /// Returns a message for the first guarantee that is violated, undecided or untested.
    fn first_failure(&self, guarantees: &[Guarantee], history: &History) -> Option<String> {
        let options = options::Options::default();
        let question = Question { together: guarantees, ..Question::new(guarantees, &options) };
        let answer = question.answer(history, &Budget::unlimited());
        let results = answer.rows.into_iter().map(|row| (row.guarantee.as_str(), row.result));
        let together = answer.together.map(|result| (ONE_WRITE_ORDER, result));
        results.chain(together).find_map(|(name, result)| match result {
            GuaranteeResult::Held { tested: 0 } => {
                Some(format!("{name} was not tested: no operation could have violated it"))
            }
            GuaranteeResult::Held { .. } => None,
            GuaranteeResult::Violated(violation) => {
                Some(format!("{name} is violated: {}", violation.sentence))
            }
            GuaranteeResult::Unknown { why } => Some(format!("{name} cannot be checked: {why}")),
        })
    }
}

impl<Op: Clone, Ret: Clone> Recorder<Op, Ret> {
    /// Asserts that the history satisfies `guarantees`. `convert` describes the operations, as in
    /// [`TypedHistory::to_untyped`].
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
    /// If a guarantee is violated, undecided or untested. The message gives the details.
    #[track_caller]
    pub fn assert_guarantees(
        &self,
        guarantees: &[Guarantee],
        convert: impl Fn(&Op, Option<&Ret>) -> Option<UntypedOp>,
    ) {
        let history = self.history();
        if let Some(why) = history.first_failure(guarantees, &history.to_untyped(convert)) {
            panic!("{why}{}", self.reproduction_hints(&history, None));
        }
    }
}
