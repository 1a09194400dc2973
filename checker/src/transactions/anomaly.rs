//! Transaction anomalies, named as in the literature.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::level::Isolation;

/// A kind of anomaly: one of Adya's phenomena (1999), or one named later by Elle and others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "TransactionAnomaly")
)]
#[serde(rename_all = "kebab-case")]
pub enum Anomaly {
    /// A read returned a value that was never written.
    ThinAirRead,
    /// A read contradicts an earlier write of its own transaction.
    Internal,
    /// A read returned a value that its own transaction wrote only later.
    FutureRead,
    /// A list contains the same element twice.
    DuplicateElement,
    /// G0: the writes of different transactions are interleaved.
    DirtyWrite,
    /// G1a: a read returned a value written by an aborted transaction.
    AbortedRead,
    /// A committed write builds on the write of an aborted transaction.
    DirtyUpdate,
    /// G1b: a read returned a value that its writer later overwrote in the same transaction.
    IntermediateRead,
    /// An acknowledged append is missing from a read invoked after it, and from every later read.
    LostAppend,
    /// Two reads of the same list, neither of which is a prefix of the other.
    IncompatibleOrder,
    /// G1c: a cycle of write-read and write-write dependencies.
    CircularFlow,
    /// A transaction read an old version after reading from the writer of a newer one.
    NonMonotonicRead,
    /// A transaction read two different versions of the same key.
    NonRepeatableRead,
    /// A transaction observed some, but not all, of another transaction's writes.
    FracturedRead,
    /// A transaction missed a write that precedes it in session order or real-time order.
    StaleRead,
    /// A transaction missed a write that causally precedes a write it observed.
    CausalityViolation,
    /// G-single: a dependency cycle with exactly one anti-dependency (read-write) edge.
    GSingle,
    /// Two readers observed two writes in opposite orders.
    LongFork,
    /// A dependency cycle with several anti-dependency edges, no two of them adjacent.
    GNonadjacent,
    /// Two transactions read the same version of a key, and both overwrote it.
    LostUpdate,
    /// Each of two transactions overwrote a value that the other had read.
    WriteSkew,
    /// G2-item: any other dependency cycle with anti-dependency (read-write) edges.
    G2Item,
}

impl Anomaly {
    /// All anomalies.
    pub const ALL: [Anomaly; 22] = [
        Anomaly::ThinAirRead,
        Anomaly::Internal,
        Anomaly::FutureRead,
        Anomaly::DuplicateElement,
        Anomaly::DirtyWrite,
        Anomaly::AbortedRead,
        Anomaly::DirtyUpdate,
        Anomaly::IntermediateRead,
        Anomaly::LostAppend,
        Anomaly::IncompatibleOrder,
        Anomaly::CircularFlow,
        Anomaly::NonMonotonicRead,
        Anomaly::NonRepeatableRead,
        Anomaly::FracturedRead,
        Anomaly::StaleRead,
        Anomaly::CausalityViolation,
        Anomaly::GSingle,
        Anomaly::LongFork,
        Anomaly::GNonadjacent,
        Anomaly::LostUpdate,
        Anomaly::WriteSkew,
        Anomaly::G2Item,
    ];

    /// Returns the human-readable name.
    pub fn as_str(self) -> &'static str {
        match self {
            Anomaly::ThinAirRead => "thin-air read",
            Anomaly::Internal => "internal inconsistency",
            Anomaly::FutureRead => "future read",
            Anomaly::DuplicateElement => "duplicate element",
            Anomaly::DirtyWrite => "dirty write (G0)",
            Anomaly::AbortedRead => "aborted read (G1a)",
            Anomaly::DirtyUpdate => "dirty update",
            Anomaly::IntermediateRead => "intermediate read (G1b)",
            Anomaly::LostAppend => "lost append",
            Anomaly::IncompatibleOrder => "incompatible order",
            Anomaly::CircularFlow => "circular information flow (G1c)",
            Anomaly::NonMonotonicRead => "non-monotonic read",
            Anomaly::NonRepeatableRead => "non-repeatable read",
            Anomaly::FracturedRead => "fractured read",
            Anomaly::StaleRead => "stale read",
            Anomaly::CausalityViolation => "causality violation",
            Anomaly::GSingle => "read skew (G-single)",
            Anomaly::LongFork => "long fork",
            Anomaly::GNonadjacent => "G-nonadjacent",
            Anomaly::LostUpdate => "lost update",
            Anomaly::WriteSkew => "write skew (G2-item)",
            Anomaly::G2Item => "anti-dependency cycle (G2-item)",
        }
    }

    /// Returns whether the values that were read show this anomaly, whichever transactions wrote
    /// them.
    pub(super) fn is_in_values(self) -> bool {
        matches!(
            self,
            Anomaly::ThinAirRead
                | Anomaly::Internal
                | Anomaly::DuplicateElement
                | Anomaly::LostAppend
                | Anomaly::IncompatibleOrder
        )
    }

    /// Returns the weakest isolation level that forbids this anomaly. Valid only for anomalies that
    /// are detected without a dependency cycle.
    pub(super) fn weakest_violated_level(self) -> Isolation {
        match self {
            Anomaly::ThinAirRead
            | Anomaly::Internal
            | Anomaly::FutureRead
            | Anomaly::DuplicateElement
            | Anomaly::DirtyWrite => Isolation::ReadUncommitted,
            Anomaly::NonRepeatableRead => Isolation::ReadAtomic,
            _ => Isolation::ReadCommitted,
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
