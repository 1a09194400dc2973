//! Named kinds of linearizability violation.
//!
//! A cause is assigned only if specific operations prove it. Every other violation is
//! [`Cause::NoOrder`], and is explained by its minimal counterexample alone.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::history::operation::OpId;
use crate::model::{Call, Specification};

/// The kind of a linearizability violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Cause {
    /// An operation returned a value that was never written.
    ValueFromNowhere,
    /// An operation returned a value before the write of that value was invoked.
    ValueFromTheFuture,
    /// An operation returned a value that only failed writes tried to write.
    ReadOfFailedWrite,
    /// An operation returned a value that had already been overwritten, and could not have been
    /// restored.
    StaleRead,
    /// An acknowledged update was lost: a later operation observed the state without it.
    LostUpdate,
    /// An update took effect more times than it was invoked.
    DuplicateEffect,
    /// Two updates took effect in the opposite of their real-time order.
    OutOfOrder,
    /// Each of two values would have to be written before the other.
    OrderCycle,
    /// A lock was granted twice with no release in between.
    TwoOwners,
    /// A lock was released when no process could have held it.
    NotHeld,
    /// No valid order exists, and none of the more specific causes could be proved.
    NoOrder,
}

impl Cause {
    /// Returns the name used in reports and JSON, such as `stale-read` or `lost-update`.
    pub fn as_str(self) -> &'static str {
        match self {
            Cause::ValueFromNowhere => "value-from-nowhere",
            Cause::ValueFromTheFuture => "value-from-the-future",
            Cause::ReadOfFailedWrite => "read-of-failed-write",
            Cause::StaleRead => "stale-read",
            Cause::LostUpdate => "lost-update",
            Cause::DuplicateEffect => "duplicate-effect",
            Cause::OutOfOrder => "out-of-order",
            Cause::OrderCycle => "order-cycle",
            Cause::TwoOwners => "two-owners",
            Cause::NotHeld => "not-held",
            Cause::NoOrder => "no-order",
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The operations from which a model tries to diagnose the cause of a linearizability violation.
#[derive(Debug)]
pub struct Case<'a, O> {
    /// Operations invoked before the non-linearizable operation `stuck` completed, in invocation
    /// order. Those still pending at that point are treated as indeterminate.
    pub calls: &'a [Call<O>],
    /// All operations that did not fail, including those invoked after `stuck` completed.
    pub all: &'a [Call<O>],
    /// Operations that failed, and so did not take effect.
    pub failed: &'a [Call<O>],
    /// The operation that cannot be linearized.
    pub stuck: &'a Call<O>,
    /// Whether `calls` starts at the beginning of the history. If `false`, it starts at a later
    /// point where the state is known, preceded by at most one operation that produces that state.
    pub whole: bool,
}

/// The role that an operation plays in proving the [`Cause`] of a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Role {
    /// The operation that cannot be linearized.
    Unplaced,
    /// The last operation that could have written the value that the non-linearizable operation
    /// observed.
    Made,
    /// An operation that observed the same value as the non-linearizable one, which shows that the
    /// value had been written by then.
    Saw,
    /// An update that overwrote earlier writes of the observed value, so that they could not be
    /// read afterwards.
    Cleared,
    /// An operation that shows that the observed value was out of date: it overwrote that value, or
    /// read a newer one.
    Newer,
    /// A compare-and-set that matched and replaced the same value as the non-linearizable
    /// operation.
    Took,
    /// An update that the non-linearizable operation should have observed, but did not.
    Missed,
    /// A failed write of the value that the non-linearizable operation observed.
    Failed,
    /// A write of the observed value that was invoked only after the non-linearizable operation
    /// completed.
    Later,
    /// Another acquire of a lock that conflicts with the non-linearizable acquire, or likewise
    /// another release.
    Same,
    /// For two values that must each precede the other, an operation on the second value. For a
    /// lock, a release if the non-linearizable operation is an acquire, and vice versa.
    Other,
}

impl Role {
    /// Returns the name used in JSON, such as `unplaced`, `made` or `newer`.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Role::Unplaced => "unplaced",
            Role::Made => "made",
            Role::Saw => "saw",
            Role::Cleared => "cleared",
            Role::Newer => "newer",
            Role::Took => "took",
            Role::Missed => "missed",
            Role::Failed => "failed",
            Role::Later => "later",
            Role::Same => "same",
            Role::Other => "other",
        }
    }
}

/// An operation that helps to prove the cause of a violation, with its role in that proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Evidence {
    /// ID of the operation.
    pub operation: OpId,
    /// The operation's role in the proof.
    pub role: Role,
}

/// A cause of a violation, with its proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvenCause {
    /// The kind of violation.
    pub cause: Cause,
    /// The operations that prove the cause.
    pub proof: Vec<Evidence>,
}

impl ProvenCause {
    /// Creates a cause whose proof is `evidence` followed by `unplaced`, the operation that
    /// cannot be linearized.
    pub(crate) fn new(
        cause: Cause,
        evidence: impl IntoIterator<Item = (OpId, Role)>,
        unplaced: OpId,
    ) -> Self {
        let evidence = evidence.into_iter().filter(|&(id, _)| id != unplaced);
        let proof = evidence.chain([(unplaced, Role::Unplaced)]);
        ProvenCause {
            cause,
            proof: proof.map(|(operation, role)| Evidence { operation, role }).collect(),
        }
    }
}

/// A model whose violations can be classified. `explain/diagnosis.rs` implements this, so that no
/// model imports an explanation.
pub(crate) trait Diagnosed: Specification {
    /// See [`Specification::diagnose`].
    fn proven_cause(&self, case: &Case<'_, Self::Operation>) -> Option<ProvenCause>;
}
