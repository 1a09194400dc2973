//! Sets of stacks that share their common parts.
//!
//! Choices can leave different items deep in a stack, where they do not matter for a long time. Kept
//! as separate states, independent choices would multiply. So one state holds all its possible stacks
//! as a trie, read from the top, whose equal subtrees are shared.
//!
//! Subtrees are compared only by 128-bit fingerprints. A collision would drop a stack unnoticed, and so
//! could cause a false violation, but the risk is negligible: each comparison has a chance of about
//! 2⁻¹²⁸, and a day's search makes fewer than 2⁴⁸. A linearization never depends on them.

use std::rc::Rc;

use super::Pair;
use crate::engines::elements::search::persistent::{Link, Trail};

/// Maximum number of subtrees that one union visits, and the maximum depth.
const MAX_UNION_VISITS: usize = 4096;
const MAX_UNION_DEPTH: usize = 256;

/// An unmatched put that is pushed just before the event `latest`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Item {
    pub(super) latest: u32,
    pub(super) put: u32,
    pub(super) value: u32,
}

/// Stacks of equal height, each with the pairs that were matched to reach it.
#[derive(Clone, Default)]
pub(super) struct StackSet {
    /// The pairs that all these stacks have in common.
    pub(super) trail: Trail<Pair>,
    /// The first successor of a branch holds the items below it, and the second the next branch.
    branches: Link<Branch>,
}

/// The stacks that have the same top item.
struct Branch {
    item: Item,
    /// Further pairs that these stacks have in common.
    trail: Trail<Pair>,
    /// Covers the stacks of this and the following branches.
    fingerprint: u128,
    _counted: Rc<()>,
}

fn fingerprint(branches: &Link<Branch>) -> u128 {
    branches.get().map_or(0, |(branch, _)| branch.fingerprint)
}

/// Creates a branch. Each one holds a reference to `counter`.
fn branch(item: Item, below: StackSet, next: Link<Branch>, counter: &Rc<()>) -> Link<Branch> {
    let mix = |hash: u128, part: u128| {
        let product = (hash ^ part).wrapping_mul(0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645);
        product ^ product >> 67
    };
    let own = 1 << 64 | u128::from(item.latest) << 32 | u128::from(item.put);
    let fingerprint =
        [own, 1, fingerprint(&below.branches), 1, fingerprint(&next), 1].into_iter().fold(0, mix);
    let branch = Branch { item, trail: below.trail, fingerprint, _counted: Rc::clone(counter) };
    Link::new(branch, [below.branches, next])
}

impl StackSet {
    /// Returns whether the only stack is the empty one.
    pub(super) fn is_empty(&self) -> bool {
        self.branches.get().is_none()
    }

    pub(super) fn push(&mut self, item: Item, counter: &Rc<()>) {
        let below =
            StackSet { trail: Trail::default(), branches: std::mem::take(&mut self.branches) };
        self.branches = branch(item, below, Link::default(), counter);
    }

    /// Returns the greatest of the top items.
    pub(super) fn highest(&self) -> Option<Item> {
        self.branches.get().map(|(branch, _)| branch.item)
    }

    /// Returns each top item, greatest first, with the stacks below it.
    pub(super) fn pops(&self) -> impl Iterator<Item = (Item, StackSet)> {
        let branches = std::iter::successors(self.branches.get(), |(_, [_, next])| next.get());
        branches.map(|(branch, [below, _])| {
            let mut trail = self.trail.clone();
            trail.prepend(&branch.trail);
            (branch.item, StackSet { trail, branches: below.clone() })
        })
    }

    /// Returns the pairs of one of the stacks.
    pub(super) fn into_pairs(mut self) -> Vec<Pair> {
        loop {
            let Some((_, below)) = self.pops().next() else { return self.trail.to_vec() };
            self = below;
        }
    }

    /// Adds the stacks of `other`. Returns `false` if that is too much work, and some are left out.
    pub(super) fn unite(&mut self, other: &StackSet, counter: &Rc<()>) -> bool {
        self.unite_at(other, 0, &mut 0, counter)
    }

    fn unite_at(
        &mut self,
        other: &StackSet,
        depth: usize,
        visits: &mut usize,
        counter: &Rc<()>,
    ) -> bool {
        if fingerprint(&self.branches) == fingerprint(&other.branches) {
            return true;
        }
        *visits += 1;
        if depth == MAX_UNION_DEPTH || *visits > MAX_UNION_VISITS {
            return false;
        }
        let mut is_complete = true;
        let mut pops = Vec::from_iter(self.pops());
        for (item, below) in other.pops() {
            match pops.binary_search_by(|(own, _)| item.cmp(own)) {
                Ok(at) => is_complete &= pops[at].1.unite_at(&below, depth + 1, visits, counter),
                Err(at) => pops.insert(at, (item, below)),
            }
        }
        // Above the same stacks, an item that can be pushed both earlier and later than an equal one
        // makes that one redundant. Puts are numbered in invocation order.
        let mut index = 0;
        while let Some((item, below)) = pops.get(index) {
            let is_better = |(other, under): &(Item, StackSet)| {
                let is_wider =
                    other != item && other.put <= item.put && other.latest >= item.latest;
                let is_same_below = fingerprint(&under.branches) == fingerprint(&below.branches);
                is_wider && other.value == item.value && is_same_below
            };
            match pops.iter().any(is_better) {
                true => drop(pops.remove(index)),
                false => index += 1,
            }
        }
        let link = |next, (item, below)| branch(item, below, next, counter);
        let branches = pops.into_iter().rev().fold(Link::default(), link);
        *self = StackSet { trail: Trail::default(), branches };
        is_complete
    }
}
