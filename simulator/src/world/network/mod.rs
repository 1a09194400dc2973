//! The simulated network, which decides whether and when each message is delivered.

mod links;

use std::cell::RefCell;
use std::fmt::Debug;
use std::rc::Rc;

use rand::{Rng, RngExt};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::{Grudge, LinkFault};
use rashomon_search::triage::coverage::Traffic;
use rashomon_stores::internal::observe::Envelope;
use rashomon_stores::internal::replica::node_collections::NodeMap;
use rashomon_stores::replica::NodeId;
use serde::Serialize;

use self::links::{LinkFaults, LinkOutcome};
use crate::scenario::environment::Environment;
use crate::scenario::environment::distributions::Chance;

/// The latency multiplier of each directed link, chosen at random when the link is first used.
#[derive(Clone, Debug, Default)]
struct LatencyFactors(NodeMap<NodeMap<u64>>);

impl LatencyFactors {
    fn factor_for_link(
        &mut self,
        from: NodeId,
        to: NodeId,
        max_factor: u32,
        rng: &mut ChaCha8Rng,
    ) -> u64 {
        if max_factor <= 1 {
            return 1;
        }
        // Skew the random latency multiplier towards low values, so that most links are fast.
        let draw =
            || if rng.random_bool(0.7) { 1 } else { rng.random_range(2..=max_factor).into() };
        *self.0.entry(from).get_or_insert_default().entry(to).get_or_insert_with(draw)
    }
}

/// A message in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Packet<M> {
    pub(crate) message: M,
    /// Metadata for tracing and snapshots. Present only if nodes are observed.
    pub(crate) envelope: Option<Box<Envelope>>,
}

/// The network's decision about a sent message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// The message arrives after this many nanoseconds. The second value is the delay of a
    /// duplicate, if any.
    Arrives(u64, Option<u64>),
    /// The message is lost.
    Lost,
    /// The message is queued until the network heals.
    Held,
}

/// A custom delivery policy that replaces the environment's random loss and latency. It may inspect
/// and count messages.
pub(crate) trait DeliveryPolicy<M>: Debug {
    /// Decides how `message` is delivered. The decision applies only if no link fault drops or
    /// holds the message.
    fn decide(&mut self, message: &M, rng: &mut ChaCha8Rng) -> Delivery;

    /// Called when `message` is delivered to a running node.
    fn on_delivered(&mut self, to: NodeId, message: &M);
}

/// The network between the nodes, and between clients and nodes.
#[derive(Clone, Debug)]
pub(crate) struct Network<M> {
    rng: ChaCha8Rng,
    policy: Option<Rc<RefCell<dyn DeliveryPolicy<M>>>>,
    latency_factors: LatencyFactors,
    links: LinkFaults,
    /// Messages that faulty links have queued until they heal, oldest first.
    held_messages: Vec<(NodeId, NodeId, Packet<M>)>,
    pub(crate) traffic: Traffic,
}

impl<M: Serialize> Network<M> {
    /// Creates a network without link faults.
    pub(crate) fn new(rng: ChaCha8Rng) -> Self {
        let (links, latency_factors) = (LinkFaults::default(), LatencyFactors::default());
        let (held_messages, traffic) = (Vec::new(), Traffic::default());
        Network { rng, policy: None, latency_factors, links, held_messages, traffic }
    }

    /// Makes `policy` decide the delivery of all further messages.
    #[cfg(any(test, feature = "labs"))]
    pub(crate) fn set_delivery_policy(&mut self, policy: impl DeliveryPolicy<M> + 'static) {
        self.policy = Some(Rc::new(RefCell::new(policy)));
    }

    /// Injects `fault` into the directed links listed in `grudge`.
    pub(crate) fn inject(&mut self, fault: LinkFault, grudge: &Grudge, now: u64) {
        self.links.inject(fault, grudge, now);
    }

    /// Returns `true` if the link between two nodes drops or queues all messages in either
    /// direction.
    pub(crate) fn is_partitioned(&self, one: NodeId, other: NodeId) -> bool {
        !self.is_open(one, other) || !self.is_open(other, one)
    }

    /// Heals all links, and returns the messages that they had queued.
    pub(crate) fn heal(&mut self) -> Vec<(NodeId, NodeId, Packet<M>)> {
        self.links = LinkFaults::default();
        std::mem::take(&mut self.held_messages)
    }

    /// Returns whether a message that arrives now can be delivered. If its link was cut while it
    /// was in flight, counts it as lost and returns `false`.
    pub(crate) fn admit_arrival(&mut self, from: NodeId, to: NodeId) -> bool {
        let open = !self.links.is_cut(from, to);
        self.traffic.stopped += u64::from(!open);
        open
    }

    /// Returns `true` if the link queues messages until it heals. This also applies to messages
    /// that are already in flight.
    pub(crate) fn is_held(&self, from: NodeId, to: NodeId) -> bool {
        self.links.is_held(from, to)
    }

    /// Returns `true` if the link neither drops nor queues all messages.
    pub(crate) fn is_open(&self, from: NodeId, to: NodeId) -> bool {
        !self.links.is_cut(from, to) && !self.links.is_held(from, to)
    }

    /// Queues a message until its link heals.
    pub(crate) fn hold_message(&mut self, from: NodeId, to: NodeId, packet: Packet<M>) {
        self.traffic.waited += 1;
        self.held_messages.push((from, to, packet));
    }

    /// Counts a message that is delivered to a running node.
    pub(crate) fn on_delivered(&mut self, to: NodeId, message: &M) {
        self.traffic.delivered += 1;
        if let Some(policy) = &mut self.policy {
            policy.borrow_mut().on_delivered(to, message);
        }
    }

    /// Decides whether and when a message is delivered.
    pub(crate) fn decide_delivery(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: &M,
        now: u64,
        environment: &Environment,
    ) -> Delivery {
        let decision =
            self.policy.as_mut().map(|policy| policy.borrow_mut().decide(message, &mut self.rng));
        let extra_delay = match self.links.transmit((from, to), message, now, &mut self.rng) {
            LinkOutcome::Open(extra_delay) => extra_delay,
            LinkOutcome::Held => return Delivery::Held,
            LinkOutcome::Lost => {
                self.traffic.stopped += 1;
                return Delivery::Lost;
            }
        };
        if let Some(delivery) = decision {
            return delivery;
        }
        let bits = self.rng.next_u64();
        // One random number supplies the bits for three independent decisions.
        let happens = |shift: u32, chance: Chance| chance.happens((bits >> shift) as u16);
        if happens(0, environment.loss) {
            self.traffic.lost += 1;
            return Delivery::Lost;
        }
        let factor =
            self.latency_factors.factor_for_link(from, to, environment.uneven, &mut self.rng);
        let mut delay = environment.latency.sample(&mut self.rng) * factor + extra_delay;
        self.traffic.slowed += u64::from(extra_delay > 0);
        if happens(16, environment.holding) {
            self.traffic.held += 1;
            delay += self.rng.random_range(0..=environment.held_max);
        }
        let duplicate = happens(32, environment.duplication)
            .then(|| environment.latency.sample(&mut self.rng) * factor);
        self.traffic.duplicated += u64::from(duplicate.is_some());
        Delivery::Arrives(delay, duplicate)
    }

    /// Returns the delay of a client request or response, or `None` if it is lost.
    ///
    /// Client traffic uses a connection, so it is never duplicated and rarely lost. Clients have
    /// local latency even if the nodes are far apart.
    pub(crate) fn client_delay(&mut self, environment: &Environment) -> Option<u64> {
        let bits = self.rng.next_u64();
        let lost = bits & 0xf == 0 && environment.loss.happens((bits >> 16) as u16);
        (!lost).then(|| environment.latency.capped_to_local_network().sample(&mut self.rng))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rashomon_nemesis::{Grudge, LinkFault};

    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);

    fn network() -> Network<u8> {
        Network::new(ChaCha8Rng::seed_from_u64(1))
    }

    fn one_way(from: u16, to: u16) -> Grudge {
        [(rashomon_nemesis::Node(from), rashomon_nemesis::Node(to))].into_iter().collect()
    }

    #[test]
    fn cut_is_one_way_and_drops_messages_in_flight() {
        let mut network = network();
        network.inject(LinkFault::Cut, &one_way(1, 2), 0);
        assert_eq!(
            network.decide_delivery((A, B), &1, 0, &Environment::FAULT_FREE),
            Delivery::Lost
        );
        assert!(!network.admit_arrival(A, B));
        assert!(matches!(
            network.decide_delivery((B, A), &1, 0, &Environment::FAULT_FREE),
            Delivery::Arrives(_, None)
        ));
        assert!(network.admit_arrival(B, A));
        assert_eq!(network.traffic.stopped, 2);
        network.heal();
        assert!(network.admit_arrival(A, B));
    }

    #[test]
    fn held_messages_are_released_in_order_on_heal() {
        let mut network = network();
        network.inject(LinkFault::Hold, &one_way(2, 1), 0);
        for message in 1..=3 {
            assert_eq!(
                network.decide_delivery((B, A), &1, 0, &Environment::FAULT_FREE),
                Delivery::Held
            );
            network.hold_message(B, A, Packet { message, envelope: None });
        }
        let messages: Vec<u8> = network.heal().into_iter().map(|(_, _, it)| it.message).collect();
        assert_eq!(messages, [1, 2, 3]);
        assert!(matches!(
            network.decide_delivery((B, A), &1, 0, &Environment::FAULT_FREE),
            Delivery::Arrives(_, None)
        ));
        assert!(network.heal().is_empty());
    }

    #[test]
    fn random_faults_match_their_probabilities() {
        let mut network = network();
        let chance = Chance::in_10_000(2_500);
        let environment = Environment {
            loss: chance,
            duplication: chance,
            holding: chance,
            ..Environment::FAULT_FREE
        };
        for _ in 0..10_000 {
            network.decide_delivery((A, B), &1, 0, &environment);
        }
        let Traffic { lost, duplicated, held, .. } = network.traffic;
        assert!((2_300..2_700).contains(&lost), "{lost} lost");
        for count in [duplicated, held] {
            assert!((1_700..2_050).contains(&count), "{count} of the three quarters that arrive");
        }
    }
}
