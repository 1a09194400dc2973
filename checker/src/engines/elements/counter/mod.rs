//! Linearizability check for a counter.
//!
//! If all additions have the same amount, only their number matters, and one [`scan`] decides the
//! history. With different amounts, explaining a read is the subset-sum problem. The scan, or bounds
//! on the sum, then find the obvious violations, and a search makes the [`choices`]. Its order is
//! replayed through the model.
//!
//! A read shows the whole state, so a violation can also be proved from the operations since an
//! earlier read alone ([`CounterCheck::since`]).

mod choices;
mod scan;
mod subset_sums;

use super::narrowing::{Selection, select_groups};
use super::search::first_violation::{Answer, Effort, order_or_first_violation};
use super::{OrderOrViolation, run_engine, search};
use crate::history::operation::NEVER;
use crate::model::budget::{Budget, Resource};
use crate::model::objects::counter::{Counter, CounterOperation, ReturnedSum, Sum};
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Specification};
use CounterOperation::{Add, AddAndTell, Read};
use choices::Choices;

type CounterCall = Call<CounterOperation>;

/// Estimated memory use per operation, in bytes, for the scan and for the search.
const SCAN_BYTES_PER_OP: usize = 80;
const SEARCH_BYTES_PER_OP: usize = 160;
/// Limit on the steps of one search, after which the general engine gets its turn: a fixed amount, and
/// an amount per operation.
const SEARCH_STEPS: u64 = 2_000_000;
const SEARCH_STEPS_PER_OP: u64 = 100;
/// The search supports histories whose amounts together, and whose sums, are below this magnitude.
const MAX_MAGNITUDE: i128 = 1 << 56;
/// A proof of a violation tries to start this many reads before it.
const READS_TO_GO_BACK: [usize; 6] = [1, 2, 4, 16, 64, 256];
/// Number of completions after the point at which the search is stuck that such a proof may use.
const COMPLETIONS_TO_LOOK_AHEAD: usize = 128;
/// Shorter violations are not narrowed, because the general shrinker can name their starting state.
const MIN_NARROWED_OPS: usize = 1_000;
/// Limit on the search steps for narrowing a violation.
const NARROWING_STEPS: u64 = 200_000;

/// Checks a counter's history for linearizability. Returns `None` (unsupported) if the search gives
/// up.
pub(crate) fn decide(problem: &Problem<'_, Counter>, budget: &Budget) -> Option<Outcome<Sum>> {
    let calls = problem.calls;
    run_engine(budget, calls.len() * SCAN_BYTES_PER_OP, |_| {
        let check = CounterCheck::new(calls, problem.start);
        let scanned = check.scan(calls);
        let is_uniform = |call: &CounterCall| match call.operation {
            Add(amount) => amount == 0 || Some(amount) == check.unit,
            AddAndTell { .. } => false,
            Read(_) => true,
        };
        if calls.iter().all(is_uniform) {
            return Ok(Some(scanned));
        }
        let proved = scanned.err().map(|stuck| calls[stuck as usize].ret);
        let mut check_prefix = |end, effort| check.search(&prefix(calls, end), effort, budget);
        let found = order_or_first_violation(&completions(calls), proved, &mut check_prefix)?;
        let completing_at = |ret| calls.iter().take_while(|call| call.ret != ret).count() as u32;
        Ok(found.map(|found| found.map_err(completing_at)))
    })
}

/// Returns the operations since a recent read, if they are still a violation. The last completion of
/// `calls` must be the violation.
pub(crate) fn narrow(calls: &[CounterCall], budget: &Budget) -> Option<Vec<CounterCall>> {
    if calls.len() < MIN_NARROWED_OPS {
        return None;
    }
    let (start, budget) = (Sum::default(), &budget.capped(NARROWING_STEPS));
    let check = CounterCheck::new(calls, &start);
    let stuck = calls.iter().filter(|call| call.ret != NEVER).max_by_key(|call| call.ret)?;
    let recent =
        check.recent_periods(calls, stuck.call).find(|recent| check.refutes(recent, budget))?;
    // Each of the other reads is a group of its own.
    let is_other_read =
        |call: &&CounterCall| matches!(call.operation, Read(_)) && call.id != stuck.id;
    let reads = Vec::from_iter(recent.iter().filter(is_other_read).map(|read| read.call));
    let selected = |selection: &Selection| {
        let group =
            |call: &CounterCall| reads.binary_search(&call.call).map_or(0, |at| reads.len() - at);
        let kept = recent.iter().filter(|call| selection.contains(group(call) as u32));
        Vec::from_iter(kept.copied())
    };
    let mut is_violation = |selection: &Selection| check.refutes(&selected(selection), budget);
    Some(selected(&select_groups(reads.len() as u32 + 1, &mut is_violation)))
}

fn amount(operation: CounterOperation) -> i128 {
    match operation {
        Add(amount) | AddAndTell { amount, .. } => amount,
        Read(_) => 0,
    }
}

/// Returns the sum just before `operation`, if its result shows it.
fn observed_sum(operation: CounterOperation, convention: ReturnedSum) -> Option<i128> {
    match (operation, convention) {
        (Add(_), _) => None,
        (Read(sum) | AddAndTell { told: sum, .. }, ReturnedSum::Before) | (Read(sum), _) => {
            Some(sum)
        }
        (AddAndTell { amount, told }, ReturnedSum::After) => Some(told - amount),
    }
}

/// Returns the meanings that the results of additions may have.
fn conventions(calls: &[CounterCall], start: &Sum) -> Vec<ReturnedSum> {
    let has_results = calls.iter().any(|call| matches!(call.operation, AddAndTell { .. }));
    match start.tells {
        None if has_results => vec![ReturnedSum::Before, ReturnedSum::After],
        known => vec![known.unwrap_or(ReturnedSum::Before)],
    }
}

fn completions(calls: &[CounterCall]) -> Vec<u32> {
    let mut completions =
        Vec::from_iter(calls.iter().map(|call| call.ret).filter(|&ret| ret != NEVER));
    completions.sort_unstable();
    completions
}

/// Returns the operations invoked before the position `end`. Those that complete later become
/// indeterminate.
fn prefix(calls: &[CounterCall], end: u32) -> Vec<CounterCall> {
    let cut =
        |call: &CounterCall| Call { ret: if call.ret < end { call.ret } else { NEVER }, ..*call };
    calls.iter().take_while(|call| call.call < end).map(cut).collect()
}

/// Checks parts of one history.
struct CounterCheck<'a> {
    start: &'a Sum,
    /// If all additions go in one direction, the greatest common divisor of their amounts, with their
    /// sign.
    unit: Option<i128>,
}

impl<'a> CounterCheck<'a> {
    fn new(calls: &[CounterCall], start: &'a Sum) -> Self {
        let mut amounts =
            calls.iter().map(|call| amount(call.operation)).filter(|&amount| amount != 0);
        let first = amounts.next().unwrap_or(1);
        let unit = amounts.try_fold(first, |mut unit, mut amount| {
            let has_same_sign = (unit < 0) == (amount < 0);
            while amount != 0 {
                (unit, amount) = (amount, unit % amount);
            }
            has_same_sign.then_some(unit)
        });
        CounterCheck { start, unit }
    }

    /// Finds a violation that needs no search. See [`scan::scan`] for the meaning of the order.
    fn scan(&self, calls: &[CounterCall]) -> OrderOrViolation {
        let Some(unit) = self.unit else {
            let impossible = Counter.first_impossible_call(self.start, calls);
            return impossible.map_or(Ok(Vec::new()), |stuck| Err(stuck as u32));
        };
        let scan = |convention| scan::scan(calls, self.start.sum, unit, convention);
        let progress = |scanned: &OrderOrViolation| match scanned {
            Ok(_) => NEVER,
            Err(stuck) => calls[*stuck as usize].ret,
        };
        let furthest = conventions(calls, self.start).into_iter().map(scan).max_by_key(progress);
        furthest.unwrap_or(Ok(Vec::new()))
    }

    /// Returns whether no sum that the search computes can overflow.
    fn is_searchable(&self, calls: &[CounterCall]) -> bool {
        let amounts: i128 = calls.iter().map(|call| amount(call.operation).abs()).sum();
        let sums =
            calls.iter().filter_map(|call| observed_sum(call.operation, ReturnedSum::Before));
        sums.chain([amounts, self.start.sum]).all(|number| number.abs() < MAX_MAGNITUDE)
    }

    /// Searches for a linearization of `calls`. Running out of steps, time or memory is undecided.
    fn search(
        &self,
        calls: &[CounterCall],
        effort: Effort,
        budget: &Budget,
    ) -> Result<Answer<Vec<u32>>, Resource> {
        if !self.is_searchable(calls) {
            return Ok(Answer::Undecided);
        }
        let own_budget = budget.capped(SEARCH_STEPS + SEARCH_STEPS_PER_OP * calls.len() as u64);
        let mut meter = own_budget.meter();
        meter.reserve(calls.len() * SEARCH_BYTES_PER_OP)?;
        let choices = Choices::new(self, calls, false);
        // The search ignores the results of indeterminate additions, which those of a prefix have.
        let replay = |order: Vec<u32>| {
            let step =
                |sum: Sum, &index: &u32| Counter.step(&sum, &calls[index as usize].operation);
            order.iter().try_fold(*self.start, step).map(|_| order)
        };
        let has_ignored_result =
            |call: &CounterCall| call.ret == NEVER && matches!(call.operation, AddAndTell { .. });
        Ok(match search::solve(&choices, effort, &own_budget).unwrap_or(Answer::Undecided) {
            Answer::Refuted { proved, .. } if calls.iter().any(has_ignored_result) => {
                Answer::Refuted { reached: 0, proved }
            }
            answer => answer.and_then(|solution| replay(choices.order(solution))),
        })
    }

    /// Returns `true` if `calls` are not linearizable even if indeterminate additions can be reused.
    fn refutes(&self, calls: &[CounterCall], budget: &Budget) -> bool {
        let search = || search::solve_exhaustively(&Choices::new(self, calls, true), budget);
        self.scan(calls).is_err()
            || self.is_searchable(calls) && matches!(search(), Ok(Answer::Refuted { .. }))
    }

    /// Returns the position of a completion near `reached` after which `calls` are not linearizable,
    /// if the operations since a recent read prove that.
    fn refute_near(&self, calls: &[CounterCall], reached: u32, budget: &Budget) -> Option<u32> {
        let mut ends = completions(calls);
        ends.retain(|&end| end >= reached);
        ends.truncate(COMPLETIONS_TO_LOOK_AHEAD);
        let calls = prefix(calls, ends.last()? + 1);
        let recent =
            self.recent_periods(&calls, reached).find(|recent| self.refutes(recent, budget))?;
        let later = ends.len() - 1;
        let first =
            ends[..later].partition_point(|end| !self.refutes(&prefix(&recent, end + 1), budget));
        // The binary search only ends before the last completion at one that it has refuted.
        Some(ends[first])
    }

    /// Returns the operations [since](Self::since) ever earlier reads that complete before `position`.
    fn recent_periods(
        &self,
        calls: &[CounterCall],
        position: u32,
    ) -> impl Iterator<Item = Vec<CounterCall>> {
        let reads = calls.iter().rev().filter_map(move |call| match call.operation {
            Read(sum) if call.ret < position => Some((call, sum)),
            _ => None,
        });
        let read = move |count: usize| reads.clone().nth(count - 1);
        READS_TO_GO_BACK
            .into_iter()
            .map_while(read)
            .filter_map(|(read, sum)| self.since(calls, read, sum))
    }

    /// Replaces everything up to `read` by one addition that leads to its `sum`. The additions that
    /// overlap the read may or may not follow it, so they become indeterminate. The result is
    /// linearizable if `calls` are. Returns `None` if no additions could lead to `sum`.
    fn since(
        &self,
        calls: &[CounterCall],
        read: &CounterCall,
        sum: i128,
    ) -> Option<Vec<CounterCall>> {
        let rise = sum - self.start.sum;
        if self.unit.is_some_and(|unit| rise % unit != 0 || rise / unit < 0) {
            return None;
        }
        let overlapping = calls.iter().filter(|call| call.ret > read.call);
        let mut recent =
            Vec::from_iter(overlapping.filter_map(|call| match amount(call.operation) {
                _ if call.call == read.call => Some(read.with_operation(Add(rise))),
                0 if call.call < read.ret || call.ret == NEVER => None,
                amount if call.call < read.ret => {
                    Some(Call { ret: NEVER, ..call.with_operation(Add(amount)) })
                }
                _ => Some(*call),
            }));
        if let Some(unit) = self.unit {
            // Drop the indeterminate additions that would take the counter past every observed sum.
            let sums =
                recent.iter().filter_map(|call| observed_sum(call.operation, ReturnedSum::Before));
            let room = sums.map(|later| (later - sum) * unit.signum()).max().unwrap_or(0);
            let mut totals = rustc_hash::FxHashMap::default();
            recent.retain(|call| {
                let total = totals.entry(amount(call.operation)).or_insert(0);
                *total += if call.ret == NEVER { amount(call.operation).abs() } else { 0 };
                call.ret != NEVER || *total <= room
            });
        }
        Some(recent)
    }
}
