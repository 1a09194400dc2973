//! Merged traces of nodes, over simulated runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use petgraph::visit::Dfs;
use rashomon_simulator::{RecordOptions, Recorded, Scenario, Settings, Simulated, Stores};
use rashomon_stores::observe::trace::{Event, Kind};
use rashomon_stores::replica::NodeId;
use rashomon_systems::builtin::trace::verify::{Wrong, graph, verify};
use rashomon_systems::builtin::trace::{Name, Order, Traces, order, shiviz};

fn recorded(store: &str, seed: u64, told: RecordOptions) -> Recorded {
    let settings = Settings {
        profile: Stores.profile(store, 3).expect("there is such a store"),
        bug: None,
        workload: Default::default(),
        nemesis: "all".parse().expect("there are such kinds"),
        schedule: None,
        swarm: false,
        choices: None,
        nodes: 3,
        concurrency: 3,
        rate: 20.0,
        time_limit: Duration::from_secs(1),
    };
    Stores.simulate(&Scenario::generate(seed, &settings), told).expect("it runs")
}

/// The traces as they are written to files, and read from them.
fn traces(recorded: &Recorded) -> Traces {
    let mut traces = Traces::default();
    for (_, trace) in &recorded.traces {
        assert_eq!(traces.add(trace).expect("a trace"), trace.len());
    }
    traces
}

/// Mattern's theorem over whole runs with faults: what can be reached in the graph of who sent what to
/// whom, and nothing else, comes later by the clocks.
#[test]
fn clocks_order_exactly_what_happened_before() {
    for (store, seed) in [("raft", 1), ("paxos", 2), ("eventual:siblings", 3)] {
        let traces = traces(&recorded(store, seed, RecordOptions::NODE_TRACES));
        let (graph, counted) = graph(&traces).expect("it makes sense");
        assert!(counted.received > 100 && counted.believed == 0, "{store}: {counted:?}");
        // Every event is compared with all others, of every so many.
        for place in graph.node_indices().step_by(graph.node_count() / 300 + 1) {
            let mut later = BTreeSet::new();
            let mut search = Dfs::new(&graph, place);
            while let Some(next) = search.next(&graph) {
                later.insert(next);
            }
            for other in graph.node_indices() {
                let (one, two) = (graph[place], graph[other]);
                let reached = other != place && later.contains(&other);
                assert_eq!(one.happened_before(two), reached, "{store}: {one:?}, {two:?}");
                assert_eq!(order(one, two) == Order::Before, reached);
                assert_eq!(order(two, one) == Order::After, reached);
            }
        }
    }
}

#[test]
fn clocks_go_on_through_crashes_and_can_be_worked_out_again() {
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
        assert_eq!(traces.get(Name::of(merged[7])), Some(merged[7]));
    }
    assert!(restarts > 0);
    let all = ["Crash", "Note", "Persisted", "Receive", "Reply", "Request", "Send", "Start"];
    assert_eq!(kinds.into_iter().collect::<Vec<_>>(), all);
}

#[test]
fn tracing_changes_nothing_and_is_the_same_again() {
    for store in ["raft", "eventual"] {
        let runs = [RecordOptions::NODE_TRACES, RecordOptions::NODE_TRACES, RecordOptions::STORY];
        let [once, again, other] = runs.map(|told| recorded(store, 5, told));
        assert_eq!(once.traces, again.traces);
        assert!(once.events == other.events && once.traffic == other.traffic, "{store}");
        assert_eq!((once.traces.len(), other.traces.len()), (3, 0));
    }
}

/// The verification is not satisfied by anything: whatever is changed in one event is noticed.
#[test]
fn wrong_traces_are_noticed() {
    let right = traces(&recorded("raft", 1, RecordOptions::NODE_TRACES)).nodes().clone();
    let node = *right.keys().next().expect("a node");
    let is_receipt = |event: &Event| matches!(event.kind, Kind::Receive { .. });
    let place = right[&node].iter().position(is_receipt).expect("it receives something");
    let damaged = |damage: &dyn Fn(&mut Vec<Event>)| {
        let mut wrong = right.clone();
        damage(wrong.get_mut(&node).expect("it is there"));
        verify(&written(&wrong)).expect_err("it is wrong")
    };
    assert!(verify(&written(&right)).is_ok());
    let missing = damaged(&|events| drop(events.remove(place)));
    assert!(matches!(missing, Wrong::Trace(_)), "{missing}");
    let unsent = damaged(&|events| {
        if let Kind::Receive { number, .. } = &mut events[place].kind {
            *number += 1_000_000;
        }
    });
    assert!(matches!(unsent, Wrong::NeverSent(_)), "{unsent}");
    let knows_more = damaged(&|events| {
        let clock = &mut events[place].clock;
        let other = clock.iter().find(|(other, _)| *other != node).expect("its sender").0;
        clock.tick(other);
    });
    assert!(matches!(knows_more, Wrong::Clock { .. }), "{knows_more}");
    let only = [(node, right[&node].clone())].into();
    assert!(verify(&written(&only)).expect("it may be right").believed > 0);
}

/// Traces with these events.
fn written(nodes: &BTreeMap<NodeId, Vec<Event>>) -> Traces {
    let mut traces = Traces::default();
    for events in nodes.values() {
        let line = |event| serde_json::to_string(event).expect("an event has a JSON form") + "\n";
        let lines: String = events.iter().map(line).collect();
        traces.add(lines.as_bytes()).expect("a trace");
    }
    traces
}

#[test]
fn shiviz_gets_two_lines_an_event_and_every_host_counts_from_one() {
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
