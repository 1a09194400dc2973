//! The warnings of a store's runs, and the figures of the comparison that they affect.

use serde::Serialize;

use crate::judge::is_about_machine_delay;
use crate::judge::warnings::is_about_unavailability;
use crate::results::Results;

/// A group of a store's figures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Figures {
    /// The guarantees that held, the anomalies and the stale reads.
    Consistency,
    /// The shares of requests that were served.
    Availability,
    /// The times of responses and of recovery.
    Latency,
}

/// A reason to distrust some of a store's figures.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Warning {
    /// The warning, with the numbers of the first run that had it.
    pub message: String,
    /// The figures that it affects.
    pub affects: Vec<Figures>,
    /// The seeds of the runs that had it. Empty if it is about all runs together.
    pub seeds: Vec<u64>,
    /// Whether it comes from contention runs.
    pub under_contention: bool,
}

impl Warning {
    /// Returns the warning for a store that served under half of the requests before any fault.
    pub(super) fn unavailable_before_faults(is_own_workload: bool) -> Self {
        let advice = match is_own_workload {
            true => "every failed operation counts as not served; if they timed out, lower --rate",
            false => "the figures do not show the effect of faults",
        };
        Warning {
            message: format!("under half of the requests were served before any fault: {advice}"),
            affects: vec![Figures::Availability, Figures::Latency],
            seeds: Vec::new(),
            under_contention: false,
        }
    }
}

/// Adds the warnings of a measured run, and of its `contention` run, to `warnings`.
pub(super) fn add_warnings(
    warnings: &mut Vec<Warning>,
    measured: &Results,
    contention: Option<&Results>,
) {
    let seed = measured.plan.seed;
    for message in measured.verdict_warnings() {
        add_warning(warnings, message, seed, false);
    }
    for message in contention.into_iter().flat_map(Results::verdict_warnings) {
        let is_repeated = measured.verdict_warnings().any(|known| stem(known) == stem(message));
        // No figure of time comes from a contention run.
        if !is_repeated && !is_about_machine_delay(message) {
            add_warning(warnings, message, seed, true);
        }
    }
}

fn add_warning(warnings: &mut Vec<Warning>, message: &str, seed: u64, under_contention: bool) {
    let is_same = |known: &&mut Warning| {
        known.under_contention == under_contention && stem(&known.message) == stem(message)
    };
    match warnings.iter_mut().find(is_same) {
        Some(known) if known.seeds.last() == Some(&seed) => {}
        Some(known) => known.seeds.push(seed),
        None => warnings.push(Warning {
            message: message.to_owned(),
            affects: affected_figures(message, under_contention),
            seeds: vec![seed],
            under_contention,
        }),
    }
}

/// Returns the part of a warning that is the same in every run, which omits its measurements.
fn stem(message: &str) -> String {
    let has_measurements = is_about_machine_delay(message) || is_about_unavailability(message);
    let text = message.split(':').next().filter(|_| has_measurements).unwrap_or(message);
    text.replace(|character: char| character.is_ascii_digit(), "")
}

fn affected_figures(message: &str, under_contention: bool) -> Vec<Figures> {
    if under_contention {
        vec![Figures::Consistency]
    } else if is_about_machine_delay(message) {
        vec![Figures::Availability, Figures::Latency]
    } else if is_about_unavailability(message) {
        vec![Figures::Consistency, Figures::Availability, Figures::Latency]
    } else {
        // The store did not get all the operations or faults that the others got.
        vec![Figures::Consistency, Figures::Availability]
    }
}
