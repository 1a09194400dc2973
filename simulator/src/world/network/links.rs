//! Link faults injected by the schedule. A link can be cut, made to hold messages until it heals,
//! or degraded.

use std::collections::BTreeMap;
use std::io;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{Grudge, LinkFault, Percent, Rate};
use rashomon_stores::replica::NodeId;
use serde::Serialize;

/// Time for which a sender keeps using a half-open connection, in nanoseconds. It matches the time
/// that a live node waits for a peer to accept a message before it drops the connection.
const HALF_OPEN_TIMEOUT: u64 = 300_000_000;

/// A set of directed links, stored as one bitset of receivers per sender.
#[derive(Clone, Debug, Default)]
struct LinkSet(Vec<Vec<u64>>);

impl LinkSet {
    fn insert_all(&mut self, grudge: &Grudge) {
        for (from, to) in grudge.links() {
            let (from, word) = (usize::from(from.0), usize::from(to.0) / 64);
            if self.0.len() <= from {
                self.0.resize(from + 1, Vec::new());
            }
            let receivers = &mut self.0[from];
            if receivers.len() <= word {
                receivers.resize(word + 1, 0);
            }
            receivers[word] |= 1 << (to.0 % 64);
        }
    }

    #[inline]
    fn contains(&self, from: NodeId, to: NodeId) -> bool {
        let receivers = self.0.get(usize::from(from.0));
        let word = receivers.and_then(|receivers| receivers.get(usize::from(to.0) / 64));
        word.is_some_and(|word| word & (1 << (to.0 % 64)) != 0)
    }
}

/// The faults of a link that still passes messages: delay, loss, a rate limit or a broken
/// connection.
#[derive(Clone, Copy, Debug, Default)]
struct DegradedLink {
    /// Mean extra delay of a message, in nanoseconds.
    delay: u64,
    loss: Option<Percent>,
    limit: Option<Rate>,
    /// Time until which a rate-limited link is busy with earlier messages.
    busy_until: u64,
    /// Whether the next message is lost to a connection reset.
    reset_pending: bool,
    /// Time until which messages are lost to a half-open connection.
    half_open_until: u64,
}

/// The effect of link faults on one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkOutcome {
    /// The message is sent, with this extra delay in nanoseconds.
    Open(u64),
    /// The message is lost.
    Lost,
    /// The message is queued until the link heals.
    Held,
}

/// The active faults of all links.
#[derive(Clone, Debug, Default)]
pub(super) struct LinkFaults {
    cut: LinkSet,
    hold: LinkSet,
    degraded: BTreeMap<(NodeId, NodeId), DegradedLink>,
}

impl LinkFaults {
    /// Injects `fault` into the directed links listed in `grudge`.
    pub(super) fn inject(&mut self, fault: LinkFault, grudge: &Grudge, now: u64) {
        match fault {
            LinkFault::Cut => self.cut.insert_all(grudge),
            LinkFault::Hold => self.hold.insert_all(grudge),
            _ => {
                for (from, to) in grudge.links() {
                    let degradation =
                        self.degraded.entry((NodeId(from.0), NodeId(to.0))).or_default();
                    degradation.inject(fault, now);
                }
            }
        }
    }

    /// Returns `true` if the link is cut.
    #[inline]
    pub(super) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.contains(from, to)
    }

    /// Returns `true` if the link queues messages until it heals.
    #[inline]
    pub(super) fn is_held(&self, from: NodeId, to: NodeId) -> bool {
        self.hold.contains(from, to)
    }

    /// Applies the link's faults to a message sent at `now`.
    #[inline]
    pub(super) fn transmit<M: Serialize>(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: &M,
        now: u64,
        rng: &mut ChaCha8Rng,
    ) -> LinkOutcome {
        if self.is_cut(from, to) {
            return LinkOutcome::Lost;
        }
        if self.is_held(from, to) {
            return LinkOutcome::Held;
        }
        match self.degraded.get_mut(&(from, to)) {
            Some(degradation) => degradation.transmit(message, now, rng),
            None => LinkOutcome::Open(0),
        }
    }
}

impl DegradedLink {
    fn inject(&mut self, fault: LinkFault, now: u64) {
        match fault {
            LinkFault::Slow(by) => {
                self.delay = u64::try_from(by.as_nanos()).unwrap_or(u64::MAX / 4);
            }
            LinkFault::Lose(chance) => self.loss = Some(chance),
            LinkFault::Limit(rate) => self.limit = Some(rate),
            LinkFault::Reset => self.reset_pending = true,
            LinkFault::HalfOpen => self.half_open_until = now.saturating_add(HALF_OPEN_TIMEOUT),
            LinkFault::Cut | LinkFault::Hold => {}
            // No scenario has these faults; see `Schedule::check_simulated`.
            LinkFault::Drop(_) | LinkFault::Delay(..) => {}
        }
    }

    fn transmit<M: Serialize>(
        &mut self,
        message: &M,
        now: u64,
        rng: &mut ChaCha8Rng,
    ) -> LinkOutcome {
        if now < self.half_open_until || std::mem::take(&mut self.reset_pending) {
            return LinkOutcome::Lost;
        }
        if self.loss.is_some_and(|chance| rng.random_range(0..100) < chance.get()) {
            return LinkOutcome::Lost;
        }
        let mut extra_delay = match self.delay {
            0 => 0,
            by => by / 2 + rng.random_range(0..=by),
        };
        if let Some(rate) = self.limit {
            let transmit_time = rate.time_of(json_size(message)).as_nanos();
            let transmit_time = u64::try_from(transmit_time).unwrap_or(u64::MAX / 4);
            self.busy_until = self.busy_until.max(now).saturating_add(transmit_time);
            extra_delay += self.busy_until - now;
        }
        LinkOutcome::Open(extra_delay)
    }
}

/// Returns the size of `message` as JSON, which is somewhat more than its size on a live link.
fn json_size<M: Serialize>(message: &M) -> usize {
    let mut counter = ByteCounter(0);
    match serde_json::to_writer(&mut counter, message) {
        Ok(()) => counter.0,
        // Count a message that cannot be serialised as empty. A live node could not send it either.
        Err(_) => 0,
    }
}

/// A writer that only counts bytes.
struct ByteCounter(usize);

impl io::Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rashomon_nemesis::{LinkFault, Node, Percent, Rate};

    use super::*;

    const LINK: (NodeId, NodeId) = (NodeId(1), NodeId(2));

    fn links_with(fault: LinkFault) -> (LinkFaults, ChaCha8Rng) {
        let mut links = LinkFaults::default();
        links.inject(fault, &[(Node(1), Node(2))].into_iter().collect(), 1_000);
        (links, ChaCha8Rng::seed_from_u64(1))
    }

    #[test]
    fn cut_affects_only_its_link_for_any_node_number() {
        let mut links = LinkFaults::default();
        links.inject(
            LinkFault::Cut,
            &[(Node(3), Node(70)), (Node(200), Node(1))].into_iter().collect(),
            0,
        );
        for (from, to, cut) in
            [(3, 70, true), (3, 6, false), (70, 3, false), (200, 1, true), (200, 65, false)]
        {
            assert_eq!(links.is_cut(NodeId(from), NodeId(to)), cut, "{from} -> {to}");
        }
    }

    #[test]
    fn reset_drops_exactly_one_message() {
        let (mut links, mut rng) = links_with(LinkFault::Reset);
        assert_eq!(links.transmit((LINK.1, LINK.0), &1, 1_000, &mut rng), LinkOutcome::Open(0));
        assert_eq!(links.transmit(LINK, &1, 1_000, &mut rng), LinkOutcome::Lost);
        assert_eq!(links.transmit(LINK, &1, 1_000, &mut rng), LinkOutcome::Open(0));
    }

    #[test]
    fn half_open_connection_drops_messages_until_it_times_out() {
        let (mut links, mut rng) = links_with(LinkFault::HalfOpen);
        assert_eq!(
            links.transmit(LINK, &1, 1_000 + HALF_OPEN_TIMEOUT - 1, &mut rng),
            LinkOutcome::Lost
        );
        assert_eq!(
            links.transmit(LINK, &1, 1_000 + HALF_OPEN_TIMEOUT, &mut rng),
            LinkOutcome::Open(0)
        );
    }

    #[test]
    fn rate_limited_link_sends_messages_one_at_a_time() {
        let (mut links, mut rng) = links_with(LinkFault::Limit(Rate::new(100).expect("a rate")));
        // The message takes six bytes as JSON, and the link sends one byte every ten milliseconds.
        let message = "abcd";
        let transmit_time = 60_000_000;
        assert_eq!(
            links.transmit(LINK, &message, 5_000, &mut rng),
            LinkOutcome::Open(transmit_time)
        );
        assert_eq!(
            links.transmit(LINK, &message, 5_000, &mut rng),
            LinkOutcome::Open(2 * transmit_time)
        );
        let later = 5_000 + 2 * transmit_time;
        assert_eq!(
            links.transmit(LINK, &message, later, &mut rng),
            LinkOutcome::Open(transmit_time)
        );
    }

    #[test]
    fn lossy_link_drops_the_configured_share() {
        let (mut links, mut rng) = links_with(LinkFault::Lose(Percent::new(30).expect("per cent")));
        let is_lost = |_: &u32| links.transmit(LINK, &1, 0, &mut rng) == LinkOutcome::Lost;
        let lost = (0..10_000).filter(is_lost).count();
        assert!((2_700..3_300).contains(&lost), "{lost} of 10000");
    }
}
