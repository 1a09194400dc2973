//! Compares the rules that Rashomon sends over netlink with the scripts in this directory, which
//! state them in the syntax of `nft`.

use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;

use rashomon_nemesis::internal::inject::hosts::command_host::CommandHost;
use rashomon_nemesis::internal::inject::hosts::command_host::published_ports::PublishedPort;
use rashomon_nemesis::internal::inject::hosts::{CONTROL, Hosts};
use rashomon_nemesis::{Grudge, Node};
use rashomon_prerequisite::Need;

use crate::links::{impact, inject};
use crate::support::{combined_output, sandboxed};

const N1: Node = Node(1);
const N2: Node = Node(2);

/// Runs `script` with `argument` as `$0`, and returns its output.
fn listing(script: &str, argument: &str) -> String {
    let script = format!("PATH=$PATH:/usr/sbin:/sbin; {script}");
    let output = Command::new("sh").args(["-ec", &script, argument]).output().expect("a shell");
    assert!(output.status.success(), "{script}: {}", combined_output(&output));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Asserts that `nft` lists the same for the namespace of `host` as for one that ran `script`.
#[track_caller]
fn assert_rules(hosts: &Hosts, host: &str, script: &str) {
    let namespace = format!("{}-{host}", hosts.name());
    let actual = listing("ip netns exec $0 nft --stateless list ruleset", &namespace);
    let load = r#"echo "$0" | unshare --net sh -ec '
        for port in n1 n2 control n253; do ip link add $port type bridge; done
        nft -f -; nft --stateless list ruleset'"#;
    let expected = listing(load, script);
    assert!(actual == expected, "{host} has:\n{actual}\nbut its script gives:\n{expected}");
}

#[test]
fn nft_lists_the_intended_rules() {
    sandboxed("rules::nft_lists_the_intended_rules", &[Need::Program("nft")], || async {
        let mut hosts = Hosts::open([N1, N2]).await.expect("two hosts");
        hosts.add_fixed_addresses(&[(N2, Ipv4Addr::new(172, 20, 0, 3))]).await.expect("an address");
        let tcp = PublishedPort { address: None, port: 8080, is_udp: false, node: N1, target: 80 };
        let udp = PublishedPort { address: Some([127, 0, 0, 2].into()), is_udp: true, ..tcp };
        let _commands = CommandHost::open(&hosts, &[tcp, udp]).await.expect("a host");
        for fault in [
            "cut n1 -> n2",
            "lose n2 -> n1 at 90%",
            "lose n2 -> n1 at 30%",
            "reset n1 -> n2",
            "reset n254 -> n1",
        ] {
            inject(&mut hosts, fault).await;
        }
        assert_rules(&hosts, "switch", include_str!("switch.nft"));
        assert_rules(&hosts, "n1", include_str!("resets.nft"));
        assert_rules(&hosts, "n2", include_str!("fixed_address.nft"));
        assert_rules(&hosts, "n253", include_str!("published.nft"));
        hosts.heal().await.expect("healed");
        assert_rules(&hosts, "n1", "");

        // `nft` cannot create a rule with a target of iptables, and its versions list one differently.
        inject(&mut hosts, "hold n1 -> n2").await;
        let delays = listing("ip netns exec $0-n1 nft list chain ip delays output", &hosts.name());
        let is_queued = |line: &str| line.contains("ip daddr @n2 ") && line.contains("queue");
        assert!(delays.to_lowercase().lines().any(is_queued), "{delays}");
    });
}

/// With 10,000 links, adding the set elements and reading their counters each need several netlink
/// messages.
#[test]
fn every_link_of_the_largest_cluster_is_cut_and_counted() {
    sandboxed("rules::every_link_of_the_largest_cluster_is_cut_and_counted", &[], || async {
        let nodes = || Node::first(100);
        let mut hosts = Hosts::open(nodes()).await.expect("the hosts");
        let pairs = nodes().chain([CONTROL]).flat_map(|from| nodes().map(move |to| (from, to)));
        let links: Grudge = pairs.filter(|(from, to)| from != to).collect();
        hosts.inject(rashomon_nemesis::LinkFault::Cut, &links).await.expect("a partition");
        let socket = UdpSocket::bind((hosts.address(CONTROL), 0)).expect("a socket");
        for node in nodes() {
            socket.send_to(b"lost", (hosts.address(node), 9)).expect("sent");
        }
        // The test's deadline ends this loop if a packet is never counted.
        loop {
            let impacts = hosts.impacts().await.expect("the counters");
            assert_eq!(impacts.len(), 100 * 100);
            if nodes().all(|node| impact(&impacts, CONTROL, node).took_effect()) {
                break;
            }
        }
    });
}
