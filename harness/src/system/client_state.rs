//! What a client reports about its session and its own errors.

use super::Node;

/// Identifies one of a client's sessions, such as a connection or a running client program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionId {
    /// The node that the session belongs to, unless it can reach several.
    pub node: Option<Node>,
    /// Distinguishes the client's sessions with the same `node`.
    pub number: u64,
}

/// A problem of a client rather than of the store, such as a client program that crashed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientProblem {
    /// What happened. The summary counts the problems of each kind.
    pub kind: ProblemKind,
    /// The details of this occurrence, and the remedy.
    pub detail: String,
    /// The consequence for the run.
    pub effect: ProblemEffect,
}

/// The kind of a [`ClientProblem`]. Its text is the start of a line in the summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[allow(missing_docs, reason = "the text describes each kind")]
pub enum ProblemKind {
    #[error("a client reconnected, restarted or changed nodes, and so changed its session")]
    ChangedSession,
    #[error("a redirect left a write indeterminate")]
    AmbiguousRedirect,
    #[error("a response had neither Content-Length nor chunked encoding")]
    NoLength,
    #[error("a response was not valid JSON, and so was not used")]
    NotJson,
    #[error("a response could not be decoded")]
    Undecodable,
    #[error("a response had two contradictory meanings, and so was not used")]
    Contradictory,
    #[error("status 202 left an operation indeterminate")]
    OnlyAccepted,
    #[error("an update got another answer than in the smoke test, and so is indeterminate")]
    UnusualForm,
    #[error("a result could mean two written values, and so was not used")]
    TwoValues,
    #[error("a successful response had no valid result")]
    NoValidResult,
    #[error("a key could not be sent")]
    UnsendableKey,
    #[error("the client program could not be started")]
    ProgramNotStarted,
    #[error("the client program exited")]
    ProgramExited,
    #[error("the client program timed out and was restarted")]
    ProgramTimedOut,
    #[error("the client program printed unreadable output")]
    UnreadableOutput,
    #[error("the client program printed an invalid response")]
    InvalidResponse,
    #[error("the client program printed an extra line")]
    ExtraLine,
    #[error("the client program printed an extra response")]
    ExtraResponse,
    #[error("an extra response of the client program could not be ruled out")]
    PossiblyShifted,
}

/// The consequence of a [`ClientProblem`], besides its line in the summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemEffect {
    /// The operation's recorded outcome already accounts for the problem.
    Harmless,
    /// The problem may hide a violation, so the run cannot be VALID.
    Inconclusive,
    /// The client's outcomes since this instant may belong to other operations. They are discarded,
    /// and the run cannot be VALID.
    DiscardsOutcomesSince(std::time::Instant),
}
