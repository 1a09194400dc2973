//! Histories of Rust values, and checking them against a user-defined model.

use std::any::type_name;
use std::fmt::{self, Display};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::replay::{ModelReplay, Tested};
use super::{RecordedOperation, RecordedOutcome};
use crate::common::debug_text;
use crate::engines::options::Options;
use crate::engines::witness::Witness;
use crate::explain::Explanation;
use crate::history::event::{Event, EventType, Process};
use crate::history::operation::{History, NEVER, OpId, Outcome};
use crate::history::value::Value;
use crate::linearizability::examine_parts;
use crate::linearizability::verdict::{Bound, Verdict};
use crate::model::certificate_error::CertificateError;
use crate::model::sequential::SequentialModel;
use crate::model::user_model_adapter::{Machine, OpWithResult};
use crate::model::{Call, Part};
use crate::verifier::verify_history;

/// A history whose operations and results are Rust values.
#[derive(Clone, Debug)]
pub struct TypedHistory<Op, Ret> {
    /// Each operation's process, outcome and position in the history, without its argument or
    /// result.
    pub(super) history: History,
    /// Each operation with its result, if it has one, indexed by [`OpId`].
    pub(super) operations: Vec<(Op, Option<Ret>)>,
}

/// The reason why a history did not pass the linearizability check. `Display` gives the full
/// explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Failure {
    /// The history is not linearizable.
    Violation(Box<Explanation>),
    /// The search hit a limit.
    Undecided(Bound),
    /// The history tested nothing: every result would have been legal in every state that the
    /// object was in.
    Untested(Tested),
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Violation(explanation) => {
                write!(
                    f,
                    "not linearizable: {}\n\n{}",
                    explanation.sentence(),
                    explanation.drawing()
                )
            }
            Failure::Undecided(bound) => {
                write!(
                    f,
                    "linearizability is {bound} (the limits are set in `Options`). Each indeterminate \
                     update can double the search: implement the model's hints, or check \
                     `to_untyped` with a built-in model"
                )
            }
            Failure::Untested(Tested { answered: 0, unknown, .. }) => {
                write!(
                    f,
                    "nothing was tested: no operation succeeded, and {unknown} are indeterminate"
                )
            }
            Failure::Untested(Tested { answered, .. }) => write!(
                f,
                "nothing was tested: {answered} operations succeeded, but each result would have \
                 been legal in every state that the object was in; add reads of the written values"
            ),
        }
    }
}

impl std::error::Error for Failure {}

impl<Op: Clone, Ret: Clone> TypedHistory<Op, Ret> {
    /// Builds a history from operations in invocation order, renumbering their events from 0.
    pub(super) fn of(all: &[RecordedOperation<Op, Ret>]) -> Self {
        let mut timeline = Vec::with_capacity(2 * all.len());
        let mut operations = Vec::with_capacity(all.len());
        for RecordedOperation { process, op, call, end } in all {
            let (end, ret) = match end {
                Some((end, RecordedOutcome::Ok(ret))) => {
                    (Some((*end, EventType::Ok)), Some(ret.clone()))
                }
                Some((end, RecordedOutcome::Fail)) => (Some((*end, EventType::Fail)), None),
                Some((end, RecordedOutcome::Unknown)) => (Some((*end, EventType::Info)), None),
                None => (None, None),
            };
            timeline.push((*call, EventType::Invoke, *process));
            timeline.extend(end.map(|(end, kind)| (end, kind, *process)));
            operations.push((op.clone(), ret));
        }
        timeline.sort_by_key(|(at, ..)| *at);
        let f: Arc<str> = Arc::from("op");
        let event = |(index, (_, kind, process))| {
            event(index, Process::Client(process), kind, &f, Value::Nil)
        };
        let mut events = (0..).zip(timeline).map(event);
        let history =
            History::from_stream(&mut events).expect("the recorder produces well-formed histories");
        TypedHistory { history, operations }
    }
}

/// Creates an event without a time, key, node or error.
pub(super) fn event(
    index: u32,
    process: Process,
    kind: EventType,
    f: &Arc<str>,
    value: Value,
) -> Event {
    let (index, f) = (u64::from(index), Arc::clone(f));
    Event {
        index,
        time: None,
        process,
        kind,
        f,
        key: None,
        value,
        node: None,
        error: None,
        line: 0,
    }
}

impl<Op, Ret> TypedHistory<Op, Ret> {
    /// Checks whether the history is linearizable from the initial state `start`.
    pub fn check<M>(&self, start: &M, options: &Options) -> Verdict
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        // First assume that the model is deterministic, which lets the search linearize reads
        // eagerly. If a step turns out to have several next states, check again without that
        // assumption.
        let has_reads = self.operations.iter().any(|(op, _)| M::is_read(op));
        let several = Arc::new(AtomicBool::new(false));
        let examine = |one_state| {
            let parts = self.parts(start, one_state, &several);
            examine_parts(&self.history, &short_type_name::<M>(), parts, options).verdict
        };
        let verdict = examine(has_reads);
        match has_reads && several.load(Ordering::Relaxed) {
            true => examine(false),
            false => verdict,
        }
    }

    /// Verifies `witness` independently of the search. It must respect real-time order, include
    /// every successful operation, and be legal in the model.
    ///
    /// # Errors
    ///
    /// [`CertificateError`] describing why the witness is invalid.
    pub fn certify<M>(&self, start: &M, witness: &Witness) -> Result<(), CertificateError>
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        self.replay(start, witness).map(|_| ())
    }

    /// Checks the history, verifies the witness, and returns statistics on what was tested.
    ///
    /// # Errors
    ///
    /// [`Failure`] if the history is not linearizable, the check is undecided, or no result could
    /// have been illegal.
    ///
    /// # Panics
    ///
    /// If the verifier rejects the witness, which indicates a bug in this crate or a wrong hint in
    /// the model.
    pub fn check_and_verify<M>(&self, start: &M, options: &Options) -> Result<Tested, Failure>
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        let witness = match self.check(start, options) {
            Verdict::Valid(witness) => witness,
            Verdict::Invalid(explanation) => return Err(Failure::Violation(explanation)),
            Verdict::Unknown(bound) => return Err(Failure::Undecided(bound)),
        };
        let replay = self.replay(start, &witness);
        let replay = replay.unwrap_or_else(|error| panic!("the witness is invalid: {error}"));
        let (tested, is_observed) = replay.test_statistics();
        if is_observed { Ok(tested) } else { Err(Failure::Untested(tested)) }
    }

    fn replay<'a, M>(
        &'a self,
        start: &'a M,
        witness: &Witness,
    ) -> Result<ModelReplay<'a, M>, CertificateError>
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        let mut replay = ModelReplay::new(start, self);
        verify_history(&self.history, &witness.order, |id| replay.step(id))?;
        Ok(replay)
    }

    /// Splits the history by key into independent per-object histories.
    pub(crate) fn parts<'a, M>(
        &self,
        start: &M,
        one_state: bool,
        several: &Arc<AtomicBool>,
    ) -> Vec<Part<Machine<'a>>>
    where
        M: SequentialModel<Op = Op, Ret = Ret> + 'a,
    {
        let mut objects: IndexMap<Option<String>, InternedOperations<M>, FxBuildHasher> =
            IndexMap::default();
        for operation in self.history.operations() {
            let (op, ret) = &self.operations[operation.id().0 as usize];
            let is_indeterminate_read = ret.is_none() && M::is_read(op);
            if operation.outcome() == Outcome::Fail || is_indeterminate_read {
                continue;
            }
            let object = objects.entry(M::key(op)).or_default();
            let number = object.intern(op, ret.as_ref());
            let (id, call, ret) = (operation.id(), operation.call(), operation.ret());
            object.calls.push(Call { id, operation: number, call, ret });
        }
        let part = |(key, object): (Option<String>, InternedOperations<M>)| {
            let mut calls = object.calls;
            crate::common::sort::by_key(&mut calls, |call| call.call);
            let specification = Machine::new(start, object.operations, one_state, several);
            Part { key: key.map(Value::text), specification, calls, failed: Vec::new() }
        };
        objects.into_iter().map(part).collect()
    }
}

/// The operations on one object, interned so that equal operations share an ID.
struct InternedOperations<M: SequentialModel> {
    operations: Vec<OpWithResult<M>>,
    /// IDs of the operations after the first [`LINEAR_SCAN_LIMIT`], keyed by a hash of their
    /// [`Debug`](fmt::Debug) text. Collisions are resolved by linear probing.
    numbers: FxHashMap<u64, u32>,
    calls: Vec<Call<u32>>,
}

impl<M: SequentialModel> Default for InternedOperations<M> {
    fn default() -> Self {
        InternedOperations {
            operations: Vec::new(),
            numbers: FxHashMap::default(),
            calls: Vec::new(),
        }
    }
}

impl<M: SequentialModel> InternedOperations<M> {
    fn intern(&mut self, op: &M::Op, ret: Option<&M::Ret>) -> u32 {
        let is_equal = |known: &OpWithResult<M>| known.0 == *op && known.1.as_ref() == ret;
        if let Some(number) = self.operations.iter().take(LINEAR_SCAN_LIMIT).position(is_equal) {
            return number as u32;
        }
        let new = self.operations.len() as u32;
        if self.operations.len() >= LINEAR_SCAN_LIMIT {
            let mut key = debug_text::hash(&(op, ret));
            while let Some(&number) = self.numbers.get(&key) {
                if is_equal(&self.operations[number as usize]) {
                    return number;
                }
                key = key.wrapping_add(1);
            }
            self.numbers.insert(key, new);
        }
        self.operations.push((op.clone(), ret.cloned()));
        new
    }
}

/// The first this many distinct operations are looked up by a linear scan, which is faster than
/// formatting an operation to hash its text.
const LINEAR_SCAN_LIMIT: usize = 16;

/// Returns the name of `M` without its module path and type parameters.
fn short_type_name<M>() -> String {
    let full = type_name::<M>();
    let plain = full.split('<').next().unwrap_or(full);
    plain.rsplit("::").next().unwrap_or(plain).to_owned()
}

/// Returns whether the completion position `ret` marks an operation as indeterminate.
pub(super) fn is_indeterminate(ret: u32) -> bool {
    ret == NEVER
}

/// Converts an operation id to a vector index.
pub(super) fn index(id: OpId) -> usize {
    id.0 as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machines;
    use crate::model::sequential::SequentialModel;
    use crate::thorough::cases;

    #[test]
    fn operations_are_interned_correctly_when_their_debug_text_is_identical() {
        #[derive(Clone, PartialEq, Eq, Hash)]
        struct Opaque(u32);

        impl fmt::Debug for Opaque {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("..")
            }
        }

        impl SequentialModel for Opaque {
            type Op = Opaque;
            type Ret = ();

            fn step(&self, op: &Opaque, _: Option<&()>) -> Vec<Opaque> {
                vec![op.clone()]
            }
        }

        let mut object = InternedOperations::<Opaque>::default();
        for value in (0..40).chain(0..40) {
            assert_eq!(object.intern(&Opaque(value), Some(&())), value);
        }
        assert_eq!(object.intern(&Opaque(39), None), 40);
    }

    /// Compares verdicts with a brute-force check. The `fuzz` example runs the same comparison on
    /// any number of seeds.
    #[test]
    fn verdicts_on_random_models_match_brute_force() {
        const CASES: u64 = cases(5_000);
        let valid = (0..CASES).filter(|&seed| machines::hold(seed)).count() as u64;
        assert!(valid > CASES / 4 && CASES - valid > CASES / 4, "{valid} of {CASES} are valid");
    }
}
