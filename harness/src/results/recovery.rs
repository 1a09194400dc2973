//! The result of a run's recovery.

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use serde::{Deserialize, Serialize};

use super::obstacle::{Obstacle, Unsettled};

/// The name of the finding that a healthy majority accepted no write.
pub const MAJORITY_STALLED: &str = "majority-stalled";

/// The result of the recovery phase, which follows the healing of all faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Recovery {
    /// Time until all nodes served requests and agreed, in milliseconds from the end of the
    /// workload and of all faults. `None` if that never happened.
    pub took_ms: Option<u64>,
    /// The reason why the system had not recovered when the run stopped waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
    /// The kind of that reason. Stored results have it as the name of a finding.
    #[serde(skip)]
    pub obstacle: Obstacle,
    /// How to state a deadline, if replicas that may converge at any time have missed only our own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_advice: Option<String>,
}

impl Recovery {
    /// Returns the result of a recovery that has failed for this `reason`.
    pub(crate) fn failed(reason: Unsettled) -> Self {
        Recovery { missing: Some(reason.why), obstacle: reason.kind, ..Recovery::default() }
    }

    /// Returns a finding if the system did not recover.
    pub(crate) fn finding(&self) -> Option<Finding> {
        let missing = self.missing.as_ref()?;
        if let Some(advice) = &self.deadline_advice {
            let message = format!(
                "the replicas have not converged, which is a bug only if they promise a deadline; \
                 {advice}, or pass --recovery-timeout, with more time than its slowest replication takes: {missing}"
            );
            return Some(Finding::new(FindingKind::Undecided, message).named(Finding::NO_DEADLINE));
        }
        let message = format!("after every fault was healed the store did not recover: {missing}");
        let mut finding =
            Finding::new(FindingKind::NotRecovered, message).named(self.obstacle.finding_name());
        if let Obstacle::Exited(exit) = self.obstacle {
            finding.exit = Some(exit);
        }
        Some(finding)
    }
}
