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
    /// What happened, such as `the client program exited`. The summary counts equal texts.
    pub what: &'static str,
    /// The details of this occurrence, and the remedy.
    pub detail: String,
    /// The consequence for the run.
    pub effect: ProblemEffect,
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
