//! Merges the steps of lazily generated, possibly overlapping faults into time order.
//!
//! A step is buffered until no later batch can precede it. Batches are generated in order of their
//! start time, so only the steps of a few overlapping faults are buffered at once, however long the
//! run is.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::schedule::Step;

/// The steps of one fault, in any order. No step of this or any later batch is earlier than
/// `begins`.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub(crate) begins: Duration,
    pub(crate) steps: Vec<Step>,
}

/// Returns the steps of all batches in time order. Steps with equal times keep the order in which
/// they were generated.
pub(crate) fn in_order<B: Iterator<Item = Batch>>(batches: B) -> InOrder<B> {
    InOrder { batches, latest_start: Duration::ZERO, sequence: 0, buffered: BTreeMap::new() }
}

#[derive(Clone, Debug)]
pub(crate) struct InOrder<B> {
    batches: B,
    /// Start time of the most recent batch.
    latest_start: Duration,
    sequence: u64,
    /// Steps that have not been returned yet, keyed by time and sequence number.
    buffered: BTreeMap<(Duration, u64), Step>,
}

impl<B: Iterator<Item = Batch>> Iterator for InOrder<B> {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        while self.buffered.first_key_value().is_none_or(|((at, _), _)| *at > self.latest_start) {
            let Some(Batch { begins, steps }) = self.batches.next() else { break };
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
    use crate::fault::Fault;

    /// Generates overlapping batches in which some steps have equal times.
    fn batches(seed: u64) -> Vec<Batch> {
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
            batches.push(Batch { begins, steps: vec![step(), step(), step()] });
        }
        batches
    }

    #[test]
    fn steps_are_stably_sorted_with_a_bounded_buffer() {
        for seed in 0..500 {
            let batches = batches(seed);
            let mut sorted: Vec<Step> =
                batches.iter().flat_map(|batch| batch.steps.clone()).collect();
            sorted.sort_by_key(|step| step.at);
            let mut steps = in_order(batches.clone().into_iter());
            for expected in sorted {
                // One extra batch is buffered, because reading it proved that no earlier step
                // follows.
                let is_active = |batch: &&Batch| {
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
