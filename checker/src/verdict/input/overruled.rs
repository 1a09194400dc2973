//! Keeps a violation from resting on a field that the reader or the model overruled, or on a result
//! that may be a word for an outcome.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use rustc_hash::FxHashSet;

use super::null_fields::missing_field;
use super::results::is_acknowledgement;
use crate::common::text::one_line;
use crate::history::formats::mapping::RecordField;
use crate::history::formats::unused_fields::may_be_truncated;
use crate::history::operation::{History, OpId, Operation, Outcome};
use crate::history::records::flat_record::Datum;
use crate::history::records::outcome_words::Status as Word;
use crate::history::records::reading::{INDETERMINATE, Rule};
use crate::history::records::vocabulary::{FunctionKind, is_named};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::verdict::error::EvaluationError;
use crate::verdict::guarantees::{Row, Status, first_violated};
use crate::verdict::report::Report;
use crate::verdict::spec::Spec;

/// If `report` has a violation, calls `check` again with the doubtful operations indeterminate. A
/// violation that remains replaces it, and `history` keeps those changes. Otherwise it is undecided.
pub(crate) fn confirm_violation(
    spec: &Spec,
    report: &mut Report,
    history: &mut History,
    check: &dyn Fn(&History) -> Result<Report, EvaluationError>,
) {
    let Some(violated) = first_violated(&report.guarantees).filter(|_| spec.system.is_none())
    else {
        return;
    };
    let doubtful = doubtful_operations(spec, history);
    let shown = report.counterexample.iter().flat_map(|found| found.shown());
    let shown = FxHashSet::from_iter(shown.chain(&violated.operations).map(|line| line.id));
    let is_shown = |ids: &[OpId]| ids.iter().any(|id| shown.contains(id));
    let Some((cause, _)) = doubtful.iter().max_by_key(|(_, ids)| is_shown(ids)) else { return };
    let mut rest = history.clone();
    for (rule, ids) in &doubtful {
        ids.iter().for_each(|id| rest.mark_indeterminate(*id));
        rest.reading.rules.remove(rule);
        rest.reading.add(Rule { meaning: INDETERMINATE, ..rule.clone() }, ids.len());
    }
    match check(&rest) {
        Ok(again) if first_violated(&again.guarantees).is_some() => *report = again,
        _ => {
            let Rule { subject, recorded, .. } = cause;
            let why = one_line(format!(
                "whether there is a violation depends on the meaning of {subject} with {recorded}"
            ));
            for row in report.guarantees.iter_mut().filter(|row| row.verdict == Status::Violated) {
                let (guarantee, why) = (row.guarantee.clone(), Some(why.clone()));
                *row = Row { guarantee, why, ..Row::new("", row.given, Status::Unknown) };
            }
            (report.counterexample, report.hint, report.proof) = (None, None, String::new());
            report.update_verdict();
        }
    }
    *history = rest;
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
        let (kind, is_foreign) = (FunctionKind::of(f), self.history.reading.is_foreign);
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
            (FunctionKind::Lock, Value::Int(0)) if is_foreign => &["fail", "ok"],
            (_, Value::Bool(false))
                if is_foreign && matches!(f, "write" | "w" | "put" | "append") =>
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
        let field = history.unused.varying().find(|field| {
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

    /// Returns whether `text` is a known outcome, or in a foreign history any word or message.
    fn may_be_outcome(&self, text: &str) -> bool {
        const MIN_WORD_LETTERS: usize = 3;
        const MAX_MESSAGE_BYTES: usize = 500;
        let is_word = |word: &str| {
            !word.contains(char::is_numeric)
                && word
                    .split(|it: char| !it.is_alphabetic())
                    .any(|letters| letters.len() >= MIN_WORD_LETTERS)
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
            || self.history.reading.is_foreign
                && text.len() <= MAX_MESSAGE_BYTES
                && text.split(' ').any(is_word)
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
