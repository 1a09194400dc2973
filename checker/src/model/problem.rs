//! What a [`Specification`] knows of the engines: their names, their input and their output.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::budget::{Budget, Resource};
use super::{Call, Specification};
use crate::history::operation::OpId;
use crate::history::value::intern::ValueId;

/// An algorithm for checking the linearizability of one object. The general engine supports every
/// history. The others have preconditions, and leave histories that do not meet them to another
/// engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Engine {
    /// For histories in which each value is written once: the linear-time algorithm of Gibbons &
    /// Korach, which needs no search.
    Zones,
    /// A greedy algorithm per data type: sets, counters, queues, stacks and locks.
    Elements,
    /// For registers with repeated values: searches over the pending operations.
    Lazy,
    /// For any model: a memoised search over the pending operations.
    General,
}

impl Engine {
    /// All engines.
    pub const ALL: [Engine; 4] = [Engine::Zones, Engine::Elements, Engine::Lazy, Engine::General];

    /// Returns the name used on the command line and in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Engine::Zones => "zones",
            Engine::Elements => "elements",
            Engine::Lazy => "lazy",
            Engine::General => "general",
        }
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The error returned when parsing an unknown engine name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown engine `{0}`; expected zones, elements, lazy or general")]
pub struct UnknownEngine(String);

impl FromStr for Engine {
    type Err = UnknownEngine;

    fn from_str(name: &str) -> Result<Self, UnknownEngine> {
        let named = Engine::ALL.into_iter().find(|engine| engine.as_str() == name);
        named.ok_or_else(|| UnknownEngine(name.to_owned()))
    }
}

/// The input of a linearizability check: the operations to linearize, and the starting state.
#[derive(Debug)]
pub struct Problem<'a, S: Specification> {
    /// The sequential specification of the object.
    pub(crate) specification: &'a S,
    /// The state before the first operation.
    pub(crate) start: &'a S::State,
    /// The operations, in invocation order.
    pub(crate) calls: &'a [Call<S::Operation>],
}

/// The result of checking one object. Operations are identified by their index in [`Problem`]'s
/// list.
#[derive(Debug)]
pub enum Outcome<State> {
    /// The operations are linearizable in this order.
    Linearizable(Vec<u32>),
    /// The history is not linearizable once `stuck` has completed. This is the earliest such
    /// completion that the engine found within its budget.
    Violation {
        /// The operation that cannot be linearized.
        stuck: u32,
        /// The object's possible states just before `stuck` completed. Empty if the engine does not
        /// know all of them.
        states: Vec<State>,
    },
    /// The engine hit a limit before it could decide.
    Exhausted {
        /// The limit that was hit.
        resource: Resource,
        /// The operation with the furthest completion that the search reached, if any.
        reached: Option<u32>,
    },
}

impl<State> Outcome<State> {
    /// Returns the linearization, if one was found.
    pub(crate) fn into_order(self) -> Option<Vec<u32>> {
        match self {
            Outcome::Linearizable(order) => Some(order),
            Outcome::Violation { .. } | Outcome::Exhausted { .. } => None,
        }
    }

    /// Converts the states of a violation with `convert`.
    pub(crate) fn map_states<Other>(self, convert: impl Fn(State) -> Other) -> Outcome<Other> {
        match self {
            Outcome::Linearizable(order) => Outcome::Linearizable(order),
            Outcome::Violation { stuck, states } => {
                Outcome::Violation { stuck, states: states.into_iter().map(convert).collect() }
            }
            Outcome::Exhausted { resource, reached } => Outcome::Exhausted { resource, reached },
        }
    }
}

/// A proof by counting: a value appears more often than its updates can explain.
#[derive(Debug)]
pub(crate) struct Shortage {
    pub(crate) value: ValueId,
    /// The history position at which the last of `observers` completed.
    pub(crate) end: u32,
    /// Operations that saw the value, in order. Each needs an update of its own.
    pub(crate) observers: Vec<OpId>,
    /// For each observer, the operation that left another value, or `None` for the starting state.
    pub(crate) openers: Vec<Option<OpId>>,
    /// All updates that can have stored the value for them, which are fewer than they.
    pub(crate) updates: BTreeSet<OpId>,
    /// The number of indeterminate operations among `updates`.
    pub(crate) indeterminate: usize,
}

type Decided<S> = Option<Outcome<<S as Specification>::State>>;
type CallOf<S> = Call<<S as Specification>::Operation>;
type Narrow<S> = fn(&S, &[CallOf<S>], &[OpId], &Budget) -> Option<Vec<CallOf<S>>>;

/// The algorithms that are specialised for one model.
#[derive(Debug)]
pub struct Algorithms<S: Specification> {
    /// The engines of `decide_with`, fastest first. The general search is always the fallback, and
    /// is not listed.
    pub(crate) engines: &'static [Engine],
    /// Checks a problem with one of the `engines`, or returns `None` if that does not apply to its
    /// operations. An engine must verify its preconditions rather than assume them.
    pub(crate) decide_with: fn(Engine, &Problem<'_, S>, &Budget) -> Decided<S>,
    /// Tries a method that pays off only once the general search has stalled. An order that it
    /// returns is replayed, and may be wrong. A violation must be certain, but need not be the
    /// earliest.
    pub(crate) decide_hard_history: fn(&Problem<'_, S>, &Budget) -> Decided<S>,
    /// Returns a smaller violation than the given calls, whose last completion is the violation. It
    /// must be linearizable whenever they are, but its operations may be simplified, such as a read
    /// of a set without the irrelevant elements. It should preferably consist of the given proof.
    pub(crate) narrow: Narrow<S>,
    /// Refutes the operations by counting.
    pub(crate) count: fn(&S, &[CallOf<S>]) -> Option<Shortage>,
}

impl<S: Specification> Algorithms<S> {
    /// Leaves everything to the general search.
    pub(crate) const NONE: Self = Algorithms {
        engines: &[],
        decide_with: |_, _, _| None,
        decide_hard_history: |_, _| None,
        narrow: |_, _, _, _| None,
        count: |_, _| None,
    };
}

/// A model with algorithms of its own. `engines/specialised.rs` implements this, so that no model
/// imports an engine.
pub(crate) trait Specialised: Specification {
    const SPECIALISED: Algorithms<Self>;
}
