//! Array-based sets and maps of nodes. Clusters are small, node ids are low, and handling any
//! message needs several lookups. With B-trees, these would take longer than the protocol logic
//! itself.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;

use super::NodeId;

/// A sorted set of nodes.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct NodeSet(SmallVec<[NodeId; 8]>);

impl NodeSet {
    /// Inserts `node` if it is absent.
    pub(crate) fn insert(&mut self, node: NodeId) {
        if self.last().is_none_or(|last| *last < node) {
            self.0.push(node);
        } else if let Err(index) = self.binary_search(&node) {
            self.0.insert(index, node);
        }
    }

    /// Removes `node` if it is present.
    pub(crate) fn remove(&mut self, node: NodeId) {
        self.0.retain(|other| *other != node);
    }
}

impl Deref for NodeSet {
    type Target = [NodeId];

    #[inline]
    fn deref(&self) -> &[NodeId] {
        &self.0
    }
}

impl FromIterator<NodeId> for NodeSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> Self {
        let mut set = NodeSet::default();
        nodes.into_iter().for_each(|node| set.insert(node));
        set
    }
}

impl IntoIterator for NodeSet {
    type Item = NodeId;
    type IntoIter = smallvec::IntoIter<[NodeId; 8]>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl fmt::Debug for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl Serialize for NodeSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self[..].serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NodeSet {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::deserialize(deserializer).map(NodeSet::from_iter)
    }
}

/// A map from nodes to values, stored in a vector indexed by node id.
#[derive(Clone, Debug)]
pub struct NodeMap<V>(Vec<Option<V>>);

impl<V> Default for NodeMap<V> {
    fn default() -> Self {
        NodeMap(Vec::new())
    }
}

impl<V> NodeMap<V> {
    /// Returns the value for `node`.
    #[inline]
    pub(crate) fn get(&self, node: NodeId) -> Option<&V> {
        self.0.get(usize::from(node.0))?.as_ref()
    }

    /// Returns a mutable reference to the value for `node`.
    #[inline]
    pub(crate) fn get_mut(&mut self, node: NodeId) -> Option<&mut V> {
        self.0.get_mut(usize::from(node.0))?.as_mut()
    }

    /// Returns a mutable reference to the optional value for `node`, growing the map if necessary.
    #[inline]
    pub fn entry(&mut self, node: NodeId) -> &mut Option<V> {
        let index = usize::from(node.0);
        if index >= self.0.len() {
            self.grow(index + 1);
        }
        &mut self.0[index]
    }

    #[cold]
    fn grow(&mut self, length: usize) {
        self.0.resize_with(length, || None);
    }

    /// Iterates mutably over the entries in node order.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (NodeId, &mut V)> {
        let slots = self.0.iter_mut().zip(0..=u16::MAX);
        slots.filter_map(|(value, number)| Some((NodeId(number), value.as_mut()?)))
    }
}

impl<V> FromIterator<(NodeId, V)> for NodeMap<V> {
    fn from_iter<I: IntoIterator<Item = (NodeId, V)>>(values: I) -> Self {
        let mut map = NodeMap::default();
        values.into_iter().for_each(|(node, value)| *map.entry(node) = Some(value));
        map
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn node_set_and_node_map_behave_like_btrees(changes in vec((0..14_u16, any::<Option<u8>>()), 0..40)) {
            let (mut set, mut map, mut tree) = (NodeSet::default(), NodeMap::default(), BTreeMap::new());
            for (number, value) in changes {
                let node = NodeId(number);
                prop_assert_eq!(map.get(node), tree.get(&node));
                *map.entry(node) = value;
                if let Some(value) = value {
                    set.insert(node);
                    tree.insert(node, value);
                } else {
                    set.remove(node);
                    tree.remove(&node);
                }
            }
            let nodes: BTreeSet<NodeId> = tree.keys().copied().collect();
            prop_assert_eq!(format!("{set:?}"), format!("{nodes:?}"));
            prop_assert!(map.iter_mut().map(|(node, value)| (node, *value)).eq(tree));
        }
    }
}
