//! Builds nftables rules. A rule is a list of expressions, which load parts of a packet into
//! registers, test them, and act on the packet. The first test that fails ends the rule.

use std::ffi::CStr;
use std::net::Ipv4Addr;

use libc::c_int;
use netlink_bindings::nftables::{
    CmpOps, CtKeys, MetaKeys, PayloadBase, PushExprAttrs, PushExprListAttrs,
};
use netlink_bindings::traits::Pusher;

use super::{Set, SetKind, push_nested};

/// The first of the 32-bit registers, which have consecutive numbers.
const REGISTER: u32 = libc::NFT_REG32_00 as u32;

/// A property of a packet. Addresses require IPv4, and ports TCP or UDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Field {
    EtherType,
    Source,
    Destination,
    Protocol,
    SourcePort,
    DestinationPort,
    TcpFlags,
    Mark,
    OutputInterface,
    ConnectionStatus,
}

impl Field {
    pub(super) fn bytes(self) -> u32 {
        match self {
            Field::Protocol | Field::TcpFlags => 1,
            Field::EtherType | Field::SourcePort | Field::DestinationPort => 2,
            Field::Source | Field::Destination | Field::Mark | Field::ConnectionStatus => 4,
            Field::OutputInterface => libc::IFNAMSIZ as u32,
        }
    }

    /// Returns the number by which `nft list` knows how to print `fields`. The kernel ignores it.
    pub(super) fn type_of(fields: &[Field]) -> u32 {
        const BITS_PER_TYPE: u32 = 6;
        let types = fields.iter().map(|field| match field {
            Field::Source | Field::Destination => 7, // ipv4_addr
            Field::Protocol => 12,                   // inet_proto
            Field::SourcePort | Field::DestinationPort => 13, // inet_service
            Field::Mark => 19,                       // mark
            _ => 4,                                  // integer
        });
        types.fold(0, |all, next| (all << BITS_PER_TYPE) | next)
    }
}

/// A rule. Each method appends a test or an action.
#[derive(Clone, Debug, Default)]
pub(in crate::inject::hosts) struct Rule {
    pub(super) expressions: Vec<u8>,
}

impl Rule {
    /// Matches if `field` begins with `value`.
    pub(crate) fn equals(self, field: Field, value: &[u8]) -> Self {
        self.load(field, REGISTER).compare(value)
    }

    pub(crate) fn ether_type(self, ether_type: c_int) -> Self {
        self.equals(Field::EtherType, &(ether_type as u16).to_be_bytes())
    }

    pub(crate) fn protocol(self, protocol: c_int) -> Self {
        self.equals(Field::Protocol, &[protocol as u8])
    }

    /// Matches if the bits of `field` that `mask` selects equal `value`.
    pub(crate) fn masked_equals(mut self, field: Field, mask: &[u8], value: &[u8]) -> Self {
        self = self.load(field, REGISTER);
        let bitwise = self.append().nested_data_bitwise().push_sreg(REGISTER).push_dreg(REGISTER);
        let masked = bitwise.push_len(field.bytes()).nested_mask().push_value(mask).end_nested();
        masked.nested_xor().push_value(&vec![0; mask.len()]);
        self.compare(value)
    }

    pub(crate) fn in_set(self, set: Set<'_>) -> Self {
        // The bindings give the attributes of this expression the wrong numbers.
        let (name, key) = (set.name.as_bytes(), REGISTER.to_be_bytes());
        self.load_key(set).append_raw(c"lookup", &[(1, name), (2, &key)])
    }

    /// Matches if an ordinary socket, which is not transparent, would receive the packet.
    pub(crate) fn has_socket(self) -> Self {
        const NFT_SOCKET_TRANSPARENT: u32 = 0;
        self.append_numbers(c"socket", &[NFT_SOCKET_TRANSPARENT, REGISTER]).compare(&[0])
    }

    /// Matches the first packet, and then one a day.
    pub(crate) fn once(self) -> Self {
        let (rate, seconds) = (1_u64.to_be_bytes(), 86_400_u64.to_be_bytes());
        let burst = 1_u32.to_be_bytes();
        self.append_raw(c"limit", &[(1, &rate), (2, &seconds), (3, &burst)])
    }

    /// Counts the packet under its key in the [dynamic](SetKind::Dynamic) `set`.
    pub(crate) fn count_in(self, set: Set<'_>) -> Self {
        let (name, update) = (set.name.as_bytes(), libc::NFT_DYNSET_OP_UPDATE.to_be_bytes());
        let (key, mut counter) = (REGISTER.to_be_bytes(), Vec::new());
        PushExprAttrs::new(&mut counter).nested_data_counter();
        self.load_key(set)
            .append_raw(c"dynset", &[(1, name), (3, &update), (4, &key), (7, &counter)])
    }

    /// Sets the packet's mark to a random number below `modulus`.
    pub(crate) fn mark_randomly(self, modulus: u32) -> Self {
        // The bindings write this expression's register in the wrong byte order.
        self.append_numbers(c"numgen", &[REGISTER, modulus, libc::NFT_NG_RANDOM as u32])
            .store_mark()
    }

    pub(crate) fn clear_mark(self) -> Self {
        self.load_value(&0_u32.to_ne_bytes()).store_mark()
    }

    pub(crate) fn accept(self) -> Self {
        self.verdict(libc::NF_ACCEPT)
    }

    pub(crate) fn drop(self) -> Self {
        self.verdict(libc::NF_DROP)
    }

    /// Runs the rules of `chain`, and then continues with the next rule.
    pub(crate) fn jump(mut self, chain: &str) -> Self {
        let verdict = self.append().nested_data_immediate().push_dreg(libc::NFT_REG_VERDICT as u32);
        let jump = verdict.nested_data().nested_verdict().push_code(libc::NFT_JUMP as u32);
        jump.push_chain_bytes(chain.as_bytes());
        self
    }

    pub(crate) fn reject_with_reset(mut self) -> Self {
        self.append().nested_data_reject().push_type(libc::NFT_REJECT_TCP_RST as u32);
        self
    }

    /// Sends the packet to the queue `number`, or accepts it if no process reads that queue. This
    /// uses the target of iptables, because some kernels lack nftables' own `queue`.
    pub(crate) fn queue(mut self, number: u16) -> Self {
        // A `struct xt_NFQ_info_v3`, padded to eight bytes.
        let (queues, bypass) = (1, 1);
        let info = [number, queues, bypass, 0].map(u16::to_ne_bytes).concat();
        self.append().nested_data_target().push_name(c"NFQUEUE").push_rev(3).push_info(&info);
        self
    }

    /// Changes the connection's destination address.
    pub(crate) fn dnat_to(self, address: Ipv4Addr) -> Self {
        self.load_value(&address.octets()).dnat(None)
    }

    /// Changes the connection's destination to its entry in `map`, if it has one.
    pub(crate) fn dnat_by(self, map: Set<'_>) -> Self {
        let (key, value) = (REGISTER.to_be_bytes(), REGISTER.to_be_bytes());
        let attributes = [(1, map.name.as_bytes()), (2, &key), (3, &value)];
        self.load_key(map).append_raw(c"lookup", &attributes).dnat(Some(REGISTER + 1))
    }

    /// Changes the connection's source to the address of the output interface.
    pub(crate) fn masquerade(self) -> Self {
        self.append_raw(c"masq", &[])
    }

    fn load(mut self, field: Field, register: u32) -> Self {
        let expression = self.append();
        let meta = |expression: Expression<'_>, key: MetaKeys| {
            expression.nested_data_meta().push_key(key as u32).push_dreg(register);
        };
        let payload = |expression: Expression<'_>, base: PayloadBase, offset: u32| {
            let start = expression.nested_data_payload().push_base(base as u32).push_offset(offset);
            start.push_len(field.bytes()).push_dreg(register);
        };
        match field {
            Field::EtherType => meta(expression, MetaKeys::Protocol),
            Field::Source => payload(expression, PayloadBase::NetworkHeader, 12),
            Field::Destination => payload(expression, PayloadBase::NetworkHeader, 16),
            Field::Protocol => meta(expression, MetaKeys::L4Proto),
            Field::SourcePort => payload(expression, PayloadBase::TransportHeader, 0),
            Field::DestinationPort => payload(expression, PayloadBase::TransportHeader, 2),
            Field::TcpFlags => payload(expression, PayloadBase::TransportHeader, 13),
            Field::Mark => meta(expression, MetaKeys::Mark),
            Field::OutputInterface => meta(expression, MetaKeys::Oifname),
            Field::ConnectionStatus => {
                expression.nested_data_ct().push_key(CtKeys::Status as u32).push_dreg(register);
            }
        }
        self
    }

    fn load_key(mut self, set: Set<'_>) -> Self {
        for (register, &field) in (REGISTER..).zip(set.key) {
            self = self.load(field, register);
            // Ranges are compared in network byte order, but the mark is in the host's.
            if let (Field::Mark, SetKind::Ranges) = (field, set.kind) {
                let (to_network, bytes) = (libc::NFT_BYTEORDER_HTON as u32, field.bytes());
                let arguments = [register, register, to_network, bytes, bytes];
                self = self.append_numbers(c"byteorder", &arguments);
            }
        }
        self
    }

    fn load_value(mut self, value: &[u8]) -> Self {
        self.append().nested_data_immediate().push_dreg(REGISTER).nested_data().push_value(value);
        self
    }

    fn store_mark(mut self) -> Self {
        self.append().nested_data_meta().push_key(MetaKeys::Mark as u32).push_sreg(REGISTER);
        self
    }

    fn compare(mut self, value: &[u8]) -> Self {
        let equal = self.append().nested_data_cmp().push_op(CmpOps::Eq as u32);
        equal.push_sreg(REGISTER).nested_data().push_value(value);
        self
    }

    fn verdict(mut self, code: c_int) -> Self {
        let verdict = self.append().nested_data_immediate().push_dreg(libc::NFT_REG_VERDICT as u32);
        verdict.nested_data().nested_verdict().push_code(code as u32);
        self
    }

    fn dnat(mut self, port_register: Option<u32>) -> Self {
        let nat = self.append().nested_data_nat().push_type(libc::NFT_NAT_DNAT as u32);
        let nat = nat.push_family(libc::NFPROTO_IPV4 as u32).push_reg_addr_min(REGISTER);
        match port_register {
            Some(register) => drop(nat.push_reg_proto_min(register)),
            None => drop(nat),
        }
        self
    }

    /// Appends an expression, which is complete when the result is dropped.
    fn append(&mut self) -> Expression<'_> {
        PushExprListAttrs::new(&mut self.expressions).nested_elem()
    }

    /// Appends an expression without the bindings. See [`push_nested`].
    fn append_raw(mut self, name: &CStr, attributes: &[(u16, &[u8])]) -> Self {
        const NFTA_EXPR_DATA: u16 = 2;
        push_nested(self.append().push_name(name).as_vec_mut(), NFTA_EXPR_DATA, attributes);
        self
    }

    /// Like [`Self::append_raw`], for attributes that are numbered from 1 and have 32 bits each.
    fn append_numbers(self, name: &CStr, values: &[u32]) -> Self {
        let values: Vec<[u8; 4]> = values.iter().map(|value| value.to_be_bytes()).collect();
        let attributes: Vec<_> = (1..).zip(values.iter().map(|value| &value[..])).collect();
        self.append_raw(name, &attributes)
    }
}

type Expression<'a> = PushExprAttrs<PushExprListAttrs<&'a mut Vec<u8>>>;
