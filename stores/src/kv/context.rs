//! Causal contexts: the versions of a key that a client has seen. A store without a total order of
//! writes returns a context with every response, and the client sends it with its next request for
//! that key.
//!
//! The idea is Dynamo's (DeCandia et al., SOSP 2007, §4.4): a context is opaque to clients and
//! identifies the versions that a write replaces. It also serves as a session token (Terry et al.,
//! "Session Guarantees for Weakly Consistent Replicated Data", PDIS 1994).

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::clock::dotted::Dotted;
use crate::clock::hybrid::{ParseStampError, Stamp};
use crate::clock::vector::ParseVectorError;

/// The versions of a key that a client has seen. It is sent as text: `n1:3,n2:5@1500000000.0`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Context {
    /// The writes that the client has seen, as a dotted version vector.
    pub seen: Dotted,
    /// Timestamp of the latest write that the client has seen.
    pub latest: Stamp,
}

impl Context {
    /// Merges the versions of `other` into this context.
    pub fn merge(&mut self, other: &Context) {
        self.seen.merge(&other.seen);
        self.latest = self.latest.max(other.latest);
    }
}

impl fmt::Display for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.seen, self.latest)
    }
}

impl From<Context> for String {
    fn from(context: Context) -> String {
        context.to_string()
    }
}

/// Error from parsing a [`Context`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseContextError {
    /// The `@` separator is missing.
    #[error("invalid causal context {0:?}; expected a form such as n1:3,n2:5@1500000000.0")]
    Form(String),
    /// The version vector before the `@` is invalid.
    #[error(transparent)]
    Seen(#[from] ParseVectorError),
    /// The timestamp after the `@` is invalid.
    #[error(transparent)]
    Latest(#[from] ParseStampError),
}

impl FromStr for Context {
    type Err = ParseContextError;

    fn from_str(text: &str) -> Result<Self, ParseContextError> {
        let parts = text.split_once('@');
        let (seen, latest) = parts.ok_or_else(|| ParseContextError::Form(text.to_owned()))?;
        Ok(Context { seen: seen.parse()?, latest: latest.parse()? })
    }
}

impl TryFrom<String> for Context {
    type Error = ParseContextError;

    fn try_from(text: String) -> Result<Self, ParseContextError> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::dotted::Dot;
    use crate::replica::NodeId;

    #[test]
    fn context_round_trips_and_invalid_text_is_rejected() {
        let mut context = Context::default();
        assert_eq!(context.to_string().parse(), Ok(context.clone()));
        context.seen.learn(Dot { node: NodeId(2), count: 7 });
        context.latest = Stamp { physical: 5, logical: 1 };
        assert_eq!(context.to_string(), "n2:7@5.1");
        assert_eq!("n2:7@5.1".parse(), Ok(context));
        for text in ["", "n2:7", "n2@1.0", "n2:7+@1.0", "n2:7@1", "@"] {
            assert!(text.parse::<Context>().is_err(), "{text:?}");
        }
    }
}
