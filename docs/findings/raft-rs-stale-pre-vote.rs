//! raft-rs elects no leader after its leader has removed itself, although three of the four old members,
//! and two of the three new ones, are running and connected.
//!
//! `a_majority_elects_a_leader` fails if the problem is reproduced. See raft-rs-stale-pre-vote.md.

use std::collections::BTreeMap;

use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeType, Entry, EntryType, Message, MessageType};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};

struct Cluster {
    nodes: BTreeMap<u64, RawNode<MemStorage>>,
    /// Whether a node gives a rejection of its pre-vote its own term, if that is higher.
    has_workaround: bool,
}

impl Cluster {
    fn new(has_workaround: bool) -> Self {
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = |id| {
            let config = Config { pre_vote: true, check_quorum: true, ..Config::new(id) };
            let storage = MemStorage::new_with_conf_state((vec![1, 2, 3, 4], vec![]));
            (id, RawNode::new(&config, storage, &logger).unwrap())
        };
        Cluster { nodes: (1..=4).map(node).collect(), has_workaround }
    }

    fn node(&mut self, id: u64) -> &mut RawNode<MemStorage> {
        self.nodes.get_mut(&id).unwrap()
    }

    fn leader_in(&self, lowest_term: u64) -> Option<u64> {
        let mut rafts = self.nodes.values().map(|node| &node.raft);
        let leader = rafts.find(|raft| raft.state == StateRole::Leader && raft.term >= lowest_term);
        leader.map(|raft| raft.id)
    }

    /// Delivers the messages that `arrive`, until no node has any left.
    fn deliver(&mut self, arrives: impl Fn(&Message) -> bool) {
        while self.nodes.values().any(RawNode::has_ready) {
            let messages: Vec<Message> = self.nodes.values_mut().flat_map(handle_ready).collect();
            for mut message in messages.into_iter().filter(&arrives) {
                let Some(node) = self.nodes.get_mut(&message.to) else { continue };
                let is_pre_vote = message.msg_type == MessageType::MsgRequestPreVoteResponse;
                if self.has_workaround && is_pre_vote && message.reject {
                    message.term = message.term.max(node.raft.term);
                }
                let _ = node.step(message);
            }
        }
    }

    /// Advances the clocks of the `ticking` nodes until one leads in `term` or later, at most 10,000 times.
    fn elect(&mut self, ticking: &[u64], term: u64, arrives: fn(&Message) -> bool) -> Option<u64> {
        (0..10_000).find_map(|_| {
            for (_, node) in self.nodes.iter_mut().filter(|(id, _)| ticking.contains(id)) {
                node.tick();
            }
            self.deliver(arrives);
            self.leader_in(term)
        })
    }
}

fn handle_ready(node: &mut RawNode<MemStorage>) -> Vec<Message> {
    let mut ready = node.ready();
    node.store().wl().append(ready.entries()).unwrap();
    let mut messages = [ready.take_messages(), ready.take_persisted_messages()].concat();
    let mut committed = ready.take_committed_entries();
    let mut rest = node.advance_append(ready);
    messages.extend(rest.take_messages());
    committed.extend(rest.take_committed_entries());
    for entry in committed.iter().filter(|entry| is_change(entry)) {
        node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data).unwrap()).unwrap();
    }
    node.advance_apply();
    messages
}

fn is_change(entry: &Entry) -> bool {
    entry.entry_type == EntryType::EntryConfChange
}

fn elects_a_leader(has_workaround: bool) -> bool {
    let mut cluster = Cluster::new(has_workaround);
    assert_eq!(cluster.elect(&[1], 1, |_| true), Some(1));

    // Node 1 commits and applies its own removal. Its next entry and its commit index reach nobody.
    let change_type = ConfChangeType::RemoveNode;
    let removal = ConfChange { change_type, node_id: 1, ..ConfChange::default() };
    cluster.node(1).propose_conf_change(Vec::new(), removal).unwrap();
    cluster.node(1).propose(Vec::new(), b"a write".to_vec()).unwrap();
    cluster.deliver(|message| message.from != 1 || message.entries.iter().any(is_change));
    assert!(!cluster.node(1).raft.promotable());

    // Node 1 is cut off, and steps down. Another node wins term 2, and crashes before it sends an entry.
    assert_eq!(cluster.elect(&[1], 2, |_| false), None);
    let is_vote_without_1 = |message: &Message| {
        message.from != 1 && message.to != 1 && message.msg_type != MessageType::MsgAppend
    };
    let second = cluster.elect(&[2, 3, 4], 2, is_vote_without_1).unwrap();
    cluster.nodes.remove(&second);

    // Node 1 is connected again, and no more messages are lost.
    cluster.elect(&[1, 2, 3, 4], 2, |_| true).is_some()
}

#[test]
fn a_majority_elects_a_leader() {
    assert!(elects_a_leader(false), "no leader after 10,000 ticks");
}

#[test]
fn control() {
    assert!(elects_a_leader(true));
}
