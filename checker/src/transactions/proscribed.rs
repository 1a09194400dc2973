//! Checks levels outside the [`Isolation`] hierarchy by searching for the anomalies that they
//! proscribe.
//!
//! Like Elle, these checks use only the dependencies that the history reveals. They do not try
//! every order of unordered writes, and so return no witness. The phenomena are Adya's (Weak
//! Consistency, 1999, chapter 4).

use std::collections::VecDeque;

use super::check::PASSES;
use super::facts::{Facts, NONE};
use super::graph::{components, sort, sort_near};
use super::links::{DependencyGraph, EdgeReason, LostUpdate};
use super::table::Table;
use super::{Anomaly, Dependency, History, Isolation, Level, Order, Violation};
use crate::linearizability::{Budget, Resource};

/// The anomalies to search for, in addition to G1. Each variant includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proscribed {
    /// G1 only.
    G1,
    /// Two transactions read one version of a key, and both write the key.
    LostUpdate,
    /// A cycle with one anti-dependency.
    GSingle,
    /// A cycle with at most one read-only transaction.
    GUpdate,
}

/// Returns a proscribed anomaly of `history`, if there is one.
pub(super) fn find(
    history: &History,
    proscribed: Proscribed,
    order: Order,
    budget: &Budget,
) -> Result<Option<Violation>, Resource> {
    let order = if history.has_real_time { order } else { order.min(Order::Session) };
    let facts = Facts::new(history, false);
    let budget = &budget.for_object(PASSES * facts.size());
    if let Some(flaw) =
        facts.flaws.iter().find(|it| it.kind.weakest_violated() <= Isolation::ReadCommitted)
    {
        return Ok(Some(Violation::from_flaw(history, flaw, order)));
    }
    let flow = DependencyGraph::new(&facts, Level::new(Isolation::ReadCommitted, order), true);
    if is_cyclic(&flow) {
        return Ok(Some(Violation::from_cycle(&facts, &flow, budget)));
    }
    if proscribed == Proscribed::G1 {
        return Ok(None);
    }
    drop(flow);
    let mut all = DependencyGraph::new(&facts, Level::new(Isolation::Serializable, order), true);
    let snapshot = |anomaly, violation| Violation {
        anomaly,
        level: Level::new(Isolation::SnapshotIsolation, order),
        ..violation
    };
    all.lost_update = lost_update(&facts);
    if all.lost_update.is_some() {
        return Ok(Some(snapshot(
            Anomaly::LostUpdate,
            Violation::from_cycle(&facts, &all, budget),
        )));
    }
    if proscribed == Proscribed::LostUpdate {
        return Ok(None);
    }
    let reasons = all.reasons.as_deref().unwrap_or_default();
    // A cycle may contain only one of these edges. An edge out of an auxiliary node continues the
    // edge into it.
    let is_single = |edge: u32| {
        let reader = all.layout.txn(all.edges[edge as usize].0);
        let counts = |txn| proscribed == Proscribed::GSingle || facts.writes.row(txn).is_empty();
        matches!(reasons[edge as usize], EdgeReason::AntiDependency { .. })
            && reader.is_some_and(counts)
    };
    let (single, free): (Vec<u32>, Vec<u32>) =
        (0..all.edges.len() as u32).partition(|edge| is_single(*edge));
    let mut cyclic = subgraph(&all, &free);
    if !is_cyclic(&cyclic) {
        let Some(cycle) = cycle_through(&facts, &all, &single, &free, budget)? else {
            return Ok(None);
        };
        cyclic = subgraph(&all, &cycle);
    }
    let violation = Violation::from_cycle(&facts, &cyclic, budget);
    let anti_dependencies =
        violation.steps.iter().filter(|step| step.dependency == Dependency::Rw).count();
    Ok(Some(if anti_dependencies <= 1 { snapshot(Anomaly::GSingle, violation) } else { violation }))
}

fn is_cyclic(links: &DependencyGraph) -> bool {
    let out = Table::new(links.nodes as usize, links.edges.iter().copied());
    sort(&out, links.nodes).len() < links.nodes as usize
}

/// Returns `links` with only the edges at `positions`.
fn subgraph(links: &DependencyGraph, positions: &[u32]) -> DependencyGraph {
    let reasons = links.reasons.as_deref().unwrap_or_default();
    DependencyGraph {
        edges: positions.iter().map(|edge| links.edges[*edge as usize]).collect(),
        reasons: Some(positions.iter().map(|edge| reasons[*edge as usize]).collect()),
        certain: positions.len(),
        unordered_keys: Vec::new(),
        ..*links
    }
}

fn lost_update(facts: &Facts<'_>) -> Option<LostUpdate> {
    // The last writer of each key, and the first transaction that read each version and wrote its key.
    let mut writer = vec![NONE; facts.known.len()];
    let mut updater = vec![NONE; facts.key.len()];
    for txn in 0..facts.nodes() as u32 {
        for version in facts.writes.row(txn) {
            writer[facts.key[*version as usize] as usize] = txn;
        }
        for &version in facts.reads.row(txn) {
            if writer[facts.key[version as usize] as usize] != txn {
                continue;
            }
            let other = std::mem::replace(&mut updater[version as usize], txn);
            if other != NONE && other != txn {
                return Some(LostUpdate { version, txns: [other, txn] });
            }
        }
    }
    None
}

/// Finds a cycle made of one edge from `single` and any number of edges from `free`, which must be
/// acyclic. Edges are indexes into `links`.
fn cycle_through(
    facts: &Facts<'_>,
    links: &DependencyGraph,
    single: &[u32],
    free: &[u32],
    budget: &Budget,
) -> Result<Option<Vec<u32>>, Resource> {
    let nodes = links.nodes as usize;
    let ends = |edge: &u32| links.edges[*edge as usize];
    let by_origin =
        |edges: &[u32]| Table::new(nodes, edges.iter().map(|edge| (ends(edge).0, *edge)));
    let (first, onward) = (by_origin(single), by_origin(free));
    let component = components(&links.edges, links.nodes);
    // A path to a reader passes only through nodes of lower rank. Ranks follow time, so there are
    // few of them.
    let mut rank = vec![0; nodes];
    for (position, node) in
        sort_near(free.iter().map(ends), links.nodes, &links.by_call(facts)).iter().enumerate()
    {
        rank[*node as usize] = position;
    }
    // For each node, the reader whose search reached it, and the incoming edge.
    let mut reached = vec![(NONE, NONE); nodes];
    let mut queue = VecDeque::new();
    for reader in 0..facts.nodes() as u32 {
        queue.extend(first.row(reader));
        while let Some(edge) = queue.pop_front() {
            budget.work(1)?;
            let node = ends(&edge).1 as usize;
            if reached[node].0 == reader
                || rank[node] > rank[reader as usize]
                || component[node] != component[reader as usize]
            {
                continue;
            }
            reached[node] = (reader, edge);
            if node == reader as usize {
                let back = |edge: &u32| {
                    let from = ends(edge).0;
                    (from != reader).then(|| reached[from as usize].1)
                };
                return Ok(Some(std::iter::successors(Some(edge), back).collect()));
            }
            queue.extend(onward.row(node as u32));
        }
    }
    Ok(None)
}
