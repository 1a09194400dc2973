//! The network of the lab tests, which loses, delays and counts messages as MIT's tests do.
//!
//! MIT's tests use RPCs. Here the request and the response are separate messages, each of which may
//! be lost or delayed. An RPC is counted when its request is delivered.

use std::cell::RefCell;
use std::rc::Rc;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_stores::internal::raft::log::Entry;
use rashomon_stores::internal::raft::message::{Body, Message};
use rashomon_stores::replica::NodeId;

use super::MILLISECOND;
use crate::scenario::environment::Environment;
use crate::world::network::{Delivery, DeliveryPolicy};

/// The network's settings and counters.
#[derive(Clone, Debug)]
pub(super) struct NetworkState {
    /// Whether messages may be lost or delayed.
    pub(super) unreliable: bool,
    /// Whether most responses get a long delay.
    pub(super) reordering: bool,
    /// Number of RPCs delivered to each node.
    pub(super) calls: Vec<u64>,
    /// Total size of the delivered messages, in bytes.
    pub(super) bytes: u64,
}

/// Probability that an unreliable network loses a request or a response.
pub(super) const LOSS_PROBABILITY: f64 = 0.1;

/// Maximum extra delay of a request on an unreliable network, in nanoseconds.
pub(super) const DELAY_MAX: u64 = 26 * MILLISECOND;

impl NetworkState {
    /// Creates the state of a network with `nodes` nodes.
    pub(super) fn new(nodes: usize, unreliable: bool) -> Self {
        NetworkState { unreliable, reordering: false, calls: vec![0; nodes], bytes: 0 }
    }
}

/// Decides message loss and delay from the shared network settings, which a test may change while
/// it runs.
#[derive(Debug)]
pub(super) struct LabDeliveryPolicy(pub(super) Rc<RefCell<NetworkState>>);

impl DeliveryPolicy<Message> for LabDeliveryPolicy {
    fn decide(&mut self, message: &Message, rng: &mut ChaCha8Rng) -> Delivery {
        let network_state = self.0.borrow();
        if network_state.unreliable && rng.random_bool(LOSS_PROBABILITY) {
            return Delivery::Lost;
        }
        let mut delay = Environment::FAULT_FREE.latency.sample(rng);
        if network_state.unreliable && message.body.is_request() {
            delay += rng.random_range(0..=DELAY_MAX);
        }
        if network_state.reordering && !message.body.is_request() && rng.random_range(0..900) < 600
        {
            let longest = rng.random_range(1..=2_000);
            delay += (200 + rng.random_range(0..longest)) * MILLISECOND;
        }
        Delivery::Arrives(delay, None)
    }

    fn on_delivered(&mut self, to: NodeId, message: &Message) {
        let mut network_state = self.0.borrow_mut();
        network_state.calls[usize::from(to.0) - 1] += u64::from(message.body.is_request());
        network_state.bytes += message_size(message);
    }
}

/// Returns a message's size in bytes: its payload, plus the same fixed overhead as a log entry.
fn message_size(message: &Message) -> u64 {
    const OVERHEAD: usize = 64;
    let payload = match &message.body {
        Body::Append { entries, .. } => entries.iter().map(Entry::size).sum(),
        Body::InstallSnapshot { chunk, .. } => chunk.text.len(),
        _ => 0,
    };
    (OVERHEAD + payload) as u64
}
