//! The failures of TLS connections, which exist with and without the feature `tls`.

/// The reason why a request over TLS has no response.
#[derive(Debug, thiserror::Error)]
#[cfg_attr(not(feature = "tls"), allow(dead_code))]
pub(crate) enum SendError {
    /// No TCP connection was made.
    #[error("{0}")]
    NotConnected(String),
    /// The request was invalid or the handshake failed, so the server cannot have received the request.
    #[error("{0}")]
    NotSent(String),
    /// The server may have received the request.
    #[error("{0}")]
    Interrupted(String),
}
