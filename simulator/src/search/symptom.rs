//! The name under which a scenario file records its violation.

use std::borrow::Cow;
use std::fmt;

use rashomon_checker::internal::model::cause::Cause;
use rashomon_checker::internal::verdict::guarantees::LINEARIZABLE;

use crate::verdict::CheckedRun;

/// The kind of violation that a run shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The history is not linearizable, with this cause.
    Anomaly(Cause),
    /// The history violates this guarantee, which the store claims.
    Broken(Cow<'static, str>),
    /// The store did not recover after healing.
    Stuck,
    /// This invariant was violated, without any effect visible to clients.
    Breach(&'static str),
}

impl fmt::Display for Symptom {
    /// Writes a short name, such as `stale-read`, `stuck` or `election safety`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Symptom::Anomaly(cause) => cause.fmt(f),
            Symptom::Broken(guarantee) => f.write_str(guarantee),
            Symptom::Stuck => f.write_str("stuck"),
            Symptom::Breach(invariant) => f.write_str(invariant),
        }
    }
}

impl Symptom {
    /// Returns the kind of violation in `run`, or `None` if it has no violation.
    pub fn of(run: &CheckedRun) -> Option<Self> {
        let results = &run.judged.results;
        if let Some(row) = results.first_violated() {
            return Some(match &results.counterexample {
                Some(finding) if row.guarantee == LINEARIZABLE => {
                    Symptom::Anomaly(finding.explanation.cause)
                }
                _ => Symptom::Broken(row.guarantee.clone()),
            });
        }
        if results.recovery.missing.is_some() {
            return Some(Symptom::Stuck);
        }
        run.recorded.breach.as_ref().map(|violated| Symptom::Breach(violated.invariant))
    }
}
