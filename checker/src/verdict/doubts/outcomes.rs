//! Doubts about outcomes: a field that the reader or the model overruled, or a result that may be a
//! word for an outcome.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use rustc_hash::FxHashSet;

use super::null_fields::missing_field;
use super::unread_fields::varying;
use super::{Checked, Doubt, OtherReading, shows_any, with_indeterminate};
use crate::history::fields::datum::Datum;
use crate::history::fields::mapping::RecordField;
use crate::history::fields::outcome_words::Status as Word;
use crate::history::fields::vocabulary::{FunctionKind, is_named};
use crate::history::operation::{History, OpId, Operation, Outcome};
use crate::history::rows::reading::{INDETERMINATE, Rule};
use crate::history::rows::unused_fields::{UnusedField, may_be_truncated};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::verdict::input::results::is_acknowledgement;
use crate::verdict::spec::Spec;

/// Words that some programs return for a missing value.
const ABSENT_WORDS: &str = "nil null none nothing absent missing undefined empty";
/// Words that occur in error messages, in addition to those that are an outcome on their own.
const ERROR_WORDS: &str = "not no cannot unable reset closed broken busy denied invalid lost wrong \
    unreachable expired retry timed eof";

/// Returns one doubt about all operations whose outcome may have been misread.
pub(super) fn doubts(Checked { spec, report, history, is_violation }: Checked<'_>) -> Vec<Doubt> {
    // An indeterminate operation cannot cause a violation.
    if !is_violation {
        return Vec::new();
    }
    let doubtful = doubtful_operations(spec, history);
    let Some((cause, _)) = doubtful.iter().max_by_key(|(_, ids)| shows_any(report, ids)) else {
        return Vec::new();
    };
    let mut weaker = with_indeterminate(history, doubtful.values().flatten().copied());
    for (rule, ids) in &doubtful {
        weaker.reading.rules.remove(rule);
        weaker.reading.add(Rule { meaning: INDETERMINATE, ..rule.clone() }, ids.len());
    }
    let subject = format!("the meaning of {} with {}", cause.subject, cause.recorded);
    vec![Doubt { subject, other: OtherReading::Weaker(weaker) }]
}

/// Returns the operations that may have been misread, by the reason.
fn doubtful_operations(spec: &Spec, history: &History) -> BTreeMap<Rule, Vec<OpId>> {
    if let Some(rule) = missing_field(spec, history) {
        let known = history.operations().filter(|operation| operation.outcome() != Outcome::Info);
        return BTreeMap::from([(rule, known.map(Operation::id).collect())]);
    }
    let overruling = history.reading.rules.keys().filter(|rule| rule.overrules_field);
    let overruling =
        BTreeMap::from_iter(overruling.map(|rule| ((&*rule.subject, &*rule.recorded), rule)));
    let updates =
        || history.operations().filter(|it| FunctionKind::of(it.f()) == FunctionKind::Update);
    let has_plain_values = history.reading.is_foreign
        && updates().next().is_some()
        && !updates().any(|it| matches!(it.input(), Value::Map(_) | Value::List(_)));
    let results = Results { spec, history, has_plain_values, written: OnceCell::new() };
    let mut doubtful: BTreeMap<Rule, Vec<OpId>> = BTreeMap::new();
    for operation in history.operations().filter(|it| it.outcome() != Outcome::Info) {
        let overruled =
            |error: Value| overruling.get(&(operation.f(), error.as_text()?)).copied().cloned();
        if let Some(rule) =
            operation.error().and_then(overruled).or_else(|| results.doubt(operation))
        {
            doubtful.entry(rule).or_default().push(operation.id());
        }
    }
    doubtful.extend(results.unread_results());
    doubtful
}

/// Finds the results that may report an outcome instead of a value.
struct Results<'a> {
    spec: &'a Spec,
    history: &'a History,
    /// The arguments of all operations other than reads, and their items.
    written: OnceCell<FxHashSet<ValueId>>,
    /// Whether there are updates, and none has a map or a list as its argument.
    has_plain_values: bool,
}

impl Results<'_> {
    fn doubt(&self, operation: Operation<'_>) -> Option<Rule> {
        let (f, id) = (operation.f(), operation.output_id());
        let kind = FunctionKind::of(f);
        // A user's model gives results its own meaning.
        if operation.outcome() != Outcome::Ok
            || self.spec.has_model_program()
            || self.history.values().items(id).is_some()
        {
            return None;
        }
        let result = operation.output();
        let meanings: &[&str] = match (kind, &result) {
            (FunctionKind::Read, Value::Text(text)) if self.may_be_outcome(text) => {
                match Word::of_word(text) {
                    Some(Word::Absent) => &["nil", "ok"],
                    Some(_) => &["info", "ok"],
                    None if is_named(text, ABSENT_WORDS) => &["nil", "ok"],
                    None => &["nil", "info", "ok"],
                }
            }
            (FunctionKind::Read, Value::Map(members))
                if self.has_plain_values && !self.is_written(id) =>
            {
                let names = members.iter().map(|(name, _)| name.name());
                let member = names
                    .min_by_key(|name| !is_named(name, "value val v result"))
                    .unwrap_or_default();
                let mut rule = Rule::new(f, "a map as the result", INDETERMINATE);
                let paths =
                    self.spec.map.clone().unwrap_or_default().paths(RecordField::Output).concat();
                let path = paths.first()?;
                rule.advise("one member is the value", &format!("output={path}.{member}"));
                return Some(rule);
            }
            _ if is_acknowledgement(&result) || id == operation.input_id() => return None,
            (FunctionKind::Update | FunctionKind::Lock, Value::Text(text)) => {
                match Word::of_word(text) {
                    Some(Word::Success) => return None,
                    Some(Word::Absent) if f == "delete" => return None,
                    _ => self.may_be_outcome(text).then_some(&["info", "fail", "ok"])?,
                }
            }
            (FunctionKind::Lock, Value::Int(0)) if self.history.reading.is_foreign => {
                &["fail", "ok"]
            }
            (_, Value::Bool(false))
                if matches!(f, "write" | "w" | "put" | "append") && !self.spec.states_results() =>
            {
                &["info", "fail", "ok"]
            }
            _ => return None,
        };
        let alias =
            self.spec.map.as_ref().and_then(|map| map.type_alias(&Datum::Text(&result.name())));
        if alias.is_some() || self.is_written(id) {
            return None;
        }
        let mut rule = Rule::new(f, format!("result {result}"), INDETERMINATE);
        rule.advise_aliases(&result, meanings);
        Some(rule)
    }

    /// Returns all reads if none has a value, while an unread field of one may hold a written value.
    fn unread_results(&self) -> Option<(Rule, Vec<OpId>)> {
        let history = self.history;
        let is_read = |it: &Operation<'_>| {
            it.outcome() == Outcome::Ok && FunctionKind::of(it.f()) == FunctionKind::Read
        };
        let reads = || history.operations().filter(is_read);
        let is_settled =
            self.spec.map.as_ref().is_some_and(|map| map.is_given(RecordField::Output));
        if !history.reading.is_foreign
            || is_settled
            || reads().any(|it| it.output_id() != ValueId::NIL)
        {
            return None;
        }
        let ids = Vec::from_iter(reads().map(Operation::id));
        let is_written = |word: &str| {
            let mut forms = word.parse().map(Value::Int).into_iter().chain([Value::text(word)]);
            forms.any(|form| history.values().find(&form).is_some_and(|id| self.is_written(id)))
        };
        let may_be_result = |text: &str| match text.strip_prefix(['{', '[']) {
            // The value may be in the part that was not kept.
            Some(_) if may_be_truncated(text) => true,
            Some(members) => {
                members.split([' ', ',', ':', '"', '{', '}', '[', ']']).any(is_written)
            }
            None => is_written(text),
        };
        let lines: FxHashSet<u32> =
            reads().filter_map(|read| Some(read.return_place()?.line)).collect();
        let is_of_reads = |field: &&UnusedField| field.values().all(|(it, _)| lines.contains(&it));
        let of_reads = history.unused.fields().iter().filter(is_of_reads);
        let field = varying(history).chain(of_reads).find(|field| {
            field.values().any(|(line, text)| lines.contains(&line) && may_be_result(text))
        })?;
        let mut rule = Rule::new(
            reads().next()?.f(),
            format!("no result, and an unread {}", field.name),
            INDETERMINATE,
        );
        rule.advise("that has the result", &format!("output={}", field.name));
        rule.advise("no read found a value", "output=none");
        Some((rule, ids))
    }

    /// Returns whether `text` is a word for an outcome or a missing value, or an error message.
    fn may_be_outcome(&self, text: &str) -> bool {
        const MAX_MESSAGE_BYTES: usize = 500;
        let is_telling = |word: &str| {
            Word::of_word(word).is_some_and(|outcome| outcome != Word::Success)
                || is_named(word, ABSENT_WORDS)
                || is_named(word, ERROR_WORDS)
        };
        let is_value = |part: &str| {
            self.history.values().find(&Value::text(part)).is_some_and(|id| self.is_written(id))
        };
        // The value of a key with appends begins and ends with an argument.
        let splits = || text.char_indices().skip(1).map(|(at, _)| text.split_at(at));
        let is_joined = || {
            self.history.functions().any(|f| f == "append")
                && splits().any(|(start, _)| is_value(start))
                && splits().any(|(_, end)| is_value(end))
        };
        Word::of_word(text).is_some()
            || text.len() <= MAX_MESSAGE_BYTES
                && (is_named(text, ABSENT_WORDS) || words(text).any(is_telling))
                && !is_joined()
    }

    fn is_written(&self, value: ValueId) -> bool {
        let written = self.written.get_or_init(|| {
            let updates = self
                .history
                .operations()
                .filter(|it| FunctionKind::of(it.f()) != FunctionKind::Read);
            let items = |id| {
                self.history.values().items(id).unwrap_or_default().iter().copied().chain([id])
            };
            updates.map(Operation::input_id).flat_map(items).collect()
        });
        written.contains(&value)
    }
}

/// Splits `text` at all characters but letters, and before each capital that follows a small letter.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let bytes = text.as_bytes();
    let is_same_word = |one: &u8, next: &u8| {
        one.is_ascii_alphabetic()
            && next.is_ascii_alphabetic()
            && !(one.is_ascii_lowercase() && next.is_ascii_uppercase())
    };
    bytes.chunk_by(is_same_word).filter_map(|word| str::from_utf8(word).ok())
}
