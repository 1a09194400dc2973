//! Tests of the observer's vector clocks and snapshots.

use std::collections::BTreeMap;
use std::time::Duration;

use super::cut::{Cut, CutError};
use super::snapshot::{Marker, Recorder, SnapshotOptions, View};
use super::trace::{Event, Kind, Tracer, read};
use super::{Envelope, Observer};
use crate::clock::hybrid::Stamp;
use crate::eventual::message::{Body, Message};
use crate::eventual::{Eventual, Options};
use crate::kv::value::Value;
use crate::kv::{Command, Op};
use crate::replica::effects::Effects;
use crate::replica::{Effect, Input, NodeId, Replica, Request, RequestId, Setup, Time};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const NOW: Time = Time::from_nanos(7);
const TIMEOUT: Duration = Duration::from_millis(100);
const RESEND: Duration = Duration::from_millis(10);
const OPTIONS: SnapshotOptions = SnapshotOptions { patience: TIMEOUT, resend: RESEND, bug: None };

fn observer(node: NodeId) -> Observer<Eventual> {
    let mut observer = Observer::new(node, Some(Tracer::new(node)), OPTIONS);
    observer.started(NOW, 1);
    observer
}

fn message(leaf: u64) -> Message {
    Message { at: Stamp::default(), body: Body::Leaves(vec![leaf]) }
}

fn view() -> View<Eventual, Message> {
    let setup = Setup { id: N1, members: vec![N1, N2], seed: 1 };
    let mut effects = Effects::default();
    let state = Eventual::recover(setup, Options::default(), Vec::new(), NOW, &mut effects);
    View { state: state.expect("recovery succeeds"), held: vec![(N2, message(9))] }
}

fn events(observer: &mut Observer<Eventual>) -> Vec<Event> {
    read(&observer.take_trace()).expect("the trace is valid").events
}

#[test]
fn receiving_a_message_merges_the_vector_clock_of_its_sender() {
    let (mut one, mut two) = (observer(N1), observer(N2));
    let envelope = one.sent(NOW, N2, &message(1));
    two.noted(NOW, &"meanwhile");
    two.received(NOW, N1, Some(&envelope), &message(1), view);
    let (one, two) = (events(&mut one), events(&mut two));
    assert_eq!(one[1].clock.to_string(), "n1:2");
    assert_eq!(two[2].clock.to_string(), "n1:2,n2:3");
    assert_eq!(two[2].kind, Kind::Receive { from: N1, sent_in: 1, number: 1 });
    assert!(one[1].happened_before(&two[2]) && !two[2].happened_before(&one[1]));
    assert!(!one[1].happened_before(&two[1]) && !two[1].happened_before(&one[1]));
    assert!(!one[1].happened_before(&one[1]));
}

#[test]
fn restart_resumes_the_clock_and_resets_sequence_numbers() {
    let mut one = observer(N1);
    one.sent(NOW, N2, &message(1));
    let mut file = one.take_trace();
    let whole = file.len();
    file.extend(br#"{"node":1,"incarn"#);
    let cut = read(&file).expect("the trace is valid");
    assert_eq!((cut.whole, cut.events.len()), (whole, 2));
    let mut restarted: Observer<Eventual> =
        Observer::new(N1, Some(Tracer::resume(N1, &cut.events)), OPTIONS);
    restarted.started(NOW, 2);
    let envelope = restarted.sent(NOW, N2, &message(2));
    assert_eq!((envelope.incarnation, envelope.number), (2, 1));
    assert_eq!(envelope.clock.expect("the node is traced").to_string(), "n1:4");
}

#[test]
fn node_without_tracing_attaches_no_vector_clock() {
    let mut untraced: Observer<Eventual> = Observer::new(N1, None, OPTIONS);
    untraced.started(NOW, 3);
    untraced.sent(NOW, N2, &message(1));
    let envelope = untraced.sent(NOW, N2, &message(2));
    assert_eq!(envelope, Envelope { incarnation: 3, number: 2, snapshot: 0, clock: None });
    let json = serde_json::to_string(&envelope).expect("JSON");
    assert_eq!(json, r#"{"incarnation":3,"number":2}"#);
    assert!(untraced.take_trace().is_empty());
    let mut one = observer(N1);
    one.received(NOW, N2, None, &message(3), view);
    assert_eq!(events(&mut one)[1].clock.to_string(), "n1:2");
}

/// A message sent after the sender's snapshot makes the receiver record its own state before
/// handling the message.
#[test]
fn message_sent_after_the_snapshot_does_not_affect_the_recorded_state() {
    let (mut one, mut two) = (observer(N1), observer(N2));
    let before = one.sent(NOW, N2, &message(1));
    one.begin(NOW, 1, view);
    let after = one.sent(NOW, N2, &message(2));
    assert_eq!((before.snapshot, after.snapshot), (0, 1));
    two.received(NOW, N1, Some(&after), &message(2), view);
    two.received(NOW, N1, Some(&before), &message(1), view);
    let part = two.part().expect("n2 has recorded its local snapshot");
    let in_channel: Vec<u64> = part.channels[&N1].messages.iter().map(|it| it.number).collect();
    assert_eq!(in_channel, [1], "only the message sent before the snapshot is in flight");
    assert_eq!(part.held, [(N2, message(9))]);
    let kinds: Vec<Kind> = events(&mut two).into_iter().map(|event| event.kind).collect();
    assert_eq!(kinds[1], Kind::Snapshot { number: 1 });
    assert!(matches!(kinds[2], Kind::Receive { number: 2, .. }));
}

/// Returns snapshot recorders for two nodes that are peers of each other. Their messages are single
/// characters.
fn recorder_pair() -> [Recorder<u8, char>; 2] {
    [N1, N2].map(|node| {
        let mut recorder = Recorder::new(node, OPTIONS);
        recorder.add_peer(N1);
        recorder.add_peer(N2);
        recorder.started(1);
        recorder
    })
}

fn state(state: u8) -> View<u8, char> {
    View { state, held: Vec::new() }
}

/// Delivers markers in both directions until none remain.
fn exchange_markers(now: Time, [one, two]: &mut [Recorder<u8, char>; 2]) {
    loop {
        let (to_two, to_one) = (one.take_markers(), two.take_markers());
        if to_two.is_empty() && to_one.is_empty() {
            return;
        }
        let deliver = |recorder: &mut Recorder<u8, char>, from, marker: Marker| {
            if recorder.is_newer(marker.snapshot) {
                recorder.record(now, marker.snapshot, state(22), None);
            }
            recorder.marker_received(now, from, marker);
        };
        to_two.into_iter().for_each(|(_, marker)| deliver(two, N1, marker));
        to_one.into_iter().for_each(|(_, marker)| deliver(one, N2, marker));
    }
}

fn local_snapshots(
    recorders: &[Recorder<u8, char>; 2],
) -> BTreeMap<NodeId, super::snapshot::Part<u8, char>> {
    let parts = recorders.iter().filter_map(|recorder| recorder.part().cloned());
    parts.map(|part| (part.node, part)).collect()
}

#[test]
fn snapshot_completes_once_all_earlier_messages_have_arrived() {
    let mut pair = recorder_pair();
    let (first, second) = (pair[0].sent(N2), pair[0].sent(N2));
    pair[1].received(NOW, N1, Some(&first), &'a');
    pair[0].record(NOW, 1, state(11), None);
    exchange_markers(NOW, &mut pair);
    assert_eq!(
        Cut::of(1, &[N1, N2], local_snapshots(&pair)).expect_err("message b is still in flight"),
        CutError::Open(N2)
    );
    // The network duplicates both messages.
    for (envelope, message) in [(&first, 'a'), (&second, 'b'), (&second, 'b')] {
        pair[1].received(NOW, N1, Some(envelope), &message);
    }
    let cut = Cut::of(1, &[N1, N2], local_snapshots(&pair)).expect("the cut is complete");
    assert_eq!(cut.in_flight().collect::<Vec<_>>(), [(N1, N2, &'b')]);
    assert_eq!((cut.parts[&N1].state, cut.parts[&N2].state, cut.missing()), (11, 22, 0));
}

#[test]
fn lost_messages_time_out_and_are_counted() {
    let mut pair = recorder_pair();
    let [_lost, late] = [pair[0].sent(N2), pair[0].sent(N2)];
    pair[0].record(NOW, 1, state(11), None);
    let after = pair[0].sent(N2);
    exchange_markers(NOW, &mut pair);
    pair[1].received(NOW, N1, Some(&after), &'c');
    pair[1].tick(NOW + TIMEOUT / 2);
    assert!(!local_snapshots(&pair)[&N2].is_complete(&[N1, N2]));
    pair[1].received(NOW + TIMEOUT / 2, N1, Some(&late), &'b');
    pair[1].tick(NOW + TIMEOUT);
    let cut = Cut::of(1, &[N1, N2], local_snapshots(&pair)).expect("the cut is complete");
    assert_eq!(cut.in_flight().collect::<Vec<_>>(), [(N1, N2, &'b')]);
    assert_eq!(cut.missing(), 1);
    // The next snapshot does not wait for the lost message again.
    pair[1].record(NOW + TIMEOUT, 2, state(12), None);
    exchange_markers(NOW + TIMEOUT, &mut pair);
    assert_eq!(
        Cut::of(2, &[N1, N2], local_snapshots(&pair)).expect("the cut is complete").missing(),
        0
    );
}

#[test]
fn lost_marker_is_resent_and_answered() {
    let mut pair = recorder_pair();
    pair[0].record(NOW, 1, state(11), None);
    assert_eq!(pair[0].take_markers().len(), 1, "one marker, which the test drops");
    let later = NOW + RESEND;
    assert_eq!(pair[0].deadline(), Some(later));
    pair[0].tick(later);
    exchange_markers(later, &mut pair);
    assert!(Cut::of(1, &[N1, N2], local_snapshots(&pair)).is_ok());
}

#[test]
fn crash_during_a_snapshot_invalidates_it() {
    let mut pair = recorder_pair();
    pair[0].record(NOW, 1, state(11), None);
    let collected = pair[0].part().cloned().expect("n1 has recorded its local snapshot");
    pair[0].started(2);
    let after_restart = pair[0].sent(N2);
    assert_eq!((after_restart.incarnation, after_restart.snapshot), (2, 0));
    // After its restart, n1 sends a message that affects n2's recorded state. But n1's local
    // snapshot is from before the restart.
    pair[1].received(NOW, N1, Some(&after_restart), &'z');
    pair[1].record(NOW, 1, state(22), None);
    let marker = Marker { snapshot: 1, incarnation: 1, sent: 0, wants: false };
    pair[1].marker_received(NOW, N1, marker);
    pair[1].tick(NOW + TIMEOUT);
    let mut parts = local_snapshots(&pair);
    parts.insert(N1, collected);
    for channel in parts.get_mut(&N1).expect("n1 has a local snapshot").channels.values_mut() {
        channel.closed = true;
    }
    let why = Cut::of(1, &[N1, N2], parts.clone()).expect_err("the cut is invalid");
    assert_eq!(why, CutError::Crashed { node: N1, other: N2 });
    assert!(Cut::unverified(1, &[N1, N2], parts).is_ok(), "only the incarnation check fails");
}

/// Returns a global snapshot of two nodes with the message `in_flight` between them. The second
/// node stores a key if `has_key` is set.
fn two_node_snapshot(has_key: bool, in_flight: &Message) -> Cut<Eventual, Message> {
    let mut pair = [N1, N2].map(|node| {
        let mut recorder: Recorder<Eventual, Message> = Recorder::new(node, OPTIONS);
        recorder.add_peer(N1);
        recorder.add_peer(N2);
        recorder.started(1);
        recorder
    });
    let envelope = pair[0].sent(N2);
    let mut second = view().state;
    if has_key {
        let input = Input::Message { from: N1, message: replication_message() };
        second.step(NOW, input, &mut Effects::default());
    }
    pair[0].record(NOW, 1, View { state: view().state, held: Vec::new() }, None);
    pair[1].record(NOW, 1, View { state: second, held: Vec::new() }, None);
    pair[1].received(NOW, N1, Some(&envelope), in_flight);
    let [to_two, to_one] = pair.each_mut().map(|recorder| recorder.take_markers()[0].1);
    pair[1].marker_received(NOW, N1, to_two);
    pair[0].marker_received(NOW, N2, to_one);
    let parts = pair.iter().filter_map(|recorder| recorder.part().cloned());
    let parts = parts.map(|part| (part.node, part)).collect();
    Cut::of(1, &[N1, N2], parts).expect("the cut is complete")
}

/// Returns the replication message for a write.
fn replication_message() -> Message {
    let mut writer = view().state;
    let mut effects = Effects::default();
    let op = Op::Put { key: "x".into(), value: Value::Int(1) };
    let request = Request::Write(Command { session: None, op });
    writer.step(NOW, Input::Request { id: RequestId(1), request }, &mut effects);
    let sent = effects.drain().find_map(|effect| match effect {
        Effect::Send { message, .. } => Some(message),
        _ => None,
    });
    sent.expect("the write is replicated")
}

#[test]
fn convergence_requires_equal_data_and_no_updates_in_flight() {
    assert_eq!(two_node_snapshot(false, &message(0)).converged(), Ok(()));
    let why = two_node_snapshot(false, &replication_message())
        .converged()
        .expect_err("a write is in flight");
    assert!(why.starts_with("a message in flight from n1 would change n2: "), "{why}");
    let why =
        two_node_snapshot(true, &replication_message()).converged().expect_err("n1 lacks the key");
    assert_eq!(why, "n1 and n2 have different data");
}
