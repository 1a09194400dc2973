//! Searches for a sequentially consistent order of all operations (Lamport, "How to make a
//! multiprocessor computer that correctly executes multiprocess programs", 1979).
//!
//! The problem is NP-complete even when reads-from is known (Gibbons & Korach, "Testing Shared
//! Memories", SIAM J. Comput. 1997, section 3), so the search is bounded.
//!
//! The *goal* is the step that completed first among those not yet in the order. The search follows
//! what the goal waits for until it reaches a step that waits for nothing, and appends that step.
//! So it leaves real time only where results force it to. A step waits for:
//!
//! - the earlier steps of its session;
//! - the goal, if [`RealTime`] applies to the step and the goal completed before its invocation;
//! - one of the remaining writes of the value that it expects, *given* that the others were
//!   overwritten before it;
//! - a read of the version that it would overwrite, *given* that this version precedes it.
//!
//! If some sessions wait only for each other, none of them can be the first to continue. No valid
//! order then satisfies all the precedences that their waits take as given. The search learns this
//! set as a *conflict*, and backs up to the latest write in it, as a SAT solver does. From then on,
//! a write also waits if it would complete a conflict. An empty conflict proves that there is no
//! order, provided that no value is written twice: a read waits only for the latest writes of a
//! repeated value.

use super::prefix::{Precedence, Prefix};
use super::sources::Sources;
use super::step::{RealTime, Step};
use crate::model::budget::{Budget, Resource};

/// The outcome of the search for a sequentially consistent order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::consistency) enum SearchResult {
    /// The indexes of the steps, in a valid order.
    OrderFound(Vec<u32>),
    NoOrder,
    /// The limit on effort was reached.
    GaveUp,
    /// The deadline or the memory limit was reached.
    Stopped(Resource),
}

/// The effort that the search earns for each step of the longest prefix that it has built. A unit
/// of effort is one look at a step or a precedence.
const EFFORT_PER_STEP: usize = 100;

/// Searches for a sequentially consistent order of `steps` that respects `real_time`. Gives up
/// after spending `effort` beyond what its progress has earned.
pub(super) fn run(
    steps: &[Step],
    real_time: RealTime,
    effort: usize,
    budget: &Budget,
) -> SearchResult {
    let mut search = Search::new(steps, real_time);
    let (mut spent, mut longest) = (0, 0);
    while let Some(goal) = search.next_goal() {
        match search.find_ready_step(goal, goal) {
            Some(step) => search.prefix.append(step),
            None => {
                let conflict = search.deadlock_conflict(goal);
                let writes = conflict.iter().map(|precedence| precedence.first);
                let Some(latest) = writes.max_by_key(|write| search.prefix.position(*write)) else {
                    return SearchResult::NoOrder;
                };
                search.back_up_before(latest);
                search.learn(conflict);
            }
        }
        let recent = std::mem::take(&mut search.effort);
        if let Err(limit) = budget.work(recent).and(budget.fits(search.learnt_bytes)) {
            return SearchResult::Stopped(limit);
        }
        spent += recent;
        longest = longest.max(search.prefix.order().len());
        if spent > effort + EFFORT_PER_STEP * longest {
            return SearchResult::GaveUp;
        }
    }
    SearchResult::OrderFound(search.prefix.order().to_vec())
}

struct Search<'a> {
    steps: &'a [Step],
    real_time: RealTime,
    prefix: Prefix<'a>,
    sources: Sources<'a>,
    /// The required steps, by completion. The first `reached_goals` of them are in the prefix.
    goals: Vec<u32>,
    reached_goals: usize,
    /// For each step, its index in `goals`, or `usize::MAX`.
    goal_numbers: Vec<usize>,
    /// For each step, a history position. Real time puts whatever completed before it before the
    /// step.
    not_before: Vec<u32>,
    conflicts: Vec<Vec<Precedence>>,
    /// For each write, the indexes of the conflicts in which it is the first of a precedence.
    conflicts_of: Vec<Vec<usize>>,
    learnt_bytes: usize,
    /// The effort that is not yet accounted for.
    effort: usize,
    /// The heads that the latest walk along the waits has visited, as a list and as flags.
    visited: Vec<u32>,
    is_visited: Vec<bool>,
    /// The steps that the visited heads wait for, and that remain to be followed.
    awaited: Vec<u32>,
    /// The precedences that the waits of the visited heads take as given.
    given: Vec<Precedence>,
}

impl<'a> Search<'a> {
    fn new(steps: &'a [Step], real_time: RealTime) -> Self {
        let mut goals: Vec<u32> =
            (0..steps.len() as u32).filter(|step| steps[*step as usize].is_required).collect();
        crate::common::sort::by_key(&mut goals, |step| steps[*step as usize].ret);
        let mut goal_numbers = vec![usize::MAX; steps.len()];
        for (number, goal) in goals.iter().enumerate() {
            goal_numbers[*goal as usize] = number;
        }
        let mut not_before = Vec::with_capacity(steps.len());
        for session in steps.chunk_by(|one, next| one.process == next.process) {
            let mut position = 0;
            for step in session {
                if real_time.applies_to(step) {
                    position = step.call;
                }
                not_before.push(position);
            }
        }
        Search {
            steps,
            real_time,
            prefix: Prefix::new(steps, real_time),
            sources: Sources::new(steps, real_time),
            goals,
            reached_goals: 0,
            goal_numbers,
            not_before,
            conflicts: Vec::new(),
            conflicts_of: vec![Vec::new(); steps.len()],
            learnt_bytes: 0,
            effort: 0,
            visited: Vec::new(),
            is_visited: vec![false; steps.len()],
            awaited: Vec::new(),
            given: Vec::new(),
        }
    }

    /// Returns the goal, or `None` if the order is complete.
    fn next_goal(&mut self) -> Option<u32> {
        loop {
            let goal = *self.goals.get(self.reached_goals)?;
            if !self.prefix.contains(goal) {
                return Some(goal);
            }
            self.reached_goals += 1;
        }
    }

    /// Follows the waits from `start` to a head that waits for nothing. Returns `None` if there is
    /// none, so that the visited sessions are deadlocked.
    fn find_ready_step(&mut self, start: u32, goal: u32) -> Option<u32> {
        for head in self.visited.drain(..) {
            self.is_visited[head as usize] = false;
        }
        self.given.clear();
        self.awaited.clear();
        self.awaited.push(start);
        while let Some(step) = self.awaited.pop() {
            self.effort += 1;
            let head = self.prefix.head(step);
            if std::mem::replace(&mut self.is_visited[head as usize], true) {
                continue;
            }
            self.visited.push(head);
            let waits = self.wait_for_goal(head, goal)
                || self.wait_for_value(head)
                || self.wait_for_reader(head)
                || self.wait_to_avoid_conflict(head);
            if !waits {
                return Some(head);
            }
        }
        None
    }

    // Each of the next four functions returns whether `head` must wait. If so, it records the steps
    // of which at least one must come first, and the precedences that this takes as given.

    fn wait_for_goal(&mut self, head: u32, goal: u32) -> bool {
        let step = &self.steps[head as usize];
        let waits = self.real_time.applies_to(step) && self.steps[goal as usize].ret < step.call;
        if waits {
            self.awaited.push(goal);
        }
        waits
    }

    fn wait_for_value(&mut self, head: u32) -> bool {
        let step = &self.steps[head as usize];
        if self.prefix.has_expected_value(step) {
            return false;
        }
        let first_awaited = self.awaited.len();
        for &version in self.sources.candidates(step) {
            if !step.is_possible_with(self.prefix.value_of(version)) {
                continue;
            }
            let write = self.prefix.write_of(version);
            match self.prefix.overwriter(version) {
                Some(overwriter) => {
                    self.given.extend(write.map(|first| Precedence { first, second: overwriter }));
                    self.given.push(Precedence { first: overwriter, second: head });
                }
                None => self.awaited.extend(write),
            }
        }
        // Follow the write that completed first before the others.
        let completion = |write: &u32| !self.steps[*write as usize].ret;
        crate::common::sort::by_key(&mut self.awaited[first_awaited..], completion);
        true
    }

    fn wait_for_reader(&mut self, head: u32) -> bool {
        let Step { key, stores: Some(_), .. } = self.steps[head as usize] else { return false };
        let version = self.prefix.current_version(key);
        for &reader in self.sources.certain_readers(version) {
            self.effort += 1;
            if reader != head && !self.prefix.contains(reader) {
                let write = self.prefix.write_of(version);
                self.given.extend(write.map(|first| Precedence { first, second: head }));
                self.awaited.push(reader);
                return true;
            }
        }
        false
    }

    fn wait_to_avoid_conflict(&mut self, head: u32) -> bool {
        for &number in &self.conflicts_of[head as usize] {
            let conflict = &self.conflicts[number];
            let would_hold = |precedence: &Precedence| {
                self.effort += 1;
                match precedence.first == head {
                    true => !self.prefix.contains(precedence.second),
                    false => self.prefix.satisfies(*precedence),
                }
            };
            if conflict.iter().all(would_hold) {
                for &precedence in conflict {
                    match precedence.first == head {
                        true => self.awaited.push(precedence.second),
                        false => self.given.push(precedence),
                    }
                }
                return true;
            }
        }
        false
    }

    /// Returns the conflict that explains the deadlock which the walk from `goal` has found.
    fn deadlock_conflict(&mut self, goal: u32) -> Vec<Precedence> {
        // The waits that only lead into the deadlock are not part of it, so walk again from its far
        // end. That must be a required step, because an order may leave the others waiting.
        let is_required = |head: &u32| self.steps[*head as usize].is_required;
        let start = self.visited.iter().copied().rfind(is_required).unwrap_or(goal);
        self.find_ready_step(start, goal);
        let mut conflict = std::mem::take(&mut self.given);
        conflict.retain(|precedence| !self.always_holds(*precedence));
        conflict.sort_unstable();
        // A write that precedes a step also precedes the rest of that step's session.
        conflict.dedup_by_key(|kept| (kept.first, self.prefix.session(kept.second)));
        conflict.shrink_to_fit();
        conflict
    }

    /// Returns whether session order or real time implies `precedence`.
    fn always_holds(&self, Precedence { first, second }: Precedence) -> bool {
        let is_same_session = self.prefix.session(first) == self.prefix.session(second);
        is_same_session || self.steps[first as usize].ret < self.not_before[second as usize]
    }

    /// Removes `write` and all later steps from the prefix.
    fn back_up_before(&mut self, write: u32) {
        while let Some(step) = self.prefix.pop() {
            self.effort += 1;
            self.reached_goals = self.reached_goals.min(self.goal_numbers[step as usize]);
            if step == write {
                return;
            }
        }
    }

    fn learn(&mut self, conflict: Vec<Precedence>) {
        for precedences in conflict.chunk_by(|one, next| one.first == next.first) {
            self.conflicts_of[precedences[0].first as usize].push(self.conflicts.len());
        }
        self.effort += conflict.len();
        self.learnt_bytes += size_of_val(&conflict) + 2 * size_of_val(conflict.as_slice());
        self.conflicts.push(conflict);
    }
}
