//! Changes the kernel's nftables over netlink, so that users need neither `nft` nor `iptables`.
//!
//! This covers only the tables, chains, sets and rules that the virtual network uses.
//! `nemesis/tests/hosts/rules/` has all of those in the syntax of `nft`, and a test compares them.

pub(crate) mod rule;
pub(crate) mod socket;

use libc::c_int;
use netlink_bindings::nftables::{Chained, Nfgenmsg, PushSetelemListAttrs, SetFlags};
use netlink_bindings::traits::Pusher;
use netlink_bindings::utils::{finalize_nested_header, push_header, push_nested_header};

use super::HostsError;
use rule::{Field, Rule};
use socket::Socket;

/// Limit on the elements in one message. An error repeats the message, and must fit in one answer.
const ELEMENTS_PER_MESSAGE: usize = 500;
/// Capacity of a [`SetKind::Dynamic`] set.
const MAX_DYNAMIC_ELEMENTS: u32 = 65_535;
/// Each field of a key takes one register of this size.
const REGISTER_BYTES: usize = 4;

#[derive(Clone, Copy, Debug)]
pub(super) struct Table {
    /// One of the `NFPROTO_*` constants.
    pub(super) family: c_int,
    pub(super) name: &'static str,
}

impl Table {
    fn header(self) -> Nfgenmsg {
        Nfgenmsg { nfgen_family: self.family as u8, ..Nfgenmsg::new() }
    }
}

/// A base chain, which accepts the packets that no rule decides.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chain {
    pub(super) name: &'static str,
    /// `filter` or `nat`.
    pub(super) kind: &'static str,
    /// One of the `NF_INET_*` constants.
    pub(super) hook: c_int,
    /// Of the chains on one hook, that with the lowest priority runs first.
    pub(super) priority: i32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Set<'a> {
    pub(super) name: &'a str,
    /// The fields of a packet that rules look up.
    pub(super) key: &'static [Field],
    pub(super) kind: SetKind,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum SetKind {
    /// Each element counts the packets that match it.
    Counted,
    /// Like `Counted`, but each element is a range of keys.
    Ranges,
    /// [`Rule::count_in`] adds the elements.
    Dynamic,
    /// Maps each key to an address and a port.
    Destinations,
}

/// An element of a set. Keys and values come from [`concatenate`].
#[derive(Clone, Debug)]
pub(super) enum Element {
    Key(Vec<u8>),
    Range { first: Vec<u8>, last: Vec<u8> },
    Mapping { key: Vec<u8>, value: Vec<u8> },
}

/// Joins the `values` of several fields, each in network byte order.
pub(super) fn concatenate(values: &[&[u8]]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for value in values {
        bytes.extend_from_slice(value);
        bytes.resize(bytes.len().next_multiple_of(REGISTER_BYTES), 0);
    }
    bytes
}

/// Changes to one table, which take effect together or not at all. Adding a chain, set or element
/// that already exists changes nothing.
pub(super) struct Transaction {
    table: Table,
    messages: Chained<'static>,
}

impl Transaction {
    /// Begins a transaction, which creates `table` if necessary.
    pub(super) fn new(table: Table) -> Self {
        let mut messages = Chained::new(0);
        messages.request().op_batch_begin_do(&batch_header());
        let mut message = messages.request().set_create().op_newtable_do(&table.header());
        message.encode().push_name_bytes(table.name.as_bytes());
        Transaction { table, messages }
    }

    pub(super) fn delete_table(&mut self) {
        let mut message = self.messages.request().op_deltable_do(&self.table.header());
        message.encode().push_name_bytes(self.table.name.as_bytes());
    }

    /// Appends `rules` to `chain`, which is created if necessary.
    pub(super) fn add_rules(&mut self, chain: Chain, rules: &[Rule]) {
        let (header, table) = (self.table.header(), self.table.name.as_bytes());
        let mut message = self.messages.request().set_create().op_newchain_do(&header);
        let named = message.encode().push_table_bytes(table).push_name_bytes(chain.name.as_bytes());
        let hook = named.push_type_bytes(chain.kind.as_bytes()).nested_hook();
        hook.push_num(chain.hook as u32).push_priority(chain.priority);
        self.append_rules(chain.name, rules);
    }

    /// Adds a chain without a hook, which only [jumps](Rule::jump) reach.
    pub(super) fn add_regular_chain(&mut self, name: &str) {
        let mut message = self.messages.request().set_create().op_newchain_do(&self.table.header());
        let in_table = message.encode().push_table_bytes(self.table.name.as_bytes());
        in_table.push_name_bytes(name.as_bytes());
    }

    /// Adds a base chain, named after `device`, for the packets that arrive there. The table must be
    /// of the netdev family.
    pub(super) fn add_ingress_chain(&mut self, device: &str) {
        const NFTA_HOOK_DEV: u16 = 3;
        let mut message = self.messages.request().set_create().op_newchain_do(&self.table.header());
        let in_table = message.encode().push_table_bytes(self.table.name.as_bytes());
        let named = in_table.push_name_bytes(device.as_bytes()).push_type_bytes(b"filter");
        let mut hook =
            named.nested_hook().push_num(libc::NF_NETDEV_INGRESS as u32).push_priority(0);
        // The bindings lack this attribute.
        push_header(hook.as_vec_mut(), NFTA_HOOK_DEV, device.len() as u16 + 1);
        hook.as_vec_mut().extend(device.bytes().chain([0]));
    }

    /// Appends `rules` to the existing chain `name`.
    pub(super) fn append_rules(&mut self, name: &str, rules: &[Rule]) {
        let header = self.table.header();
        let table = self.table.name.as_bytes();
        for rule in rules {
            let request = self.messages.request().set_create().set_append();
            let mut message = request.op_newrule_do(&header);
            let in_table = message.encode().push_table_bytes(table);
            let in_chain = in_table.push_chain_bytes(name.as_bytes());
            in_chain.nested_expressions().as_vec_mut().extend_from_slice(&rule.expressions);
        }
    }

    /// Deletes the rules of every chain.
    pub(super) fn flush_rules(&mut self) {
        let mut message = self.messages.request().op_delrule_do(&self.table.header());
        message.encode().push_table_bytes(self.table.name.as_bytes());
    }

    pub(super) fn add_set(&mut self, set: Set<'_>) {
        let mut message = self.messages.request().set_create().op_newset_do(&self.table.header());
        let attributes = message
            .encode()
            .push_table_bytes(self.table.name.as_bytes())
            .push_name_bytes(set.name.as_bytes())
            // The kernel requires an ID, although rules find the set by its name.
            .push_id(0)
            .push_key_type(Field::type_of(set.key))
            .push_key_len((set.key.len() * REGISTER_BYTES) as u32);
        match set.kind {
            SetKind::Counted => drop(attributes.nested_expr().nested_data_counter()),
            SetKind::Ranges => {
                let flags = SetFlags::Interval as u32 | SetFlags::Concat as u32;
                let mut lengths = attributes.push_flags(flags).nested_desc().nested_concat();
                for field in set.key {
                    lengths = lengths.nested_elem().push_len(field.bytes()).end_nested();
                }
                lengths.end_nested().end_nested().nested_expr().nested_data_counter();
            }
            SetKind::Dynamic => {
                let description = attributes.push_flags(SetFlags::Eval as u32).nested_desc();
                description.push_size(MAX_DYNAMIC_ELEMENTS);
            }
            SetKind::Destinations => {
                let value = [Field::Destination, Field::DestinationPort];
                attributes
                    .push_flags(SetFlags::Map as u32)
                    .push_data_type(Field::type_of(&value))
                    .push_data_len((value.len() * REGISTER_BYTES) as u32);
            }
        }
    }

    pub(super) fn add_elements(&mut self, set: Set<'_>, elements: &[Element]) {
        for elements in elements.chunks(ELEMENTS_PER_MESSAGE) {
            let request = self.messages.request().set_create();
            let mut message = request.op_newsetelem_do(&self.table.header());
            push_elements(select_set(message.encode(), self.table, set), elements);
        }
    }

    pub(super) fn delete_elements(&mut self, set: Set<'_>, elements: &[Element]) {
        for elements in elements.chunks(ELEMENTS_PER_MESSAGE) {
            let mut message = self.messages.request().op_delsetelem_do(&self.table.header());
            push_elements(select_set(message.encode(), self.table, set), elements);
        }
    }

    /// Deletes all elements of `set`.
    pub(super) fn flush_set(&mut self, set: Set<'_>) {
        let mut message = self.messages.request().op_delsetelem_do(&self.table.header());
        select_set(message.encode(), self.table, set);
    }

    /// Applies the changes in the network namespace `namespace`.
    pub(super) async fn commit(mut self, namespace: String) -> Result<(), HostsError> {
        self.messages.request().op_batch_end_do(&batch_header());
        let action = format!("changing the nftables table {}", self.table.name);
        let commit = move |socket: &mut Socket| socket.exchange(self.messages).map(drop);
        Socket::run(namespace, &action, commit).await
    }
}

fn batch_header() -> Nfgenmsg {
    let mut header = Nfgenmsg::new();
    header.set_res_id(libc::NFNL_SUBSYS_NFTABLES as u16);
    header
}

type ElementList<'a> = PushSetelemListAttrs<&'a mut Vec<u8>>;

fn select_set<'a>(list: ElementList<'a>, table: Table, set: Set<'_>) -> ElementList<'a> {
    list.push_table_bytes(table.name.as_bytes()).push_set_bytes(set.name.as_bytes())
}

fn push_elements(list: ElementList<'_>, elements: &[Element]) {
    let mut list = list.nested_elements();
    for element in elements {
        let (Element::Key(key) | Element::Range { first: key, .. } | Element::Mapping { key, .. }) =
            element;
        let mut entry = list.nested_elem().nested_key().push_value(key).end_nested();
        match element {
            Element::Key(_) => {}
            Element::Range { last, .. } => {
                // The bindings give this attribute the wrong number.
                const NFTA_SET_ELEM_KEY_END: u16 = 10;
                push_nested(entry.as_vec_mut(), NFTA_SET_ELEM_KEY_END, &[(1, last)]);
            }
            Element::Mapping { value, .. } => {
                entry = entry.nested_data().push_value(value).end_nested();
            }
        }
        list = entry.end_nested();
    }
}

/// Appends the attribute `number` with `attributes` in it, where the bindings cannot. All numbers
/// are those of `linux/netfilter/nf_tables.h`.
fn push_nested(bytes: &mut Vec<u8>, number: u16, attributes: &[(u16, &[u8])]) {
    let start = push_nested_header(bytes, number);
    for (number, value) in attributes {
        push_header(bytes, *number, value.len() as u16);
        bytes.extend_from_slice(value);
    }
    finalize_nested_header(bytes, start);
}
