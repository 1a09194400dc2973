//! Merges the steps of lazily generated, possibly overlapping faults into time order.
//!
//! A step is buffered until no later fault can have a step before it. Faults are generated in order
//! of their start time, so only the steps of a few overlapping faults are buffered at once, however
//! long the run is.

use crate::language::schedule::step::Step;
use std::collections::BTreeMap;
use std::time::Duration;

/// The steps of one fault, in any order. No step of this fault or of any later fault is earlier
/// than `begins`.
#[derive(Clone, Debug)]
pub(crate) struct FaultSteps {
    pub(crate) begins: Duration,
    pub(crate) steps: Vec<Step>,
}

/// Returns the steps of all faults in time order. Steps with equal times keep the order in which
/// they were generated.
pub(crate) fn in_time_order<B: Iterator<Item = FaultSteps>>(batches: B) -> TimeOrderedSteps<B> {
    TimeOrderedSteps {
        batches,
        latest_start: Duration::ZERO,
        sequence: 0,
        buffered: BTreeMap::new(),
    }
}

#[derive(Clone, Debug)]
pub(crate) struct TimeOrderedSteps<B> {
    batches: B,
    /// Start time of the fault that was read most recently.
    latest_start: Duration,
    sequence: u64,
    /// Steps that have not been returned yet, keyed by time and sequence number.
    buffered: BTreeMap<(Duration, u64), Step>,
}

impl<B: Iterator<Item = FaultSteps>> Iterator for TimeOrderedSteps<B> {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        while self.buffered.first_key_value().is_none_or(|((at, _), _)| *at > self.latest_start) {
            let Some(FaultSteps { begins, steps }) = self.batches.next() else { break };
            self.latest_start = begins;
            for step in steps {
                self.buffered.insert((step.at, self.sequence), step);
                self.sequence += 1;
            }
        }
        self.buffered.pop_first().map(|(_, step)| step)
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::language::fault::Fault;

    /// Generates overlapping faults in which some steps have equal times.
    fn random_faults(seed: u64) -> Vec<FaultSteps> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (mut begins, mut number) = (Duration::ZERO, 0);
        let mut batches = Vec::new();
        for _ in 0..rng.random_range(0..30) {
            begins += Duration::from_secs(rng.random_range(0..4));
            let mut step = || {
                number += 1;
                let after = Duration::from_secs(rng.random_range(0..9));
                Step::upon_leader(begins + after, Duration::from_secs(number), Fault::Heal)
            };
            batches.push(FaultSteps { begins, steps: vec![step(), step(), step()] });
        }
        batches
    }

    #[test]
    fn steps_are_stably_sorted_with_a_bounded_buffer() {
        for seed in 0..500 {
            let batches = random_faults(seed);
            let mut sorted: Vec<Step> =
                batches.iter().flat_map(|batch| batch.steps.clone()).collect();
            sorted.sort_by_key(|step| step.at);
            let mut steps = in_time_order(batches.clone().into_iter());
            for expected in sorted {
                // The buffer also holds the steps of the next fault, which had to be read to know
                // that no earlier step follows.
                let is_active = |batch: &&FaultSteps| {
                    batch.begins <= expected.at
                        && expected.at < batch.begins + Duration::from_secs(9)
                };
                let buffered = 3 * (batches.iter().filter(is_active).count() + 1);
                assert_eq!(steps.next(), Some(expected));
                assert!(steps.buffered.len() < buffered, "{buffered}");
            }
            assert_eq!(steps.next(), None);
        }
    }
}
