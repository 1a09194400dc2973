//! A total order of the nodes of an acyclic graph, which stays topological as edges are added.
//!
//! A new edge that contradicts the order moves either the ancestors of its source or the
//! descendants of its target, whichever are fewer between the two (after Haeupler et al., ACM TALG
//! 2012). Removing an edge moves nothing. The nodes form a linked list with increasing labels
//! (Dietz and Sleator, STOC 1987), so the cost of a move does not depend on its distance.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::clause::{Basis, Precedence};
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::versions::indexed_history::NONE;

/// The distance between the labels of neighbours, where there is room.
const LABEL_SPACING: u64 = 1 << 30;

/// An edge that was added to the graph, as seen from one of its ends.
#[derive(Clone, Copy)]
struct AddedEdge {
    neighbour: u32,
    basis: Basis,
}

/// The best path that a search has found to a node.
#[derive(Clone, Copy, Default)]
struct Path {
    /// The number of the search. The other fields are valid only for the current search.
    search: u64,
    /// Number of edges on the path that are assumptions.
    assumptions: u32,
    /// The node before the last edge, or [`NONE`] if the path is empty or has been reported.
    parent: u32,
    basis: Option<Basis>,
}

/// The edges in one direction, and a resumable search along them that visits near nodes first.
struct Search {
    given: JaggedArray<u32>,
    added: Vec<Vec<AddedEdge>>,
    origin: u32,
    number: u64,
    paths: Vec<Path>,
    /// The nodes that were reached but not visited, with their distances from the origin.
    frontier: BinaryHeap<Reverse<(u64, u32)>>,
    visited: Vec<u32>,
}

impl Search {
    fn new(nodes: usize, edges: impl Iterator<Item = (u32, u32)> + Clone) -> Self {
        Search {
            given: JaggedArray::new(nodes, edges),
            added: vec![Vec::new(); nodes],
            origin: NONE,
            number: 0,
            paths: vec![Path::default(); nodes],
            frontier: BinaryHeap::new(),
            visited: Vec::new(),
        }
    }

    /// Starts a search from `origin`, unless the current one started there.
    fn start_at(&mut self, origin: u32) {
        if self.origin == origin {
            return;
        }
        self.origin = origin;
        self.number += 1;
        self.paths[origin as usize] =
            Path { search: self.number, assumptions: 0, parent: NONE, basis: None };
        self.visited.clear();
        self.frontier.clear();
        self.frontier.push(Reverse((0, origin)));
    }

    /// Returns whether all reachable nodes that are nearer than `distance` have been visited.
    fn has_covered(&self, distance: u64) -> bool {
        self.frontier.peek().is_none_or(|Reverse((nearest, _))| *nearest >= distance)
    }

    fn path_to(&self, node: u32) -> Option<Path> {
        Some(self.paths[node as usize]).filter(|path| path.search == self.number)
    }

    /// Visits the nearest node of the frontier. Returns the number of steps taken.
    fn visit_next(&mut self, labels: &[u64]) -> u64 {
        let Some(Reverse((_, node))) = self.frontier.pop() else { return 0 };
        self.visited.push(node);
        let (given, added) = (self.given.row(node), &self.added[node as usize]);
        let (origin, so_far) =
            (labels[self.origin as usize], self.paths[node as usize].assumptions);
        let mut follow = |neighbour: u32, basis: Option<Basis>| {
            let assumptions = so_far + u32::from(matches!(basis, Some(Basis::Assumption(_))));
            let path = &mut self.paths[neighbour as usize];
            if path.search != self.number {
                let distance = labels[neighbour as usize].abs_diff(origin);
                self.frontier.push(Reverse((distance, neighbour)));
            } else if path.assumptions <= assumptions {
                return;
            }
            *path = Path { search: self.number, assumptions, parent: node, basis };
        };
        for neighbour in given {
            follow(*neighbour, None);
        }
        for edge in added {
            follow(edge.neighbour, Some(edge.basis));
        }
        STEPS_PER_VISIT + (given.len() + added.len()) as u64
    }

    /// Adds the bases of the path to `node` to `bases`, except for a part that was reported before.
    fn report_path(&mut self, mut node: u32, bases: &mut Vec<Basis>) {
        while self.paths[node as usize].parent != NONE {
            let path = &mut self.paths[node as usize];
            bases.extend(path.basis);
            node = std::mem::replace(&mut path.parent, NONE);
        }
    }

    /// Returns the visited nodes that are nearer than `distance`, nearest first.
    fn visited_within(&self, distance: u64, labels: &[u64]) -> &[u32] {
        let origin = labels[self.origin as usize];
        let is_near = |node: &u32| labels[*node as usize].abs_diff(origin) < distance;
        &self.visited[..self.visited.partition_point(is_near)]
    }

    fn remove_edge(&mut self, node: u32, neighbour: u32) {
        let edges = &mut self.added[node as usize];
        if let Some(position) = edges.iter().rposition(|edge| edge.neighbour == neighbour) {
            edges.swap_remove(position);
        }
    }
}

/// Visiting a node counts as this many steps, and one more for each of its edges.
const STEPS_PER_VISIT: u64 = 8;

/// The nodes that must move to make room for a new edge.
#[derive(Debug)]
pub(super) struct Move {
    /// The nodes, in their current order.
    pub(super) nodes: Vec<u32>,
    /// The node after which they are inserted.
    anchor: u32,
}

/// A graph with a topological order.
pub(super) struct EventOrder {
    /// The label and the neighbours of each node, and of two more that start and end the list.
    labels: Vec<u64>,
    next: Vec<u32>,
    previous: Vec<u32>,
    ancestors: Search,
    descendants: Search,
    pub(super) steps: u64,
}

impl EventOrder {
    /// Creates the order `sorted`, which must be a topological order of all nodes of `edges`.
    pub(super) fn new(edges: &[(u32, u32)], sorted: &[u32]) -> Self {
        let nodes = sorted.len();
        let mut order = EventOrder {
            labels: vec![0; nodes + 2],
            next: vec![NONE; nodes + 2],
            previous: vec![NONE; nodes + 2],
            ancestors: Search::new(nodes, edges.iter().map(|(from, to)| (*to, *from))),
            descendants: Search::new(nodes, edges.iter().copied()),
            steps: 0,
        };
        order.labels[nodes + 1] = u64::MAX;
        order.link(order.start(), order.end());
        order.insert_after(order.start(), sorted);
        order
    }

    /// Returns the marker that precedes all nodes.
    pub(super) fn start(&self) -> u32 {
        self.labels.len() as u32 - 2
    }

    fn end(&self) -> u32 {
        self.labels.len() as u32 - 1
    }

    pub(super) fn next(&self, node: u32) -> Option<u32> {
        Some(self.next[node as usize]).filter(|next| *next != self.end())
    }

    pub(super) fn previous(&self, node: u32) -> u32 {
        self.previous[node as usize]
    }

    /// Returns all nodes, in order.
    pub(super) fn nodes(&self) -> impl Iterator<Item = u32> {
        std::iter::successors(self.next(self.start()), |node| self.next(*node))
    }

    pub(super) fn is_before(&self, node: u32, other: u32) -> bool {
        self.labels[node as usize] < self.labels[other as usize]
    }

    /// Returns a number that grows with the number of nodes between `node` and `other`.
    pub(super) fn distance(&self, node: u32, other: u32) -> u64 {
        self.labels[node as usize].abs_diff(self.labels[other as usize])
    }

    /// Discards the progress of the searches that [`plan_move`](Self::plan_move) resumes. This is
    /// necessary once the graph has changed, and before paths are reported to another list.
    pub(super) fn reset_searches(&mut self) {
        self.ancestors.origin = NONE;
        self.descendants.origin = NONE;
    }

    /// Returns the move that establishes `wanted`, which the current order contradicts. If a path
    /// contradicts it too, returns `None`, and adds the bases of that path's edges to `obstacles`.
    pub(super) fn plan_move(
        &mut self,
        wanted: Precedence,
        obstacles: &mut Vec<Basis>,
    ) -> Option<Move> {
        let Precedence { earlier, later } = wanted;
        let distance = self.distance(earlier, later);
        let EventOrder { labels, ancestors, descendants, steps, .. } = self;
        ancestors.start_at(earlier);
        descendants.start_at(later);
        // The two searches take turns, until one shows whether there is a path.
        let is_backward = 'search: loop {
            for (search, target) in [(&mut *ancestors, later), (&mut *descendants, earlier)] {
                let is_complete = search.has_covered(distance);
                match search.path_to(target) {
                    Some(path) if is_complete || path.assumptions == 0 => {
                        search.report_path(target, obstacles);
                        return None;
                    }
                    None if is_complete => break 'search target == later,
                    _ => {}
                }
            }
            *steps += ancestors.visit_next(labels) + descendants.visit_next(labels);
        };
        // A resumed search has a head start, so the other one may yet find fewer nodes.
        let (complete, other) =
            if is_backward { (&*ancestors, descendants) } else { (&*descendants, ancestors) };
        let nodes = complete.visited_within(distance, labels);
        while !other.has_covered(distance) && other.visited.len() < nodes.len() {
            *steps += other.visit_next(labels);
        }
        let others = other.visited_within(distance, labels);
        let has_fewer = other.has_covered(distance) && others.len() < nodes.len();
        let mut nodes = if has_fewer { others } else { nodes }.to_vec();
        if is_backward == has_fewer {
            return Some(Move { nodes, anchor: earlier });
        }
        nodes.reverse();
        Some(Move { nodes, anchor: self.previous(later) })
    }

    /// Redirects a move that postpones `planned.nodes` to the end of the order, unless an edge
    /// leads from them to another node.
    pub(super) fn postpone_to_end(&self, planned: &mut Move) {
        let Search { given, added, .. } = &self.descendants;
        let is_closed = planned.nodes.iter().all(|node| {
            let added = added[*node as usize].iter().map(|edge| &edge.neighbour);
            given.row(*node).iter().chain(added).all(|next| planned.nodes.contains(next))
        });
        if is_closed && self.is_before(planned.nodes[0], planned.anchor) {
            planned.anchor = self.previous(self.end());
        }
    }

    /// Adds the edge `wanted`, and makes the move that was `planned` for it.
    pub(super) fn add_edge(&mut self, wanted: Precedence, basis: Basis, planned: &Move) {
        let Precedence { earlier, later } = wanted;
        self.ancestors.added[later as usize].push(AddedEdge { neighbour: earlier, basis });
        self.descendants.added[earlier as usize].push(AddedEdge { neighbour: later, basis });
        for node in &planned.nodes {
            self.link(self.previous[*node as usize], self.next[*node as usize]);
        }
        self.insert_after(planned.anchor, &planned.nodes);
    }

    pub(super) fn remove_edge(&mut self, Precedence { earlier, later }: Precedence) {
        self.ancestors.remove_edge(later, earlier);
        self.descendants.remove_edge(earlier, later);
    }

    fn link(&mut self, node: u32, next: u32) {
        self.next[node as usize] = next;
        self.previous[next as usize] = node;
    }

    /// Inserts `nodes` after `anchor`. If their labels do not fit, relabels the following nodes too.
    fn insert_after(&mut self, anchor: u32, nodes: &[u32]) {
        let (mut last, mut end) = (anchor, self.next[anchor as usize]);
        for node in nodes {
            self.link(last, *node);
            last = *node;
        }
        self.link(last, end);
        let mut gaps = nodes.len() as u64 + 1;
        while self.distance(anchor, end) <= gaps * gaps {
            end = self.next[end as usize];
            gaps += 1;
        }
        let gap = (self.distance(anchor, end) / gaps).min(LABEL_SPACING);
        let mut node = anchor;
        for _ in 1..gaps {
            let label = self.labels[node as usize] + gap;
            node = self.next[node as usize];
            self.labels[node as usize] = label;
        }
    }
}
