//! Fencing token model: each `acquire` returns a token greater than all earlier ones.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"acquire","value":null}
//! {"process":0,"type":"ok","f":"acquire","value":17}
//! ```
//!
//! The token is an integer. This model checks only that tokens increase, and ignores `release`.
//! Use the `owner-lock` model to check mutual exclusion.

use crate::history::operation::{History, NEVER, Operation, Outcome};
use crate::history::value::Value;
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    ModelError, Part, Specification, decode_part, group_by_key, malformed_result_error,
    unknown_function_error,
};

/// Specification of a fencing token generator.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FencingToken;

/// A successful `acquire` and the token that it returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Acquired(pub i64);

pub(crate) fn decode_parts(history: &History) -> Result<Vec<Part<FencingToken>>, ModelError> {
    group_by_key(history)
        .into_iter()
        .map(|(key, ids)| {
            decode_part(history, key, &ids, FencingToken, |_, operation| {
                decode_operation(operation)
            })
        })
        .collect()
}

fn decode_operation(operation: Operation<'_>) -> Result<Option<Acquired>, ModelError> {
    match (operation.f(), operation.outcome(), operation.output()) {
        // Tokens may have gaps, so an `acquire` without a result imposes no constraint.
        ("acquire", Outcome::Info | Outcome::Fail, _) | ("release", ..) => Ok(None),
        ("acquire", Outcome::Ok, Value::Int(token)) => Ok(Some(Acquired(token))),
        ("acquire", Outcome::Ok, _) => {
            Err(malformed_result_error(operation, "an integer, the token"))
        }
        _ => Err(unknown_function_error(operation, "fencing-token")),
    }
}

impl Specification for FencingToken {
    type Operation = Acquired;
    /// The most recently issued token, if any.
    type State = Option<i64>;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Option<i64> {
        None
    }

    fn step(&self, last: &Option<i64>, &Acquired(token): &Acquired) -> Option<Option<i64>> {
        last.is_none_or(|last| last < token).then_some(Some(token))
    }

    fn overwrites(&self, _operation: &Acquired) -> bool {
        true
    }

    /// Removing an `acquire` from a legal sequence leaves the other tokens increasing, so no
    /// operation depends on another.
    fn observes(&self, _observer: &Acquired, _mutator: &Acquired) -> bool {
        false
    }

    fn unneeded(&self, calls: &[crate::model::Call<Acquired>]) -> Vec<bool> {
        calls.iter().map(|call| call.ret == NEVER).collect()
    }

    fn describe(&self, _history: &History, last: &Option<i64>) -> String {
        last.map_or("no token yet".to_owned(), |last| format!("last token {last}"))
    }
}
