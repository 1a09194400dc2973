//! The operations that a store turns out to lack.

use crate::operation::Operation;

/// An operation that a store lacks, although its profile lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MissingOperation {
    /// Compare-and-set, with the evidence that it is missing. Clients write the new value instead.
    Cas(String),
    /// Reading a key that was never written, with its error. The final reads leave out such keys.
    AbsentRead(String),
    /// An operation without which a built-in workload cannot run.
    Required {
        /// The name of the workload. Others may use `f` with arguments that the store accepts.
        workload: &'static str,
        /// The name of the operation.
        f: String,
        /// The error with which the store rejected it.
        why: String,
    },
}

impl MissingOperation {
    /// Replaces `operation` with one that the store has, if necessary.
    pub(crate) fn substitute(&self, operation: &mut Operation) {
        if let (MissingOperation::Cas(_), Some((_, new))) = (self, operation.expected_and_new()) {
            *operation = Operation { f: "write".into(), value: new.clone(), ..operation.clone() };
        }
    }
}
