//! Shortest paths and cycles in graphs whose edges have the length 0 or 1.

use std::collections::VecDeque;

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, EdgeIndex, EdgeReference};
use petgraph::visit::EdgeRef;
use rustc_hash::FxHashMap;

/// An edge that leaves a node.
pub(crate) struct Link {
    pub(crate) id: u32,
    pub(crate) target: u32,
    pub(crate) length: u32,
}

impl Link {
    pub(crate) fn of<E>(edge: EdgeReference<'_, E>, length: u32) -> Self {
        Link { id: edge.id().index() as u32, target: edge.target().index() as u32, length }
    }
}

/// The end of the shortest known path to a node.
struct Arrival {
    distance: u32,
    edge: u32,
    previous: u32,
}

/// Returns the IDs of the edges of a shortest path between two nodes, if there is one.
/// `links` returns the usable edges that leave a node.
pub(crate) fn shortest_path<Links: Iterator<Item = Link>>(
    [from, to]: [u32; 2],
    mut links: impl FnMut(u32) -> Links,
) -> Option<Vec<u32>> {
    let mut arrivals =
        FxHashMap::from_iter([(from, Arrival { distance: 0, edge: 0, previous: from })]);
    let mut queue = VecDeque::from([from]);
    while let Some(node) = Some(queue.pop_front()?).filter(|node| *node != to) {
        let so_far = arrivals[&node].distance;
        for Link { id, target, length } in links(node) {
            let distance = so_far + length;
            if arrivals.get(&target).is_none_or(|known| distance < known.distance) {
                arrivals.insert(target, Arrival { distance, edge: id, previous: node });
                if length == 0 { queue.push_front(target) } else { queue.push_back(target) }
            }
        }
    }
    let (mut path, mut node) = (Vec::new(), to);
    while node != from {
        let Arrival { edge, previous, .. } = arrivals[&node];
        path.push(edge);
        node = previous;
    }
    path.reverse();
    Some(path)
}

/// Returns the strongly connected component of each node.
pub(crate) fn components<N, E>(graph: &DiGraph<N, E>) -> Vec<u32> {
    let mut components = vec![0; graph.node_count()];
    // Kosaraju's algorithm does not recurse, and a path can be as long as the history.
    for (number, nodes) in (0..).zip(kosaraju_scc(graph)) {
        for node in nodes {
            components[node.index()] = number;
        }
    }
    components
}

/// A graph with the strongly connected component of each node.
pub(crate) struct Cycles<'a, N, E> {
    graph: &'a DiGraph<N, E>,
    components: Vec<u32>,
}

impl<'a, N, E> Cycles<'a, N, E> {
    pub(crate) fn new(graph: &'a DiGraph<N, E>) -> Self {
        Cycles { graph, components: components(graph) }
    }

    /// Returns whether `edge` lies on a cycle.
    pub(crate) fn contains(&self, edge: EdgeIndex) -> bool {
        let ends = self.graph.edge_endpoints(edge);
        ends.is_some_and(|(from, to)| self.components[from.index()] == self.components[to.index()])
    }

    /// Returns a shortest cycle that starts with each of `edges`, until the searches have visited
    /// `max_visits` nodes.
    pub(crate) fn shortest_through(
        &self,
        edges: impl Iterator<Item = EdgeIndex>,
        length: impl Fn(EdgeReference<'_, E>) -> u32,
        max_visits: usize,
    ) -> impl Iterator<Item = Vec<EdgeIndex>> {
        let mut visits = 0;
        edges.map_while(move |first| {
            let (from, to) = self.graph.edge_endpoints(first).filter(|_| visits <= max_visits)?;
            let ends = [to, from].map(|node| node.index() as u32);
            let path = shortest_path(ends, |node| {
                visits += 1;
                let inside = self.graph.edges(node.into()).filter(|edge| self.contains(edge.id()));
                inside.map(|edge| Link::of(edge, length(edge)))
            })?;
            Some([first].into_iter().chain(path.into_iter().map(EdgeIndex::from)).collect())
        })
    }
}
