//! Tests of link proxies over real sockets: a fault affects only its own direction, counts the
//! affected traffic, and leaves no trace once healed.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::internal::inject::link::fault_state::Counters;
use rashomon_nemesis::internal::inject::link::{LinkError, Links};
use rashomon_nemesis::internal::os::shortage::raise_open_file_limit;
use rashomon_nemesis::{Grudge, LinkFault, Node, Percent, Rate};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

const N1: Node = Node(1);
const N2: Node = Node(2);
const N3: Node = Node(3);

/// A generous timeout that only a hanging test reaches.
const DEADLINE: Duration = Duration::from_secs(20);

/// The bytes that a node received on each connection, in order of acceptance.
type Received = Arc<Mutex<Vec<Vec<u8>>>>;

/// A node that records and echoes every byte that it receives.
struct EchoNode {
    address: SocketAddr,
    received: Received,
    _tasks: JoinSet<()>,
}

impl EchoNode {
    async fn start() -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let received = Received::default();
        let mut tasks = JoinSet::new();
        tasks.spawn(Self::serve(listener, Arc::clone(&received)));
        EchoNode { address, received, _tasks: tasks }
    }

    async fn serve(listener: TcpListener, received: Received) {
        let mut connections = JoinSet::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            let received = Arc::clone(&received);
            connections.spawn(async move {
                let index = {
                    let mut received = received.lock().expect("no panic");
                    received.push(Vec::new());
                    received.len() - 1
                };
                let mut buffer = [0; 4096];
                while let Ok(bytes @ 1..) = stream.read(&mut buffer).await {
                    received.lock().expect("no panic")[index].extend(&buffer[..bytes]);
                    if stream.write_all(&buffer[..bytes]).await.is_err() {
                        return;
                    }
                }
            });
        }
    }

    fn received_bytes(&self) -> Vec<Vec<u8>> {
        self.received.lock().expect("no panic").clone()
    }
}

/// Echo nodes and the links between them.
struct Net {
    links: Links,
    nodes: BTreeMap<Node, EchoNode>,
}

impl Net {
    async fn start(size: u16) -> Self {
        let links = Links::open(Node::first(size)).await.expect("ports");
        let mut nodes = BTreeMap::new();
        for node in Node::first(size) {
            let echo = EchoNode::start().await;
            links.set_upstream(node, echo.address);
            nodes.insert(node, echo);
        }
        Net { links, nodes }
    }

    fn address(&self, from: Node, to: Node) -> SocketAddr {
        self.links.peers(from).find(|(peer, _)| *peer == to).expect("a link").1
    }

    async fn connect(&self, from: Node, to: Node) -> TcpStream {
        let stream = TcpStream::connect(self.address(from, to)).await;
        stream.expect("a proxy accepts connections under any fault")
    }

    fn counters(&self, from: Node, to: Node) -> Counters {
        self.links.counters(from, to).expect("a link")
    }
}

fn link(from: Node, to: Node) -> Grudge {
    Grudge::from_iter([(from, to)])
}

fn percent(hundredths: u16) -> Percent {
    Percent::new(hundredths).expect("in range")
}

async fn with_timeout<T>(what: &str, work: impl Future<Output = T>) -> T {
    tokio::time::timeout(DEADLINE, work)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    with_timeout(what, async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await;
}

/// Sends `message` and asserts that it is echoed.
async fn echo(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    stream.write_all(message).await?;
    let mut response = vec![0; message.len()];
    with_timeout("an answer", stream.read_exact(&mut response)).await?;
    assert_eq!(response, message);
    Ok(())
}

/// Asserts that the connection ends without delivering more data.
async fn expect_end(stream: &mut TcpStream) {
    let mut buffer = [0; 64];
    let read = with_timeout("the connection to close", stream.read(&mut buffer)).await;
    assert!(matches!(read, Ok(0) | Err(_)), "a closed link answered: {read:?}");
}

/// Asserts that nothing is received for 100 ms.
async fn expect_silence(stream: &mut TcpStream) {
    let mut buffer = [0; 64];
    let read = tokio::time::timeout(Duration::from_millis(100), stream.read(&mut buffer)).await;
    assert!(read.is_err(), "a closed link answered: {read:?}");
}

#[tokio::test]
async fn an_open_link_carries_both_ways_and_counts() {
    let net = Net::start(3).await;
    assert_eq!(net.links.peers(N2).map(|(to, _)| to).collect::<Vec<_>>(), [N1, N3]);
    let mut stream = net.connect(N1, N2).await;
    let message: Vec<u8> = (0..100_000u32).map(|i| i as u8).collect();
    let (mut read, mut write) = stream.split();
    let mut response = Vec::new();
    let (sent, answered) = tokio::join!(
        async {
            write.write_all(&message).await?;
            // The end of the stream reaches the node, which then closes its side.
            write.shutdown().await
        },
        with_timeout("the answer", read.read_to_end(&mut response)),
    );
    sent.expect("sent");
    answered.expect("answered");
    assert_eq!(response, message);
    assert_eq!(net.nodes[&N2].received_bytes(), [message]);
    let passed =
        Counters { connections: 1, bytes: 100_000, answered_bytes: 100_000, ..Counters::default() };
    assert_eq!(net.counters(N1, N2), passed);
    assert_eq!(net.counters(N2, N1), Counters::default());
}

#[tokio::test]
async fn a_cut_blocks_only_its_own_direction() {
    let mut net = Net::start(3).await;
    let mut streams = BTreeMap::new();
    for (from, to) in [(N1, N2), (N2, N1), (N1, N3)] {
        let mut stream = net.connect(from, to).await;
        echo(&mut stream, b"before").await.expect("an open link");
        streams.insert((from, to), stream);
    }
    net.links.inject(LinkFault::Cut, &link(N1, N2)).expect("a link");

    expect_end(streams.get_mut(&(N1, N2)).expect("a stream")).await;
    let mut stopped = net.connect(N1, N2).await;
    stopped.write_all(b"during").await.expect("a cut link accepts and loses");
    expect_silence(&mut stopped).await;
    for pair in [(N2, N1), (N1, N3)] {
        let stream = streams.get_mut(&pair).expect("a stream");
        echo(stream, b"during").await.expect("another link");
        echo(&mut net.connect(pair.0, pair.1).await, b"anew").await.expect("another link");
    }
    assert_eq!(net.nodes[&N2].received_bytes(), [b"before".to_vec()]);

    until("the loss", || net.counters(N1, N2).stopped_bytes == 6).await;
    let impacts = net.links.heal();
    assert_eq!(impacts.len(), 1);
    let impact = impacts[0];
    assert_eq!((impact.from, impact.to, impact.severed), (N1, N2, 1));
    assert_eq!((impact.connections, impact.bytes, impact.took_effect()), (1, 6, true));
    expect_end(&mut stopped).await;
    echo(&mut net.connect(N1, N2).await, b"after").await.expect("healed");
    assert_eq!(net.nodes[&N2].received_bytes(), [b"before".to_vec(), b"after".to_vec()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn not_a_byte_passes_once_cut_returns() {
    let mut net = Net::start(2).await;
    for round in 1..=20 {
        let mut writers = JoinSet::new();
        for _ in 0..8 {
            let mut stream = net.connect(N1, N2).await;
            writers.spawn(async move {
                let (mut read, mut write) = stream.split();
                let mut sink = vec![0; 4096];
                let writing = async { while write.write_all(&[7; 1000]).await.is_ok() {} };
                let reading = async { while let Ok(1..) = read.read(&mut sink).await {} };
                tokio::join!(writing, reading);
            });
        }
        // Wait until all writers have connected. A connection accepted after the cut would not be
        // reset, so its writer would not finish until the link is healed.
        until("every writer", || net.counters(N1, N2).connections == 8 * round).await;
        let before = net.counters(N1, N2).bytes;
        until("traffic", || net.counters(N1, N2).bytes > before + 50_000).await;
        net.links.inject(LinkFault::Cut, &link(N1, N2)).expect("a link");
        let at_cut = net.counters(N1, N2);
        with_timeout("all writers to finish", writers.join_all()).await;
        let later = net.counters(N1, N2);
        assert_eq!(later.bytes, at_cut.bytes);
        assert_eq!(later.answered_bytes, at_cut.answered_bytes);
        let impact = net.links.heal()[0];
        assert_eq!(impact.severed, 8);
    }
}

#[tokio::test]
async fn cutting_an_idle_link_affects_no_traffic() {
    let mut net = Net::start(2).await;
    let mut idle = net.connect(N1, N2).await;
    echo(&mut idle, b"hello").await.expect("an open link");
    let both = Grudge::from_iter([(N1, N2), (N2, N1)]);
    net.links.inject(LinkFault::Cut, &both).expect("links");
    expect_end(&mut idle).await;
    until("the count", || net.counters(N1, N2).severed == 1).await;
    assert_eq!(net.links.impacts(), net.links.heal());
    net.links.inject(LinkFault::Cut, &both).expect("links");
    let impacts = net.links.heal();
    assert!(
        impacts.len() == 2
            && impacts.iter().all(|impact| !impact.took_effect() && impact.severed == 0)
    );
    assert_eq!(net.links.heal(), []);
}

#[tokio::test]
async fn even_the_shortest_cut_resets_connections() {
    let mut net = Net::start(2).await;
    let mut stream = net.connect(N1, N2).await;
    echo(&mut stream, b"before").await.expect("an open link");
    // The runtime is single-threaded, so the cut is healed before the proxy task runs. The cut must
    // still close the existing connection.
    net.links.inject(LinkFault::Cut, &link(N1, N2)).expect("a link");
    net.links.heal();
    expect_end(&mut stream).await;
    echo(&mut net.connect(N1, N2).await, b"after").await.expect("healed");
}

#[tokio::test]
async fn a_slow_link_delivers_later_and_the_others_do_not() {
    let mut net = Net::start(2).await;
    let mut slow = net.connect(N1, N2).await;
    let mut quick = net.connect(N2, N1).await;
    echo(&mut slow, b"before").await.expect("an echo");
    let by = Duration::from_millis(300);
    net.links.inject(LinkFault::Slow(by), &link(N1, N2)).expect("a link");
    let began = std::time::Instant::now();
    echo(&mut slow, b"late").await.expect("a delayed echo");
    let took = began.elapsed();
    assert!(took >= by, "each direction adds at least half the delay: {took:?}");
    assert_eq!(net.counters(N2, N1).stopped_bytes, 0);
    echo(&mut quick, b"quick").await.expect("an echo");
    let [impact] = net.links.heal().try_into().expect("one link was slow");
    assert_eq!((impact.from, impact.to, impact.bytes, impact.severed), (N1, N2, 4, 0));
    echo(&mut slow, b"as before").await.expect("the connection survives");
    assert_eq!(net.counters(N1, N2).stopped_bytes, 4, "nothing is delayed after healing");
    assert!(net.links.heal().is_empty());
}

#[tokio::test]
async fn a_lossy_link_retransmits_or_resets() {
    let mut net = Net::start(2).await;
    let mut quick = net.connect(N2, N1).await;
    net.links.inject(LinkFault::Lose(percent(40)), &link(N1, N2)).expect("a link");
    let (mut late, mut broken) = (0, 0);
    with_timeout("a loss", async {
        while late == 0 {
            let began = std::time::Instant::now();
            match echo(&mut net.connect(N1, N2).await, b"lossy").await {
                // A retransmission takes at least 200 ms.
                Ok(()) => late += u32::from(began.elapsed() >= Duration::from_millis(200)),
                Err(_) => broken += 1,
            }
        }
    })
    .await;
    echo(&mut quick, b"quick").await.expect("the other direction loses nothing");
    assert_eq!(net.counters(N2, N1).stopped_bytes, 0);
    // At 100% loss, the connection is reset after a few retransmissions.
    net.links.inject(LinkFault::Lose(percent(100)), &link(N1, N2)).expect("a link");
    let mut lossy = net.connect(N1, N2).await;
    lossy.write_all(b"never").await.expect("the socket buffer has space");
    expect_end(&mut lossy).await;
    assert!(net.nodes[&N2].received_bytes().iter().all(|it| !it.ends_with(b"never")), "{broken}");
    let [impact] = net.links.heal().try_into().expect("one link lost messages");
    assert!(impact.took_effect());
    echo(&mut net.connect(N1, N2).await, b"after").await.expect("healed");
}

#[tokio::test]
async fn a_limited_link_delivers_at_its_rate() {
    let mut net = Net::start(2).await;
    let mut limited = net.connect(N1, N2).await;
    let mut quick = net.connect(N2, N1).await;
    // At one byte per second, the first of three bytes arrives two seconds before the last, so even
    // a busy machine observes the partial message.
    let rate = Rate::new(1).expect("a rate");
    net.links.inject(LinkFault::Limit(rate), &link(N1, N2)).expect("a link");
    let began = std::time::Instant::now();
    limited.write_all(b"abc").await.expect("the socket buffer has space");
    let arrived = || net.nodes[&N2].received_bytes().first().map_or(0, Vec::len);
    until("the first byte", || arrived() > 0).await;
    assert!(arrived() < 3, "the message was not split");
    assert!(began.elapsed() >= Duration::from_millis(990), "{:?}", began.elapsed());
    echo(&mut quick, b"quick").await.expect("an echo");
    assert_eq!(net.counters(N2, N1).stopped_bytes, 0);
    let [impact] = net.links.heal().try_into().expect("one link was rate-limited");
    assert_eq!((impact.from, impact.to, impact.bytes), (N1, N2, 3));
    echo(&mut net.connect(N1, N2).await, b"as before").await.expect("the limit is lifted");
}

#[tokio::test]
async fn a_reset_truncates_only_the_next_message() {
    let mut net = Net::start(2).await;
    let mut first = net.connect(N1, N2).await;
    let mut second = net.connect(N1, N2).await;
    echo(&mut first, b"before ").await.expect("an echo");
    echo(&mut second, b"before ").await.expect("an echo");
    net.links.inject(LinkFault::Reset, &link(N1, N2)).expect("a link");
    first.write_all(b"abcdef").await.expect("sent");
    until("the first half", || net.counters(N1, N2).severed == 1).await;
    let mut rest = Vec::new();
    let end = with_timeout("the end", first.read_to_end(&mut rest)).await;
    assert!(end.is_err() || rest.len() <= 3, "{end:?} {rest:?}");
    until("half a message", || net.nodes[&N2].received_bytes()[0].len() >= 7).await;
    let received = net.nodes[&N2].received_bytes()[0].clone();
    assert!(b"before abc".starts_with(&received), "no more than half: {received:?}");
    echo(&mut second, b"after").await.expect("only one message is reset");
    let [impact] = net.links.heal().try_into().expect("one link");
    assert_eq!((impact.bytes, impact.severed), (6, 1));
    assert!(impact.took_effect());
    // Healing cancels a reset that no message has triggered.
    net.links.inject(LinkFault::Reset, &link(N1, N2)).expect("a link");
    assert!(!net.links.heal()[0].took_effect());
    echo(&mut second, b"all of it").await.expect("healed");
}

#[tokio::test]
async fn a_half_open_connection_drops_data_silently() {
    let mut net = Net::start(2).await;
    let mut old = net.connect(N1, N2).await;
    echo(&mut old, b"before").await.expect("an echo");
    net.links.inject(LinkFault::HalfOpen, &link(N1, N2)).expect("a link");
    old.write_all(b"into the void").await.expect("the sender notices nothing");
    expect_silence(&mut old).await;
    until("the loss", || net.counters(N1, N2).stopped_bytes == 13).await;
    echo(&mut net.connect(N1, N2).await, b"new").await.expect("a new connection works");
    assert_eq!(net.nodes[&N2].received_bytes()[0], b"before");
    let [impact] = net.links.heal().try_into().expect("one link");
    assert_eq!((impact.bytes, impact.connections), (13, 0));
    expect_end(&mut old).await;
}

#[tokio::test]
async fn a_hold_delivers_when_healed() {
    let mut net = Net::start(2).await;
    let mut old = net.connect(N1, N2).await;
    echo(&mut old, b"before").await.expect("an open link");
    net.links.inject(LinkFault::Hold, &link(N1, N2)).expect("a link");
    old.write_all(b" held").await.expect("the socket buffer has space");
    let mut new = net.connect(N1, N2).await;
    new.write_all(b"from the start").await.expect("the socket buffer has space");
    expect_silence(&mut old).await;
    expect_silence(&mut new).await;
    echo(&mut net.connect(N2, N1).await, b"back").await.expect("the other direction");
    assert_eq!(net.nodes[&N2].received_bytes(), [b"before".to_vec()]);
    until("the hold", || net.links.impacts()[0].bytes == 5).await;
    until("the hold", || net.links.impacts()[0].connections == 1).await;
    let impact = net.links.impacts()[0];
    assert!(impact.took_effect());

    assert_eq!(net.links.heal(), [impact]);
    let mut response = [0; 5];
    with_timeout("the held data", old.read_exact(&mut response)).await.expect("still connected");
    assert_eq!(&response, b" held");
    let mut response = [0; 14];
    with_timeout("the held data", new.read_exact(&mut response)).await.expect("still connected");
    assert_eq!(
        net.nodes[&N2].received_bytes(),
        [b"before held".to_vec(), b"from the start".to_vec()]
    );
}

#[tokio::test]
async fn a_hold_also_delays_the_end_of_the_stream() {
    let mut net = Net::start(2).await;
    let mut stream = net.connect(N1, N2).await;
    echo(&mut stream, b"before").await.expect("an open link");
    net.links.inject(LinkFault::Hold, &link(N1, N2)).expect("a link");
    stream.shutdown().await.expect("the sender's end");
    // The echo node closes its side as soon as it sees the end of the stream, so silence shows that
    // the hold is delaying the shutdown.
    expect_silence(&mut stream).await;
    net.links.heal();
    expect_end(&mut stream).await;
}

#[tokio::test]
async fn a_held_link_applies_backpressure() {
    let mut net = Net::start(2).await;
    let mut stream = net.connect(N1, N2).await;
    echo(&mut stream, b"before").await.expect("an open link");
    net.links.inject(LinkFault::Hold, &link(N1, N2)).expect("a link");
    // Far more data than the kernel buffers for an unread connection.
    let flood = vec![1; 64 << 20];
    let written = tokio::time::timeout(Duration::from_millis(300), stream.write_all(&flood)).await;
    assert!(written.is_err(), "a held link applied no backpressure");
    assert_eq!(net.counters(N1, N2).bytes, 6);
}

#[tokio::test]
async fn a_cut_drops_held_data() {
    let mut net = Net::start(2).await;
    let mut stream = net.connect(N1, N2).await;
    echo(&mut stream, b"before").await.expect("an open link");
    net.links.inject(LinkFault::Hold, &link(N1, N2)).expect("a link");
    stream.write_all(b"held").await.expect("the socket buffer has space");
    until("the hold", || net.counters(N1, N2).stopped_bytes == 4).await;
    // Data on a connection opened during the hold is still unread when the cut is injected.
    let mut unread = net.connect(N1, N2).await;
    unread.write_all(b"unread").await.expect("the socket buffer has space");
    until("the connection", || net.counters(N1, N2).stopped_connections == 1).await;
    net.links.inject(LinkFault::Cut, &link(N1, N2)).expect("a link");
    // Holding a cut link has no effect.
    net.links.inject(LinkFault::Hold, &link(N1, N2)).expect("a link");
    expect_end(&mut stream).await;
    expect_end(&mut unread).await;
    let impact = net.links.heal()[0];
    assert_eq!((impact.severed, impact.connections, impact.bytes), (2, 1, 10));
    assert_eq!(net.nodes[&N2].received_bytes(), [b"before".to_vec()]);
}

#[tokio::test]
async fn an_upstream_address_can_be_set_late_or_changed() {
    let links = Links::open([N1, N2]).await.expect("ports");
    let net = Net { links, nodes: BTreeMap::new() };
    expect_end(&mut net.connect(N1, N2).await).await;
    let first = EchoNode::start().await;
    net.links.set_upstream(N2, first.address);
    echo(&mut net.connect(N1, N2).await, b"first").await.expect("a node");
    drop(first);
    let second = EchoNode::start().await;
    net.links.set_upstream(N2, second.address);
    echo(&mut net.connect(N1, N2).await, b"second").await.expect("another");
    assert_eq!(second.received_bytes(), [b"second".to_vec()]);
}

#[tokio::test]
async fn unknown_links_are_rejected_and_nothing_is_cut() {
    let mut net = Net::start(2).await;
    let error = net
        .links
        .inject(LinkFault::Cut, &Grudge::from_iter([(N1, N2), (N1, N3)]))
        .expect_err("no n3");
    assert!(matches!(error, LinkError::Unknown { from: N1, to: N3 }));
    assert_eq!(error.to_string(), "unknown link n1 -> n3");
    assert_eq!(net.links.impacts(), []);
}

#[tokio::test]
async fn many_connections_pass() {
    raise_open_file_limit(2_048);
    let net = Net::start(3).await;
    for _ in 0..10 {
        let mut clients = JoinSet::new();
        for client in 0..100u32 {
            let (from, to) = [(N1, N2), (N2, N3), (N3, N1), (N1, N3)][client as usize % 4];
            let mut stream = net.connect(from, to).await;
            clients.spawn(async move {
                for round in 0..5u32 {
                    let message = [client.to_be_bytes(), round.to_be_bytes()].concat();
                    echo(&mut stream, &message).await.expect("an open link");
                }
            });
        }
        with_timeout("every answer", clients.join_all()).await;
    }
    let bytes: u64 = [(N1, N2), (N2, N3), (N3, N1), (N1, N3)]
        .map(|(from, to)| net.counters(from, to).bytes)
        .iter()
        .sum();
    assert_eq!(bytes, 10 * 100 * 5 * 8);
}

#[tokio::test]
async fn shutdown_and_drop_close_all_ports_and_connections() {
    for dropped in [false, true] {
        let mut net = Net::start(3).await;
        net.links.inject(LinkFault::Cut, &link(N2, N3)).expect("a link");
        net.links.inject(LinkFault::Hold, &link(N3, N1)).expect("a link");
        let mut streams = Vec::new();
        let mut addresses = Vec::new();
        for (from, to) in [(N1, N2), (N2, N3), (N3, N1)] {
            addresses.push(net.address(from, to));
            let mut stream = net.connect(from, to).await;
            stream.write_all(b"x").await.expect("a proxy accepts");
            streams.push(stream);
        }
        let mut response = [0];
        with_timeout("an answer", streams[0].read_exact(&mut response))
            .await
            .expect("an open link");
        if dropped {
            drop(net);
        } else {
            net.links.close().await;
        }
        for stream in &mut streams {
            expect_end(stream).await;
        }
        for address in addresses {
            with_timeout("the port to close", async {
                while TcpStream::connect(address).await.is_ok() {
                    assert!(dropped, "a port is still open after shutdown");
                    tokio::time::sleep(Duration::from_millis(2)).await;
                }
            })
            .await;
        }
    }
}

/// Applies cuts, holds and heals in random order under traffic. Each connection must deliver a
/// prefix of what was sent, nothing may pass while the link is cut or held, and a connection that
/// saw no cut must lose nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_faults_lose_data_only_on_cuts() {
    for seed in 0..6 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut net = Net::start(2).await;
        let mut senders = JoinSet::new();
        let (mut cut, mut closed, mut cuts) = (false, false, 0u32);
        let mut at_close = Counters::default();
        for _ in 0..40 {
            match rng.random_range(0..8) {
                0 | 1 => {
                    net.links.inject(LinkFault::Cut, &link(N1, N2)).expect("a link");
                    cuts += u32::from(!cut);
                    (cut, closed) = (true, true);
                    at_close = net.counters(N1, N2);
                }
                2 | 3 => {
                    net.links.inject(LinkFault::Hold, &link(N1, N2)).expect("a link");
                    closed = true;
                    at_close = net.counters(N1, N2);
                }
                4 | 5 => {
                    net.links.heal();
                    (cut, closed) = (false, false);
                }
                _ => {
                    let stream = net.connect(N1, N2).await;
                    let first = (senders.len() as u64) << 32;
                    let cuts_at_open = (!cut).then_some(cuts);
                    senders.spawn(async move { (cuts_at_open, send_numbers(stream, first).await) });
                }
            }
            tokio::time::sleep(Duration::from_millis(rng.random_range(0..8))).await;
            if closed {
                let now = net.counters(N1, N2);
                assert_eq!(now.bytes, at_close.bytes, "seed {seed}: a closed link let bytes pass");
                assert_eq!(now.answered_bytes, at_close.answered_bytes, "seed {seed}");
            }
        }
        net.links.heal();
        let mut acknowledged = 0;
        for (cuts_at_open, sent) in with_timeout("all senders to finish", senders.join_all()).await
        {
            acknowledged += usize::from(sent == Sent::Everything);
            let uncut = cuts_at_open == Some(cuts);
            assert!(!uncut || sent == Sent::Everything, "seed {seed}: lost without a cut");
        }
        let received = net.nodes[&N2].received_bytes();
        let mut complete = 0;
        for bytes in received.iter().filter(|bytes| bytes.len() >= 8) {
            let first = u64::from_be_bytes(bytes[..8].try_into().expect("eight bytes"));
            let expected: Vec<u8> = (first..first + NUMBERS).flat_map(u64::to_be_bytes).collect();
            assert!(first & 0xffff_ffff == 0 && expected.starts_with(bytes), "seed {seed}");
            complete += usize::from(bytes.len() == expected.len());
        }
        // All acknowledged data arrived.
        assert!(
            complete >= acknowledged,
            "seed {seed}: {complete} arrived, {acknowledged} acknowledged"
        );
    }
}

const NUMBERS: u64 = 400;

#[derive(PartialEq, Eq)]
enum Sent {
    Everything,
    Broken,
}

/// Sends consecutive numbers starting at `first`, and waits for each to be echoed.
async fn send_numbers(mut stream: TcpStream, first: u64) -> Sent {
    for number in first..first + NUMBERS {
        let mut response = [0; 8];
        let written = stream.write_all(&number.to_be_bytes()).await;
        if written.is_err() || stream.read_exact(&mut response).await.is_err() {
            return Sent::Broken;
        }
        assert_eq!(u64::from_be_bytes(response), number);
    }
    Sent::Everything
}

#[tokio::test]
async fn removing_a_node_closes_only_its_links() {
    let mut net = Net::start(3).await;
    let gone = net.address(N1, N2);
    let mut kept = net.connect(N1, N3).await;
    echo(&mut kept, b"before").await.expect("an echo");
    net.links.remove(N2);
    assert_eq!(net.links.peers(N1).map(|(to, _)| to).collect::<Vec<_>>(), [N3]);
    assert_eq!(net.links.peers(N2).count(), 0);
    with_timeout("the removed node's port to close", async {
        while TcpStream::connect(gone).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await;
    echo(&mut kept, b"after").await.expect("other connections stay open");
    assert!(net.links.inject(LinkFault::Cut, &link(N1, N2)).is_err(), "the link was removed");
}
