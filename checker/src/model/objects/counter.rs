//! Counter model with `add` and `read`. The counter starts at 0.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"add","value":1}
//! {"process":0,"type":"ok","f":"add","value":1}
//! {"process":1,"type":"invoke","f":"read","value":null}
//! {"process":1,"type":"ok","f":"read","value":1}
//! ```
//!
//! The amount may be negative. `increment` and `decrement` add and subtract their argument, which
//! defaults to 1. A read of `nil` counts as 0. `add` and `read` are the names used by Jepsen's
//! counter tests.
//!
//! An addition may return the previous sum, like `fetch_add`, or the new sum, like Redis's `INCR`.
//! The convention is inferred from the history, and one convention must explain all results. If
//! every result only echoes the argument, as in Jepsen's histories, the results are ignored.

use rustc_hash::FxHashSet;

use crate::history::operation::{History, NEVER, Operation, Outcome};
use crate::history::value::Value;
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    Call, IsPast, ModelError, Part, Specification, decode_part, group_by_key,
    malformed_argument_error, malformed_result_error, unknown_function_error,
};
use CounterOperation::{Add, AddAndTell, Read};

/// Sequential specification of a counter.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counter;

/// An operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CounterOperation {
    /// Added this amount.
    Add(i128),
    /// An addition of a non-zero amount that returned the counter's value.
    AddAndTell {
        /// The amount added.
        amount: i128,
        /// The counter value that was returned, from either before or after the addition.
        told: i128,
    },
    /// A read that returned this sum.
    Read(i128),
}

/// State of a counter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Sum {
    /// Current value of the counter. An `i128` cannot overflow for any history of 64-bit amounts
    /// that fits in memory.
    pub sum: i128,
    /// Whether additions return the counter's old or new value. `None` until some addition has
    /// returned a value.
    pub tells: Option<ReturnedSum>,
}

/// The sum that an addition returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ReturnedSum {
    /// The sum before the addition, as with `fetch_add`.
    Before,
    /// The sum after the addition, as with Redis's `INCR`.
    After,
}

pub(crate) fn decode_parts(history: &History) -> Result<Vec<Part<Counter>>, ModelError> {
    let sum_functions = functions_returning_sums(history);
    group_by_key(history)
        .into_iter()
        .map(|(key, ids)| {
            decode_part(history, key, &ids, Counter, |_, operation| {
                decode_operation(operation, &sum_functions)
            })
        })
        .collect()
}

/// Returns the ids of the operation types, such as `add`, that return the counter's value instead
/// of echoing their argument.
fn functions_returning_sums(history: &History) -> FxHashSet<usize> {
    let is_addition_with_sum =
        |it: &Operation<'_>| !matches!(it.f(), "read" | "r" | "get") && returns_sum(*it);
    history
        .operations()
        .filter(is_addition_with_sum)
        .map(|operation| operation.function_id())
        .collect()
}

/// Returns whether `operation` succeeded with an integer result that differs from its argument.
pub(crate) fn returns_sum(operation: Operation<'_>) -> bool {
    operation.outcome() == Outcome::Ok
        && operation.output_id() != operation.input_id()
        && operation.output().as_int().is_some()
}

fn decode_operation(
    operation: Operation<'_>,
    sum_functions: &FxHashSet<usize>,
) -> Result<Option<CounterOperation>, ModelError> {
    let argument = || match operation.input() {
        Value::Int(int) => Ok(i128::from(int)),
        Value::Nil if operation.f() != "add" => Ok(1),
        _ => Err(malformed_argument_error(operation, "an integer")),
    };
    let returned_sum = || {
        let has_sum =
            operation.outcome() == Outcome::Ok && sum_functions.contains(&operation.function_id());
        operation.output().as_int().filter(|_| has_sum).map(i128::from)
    };
    let add = |amount| match returned_sum() {
        None => Add(amount),
        Some(told) if amount == 0 => Read(told),
        Some(told) => AddAndTell { amount, told },
    };
    match (operation.f(), operation.outcome()) {
        ("add" | "increment", _) => Ok(Some(add(argument()?))),
        ("decrement", _) => Ok(Some(add(-argument()?))),
        ("read" | "r" | "get", Outcome::Info | Outcome::Fail) => Ok(None),
        ("read" | "r" | "get", Outcome::Ok) => match operation.output() {
            Value::Int(int) => Ok(Some(Read(int.into()))),
            Value::Nil => Ok(Some(Read(0))),
            _ => Err(malformed_result_error(operation, "an integer")),
        },
        _ => Err(unknown_function_error(operation, "counter")),
    }
}

fn amount(call: &Call<CounterOperation>) -> i128 {
    match call.operation {
        Add(amount) | AddAndTell { amount, .. } => amount,
        Read(_) => 0,
    }
}

impl Specification for Counter {
    type Operation = CounterOperation;
    type State = Sum;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Sum {
        Sum::default()
    }

    fn step(&self, state: &Sum, operation: &CounterOperation) -> Option<Sum> {
        let &Sum { sum, tells } = state;
        match *operation {
            Add(amount) => Some(Sum { sum: sum + amount, tells }),
            AddAndTell { amount, told } => {
                let convention = match told {
                    told if told == sum => ReturnedSum::Before,
                    told if told == sum + amount => ReturnedSum::After,
                    _ => return None,
                };
                let agrees = tells.is_none_or(|tells| tells == convention);
                agrees.then_some(Sum { sum: sum + amount, tells: Some(convention) })
            }
            Read(returned) => (sum == returned).then_some(*state),
        }
    }

    fn is_read(&self, operation: &CounterOperation) -> bool {
        matches!(operation, Read(_) | Add(0))
    }

    fn observes(&self, observer: &CounterOperation, mutator: &CounterOperation) -> bool {
        matches!(observer, Read(_) | AddAndTell { .. }) && !matches!(mutator, Read(_) | Add(0))
    }

    /// A counter that only grows cannot return to a lower sum.
    fn is_past_among(calls: &[Call<CounterOperation>]) -> Option<IsPast<Self>> {
        let is_past: IsPast<Self> = |_, state, operation| match *operation {
            Read(returned) | AddAndTell { told: returned, .. } => returned < state.sum,
            Add(_) => false,
        };
        calls.iter().all(|call| amount(call) >= 0).then_some(is_past)
    }

    /// Finds a read outside the bounds that Jepsen's `counter` checker computes: each addition counts
    /// towards one bound from its invocation, and towards the other from its completion.
    fn first_impossible_call(
        &self,
        start: &Sum,
        calls: &[Call<CounterOperation>],
    ) -> Option<usize> {
        let invoked = calls.iter().enumerate().map(|(index, call)| (call.call, index));
        let completed = calls.iter().enumerate().map(|(index, call)| (call.ret, index));
        let mut events = Vec::from_iter(invoked.chain(completed.filter(|it| it.0 != NEVER)));
        crate::common::sort::by_key(&mut events, |event| event.0);
        // The bounds are `certain + possible`. A read uses the certain part from its invocation, and
        // the possible part from its completion.
        let (mut certain, mut possible) = ((0, 0), (start.sum, start.sum));
        let mut certain_at_call = vec![certain; calls.len()];
        events.into_iter().find_map(|(position, index)| {
            let (call, amount) = (&calls[index], amount(&calls[index]));
            if position == call.call {
                certain_at_call[index] = certain;
                possible = (possible.0 + amount.min(0), possible.1 + amount.max(0));
                return None;
            }
            certain = (certain.0 + amount.max(0), certain.1 + amount.min(0));
            let (low, high) = certain_at_call[index];
            let bounds = low + possible.0..=high + possible.1;
            matches!(call.operation, Read(sum) if !bounds.contains(&sum)).then_some(index)
        })
    }

    fn alternatives(
        &self,
        history: &History,
        states: &[Sum],
        operation: &CounterOperation,
    ) -> (Vec<String>, Vec<String>) {
        let words = states.iter().map(|state| self.describe(history, state)).collect();
        let legal = states.iter().flat_map(|&Sum { sum, tells }| match *operation {
            Read(_) => vec![sum],
            AddAndTell { amount, .. } => match tells {
                Some(ReturnedSum::Before) => vec![sum],
                Some(ReturnedSum::After) => vec![sum + amount],
                None => vec![sum, sum + amount],
            },
            Add(_) => Vec::new(),
        });
        (words, legal.map(|sum| sum.to_string()).collect())
    }

    fn describe(&self, _history: &History, state: &Sum) -> String {
        state.sum.to_string()
    }
}
