//! The job that repeats a stored plan as it is.

use std::sync::Arc;

use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::plan::Plan;
use rashomon_harness::system::System;

/// A plan with its own seed, which replaces the campaign's.
pub struct RepeatedPlan {
    /// The store that the plan names.
    pub store: Arc<dyn System>,
    /// The plan.
    pub plan: Plan,
    /// A problem that did not count in the original run either.
    pub waiver: Option<FindingKind>,
    /// Whether each run ends at its first violation.
    pub until_violation: bool,
}
