//! Runs one test with many seeds.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use rashomon_stores::internal::raft::mutants::Bug;
use rayon::prelude::*;

use super::{Bound, Failure, Outcome, Test};

/// The combined results of one test over many seeds.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// Number of seeds run.
    pub seeds: u64,
    /// The failing seeds with their failures, in order.
    pub failures: Vec<(u64, Failure)>,
    /// Largest number of RPCs in a passing seed.
    pub calls_max: u64,
    /// Longest virtual time of a passing seed, in seconds.
    pub seconds_max: f64,
    /// Total virtual time of the passing seeds, in seconds.
    pub seconds: f64,
    /// For each quantity that the test measures, such as an RPC count, the value that came closest
    /// to its limit.
    pub worst: Vec<Bound>,
}

impl Test {
    /// Runs the test with each of `seeds`, on all CPUs. The result does not depend on the number of
    /// CPUs.
    pub fn survey(&self, seeds: RangeInclusive<u64>, bug: Option<Bug>) -> Survey {
        let run = |seed| (seed, self.run(seed, bug));
        let results: Vec<_> = seeds.into_par_iter().map(run).collect();
        let mut survey = Survey { seeds: results.len() as u64, ..Survey::default() };
        let mut worst = BTreeMap::new();
        for (seed, result) in results {
            match result {
                Ok(outcome) => survey.add_passing_seed(&outcome, &mut worst),
                Err(failure) => survey.failures.push((seed, failure)),
            }
        }
        survey.worst = worst.into_values().collect();
        survey
    }
}

impl Survey {
    fn add_passing_seed(&mut self, outcome: &Outcome, worst: &mut BTreeMap<&'static str, Bound>) {
        let seconds = outcome.virtual_time.as_secs_f64();
        self.calls_max = self.calls_max.max(outcome.calls);
        self.seconds_max = self.seconds_max.max(seconds);
        self.seconds += seconds;
        for bound in &outcome.bounds {
            let known = worst.entry(bound.what).or_insert(*bound);
            // Limits may differ between seeds, so compare the ratios of count to limit.
            if bound.count * known.bound > known.count * bound.bound {
                *known = *bound;
            }
        }
    }
}
