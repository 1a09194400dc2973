//! Counts the results of assertions and commands across a hunt's runs.

use std::collections::BTreeMap;

use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::workload::commands::properties::{
    Properties, PropertyKind, PropertyStatus,
};
use serde::{Deserialize, Serialize};

/// The result of one property in one run.
pub(crate) type PropertyResult = (PropertyKind, String, PropertyStatus);

pub(crate) fn results_of(properties: &Properties) -> Vec<PropertyResult> {
    properties.sorted().into_iter().map(|it| (it.kind, it.name.clone(), it.status())).collect()
}

/// An assertion or command, with its results in the runs of a hunt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PropertyRuns {
    /// The rule by which the property holds.
    pub kind: PropertyKind,
    /// The assertion's message, or the command's name.
    pub name: String,
    /// The result over all runs.
    pub status: PropertyStatus,
    /// Number of runs in which the property held.
    pub held: usize,
    /// Number of runs in which the property failed.
    pub failed: usize,
    /// Number of runs that never reached the property, or in which its condition was never true.
    pub untested: usize,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct PropertyTally {
    properties: BTreeMap<(PropertyKind, String), PropertyRuns>,
    runs: usize,
}

impl PropertyTally {
    pub(crate) fn add(&mut self, results: &[PropertyResult]) {
        self.runs += 1;
        for &(kind, ref name, status) in results {
            let new = || PropertyRuns {
                kind,
                name: name.clone(),
                status,
                held: 0,
                failed: 0,
                untested: 0,
            };
            let property = self.properties.entry((kind, name.clone())).or_insert_with(new);
            property.held += usize::from(status == PropertyStatus::Held);
            property.failed += usize::from(status == PropertyStatus::Failed);
            property.status = if property.failed > 0 {
                PropertyStatus::Failed
            } else {
                status.max(property.status)
            };
        }
    }

    /// Returns the properties, with the worst status first.
    pub(crate) fn summary(&self) -> Vec<PropertyRuns> {
        // Most SDKs report an assertion only in the runs that reach it.
        let complete = |it: &PropertyRuns| PropertyRuns {
            untested: self.runs - it.held - it.failed,
            ..it.clone()
        };
        let mut properties = Vec::from_iter(self.properties.values().map(complete));
        sort::by(&mut properties, |property| property.status);
        properties
    }
}

impl PropertyRuns {
    /// Describes the counts, as in `failed in 2 runs, held in 9`.
    pub fn describe_counts(&self) -> String {
        let untested = if self.kind.is_goal() { "not satisfied" } else { "not reached" };
        let counts = [("failed", self.failed), ("held", self.held), (untested, self.untested)];
        let describe = |(index, (word, runs)): (usize, (&str, usize))| match index {
            0 => format!(
                "{word} in {}",
                rashomon_harness::internal::text::figures::many(runs, "run")
            ),
            _ => format!("{word} in {}", rashomon_harness::internal::text::figures::count(runs)),
        };
        Vec::from_iter(counts.into_iter().filter(|it| it.1 > 0).enumerate().map(describe))
            .join(", ")
    }
}
