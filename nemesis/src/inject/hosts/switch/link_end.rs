//! The place for rules that delay or reject the packets of a link, which a bridge cannot do.

use super::packet_filter::Link;
use crate::inject::hosts::CONTROL;
use crate::inject::hosts::network::Network;
use crate::inject::hosts::nftables::rule::{Field, Rule};
use crate::inject::hosts::nftables::{Chain, Element, Set, SetKind, Transaction};
use crate::language::nodes::Node;

const INPUT: Chain =
    Chain { name: "input", kind: "filter", hook: libc::NF_INET_LOCAL_IN, priority: 0 };
const OUTPUT: Chain = Chain { name: "output", hook: libc::NF_INET_LOCAL_OUT, ..INPUT };

/// The sender's output chain. Clients have no namespace of their own, so for their links it is the
/// receiver's input chain.
pub(super) struct LinkEnd {
    /// The network namespace.
    pub(super) host: String,
    pub(super) chain: Chain,
    /// The node at the other end, and the field that has its address.
    peer: Node,
    peer_key: &'static [Field],
}

impl LinkEnd {
    pub(super) fn of(network: &Network, (from, to): Link) -> Self {
        let (host, chain, peer, peer_key) = match from {
            CONTROL => (to, INPUT, from, &[Field::Source]),
            _ => (from, OUTPUT, to, &[Field::Destination]),
        };
        LinkEnd { host: network.node_namespace(host), chain, peer, peer_key }
    }

    /// Adds a set of the peer's addresses to `changes`, and returns a rule that matches the link.
    pub(super) fn matching_rule(&self, network: &Network, changes: &mut Transaction) -> Rule {
        let name = self.peer.to_string();
        let set = Set { name: &name, key: self.peer_key, kind: SetKind::Counted };
        let addresses = network.addresses(self.peer);
        let elements: Vec<_> = addresses.map(|peer| Element::Key(peer.octets().into())).collect();
        changes.add_set(set);
        changes.add_elements(set, &elements);
        Rule::default().in_set(set)
    }
}
