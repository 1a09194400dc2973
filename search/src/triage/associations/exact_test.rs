//! Fisher's exact test, extended to several strata, and its correction for many comparisons.
//!
//! If a condition has no effect, the number of failures among the runs that meet it is
//! hypergeometric in each stratum. The test uses the distribution of the sum over the strata. It needs
//! only the four basic operations, so every machine gets the same result.

use super::Share;

/// Probabilities below this share of the greatest are dropped. The product of two is still a normal
/// floating-point number.
const NEGLIGIBLE: f64 = 1e-150;

/// The runs of one stratum that meet a condition, and those that do not.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Table {
    pub(super) with: Share,
    pub(super) without: Share,
}

impl Table {
    pub(super) fn add(&mut self, is_met: bool, has_failed: bool) {
        let share = if is_met { &mut self.with } else { &mut self.without };
        share.runs += 1;
        share.failed += usize::from(has_failed);
    }

    /// Returns by how much the condition raises the rate of failure, or 0 if a side has no runs.
    pub(super) fn excess(&self) -> f64 {
        let rate = |share: Share| share.failed as f64 / share.runs as f64;
        let is_comparable = self.with.runs > 0 && self.without.runs > 0;
        if is_comparable { rate(self.with) - rate(self.without) } else { 0.0 }
    }

    /// Returns the distribution of `with.failed` among all tables with the same totals.
    fn distribution(&self) -> Distribution {
        let (with, without) = (self.with.runs, self.without.runs);
        let failed = self.with.failed + self.without.failed;
        let (lowest, highest) = (failed.saturating_sub(without), failed.min(with));
        let mode = ((with + 1) * (failed + 1) / (with + without + 2)).clamp(lowest, highest);
        // The probability of `count + 1`, divided by that of `count`.
        let ratio = |count: usize| {
            (with - count) as f64 * (failed - count) as f64
                / ((count + 1) as f64 * (without + count + 1 - failed) as f64)
        };
        let step = |weight: &mut f64, factor: f64| {
            *weight *= factor;
            (*weight >= NEGLIGIBLE).then_some(*weight)
        };
        let downwards = (lowest..mode).rev().map(|count| 1.0 / ratio(count));
        let mut weights = Vec::from_iter(downwards.scan(1.0, step));
        let first = mode - weights.len();
        weights.reverse();
        weights.push(1.0);
        weights.extend((mode..highest).map(ratio).scan(1.0, step));
        let total: f64 = weights.iter().sum();
        Distribution { first, probabilities: weights.iter().map(|weight| weight / total).collect() }
    }
}

/// The probabilities of the counts from `first` on.
struct Distribution {
    first: usize,
    probabilities: Vec<f64>,
}

impl Distribution {
    /// Returns the distribution of the sum of two independent counts.
    fn plus(&self, other: &Distribution) -> Distribution {
        let mut probabilities = vec![0.0; self.probabilities.len() + other.probabilities.len() - 1];
        for (offset, own) in self.probabilities.iter().enumerate() {
            for (sum, others) in probabilities[offset..].iter_mut().zip(&other.probabilities) {
                *sum += own * others;
            }
        }
        Distribution { first: self.first + other.first, probabilities }
    }
}

/// The result of a test.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tail {
    /// The probability of at least as many failures with the condition, if it has no effect.
    pub(super) p_value: f64,
    /// The smallest p-value of any tables with the same totals.
    pub(super) smallest: f64,
}

/// Tests whether failures are more frequent with the condition, within each of `strata`.
pub(super) fn upper_tail(strata: &[Table]) -> Tail {
    let zero = Distribution { first: 0, probabilities: vec![1.0] };
    let sum = strata.iter().fold(zero, |sum, table| sum.plus(&table.distribution()));
    let observed: usize = strata.iter().map(|table| table.with.failed).sum();
    let tail = sum.probabilities.iter().skip(observed.saturating_sub(sum.first));
    Tail {
        p_value: tail.rev().fold(0.0, |total, probability| total + probability).min(1.0),
        smallest: sum.probabilities.last().copied().unwrap_or(1.0),
    }
}

/// Returns the p-value that a test must reach, so that the probability of any false alarm is at most
/// `rate`. `smallest` has the smallest possible p-value of each test.
///
/// This is Bonferroni's correction with Tarone's refinement: a test that has too few runs to reach
/// the threshold cannot raise a false alarm, and so does not count.
pub(super) fn threshold(smallest: &[f64], rate: f64) -> f64 {
    let can_reach =
        |threshold: f64| smallest.iter().filter(|p_value| **p_value <= threshold).count();
    let tests = (1..smallest.len()).find(|tests| can_reach(rate / *tests as f64) <= *tests);
    rate / tests.unwrap_or(smallest.len().max(1)) as f64
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn table([failed_with, with, failed_without, without]: [usize; 4]) -> Table {
        Table {
            with: Share { failed: failed_with, runs: with },
            without: Share { failed: failed_without, runs: without },
        }
    }

    #[test]
    fn p_values_equal_those_of_exact_fractions() {
        for (counts, expected) in [
            // Fisher's lady tasting tea, with four and with three cups right.
            ([4, 4, 0, 4], 1.0 / 70.0),
            ([3, 4, 1, 4], 17.0 / 70.0),
            // C(14, 12) / C(40, 12).
            ([12, 14, 0, 26], 91.0 / 5_586_853_480.0),
            // Sums of binomial coefficients, computed with integers of unlimited size.
            ([300, 4_000, 300, 6_000], 2.01438762905e-07),
            ([900, 1_000, 500, 1_000], 2.56251425626e-90),
            ([0, 5, 3, 5], 1.0),
            ([0, 0, 0, 0], 1.0),
        ] {
            let p_value = upper_tail(&[table(counts)]).p_value;
            assert!((p_value / expected - 1.0).abs() < 1e-9, "{counts:?}: {p_value}");
        }
    }

    /// Returns `with.failed` for every way in which the failures of `table` can fall on its runs.
    fn rearrangements(table: &Table) -> Vec<usize> {
        let (with, failed) = (table.with.runs, table.with.failed + table.without.failed);
        let subsets = 0..1_u32 << (with + table.without.runs);
        let subsets = subsets.filter(|subset| subset.count_ones() as usize == failed);
        subsets.map(|subset| (subset % (1 << with)).count_ones() as usize).collect()
    }

    #[test]
    fn stratified_p_values_equal_those_of_brute_force() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for case in 0..300 {
            let random_table = |_| {
                let [with, without] = [(); 2].map(|()| rng.random_range(0..=3));
                table([rng.random_range(0..=with), with, rng.random_range(0..=without), without])
            };
            let strata = Vec::from_iter((0..=case % 3).map(random_table));
            let mut sums = vec![0];
            for counts in strata.iter().map(rearrangements) {
                sums = sums
                    .iter()
                    .flat_map(|sum| counts.iter().map(move |count| sum + count))
                    .collect();
            }
            let share_from = |least: usize| {
                sums.iter().filter(|sum| **sum >= least).count() as f64 / sums.len() as f64
            };
            let observed = strata.iter().map(|table| table.with.failed).sum();
            let Tail { p_value, smallest } = upper_tail(&strata);
            assert!((p_value - share_from(observed)).abs() < 1e-12, "{strata:?}");
            assert!(
                (smallest - share_from(*sums.iter().max().unwrap())).abs() < 1e-12,
                "{strata:?}"
            );
        }
    }

    #[test]
    fn only_tests_that_can_reach_the_threshold_lower_it() {
        assert_eq!(threshold(&[], 0.01), 0.01);
        assert_eq!(threshold(&[1e-9; 4], 0.01), 0.01 / 4.0);
        assert_eq!(threshold(&[1e-9, 1e-9, 0.008, 0.5, 1.0], 0.01), 0.01 / 2.0);
    }
}
