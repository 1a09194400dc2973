//! Methods and types from earlier releases. The crate `rashomon` exports the types under their old paths.
//! See `docs/upgrading.md`.
#![doc(hidden)]
#![allow(deprecated)]

pub(crate) mod renamed;
pub mod request;
pub mod workload;

use std::sync::atomic::Ordering;

use crate::results::Results;
use crate::run::live::Tally;
use crate::search::campaign::{Minimised, MinimisedRun, Summary, Triaged};
use crate::search::triage::{KnownIssues, Run};

#[doc(hidden)]
impl Results {
    #[deprecated(note = "use `Results::guarantees_linearizable`")]
    pub fn promises_linearizable(&self) -> bool {
        self.guarantees_linearizable()
    }
}

impl Tally {
    #[deprecated(note = "add up `ok`, `fail` and `info`")]
    pub fn ended(&self) -> u64 {
        [&self.ok, &self.fail, &self.info].iter().map(|count| count.load(Ordering::Relaxed)).sum()
    }
}

impl Triaged {
    #[deprecated(note = "use `Triaged::with_minimised_runs`")]
    pub fn with_minimised(
        summary: Summary,
        runs: &[Run<'_>],
        known: &KnownIssues,
        minimised: &[Minimised],
    ) -> Self {
        let wrap = |result: &Minimised| {
            let (why, proof, nodes) = Default::default();
            MinimisedRun {
                result: result.clone(),
                why,
                proof,
                nodes,
                other_symptom: None,
                is_final: true,
            }
        };
        let minimised = Vec::from_iter(minimised.iter().map(wrap));
        Self::with_minimised_runs(summary, runs, known, &minimised)
    }
}
