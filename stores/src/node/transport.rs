//! One-way messaging to peers, over one persistent connection per directed link.
//!
//! A message from a to b travels in a frame on the link a→b (see `peer_stream`). The
//! protocol's response is a separate message on the link b→a, so cutting one link cuts exactly one
//! direction.
//!
//! Each link has a bounded queue and a task that sends one frame at a time, so messages stay in
//! order. Messages are never retransmitted, because protocols must tolerate loss. A hung connection
//! is closed after a short timeout. Messages queued for longer than that timeout are dropped, so
//! that peers get recent messages first after the network heals.

use std::any::Any;
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::clock::vector::Vector;
use crate::observe::Envelope;
use crate::observe::snapshot::Marker;
use crate::replica::NodeId;

use super::encoding::{DecodeError, Encode, EncodeError, read};
use super::peer_stream::{self, PeerStream};
use super::server::addressee;

/// Capacity of a link's queue; further messages are dropped.
const LINK_QUEUE_CAPACITY: usize = 1024;

/// Frame size in bytes at which no further messages are added.
const FRAME_BATCH_BYTES: usize = 1 << 20;

/// Delay after a failed send, so that a peer that is down costs little CPU time.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The header that precedes each item on the wire. For a protocol message it holds the [`Envelope`]
/// fields as a tuple, which omits the field names. For a snapshot marker it is `None`.
type ItemHeader = Option<(u64, u64, u64, Option<Vector>)>;

/// An item sent over a link: a protocol message or a snapshot marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LinkItem<Message> {
    /// A protocol message, with its tracing and snapshot metadata.
    Message(MessageWithEnvelope<Message>),
    /// A Chandy-Lamport snapshot marker.
    Marker(Marker),
}

/// A protocol message, with its tracing and snapshot metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MessageWithEnvelope<Message> {
    pub(super) envelope: Envelope,
    pub(super) message: Message,
}

/// A message or snapshot marker to send, with the protocol's message type erased.
pub(super) type OutgoingItem = LinkItem<Box<dyn Encode>>;

impl OutgoingItem {
    /// Appends the encoded message or snapshot marker to `frame`.
    fn write(self, frame: &mut Vec<u8>) -> Result<(), EncodeError> {
        match self {
            LinkItem::Message(MessageWithEnvelope { envelope, message }) => {
                let Envelope { incarnation, number, snapshot, clock } = envelope;
                ItemHeader::Some((incarnation, number, snapshot, clock)).write(frame)?;
                message.write(frame)
            }
            LinkItem::Marker(marker) => {
                ItemHeader::None.write(frame).and_then(|()| marker.write(frame))
            }
        }
    }
}

/// Decodes the messages and snapshot markers in a frame.
fn decode_items<Message: DeserializeOwned>(
    mut frame: &[u8],
) -> Result<Vec<LinkItem<Message>>, DecodeError> {
    let mut items = Vec::new();
    while !frame.is_empty() {
        items.push(match read::<ItemHeader>(&mut frame)? {
            Some((incarnation, number, snapshot, clock)) => {
                let envelope = Envelope { incarnation, number, snapshot, clock };
                LinkItem::Message(MessageWithEnvelope { envelope, message: read(&mut frame)? })
            }
            None => LinkItem::Marker(read(&mut frame)?),
        });
    }
    Ok(items)
}

/// The decoded contents of a frame, as a type-erased `Vec<LinkItem<Message>>`. The HTTP server does
/// not know the protocol's message type.
pub(super) type DecodedFrame = Box<dyn Any + Send>;

/// A function that decodes a frame into type-erased messages and snapshot markers.
pub(super) type DecodeFrameFn = fn(&[u8]) -> Result<DecodedFrame, DecodeError>;

/// Decodes a frame and erases the message type, so that the HTTP server can call this as a
/// [`DecodeFrameFn`] function.
pub(super) fn decode_frame<Message: DeserializeOwned + Send + 'static>(
    content: &[u8],
) -> Result<DecodedFrame, DecodeError> {
    Ok(Box::new(decode_items::<Message>(content)?))
}

/// Counters of sent and dropped messages across all links.
#[derive(Debug, Default)]
pub(super) struct TrafficCounters {
    sent: AtomicU64,
    dropped: AtomicU64,
}

impl TrafficCounters {
    pub(super) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    pub(super) fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

/// The outgoing links from this node to all its peers. Dropping this value ends their tasks.
#[derive(Debug)]
pub(super) struct PeerLinks {
    cluster: String,
    from: NodeId,
    timeout: Duration,
    queues: BTreeMap<NodeId, mpsc::Sender<(Instant, OutgoingItem)>>,
    traffic: Arc<TrafficCounters>,
    tasks: JoinSet<()>,
}

impl PeerLinks {
    /// Creates a link to each peer. Connections are opened on first use.
    pub(super) fn new(
        cluster: &str,
        from: NodeId,
        peers: &BTreeMap<NodeId, String>,
        timeout: Duration,
    ) -> Result<Self, reqwest::Error> {
        let mut links = PeerLinks {
            cluster: cluster.to_owned(),
            from,
            timeout,
            queues: BTreeMap::new(),
            traffic: Arc::default(),
            tasks: JoinSet::new(),
        };
        for (to, base) in peers {
            links.add_link(*to, base)?;
        }
        Ok(links)
    }

    /// Creates a link to an additional peer.
    pub(super) fn add_link(&mut self, to: NodeId, base: &str) -> Result<(), reqwest::Error> {
        let (queue, pending) = mpsc::channel(LINK_QUEUE_CAPACITY);
        let link = PeerLink {
            client: build_http_client(self.timeout)?,
            base: base.to_owned(),
            from: self.from,
            to,
            addressee: addressee(&self.cluster, to.0),
            timeout: self.timeout,
            traffic: self.traffic.clone(),
        };
        self.tasks.spawn(link.run(pending));
        self.queues.insert(to, queue);
        Ok(())
    }

    /// Returns `true` if there is a link to `to`.
    pub(super) fn has_link_to(&self, to: NodeId) -> bool {
        self.queues.contains_key(&to)
    }

    /// Queues a message or snapshot marker for the peer `to`, or drops it if the queue is full or
    /// the peer is unknown.
    pub(super) fn send(&self, to: NodeId, item: OutgoingItem) {
        let queued = self.queues.get(&to).map(|queue| queue.try_send((Instant::now(), item)));
        if !matches!(queued, Some(Ok(()))) {
            self.traffic.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn traffic(&self) -> Arc<TrafficCounters> {
        self.traffic.clone()
    }
}

/// Builds an HTTP client that keeps a single connection and ignores proxy environment variables.
fn build_http_client(timeout: Duration) -> Result<reqwest::Client, reqwest::Error> {
    reqwest::Client::builder()
        .no_proxy()
        .http1_only()
        .tcp_nodelay(true)
        .pool_max_idle_per_host(1)
        .connect_timeout(timeout)
        .timeout(timeout)
        .build()
}

struct PeerLink {
    client: reqwest::Client,
    base: String,
    from: NodeId,
    to: NodeId,
    /// Value of the `rashomon-to` header for this peer.
    addressee: String,
    timeout: Duration,
    traffic: Arc<TrafficCounters>,
}

impl PeerLink {
    async fn run(self, mut pending: mpsc::Receiver<(Instant, OutgoingItem)>) {
        let (mut stream, mut healthy) = (None, true);
        while let Some(first) = next_queued_item(&mut pending, &mut stream).await {
            let (frame, count) = match self.build_frame(first, &mut pending) {
                Ok(gathered) => gathered,
                Err(error) => {
                    tracing::error!("{}: a message cannot be encoded: {error}", self.from);
                    continue;
                }
            };
            if count == 0 {
                continue;
            }
            let result = self.send(stream.take(), frame).await;
            self.log_health_change(result.as_ref().err(), healthy);
            healthy = result.is_ok();
            let counter = if healthy { &self.traffic.sent } else { &self.traffic.dropped };
            counter.fetch_add(count, Ordering::Relaxed);
            stream = result.ok();
            if !healthy {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Packs queued messages into one frame, dropping those that have waited longer than the link
    /// timeout. Returns the frame and the number of messages in it.
    fn build_frame(
        &self,
        first: (Instant, OutgoingItem),
        pending: &mut mpsc::Receiver<(Instant, OutgoingItem)>,
    ) -> Result<(Vec<u8>, u64), EncodeError> {
        let mut frame = peer_stream::empty_frame();
        let mut count = 0;
        let mut next = Some(first);
        while let Some((queued_at, item)) = next {
            if queued_at.elapsed() < self.timeout {
                item.write(&mut frame)?;
                count += 1;
            } else {
                self.traffic.dropped.fetch_add(1, Ordering::Relaxed);
            }
            next = if frame.len() < FRAME_BATCH_BYTES { pending.try_recv().ok() } else { None };
        }
        Ok((frame, count))
    }

    /// Sends a frame on `stream`, or on a new connection if there is none. Returns the connection
    /// on success.
    async fn send(
        &self,
        stream: Option<PeerStream>,
        frame: Vec<u8>,
    ) -> Result<PeerStream, SendError> {
        let sent = async {
            let Some(mut stream) = stream else {
                let ends = (self.from, &*self.addressee);
                return PeerStream::open(&self.client, &self.base, ends, frame).await;
            };
            stream.send(frame).await?;
            Ok(stream)
        };
        tokio::time::timeout(self.timeout, sent).await?
    }

    /// Logs only the transitions between a working and a failing link.
    fn log_health_change(&self, error: Option<&SendError>, was_healthy: bool) {
        let PeerLink { from, to, .. } = self;
        match error {
            None if !was_healthy => tracing::info!("{from}: the link to {to} works again"),
            Some(why) if was_healthy => {
                tracing::info!("{from}: cannot send to {to}: {}", error_chain(&**why));
            }
            _ => {}
        }
    }
}

/// An error from sending a frame.
type SendError = Box<dyn Error + Send + Sync>;

/// Waits for the next queued message. Drops the connection if the peer closes it in the meantime.
async fn next_queued_item(
    pending: &mut mpsc::Receiver<(Instant, OutgoingItem)>,
    stream: &mut Option<PeerStream>,
) -> Option<(Instant, OutgoingItem)> {
    if let Some(open) = stream {
        tokio::select! {
            biased;
            next = pending.recv() => return next,
            () = open.closed() => *stream = None,
        }
    }
    pending.recv().await
}

/// Formats an error with its chain of sources, because the top-level message only reports that a
/// request failed.
fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::node::event_loop::EventLoopCall;
    use crate::node::server::{ApiState, NodeInfo, router};

    const TIMEOUT: Duration = Duration::from_millis(200);
    const TEST_TIMEOUT: Duration = Duration::from_secs(20);

    const ENVELOPE: Envelope = Envelope { incarnation: 1, number: 1, snapshot: 0, clock: None };

    fn outgoing(message: impl Encode + 'static) -> OutgoingItem {
        LinkItem::Message(MessageWithEnvelope { envelope: ENVELOPE, message: Box::new(message) })
    }

    fn messages<Message>(items: Vec<LinkItem<Message>>) -> Vec<Message> {
        let message = |item| match item {
            LinkItem::Message(enveloped) => Some(enveloped.message),
            LinkItem::Marker(_) => None,
        };
        items.into_iter().filter_map(message).collect()
    }

    fn links(address: std::net::SocketAddr, timeout: Duration) -> PeerLinks {
        let peers = [(NodeId(2), format!("http://{address}/"))].into();
        PeerLinks::new("test", NodeId(1), &peers, timeout).expect("a client")
    }

    /// Serves the HTTP API of node 2 without an event loop, and returns the channel that receives
    /// the decoded messages.
    fn serve(listener: TcpListener) -> mpsc::Receiver<EventLoopCall> {
        let (calls, inbox) = mpsc::channel(10);
        let (cluster, store) = ("test".to_owned(), "none".to_owned());
        let api = ApiState {
            calls,
            decode_frame: decode_frame::<u32>,
            traffic: Arc::default(),
            commits: Arc::default(),
            addressee: addressee(&cluster, 2),
            about: NodeInfo { cluster, store, bug: None, incarnation: 1 },
            id: NodeId(2),
            request_timeout: TIMEOUT,
        };
        let router = router(Arc::new(api));
        tokio::spawn(async move { axum::serve(listener, router).await });
        inbox
    }

    /// Returns the next batch of messages that node 2 receives from node 1.
    async fn receive(inbox: &mut mpsc::Receiver<EventLoopCall>) -> Vec<u32> {
        match tokio::time::timeout(TEST_TIMEOUT, inbox.recv()).await.expect("no timeout") {
            Some(EventLoopCall::Messages(NodeId(1), delivery)) => messages(
                *delivery.downcast::<Vec<LinkItem<u32>>>().expect("the messages are numbers"),
            ),
            other => panic!("expected messages from node 1: {other:?}"),
        }
    }

    #[tokio::test]
    async fn messages_arrive_in_order_and_once() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let links = links(listener.local_addr().expect("an address"), TEST_TIMEOUT);
        let mut inbox = serve(listener);
        let mut received = Vec::new();
        for number in 0..500_u32 {
            links.send(NodeId(2), outgoing(number));
        }
        links.send(NodeId(9), outgoing(0_u32));
        while received.len() < 500 {
            received.extend(receive(&mut inbox).await);
        }
        assert_eq!(received, (0..500).collect::<Vec<_>>());
        assert_eq!(links.traffic().dropped(), 1, "only the message to the unknown node is dropped");
    }

    #[tokio::test]
    async fn full_queue_drops_new_messages() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let links = links(listener.local_addr().expect("an address"), TEST_TIMEOUT);
        // The link's task cannot drain the queue until this task yields.
        for number in 0..LINK_QUEUE_CAPACITY as u32 + 7 {
            links.send(NodeId(2), outgoing(number));
        }
        assert_eq!(links.traffic().dropped(), 7);
    }

    /// The peer first accepts a connection and never responds, then starts working.
    #[tokio::test]
    async fn link_recovers_after_a_hang() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let links = links(listener.local_addr().expect("an address"), TEST_TIMEOUT);
        links.send(NodeId(2), outgoing(0_u32));
        let hung_connection =
            tokio::time::timeout(TEST_TIMEOUT, listener.accept()).await.expect("no timeout");
        // Skip the hung request's timeout, so that the next connection can have a generous one.
        tokio::time::pause();
        tokio::time::sleep(2 * TEST_TIMEOUT).await;
        tokio::time::resume();
        let mut inbox = serve(listener);
        links.send(NodeId(2), outgoing(1_u32));
        assert_eq!(receive(&mut inbox).await, [1], "nothing is sent twice");
        assert_eq!(links.traffic().dropped(), 1);
        drop(hung_connection);
    }

    /// Only some frames are acknowledged, but that is enough to detect a peer that has stopped
    /// reading.
    #[tokio::test]
    async fn connection_that_starts_hanging_is_dropped() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let links = links(listener.local_addr().expect("an address"), TIMEOUT);
        let _unread_inbox = serve(listener);
        // Send too few messages to fill the link's queue or the socket buffers, so that only a
        // missing acknowledgement can cause a drop.
        for number in 0..LINK_QUEUE_CAPACITY as u32 / 2 {
            links.send(NodeId(2), outgoing(number));
            tokio::time::sleep(Duration::from_millis(10)).await;
            if links.traffic().dropped() > 0 {
                return;
            }
        }
        panic!("the hung connection was never detected");
    }

    fn unconnected_link() -> PeerLink {
        PeerLink {
            client: build_http_client(TIMEOUT).expect("a client"),
            base: String::new(),
            from: NodeId(1),
            to: NodeId(2),
            addressee: addressee("test", 2),
            timeout: TEST_TIMEOUT,
            traffic: Arc::default(),
        }
    }

    #[test]
    fn expired_messages_are_not_sent() {
        let link = unconnected_link();
        let now = Instant::now();
        let old = now.checked_sub(TEST_TIMEOUT).expect("the machine has run for a while");
        let (queue, mut pending) = mpsc::channel(10);
        for (queued_at, number) in [(old, 2_u32), (now, 3), (old, 4), (now, 5)] {
            queue.try_send((queued_at, outgoing(number))).expect("the queue has capacity");
        }
        let (frame, count) =
            link.build_frame((old, outgoing(1_u32)), &mut pending).expect("a frame");
        let content = &frame[peer_stream::empty_frame().len()..];
        assert_eq!(messages(decode_items::<u32>(content).expect("messages")), [3, 5]);
        assert_eq!((count, link.traffic.dropped()), (2, 3));
    }

    #[test]
    fn frame_round_trips_messages_envelopes_and_markers() {
        let clock = Some("n1:3,n2:5".parse().expect("a clock"));
        let envelope = Envelope { incarnation: 2, number: 7, snapshot: 0, clock };
        let marker = Marker { snapshot: 1, incarnation: 2, sent: 7, wants: true };
        let link = unconnected_link();
        let (queue, mut pending) = mpsc::channel(10);
        let second = MessageWithEnvelope {
            envelope: envelope.clone(),
            message: Box::new("@") as Box<dyn Encode>,
        };
        for item in [LinkItem::Message(second), LinkItem::Marker(marker)] {
            queue.try_send((Instant::now(), item)).expect("the queue has capacity");
        }
        let first = (Instant::now(), outgoing("one"));
        let (frame, _) = link.build_frame(first, &mut pending).expect("a frame");
        let frame = &frame[peer_stream::empty_frame().len()..];
        let enveloped = |envelope, text: &str| {
            LinkItem::Message(MessageWithEnvelope { envelope, message: text.to_owned() })
        };
        let sent = [enveloped(ENVELOPE, "one"), enveloped(envelope, "@"), LinkItem::Marker(marker)];
        assert_eq!(decode_items::<String>(frame).expect("messages"), sent);
        assert!(decode_items::<String>(&frame[..frame.len() - 1]).is_err());
    }
}
