//! Messages to peers: one-way, over one kept connection per link.
//!
//! A message from a to b is part of a frame on the link a→b ([`stream`](super::stream)).
//! The protocol's answer is a message of its own on the link b→a. So cutting one link cuts exactly
//! one direction.
//!
//! Each link has a bounded queue and a task that sends the queued messages, one frame at a time,
//! so messages stay in order. No message is sent twice, because protocols have to tolerate loss. A
//! connection that hangs is given up after a short time-out. Messages that have
//! waited longer than that are dropped, so that peers get recent messages first after the network
//! heals.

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
use super::server::addressee;
use super::stream::{self, Stream};

/// The greatest number of messages in the queue of a link; further ones are dropped.
const QUEUE_MAX: usize = 1024;

/// A frame with at least this many bytes takes no further messages.
const FRAME_BYTES: usize = 1 << 20;

/// How long a link waits after a failure, so that a peer that is down costs little.
const REST: Duration = Duration::from_millis(20);

/// What stands before a message: its envelope, without the names of fields. A marker has nothing there.
type Head = Option<(u64, u64, u64, Option<Vector>)>;

/// An item on a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Parcel<Message> {
    /// A message of the core, with its envelope.
    Message(Letter<Message>),
    /// A marker of the observer.
    Marker(Marker),
}

/// A message with its envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Letter<Message> {
    pub(super) envelope: Envelope,
    pub(super) message: Message,
}

/// An item that is sent: any core's message.
pub(super) type Outgoing = Parcel<Box<dyn Encode>>;

impl Outgoing {
    /// Appends its bytes.
    fn write(self, frame: &mut Vec<u8>) -> Result<(), EncodeError> {
        match self {
            Parcel::Message(Letter { envelope, message }) => {
                let Envelope { incarnation, number, snapshot, clock } = envelope;
                Head::Some((incarnation, number, snapshot, clock)).write(frame)?;
                message.write(frame)
            }
            Parcel::Marker(marker) => Head::None.write(frame).and_then(|()| marker.write(frame)),
        }
    }
}

/// Reads the content of a frame.
fn decode<Message: DeserializeOwned>(
    mut frame: &[u8],
) -> Result<Vec<Parcel<Message>>, DecodeError> {
    let mut parcels = Vec::new();
    while !frame.is_empty() {
        parcels.push(match read::<Head>(&mut frame)? {
            Some((incarnation, number, snapshot, clock)) => {
                let envelope = Envelope { incarnation, number, snapshot, clock };
                Parcel::Message(Letter { envelope, message: read(&mut frame)? })
            }
            None => Parcel::Marker(read(&mut frame)?),
        });
    }
    Ok(parcels)
}

/// Items that arrived, as the `Vec<Parcel<Message>>` of the core's own messages: the server does not
/// know their type.
pub(super) type Delivery = Box<dyn Any + Send>;

/// Reads the content of a frame.
pub(super) type Deliver = fn(&[u8]) -> Result<Delivery, DecodeError>;

/// [`decode`] for the server, as a [`Deliver`].
pub(super) fn deliver<Message: DeserializeOwned + Send + 'static>(
    content: &[u8],
) -> Result<Delivery, DecodeError> {
    Ok(Box::new(decode::<Message>(content)?))
}

/// The counters of the links.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    sent: AtomicU64,
    dropped: AtomicU64,
}

impl Traffic {
    pub(super) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    pub(super) fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

/// The links from this node to all others; dropping them ends their tasks.
#[derive(Debug)]
pub(super) struct Links {
    cluster: String,
    from: NodeId,
    timeout: Duration,
    queues: BTreeMap<NodeId, mpsc::Sender<(Instant, Outgoing)>>,
    traffic: Arc<Traffic>,
    tasks: JoinSet<()>,
}

impl Links {
    /// Prepares a link to each peer. Connections are made when there is something to send.
    pub(super) fn new(
        cluster: &str,
        from: NodeId,
        peers: &BTreeMap<NodeId, String>,
        timeout: Duration,
    ) -> Result<Self, reqwest::Error> {
        let mut links = Links {
            cluster: cluster.to_owned(),
            from,
            timeout,
            queues: BTreeMap::new(),
            traffic: Arc::default(),
            tasks: JoinSet::new(),
        };
        for (to, base) in peers {
            links.connect(*to, base)?;
        }
        Ok(links)
    }

    /// Prepares a link to one more peer.
    pub(super) fn connect(&mut self, to: NodeId, base: &str) -> Result<(), reqwest::Error> {
        let (queue, waiting) = mpsc::channel(QUEUE_MAX);
        let link = Link {
            client: client(self.timeout)?,
            base: base.to_owned(),
            from: self.from,
            to,
            addressee: addressee(&self.cluster, to.0),
            timeout: self.timeout,
            traffic: self.traffic.clone(),
        };
        self.tasks.spawn(link.run(waiting));
        self.queues.insert(to, queue);
        Ok(())
    }

    /// Whether there is a link to a peer.
    pub(super) fn has(&self, to: NodeId) -> bool {
        self.queues.contains_key(&to)
    }

    /// Queues a message, or drops it if the queue is full.
    pub(super) fn send(&self, to: NodeId, parcel: Outgoing) {
        let queued = self.queues.get(&to).map(|queue| queue.try_send((Instant::now(), parcel)));
        if !matches!(queued, Some(Ok(()))) {
            self.traffic.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn traffic(&self) -> Arc<Traffic> {
        self.traffic.clone()
    }
}

/// A client that keeps a single connection, and never goes through a proxy of the environment.
fn client(timeout: Duration) -> Result<reqwest::Client, reqwest::Error> {
    reqwest::Client::builder()
        .no_proxy()
        .http1_only()
        .tcp_nodelay(true)
        .pool_max_idle_per_host(1)
        .connect_timeout(timeout)
        .timeout(timeout)
        .build()
}

struct Link {
    client: reqwest::Client,
    base: String,
    from: NodeId,
    to: NodeId,
    /// The peer as the header names it.
    addressee: String,
    timeout: Duration,
    traffic: Arc<Traffic>,
}

impl Link {
    async fn run(self, mut waiting: mpsc::Receiver<(Instant, Outgoing)>) {
        let (mut stream, mut works) = (None, true);
        while let Some(first) = next(&mut waiting, &mut stream).await {
            let (frame, count) = match self.gather(first, &mut waiting) {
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
            self.report(result.as_ref().err(), works);
            works = result.is_ok();
            let counter = if works { &self.traffic.sent } else { &self.traffic.dropped };
            counter.fetch_add(count, Ordering::Relaxed);
            stream = result.ok();
            if !works {
                tokio::time::sleep(REST).await;
            }
        }
    }

    /// Puts queued items into one frame, without those that have waited too long; returns their
    /// number.
    fn gather(
        &self,
        first: (Instant, Outgoing),
        waiting: &mut mpsc::Receiver<(Instant, Outgoing)>,
    ) -> Result<(Vec<u8>, u64), EncodeError> {
        let mut frame = stream::frame();
        let mut count = 0;
        let mut next = Some(first);
        while let Some((since, parcel)) = next {
            if since.elapsed() < self.timeout {
                parcel.write(&mut frame)?;
                count += 1;
            } else {
                self.traffic.dropped.fetch_add(1, Ordering::Relaxed);
            }
            next = if frame.len() < FRAME_BYTES { waiting.try_recv().ok() } else { None };
        }
        Ok((frame, count))
    }

    /// Sends a frame on this connection, or on a new one. Gives the connection back if it works.
    async fn send(&self, stream: Option<Stream>, frame: Vec<u8>) -> Result<Stream, Failed> {
        let sent = async {
            let Some(mut stream) = stream else {
                let ends = (self.from, &*self.addressee);
                return Stream::open(&self.client, &self.base, ends, frame).await;
            };
            stream.send(frame).await?;
            Ok(stream)
        };
        tokio::time::timeout(self.timeout, sent).await?
    }

    /// Logs when a link begins to fail and when it works again, not each failure.
    fn report(&self, error: Option<&Failed>, worked: bool) {
        let Link { from, to, .. } = self;
        match error {
            None if !worked => tracing::info!("{from}: the link to {to} works again"),
            Some(why) if worked => {
                tracing::info!("{from}: the link to {to} fails: {}", explain(&**why));
            }
            _ => {}
        }
    }
}

/// Why a frame was not sent.
type Failed = Box<dyn Error + Send + Sync>;

/// The next item for a link. Meanwhile, a connection that the peer closes is forgotten.
async fn next(
    waiting: &mut mpsc::Receiver<(Instant, Outgoing)>,
    stream: &mut Option<Stream>,
) -> Option<(Instant, Outgoing)> {
    if let Some(open) = stream {
        tokio::select! {
            biased;
            next = waiting.recv() => return next,
            () = open.closed() => *stream = None,
        }
    }
    waiting.recv().await
}

/// The error with its causes, because by itself it only says that a request failed.
fn explain(error: &dyn Error) -> String {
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
    use crate::node::host::Call;
    use crate::node::server::{About, Api, router};

    const TIMEOUT: Duration = Duration::from_millis(200);
    const PATIENCE: Duration = Duration::from_secs(20);

    const PLAIN: Envelope = Envelope { incarnation: 1, number: 1, snapshot: 0, clock: None };

    fn bare(message: impl Encode + 'static) -> Outgoing {
        Parcel::Message(Letter { envelope: PLAIN, message: Box::new(message) })
    }

    fn messages<Message>(parcels: Vec<Parcel<Message>>) -> Vec<Message> {
        let message = |parcel| match parcel {
            Parcel::Message(letter) => Some(letter.message),
            Parcel::Marker(_) => None,
        };
        parcels.into_iter().filter_map(message).collect()
    }

    fn links(address: std::net::SocketAddr) -> Links {
        let peers = [(NodeId(2), format!("http://{address}/"))].into();
        Links::new("test", NodeId(1), &peers, TIMEOUT).expect("a client")
    }

    /// Node 2 without a host.
    fn serve(listener: TcpListener) -> mpsc::Receiver<Call> {
        let (calls, hears) = mpsc::channel(10);
        let (cluster, store) = ("test".to_owned(), "none".to_owned());
        let api = Api {
            calls,
            deliver: deliver::<u32>,
            traffic: Arc::default(),
            commits: Arc::default(),
            addressee: addressee(&cluster, 2),
            about: About { cluster, store, bug: None, incarnation: 1 },
            id: NodeId(2),
            request_timeout: TIMEOUT,
        };
        let router = router(Arc::new(api));
        tokio::spawn(async move { axum::serve(listener, router).await });
        hears
    }

    /// The next messages that node 2 hears of node 1.
    async fn hear(hears: &mut mpsc::Receiver<Call>) -> Vec<u32> {
        match tokio::time::timeout(PATIENCE, hears.recv()).await.expect("in time") {
            Some(Call::Messages(NodeId(1), delivery)) => {
                messages(*delivery.downcast::<Vec<Parcel<u32>>>().expect("numbers"))
            }
            other => panic!("no messages of node 1: {other:?}"),
        }
    }

    #[tokio::test]
    async fn messages_arrive_in_order_and_once() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let links = links(listener.local_addr().expect("an address"));
        let mut hears = serve(listener);
        let mut heard = Vec::new();
        for number in 0..500_u32 {
            links.send(NodeId(2), bare(number));
        }
        links.send(NodeId(9), bare(0_u32));
        while heard.len() < 500 {
            heard.extend(hear(&mut hears).await);
        }
        assert_eq!(heard, (0..500).collect::<Vec<_>>());
        assert_eq!(links.traffic().dropped(), 1, "the one to nobody");
    }

    #[tokio::test]
    async fn a_full_queue_drops_what_comes_on_top() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let links = links(listener.local_addr().expect("an address"));
        // Nothing is taken from the queue before this task waits.
        for number in 0..QUEUE_MAX as u32 + 7 {
            links.send(NodeId(2), bare(number));
        }
        assert_eq!(links.traffic().dropped(), 7);
    }

    /// A link that swallows everything, until it is healed.
    #[tokio::test]
    async fn a_link_that_hung_works_again() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let links = links(listener.local_addr().expect("an address"));
        links.send(NodeId(2), bare(0_u32));
        let hole = tokio::time::timeout(PATIENCE, listener.accept()).await.expect("in time");
        // The hung request is given up meanwhile.
        tokio::time::sleep(2 * TIMEOUT).await;
        let mut hears = serve(listener);
        links.send(NodeId(2), bare(1_u32));
        assert_eq!(hear(&mut hears).await, [1], "nothing is sent twice");
        assert_eq!(links.traffic().dropped(), 1);
        drop(hole);
    }

    /// Not every frame is acknowledged, but a peer that has stopped to take them is noticed.
    #[tokio::test]
    async fn a_connection_that_begins_to_hang_is_given_up() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let links = links(listener.local_addr().expect("an address"));
        let _nobody_hears = serve(listener);
        // Too few to fill the queue of the link, or the buffers of its connection.
        for number in 0..QUEUE_MAX as u32 / 2 {
            links.send(NodeId(2), bare(number));
            tokio::time::sleep(Duration::from_millis(10)).await;
            if links.traffic().dropped() > 0 {
                return;
            }
        }
        panic!("all messages count as sent");
    }

    fn link_to_nowhere() -> Link {
        Link {
            client: client(TIMEOUT).expect("a client"),
            base: String::new(),
            from: NodeId(1),
            to: NodeId(2),
            addressee: addressee("test", 2),
            timeout: PATIENCE,
            traffic: Arc::default(),
        }
    }

    #[test]
    fn what_has_waited_too_long_is_not_sent() {
        let link = link_to_nowhere();
        let now = Instant::now();
        let old = now.checked_sub(PATIENCE).expect("the machine has run for a while");
        let (queue, mut waiting) = mpsc::channel(10);
        for (since, number) in [(old, 2_u32), (now, 3), (old, 4), (now, 5)] {
            queue.try_send((since, bare(number))).expect("room");
        }
        let (frame, count) = link.gather((old, bare(1_u32)), &mut waiting).expect("a frame");
        let content = &frame[stream::frame().len()..];
        assert_eq!(messages(decode::<u32>(content).expect("messages")), [3, 5]);
        assert_eq!((count, link.traffic.dropped()), (2, 3));
    }

    #[test]
    fn a_frame_has_messages_with_their_envelopes_and_markers() {
        let clock = Some("n1:3,n2:5".parse().expect("a clock"));
        let envelope = Envelope { incarnation: 2, number: 7, snapshot: 0, clock };
        let marker = Marker { snapshot: 1, incarnation: 2, sent: 7, wants: true };
        let link = link_to_nowhere();
        let (queue, mut waiting) = mpsc::channel(10);
        let second =
            Letter { envelope: envelope.clone(), message: Box::new("@") as Box<dyn Encode> };
        for parcel in [Parcel::Message(second), Parcel::Marker(marker)] {
            queue.try_send((Instant::now(), parcel)).expect("room");
        }
        let first = (Instant::now(), bare("one"));
        let (frame, _) = link.gather(first, &mut waiting).expect("a frame");
        let frame = &frame[stream::frame().len()..];
        let letter =
            |envelope, text: &str| Parcel::Message(Letter { envelope, message: text.to_owned() });
        let sent = [letter(PLAIN, "one"), letter(envelope, "@"), Parcel::Marker(marker)];
        assert_eq!(decode::<String>(frame).expect("messages"), sent);
        assert!(decode::<String>(&frame[..frame.len() - 1]).is_err());
    }
}
