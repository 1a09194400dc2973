//! Connection attempts that continue in the background after the operation that started them has
//! timed out.
//!
//! A server that is busy, or slowed down by `ptrace`, may need longer than the operation timeout to
//! accept a connection. If each operation started a new attempt, no client would ever connect, and
//! the abandoned attempts would keep the server busy.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;

/// The age at which a connection attempt is abandoned. After a partition heals, a new attempt
/// succeeds sooner than the old one's next TCP retransmission.
const MAX_ATTEMPT_AGE: Duration = Duration::from_secs(5);

/// The pending connection attempts of one client, at most one per server. `T` is the result of an
/// attempt.
#[derive(Debug)]
pub(crate) struct PendingConnections<T>(Vec<PendingAttempt<T>>);

#[derive(Debug)]
struct PendingAttempt<T> {
    address: SocketAddr,
    started: Instant,
    task: JoinHandle<T>,
}

impl<T> Drop for PendingAttempt<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<T> Default for PendingConnections<T> {
    fn default() -> Self {
        PendingConnections(Vec::new())
    }
}

impl<T: Send + 'static> PendingConnections<T> {
    /// Waits up to `limit` for the pending connection attempt to `address`. If none is pending,
    /// spawns `open` as a new attempt. Returns `None` if the attempt has not finished.
    pub(crate) async fn wait(
        &mut self,
        address: SocketAddr,
        limit: Duration,
        open: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        self.0.retain(|pending| pending.started.elapsed() < MAX_ATTEMPT_AGE);
        let existing = self.0.iter().position(|pending| pending.address == address);
        let index = existing.unwrap_or_else(|| {
            let (started, task) = (Instant::now(), tokio::spawn(open));
            self.0.push(PendingAttempt { address, started, task });
            self.0.len() - 1
        });
        let result = tokio::time::timeout(limit, &mut self.0[index].task).await.ok()?;
        self.0.swap_remove(index);
        result.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_pending_connection_attempt_is_reused_until_it_expires() {
        let (mut connecting, address) = (PendingConnections::default(), ([10, 0, 0, 1], 1).into());
        for (started, expected) in [
            (Instant::now() + Duration::from_secs(3_600), "first"),
            (Instant::now().checked_sub(MAX_ATTEMPT_AGE).unwrap(), "second"),
        ] {
            let (accept, accepted) = tokio::sync::oneshot::channel();
            let first = async { accepted.await.unwrap() };
            assert_eq!(connecting.wait(address, Duration::ZERO, first).await, None);
            connecting.0[0].started = started;
            accept.send("first").unwrap();
            let result = connecting.wait(address, Duration::MAX, async { "second" }).await;
            assert_eq!(result, Some(expected));
        }
    }
}
