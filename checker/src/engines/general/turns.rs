//! Runs several attempts at one history in turns, until one of them decides it.
//!
//! No attempt is best for all histories, and each can be exponentially slower than another. With
//! turns of equal length, the check takes at most a constant factor longer than the best one.

use super::metadata::OperationMetadata;
use crate::model::budget::{Budget, Resource};
use crate::model::problem::Outcome;

/// Length of the first turns in steps: a base amount, plus an amount for each operation that the
/// attempt gets past. It doubles with each round.
const FIRST_TURN_STEPS: (u64, u64) = (1_000, 5);
/// The attempt that has got furthest is the most likely to finish, so its turns are longer by this
/// factor.
const LEADER_FACTOR: u64 = 4;
/// A turn is extended only if the attempt's progress has earned more than this fraction of the steps
/// that it has had.
const MIN_EXTENSION_DIVISOR: u64 = 8;

/// A search for a linearization that can be paused and resumed.
pub(super) trait Attempt {
    /// Continues for about `steps` steps.
    fn run(&mut self, steps: u64) -> Result<Progress, Resource>;
    /// Ends the attempt, and frees its memory for the others.
    fn discard(self: Box<Self>);
    /// Returns the latest-completing operation such that the history before that completion is known
    /// to be linearizable.
    fn reached(&self) -> Option<u32>;
    /// Returns a later operation that may be the reason why the attempt gets no further.
    fn suspect(&self) -> Option<u32> {
        None
    }
}

/// The result of one turn.
pub(super) enum Progress {
    /// The history is linearizable, or is not.
    Decided(Outcome<u32>),
    /// The turn is over.
    Paused,
    /// The attempt will not decide the history.
    GaveUp,
}

/// Runs `attempts` in turns. Each is created just before its first turn, because the first one
/// decides most histories. Gives up when the [patience](Budget::with_patience) of `budget` runs out.
///
/// `refute(op, steps)` tries to prove within `steps` steps that the history stops being linearizable
/// when `op` completes. It gets a turn for the operation at which the attempts are stuck.
pub(super) fn decide<'a>(
    metadata: &OperationMetadata,
    attempts: &mut dyn Iterator<Item = Box<dyn Attempt + 'a>>,
    refute: &mut dyn FnMut(u32, u64) -> bool,
    budget: &Budget,
) -> Outcome<u32> {
    let position = |reached: Option<u32>| reached.map(|op| metadata.ret(op));
    let first_turn = |reached: Option<u32>| {
        FIRST_TURN_STEPS.0 + FIRST_TURN_STEPS.1 * metadata.invoked_before_completion(reached) as u64
    };
    let patience = |reached| budget.patience_after(metadata.invoked_before_completion(reached));
    let (mut steps, mut spent) = (0, 0_u64);
    let (mut waiting, mut furthest, mut limit) = (Vec::new(), None, None);
    loop {
        let (mut has_leader, mut is_refutation_due) = (false, true);
        for mut attempt in std::mem::take(&mut waiting).into_iter().chain(&mut *attempts) {
            let is_leader = !has_leader && attempt.reached() == furthest;
            has_leader |= is_leader;
            let factor = if is_leader { LEADER_FACTOR } else { 1 };
            let length = |reached| {
                let left = patience(reached).max(patience(furthest)).saturating_sub(spent);
                left.min(factor * steps.max(first_turn(reached)))
            };
            let Turn { progress, reached, granted } = take_turn(&mut *attempt, &length);
            spent = spent.saturating_add(granted).min(u64::MAX / 2);
            // If the attempt has given up, the history is short enough to find the first violation.
            let suspect = attempt.suspect().filter(|_| matches!(progress, Ok(Progress::Paused)));
            match progress {
                Ok(Progress::Decided(outcome)) => return outcome,
                Ok(Progress::Paused) => waiting.push(attempt),
                Ok(Progress::GaveUp) => attempt.discard(),
                Err(resource) => {
                    attempt.discard();
                    limit = limit.filter(|it| matches!(it, Resource::Memory(_))).or(Some(resource));
                }
            }
            if position(reached) > position(furthest) {
                (furthest, is_refutation_due) = (reached, true);
            }
            let left = patience(furthest).saturating_sub(spent);
            if left <= spent / MIN_EXTENSION_DIVISOR {
                return Outcome::Exhausted { resource: budget.exhausted(), reached: furthest };
            }
            let stuck = furthest.filter(|_| std::mem::take(&mut is_refutation_due));
            let steps = steps.max(first_turn(furthest));
            if let Some(stuck) = stuck.into_iter().chain(suspect).find(|&op| refute(op, steps)) {
                return Outcome::Violation { stuck, states: Vec::new() };
            }
        }
        if waiting.is_empty() {
            let resource = limit.expect("an exhaustive search ends only at a verdict or a limit");
            return Outcome::Exhausted { resource, reached: furthest };
        }
        steps = steps.max(first_turn(furthest)).saturating_mul(2).min(u64::MAX / LEADER_FACTOR);
    }
}

/// A finished turn.
struct Turn {
    progress: Result<Progress, Resource>,
    /// See [`Attempt::reached`].
    reached: Option<u32>,
    /// The number of steps that the attempt was allowed, apart from a last stretch that it ended early.
    granted: u64,
}

/// Runs `attempt` for `length(reached)` steps, a number that grows while the attempt gets further.
fn take_turn(attempt: &mut dyn Attempt, length: &dyn Fn(Option<u32>) -> u64) -> Turn {
    let (mut granted, mut extension) = (0, length(attempt.reached()));
    loop {
        let (progress, reached) = (attempt.run(extension), attempt.reached());
        if !matches!(progress, Ok(Progress::Paused)) {
            return Turn { progress, reached, granted };
        }
        granted += extension;
        extension = length(reached).saturating_sub(granted);
        if extension <= granted / MIN_EXTENSION_DIVISOR {
            return Turn { progress, reached, granted };
        }
    }
}
