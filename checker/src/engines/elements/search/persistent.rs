//! Data structures whose copies share memory, so that copying a search state is cheap.

use std::hash::{BuildHasher, Hash, Hasher};
use std::rc::Rc;

use rustc_hash::FxBuildHasher;

/// A shared, immutable node with up to two successors, or nothing.
pub(in super::super) struct Link<T>(Option<Rc<(T, [Link<T>; 2])>>);

impl<T> Link<T> {
    pub(in super::super) fn new(value: T, successors: [Link<T>; 2]) -> Self {
        Link(Some(Rc::new((value, successors))))
    }

    /// Returns the node's value and its successors.
    pub(in super::super) fn get(&self) -> Option<&(T, [Link<T>; 2])> {
        self.0.as_deref()
    }
}

impl<T> Default for Link<T> {
    fn default() -> Self {
        Link(None)
    }
}

impl<T> Clone for Link<T> {
    fn clone(&self) -> Self {
        Link(self.0.clone())
    }
}

impl<T> Drop for Link<T> {
    /// Frees the nodes in a loop, because recursion over a long chain would overflow the stack.
    fn drop(&mut self) {
        let (mut next, mut deferred) = (self.0.take(), Vec::new());
        while let Some(node) = next.take().or_else(|| deferred.pop()) {
            if let Some((_, [mut first, mut second])) = Rc::into_inner(node) {
                next = first.0.take();
                deferred.extend(second.0.take());
            }
        }
    }
}

/// A sequence of choices that can only grow.
#[derive(Clone)]
pub(in super::super) struct Trail<T>(Link<Option<T>>);

impl<T> Default for Trail<T> {
    fn default() -> Self {
        Trail(Link::default())
    }
}

impl<T: Copy> Trail<T> {
    pub(in super::super) fn push(&mut self, choice: T) {
        self.0 = Link::new(Some(choice), [std::mem::take(&mut self.0), Link::default()]);
    }

    pub(in super::super) fn prepend(&mut self, earlier: &Trail<T>) {
        match (self.0.get(), earlier.0.get()) {
            (_, None) => {}
            (None, _) => self.0 = earlier.0.clone(),
            _ => self.0 = Link::new(None, [std::mem::take(&mut self.0), earlier.0.clone()]),
        }
    }

    pub(in super::super) fn to_vec(&self) -> Vec<T> {
        let (mut choices, mut rest) = (Vec::new(), vec![&self.0]);
        while let Some(link) = rest.pop() {
            if let Some((choice, [later, earlier])) = link.get() {
                choices.extend(*choice);
                rest.extend([earlier, later]);
            }
        }
        choices.reverse();
        choices
    }
}

/// Base-two logarithms of the number of ranks in a leaf, and of the number of children of a branch.
const LEAF_BITS: u32 = 6;
const BRANCH_BITS: u32 = 3;

/// A set of integers below a fixed bound, stored as a trie of bit masks.
#[derive(Clone, PartialEq, Eq)]
pub(in super::super) struct RankSet {
    /// Combines the hashes of all members.
    hash: u64,
    /// The trie covers the ranks below `1 << bits`.
    bits: u32,
    root: Trie,
}

/// An empty subtree is always `Leaf(0)`, so equal sets have equal tries.
#[derive(Clone, PartialEq, Eq)]
enum Trie {
    Leaf(u64),
    Branch(Rc<[Trie; 1 << BRANCH_BITS]>),
}

impl Hash for RankSet {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.hash);
    }
}

impl RankSet {
    /// Creates an empty set for the ranks below `bound`.
    pub(in super::super) fn empty(bound: usize) -> Self {
        let mut bits = LEAF_BITS;
        while bound as u64 > 1 << bits {
            bits += BRANCH_BITS;
        }
        RankSet { hash: 0, bits, root: Trie::Leaf(0) }
    }

    /// Adds `rank` if it is absent, and removes it if it is present.
    pub(in super::super) fn toggle(&mut self, rank: u32) {
        self.hash ^= FxBuildHasher.hash_one((rank, !rank, rank));
        self.root.toggle(self.bits, rank.into());
    }

    /// Returns the smallest member that is at least `from`.
    pub(in super::super) fn next(&self, from: u32) -> Option<u32> {
        self.root.next(self.bits, from.into()).map(|rank| rank as u32)
    }
}

impl Trie {
    const EMPTY: Trie = Trie::Leaf(0);

    fn toggle(&mut self, bits: u32, rank: u64) {
        match self {
            Trie::Leaf(mask) if bits == LEAF_BITS => *mask ^= 1 << rank,
            Trie::Leaf(_) => {
                *self = Trie::Branch(Rc::new([Trie::EMPTY; _]));
                self.toggle(bits, rank);
            }
            Trie::Branch(children) => {
                let bits = bits - BRANCH_BITS;
                Rc::make_mut(children)[(rank >> bits) as usize].toggle(bits, rank % (1 << bits));
                if children.iter().all(|child| matches!(child, Trie::Leaf(0))) {
                    *self = Trie::EMPTY;
                }
            }
        }
    }

    fn next(&self, bits: u32, from: u64) -> Option<u64> {
        match self {
            Trie::Leaf(mask) => {
                let rest = if from < u64::BITS.into() { mask >> from } else { 0 };
                (rest != 0).then(|| from + u64::from(rest.trailing_zeros()))
            }
            Trie::Branch(children) => {
                let bits = bits - BRANCH_BITS;
                (from >> bits..1 << BRANCH_BITS).find_map(|child| {
                    let base = child << bits;
                    Some(base + children[child as usize].next(bits, from.saturating_sub(base))?)
                })
            }
        }
    }
}
