//! Selects the operations to display for a counterexample, and their captions.

use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::history::operation::OpId;
use rashomon_checker::internal::model::cause::Role;
use rashomon_checker::internal::verdict::counterexample::{Counterexample, OperationLine};
use rashomon_checker::internal::verdict::guarantees::Row;

/// An operation to display, with its role in the counterexample.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DisplayedOperation<'a> {
    /// The operation.
    pub(crate) line: &'a OperationLine,
    /// The operation's role in proving the anomaly, such as the write that was missed, if it has
    /// one.
    pub(crate) role: Option<Role>,
    /// Whether this is the operation that cannot be linearized.
    pub(crate) culprit: bool,
}

/// Maximum number of operations to display. A minimal counterexample rarely has ten, but thousands
/// may remain if minimisation ran out of time.
const MAX_OPERATIONS: usize = 60;

/// Returns the operations of a linearizability counterexample, in invocation order. If there are
/// too many, drops the earliest ones that are not needed to prove the anomaly.
pub(crate) fn from_counterexample(counterexample: &Counterexample) -> Vec<DisplayedOperation<'_>> {
    let explanation = &counterexample.explanation;
    let mut shown: Vec<DisplayedOperation<'_>> = counterexample
        .shown()
        .into_iter()
        .map(|line| DisplayedOperation {
            line,
            role: role_in_proof(explanation, line.id),
            culprit: counterexample.is_stuck(line),
        })
        .collect();
    let mut excess = shown.len().saturating_sub(MAX_OPERATIONS);
    shown.retain(|shown| {
        let is_in_proof = shown.culprit || shown.role.is_some();
        let keep = is_in_proof || excess == 0;
        excess -= usize::from(!keep);
        keep
    });
    shown
}

fn role_in_proof(explanation: &Explanation, id: OpId) -> Option<Role> {
    let evidence = explanation.proof.iter().find(|evidence| evidence.operation == id);
    evidence.map(|evidence| evidence.role)
}

/// Returns the operations of a counterexample to a guarantee other than linearizability. None of
/// them is highlighted.
pub(crate) fn from_guarantee_row(row: &Row) -> Vec<DisplayedOperation<'_>> {
    let lines = row.operations.iter().take(MAX_OPERATIONS);
    lines.map(|line| DisplayedOperation { line, role: None, culprit: false }).collect()
}

impl DisplayedOperation<'_> {
    /// Returns the caption below the operation's bar, which describes its role.
    pub(crate) fn caption(&self) -> &'static str {
        match self.role {
            _ if self.culprit => "cannot be linearized",
            Some(Role::Made) => "wrote the observed value",
            Some(Role::Saw) => "observed the same value",
            Some(Role::Cleared) => "overwrote the value",
            Some(Role::Newer) => "has a newer value",
            Some(Role::Took) => "replaced the same value",
            Some(Role::Missed) => "update that was missed",
            Some(Role::Failed) => "failed",
            Some(Role::Later) => "invoked too late",
            Some(Role::Same) => "conflicting operation",
            Some(Role::Other) => "part of the conflict",
            Some(_) => "needed to prove the anomaly",
            None => "",
        }
    }
}
