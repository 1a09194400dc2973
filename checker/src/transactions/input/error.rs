//! Errors from reading a history of transactions.

use crate::history::operation::Place;
use crate::history::read::LoadError;
use crate::history::value::Value;

/// An error from reading transactions from a file.
#[derive(Debug, thiserror::Error)]
pub enum TransactionsError {
    /// The file cannot be read, or its events do not form a valid history.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The events are not transactions that can be checked.
    #[error("{file}: {refusal}")]
    Refused {
        /// The file name, as given by the caller.
        file: String,
        /// The reason why the history is invalid. This error's message already includes it, so it
        /// is not marked as the error's `source`.
        refusal: InvalidHistory,
    },
}

/// The reason why a history cannot be checked as a history of transactions.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidHistory {
    /// The history contains no transactions.
    #[error("the history contains no transactions; was anything recorded?")]
    Empty,
    /// An operation is not a transaction.
    #[error(
        "{place}: {value} is not a transaction; expected a list of operations such as \
         [\"r\", \"x\", null], [\"w\", \"x\", 1] or [\"append\", \"x\", 1]"
    )]
    NotATransaction {
        /// The location of the invocation or completion.
        place: Place,
        /// The value of the operation.
        value: Value,
    },
    /// A transaction's completion lists different reads and writes than its invocation.
    #[error(
        "line {line}: the operations of the completion differ from those of the invocation on line \
         {since}; it must repeat all of them, with the values that were read filled in"
    )]
    OtherShape {
        /// The line of the completion.
        line: u32,
        /// The line of the invocation.
        since: u32,
    },
    /// Two transactions add the same element to a set.
    #[error(
        "line {line}: {value} is written to key {key} a second time (first on line {since}), so a \
         read of it cannot be matched to one write; write each value once"
    )]
    WrittenTwice {
        /// The line of the later transaction.
        line: u32,
        /// The line of the earlier transaction.
        since: u32,
        /// The key that was written.
        key: Value,
        /// The value that was written twice.
        value: Value,
    },
    /// A read uses an unsupported predicate.
    #[error(
        "line {line}: unsupported predicate; expected true, [\"=\", value] or \
         [\"mod\", divisor, remainder]"
    )]
    UnknownPredicate {
        /// The line of the transaction.
        line: u32,
    },
    /// A line of a history in the compact text format is not of the form
    /// `r(key,value,session,transaction)` or `w(…)`.
    #[error("line {line}: expected r(key,value,session,transaction) or w(…), found {found:?}")]
    NotText {
        /// The line number.
        line: u32,
        /// The content of the line.
        found: String,
    },
}
