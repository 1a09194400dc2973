//! The network of nodes that exchange messages without sockets.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use std::{fmt, io};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::Node;
use tokio::sync::oneshot;

use super::context::NodeContext;
use super::nodes::{Nodes, Target};
use super::{Embedded, lock};

/// The longest time after which a caller notices that a message was lost, in milliseconds.
const LOSS_DELAY_MAX_MS: u64 = 500;

/// One node's connection to the nodes of type `E`, from [`Setup::network`](super::Setup::network).
///
/// A message is a closure, which runs in a task of the receiver: it waits while the receiver is
/// paused, and ends when that is killed. It obeys the faults of the link in its direction. A link
/// loses some messages without notice. So does a receiver that is down or still starting when they
/// arrive. A node may send messages to itself.
pub struct Network<E> {
    nodes: Weak<Nodes<E>>,
    sender: Arc<NodeContext>,
    /// Chooses the delays of failed calls.
    rng: Arc<Mutex<ChaCha8Rng>>,
}

impl<E: Embedded> Network<E> {
    pub(super) fn new(nodes: &Arc<Nodes<E>>, sender: Arc<NodeContext>) -> Self {
        let rng = Arc::new(Mutex::new(ChaCha8Rng::seed_from_u64(sender.seed)));
        Network { nodes: Arc::downgrade(nodes), sender, rng }
    }

    /// Sends a message: runs `receive` on the node `to`, and ignores its result. Never waits.
    /// The messages that one node sends to another run in that order.
    ///
    /// `receive` must be `Clone` so that it cannot carry a one-shot channel, through which a response
    /// would bypass the link back. Use [`call`](Self::call) for that.
    pub fn send<R>(&self, to: Node, receive: impl FnOnce(&E) -> R + Clone + Send + 'static) {
        self.transmit(to, |target| target.deliver(|peer| drop(receive(peer))));
    }

    /// Sends a request: runs `handle` on the node `to`, and returns its result. Requests are handled
    /// concurrently, in no fixed order. Dropping the future does not withdraw the request.
    ///
    /// # Errors
    /// Fails some time after the request or the response is lost, so the request may have been
    /// handled. There is no timeout for a peer that is paused or slow.
    pub async fn call<F>(
        &self,
        to: Node,
        handle: impl FnOnce(Arc<E>) -> F + Send + 'static,
    ) -> io::Result<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let (respond, response) = oneshot::channel();
        let nodes = self.nodes.clone();
        let link_back = (to, self.sender.node);
        self.transmit(to, move |target| {
            let mut task = target.spawn(async move |peer| handle(peer).await);
            tokio::spawn(async move {
                if let Some((result, nodes)) = task.join().await.zip(nodes.upgrade()) {
                    lock(&nodes.links[&link_back]).send(move || drop(respond.send(result)));
                }
            });
        });
        if let Ok(result) = response.await {
            return Ok(result);
        }
        let delay_ms = lock(&self.rng).random_range(1..=LOSS_DELAY_MAX_MS);
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("no response from {to}")))
    }

    /// Calls `deliver` on the harness's runtime when a message reaches `to`. It is dropped if the
    /// message is lost.
    fn transmit(&self, to: Node, deliver: impl FnOnce(Target<E>) + Send + 'static) {
        let Some(nodes) = self.nodes.upgrade().filter(|_| !self.sender.is_killed()) else { return };
        let Some(link) = nodes.links.get(&(self.sender.node, to)) else { return };
        let receivers = self.nodes.clone();
        lock(link).send(move || {
            if let Some(target) = receivers.upgrade().and_then(|nodes| nodes.target(to)) {
                deliver(target);
            }
        });
    }
}

impl<E> Clone for Network<E> {
    fn clone(&self) -> Self {
        Network { nodes: self.nodes.clone(), sender: self.sender.clone(), rng: self.rng.clone() }
    }
}

impl<E> fmt::Debug for Network<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").field("node", &self.sender.node).finish_non_exhaustive()
    }
}
