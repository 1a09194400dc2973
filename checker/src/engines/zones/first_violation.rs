//! Finds the first completion at which the history stops being linearizable.
//!
//! Every prefix of a linearizable history is linearizable, so binary search finds that completion.
//! It usually takes two steps. The two values that contradict each other have few operations, so
//! their own first violation is found quickly, and an earlier one elsewhere is rare.

use super::{Contradiction, UniqueValuesError};
use crate::common::bisect::{Probe, first_failure};
use crate::model::problem::Outcome;

/// A history with unique values that can be checked for linearizability, as a whole or up to a
/// given position.
pub(super) trait PrefixCheck: Sized {
    /// A state of the object.
    type State;

    /// Returns a valid order of all operations.
    fn order(&self) -> Result<Vec<u32>, UniqueValuesError>;

    /// Checks the operations invoked up to the history position `horizon`, treating those that
    /// complete later as indeterminate.
    fn check_prefix(&self, horizon: u32) -> Result<(), UniqueValuesError>;

    /// Returns a smaller history with only the operations involved in `contradiction`. It ends at
    /// the position by which the contradiction is certain.
    fn contradiction_subhistory(
        &self,
        contradiction: Contradiction,
    ) -> Result<Self, UniqueValuesError>;

    /// Returns the operation that completes at the history position `position`.
    fn operation_completing_at(&self, position: u32) -> Option<u32>;

    /// Returns the possible states just after the history position `horizon`. The history must be
    /// linearizable up to there.
    fn states_after(&self, horizon: u32) -> Result<Vec<Self::State>, UniqueValuesError>;
}

/// Checks the history `subject` for linearizability. Returns `None` if this engine does not support
/// its operations.
pub(super) fn check_history<T: PrefixCheck>(
    subject: Result<T, UniqueValuesError>,
) -> Option<Outcome<T::State>> {
    let outcome = subject.and_then(|subject| match subject.order() {
        Ok(order) => Ok(Outcome::Linearizable(order)),
        Err(UniqueValuesError::Contradiction(contradiction)) => {
            locate_violation(&subject, contradiction)
        }
        Err(error) => Err(error),
    });
    match outcome {
        Ok(outcome) => Some(outcome),
        Err(UniqueValuesError::Exhausted(resource)) => {
            Some(Outcome::Exhausted { resource, reached: None })
        }
        Err(UniqueValuesError::Unsupported | UniqueValuesError::Contradiction(_)) => None,
    }
}

/// Given a known `contradiction`, finds the first completion at which the history stops being
/// linearizable, and the possible states before that completion.
fn locate_violation<T: PrefixCheck>(
    subject: &T,
    contradiction: Contradiction,
) -> Result<Outcome<T::State>, UniqueValuesError> {
    let bad = first_violating_position(subject, contradiction, &|contradiction| {
        let contradiction_subhistory = subject.contradiction_subhistory(contradiction)?;
        first_violating_position(&contradiction_subhistory, contradiction, &|contradiction| {
            Ok(contradiction.by)
        })
    })?;
    let stuck = subject.operation_completing_at(bad).ok_or(UniqueValuesError::Unsupported)?;
    Ok(Outcome::Violation { stuck, states: subject.states_after(bad - 1)? })
}

/// Returns the first history position at which `subject` stops being linearizable, given one known
/// contradiction. `upper_bound` returns a position by which a given contradiction is certain.
/// Tighter bounds make the binary search faster.
fn first_violating_position<T: PrefixCheck>(
    subject: &T,
    contradiction: Contradiction,
    upper_bound: &dyn Fn(Contradiction) -> Result<u32, UniqueValuesError>,
) -> Result<u32, UniqueValuesError> {
    let (last, mut failure) = (contradiction.by.min(upper_bound(contradiction)?).into(), None);
    // Position 0 is an invocation, so the history is trivially linearizable up to there.
    let first = first_failure(1..=last, Some(last), &mut |horizon| {
        let bound = match subject.check_prefix(horizon as u32) {
            Ok(()) => return Probe::Passes,
            Err(UniqueValuesError::Contradiction(earlier)) => upper_bound(earlier),
            Err(error) => Err(error),
        };
        let probe = bound.as_ref().map_or(Probe::Stop, |&last| Probe::FailsLateIn(1..=last.into()));
        failure = bound.err();
        probe
    });
    failure.map_or(Ok(first as u32), Err)
}
