//! Network partitions represented as sets of directed links.
//!
//! The term "grudge" and the idea come from Jepsen (`jepsen.nemesis/partitioner`): any partition is
//! fully described by the links that it cuts, so one implementation handles all of them.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt;

use crate::language::nodes::{Node, NodeSet};

/// Whether a partition cuts links in both directions or only in one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    /// Both directions, written `|`.
    Both,
    /// Left to right only, written `->`.
    One,
}

impl Direction {
    /// Returns the operator used in schedules: `|` or `->`.
    pub(crate) fn sign(self) -> &'static str {
        match self {
            Direction::Both => "|",
            Direction::One => "->",
        }
    }
}

/// The set of directed `(from, to)` links that a fault affects. The name comes from Jepsen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Grudge(BTreeSet<(Node, Node)>);

/// A subset of a [`Grudge`]: all links from one set of nodes to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// The senders.
    pub from: BTreeSet<Node>,
    /// The receivers.
    pub to: BTreeSet<Node>,
    /// Whether the reverse links are included.
    pub ways: Direction,
}

impl Grudge {
    /// Returns all links from `from` to `to`, plus the reverse links for [`Direction::Both`]. Links
    /// from a node to itself are excluded.
    pub fn between(from: &BTreeSet<Node>, to: &BTreeSet<Node>, ways: Direction) -> Self {
        let mut grudge = Grudge::default();
        for &a in from {
            for &b in to {
                grudge.insert(a, b);
                if ways == Direction::Both {
                    grudge.insert(b, a);
                }
            }
        }
        grudge
    }

    /// Returns the links that isolate `node` from all other `nodes`, in both directions.
    #[doc(hidden)]
    pub fn isolate(node: Node, nodes: &BTreeSet<Node>) -> Self {
        Grudge::between(&BTreeSet::from([node]), nodes, Direction::Both)
    }

    /// Returns the links between the first and second half of `order`, in both directions. For an
    /// odd number of nodes, the first half is the minority.
    #[doc(hidden)]
    pub fn halves(order: &[Node]) -> Self {
        let (first, second) = order.split_at(order.len() / 2);
        Grudge::between(&node_set(first), &node_set(second), Direction::Both)
    }

    /// Returns the links that separate the two halves of `order`, except for the middle node, which
    /// stays connected to both.
    pub(crate) fn bridge(order: &[Node]) -> Self {
        let middle = order.len() / 2;
        let after = order.get(middle + 1..).unwrap_or_default();
        Grudge::between(&node_set(&order[..middle]), &node_set(after), Direction::Both)
    }

    /// Arranges the nodes in a ring and returns the links between all but near neighbours, so that
    /// each node can reach a different majority. The result is empty for three nodes or fewer.
    pub(crate) fn ring(order: &[Node]) -> Self {
        let size = order.len();
        let majority = size / 2 + 1;
        // Number of neighbours on each side that a node needs to form a majority.
        let reach = majority / 2;
        let mut grudge = Grudge::default();
        for (i, &a) in order.iter().enumerate() {
            for (j, &b) in order.iter().enumerate() {
                let distance = i.abs_diff(j).min(size - i.abs_diff(j));
                if distance > reach {
                    grudge.insert(a, b);
                }
            }
        }
        grudge
    }

    fn insert(&mut self, from: Node, to: Node) {
        if from != to {
            self.0.insert((from, to));
        }
    }

    /// Adds the links of `other`.
    #[doc(hidden)]
    pub fn extend(&mut self, other: &Grudge) {
        self.0.extend(&other.0);
    }

    /// Returns the `(from, to)` links in sorted order.
    pub fn links(&self) -> impl Iterator<Item = (Node, Node)> {
        self.0.iter().copied()
    }

    /// Returns `true` if the set contains the link from `from` to `to`.
    pub fn contains(&self, from: Node, to: Node) -> bool {
        self.0.contains(&(from, to))
    }

    /// Returns the number of links.
    #[doc(hidden)]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns `true` if there are no links.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Groups the links into a few [`Block`]s (all links from one node set to another) whose union
    /// is exactly this set. Senders with the same receivers share a block, and a block is merged
    /// with its reverse.
    pub fn blocks(&self) -> Vec<Block> {
        let mut receivers: BTreeMap<Node, BTreeSet<Node>> = BTreeMap::new();
        for (from, to) in self.links() {
            receivers.entry(from).or_default().insert(to);
        }
        let mut senders: BTreeMap<BTreeSet<Node>, BTreeSet<Node>> = BTreeMap::new();
        for (from, to) in receivers {
            senders.entry(to).or_default().insert(from);
        }
        let mut one_way: Vec<_> = senders.into_iter().map(|(to, from)| (from, to)).collect();
        // Put the smaller set first: `n1 | n2, n3` is easier to read than the reverse.
        one_way.sort_by_key(|(from, _)| (from.len(), from.first().copied()));
        let mut blocks: Vec<Block> = Vec::new();
        for (from, to) in one_way {
            match blocks.iter_mut().find(|block| block.from == to && block.to == from) {
                Some(reverse) => reverse.ways = Direction::Both,
                None => blocks.push(Block { from, to, ways: Direction::One }),
            }
        }
        blocks
    }
}

fn node_set(nodes: &[Node]) -> BTreeSet<Node> {
    nodes.iter().copied().collect()
}

impl FromIterator<(Node, Node)> for Grudge {
    /// Collects links, ignoring those from a node to itself.
    fn from_iter<I: IntoIterator<Item = (Node, Node)>>(links: I) -> Self {
        let mut grudge = Grudge::default();
        for (from, to) in links {
            grudge.insert(from, to);
        }
        grudge
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = |nodes: &BTreeSet<Node>| NodeSet::nodes(nodes.iter().copied());
        write!(f, "{} {} {}", nodes(&self.from), self.ways.sign(), nodes(&self.to))
    }
}

impl fmt::Display for Grudge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return f.write_str("nobody | nobody");
        }
        for (index, block) in self.blocks().iter().enumerate() {
            let and = if index == 0 { "" } else { " and " };
            write!(f, "{and}{block}")?;
        }
        Ok(())
    }
}
