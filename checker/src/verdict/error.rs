//! Why a check gives no verdict.

use std::error::Error as _;

use super::functions;
use super::subject::{ParseSubjectError, Subject};
use crate::collections::CollectionError;
use crate::history::{HistoryError, LoadError, Problem, ReadError};
use crate::linearizability::{CertificateError, Engine};
use crate::model::ModelError;
use crate::transactions::{Contradiction, Refusal};

/// Why a history could not be checked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The file could not be read as a history.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The operations do not fit the model.
    #[error("{file}: {}", error.source().unwrap_or(&**error))]
    Operations {
        /// The history's name.
        file: String,
        /// What does not fit.
        error: Box<JudgeError>,
    },
    /// An operation belongs to a process with a name instead of a number.
    #[error(
        "{file}:{line}: the process {name} has a name, and only numbered processes are clients; \
         say --map process=process to number them all"
    )]
    NamedClient {
        /// The history's name.
        file: String,
        /// The line of the event.
        line: u32,
        /// The process.
        name: String,
    },
    /// No model was named, and none could be detected.
    #[error("{file}: {why}")]
    NoModel {
        /// The history's name.
        file: String,
        /// The reason and the remedy.
        why: String,
    },
    /// Guarantees of single objects were asked of a collection or of transactions.
    #[error("{file}: --guarantees is for single objects; {subject} has properties of its own")]
    NotAnObject {
        /// The history's name.
        file: String,
        /// What the history is of.
        subject: Subject,
    },
    /// A share of the keys was asked for, but keys cannot be checked separately.
    #[error("{file}: --shard judges each key by itself, and {why}")]
    NotShardable {
        /// The history's name.
        file: String,
        /// The reason.
        why: String,
    },
    /// The engine that was asked for cannot decide these operations.
    #[error(
        "{file}: the engine {engine} cannot decide {what} as {model}: it needs structure that these \
         operations do not have; choose another, or leave --engine away"
    )]
    Engine {
        /// The history's name.
        file: String,
        /// The engine.
        engine: Engine,
        /// The key, or the whole history.
        what: String,
        /// The model.
        model: String,
    },
    /// The verifier rejected an order that the search found. This is a bug in the checker.
    #[error("{file}: {error}: {}", error.source().unwrap_or(&**error))]
    Rejected {
        /// The history's name.
        file: String,
        /// The verifier's objection.
        error: Box<JudgeError>,
    },
    /// A growing history could not be read or checked.
    #[cfg(feature = "stream")]
    #[error(transparent)]
    Stream(#[from] super::stream::GrowingError),
    /// Several files cannot be read as one history.
    #[error("{file} cannot be merged: {why}")]
    NotMergeable {
        /// The file.
        file: String,
        /// The reason and the remedy.
        why: String,
    },
}

impl CheckError {
    pub(super) fn of(file: String, error: JudgeError) -> Self {
        let error = Box::new(error);
        match *error {
            JudgeError::Certificate(_) | JudgeError::Contradiction(_) => {
                CheckError::Rejected { file, error }
            }
            _ => CheckError::Operations { file, error },
        }
    }

    /// Suggests a remedy, where the message has none.
    pub fn hint(&self) -> Option<String> {
        match self {
            CheckError::Load(LoadError::Read(ReadError { problem: Problem::Event(_), .. })) => {
                Some(
                    "if your recorder uses other field names, map them: --map process=client,f=op"
                        .into(),
                )
            }
            CheckError::Operations { error, .. } => {
                let JudgeError::Model(ModelError::UnknownFunction { f, .. }) = &**error else {
                    return None;
                };
                functions::similar(f).map(|similar| format!("did you mean `{similar}`?"))
            }
            _ => None,
        }
    }
}

/// Why a history could not be checked against a known model, such as that of a run's workload.
#[derive(Debug, thiserror::Error)]
pub enum JudgeError {
    /// Its history cannot be read.
    #[error("the run's history cannot be read")]
    Read(#[from] LoadError),
    /// There is no room for the events of its keys.
    #[error("cannot use a temporary file beside the history")]
    Temporary(#[from] std::io::Error),
    /// What its cluster left to say cannot be read.
    #[error("the run's remarks.json makes no sense")]
    Remarks(#[from] serde_json::Error),
    /// Its events are no history.
    #[error("the run's history makes no sense")]
    History(#[from] HistoryError),
    /// The workload's model cannot read the operations.
    #[error("the run's operations cannot be checked against the workload's model")]
    Model(#[from] ModelError),
    /// The engine's witness was refused: a bug in the checker.
    #[error("the order that was found is refused by the verifier")]
    Certificate(#[from] CertificateError),
    /// The workload names a model that there is none of.
    #[error("the workload names no model")]
    Subject(#[from] ParseSubjectError),
    /// The operations are not those of the workload's collection.
    #[error("the run's operations are not those of a collection")]
    Collection(#[from] CollectionError),
    /// The operations are no transactions.
    #[error("the run's operations are no transactions")]
    Transactions(#[from] Refusal),
    /// An order of transactions was refused: a bug in the checker.
    #[error("the order of transactions that was found is refused by the verifier")]
    Contradiction(#[from] Contradiction),
}
