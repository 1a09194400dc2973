//! Property tests that compare each clock with the happens-before relation, on random histories
//! with lost, duplicated and reordered messages.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;

use super::{hybrid, vector::Vector};
use crate::node_id::NodeId;

const NODES: usize = 4;

/// The kind of a generated event.
#[derive(Clone, Copy, Debug)]
enum EventKind {
    /// A send or local event, whose timestamp other nodes may later receive.
    Send,
    /// Receipt of an earlier message, chosen by the random index. A message may be received more
    /// than once.
    Receive(prop::sample::Index),
}

/// An event on `node`. `receives` is the index of the send event, if any, and `clock_delta` is the
/// change in the node's physical clock.
#[derive(Clone, Copy, Debug)]
struct Event {
    node: usize,
    receives: Option<usize>,
    clock_delta: i64,
}

fn arb_history() -> impl Strategy<Value = Vec<Event>> {
    let action = prop_oneof![
        Just(EventKind::Send),
        any::<prop::sample::Index>().prop_map(EventKind::Receive),
    ];
    // Physical clocks run at different rates, stall, and jump backwards.
    let clock_delta = prop_oneof![3 => 0i64..1_000, 1 => Just(0i64), 1 => -2_000i64..0];
    vec((0..NODES, action, clock_delta), 0..60).prop_map(|actions| {
        let mut events: Vec<Event> = Vec::new();
        for (node, action, clock_delta) in actions {
            let receives = match action {
                EventKind::Receive(index) if !events.is_empty() => Some(index.index(events.len())),
                _ => None,
            };
            events.push(Event { node, receives, clock_delta });
        }
        events
    })
}

/// Returns, for each event, the indices of the events that happened before it.
fn happened_before(events: &[Event]) -> Vec<BTreeSet<usize>> {
    let mut before: Vec<BTreeSet<usize>> = Vec::new();
    for (number, event) in events.iter().enumerate() {
        let own = (0..number).rev().find(|earlier| events[*earlier].node == event.node);
        let causes = own.into_iter().chain(event.receives);
        let all = causes.flat_map(|cause| before[cause].iter().copied().chain([cause])).collect();
        before.push(all);
    }
    before
}

/// Returns the indices of every pair of events, with `Some(Less)` if the first happened before the
/// second, and `None` if they are concurrent.
fn event_pairs_with_order(events: &[Event]) -> Vec<(usize, usize, Option<Ordering>)> {
    let before = happened_before(events);
    let all = (0..events.len()).flat_map(|b| (0..b).map(move |a| (a, b)));
    all.map(|(a, b)| (a, b, before[b].contains(&a).then_some(Ordering::Less))).collect()
}

fn node_id(number: usize) -> NodeId {
    NodeId(number as u16 + 1)
}

proptest! {
    #[test]
    fn vector_clocks_match_happens_before_exactly(events in arb_history()) {
        let mut clocks = vec![Vector::new(); NODES];
        let mut stamps: Vec<Vector> = Vec::new();
        for event in &events {
            let clock = &mut clocks[event.node];
            if let Some(sent) = event.receives {
                clock.merge(&stamps[sent]);
            }
            clock.tick(node_id(event.node));
            stamps.push(clock.clone());
        }
        for (a, b, order) in event_pairs_with_order(&events) {
            prop_assert_eq!(stamps[a].partial_cmp(&stamps[b]), order, "events {} and {}", a, b);
            prop_assert_eq!(stamps[b].covers(&stamps[a]), order.is_some());
        }
        for stamp in stamps {
            prop_assert_eq!(stamp.to_string().parse(), Ok(stamp));
        }
    }

    /// Hybrid timestamps are consistent with happens-before, and always lie between the node's
    /// physical clock and the highest reading of any clock so far.
    #[test]
    fn hybrid_clocks_respect_causality_and_track_physical_time(events in arb_history()) {
        let mut physical = [10_000i64, 10_500, 50_000, 9_000];
        let mut clocks = [hybrid::Clock::default(); NODES];
        let mut stamps: Vec<hybrid::Stamp> = Vec::new();
        let mut largest = 0;
        for event in &events {
            let reading = &mut physical[event.node];
            *reading = (*reading + event.clock_delta).max(0);
            let now = *reading as u64;
            largest = largest.max(now);
            let clock = &mut clocks[event.node];
            let before = clock.last();
            let time = Duration::from_nanos(now);
            let stamp = match event.receives {
                Some(sent) => clock.receive(time, stamps[sent]),
                None => clock.tick(time),
            };
            prop_assert!(stamp > before, "timestamps strictly increase");
            prop_assert!(now <= stamp.physical && stamp.physical <= largest);
            prop_assert!(stamp.logical as usize <= events.len(), "the counter stays bounded");
            prop_assert_eq!(stamp.to_string().parse(), Ok(stamp));
            stamps.push(stamp);
        }
        for (a, b, order) in event_pairs_with_order(&events) {
            if order.is_some() {
                prop_assert!(stamps[a] < stamps[b], "event {} happened before event {}", a, b);
            }
        }
    }

    /// Merging is commutative and idempotent, and yields the component-wise maximum.
    #[test]
    fn vectors_merge_to_their_least_upper_bound(counts in vec(vec(0u64..4, NODES), 3)) {
        let vectors: Vec<Vector> = counts.iter().map(|counts| {
            let mut vector = Vector::new();
            counts.iter().enumerate().for_each(|(number, count)| vector.learn(node_id(number), *count));
            vector
        }).collect();
        let merged = |order: &[usize]| {
            let mut all = Vector::new();
            order.iter().for_each(|number| all.merge(&vectors[*number]));
            all
        };
        let all = merged(&[0, 1, 2]);
        prop_assert_eq!(&all, &merged(&[2, 1, 0, 1, 2]));
        prop_assert!(vectors.iter().all(|vector| all.covers(vector)));
        for number in 0..NODES {
            let largest = counts.iter().map(|counts| counts[number]).max().unwrap_or(0);
            prop_assert_eq!(all.get(node_id(number)), largest);
        }
    }
}

#[test]
fn malformed_timestamps_are_rejected() {
    for text in ["n1", "1:2", "n0:1", "n1:0", "n1:2,", "n1:-2", "n1:2;n2:3", " "] {
        assert!(text.parse::<Vector>().is_err(), "{text:?}");
    }
    for text in ["", "1", "1.", "-1.0", "1.0.0"] {
        assert!(text.parse::<hybrid::Stamp>().is_err(), "{text:?}");
    }
    assert_eq!("".parse(), Ok(Vector::new()));
}

/// The logical counter does not wrap around to an earlier timestamp.
#[test]
fn counter_overflow_carries_into_physical_time() {
    let full = hybrid::Stamp { physical: 7, logical: u32::MAX };
    let mut clock = hybrid::Clock::after(full);
    assert!(clock.tick(Duration::from_nanos(3)) > full);
}
