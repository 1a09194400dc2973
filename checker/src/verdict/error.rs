//! Errors that prevent a check from reaching a verdict.

use std::error::Error as _;

use super::advice::{hints, unknown_functions};
use super::input::subject::{ParseSubjectError, Subject};
use crate::collections::CollectionError;
use crate::history::error::{Problem, ReadError};
use crate::history::pairing::HistoryError;
use crate::history::read::LoadError;
use crate::history::records::numbering::in_records;
use crate::model::ModelError;
use crate::model::certificate_error::CertificateError;
use crate::model::objects::keyspace::LIST;
use crate::model::problem::Engine;
use crate::transactions::input::error::InvalidHistory;
use crate::verifier::transactions::Contradiction;

/// The advice for any log that is not read as it is meant.
pub(super) const CONVERSION_ADVICE: &str =
    "convert the log to one flat record per operation, as the jq recipes in docs/history.md do";

const NAMED_CLIENT: &str = "is a string, but client processes must be numbers; use --map \
    process=process to assign a number to each name, or give each whole operation its `call` time";

/// An error that prevented a history from being checked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The file could not be read as a history.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The model cannot interpret the history's operations.
    #[error("{file}: {}", error.source().unwrap_or(&**error))]
    Operations {
        /// The name of the history file.
        file: String,
        /// The underlying error.
        error: Box<EvaluationError>,
    },
    /// An operation's `process` field is a string, but clients must be identified by numbers.
    #[error("{file}:{line}: process {name} {NAMED_CLIENT}")]
    NamedClient {
        /// The name of the history file.
        file: String,
        /// The line of the event.
        line: u32,
        /// The string in the `process` field.
        name: String,
    },
    /// No model was named, and none could be detected.
    #[error("{file}: {why}")]
    NoModel {
        /// The name of the history file.
        file: String,
        /// Why no model was detected, and what the user can do about it.
        why: String,
    },
    /// Single-object guarantees were requested for a collection or for transactions.
    #[error(
        "{file}: these --guarantees apply only to single objects, such as registers, and not to \
         the model {subject}; name linearizable, no-lost-writes or an isolation level"
    )]
    NotAnObject {
        /// The name of the history file.
        file: String,
        /// The collection or transaction model of the history.
        subject: Subject,
    },
    /// A shard of the keys was requested, but the keys cannot be checked separately.
    #[error("{file}: --shard checks each key separately, but {why}")]
    NotShardable {
        /// The name of the history file.
        file: String,
        /// Why the keys cannot be checked separately.
        why: String,
    },
    /// The requested engine does not support these operations.
    #[error(
        "{file}: the engine {engine} cannot decide {what} as {model}, because the engine does \
         not support these operations; choose another engine, or omit --engine"
    )]
    Engine {
        /// The name of the history file.
        file: String,
        /// The checking engine that the user requested.
        engine: Engine,
        /// The unsupported part of the input: `key K` or `this history`.
        what: String,
        /// The name of the model.
        model: String,
    },
    /// The verifier rejected an order that the search found. This is a bug in the checker.
    #[error("{file}: {error}: {}", error.source().unwrap_or(&**error))]
    Rejected {
        /// The name of the history file.
        file: String,
        /// The verifier's error.
        error: Box<EvaluationError>,
    },
    /// A history that is still being written could not be read or checked.
    #[cfg(feature = "stream")]
    #[error(transparent)]
    Stream(#[from] super::stream::growing::GrowingError),
    /// Several files cannot be read as one history.
    #[error("{file} cannot be merged: {why}")]
    NotMergeable {
        /// The name of the file that cannot be merged.
        file: String,
        /// Why the file cannot be merged, and what the user can do about it.
        why: String,
    },
    /// An error in a file that is one line. Its line numbers are the numbers of records.
    #[error("{}", reworded(.0))]
    InRecords(Box<CheckError>),
}

/// Returns the message of `error`, with records in place of lines.
fn reworded(error: &CheckError) -> String {
    match error {
        CheckError::NamedClient { file, line, name } => {
            format!("{file}: record {line}: process {name} {NAMED_CLIENT}")
        }
        _ => in_records(&error.to_string()),
    }
}

impl CheckError {
    /// Makes an error about the operations of a file that is one line refer to its records.
    pub(super) fn in_records(self) -> Self {
        let is_about_operations = match &self {
            #[cfg(feature = "program")]
            CheckError::Operations { error, .. }
                if matches!(**error, EvaluationError::Model(ModelError::Program(_))) =>
            {
                false
            }
            CheckError::Operations { .. } | CheckError::NamedClient { .. } => true,
            _ => false,
        };
        if is_about_operations { CheckError::InRecords(Box::new(self)) } else { self }
    }

    pub(super) fn of(file: String, error: EvaluationError) -> Self {
        let error = Box::new(error);
        match *error {
            EvaluationError::Certificate(_) | EvaluationError::Contradiction(_) => {
                CheckError::Rejected { file, error }
            }
            _ => CheckError::Operations { file, error },
        }
    }

    /// Returns a suggestion for fixing the error, if its message does not already include one.
    pub fn hint(&self) -> Option<String> {
        match self {
            CheckError::InRecords(error) => error.hint(),
            CheckError::Load(LoadError::Read(ReadError { problem: Problem::Io(_), .. })) => None,
            CheckError::Load(_) | CheckError::NoModel { .. } => {
                Some(format!("if your recorder has a format of its own, {CONVERSION_ADVICE}"))
            }
            CheckError::Operations { error, .. } => match &**error {
                EvaluationError::Model(ModelError::UnknownFunction { f, .. }) => {
                    unknown_functions::closest_known_function(f)
                        .map(|similar| format!("did you mean `{similar}`?"))
                }
                // A listing of two keys is no pair.
                EvaluationError::Model(ModelError::MalformedValue { f, .. }) if f == LIST => None,
                EvaluationError::Model(ModelError::MalformedValue { found: value, .. })
                | EvaluationError::Transactions(InvalidHistory::NotATransaction {
                    value, ..
                }) => hints::malformed_value_hint(value),
                _ => None,
            },
            _ => None,
        }
    }
}

/// An error that prevented a history from being checked against a known model, such as that of a
/// run's workload.
#[derive(Debug, thiserror::Error)]
pub enum EvaluationError {
    /// The history file cannot be read.
    #[error("the run's history cannot be read")]
    Read(#[from] LoadError),
    /// The temporary file that stores events grouped by key cannot be created, written or read.
    #[error("cannot read or write a temporary file for the history's events")]
    Temporary(#[from] std::io::Error),
    /// The run's `remarks.json` file cannot be parsed.
    #[error("the run's remarks.json is invalid")]
    Remarks(#[from] serde_json::Error),
    /// The events do not form a valid history.
    #[error("the run's history is invalid")]
    History(#[from] HistoryError),
    /// The workload's model cannot decode the operations.
    #[error("the run's operations cannot be checked against the workload's model")]
    Model(#[source] ModelError),
    /// The independent verifier rejected the linearization that the search found. This is a bug in
    /// the checker.
    #[error("the verifier rejected the order that the checker found")]
    Certificate(#[from] CertificateError),
    /// The workload names an unknown or invalid model.
    #[error("the workload's model is invalid")]
    Subject(#[from] ParseSubjectError),
    /// The operations do not match the workload's collection.
    #[error("the run's operations do not match the workload's collection")]
    Collection(#[from] CollectionError),
    /// The operations are not valid transactions.
    #[error("the run's operations are not valid transactions")]
    Transactions(#[from] InvalidHistory),
    /// The verifier rejected an order of transactions. This is a bug in the checker.
    #[error("the verifier rejected the order of transactions that the checker found")]
    Contradiction(#[from] Contradiction),
}

impl From<ModelError> for EvaluationError {
    fn from(error: ModelError) -> Self {
        match error {
            ModelError::Rejected(error) => EvaluationError::Certificate(*error),
            error => EvaluationError::Model(error),
        }
    }
}
