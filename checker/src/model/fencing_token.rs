//! Fencing token model: each `acquire` returns a token greater than all earlier ones.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"acquire","value":null}
//! {"process":0,"type":"ok","f":"acquire","value":17}
//! ```
//!
//! The token is an integer. This model checks only that tokens increase, and ignores `release`.
//! Use the `owner-lock` model to check mutual exclusion.

use super::{ModelError, Part, Specification, bad_output, by_key, part, unknown};
use crate::history::{History, Operation, Outcome, Value};
use crate::linearizability::{self, Budget, Engine, Problem, decide_fencing_token};

/// Specification of a fencing token generator.
#[derive(Clone, Copy, Debug, Default)]
pub struct FencingToken;

/// A successful `acquire` and the token that it returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Acquired(pub i64);

pub(super) fn parts(history: &History) -> Result<Vec<Part<FencingToken>>, ModelError> {
    by_key(history)
        .into_iter()
        .map(|(key, ids)| part(history, key, &ids, FencingToken, |_, operation| decode(operation)))
        .collect()
}

fn decode(operation: Operation<'_>) -> Result<Option<Acquired>, ModelError> {
    match (operation.f(), operation.outcome(), operation.output()) {
        // Tokens may have gaps, so an `acquire` without a result imposes no constraint.
        ("acquire", Outcome::Info | Outcome::Fail, _) | ("release", ..) => Ok(None),
        ("acquire", Outcome::Ok, Value::Int(token)) => Ok(Some(Acquired(token))),
        ("acquire", Outcome::Ok, _) => Err(bad_output(operation, "an integer, the token")),
        _ => Err(unknown(operation, "fencing-token")),
    }
}

impl Specification for FencingToken {
    type Operation = Acquired;
    /// The last token.
    type State = Option<i64>;

    fn init(&self) -> Option<i64> {
        None
    }

    fn step(&self, last: &Option<i64>, &Acquired(token): &Acquired) -> Option<Option<i64>> {
        last.is_none_or(|last| last < token).then_some(Some(token))
    }

    fn overwrites(&self, _operation: &Acquired) -> bool {
        true
    }

    /// Tokens still increase after any `acquire` is removed.
    fn observes(&self, _observer: &Acquired, _mutator: &Acquired) -> bool {
        false
    }

    fn unneeded(&self, calls: &[super::Call<Acquired>]) -> Vec<bool> {
        calls.iter().map(|call| call.ret == crate::history::NEVER).collect()
    }

    const ENGINES: &'static [Engine] = &[Engine::Elements];

    fn decide_with(
        _engine: Engine,
        problem: &Problem<'_, Self>,
        budget: &Budget,
    ) -> Option<linearizability::Outcome<Option<i64>>> {
        decide_fencing_token(problem, budget)
    }

    fn describe(&self, _history: &History, last: &Option<i64>) -> String {
        last.map_or("no token yet".to_owned(), |last| format!("last token {last}"))
    }
}
