//! A link that carries whole messages between two nodes in this process, instead of bytes.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::fault_state::{FaultWatcher, LinkMode, add_to_counter};
use super::relay::DELAY_FACTORS;
use crate::language::fault::link_fault::LinkFault;
use crate::language::fault::message_kind::MessageKind;
use crate::language::fault::node_fault::Percent;

/// The delay of a healthy link, in milliseconds. It varies so that seeds order events differently.
const LATENCY_MS: RangeInclusive<u64> = 0..=2;
/// The longest time for which a delay outlasts its fault. A stale message may reveal a bug, but the link
/// counts as healthy again, and a majority must be able to meet its deadline over it.
const DELAY_AFTER_HEAL_MAX: Duration = Duration::from_secs(1);

/// Delivers messages, unless a fault drops them. Each counts as one byte of traffic. A message
/// has no size or connection, so `limit` and `half-open` have no effect.
#[derive(Debug)]
pub struct MessageLink {
    faults: FaultWatcher,
    rng: ChaCha8Rng,
    /// The runtime on which messages travel, which no fault of a node affects.
    runtime: Handle,
    queue: Arc<Queue>,
}

/// The order of delivery. Only the first message waits for a `hold`, so that order is deterministic.
#[derive(Debug, Default)]
struct Queue {
    /// Closes when the latest message has left.
    latest: Mutex<Option<oneshot::Receiver<()>>>,
}

/// A message's place in a [`Queue`], which it leaves when this is dropped.
struct Place {
    previous: Option<oneshot::Receiver<()>>,
    _own: oneshot::Sender<()>,
}

impl Queue {
    #[inline]
    fn join(&self) -> Place {
        let (own, has_left) = oneshot::channel();
        let previous = self.latest.lock().replace(has_left);
        Place { previous, _own: own }
    }
}

impl MessageLink {
    pub(super) fn new(faults: FaultWatcher, seed: u64) -> Self {
        let rng = ChaCha8Rng::seed_from_u64(seed);
        MessageLink { faults, rng, runtime: Handle::current(), queue: Arc::default() }
    }

    /// Calls `deliver` when the message of this `kind` arrives, or drops it if the message is lost. It
    /// overtakes no other message that was sent with this method, not even one of a delayed kind.
    pub fn send(&mut self, kind: MessageKind, deliver: impl FnOnce() + Send + 'static) {
        self.transmit(kind, Some(self.queue.join()), Box::new(deliver));
    }

    /// Like [`send`](Self::send), but later messages may overtake this one.
    pub fn send_unordered(&mut self, kind: MessageKind, deliver: impl FnOnce() + Send + 'static) {
        self.transmit(kind, None, Box::new(deliver));
    }

    /// A message without a `place` joins the queue after its delay.
    #[inline]
    fn transmit(
        &mut self,
        kind: MessageKind,
        place: Option<Place>,
        deliver: Box<dyn FnOnce() + Send>,
    ) {
        let mut faults = self.faults.clone();
        let sent = faults.state();
        let (is_dropped, slow) = match faults.fault_of_kind(kind) {
            Some(LinkFault::Delay(_, by)) => (false, sent.impairments.slow.saturating_add(by)),
            fault => (fault.is_some(), sent.impairments.slow),
        };
        let is_unlucky =
            |chance: Percent| self.rng.random_range(0..Percent::WHOLE.get()) < chance.get();
        let is_lost = sent.mode == LinkMode::Cut
            || is_dropped
            || sent.impairments.lose.is_some_and(is_unlucky)
            || faults.take_pending_reset();
        let slowdown = slow.mul_f64(self.rng.random_range(DELAY_FACTORS));
        let delay = Duration::from_millis(self.rng.random_range(LATENCY_MS)) + slowdown;
        if is_lost || sent.mode == LinkMode::Hold || !slowdown.is_zero() {
            add_to_counter(&faults.shared.stopped_bytes, 1);
        }
        let queue = self.queue.clone();
        self.runtime.spawn(async move {
            if delay <= DELAY_AFTER_HEAL_MAX {
                sleep(delay).await;
            } else {
                let shortened = async {
                    faults.wait_until_healed(sent).await;
                    sleep(DELAY_AFTER_HEAL_MAX).await;
                };
                let _ = timeout(delay, shortened).await;
            }
            let mut place = place.unwrap_or_else(|| queue.join());
            if let Some(previous) = place.previous.take() {
                let _ = previous.await;
            }
            let is_open = !is_lost && faults.wait_until_unblocked().await.is_some();
            if is_open && faults.state().cuts == sent.cuts {
                deliver();
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inject::link::Links;
    use crate::language::nodes::Node;

    #[tokio::test(start_paused = true)]
    async fn a_message_in_flight_survives_a_hold_but_not_a_cut() {
        let link = (Node(1), Node(2));
        for (fault, arrives) in [(LinkFault::Hold, true), (LinkFault::Cut, false)] {
            let mut links = Links::empty();
            let mut messages: MessageLink = links.message_link(link, 1);
            let (sender, receiver) = tokio::sync::oneshot::channel();
            messages.send(MessageKind::Named("vote"), move || sender.send(()).unwrap());
            links.inject(fault, &[link].into_iter().collect()).unwrap();
            links.heal();
            assert_eq!(receiver.await.is_ok(), arrives, "{fault:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_delay_ends_a_second_after_its_fault() {
        let (link, vote) = ((Node(1), Node(2)), MessageKind::Named("vote"));
        let long = Duration::from_secs(60);
        for fault in [LinkFault::Slow(long), LinkFault::Delay(vote, long)] {
            let mut links = Links::empty();
            let mut messages = links.message_link(link, 1);
            links.inject(fault, &[link].into_iter().collect()).unwrap();
            let (sender, receiver) = tokio::sync::oneshot::channel();
            let start = tokio::time::Instant::now();
            messages.send(vote, move || sender.send(start.elapsed()).unwrap());
            sleep(Duration::from_secs(5)).await;
            links.heal();
            assert_eq!(receiver.await.unwrap().as_secs(), 6, "{fault:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_fault_on_one_kind_spares_the_others_and_keeps_a_promised_order() {
        let link = (Node(1), Node(2));
        let [vote, append] = ["vote", "append"].map(MessageKind::Named);
        let delay = LinkFault::Delay(vote, Duration::from_secs(1));
        for (fault, is_ordered, expected) in [
            (LinkFault::Drop(vote), true, vec![append]),
            (delay, true, vec![vote, append]),
            (delay, false, vec![append, vote]),
        ] {
            let mut links = Links::empty();
            let mut messages = links.message_link(link, 1);
            links.inject(fault, &[link].into_iter().collect()).unwrap();
            let arrived = Arc::new(Mutex::new(Vec::new()));
            let mut send = |kind| {
                let arrived = arrived.clone();
                let deliver = move || arrived.lock().push(kind);
                match is_ordered {
                    true => messages.send(kind, deliver),
                    false => messages.send_unordered(kind, deliver),
                }
            };
            send(vote);
            send(append);
            sleep(Duration::from_secs(2)).await;
            assert_eq!(std::mem::take(&mut *arrived.lock()), expected, "{fault:?}");

            assert!(links.heal()[0].took_effect());
            send(vote);
            sleep(Duration::from_millis(10)).await;
            assert_eq!(*arrived.lock(), [vote]);
        }
    }
}
