//! The result of checking one guarantee.

use serde::Serialize;

use super::guarantee::Guarantee;
use super::hierarchy::Anomaly;
use super::hierarchy::constraint_graph::Reason;
use crate::history::operation::OpId;

/// The result of checking one guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "verdict")]
pub enum GuaranteeResult {
    /// No violation was found.
    Held {
        /// Number of reads or acknowledged writes that could have violated the guarantee.
        tested: u64,
    },
    /// The guarantee was violated.
    Violated(Violation),
    /// The check could not decide whether the guarantee holds.
    Unknown {
        /// The reason, as a message for the user.
        why: String,
    },
}

/// The message of an unknown result when lost writes cannot be checked, because no key was read at
/// the end of the test. One final read of any key is enough to avoid it.
pub const NOT_READ: &str = "no key was read in the end";

/// The message of an unknown result when convergence cannot be checked, because no key was read
/// from two different nodes at the end of the test.
pub const NOT_READ_TWICE: &str = "no key was read at two nodes in the end";

/// A violation of a guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// A description of the violation, with line numbers in the history.
    pub sentence: String,
    /// The operations that prove the violation, in invocation order.
    pub proof: Vec<OpId>,
    /// The name of the anomaly in the literature, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<Anomaly>,
    /// The shortest cycle of ordering constraints that was found, or empty if the violation is not
    /// a cycle. Each edge starts where the previous one ends.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<Edge>,
}

/// An ordering constraint between two operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Edge {
    /// The earlier operation.
    pub from: OpId,
    /// The later operation.
    pub to: OpId,
    /// The reason why `from` precedes `to`.
    pub reason: Reason,
    /// If this constraint is inferred, the read whose result implies it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<OpId>,
}

/// A guarantee and the result of checking it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Row {
    /// The guarantee that was checked.
    pub guarantee: Guarantee,
    /// The result of the check.
    #[serde(flatten)]
    pub result: GuaranteeResult,
}

impl Violation {
    /// Creates a violation without an anomaly name or a cycle.
    pub(crate) fn new(sentence: String, mut proof: Vec<OpId>) -> Self {
        proof.sort_unstable();
        proof.dedup();
        Violation { sentence, proof, anomaly: None, cycle: Vec::new() }
    }
}
