//! The search for the choices that a specialised check cannot make by itself, such as which of two
//! equal items a removal took, or which timed-out additions a read saw.
//!
//! A data type describes its choices as a [`Space`] of states in layers. An operation that leaves no
//! choice has one successor, so the easy parts of a history take linear time. The search keeps only
//! the few most promising states of each layer (a *beam search*). If none of them has a successor,
//! it widens the beam around that layer, and repeats that part.
//!
//! Dropping states can lose a linearization, but cannot invent one. So the search refutes a history
//! only if it runs out of states without having dropped any since the first layer.

pub(crate) mod first_violation;
pub(crate) mod persistent;
pub(crate) mod reserve;

use std::hash::{BuildHasher, Hash};

use rustc_hash::FxBuildHasher;

use crate::model::budget::{Budget, BudgetMeter, Resource};
use first_violation::{Answer, Effort};

/// Number of states kept in a layer at which the search has not failed.
const NARROW: usize = 4;
/// Factor by which a failure widens the beam.
const WIDENING: usize = 4;
/// Before the search widens to this, it tries to refute the history locally. If it fails at this
/// width, it tries an exhaustive search.
const WIDE: usize = 256;
/// The greatest width. An exhaustive search also gives up at a layer with more states.
const WIDEST: usize = 4096;
/// No further states of a layer are expanded once it has this many successors.
const MAX_SUCCESSORS: usize = 8 * WIDEST;
/// An exhaustive search gives up after this many states, plus a number per finished layer.
const EXHAUSTIVE_STATES: u64 = 100_000;
const EXHAUSTIVE_STATES_PER_LAYER: u64 = 200;
/// States of one [family](Rating::family) may fill at most this fraction of the beam.
const FAMILY_SHARE: usize = 16;
/// Distance in layers between the most recent checkpoints. Older ones are thinned out.
const CHECKPOINT_INTERVAL: usize = 8;
/// Estimated memory use of a state, with its copies in checkpoints.
const BYTES_PER_STATE: usize = 4096;

/// The choices in one history.
pub(super) trait Space {
    /// What must be equal for two nodes to be merged.
    type State: Clone + Eq + Hash;
    /// The choices that led to a state, and anything else that [`Self::merge`] can combine.
    type Past: Clone;

    /// Returns the number of layers. A state that gets past them all is a solution.
    fn layers(&self) -> usize;

    /// Returns the states of the first layer.
    fn start(&self) -> Vec<NodeOf<Self>>;

    /// Adds the successors of `node`. If a solution passes through `node`, one must pass through a
    /// successor, unless [`Successors::is_partial`] is set.
    fn expand(&self, layer: usize, node: NodeOf<Self>, successors: &mut SuccessorsOf<Self>);

    fn rate(&self, layer: usize, state: &Self::State) -> Rating;

    /// Returns a position such that `state` shows the events before it to be linearizable.
    fn reached(&self, layer: usize, state: &Self::State) -> u32;

    /// Combines the pasts of two equal states. Returns `false` if that loses a choice.
    fn merge(&self, _kept: &mut Self::Past, _other: &Self::Past) -> bool {
        true
    }

    /// Returns the memory that merged pasts occupy, in bytes.
    fn merged_bytes(&self) -> usize {
        0
    }

    /// Tries to refute the history near the position `reached`, at which the search is stuck.
    /// Returns the position of a completion after which the history is not linearizable.
    fn refute_near(&self, _reached: u32, _budget: &Budget) -> Option<u32> {
        None
    }
}

#[derive(Clone)]
pub(super) struct Node<State, Past> {
    pub(super) state: State,
    pub(super) past: Past,
}

pub(super) type NodeOf<S> = Node<<S as Space>::State, <S as Space>::Past>;
pub(super) type SuccessorsOf<S> = Successors<NodeOf<S>>;

/// A guess at how promising a state is. It never affects a verdict.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rating {
    /// Hash of the part of the state that matters in the near future. States of one family tend to
    /// survive together, and would otherwise crowd out all others.
    pub(super) family: u64,
    /// Lower is better.
    pub(super) penalty: i64,
}

impl Rating {
    pub(super) fn new(family: impl Hash, penalty: i64) -> Self {
        Rating { family: FxBuildHasher.hash_one(family), penalty }
    }
}

/// The result of expanding the states of one layer.
pub(super) struct Successors<N> {
    /// States of the next layer.
    pub(super) next: Vec<N>,
    /// The width of the beam, with which the effort for one state may grow.
    pub(super) width: usize,
    /// Whether the search gives up as soon as it is partial.
    pub(super) is_exhaustive: bool,
    /// Whether any state has been left out since the first layer.
    pub(super) is_partial: bool,
    /// Earlier layers whose choices may have left a state without successors.
    pub(super) blamed: Vec<usize>,
}

impl<N> Successors<N> {
    /// Returns how many alternatives of one choice are worth trying.
    pub(super) fn breadth(&self) -> usize {
        if self.is_exhaustive { self.width } else { 2 * self.width.isqrt() }
    }
}

/// The states at the start of a layer.
#[derive(Clone)]
struct Checkpoint<N> {
    layer: usize,
    nodes: Vec<N>,
    is_partial: bool,
}

/// The end of one pass over consecutive layers.
enum Pass<N> {
    Solved(N),
    /// No state is left, and none was dropped.
    Refuted,
    /// No state of `layer` has a successor, or an exhaustive pass gave up there.
    Stuck {
        layer: usize,
        blamed: Vec<usize>,
    },
}

/// Searches `space` for a state that gets past the last layer.
pub(super) fn solve<S: Space>(
    space: &S,
    effort: Effort,
    budget: &Budget,
) -> Result<Answer<NodeOf<S>>, Resource> {
    let mut search = BeamSearch::new(space, budget);
    let mut has_tried_exhaustively = false;
    loop {
        let (layer, blamed) = match search.pass(false)? {
            Pass::Stuck { layer, blamed } => (layer, blamed),
            end => return Ok(search.answer(end)),
        };
        let width = search.widths[layer];
        if width * WIDENING == WIDE
            && let Some(proved) = space.refute_near(search.reached, budget)
        {
            return Ok(Answer::Refuted { reached: search.reached, proved: Some(proved) });
        }
        if width == WIDE && !std::mem::replace(&mut has_tried_exhaustively, true) {
            match solve_exhaustively(space, budget)? {
                Answer::Undecided => {}
                answer => return Ok(answer),
            }
        }
        if width >= if effort == Effort::Full { WIDEST } else { WIDE } {
            return Ok(Answer::Undecided);
        }
        // Going back to a distant layer is expensive, so first try a wider beam nearby.
        let blamed = if width == NARROW { &[] } else { &blamed[..] };
        search.widen(layer, blamed, width * WIDENING);
    }
}

/// Like [`solve`], but gives up instead of dropping a state.
pub(super) fn solve_exhaustively<S: Space>(
    space: &S,
    budget: &Budget,
) -> Result<Answer<NodeOf<S>>, Resource> {
    let mut search = BeamSearch::new(space, budget);
    let end = search.pass(true)?;
    Ok(search.answer(end))
}

struct BeamSearch<'a, S: Space> {
    space: &'a S,
    meter: BudgetMeter<'a>,
    /// The number of states to keep in each layer.
    widths: Vec<usize>,
    /// In order of layer. The next pass starts at the last one.
    checkpoints: Vec<Checkpoint<NodeOf<S>>>,
    /// The events before this position are linearizable.
    reached: u32,
    reserved_bytes: usize,
}

impl<'a, S: Space> BeamSearch<'a, S> {
    fn new(space: &'a S, budget: &'a Budget) -> Self {
        let checkpoints = vec![Checkpoint { layer: 0, nodes: space.start(), is_partial: false }];
        let widths = vec![NARROW; space.layers()];
        let meter = budget.meter();
        BeamSearch { space, meter, widths, checkpoints, reached: 0, reserved_bytes: 0 }
    }

    fn answer(&self, end: Pass<NodeOf<S>>) -> Answer<NodeOf<S>> {
        match end {
            Pass::Solved(node) => Answer::Found(node),
            Pass::Refuted => Answer::Refuted { reached: self.reached, proved: None },
            Pass::Stuck { .. } => Answer::Undecided,
        }
    }

    /// Sets the beam to `width` around `stuck` and the `blamed` layers, and goes back before them.
    fn widen(&mut self, stuck: usize, blamed: &[usize], width: usize) {
        let mut first = stuck;
        for &layer in blamed.iter().chain([&stuck]) {
            let from = layer.saturating_sub(width);
            let until = self.widths.len().min(layer + width / WIDENING);
            for kept in &mut self.widths[from..until] {
                *kept = width.max(*kept);
            }
            first = first.min(from);
        }
        self.checkpoints.retain(|checkpoint| checkpoint.layer <= first);
    }

    /// Expands layer after layer, starting from the last checkpoint.
    fn pass(&mut self, is_exhaustive: bool) -> Result<Pass<NodeOf<S>>, Resource> {
        let Checkpoint { layer: first, mut nodes, is_partial } =
            self.checkpoints[self.checkpoints.len() - 1].clone();
        let (next, blamed) = (Vec::new(), Vec::new());
        let mut successors = Successors { next, width: 0, is_exhaustive, is_partial, blamed };
        for layer in first..self.widths.len() {
            if !is_exhaustive && layer > first && layer.is_multiple_of(CHECKPOINT_INTERVAL) {
                let is_partial = successors.is_partial;
                self.save(Checkpoint { layer, nodes: nodes.clone(), is_partial });
            }
            self.reached = self.reached.max(self.space.reached(layer, &nodes[0].state));
            successors.width = if is_exhaustive { WIDEST } else { self.widths[layer] };
            successors.blamed.clear();
            self.reserve_memory(nodes.len())?;
            successors.is_partial |= self.select(layer, &mut nodes, is_exhaustive);
            for node in nodes.drain(..) {
                let before = successors.next.len();
                self.space.expand(layer, node, &mut successors);
                (before..successors.next.len()).try_for_each(|_| self.meter.step())?;
                let is_crowded = successors.next.len() > MAX_SUCCESSORS;
                successors.is_partial |= is_crowded;
                if is_exhaustive && successors.is_partial {
                    return Ok(Pass::Stuck { layer, blamed: Vec::new() });
                } else if is_crowded {
                    break;
                }
            }
            std::mem::swap(&mut nodes, &mut successors.next);
            if nodes.is_empty() && !successors.is_partial {
                return Ok(Pass::Refuted);
            }
            let allowed_steps = EXHAUSTIVE_STATES + EXHAUSTIVE_STATES_PER_LAYER * layer as u64;
            let is_too_slow = is_exhaustive && self.meter.used() > allowed_steps;
            if nodes.is_empty() || is_too_slow {
                successors.blamed.sort_unstable();
                successors.blamed.dedup();
                return Ok(Pass::Stuck { layer, blamed: successors.blamed });
            }
        }
        Ok(Pass::Solved(nodes.swap_remove(0)))
    }

    /// Adds a checkpoint, and thins out the others so that their spacing grows with their age.
    fn save(&mut self, latest: Checkpoint<NodeOf<S>>) {
        let is_kept =
            |layer: usize| layer == 0 || (latest.layer - layer) >> layer.trailing_zeros() < 4;
        self.checkpoints.retain(|checkpoint| is_kept(checkpoint.layer));
        self.checkpoints.push(latest);
    }

    fn reserve_memory(&mut self, states: usize) -> Result<(), Resource> {
        let bytes = states.min(WIDEST) * BYTES_PER_STATE + self.space.merged_bytes();
        self.meter.reserve(bytes.saturating_sub(self.reserved_bytes))?;
        self.reserved_bytes = self.reserved_bytes.max(bytes);
        Ok(())
    }

    /// Merges equal states, and keeps the most promising ones. Returns whether it dropped any.
    fn select(&self, layer: usize, nodes: &mut Vec<NodeOf<S>>, is_exhaustive: bool) -> bool {
        if nodes.len() == 1 {
            return false;
        }
        let rank = |(index, node): (usize, &NodeOf<S>)| Ranked {
            rating: self.space.rate(layer, &node.state),
            hash: FxBuildHasher.hash_one(&node.state),
            index,
        };
        let mut ranked = Vec::from_iter(nodes.iter().enumerate().map(rank));
        ranked.sort_unstable();
        let mut slots = Vec::from_iter(nodes.drain(..).map(Some));
        let mut is_lossy = false;
        ranked.dedup_by(|later, kept| {
            if later.hash != kept.hash {
                return false;
            }
            let Ok([Some(node), other]) = slots.get_disjoint_mut([kept.index, later.index]) else {
                return false;
            };
            let equal = other.take_if(|other| other.state == node.state);
            let merge = |equal: NodeOf<S>| self.space.merge(&mut node.past, &equal.past);
            let is_complete = equal.map(merge);
            is_lossy |= is_complete == Some(false);
            is_complete.is_some()
        });
        let distinct = ranked.len();
        match is_exhaustive {
            true => ranked.truncate(WIDEST),
            false => keep_best(&mut ranked, self.widths[layer]),
        }
        nodes.extend(ranked.iter().filter_map(|kept| slots[kept.index].take()));
        is_lossy || nodes.len() < distinct
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Ranked {
    rating: Rating,
    hash: u64,
    index: usize,
}

/// Keeps the `width` best entries of `ranked`, which must be sorted, best first.
fn keep_best(ranked: &mut Vec<Ranked>, width: usize) {
    let (mut family, mut members) = (None, 0);
    ranked.retain(|entry| {
        let is_same_family = family.replace(entry.rating.family) == Some(entry.rating.family);
        members = if is_same_family { members + 1 } else { 1 };
        members <= width.div_ceil(FAMILY_SHARE)
    });
    ranked.sort_by_key(|entry| entry.rating.penalty);
    ranked.truncate(width);
}
