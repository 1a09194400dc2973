//! Compares stores under one plan: their guarantees, availability, latency and staleness.
//!
//! Every store gets the same operations at the same times, and the same fault schedule. All results
//! are derived from what clients observed, never from a store's name. The terms are those of CAP
//! (Gilbert and Lynch 2002) and PACELC (Abadi, IEEE Computer 2012).
//!
//! | module | contents |
//! |---|---|
//! | `plan` | the seeds, operations and faults that all stores share |
//! | `standing` | totals over all runs of one store |
//! | `measure` | availability, latency and recovery time of one run |
//! | `ladder` | how often each guarantee held |
//! | `reading` | the CAP and PACELC classification, and summary sentences |

pub mod ladder;
pub mod measure;
pub mod plan;
pub mod reading;
mod round;
pub mod standing;

use serde::Serialize;

use standing::Standing;

/// The result of a comparison, as stored in `comparison.json`.
#[derive(Debug, Serialize)]
pub struct Comparison {
    /// The version of the JSON schema.
    pub schema: u32,
    /// Whether the runs were live or simulated.
    pub manner: plan::Manner,
    /// The plan that all stores shared.
    pub plan: plan::Common,
    /// A short hash of all operations and faults.
    pub digest: String,
    /// The command that repeats the comparison.
    pub reproduce: String,
    /// The results of each store, in command-line order.
    pub standings: Vec<Standing>,
    /// Summary sentences: one entry per store, then one about convergence.
    pub sentences: Vec<String>,
}

impl Comparison {
    /// The current version of the JSON schema.
    pub const SCHEMA: u32 = 2;

    /// Creates the comparison, and computes its digest and summary sentences.
    pub fn new(
        manner: plan::Manner,
        plan: plan::Common,
        reproduce: String,
        standings: Vec<Standing>,
    ) -> Self {
        let sentences = reading::sentences(&standings, manner);
        let (schema, digest) = (Self::SCHEMA, plan.digest());
        Comparison { schema, manner, plan, digest, reproduce, standings, sentences }
    }
}
