//! The zones engine: checks objects whose values each have one writer, in linear time and without a
//! search.
//!
//! If every value is written at most once, the operations on one value (a *cluster*) are contiguous
//! in any valid order: the write, and then its reads. Gibbons & Korach ("Testing Shared Memories",
//! SIAM J. Comput. 1997, section 4) check this using each cluster's *zone*, the interval between
//! its first completion and its last invocation. If the first completion comes first, the value
//! must have been the state throughout (a *forward* zone). Otherwise any instant in the interval is
//! enough (a *backward* zone). One cluster must precede another if and only if its first completion
//! is before the other's last invocation. Two clusters therefore contradict each other if two
//! forward zones overlap, or a backward zone lies within a forward one. There are no other
//! contradictions: in a shortest cycle of clusters, the one that completes first precedes all
//! others, including its own predecessor, so the cycle has length two.
//!
//! An operation that replaces one value with another (compare-and-set, append) must directly follow
//! the cluster of the old value. Such clusters form a *chain*, which has one zone as a whole.
//! Within a chain, no operation may complete before an operation of an earlier cluster is invoked.
//!
//! An indeterminate operation counts as applied if and only if a completed operation depends on it.
//! The engine verifies that each value has one writer, and declines otherwise.

mod clusters;
mod first_violation;
pub(crate) mod kv;
pub(crate) mod operation_source;
pub(crate) mod register;
mod sweep;
mod value_index;
mod written_pieces;

use crate::model::budget::Resource;

/// The reason why the engine for histories with unique written values returned no linearization.
#[derive(Debug)]
enum UniqueValuesError {
    /// A value has two writers, or the engine does not support the operations.
    Unsupported,
    /// The operations on one or two values cannot be ordered, so the history is not linearizable.
    Contradiction(Contradiction),
    /// A limit was hit.
    Exhausted(Resource),
}

impl From<Resource> for UniqueValuesError {
    fn from(resource: Resource) -> Self {
        UniqueValuesError::Exhausted(resource)
    }
}

/// Two values whose operations cannot be ordered consistently with real time. Both indices are the
/// same if the operations on one value contradict each other.
#[derive(Clone, Copy, Debug)]
struct Contradiction {
    clusters: [u32; 2],
    /// The history position by which the contradiction is certain.
    by: u32,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use crate::engines::{brute, decide_without_pruning};
    use crate::history::operation::{History, NEVER};
    use crate::model::budget::{Budget, Limit};
    use crate::model::built_in::Model;
    use crate::model::problem::{Engine, Outcome, Problem};
    use crate::model::{Call, Part, Specification, Visitor};
    use crate::thorough::cases;
    use crate::unique::{Unique, unique};

    /// Visitor that compares the engine's verdict with the brute-force check. `counts` tallies the
    /// verdicts: unsupported, violation, linearizable.
    struct CompareWithOracle<'a> {
        history: &'a History,
        context: &'a str,
        counts: &'a mut [u64; 3],
    }

    impl Visitor for CompareWithOracle<'_> {
        type Output = ();

        fn visit<S: Specification>(self, parts: Vec<Part<S>>) {
            for part in &parts {
                let (specification, calls) = (&part.specification, &part.calls[..]);
                let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 30);
                let problem = Problem { specification, start: &specification.init(), calls };
                let context = format!("{}: {calls:#?}", self.context);
                let is_linearizable = brute::linearizable(specification, calls) == Some(true);
                let verdict = match (S::ALGORITHMS.decide_with)(Engine::Zones, &problem, &budget) {
                    None => 0,
                    Some(Outcome::Violation { stuck, states }) => {
                        assert!(!is_linearizable, "{context}");
                        self.check_violation(part, stuck, &states, &context);
                        1
                    }
                    Some(Outcome::Linearizable(order)) => {
                        assert!(is_linearizable, "{context}");
                        assert_valid_linearization(part, &order, &context);
                        2
                    }
                    Some(Outcome::Exhausted { .. }) => panic!("{context}"),
                };
                self.counts[verdict] += 1;
            }
        }
    }

    impl CompareWithOracle<'_> {
        /// Asserts that `stuck` is the first operation that cannot be linearized, and that `states`
        /// either lists all possible states at that point or is empty.
        fn check_violation<S: Specification>(
            &self,
            part: &Part<S>,
            stuck: u32,
            states: &[S::State],
            context: &str,
        ) {
            let specification = &part.specification;
            let position = part.calls[stuck as usize].ret;
            let upto = |position| history_prefix(part, position);
            assert_ne!(position, NEVER, "{context}");
            let bad = brute::linearizable(specification, &upto(position));
            assert_eq!(bad, Some(false), "{context} is still linearizable after operation {stuck}");
            let good = brute::linearizable(specification, &upto(position - 1));
            assert_eq!(good, Some(true), "{context} has a violation before operation {stuck}");
            let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 30);
            let (calls, start) = (&upto(position)[..], &specification.init());
            let problem = Problem { specification, start, calls };
            let Outcome::Violation { states: all, .. } = decide_without_pruning(&problem, &budget)
            else {
                panic!("{context}");
            };
            let describe = |states: &[S::State]| -> BTreeSet<String> {
                states.iter().map(|state| specification.describe(self.history, state)).collect()
            };
            if !states.is_empty() {
                assert_eq!(
                    describe(states),
                    describe(&all),
                    "{context} has other states before {stuck}"
                );
            }
        }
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
    fn assert_valid_linearization<S: Specification>(part: &Part<S>, order: &[u32], context: &str) {
        let mut state = part.specification.init();
        let mut remaining: BTreeSet<u32> = (0..part.calls.len() as u32).collect();
        for index in order {
            assert!(remaining.remove(index), "{context}: {order:?}");
            let call = &part.calls[*index as usize];
            let in_time = remaining.iter().all(|&other| call.call < part.calls[other as usize].ret);
            assert!(in_time, "{context}: {order:?}");
            state = part.specification.step(&state, &call.operation).expect(context);
        }
        assert!(
            remaining.iter().all(|&other| part.calls[other as usize].ret == NEVER),
            "{context}"
        );
    }

    fn assert_agrees_with_oracle(object: Unique) {
        const CASES: u64 = cases(100_000);
        let mut counts = [0u64; 3];
        for seed in 0..CASES {
            // Vary the size, because the brute-force check spends most of its time on the largest
            // histories.
            let max = brute::LIMIT - (seed % 3) as usize;
            let (history, mut rng) = unique(object, seed, max);
            let name = object.model(&mut rng);
            let model: Model = name.parse().expect(name);
            let context = format!("{object:?} {seed} as {name}");
            let visitor =
                CompareWithOracle { history: &history, context: &context, counts: &mut counts };
            model.decode(&history, visitor).expect(name);
        }
        let [declined, violations, linearizable] = counts;
        assert!(declined > CASES / 200 && declined < CASES * 3 / 10, "{object:?}: {counts:?}");
        assert!(violations.min(linearizable) > CASES / 5, "{object:?}: {counts:?}");
    }

    #[test]
    fn registers_agree_with_brute_force() {
        assert_agrees_with_oracle(Unique::Register);
    }

    #[test]
    fn cas_registers_agree_with_brute_force() {
        assert_agrees_with_oracle(Unique::CasRegister);
    }

    #[test]
    fn keys_without_appends_agree_with_brute_force() {
        assert_agrees_with_oracle(Unique::KvWhole);
    }

    #[test]
    fn keys_with_text_appends_agree_with_brute_force() {
        assert_agrees_with_oracle(Unique::KvText);
    }

    #[test]
    fn keys_with_list_appends_agree_with_brute_force() {
        assert_agrees_with_oracle(Unique::KvList);
    }
}
