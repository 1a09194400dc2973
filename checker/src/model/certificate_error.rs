//! The reasons why an order does not explain a history.

use super::ModelError;
use crate::history::operation::OpId;

/// The reason why the verifier rejected a witness.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CertificateError {
    /// The model cannot decode the history.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// The order contains an operation that is duplicated, failed, or not part of this history.
    #[error("the order lists operation {}, which is a duplicate, failed or not in the history", .0.0)]
    NotToBePlaced(OpId),
    /// An ok operation is missing from the order.
    #[error("operation {} succeeded, but is missing from the order", .0.0)]
    Missing(OpId),
    /// The order of two operations contradicts real time.
    #[error(
        "operation {} completed before operation {} was invoked, but comes later in the order",
        second.0,
        first.0
    )]
    AgainstTime {
        /// The operation that comes first in the order, but was invoked after `second` completed.
        first: OpId,
        /// The operation that comes later in the order.
        second: OpId,
    },
    /// An operation's result is impossible at its position in the order.
    #[error("operation {} is impossible at its position: the state is {state}", operation.0)]
    Illegal {
        /// ID of the operation.
        operation: OpId,
        /// The state before the operation.
        state: String,
    },
}
