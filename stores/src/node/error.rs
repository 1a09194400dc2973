//! Errors from starting or running a node.

use std::net::SocketAddr;

use super::config::ConfigError;
use super::event_loop::EventLoopError;
use super::storage::StorageError;
use super::trace_file::TraceError;
use crate::replica::RecoverError;

/// An error that prevents a node from starting, or stops it.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The configuration is invalid.
    #[error("invalid node configuration: {0}")]
    Config(#[from] ConfigError),
    /// The listen address cannot be bound.
    #[error("cannot listen on {address}; is another process using it?")]
    Listen {
        /// The configured listen address.
        address: SocketAddr,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The node's database cannot be opened, read or written.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The storage thread ended without reporting an error.
    #[error("the storage thread ended unexpectedly")]
    StorageGone,
    /// The node's event trace file cannot be written.
    #[error(transparent)]
    Trace(#[from] TraceError),
    /// The protocol cannot recover its state from the stored records.
    #[error("cannot recover from the data directory: {0}")]
    Recover(#[from] RecoverError),
    /// The HTTP client for peer connections cannot be created.
    #[error("cannot create the HTTP client for peer connections")]
    Links(#[source] reqwest::Error),
    /// The HTTP server failed.
    #[error("the node's HTTP server failed")]
    Serve(#[source] std::io::Error),
    /// A task of the node panicked: a bug.
    #[error("a task of the node panicked; this is a bug: {0}")]
    Panic(#[source] tokio::task::JoinError),
}

impl From<EventLoopError> for NodeError {
    fn from(error: EventLoopError) -> Self {
        match error {
            EventLoopError::Storage(error) => NodeError::Storage(error),
            EventLoopError::StorageGone => NodeError::StorageGone,
            EventLoopError::Trace(error) => NodeError::Trace(error),
        }
    }
}
