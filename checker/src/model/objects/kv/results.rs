//! Decides what the results of `put`, `append` and `delete` may mean.
//!
//! The form of a function's results decides whether they are checked at all: most must be values that
//! were written to their key, or they must be flags of both kinds. Lengths, revisions, "OK" and
//! repeated arguments have neither form. If a form has several meanings, the check tries each. A form
//! that may be a coincidence is checked too, but proves no violation.

use std::fmt;

use rustc_hash::{FxHashMap, FxHashSet};

use super::KvFunction::{self, Append, Cas, Delete, Put};
use super::likeness::{Likeness, before_append, is_same, likeness_to_values};
use super::{found_nothing, is_empty};
use crate::history::operation::{History, Meaning, Operation, Outcome};
use crate::history::records::outcome_words::Status;
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

/// The start of the name of each [`Meaning`]. No formatted value starts like this.
pub(crate) const MEANING_PREFIX: &str = "the ";
/// Number of bytes at the start of a result that must consist of written strings.
const EXAMINED_BYTES: usize = 32;
/// Number of updates from which a result that never varies is an acknowledgement.
const MIN_ACKNOWLEDGEMENTS: usize = 3;

impl fmt::Display for Meaning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(MEANING_PREFIX)?;
        f.write_str(match self {
            Meaning::Old => "old value",
            Meaning::New => "new value",
            Meaning::Found => "found flag",
            Meaning::Created => "created flag",
        })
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
    let has_form = match form_of(history, operation)? {
        Form::Flag(_) => matches!(meaning, Meaning::Found | Meaning::Created),
        Form::Empty | Form::Other => matches!(meaning, Meaning::Old | Meaning::New),
    };
    (has_form && !found_nothing(history, operation)).then_some(meaning)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Flag(bool),
    Empty,
    Other,
}

/// Returns the form of the result of `update`, unless it has none, or only a word such as "OK".
fn form_of(history: &History, update: Operation<'_>) -> Option<Form> {
    let result = update.output_id();
    match history.values().atom(result) {
        _ if update.outcome() != Outcome::Ok => None,
        _ if is_empty(history, result) => Some(Form::Empty),
        Some(Value::Bool(flag)) => Some(Form::Flag(*flag)),
        Some(Value::Text(word))
            if !is_numeric(history, result) && Status::of_word(word).is_some() =>
        {
            None
        }
        _ => Some(Form::Other),
    }
}

fn is_numeric(history: &History, value: ValueId) -> bool {
    match history.values().atom(value) {
        Some(Value::Text(text)) => text.parse::<i64>().is_ok(),
        Some(other) => matches!(other, Value::Int(_) | Value::Number(_)),
        None => history.values().items(value).is_none(),
    }
}

/// The meanings that the form of one function's results allows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Candidates {
    /// The likeliest meaning comes first. Empty if the results are not checked.
    pub(crate) meanings: &'static [Meaning],
    /// Whether the results may have that form only by coincidence.
    pub(crate) is_doubtful: bool,
}

/// Returns the candidates for each function of `history`, or nothing if no result is checked.
pub(crate) fn possible_meanings(history: &History) -> Vec<Candidates> {
    let are_updates: Vec<bool> = history.functions().map(is_update).collect();
    let has_result = |update: Operation<'_>| {
        are_updates[update.function_id()]
            && update.output_id() != update.input_id()
            && form_of(history, update).is_some_and(|form| form != Form::Empty)
    };
    if !history.operations().any(has_result) {
        return Vec::new();
    }
    let written = Written::of(history);
    let of_function = |f| if is_update(f) { written.candidates(f) } else { Candidates::default() };
    let all: Vec<Candidates> = history.functions().map(of_function).collect();
    if all.iter().all(|candidates| candidates.meanings.is_empty()) { Vec::new() } else { all }
}

/// Returns the value that `update` tries to put or append.
pub(super) fn written_value(history: &History, update: Operation<'_>) -> Option<ValueId> {
    match (KvFunction::named(update.f()), history.values().items(update.input_id())) {
        (Put | Append, _) => Some(update.input_id()),
        (Cas, Some(&[_, new])) => Some(new),
        _ => None,
    }
}

/// The values that a history's updates have tried to write.
struct Written<'a> {
    history: &'a History,
    keys: FxHashMap<Option<ValueId>, WrittenToKey>,
}

#[derive(Default)]
struct WrittenToKey {
    /// The values, and the items of those that are lists.
    values: FxHashSet<ValueId>,
    /// The first [`EXAMINED_BYTES`] of each value as text, if the history has appends.
    texts: FxHashSet<Vec<u8>>,
}

impl<'a> Written<'a> {
    fn of(history: &'a History) -> Self {
        let values = history.values();
        let has_appends = history.functions().any(|f| f == "append");
        let mut keys: FxHashMap<_, WrittenToKey> = FxHashMap::default();
        for update in history.operations() {
            let Some(value) = written_value(history, update) else { continue };
            let key = keys.entry(update.key_id()).or_default();
            key.values.insert(value);
            if has_appends {
                key.values.extend(values.items(value).unwrap_or_default());
                key.texts.insert(values.get(value).name().bytes().take(EXAMINED_BYTES).collect());
            }
        }
        Written { history, keys }
    }

    /// Returns the updates with the function `f` whose results have this `form`.
    fn with_form(&self, f: &str, form: Form) -> impl Iterator<Item = Operation<'a>> {
        let history = self.history;
        let fits = move |update: &Operation<'_>| {
            update.f() == f && form_of(history, *update) == Some(form)
        };
        history.operations().filter(fits)
    }

    fn candidates(&self, f: &str) -> Candidates {
        let results: Vec<Operation<'_>> =
            self.with_form(f, Form::Other).filter(has_own_result).collect();
        if results.is_empty() {
            return Candidates { meanings: self.meanings_of_flags(f), is_doubtful: false };
        }
        let is_append = KvFunction::named(f) == Append;
        let has_empty = self.with_form(f, Form::Empty).next().is_some();
        let has_extension = is_append && self.with_form(f, Form::Other).any(ends_with_argument);
        let values = results.iter().filter(|update| self.could_hold_result(**update)).count();
        let are_numbers = results.iter().all(|update| is_numeric(self.history, update.output_id()));
        let may_be_values = match are_numbers {
            true => self.may_numbers_be_values(f, &results, values),
            false => 2 * values >= results.len() && (has_empty || !self.is_one_word(&results)),
        };
        let likeness =
            if may_be_values { likeness_to_values(self.history, &results) } else { Likeness::None };
        let meanings: &[Meaning] = match (has_extension, has_empty) {
            _ if likeness == Likeness::None => &[],
            (false, _) => &[Meaning::Old],
            (true, true) => &[Meaning::Old, Meaning::New],
            (true, false) => &[Meaning::New, Meaning::Old],
        };
        // A result that nobody wrote may stand for a missing key, as -1 does. So may the argument.
        let has_echo = !is_append && results.len() < self.with_form(f, Form::Other).count();
        let may_have_placeholder = !has_empty && (values < results.len() || has_echo);
        Candidates { meanings, is_doubtful: likeness == Likeness::Doubtful || may_have_placeholder }
    }

    /// Returns the meanings of the results of `f`, if they are flags of both kinds. A result that is
    /// always true only acknowledges the update.
    fn meanings_of_flags(&self, f: &str) -> &'static [Meaning] {
        let history = self.history;
        let with_flag = |flag| self.with_form(f, Form::Flag(flag));
        let has_flag = |flag| with_flag(flag).any(|update| has_own_result(&update));
        let has_put = |is_wanted: fn(&Value) -> bool| {
            let mut puts = history.operations().filter(|put| KvFunction::named(put.f()) == Put);
            puts.any(|put| history.values().atom(put.input_id()).is_some_and(is_wanted))
        };
        match KvFunction::named(f) {
            // The model cannot tell a key that holds nil from a missing one.
            _ if !has_flag(true) || !has_flag(false) || has_put(Value::is_nil) => &[],
            Delete => &[Meaning::Found],
            // The flags may be old values.
            Put if has_put(|value| matches!(value, Value::Bool(_))) => &[],
            Put if self.is_any_read(&mut with_flag(false)) => &[Meaning::Found, Meaning::Created],
            _ => &[],
        }
    }

    /// Returns whether the numeric `results` of `f`, of which `values` were written, may be values
    /// rather than counts, lengths or revisions.
    fn may_numbers_be_values(&self, f: &str, results: &[Operation<'_>], values: usize) -> bool {
        // The first old value of a key is empty.
        let has_empty = self.with_form(f, Form::Empty).next().is_some();
        let is_majority = 2 * values > results.len();
        let is_count = |update: &Operation<'_>| matches!(&*update.output().name(), "0" | "1");
        match KvFunction::named(f) {
            Delete if results.iter().all(is_count) || self.has_numbered_puts() => false,
            Delete => has_empty && is_majority || values == results.len(),
            Append if results[0].output().as_text().is_none() => false,
            Append if self.with_form(f, Form::Other).all(ends_with_argument) => is_majority,
            _ => has_empty && is_majority,
        }
    }

    /// Returns whether all `results` are one word that nobody wrote, although its letters may have been.
    fn is_one_word(&self, results: &[Operation<'_>]) -> bool {
        let word = results[0].output_id();
        results.len() >= MIN_ACKNOWLEDGEMENTS
            && results.iter().all(|update| update.output_id() == word)
            && self.keys.values().all(|key| !key.values.contains(&word))
    }

    /// Returns whether a get returned the value of one of `puts`. Otherwise their result may mean that
    /// they were refused.
    fn is_any_read(&self, puts: &mut dyn Iterator<Item = Operation<'a>>) -> bool {
        let values: FxHashSet<_> = puts.map(|put| (put.key_id(), put.input_id())).collect();
        let mut gets =
            self.history.operations().filter(|get| KvFunction::named(get.f()) == KvFunction::Get);
        gets.any(|get| values.contains(&(get.key_id(), get.output_id())))
    }

    /// Returns whether every put returns a number, such as a revision, and not just its argument.
    fn has_numbered_puts(&self) -> bool {
        let puts = || {
            self.history
                .operations()
                .filter(|put| KvFunction::named(put.f()) == Put && put.outcome() == Outcome::Ok)
        };
        puts().all(|put| is_numeric(self.history, put.output_id()))
            && puts().any(|put| put.output_id() != put.input_id())
    }

    /// Returns whether the result of `update` is, or starts like, a content that its key can have had.
    fn could_hold_result(&self, update: Operation<'_>) -> bool {
        let Some(key) = self.keys.get(&update.key_id()) else { return false };
        let values = self.history.values();
        let result = update.output_id();
        key.values.contains(&result)
            || values.items(result).is_some_and(|items| {
                !key.texts.is_empty() && items.iter().all(|item| key.values.contains(item))
            })
            || values
                .atom(result)
                .and_then(Value::as_text)
                .is_some_and(|text| key.starts_with_pieces(text.as_bytes()))
    }
}

impl WrittenToKey {
    /// Returns whether written strings, one after the other, cover the examined start of `text`.
    fn starts_with_pieces(&self, text: &[u8]) -> bool {
        let examined = text.len().min(EXAMINED_BYTES);
        let mut is_boundary = [false; 2 * EXAMINED_BYTES];
        is_boundary[0] = true;
        for start in 0..examined {
            if is_boundary[start] {
                for end in start + 1..=text.len().min(start + EXAMINED_BYTES) {
                    is_boundary[end] |= self.texts.contains(&text[start..end]);
                }
            }
        }
        is_boundary[examined..].contains(&true)
    }
}

/// Returns whether the result of `update` repeats neither its argument nor its key.
fn has_own_result(update: &Operation<'_>) -> bool {
    !is_same(&update.output(), &update.input()) && Some(update.output_id()) != update.key_id()
}

fn ends_with_argument(append: Operation<'_>) -> bool {
    before_append(&append.output(), &append.input()).is_some()
}
