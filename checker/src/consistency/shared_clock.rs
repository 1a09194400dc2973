//! Vector clocks that share their common parts.
//!
//! Every timeout starts a new session, so a long history has thousands, of which few are active at
//! a time. Clocks that are close in time agree on all the others. A clock is therefore a tree of
//! reference-counted blocks: a copy is free, and a merge visits only the blocks that differ.

use std::array;
use std::rc::Rc;

const SESSIONS_PER_BLOCK: usize = 16;
const CHILDREN_PER_BLOCK: usize = 4;

/// A count for each session, which is initially zero.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedClock(Option<Rc<Block>>);

#[derive(Clone, Debug)]
struct Block {
    counts: [u32; SESSIONS_PER_BLOCK],
    children: [SharedClock; CHILDREN_PER_BLOCK],
    memory: ClockMemory,
}

/// Measures the memory that a family of clocks uses. Each of their blocks holds a reference to it.
#[derive(Clone, Debug, Default)]
pub(super) struct ClockMemory(Rc<()>);

impl ClockMemory {
    pub(super) fn bytes(&self) -> usize {
        Rc::strong_count(&self.0) * size_of::<Block>()
    }
}

/// Returns the child that holds `session`, and the number of the session within that child. Returns
/// `None` if the block itself holds it.
fn locate_in_child(session: usize) -> Option<(usize, usize)> {
    let block = (session / SESSIONS_PER_BLOCK).checked_sub(1)?;
    let within = block / CHILDREN_PER_BLOCK * SESSIONS_PER_BLOCK + session % SESSIONS_PER_BLOCK;
    Some((block % CHILDREN_PER_BLOCK, within))
}

impl SharedClock {
    pub(super) fn get(&self, session: usize) -> u32 {
        let Some(block) = &self.0 else { return 0 };
        match locate_in_child(session) {
            Some((child, within)) => block.children[child].get(within),
            None => block.counts[session],
        }
    }

    pub(super) fn set(&mut self, session: usize, count: u32, memory: &ClockMemory) {
        let empty = || Block {
            counts: Default::default(),
            children: Default::default(),
            memory: memory.clone(),
        };
        let block = Rc::make_mut(self.0.get_or_insert_with(|| Rc::new(empty())));
        match locate_in_child(session) {
            Some((child, within)) => block.children[child].set(within, count, memory),
            None => block.counts[session] = count,
        }
    }

    /// Raises each count to that of `other`.
    pub(super) fn merge(&mut self, other: &SharedClock) {
        *self = self.merged(other);
    }

    fn merged(&self, other: &SharedClock) -> SharedClock {
        let (mine, theirs) = match (&self.0, &other.0) {
            (Some(mine), Some(theirs)) if !Rc::ptr_eq(mine, theirs) => (mine, theirs),
            (None, _) => return other.clone(),
            (Some(_), _) => return self.clone(),
        };
        let merged = Block {
            counts: array::from_fn(|at| mine.counts[at].max(theirs.counts[at])),
            children: array::from_fn(|at| mine.children[at].merged(&theirs.children[at])),
            memory: mine.memory.clone(),
        };
        // Prefer the other clock's block, so that equal blocks become shared.
        let existing = [theirs, mine].into_iter().find(|block| block.is_copy_of(&merged));
        SharedClock(Some(existing.map_or_else(|| Rc::new(merged), Rc::clone)))
    }

    fn address(&self) -> Option<*const Block> {
        self.0.as_ref().map(Rc::as_ptr)
    }
}

impl Block {
    fn is_copy_of(&self, other: &Block) -> bool {
        let mut children = self.children.iter().zip(&other.children);
        self.counts == other.counts
            && children.all(|(mine, theirs)| mine.address() == theirs.address())
    }
}
