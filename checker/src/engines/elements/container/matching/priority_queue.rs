//! The choices in matching the takes of a priority queue.
//!
//! An item is *present* from the completion of its put until it is matched. An open take is *free*
//! while no item of a higher priority is present. When a take completes, it takes effect at the last
//! instant at which it was free, and removes the item of its value whose put completes first among
//! those invoked by then. Any other item that it could remove is at least as useful to later takes.
//!
//! Removing an item earlier is useful only if that frees another take. It is a choice if the removal
//! needs an indeterminate take, or if a take of the same value that is invoked later completes
//! earlier, and so may need the item. Otherwise it can do no harm, and is done at once.

use super::{NOTHING, Pair, Partner, Prefix, Unmatched};
use crate::engines::elements::search::first_violation::{Answer, Effort};
use crate::engines::elements::search::persistent::{RankSet, Trail};
use crate::engines::elements::search::{self, Node, Rating, Space, Successors};
use crate::history::operation::NEVER;
use crate::model::budget::{Budget, Resource};

pub(super) fn solve(
    prefix: &Prefix,
    effort: Effort,
    budget: &Budget,
) -> Result<Answer<Vec<Pair>>, Resource> {
    let (mut puts, mut takes): (Vec<u32>, Vec<u32>) =
        prefix.completions.iter().partition(|&&index| prefix.get(index).is_put);
    crate::common::sort::by_key(&mut puts, |&put| prefix.get(put).value);
    crate::common::sort::by_key(&mut takes, |&take| prefix.get(take).value);
    let mut ranks = vec![0; prefix.operations.len()];
    puts.iter().zip(0..).for_each(|(&put, rank)| ranks[put as usize] = rank);
    let mut last_rival = vec![0; prefix.operations.len()];
    for takes in takes.chunk_by(|&one, &other| prefix.get(one).value == prefix.get(other).value) {
        let mut latest = 0;
        for &take in takes {
            last_rival[take as usize] = latest;
            latest = prefix.get(take).call.max(latest);
        }
    }
    let answer = search::solve(&PriorityQueue { prefix, puts, ranks, last_rival }, effort, budget)?;
    Ok(answer.and_then(|node| Some(node.past.to_vec())))
}

struct PriorityQueue<'a> {
    prefix: &'a Prefix,
    /// The completed puts, ranked by priority and then by completion.
    puts: Vec<u32>,
    /// The rank of each of these operations.
    ranks: Vec<u32>,
    /// For each take, the last invocation of a take of the same value that completes earlier.
    last_rival: Vec<u32>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State {
    unmatched: Unmatched,
    /// The ranks of the present items.
    present: RankSet,
    /// The open takes that have been free, in invocation order.
    freed: Vec<Freed>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Freed {
    take: u32,
    /// The last event just before which the take was free.
    at: u32,
}

/// Whether an open take has just become free, and whether one is not free.
struct Freedom {
    has_freed: bool,
    has_blocked: bool,
}

type QueueNode = Node<State, Trail<Pair>>;

impl PriorityQueue<'_> {
    /// Returns the put of the present item with the highest priority.
    fn top(&self, state: &State) -> Option<u32> {
        state.present.next(0).map(|rank| self.puts[rank as usize])
    }

    /// Records which open takes are free just before `now`.
    fn free_takes(&self, state: &mut State, now: u32) -> Freedom {
        let top = self.top(state).map_or(NOTHING, |put| self.prefix.get(put).value);
        let (mut has_freed, mut has_blocked) = (false, false);
        let State { unmatched, freed, .. } = state;
        unmatched.open.retain(|&take| {
            let operation = self.prefix.get(take);
            if operation.is_put || operation.value > top {
                has_blocked |= !operation.is_put;
                return true;
            }
            if operation.value == NOTHING {
                has_freed = true;
                return false;
            }
            match freed.binary_search_by_key(&take, |freed| freed.take) {
                Ok(place) => has_freed |= std::mem::replace(&mut freed[place].at, now) != now,
                Err(place) => {
                    freed.insert(place, Freed { take, at: now });
                    has_freed = true;
                }
            }
            true
        });
        Freedom { has_freed, has_blocked }
    }

    fn pair(&self, QueueNode { state, past }: &mut QueueNode, put: Partner, take: Partner) {
        if let Partner::Completed(put) = put
            && state.unmatched.open.binary_search(&put).is_err()
        {
            state.present.toggle(self.ranks[put as usize]);
        }
        if let Partner::Completed(take) = take {
            state.freed.retain(|freed| freed.take != take);
        }
        self.prefix.pair(&mut state.unmatched, past, put, take);
    }

    /// Returns the best put for `take`, which is completing.
    fn put_for(&self, state: &State, take: u32) -> Option<Partner> {
        let (prefix, value) = (self.prefix, self.prefix.get(take).value);
        let free_at = state.freed.iter().find(|freed| freed.take == take)?.at;
        let first = self.puts.partition_point(|&put| prefix.get(put).value < value) as u32;
        let ranks =
            std::iter::successors(state.present.next(first), |rank| state.present.next(rank + 1));
        let present = ranks.map(|rank| self.puts[rank as usize]);
        let is_in_time = |&put: &u32| prefix.get(put).call < free_at;
        let open = prefix.open(&state.unmatched, true, value).filter(is_in_time);
        let completed = present
            .take_while(|&put| prefix.get(put).value == value)
            .find(is_in_time)
            .or_else(|| open.min_by_key(|&put| prefix.get(put).ret));
        let indeterminate = || prefix.indeterminate_put(&state.unmatched, value, free_at);
        completed.map(Partner::Completed).or_else(indeterminate)
    }

    /// Handles the completion of `layer`.
    fn complete(&self, layer: usize, mut node: QueueNode, successors: &mut Successors<QueueNode>) {
        let index = self.prefix.completions[layer];
        let is_open = node.state.unmatched.close(index);
        if is_open && self.prefix.get(index).is_put {
            node.state.present.toggle(self.ranks[index as usize]);
        } else if is_open {
            let Some(put) = self.put_for(&node.state, index) else { return };
            self.pair(&mut node, put, Partner::Completed(index));
        }
        node.state.unmatched.open.extend(self.prefix.opened_in(layer + 1));
        successors.next.push(node);
    }
}

impl Space for PriorityQueue<'_> {
    type State = State;
    type Past = Trail<Pair>;

    fn layers(&self) -> usize {
        self.prefix.completions.len()
    }

    fn start(&self) -> Vec<QueueNode> {
        let mut unmatched = self.prefix.nothing_matched();
        unmatched.open.extend(self.prefix.opened_in(0));
        let state =
            State { unmatched, present: RankSet::empty(self.puts.len()), freed: Vec::new() };
        vec![Node { state, past: Trail::default() }]
    }

    fn expand(&self, layer: usize, mut node: QueueNode, successors: &mut Successors<QueueNode>) {
        let (prefix, now) = (self.prefix, self.prefix.now(layer));
        // Whether the last choice to remove an item has freed a take, if there was such a choice.
        let mut is_useful = true;
        loop {
            let Freedom { has_freed, has_blocked } = self.free_takes(&mut node.state, now);
            is_useful |= has_freed;
            let Some(top) = self.top(&node.state) else { break };
            let value = prefix.get(top).value;
            let Some(take) = prefix.next_take(&node.state.unmatched, value, now) else { break };
            let rival = match take {
                Partner::Completed(take) => self.last_rival[take as usize],
                Partner::Reserved(_) => NEVER,
            };
            if rival > now && !has_blocked {
                break;
            }
            if rival > now && std::mem::take(&mut is_useful) {
                self.complete(layer, node.clone(), successors);
            }
            self.pair(&mut node, Partner::Completed(top), take);
        }
        if is_useful {
            self.complete(layer, node, successors);
        }
    }

    fn rate(&self, layer: usize, state: &State) -> Rating {
        let family = (&state.unmatched.open, &state.freed, self.top(state));
        Rating::new(family, self.prefix.penalty(layer, &state.unmatched))
    }

    fn reached(&self, layer: usize, _state: &State) -> u32 {
        self.prefix.now(layer)
    }
}
