//! Reorders a witness so that it reverses no [`Tie`].
//!
//! The search follows the witness, defers an operation until its client's previous one is placed,
//! and backtracks over a short distance. It replays every operation through the model and keeps the
//! order of real time, so the result is a linearization. If it finds none, that proves nothing.

use std::collections::{BTreeMap, VecDeque};

use rustc_hash::FxHashSet;

use crate::engines::shared_reads::order_in_witness;
use crate::engines::witness::Witness;
use crate::history::operation::{History, NEVER, OpId};
use crate::history::ties::Tie;
use crate::model::budget::Budget;
use crate::model::{Call, Part, Specification, Visitor};
use crate::transactions::graph::graph_algorithms::topological_sort_preferring;

/// Number of operations, from the first that is not placed, among which the next one is chosen.
const WINDOW: usize = u128::BITS as usize;
/// Number of operations over which the search may backtrack.
const MAX_DEPTH: usize = 256;
/// The usual value of [`Repair::max_dead_ends`].
pub(crate) const MAX_DEAD_ENDS: usize = 50_000;

/// One time on one object, which is identified by its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant {
    time: Option<u64>,
    object: usize,
}

/// A tie, and how a witness treats it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObservedTie {
    pub(super) tie: Tie,
    pub(super) process: u64,
    pub(super) is_reversed: bool,
    /// The position of the tie's first operation in the witness.
    pub(super) position: u32,
}

/// The ties of each instant. Those of one process are in order.
pub(crate) type ObservedTies = BTreeMap<Instant, Vec<ObservedTie>>;

/// The result of a [`Repair`].
pub(crate) enum Repaired {
    /// A witness that keeps the ties within each object.
    Exact(Witness),
    /// The ties of the objects for which no order was found.
    Reversed(ObservedTies),
}

/// Repairs `witness`, which may come from any order of the ties of `history`.
pub(crate) struct Repair<'a> {
    pub(crate) history: &'a History,
    pub(crate) witness: &'a Witness,
    pub(crate) budget: &'a Budget,
    /// Maximum number of dead ends while the search advances by [`MAX_DEPTH`] operations.
    pub(crate) max_dead_ends: usize,
}

impl Visitor for Repair<'_> {
    type Output = Repaired;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Repaired {
        let Repair { history, witness, budget, max_dead_ends } = self;
        let positions = witness.positions(history);
        let (mut orders, mut unrepaired) = (Vec::new(), ObservedTies::new());
        // The index of each operation in the order of the object that is being repaired.
        let mut indices = vec![0; history.len()];
        for (object, part) in parts.iter().enumerate() {
            let specification = &part.specification;
            let calls = order_in_witness(part, &positions).into_iter();
            let calls = Vec::from_iter(calls.map(|index| &part.calls[index as usize]));
            for (index, call) in calls.iter().enumerate() {
                indices[call.id.0 as usize] = index;
            }
            let index = |id: OpId| indices[id.0 as usize];
            let ids: Vec<OpId> = calls.iter().map(|call| call.id).collect();
            let ties = history.ties_among(ids.clone());
            let is_reversed = |tie: &Tie| index(tie.second) < index(tie.first);
            let order = if ties.iter().any(is_reversed) {
                let mut previous = vec![None; calls.len()];
                for tie in &ties {
                    previous[index(tie.second)] = Some(index(tie.first));
                }
                Object { specification, calls, previous }.reorder(budget, max_dead_ends)
            } else {
                Some(ids)
            };
            let Some(mut order) = order else {
                observe_ties(history, ties, &positions, &is_reversed, object, &mut unrepaired);
                continue;
            };
            order.retain(|id| !specification.is_shared(*id));
            orders.push(order);
        }
        match unrepaired.is_empty() {
            true => Repaired::Exact(merge_in_client_order(history, orders)),
            false => Repaired::Reversed(unrepaired),
        }
    }
}

/// Adds the `ties` of `object` to `observed`, given the `positions` of the operations in a witness.
fn observe_ties(
    history: &History,
    ties: Vec<Tie>,
    positions: &[Option<u32>],
    is_reversed: &dyn Fn(&Tie) -> bool,
    object: usize,
    observed: &mut ObservedTies,
) {
    for tie in ties {
        // A shared read has no position.
        let [first, next] = [tie.first, tie.second].map(|id| positions[id.0 as usize]);
        let position = first.or(next).unwrap_or(0);
        let second = history.operation(tie.second);
        let seen = ObservedTie {
            tie,
            process: second.process(),
            is_reversed: is_reversed(&tie),
            position,
        };
        observed.entry(Instant { time: second.call_time(), object }).or_default().push(seen);
    }
}

/// Returns all ties of `witness`, as if there were only one object.
pub(super) fn ties_across_objects(history: &History, witness: &Witness) -> ObservedTies {
    let (ties, mut observed) = (history.ties_among(witness.order.clone()), ObservedTies::new());
    let positions = witness.positions(history);
    let position = |id: OpId| positions[id.0 as usize];
    let is_reversed = |tie: &Tie| position(tie.second) < position(tie.first);
    observe_ties(history, ties, &positions, &is_reversed, 0, &mut observed);
    observed
}

/// Merges the `orders` of the objects, so that the ties between objects are kept too if possible.
fn merge_in_client_order(history: &History, orders: Vec<Vec<OpId>>) -> Witness {
    let neighbours = orders.iter().flat_map(|order| order.windows(2));
    let mut edges: Vec<(u32, u32)> = neighbours.map(|pair| (pair[0].0, pair[1].0)).collect();
    let points: Vec<_> =
        orders.into_iter().map(|order| Witness { order }.points(history)).collect();
    let merged = Witness::merge(history, &points);
    edges.extend(
        history.ties_among(merged.order.clone()).iter().map(|tie| (tie.first.0, tie.second.0)),
    );
    // No edge leads to an earlier time, so this only moves operations within one time.
    let preferred: Vec<u32> = merged.order.iter().map(|id| id.0).collect();
    let sorted =
        topological_sort_preferring(edges.iter().copied(), history.len() as u32, &preferred);
    let sorted = Witness { order: sorted.into_iter().take(preferred.len()).map(OpId).collect() };
    let positions = sorted.positions(history);
    let is_acyclic =
        edges.iter().all(|&(from, to)| positions[from as usize] < positions[to as usize]);
    if is_acyclic { sorted } else { merged }
}

/// A set of indexes: all below `first_missing`, and those whose distance from it is in `bits`.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Placed {
    first_missing: usize,
    bits: u128,
}

impl Placed {
    fn contains(self, index: usize) -> bool {
        let distance = index.checked_sub(self.first_missing);
        distance.is_none_or(|distance| distance < WINDOW && (self.bits >> distance) & 1 == 1)
    }

    fn with(self, index: usize) -> Self {
        let bits = self.bits | (1 << (index - self.first_missing));
        let run = bits.trailing_ones();
        let bits = bits.checked_shr(run).unwrap_or(0);
        Placed { first_missing: self.first_missing + run as usize, bits }
    }
}

/// A point of the search, with the indexes of the calls that remain to be tried, last to first.
struct Frame<State> {
    placed: Placed,
    state: State,
    choices: Vec<usize>,
}

struct Object<'a, S: Specification> {
    specification: &'a S,
    /// The calls, in the order of the witness.
    calls: Vec<&'a Call<S::Operation>>,
    /// For each call that is the second of a tie, the index of the first.
    previous: Vec<Option<usize>>,
}

impl<S: Specification> Object<'_, S> {
    fn is_read(&self, index: usize) -> bool {
        self.specification.is_read(&self.calls[index].operation)
    }

    /// Returns the frame that tries the reads first, and then the other calls in their order.
    fn frame(&self, placed: Placed, state: S::State) -> Frame<S::State> {
        let window = placed.first_missing..self.calls.len().min(placed.first_missing + WINDOW);
        // A call that precedes another in real time also does so in the witness.
        let (mut choices, mut first_return) = (Vec::new(), NEVER);
        for index in window.filter(|index| !placed.contains(*index)) {
            let is_next_of_client = self.previous[index].is_none_or(|own| placed.contains(own));
            if is_next_of_client && self.calls[index].call < first_return {
                choices.push(index);
            }
            first_return = first_return.min(self.calls[index].ret);
        }
        choices.reverse();
        crate::common::sort::by_key(&mut choices, |index| self.is_read(*index));
        Frame { placed, state, choices }
    }

    fn reorder(&self, budget: &Budget, max_dead_ends: usize) -> Option<Vec<OpId>> {
        let mut path = VecDeque::from([self.frame(Placed::default(), self.specification.init())]);
        let (mut order, mut dead_ends) = (Vec::new(), FxHashSet::default());
        let (mut dead_end_bytes, mut milestone) = (0, MAX_DEPTH);
        while order.len() < self.calls.len() {
            budget.work(WINDOW).ok()?;
            let frame = path.back_mut()?;
            let Some(index) = frame.choices.pop() else {
                let Frame { placed, state, .. } = path.pop_back()?;
                order.pop();
                dead_end_bytes += self.specification.size(&state);
                dead_ends.insert((placed, state));
                budget.fits(dead_end_bytes).ok().filter(|()| dead_ends.len() <= max_dead_ends)?;
                continue;
            };
            let call = self.calls[index];
            let Some(state) = self.specification.step(&frame.state, &call.operation) else {
                continue;
            };
            // Deferring a legal read never helps.
            if self.is_read(index) {
                frame.choices.clear();
            }
            let next = (frame.placed.with(index), state);
            if dead_ends.contains(&next) {
                continue;
            }
            order.push(call.id);
            path.push_back(self.frame(next.0, next.1));
            if path.len() > MAX_DEPTH {
                path.pop_front();
            }
            if order.len() == milestone {
                dead_ends.clear();
                (dead_end_bytes, milestone) = (0, milestone + MAX_DEPTH);
            }
        }
        Some(order)
    }
}
