//! Selects the operations to display for a counterexample, and their captions.

use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::history::operation::OpId;
use rashomon_checker::internal::model::cause::Role;
use rashomon_checker::internal::verdict::counterexample::{Counterexample, OperationLine};

/// An operation to display, with its role in the counterexample.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DisplayedOperation<'a> {
    /// The operation.
    pub(crate) line: &'a OperationLine,
    /// The operation's role in proving the anomaly, such as the write that was missed, if it has
    /// one.
    pub(crate) role: Option<Role>,
    /// Whether this is the operation that cannot be linearized, or else the last to complete.
    pub(crate) culprit: bool,
    /// The text below the operation's bar, which describes its role. May be empty.
    pub(crate) caption: &'static str,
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
        .map(|line| {
            let (role, culprit) =
                (role_in_proof(explanation, line.id), counterexample.is_stuck(line));
            let caption =
                if culprit { "cannot be linearized" } else { role.map_or("", describe_role) };
            DisplayedOperation { line, role, culprit, caption }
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

/// Returns the operations of a counterexample to a guarantee other than linearizability. The last to
/// complete is highlighted, because the others are no counterexample without it.
pub(crate) fn from_lines(lines: &[OperationLine]) -> Vec<DisplayedOperation<'_>> {
    let last = lines.iter().filter_map(|line| line.ret).max();
    let display = |line| match DisplayedOperation::plain(line) {
        plain if last.is_some() && line.ret == last => {
            DisplayedOperation { culprit: true, caption: "completes the counterexample", ..plain }
        }
        plain => plain,
    };
    lines.iter().take(MAX_OPERATIONS).map(display).collect()
}

impl<'a> DisplayedOperation<'a> {
    /// Returns an operation without a role.
    pub(crate) fn plain(line: &'a OperationLine) -> Self {
        DisplayedOperation { line, role: None, culprit: false, caption: "" }
    }
}

fn describe_role(role: Role) -> &'static str {
    match role {
        Role::Made => "wrote the observed value",
        Role::Saw => "observed the same value",
        Role::Cleared => "overwrote the value",
        Role::Newer => "has a newer value",
        Role::Took => "replaced the same value",
        Role::Missed => "update that was missed",
        Role::Failed => "failed",
        Role::Later => "invoked too late",
        Role::Same => "conflicting operation",
        Role::Other => "part of the conflict",
        _ => "needed to prove the anomaly",
    }
}
