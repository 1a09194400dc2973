//! The network of nodes that exchange messages without sockets.

use std::panic::Location;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use std::{fmt, io};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::inject::link::messages::MessageLink;
use rashomon_nemesis::{MessageKind, Node};
use tokio::sync::oneshot;
use tracing::Level;

use super::context::{Machine, NodeContext};
use super::nodes::{Nodes, Target};
use super::signals::Origin;
use super::{Embedded, lock};

/// The longest time after which a caller notices that a message was lost, in milliseconds.
const LOSS_DELAY_MAX_MS: u64 = 500;
/// The target of the log lines about messages.
const LOG_TARGET: &str = "rashomon::network";

/// Runs when a message arrives.
type Delivery = Box<dyn FnOnce() + Send>;

/// One node's connection to the nodes of type `E`, from [`Setup::network`](super::Setup::network).
///
/// A message is a closure, which runs in a task of the receiver: it waits while the receiver is
/// paused, and ends when that is killed. It obeys the faults of the link in its direction. A link
/// loses some messages without notice. So does a receiver that is down or still starting when they
/// arrive. A node may send messages to itself.
///
/// `RUST_LOG=info,rashomon::network=debug` logs each lost message with the place that sent it, and
/// `trace` also logs those that arrive.
pub struct Network<E> {
    nodes: Weak<Nodes<E>>,
    sender: Arc<NodeContext>,
    /// Chooses the delays of failed calls.
    rng: Arc<Mutex<ChaCha8Rng>>,
    /// The kind of this handle's messages.
    label: Option<&'static str>,
}

impl<E: Embedded> Network<E> {
    pub(super) fn new(nodes: &Arc<Nodes<E>>, sender: Arc<NodeContext>) -> Self {
        let rng = Arc::new(Mutex::new(ChaCha8Rng::seed_from_u64(sender.seed)));
        Network { nodes: Arc::downgrade(nodes), sender, rng, label: None }
    }

    /// Returns the same network, for messages of the kind `label`, such as `vote`. The responses to its
    /// calls are of the kind `vote-response`. Faults drop or delay one kind at a time.
    ///
    /// Without a label, a message's kind is the line of code that sends it.
    #[must_use]
    pub fn kind(&self, label: &'static str) -> Self {
        Network { label: Some(label), ..self.clone() }
    }

    /// Sends a message: runs `receive` on the node `to`, and ignores its result. Never waits.
    /// The messages that one node sends to another run in that order, unless the store
    /// [allows reordering](Embedded::ALLOWS_REORDERING).
    ///
    /// `receive` must be `Clone` so that it cannot carry a one-shot channel, through which a response
    /// would bypass the link back. Use [`call`](Self::call) for that.
    #[track_caller]
    pub fn send<R>(&self, to: Node, receive: impl FnOnce(&E) -> R + Clone + Send + 'static) {
        let send =
            if E::ALLOWS_REORDERING { MessageLink::send_unordered } else { MessageLink::send };
        self.transmit("message", to, Location::caller(), send, |target| {
            target.deliver(|peer| drop(receive(peer)));
        });
    }

    /// Sends a request: runs `handle` on the node `to`, and returns its result. Requests and responses
    /// may overtake each other, and are handled concurrently. Dropping the future does not withdraw the request.
    ///
    /// # Errors
    /// Fails some time after the request or the response is lost, so the request may have been
    /// handled. There is no timeout for a peer that is paused or slow.
    #[track_caller]
    pub fn call<F>(
        &self,
        to: Node,
        handle: impl FnOnce(Arc<E>) -> F + Send + 'static,
    ) -> impl Future<Output = io::Result<F::Output>>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        // An `async fn` cannot see its caller.
        self.call_from(Location::caller(), to, handle)
    }

    async fn call_from<F>(
        &self,
        place: &'static Location<'static>,
        to: Node,
        handle: impl FnOnce(Arc<E>) -> F + Send + 'static,
    ) -> io::Result<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let (respond, response) = oneshot::channel();
        let nodes = self.nodes.clone();
        let caller = self.sender.clone();
        let origin = self.origin(place);
        self.transmit("request", to, place, MessageLink::send_unordered, move |target| {
            let callee = target.context.clone();
            let mut task = target.spawn(async move |peer| handle(peer).await);
            tokio::spawn(async move {
                let Some((result, nodes)) = task.join().await.zip(nodes.upgrade()) else { return };
                let kind = nodes.signals.on_message(origin, true);
                let envelope = Envelope::new("response", kind, &callee, caller.node, place);
                let Some(link) = nodes.link(to, caller.node) else { return };
                lock(&link).send_unordered(kind, move || {
                    if !caller.is_killed() {
                        envelope.open(&caller);
                    }
                    drop(respond.send(result));
                });
            });
        });
        if let Ok(result) = response.await {
            return Ok(result);
        }
        let delay_ms = lock(&self.rng).random_range(1..=LOSS_DELAY_MAX_MS);
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("no response from {to}")))
    }

    fn origin(&self, place: &'static Location<'static>) -> Origin {
        self.label.map_or(Origin::Place(place), Origin::Label)
    }

    /// Calls `deliver` on the harness's runtime when a message reaches its receiver. It is dropped if
    /// the message is lost. The log calls the message a `noun`.
    fn transmit(
        &self,
        noun: &'static str,
        to: Node,
        place: &'static Location<'static>,
        send: fn(&mut MessageLink, MessageKind, Delivery),
        deliver: impl FnOnce(Target<E>) + Send + 'static,
    ) {
        let Some(nodes) = self.nodes.upgrade().filter(|_| !self.sender.is_killed()) else { return };
        let kind = nodes.signals.on_message(self.origin(place), false);
        let envelope = Envelope::new(noun, kind, &self.sender, to, place);
        let Some(link) = nodes.link(self.sender.node, to) else { return };
        let receivers = self.nodes.clone();
        let arrive = move || {
            if let Some(target) = receivers.upgrade().and_then(|nodes| nodes.target(envelope.to)) {
                envelope.open(&target.context);
                deliver(target);
            }
        };
        send(&mut lock(&link), kind, Box::new(arrive));
    }
}

/// Travels with a message, and logs its arrival. One that is dropped unopened logs the loss.
struct Envelope {
    noun: &'static str,
    kind: MessageKind,
    sender: Arc<Machine>,
    to: Node,
    /// The call that sent the message, or the request that it answers.
    place: &'static Location<'static>,
    is_open: bool,
}

impl Envelope {
    fn new(
        noun: &'static str,
        kind: MessageKind,
        sender: &NodeContext,
        to: Node,
        place: &'static Location<'static>,
    ) -> Self {
        Envelope { noun, kind, sender: sender.machine.clone(), to, place, is_open: false }
    }

    fn open(mut self, receiver: &NodeContext) {
        self.is_open = true;
        self.log(&receiver.machine, Level::TRACE, "delivered");
    }

    fn log(&self, machine: &Machine, level: Level, outcome: &str) {
        if machine.log.is_enabled(LOG_TARGET, level) {
            let Envelope { noun, kind, sender, to, place, .. } = self;
            let from = sender.node;
            let label = if kind.is_place() { String::new() } else { format!(" {kind}") };
            let text = format_args!(
                "{LOG_TARGET}: {outcome} {noun}{label} {from} -> {to}, sent at {place}"
            );
            machine.log.write(level, text);
        }
    }
}

impl Drop for Envelope {
    fn drop(&mut self) {
        if !self.is_open {
            self.log(&self.sender, Level::DEBUG, "lost");
        }
    }
}

impl<E> Clone for Network<E> {
    fn clone(&self) -> Self {
        Network {
            nodes: self.nodes.clone(),
            sender: self.sender.clone(),
            rng: self.rng.clone(),
            label: self.label,
        }
    }
}

impl<E> fmt::Debug for Network<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").field("node", &self.sender.node).finish_non_exhaustive()
    }
}
