//! Counts how often each fault, fault pattern and admin action has been tested. A hunt has time for
//! only a few runs, and random selection would repeat some options and miss others. The hunt
//! therefore picks the option that is least tried relative to its weight.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::patterns::CRASH_POINTS;
use super::search_space::workload_weights;
use super::state::Hunt;
use crate::campaign::Ending;
use crate::workload::WorkloadName;

/// Fraction of a test that is counted for one workload when a fault was tested under a different
/// workload. It is divided by the square of the workload's selection weight. As a result, rarely
/// run workloads split the fault patterns among themselves, while frequently run workloads each
/// test the common patterns.
const OTHER_WORKLOAD_FRACTION: f64 = 0.12;

/// How often each fault pattern, fault and admin action has been tested with one workload, in runs
/// with faults at fixed times.
#[derive(Debug, Default)]
pub(super) struct TestCounts(BTreeMap<String, f64>);

impl TestCounts {
    /// Counts how often each fault, pattern and admin action has been tested with `workload`. A
    /// VALID run of that workload counts as 1. Runs of other workloads count as a small fraction,
    /// and so do runs with a violation, because one violation can hide another.
    pub(super) fn of(hunt: &Hunt, workload: WorkloadName) -> Self {
        let other = OTHER_WORKLOAD_FRACTION / f64::from(workload_weights(workload).0.pow(2));
        let mut tried = TestCounts::default();
        for entry in hunt.entries().filter(|it| it.note.trial.pattern != CRASH_POINTS) {
            let trial = &entry.note.trial;
            let is_same =
                trial.setup.workload == workload.name && entry.record.ending == Ending::Valid;
            let steps = entry.note.outcome.effective_steps(&trial.timeline);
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
    pub(super) fn least_tried<T>(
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
