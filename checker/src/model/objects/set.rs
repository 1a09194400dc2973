//! A set: `add`, `remove`, `contains`, each of one element.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"add","value":7}
//! {"process":0,"type":"ok","f":"add","value":true}
//! {"process":1,"type":"invoke","f":"contains","value":7}
//! {"process":1,"type":"ok","f":"contains","value":true}
//! ```
//!
//! `add` and `remove` may return whether they changed the set. If they return the element or `nil`,
//! that is unknown. No operation involves two elements, so each element is checked as a
//! separate object (Horn & Kroening, "Faster linearizability checking via P-compositionality",
//! FORTE 2015). A set that is also read as a whole is a [keyspace](super::keyspace).

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::history::operation::{History, NEVER, OpId, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    Call, ModelError, Part, Specification, decode_part, malformed_result_error,
    unknown_function_error,
};
use SetOperation::{Changed, Found, Made};

/// Specification of one element's membership in a set.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Set;

/// An operation on one element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SetOperation {
    /// An operation that only observed whether the element is present: a `contains`, or an `add` or
    /// `remove` that changed nothing.
    Found(bool),
    /// An `add` (`true`) or `remove` (`false`) that reported changing the set.
    Changed(bool),
    /// An `add` (`true`) or `remove` (`false`) that did not report whether it changed the set.
    Made(bool),
}

impl SetOperation {
    /// Returns whether the element is present after the operation, or `None` if the operation is
    /// read-only.
    pub(crate) fn produces(self) -> Option<bool> {
        match self {
            Changed(is_present) | Made(is_present) => Some(is_present),
            Found(_) => None,
        }
    }

    /// Returns whether the element must be present or absent for the operation to be legal, or
    /// `None` if either is allowed.
    pub(crate) fn needs(self) -> Option<bool> {
        match self {
            Found(is_present) => Some(is_present),
            Changed(is_present) => Some(!is_present),
            Made(_) => None,
        }
    }
}

pub(crate) fn decode_parts(history: &History) -> Result<Vec<Part<Set>>, ModelError> {
    let mut elements: IndexMap<(Option<ValueId>, ValueId), Vec<OpId>, FxBuildHasher> =
        IndexMap::default();
    for operation in history.operations() {
        let element = (operation.key_id(), operation.input_id());
        elements.entry(element).or_default().push(operation.id());
    }
    let name = |(key, element): (Option<ValueId>, ValueId)| {
        let element = history.values().get(element);
        match key {
            Some(key) => Value::list([history.values().get(key), element]),
            None => element,
        }
    };
    let elements = elements.into_iter();
    elements
        .map(|(element, ids)| {
            decode_part(history, Some(name(element)), &ids, Set, |_, it| decode_operation(it))
        })
        .collect()
}

pub(super) fn decode_operation(
    operation: Operation<'_>,
) -> Result<Option<SetOperation>, ModelError> {
    let is_present = match operation.f() {
        "add" => true,
        "remove" => false,
        "contains" => return decode_contains(operation),
        _ => return Err(unknown_function_error(operation, "set")),
    };
    let repeats = operation.output_id() == operation.input_id();
    Ok(Some(match (operation.outcome(), operation.output()) {
        (Outcome::Ok, Value::Bool(true)) if !repeats => Changed(is_present),
        (Outcome::Ok, Value::Bool(false)) if !repeats => Found(is_present),
        (Outcome::Ok, Value::Nil) | (Outcome::Info | Outcome::Fail, _) => Made(is_present),
        (Outcome::Ok, _) if repeats => Made(is_present),
        _ => {
            return Err(malformed_result_error(operation, "true, false, the same element, or nil"));
        }
    }))
}

fn decode_contains(operation: Operation<'_>) -> Result<Option<SetOperation>, ModelError> {
    match (operation.outcome(), operation.output()) {
        (Outcome::Info | Outcome::Fail, _) => Ok(None),
        (Outcome::Ok, Value::Bool(is_present)) => Ok(Some(Found(is_present))),
        (Outcome::Ok, _) => Err(malformed_result_error(operation, "true or false")),
    }
}

impl Specification for Set {
    type Operation = SetOperation;
    /// Whether the element is in the set.
    type State = bool;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> bool {
        false
    }

    fn step(&self, is_present: &bool, operation: &SetOperation) -> Option<bool> {
        let possible = operation.needs().is_none_or(|needed| needed == *is_present);
        possible.then(|| operation.produces().unwrap_or(*is_present))
    }

    fn is_read(&self, operation: &SetOperation) -> bool {
        operation.produces().is_none()
    }

    fn overwrites(&self, operation: &SetOperation) -> bool {
        operation.produces().is_some()
    }

    fn observes(&self, observer: &SetOperation, mutator: &SetOperation) -> bool {
        mutator.produces().is_some() && mutator.produces() == observer.needs()
    }

    /// An indeterminate `add` can be dropped if no operation requires the element to be present,
    /// and an indeterminate `remove` if none requires it to be absent.
    fn unneeded(&self, calls: &[Call<SetOperation>]) -> Vec<bool> {
        let needed =
            |is_present: bool| calls.iter().any(|call| call.operation.needs() == Some(is_present));
        let needed = [needed(false), needed(true)];
        let unneeded = |call: &Call<SetOperation>| match call.operation.produces() {
            Some(is_present) => call.ret == NEVER && !needed[usize::from(is_present)],
            None => false,
        };
        calls.iter().map(unneeded).collect()
    }

    fn describe(&self, _history: &History, is_present: &bool) -> String {
        if *is_present { "in the set" } else { "not in the set" }.to_owned()
    }
}
