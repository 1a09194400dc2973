//! Counts how often each choice has been tested. A hunt has time for only a few runs, and random
//! selection would repeat some choices and miss others, so it picks the choice least tried relative
//! to its weight.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::patterns::CRASH_POINTS;
use super::space::weights;
use super::state::Hunt;
use crate::campaign::Ending;
use crate::workload::WorkloadName;

/// Fraction that a test with a different workload counts for, given a workload of weight 1. Rarely
/// run workloads thus split the patterns between them, while each main workload gets the main
/// patterns first.
const OTHER_WORKLOAD: f64 = 0.12;

/// Test counts of patterns, faults and admin actions in runs with timed faults, for one workload.
#[derive(Debug, Default)]
pub(super) struct TestCounts(BTreeMap<String, f64>);

impl TestCounts {
    /// Counts the tests for `workload`. A run with a violation counts like a run of another
    /// workload, because one violation can hide another.
    pub(super) fn of(hunt: &Hunt, workload: WorkloadName) -> Self {
        let other = OTHER_WORKLOAD / f64::from(weights(workload).0.pow(2));
        let mut tried = TestCounts::default();
        for entry in hunt.entries().filter(|it| it.note.trial.pattern != CRASH_POINTS) {
            let trial = &entry.note.trial;
            let is_same =
                trial.setup.workload == workload.name && entry.record.ending == Ending::Valid;
            let steps = entry.note.outcome.steps(&trial.timeline);
            let mut choices: Vec<&str> =
                steps.map(|step| step.admin_action().unwrap_or(&step.action)).collect();
            choices.push(&trial.pattern);
            choices.sort_unstable();
            choices.dedup();
            for choice in choices {
                *tried.0.entry(choice.to_owned()).or_default() += if is_same { 1.0 } else { other };
            }
        }
        tried
    }

    /// Returns the least-tried of `options`, each of which has a name and a weight.
    pub(super) fn least<T>(
        &self,
        options: impl IntoIterator<Item = T>,
        describe: impl Fn(&T) -> (&str, u32),
        rng: &mut ChaCha8Rng,
    ) -> Option<T> {
        least_tried(options, rng, |option| {
            let (name, weight) = describe(option);
            (self.0.get(name).copied().unwrap_or(0.0), weight)
        })
    }
}

/// Returns the option with the lowest count relative to its weight. Near-ties are broken randomly.
pub(super) fn least_tried<T>(
    options: impl IntoIterator<Item = T>,
    rng: &mut ChaCha8Rng,
    count_and_weight: impl Fn(&T) -> (f64, u32),
) -> Option<T> {
    let scored = options.into_iter().map(|option| {
        let (count, weight) = count_and_weight(&option);
        ((count + rng.random_range(0.3..0.5)) / f64::from(weight), option)
    });
    scored.min_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, option)| option)
}
