//! Adapters for the third-party linearizability checkers that Rashomon is compared with.
//!
//! All of them search for a linearization against a user-supplied sequential specification,
//! following Wing & Gong (JPDC 1993). So there is one specification per workload and one adapter
//! per checker. Converting a history to a checker's input format is not measured.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};
use todc_utils::{Action, WGLChecker};

use Operation::{Cas, Put, Read, Take, Write};

/// An operation with its result.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Operation {
    Read(i64),
    Write(i64),
    Cas { old: i64, new: i64, swapped: bool },
    Put(i64),
    Take(Option<i64>),
}

/// Sequential specification of a shared object.
pub(crate) trait Object:
    Clone + Debug + Default + Eq + Hash + Send + Sync + 'static
{
    /// Applies `operation` if it is legal in the current state, and returns whether it was.
    fn step(&mut self, operation: &Operation) -> bool;
}

/// A register whose initial value is 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Register(i64);

impl Object for Register {
    fn step(&mut self, operation: &Operation) -> bool {
        match *operation {
            Read(value) => value == self.0,
            Write(value) => {
                self.0 = value;
                true
            }
            Cas { old, new, swapped } => {
                let is_legal = (self.0 == old) == swapped;
                if is_legal && swapped {
                    self.0 = new;
                }
                is_legal
            }
            Put(_) | Take(_) => false,
        }
    }
}

/// A FIFO queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Queue(VecDeque<i64>);

impl Object for Queue {
    fn step(&mut self, operation: &Operation) -> bool {
        match *operation {
            Put(item) => self.0.push_back(item),
            Take(taken) if self.0.front().copied() == taken => drop(self.0.pop_front()),
            _ => return false,
        }
        true
    }
}

/// A LIFO stack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Stack(Vec<i64>);

impl Object for Stack {
    fn step(&mut self, operation: &Operation) -> bool {
        match *operation {
            Put(item) => self.0.push(item),
            Take(taken) if self.0.last().copied() == taken => drop(self.0.pop()),
            _ => return false,
        }
        true
    }
}

/// Converts an operation from Rashomon's history. The workloads contain only ok operations.
fn convert_operation(recorded: operation::Operation<'_>) -> Operation {
    let (input, output) = (recorded.input(), recorded.output());
    let int = |value: &Value| value.as_int().expect("values are integers");
    match recorded.f() {
        "read" => Read(int(&output)),
        "write" => Write(int(&input)),
        "cas" => match input.as_list() {
            Some([old, new]) => {
                Cas { old: int(old), new: int(new), swapped: output == Value::Bool(true) }
            }
            _ => panic!("invalid cas argument {input}"),
        },
        "enqueue" | "push" => Put(int(&input)),
        "dequeue" | "pop" => Take(output.as_int()),
        other => panic!("unknown function {other}"),
    }
}

/// Adapts an [`Object`] to the model traits of `porcupine-rs` and `todc-utils`.
#[derive(Clone, Debug)]
struct ModelAdapter<O>(PhantomData<O>);

fn try_step<O: Object>(state: &O, operation: &Operation) -> (bool, O) {
    let mut next = state.clone();
    let is_legal = next.step(operation);
    (is_legal, next)
}

impl<O: Object> porcupine_rs::Model for ModelAdapter<O> {
    type State = O;
    type Op = Operation;
    type Metadata = ();

    fn init() -> O {
        O::default()
    }

    fn step(state: &O, operation: &Operation) -> (bool, O) {
        try_step(state, operation)
    }
}

impl<O: Object> todc_utils::Specification for ModelAdapter<O> {
    type State = O;
    type Operation = Operation;

    fn init() -> O {
        O::default()
    }

    fn apply(operation: &Operation, state: &O) -> (bool, O) {
        try_step(state, operation)
    }
}

/// Adapts an [`Object`] to the specification trait of `stateright`.
#[derive(Clone, Debug, Default)]
struct StaterightSpec<O>(O);

impl<O: Object> SequentialSpec for StaterightSpec<O> {
    type Op = Operation;
    /// Unit, because [`Operation`] already contains the operation's result.
    type Ret = ();

    fn invoke(&mut self, operation: &Operation) {
        self.0.step(operation);
    }

    fn is_valid_step(&mut self, operation: &Operation, (): &()) -> bool {
        self.0.step(operation)
    }
}

/// A closure that runs a checker on an already converted history, and returns whether the history
/// is linearizable.
pub(crate) type Check = Box<dyn Fn() -> bool + Send>;

/// A checker that Rashomon is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Peer {
    /// Wing & Gong's search with Lowe's cache; a port of Porcupine.
    Porcupine,
    /// An educational implementation of Wing & Gong's search.
    Todc,
    /// Exhaustive search over all orders, intended for a model checker's small histories.
    Stateright,
}

impl Peer {
    /// Returns the name of the checker's crate.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Peer::Porcupine => "porcupine-rs",
            Peer::Todc => "todc-utils",
            Peer::Stateright => "stateright",
        }
    }

    /// Converts `history` to this checker's input format.
    pub(crate) fn prepare<O: Object>(self, history: &History) -> Check {
        match self {
            Peer::Porcupine => prepare_porcupine::<O>(history),
            Peer::Todc => prepare_todc::<O>(history),
            Peer::Stateright => prepare_stateright::<O>(history),
        }
    }
}

fn prepare_porcupine<O: Object>(history: &History) -> Check {
    let operations: Vec<porcupine_rs::Operation<ModelAdapter<O>>> = history
        .operations()
        .map(|recorded| porcupine_rs::Operation {
            client_id: u32::try_from(recorded.process()).ok(),
            call_time: i64::from(recorded.call()),
            return_time: i64::from(recorded.ret()),
            op: convert_operation(recorded),
            metadata: None,
        })
        .collect();
    Box::new(move || porcupine_rs::check_operations(&operations))
}

fn prepare_todc<O: Object>(history: &History) -> Check {
    let actions = ordered_events(history).map(|(process, operation, is_call)| {
        let action = if is_call { Action::Call(operation) } else { Action::Response(operation) };
        (process as usize, action)
    });
    let history = todc_utils::History::from_actions(actions.collect());
    Box::new(move || WGLChecker::<ModelAdapter<O>>::is_linearizable(history.clone()))
}

fn prepare_stateright<O: Object>(history: &History) -> Check {
    let mut tester = LinearizabilityTester::new(StaterightSpec::<O>::default());
    for (process, operation, is_call) in ordered_events(history) {
        let result = match is_call {
            true => tester.on_invoke(process, operation).map(drop),
            false => tester.on_return(process, ()).map(drop),
        };
        result.expect("a process has at most one pending operation");
    }
    Box::new(move || tester.is_consistent())
}

/// Returns the invocations and completions in history order, as `(process, operation, is_call)`.
fn ordered_events(history: &History) -> impl Iterator<Item = (u64, Operation, bool)> {
    let mut by_position = vec![None; history.ranks() as usize];
    for recorded in history.operations() {
        by_position[recorded.call() as usize] =
            Some((recorded.process(), convert_operation(recorded), true));
        by_position[recorded.ret() as usize] =
            Some((recorded.process(), convert_operation(recorded), false));
    }
    by_position.into_iter().flatten()
}
