//! The results of a linearizability check.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::engines::witness::Witness;
use crate::explain::Explanation;
use crate::history::operation::{History, Place};
use crate::model::budget::Resource;
use crate::model::problem::{Engine, Outcome};
use crate::model::{Part, Specification};

/// The result of a linearizability check.
///
/// It serializes as one object, whose field `verdict` is `valid`, `violation` or `unknown`, next to
/// the fields of the [`Witness`], the [`Explanation`] or the [`Bound`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "lowercase")]
pub enum Verdict {
    /// The history is linearizable, as the witness shows.
    Valid(Witness),
    /// The history is not linearizable, for the reason in the explanation.
    #[serde(rename = "violation")]
    Invalid(Box<Explanation>),
    /// The check hit a limit before it could decide.
    Unknown(Bound),
}

/// A verdict, with statistics about the check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Examined {
    /// The verdict.
    pub verdict: Verdict,
    /// Number of objects that the history was split into.
    pub parts: usize,
    /// Number of objects that each engine checked. Unused engines are omitted.
    pub engines: BTreeMap<Engine, usize>,
    /// Peak memory use of all engines together, in bytes, excluding the history itself.
    pub memory: usize,
}

/// The limit that an undecided check hit, and how far the check got.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bound {
    /// The limit that was hit.
    pub resource: Resource,
    /// The key of the first undecided object, or `None` if the history has a single object.
    pub key: Option<String>,
    /// Number of operations on the first undecided object.
    pub operations: usize,
    /// How far the search got on that object: the number of operations invoked before the latest
    /// completion that it reached.
    pub reached: usize,
    /// Location in the history of the latest completion that the search reached, if it reached any.
    pub place: Option<Place>,
    /// Number of objects (keys) whose check hit a limit.
    pub undecided: usize,
    /// Total number of objects (keys) in the history.
    pub parts: usize,
}

impl Bound {
    /// Describes the first object whose check hit a limit, if there is one.
    pub(super) fn of<S: Specification>(
        history: &History,
        parts: &[Part<S>],
        outcomes: &[Outcome<S::State>],
    ) -> Option<Bound> {
        let exhausted = |(part, outcome)| match outcome {
            &Outcome::Exhausted { resource, reached } => Some((part, resource, reached)),
            Outcome::Linearizable(_) | Outcome::Violation { .. } => None,
        };
        let mut undecided = parts.iter().zip(outcomes).filter_map(exhausted);
        let (part, resource, reached): (&Part<S>, _, Option<u32>) = undecided.next()?;
        let furthest = reached.map(|index| &part.calls[index as usize]);
        Some(Bound {
            resource,
            key: part.key.as_ref().map(crate::history::key_name),
            operations: part.calls.len(),
            reached: furthest
                .map_or(0, |last| part.calls.partition_point(|call| call.call < last.ret)),
            place: furthest.and_then(|last| history.operation(last.id).return_place()),
            undecided: 1 + undecided.count(),
            parts: parts.len(),
        })
    }
}

impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "undecided within {}", self.resource)?;
        if let Some(key) = &self.key {
            write!(f, " on key {key}")?;
        }
        write!(f, ": reached {} of {} operations", self.reached, self.operations)?;
        if let Some(place) = self.place {
            write!(f, ", up to {place}")?;
        }
        if self.undecided > 1 {
            write!(f, " ({} of {} keys undecided)", self.undecided, self.parts)?;
        }
        let advice = match self.resource {
            Resource::Steps(_) => "allow the check more steps, or split the history",
            Resource::Time(_) => "raise the time limit of the check, or split the history",
            Resource::Memory(_) => "raise the memory limit of the check, or split the history",
            Resource::Engine(_) => "let the checker select the engine automatically",
        };
        write!(f, "; {advice}")
    }
}
