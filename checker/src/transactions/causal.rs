//! Checks the causal consistency axiom without vector clocks, for histories where the clocks would
//! need about one entry per transaction.
//!
//! An order satisfies the axiom unless a write that is visible to some read lies between that read
//! and the version it returned. In an order close to the recorded one, few reads have any write to
//! their key in that range, and the search for visible writes stays within the range. Each write
//! found forces an edge, and the order is then repaired.

use super::facts::{Facts, NONE};
use super::graph::{sort, sort_near};
use super::links::DependencyGraph;
use super::search::Stop;
use super::table::Table;
use super::weak::{Limits, require_visible};

/// Maximum number of edges that one read may force in the first round. It doubles in each round.
const FIRST_EDGES: usize = 8;

/// The outcome of repairing an order.
pub(super) enum RepairOutcome {
    /// This order of the nodes satisfies the axiom.
    Order(Vec<u32>),
    /// The dependency graph has a cycle.
    Cycle,
    /// The step limit was reached, because the recorded order is far from a valid one.
    GaveUp,
}

/// Adds the edges that the axiom forces to `links`, in at most about `steps` steps. `past` is the
/// visibility graph; its nodes are those of `links` plus auxiliary ones.
pub(super) fn repair_order(
    facts: &Facts<'_>,
    links: &mut DependencyGraph,
    past: &DependencyGraph,
    steps: usize,
    limits: Limits<'_>,
) -> Result<RepairOutcome, Stop> {
    let nodes = past.nodes as usize;
    let mut search = Search {
        facts,
        predecessors: Table::new(nodes, past.edges.iter().map(|(from, to)| (*to, *from))),
        rank: vec![0; nodes],
        is_visited: vec![false; nodes],
        visited: Vec::new(),
        steps,
    };
    let (mut order, mut max_edges) = (links.by_call(facts), FIRST_EDGES);
    loop {
        limits.work(links.edges.len(), links)?;
        let edges = links.edges.iter().chain(&past.edges).copied();
        if sort(&Table::new(nodes, edges.clone()), past.nodes).len() < nodes {
            return Ok(RepairOutcome::Cycle);
        }
        order = sort_near(edges, past.nodes, &order);
        for (position, node) in (0..).zip(&order) {
            search.rank[*node as usize] = position;
        }
        let edge_count = links.edges.len();
        for key in 0..facts.keys() {
            search.check_reads(key, max_edges, links, limits)?;
        }
        search.steps = search.steps.saturating_sub(nodes);
        if search.steps == 0 {
            return Ok(RepairOutcome::GaveUp);
        }
        if links.edges.len() == edge_count {
            return Ok(RepairOutcome::Order(order));
        }
        max_edges = max_edges.saturating_mul(2);
    }
}

struct Search<'a> {
    facts: &'a Facts<'a>,
    /// For each node, its direct predecessors in the visibility graph.
    predecessors: Table<u32>,
    /// The position of each node in the current order.
    rank: Vec<u32>,
    is_visited: Vec<bool>,
    visited: Vec<u32>,
    /// Number of nodes that may still be visited. At zero, reads are skipped.
    steps: usize,
}

impl Search<'_> {
    /// Adds up to `max_edges` edges for each read of `key` that the current order does not explain.
    fn check_reads(
        &mut self,
        key: u32,
        max_edges: usize,
        links: &mut DependencyGraph,
        limits: Limits<'_>,
    ) -> Result<(), Stop> {
        let facts = self.facts;
        let rank_of = |version: u32| match facts.writer[version as usize] {
            NONE => None,
            writer => Some(self.rank[writer as usize]),
        };
        let mut versions: Vec<_> = facts.versions(key).map(|it| (rank_of(it), it)).collect();
        versions.sort_unstable();
        for pair in versions.windows(2) {
            let (read, overwritten) = (pair[0].1, pair[1].0.unwrap_or(0));
            for &reader in facts.readers.row(read) {
                if overwritten >= self.rank[reader as usize] || self.steps == 0 {
                    continue;
                }
                let (found, work) = self.visible_versions(reader, key, overwritten, max_edges);
                for seen in found {
                    require_visible(facts, links, seen, read, reader);
                }
                self.steps = self.steps.saturating_sub(work);
                limits.work(work, links)?;
            }
        }
        Ok(())
    }

    /// Returns up to `max_edges` versions of `key` whose writers are visible to `reader` and have a
    /// rank of at least `lowest`, and the number of nodes visited.
    fn visible_versions(
        &mut self,
        reader: u32,
        key: u32,
        lowest: u32,
        max_edges: usize,
    ) -> (Vec<u32>, usize) {
        let (facts, mut found, mut done) = (self.facts, Vec::new(), 0);
        self.visited.push(reader);
        while found.len() < max_edges
            && let Some(&node) = self.visited.get(done)
        {
            done += 1;
            for &earlier in self.predecessors.row(node) {
                if self.rank[earlier as usize] < lowest
                    || std::mem::replace(&mut self.is_visited[earlier as usize], true)
                {
                    continue;
                }
                self.visited.push(earlier);
                if (earlier as usize) < facts.nodes() {
                    let mut writes = facts.writes.row(earlier).iter();
                    found.extend(writes.find(|version| facts.key[**version as usize] == key));
                }
            }
        }
        for node in self.visited.drain(..) {
            self.is_visited[node as usize] = false;
        }
        (found, done)
    }
}
