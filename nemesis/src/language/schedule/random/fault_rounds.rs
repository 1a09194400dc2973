//! Generates random fault schedules in rounds. Each round injects one fault and heals it, and the
//! fault kinds take turns.
//!
//! Rounds are generated lazily, because a run of months has a huge number of them. The seed's
//! random stream is used first for the times of all rounds, and then for their faults. ChaCha can
//! seek, so one generator reads the times while a second, positioned after them, reads the faults.

use std::ops::Range;
use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::language::schedule::Schedule;
use crate::language::schedule::random::generate::{FaultKinds, FaultPicker};
use crate::language::schedule::random::step_order::{FaultSteps, in_time_order};
use crate::language::schedule::step::Step;

/// Time before the first fault, for electing a leader and writing some data.
const WARM_UP_TIME: Duration = Duration::from_millis(1200);
/// Time after the last fault is healed, for the cluster to recover.
const RECOVERY_TIME: Duration = Duration::from_millis(2500);
/// Minimum and maximum length of a round, which is one fault followed by a quiet period. This is
/// long enough for a new leader to be elected and serve reads during the fault.
const ROUND_LENGTH_RANGE: (Duration, Duration) =
    (Duration::from_millis(2800), Duration::from_millis(4200));
/// Number of 32-bit words of the random stream used for the times of one round: two 64-bit numbers.
const RNG_WORDS_PER_ROUND: u128 = 4;
/// Minimum length of the last round, if a fixed interval cuts it short.
const PARTIAL_ROUND_MIN: Duration = Duration::from_millis(100);

impl Schedule {
    /// Generates a random schedule with faults of `kinds`, for a run of duration `run` on `nodes`
    /// nodes. Each fault is healed before the next one starts.
    ///
    /// The first fault of each kind targets the leader, as do at least half of all its faults. The
    /// kinds take turns, and their order is reshuffled after each cycle. All faults are healed
    /// before the final recovery period. The same arguments always give the same schedule, byte for
    /// byte.
    pub fn generate(kinds: &FaultKinds, seed: u64, run: Duration, nodes: u16) -> Self {
        Schedule::new(seed, in_time_order(FaultRounds::new(kinds, seed, run, nodes)).collect())
    }
}

/// Iterator that yields the steps of one fault at a time: its injection and its healing.
#[derive(Clone, Debug)]
pub(crate) struct FaultRounds {
    remaining: Range<u32>,
    /// Start time of the first round.
    warm_up: Duration,
    length: Duration,
    /// The ranges in which a fault is injected and healed, as fractions of its round.
    phases: [Range<f64>; 2],
    /// Time at which the last round is cut short.
    end: Duration,
    times: ChaCha8Rng,
    faults: ChaCha8Rng,
    nodes: u16,
    pickers: Vec<FaultPicker>,
    /// Index in `pickers` of the fault kind to inject next.
    turn: usize,
}

/// Returns the start of the first round of a run, and the time available for rounds. If the run is
/// too short for one round, the warm-up and recovery times are scaled down proportionally.
fn fault_window(run: Duration) -> (Duration, Duration) {
    let shortest = WARM_UP_TIME + ROUND_LENGTH_RANGE.1 + RECOVERY_TIME;
    let scale = (run.as_secs_f64() / shortest.as_secs_f64()).min(1.0);
    let warm_up = WARM_UP_TIME.mul_f64(scale);
    (warm_up, run.saturating_sub(warm_up + RECOVERY_TIME.mul_f64(scale)))
}

impl FaultRounds {
    /// Divides the time between warm-up and recovery into equal rounds of one fault each, with at
    /// least one round per fault kind.
    pub(crate) fn new(kinds: &FaultKinds, seed: u64, run: Duration, nodes: u16) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (warm_up, window) = fault_window(run);
        let rounds_that_fit = |round: Duration| window.as_secs_f64() / round.as_secs_f64();
        let wanted =
            rounds_that_fit(rng.random_range(ROUND_LENGTH_RANGE.0..=ROUND_LENGTH_RANGE.1)).round();
        let count =
            wanted.min(rounds_that_fit(ROUND_LENGTH_RANGE.0).floor()).max(kinds.0.len() as f64);
        let (length, rounds) = match kinds.0.len() {
            0 => (Duration::ZERO, 0),
            _ => (window.div_f64(count), count as u32),
        };
        FaultRounds::of_length(kinds, rng, nodes, warm_up, length, rounds)
    }

    /// Makes rounds in which a fault lasts for `interval` on average, and so does the quiet period
    /// that follows it.
    pub(crate) fn at_interval(
        kinds: &FaultKinds,
        seed: u64,
        run: Duration,
        nodes: u16,
        interval: Duration,
    ) -> Self {
        let (rng, (warm_up, window)) = (ChaCha8Rng::seed_from_u64(seed), fault_window(run));
        let rounds = if kinds.0.is_empty() { 0 } else { FaultRounds::fitting(run, interval) };
        FaultRounds {
            phases: [0.0..0.25, 0.5..0.75],
            end: warm_up + window,
            pickers: kinds.0.iter().map(|it| FaultPicker::new(*it).with_backward_jumps()).collect(),
            ..FaultRounds::of_length(kinds, rng, nodes, warm_up, 2 * interval, rounds)
        }
    }

    /// Returns the number of rounds that [`FaultRounds::at_interval`] makes.
    pub(crate) fn fitting(run: Duration, interval: Duration) -> u32 {
        let window = fault_window(run).1.saturating_sub(PARTIAL_ROUND_MIN);
        window.div_duration_f64(2 * interval).ceil() as u32
    }

    fn of_length(
        kinds: &FaultKinds,
        mut rng: ChaCha8Rng,
        nodes: u16,
        warm_up: Duration,
        length: Duration,
        rounds: u32,
    ) -> Self {
        let times = rng.clone();
        rng.set_word_pos(rng.get_word_pos() + RNG_WORDS_PER_ROUND * u128::from(rounds));
        FaultRounds {
            remaining: 0..rounds,
            warm_up,
            length,
            phases: [0.05..0.15, 0.75..0.88],
            end: Duration::MAX,
            times,
            faults: rng,
            nodes,
            pickers: kinds.0.iter().map(|kind| FaultPicker::new(*kind)).collect(),
            turn: 0,
        }
    }

    /// Returns the times at which the next fault is injected and healed, or `None` after the last
    /// round.
    fn next_fault_interval(&mut self) -> Option<(Duration, Duration)> {
        let start = self.warm_up + self.length * self.remaining.next()?;
        let [begins, ends] = self.phases.clone().map(|phase| self.times.random_range(phase));
        let begins = start + self.length.min(self.end.saturating_sub(start)).mul_f64(begins);
        let ends = self.end.min(start + self.length.mul_f64(ends));
        Some((round_to_10ms(begins), round_to_10ms(ends)))
    }
}

impl Iterator for FaultRounds {
    type Item = FaultSteps;

    fn next(&mut self) -> Option<FaultSteps> {
        let (begins, ends) = loop {
            // Skip faults that would last less than 10 ms, which happens in very short runs.
            let (begins, ends) = self.next_fault_interval()?;
            if begins < ends {
                break (begins, ends);
            }
        };
        // Reshuffle once every fault kind has been used. Until then, the kinds are used in
        // declaration order, with partitions first.
        if self.turn == self.pickers.len() {
            self.turn = 0;
            self.pickers.shuffle(&mut self.faults);
        }
        let picker = &mut self.pickers[self.turn];
        self.turn += 1;
        let faults = picker.pick_next(self.nodes, &mut self.faults).into_iter();
        let step = |(fraction, fault)| {
            Step::at(begins + round_to_10ms((ends - begins).mul_f64(fraction)), fault)
        };
        let mut steps: Vec<Step> = faults.map(step).collect();
        steps.push(Step::at(ends, picker.kind().healing_step()));
        Some(FaultSteps { begins, steps })
    }
}

/// Rounds down to a multiple of 10 ms, for readability.
fn round_to_10ms(time: Duration) -> Duration {
    let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    Duration::from_millis(millis - millis % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The random numbers used for faults must start exactly where those used for times end.
    #[test]
    fn fault_rng_starts_where_the_timing_rng_ends() {
        for seed in 0..200 {
            let kinds = "partition,link".parse().expect("valid fault kinds");
            let run = Duration::from_millis(seed * seed * 20);
            let mut rounds = FaultRounds::new(&kinds, seed, run, 5);
            while rounds.next_fault_interval().is_some() {}
            assert_eq!(rounds.times, rounds.faults, "{run:?}");
        }
    }
}
