//! A history whose operations are Rust values, and what a model of one's own says of it.

use std::any::type_name;
use std::fmt::{self, Display};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use indexmap::IndexMap;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::evidence::{Replay, Tested};
use super::{End, Recorded, debug_text};
use crate::explain::Explanation;
use crate::history::{Event, EventType, History, NEVER, OpId, Outcome, Process, Value};
use crate::linearizability::{
    Bound, CertificateError, Options, Verdict, Witness, examine_parts, verify,
};
use crate::model::{Call, Machine, OpWithResult, Part, SequentialModel};

/// Operations and their results as Rust values, and when they were under way.
#[derive(Clone, Debug)]
pub struct TypedHistory<Op, Ret> {
    /// Who did something and when; operations have no values there.
    pub(super) history: History,
    /// By [`OpId`], each operation with its result, if it has one.
    pub(super) operations: Vec<(Op, Option<Ret>)>,
}

/// Why a history does not pass. Its text has the whole story.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Failure {
    /// No order explains it.
    Violation(Box<Explanation>),
    /// The search hit a limit.
    Undecided(Bound),
    /// No result could have been wrong, so that nothing was tested.
    Untested(Tested),
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Violation(why) => {
                write!(f, "not linearizable: {}\n\n{}", why.sentence(), why.drawing())
            }
            Failure::Undecided(bound) => {
                write!(f, "not known to be linearizable: {bound}; Options has the limits")
            }
            Failure::Untested(Tested { answered: 0, unknown, .. }) => {
                write!(
                    f,
                    "nothing was tested: no operation was answered, and {unknown} are unknown"
                )
            }
            Failure::Untested(Tested { answered, .. }) => write!(
                f,
                "nothing was tested: {answered} operations were answered, but each answer would have \
                 been legal in every state that the object was in; read what was written"
            ),
        }
    }
}

impl std::error::Error for Failure {}

impl<Op: Clone, Ret: Clone> TypedHistory<Op, Ret> {
    /// These operations, which are in the order of their calls. Their events are numbered anew.
    pub(super) fn of(all: &[Recorded<Op, Ret>]) -> Self {
        let mut moments = Vec::with_capacity(2 * all.len());
        let mut operations = Vec::with_capacity(all.len());
        for Recorded { process, op, call, end } in all {
            let (end, ret) = match end {
                Some((end, End::Ok(ret))) => (Some((*end, EventType::Ok)), Some(ret.clone())),
                Some((end, End::Fail)) => (Some((*end, EventType::Fail)), None),
                Some((end, End::Unknown)) => (Some((*end, EventType::Info)), None),
                None => (None, None),
            };
            moments.push((*call, EventType::Invoke, *process));
            moments.extend(end.map(|(end, kind)| (end, kind, *process)));
            operations.push((op.clone(), ret));
        }
        moments.sort_by_key(|(at, ..)| *at);
        let f: Arc<str> = Arc::from("op");
        let event = |(index, (_, kind, process))| {
            event(index, Process::Client(process), kind, &f, Value::Nil)
        };
        let mut events = (0..).zip(moments).map(event);
        let history = History::from_stream(&mut events).expect("processes do one thing at a time");
        TypedHistory { history, operations }
    }
}

/// An event without a time.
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
    /// How many operations there are.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Whether there is no operation at all.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Decides whether one order of the operations explains what all clients saw, beginning with this
    /// state.
    pub fn check<M>(&self, start: &M, options: &Options) -> Verdict
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        // Reads can be answered sooner if there is one state at a time. Mostly there is.
        let has_reads = self.operations.iter().any(|(op, _)| M::is_read(op));
        let several = Arc::new(AtomicBool::new(false));
        let examine = |one_state| {
            let parts = self.parts(start, one_state, &several);
            examine_parts(&self.history, &name::<M>(), parts, options).verdict
        };
        let verdict = examine(has_reads);
        match has_reads && several.load(Ordering::Relaxed) {
            true => examine(false),
            false => verdict,
        }
    }

    /// Verifies an order without trusting the search that found it: it respects real time, leaves out nothing
    /// that happened, and the model can take every step.
    ///
    /// # Errors
    ///
    /// [`CertificateError`] saying what is wrong with the order.
    pub fn certify<M>(&self, start: &M, witness: &Witness) -> Result<(), CertificateError>
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        self.replay(start, witness).map(|_| ())
    }

    /// Checks the history, verifies the order that was found, and says what that tested.
    ///
    /// # Errors
    ///
    /// [`Failure`] if no order explains the history, if that is not known, or if no result could have
    /// been wrong.
    ///
    /// # Panics
    ///
    /// If the verifier refuses the order, which is a bug in this crate or in the model's facts.
    pub fn judge<M>(&self, start: &M, options: &Options) -> Result<Tested, Failure>
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        let witness = match self.check(start, options) {
            Verdict::Valid(witness) => witness,
            Verdict::Invalid(explanation) => return Err(Failure::Violation(explanation)),
            Verdict::Unknown(bound) => return Err(Failure::Undecided(bound)),
        };
        let replay = self.replay(start, &witness);
        let replay = replay.unwrap_or_else(|error| panic!("the order found is refused: {error}"));
        let (tested, is_observed) = replay.evidence();
        if is_observed { Ok(tested) } else { Err(Failure::Untested(tested)) }
    }

    /// Panics unless [`judge`](Self::judge) finds nothing wrong.
    ///
    /// # Panics
    ///
    /// With the text of the [`Failure`].
    #[track_caller]
    pub fn assert_linearizable<M>(&self, start: &M) -> Tested
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        // No closure: the panic is to name the caller's line.
        match self.judge(start, &Options::default()) {
            Ok(tested) => tested,
            Err(failure) => panic!("{failure}"),
        }
    }

    fn replay<'a, M>(
        &'a self,
        start: &'a M,
        witness: &Witness,
    ) -> Result<Replay<'a, M>, CertificateError>
    where
        M: SequentialModel<Op = Op, Ret = Ret>,
    {
        let happened = self.history.operations().filter(|it| it.outcome() != Outcome::Fail);
        let calls = happened.map(|it| (it.id(), it.call(), it.ret()));
        let mut replay = Replay::new(start, self);
        verify(&witness.order, calls, |id| replay.step(id))?;
        Ok(replay)
    }

    /// The history by object.
    pub(crate) fn parts<'a, M>(
        &self,
        start: &M,
        one_state: bool,
        several: &Arc<AtomicBool>,
    ) -> Vec<Part<Machine<'a>>>
    where
        M: SequentialModel<Op = Op, Ret = Ret> + 'a,
    {
        let mut objects: IndexMap<Option<String>, Object<M>, FxBuildHasher> = IndexMap::default();
        for operation in self.history.operations() {
            let (op, ret) = &self.operations[operation.id().0 as usize];
            let says_nothing = ret.is_none() && M::is_read(op);
            if operation.outcome() == Outcome::Fail || says_nothing {
                continue;
            }
            let object = objects.entry(M::key(op)).or_default();
            let number = object.number(op, ret.as_ref());
            let (id, call, ret) = (operation.id(), operation.call(), operation.ret());
            object.calls.push(Call { id, operation: number, call, ret });
        }
        let part = |(key, object): (Option<String>, Object<M>)| {
            let mut calls = object.calls;
            crate::sort::by_key(&mut calls, |call| call.call);
            let specification = Machine::new(start, object.operations, one_state, several);
            Part { key: key.map(Value::text), specification, calls, failed: Vec::new() }
        };
        objects.into_iter().map(part).collect()
    }
}

/// The operations on one object, equal ones under one number.
struct Object<M: SequentialModel> {
    operations: Vec<OpWithResult<M>>,
    /// The numbers from [`COMPARED`] on, by a hash of the [`Debug`](fmt::Debug) text. Unequal operations with one
    /// hash take the next free key.
    numbers: FxHashMap<u64, u32>,
    calls: Vec<Call<u32>>,
}

impl<M: SequentialModel> Default for Object<M> {
    fn default() -> Self {
        Object { operations: Vec::new(), numbers: FxHashMap::default(), calls: Vec::new() }
    }
}

impl<M: SequentialModel> Object<M> {
    fn number(&mut self, op: &M::Op, ret: Option<&M::Ret>) -> u32 {
        let is_equal = |known: &OpWithResult<M>| known.0 == *op && known.1.as_ref() == ret;
        if let Some(number) = self.operations.iter().take(COMPARED).position(is_equal) {
            return number as u32;
        }
        let new = self.operations.len() as u32;
        if self.operations.len() >= COMPARED {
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

/// How many of the first distinct operations are found by comparison, which is faster than formatting one.
const COMPARED: usize = 16;

/// The name of a type without the modules that it is in.
fn name<M>() -> String {
    let full = type_name::<M>();
    let plain = full.split('<').next().unwrap_or(full);
    plain.rsplit("::").next().unwrap_or(plain).to_owned()
}

/// Whether an operation may never have ended.
pub(super) fn is_endless(ret: u32) -> bool {
    ret == NEVER
}

/// The position of an operation.
pub(super) fn index(id: OpId) -> usize {
    id.0 as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machines;
    use crate::thorough::cases;

    #[test]
    fn equal_operations_share_a_number_even_if_all_print_alike() {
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

        let mut object = Object::<Opaque>::default();
        for value in (0..40).chain(0..40) {
            assert_eq!(object.number(&Opaque(value), Some(&())), value);
        }
        assert_eq!(object.number(&Opaque(39), None), 40);
    }

    /// The example `fuzz` tries as many as one likes.
    #[test]
    fn random_models_are_judged_by_the_definition() {
        const CASES: u64 = cases(5_000);
        let valid = (0..CASES).filter(|&seed| machines::hold(seed)).count() as u64;
        assert!(valid > CASES / 4 && CASES - valid > CASES / 4, "{valid} of {CASES} are valid");
    }
}
