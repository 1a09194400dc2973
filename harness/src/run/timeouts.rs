//! Timeouts for calls into a system, so that an unresponsive system cannot block a run forever.
//!
//! These are a safety net, and are longer than the timeouts that systems apply themselves.

use std::time::Duration;

use tokio::time::timeout;

use crate::system::{BoxFuture, SystemError};

/// The timeout for each kind of call into the system under test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallTimeouts {
    /// Timeout for starting the cluster, until all nodes serve requests.
    pub(crate) start: Duration,
    /// Extra time allowed for a client to return, beyond the plan's operation timeout.
    pub(crate) operation: Duration,
    /// Timeout for a status query, membership change or leadership transfer.
    pub(crate) query: Duration,
    /// Timeout for injecting or healing a fault, which may include restarting a node.
    pub(crate) action: Duration,
    /// Timeout for stopping all processes.
    pub(crate) stop: Duration,
}

impl Default for CallTimeouts {
    fn default() -> Self {
        CallTimeouts {
            start: Duration::from_secs(900),
            operation: Duration::from_secs(30),
            query: Duration::from_secs(30),
            action: Duration::from_secs(300),
            stop: Duration::from_secs(60),
        }
    }
}

/// Awaits `call`, and fails with [`SystemError::TooLate`] if it takes longer than `limit`.
pub(crate) async fn with_timeout<T>(
    limit: Duration,
    what: impl FnOnce() -> String,
    call: BoxFuture<'_, Result<T, SystemError>>,
) -> Result<T, SystemError> {
    let timed_out = |_| SystemError::TooLate { what: what(), seconds: limit.as_secs_f64() };
    timeout(limit, call).await.unwrap_or_else(|elapsed| Err(timed_out(elapsed)))
}
