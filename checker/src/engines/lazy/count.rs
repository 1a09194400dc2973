//! Refutes a register's history by counting: a value returns more often than its updates can explain.
//!
//! If an operation X leaves the register at another value than `v`, and an operation Y is invoked
//! after X has completed and sees `v`, then some update stored `v` between them. That update took
//! effect in the *window* from the invocation of X to the completion of Y, so it overlaps the window.
//! The starting state counts as an X.
//!
//! Two windows need different updates if the register certainly held another value between their
//! two Ys. It did if the first Y completed before the second X was invoked. It also did if the first Y
//! is a compare-and-set that replaced `v`, and completed before the second Y was invoked. In a *chain*
//! of windows, each follows the previous one in one of these ways.
//!
//! An update takes effect at most once. So the history is not linearizable if fewer updates of `v`
//! overlap a chain than it has windows. An indeterminate update overlaps every window that ends after
//! its invocation. Only completed operations serve as X or Y, and every update counts even if its own
//! condition cannot hold, so the count errs only towards finding no violation.
//!
//! No verifier checks this proof. The tests compare it with a brute-force search.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::iter::successors;

use rustc_hash::FxHashMap;

use crate::common::sort;
use crate::history::operation::{NEVER, OpId};
use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::objects::cas_register::RegisterOperation;
use crate::model::problem::Shortage;

type Op = Call<RegisterOperation>;

/// Maximum number of acknowledged updates that overlap a window. A window with more is hardly ever
/// part of a proof, and leaving it out keeps the count fast.
const MAX_OVERLAPPING_UPDATES: usize = 8;
/// Number of windows just before a window that are tried as its predecessor, besides the best one.
const MAX_RECENT_WINDOWS: usize = 16;

/// A stretch of the history in which some update stored the value that `observer` saw.
#[derive(Clone, Copy)]
struct Window<'a> {
    /// The operation that left another value, or `None` for the starting state.
    opener: Option<&'a Op>,
    observer: &'a Op,
}

impl Window<'_> {
    fn start(&self) -> u32 {
        self.opener.map_or(0, |opener| opener.call)
    }

    fn end(&self) -> u32 {
        self.observer.ret
    }

    /// Returns whether `later` needs another update than this window.
    fn precedes(&self, later: &Window<'_>) -> bool {
        let replaces_value = self.observer.operation.produces().is_some();
        self.end() < if replaces_value { later.observer.call } else { later.start() }
    }
}

/// The operations that store or see one value.
#[derive(Default)]
struct ValueUses<'a> {
    /// The acknowledged and the indeterminate updates, each in invocation order.
    acknowledged: Vec<&'a Op>,
    indeterminate: Vec<&'a Op>,
    windows: Vec<Window<'a>>,
}

/// The best chain that ends with some window.
#[derive(Clone, Copy)]
struct Chain {
    /// The number of its windows, minus that of the acknowledged updates that overlap them.
    unexplained: isize,
    length: usize,
    /// The index of the window before the last.
    previous: Option<usize>,
}

impl Chain {
    fn is_better_than(&self, other: &Chain) -> bool {
        (self.unexplained, Reverse(self.length)) > (other.unexplained, Reverse(other.length))
    }
}

/// Returns the proof by counting that ends first, if `calls` has one. `start` is the starting state.
/// Without indeterminate operations, the search is fast and nothing is counted.
pub(crate) fn find_shortage<O>(
    start: ValueId,
    calls: &[Call<O>],
    as_register: impl Fn(&O) -> Option<RegisterOperation>,
) -> Option<Shortage> {
    if calls.iter().all(|call| call.ret != NEVER) {
        return None;
    }
    let convert = |call: &Call<O>| Some(call.with_operation(as_register(&call.operation)?));
    let calls: Vec<Op> = calls.iter().map(convert).collect::<Option<_>>()?;
    let uses = uses_of_values(start, &calls);
    let proofs = uses.into_iter().filter_map(|(value, uses)| uses.first_shortage(value));
    proofs.min_by_key(|shortage| shortage.end)
}

/// Returns the value that the register holds after `operation`, if that is known.
fn value_after(operation: &Op) -> Option<ValueId> {
    operation.operation.produces().or(operation.operation.needs())
}

fn uses_of_values(start: ValueId, calls: &[Op]) -> FxHashMap<ValueId, ValueUses<'_>> {
    let mut completions: Vec<&Op> =
        calls.iter().filter(|call| value_after(call).is_some()).collect();
    sort::by_key(&mut completions, |call| call.ret);
    let mut completions = completions.into_iter().peekable();
    // Of the completed operations, the one that was invoked last, and the last with another value.
    let mut latest: Option<&Op> = None;
    let mut latest_other: Option<&Op> = None;
    let mut uses: FxHashMap<ValueId, ValueUses<'_>> = FxHashMap::default();
    for call in calls {
        while let Some(completed) = completions.next_if(|completed| completed.ret < call.call) {
            let is_other = latest.is_some_and(|known| value_after(known) != value_after(completed));
            let is_later =
                |known: Option<&Op>| known.is_none_or(|known| known.call < completed.call);
            if is_later(latest) {
                latest_other = if is_other { latest } else { latest_other };
                latest = Some(completed);
            } else if is_other && is_later(latest_other) {
                latest_other = Some(completed);
            }
        }
        if let Some(value) = call.operation.produces() {
            let uses = uses.entry(value).or_default();
            match call.ret {
                NEVER => uses.indeterminate.push(call),
                _ => uses.acknowledged.push(call),
            }
        }
        if let Some(value) = call.operation.needs().filter(|_| call.ret != NEVER) {
            let opener = latest.filter(|known| value_after(known) != Some(value)).or(latest_other);
            if opener.is_some() || value != start {
                uses.entry(value).or_default().windows.push(Window { opener, observer: call });
            }
        }
    }
    uses
}

impl<'a> ValueUses<'a> {
    /// Finds the first window at which some chain has too few updates, by dynamic programming.
    fn first_shortage(&self, value: ValueId) -> Option<Shortage> {
        let mut windows = self.windows_with_updates();
        sort::by_key(&mut windows, |(window, _)| window.end());
        let mut chains: Vec<Chain> = Vec::with_capacity(windows.len());
        // For each window, the index of the best chain that ends with it or earlier.
        let mut best_so_far: Vec<usize> = Vec::with_capacity(windows.len());
        for (index, (window, updates)) in windows.iter().enumerate() {
            let ended_by =
                |position: u32| windows.partition_point(|(other, _)| other.end() < position);
            let best_earlier = best_so_far[..ended_by(window.start())].last().copied();
            let recent = (0..ended_by(window.observer.call)).rev().take(MAX_RECENT_WINDOWS);
            let mut chain =
                Chain { unexplained: 1 - updates.len() as isize, length: 1, previous: None };
            for previous in recent.chain(best_earlier) {
                let (earlier, _) = &windows[previous];
                // An update that was invoked before `earlier` ended overlaps it, and is already counted.
                let new_updates =
                    updates.iter().filter(|update| update.call > earlier.end()).count();
                let longer = Chain {
                    unexplained: chains[previous].unexplained + 1 - new_updates as isize,
                    length: chains[previous].length + 1,
                    previous: Some(previous),
                };
                if earlier.precedes(window) && longer.is_better_than(&chain) {
                    chain = longer;
                }
            }
            let best = best_so_far.last().filter(|best| !chain.is_better_than(&chains[**best]));
            best_so_far.push(best.copied().unwrap_or(index));
            chains.push(chain);
            let indeterminate = invoked_before(&self.indeterminate, window.end());
            if chain.unexplained > indeterminate.len() as isize {
                let indices = successors(Some(index), |index| chains[*index].previous);
                let chain: Vec<_> = indices.map(|index| &windows[index]).collect();
                return Some(shortage(value, &chain, indeterminate));
            }
        }
        None
    }

    /// Returns the windows that few acknowledged updates overlap, each with those updates.
    fn windows_with_updates(&self) -> Vec<(Window<'a>, Vec<&'a Op>)> {
        let mut windows = Vec::new();
        // The updates that are pending at the start of the window. The starts never decrease.
        let mut pending: Vec<&Op> = Vec::new();
        let mut later = &self.acknowledged[..];
        for window in &self.windows {
            let begun = invoked_before(later, window.start());
            later = &later[begun.len()..];
            pending.extend(begun);
            pending.retain(|update| update.ret > window.start());
            let inside = invoked_before(later, window.end());
            if pending.len() + inside.len() <= MAX_OVERLAPPING_UPDATES {
                windows.push((*window, [&pending, inside].concat()));
            }
        }
        windows
    }
}

fn invoked_before<'s, 'a>(calls: &'s [&'a Op], position: u32) -> &'s [&'a Op] {
    &calls[..calls.partition_point(|call| call.call < position)]
}

/// Builds the proof from a `chain` of windows with their acknowledged updates, the last one first.
fn shortage(value: ValueId, chain: &[&(Window<'_>, Vec<&Op>)], indeterminate: &[&Op]) -> Shortage {
    let mut updates: BTreeSet<OpId> = indeterminate.iter().map(|update| update.id).collect();
    let mut observers = Vec::new();
    let mut openers = Vec::new();
    for (window, acknowledged) in chain.iter().rev() {
        updates.extend(acknowledged.iter().map(|update| update.id));
        observers.push(window.observer.id);
        openers.push(window.opener.map(|opener| opener.id));
    }
    let (last, _) = chain[0];
    Shortage {
        value,
        end: last.end(),
        observers,
        openers,
        updates,
        indeterminate: indeterminate.len(),
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::engines::{brute, general};
    use crate::history::operation::{NEVER, OpId};
    use crate::history::value::intern::ValueId;
    use crate::model::Specification;
    use crate::model::budget::Budget;
    use crate::model::objects::cas_register::{CasRegister, RegisterOperation};
    use crate::model::problem::{Outcome, Problem};
    use crate::thorough::cases;

    /// Returns operations on few values, most of which follow each other, so that chains arise.
    fn random_calls(count: usize, rng: &mut ChaCha8Rng) -> Vec<Op> {
        let values = rng.random_range(2..4);
        let value = |rng: &mut ChaCha8Rng| ValueId(rng.random_range(0..values));
        let call = |number: u32| {
            let operation = match rng.random_range(0..10) {
                0..4 => RegisterOperation::Read(value(rng)),
                4..7 => RegisterOperation::Write(value(rng)),
                7..9 => RegisterOperation::Cas(value(rng), value(rng)),
                _ => RegisterOperation::CasMismatch(value(rng)),
            };
            let overlapped = [0, 0, 0, 1, 1, 2, 5][rng.random_range(0..7)];
            let times_out = operation.produces().is_some() && rng.random_bool(0.5);
            let ret = if times_out { NEVER } else { 100 * (number + overlapped) + 1 + number };
            Call { id: OpId(number), operation, call: 100 * number, ret }
        };
        (0..count as u32).map(call).collect()
    }

    #[test]
    #[ignore = "slow tier"]
    fn a_million_small_histories_agree_with_brute_force() {
        assert_agrees_with_brute_force(1_000_000..2_000_000);
    }

    #[test]
    fn small_histories_agree_with_brute_force() {
        assert_agrees_with_brute_force(0..20_000);
    }

    /// Simulates a register whose reads sometimes return any value, for chains that are too long for
    /// brute force.
    #[test]
    fn longer_histories_agree_with_the_general_search() {
        let mut long_chains = 0;
        for seed in 0..cases(100_000) {
            let rng = &mut ChaCha8Rng::seed_from_u64(seed);
            let mut calls = random_calls(30, rng);
            let start = ValueId(0);
            let mut state = start;
            for call in &mut calls {
                let next = CasRegister::plain().step(&state, &call.operation);
                match next {
                    Some(next) if call.ret != NEVER || rng.random() => state = next,
                    None if call.ret != NEVER && rng.random_bool(0.6) => {
                        call.operation = RegisterOperation::Read(state);
                    }
                    _ => {}
                }
            }
            let Some(shortage) = find_shortage(start, &calls, |operation| Some(*operation)) else {
                continue;
            };
            let problem =
                Problem { specification: &CasRegister::plain(), start: &start, calls: &calls };
            let outcome = general::decide(&problem, &Budget::unlimited(), false);
            assert!(
                matches!(outcome, Outcome::Violation { stuck, .. } if calls[stuck as usize].ret <= shortage.end),
                "seed {seed}: {shortage:?}, but {outcome:?}"
            );
            long_chains += u64::from(shortage.observers.len() > 2);
        }
        assert!(long_chains > cases(100_000) / 100, "only {long_chains} chains");
    }

    fn assert_agrees_with_brute_force(seeds: std::ops::Range<u64>) {
        let start = ValueId(0);
        let mut long_chains = 0;
        for seed in seeds.clone() {
            let calls = random_calls(brute::LIMIT, &mut ChaCha8Rng::seed_from_u64(seed));
            let Some(shortage) = find_shortage(start, &calls, |operation| Some(*operation)) else {
                continue;
            };
            let invoked = calls.iter().filter(|call| call.call < shortage.end);
            let pending_as_indeterminate = |call: &Op| Call {
                ret: if call.ret > shortage.end { NEVER } else { call.ret },
                ..*call
            };
            let prefix: Vec<Op> = invoked.map(pending_as_indeterminate).collect();
            let verdict = brute::linearizable_from(&CasRegister::plain(), &start, &prefix);
            assert_eq!(verdict, Some(false), "seed {seed}: {shortage:?} in {calls:#?}");
            assert!(shortage.updates.len() < shortage.observers.len(), "seed {seed}: {shortage:?}");
            long_chains += u64::from(shortage.observers.len() > 1);
        }
        assert!(long_chains > (seeds.end - seeds.start) / 100, "only {long_chains} chains");
    }
}
