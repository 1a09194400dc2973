//! The choices in a counter's history: which additions take effect before each *observer*, an
//! operation that returns the sum.
//!
//! Each observer is one layer of the [search](crate::engines::elements::search). If all
//! additions go in one direction, the observers are in the order of their sums. Otherwise any may
//! come next. An operation is *open* if it has not taken effect, and no other such operation completes
//! before it is invoked.
//!
//! Additions commute, so only the set of those before an observer matters. It consists of the few that
//! complete first, and of some that are then open. Among additions of one amount, the one that
//! completes first can always go first.

use std::cmp::Reverse;
use std::ops::RangeInclusive;

use super::subset_sums::{Group, for_each_choice, reach};
use super::{CounterCheck, amount, conventions, observed_sum};
use crate::engines::elements::search::persistent::{RankSet, Trail};
use crate::engines::elements::search::reserve::{Reserve, Reserved};
use crate::engines::elements::search::{Node, Rating, Space, Successors};
use crate::engines::elements::timeline::timeline;
use crate::history::operation::NEVER;
use crate::model::Call;
use crate::model::budget::Budget;
use crate::model::objects::counter::{CounterOperation, ReturnedSum};

/// Fuel for enumerating the additions before one observer, per unit of breadth, and the
/// fuel that each successor costs.
const FUEL_PER_BREADTH: usize = 16;
const FUEL_PER_SUCCESSOR: usize = 8;
/// From this width on, indeterminate additions are tried even if others make up the difference.
const THOROUGH_WIDTH: usize = 64;
/// Penalty for using an indeterminate addition, and the further penalty if it was invoked only now,
/// which means that its amount is scarce. Each pair of operations that take effect against the order
/// of their completions has a penalty of 1.
const INDETERMINATE_PENALTY: i64 = 8;
const SCARCITY_PENALTY: i64 = 128;

/// The operations of a history. All amounts and sums must fit into an `i64`.
pub(super) struct Choices<'a> {
    check: &'a CounterCheck<'a>,
    calls: &'a [Call<CounterOperation>],
    /// Whether indeterminate additions may take effect any number of times. That allows more orders
    /// with far fewer states, so it serves only to refute a history.
    reuses_additions: bool,
    /// The completed operations, in invocation order.
    completed: Vec<u32>,
    /// For each of these operations, the number of earlier completions.
    ranks: Vec<u32>,
    /// In order of completion.
    observers: Vec<u32>,
    /// The observers in their only possible order, for each convention, if there is one.
    orders: Option<[Vec<u32>; 2]>,
    /// For each layer, the most that indeterminate additions may have moved the counter by then.
    allowances: Vec<i64>,
    /// The indeterminate additions, whose classes are their amounts.
    reserve: Reserve,
    /// Their distinct amounts, largest magnitude first.
    amounts: Vec<i64>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct State {
    sum: i64,
    convention: ReturnedSum,
    /// In reverse order of completion.
    open: Vec<u32>,
    /// The number of completed operations that are open or have taken effect.
    admitted: u32,
    unused: RankSet,
    /// The sum of the positions at which the used indeterminate additions were invoked.
    used_invocations: i64,
    /// The sum of the magnitudes of their amounts.
    used_amounts: i64,
    penalty: i64,
}

type CounterNode = Node<State, Trail<u32>>;

/// How many indeterminate additions may take effect before an observer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Indeterminate {
    None,
    One,
    Several,
}

impl<'a> Choices<'a> {
    pub(super) fn new(
        check: &'a CounterCheck<'a>,
        calls: &'a [Call<CounterOperation>],
        reuses_additions: bool,
    ) -> Self {
        let (mut completed, mut reserved) = (Vec::new(), Vec::new());
        for (call, index) in calls.iter().zip(0..) {
            let class = amount(call.operation) as i64;
            if call.ret != NEVER {
                completed.push(index);
            } else if class != 0 {
                reserved.push(Reserved { class, call: call.call, index });
            }
        }
        let mut observers = completed.clone();
        crate::common::sort::by_key(&mut observers, |&index| calls[index as usize].ret);
        let mut ranks = vec![0; calls.len()];
        observers.iter().zip(0..).for_each(|(&index, rank)| ranks[index as usize] = rank);
        observers
            .retain(|&index| !matches!(calls[index as usize].operation, CounterOperation::Add(_)));
        let in_order = |unit: i128, convention| {
            let mut order = observers.clone();
            order.sort_by_key(|&index| {
                let operation = calls[index as usize].operation;
                let sum =
                    observed_sum(operation, convention).map(|sum| (sum * unit.signum()) as i64);
                (sum, amount(operation) != 0)
            });
            order
        };
        let both = [ReturnedSum::Before, ReturnedSum::After];
        let mut amounts = Vec::from_iter(reserved.iter().map(|addition| addition.class));
        amounts.sort_unstable_by_key(|&amount| (Reverse(amount.abs()), amount));
        amounts.dedup();
        let mut choices = Choices {
            allowances: Vec::new(),
            check,
            calls,
            reuses_additions,
            completed,
            ranks,
            orders: check.unit.map(|unit| both.map(|convention| in_order(unit, convention))),
            observers,
            reserve: Reserve::new(reserved),
            amounts,
        };
        choices.allowances = choices.allowances();
        choices
    }

    /// If all additions go in one direction, each observer's sum includes the additions that completed
    /// before it was invoked. That limits the indeterminate ones in its layer and all earlier ones.
    fn allowances(&self) -> Vec<i64> {
        let mut allowances = vec![i64::MAX; self.observers.len()];
        let (Some(orders), Some(unit)) = (&self.orders, self.check.unit) else { return allowances };
        let (mut certain, mut certain_at_call) = (self.check.start.sum, vec![0; self.calls.len()]);
        for event in timeline(self.calls) {
            match event.is_return() {
                true => certain += amount(self.calls[event.call() as usize].operation),
                false => certain_at_call[event.call() as usize] = certain,
            }
        }
        let mut least = [i64::MAX; 2];
        for (layer, allowance) in allowances.iter_mut().enumerate().rev() {
            for convention in [ReturnedSum::Before, ReturnedSum::After] {
                let observer = orders[convention as usize][layer] as usize;
                let sum = observed_sum(self.calls[observer].operation, convention).unwrap_or(0);
                let room = (sum - certain_at_call[observer]) * unit.signum();
                least[convention as usize] = least[convention as usize].min(room as i64);
            }
            *allowance = least[0].max(least[1]);
        }
        allowances
    }

    /// Returns the linearization that `solution` stands for.
    pub(super) fn order(&self, mut solution: CounterNode) -> Vec<u32> {
        while let Some(&next) = solution.state.open.last() {
            self.apply(&mut solution, next);
            self.admit(&mut solution.state);
        }
        solution.past.to_vec()
    }

    fn amount(&self, index: u32) -> i64 {
        amount(self.calls[index as usize].operation) as i64
    }

    fn observed_sum(&self, state: &State, index: u32) -> Option<i64> {
        observed_sum(self.calls[index as usize].operation, state.convention).map(|sum| sum as i64)
    }

    /// Returns the first completion of an operation that has not taken effect.
    fn deadline(&self, state: &State) -> u32 {
        state.open.last().map_or(NEVER, |&first| self.calls[first as usize].ret)
    }

    fn admit(&self, state: &mut State) {
        while let Some(&index) = self.completed.get(state.admitted as usize)
            && self.calls[index as usize].call < self.deadline(state)
        {
            let rank = self.ranks[index as usize];
            let place = state.open.partition_point(|&other| self.ranks[other as usize] > rank);
            state.open.insert(place, index);
            state.admitted += 1;
        }
    }

    /// Lets the open operation `index` take effect.
    fn apply(&self, Node { state, past }: &mut CounterNode, index: u32) {
        let applied = i64::from(state.admitted) - state.open.len() as i64;
        state.penalty += i64::from(self.ranks[index as usize]) - applied;
        state.sum += self.amount(index);
        state.open.retain(|&other| other != index);
        past.push(index);
    }

    fn apply_indeterminate(&self, Node { state, past }: &mut CounterNode, rank: u32) {
        let Reserved { class: amount, call, index } = self.reserve.get(rank);
        state.penalty += INDETERMINATE_PENALTY;
        state.used_invocations += i64::from(call);
        state.used_amounts += amount.abs();
        state.sum += amount;
        state.unused.toggle(rank);
        past.push(index);
    }

    /// Adds the successors of `node` that use this many indeterminate additions.
    fn expand_with(
        &self,
        layer: usize,
        mut node: CounterNode,
        indeterminate: Indeterminate,
        successors: &mut Successors<CounterNode>,
    ) {
        let fixed =
            self.orders.as_ref().map(|orders| orders[node.state.convention as usize][layer]);
        while let Some(&first) = node.state.open.last() {
            let is_next = |index: &u32| match fixed {
                Some(fixed) => *index == fixed,
                None => self.observed_sum(&node.state, *index).is_some(),
            };
            let mut observers = node.state.open.iter().rev().copied().filter(is_next);
            for observer in observers.by_ref().take(successors.breadth()) {
                self.observe(layer, &node, observer, indeterminate, successors);
            }
            successors.is_partial |= observers.next().is_some();
            if self.observed_sum(&node.state, first).is_some() {
                return;
            }
            self.apply(&mut node, first);
            self.admit(&mut node.state);
        }
    }

    /// Adds the successors in which `observer` takes effect before the addition that completes first.
    fn observe(
        &self,
        layer: usize,
        node: &CounterNode,
        observer: u32,
        indeterminate: Indeterminate,
        successors: &mut Successors<CounterNode>,
    ) {
        let state = &node.state;
        let Some(target) = self.observed_sum(state, observer) else { return };
        if self.check.unit.is_some_and(|unit| unit.signum() as i64 * (target - state.sum) < 0) {
            return;
        }
        let is_addition = |&index: &u32| self.observed_sum(state, index).is_none();
        let excluded =
            state.open.last().copied().filter(is_addition).map(|first| self.amount(first));
        let additions = || state.open.iter().rev().copied().filter(is_addition);
        let mut groups: Vec<Group> = Vec::new();
        for amount in additions().map(|index| self.amount(index)) {
            match groups.iter_mut().find(|group| group.amount == amount) {
                Some(group) => group.available += 1,
                None if amount == 0 || Some(amount) == excluded => {}
                None => groups.push(Group { amount, available: 1 }),
            }
        }
        let spare = match indeterminate {
            Indeterminate::None | Indeterminate::One => Vec::new(),
            Indeterminate::Several => self.spare_additions(state, target - state.sum),
        };
        let tolerance = match indeterminate {
            Indeterminate::One => self.range_of_one(),
            Indeterminate::None | Indeterminate::Several => reach(&spare),
        };
        let allowed = (self.allowances[layer] - state.used_amounts).max(0);
        let tolerance = (-allowed).max(*tolerance.start())..=allowed.min(*tolerance.end());
        let mut fuel = FUEL_PER_BREADTH * successors.breadth() + 2 * (groups.len() + spare.len());
        let mut visit = |counts: &[u32], rest: i64, fuel: &mut usize| {
            let mut add_successor = |reserved: &[Group], fuel: &mut usize| {
                let mut node = node.clone();
                for (group, &count) in groups.iter().zip(counts) {
                    let equal = additions().filter(|&index| self.amount(index) == group.amount);
                    equal.take(count as usize).for_each(|index| self.apply(&mut node, index));
                }
                for group in reserved {
                    let ranks = self.available(state, group.amount).take(group.available as usize);
                    ranks.for_each(|rank| self.apply_indeterminate(&mut node, rank));
                }
                node.state.sum = target;
                self.apply(&mut node, observer);
                self.admit(&mut node.state);
                successors.next.push(node);
                *fuel = fuel.saturating_sub(FUEL_PER_SUCCESSOR);
            };
            match indeterminate {
                Indeterminate::None => add_successor(&[], fuel),
                Indeterminate::One if self.available(state, rest).is_empty() => {}
                Indeterminate::One => add_successor(&[Group { amount: rest, available: 1 }], fuel),
                Indeterminate::Several if self.reuses_additions => {
                    // One way is enough, and running out of fuel counts as having found one.
                    let mut left = FUEL_PER_BREADTH * THOROUGH_WIDTH;
                    for_each_choice(&spare, rest, &(0..=0), &mut left, &mut |_, _, left| *left = 0);
                    if left == 0 {
                        add_successor(&[], fuel);
                    }
                }
                Indeterminate::Several => {
                    for_each_choice(&spare, rest, &(0..=0), fuel, &mut |counts, _, fuel| {
                        let taken = spare.iter().zip(counts).filter(|&(_, &count)| count > 0);
                        let taken = taken.map(|(&group, &available)| Group { available, ..group });
                        add_successor(&Vec::from_iter(taken), fuel);
                    });
                }
            }
        };
        for_each_choice(&groups, target - state.sum, &tolerance, &mut fuel, &mut visit);
        successors.is_partial |= fuel == 0;
    }

    /// Returns the ranks of the indeterminate additions of `amount` that can take effect next.
    fn available(&self, state: &State, amount: i64) -> std::ops::Range<u32> {
        self.reserve.available(&state.unused, amount, self.deadline(state))
    }

    /// Returns a range that includes the amount of every indeterminate addition.
    fn range_of_one(&self) -> RangeInclusive<i64> {
        let largest = self.amounts.first().copied().unwrap_or(0);
        match self.check.unit {
            Some(_) => largest.min(0)..=largest.max(0),
            None => -largest.abs()..=largest.abs(),
        }
    }

    /// Returns the indeterminate additions that can take effect next, starting with those in the
    /// direction of `difference`.
    fn spare_additions(&self, state: &State, difference: i64) -> Vec<Group> {
        let fits = |amount: &&i64| self.check.unit.is_none() || amount.abs() <= difference.abs();
        let group =
            |&amount: &i64| Group { amount, available: self.available(state, amount).len() as u32 };
        let mut groups = Vec::from_iter(self.amounts.iter().filter(fits).map(group));
        groups.retain(|group| group.available > 0);
        groups.sort_by_key(|group| (group.amount < 0) != (difference < 0));
        groups
    }
}

impl Space for Choices<'_> {
    type State = State;
    type Past = Trail<u32>;

    fn layers(&self) -> usize {
        self.observers.len()
    }

    fn start(&self) -> Vec<CounterNode> {
        let node = |convention| {
            let (sum, unused) = (self.check.start.sum as i64, self.reserve.all());
            let mut state = State {
                sum,
                convention,
                open: Vec::new(),
                admitted: 0,
                unused,
                used_invocations: 0,
                used_amounts: 0,
                penalty: 0,
            };
            self.admit(&mut state);
            Node { state, past: Trail::default() }
        };
        conventions(self.calls, self.check.start).into_iter().map(node).collect()
    }

    fn expand(
        &self,
        layer: usize,
        mut node: CounterNode,
        successors: &mut Successors<CounterNode>,
    ) {
        // A read of the current sum can go first in any order. If the order of the observers is
        // fixed, that is the next one.
        let is_current = |&index: &u32| {
            let is_next =
                |orders: &[Vec<u32>; 2]| orders[node.state.convention as usize][layer] == index;
            self.calls[index as usize].operation == CounterOperation::Read(node.state.sum.into())
                && self.orders.as_ref().is_none_or(is_next)
        };
        if let Some(read) = node.state.open.iter().copied().rfind(is_current) {
            self.apply(&mut node, read);
            self.admit(&mut node.state);
            return successors.next.push(node);
        }
        if self.amounts.is_empty() || self.allowances[layer] <= node.state.used_amounts {
            return self.expand_with(layer, node, Indeterminate::None, successors);
        }
        if !successors.is_exhaustive {
            successors.is_partial = true;
            let is_thorough = successors.width >= THOROUGH_WIDTH;
            let before = successors.next.len();
            self.expand_with(layer, node.clone(), Indeterminate::None, successors);
            let has_enough = successors.next.len() >= successors.width;
            if (has_enough || successors.next.len() > before) && !is_thorough {
                return;
            }
            self.expand_with(layer, node.clone(), Indeterminate::One, successors);
            // If the additions go in both directions, countless sets of them cancel out.
            let is_done = match is_thorough {
                true => {
                    let is_last_resort = self.orders.is_some() && successors.width > THOROUGH_WIDTH;
                    successors.next.len() > before && !is_last_resort
                }
                false => !successors.next.is_empty(),
            };
            if is_done {
                return;
            }
        }
        self.expand_with(layer, node, Indeterminate::Several, successors);
    }

    fn rate(&self, layer: usize, state: &State) -> Rating {
        let now = i64::from(self.calls[self.observers[layer] as usize].ret);
        let scarcity = SCARCITY_PENALTY.saturating_mul(state.used_invocations) / now;
        Rating::new((&state.open, state.sum), state.penalty + scarcity)
    }

    fn reached(&self, _layer: usize, state: &State) -> u32 {
        self.deadline(state)
    }

    fn refute_near(&self, reached: u32, budget: &Budget) -> Option<u32> {
        self.check.refute_near(self.calls, reached, budget)
    }
}
