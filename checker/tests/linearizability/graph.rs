//! Tests the conflict graph. An edge that is marked as certain must hold in every valid
//! linearization, so a cycle of such edges proves a violation. Also checks that the Graphviz output
//! is well-formed.

use std::collections::BTreeSet;

use petgraph::algo::has_path_connecting;
use petgraph::graph::NodeIndex;
use petgraph::visit::EdgeRef;
use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::explain::graph::{ConflictGraph, Relation, precedence};
use rashomon_checker::internal::history::operation::{NEVER, OpId, Outcome};
use rashomon_checker::internal::history::read::read_bytes;
use rashomon_checker::internal::linearizability::verdict::{Bound, Examined, Verdict};
use rashomon_checker::internal::linearizability::{check, examine};
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::cause::{Cause, Role};
use rashomon_checker::internal::model::{Call, Part, Specification, Visitor};
use rashomon_checker::{History, Options};

use crate::structures::{STRUCTURES, structure};
use crate::support::{WORKLOADS, history};
use crate::thorough::cases;
use crate::unique::{Unique, unique};

/// Maximum number of operations in a history whose orders are all enumerated.
const MAX_OPERATIONS: usize = 5;

/// Visitor that returns every valid linearization of each object in a history.
struct AllLinearizations;

impl Visitor for AllLinearizations {
    type Output = Vec<Vec<Vec<OpId>>>;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Self::Output {
        let orders = |part: &Part<S>| {
            let (start, mut orders) = (part.specification.init(), Vec::new());
            extend(&part.specification, &start, &part.calls, &mut Vec::new(), &mut orders);
            orders
        };
        parts.iter().map(orders).collect()
    }
}

fn extend<S: Specification>(
    specification: &S,
    state: &S::State,
    rest: &[Call<S::Operation>],
    order: &mut Vec<OpId>,
    orders: &mut Vec<Vec<OpId>>,
) {
    if rest.iter().all(|call| call.ret == NEVER) {
        orders.push(order.clone());
    }
    for (index, next) in rest.iter().enumerate() {
        let mut others = rest.to_vec();
        others.remove(index);
        if others.iter().any(|other| other.ret < next.call) {
            continue;
        }
        if let Some(state) = specification.step(state, &next.operation) {
            order.push(next.id);
            extend(specification, &state, &others, order, orders);
            order.pop();
        }
    }
}

/// Numbers of the edges, cycles and violations that were compared with all linearizations.
#[derive(Debug, Default)]
struct ComparisonCounts {
    edges: usize,
    cycles: usize,
    violations: usize,
}

fn check_edges(history: &History, model: &Model, context: &str, counts: &mut ComparisonCounts) {
    let all: Vec<OpId> = history.operations().map(|operation| operation.id()).collect();
    let graph = ConflictGraph::of_operations(history, model, &all, &[]).expect(context);
    let orders = model.decode(history, AllLinearizations).expect(context);
    let is_violation = orders.iter().any(Vec::is_empty);
    counts.violations += usize::from(is_violation);
    if !graph.cycles().is_empty() {
        counts.cycles += 1;
        assert!(is_violation, "{context}: {graph:?}");
    }
    for edge in graph.graph.edge_references() {
        let id = |node: NodeIndex| graph.graph[node].operation.id;
        let (from, to) = (id(edge.source()), id(edge.target()));
        for order in orders.iter().flatten().filter(|_| edge.weight().is_certain()) {
            let position = |id| order.iter().position(|&other| other == id);
            let holds = match (position(from), position(to), edge.weight()) {
                (Some(from), Some(to), _) => from < to,
                // If a read is linearized, the write that it observed must be too.
                (None, Some(_), Relation::ReadsFrom) => false,
                _ => true,
            };
            assert!(holds, "{context}: {from:?} {:?} {to:?} in {order:?}", edge.weight());
            counts.edges += 1;
        }
    }
}

#[test]
fn certain_edges_hold_in_every_order() {
    let mut counts = ComparisonCounts::default();
    for seed in 0..cases(2_000) {
        for workload in WORKLOADS {
            let (history, mut rng) = history(workload, seed, MAX_OPERATIONS);
            let model: Model = workload.model(&mut rng).parse().expect("a model");
            check_edges(&history, &model, &format!("seed {seed} of {workload:?}"), &mut counts);
        }
        use Unique::{CasRegister, KvList, KvText, KvWhole, Register};
        for object in [Register, CasRegister, KvWhole, KvText, KvList] {
            let (history, mut rng) = unique(object, seed, MAX_OPERATIONS);
            let model: Model = object.model(&mut rng).parse().expect("a model");
            check_edges(&history, &model, &format!("seed {seed} of {object:?}"), &mut counts);
        }
        for of in STRUCTURES {
            let (history, name) = structure(of, seed, MAX_OPERATIONS);
            let model: Model = name.parse().expect("a model");
            check_edges(&history, &model, &format!("seed {seed} as {name}"), &mut counts);
        }
    }
    println!("{counts:?}");
    assert!(
        counts.edges as u64 > cases(10_000) && counts.cycles as u64 > cases(1_000),
        "{counts:?}"
    );
}

#[test]
fn the_precedence_graph_is_the_transitive_reduction_of_real_time() {
    for seed in 0..500 {
        let (history, _) = history(WORKLOADS[seed as usize % WORKLOADS.len()], seed, 9);
        let all: Vec<OpId> = history.operations().map(|operation| operation.id()).collect();
        let graph = precedence(&history, &all);
        let happened = |id| history.operation(id).outcome() != Outcome::Fail;
        let before = |one: OpId, other: OpId| {
            happened(one)
                && happened(other)
                && history.operation(one).ret() < history.operation(other).call()
        };
        for from in graph.node_indices() {
            for to in graph.node_indices() {
                let is_before = before(graph[from], graph[to]);
                let is_path = from != to && has_path_connecting(&graph, from, to, None);
                assert_eq!(is_path, is_before, "seed {seed}");
                let between = |&id: &OpId| before(graph[from], id) && before(id, graph[to]);
                let is_direct = is_before && !all.iter().any(between);
                assert_eq!(graph.contains_edge(from, to), is_direct, "seed {seed}");
            }
        }
    }
}

fn read(text: &str) -> History {
    let recording = read_bytes(text.as_bytes(), "h.edn", None).expect(text);
    History::from_events(&recording.events).expect(text)
}

fn explain(history: &History, model: &Model) -> Explanation {
    match check(history, model, &Options::default()).expect("decodes") {
        Verdict::Invalid(explanation) => *explanation,
        other => panic!("{other:?}"),
    }
}

const STALE_READ_HISTORY: &str = r#"
    {:process 0 :type :invoke :f :write :value "one \"two\""}
    {:process 0 :type :ok :f :write :value "one \"two\""}
    {:process 1 :type :invoke :f :write :value 2}
    {:process 1 :type :ok :f :write :value 2}
    {:process 2 :type :invoke :f :read :value nil}
    {:process 2 :type :ok :f :read :value "one \"two\""}
"#;

#[test]
fn a_stale_read_is_a_cycle() {
    let (history, model) = (read(STALE_READ_HISTORY), "register".parse().expect("a model"));
    let explanation = explain(&history, &model);
    assert_eq!(explanation.cause, Cause::StaleRead);
    let graph = ConflictGraph::of(&history, &model, &explanation).expect("decodes");
    let edges: BTreeSet<(u32, u32, String)> = graph
        .graph
        .edge_references()
        .map(|edge| {
            let id = |node: NodeIndex| graph.graph[node].operation.id.0;
            (id(edge.source()), id(edge.target()), format!("{:?}", edge.weight()))
        })
        .collect();
    let expected =
        [(0, 1, "RealTime"), (0, 2, "ReadsFrom"), (1, 2, "RealTime"), (2, 1, "AntiDependency")];
    let expected = expected.map(|(from, to, why)| (from, to, why.to_owned()));
    assert_eq!(edges, BTreeSet::from(expected));
    assert_eq!(graph.cycles(), [[OpId(1), OpId(2)]]);
    let roles: Vec<_> = graph.graph.node_weights().map(|node| node.role).collect();
    assert_eq!(roles, [Some(Role::Made), Some(Role::Newer), Some(Role::Unplaced)]);
}

/// Parses a statement in the subset of DOT that we write. Returns its nodes and its attributes.
fn statement(line: &str) -> (Vec<usize>, Vec<(String, String)>) {
    let (nodes, attributes) = line.trim().split_once(" [ ").expect(line);
    let nodes = nodes.split(" -> ").map(|node| node.parse().expect(line)).collect();
    let mut rest = attributes.trim_end().strip_suffix(']').expect(line).trim_end();
    let mut pairs = Vec::new();
    while let Some((name, after)) = rest.split_once('=') {
        let end = match after.strip_prefix('"') {
            Some(quoted) => {
                let mut escaped = false;
                let end = quoted.char_indices().find(|&(_, c)| {
                    let is_end = c == '"' && !escaped;
                    escaped = c == '\\' && !escaped;
                    is_end
                });
                end.expect(line).0 + 2
            }
            None => after.find(',').unwrap_or(after.len()),
        };
        pairs.push((name.to_owned(), after[..end].to_owned()));
        rest = after[end..].trim_start_matches([',', ' ']);
    }
    assert_eq!(rest, "", "{line}");
    (nodes, pairs)
}

#[test]
fn the_dot_output_is_well_formed() {
    let (history, model) = (read(STALE_READ_HISTORY), "register".parse().expect("a model"));
    let graph = ConflictGraph::of(&history, &model, &explain(&history, &model)).expect("decodes");
    let dot = graph.to_dot();
    let lines: Vec<&str> = dot.lines().filter(|line| !line.trim().is_empty()).collect();
    let [first, rank, statements @ .., last] = &lines[..] else { panic!("{dot}") };
    assert_eq!((*first, rank.trim(), *last), ("digraph {", "rankdir=\"LR\"", "}"));
    let statements: Vec<_> = statements.iter().map(|line| statement(line)).collect();
    let (nodes, edges): (Vec<_>, Vec<_>) =
        statements.iter().partition(|(nodes, _)| nodes.len() == 1);
    assert_eq!((nodes.len(), edges.len()), (3, 4), "{dot}");
    let label = |(_, pairs): &(Vec<usize>, Vec<(String, String)>)| pairs[0].1.clone();
    assert_eq!(label(nodes[0]), r#""process 0 wrote \"one \\\"two\\\"\"\nline 3\nmade""#);
    assert!(nodes[2].1.contains(&("color".to_owned(), "red".to_owned())), "{dot}");
    let wide = edges.iter().filter(|(_, pairs)| pairs.contains(&("penwidth".into(), "2".into())));
    assert_eq!(wide.count(), 2, "{dot}");
}

#[test]
fn verdicts_round_trip_through_json() {
    let model: Model = "register".parse().expect("a model");
    let no_time = Options::within(std::time::Duration::ZERO);
    let good = STALE_READ_HISTORY.lines().take(5).collect::<Vec<_>>().join("\n");
    for (text, options, word, field) in [
        (&*good, Options::default(), "valid", "order"),
        (STALE_READ_HISTORY, Options::default(), "violation", "minimal"),
        (STALE_READ_HISTORY, no_time, "unknown", "resource"),
    ] {
        let examined = examine(&read(text), &model, &options).expect("decodes");
        let json = serde_json::to_value(&examined).expect("to JSON");
        assert_eq!(json["verdict"]["verdict"], word, "{json}");
        assert!(!json["verdict"][field].is_null(), "{json}");
        assert_eq!(serde_json::from_value::<Examined>(json).expect("from JSON"), examined);
        if let Verdict::Unknown(bound) = &examined.verdict {
            let json = serde_json::to_string(bound).expect("to JSON");
            assert_eq!(&serde_json::from_str::<Bound>(&json).expect("from JSON"), bound);
        }
    }
}
