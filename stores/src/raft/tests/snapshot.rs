//! Tests of log compaction and snapshot transfer.

use super::super::log::EntryId;
use super::super::message::Chunk;
use super::super::snapshot::Snapshot;
use super::*;

fn options() -> Options {
    Options { snapshot_every: 3, snapshot_chunk_bytes: 40, ..Options::default() }
}

/// Returns a leader with four writes in entries 2 to 5, all committed and compacted.
fn compacted_leader() -> TestNode {
    let mut node = TestNode::leader(options());
    (1..=4).for_each(|id| node.write(id));
    node.sync_disk();
    node.receive_ack(N2, 5, 0);
    assert_eq!(node.raft.log.base().index, 0, "compaction happens only with the next input");
    node.sync_disk();
    assert_eq!(node.raft.log.base(), EntryId { index: 5, term: 1 });
    node
}

/// Returns the last chunk sent to `to`.
fn last_chunk(node: &TestNode, to: NodeId) -> Chunk {
    match &node.last_message_to(to).body {
        Body::InstallSnapshot { chunk, .. } => chunk.clone(),
        other => panic!("{other:?} is not a chunk"),
    }
}

/// Relays chunks and responses between `leader` and `follower` until a response satisfies `until`.
fn relay_snapshot_chunks(
    leader: &mut TestNode,
    follower: &mut TestNode,
    until: impl Fn(&Body) -> bool,
) {
    for _ in 0..100 {
        let chunk = last_chunk(leader, N3);
        follower.receive(N2, leader.raft.hard.term, Body::InstallSnapshot { chunk, round: 0 });
        let response = follower.last_message_to(N2).body.clone();
        if until(&response) {
            return;
        }
        leader.receive(N3, leader.raft.hard.term, response);
    }
    panic!("the expected response never arrived");
}

fn is_installed(response: &Body) -> bool {
    *response == Body::Appended { round: 0, outcome: Outcome::Match { index: 5 } }
}

#[test]
fn applied_entries_are_compacted_and_recovered() {
    let mut node = compacted_leader();
    assert!(node.raft.log.entries().is_empty());
    node.write(5);
    assert_eq!(node.disk.len(), 3, "the disk holds the term and vote, the snapshot, and one entry");
    let recovered = TestNode::recovered(options(), node.disk).raft;
    assert_eq!((recovered.commit, recovered.log.last_index()), (5, 6));
    assert_eq!((&recovered.store, recovered.store.get("x")), (&node.raft.store, Value::Int(4)));
}

#[test]
fn follower_that_needs_compacted_entries_gets_a_chunked_snapshot() {
    let mut leader = compacted_leader();
    let mut follower = TestNode::new(Options::default());
    leader.receive(
        N3,
        1,
        Body::Appended {
            round: 0,
            outcome: Outcome::Conflict { prev_index: 0, term: None, index: 1 },
        },
    );
    leader.step(Input::Timer(Timer::Heartbeat));
    assert_eq!(last_chunk(&leader, N3).offset, 0);
    relay_snapshot_chunks(&mut leader, &mut follower, is_installed);
    let chunks = leader
        .sent
        .iter()
        .filter(|(to, message)| *to == N3 && matches!(message.body, Body::InstallSnapshot { .. }));
    assert!(chunks.count() >= 3, "the snapshot needs at least three chunks");
    assert_eq!(follower.raft.store, leader.raft.store);
    assert_eq!((follower.raft.commit, follower.raft.log.base().index), (5, 5));
    leader.receive_ack(N3, 5, 0);
    leader.write(5);
    assert_eq!(leader.last_message_to(N3).body, append_after(&leader, 5));
    let body = leader.last_message_to(N3).body.clone();
    follower.receive(N2, 1, body);
    assert_eq!(follower.raft.log.last_index(), 6, "replication continues after the snapshot");
    let recovered = TestNode::recovered(options(), follower.disk).raft;
    assert_eq!((recovered.applied, recovered.log.last_index()), (5, 6));
}

/// Returns an AppendEntries request with all of the leader's entries after `prev_index`.
fn append_after(leader: &TestNode, prev_index: Index) -> Body {
    let RoleState::Leader(state) = &leader.raft.state else { panic!("not the leader") };
    let log = &leader.raft.log;
    Body::Append {
        prev_index,
        prev_term: log.term_at(prev_index).expect("the entry exists"),
        entries: log.batch_from(prev_index + 1, 100, usize::MAX),
        commit: leader.raft.commit,
        round: state.contact.round,
    }
}

#[test]
fn transfer_tolerates_delayed_duplicated_and_lost_chunks() {
    let mut leader = compacted_leader();
    let mut follower = TestNode::new(Options::default());
    leader.step(Input::Timer(Timer::Heartbeat));
    let first = last_chunk(&leader, N3);
    relay_snapshot_chunks(&mut leader, &mut follower, |response| {
        matches!(response, Body::ChunkReceived { .. })
    });
    let response = follower.last_message_to(N2).body.clone();
    leader.receive(N3, 1, response.clone());
    let second = last_chunk(&leader, N3);
    assert_eq!(second.offset, first.text.len());
    let sent = leader.sent.len();
    leader.receive(N3, 1, response);
    assert_eq!(leader.sent.len(), sent, "a duplicate response is ignored");

    // The second chunk is lost; the next heartbeat resends it.
    leader.step(Input::Timer(Timer::Heartbeat));
    assert_eq!(last_chunk(&leader, N3), second);
    // The first chunk is duplicated; the follower still requests the second.
    follower.receive(N2, 1, Body::InstallSnapshot { chunk: first.clone(), round: 0 });
    let wanted = first.text.len();
    let response = Body::ChunkReceived { last: first.last, at: 0, wanted, round: 0 };
    assert_eq!(follower.last_message_to(N2).body, response);

    // The follower loses its partial snapshot, and the transfer restarts.
    let mut follower = TestNode::new(Options::default());
    follower.receive(N2, 1, Body::InstallSnapshot { chunk: second.clone(), round: 0 });
    let response = Body::ChunkReceived { last: first.last, at: second.offset, wanted: 0, round: 0 };
    assert_eq!(follower.last_message_to(N2).body, response);
    leader.receive(N3, 1, response);
    assert_eq!(last_chunk(&leader, N3), first);
    relay_snapshot_chunks(&mut leader, &mut follower, is_installed);

    // A delayed chunk has no effect after the snapshot is installed.
    follower.receive(N2, 1, Body::InstallSnapshot { chunk: first, round: 0 });
    assert!(is_installed(&follower.last_message_to(N2).body));
    assert_eq!(follower.raft.store, leader.raft.store);
}

#[test]
fn transfer_resumes_under_a_new_leader() {
    let mut leader = compacted_leader();
    let mut follower = TestNode::new(Options::default());
    leader.step(Input::Timer(Timer::Heartbeat));
    relay_snapshot_chunks(&mut leader, &mut follower, |response| {
        matches!(response, Body::ChunkReceived { .. })
    });
    let Body::ChunkReceived { wanted, .. } = follower.last_message_to(N2).body else {
        panic!("expected ChunkReceived")
    };

    let mut next = TestNode::recovered(options(), leader.disk);
    next.win_election();
    let conflict = Outcome::Conflict { prev_index: 5, term: None, index: 1 };
    next.receive(N3, 2, Body::Appended { round: 0, outcome: conflict });
    assert_eq!(last_chunk(&next, N3).offset, 0, "a new leader starts at offset 0");
    relay_snapshot_chunks(&mut next, &mut follower, |response| {
        *response
            == Body::ChunkReceived { last: EntryId { index: 5, term: 1 }, at: 0, wanted, round: 0 }
    });
    next.receive(N3, 2, follower.last_message_to(N2).body.clone());
    assert_eq!(last_chunk(&next, N3).offset, wanted);
    relay_snapshot_chunks(&mut next, &mut follower, is_installed);
    assert_eq!(follower.raft.store.get("x"), Value::Int(4));
}

#[test]
fn entries_after_a_matching_snapshot_are_kept() {
    let snapshot = |term| {
        let last = EntryId { index: 2, term };
        let text = Snapshot { last, members: Arc::default(), state: kv::Store::default() }.text();
        let chunk = Chunk { last, offset: 0, text, done: true };
        Body::InstallSnapshot { chunk, round: 0 }
    };
    for (term, last_index) in [(1, 3), (2, 2)] {
        let mut node = TestNode::new(Options::default());
        node.receive(N2, 1, append((0, 0), entries(1, &[1, 1, 1]), 0));
        node.sync_disk();
        node.receive(N2, 3, snapshot(term));
        assert_eq!(
            node.raft.log.last_index(),
            last_index,
            "the snapshot ends at entry 2 of term {term}"
        );
        let entries = node.raft.log.entries().len();
        assert_eq!(
            node.disk.len(),
            2 + entries,
            "the disk holds the term and vote, the snapshot, and the entries"
        );
        node.sync_disk();
        assert_eq!(node.raft.durable, last_index);
    }
}

#[test]
fn append_that_overlaps_the_snapshot_skips_compacted_entries() {
    let mut node = TestNode::new(options());
    node.receive(N2, 1, append((0, 0), entries(1, &[1, 1, 1, 1]), 4));
    node.sync_disk();
    assert_eq!(node.raft.log.base().index, 4);
    node.receive(N2, 1, append((1, 1), entries(2, &[1, 1, 1, 1]), 5));
    assert_eq!((node.raft.log.last_index(), node.raft.commit), (5, 5));
    node.receive(N2, 1, append((1, 1), entries(2, &[1]), 5));
    let outcome = Outcome::Match { index: 4 };
    assert_eq!(node.last_message_to(N2).body, Body::Appended { round: 0, outcome });
}

#[test]
fn malformed_snapshot_is_rejected() {
    let last = EntryId { index: 2, term: 1 };
    let other = Snapshot {
        last: EntryId { index: 3, term: 1 },
        members: Arc::default(),
        state: kv::Store::default(),
    };
    for text in ["{".to_owned(), other.text()] {
        let mut node = TestNode::new(Options::default());
        let chunk = Chunk { last, offset: 0, text, done: true };
        node.receive(N2, 1, Body::InstallSnapshot { chunk, round: 0 });
        assert_eq!((node.raft.commit, node.sent.len()), (0, 0));
    }
}

#[test]
fn large_state_is_snapshotted_less_often() {
    let snapshots = |snapshot_bytes_per_entry| {
        let mut node = TestNode::leader(Options { snapshot_bytes_per_entry, ..options() });
        let mut bases = BTreeSet::new();
        for id in 1..=60 {
            node.write(id);
            node.sync_disk();
            node.receive_ack(N2, id + 1, 0);
            bases.insert(node.raft.log.base().index);
        }
        bases.len() - 1
    };
    assert_eq!(snapshots(usize::MAX), 20);
    assert!((2..10).contains(&snapshots(1)), "{}", snapshots(1));
}
