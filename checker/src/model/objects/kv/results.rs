//! Decides what the results of `put`, `append` and `delete` may mean.
//!
//! A function whose results are all acknowledgements needs no check. An *acknowledgement* is no
//! result at all, the echoed argument or key, a number that nobody wrote, a word for success, or the
//! function's one other result if that is neither a flag nor a value of the history.

use std::fmt;

use rustc_hash::FxHashSet;

use super::KvFunction::{self, Append, Cas, Delete, Get, Put};
use super::{found_nothing, is_empty};
use crate::history::fields::outcome_words::Status;
use crate::history::operation::{History, Meaning, OpId, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

impl fmt::Display for Meaning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} {}", self.name(), if self.is_flag() { "flag" } else { "value" })
    }
}

/// Returns whether the function `f` is an update whose result may be checked.
pub(crate) fn is_update(f: &str) -> bool {
    matches!(KvFunction::named(f), Put | Append | Delete)
}

/// Returns the meaning with which the result of `operation` is checked, if it is.
#[inline]
pub(crate) fn meaning_of(history: &History, operation: Operation<'_>) -> Option<Meaning> {
    let meaning = (*history.result_meanings.as_ref()?.get(operation.function_id())?)?;
    let result = operation.output_id();
    let has_form = match meaning.is_flag() {
        true => flag_of(history, result).is_some(),
        false => !is_outcome_word(history, result) || history.written_words.contains(&result),
    };
    let is_checked = operation.outcome() == Outcome::Ok && !found_nothing(history, operation);
    (is_checked && has_form).then_some(meaning)
}

/// Returns the flag that `result` stands for: true or false, or a count of 1 or 0.
pub(super) fn flag_of(history: &History, result: ValueId) -> Option<bool> {
    match history.values().atom(result) {
        Some(Value::Bool(flag)) => Some(*flag),
        _ => [false, true]
            .into_iter()
            .find(|flag| ValueId::from_inline_int((*flag).into()) == Some(result)),
    }
}

fn is_outcome_word(history: &History, result: ValueId) -> bool {
    history.values().text(result).and_then(Status::of_word).is_some()
}

/// Returns the words for an outcome, such as "failed", that are also values of `history`.
pub(crate) fn written_words(history: &History) -> FxHashSet<ValueId> {
    let written = history.operations().filter(|it| is_update(it.f())).map(Operation::input_id);
    written.filter(|value| is_outcome_word(history, *value)).collect()
}

/// Returns whether two values are equal, or are a number and its digits.
pub(super) fn is_same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Text(text), Value::Int(number)) | (Value::Int(number), Value::Text(text)) => {
            text.parse() == Ok(*number)
        }
        _ => one == other,
    }
}

/// Returns the deletes whose result says that they found nothing.
pub(crate) fn empty_deletes(history: &History) -> Vec<OpId> {
    if !history.functions().any(|f| f == "delete") {
        return Vec::new();
    }
    history.operations().filter(|it| found_nothing(history, *it)).map(Operation::id).collect()
}

/// Returns whether `history` has successful updates, but its meanings check none of their results.
pub(crate) fn checks_no_result(history: &History) -> bool {
    let updates =
        || history.operations().filter(|it| is_update(it.f()) && it.outcome() == Outcome::Ok);
    let is_checked =
        |update| meaning_of(history, update).is_some() || found_nothing(history, update);
    updates().next().is_some() && !updates().any(is_checked)
}

/// Returns whether some update returns more than an acknowledgement.
pub(crate) fn has_meaningful_results(history: &History) -> bool {
    possible_meanings(history).iter().any(|meanings| !meanings.is_empty())
}

/// Returns, for each function of `history`, the meanings that its results may have. A function that
/// only acknowledges has none.
pub(crate) fn possible_meanings(history: &History) -> Vec<Vec<Meaning>> {
    let results = own_results(history);
    if results.iter().all(FxHashSet::is_empty) {
        return vec![Vec::new(); results.len()];
    }
    let known = KnownValues::of(history);
    let functions = || history.functions().map(KvFunction::named).zip(&results);
    let mut possible: Vec<Vec<Meaning>> = functions()
        .map(|(function, results)| match known.are_acknowledgements(results) {
            true => Vec::new(),
            false => known.meanings_of(function, results),
        })
        .collect();
    // Where updates return values, results of several kinds are more likely wrong values.
    if possible.iter().flatten().any(|meaning| !meaning.is_flag()) {
        for (id, (function, results)) in functions().enumerate() {
            if possible[id].is_empty() && has_mixed_results(history, id, results) {
                possible[id] = known.meanings_of(function, results);
            }
        }
    }
    possible
}

/// Returns whether the updates with the function `id` have results of several of these kinds: empty,
/// one of `own`, and the argument.
fn has_mixed_results(history: &History, id: usize, own: &FxHashSet<ValueId>) -> bool {
    let updates =
        history.operations().filter(|it| it.function_id() == id && it.outcome() == Outcome::Ok);
    let results =
        updates.filter(|it| is_update(it.f()) && !is_outcome_word(history, it.output_id()));
    let mut kinds =
        results.map(|it| (is_empty(history, it.output_id()), own.contains(&it.output_id())));
    let first = kinds.next();
    kinds.any(|kind| Some(kind) != first)
}

/// Returns, for each function of `history`, which of the `stated` meanings its results have.
///
/// A store may return something from only some of its updates. So a function that only acknowledges
/// stays unchecked, unless all do.
pub(crate) fn stated_meanings(history: &History, stated: &[Meaning]) -> Vec<Option<Meaning>> {
    let possible = possible_meanings(history);
    // In a file without results, the reader has copied each argument.
    let has_results = || {
        history
            .operations()
            .any(|it| it.output_id() != it.input_id() && it.outcome() == Outcome::Ok)
    };
    let only_acknowledges = possible.iter().all(Vec::is_empty) && has_results();
    let choose = |(f, possible): (&str, &Vec<Meaning>)| {
        if !is_update(f) || possible.is_empty() && !only_acknowledges {
            return None;
        }
        let has_form = |meaning: &&Meaning| {
            only_acknowledges || possible.iter().any(|other| other.is_flag() == meaning.is_flag())
        };
        let likely = stated.iter().find(|meaning| possible.contains(meaning));
        match likely.or_else(|| stated.iter().find(has_form))? {
            Meaning::Created if KvFunction::named(f) == Delete => Some(Meaning::Found),
            meaning => Some(*meaning),
        }
    };
    history.functions().zip(&possible).map(choose).collect()
}

/// Returns, for each function, the distinct results of its updates that are not empty, and repeat
/// neither the argument nor the key.
fn own_results(history: &History) -> Vec<FxHashSet<ValueId>> {
    let are_updates: Vec<bool> = history.functions().map(is_update).collect();
    let mut results = vec![FxHashSet::default(); are_updates.len()];
    for update in history.operations() {
        let result = update.output_id();
        // Most histories end at the first test, which does not branch on the kind of operation.
        let may_be_own = are_updates[update.function_id()]
            & (result != update.input_id())
            & (result != ValueId::NIL);
        if may_be_own
            && update.outcome() == Outcome::Ok
            && Some(result) != update.key_id()
            && !is_empty(history, result)
            && !results[update.function_id()].contains(&result)
            && !is_same(&update.output(), &update.input())
        {
            results[update.function_id()].insert(result);
        }
    }
    // If `false` has been read as a failure, `true` says no more than the outcome.
    if let Some(yes) = history.values().find(&Value::Bool(true)) {
        let is_refused = |it: &Operation<'_>| {
            it.outcome() != Outcome::Ok && it.completion_value() == Value::Bool(false)
        };
        for update in history.operations().filter(is_refused) {
            results[update.function_id()].remove(&yes);
        }
    }
    results
}

/// The values that a history's operations wrote, tried to write, or read.
struct KnownValues<'a> {
    history: &'a History,
    values: FxHashSet<ValueId>,
    has_appends: bool,
}

impl<'a> KnownValues<'a> {
    fn of(history: &'a History) -> Self {
        let functions: Vec<KvFunction> = history.functions().map(KvFunction::named).collect();
        let value = |operation: Operation<'_>| match functions[operation.function_id()] {
            Put | Append => Some(operation.input_id()),
            Cas => history.values().items(operation.input_id())?.last().copied(),
            Get => Some(operation.output_id()),
            _ => None,
        };
        let values = history.operations().filter_map(value).collect();
        KnownValues { history, values, has_appends: functions.contains(&Append) }
    }

    /// Returns whether `value` is known, as it is or as a number in place of its digits, or the reverse.
    fn contains(&self, value: &Value) -> bool {
        let other_form = match value {
            Value::Int(number) => Some(Value::text(number.to_string())),
            Value::Text(text) => text.parse().ok().map(Value::Int),
            _ => None,
        };
        let is_known = |form: &Value| {
            self.history.values().find(form).is_some_and(|id| self.values.contains(&id))
        };
        is_known(value) || other_form.as_ref().is_some_and(is_known)
    }

    /// Returns whether a key may have held `result`: it is known, or it may be the result of appends.
    fn may_be_content(&self, result: &Value) -> bool {
        /// Maximum length in bytes of the pieces that are looked up.
        const MAX_PIECE_BYTES: usize = 256;
        let is_piece =
            |piece: &str| piece.len() <= MAX_PIECE_BYTES && self.contains(&Value::text(piece));
        let is_joined = || match result {
            Value::List(items) => items.iter().all(|item| self.contains(item)),
            Value::Text(text) => {
                let splits = || text.char_indices().skip(1).map(|(at, _)| text.split_at(at));
                splits().any(|(start, _)| is_piece(start)) && splits().any(|(_, end)| is_piece(end))
            }
            _ => false,
        };
        self.contains(result) || self.has_appends && is_joined()
    }

    fn are_acknowledgements(&self, results: &FxHashSet<ValueId>) -> bool {
        let mut constants = 0;
        results.iter().all(|id| {
            let result = self.history.values().get(*id);
            let is_number = match &result {
                Value::Text(text) => text.parse::<i64>().is_ok(),
                other => matches!(other, Value::Int(_) | Value::Number(_)),
            };
            let is_word = is_outcome_word(self.history, *id);
            constants += usize::from(!is_number && !is_word);
            is_word
                || constants <= 1
                    && !matches!(result, Value::Bool(_))
                    && !self.may_be_content(&result)
        })
    }

    /// Returns the meanings that the `results` of `function` may have, the likeliest first.
    fn meanings_of(&self, function: KvFunction, results: &FxHashSet<ValueId>) -> Vec<Meaning> {
        let history = self.history;
        let results = || results.iter().copied().filter(|id| !is_outcome_word(history, *id));
        let is_boolean = |id: ValueId| matches!(history.values().atom(id), Some(Value::Bool(_)));
        let mut meanings = Vec::new();
        // Some functions return a word such as "STORED", and false if they found nothing.
        let others: FxHashSet<ValueId> = results().filter(|id| !is_boolean(*id)).collect();
        let has_flags = match results().any(is_boolean) {
            true => self.are_acknowledgements(&others),
            false => !others.is_empty() && others.iter().all(|id| flag_of(history, *id).is_some()),
        };
        if !has_flags || !others.is_empty() || self.values.iter().any(|id| is_boolean(*id)) {
            meanings.push(Meaning::Old);
            meanings.extend((function == Append).then_some(Meaning::New));
        }
        if has_flags {
            meanings.push(Meaning::Found);
        }
        meanings
    }
}
