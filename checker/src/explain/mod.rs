//! Explanations: why no order explains a history, as data and as one sentence.
//!
//! The engine says at which return no story is left. From there two roads lead to something a
//! person can check: a *cause* with the few operations that prove it, and a *minimal
//! sub-history* that is still a violation and shows nothing else. Both have a time
//! limit of their own and cannot cost the verdict.

mod cause;
pub mod diagram;
mod graph;
mod kv;
mod minimise;
mod mutex;
mod order;
mod probe;
mod record;
mod register;
mod sentence;
mod set;

use std::hash::Hash;

use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};

use crate::history::{History, NEVER, OpId, Place, Value};
use crate::linearizability::{Budget, Limit, Outcome, Problem, decide_fully};
use crate::model::{Call, Part, Specification};

pub use cause::{Case, Cause, Evidence, Finding, Role};
pub use graph::{ConflictGraph, Node, Relation, precedence};
pub use order::{Other, Step};
pub use record::OperationRecord;

use record::shortened;

pub(crate) use kv::diagnose as diagnose_kv;
pub(crate) use mutex::diagnose as diagnose_mutex;
pub(crate) use register::diagnose as diagnose_register;
pub(crate) use set::diagnose as diagnose_set;

/// Returns the name of a key for a message: quoted and escaped if it could break or reorder a line.
pub(crate) fn key_name(key: &Value) -> String {
    match key.as_text() {
        Some(text) if !text.contains(crate::text::is_unsafe) => text.to_owned(),
        _ => key.to_string(),
    }
}

/// How many states an explanation lists.
const MAX_STATES: usize = 32;

/// Listing the states takes time exponential in [`repeated_crashes`]. With more of them than this, the search rarely
/// ends, so it gets only [`BRIEF_STEPS`] instead of its share of the time limit.
const MAX_REPEATED_CRASHES: usize = 8;
/// As many steps as the default limit allows for listing the states.
const BRIEF_STEPS: u64 = 250_000;

/// Why no order explains a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The model, with its options.
    pub model: String,
    /// The object; `None` if the history has only one.
    pub key: Option<String>,
    /// What kind of violation it is.
    pub cause: Cause,
    /// The operation that cannot be placed: every order fails at its completion, and everything up
    /// to there has one.
    pub operation: OpId,
    /// Where its completion stands.
    pub place: Place,
    /// The states in which the object can be right before that completion, or for a read at any
    /// instant during it. Long ones are shortened, and there are no more than a few dozen.
    pub states: Vec<String>,
    /// Results of that operation that would have been legal; empty if it could only have failed.
    pub legal: Vec<String>,
    /// The operations that prove the cause, the one that cannot be placed last; empty if the cause
    /// is [`Cause::NoOrder`].
    pub proof: Vec<Evidence>,
    /// A sub-history that is still a violation, by invocation.
    pub minimal: Vec<OpId>,
    /// Where the sub-history begins, if that is not the initial state.
    pub start: Option<Start>,
    /// Whether nothing more can be left out of it; `false` if time ran out before that was known.
    pub is_minimal: bool,
    /// The longest legal order of the sub-history, step by step, and why it cannot go on; empty if there are
    /// too many operations to follow one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub order: Vec<Step>,
    /// All operations that the proof and the sub-history mention, by invocation.
    pub operations: Vec<OperationRecord>,
    /// Other objects that are violated too.
    pub also_violated: Vec<String>,
    sentence: String,
}

/// Where a sub-history begins that does not begin at first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// The state, which is certain at that instant.
    pub state: String,
    /// Operations that lead to it from the initial state, in order.
    pub operations: Vec<OpId>,
}

impl Explanation {
    /// The violation in plain words.
    pub fn sentence(&self) -> &str {
        &self.sentence
    }

    /// The same in few words, without a full stop: what was seen, and what it contradicts.
    pub fn brief(&self) -> String {
        sentence::brief(self)
    }

    /// The operations it is about on a line of time, drawn with characters, a line for each process;
    /// listed if they do not fit. Ends with a newline.
    pub fn drawing(&self) -> String {
        let drawing = diagram::of_records(&self.operations, self.operation);
        match &self.start {
            Some(start) => format!("at first it is certainly {}\n{drawing}", start.state),
            None => drawing,
        }
    }
}

/// What is to be explained.
#[derive(Debug)]
pub(crate) struct Subject<'a, S: Specification> {
    pub(crate) history: &'a History,
    pub(crate) model: &'a str,
    pub(crate) part: &'a Part<S>,
}

/// Explains why a part has no story beyond the return of its operation number `stuck`, before
/// which the object can be in `states`; none if they are not known.
pub(crate) fn explain<S: Specification>(
    subject: &Subject<'_, S>,
    stuck: u32,
    states: &[S::State],
    also_violated: &[&Value],
    limit: Limit,
    memory: usize,
) -> Explanation {
    let (history, part) = (subject.history, subject.part);
    let stuck = &part.calls[stuck as usize];
    let calls = until(&part.calls, stuck.ret, &part.specification);
    let mut budget = Budget::new(limit.quarters(1), memory / 16);
    if matches!(limit, Limit::Time(_))
        && repeated_crashes(&part.calls, stuck.ret) > MAX_REPEATED_CRASHES
    {
        budget = budget.short(BRIEF_STEPS);
    }
    // An operation that completes during a read may replace a state that the read could still have seen.
    let is_overtaken = part.specification.is_read(&stuck.operation)
        && calls.iter().any(|call| stuck.call < call.ret && call.ret < stuck.ret);
    let states = match states {
        _ if is_overtaken => probe::visible_states(&part.specification, &calls, stuck, &budget),
        [] => all_states(&part.specification, &calls, stuck.id, &budget),
        known => known.to_vec(),
    };
    let (all, failed) = (&part.calls, &part.failed);
    let case = Case { calls: &calls, all, failed, stuck, whole: true };
    let finding = part.specification.diagnose(&case);
    let seed = finding.as_ref().map_or(&[][..], |finding| &finding.proof);
    let seed: Vec<OpId> = seed.iter().map(|evidence| evidence.operation).collect();
    let budgets = &minimise::Budgets::new(limit.quarters(3), memory, calls.len());
    let focused = part.specification.focus(&calls);
    let specification = focused.as_ref().unwrap_or(&part.specification);
    let smallest = minimise::minimise(specification, &calls, stuck.id, &seed, budgets);
    let finding = finding
        .or_else(|| {
            let calls = &since(smallest.cut_at, &smallest.calls, case.calls);
            part.specification.diagnose(&Case { calls, whole: false, ..case })
        })
        .unwrap_or(Finding { cause: Cause::NoOrder, proof: Vec::new() });
    let states = &states[..states.len().min(MAX_STATES)];
    let (states, legal) = part.specification.alternatives(history, states, &stuck.operation);
    // What a long read should have returned differs from its result in a few elements, which shortening would hide.
    let seen = part
        .specification
        .is_read(&stuck.operation)
        .then(|| history.operation(stuck.id).output().to_string());
    let shown = |words: &String| {
        shortened(
            seen.as_ref()
                .and_then(|seen| crate::text::difference(seen, words))
                .as_ref()
                .unwrap_or(words),
        )
    };
    let listed = |mut words: Vec<String>| {
        // Shorter first, so that natural numbers ascend.
        words.sort_by(|one, other| (one.len(), one).cmp(&(other.len(), other)));
        words.iter().take(MAX_STATES).map(shown).collect::<Vec<String>>()
    };
    let minimal: Vec<OpId> = smallest.calls.iter().map(|call| call.id).collect();
    let start = after(part, &smallest.before);
    let describe = |state: &S::State| shortened(&part.specification.describe(history, state));
    let operation = history.operation(stuck.id);
    let mut explanation = Explanation {
        model: subject.model.to_owned(),
        key: part.key.as_ref().map(key_name),
        cause: finding.cause,
        operation: stuck.id,
        place: operation.return_place().unwrap_or(operation.call_place()),
        legal: listed(legal),
        states: listed(states),
        start: (!smallest.before.is_empty())
            .then(|| Start { state: describe(&start), operations: smallest.before }),
        order: order::longest(&part.specification, start, &smallest.calls, stuck.id, describe),
        operations: records(history, part, &minimal, &finding.proof),
        proof: finding.proof,
        minimal,
        is_minimal: smallest.is_minimal,
        also_violated: also_violated.iter().map(|key| key_name(key)).collect(),
        sentence: String::new(),
    };
    explanation.sentence = sentence::sentence(&explanation);
    explanation
}

/// Counts the distinct indeterminate operations invoked before `rank` that equal a completed one. A search for all
/// states must try each of them at every possible position of the completed one.
fn repeated_crashes<O: Eq + Hash>(calls: &[Call<O>], rank: u32) -> usize {
    let begun = || calls.iter().take_while(|call| call.call < rank);
    let mut unmatched: IndexSet<&O, FxBuildHasher> = IndexSet::default();
    for call in begun().filter(|call| call.ret == NEVER) {
        unmatched.insert(&call.operation);
    }
    begun().filter(|call| call.ret != NEVER && unmatched.swap_remove(&&call.operation)).count()
}

/// The states right before the stuck operation completes, also those that only operations make
/// which the verdict could do without; none if that takes too long.
fn all_states<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
    stuck: OpId,
    budget: &Budget,
) -> Vec<S::State> {
    let start = &specification.init();
    match decide_fully(&Problem { specification, start, calls }, budget) {
        Outcome::Violation { stuck: at, states } if calls[at as usize].id == stuck => states,
        _ => Vec::new(),
    }
}

/// All operations that were not over at a cut, and those that a sub-history keeps from before it.
fn since<O: Clone>(cut_at: u32, sub: &[Call<O>], calls: &[Call<O>]) -> Vec<Call<O>> {
    let kept: FxHashSet<OpId> = sub.iter().map(|call| call.id).collect();
    calls.iter().filter(|call| call.ret >= cut_at || kept.contains(&call.id)).cloned().collect()
}

/// The state after these operations; a step that is impossible changes nothing.
fn after<S: Specification>(part: &Part<S>, operations: &[OpId]) -> S::State {
    let calls: FxHashMap<OpId, &Call<S::Operation>> =
        part.calls.iter().map(|call| (call.id, call)).collect();
    operations.iter().fold(part.specification.init(), |state, id| {
        let next = calls.get(id).and_then(|call| part.specification.step(&state, &call.operation));
        next.unwrap_or(state)
    })
}

/// The operations that an explanation mentions, by invocation.
fn records<S: Specification>(
    history: &History,
    part: &Part<S>,
    minimal: &[OpId],
    proof: &[Evidence],
) -> Vec<OperationRecord> {
    let mentioned = mentioned(history, minimal, proof);
    let ids: FxHashSet<OpId> = mentioned.iter().copied().collect();
    let calls = part.calls.iter().filter(|call| ids.contains(&call.id));
    let calls: FxHashMap<OpId, &Call<S::Operation>> = calls.map(|call| (call.id, call)).collect();
    let record = |&id: &OpId| {
        let mut record = OperationRecord::new(history.operation(id));
        if let Some(call) = calls.get(&id) {
            part.specification.tell(&call.operation, &mut record);
        }
        record
    };
    mentioned.iter().map(record).collect()
}

/// These operations and those of a proof, by invocation.
fn mentioned(history: &History, minimal: &[OpId], proof: &[Evidence]) -> Vec<OpId> {
    let mut mentioned: Vec<OpId> = minimal.to_vec();
    mentioned.extend(proof.iter().map(|evidence| evidence.operation));
    crate::sort::by_key(&mut mentioned, |&id| history.operation(id).call());
    mentioned.dedup();
    mentioned
}

/// The history up to the completion with this rank: what was pending then may never have happened,
/// and reads among it say nothing.
fn until<S: Specification>(
    calls: &[Call<S::Operation>],
    rank: u32,
    specification: &S,
) -> Vec<Call<S::Operation>> {
    let begun = &calls[..calls.partition_point(|call| call.call < rank)];
    let cut = |call: &Call<S::Operation>| Call {
        ret: if call.ret > rank { NEVER } else { call.ret },
        ..call.clone()
    };
    let says_nothing =
        |call: &Call<S::Operation>| call.ret == NEVER && specification.is_read(&call.operation);
    begun.iter().map(cut).filter(|call| !says_nothing(call)).collect()
}
