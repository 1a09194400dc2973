//! Tests of link faults between virtual hosts, as observed by sockets on both sides.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use rashomon_nemesis::internal::inject::hosts::{CONTROL, Hosts, HostsError};
use rashomon_nemesis::internal::inject::link::LinkImpact;
use rashomon_nemesis::{Action, Grudge, LinkFault, Node};

use crate::support::sandboxed;

const N1: Node = Node(1);
const N2: Node = Node(2);
/// Timeout for an expected event. Only a failing test reaches it.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
/// Time to wait for a packet that is not expected to arrive.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_millis(300);

async fn two_hosts() -> Hosts {
    Hosts::open([N1, N2]).await.expect("two hosts")
}

/// Injects the link fault given by a schedule line.
pub(crate) async fn inject(hosts: &mut Hosts, line: &str) {
    match line.parse().expect("a valid action") {
        Action::Link(link_fault, grudge) => hosts.inject(link_fault, &grudge).await.expect(line),
        other => panic!("not a link fault: {other}"),
    }
}

pub(crate) fn impact(bites: &[LinkImpact], from: Node, to: Node) -> LinkImpact {
    *bites
        .iter()
        .find(|impact| (impact.from, impact.to) == (from, to))
        .expect("the link has a fault")
}

/// Opens a UDP socket on a host or on the control side.
fn socket(hosts: &Hosts, node: Node) -> UdpSocket {
    let address = (hosts.address(node), 0);
    let bound = match node {
        CONTROL => UdpSocket::bind(address),
        _ => hosts.within(node, || UdpSocket::bind(address)).expect("enter the host"),
    };
    let socket = bound.expect("a port");
    socket.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    socket
}

/// Sends `count` numbered datagrams, and returns the numbers received, in arrival order.
pub(crate) fn send(from: &UdpSocket, to: &UdpSocket, count: u32) -> Vec<u32> {
    let mut arrived = Vec::new();
    to.set_nonblocking(true).expect("set the blocking mode");
    let target = to.local_addr().expect("an address");
    for number in 0..count {
        from.send_to(&number.to_be_bytes(), target).expect("sent");
        // Receive while sending, so that the socket buffer cannot overflow. Both ends share one
        // kernel, so a packet has arrived by the time `send_to` returns.
        arrived.extend(receive(to));
    }
    to.set_nonblocking(false).expect("set the blocking mode");
    to.set_read_timeout(Some(SILENCE_TIMEOUT)).expect("a timeout");
    arrived.extend(std::iter::from_fn(|| receive(to)));
    to.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    arrived
}

pub(crate) fn receive(socket: &UdpSocket) -> Option<u32> {
    let mut number = [0; 4];
    match socket.recv(&mut number) {
        Ok(_) => Some(u32::from_be_bytes(number)),
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => None,
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn a_one_way_cut_drops_only_that_direction() {
    sandboxed("links::a_one_way_cut_drops_only_that_direction", &[], || async {
        let mut hosts = two_hosts().await;
        let [a, b, c] = [N1, N2, CONTROL].map(|node| socket(&hosts, node));
        let all: Vec<u32> = (0..20).collect();
        assert_eq!(send(&a, &b, 20), all);
        inject(&mut hosts, "cut n1 -> n2").await;
        assert!(send(&a, &b, 20).is_empty(), "a cut link let something pass");
        assert_eq!(send(&b, &a, 20), all, "the reverse link must not be cut");
        assert_eq!(send(&a, &c, 20), all, "clients must not be cut off");
        let (forward, reverse) = (hosts.traffic(N1, N2).await, hosts.traffic(N2, N1).await);
        let (forward, reverse) =
            (forward.expect("read the counters"), reverse.expect("read the counters"));
        assert_eq!((forward.packets, forward.lost_packets), (20, 20));
        assert_eq!((reverse.packets, reverse.lost_packets), (20, 0));
        assert_eq!(
            impact(&hosts.impacts().await.expect("read the counters"), N1, N2).bytes,
            20 * (20 + 8 + 4)
        );
        // Clients can be cut off, too.
        inject(&mut hosts, "cut n254 -> n2").await;
        assert!(send(&c, &b, 20).is_empty());
        assert_eq!(send(&b, &c, 20), all);
        let healed = hosts.heal().await.expect("healed");
        assert_eq!(healed.len(), 2);
        assert!(healed.iter().all(LinkImpact::took_effect));
        assert_eq!(send(&a, &b, 20), all);
        assert_eq!(send(&c, &b, 20), all);
        assert_eq!(hosts.heal().await.expect("heal a healthy network"), []);
    });
}

#[test]
fn a_lossy_link_drops_the_given_percentage() {
    sandboxed("links::a_lossy_link_drops_the_given_percentage", &[], || async {
        let mut hosts = two_hosts().await;
        let [a, b] = [N1, N2].map(|node| socket(&hosts, node));
        for (share, at_least, at_most) in [(30, 200, 400), (1, 1, 60), (100, 1000, 1000)] {
            inject(&mut hosts, &format!("lose n1 -> n2 at {share}%")).await;
            let before = hosts.traffic(N1, N2).await.expect("read the counters");
            assert_eq!(before.lost_packets, 0, "the counter restarts for each loss rate");
            let lost = 1000 - send(&a, &b, 1000).len() as u64;
            // At 30%, 300 of 1000 packets are expected to be lost, and a deviation of 50 is 3.4
            // sigma.
            assert!(
                (at_least..=at_most).contains(&lost),
                "lost {lost} of 1000 packets at {share}%"
            );
            assert_eq!(hosts.traffic(N1, N2).await.expect("read the counters").lost_packets, lost);
            assert_eq!(send(&b, &a, 100).len(), 100, "the reverse link must not drop packets");
        }
        hosts.heal().await.expect("healed");
        assert_eq!(send(&a, &b, 100).len(), 100);
    });
}

/// Returns the median round-trip time of several datagrams.
pub(crate) fn round_trip(from: &UdpSocket, to: &UdpSocket) -> Duration {
    let (forward, reverse) =
        (to.local_addr().expect("a local address"), from.local_addr().expect("a local address"));
    let mut times: Vec<Duration> = (0..15)
        .map(|_| {
            let start = Instant::now();
            let mut buffer = [0; 4];
            from.send_to(b"ping", forward).expect("sent");
            to.recv(&mut buffer).expect("it arrives");
            to.send_to(b"pong", reverse).expect("sent");
            from.recv(&mut buffer).expect("it arrives");
            start.elapsed()
        })
        .collect();
    times.sort();
    times[times.len() / 2]
}

#[test]
fn a_slow_link_adds_the_given_delay() {
    sandboxed("links::a_slow_link_adds_the_given_delay", &[], || async {
        let mut hosts = two_hosts().await;
        let [a, b, c] = [N1, N2, CONTROL].map(|node| socket(&hosts, node));
        let ms = Duration::from_millis;
        let between =
            |time: Duration, low, high| assert!(ms(low) <= time && time < ms(high), "{time:?}");
        between(round_trip(&a, &b), 0, 20);
        inject(&mut hosts, "slow n1 -> n2 by 40ms").await;
        between(round_trip(&a, &b), 40, 120);
        // A round trip from the other side crosses the same slow link.
        between(round_trip(&b, &a), 40, 120);
        between(round_trip(&a, &c), 0, 20);
        inject(&mut hosts, "slow n2 -> n1 by 40ms").await;
        between(round_trip(&a, &b), 80, 200);
        inject(&mut hosts, "slow n254 -> n1 by 40ms").await;
        between(round_trip(&c, &a), 40, 120);
        assert!(
            hosts
                .impacts()
                .await
                .expect("read the counters")
                .iter()
                .all(|impact| impact.bytes >= 15 * 32)
        );
        hosts.heal().await.expect("healed");
        between(round_trip(&a, &b), 0, 20);
        between(round_trip(&c, &a), 0, 20);
        assert_eq!(hosts.impacts().await.expect("read the counters"), []);
    });
}

#[test]
fn held_packets_arrive_in_order_after_healing() {
    sandboxed("links::held_packets_arrive_in_order_after_healing", &[], || async {
        let mut hosts = two_hosts().await;
        let [a, b] = [N1, N2].map(|node| socket(&hosts, node));
        inject(&mut hosts, "hold n1 -> n2").await;
        assert!(send(&a, &b, 50).is_empty());
        assert_eq!(send(&b, &a, 50).len(), 50, "the reverse link must not be held");
        assert!(impact(&hosts.heal().await.expect("healed"), N1, N2).took_effect());
        let arrived: Vec<u32> = (0..50).map(|_| receive(&b).expect("held, and not lost")).collect();
        assert_eq!(arrived, (0..50).collect::<Vec<u32>>());
        assert_eq!(send(&a, &b, 50).len(), 50);
    });
}

#[test]
fn a_fault_acts_on_the_first_packet_after_its_injection() {
    sandboxed("links::a_fault_acts_on_the_first_packet_after_its_injection", &[], || async {
        for fault in
            ["cut n1 -> n2", "lose n1 -> n2 at 100%", "hold n1 -> n2", "slow n1 -> n2 by 60s"]
        {
            let mut hosts = two_hosts().await;
            let [a, b] = [N1, N2].map(|node| socket(&hosts, node));
            inject(&mut hosts, fault).await;
            assert!(send(&a, &b, 1).is_empty(), "{fault}");
        }
    });
}

/// Opens a TCP connection between two hosts and returns both ends.
fn connection(hosts: &Hosts, from: Node, to: Node) -> (TcpStream, TcpStream) {
    let address = (hosts.address(to), 0);
    let listener = hosts.within(to, || TcpListener::bind(address)).expect("enter the host");
    let listener = listener.expect("a port");
    let connected = connect(hosts, from, listener.local_addr().expect("an address"));
    let (accepted, _) = listener.accept().expect("accepted");
    accepted.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    (connected.expect("connected"), accepted)
}

fn connect(hosts: &Hosts, from: Node, to: SocketAddr) -> std::io::Result<TcpStream> {
    let connected = hosts.within(from, || TcpStream::connect_timeout(&to, TIMEOUT));
    let stream = connected.expect("enter the host")?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

/// Sends `bytes` bytes and returns the time until all have arrived.
pub(crate) fn transfer(from: &mut TcpStream, to: &mut TcpStream, bytes: usize) -> Duration {
    let start = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| from.write_all(&vec![0; bytes]).expect("sent"));
        to.read_exact(&mut vec![0; bytes]).expect("arrived");
    });
    start.elapsed()
}

#[test]
fn a_limited_link_carries_no_more_than_its_rate() {
    sandboxed("links::a_limited_link_carries_no_more_than_its_rate", &[], || async {
        let mut hosts = two_hosts().await;
        let (mut near, mut far) = connection(&hosts, N1, N2);
        inject(&mut hosts, "limit n1 -> n2 to 200kB/s").await;
        // Allow for an initial burst of up to one second: the token bucket plus one
        // maximum-size packet.
        let forward = transfer(&mut near, &mut far, 500_000);
        assert!(forward >= Duration::from_millis(1_500), "500 kB at 200 kB/s in {forward:?}");
        let reverse = transfer(&mut far, &mut near, 500_000);
        assert!(
            reverse < forward,
            "the reverse link must not be limited: {reverse:?}, {forward:?}"
        );
        assert!(
            impact(&hosts.impacts().await.expect("read the counters"), N1, N2).bytes >= 500_000
        );
        inject(&mut hosts, "limit n1 -> n2 to 50MB/s").await;
        assert!(transfer(&mut near, &mut far, 500_000) < forward);
        for _ in 0..2 {
            inject(&mut hosts, "limit n1 -> n2 to 200kB/s").await;
            hosts.heal().await.expect("healed");
        }
        assert!(transfer(&mut near, &mut far, 500_000) < forward);
        assert_eq!(hosts.impacts().await.expect("read the counters"), []);
    });
}

#[test]
fn a_reset_aborts_the_next_message() {
    sandboxed("links::a_reset_aborts_the_next_message", &[], || async {
        let mut hosts = two_hosts().await;
        let (mut near, mut far) = connection(&hosts, N1, N2);
        inject(&mut hosts, "reset n1 -> n2").await;
        near.write_all(b"lost").expect("the kernel accepts the write");
        let ended = [ErrorKind::ConnectionReset, ErrorKind::BrokenPipe];
        let error = near.read(&mut [0]).expect_err("a reset connection was readable");
        assert!(ended.contains(&error.kind()), "{error}");
        assert!(impact(&hosts.impacts().await.expect("read the counters"), N1, N2).took_effect());
        // The other end gets the error when it next sends.
        far.write_all(b"?").expect("the kernel accepts the write");
        let error = far.read(&mut [0]).expect_err("a reset connection was readable");
        assert!(ended.contains(&error.kind()), "{error}");
        // The reset fault triggers only once, so a new connection works.
        let (mut near, mut far) = connection(&hosts, N1, N2);
        transfer(&mut near, &mut far, 1_000);
        // A reset that is healed before any message is sent has no effect.
        inject(&mut hosts, "reset n2 -> n1").await;
        let healed = hosts.heal().await.expect("healed");
        assert!(impact(&healed, N1, N2).took_effect() && !impact(&healed, N2, N1).took_effect());
        transfer(&mut far, &mut near, 1_000);
    });
}

#[test]
fn a_half_open_connection_is_closed_only_at_the_receiver() {
    let name = "links::a_half_open_connection_is_closed_only_at_the_receiver";
    sandboxed(name, &[], || async {
        let mut hosts = two_hosts().await;
        let (mut near, mut far) = connection(&hosts, N1, N2);
        inject(&mut hosts, "half-open n1 -> n2").await;
        far.read(&mut [0]).expect_err("the receiver's end is still open");
        near.write_all(b"lost").expect("the sender has not noticed");
        near.set_read_timeout(Some(SILENCE_TIMEOUT)).expect("a timeout");
        let error = near.read(&mut [0]).expect_err("a half-open connection returned data");
        assert_eq!(error.kind(), ErrorKind::WouldBlock, "the sender noticed: {error}");
        // New connections work.
        let (mut other, mut end) = connection(&hosts, N1, N2);
        transfer(&mut other, &mut end, 1_000);
        let impact = impact(&hosts.heal().await.expect("healed"), N1, N2);
        assert_eq!(impact.severed, 1);
        assert!(impact.took_effect());
        // After healing, the sender's retransmission reaches the receiver, which responds with a
        // reset.
        near.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        let error = near.read(&mut [0]).expect_err("a half-open connection returned data");
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{error}");
    });
}

#[test]
fn invalid_nodes_are_rejected_and_networks_are_isolated() {
    sandboxed("links::invalid_nodes_are_rejected_and_networks_are_isolated", &[], || async {
        let mut hosts = two_hosts().await;
        let unknown = Grudge::from_iter([(N1, Node(3))]);
        let error = hosts.inject(LinkFault::Cut, &unknown).await.expect_err("n3 does not exist");
        assert!(matches!(error, HostsError::Unknown(Node(3))), "{error}");
        let error = Hosts::open([Node(251)]).await.expect_err("n251 has no IP address");
        assert!(matches!(error, HostsError::Beyond(Node(251))), "{error}");
        // Separate networks are isolated from each other.
        let other = two_hosts().await;
        assert_ne!(hosts.name(), other.name());
        assert_ne!(hosts.address(N1), other.address(N1));
        let [a, b] = [&hosts, &other].map(|hosts| socket(hosts, N1));
        let reached = a.send_to(b"?", b.local_addr().expect("an address"));
        assert!(reached.is_err() || receive(&b).is_none(), "one network reached another");
    });
}
