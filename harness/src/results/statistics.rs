//! What a run covered.

use serde::Deserialize;
use serde::Serialize;

use crate::events::fault_log::{FaultSpan, LeaderChange, MemoryUse};

/// The conditions that a run actually exercised.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Coverage {
    /// Every fault, and whether it took effect. An entry of the kind `sequence` is not a fault: it
    /// records that the workload ended before the schedule's sequence did.
    pub faults: Vec<FaultSpan>,
    /// All observed leader changes. Changes after the time limit are leadership transfers that the
    /// harness made for the final reads.
    pub leaders: Vec<LeaderChange>,
    /// Periodic samples of the processes' memory use. Empty for simulated runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub memory: Vec<MemoryUse>,
    /// Number of operations that overlapped an active fault.
    pub overlapping: usize,
    /// Number of reads that succeeded.
    pub successful_reads: usize,
}
