//! Says what a recorded outcome was taken to mean, whether that overrules a field, and which `--map`
//! states another meaning.

use super::RowCollector;
use crate::history::event::EventType;
use crate::history::fields::mapping::RecordField;
use crate::history::fields::outcome_words::{Signal, Status, mentions_timeout};
use crate::history::fields::recorded_outcome::{RecordedOutcome, ResultKind, Source};
use crate::history::fields::vocabulary::FunctionKind;
use crate::history::records::flat_record::Column;
use crate::history::records::outcomes::{Conventions, Decision};
use crate::history::records::signals::OutcomeFields;
use crate::history::rows::reading::{INDETERMINATE, Rule};
use crate::history::value::Value;

impl RowCollector<'_> {
    /// Describes `decision`, unless it is a plain success.
    pub(super) fn describe(
        &self,
        RecordedOutcome { f, kind, signals, result, .. }: &RecordedOutcome,
        fields: OutcomeFields,
        (decision, conventions): (Decision, &Conventions<'_>),
        columns: &[Column],
    ) -> Option<Rule> {
        let named =
            |signal| columns.iter().find(|it| it.signal == Some(signal)).map(|it| &*it.name);
        let [reason, error] =
            [fields.reason, fields.error].map(|id| self.builder.tables.values.get(id));
        let field = Some(&*columns[fields.column as usize].name)
            .filter(|name| !name.is_empty())
            .unwrap_or("result");
        let function = FunctionKind::of(f);
        let is_read = function == FunctionKind::Read;
        let meaning = match decision {
            Decision::Succeeded => "succeeded",
            Decision::Absent => "absent",
            Decision::Returned(false) if &**f == "delete" => "found nothing",
            Decision::Returned(true) => "returned true",
            Decision::Returned(false) => "returned false",
            Decision::Failed | Decision::Indeterminate if is_read => "not checked",
            Decision::Failed if function == FunctionKind::CompareAndSet => {
                "no effect, and its comparison is not checked"
            }
            Decision::Failed => "no effect",
            Decision::Indeterminate => INDETERMINATE,
        };
        let flag = |name: &str, flag: Option<bool>| {
            flag.map_or(format!("no {name}"), |flag| format!("{name} {flag}"))
        };
        let mut rule = Rule::new(f, format!("{field} {reason}"), meaning);
        let is_timeout = mentions_timeout(&error);
        let has_other_error = !error.is_nil() && error != reason;
        let is_zero_success = signals.status == Some(Status::Zero)
            && (decision != Decision::Indeterminate || signals.ok == Some(false));
        let has_reason = !reason.is_nil() && !is_zero_success;
        match decision {
            Decision::Failed if signals.source == Source::Mapping && has_other_error => {
                rule.recorded += &format!(" and error {error}");
                // `fail=false` may be meant only for the records without an error.
                rule.overrules_field = !is_read && is_timeout && reason == Value::Bool(false);
                rule.advise_aliases(
                    &error,
                    &["info", "fail"][..=usize::from(rule.overrules_field)],
                );
            }
            _ if signals.source != Source::KnownWords => {}
            Decision::Failed if !is_read && *kind == EventType::Fail && is_timeout => {
                (rule.recorded, rule.overrules_field) =
                    (format!("type fail and error {error}"), true);
                rule.advise_aliases(&error, &["info", "fail"]);
            }
            Decision::Failed
                if !is_read
                    && *kind == EventType::Ok
                    && has_other_error
                    && reason.as_text().is_some() =>
            {
                (rule.recorded, rule.overrules_field) =
                    (format!("{field} {reason} and error {error}"), true);
                rule.advise_aliases(&error, &["info"]);
                rule.advise_aliases(&reason, &["fail"]);
            }
            Decision::Failed | Decision::Indeterminate if has_reason => {
                if has_other_error {
                    rule.recorded += &format!(" and error {error}");
                }
                let word = if error.is_nil() { &reason } else { &error };
                match signals.status {
                    Some(Status::Unclear | Status::Zero | Status::WordOrValue)
                        if error.is_nil() =>
                    {
                        let meanings: &[&str] = match function {
                            FunctionKind::Read => &["nil", "ok"],
                            _ if &**f == "delete" => &["nil", "fail", "ok"],
                            _ => &["fail", "ok"],
                        };
                        rule.advise_aliases(word, meanings);
                    }
                    _ if is_timeout || Status::of_text(&word.name()) >= Some(Status::Failed) => {}
                    _ if is_read || &**f == "delete" => rule.advise_aliases(word, &["nil"]),
                    _ if decision == Decision::Indeterminate => {
                        rule.advise_aliases(word, &["fail"]);
                    }
                    _ => {}
                }
            }
            _ if *kind != EventType::Ok => rule.recorded = format!("type {}", kind.as_str()),
            Decision::Succeeded
                if signals.status == Some(Status::WordOrValue)
                    && is_read
                    && *result == ResultKind::Zero =>
            {
                (rule.recorded, rule.overrules_field) = (format!("an unread {field}"), true);
                rule.advise("that is the value", &format!("output={field}"));
                rule.advise("it is no outcome", "outcome=none");
            }
            _ if has_reason && signals.status != Some(Status::WordOrValue) => {
                rule.overrules_field = match decision {
                    Decision::Succeeded => is_read || signals.status == Some(Status::Error),
                    _ => *result == ResultKind::Written,
                };
                if rule.overrules_field {
                    rule.recorded += if is_read { " beside a result" } else { " and type ok" };
                    rule.advise_aliases(&reason, &["nil", "info", "ok"][usize::from(!is_read)..]);
                }
            }
            Decision::Succeeded | Decision::Returned(_)
                if &**f == "delete"
                    && (signals.found.is_some() || decision != Decision::Succeeded)
                    && !self.mapping.keeps_delete_results =>
            {
                rule.recorded = flag(named(Signal::Found).unwrap_or("found"), signals.found);
                if decision == Decision::Succeeded {
                    rule.advice += "; the flag is not checked, because no delete sets it";
                }
            }
            Decision::Succeeded if signals.ok != Some(false) => return None,
            Decision::Absent | Decision::Returned(_)
                if is_read || function == FunctionKind::Contains && signals.found.is_some() =>
            {
                let name = named(Signal::Found).or(named(Signal::Ok)).unwrap_or("found");
                rule.recorded = flag(name, signals.found);
                rule.overrules_field =
                    *result == ResultKind::Written && !self.mapping.is_given(RecordField::IsFound);
                if rule.overrules_field {
                    rule.recorded += " beside a result";
                    rule.advise("the result counts", "is-found=none");
                    rule.advise("the flag counts", &format!("is-found={name}"));
                }
            }
            _ if signals.status.is_none() && signals.ok.is_none() && conventions.states_success => {
                rule.recorded = flag(named(Signal::Status).unwrap_or("status"), None);
                rule.advise("that is no outcome", "outcome=none");
            }
            _ => {
                let name = [Signal::Ok, Signal::StatusOrValue, Signal::Status]
                    .into_iter()
                    .find_map(named)
                    .unwrap_or("ok");
                rule.recorded = flag(name, signals.ok);
                match decision {
                    Decision::Indeterminate
                        if function.is_conditional() || conventions.is_ok_ambiguous =>
                    {
                        rule.advise(
                            "that is the result of a condition, and never an error",
                            "is-unknown=none",
                        );
                        rule.advise_aliases(&Value::Bool(false), &["fail"]);
                    }
                    Decision::Indeterminate if is_read => {
                        let flags_updates =
                            conventions.flagged_functions.iter().any(|other| *other != &**f);
                        let for_updates =
                            if flags_updates { format!("is-ok={name},") } else { String::new() };
                        rule.advise("that means absent", &format!("{for_updates}is-found={name}"));
                    }
                    Decision::Indeterminate => rule.advise_aliases(&Value::Bool(false), &["fail"]),
                    _ if signals.ok == Some(false) => {
                        rule.advise_aliases(&Value::Bool(false), &["info"]);
                    }
                    _ => {}
                }
            }
        }
        Some(rule)
    }
}
