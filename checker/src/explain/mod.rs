//! Explains why a history is not linearizable, both as data and as prose.
//!
//! The engine reports the first completion that no valid order gets past. This module derives two
//! things from it that a person can verify: a *cause*, with the few operations that prove it, and a
//! *minimal counterexample*, a sub-history that is still a violation. Both have their own limit, so
//! running out of time here never affects the verdict.

mod diagnosis;
pub mod diagram;
pub mod graph;
mod kv;
pub mod longest_order;
mod minimise;
mod mutex;
mod register;
mod sentence;
mod set;
mod states;
pub mod valid_order;

use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};

use crate::common::{sort, text};
use crate::explain::minimise::strategy::Violation;
use crate::history::key_name;
use crate::history::operation::{History, NEVER, OpId, Place};
use crate::history::value::Value;
use crate::model::budget::{Budget, Limit};
use crate::model::cause::{Case, Cause, Evidence, ProvenCause};
use crate::model::objects::kv::found_nothing;
use crate::model::objects::kv::results::meaning_of;
use crate::model::record::{OperationRecord, abbreviate_value};
use crate::model::{Call, Part, Specification};
use longest_order::Step;
use minimise::MinimisedHistory;
use sentence::Caveats;

/// Maximum number of states that an explanation lists.
const MAX_LISTED_STATES: usize = 32;

/// If more operations than this precede a violation, only a part of them is searched to explain it.
const LONG_HISTORY: usize = 1_000;

/// The memory limit for listing the possible states if the model has narrowed the violation. Such states
/// grow with the history, so a longer search would only find some that are too long to read.
const NARROWED_LISTING_MEMORY: usize = 64 << 20;

/// An explanation of why a history is not linearizable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Explanation {
    /// The model, with its options.
    pub model: String,
    /// The key with the violation, or `None` if the history has a single object.
    pub key: Option<String>,
    /// The kind of violation.
    pub cause: Cause,
    /// The operation that cannot be linearized. The history is linearizable up to just before this
    /// operation's completion, and not beyond it.
    pub operation: OpId,
    /// Location in the history of the completion of the operation that cannot be linearized.
    pub place: Place,
    /// The object's possible states just before the non-linearizable operation completed or, for a
    /// read, at any point during it. Long states are abbreviated, and at most a few dozen are
    /// listed. In a long history, they follow from one valid order of the early operations, so others
    /// may be possible too.
    pub states: Vec<String>,
    /// The results that the operation could validly have returned. Empty if it could only have
    /// failed, or if they are not known.
    pub legal: Vec<String>,
    /// The operations that prove the cause, ending with the one that cannot be linearized. Empty if
    /// the cause is [`Cause::NoOrder`].
    pub proof: Vec<Evidence>,
    /// The minimal counterexample: a sub-history that is still a violation, in invocation order.
    pub minimal: Vec<OpId>,
    /// The counterexample's starting state, if that is not the initial state.
    pub start: Option<Start>,
    /// Whether no more operations can be removed from the counterexample, other than those of the
    /// proof. `false` if a limit was reached first.
    pub is_minimal: bool,
    /// The longest valid order of the counterexample's operations, step by step, showing why it
    /// cannot be extended. Empty if there are too many operations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub order: Vec<Step>,
    /// All operations in the proof or the counterexample, in invocation order.
    pub operations: Vec<OperationRecord>,
    /// Other keys in which a violation was found. Keys that need a long search may be missing.
    pub also_violated: Vec<String>,
    sentence: String,
}

/// The starting point of a counterexample that omits the beginning of the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Start {
    /// The object's state at the start of the counterexample, which is known for certain.
    pub state: String,
    /// Operations that lead from the initial state to this state, in order.
    pub operations: Vec<OpId>,
}

impl Explanation {
    pub(crate) fn sentence_mut(&mut self) -> &mut String {
        &mut self.sentence
    }

    /// Returns a description of the violation in prose.
    pub fn sentence(&self) -> &str {
        &self.sentence
    }

    /// Returns a short form of [`Self::sentence`] without a full stop: what was observed, and what
    /// that contradicts.
    pub fn brief(&self) -> String {
        sentence::brief(self)
    }

    /// Draws the operations as a text timeline with one row per process, or lists them if they do
    /// not fit. The result ends with a newline.
    pub fn drawing(&self) -> String {
        let drawing = diagram::draw_records(&self.operations, self.operation);
        match &self.start {
            Some(start) => format!("starting state: {}\n{drawing}", start.state),
            None => drawing,
        }
    }
}

/// The history of the object whose violation is to be explained.
#[derive(Debug)]
pub(crate) struct ViolatedObject<'a, S: Specification> {
    pub(crate) history: &'a History,
    pub(crate) model: &'a str,
    pub(crate) part: &'a Part<S>,
}

/// Explains why an object's history stops being linearizable when its operation with index `stuck`
/// completes. `states` lists the possible states before that completion, and is empty if they are
/// not known.
pub(crate) fn explain<S: Specification>(
    subject: &ViolatedObject<'_, S>,
    stuck: u32,
    states: &[S::State],
    also_violated: &[&Value],
    limit: Limit,
    memory: usize,
) -> Explanation {
    let (history, part) = (subject.history, subject.part);
    let stuck = &part.calls[stuck as usize];
    let mut calls = history_prefix(&part.calls, stuck.ret, &part.specification);
    // A failed write that began after the operation had ended explains nothing.
    let failed = Vec::from_iter(part.failed.iter().filter(|it| it.call < stuck.ret).cloned());
    let (all, failed) = (&part.calls, &failed);
    let case = Case { calls: &calls, all, failed, stuck, whole: true };
    let finding = part.specification.diagnose(&case);
    let specification = &part.specification;
    let violation = Violation { specification, stuck, cause: finding.as_ref(), limit, memory };
    let shortage = violation.count(&calls);
    let narrowed = violation.narrow(&calls);
    let omits_order = limit == Limit::Steps(0) && specification.has_slow_steps()
        || shortage.is_some()
        || narrowed.is_some() && S::NARROWS_TO_RESULTS;
    let listing_memory = if narrowed.is_some() { NARROWED_LISTING_MEMORY } else { memory };
    let budget = &Budget::new(limit.quarters(1), listing_memory.min(memory));
    let (listed, smallest) = match &shortage {
        // Listing the states or shrinking would take the search that the count has avoided.
        Some(shortage) => (
            states::PossibleStates { states: Vec::new(), is_complete: false },
            MinimisedHistory::of_count(shortage, &calls),
        ),
        None => (
            states::list(specification, &mut calls, stuck, states, budget),
            violation.counterexample(&calls, narrowed),
        ),
    };
    let omits_observed_updates = is_simplified(&smallest, &calls);
    let count_updates = |calls: &[Call<S::Operation>]| {
        calls.iter().filter(|call| !specification.is_read(&call.operation)).count()
    };
    let omits_updates = count_updates(&smallest.calls) < count_updates(&calls);
    let finding = finding
        .or_else(|| {
            (smallest.truncated_at > 0).then_some(())?;
            let calls = &ops_after_truncation(smallest.truncated_at, &smallest.calls, &calls);
            specification.diagnose(&Case { calls, all, failed, stuck, whole: false })
        })
        .unwrap_or(ProvenCause { cause: Cause::NoOrder, proof: Vec::new() });
    let states = &listed.states[..listed.states.len().min(MAX_LISTED_STATES)];
    let (states, mut legal) = part.specification.alternatives(history, states, &stuck.operation);
    // Such a delete and a listing count as reads, but do not return the state.
    let is_listing = specification.is_shared(stuck.id);
    if (is_listing || found_nothing(history, history.operation(stuck.id))) && legal == states {
        legal.clear();
    }
    let longest_list = listed.states.len().max(states.len()).max(legal.len());
    let has_unlisted_states = !listed.is_complete || longest_list > MAX_LISTED_STATES;
    let seen = (specification.is_read(&stuck.operation) && !is_listing)
        .then(|| history.operation(stuck.id).output().to_string());
    let format_list = |values| format_values(history, seen.as_deref(), values);
    let minimal: Vec<OpId> = smallest.calls.iter().map(|call| call.id).collect();
    let start = state_after(part, &smallest.before);
    let describe =
        |state: &S::State| abbreviate_value(&part.specification.describe(history, state));
    let operation = history.operation(stuck.id);
    let mut explanation = Explanation {
        model: subject.model.to_owned(),
        key: part.key.as_ref().map(key_name),
        cause: finding.cause,
        operation: stuck.id,
        place: operation.return_place().unwrap_or(operation.call_place()),
        legal: format_list(legal),
        states: format_list(states),
        start: (!smallest.before.is_empty())
            .then(|| Start { state: describe(&start), operations: smallest.before }),
        order: match omits_order {
            true => Vec::new(),
            false => longest_order::longest_valid_order(
                &part.specification,
                start,
                &smallest.calls,
                stuck.id,
                describe,
            ),
        },
        operations: operation_records(history, part, &minimal, &finding.proof),
        proof: finding.proof,
        minimal,
        is_minimal: smallest.is_minimal,
        also_violated: also_violated.iter().copied().map(key_name).collect(),
        sentence: String::new(),
    };
    let caveats = Caveats { has_unlisted_states, omits_observed_updates, omits_updates };
    explanation.sentence = match &shortage {
        Some(shortage) => sentence::of_count(&explanation, shortage, history),
        None => sentence::sentence(&explanation, caveats),
    };
    explanation
}

/// Sorts and abbreviates a list of states or results. `seen` is the result of the operation that
/// cannot be linearized, if that is a read.
fn format_values(history: &History, seen: Option<&str>, mut values: Vec<String>) -> Vec<String> {
    let is_written = |text: &str| history.values().find(&Value::text(text)).is_some();
    // A long read differs from the expected result in only a few elements. Abbreviating would hide
    // them, so show the difference instead.
    let abbreviate = |value: &String| {
        let difference = seen.and_then(|seen| text::difference_in_pieces(seen, value, &is_written));
        abbreviate_value(difference.as_ref().unwrap_or(value))
    };
    // Sort by length first, so that non-negative integers appear in numeric order.
    sort::with(&mut values, |one, other| (one.len(), one).cmp(&(other.len(), other)));
    // Different states of a model can have the same description.
    values.dedup();
    values.iter().take(MAX_LISTED_STATES).map(abbreviate).collect()
}

/// Returns whether the model has simplified an operation of `counterexample`, a part of `calls`, because
/// it left out updates which that operation observed.
fn is_simplified<O: PartialEq>(counterexample: &MinimisedHistory<O>, calls: &[Call<O>]) -> bool {
    counterexample.calls.iter().any(|shown| {
        let recorded = calls.binary_search_by_key(&shown.call, |call| call.call);
        recorded.is_ok_and(|index| calls[index].operation != shown.operation)
    })
}

/// Returns the operations in `calls` that had not completed at the history position `truncated_at`,
/// plus the earlier ones that the counterexample `sub` contains.
fn ops_after_truncation<O: Clone>(
    truncated_at: u32,
    sub: &[Call<O>],
    calls: &[Call<O>],
) -> Vec<Call<O>> {
    let kept: FxHashSet<OpId> = sub.iter().map(|call| call.id).collect();
    calls
        .iter()
        .filter(|call| call.ret >= truncated_at || kept.contains(&call.id))
        .cloned()
        .collect()
}

/// Returns the state after applying `operations` to the initial state, skipping impossible ones.
fn state_after<S: Specification>(part: &Part<S>, operations: &[OpId]) -> S::State {
    let indices = indices_by_id(&part.calls, operations);
    let mut state = part.specification.init();
    for id in operations {
        if let Some(&index) = indices.get(id)
            && let Some(next) = part.specification.step(&state, &part.calls[index].operation)
        {
            state = next;
        }
    }
    state
}

/// Returns the index in `calls` of each of the `wanted` operations that is there.
fn indices_by_id<O>(calls: &[Call<O>], wanted: &[OpId]) -> FxHashMap<OpId, usize> {
    let wanted: FxHashSet<OpId> = wanted.iter().copied().collect();
    let mut indices = FxHashMap::default();
    for (index, call) in calls.iter().enumerate() {
        if wanted.contains(&call.id) {
            indices.insert(call.id, index);
        }
    }
    indices
}

/// Returns records of the operations that an explanation mentions, in invocation order.
fn operation_records<S: Specification>(
    history: &History,
    part: &Part<S>,
    minimal: &[OpId],
    proof: &[Evidence],
) -> Vec<OperationRecord> {
    let mentioned = mentioned_operations(history, minimal, proof);
    let indices = indices_by_id(&part.calls, &mentioned);
    let mut records = Vec::with_capacity(mentioned.len());
    for id in mentioned {
        let mut record = OperationRecord::new(history.operation(id));
        if let Some(&index) = indices.get(&id) {
            part.specification.tell(&part.calls[index].operation, &mut record);
        }
        let meaning = meaning_of(history, history.operation(id));
        record.result_meaning = meaning.map(|meaning| meaning.to_string());
        records.push(record);
    }
    records
}

/// Returns the union of `minimal` and the operations in `proof`, in invocation order.
fn mentioned_operations(history: &History, minimal: &[OpId], proof: &[Evidence]) -> Vec<OpId> {
    let mut mentioned: Vec<OpId> = minimal.to_vec();
    mentioned.extend(proof.iter().map(|evidence| evidence.operation));
    sort::by_key(&mut mentioned, |&id| history.operation(id).call());
    mentioned.dedup();
    mentioned
}

/// Returns the prefix of the history that ends with the completion at position `position`.
/// Operations that are pending at that point become indeterminate, and pending reads are dropped.
fn history_prefix<S: Specification>(
    calls: &[Call<S::Operation>],
    position: u32,
    specification: &S,
) -> Vec<Call<S::Operation>> {
    let invoked = &calls[..calls.partition_point(|call| call.call < position)];
    let cut = |call: &Call<S::Operation>| Call {
        ret: if call.ret > position { NEVER } else { call.ret },
        ..call.clone()
    };
    let is_pending_read =
        |call: &Call<S::Operation>| call.ret == NEVER && specification.is_read(&call.operation);
    let mut prefix = Vec::with_capacity(invoked.len());
    prefix.extend(invoked.iter().map(cut).filter(|call| !is_pending_read(call)));
    prefix
}
