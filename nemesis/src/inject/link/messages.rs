//! A link that carries whole messages between two nodes in this process, instead of bytes.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use super::fault_state::{FaultWatcher, LinkMode, add_to_counter};
use super::relay::DELAY_FACTORS;
use crate::language::fault::node_fault::Percent;

/// The delay of a healthy link, in milliseconds. It varies so that seeds order events differently.
const LATENCY_MS: RangeInclusive<u64> = 0..=2;

/// Delivers messages in order, unless a fault drops them. Each counts as one byte of traffic. A
/// message has no size or connection, so `limit` and `half-open` have no effect.
#[derive(Debug)]
#[doc(hidden)]
pub struct MessageLink {
    faults: FaultWatcher,
    rng: ChaCha8Rng,
    /// The runtime on which messages travel, which no fault of a node affects.
    runtime: Handle,
    /// The task of the latest message, for which the next one waits.
    previous: Option<JoinHandle<()>>,
}

impl MessageLink {
    pub(super) fn new(faults: FaultWatcher, seed: u64) -> Self {
        let rng = ChaCha8Rng::seed_from_u64(seed);
        MessageLink { faults, rng, runtime: Handle::current(), previous: None }
    }

    /// Calls `deliver` when the message arrives, or drops it if the message is lost.
    pub fn send(&mut self, deliver: impl FnOnce() + Send + 'static) {
        let mut faults = self.faults.clone();
        let sent = faults.state();
        let is_unlucky =
            |chance: Percent| self.rng.random_range(0..Percent::WHOLE.get()) < chance.get();
        let is_lost = sent.mode == LinkMode::Cut
            || sent.impairments.lose.is_some_and(is_unlucky)
            || faults.take_pending_reset();
        let slowdown = sent.impairments.slow.mul_f64(self.rng.random_range(DELAY_FACTORS));
        let delay = Duration::from_millis(self.rng.random_range(LATENCY_MS)) + slowdown;
        if is_lost || sent.mode == LinkMode::Hold || !slowdown.is_zero() {
            add_to_counter(&faults.shared.stopped_bytes, 1);
        }
        let previous = self.previous.take();
        self.previous = Some(self.runtime.spawn(async move {
            tokio::time::sleep(delay).await;
            if let Some(previous) = previous {
                let _ = previous.await;
            }
            let is_open = !is_lost && faults.wait_until_unblocked().await.is_some();
            if is_open && faults.state().cuts == sent.cuts {
                deliver();
            }
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inject::link::Links;
    use crate::{LinkFault, Node};

    #[tokio::test(start_paused = true)]
    async fn a_message_in_flight_survives_a_hold_but_not_a_cut() {
        let link = (Node(1), Node(2));
        for (fault, arrives) in [(LinkFault::Hold, true), (LinkFault::Cut, false)] {
            let mut links = Links::empty();
            let mut messages: MessageLink = links.message_link(link, 1);
            let (sender, receiver) = tokio::sync::oneshot::channel();
            messages.send(move || sender.send(()).unwrap());
            links.inject(fault, &[link].into_iter().collect()).unwrap();
            links.heal();
            assert_eq!(receiver.await.is_ok(), arrives, "{fault:?}");
        }
    }
}
