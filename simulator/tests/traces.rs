//! Tests of merged node traces from simulated runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use petgraph::visit::Dfs;
use rashomon_builtin::trace::verify::{VerifyError, graph, verify};
use rashomon_builtin::trace::{EventId, Order, Traces, order, shiviz};
use rashomon_simulator::internal::output::recorded::{RecordOptions, Recorded};
use rashomon_simulator::internal::system::Stores;
use rashomon_simulator::{Scenario, Settings, Simulated};
use rashomon_stores::internal::observe::trace::{Event, Kind};
use rashomon_stores::replica::NodeId;

fn recorded(store: &str, seed: u64, record: RecordOptions) -> Recorded {
    let settings = Settings {
        profile: Stores.profile(store, 3).expect("a built-in store"),
        bug: None,
        workload: Default::default(),
        nemesis: "all".parse().expect("valid fault kinds"),
        schedule: None,
        swarm: false,
        choices: None,
        nodes: 3,
        concurrency: 3,
        rate: 20.0,
        time_limit: Duration::from_secs(1),
    };
    Stores.simulate(&Scenario::generate(seed, &settings), record).expect("the run completes")
}

/// Parses the recorded traces from their file format.
fn traces(recorded: &Recorded) -> Traces {
    let mut traces = Traces::default();
    for (_, trace) in &recorded.traces {
        assert_eq!(traces.add(trace).expect("a trace"), trace.len());
    }
    traces
}

/// Checks Mattern's theorem on whole runs with faults: one event's vector clock precedes another's
/// exactly if the causal graph has a path between them.
#[test]
fn clocks_order_exactly_what_happened_before() {
    for (store, seed) in [("raft", 1), ("paxos", 2), ("eventual:siblings", 3)] {
        let traces = traces(&recorded(store, seed, RecordOptions::NODE_TRACES));
        let (graph, counted) = graph(&traces).expect("the traces are consistent");
        assert!(counted.received > 100 && counted.believed == 0, "{store}: {counted:?}");
        // Compare a sample of about 300 events with all other events.
        for index in graph.node_indices().step_by(graph.node_count() / 300 + 1) {
            let mut later = BTreeSet::new();
            let mut search = Dfs::new(&graph, index);
            while let Some(next) = search.next(&graph) {
                later.insert(next);
            }
            for other in graph.node_indices() {
                let (one, two) = (graph[index], graph[other]);
                let reached = other != index && later.contains(&other);
                assert_eq!(one.happened_before(two), reached, "{store}: {one:?}, {two:?}");
                assert_eq!(order(one, two) == Order::Before, reached);
                assert_eq!(order(two, one) == Order::After, reached);
            }
        }
    }
}

#[test]
fn clocks_survive_crashes_and_can_be_recomputed() {
    let mut kinds = BTreeSet::new();
    let mut restarts = 0;
    for seed in 1..=12 {
        let traces = traces(&recorded("raft", seed, RecordOptions::NODE_TRACES));
        let verified = verify(&traces).expect("the clocks are right");
        let merged = traces.merged();
        assert_eq!(verified.events, merged.len(), "seed {seed}");
        for pair in merged.windows(2) {
            assert!(!pair[1].happened_before(pair[0]), "seed {seed}: {pair:?}");
        }
        kinds.extend(merged.iter().map(|event| {
            let kind = format!("{:?}", event.kind);
            kind.split(' ').next().expect("a word").to_owned()
        }));
        restarts += merged.iter().filter(|event| event.incarnation > 1).count();
        assert_eq!(traces.get(EventId::of(merged[7])), Some(merged[7]));
    }
    assert!(restarts > 0);
    let all = ["Crash", "Note", "Persisted", "Receive", "Reply", "Request", "Send", "Start"];
    assert_eq!(kinds.into_iter().collect::<Vec<_>>(), all);
}

#[test]
fn tracing_is_deterministic_and_does_not_affect_the_run() {
    for store in ["raft", "eventual"] {
        let runs =
            [RecordOptions::NODE_TRACES, RecordOptions::NODE_TRACES, RecordOptions::EVENT_LOG];
        let [once, again, other] = runs.map(|record| recorded(store, 5, record));
        assert_eq!(once.traces, again.traces);
        assert!(once.events == other.events && once.traffic == other.traffic, "{store}");
        assert_eq!((once.traces.len(), other.traces.len()), (3, 0));
    }
}

/// Checks that verification can fail: it must detect a change to a single event.
#[test]
fn damaged_traces_are_detected() {
    let original = traces(&recorded("raft", 1, RecordOptions::NODE_TRACES)).nodes().clone();
    let node = *original.keys().next().expect("a node");
    let is_receipt = |event: &Event| matches!(event.kind, Kind::Receive { .. });
    let index = original[&node].iter().position(is_receipt).expect("a receive event");
    let damaged = |damage: &dyn Fn(&mut Vec<Event>)| {
        let mut wrong = original.clone();
        damage(wrong.get_mut(&node).expect("the node has a trace"));
        verify(&traces_from(&wrong)).expect_err("the damage is detected")
    };
    assert!(verify(&traces_from(&original)).is_ok());
    let missing = damaged(&|events| drop(events.remove(index)));
    assert!(matches!(missing, VerifyError::Trace(_)), "{missing}");
    let unsent = damaged(&|events| {
        if let Kind::Receive { number, .. } = &mut events[index].kind {
            *number += 1_000_000;
        }
    });
    assert!(matches!(unsent, VerifyError::NeverSent(_)), "{unsent}");
    let wrong_clock = damaged(&|events| {
        let clock = &mut events[index].clock;
        let other = clock.iter().find(|(other, _)| *other != node).expect("its sender").0;
        clock.tick(other);
    });
    assert!(matches!(wrong_clock, VerifyError::Clock { .. }), "{wrong_clock}");
    let only = [(node, original[&node].clone())].into();
    assert!(verify(&traces_from(&only)).expect("a partial trace is accepted").believed > 0);
}

/// Builds traces by serializing and parsing the given events.
fn traces_from(nodes: &BTreeMap<NodeId, Vec<Event>>) -> Traces {
    let mut traces = Traces::default();
    for events in nodes.values() {
        let line = |event| serde_json::to_string(event).expect("an event has a JSON form") + "\n";
        let lines: String = events.iter().map(line).collect();
        traces.add(lines.as_bytes()).expect("a trace");
    }
    traces
}

#[test]
fn shiviz_export_has_two_lines_per_event_and_counts_from_one() {
    let traces = traces(&recorded("raft", 1, RecordOptions::NODE_TRACES));
    let text = shiviz::export(&traces);
    let mut lines = text.lines();
    assert_eq!(lines.next(), Some(r"(?<event>.*)\n(?<host>\S*) (?<clock>{.*})"));
    assert_eq!(lines.next(), Some(""));
    let lines: Vec<&str> = lines.collect();
    let mut counts = BTreeMap::<&str, u64>::new();
    for pair in lines.chunks(2) {
        let (host, clock) = pair[1].split_once(' ').expect("a host and a clock");
        let clock: serde_json::Value = serde_json::from_str(clock).expect("JSON");
        let count = counts.entry(host).or_default();
        *count += 1;
        assert_eq!(clock[host], *count, "{pair:?}");
    }
    assert_eq!(lines.len(), 2 * traces.merged().len());
}
