//! Grow-only set model: `add` inserts one element, and `read` returns all elements.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"add","value":7}
//! {"process":0,"type":"ok","f":"add","value":7}
//! {"process":1,"type":"invoke","f":"read","value":null}
//! {"process":1,"type":"ok","f":"read","value":[3,7]}
//! ```
//!
//! A `read` lists the elements in any order, each once; `nil` is the empty set. The function names
//! are those of Jepsen's set tests.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustc_hash::FxHashSet;

use crate::history::operation::{History, NEVER, Operation, Outcome};
use crate::history::value::intern::ValueId;
use crate::model::cause::{Case, Diagnosed, ProvenCause};
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    Call, ModelError, Part, Specification, decode_part, group_by_key, malformed_result_error,
    unknown_function_error,
};
use GrowOnlySetOperation::{Add, Read};

/// Specification of a grow-only set.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct GrowOnlySet;

/// An operation on the set.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum GrowOnlySetOperation {
    /// Added this element if it was not already present.
    Add(ValueId),
    /// A read that returned exactly these elements, sorted. A read with duplicates is never legal.
    Read(Arc<[ValueId]>),
}

pub(crate) fn decode_parts(history: &History) -> Result<Vec<Part<GrowOnlySet>>, ModelError> {
    group_by_key(history)
        .into_iter()
        .map(|(key, ids)| {
            decode_part(history, key, &ids, GrowOnlySet, |_, operation| {
                decode_operation(history, operation)
            })
        })
        .collect()
}

fn decode_operation(
    history: &History,
    operation: Operation<'_>,
) -> Result<Option<GrowOnlySetOperation>, ModelError> {
    match (operation.f(), operation.outcome()) {
        ("add", _) => Ok(Some(Add(operation.input_id()))),
        ("read" | "r" | "get", Outcome::Info | Outcome::Fail) => Ok(None),
        ("read" | "r" | "get", Outcome::Ok) => {
            let elements = match operation.output_id() {
                ValueId::NIL => Some(&[][..]),
                output => history.values().items(output),
            };
            let mut elements: Vec<ValueId> = elements
                .ok_or_else(|| malformed_result_error(operation, "a list of all elements"))?
                .to_vec();
            elements.sort_unstable();
            Ok(Some(Read(elements.into())))
        }
        _ => Err(unknown_function_error(operation, "grow-only-set")),
    }
}

impl Specification for GrowOnlySet {
    type Operation = GrowOnlySetOperation;
    /// The elements, sorted.
    type State = Arc<[ValueId]>;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Self::State {
        Arc::from([])
    }

    fn step(&self, elements: &Self::State, operation: &Self::Operation) -> Option<Self::State> {
        match operation {
            Add(element) => match elements.binary_search(element) {
                Ok(_) => Some(Arc::clone(elements)),
                Err(index) => {
                    let (before, after) = elements.split_at(index);
                    Some([before, &[*element], after].concat().into())
                }
            },
            Read(returned) => (elements == returned).then(|| Arc::clone(elements)),
        }
    }

    fn replayer(&self, start: &Self::State) -> impl FnMut(&Self::Operation) -> bool {
        let mut elements: BTreeSet<ValueId> = start.iter().copied().collect();
        move |operation| match operation {
            Add(element) => {
                elements.insert(*element);
                true
            }
            Read(returned) => elements.iter().eq(returned.iter()),
        }
    }

    fn is_read(&self, operation: &Self::Operation) -> bool {
        matches!(operation, Read(_))
    }

    fn returns_state(&self, operation: &Self::Operation) -> bool {
        self.is_read(operation)
    }

    fn observes(&self, observer: &Self::Operation, mutator: &Self::Operation) -> bool {
        match (observer, mutator) {
            (Read(elements), Add(element)) => elements.binary_search(element).is_ok(),
            _ => false,
        }
    }

    /// An indeterminate `add` can be dropped if no read returned its element.
    fn unneeded(&self, calls: &[Call<Self::Operation>]) -> Vec<bool> {
        let mut seen = FxHashSet::default();
        for call in calls {
            if let Read(elements) = &call.operation {
                seen.extend(elements.iter().copied());
            }
        }
        let is_seen =
            |call: &Call<_>| matches!(call.operation, Add(element) if seen.contains(&element));
        let unneeded = |call: &Call<_>| call.ret == NEVER && !is_seen(call);
        calls.iter().map(unneeded).collect()
    }

    fn diagnose(&self, case: &Case<'_, Self::Operation>) -> Option<ProvenCause> {
        self.proven_cause(case)
    }

    fn size(&self, elements: &Self::State) -> usize {
        size_of_val(elements) + size_of_val::<[ValueId]>(elements)
    }

    fn describe(&self, history: &History, elements: &Self::State) -> String {
        let element = |&element: &ValueId| history.values().get(element).to_string();
        format!("{{{}}}", elements.iter().map(element).collect::<Vec<_>>().join(" "))
    }
}
