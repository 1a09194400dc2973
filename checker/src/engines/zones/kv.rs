//! Linearizability check for keys with puts and appends of unique values.
//!
//! A key's values form *chains*: a put (or the initial value) followed by appends. Each get shows
//! how far its chain had grown. All gets of one chain must therefore be prefixes of the longest
//! one, which determines the order of the appends.
//!
//! A write that appears in no get's result may have taken effect between any two chains, so it
//! forms a chain of its own.
//!
//! If a result shows a value that several appends wrote, the engine can only guess which one it was.
//! A guess may yield an order, which is replayed through the model, but never proves a violation.

use std::borrow::Cow;

use petgraph::unionfind::UnionFind;

use super::clusters::{PartialLinearization, ValueSummaries};
use super::first_violation::{self, PrefixCheck};
use super::sweep::IntervalTimeline;
use super::value_index::INITIAL_VALUE_INDEX;
use super::written_pieces::{WrittenPieces, content_length};
use super::{Contradiction, UniqueValuesError, register};
use crate::engines::brute;
use crate::history::operation::NEVER;
use crate::history::value::intern::ValueId;
use crate::model::budget::{Budget, BudgetMeter};
use crate::model::objects::kv::{Content, KeyOperation, Kv};
use crate::model::problem::{Outcome, Problem};
use crate::model::{Call, Specification};
use KeyOperation::{Append, Cas, CasMismatch, Extend, Get, Put, ReplaceOther};

type Op = Call<KeyOperation>;

/// Limits for guessing: the number of appends with repeated values, and the number of guesses.
const MAX_REPEATED_APPENDS: usize = 6;
const MAX_GUESSES: usize = 8;

/// Checks one key's history for linearizability. May return `None` (unsupported) if a get returned
/// something that was written more than once.
pub(crate) fn decide(problem: &Problem<'_, Kv>, budget: &Budget) -> Option<Outcome<Content>> {
    match *problem.start {
        Content::Unseen => None,
        Content::Whole(start) => decide_as_register(problem.calls, start, budget),
        Content::Text(_) | Content::List(_) => {
            let calls = Cow::Borrowed(problem.calls);
            first_violation::check_history(AppendHistory::new(calls, problem.start, budget))
                .or_else(|| guess_order(problem, budget).map(Outcome::Linearizable))
        }
    }
}

/// Looks for a valid order by guessing which of several equal appends each result shows.
fn guess_order(problem: &Problem<'_, Kv>, budget: &Budget) -> Option<Vec<u32>> {
    // A search of so few operations is as quick, and always decides them.
    if problem.calls.len() <= brute::LIMIT {
        return None;
    }
    let mut history =
        AppendHistory::new(Cow::Borrowed(problem.calls), problem.start, budget).ok()?;
    if !(1..=MAX_REPEATED_APPENDS).contains(&history.tokens.repeated_append_count()) {
        return None;
    }
    let order = (0..MAX_GUESSES).find_map(|guess| {
        history.guess = Some(guess);
        history.order().ok()
    })?;
    let step = |state, &index: &u32| {
        problem.specification.step(&state, &problem.calls[index as usize].operation)
    };
    order.iter().try_fold(problem.start.clone(), step).map(|_| order)
}

/// A way of choosing among equal appends.
struct Guess {
    /// The remaining choices, as the digits of a number in mixed radix. `None` forbids guessing.
    digits: Option<usize>,
    chosen: Vec<u32>,
}

impl Guess {
    fn new(digits: Option<usize>) -> Self {
        Guess { digits, chosen: Vec::new() }
    }

    /// Returns the append that wrote the next occurrence of the value of `append`.
    fn writer(&mut self, append: u32, pieces: &WrittenPieces) -> Result<u32, UniqueValuesError> {
        let Some(equal) = pieces.equal_appends(append) else { return Ok(append) };
        let digits = self.digits.ok_or(UniqueValuesError::Unsupported)?;
        let unused = Vec::from_iter(equal.iter().filter(|write| !self.chosen.contains(write)));
        let digit = digits.checked_rem(unused.len()).ok_or(UniqueValuesError::Unsupported)?;
        self.digits = Some(digits / unused.len());
        self.chosen.push(*unused[digit]);
        Ok(*unused[digit])
    }
}

/// Checks a key without appends, by treating it as a register.
fn decide_as_register(calls: &[Op], start: ValueId, budget: &Budget) -> Option<Outcome<Content>> {
    let translate = |call: &Op| Some(call.with_operation(call.operation.as_register()?));
    let calls: Vec<_> = calls.iter().map(translate).collect::<Option<_>>()?;
    Some(register::decide_calls(&calls, start, budget)?.map_states(Content::Whole))
}

/// The history of one key with puts and appends. Each write gets a number, which also identifies
/// the key's value just after that write.
struct AppendHistory<'a> {
    calls: Cow<'a, [Op]>,
    start: &'a Content,
    /// For each operation, its write number, or [`NONE`] if it is a get.
    slots: Vec<u32>,
    tokens: WrittenPieces,
    /// The [`Guess::digits`] with which the results of gets are split.
    guess: Option<usize>,
    budget: &'a Budget,
}

/// Sentinel that means "no write" or "no operation".
const NONE: u32 = u32::MAX;

/// The order of the writes, as revealed by the results of the gets in a prefix of the history.
struct ObservedWriteOrder {
    /// For each get, the number of the last write that its result contains.
    slots: Vec<u32>,
    /// Entries `([a, b], get)`, each meaning that the result of `get` shows write `b` directly
    /// after write `a`.
    links: Vec<([u32; 2], u32)>,
}

impl<'a> AppendHistory<'a> {
    fn new(
        calls: Cow<'a, [Op]>,
        start: &'a Content,
        budget: &'a Budget,
    ) -> Result<Self, UniqueValuesError> {
        // Reserve memory for each operation: two copies of the written text with its write number,
        // and an entry in `slots`.
        budget.meter().reserve(calls.len() * 64)?;
        let tokens = WrittenPieces::new(start, &calls)?;
        let mut writers = INITIAL_VALUE_INDEX;
        let slot = |call: &Op| match call.operation {
            Get(_) => Ok(NONE),
            Put(_) | Append(_) => {
                writers += 1;
                Ok(writers)
            }
            Cas(_) | CasMismatch(_) | ReplaceOther(_) | Extend(_) => {
                Err(UniqueValuesError::Unsupported)
            }
        };
        let mut slots = Vec::with_capacity(calls.len());
        for slot in calls.iter().map(slot) {
            slots.push(slot?);
        }
        Ok(AppendHistory { calls, start, slots, tokens, guess: None, budget })
    }

    /// Returns the operations invoked by the history position `horizon`, in invocation order, each
    /// with the position of its completion. Completions after `horizon` become [`NEVER`].
    fn operations_invoked_up_to(&self, horizon: u32) -> impl Iterator<Item = (usize, &Op, u32)> {
        let invoked = self.calls.iter().enumerate().take_while(move |(_, op)| op.call <= horizon);
        invoked.map(move |(index, op)| (index, op, if op.ret > horizon { NEVER } else { op.ret }))
    }

    /// Returns the gets that completed by the history position `horizon`, with their results.
    fn completed_gets(&self, horizon: u32) -> impl Iterator<Item = (usize, &Content)> {
        self.operations_invoked_up_to(horizon).filter_map(|(index, op, ret)| match &op.operation {
            Get(content) if ret != NEVER => Some((index, content)),
            _ => None,
        })
    }

    /// Returns the error for two gets whose results contradict each other. `get` and `other` are
    /// the same if one result is impossible by itself.
    fn contradiction_error(&self, get: usize, other: usize, by: u32) -> UniqueValuesError {
        let clusters = [get, other].map(|get| (self.tokens.write_count() + get) as u32);
        UniqueValuesError::Contradiction(Contradiction { clusters, by })
    }

    /// Splits the results of gets into the writes that produced them.
    fn observe_write_order(&self, horizon: u32) -> Result<ObservedWriteOrder, UniqueValuesError> {
        let mut roots = vec![INITIAL_VALUE_INDEX; self.calls.len()];
        // For each put and for the initial value, the get with the longest result that starts with
        // that value.
        let mut longest = vec![NONE; self.tokens.write_count()];
        let mut root = INITIAL_VALUE_INDEX;
        for (index, content) in self.completed_gets(horizon) {
            // Most gets continue the chain of the previous one, which saves a look-up.
            let previous = self.result_of_get(longest[root as usize]);
            if !previous.is_some_and(|previous| are_in_one_chain(previous, content)) {
                let put = self.tokens.leading_put(content)?;
                (root, _) = put.ok_or_else(|| self.contradiction_error(index, index, horizon))?;
            }
            roots[index] = root;
            let longest = &mut longest[root as usize];
            let Some(known) = self.result_of_get(*longest) else {
                *longest = index as u32;
                continue;
            };
            let (shorter, longer) = match content_length(known) < content_length(content) {
                true => (known, content),
                false => (content, known),
            };
            if !longer.starts_with(shorter) {
                return Err(self.contradiction_error(index, *longest as usize, horizon));
            }
            if content_length(known) < content_length(content) {
                *longest = index as u32;
            }
        }
        self.parse_append_order(&roots, &longest, horizon)
    }

    fn result_of_get(&self, get: u32) -> Option<&Content> {
        match &self.calls.get(get as usize)?.operation {
            Get(content) => Some(content),
            _ => None,
        }
    }

    /// Derives the order of the appends that follow each put, from the longest get result that
    /// starts with the put's value. Then finds the last write that each get observed.
    fn parse_append_order(
        &self,
        roots: &[u32],
        longest: &[u32],
        horizon: u32,
    ) -> Result<ObservedWriteOrder, UniqueValuesError> {
        let (mut links, mut guess) = (Vec::new(), Guess::new(self.guess));
        // For each put, `ends` lists the put and the appends after it, as `(length of the value so
        // far, write number)`. `first` holds the offset of each put's list in `ends`.
        let mut first = vec![0; longest.len() + 1];
        let mut ends: Vec<(usize, u32)> = Vec::new();
        for (root, &get) in (INITIAL_VALUE_INDEX..).zip(longest) {
            if let Some(content) = self.result_of_get(get) {
                let malformed = || self.contradiction_error(get as usize, get as usize, horizon);
                let (_, mut end) = self.tokens.leading_put(content)?.ok_or_else(malformed)?;
                let mut observed = root;
                ends.push((end, root));
                while end < content_length(content) {
                    let (append, next) =
                        self.tokens.append_at(content, end)?.ok_or_else(malformed)?;
                    let written = guess.writer(append, &self.tokens)?;
                    links.push(([observed, written], get));
                    (observed, end) = (written, next);
                    ends.push((end, observed));
                }
            }
            first[root as usize + 1] = ends.len();
        }
        let mut slots = vec![INITIAL_VALUE_INDEX; self.calls.len()];
        for (index, content) in self.completed_gets(horizon) {
            let root = roots[index] as usize;
            let chain = &ends[first[root]..first[root + 1]];
            let place = chain.binary_search_by_key(&content_length(content), |&(end, _)| end);
            let other = longest[root] as usize;
            let place = place.map_err(|_| self.contradiction_error(index, other, horizon))?;
            slots[index] = chain[place].1;
        }
        Ok(ObservedWriteOrder { slots, links })
    }

    /// Groups the operations by the value that they wrote or read, and sorts the groups by time.
    fn group_by_value(
        &self,
        horizon: u32,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<(ValueSummaries, IntervalTimeline, ObservedWriteOrder), UniqueValuesError> {
        meter.poll_deadline()?;
        meter.reserve(self.calls.len() * size_of::<[u32; 10]>())?;
        let observations = self.observe_write_order(horizon)?;
        let mut clusters = ValueSummaries::new(self.tokens.write_count(), horizon, meter)?;
        let mut position_range = [NEVER, 0];
        for (index, op, ret) in self.operations_invoked_up_to(horizon) {
            position_range = [position_range[0].min(op.call), op.call];
            match self.slots[index] {
                NONE if ret == NEVER => {}
                NONE => clusters.record_access(
                    observations.slots[index] as usize,
                    false,
                    op.call,
                    ret,
                )?,
                slot => clusters.record_access(slot as usize, true, op.call, ret)?,
            }
        }
        for &([observed, written], get) in &observations.links {
            // The get's result is impossible: it contains an append that had not been invoked yet,
            // or one that some result already shows at a different position.
            if !clusters.lacks_predecessor(written) {
                return Err(self.contradiction_error(get as usize, get as usize, horizon));
            }
            clusters.record_successor([observed, written], meter)?;
        }
        let timeline = clusters.join_replacement_chains(position_range, meter)?;
        Ok((clusters, timeline, observations))
    }

    fn reserve_positions(
        &self,
        horizon: u32,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<(PartialLinearization, ObservedWriteOrder), UniqueValuesError> {
        let (clusters, timeline, observations) = self.group_by_value(horizon, meter)?;
        Ok((clusters.reserve_positions(timeline)?, observations))
    }
}

/// Returns whether one result is a non-empty prefix of the other. They then start with the same
/// write, because no written value is a prefix of another.
fn are_in_one_chain(one: &Content, other: &Content) -> bool {
    content_length(one).min(content_length(other)) > 0
        && (other.starts_with(one) || one.starts_with(other))
}

impl PrefixCheck for AppendHistory<'_> {
    type State = Content;

    fn order(&self) -> Result<Vec<u32>, UniqueValuesError> {
        let mut meter = self.budget.meter();
        let (mut arrangement, observations) = self.reserve_positions(NEVER, &mut meter)?;
        for (index, _, ret) in self.operations_invoked_up_to(NEVER) {
            match self.slots[index] {
                NONE if ret == NEVER => {}
                NONE => arrangement.insert_operation(
                    index as u32,
                    observations.slots[index] as usize,
                    false,
                ),
                slot => arrangement.insert_operation(index as u32, slot as usize, true),
            }
        }
        Ok(arrangement.order())
    }

    fn check_prefix(&self, horizon: u32) -> Result<(), UniqueValuesError> {
        self.reserve_positions(horizon, &mut self.budget.meter()).map(|_| ())
    }

    /// Keeps every operation that is connected to the contradiction through the results of gets.
    /// Removing a write but keeping a get that observed it would create a false violation.
    fn contradiction_subhistory(
        &self,
        contradiction: Contradiction,
    ) -> Result<Self, UniqueValuesError> {
        let Contradiction { clusters, by } = contradiction;
        let slots = self.tokens.write_count();
        let mut components = UnionFind::<u32>::new(slots + self.calls.len());
        for (index, content) in self.completed_gets(by) {
            let get = (slots + index) as u32;
            let mut next = self.tokens.leading_put(content)?;
            while let Some((slot, end)) = next {
                components.union(get, Guess::new(None).writer(slot, &self.tokens)?);
                next = self.tokens.append_at(content, end)?;
            }
        }
        let involved = clusters.map(|cluster| components.find(cluster));
        let calls = self.operations_invoked_up_to(by).filter(|&(index, _, ret)| {
            let element = match self.slots[index] {
                NONE if ret == NEVER => return false,
                NONE => (slots + index) as u32,
                slot => slot,
            };
            involved.contains(&components.find(element))
        });
        let calls: Vec<Op> = calls.map(|(_, op, _)| op.clone()).collect();
        AppendHistory::new(Cow::Owned(calls), self.start, self.budget)
    }

    fn operation_completing_at(&self, position: u32) -> Option<u32> {
        self.calls.iter().position(|call| call.ret == position).map(|index| index as u32)
    }

    /// Always returns an empty list. The possible states cannot be listed, because an append that
    /// no get observed could have followed any put.
    fn states_after(&self, _horizon: u32) -> Result<Vec<Content>, UniqueValuesError> {
        Ok(Vec::new())
    }
}
