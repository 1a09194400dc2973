//! The neighbour lists that are sent to the nodes of the `broadcast` workload. Nodes may ignore
//! them.

use std::cmp::Reverse;

use rashomon_checker::internal::common::sort;
use serde_json::{Value as Json, json};

/// A network topology.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Topology {
    /// A square grid, in which each node has up to four neighbours.
    #[default]
    Grid,
    /// A line, in which each node is connected to the previous and the next node.
    Line,
    /// A fully connected graph.
    Total,
    /// A tree with the given maximum number of children per node.
    Tree(u16),
}

impl Topology {
    /// The topology names that `--topology` accepts.
    pub const NAMES: [(&'static str, Topology); 7] = [
        ("grid", Topology::Grid),
        ("line", Topology::Line),
        ("total", Topology::Total),
        ("tree", Topology::Tree(2)),
        ("tree2", Topology::Tree(2)),
        ("tree3", Topology::Tree(3)),
        ("tree4", Topology::Tree(4)),
    ];

    /// Whether the nodes `one` and `other` are neighbours in a cluster of `nodes` nodes. Requires
    /// `one < other`.
    fn are_adjacent(self, one: u16, other: u16, nodes: u16) -> bool {
        match self {
            Topology::Grid => {
                let side = (1..=nodes).find(|side| side * side >= nodes).unwrap_or(1);
                other - one == side || (other - one == 1 && !other.is_multiple_of(side))
            }
            Topology::Line => other - one == 1,
            Topology::Total => true,
            Topology::Tree(children) => (other - 1) / children == one,
        }
    }

    /// Returns the neighbours of each node in `ids`.
    pub(crate) fn neighbours(self, ids: &[String]) -> Json {
        let nodes = u16::try_from(ids.len()).unwrap_or(u16::MAX);
        let id = |index: u16| ids[usize::from(index)].clone();
        let are_neighbours =
            |a: u16, b: u16| a != b && self.are_adjacent(a.min(b), a.max(b), nodes);
        if self == Topology::Line && nodes < 2 {
            // For a line of one node, Maelstrom sends an empty topology map.
            return json!({});
        }
        let neighbours_of = |a: u16| {
            let mut neighbours: Vec<u16> = (0..nodes).filter(|b| are_neighbours(a, *b)).collect();
            if self == Topology::Grid {
                // Maelstrom lists the neighbours in a grid in the order below, above, right, left.
                sort::by(&mut neighbours, |b| Reverse((b.abs_diff(a), *b)));
            }
            neighbours.into_iter().map(id).collect()
        };
        let all = (0..nodes).map(|a| (id(a), neighbours_of(a)));
        json!(all.collect::<std::collections::BTreeMap<String, Vec<String>>>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_topology_is_connected() {
        for (name, topology) in Topology::NAMES {
            for nodes in 1..=25 {
                let mut reached = vec![0];
                let mut next = 0;
                while let Some(&a) = reached.get(next) {
                    next += 1;
                    let near = |b: &u16| topology.are_adjacent(a.min(*b), a.max(*b), nodes);
                    let new = (0..nodes).filter(|b| !reached.contains(b)).filter(near);
                    let new: Vec<u16> = new.collect();
                    reached.extend(new);
                }
                assert_eq!(reached.len(), usize::from(nodes), "{name} of {nodes}");
            }
        }
        let grid = Topology::Grid
            .neighbours(crate::maelstrom::nodes::node_names::NodeNames::numbered(5).ids());
        let expected = r#"{"n0":["n3","n1"],"n1":["n4","n2","n0"],"n2":["n1"],"n3":["n0","n4"],"n4":["n1","n3"]}"#;
        assert_eq!(grid.to_string(), expected);
    }
}
