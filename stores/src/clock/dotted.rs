//! Dotted version vectors: version vectors that can also hold isolated updates (dots).
//!
//! Preguiça, Baquero, Almeida, Fonte, Gonçalves, "Dotted Version Vectors: Logical Clocks for
//! Optimistic Replication", 2010. The representation is the causal context of Almeida, Shoker,
//! Baquero, "Delta State Replicated Data Types", JPDC 2018: a vector and a dot cloud. A plain
//! vector can only express a prefix of each node's updates, but a client that made a node's fifth
//! update need not have seen the fourth, made by another client. With plain vectors, its next write
//! would overwrite that update, or its own writes would appear concurrent.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::vector::{ParseVectorError, Vector};
use crate::node_id::NodeId;

/// The unique ID of an update: the node that made it, and its sequence number on that node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dot {
    /// The node that made the update.
    pub node: NodeId,
    /// The update's sequence number on that node, starting at 1.
    pub count: u64,
}

/// A set of updates, stored as a version vector plus individual updates (dots) beyond it. Its text
/// form is the vector followed by the dots: `n1:3,n2:5+n2:9`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Dotted {
    vector: Vector,
    /// Updates that the version vector cannot represent, because an earlier update of the same node
    /// is missing.
    dots: BTreeSet<Dot>,
}

impl Dotted {
    /// Returns `true` if the set contains `dot`.
    pub(crate) fn contains(&self, dot: Dot) -> bool {
        dot.count <= self.vector.get(dot.node) || self.dots.contains(&dot)
    }

    /// Returns `true` if this set is a superset of `other`.
    pub(crate) fn covers(&self, other: &Dotted) -> bool {
        self.vector.covers(&other.vector) && other.dots.iter().all(|dot| self.contains(*dot))
    }

    /// Returns `true` if the set contains no updates.
    pub(crate) fn is_empty(&self) -> bool {
        self.vector.is_empty() && self.dots.is_empty()
    }

    /// Adds a single update.
    pub(crate) fn add(&mut self, dot: Dot) {
        if !self.contains(dot) {
            self.dots.insert(dot);
            self.move_contiguous_dots_into_vector();
        }
    }

    /// Adds `dot` and all earlier updates of the same node. The node that made the update calls
    /// this, because it has seen all its own updates.
    pub(crate) fn learn(&mut self, dot: Dot) {
        self.vector.learn(dot.node, dot.count);
        self.move_contiguous_dots_into_vector();
    }

    /// Drops version vector entries until only the `max_nodes` nodes with the most updates remain.
    /// Used only by a planted bug.
    pub(crate) fn keep_top_nodes(&mut self, max_nodes: usize) {
        while self.vector.iter().count() > max_nodes
            && let Some((node, _)) = self.vector.iter().min_by_key(|(_, count)| *count)
        {
            self.vector.remove_node(node);
        }
        self.move_contiguous_dots_into_vector();
    }

    /// Adds all updates in `other`.
    pub(crate) fn merge(&mut self, other: &Dotted) {
        self.vector.merge(&other.vector);
        self.dots.extend(&other.dots);
        self.move_contiguous_dots_into_vector();
    }

    /// Moves each dot that directly follows its node's vector entry into the vector, so that equal
    /// sets have the same representation. Dots are visited in order, so one pass is enough.
    fn move_contiguous_dots_into_vector(&mut self) {
        let vector = &mut self.vector;
        self.dots.retain(|dot| {
            if dot.count == vector.get(dot.node) + 1 {
                vector.learn(dot.node, dot.count);
            }
            dot.count > vector.get(dot.node)
        });
    }
}

impl fmt::Display for Dotted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.vector)?;
        self.dots.iter().try_for_each(|dot| write!(f, "+{}:{}", dot.node, dot.count))
    }
}

impl From<Dotted> for String {
    fn from(dotted: Dotted) -> String {
        dotted.to_string()
    }
}

impl FromStr for Dotted {
    type Err = ParseVectorError;

    fn from_str(text: &str) -> Result<Self, ParseVectorError> {
        let mut parts = text.split('+');
        let vector = parts.next().unwrap_or_default().parse()?;
        let mut dotted = Dotted { vector, dots: BTreeSet::new() };
        for part in parts {
            let single: Vector = part.parse()?;
            let mut changes = single.iter();
            match (changes.next(), changes.next()) {
                (Some((node, count)), None) => dotted.add(Dot { node, count }),
                _ => return Err(ParseVectorError(text.to_owned())),
            }
        }
        Ok(dotted)
    }
}

impl TryFrom<String> for Dotted {
    type Error = ParseVectorError;

    fn try_from(text: String) -> Result<Self, ParseVectorError> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Generates a random set of updates in two representations: a plain `BTreeSet` as the
    /// reference, and a [`Dotted`].
    fn arb_update_set() -> impl Strategy<Value = (BTreeSet<Dot>, Dotted)> {
        vec((1u16..4, 1u64..6, any::<bool>()), 0..8).prop_map(|changes| {
            let (mut reference, mut dotted) = (BTreeSet::new(), Dotted::default());
            for (node, count, is_single) in changes {
                let node = NodeId(node);
                if is_single {
                    dotted.add(Dot { node, count });
                    reference.insert(Dot { node, count });
                } else {
                    dotted.learn(Dot { node, count });
                    reference.extend((1..=count).map(|count| Dot { node, count }));
                }
            }
            (reference, dotted)
        })
    }

    proptest! {
        /// `merge` is set union, and `covers` is set inclusion.
        #[test]
        fn behaves_like_a_set_of_dots((a, dotted_a) in arb_update_set(), (b, dotted_b) in arb_update_set()) {
            let every = || (1..4).flat_map(|n| (1..6).map(move |count| Dot { node: NodeId(n), count }));
            let mut merged = dotted_a.clone();
            merged.merge(&dotted_b);
            for dot in every() {
                prop_assert_eq!(dotted_a.contains(dot), a.contains(&dot));
                prop_assert_eq!(merged.contains(dot), a.contains(&dot) || b.contains(&dot));
            }
            prop_assert_eq!(dotted_a.covers(&dotted_b), b.is_subset(&a));
            prop_assert_eq!(dotted_a == dotted_b, a == b);
            prop_assert!(merged.covers(&dotted_a) && merged.covers(&dotted_b));
            prop_assert_eq!(dotted_a.is_empty(), a.is_empty());
            prop_assert_eq!(merged.to_string().parse(), Ok(merged.clone()));
            let mut other = dotted_b.clone();
            other.merge(&dotted_a);
            other.merge(&dotted_a);
            prop_assert_eq!(other, merged);
        }
    }

    #[test]
    fn malformed_text_is_rejected() {
        for text in ["n1:2+", "+n1:2,n2:3", "n1:2+n2", "n1:2 +n2:1"] {
            assert!(text.parse::<Dotted>().is_err(), "{text:?}");
        }
        assert!("+n1:2".parse::<Dotted>().is_ok());
    }
}
