//! The interface between a client's retry logic and a store's protocol.

use std::time::Duration;

use crate::operation::Operation;
use crate::retry::Attempt;
use crate::system::BoxFuture;
use crate::system::client_state::ClientProblem;
use crate::system::client_state::SessionId;
use rashomon_nemesis::Node;

use super::Endpoint;

/// A client's connection state, which is kept between operations.
pub trait Connection: Send {
    /// Marks the start of a new operation, which may be sent several times.
    fn begin(&mut self) {}

    /// Sends `operation` to a node once, without retrying.
    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt>;

    /// Returns the node that sent the last response, for connections on which the responding node
    /// can differ from the addressed one.
    fn responding_node(&self) -> Option<Node> {
        None
    }

    /// Returns the connection that this one wraps. The methods below forward to it by default.
    fn wrapped(&mut self) -> Option<&mut dyn Connection> {
        None
    }

    /// Sets the number of the client that owns this connection.
    fn set_client_number(&mut self, number: u64) {
        if let Some(wrapped) = self.wrapped() {
            wrapped.set_client_number(number);
        }
    }

    /// Returns the session in which a request to `endpoint` would run now.
    fn session(&mut self, endpoint: Endpoint) -> SessionKind {
        self.wrapped().map_or(SessionKind::Portable, |wrapped| wrapped.session(endpoint))
    }

    /// Returns whether a compare-and-set may compare versions. A mismatch without a value then shows
    /// only that the key was written again.
    fn compares_versions(&mut self) -> bool {
        self.wrapped().is_some_and(|wrapped| wrapped.compares_versions())
    }

    /// Returns the node that the last response redirected to, if the operation could not be resent
    /// there because it may have taken effect.
    fn take_redirect(&mut self) -> Option<Node> {
        self.wrapped()?.take_redirect()
    }

    /// Returns the latest HTTP response to a smoke test, for its error messages.
    fn smoke_test_response(&mut self) -> Option<String> {
        self.wrapped()?.smoke_test_response()
    }

    /// Returns the connection's own problems since the last call.
    fn take_problems(&mut self) -> Vec<ClientProblem> {
        self.wrapped().map_or_else(Vec::new, |wrapped| wrapped.take_problems())
    }

    /// Ends the connection's sessions after the last operation.
    fn close(&mut self) -> BoxFuture<'_, ()> {
        match self.wrapped() {
            Some(wrapped) => wrapped.close(),
            None => Box::pin(async {}),
        }
    }
}

/// The place where a session's state lives, such as a log position or a causal token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionKind {
    /// The connection carries its state over to other nodes and across reconnections, so the client
    /// has one session.
    Portable,
    /// Requests carry no state, so the store can recognise a session only by the node that it uses.
    AtNode,
    /// The state lives in a server connection, and is lost when that ends.
    Numbered(SessionId),
    /// The state lives in client programs, of which there may be one for each node.
    Program {
        /// Identifies the fetches that continue from each other's position in a log.
        position: SessionId,
        /// Number of times that one of the client's programs was restarted.
        restarts: u64,
    },
}
