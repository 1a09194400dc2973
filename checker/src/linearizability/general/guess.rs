//! One order, mended where it fails: a quick way to a legal order, where there is one.
//!
//! The search decides what happens first, and where that was wrong it undoes everything since. A queue may show only
//! after a thousand operations which of two elements was added first. So here the operations stand in the most
//! likely order from the beginning, by the middles of their intervals. Where one of them is impossible, others before
//! it change places until the order is legal further than before, as in min-conflicts (Minton et al., "Minimizing
//! conflicts", Artificial Intelligence 1992). Orders with few changes are tried first (Harvey & Ginsberg, "Limited
//! discrepancy search", IJCAI 1995).
//!
//! This only finds orders. That there is none is for the search to say.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::facts::Facts;
use super::steps::{Numbered, START, Steps};
use crate::history::NEVER;
use crate::linearizability::budget::{Budget, Meter, Resource};

/// A way to mend a failure.
#[derive(Clone, Copy, Debug)]
enum Effort {
    /// All orders of so many operations before it that differ from this one in so many changes.
    Permute { before: usize, changes: u32, steps: u32 },
    /// Two operations change places, however long ago.
    Swap { steps: u32 },
}

/// What is tried, the cheapest first, with the steps that it may take. These found most orders in the least time
/// for registers, lists and queues (`bench/models`).
const EFFORTS: [Effort; 6] = [
    Effort::Permute { before: 8, changes: 4, steps: 200 },
    Effort::Permute { before: 16, changes: 2, steps: 1_000 },
    Effort::Swap { steps: 10_000 },
    Effort::Permute { before: 16, changes: 9, steps: 150_000 },
    Effort::Swap { steps: 100_000 },
    Effort::Permute { before: 24, changes: 9, steps: 300_000 },
];

/// How many operations after a failure may take part in mending it.
const AFTER: usize = 16;
/// How many operations of unknown outcome may, the last ones.
const LOST: usize = 32;
/// How far apart two operations may be that change places.
const APART: usize = 24;

/// A legal order of these operations, if one is found quickly.
pub(super) fn order(facts: &Facts, states: &mut dyn Numbered, budget: &Budget) -> Option<Vec<u32>> {
    let mut guess = Guess::new(facts, states, budget);
    guess.run().ok()?.then_some(guess.order)
}

struct Guess<'a> {
    facts: &'a Facts,
    steps: Steps<'a>,
    meter: Meter<'a>,
    order: Vec<u32>,
    /// The state before each operation of the order, as far as it is legal, and the last one.
    states: Vec<u32>,
    /// Operations of unknown outcome that are not in the order, by invocation.
    lost: Vec<u32>,
    /// Steps left for the effort at hand.
    left: u32,
}

impl<'a> Guess<'a> {
    fn new(facts: &'a Facts, states: &'a mut dyn Numbered, budget: &'a Budget) -> Self {
        let all = 0..facts.len() as u32;
        let (mut lost, mut order): (Vec<u32>, Vec<u32>) = all.partition(|&op| facts.is_crashed(op));
        // If one returned before another was called, its middle is earlier, too.
        crate::sort::by_key(&mut order, |&op| u64::from(facts.call(op)) + u64::from(facts.ret(op)));
        lost.retain(|&op| !facts.is_read(op));
        Guess {
            facts,
            steps: Steps::new(facts, states),
            meter: budget.meter(),
            states: vec![START],
            order,
            lost,
            left: 0,
        }
    }

    fn run(&mut self) -> Result<bool, Resource> {
        while let Some(&op) = self.order.get(self.states.len() - 1) {
            self.left = u32::MAX;
            match self.step(self.states[self.states.len() - 1], op)? {
                Some(after) => self.states.push(after),
                None if self.mend()? => {}
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Changes the order so that it is legal further than now.
    fn mend(&mut self) -> Result<bool, Resource> {
        for effort in EFFORTS {
            let is_mended = match effort {
                Effort::Permute { before, changes, steps } => {
                    self.left = steps;
                    self.permute(before, changes)?
                }
                Effort::Swap { steps } => {
                    self.left = steps;
                    self.swap()?
                }
            };
            if is_mended {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn step(&mut self, state: u32, op: u32) -> Result<Option<u32>, Resource> {
        self.meter.step()?;
        self.left = self.left.saturating_sub(1);
        self.steps.step(state, op, &mut self.meter)
    }

    /// The first return of the operations from a place on. What was called later cannot stand before them.
    fn first_return(&self, place: usize) -> u32 {
        let mut first = NEVER;
        for &op in &self.order[place..] {
            // All that follow return later than this one was called.
            if self.facts.call(op) > first {
                break;
            }
            first = first.min(self.facts.ret(op));
        }
        first
    }

    /// Looks for another order of the last operations.
    fn permute(&mut self, before: usize, changes: u32) -> Result<bool, Resource> {
        let failed = self.states.len() - 1;
        let first = (failed + 1).saturating_sub(before);
        let end = self.order.len().min(failed + 1 + AFTER);
        let returned = self.first_return(end);
        let lost = self.lost.iter().copied().filter(|&op| self.facts.call(op) < returned);
        let lost: Vec<u32> = lost.rev().take(LOST).collect();
        let completed = end - first;
        let ops = [&self.order[first..end], &lost].concat();
        let is_read = |&op: &u32| self.facts.is_read(op);
        let reads = ops.iter().map(is_read).enumerate().map(|(place, it)| u128::from(it) << place);
        let mut permutation = Permutation {
            times: ops.iter().map(|&op| (self.facts.call(op), self.facts.ret(op))).collect(),
            reads: reads.sum(),
            ops,
            completed: (1 << completed) - 1,
            wanted: (failed + 1 - first) as u32,
            returned,
            chosen: Vec::new(),
            states: vec![self.states[first]],
            tried: FxHashMap::default(),
        };
        if !self.choose(&mut permutation, Chosen { ops: 0, passed: 0, changes })? {
            return Ok(false);
        }
        let Permutation { ops, chosen, states, .. } = permutation;
        let is_left = |place: &usize| !chosen.contains(place);
        let places = chosen.iter().copied().chain((0..completed).filter(is_left));
        let instead: Vec<u32> = places.map(|place| ops[place]).collect();
        self.lost.retain(|op| !instead.contains(op));
        self.order.splice(first..end, instead);
        self.states.truncate(first);
        self.states.extend(states);
        Ok(true)
    }

    /// Lets one operation after the other happen, until there are as many as wanted.
    fn choose(&mut self, all: &mut Permutation, chosen: Chosen) -> Result<bool, Resource> {
        if (chosen.ops & all.completed).count_ones() == all.wanted {
            return Ok(true);
        }
        let state = all.states[all.states.len() - 1];
        if self.left == 0 || !all.is_new(chosen, state) {
            return Ok(false);
        }
        let possible = all.possible(chosen.ops);
        // A read changes nothing. If it is possible now, no order needs it later.
        for place in ones(possible & all.reads) {
            if let Some(after) = self.step(state, all.ops[place])? {
                let ops = chosen.ops | 1 << place;
                return self.go_on(all, place, after, Chosen { ops, ..chosen });
            }
        }
        for place in ones(possible & !all.reads) {
            let bit = 1 << place;
            let passed = chosen.passed | all.completed & !chosen.ops & (bit - 1);
            let is_change = passed != chosen.passed || all.completed & bit == 0;
            let Some(changes) = chosen.changes.checked_sub(is_change.into()) else { continue };
            if let Some(after) = self.step(state, all.ops[place])? {
                let next = Chosen { ops: chosen.ops | bit, passed, changes };
                if self.go_on(all, place, after, next)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn go_on(
        &mut self,
        all: &mut Permutation,
        place: usize,
        after: u32,
        chosen: Chosen,
    ) -> Result<bool, Resource> {
        all.chosen.push(place);
        all.states.push(after);
        let is_found = self.choose(all, chosen)?;
        if !is_found {
            all.chosen.pop();
            all.states.pop();
        }
        Ok(is_found)
    }

    /// Lets two operations change places, the last ones first, or an operation of unknown outcome happen.
    fn swap(&mut self) -> Result<bool, Resource> {
        let failed = self.states.len() - 1;
        let mut returned = self.first_return(failed);
        for first in (0..=failed).rev() {
            for later in first + 1..self.order.len().min(first + 1 + APART) {
                if self.swap_two(first, later)? {
                    return Ok(true);
                }
            }
            returned = returned.min(self.facts.ret(self.order[first]));
            for place in (0..self.lost.len()).rev().take(LOST) {
                let op = self.lost[place];
                let instead = vec![op, self.order[first]];
                if self.facts.call(op) < returned && self.replace(first, first, instead)? {
                    self.lost.remove(place);
                    return Ok(true);
                }
            }
            if self.left == 0 {
                return Ok(false);
            }
        }
        Ok(false)
    }

    /// Lets the operation at `later` happen before the one at `first`, either together with what must precede
    /// the one, or with what must follow the other.
    fn swap_two(&mut self, first: usize, later: usize) -> Result<bool, Resource> {
        let (one, other) = (self.order[first], self.order[later]);
        if self.facts.ret(one) < self.facts.call(other) {
            return Ok(false);
        }
        let between = &self.order[first + 1..later];
        let (earlier, rest): (Vec<u32>, Vec<u32>) =
            between.iter().partition(|&&op| self.facts.ret(op) < self.facts.call(other));
        let sooner = [&earlier[..], &[other, one], &rest].concat();
        let (after, rest): (Vec<u32>, Vec<u32>) =
            between.iter().partition(|&&op| self.facts.ret(one) < self.facts.call(op));
        let later_on = [&rest[..], &[other, one], &after].concat();
        let is_same = sooner == later_on;
        Ok(self.replace(first, later, sooner)?
            || !is_same && self.replace(first, later, later_on)?)
    }

    /// Puts other operations in the place of those from `first` to `last`, if the order is legal further then.
    fn replace(&mut self, first: usize, last: usize, instead: Vec<u32>) -> Result<bool, Resource> {
        let failed = self.states.len() - 1;
        let mut states = vec![self.states[first]];
        for &op in &instead {
            let Some(after) = self.step(states[states.len() - 1], op)? else { return Ok(false) };
            states.push(after);
        }
        for place in last + 1..=failed {
            let state = states[states.len() - 1];
            // The same state at the same place leads to the same failure.
            if state == self.states[place] {
                return Ok(false);
            }
            let Some(after) = self.step(state, self.order[place])? else { return Ok(false) };
            states.push(after);
        }
        self.states.truncate(first);
        self.states.extend(states);
        self.order.splice(first..=last, instead);
        Ok(true)
    }
}

/// Another order of a few operations, as far as it is chosen. Sets of them are bits by their places.
struct Permutation {
    /// First those of the order, then those of unknown outcome.
    ops: Vec<u32>,
    /// When they were called, and returned.
    times: Vec<(u32, u32)>,
    reads: u128,
    /// Those of the order.
    completed: u128,
    /// How many of these must happen.
    wanted: u32,
    /// The first return of all that come later.
    returned: u32,
    chosen: Vec<usize>,
    /// The states before, between and after them.
    states: Vec<u32>,
    /// How many changes were left when a state was met after the same operations, at the most. By a hash of both:
    /// if two have the same, an order may be missed, but none is wrong.
    tried: FxHashMap<u64, u32>,
}

/// What has happened in a permutation.
#[derive(Clone, Copy)]
struct Chosen {
    ops: u128,
    /// Operations that were passed over. It is one change to pass over some, however long.
    passed: u128,
    /// How many more changes there may be.
    changes: u32,
}

impl Permutation {
    /// Whether nothing that is at least as good was tried before.
    fn is_new(&mut self, chosen: Chosen, state: u32) -> bool {
        let left = chosen.changes + 1;
        let met = FxBuildHasher.hash_one((chosen.ops, state));
        let tried = self.tried.entry(met).or_default();
        let is_new = *tried < left;
        *tried = left.max(*tried);
        is_new
    }

    /// What can happen next: it was called before any of the others returned.
    fn possible(&self, chosen: u128) -> u128 {
        let returns = ones(self.completed & !chosen).map(|place| self.times[place].1);
        let returned = returns.min().unwrap_or(NEVER).min(self.returned);
        let open = !chosen & u128::MAX >> (128 - self.ops.len());
        ones(open).filter(|&place| self.times[place].0 < returned).map(|place| 1 << place).sum()
    }
}

/// The places of the bits that are set.
fn ones(mut bits: u128) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let place = bits.trailing_zeros() as usize;
        bits &= bits.wrapping_sub(1);
        (place < 128).then_some(place)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::linearizability::general::search;
    use crate::linearizability::general::steps::States;
    use crate::linearizability::{Limit, Outcome, Problem, Witness, general, verify};
    use crate::model::Specification;
    use crate::recorder::Invocation;
    use crate::{Options, Recorder, SequentialModel, machines};

    /// Random histories of random models, with operations of unknown outcome.
    #[test]
    fn orders_that_are_found_are_legal_and_most_are_found() {
        let (mut found, mut legal) = (0, 0);
        for seed in 0..2_000 {
            let (start, history) = machines::draw(seed);
            for part in history.parts(&start, false, &Arc::new(AtomicBool::new(false))) {
                let (specification, calls) = (&part.specification, &part.calls[..]);
                let problem = Problem { specification, start: &specification.init(), calls };
                let budget = Budget::new(Limit::Steps(u64::MAX), usize::MAX);
                let outcome = general::decide(&problem, &budget, true);
                legal += usize::from(matches!(outcome, Outcome::Linearizable(_)));
                let (facts, operations) = Facts::of(&problem, true);
                let mut states = States::new(&problem, &operations);
                let Some(order) = order(&facts, &mut states, &budget) else { continue };
                found += 1;
                let mut state = specification.init();
                let ids: Vec<_> = order.iter().map(|op| calls[*op as usize].id).collect();
                let times = calls.iter().map(|call| (call.id, call.call, call.ret));
                let replayed = verify(&ids, times, |id| {
                    let call = calls.iter().find(|call| call.id == id).expect("one of them");
                    let after = specification.step(&state, &call.operation);
                    state = after.ok_or("impossible")?;
                    Ok(())
                });
                assert_eq!(replayed, Ok(()), "seed {seed}");
            }
        }
        assert!(found * 100 >= legal * 99, "{found} of {legal} orders were found");
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
    struct Queue(VecDeque<u32>);

    /// Puts a number, or takes one.
    impl SequentialModel for Queue {
        type Op = Option<u32>;
        type Ret = Option<u32>;

        fn step(&self, op: &Option<u32>, ret: Option<&Option<u32>>) -> Vec<Queue> {
            let mut next = self.clone();
            let returned = match op {
                Some(number) => {
                    next.0.push_back(*number);
                    None
                }
                None => next.0.pop_front(),
            };
            if ret.is_none_or(|ret| *ret == returned) { vec![next] } else { vec![] }
        }
    }

    /// Which of two elements was first shows long after both were added. The search, which undoes
    /// its last choice first, does not come to an end here.
    #[test]
    fn a_choice_of_long_ago_is_put_right() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut queue = Queue::default();
        let (mut events, mut done) = (Vec::new(), Vec::new());
        for number in 0..400_u32 {
            let op = rng.random_bool(0.52).then_some(number);
            let taken = if op.is_none() { queue.0.pop_front() } else { None };
            queue.0.extend(op);
            done.push((op, taken));
            // It happens at a hundred times its number; six are under way at a time.
            let at = 1_000 + 100 * number;
            events.push((at - rng.random_range(1..600), number, false));
            events.push((at + rng.random_range(1..600), number, true));
        }
        events.sort_unstable();
        let recorder = Recorder::new();
        let mut calls: Vec<_> = done.iter().map(|_| None).collect();
        for (_, number, is_return) in events {
            let (op, ret) = done[number as usize];
            match calls[number as usize].take() {
                Some(call) if is_return => Invocation::ok(call, ret),
                _ => calls[number as usize] = Some(recorder.client(number.into()).invoke(op)),
            }
        }
        let history = recorder.history();
        let parts = history.parts(&Queue::default(), false, &Arc::default());
        let (specification, calls) = (&parts[0].specification, &parts[0].calls[..]);
        let problem = Problem { specification, start: &specification.init(), calls };
        let (facts, operations) = Facts::of(&problem, true);
        let budget = Budget::new(Options::default().limit, usize::MAX);
        let found = order(&facts, &mut States::new(&problem, &operations), &budget);
        let order = found.expect("an order").iter().map(|&op| calls[op as usize].id).collect();
        assert_eq!(history.certify(&Queue::default(), &Witness { order }), Ok(()));
    }

    /// Seven elements are added at once, then one is taken that nobody added. The steps that the search needs to
    /// see this are enough, however many the guess took.
    #[test]
    fn a_guess_takes_no_steps_from_the_search() {
        let recorder: Recorder<Option<u32>, Option<u32>> = Recorder::new();
        let puts = (0..7).map(|number| recorder.client(number).invoke(Some(number as u32)));
        puts.collect::<Vec<_>>().into_iter().for_each(|put| put.ok(None));
        recorder.client(0).invoke(None).ok(Some(7));
        let history = recorder.history();
        let parts = history.parts(&Queue::default(), false, &Arc::new(AtomicBool::new(false)));
        let (specification, calls) = (&parts[0].specification, &parts[0].calls[..]);
        let problem = Problem { specification, start: &specification.init(), calls };
        let alone = Budget::new(Limit::Steps(u64::MAX), usize::MAX);
        let (facts, operations) = Facts::of(&problem, true);
        let outcome = search::decide(&facts, &mut States::new(&problem, &operations), None, &alone);
        assert!(matches!(outcome, Outcome::Violation { .. }), "{outcome:?}");
        assert!(alone.spent() > 5_000, "{} steps are too few to try a guess", alone.spent());
        let budget = Budget::new(Limit::Steps(alone.spent()), usize::MAX);
        let outcome = general::decide(&problem, &budget, false);
        assert!(matches!(outcome, Outcome::Violation { .. }), "{outcome:?}");
    }
}
