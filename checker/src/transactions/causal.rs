//! The axiom of causal consistency where vector clocks would be as wide as the history is long.
//!
//! An order satisfies the axiom unless some read has a visible write of its key between the version that it read
//! and itself. In an order close to the recorded one few reads have any write there, and the search for those that
//! are visible stays within that stretch. Each one found forces an edge, and the order is corrected.

use super::facts::{Facts, NONE};
use super::graph::{sort, sort_like};
use super::links::Links;
use super::search::Stop;
use super::table::Table;
use super::weak::{Limits, before};

/// How many edges one read may force in the first round. Each round doubles it.
const FIRST_EDGES: usize = 8;

/// How the correction of an order ended.
pub(super) enum Corrected {
    /// This order of the nodes satisfies the axiom.
    Order(Vec<u32>),
    /// The links have a cycle.
    Cycle,
    /// The steps ran out, because the recorded order is far from a correct one.
    GaveUp,
}

/// Adds edges that the axiom forces to `links`, in at most about `steps` steps. `past` has the edges that make
/// transactions visible, on the nodes of `links` and more.
pub(super) fn correct_order(
    facts: &Facts<'_>,
    links: &mut Links,
    past: &Links,
    steps: usize,
    limits: Limits<'_>,
) -> Result<Corrected, Stop> {
    let nodes = past.nodes as usize;
    let mut search = Search {
        facts,
        into: Table::new(nodes, past.edges.iter().map(|(from, to)| (*to, *from))),
        rank: vec![0; nodes],
        is_visited: vec![false; nodes],
        visited: Vec::new(),
        steps,
    };
    let (mut order, mut most) = (links.by_call(facts), FIRST_EDGES);
    loop {
        limits.work(links.edges.len(), links)?;
        let edges = links.edges.iter().chain(&past.edges).copied();
        if sort(&Table::new(nodes, edges.clone()), past.nodes).len() < nodes {
            return Ok(Corrected::Cycle);
        }
        order = sort_like(edges, past.nodes, &order);
        for (position, node) in (0..).zip(&order) {
            search.rank[*node as usize] = position;
        }
        let known = links.edges.len();
        for key in 0..facts.keys() {
            search.check_reads(key, most, links, limits)?;
        }
        search.steps = search.steps.saturating_sub(nodes);
        if search.steps == 0 {
            return Ok(Corrected::GaveUp);
        }
        if links.edges.len() == known {
            return Ok(Corrected::Order(order));
        }
        most = most.saturating_mul(2);
    }
}

struct Search<'a> {
    facts: &'a Facts<'a>,
    /// For each node, those that are directly visible to it.
    into: Table<u32>,
    /// The position of each node in the current order.
    rank: Vec<u32>,
    is_visited: Vec<bool>,
    visited: Vec<u32>,
    /// How many more nodes may be visited. At zero, reads are skipped.
    steps: usize,
}

impl Search<'_> {
    /// Adds up to `most` edges for each read of `key` that the current order does not explain.
    fn check_reads(
        &mut self,
        key: u32,
        most: usize,
        links: &mut Links,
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
                let (found, work) = self.visible_versions(reader, key, overwritten, most);
                for seen in found {
                    before(facts, links, seen, read, reader);
                }
                self.steps = self.steps.saturating_sub(work);
                limits.work(work, links)?;
            }
        }
        Ok(())
    }

    /// Returns up to `most` versions of `key` whose writers are visible to `reader` and have at least rank `lowest`,
    /// and how many nodes were visited.
    fn visible_versions(
        &mut self,
        reader: u32,
        key: u32,
        lowest: u32,
        most: usize,
    ) -> (Vec<u32>, usize) {
        let (facts, mut found, mut done) = (self.facts, Vec::new(), 0);
        self.visited.push(reader);
        while found.len() < most
            && let Some(&node) = self.visited.get(done)
        {
            done += 1;
            for &earlier in self.into.row(node) {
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
