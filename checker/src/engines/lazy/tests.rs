//! Tests the register search against a naive reference implementation. Some cases pause the search
//! very early, so that the relaxed searches of recent events run even on small histories.

use rand::{Rng, RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashSet;

use super::preprocess::PreparedHistory;
use super::search::{IndeterminateUse, RegisterSearch, SearchStart, SearchStatus};
use super::solve::{PauseSettings, search_relaxed_from, solve};
use crate::engines::brute;
use crate::history::operation::{NEVER, OpId};
use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::budget::{Budget, Limit};
use crate::model::objects::cas_register::{CasRegister, RegisterOperation};
use crate::model::problem::Outcome;
use crate::thorough::cases;
use RegisterOperation::{Cas, CasMismatch, Read, ReadUnknown, Write};

type Calls = Vec<Call<RegisterOperation>>;

/// Number of random histories.
const CASES: u64 = cases(100_000);

const START_VALUE: ValueId = ValueId(0);

/// Reference implementation of a register.
fn reference_step(state: ValueId, operation: RegisterOperation) -> Option<ValueId> {
    match operation {
        Read(value) => (state == value).then_some(value),
        ReadUnknown => Some(state),
        Write(value) => Some(value),
        Cas(expected, new) => (state == expected).then_some(new),
        CasMismatch(expected) => (state != expected).then_some(state),
    }
}

/// Reference implementation: returns `true` if `calls` is linearizable, by exploring every
/// combination of linearized operations and register value.
fn is_linearizable_by_reference(calls: &[Call<RegisterOperation>]) -> bool {
    let completed = (0..calls.len()).filter(|&index| calls[index].ret != NEVER);
    let goal: u32 = completed.map(|index| 1 << index).sum();
    let (mut known, mut open) = (FxHashSet::default(), vec![(0u32, START_VALUE)]);
    while let Some((done, state)) = open.pop() {
        if done & goal == goal {
            return true;
        }
        let rest = || (0..calls.len()).filter(move |index| done >> index & 1 == 0);
        let deadline = rest().map(|index| calls[index].ret).min().unwrap_or(NEVER);
        for index in rest().filter(|&index| calls[index].call < deadline) {
            if let Some(next) = reference_step(state, calls[index].operation)
                && known.insert((done | 1 << index, next))
            {
                open.push((done | 1 << index, next));
            }
        }
    }
    false
}

/// Returns the first operation whose completion makes the history non-linearizable, if there is
/// one.
fn first_violation(calls: &Calls) -> Option<u32> {
    let mut returns: Vec<u32> = (0..calls.len() as u32).collect();
    returns.retain(|&index| calls[index as usize].ret != NEVER);
    returns.sort_unstable_by_key(|&index| calls[index as usize].ret);
    returns.into_iter().find(|&index| {
        let position = calls[index as usize].ret;
        let invoked = calls.iter().filter(|call| call.call < position);
        let cut = invoked
            .map(|call| Call { ret: if call.ret > position { NEVER } else { call.ret }, ..*call });
        !is_linearizable_by_reference(&cut.collect::<Calls>())
    })
}

/// Verifies that `order` is a linearization of `calls`.
fn verify_linearization(calls: &Calls, order: &[u32]) -> Result<(), String> {
    let (mut state, mut latest, mut seen) = (START_VALUE, 0, vec![false; calls.len()]);
    for &index in order {
        let call = &calls[index as usize];
        if std::mem::replace(&mut seen[index as usize], true) {
            return Err(format!("{index} appears twice"));
        }
        if call.ret < latest {
            return Err(format!("{index} violates real-time order"));
        }
        latest = latest.max(call.call);
        state = reference_step(state, call.operation)
            .ok_or(format!("{index} is illegal at {state:?}"))?;
    }
    let missing = (0..calls.len()).find(|&index| !seen[index] && calls[index].ret != NEVER);
    missing.map_or(Ok(()), |index| Err(format!("{index} is missing")))
}

/// Parameters for generating a random history.
#[derive(Clone, Copy, Debug)]
struct HistoryParameters {
    operations: usize,
    values: u32,
    /// Number of reads, writes and failed compare-and-sets per ten operations. The rest are
    /// successful compare-and-sets.
    reads: u32,
    writes: u32,
    mismatches: u32,
    /// Percentage of operations that never return.
    indeterminate: u32,
    /// Size of the blocks in which events are shuffled, which bounds how long an operation is
    /// pending.
    reach: usize,
}

fn random_operation(parameters: HistoryParameters, rng: &mut impl Rng) -> RegisterOperation {
    let (kind, value) = (rng.random_range(0..10), ValueId(rng.random_range(0..parameters.values)));
    let (writes, mismatches) = (
        parameters.reads + parameters.writes,
        parameters.reads + parameters.writes + parameters.mismatches,
    );
    match kind {
        0 if rng.random_bool(0.1) => ReadUnknown,
        kind if kind < parameters.reads => Read(value),
        kind if kind < writes => Write(value),
        kind if kind < mismatches => CasMismatch(value),
        _ => Cas(value, ValueId(rng.random_range(0..parameters.values))),
    }
}

/// Generates operations with random intervals. In most histories, the results come from a simulated
/// register.
fn random_history(parameters: HistoryParameters, rng: &mut ChaCha8Rng) -> Calls {
    let mut ends: Vec<usize> = (0..2 * parameters.operations).collect();
    for window in ends.chunks_mut(parameters.reach) {
        window.shuffle(rng);
    }
    let mut calls: Calls = ends
        .chunks(2)
        .map(|pair| Call {
            id: OpId(0),
            operation: random_operation(parameters, rng),
            call: 1 + pair[0].min(pair[1]) as u32,
            ret: 1 + pair[0].max(pair[1]) as u32,
        })
        .collect();
    calls.sort_unstable_by_key(|call| call.call);
    let is_simulated = rng.random_bool(0.7);
    if is_simulated {
        simulate_results(&mut calls, rng);
    }
    for call in &mut calls {
        if rng.random_range(0..100) < parameters.indeterminate {
            call.ret = NEVER;
        }
    }
    if is_simulated && rng.random_bool(0.6) {
        let index = rng.random_range(0..calls.len());
        calls[index].operation = random_operation(parameters, rng);
    }
    for (index, call) in calls.iter_mut().enumerate() {
        call.id = OpId(index as u32);
    }
    calls
}

/// Sets the results of reads and compare-and-sets by simulating a register.
fn simulate_results(calls: &mut Calls, rng: &mut ChaCha8Rng) {
    let mut points: Vec<(u32, usize)> = (0..calls.len())
        .map(|index| (rng.random_range(calls[index].call * 4..calls[index].ret * 4), index))
        .collect();
    points.sort_unstable();
    let mut state = START_VALUE;
    for (_, index) in points {
        let operation = &mut calls[index].operation;
        *operation = match *operation {
            Read(_) => Read(state),
            Cas(expected, new) if expected != state => match rng.random_bool(0.5) {
                true => CasMismatch(expected),
                false => Cas(state, new),
            },
            CasMismatch(expected) if expected == state => Read(state),
            other => other,
        };
        state = reference_step(state, *operation).expect("possible");
    }
}

/// Formats `calls` with one line per operation.
fn format_calls(calls: &Calls) -> String {
    let line = |call: &Call<RegisterOperation>| {
        let ret = if call.ret == NEVER { "…".to_owned() } else { call.ret.to_string() };
        format!("\n  [{}, {ret}] {:?}", call.call, call.operation)
    };
    calls.iter().map(line).collect()
}

fn check_against_oracle(calls: &Calls, tuning: PauseSettings, context: &str) -> bool {
    let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 30);
    match solve(&prepare_history(calls), tuning, &budget).expect("in budget") {
        Outcome::Linearizable(order) => {
            verify_linearization(calls, &order).unwrap_or_else(|error| {
                panic!("{context}: {error}: {order:?} of {}", format_calls(calls))
            });
            true
        }
        Outcome::Violation { stuck, .. } => {
            assert_eq!(Some(stuck), first_violation(calls), "{context}: {}", format_calls(calls));
            false
        }
        Outcome::Exhausted { resource, .. } => panic!("{context}: {resource}"),
    }
}

fn random_parameters(rng: &mut ChaCha8Rng) -> HistoryParameters {
    let reads = rng.random_range(1..6);
    let writes = rng.random_range(0..=(10 - reads));
    let mismatches = if rng.random_bool(0.5) { 0 } else { rng.random_range(0..3) };
    HistoryParameters {
        operations: rng.random_range(1..=12),
        values: rng.random_range(1..6),
        reads,
        writes,
        mismatches,
        indeterminate: [0, 10, 40][rng.random_range(0..3)],
        reach: rng.random_range(4..=24),
    }
}

#[test]
fn the_search_agrees_with_the_reference_implementation() {
    let mut valid = 0;
    for seed in 0..CASES {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let parameters = random_parameters(&mut rng);
        let calls = random_history(parameters, &mut rng);
        let (reach, patience) = (rng.random_range(1..4), rng.random_range(1..8));
        let tuning = match rng.random_range(0..3) {
            0 => PauseSettings::default(),
            1 => PauseSettings { steps: seed % 2, reach, ..PauseSettings::default() },
            _ => PauseSettings { steps: 100, reach, patience },
        };
        let context = format!("seed {seed} of {parameters:?} with {tuning:?}");
        valid += u64::from(check_against_oracle(&calls, tuning, &context));
    }
    assert!(
        valid > CASES / 10 && valid < CASES - CASES / 10,
        "{valid} of {CASES} are valid: too unbalanced"
    );
}

fn prepare_history(calls: &Calls) -> PreparedHistory {
    let plan =
        PreparedHistory::new(START_VALUE, calls, |&it| Some(it), &mut Budget::unlimited().meter());
    plan.expect("in budget").expect("a register")
}

#[test]
fn a_relaxed_search_reports_only_real_violations() {
    let (mut refuted, mut only_by_counting) = (0, 0);
    for seed in 0..CASES / 2 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let parameters = HistoryParameters {
            operations: rng.random_range(5..=11),
            indeterminate: 30,
            ..random_parameters(&mut rng)
        };
        let calls = random_history(
            HistoryParameters { reach: rng.random_range(2..=8), ..parameters },
            &mut rng,
        );
        let plan = prepare_history(&calls);
        if plan.kinds.is_empty() {
            continue;
        }
        let first_violation = first_violation(&calls).map_or(NEVER, |op| calls[op as usize].ret);
        let oracle = brute::linearizable_from(&CasRegister::plain(), &START_VALUE, &calls);
        let budget = Budget::unlimited();
        let first = RegisterSearch::new(&plan, NEVER, SearchStart::at_history_start, &budget);
        let first = first.expect("in budget");
        for from in 0..plan.events.len() {
            let refutes = |indeterminate| {
                let found =
                    search_relaxed_from(&first, from, NEVER, indeterminate, 1 << 40, &budget);
                let (progress, upper) = found.expect("in budget");
                let refutes = progress == SearchStatus::Refuted;
                assert!(
                    !refutes || first_violation <= upper && oracle != Some(true),
                    "seed {seed}, {indeterminate:?} from event {from}: {}",
                    format_calls(&calls)
                );
                refutes
            };
            let (repeatedly, once) =
                (refutes(IndeterminateUse::Repeatedly), refutes(IndeterminateUse::Once));
            assert!(once || !repeatedly, "seed {seed} from event {from}: {}", format_calls(&calls));
            refuted += u64::from(repeatedly);
            only_by_counting += u64::from(once && !repeatedly);
        }
    }
    assert!(refuted > CASES / 10 && only_by_counting > 0, "{refuted}, {only_by_counting}");
}
