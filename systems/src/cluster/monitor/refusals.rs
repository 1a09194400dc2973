//! Keeps a failure that the supervisor caused, by refusing asynchronous I/O, from counting against
//! the store.

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::supervisor::refused_calls::RefusedCall;

/// Explains why `node` could not make `call`, and how to avoid that.
pub(crate) fn describe_refusal(node: Node, call: RefusedCall) -> String {
    format!(
        "Rashomon made `{}` fail on {node}, because it cannot trace asynchronous I/O; configure the \
         store to use ordinary reads and writes, or add the line `allow async-io` to the schedule \
         and run power losses as root",
        call.name
    )
}

/// Adds the refusal of `call` to a finding about a failure of `node`. If the refusal explains the
/// failure, the finding fails the run instead of being a violation.
pub(super) fn attribute_to_refusal(finding: &mut Finding, node: Node, call: RefusedCall) {
    if finding.waived || !matches!(finding.kind, FindingKind::Crash | FindingKind::LogPattern) {
        return;
    }
    if call.explains_failure {
        finding.kind = FindingKind::RunFailed;
        finding.message += &format!(" after {}", describe_refusal(node, call));
    } else {
        let note = format!("(Rashomon had made `{}` fail, and the node kept running)", call.name);
        finding.details.push(note);
    }
}
