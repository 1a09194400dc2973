//! The statistical test of a fix.
//!
//! The old and the new version run in pairs, and the first failure of the new one ends the test. If both
//! fail equally often, each pair with a failure has one of the new version with a probability of at
//! least a half. The old version then fails `k` times first with a probability of at most 2^-k, whatever
//! the failure rate, and however often the counts are looked at.

use rashomon_harness::internal::text::figures::many;
use rashomon_search::triage::record::Ending;

/// The number of failures of the old version that prove a fix: 2^-7 is below 1 %.
const FAILURES_NEEDED: u32 = 7;
/// The probability that the new version fails more often than a proof states.
const DOUBT: f64 = 0.05;
/// The greatest number of pairs, unless `--repeat` is given.
const DEFAULT_LIMIT: u32 = 100;
/// The same, while the old version has not failed.
const DEFAULT_LIMIT_WITHOUT_FAILURE: u32 = 30;

/// The counts of the complete pairs.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The value of `--repeat`.
    limit: Option<u32>,
    pairs: u32,
    /// The pairs in which the new version was valid. Only these are evidence of a fix.
    valid: u32,
    /// Those of them in which the old version had the plan's symptom.
    old_failures: u32,
    has_new_failed: bool,
}

impl Tally {
    pub(super) fn new(limit: Option<u32>) -> Self {
        Tally { limit, ..Tally::default() }
    }

    /// Returns the greatest number of pairs.
    pub(super) fn limit(&self) -> u32 {
        self.limit.unwrap_or(DEFAULT_LIMIT)
    }

    pub(super) fn add_pair(&mut self, has_old_failed: bool, new: Ending) {
        self.pairs += 1;
        self.has_new_failed |= new == Ending::Violation;
        if new == Ending::Valid {
            self.valid += 1;
            self.old_failures += u32::from(has_old_failed);
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        let limit = match (self.limit, self.old_failures) {
            (None, 0) => DEFAULT_LIMIT_WITHOUT_FAILURE,
            _ => self.limit(),
        };
        self.verdict() != Ending::Unknown || self.pairs >= limit
    }

    pub(super) fn verdict(&self) -> Ending {
        match (self.has_new_failed, self.old_failures) {
            (true, _) => Ending::Violation,
            (false, FAILURES_NEEDED..) => Ending::Valid,
            (false, _) => Ending::Unknown,
        }
    }

    /// Returns the reason for the verdict.
    pub(super) fn why(&self) -> String {
        let Tally { valid, old_failures, .. } = *self;
        let runs = many(valid as usize, "run");
        let counts = format!(
            "the old version failed {old_failures} of {runs}, and the new one 0 of {valid}"
        );
        match self.verdict() {
            Ending::Violation => "the new version still fails".into(),
            Ending::Valid => format!("{counts}; that happens by chance less than 1 % of the time"),
            _ if valid == 0 => {
                "no run of the new version was valid, so there is no evidence of a fix".into()
            }
            _ if old_failures == 0 => {
                format!("the old version did not fail in {runs}, so these runs cannot show a fix")
            }
            _ => format!("{counts}; a proof needs {FAILURES_NEEDED} failures, so raise --repeat"),
        }
    }

    /// Returns what else the reader of the verdict needs to know.
    pub(super) fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        let uncounted = self.pairs - self.valid - u32::from(self.has_new_failed);
        if uncounted > 0 {
            let pairs = many(uncounted as usize, "pair");
            remarks.push(format!("not counted: {pairs} in which the new version had no verdict"));
        }
        if self.verdict() == Ending::Valid {
            let percent = (100.0 * self.highest_new_rate()).ceil();
            let confidence = 100.0 * (1.0 - DOUBT);
            remarks.push(format!(
                "the new version may still fail up to {percent} % of this plan's runs ({confidence:.0} % confidence)"
            ));
            remarks.push(
                "other seeds were not tried; run a campaign of the new version for those".into(),
            );
        }
        remarks
    }

    /// Returns the failure rate at which this many valid runs in a row have the probability [`DOUBT`].
    fn highest_new_rate(&self) -> f64 {
        1.0 - DOUBT.powf(1.0 / f64::from(self.valid))
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    const TRIALS: usize = 10_000;

    /// Simulates tests of versions that fail at these rates.
    fn trials(old_rate: f64, new_rate: f64, limit: Option<u32>) -> Vec<Tally> {
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        let trial = |_| {
            let mut tally = Tally::new(limit);
            while !tally.is_finished() {
                let new = if rng.random_bool(new_rate) { Ending::Violation } else { Ending::Valid };
                tally.add_pair(rng.random_bool(old_rate), new);
            }
            tally
        };
        (0..TRIALS).map(trial).collect()
    }

    fn proved(trials: &[Tally]) -> impl Iterator<Item = &Tally> {
        trials.iter().filter(|tally| tally.verdict() == Ending::Valid)
    }

    #[test]
    fn an_unchanged_version_is_called_fixed_in_at_most_one_trial_of_a_hundred() {
        for rate in [0.05, 0.3, 0.9] {
            for limit in [None, Some(100_000)] {
                let count = proved(&trials(rate, rate, limit)).count();
                println!("rate {rate}, limit {limit:?}: {count} of {TRIALS} called fixed");
                assert!(count <= TRIALS / 100);
            }
        }
    }

    #[test]
    fn a_fix_of_a_rate_of_30_percent_takes_a_median_of_at_most_50_runs() {
        let trials = trials(0.3, 0.0, None);
        let mut runs: Vec<u32> = proved(&trials).map(|tally| 2 * tally.pairs).collect();
        runs.sort_unstable();
        println!("{} of {TRIALS} proved, in a median of {} runs", runs.len(), runs[TRIALS / 2]);
        assert!(runs.len() >= TRIALS * 99 / 100 && runs[TRIALS / 2] <= 50);
    }

    #[test]
    fn the_stated_rate_of_the_new_version_is_rarely_too_low() {
        for new_rate in [0.02, 0.1, 0.2] {
            let trials = trials(0.5, new_rate, None);
            let wrong = proved(&trials).filter(|tally| tally.highest_new_rate() < new_rate).count();
            assert!(wrong <= TRIALS / 20, "{wrong} at {new_rate}");
        }
    }

    #[test]
    fn an_undecided_run_of_the_new_version_is_no_evidence() {
        let mut tally = Tally::new(Some(20));
        while !tally.is_finished() {
            tally.add_pair(true, Ending::Unknown);
        }
        assert_eq!((tally.verdict(), tally.pairs), (Ending::Unknown, 20));
    }

    #[test]
    fn the_test_ends_early_only_by_default_if_the_old_version_never_fails() {
        for (limit, pairs) in [(None, 30), (Some(200), 200)] {
            let tally = &trials(0.0, 0.0, limit)[0];
            let why = format!(
                "the old version did not fail in {pairs} runs, so these runs cannot show a fix"
            );
            assert_eq!((tally.verdict(), tally.why()), (Ending::Unknown, why));
        }
    }
}
