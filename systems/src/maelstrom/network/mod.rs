//! The network between the nodes. It delivers each message independently, and can delay messages,
//! lose them, or be partitioned.
//!
//! As in Maelstrom, client messages have no latency, and services are reachable from every side of
//! a partition. A message that is in flight when its link is cut is lost. Routing uses only `src`
//! and `dest`, so a request that a node forwards with a client's `src` counts as a client message.

pub(crate) mod event_queue;
pub(crate) mod exact_json;
pub(crate) mod services;
pub mod topology;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::inject::injector::InjectError;
use rashomon_nemesis::internal::inject::link::LinkImpact;
use rashomon_nemesis::internal::inject::network::Network;
use rashomon_nemesis::{Grudge, LinkFault, Node, Percent, Rate};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value as Json;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;

use super::nodes::node_names::NodeNames;
use super::setup::Latency;
use event_queue::{EventQueue, NetworkEvent};

/// A message between nodes, clients and services.
#[derive(Debug)]
pub(super) struct Message {
    /// The message's sequence number in the test run, assigned when it is sent.
    id: u64,
    pub(super) src: String,
    pub(super) dest: String,
    /// Whether a node sent the message, whatever its `src` says. Assigned when it is sent.
    pub(super) is_from_node: bool,
    /// The body, exactly as the sender wrote it.
    text: Arc<str>,
    /// The message's share of the memory budget for undelivered messages. It is released when the
    /// message is delivered or lost.
    pub(super) reservation: Option<OwnedSemaphorePermit>,
}

/// A copy of a message for logging. It shares the body with the original, and does not count
/// towards the memory budget for undelivered messages.
#[derive(Clone, Debug)]
pub(crate) struct Envelope {
    pub(super) id: u64,
    pub(super) src: String,
    pub(super) dest: String,
    pub(super) text: Arc<str>,
}

impl Envelope {
    /// Returns the line that the receiving node reads, with its line break.
    pub(super) fn to_line(&self) -> String {
        let [src, dest] = [&self.src, &self.dest].map(|name| Json::from(name.as_str()));
        format!("{{\"id\":{},\"src\":{src},\"dest\":{dest},\"body\":{}}}\n", self.id, self.text)
    }
}

impl Message {
    pub(super) fn new(src: &str, dest: &str, body: &Json) -> Self {
        Message::unsent(src.to_owned(), dest.to_owned(), exact_json::write(body).into())
    }

    fn unsent(src: String, dest: String, text: Arc<str>) -> Self {
        Message { id: 0, src, dest, is_from_node: false, text, reservation: None }
    }

    /// Parses a line of a node's output. The body is validated as JSON, but kept as text.
    pub(super) fn from_line(line: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Fields {
            src: String,
            dest: String,
            #[serde(rename = "body")]
            _body: IgnoredAny,
        }
        let Fields { src, dest, .. } = serde_json::from_str(line).map_err(|it| it.to_string())?;
        let text = exact_json::field(line, "body").ok_or("expected an object")?.into();
        Ok(Message::unsent(src, dest, text))
    }

    pub(super) fn envelope(&self) -> Envelope {
        let Message { id, src, dest, text, .. } = self;
        Envelope { id: *id, src: src.clone(), dest: dest.clone(), text: text.clone() }
    }

    /// Parses the body. Fails if it is nested too deeply or has a string that is not Unicode.
    pub(super) fn body(&self) -> serde_json::Result<Json> {
        exact_json::parse(&self.text)
    }

    fn bytes(&self) -> usize {
        self.text.len()
    }
}

/// Whether `name` is a client's name, such as `c17`.
pub(super) fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(|rest| rest.bytes().all(|byte| byte.is_ascii_digit()))
}

/// The reason why a message cannot be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendError {
    /// No node or service has this name.
    Unknown,
    /// The receiver has exited.
    Gone,
}

/// A shared handle to the network.
#[derive(Clone, Debug)]
pub(crate) struct Router(Arc<RouterShared>);

#[derive(Debug)]
struct RouterShared {
    names: NodeNames,
    latency: Latency,
    state: Mutex<NetworkState>,
}

#[derive(Debug)]
struct NetworkState {
    inboxes: HashMap<String, mpsc::UnboundedSender<Message>>,
    links: BTreeMap<(Node, Node), LinkFaults>,
    rng: ChaCha8Rng,
    clients: u64,
    /// The `id` of the next message.
    next_id: u64,
    /// For each node, the `id` of the first message since its process started.
    first_ids: HashMap<String, u64>,
    /// Number of messages that do not involve a client.
    server_messages: u64,
    /// Number of messages from one node to another.
    node_messages: u64,
    /// The event queues, for the message file and the console, that are notified of every message.
    queues: Vec<Arc<EventQueue>>,
    lateness: LateDeliveryStats,
}

/// Counts how many messages were delivered much later than their simulated latency, because the
/// machine was busy.
#[derive(Clone, Copy, Debug, Default)]
struct LateDeliveryStats {
    all: u64,
    late: u64,
}

impl LateDeliveryStats {
    const THRESHOLD: Duration = Duration::from_millis(50);

    fn record(&mut self, excess: Duration) {
        self.all += 1;
        self.late += u64::from(excess > Self::THRESHOLD);
    }

    /// Returns a warning if at least a tenth of the messages were late.
    fn warning(self) -> Option<String> {
        let percent = (100 * self.late).checked_div(self.all).filter(|percent| *percent >= 10)?;
        Some(format!(
            "the machine was overloaded: {percent} % of the messages arrived over {} ms late, so nodes may have \
             timed out; try again on an idle machine",
            Self::THRESHOLD.as_millis()
        ))
    }
}

/// The active faults of a link.
#[derive(Debug, Default)]
struct LinkFaults {
    is_cut: bool,
    is_held: bool,
    held: Vec<Message>,
    latency: Duration,
    loss: Option<Percent>,
    limit: Option<Rate>,
    /// The time until which earlier messages occupy a rate-limited link.
    busy_until: Option<Instant>,
    /// Whether the next message is lost.
    drops_next: bool,
    /// Number of bytes that were lost or delayed.
    affected_bytes: u64,
}

impl LinkFaults {
    fn inject(&mut self, fault: LinkFault) {
        match fault {
            LinkFault::Cut => self.is_cut = true,
            LinkFault::Hold => self.is_held = true,
            LinkFault::Slow(by) => self.latency = by,
            LinkFault::Lose(chance) => self.loss = Some(chance),
            LinkFault::Limit(rate) => self.limit = Some(rate),
            // The simulated network has no connections, so a fault that would break a connection
            // drops one message instead.
            LinkFault::Reset | LinkFault::HalfOpen => self.drops_next = true,
            // A plan with these faults is refused.
            LinkFault::Drop(_) | LinkFault::Delay(..) => {}
        }
    }

    /// Returns the extra delay of a message, or `None` if it is lost.
    fn delay(&mut self, bytes: usize, rng: &mut ChaCha8Rng) -> Option<Duration> {
        let chance = self.loss.map_or(0, Percent::get);
        let is_lost = std::mem::take(&mut self.drops_next) || rng.random_range(0..100) < chance;
        let mut delay = self.latency.mul_f64(rng.random_range(0.5..1.5));
        if let Some(rate) = self.limit {
            let now = Instant::now();
            let end = self.busy_until.map_or(now, |it| it.max(now)) + rate.time_of(bytes);
            self.busy_until = Some(end);
            delay += end - now;
        }
        if is_lost || !delay.is_zero() {
            self.affected_bytes += bytes as u64;
        }
        (!is_lost).then_some(delay)
    }
}

impl NetworkState {
    fn record(&self, entry: &NetworkEvent) {
        let now = std::time::Instant::now();
        self.queues.iter().for_each(|queue| queue.push(now, entry));
    }

    /// Records that the receiver of message `id` no longer exists.
    fn record_receiver_gone(&self, id: u64, dest: &str) {
        let reason = if is_client(dest) {
            "the receiving client no longer exists"
        } else {
            "the node has exited"
        };
        self.record(&NetworkEvent::Lost(id, reason));
    }

    fn deliver(&mut self, link: Option<(Node, Node)>, message: Message) {
        if let Some(faults) = link.and_then(|link| self.links.get_mut(&link))
            && (faults.is_cut || faults.is_held)
        {
            faults.affected_bytes += message.bytes() as u64;
            if faults.is_cut {
                self.record(&NetworkEvent::Lost(message.id, "the link is cut"));
            } else {
                faults.held.push(message);
            }
            return;
        }
        // A restarted node gets no message that was sent to its earlier process. Nor does a service
        // get that process's requests, because the new one would receive the responses.
        let is_outdated = |name| self.first_ids.get(name).is_some_and(|first| message.id < *first);
        let is_for_service =
            !is_client(&message.dest) && !self.first_ids.contains_key(&message.dest);
        if is_outdated(&message.dest) || is_for_service && is_outdated(&message.src) {
            return self.record(&NetworkEvent::Lost(message.id, "the node was restarted"));
        }
        match self.inboxes.get(&message.dest).filter(|to| !to.is_closed()) {
            Some(to) => {
                self.record(&NetworkEvent::Received(message.envelope()));
                let _ = to.send(message);
            }
            None => self.record_receiver_gone(message.id, &message.dest),
        }
    }

    fn impacts(&self) -> Vec<LinkImpact> {
        let impact = |(&(from, to), faults): (&(Node, Node), &LinkFaults)| LinkImpact {
            from,
            to,
            severed: 0,
            connections: 0,
            bytes: faults.affected_bytes,
        };
        self.links.iter().map(impact).collect()
    }
}

impl Router {
    pub(super) fn new(names: NodeNames, latency: Latency, seed: u64) -> Self {
        let state = NetworkState {
            inboxes: HashMap::new(),
            links: BTreeMap::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
            clients: 0,
            next_id: 0,
            first_ids: HashMap::new(),
            server_messages: 0,
            node_messages: 0,
            queues: Vec::new(),
            lateness: LateDeliveryStats::default(),
        };
        Router(Arc::new(RouterShared { names, latency, state: Mutex::new(state) }))
    }

    /// Returns the name that `node` has in messages.
    pub(super) fn name(&self, node: Node) -> String {
        self.0.names.of(node).to_owned()
    }

    fn state(&self) -> MutexGuard<'_, NetworkState> {
        // The state stays consistent even if a lock holder panics.
        self.0.state.lock()
    }

    /// Reports all later messages to `queue`.
    pub(super) fn subscribe(&self, queue: Arc<EventQueue>) {
        self.state().queues.push(queue);
    }

    /// Records that the operation history begins at the time `origin`, together with the names of
    /// the cluster's `nodes` nodes.
    pub(super) fn begin(&self, origin: std::time::Instant, nodes: u16) {
        let names = Node::first(nodes).map(|node| (node.to_string(), self.name(node)));
        let entry = NetworkEvent::Begin(names.collect());
        self.state().queues.iter().for_each(|queue| queue.push(origin, &entry));
    }

    /// Registers `name`, and returns its inbox.
    pub(super) fn open_inbox(&self, name: &str) -> mpsc::UnboundedReceiver<Message> {
        let (sender, inbox) = mpsc::unbounded_channel();
        let mut state = self.state();
        if self.is_node(name) {
            let first_id = state.next_id;
            state.first_ids.insert(name.to_owned(), first_id);
        }
        state.inboxes.insert(name.to_owned(), sender);
        inbox
    }

    /// Registers a new client, and returns its name and its inbox.
    pub(super) fn open_client(&self) -> (String, mpsc::UnboundedReceiver<Message>) {
        let number = {
            let mut state = self.state();
            state.clients += 1;
            state.clients - 1
        };
        let name = format!("c{number}");
        let inbox = self.open_inbox(&name);
        (name, inbox)
    }

    /// Unregisters `name`, which closes its inbox.
    pub(super) fn close_inbox(&self, name: &str) {
        self.state().inboxes.remove(name);
    }

    /// Returns the number of messages that do not involve a client.
    pub(super) fn server_messages(&self) -> u64 {
        self.state().server_messages
    }

    /// Returns a warning if the machine was too busy to deliver messages on time.
    pub(super) fn overload_warning(&self) -> Option<String> {
        self.state().lateness.warning()
    }

    /// Whether no node has sent a message to another node, in which case a partition has no effect.
    pub(super) fn has_no_peer_traffic(&self) -> bool {
        self.state().node_messages == 0
    }

    /// Whether `name` is a node, rather than a client or a service.
    pub(super) fn is_node(&self, name: &str) -> bool {
        self.0.names.node(name).is_some()
    }

    /// Whether `name` is a valid `src`: a client, a node or a service.
    pub(super) fn is_valid_sender(&self, name: &str) -> bool {
        is_client(name) || self.state().inboxes.contains_key(name)
    }

    /// Sends a message, which may still be lost. `from` differs from the message's `src` if a node
    /// forwards a client's request.
    pub(super) fn send(&self, from: &str, mut message: Message) -> Result<(), SendError> {
        let mut state = self.state();
        message.id = state.next_id;
        message.is_from_node = self.is_node(from);
        state.next_id += 1;
        let via = (from != message.src).then(|| from.to_owned());
        state.record(&NetworkEvent::Sent(message.envelope(), via));
        match state.inboxes.get(&message.dest) {
            // The destination is a client that has closed, so the message is dropped without an
            // error.
            None if is_client(&message.dest) => {
                state.record_receiver_gone(message.id, &message.dest);
                return Ok(());
            }
            None => {
                let is_node = self.is_node(&message.dest);
                let reason = if is_node { "the run has ended" } else { "unknown receiver" };
                state.record(&NetworkEvent::Lost(message.id, reason));
                return Err(SendError::Unknown);
            }
            Some(to) if to.is_closed() => {
                state.record_receiver_gone(message.id, &message.dest);
                return Err(SendError::Gone);
            }
            Some(_) => {}
        }
        let NetworkState { links, rng, server_messages, node_messages, .. } = &mut *state;
        let src_and_dest = [&*message.src, &*message.dest];
        let mut delay = Duration::ZERO;
        if !src_and_dest.iter().any(|end| is_client(end)) {
            *server_messages += 1;
            delay = self.0.latency.sample(rng);
        }
        let [from, to] = src_and_dest.map(|end| self.0.names.node(end));
        let link = from.zip(to);
        *node_messages += u64::from(link.is_some_and(|(from, to)| from != to));
        if let Some(faults) = link.and_then(|link| links.get_mut(&link)) {
            match faults.delay(message.bytes(), rng) {
                Some(extra) => delay += extra,
                None => {
                    state.record(&NetworkEvent::Lost(
                        message.id,
                        "a link fault dropped the message",
                    ));
                    return Ok(());
                }
            }
        }
        if delay.is_zero() {
            state.deliver(link, message);
        } else {
            let (router, sent) = (self.clone(), Instant::now());
            tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                let mut state = router.state();
                state.lateness.record(sent.elapsed().saturating_sub(delay));
                state.deliver(link, message);
            });
        }
        Ok(())
    }

    /// Returns the number of bytes lost or delayed on each faulty link.
    pub(super) fn impacts(&self) -> Vec<LinkImpact> {
        self.state().impacts()
    }
}

impl Network for Router {
    const HEARD: bool = false;

    async fn strike(&mut self, fault: LinkFault, grudge: &Grudge) -> Result<(), InjectError> {
        let mut state = self.state();
        for link in grudge.links() {
            state.links.entry(link).or_default().inject(fault);
        }
        Ok(())
    }

    async fn heal(&mut self) -> Result<Vec<LinkImpact>, InjectError> {
        let mut state = self.state();
        let impacts = state.impacts();
        for message in std::mem::take(&mut state.links).into_values().flat_map(|it| it.held) {
            state.deliver(None, message);
        }
        Ok(impacts)
    }

    async fn shut(self) {}
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rashomon_nemesis::{Direction, Grudge, LinkFault, Node};
    use serde_json::json;

    use super::*;

    fn message(src: &str, dest: &str) -> Message {
        Message::new(src, dest, &json!({ "type": "hello" }))
    }

    #[test]
    fn overload_is_reported_if_a_tenth_of_messages_are_late() {
        let mut lateness = LateDeliveryStats::default();
        assert_eq!(lateness.warning(), None);
        lateness.record(Duration::from_millis(51));
        (0..9).for_each(|_| lateness.record(Duration::from_millis(50)));
        assert!(lateness.warning().is_some_and(|it| it.contains("10 % of the messages")));
        lateness.record(Duration::ZERO);
        assert_eq!(lateness.warning(), None);
    }

    #[tokio::test]
    async fn a_forwarded_client_request_has_no_latency_and_crosses_partitions() {
        let latency = Latency { mean_ms: 60_000, ..Latency::default() };
        let mut router = Router::new(NodeNames::numbered(3), latency, 1);
        let [from, to] = [1, 2].map(|number| router.name(Node(number)));
        let mut inbox = router.open_inbox(&to);
        let [one, two] = [1, 2].map(|number| BTreeSet::from([Node(number)]));
        router.strike(LinkFault::Cut, &Grudge::between(&one, &two, Direction::One)).await.unwrap();
        router.send(&from, message("c1", &to)).unwrap();
        assert_eq!(inbox.try_recv().expect("the message has no latency").src, "c1");
        assert_eq!(router.server_messages(), 0);
    }

    #[tokio::test]
    async fn a_restart_drops_messages_in_flight_to_the_node_and_from_it_to_services() {
        let latency = Latency { mean_ms: 1, ..Latency::default() };
        let router = Router::new(NodeNames::numbered(2), latency, 1);
        let [_killed, peer, service] = ["n0", "n1", "lin-kv"].map(|name| router.open_inbox(name));
        let send_all = || {
            for (from, to) in [("n1", "n0"), ("n0", "n1"), ("n0", "lin-kv")] {
                router.send(from, message(from, to)).unwrap();
            }
        };
        send_all();
        let restarted = router.open_inbox("n0");
        send_all();
        for (mut inbox, first_id) in [(restarted, 3), (peer, 1), (service, 5)] {
            let mut ids = vec![inbox.recv().await.expect("a message").id];
            if first_id == 1 {
                ids.push(inbox.recv().await.expect("a second message").id);
            }
            assert_eq!(ids.iter().min(), Some(&first_id));
        }
    }

    #[tokio::test]
    async fn a_partition_separates_nodes_but_not_clients_or_services() {
        let mut router = Router::new(NodeNames::numbered(3), Latency::default(), 1);
        let mut inboxes = ["n0", "n1", "lin-kv"].map(|name| router.open_inbox(name));
        let (client, _responses) = router.open_client();
        let [one, zero] = [1, 3].map(|number| BTreeSet::from([Node(number)]));
        let grudge = Grudge::between(&one, &zero, Direction::One);
        for (fault, is_delayed) in [(LinkFault::Cut, false), (LinkFault::Hold, true)] {
            router.strike(fault, &grudge).await.unwrap();
            router.send("n1", message("n1", "n0")).unwrap();
            assert!(inboxes[0].try_recv().is_err());
            for (from, to, index, arrives) in
                [("n0", "n1", 1, true), (&*client, "n0", 0, true), ("n1", "lin-kv", 2, true)]
            {
                router.send(from, message(from, to)).unwrap();
                assert_eq!(inboxes[index].try_recv().is_ok(), arrives, "{from} to {to}");
            }
            let impacts = router.heal().await.unwrap();
            assert!(impacts.iter().all(|it| it.took_effect() && it.from == Node(1)));
            assert_eq!(inboxes[0].try_recv().is_ok(), is_delayed);
        }
        assert_eq!(router.send("n1", message("n1", "n7")), Err(SendError::Unknown));
        assert_eq!(router.send("n1", message("n1", "c99")), Ok(()));
    }
}
