//! Finds a sequential order of register operations, even if values repeat.
//!
//! One order that respects every session and explains every read proves sequential consistency, and
//! with it the causal models, PRAM and coherence. It also shows which write each read may have
//! returned. Every order is replayed before it is used, so a wrong guess of the search can only
//! leave a guarantee undecided.
//!
//! | module | contents |
//! |---|---|
//! | `step` | operations as atomic steps |
//! | `search` | the search for an order |
//! | `prefix`, `sources` | the state of the search, and its index of reads and writes |

mod prefix;
pub(crate) mod search;
mod sources;
pub(crate) mod step;

use rustc_hash::{FxHashMap, FxHashSet};

use super::objects::{Object, OperationSpan};
use crate::common::sort;
use crate::history::operation::{NEVER, OpId};
use crate::history::value::intern::ValueId;
use crate::model::Call;
use crate::model::budget::Budget;
use crate::model::objects::cas_register::{CasRegister, RegisterOperation};
use crate::model::problem::Problem;
use crate::verifier::{self, ClientStep};
use search::SearchResult;
use step::{INITIAL, RealTime, Step};

/// The effort allowed for a search whose failure decides nothing.
const QUICK_EFFORT: usize = 20_000;
/// The search steps allowed for linearizing a register: a base amount, and an amount per operation.
const LINEARIZATION_STEPS: (u64, u64) = (100_000, 200);

/// For each read or compare-and-set of a register, the index of the write that it observed in some
/// order, or `None` for the initial value.
pub(super) type GuessedSources = FxHashMap<OpId, Option<usize>>;

/// Searches for a sequential order of `steps`, with `effort` beyond what is linear in their number.
pub(super) fn find_order(
    steps: &[Step],
    real_time: RealTime,
    effort: usize,
    budget: &Budget,
) -> SearchResult {
    match search::run(steps, real_time, effort, budget) {
        SearchResult::OrderFound(order) if !is_valid_order(steps, &order) => SearchResult::GaveUp,
        result => result,
    }
}

/// Returns whether a search of linear cost finds a sequential order of `steps`. Most stores apply
/// writes in real time, which leaves few choices, so it tries such orders first.
pub(super) fn has_quick_order(steps: &[Step], budget: &Budget) -> bool {
    let mut attempts = [RealTime::Writes, RealTime::Ignored].into_iter();
    attempts.any(|real_time| quick_order(steps, real_time, budget).is_some())
}

/// Returns a sequential order of `steps` whichever values repeat, if one is found quickly.
pub(super) fn easy_order(steps: &[Step], budget: &Budget) -> Option<Vec<u32>> {
    let mut attempts = [RealTime::Writes, RealTime::Ignored].into_iter();
    let found = attempts.find_map(|real_time| quick_order(steps, real_time, budget));
    found.or_else(|| combined_linearizations(steps, budget))
}

/// Combines the linearizations of all registers into one order (Herlihy & Wing 1990, theorem 1). That
/// keeps each session's order only if real time does, which equal times can prevent.
fn combined_linearizations(steps: &[Step], budget: &Budget) -> Option<Vec<u32>> {
    let mut by_key: Vec<u32> = (0..steps.len() as u32).collect();
    sort::by_key(&mut by_key, |number| steps[*number as usize].key);
    let mut points: Vec<(u32, u32)> = Vec::with_capacity(steps.len());
    for numbers in
        by_key.chunk_by(|one, next| steps[*one as usize].key == steps[*next as usize].key)
    {
        let register: Vec<Step> =
            numbers.iter().map(|number| Step { key: 0, ..steps[*number as usize] }).collect();
        let mut now = 0;
        for index in linearization(&register, budget)? {
            now = now.max(register[index as usize].call);
            points.push((now, numbers[index as usize]));
        }
    }
    sort::by_key(&mut points, |(point, _)| *point);
    let order: Vec<u32> = points.into_iter().map(|(_, number)| number).collect();
    is_valid_order(steps, &order).then_some(order)
}

/// Returns guesses of the writes that the reads of `register` returned. Each comes from an order in
/// which the writes respect real time, and is computed on demand.
pub(super) fn guess_sources(
    register: &Object<'_>,
    budget: &Budget,
) -> impl Iterator<Item = GuessedSources> {
    let steps = steps_of(std::slice::from_ref(register), Refusals::Ignored);
    let attempts = [Some(RealTime::WritesAndFinalReads), Some(RealTime::Writes), None];
    attempts.into_iter().filter_map(move |attempt| {
        let order = match attempt {
            Some(real_time) => quick_order(&steps, real_time, budget),
            None => linearization(&steps, budget),
        };
        let (mut sources, mut latest) = (GuessedSources::default(), None);
        for step in order?.into_iter().map(|step| &steps[step as usize]) {
            if step.expects.is_some() {
                sources.insert(step.id, latest);
            }
            if step.stores.is_some() {
                let writes = &register.writes;
                latest = Some(writes.partition_point(|write| write.span.call < step.call));
            }
        }
        Some(sources)
    })
}

fn quick_order(steps: &[Step], real_time: RealTime, budget: &Budget) -> Option<Vec<u32>> {
    // The little work that is allowed after the deadline goes to finding violations.
    if budget.is_exhausted() {
        return None;
    }
    match find_order(steps, real_time, QUICK_EFFORT, &budget.for_object(steps.len())) {
        SearchResult::OrderFound(order) => Some(order),
        SearchResult::NoOrder | SearchResult::GaveUp | SearchResult::Stopped(_) => None,
    }
}

/// Returns a linearization of the `steps` of one register, if the engines find one quickly.
fn linearization(steps: &[Step], budget: &Budget) -> Option<Vec<u32>> {
    // The engines expect every written value to have an ordinary ID.
    let values =
        steps.iter().flat_map(|step| [step.expects, step.stores, step.differs_from]).flatten();
    let largest = values.filter(|value| *value != INITIAL).map(|value| value.0).max();
    let start = ValueId(largest.unwrap_or(0) + 1);
    let ordinary = |value| if value == INITIAL { start } else { value };
    let mut calls = Vec::with_capacity(steps.len());
    for (number, step) in (0u32..).zip(steps) {
        let operation = match (step.expects.map(ordinary), step.stores.map(ordinary)) {
            (Some(expected), Some(new)) => RegisterOperation::Cas(expected, new),
            (Some(value), None) => RegisterOperation::Read(value),
            (None, Some(value)) => RegisterOperation::Write(value),
            (None, None) => step
                .differs_from
                .map(ordinary)
                .map_or(RegisterOperation::ReadUnknown, RegisterOperation::CasMismatch),
        };
        calls.push(Call { id: OpId(number), operation, call: step.call, ret: step.ret });
    }
    sort::by_key(&mut calls, |call| call.call);
    let problem = Problem { specification: &CasRegister::plain(), start: &start, calls: &calls };
    let (base, each) = LINEARIZATION_STEPS;
    let budget = budget.capped(base + each * calls.len() as u64);
    let order = crate::engines::decide(&problem, &budget).into_order();
    let order = order.filter(|order| problem.is_solved_by(order))?;
    let order: Vec<u32> = order.into_iter().map(|call| calls[call as usize].id.0).collect();
    is_valid_order(steps, &order).then_some(order)
}

/// Returns whether `order` contains every required step, respects each session, and explains every
/// value that a step expects.
fn is_valid_order(steps: &[Step], order: &[u32]) -> bool {
    let mut values = vec![INITIAL; step::key_count(steps)];
    // Real time does not count, so all steps are concurrent.
    let call_at = |index: usize| {
        let step = &steps[index];
        Some(Call {
            id: step.id,
            operation: step,
            call: 0,
            ret: if step.is_required { 0 } else { NEVER },
        })
    };
    let replayed = verifier::verify(order.iter().copied(), steps.len(), call_at, |step| {
        let value = &mut values[step.key as usize];
        if !step.is_possible_with(*value) {
            return Err(format!("{value:?}"));
        }
        *value = step.stores.unwrap_or(*value);
        Ok(())
    });
    let of_client = |&number: &u32| ClientStep {
        process: steps[number as usize].process,
        number,
        may_be_late: false,
    };
    replayed.is_ok() && verifier::keeps_client_order(order.iter().map(of_client))
}

/// Whether the steps include the conditions that [refusals](super::objects::Refusal) reveal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusals {
    Checked,
    Ignored,
}

/// Returns the reads and writes of `registers`.
pub(super) fn steps_of(registers: &[Object<'_>], refusals: Refusals) -> Vec<Step> {
    let mut steps = Vec::new();
    for (key, register) in (0u32..).zip(registers) {
        // Until a register is written, `nil` also stands for its named initial value. The steps
        // cannot express that if `nil` is written too.
        let has_deletes = !register.writers(ValueId::NIL).is_empty();
        let is_ambiguous =
            |value| value == ValueId::NIL && has_deletes && !register.is_initial(ValueId::NIL);
        let named = |value| if register.is_initial(value) { INITIAL } else { value };
        let read_as =
            |value| if value == ValueId::NIL && !has_deletes { INITIAL } else { named(value) };
        let step = |span: OperationSpan, expects: Option<ValueId>, stores: Option<ValueId>| Step {
            id: span.id,
            process: span.process,
            key,
            call: span.call,
            ret: span.ret,
            expects: expects.map(named),
            differs_from: None,
            stores: stores.map(named),
            is_required: span.is_acknowledged,
            is_final_read: false,
        };
        let mut refused = FxHashSet::default();
        for refusal in register.refusals.iter().filter(|_| refusals == Refusals::Checked) {
            refused.insert(refusal.span.id);
            steps.push(match refusal.expected {
                Some(expected) => {
                    Step { differs_from: Some(named(expected)), ..step(refusal.span, None, None) }
                }
                None => step(refusal.span, Some(ValueId::NIL), None),
            });
        }
        for write in register.writes.iter().filter(|write| !refused.contains(&write.span.id)) {
            steps.push(step(write.span, write.found, Some(write.value)));
        }
        for read in register.reads.iter().filter(|read| !is_ambiguous(read.value())) {
            let expects = Some(read_as(read.value()));
            steps.push(Step {
                is_final_read: read.is_final,
                expects,
                ..step(read.span, None, None)
            });
        }
    }
    sort::by_key(&mut steps, |step| step.call);
    sort::by_key(&mut steps, |step| step.process);
    steps
}
