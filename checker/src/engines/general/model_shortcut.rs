//! Lets the model try its own method on a history that the searches find hard. See
//! `Algorithms::decide_hard_history`.

use super::metadata::OperationMetadata;
use super::turns::{Attempt, Progress};
use crate::model::Specification;
use crate::model::budget::{Budget, Resource};
use crate::model::problem::{Outcome, Problem};

/// The method cannot pause, so it waits for a turn of this many steps: a base amount, plus an amount
/// per operation.
const MIN_TURN_STEPS: (u64, u64) = (8_000, 1);

/// Indeterminate operations stay pending, so each of them makes every step of a search slower. With
/// more than this many, the model's method does not wait for the searches.
const MAX_INDETERMINATE_OPS: usize = 256;

/// A search stores a state for each operation. If the starting state is larger than this many bytes, the
/// model's method does not wait for the searches either.
const MAX_STATE_BYTES: usize = 1 << 10;

/// Returns `true` if the model's method should run before the searches.
pub(super) fn goes_first<S: Specification>(
    problem: &Problem<'_, S>,
    metadata: &OperationMetadata,
) -> bool {
    let is_optional = |&op: &u32| metadata.is_indeterminate(op) && !metadata.skip[op as usize];
    problem.specification.size(problem.start) > MAX_STATE_BYTES
        || (0..metadata.len() as u32).filter(is_optional).count() > MAX_INDETERMINATE_OPS
}

/// An attempt that calls the model's method once.
pub(super) struct ModelShortcut<'a> {
    pub(super) operations: usize,
    /// Calls [`decide`].
    pub(super) decide: &'a dyn Fn() -> Option<Outcome<u32>>,
}

impl Attempt for ModelShortcut<'_> {
    fn run(&mut self, steps: u64) -> Result<Progress, Resource> {
        if steps < MIN_TURN_STEPS.0 + MIN_TURN_STEPS.1 * self.operations as u64 {
            return Ok(Progress::Paused);
        }
        Ok((self.decide)().map_or(Progress::GaveUp, Progress::Decided))
    }

    fn discard(self: Box<Self>) {}

    fn reached(&self) -> Option<u32> {
        None
    }
}

/// Returns the model's outcome for `problem`, unless that is an order which is not a linearization.
pub(super) fn decide<S: Specification>(
    problem: &Problem<'_, S>,
    budget: &Budget,
) -> Option<Outcome<u32>> {
    if budget.is_exhausted() {
        return None;
    }
    match (S::ALGORITHMS.decide_hard_history)(problem, budget)? {
        Outcome::Linearizable(order) => replay(problem, order).map(Outcome::Linearizable),
        Outcome::Violation { stuck, .. } => Some(Outcome::Violation { stuck, states: Vec::new() }),
        Outcome::Exhausted { .. } => None,
    }
}

/// Returns `order` without the indeterminate operations that are illegal in it, if the rest is a
/// linearization.
fn replay<S: Specification>(problem: &Problem<'_, S>, mut order: Vec<u32>) -> Option<Vec<u32>> {
    let mut apply = problem.specification.replayer(problem.start);
    order.retain(|&index| apply(&problem.calls[index as usize].operation));
    problem.is_solved_by(&order).then_some(order)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engines::brute;
    use crate::history::operation::NEVER;
    use crate::model::built_in::Model;
    use crate::model::{Call, Part, Visitor};
    use crate::support::{Workload, history};
    use crate::thorough::cases;

    /// Visitor that confirms the model's outcomes by brute force, and counts them.
    #[derive(Debug, Default)]
    struct Confirmed {
        orders: usize,
        violations: usize,
    }

    impl Visitor for &mut Confirmed {
        type Output = ();

        fn visit<S: Specification>(self, parts: Vec<Part<S>>) {
            for Part { specification, calls, .. } in &parts {
                let problem = Problem { specification, start: &specification.init(), calls };
                let is_valid = brute::linearizable(specification, calls) == Some(true);
                let all = Vec::from_iter((0..calls.len() as u32).rev());
                assert!(is_valid || replay(&problem, all).is_none(), "{calls:#?}");
                match decide(&problem, &Budget::unlimited()) {
                    Some(Outcome::Violation { stuck, .. }) => {
                        let end = calls[stuck as usize].ret;
                        let cut = |call: &Call<S::Operation>| Call {
                            ret: if call.ret > end { NEVER } else { call.ret },
                            ..call.clone()
                        };
                        let invoked = calls.iter().filter(|call| call.call < end);
                        let prefix = Vec::from_iter(invoked.map(cut));
                        let verdict = brute::linearizable(specification, &prefix);
                        assert_eq!(verdict, Some(false), "{calls:#?}");
                        self.violations += 1;
                    }
                    Some(outcome) => {
                        assert!(is_valid, "{outcome:?} for {calls:#?}");
                        self.orders += 1;
                    }
                    None => {}
                }
            }
        }
    }

    #[test]
    fn outcomes_for_multi_registers_agree_with_brute_force() {
        let (workload, mut confirmed) = (Workload::MultiRegister, Confirmed::default());
        for seed in 0..cases(4_000) {
            let (history, mut rng) = history(workload, seed, brute::LIMIT);
            let model: Model = workload.model(&mut rng).parse().expect("a model");
            model.decode(&history, &mut confirmed).expect("decodes");
        }
        assert!(confirmed.orders > 20 && confirmed.violations > 20, "{confirmed:?}");
    }
}
