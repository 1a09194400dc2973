//! Tests of fixed addresses: who can reach them, and that every link fault applies to them.

use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::{CONTROL, Hosts};

use crate::links::{SILENCE_TIMEOUT, TIMEOUT, impact, inject, receive, round_trip, send, transfer};
use crate::support::sandboxed;

const N1: Node = Node(1);
const N2: Node = Node(2);
/// This node has no fixed address.
const N3: Node = Node(3);
const FIXED: [(Node, Ipv4Addr); 4] = [
    (N1, Ipv4Addr::new(172, 20, 0, 2)),
    (N2, Ipv4Addr::new(172, 20, 0, 3)),
    (N1, Ipv4Addr::new(192, 168, 5, 3)),
    (N2, Ipv4Addr::new(192, 168, 5, 2)),
];

async fn hosts() -> Hosts {
    let mut hosts = Hosts::open([N1, N2]).await.expect("two hosts");
    hosts.add_fixed_addresses(&FIXED).await.expect("fixed addresses");
    hosts.add(N3).await.expect("a third host");
    hosts
}

fn at<T: Send>(hosts: &Hosts, node: Node, open: impl FnOnce() -> std::io::Result<T> + Send) -> T {
    let opened = if node == CONTROL { open() } else { hosts.within(node, open).expect("a host") };
    opened.expect("a socket")
}

/// Connects `from` to the address `target` of n2, which listens at `bound`. Returns both ends.
fn connection(hosts: &Hosts, from: Node, target: Ipv4Addr, bound: IpAddr) -> [TcpStream; 2] {
    let listener = at(hosts, N2, || TcpListener::bind((bound, 0)));
    let address = (target, listener.local_addr().expect("an address").port()).into();
    let near = at(hosts, from, || TcpStream::connect_timeout(&address, TIMEOUT));
    let ends = [near, listener.accept().expect("accepted").0];
    ends.iter().for_each(|end| end.set_read_timeout(Some(TIMEOUT)).expect("a timeout"));
    ends
}

/// Heals the network, and asserts that the fault counted traffic from `from` to n2.
async fn heal(hosts: &mut Hosts, from: Node, fault: &str) {
    let impacts = hosts.heal().await.expect("healed");
    assert!(impact(&impacts, from, N2).took_effect(), "{fault} from {from}: {impacts:?}");
}

#[test]
fn nodes_and_clients_reach_a_fixed_address() {
    sandboxed("fixed_addresses::nodes_and_clients_reach_a_fixed_address", &[], || async {
        // Two networks have the same fixed addresses.
        for hosts in &[hosts().await, hosts().await] {
            let (usual, any) = (hosts.address(N2), Ipv4Addr::UNSPECIFIED);
            for (from, target, bound, source) in [
                (N1, FIXED[1].1, FIXED[1].1, FIXED[0].1),
                (N1, FIXED[3].1, any, FIXED[2].1),
                (N1, usual, FIXED[1].1, hosts.address(N1)),
                (N3, FIXED[1].1, FIXED[1].1, hosts.address(N3)),
                (CONTROL, usual, FIXED[1].1, hosts.address(CONTROL)),
                (CONTROL, usual, usual, hosts.address(CONTROL)),
                (CONTROL, usual, any, hosts.address(CONTROL)),
            ] {
                let [mut near, mut far] = connection(hosts, from, target, bound.into());
                assert_eq!(far.peer_addr().expect("an address").ip(), source);
                transfer(&mut near, &mut far, 100_000);
                assert!(hosts.traffic(from, N2).await.expect("counters").bytes > 100_000);
            }
        }
        let mut hosts = Hosts::open([N1, N2]).await.expect("two hosts");
        for (node, address) in [
            (N3, [172, 20, 0, 9]),
            (N2, [172, 20, 0, 2]),
            (N2, [127, 0, 0, 2]),
            (N2, [10, 77, 0, 1]),
        ] {
            let added = hosts.add_fixed_addresses(&[FIXED[0], (node, address.into())]).await;
            assert!(added.is_err(), "{node} {address:?}");
        }
    });
}

#[test]
fn packet_faults_apply_to_every_address() {
    sandboxed("fixed_addresses::packet_faults_apply_to_every_address", &[], || async {
        let mut hosts = hosts().await;
        let usual = [N1, N2].map(|node| hosts.address(node));
        for (source, target) in
            [(FIXED[0].1, FIXED[1].1), (usual[0], FIXED[3].1), (FIXED[2].1, usual[1])]
        {
            let [a, b] = [(N1, source), (N2, target)].map(|(node, address)| {
                let socket = at(&hosts, node, || UdpSocket::bind((address, 0)));
                socket.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
                socket
            });
            round_trip(&a, &b);
            for fault in ["cut n1 -> n2", "lose n1 -> n2 at 100%", "hold n1 -> n2"] {
                inject(&mut hosts, fault).await;
                assert!(send(&a, &b, 1).is_empty(), "{fault}: {source} to {target}");
                heal(&mut hosts, N1, fault).await;
            }
            assert_eq!(receive(&b), Some(0), "the held packet arrives");
            inject(&mut hosts, "slow n1 -> n2 by 20ms").await;
            assert!(round_trip(&a, &b) >= Duration::from_millis(20));
            heal(&mut hosts, N1, "slow").await;
        }
    });
}

#[test]
fn connection_faults_apply_to_every_address() {
    sandboxed("fixed_addresses::connection_faults_apply_to_every_address", &[], || async {
        let mut hosts = hosts().await;
        let (usual, fixed) = (hosts.address(N2), FIXED[1].1);
        for (from, target, bound) in [
            (N1, fixed, fixed.into()),
            (N1, FIXED[3].1, Ipv6Addr::UNSPECIFIED.into()),
            (N1, usual, fixed.into()),
            (CONTROL, usual, fixed.into()),
        ] {
            let [mut near, mut far] = connection(&hosts, from, target, bound);
            inject(&mut hosts, &format!("limit {from} -> n2 to 200kB/s")).await;
            assert!(transfer(&mut near, &mut far, 200_000) >= Duration::from_millis(400));
            heal(&mut hosts, from, "limit").await;

            inject(&mut hosts, &format!("half-open {from} -> n2")).await;
            far.read(&mut [0]).expect_err("the receiver's end is still open");
            near.write_all(b"lost").expect("the sender has not noticed");
            near.set_read_timeout(Some(SILENCE_TIMEOUT)).expect("a timeout");
            assert_eq!(near.read(&mut [0]).expect_err("no data").kind(), ErrorKind::WouldBlock);
            // The retransmissions of this connection must not trigger the reset below.
            heal(&mut hosts, from, "half-open").await;
            near.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
            assert_eq!(
                near.read(&mut [0]).expect_err("no data").kind(),
                ErrorKind::ConnectionReset
            );

            let [mut near, mut far] = connection(&hosts, from, target, bound);
            inject(&mut hosts, &format!("reset {from} -> n2")).await;
            near.write_all(b"lost").expect("the kernel accepts the write");
            assert_eq!(
                near.read(&mut [0]).expect_err("no data").kind(),
                ErrorKind::ConnectionReset
            );
            heal(&mut hosts, from, "reset").await;
            far.write_all(b"?").expect("the kernel accepts the write");
            assert_ne!(far.read(&mut [0]).expect_err("no data").kind(), ErrorKind::WouldBlock);
        }
    });
}
