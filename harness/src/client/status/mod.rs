//! The reasons for which a node does not serve.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use super::NodeStatus;
use crate::operation::error_code::ErrorCode;
use crate::run_files::redaction;

/// Maximum number of characters of an error or a response that a reason quotes.
const MAX_QUOTED_CHARS: usize = 200;

/// A node's status, or the reason why it has none.
pub type StatusResult = Result<NodeStatus, NotServing>;

/// The reason why a node does not serve. It is displayed after the node's name, as in `n1 no longer
/// has the stream`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotServing {
    /// The status query failed with this error.
    Silent(String),
    /// The node answered that it is not ready, for this reason.
    NotReady(String),
    /// The node answered, but lacks the stream, queue or table that holds the test's data.
    DataMissing(&'static str),
}

impl NotServing {
    /// Returns the reason for a node that did not respond.
    pub fn silent(why: impl AsRef<str>) -> Self {
        NotServing::Silent(one_line(why.as_ref()))
    }

    /// Returns the reason for a node that responded, but is not ready.
    pub fn because(why: impl AsRef<str>) -> Self {
        NotServing::NotReady(one_line(why.as_ref()))
    }

    /// Returns the reason for a node whose `response` is not a status.
    pub fn answering(response: &str) -> Self {
        NotServing::because(format!("it answers `{}`", response.trim()))
    }

    pub(crate) fn is_data_missing(&self) -> bool {
        matches!(self, NotServing::DataMissing(_))
    }

    /// Parses the number that a node has reported as its `name`.
    pub fn number(name: &str, text: Option<&str>) -> Result<u64, Self> {
        let number = text.and_then(|text| text.parse().ok());
        number.ok_or_else(|| NotServing::because(format!("it reports no {name}")))
    }
}

fn one_line(text: &str) -> String {
    let text = redaction::redact(text);
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(MAX_QUOTED_CHARS).collect()
}

/// Keeps only the root cause of an error, such as `Connection refused`.
impl<E: Error> From<E> for NotServing {
    fn from(error: E) -> Self {
        let causes = std::iter::successors(error.source(), |cause| (*cause).source());
        NotServing::silent(causes.last().map_or_else(|| error.to_string(), ToString::to_string))
    }
}

impl fmt::Display for NotServing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotServing::Silent(why) => write!(f, "does not answer: {why}"),
            NotServing::NotReady(why) => write!(f, "does not serve: {why}"),
            NotServing::DataMissing(what) => write!(f, "no longer has the {what}"),
        }
    }
}

/// Awaits a status `query` for at most `timeout`.
pub async fn answer_within<T, E: Error>(
    timeout: Duration,
    query: impl Future<Output = Result<T, E>>,
) -> Result<T, NotServing> {
    let answer = tokio::time::timeout(timeout, query).await;
    Ok(answer.map_err(|_| NotServing::silent(ErrorCode::Timeout.as_str()))??)
}

#[cfg(test)]
mod tests;
