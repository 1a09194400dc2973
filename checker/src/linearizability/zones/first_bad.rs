//! Finds the first completion at which the history stops being linearizable.
//!
//! Every prefix of a linearizable history is linearizable, so binary search finds that completion.
//! It usually takes two steps. The two values that contradict each other have few operations, so
//! their own first violation is found quickly, and an earlier one elsewhere is rare.

use super::{Contradiction, ZoneError};
use crate::linearizability::Outcome;

/// A history with unique values that can be checked for linearizability, as a whole or up to a
/// given position.
pub(super) trait Prefixes: Sized {
    /// A state of the object.
    type State;

    /// Returns a valid order of all operations.
    fn order(&self) -> Result<Vec<u32>, ZoneError>;

    /// Checks the operations invoked up to the history position `horizon`, treating those that
    /// complete later as indeterminate.
    fn check_prefix(&self, horizon: u32) -> Result<(), ZoneError>;

    /// Returns a smaller history with only the operations involved in `contradiction`, up to the
    /// position at which the contradiction is certain.
    fn core(&self, contradiction: Contradiction) -> Result<Self, ZoneError>;

    /// Returns the operation that completes at the history position `rank`.
    fn completing_at(&self, rank: u32) -> Option<u32>;

    /// Returns the possible states just after the history position `horizon`. The history must be
    /// linearizable up to there.
    fn states(&self, horizon: u32) -> Result<Vec<Self::State>, ZoneError>;
}

/// Checks the history `subject` for linearizability. Returns `None` if this engine does not support
/// its operations.
pub(super) fn outcome<T: Prefixes>(subject: Result<T, ZoneError>) -> Option<Outcome<T::State>> {
    let outcome = subject.and_then(|subject| match subject.order() {
        Ok(order) => Ok(Outcome::Linearizable(order)),
        Err(ZoneError::Contradiction(contradiction)) => violation(&subject, contradiction),
        Err(error) => Err(error),
    });
    match outcome {
        Ok(outcome) => Some(outcome),
        Err(ZoneError::Exhausted(resource)) => Some(Outcome::Exhausted { resource, reached: None }),
        Err(ZoneError::Unsupported | ZoneError::Contradiction(_)) => None,
    }
}

/// Given a known `contradiction`, finds the first completion at which the history stops being
/// linearizable, and the possible states before that completion.
fn violation<T: Prefixes>(
    subject: &T,
    contradiction: Contradiction,
) -> Result<Outcome<T::State>, ZoneError> {
    let bad = first_bad(subject, contradiction, &|contradiction| {
        let core = subject.core(contradiction)?;
        first_bad(&core, contradiction, &|contradiction| Ok(contradiction.by))
    })?;
    let stuck = subject.completing_at(bad).ok_or(ZoneError::Unsupported)?;
    Ok(Outcome::Violation { stuck, states: subject.states(bad - 1)? })
}

/// Returns the first history position at which `subject` stops being linearizable, given one known
/// contradiction. `upper_bound` returns a position by which a given contradiction is certain.
/// Tighter bounds make the binary search faster.
fn first_bad<T: Prefixes>(
    subject: &T,
    contradiction: Contradiction,
    upper_bound: &dyn Fn(Contradiction) -> Result<u32, ZoneError>,
) -> Result<u32, ZoneError> {
    let mut bad = contradiction.by.min(upper_bound(contradiction)?);
    // Position 0 is an invocation, so the history is trivially linearizable up to there.
    let mut good = 0;
    let mut try_adjacent = true;
    while bad - good > 1 {
        let horizon = if try_adjacent { bad - 1 } else { good + (bad - good) / 2 };
        try_adjacent = !try_adjacent;
        match subject.check_prefix(horizon) {
            Ok(()) => good = horizon,
            Err(ZoneError::Contradiction(earlier)) => bad = horizon.min(upper_bound(earlier)?),
            Err(error) => return Err(error),
        }
    }
    Ok(bad)
}
