//! Specialised linearizability checks, each for one data type.
//!
//! Checking linearizability is NP-complete in general, but not for the most commonly tested
//! objects. Each of these engines scans the events once or a few times:
//!
//! | object | method | time |
//! |---|---|---|
//! | mutex, set element | flip between two states as late as possible, earliest deadline first ([`two_state`]) | n log n |
//! | counter with equal increments | increment as late as possible, earliest deadline first ([`counter`]) | n log n |
//! | queue | scan the enqueues and the dequeues in lockstep ([`container::queue`]) | n |
//! | unordered queue | enqueue as late and dequeue as early as possible ([`container::unordered_queue`]) | n log n |
//! | stack | repeatedly find an item that can be at the bottom ([`container::stack`]) | n log n |
//! | priority queue | dequeue each item as early as possible, highest priority first ([`container::priority_queue`]) | n log n |
//! | lock with owner, re-entrant lock, lease | check that the intervals of definite ownership do not overlap ([`owner_lock`]) | n |
//! | fencing tokens | order by token ([`fencing_token`]) | n log n |
//! | grow-only set | order reads by inclusion ([`grow_only_set`]) | n log n + size of all reads |
//!
//! Repeated items, timed-out removals and additions of different amounts leave choices that these
//! methods cannot make. One [`search`] makes them, and branches only at the operations concerned.
//!
//! Each engine is tested against the brute-force check on small random histories.

pub(crate) mod container;
pub(crate) mod counter;
pub(crate) mod fencing_token;
pub(crate) mod grow_only_set;
pub(crate) mod narrowing;
pub(crate) mod owner_lock;
mod search;
mod timeline;
pub(crate) mod two_state;

use crate::model::budget::{Budget, BudgetMeter, Resource};
use crate::model::problem::Outcome;

/// A linearization as a list of operation indices, or else the index of the operation whose
/// completion first makes the history non-linearizable.
type OrderOrViolation = Result<Vec<u32>, u32>;

/// Reserves `bytes` of memory, runs the check `find`, and converts its result to an [`Outcome`].
/// Returns `None` if `find` does not support the history.
fn run_engine<State>(
    budget: &Budget,
    bytes: usize,
    find: impl FnOnce(&mut BudgetMeter<'_>) -> Result<Option<OrderOrViolation>, Resource>,
) -> Option<Outcome<State>> {
    let mut meter = budget.meter();
    let found =
        meter.poll_deadline().and_then(|()| meter.reserve(bytes)).and_then(|()| find(&mut meter));
    match found {
        Ok(Some(Ok(order))) => Some(Outcome::Linearizable(order)),
        Ok(Some(Err(stuck))) => Some(Outcome::Violation { stuck, states: Vec::new() }),
        Ok(None) => None,
        Err(resource) => Some(Outcome::Exhausted { resource, reached: None }),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use crate::engines::brute;
    use crate::history::operation::NEVER;
    use crate::model::budget::{Budget, Limit};
    use crate::model::built_in::Model;
    use crate::model::problem::{Engine, Outcome, Problem};
    use crate::model::{Call, Part, Specification, Visitor};
    use crate::structures::{Structure, structure};
    use crate::thorough::cases;

    /// Number of random histories per data structure.
    const CASES: u64 = cases(100_000);

    /// Visitor that compares the engine's verdict with the brute-force check. `counts` tallies the
    /// verdicts: unsupported, violation, linearizable.
    struct CompareWithOracle<'a> {
        seed: u64,
        context: &'a str,
        counts: &'a mut [u64; 3],
    }

    impl Visitor for CompareWithOracle<'_> {
        type Output = ();

        fn visit<S: Specification>(self, parts: Vec<Part<S>>) {
            for part in &parts {
                let (specification, calls) = (&part.specification, &part.calls[..]);
                let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 30);
                let start = &choose_start_state(part, self.seed);
                let problem = Problem { specification, start, calls };
                let context = format!("{} from {start:?}: {calls:#?}", self.context);
                let is_linearizable = |calls: &[Call<S::Operation>]| {
                    brute::linearizable_from(specification, start, calls).expect("few operations")
                };
                let verdict = match (S::ALGORITHMS.decide_with)(Engine::Elements, &problem, &budget)
                {
                    None => 0,
                    Some(Outcome::Violation { stuck, .. }) => {
                        let position = calls[stuck as usize].ret;
                        assert_ne!(position, NEVER, "{context}");
                        assert!(
                            !is_linearizable(&history_prefix(part, position)),
                            "{context} is still linearizable after operation {stuck}"
                        );
                        let before = history_prefix(part, position - 1);
                        assert!(
                            is_linearizable(&before),
                            "{context} has a violation before operation {stuck}"
                        );
                        1
                    }
                    Some(Outcome::Linearizable(order)) => {
                        assert_valid_linearization(part, start, &order, &context);
                        2
                    }
                    Some(Outcome::Exhausted { .. }) => panic!("{context}"),
                };
                self.counts[verdict] += 1;
            }
        }
    }

    /// Returns a starting state: usually the initial state, and sometimes one reached by a subset
    /// of the operations.
    fn choose_start_state<S: Specification>(part: &Part<S>, seed: u64) -> S::State {
        let init = part.specification.init();
        if !seed.is_multiple_of(8) {
            return init;
        }
        part.calls.iter().enumerate().fold(init, |state, (index, call)| {
            let taken = seed >> (3 + index) & 1 == 1;
            let next = || part.specification.step(&state, &call.operation);
            taken.then(next).flatten().unwrap_or(state)
        })
    }

    /// Returns the operations of `part` as they were known just after the event at history position
    /// `position`.
    fn history_prefix<S: Specification>(part: &Part<S>, position: u32) -> Vec<Call<S::Operation>> {
        let invoked = part.calls.iter().filter(|call| call.call < position).cloned();
        let cut = invoked
            .map(|call| Call { ret: if call.ret > position { NEVER } else { call.ret }, ..call });
        let is_read = |call: &Call<_>| part.specification.is_read(&call.operation);
        cut.filter(|call| call.ret != NEVER || !is_read(call)).collect()
    }

    /// Asserts that `order` is valid for the model, respects real time and contains every completed
    /// operation.
    fn assert_valid_linearization<S: Specification>(
        part: &Part<S>,
        start: &S::State,
        order: &[u32],
        context: &str,
    ) {
        let mut state = start.clone();
        let mut remaining: BTreeSet<u32> = (0..part.calls.len() as u32).collect();
        for index in order {
            assert!(remaining.remove(index), "{context}: {order:?}");
            let call = &part.calls[*index as usize];
            let in_time = remaining.iter().all(|&other| call.call < part.calls[other as usize].ret);
            assert!(in_time, "{context}: {order:?}");
            let next = part.specification.step(&state, &call.operation);
            state = next.unwrap_or_else(|| panic!("{context}: {order:?}"));
        }
        assert!(
            remaining.iter().all(|&other| part.calls[other as usize].ret == NEVER),
            "{context}"
        );
    }

    /// Compares the engine for one data structure with the brute-force check. For every hundred
    /// histories that the engine decides, it may reject at most `max_declined_percent` as
    /// unsupported.
    fn assert_agrees_with_oracle(of: Structure, max_declined_percent: u64) {
        let mut counts = [0u64; 3];
        for seed in 0..CASES {
            let (history, name) = structure(of, seed, brute::LIMIT);
            let model: Model = name.parse().expect(name);
            let context = &format!("seed {seed} as {name}");
            model
                .decode(&history, CompareWithOracle { seed, context, counts: &mut counts })
                .expect(context);
        }
        println!("{of:?}: {counts:?}");
        let [declined, violations, linearizable] = counts;
        assert!(violations.min(linearizable) > CASES / 10, "{of:?}: {counts:?}");
        assert!(
            100 * declined <= max_declined_percent * (violations + linearizable),
            "{of:?}: {counts:?}"
        );
    }

    #[test]
    fn locks_agree_with_brute_force() {
        assert_agrees_with_oracle(Structure::Mutex, 0);
        assert_agrees_with_oracle(Structure::OwnerLock, 0);
        assert_agrees_with_oracle(Structure::ReentrantLock, 0);
        assert_agrees_with_oracle(Structure::FencingToken, 0);
    }

    #[test]
    fn sets_agree_with_brute_force() {
        assert_agrees_with_oracle(Structure::Set, 10);
        assert_agrees_with_oracle(Structure::GrowOnlySet, 0);
    }

    #[test]
    fn counters_agree_with_brute_force() {
        // If additions return the sum, the engine can be unsure which violation is the first.
        assert_agrees_with_oracle(Structure::Counter, 5);
    }

    #[test]
    #[ignore = "gate"]
    fn containers_agree_with_brute_force() {
        for of in [
            Structure::Queue,
            Structure::UnorderedQueue,
            Structure::Stack,
            Structure::PriorityQueue,
        ] {
            assert_agrees_with_oracle(of, 12);
        }
    }
}
