//! The choices in matching the takes of a stack.
//!
//! Each item is pushed as late as possible. When a take completes, it is matched with an item, which
//! is then on the stack from its push at least to the invocation of the take. Every other item that
//! would be pushed in that span must be pushed before it instead or, if its put was invoked too late
//! for that, be matched with another take at once. That take's invocation may extend the span. A take
//! that found nothing has a span from the start of the history.
//!
//! An indeterminate take that extends a span could perhaps have been replaced by an earlier one, so
//! the search then counts as partial. Otherwise only the number of such takes matters.

use std::rc::Rc;

use super::stack_set::{Item, StackSet};
use super::{NOTHING, Pair, Partner, Prefix, Unmatched};
use crate::engines::elements::search::first_violation::{Answer, Effort};
use crate::engines::elements::search::{self, Node, Rating, Space, Successors};
use crate::model::budget::{Budget, Resource};

/// Indeterminate takes are used in invocation order if more than this many are available.
const PLENTY: u32 = 32;
/// Number of different tops of one state's stacks that a take examines, per unit of breadth.
const TOPS_PER_BREADTH: usize = 16;
/// Estimated memory use of an item in a [`StackSet`], with the pairs that it keeps alive.
const BYTES_PER_ITEM: usize = 256;

pub(super) fn solve(
    prefix: &Prefix,
    effort: Effort,
    budget: &Budget,
) -> Result<Answer<Vec<Pair>>, Resource> {
    let answer = search::solve(&Stack { prefix, items: Rc::new(()) }, effort, budget)?;
    Ok(answer.and_then(|node| Some(node.past.into_pairs())))
}

struct Stack<'a> {
    prefix: &'a Prefix,
    /// Counts the items of all states.
    items: Rc<()>,
}

type StackNode = Node<Unmatched, StackSet>;

/// Those stacks of a state that have the same items on top.
#[derive(Clone)]
struct Exposed {
    unmatched: Unmatched,
    /// In the order of pushing.
    top: Vec<Item>,
    below: StackSet,
}

/// A span that is being cleared of other items.
#[derive(Clone, Copy)]
struct Span {
    from: u32,
    until: u32,
    /// Index in the top of the stack of the next item that may be in the span.
    next: usize,
}

impl Stack<'_> {
    fn advance(&self, layer: usize, node: Exposed, successors: &mut Successors<StackNode>) {
        let Exposed { mut unmatched, mut top, mut below } = node;
        unmatched.open.extend(self.prefix.opened_in(layer + 1));
        top.sort_unstable();
        top.into_iter().for_each(|item| below.push(item, &self.items));
        successors.next.push(Node { state: unmatched, past: below });
    }

    /// Returns the item of `put`, pushed as late as its completion allows.
    fn item(&self, put: u32) -> Item {
        Item { latest: self.prefix.get(put).ret, put, value: self.prefix.get(put).value }
    }

    /// Returns the items that the take which completes in `layer` may remove, including those of open
    /// puts. Returns `None` if that depends on the items below.
    fn candidates(
        &self,
        layer: usize,
        Exposed { unmatched, top, below }: &Exposed,
        successors: &mut Successors<StackNode>,
    ) -> Option<Vec<Item>> {
        let prefix = self.prefix;
        let take = prefix.get(prefix.completions[layer]);
        let open = prefix.open(unmatched, true, take.value);
        let mut found = Vec::from_iter(open.map(|put| self.item(put)));
        let is_unique = take.value != NOTHING && prefix.usage(take.value).puts == 1;
        let is_indeterminate =
            || prefix.indeterminate_put(unmatched, take.value, take.ret).is_some();
        if is_unique && (!found.is_empty() || is_indeterminate()) {
            return Some(found);
        }
        // The span cannot start before this time.
        let mut floor = 0;
        for &item in top.iter().rev() {
            if item.latest < floor {
                return Some(found);
            }
            let put = prefix.get(item.put);
            if put.value == take.value {
                found.push(item);
                if is_unique {
                    return Some(found);
                }
            }
            // There is no use in removing an item of the same value with another take, because the
            // two takes could swap their items.
            let is_removable = || prefix.next_take(unmatched, put.value, take.ret).is_some();
            if item.latest < take.call && (put.value == take.value || !is_removable()) {
                floor = floor.max(put.call);
            }
        }
        let is_finished = below.highest().is_none_or(|item| item.latest < floor)
            || take.value == NOTHING && floor > 0;
        let is_too_deep = !is_finished
            && !is_unique
            && take.value != NOTHING
            && top.len() > prefix.look_ahead(layer, successors.width);
        successors.is_partial |= is_too_deep;
        (is_finished || is_too_deep).then_some(found)
    }

    /// Matches the take that completes in `layer` with each of the `candidates` that is worth trying.
    fn pop(
        &self,
        layer: usize,
        node: Exposed,
        candidates: &[Item],
        successors: &mut Successors<StackNode>,
    ) {
        let (prefix, index) = (self.prefix, self.prefix.completions[layer]);
        let take = prefix.get(index);
        if take.value == NOTHING {
            if node.below.is_empty() {
                self.clear(layer, node, Span { from: 0, until: take.call, next: 0 }, successors);
            }
            return;
        }
        // It is better to leave the item that can be pushed both earlier and later, unless that
        // makes the span longer. Puts are numbered in invocation order.
        let is_better = |one: &Item, other: &Item| {
            let is_no_longer = one.latest == other.latest || one.latest > take.call;
            one.put > other.put && one.latest <= other.latest && is_no_longer
        };
        // An indeterminate put is better kept for a later take, if an item has no span.
        if candidates.iter().all(|item| item.latest < take.call)
            && let Some(put) = prefix.indeterminate_put(&node.unmatched, take.value, take.ret)
        {
            let mut node = node.clone();
            prefix.pair(&mut node.unmatched, &mut node.below.trail, put, Partner::Completed(index));
            self.advance(layer, node, successors);
        }
        for item in candidates {
            if candidates.iter().any(|other| is_better(other, item)) {
                continue;
            }
            let mut node = node.clone();
            let next = node.top.iter().position(|other| other == item).unwrap_or(node.top.len());
            node.top.retain(|other| other != item);
            let put = Partner::Completed(item.put);
            prefix.pair(&mut node.unmatched, &mut node.below.trail, put, Partner::Completed(index));
            self.clear(layer, node, Span { from: item.latest, until: take.call, next }, successors);
        }
    }

    /// Moves or matches all items that would be pushed in `span`, in every way that is worth trying.
    fn clear(
        &self,
        layer: usize,
        node: Exposed,
        span: Span,
        successors: &mut Successors<StackNode>,
    ) {
        let prefix = self.prefix;
        let (mut next, mut alternatives) = (Some((node, span)), Vec::new());
        let mut allowed_alternatives = successors.breadth();
        'alternatives: while let Some((mut node, mut span)) =
            next.take().or_else(|| alternatives.pop())
        {
            while let Some(item) = node.top.get_mut(span.next)
                && item.latest < span.until
            {
                if prefix.get(item.put).call < span.from {
                    item.latest = span.from;
                    span.next += 1;
                    continue;
                }
                let put = node.top.remove(span.next).put;
                let takes = self.takes_for(layer, &node.unmatched, put, span, successors);
                let remove_with = |take, node: &mut Exposed, span: &mut Span| {
                    span.until = span.until.max(prefix.call_of(take));
                    prefix.pair(
                        &mut node.unmatched,
                        &mut node.below.trail,
                        Partner::Completed(put),
                        take,
                    );
                };
                let Some((&first, others)) = takes.split_first() else { continue 'alternatives };
                successors.is_partial |= others.len() > allowed_alternatives;
                for &take in others.iter().take(allowed_alternatives) {
                    let (mut node, mut span) = (node.clone(), span);
                    remove_with(take, &mut node, &mut span);
                    alternatives.push((node, span));
                    allowed_alternatives -= 1;
                }
                remove_with(first, &mut node, &mut span);
            }
            self.advance(layer, node, successors);
        }
    }

    /// Returns the takes that are worth trying for the item of `put`, which lies in `span`. A take is
    /// not worth trying if another one fits into the span and into its duration, because it could
    /// replace the other one anywhere else.
    fn takes_for(
        &self,
        layer: usize,
        unmatched: &Unmatched,
        put: u32,
        span: Span,
        successors: &mut Successors<StackNode>,
    ) -> Vec<Partner> {
        let (prefix, value) = (self.prefix, self.prefix.get(put).value);
        let open = || prefix.open(unmatched, false, value);
        let fitting = || open().filter(|&take| prefix.get(take).call <= span.until);
        let is_worth_trying = |&take: &u32| {
            !fitting().any(|other| other > take && prefix.get(other).ret < prefix.get(take).ret)
        };
        let mut takes = Vec::from_iter(open().filter(is_worth_trying).map(Partner::Completed));
        let now = prefix.now(layer);
        if fitting().next().is_none()
            && let Some(first) = prefix.indeterminate_take(unmatched, value, now)
        {
            let class = prefix.reserve.get(first).class;
            let mut ranks = prefix.reserve.available(&unmatched.unused, class, now);
            let fits = |rank: u32| prefix.reserve.get(rank).call <= span.until;
            let is_unused = |rank: u32| unmatched.unused.next(rank) == Some(rank);
            // If there are few, save the early ones for open takes that were invoked earlier.
            let rank = match first + PLENTY < ranks.end && fits(first + PLENTY) {
                true => None,
                false => ranks.rfind(|&rank| fits(rank) && is_unused(rank)),
            };
            successors.is_partial |= !fits(first);
            takes.push(Partner::Reserved(rank.unwrap_or(first)));
        }
        takes
    }

    /// Blames the layers in which the top items of `state` were pushed.
    fn blame(&self, top: &[Item], successors: &mut Successors<StackNode>) {
        let layer_of = |item: &Item| {
            self.prefix
                .completions
                .partition_point(|&index| self.prefix.get(index).ret < item.latest)
        };
        successors.blamed.extend(top.iter().map(layer_of));
    }
}

impl Space for Stack<'_> {
    type State = Unmatched;
    type Past = StackSet;

    fn layers(&self) -> usize {
        self.prefix.completions.len()
    }

    fn start(&self) -> Vec<StackNode> {
        let mut state = self.prefix.nothing_matched();
        state.open.extend(self.prefix.opened_in(0));
        vec![Node { state, past: StackSet::default() }]
    }

    fn expand(&self, layer: usize, node: StackNode, successors: &mut Successors<StackNode>) {
        let index = self.prefix.completions[layer];
        let mut node = Exposed { unmatched: node.state, top: Vec::new(), below: node.past };
        let is_open = node.unmatched.close(index);
        if !is_open || self.prefix.get(index).is_put {
            node.top.extend(is_open.then(|| self.item(index)));
            return self.advance(layer, node, successors);
        }
        let mut tops_left = TOPS_PER_BREADTH * successors.breadth();
        let mut unexamined = vec![node];
        while let Some(mut node) = unexamined.pop() {
            if let Some(candidates) = self.candidates(layer, &node, successors) {
                if successors.next.is_empty() {
                    self.blame(&node.top, successors);
                }
                self.pop(layer, node, &candidates, successors);
                continue;
            }
            // Expose more items at once the deeper the take looks, unless the stacks differ.
            for _ in 0..=node.top.len() / 2 {
                let mut pops = Vec::from_iter(node.below.pops());
                successors.is_partial |= pops.len() > tops_left + 1;
                pops.truncate(tops_left + 1);
                let is_forked = pops.len() > 1;
                for (item, below) in pops.drain(pops.len().min(1)..).rev() {
                    let top = [&[item], &node.top[..]].concat();
                    unexamined.push(Exposed { unmatched: node.unmatched.clone(), top, below });
                    tops_left -= 1;
                }
                let Some((item, below)) = pops.pop() else { break };
                node.top.insert(0, item);
                node.below = below;
                if is_forked {
                    break;
                }
            }
            unexamined.push(node);
        }
    }

    fn rate(&self, layer: usize, state: &Unmatched) -> Rating {
        Rating::new(&state.open, self.prefix.penalty(layer, state))
    }

    fn reached(&self, layer: usize, _state: &Unmatched) -> u32 {
        self.prefix.now(layer)
    }

    fn merge(&self, kept: &mut StackSet, other: &StackSet) -> bool {
        kept.unite(other, &self.items)
    }

    fn merged_bytes(&self) -> usize {
        Rc::strong_count(&self.items) * BYTES_PER_ITEM
    }
}
