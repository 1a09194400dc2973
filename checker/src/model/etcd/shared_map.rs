//! An ordered map whose copies share their memory, so that a search can keep many server states.
//!
//! It is a treap (Seidel & Aragon, Algorithmica 1996) in which a key's priority is its hash, so
//! equal maps have the same shape. Copying and hashing take constant time, and changing a copy
//! duplicates only one path.

use std::cmp::Ordering;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use rustc_hash::FxBuildHasher;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SharedMap<K: Eq, V: Eq> {
    /// The sum of the hashes of all entries.
    checksum: u64,
    len: usize,
    root: Link<K, V>,
}

type Link<K, V> = Option<Arc<Node<K, V>>>;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Node<K, V> {
    key: K,
    value: V,
    priority: u64,
    left: Link<K, V>,
    right: Link<K, V>,
}

impl<K: Ord, V> Node<K, V> {
    /// Returns whether this node belongs nearer to the root than `other`.
    fn outranks(&self, other: &Self) -> bool {
        (self.priority, &self.key) > (other.priority, &other.key)
    }

    fn child_towards(&mut self, key: &K) -> &mut Link<K, V> {
        if *key < self.key { &mut self.left } else { &mut self.right }
    }
}

impl<K: Eq, V: Eq> Hash for SharedMap<K, V> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.checksum.hash(hasher);
    }
}

impl<K: Clone + Ord + Hash, V: Clone + Eq + Hash> SharedMap<K, V> {
    pub(crate) fn new() -> Self {
        SharedMap { checksum: 0, len: 0, root: None }
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        let mut node = self.root.as_ref()?;
        loop {
            node = match key.cmp(&node.key) {
                Ordering::Less => node.left.as_ref()?,
                Ordering::Equal => return Some(&node.value),
                Ordering::Greater => node.right.as_ref()?,
            };
        }
    }

    /// Returns the entries in ascending order, starting at `start`.
    pub(crate) fn iter_from(&self, start: K) -> impl Iterator<Item = (&K, &V)> {
        let (mut ancestors, mut link) = (Vec::new(), &self.root);
        std::iter::from_fn(move || {
            while let Some(node) = link {
                if node.key < start {
                    link = &node.right;
                } else {
                    ancestors.push(node);
                    link = &node.left;
                }
            }
            let node = ancestors.pop()?;
            link = &node.right;
            Some((&node.key, &node.value))
        })
    }

    /// Sets the value of `key`, and returns its previous value.
    pub(crate) fn insert(&mut self, key: &K, value: V) -> Option<V> {
        self.checksum = self.checksum.wrapping_add(FxBuildHasher.hash_one((key, &value)));
        self.len += 1;
        // The depth of the tree depends on the quality of this hash.
        let priority = BuildHasherDefault::<DefaultHasher>::default().hash_one(key);
        let node = Node { key: key.clone(), value, priority, left: None, right: None };
        insert_node(&mut self.root, node).inspect(|previous| self.discount(key, previous))
    }

    /// Removes `key`, and returns its value.
    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let value = self.get(key)?.clone();
        remove_node(&mut self.root, key);
        self.discount(key, &value);
        Some(value)
    }

    /// Estimates the memory that one change to a copy of this map allocates, in bytes.
    pub(crate) fn path_bytes(&self) -> usize {
        2 * (self.len + 1).ilog2() as usize * size_of::<Node<K, V>>()
    }

    fn discount(&mut self, key: &K, value: &V) {
        self.checksum = self.checksum.wrapping_sub(FxBuildHasher.hash_one((key, value)));
        self.len -= 1;
    }
}

fn insert_node<K: Clone + Ord, V: Clone>(link: &mut Link<K, V>, mut new: Node<K, V>) -> Option<V> {
    match link {
        Some(node) if node.key == new.key => {
            Some(std::mem::replace(&mut Arc::make_mut(node).value, new.value))
        }
        Some(node) if node.outranks(&new) => {
            insert_node(Arc::make_mut(node).child_towards(&new.key), new)
        }
        _ => {
            (new.left, new.right) = split(link.take(), &new.key);
            *link = Some(Arc::new(new));
            None
        }
    }
}

fn remove_node<K: Clone + Ord, V: Clone>(link: &mut Link<K, V>, key: &K) {
    let Some(node) = link.as_mut().map(Arc::make_mut) else { return };
    if node.key == *key {
        *link = join(node.left.take(), node.right.take());
    } else {
        remove_node(node.child_towards(key), key);
    }
}

/// Splits a tree into the keys below and above `key`, which it must not contain.
fn split<K: Clone + Ord, V: Clone>(link: Link<K, V>, key: &K) -> (Link<K, V>, Link<K, V>) {
    let Some(mut root) = link else { return (None, None) };
    let node = Arc::make_mut(&mut root);
    let (below, above) = split(node.child_towards(key).take(), key);
    if *key < node.key {
        node.left = above;
        (below, Some(root))
    } else {
        node.right = below;
        (Some(root), above)
    }
}

/// Joins two trees. All keys in `below` must be less than those in `above`.
fn join<K: Clone + Ord, V: Clone>(below: Link<K, V>, above: Link<K, V>) -> Link<K, V> {
    match (below, above) {
        (Some(mut below), Some(above)) if below.outranks(&above) => {
            let node = Arc::make_mut(&mut below);
            node.right = join(node.right.take(), Some(above));
            Some(below)
        }
        (below @ Some(_), Some(mut above)) => {
            let node = Arc::make_mut(&mut above);
            node.left = join(below, node.left.take());
            Some(above)
        }
        (below, above) => below.or(above),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::SharedMap;

    #[test]
    fn copies_are_independent_and_equal_maps_compare_equal() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut copies = vec![(SharedMap::new(), BTreeMap::new())];
        for _ in 0..500 {
            let recent = rng.random_range(copies.len().saturating_sub(3)..copies.len());
            let (mut map, mut expected) = copies[recent].clone();
            let (key, value): (u8, u8) = (rng.random_range(0..30), rng.random_range(0..3));
            if value == 0 {
                assert_eq!(map.remove(&key), expected.remove(&key));
            } else {
                assert_eq!(map.insert(&key, value), expected.insert(key, value));
            }
            copies.push((map, expected));
        }
        for (map, expected) in &copies {
            assert!(map.iter_from(7).eq(expected.range(7..)));
            let mut rebuilt = SharedMap::new();
            for (key, value) in expected {
                rebuilt.insert(key, *value);
            }
            assert_eq!(*map, rebuilt);
        }
    }
}
