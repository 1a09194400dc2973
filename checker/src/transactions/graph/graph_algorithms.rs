//! Topological sorting, shortest cycles and components of a directed graph.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use petgraph::graph::DiGraph;

use super::jagged_array::JaggedArray;
use crate::common::paths::{self, Link};

/// Returns the nodes in topological order. Nodes on a cycle, or reachable from one, are omitted.
pub(crate) fn topological_sort(out: &JaggedArray<u32>, nodes: u32) -> Vec<u32> {
    let mut in_degree = vec![0u32; nodes as usize];
    for node in 0..nodes {
        for next in out.row(node) {
            in_degree[*next as usize] += 1;
        }
    }
    let mut order: Vec<u32> = Vec::with_capacity(nodes as usize);
    order.extend((0..nodes).filter(|node| in_degree[*node as usize] == 0));
    let mut done = 0;
    while let Some(node) = order.get(done).copied() {
        done += 1;
        for next in out.row(node) {
            in_degree[*next as usize] -= 1;
            if in_degree[*next as usize] == 0 {
                order.push(*next);
            }
        }
    }
    order
}

/// Returns a topological order of an acyclic graph. Of the nodes whose predecessors have been
/// emitted, the one with the lowest of the `priorities` comes next.
pub(crate) fn topological_sort_by_priority(out: &JaggedArray<u32>, priorities: &[u64]) -> Vec<u32> {
    let nodes = 0..priorities.len() as u32;
    let mut in_degree = vec![0u32; priorities.len()];
    for next in nodes.clone().flat_map(|node| out.row(node)) {
        in_degree[*next as usize] += 1;
    }
    let entry = |node: u32| Reverse((priorities[node as usize], node));
    let sources = nodes.filter(|node| in_degree[*node as usize] == 0);
    let mut ready = BinaryHeap::from_iter(sources.map(entry));
    let mut order = Vec::with_capacity(priorities.len());
    while let Some(Reverse((_, node))) = ready.pop() {
        order.push(node);
        for next in out.row(node) {
            in_degree[*next as usize] -= 1;
            if in_degree[*next as usize] == 0 {
                ready.push(entry(*next));
            }
        }
    }
    order
}

/// Returns a topological order of an acyclic graph that stays close to the order `preferred`. The
/// nodes of `preferred` are emitted in turn, each directly after those of its predecessors that
/// have not been emitted yet.
pub(crate) fn topological_sort_preferring(
    edges: impl Iterator<Item = (u32, u32)> + Clone,
    nodes: u32,
    preferred: &[u32],
) -> Vec<u32> {
    let predecessors: JaggedArray<u32> =
        JaggedArray::new(nodes as usize, edges.map(|(from, to)| (to, from)));
    let mut is_visited = vec![false; nodes as usize];
    let mut order = Vec::with_capacity(nodes as usize);
    let mut path: Vec<(u32, usize)> = Vec::new();
    for root in preferred.iter().copied().chain(0..nodes) {
        if !std::mem::replace(&mut is_visited[root as usize], true) {
            path.push((root, 0));
        }
        while let Some((node, position)) = path.pop() {
            let Some(before) = predecessors.row(node).get(position).copied() else {
                order.push(node);
                continue;
            };
            path.push((node, position + 1));
            if !std::mem::replace(&mut is_visited[before as usize], true) {
                path.push((before, 0));
            }
        }
    }
    order
}

/// Returns the edge indexes of a cycle with minimum total `weight` (0 or 1 per edge), or an empty
/// list if the graph is acyclic.
///
/// `is_enough` receives the number of edges followed and the weight of the best cycle found so far.
/// If it returns true, the search stops early and returns that cycle.
pub(crate) fn shortest_cycle(
    edges: &[(u32, u32)],
    nodes: u32,
    weight: impl Fn(u32) -> usize,
    mut is_enough: impl FnMut(usize, usize) -> bool,
) -> Vec<u32> {
    let component = strongly_connected_components(edges, nodes);
    let is_inside = |edge: &&(u32, (u32, u32))| {
        let (_, (from, to)) = **edge;
        component[from as usize] == component[to as usize]
    };
    let numbered: Vec<_> = (0..).zip(edges.iter().copied()).collect();
    let inside = numbered.iter().filter(is_inside);
    let out: JaggedArray<(u32, u32)> =
        JaggedArray::new(nodes as usize, inside.map(|(id, (from, to))| (*from, (*to, *id))));
    let mut best: (usize, Vec<u32>) = (usize::MAX, Vec::new());
    // For each node: the start of the last search that reached the node, the distance from that
    // start, and the edge by which the node was reached.
    let mut reached = vec![(u32::MAX, usize::MAX, 0u32); nodes as usize];
    let mut queue = VecDeque::new();
    let mut steps = 0;
    for start in (0..nodes).filter(|node| !out.row(*node).is_empty()) {
        queue.clear();
        queue.push_back((start, 0));
        let mut closing = None;
        'search: while let Some((node, distance)) = queue.pop_front() {
            let (by, best_distance, _) = reached[node as usize];
            if node != start && by == start && best_distance < distance {
                continue;
            }
            for (next, edge) in out.row(node) {
                steps += 1;
                let weight = weight(*edge);
                let distance = distance + weight;
                if distance >= best.0 {
                    continue;
                }
                if *next == start {
                    if closing.is_none_or(|(best_distance, _)| distance < best_distance) {
                        closing = Some((distance, *edge));
                    }
                    // The cycle was closed at no extra weight, so this search cannot find a shorter
                    // one.
                    if weight == 0 {
                        break 'search;
                    }
                    continue;
                }
                let (by, best_distance, _) = reached[*next as usize];
                if by == start && best_distance <= distance {
                    continue;
                }
                reached[*next as usize] = (start, distance, *edge);
                if weight == 0 {
                    queue.push_front((*next, distance));
                } else {
                    queue.push_back((*next, distance));
                }
            }
            if closing.is_some_and(|(best_distance, _)| best_distance <= distance) {
                break;
            }
        }
        if let Some((distance, last)) = closing {
            let mut cycle = vec![last];
            while edges[cycle[cycle.len() - 1] as usize].0 != start {
                let node = edges[cycle[cycle.len() - 1] as usize].0;
                cycle.push(reached[node as usize].2);
            }
            cycle.reverse();
            best = (distance, cycle);
        }
        if !best.1.is_empty() && is_enough(steps, best.0) {
            break;
        }
    }
    best.1
}

/// Returns the edge indexes of a path with minimum total `weight`, or an empty list if there is no
/// path. The weight of an edge is 0 or 1, or `None` if the path may not use it.
pub(crate) fn shortest_path(
    edges: &[(u32, u32)],
    nodes: u32,
    from: u32,
    to: u32,
    weight: impl Fn(u32) -> Option<usize>,
) -> Vec<u32> {
    let numbered = (0..).zip(edges).map(|(edge, (start, _))| (*start, edge));
    let out: JaggedArray<u32> = JaggedArray::new(nodes as usize, numbered);
    let link =
        |&id: &u32| Some(Link { id, target: edges[id as usize].1, length: weight(id)? as u32 });
    paths::shortest_path([from, to], |node| out.row(node).iter().filter_map(link))
        .unwrap_or_default()
}

/// Returns the strongly connected component of each node.
pub(crate) fn strongly_connected_components(edges: &[(u32, u32)], nodes: u32) -> Vec<u32> {
    let mut graph: DiGraph<(), ()> = DiGraph::with_capacity(nodes as usize, edges.len());
    for _ in 0..nodes {
        graph.add_node(());
    }
    graph.extend_with_edges(edges);
    paths::components(&graph)
}
