//! The choices in matching the takes of a queue.
//!
//! When a take completes, it is matched with a put of its value. Every item whose put completed
//! before that put was invoked is ahead in the queue, and must be matched with another take at once.
//! Of two puts, the one that is invoked later is only worth trying if it completes earlier:
//! otherwise their takes can swap them. So there is a choice only between nested puts of one value.
//!
//! While a take that found nothing is open, there is also the choice of emptying the queue now.

use super::{NOTHING, Pair, Partner, Prefix, Unmatched};
use crate::engines::elements::search::first_violation::{Answer, Effort};
use crate::engines::elements::search::persistent::Trail;
use crate::engines::elements::search::{self, Node, Rating, Space, Successors};
use crate::history::operation::NEVER;
use crate::model::budget::{Budget, Resource};

/// Penalty for each pair of puts that a state has matched against the order of their completions.
const INVERSION_PENALTY: i64 = 8;

pub(super) fn solve(
    prefix: &Prefix,
    effort: Effort,
    budget: &Budget,
) -> Result<Answer<Vec<Pair>>, Resource> {
    let mut puts = prefix.completions.clone();
    puts.retain(|&index| prefix.get(index).is_put);
    let mut ranks = vec![0; prefix.operations.len()];
    puts.iter().zip(0..).for_each(|(&put, rank)| ranks[put as usize] = rank);
    puts.sort_unstable();
    let answer = search::solve(&Queue { prefix, puts, ranks }, effort, budget)?;
    Ok(answer.and_then(|node| Some(node.past.to_vec())))
}

struct Queue<'a> {
    prefix: &'a Prefix,
    /// The completed puts, in invocation order.
    puts: Vec<u32>,
    /// For each of these operations, the number of puts that complete before it.
    ranks: Vec<u32>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State {
    /// Only takes are listed as open.
    unmatched: Unmatched,
    /// The unmatched puts that may be at the front of the queue, because no other one completes
    /// before they are invoked. They are in reverse order of completion.
    front: Vec<u32>,
    /// The number of puts that are matched or in `front`.
    admitted: u32,
    inversions: i64,
}

type QueueNode = Node<State, Trail<Pair>>;

impl Queue<'_> {
    /// Returns the unmatched put that completes first, if it does so before `time`.
    fn head(&self, state: &State, time: u32) -> Option<u32> {
        state.front.last().copied().filter(|&head| self.prefix.get(head).ret < time)
    }

    fn fill_front(&self, state: &mut State) {
        while let Some(&put) = self.puts.get(state.admitted as usize)
            && self.head(state, self.prefix.get(put).call).is_none()
        {
            let rank = self.ranks[put as usize];
            let place = state.front.partition_point(|&other| self.ranks[other as usize] > rank);
            state.front.insert(place, put);
            state.admitted += 1;
        }
    }

    fn pair(&self, QueueNode { state, past }: &mut QueueNode, put: Partner, take: Partner) {
        self.prefix.pair(&mut state.unmatched, past, put, take);
        if let Partner::Completed(put) = put {
            let matched = i64::from(state.admitted) - state.front.len() as i64;
            state.inversions += i64::from(self.ranks[put as usize]) - matched;
            state.front.retain(|&other| other != put);
            self.fill_front(state);
        }
    }

    fn advance(&self, layer: usize, mut node: QueueNode, successors: &mut Successors<QueueNode>) {
        self.open_takes(layer + 1, &mut node.state);
        successors.next.push(node);
    }

    fn open_takes(&self, layer: usize, state: &mut State) {
        let takes = self.prefix.opened_in(layer).filter(|&index| !self.prefix.get(index).is_put);
        state.unmatched.open.extend(takes);
    }

    /// Empties the queue just before `now`, if that is possible. Also returns whether every
    /// linearization matches the removed items in an equivalent way, so that waiting gains nothing.
    fn emptied(&self, mut node: QueueNode, now: u32) -> Option<(QueueNode, bool)> {
        let mut is_forced = true;
        while let Some(head) = self.head(&node.state, now) {
            let value = self.prefix.get(head).value;
            let take = self.prefix.next_take(&node.state.unmatched, value, now)?;
            // By waiting for a take of this value, an order may save one with an unknown result.
            let usage = self.prefix.usage(value);
            is_forced &= usage.puts == 1 && usage.pending_takes == 0;
            self.pair(&mut node, Partner::Completed(head), take);
        }
        node.state.unmatched.open.retain(|&take| self.prefix.get(take).value != NOTHING);
        Some((node, is_forced))
    }

    /// Handles the completion of `layer`.
    fn complete(&self, layer: usize, mut node: QueueNode, successors: &mut Successors<QueueNode>) {
        let (prefix, take) = (self.prefix, self.prefix.completions[layer]);
        let (value, now) = (prefix.get(take).value, prefix.now(layer));
        if !node.state.unmatched.close(take) {
            return self.advance(layer, node, successors);
        }
        if value == NOTHING {
            return;
        }
        let is_unique = prefix.usage(value).puts == 1;
        let is_candidate =
            |&put: &u32| prefix.get(put).value == value && prefix.get(put).call < now;
        let mut indeterminate = prefix.indeterminate_put(&node.state.unmatched, value, now);
        // The completion of the best put so far.
        let mut best = NEVER;
        for removed in 0.. {
            let head = self.head(&node.state, now);
            let horizon = head.map_or(now, |head| prefix.get(head).ret);
            let put = match node.state.front.iter().copied().rfind(is_candidate) {
                Some(put) if prefix.get(put).ret < best => {
                    (best, indeterminate) = (prefix.get(put).ret, None);
                    Some(Partner::Completed(put))
                }
                _ => indeterminate.take_if(|put| prefix.call_of(*put) < horizon),
            };
            let head = head.filter(|_| horizon < best && !(is_unique && put.is_some()));
            if let Some(put) = put {
                if head.is_none() {
                    self.pair(&mut node, put, Partner::Completed(take));
                    return self.advance(layer, node, successors);
                }
                let mut matched = node.clone();
                self.pair(&mut matched, put, Partner::Completed(take));
                self.advance(layer, matched, successors);
            }
            let Some(head) = head else { return };
            let unmatched = &node.state.unmatched;
            let Some(other) = prefix.next_take(unmatched, prefix.get(head).value, now) else {
                return;
            };
            if !is_unique && removed > prefix.look_ahead(layer, successors.width) {
                successors.is_partial = true;
                return;
            }
            self.pair(&mut node, Partner::Completed(head), other);
        }
    }
}

impl Space for Queue<'_> {
    type State = State;
    type Past = Trail<Pair>;

    fn layers(&self) -> usize {
        self.prefix.completions.len()
    }

    fn start(&self) -> Vec<QueueNode> {
        let unmatched = self.prefix.nothing_matched();
        let mut state = State { unmatched, front: Vec::new(), admitted: 0, inversions: 0 };
        self.fill_front(&mut state);
        self.open_takes(0, &mut state);
        vec![Node { state, past: Trail::default() }]
    }

    fn expand(&self, layer: usize, node: QueueNode, successors: &mut Successors<QueueNode>) {
        let is_awaited = self.prefix.open(&node.state.unmatched, false, NOTHING).next().is_some();
        if is_awaited
            && let Some((emptied, is_forced)) = self.emptied(node.clone(), self.prefix.now(layer))
        {
            self.complete(layer, emptied, successors);
            if is_forced {
                return;
            }
        }
        self.complete(layer, node, successors);
    }

    fn rate(&self, layer: usize, state: &State) -> Rating {
        let penalty = self.prefix.penalty(layer, &state.unmatched);
        let family = (&state.unmatched.open, &state.front);
        Rating::new(family, penalty + INVERSION_PENALTY * state.inversions)
    }

    fn reached(&self, layer: usize, _state: &State) -> u32 {
        self.prefix.now(layer)
    }
}
