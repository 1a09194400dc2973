//! The kinds of anomaly, in the terms of an application's users.

use serde::{Deserialize, Serialize};

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum AnomalyKind {
    /// A read missed a write that had already been acknowledged.
    StaleRead,
    /// Two updates were based on the same value, and both succeeded.
    LostUpdate,
    /// A client read a value that is older than its own write.
    MissedOwnWrite,
    /// A client read a value that is older than one that it had read before.
    BackwardRead,
    /// Every final read missed an acknowledged write.
    LostWrite,
    /// Each of two transactions replaced a value that the other had only read.
    WriteSkew,
    /// Two transactions saw two writes in opposite orders.
    LongFork,
    /// A read returned a sum that the updates cannot explain.
    WrongTotal,
    /// An acknowledged message was gone at the end.
    LostMessage,
    /// A consumer skipped a message.
    MissedMessage,
    /// A message was delivered or stored again.
    DuplicateMessage,
    /// A consumer received a message after a later one.
    ReorderedMessage,
    /// A lease ended before its time to live had passed.
    LostLease,
    /// A lease was alive after it had ended.
    RevivedLease,
    /// An ID was handed out again.
    DuplicateId,
}

impl AnomalyKind {
    /// Returns whether only the final reads can show this kind.
    pub(super) fn is_loss(self) -> bool {
        matches!(self, Self::LostWrite | Self::LostMessage)
    }

    /// Returns the name of one occurrence.
    pub fn noun(self) -> &'static str {
        match self {
            Self::StaleRead => "stale read",
            Self::LostUpdate => "lost update",
            Self::MissedOwnWrite => "missed own write",
            Self::BackwardRead => "backward read",
            Self::LostWrite => "lost write",
            Self::WriteSkew => "write skew",
            Self::LongFork => "long fork",
            Self::WrongTotal => "wrong total",
            Self::LostMessage => "lost message",
            Self::MissedMessage => "missed message",
            Self::DuplicateMessage => "duplicate message",
            Self::ReorderedMessage => "reordered message",
            Self::LostLease => "lost lease",
            Self::RevivedLease => "revived lease",
            Self::DuplicateId => "duplicate ID",
        }
    }

    /// Says what happened.
    pub fn description(self) -> &'static str {
        match self {
            Self::StaleRead => "A read missed a write that had already been acknowledged.",
            Self::LostUpdate => "Two updates were based on the same value, and both succeeded.",
            Self::MissedOwnWrite => "A client wrote a value, and then read an older one.",
            Self::BackwardRead => "A client read a value, and then read an older one.",
            Self::LostWrite => "An acknowledged write was still missing at the end.",
            Self::WriteSkew => "Each of two transactions replaced a value that the other had read.",
            Self::LongFork => "Two transactions saw two writes in opposite orders.",
            Self::WrongTotal => "A read returned a sum that the updates cannot explain.",
            Self::LostMessage => "An acknowledged message was gone at the end.",
            Self::MissedMessage => "A consumer skipped a message.",
            Self::DuplicateMessage => "A message was delivered or stored again.",
            Self::ReorderedMessage => "A consumer received a message after a later one.",
            Self::LostLease => "A lease ended before its time to live had passed.",
            Self::RevivedLease => "A lease was alive after it had ended.",
            Self::DuplicateId => "An ID was handed out again.",
        }
    }
}
