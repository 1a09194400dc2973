//! Models: sequential specifications of the objects in a history.
//!
//! A [`Specification`] consists of an initial state and a step function. The operations of a
//! history are decoded once into small typed operations, which are all that the engines see. An
//! unknown operation or a malformed value is an error that names the line. [`Model`] lists the
//! built-in specifications, and [`SequentialModel`](sequential::SequentialModel) lets users define their own with Rust types.
//!
//! Linearizability is local (Herlihy & Wing, TOPLAS 1990, theorem 1): a history is linearizable if
//! and only if the sub-history of each object is. Operations are therefore split by key into
//! [`Part`]s, which are checked independently.

pub mod budget;
pub mod built_in;
pub mod cause;
pub mod certificate_error;
pub(crate) mod etcd;
pub(crate) mod inference;
pub(crate) mod interned;
pub(crate) mod objects;
pub mod problem;
#[cfg(feature = "program")]
pub mod program_error;
pub(crate) mod record;
pub(crate) mod sequential;
pub(crate) mod user_model_adapter;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::common::vocabulary::{COLLECTIONS, collection_operations};
use crate::history::operation::{History, OpId, Operation, Outcome, Place};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use built_in::{Listings, Model};
use cause::{Case, ProvenCause};
use objects::cas_register::CasRegister;
use objects::keyspace;
use objects::queue::Fifo;
use objects::stack::Lifo;
use objects::unordered_queue::AnyOrder;
use problem::Algorithms;
use record::OperationRecord;

/// A sequential specification of an object.
///
/// The verdict depends only on [`init`](Self::init), [`step`](Self::step) and the decoding of
/// operations. The other methods are hints that speed up engines and explanations, and their
/// defaults are always safe.
pub trait Specification: Debug + Send + Sync + Sized {
    /// A decoded operation, including its result. Equal operations must be interchangeable.
    type Operation: Clone + Eq + Hash + Debug + Send + Sync;
    /// The state of the object between two operations.
    type State: Clone + Eq + Hash + Debug + Send + Sync;

    /// Returns the initial state.
    fn init(&self) -> Self::State;

    /// Returns the state after `operation`, or `None` if its result is illegal in `state`.
    fn step(&self, state: &Self::State, operation: &Self::Operation) -> Option<Self::State>;

    /// Returns a function that applies operations one after another, beginning in `start`, and
    /// returns whether each is legal. An illegal one has no effect. It must agree with
    /// [`step`](Self::step), and is worth overriding if that copies a large state.
    fn replayer(&self, start: &Self::State) -> impl FnMut(&Self::Operation) -> bool {
        let mut state = start.clone();
        move |operation| self.step(&state, operation).map(|next| state = next).is_some()
    }

    /// Returns whether the operation never changes the state.
    fn is_read(&self, _operation: &Self::Operation) -> bool {
        false
    }

    /// Returns whether the operation `id` is a read that other objects have too, and that may take
    /// effect at another moment on each.
    fn is_shared(&self, _id: OpId) -> bool {
        false
    }

    /// Returns whether the state after the operation is independent of the state before it.
    fn overwrites(&self, _operation: &Self::Operation) -> bool {
        false
    }

    /// Returns whether the operation is legal in every state, so that it
    /// [observes](Self::observes) nothing. A model with [inseparable](Self::inseparable) operations
    /// must return `false`.
    fn is_unconditional(&self, _operation: &Self::Operation) -> bool {
        false
    }

    /// Returns whether removing `mutator` from a legal sequence could make `observer` illegal,
    /// assuming that no overwrite lies between them.
    fn observes(&self, _observer: &Self::Operation, _mutator: &Self::Operation) -> bool {
        true
    }

    /// Returns whether the operation is illegal in this state and in every state reachable from it,
    /// so that the search can backtrack early.
    fn is_past(&self, _state: &Self::State, _operation: &Self::Operation) -> bool {
        false
    }

    /// Returns ids for the parts of the state, such as registers, that the operation accesses.
    /// `None` means the whole state.
    ///
    /// Operations on disjoint parts must commute: neither affects the other's legality or effect,
    /// and both orders lead to the same state.
    fn places(&self, _operation: &Self::Operation) -> Option<Vec<u64>> {
        None
    }

    /// Returns whether the two operations must be kept or dropped together when a history is
    /// shrunk, as with the insertion and removal of one item. The relation is symmetric.
    fn inseparable(&self, _one: &Self::Operation, _other: &Self::Operation) -> bool {
        false
    }

    /// Returns whether a step is so slow that explanations should avoid exhaustive searches.
    fn has_slow_steps(&self) -> bool {
        false
    }

    /// Returns a specification specialised to `calls`, if that reduces the state space. It may
    /// merge states that no sequence of these operations can distinguish.
    fn focus(&self, _calls: &[Call<Self::Operation>]) -> Option<Self> {
        None
    }

    /// Returns a heuristic penalty for `state`. The penalty measures the data in `state` that no
    /// operation can observe, and that must therefore be overwritten. The search tries states with
    /// higher penalties last.
    fn lost(&self, _state: &Self::State) -> usize {
        0
    }

    /// Reports the values in an operation, as a search hint. Appends a hash of each value that the
    /// operation may write to `arguments`, and a hash of each value that it returned to `results`,
    /// in order. The search first tries writes in the order in which their values appear in
    /// results.
    fn values(
        &self,
        _operation: &Self::Operation,
        _arguments: &mut Vec<u64>,
        _results: &mut Vec<u64>,
    ) {
    }

    /// Returns, for each of `calls`, whether it is an indeterminate operation that can be dropped
    /// because no completed operation depends on it. A linearizable history must stay linearizable
    /// without those operations.
    fn unneeded(&self, calls: &[Call<Self::Operation>]) -> Vec<bool> {
        vec![false; calls.len()]
    }

    /// Returns the index of the earliest-completing operation that no order of `calls` from `start`
    /// allows, such as a read of a value that nobody wrote. It must take only linear time.
    fn first_impossible_call(
        &self,
        _start: &Self::State,
        _calls: &[Call<Self::Operation>],
    ) -> Option<usize> {
        None
    }

    /// Returns a stronger version of [`is_past`](Self::is_past) that only has to hold for the states that
    /// `calls` can reach.
    fn is_past_among(_calls: &[Call<Self::Operation>]) -> Option<IsPast<Self>> {
        None
    }

    /// Replaces `accesses` with the values that the operation accesses in `state`, for a model that
    /// reports [`places`](Self::places).
    fn accesses(
        &self,
        _state: &Self::State,
        _operation: &Self::Operation,
        _accesses: &mut Accesses,
    ) {
    }

    /// Returns a wildcard state: a sequence of operations that is legal from any state must be legal
    /// from this one.
    fn any_state(&self) -> Option<Self::State> {
        None
    }

    /// The algorithms that this crate has for a built-in model.
    const ALGORITHMS: Algorithms<Self> = Algorithms::NONE;

    /// Whether the algorithm `narrow` returns operations whose results are impossible even
    /// if all other operations are indeterminate. They then have no order of their own to show.
    const NARROWS_TO_RESULTS: bool = false;

    /// Classifies a violation, if the operations prove a specific anomaly.
    fn diagnose(&self, _case: &Case<'_, Self::Operation>) -> Option<ProvenCause> {
        None
    }

    /// Returns whether the operation's result is the whole state, as [`describe`](Self::describe)
    /// formats it.
    fn returns_state(&self, _operation: &Self::Operation) -> bool {
        false
    }

    /// Formats the possible `states` before `operation`, and the results that would have been legal
    /// in them. The second list is empty if those results are not known.
    fn alternatives(
        &self,
        history: &History,
        states: &[Self::State],
        operation: &Self::Operation,
    ) -> (Vec<String>, Vec<String>) {
        let states: Vec<String> =
            states.iter().map(|state| self.describe(history, state)).collect();
        let legal = if self.returns_state(operation) { states.clone() } else { Vec::new() };
        (states, legal)
    }

    /// Overrides how an operation is shown in explanations, for models whose recorded form is hard
    /// to read.
    fn tell(&self, _operation: &Self::Operation, _record: &mut OperationRecord) {}

    /// Returns the memory use of `state` in bytes, including heap data.
    fn size(&self, state: &Self::State) -> usize {
        size_of_val(state)
    }

    /// Formats `state` for explanations.
    fn describe(&self, history: &History, state: &Self::State) -> String;
}

/// The values that an operation accesses. Each number identifies a value in one part of the state.
#[derive(Debug, Default)]
pub struct Accesses {
    /// The values that must be present before the operation.
    pub(crate) reads: Vec<u64>,
    /// The values that it leaves behind.
    pub(crate) writes: Vec<u64>,
    /// The values that it replaces with different ones.
    pub(crate) overwrites: Vec<u64>,
}

/// The signature of [`Specification::is_past`].
pub(crate) type IsPast<S> =
    fn(&S, &<S as Specification>::State, &<S as Specification>::Operation) -> bool;

/// A decoded operation, with the positions of its invocation and completion in the history's
/// real-time order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call<O> {
    /// Id of the operation in the history.
    pub id: OpId,
    /// The decoded operation.
    pub operation: O,
    /// Position of the invocation in the history's real-time order.
    pub call: u32,
    /// Position of the completion in the history's real-time order, or
    /// [`NEVER`](crate::history::operation::NEVER) if the operation is indeterminate.
    pub ret: u32,
}

impl<O> Call<O> {
    /// Returns a call with the same ID and positions, and another `operation`.
    pub(crate) fn with_operation<Other>(&self, operation: Other) -> Call<Other> {
        Call { id: self.id, operation, call: self.call, ret: self.ret }
    }
}

/// The sub-history of one object, with its specification.
#[derive(Clone, Debug)]
pub struct Part<S: Specification> {
    /// Key of the object, or `None` if the history has only one.
    pub key: Option<Value>,
    /// The object's sequential specification.
    pub specification: S,
    /// Successful and indeterminate operations, in invocation order. Indeterminate reads are
    /// omitted because they impose no constraints.
    pub calls: Vec<Call<S::Operation>>,
    /// Failed operations, which are used only in explanations.
    pub failed: Vec<Call<S::Operation>>,
}

/// Error for a history that a model cannot check.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ModelError {
    /// The model has no such operation.
    #[error(
        "{place}: the model {model} has no operation `{f}`, only {known}; {others}",
        known = Model::operations(model).join(", "),
        others = supporting_models_hint(f)
    )]
    UnknownFunction {
        /// Location of the invocation.
        place: Place,
        /// Name of the model.
        model: &'static str,
        /// The unsupported function.
        f: String,
    },
    /// A key, an argument or a result has the wrong form for the model.
    #[error("{place}: `{f}` needs {expected}, but the {field} is {found}")]
    MalformedValue {
        /// Location of the invocation or completion.
        place: Place,
        /// The function name.
        f: String,
        /// Description of a valid value.
        expected: &'static str,
        /// The part of the operation that is wrong: `key`, `value` or `result`.
        field: &'static str,
        /// The recorded value.
        found: Value,
    },
    /// The verifier rejected the order that the search found. This is a bug in the checker.
    #[error(transparent)]
    Rejected(Box<crate::model::certificate_error::CertificateError>),
    /// An external model program failed.
    #[cfg(feature = "program")]
    #[error(transparent)]
    Program(#[from] crate::model::program_error::ProgramError),
}

/// Callback that receives the per-key sub-histories of a history. It is a trait because it must be
/// generic over the model's specification type.
pub trait Visitor {
    /// The result of the visit.
    type Output;
    /// Processes the decoded sub-history of each key.
    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Self::Output;
}

impl Model {
    /// Splits `history` by key, decodes its operations, and passes the parts to `visitor`.
    ///
    /// # Errors
    ///
    /// [`ModelError`] with the first line that the model cannot decode.
    pub fn decode<V: Visitor>(
        &self,
        history: &History,
        visitor: V,
    ) -> Result<V::Output, ModelError> {
        match self {
            Model::Register { initial, nil } => {
                let model = CasRegister::new(history, initial, *nil, false);
                Ok(visitor.visit(objects::cas_register::decode_parts(history, &model)?))
            }
            Model::CasRegister { initial, nil } => {
                let model = CasRegister::new(history, initial, *nil, true);
                Ok(visitor.visit(objects::cas_register::decode_parts(history, &model)?))
            }
            Model::MultiRegister { initial, nil } => {
                Ok(visitor.visit(objects::multi_register::decode_parts(history, initial, *nil)?))
            }
            Model::Kv { listings, .. } if keyspace::has_listings(history) => {
                let store = vec![keyspace::decode_store(history)?];
                Ok(match listings {
                    Listings::Paginated => visitor.visit(keyspace::split::into_keys(&store)),
                    Listings::Snapshot => visitor.visit(store),
                })
            }
            Model::Kv { .. } => Ok(visitor.visit(objects::kv::decode_parts(history)?)),
            Model::Mutex => Ok(visitor.visit(objects::mutex::decode_parts(history)?)),
            Model::Set if keyspace::has_whole_reads(history) => {
                Ok(visitor.visit(keyspace::decode_sets(history)?))
            }
            Model::Set => Ok(visitor.visit(objects::set::decode_parts(history)?)),
            Model::GrowOnlySet => Ok(visitor.visit(objects::grow_only_set::decode_parts(history)?)),
            Model::Counter => Ok(visitor.visit(objects::counter::decode_parts(history)?)),
            Model::Queue => Ok(visitor.visit(objects::container::decode_parts(history, &Fifo)?)),
            Model::UnorderedQueue => {
                Ok(visitor.visit(objects::container::decode_parts(history, &AnyOrder)?))
            }
            Model::Stack => Ok(visitor.visit(objects::container::decode_parts(history, &Lifo)?)),
            Model::PriorityQueue { first } => {
                Ok(visitor.visit(objects::container::decode_parts(history, first)?))
            }
            Model::OwnerLock => Ok(visitor.visit(objects::owner_lock::decode_parts(history)?)),
            Model::ReentrantLock => {
                Ok(visitor.visit(objects::reentrant_lock::decode_parts(history)?))
            }
            Model::FencingToken => {
                Ok(visitor.visit(objects::fencing_token::decode_parts(history)?))
            }
            Model::Etcd => Ok(visitor.visit(etcd::decode_parts(history)?)),
        }
    }

    /// Decodes `history`, if it has reads of many keys that this model takes as snapshots.
    pub(crate) fn keyspaces_with_snapshots(
        &self,
        history: &History,
    ) -> Result<Option<Vec<Part<keyspace::Keyspace>>>, ModelError> {
        Ok(Some(match self {
            Model::Kv { listings: Listings::Snapshot, .. } if keyspace::has_listings(history) => {
                vec![keyspace::decode_store(history)?]
            }
            Model::Set if keyspace::has_whole_reads(history) => keyspace::decode_sets(history)?,
            _ => return Ok(None),
        }))
    }
}

/// Groups operation ids by key, with keys in order of first occurrence.
pub(crate) fn group_by_key(history: &History) -> Vec<(Option<Value>, Vec<OpId>)> {
    let mut keys: IndexMap<Option<ValueId>, Vec<OpId>, FxBuildHasher> = IndexMap::default();
    for operation in history.operations() {
        keys.entry(operation.key_id()).or_default().push(operation.id());
    }
    let name = |key: Option<ValueId>| key.map(|key| history.values().get(key));
    keys.into_iter().map(|(key, ids)| (name(key), ids)).collect()
}

/// The operations on one key, as in a [`Part`].
#[derive(Debug)]
pub(crate) struct CallsOfKey<O> {
    key: Option<Value>,
    calls: Vec<Call<O>>,
    failed: Vec<Call<O>>,
}

impl<O> CallsOfKey<O> {
    fn push(&mut self, operation: Operation<'_>, decoded: O) {
        let (call, ret) = (operation.call(), operation.ret());
        let call = Call { id: operation.id(), operation: decoded, call, ret };
        match operation.outcome() {
            Outcome::Ok | Outcome::Info => self.calls.push(call),
            Outcome::Fail => self.failed.push(call),
        }
    }

    /// Sorts the operations in order of invocation.
    fn sort_by_invocation(&mut self) {
        crate::common::sort::by_key(&mut self.calls, |call| call.call);
    }

    fn into_part<S: Specification<Operation = O>>(self, specification: S) -> Part<S> {
        Part { key: self.key, specification, calls: self.calls, failed: self.failed }
    }
}

/// Groups the operations of `history` by key, in order of each key's first occurrence. `decode`
/// returns `None` for an operation that imposes no constraint.
///
/// Operations are visited in storage order, which keeps memory access sequential in long histories.
fn calls_by_key<O>(
    history: &History,
    mut decode: impl FnMut(Operation<'_>) -> Result<Option<O>, ModelError>,
) -> Result<Vec<CallsOfKey<O>>, ModelError> {
    let (numbers, sizes) = number_keys(history);
    let empty = |(key, size): (Option<ValueId>, usize)| CallsOfKey {
        key: key.map(|key| history.values().get(key)),
        calls: Vec::with_capacity(size),
        failed: Vec::new(),
    };
    let mut keys: Vec<CallsOfKey<O>> = sizes.into_iter().map(empty).collect();
    for (operation, number) in history.operations().zip(numbers) {
        if let Some(decoded) = decode(operation)? {
            keys[number as usize].push(operation, decoded);
        }
    }
    keys.iter_mut().for_each(CallsOfKey::sort_by_invocation);
    Ok(keys)
}

/// Returns the number of each operation's key, and each key with the count of its operations.
fn number_keys(history: &History) -> (Vec<u32>, Vec<(Option<ValueId>, usize)>) {
    let mut known: FxHashMap<Option<ValueId>, u32> = FxHashMap::default();
    let mut keys = Vec::new();
    let number_of = |operation: Operation<'_>| {
        let key = operation.key_id();
        let number = *known.entry(key).or_insert_with(|| {
            keys.push((key, 0));
            keys.len() as u32 - 1
        });
        keys[number as usize].1 += 1;
        number
    };
    (history.operations().map(number_of).collect(), keys)
}

/// Splits `history` as [`calls_by_key`] does, into sub-histories with the same specification.
fn split_by_key<S: Specification + Clone>(
    history: &History,
    specification: &S,
    decode: impl FnMut(Operation<'_>) -> Result<Option<S::Operation>, ModelError>,
) -> Result<Vec<Part<S>>, ModelError> {
    let keys = calls_by_key(history, decode)?;
    Ok(keys.into_iter().map(|key| key.into_part(specification.clone())).collect())
}

/// Decodes the operations `ids` of one key into a sub-history. `decode` returns `None` for an
/// operation that imposes no constraint.
fn decode_part<S: Specification>(
    history: &History,
    key: Option<Value>,
    ids: &[OpId],
    specification: S,
    mut decode: impl FnMut(&S, Operation<'_>) -> Result<Option<S::Operation>, ModelError>,
) -> Result<Part<S>, ModelError> {
    let mut calls = CallsOfKey { key, calls: Vec::with_capacity(ids.len()), failed: Vec::new() };
    for &id in ids {
        let operation = history.operation(id);
        if let Some(decoded) = decode(&specification, operation)? {
            calls.push(operation, decoded);
        }
    }
    calls.sort_by_invocation();
    Ok(calls.into_part(specification))
}

/// Returns the error for a malformed argument.
fn malformed_argument_error(operation: Operation<'_>, expected: &'static str) -> ModelError {
    ModelError::MalformedValue {
        place: operation.call_place(),
        f: operation.f().to_owned(),
        expected,
        field: "value",
        found: operation.input(),
    }
}

/// Returns the error for a key that is missing, or that the operation must not have.
fn malformed_key_error(operation: Operation<'_>, expected: &'static str) -> ModelError {
    ModelError::MalformedValue {
        place: operation.call_place(),
        f: operation.f().to_owned(),
        expected,
        field: "key",
        found: operation.key().unwrap_or_default(),
    }
}

/// Returns the error for a malformed result.
fn malformed_result_error(operation: Operation<'_>, expected: &'static str) -> ModelError {
    ModelError::MalformedValue {
        place: operation.return_place().unwrap_or(operation.call_place()),
        f: operation.f().to_owned(),
        expected,
        field: "result",
        found: operation.output(),
    }
}

/// Returns the error for a function that `model` does not support.
fn unknown_function_error(operation: Operation<'_>, model: &'static str) -> ModelError {
    let (place, f) = (operation.call_place(), operation.f().to_owned());
    ModelError::UnknownFunction { place, model, f }
}

/// Returns all function names that some model or collection supports.
pub(crate) fn known_functions() -> BTreeSet<&'static str> {
    let models = Model::NAMES.into_iter().flat_map(inference::supported_functions);
    let collections = COLLECTIONS.into_iter().flat_map(collection_operations);
    models.chain(collections).copied().collect()
}

/// Returns a hint that lists the models and collections that support the function `f`.
fn supporting_models_hint(f: &str) -> String {
    let models =
        Model::NAMES.into_iter().filter(|model| inference::supported_functions(model).contains(&f));
    let collections = COLLECTIONS.into_iter();
    let collections = collections.filter(|name| collection_operations(name).contains(&f));
    let models: Vec<&str> = models.chain(collections).collect();
    match models.as_slice() {
        [] => "no model supports it".to_owned(),
        models => format!("it is supported by {}", models.join(", ")),
    }
}
