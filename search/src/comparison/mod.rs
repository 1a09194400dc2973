//! Compares stores under one plan: their guarantees, availability, latency and staleness.
//!
//! Every store gets the same operations at the same times, and the same fault schedule. All results
//! are derived from what clients observed, never from a store's name. The terms are those of CAP
//! (Gilbert and Lynch 2002) and PACELC (Abadi, IEEE Computer 2012).
//!
//! | module | contents |
//! |---|---|
//! | `plan` | the seeds, operations and faults that all stores share |
//! | `contention` | a second run, with a load that provokes anomalies |
//! | `challenge` | whether that run could have caught a lagging replica |
//! | `deletion` | a third run, with deletes |
//! | `measured_run` | what is kept of the runs of one store with one seed |
//! | `anomalies` | counts of the anomalies that an application would notice |
//! | `summary`, `totals` | the results of one store, and their figures |
//! | `warnings` | the runs' warnings, and the figures that they affect |
//! | `measure` | availability, latency and recovery time of one run |
//! | `visibility` | replication lag, and the time to agree after a fault |
//! | `fault_index` | the faults around a moment |
//! | `sides` | the nodes that have a majority during a partition |
//! | `hierarchy` | how often each guarantee held |
//! | `tradeoff` | the CAP and PACELC classification, and summary sentences |

pub mod anomalies;
mod challenge;
mod contention;
mod deletion;
mod fault_index;
pub mod hierarchy;
mod measure;
pub mod measured_run;
pub mod plan;
mod sides;
pub mod summary;
#[cfg(test)]
mod test_store;
#[cfg(test)]
mod tests;
pub mod totals;
pub mod tradeoff;
pub mod visibility;
pub mod warnings;

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::common::text::one_line;
use serde::Serialize;

use summary::StoreSummary;

/// The result of a comparison, as stored in `comparison.json`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Comparison {
    /// The version of the JSON schema.
    pub schema: u32,
    /// Whether the runs were live or simulated.
    pub manner: plan::Mode,
    /// The plan that all stores shared.
    pub plan: plan::SharedPlan,
    /// A short hash of all operations and faults.
    pub digest: String,
    /// The command that repeats the comparison.
    pub reproduce: String,
    /// The stores that were to be compared, but have no results.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_stores: Vec<String>,
    /// The stores with a run that was stopped, or ended without a verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_contention: Vec<String>,
    /// The results of each store, in command-line order.
    pub standings: Vec<StoreSummary>,
    /// Summary sentences: one entry per store.
    pub sentences: Vec<String>,
}

impl Comparison {
    /// The current version of the JSON schema.
    const SCHEMA: u32 = 2;

    /// Creates the comparison, and computes its digest and summary sentences.
    pub fn new(
        manner: plan::Mode,
        plan: plan::SharedPlan,
        reproduce: String,
        mut standings: Vec<StoreSummary>,
    ) -> Self {
        let ladders = standings.iter_mut().map(|store| &mut store.ladder).collect();
        hierarchy::align(ladders, plan.workload);
        let labels: Vec<String> = standings.iter().map(|store| store.label.clone()).collect();
        for store in &mut standings {
            if labels.iter().filter(|label| **label == store.label).count() > 1 {
                store.label = one_line(&store.name);
            }
        }
        let sentences = tradeoff::sentences(&standings, manner);
        let (schema, digest) = (Self::SCHEMA, plan.digest());
        Comparison {
            schema,
            manner,
            plan,
            digest,
            reproduce,
            missing_stores: Vec::new(),
            missing_contention: Vec::new(),
            standings,
            sentences,
        }
    }

    /// Returns the worst verdict of any store, which is at least UNKNOWN if runs are missing.
    pub fn verdict(&self) -> VerdictKind {
        let of_plan = self.unfinished().map_or(VerdictKind::Valid, |_| VerdictKind::Unknown);
        self.standings.iter().map(|store| store.verdict).fold(of_plan, VerdictKind::worst)
    }

    /// Says which of the planned runs are missing, if any are.
    pub fn unfinished(&self) -> Option<String> {
        let mut gaps: Vec<String> =
            self.missing_stores.iter().map(|store| format!("{store} has no results")).collect();
        for store in &self.standings {
            let (finished, planned) = (store.runs.len() as u64, self.plan.runs);
            if finished < planned {
                gaps.push(format!("{} has {finished} of {planned} runs", store.label));
            }
        }
        for store in &self.missing_contention {
            gaps.push(format!("{store} has a run that did not finish"));
        }
        (!gaps.is_empty()).then(|| format!("the comparison is unfinished: {}", gaps.join(", ")))
    }
}
