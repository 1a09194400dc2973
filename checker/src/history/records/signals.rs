//! Collects what the outcome fields of one record say, such as `Err`, `status`, `Ok` and `Found`.

use super::row_builder::RowBuilder;
use crate::history::event::EventType;
use crate::history::fields::datum::Datum;
use crate::history::fields::mapping::Alias;
use crate::history::fields::outcome_words::{Signal, Status, parse_flag};
use crate::history::fields::recorded_outcome::{Signals, Source};
use crate::history::fields::vocabulary::FunctionKind;
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::history::value::number::with_canonical_numbers;

/// The outcome fields of one completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct OutcomeFields {
    pub(super) signals: Signals,
    /// The column that gave the status, or 0 for the result.
    pub(super) column: u32,
    /// The value that gave the status, unless that is a success or may be a result.
    pub(super) reason: ValueId,
    /// The error message, if there is one.
    pub(super) error: ValueId,
}

impl OutcomeFields {
    pub(super) fn new(is_stated: bool) -> Self {
        let signals = Signals { is_stated, ..Signals::default() };
        OutcomeFields { signals, column: 0, reason: ValueId::NIL, error: ValueId::NIL }
    }

    /// Adds the value of an outcome field. Returns `false` if it says nothing about the outcome.
    pub(super) fn add(
        &mut self,
        (column, signal, datum): (usize, Signal, &Datum<'_>),
        function: FunctionKind,
        builder: &mut RowBuilder<'_>,
    ) -> bool {
        let canonical = match datum {
            Datum::Other(number @ Value::Number(_)) => with_canonical_numbers(number).as_int(),
            _ => None,
        };
        let datum = canonical.map_or_else(|| datum.clone(), Datum::Int);
        let alias = match signal {
            Signal::Unknown | Signal::Found => None,
            Signal::Output if status_of_word(&datum).is_none() => None,
            Signal::Ok if flag_of(&datum) == Some(false) => {
                builder.type_alias(&datum).or_else(|| builder.type_alias(&Datum::Text("false")))
            }
            _ => builder.type_alias(&datum),
        };
        let mapped = alias.and_then(status_of_alias);
        builder.has_codes |= signal != Signal::Output && matches!(datum, Datum::Int(_));
        let signals = &mut self.signals;
        let is_flag = matches!(datum, Datum::Other(Value::Bool(_)));
        let status = match (mapped, signal) {
            (Some(status), _) => status,
            (None, Signal::Found) => {
                signals.found = flag_of(&datum);
                return signals.found.is_some();
            }
            (None, Signal::Unknown) => match flag_of(&datum) {
                Some(true) => Status::Indeterminate,
                flag => return flag.is_some(),
            },
            (None, Signal::Error) => {
                let Some(status) = status_of_error(&datum) else { return true };
                self.error = builder.value(Some(datum.clone()));
                if signals.is_stated && status != Status::Absent { Status::Error } else { status }
            }
            (None, Signal::Output) => match status_of_word(&datum) {
                Some(Status::Indeterminate) => Status::Indeterminate,
                Some(Status::Unsuccessful | Status::Aborted | Status::Failed) => {
                    Status::Unsuccessful
                }
                _ => return true,
            },
            (None, Signal::StatusOrValue) if is_flag && function == FunctionKind::Read => {
                return false;
            }
            (None, _) if is_flag || signal == Signal::Ok && flag_of(&datum).is_some() => {
                signals.ok = flag_of(&datum);
                return true;
            }
            (None, Signal::StatusOrValue) => match (status_of_word(&datum), &datum) {
                (Some(status), _) => status,
                (None, Datum::Text(text)) if !text.is_empty() => Status::WordOrValue,
                (None, Datum::Int(1..) | Datum::Other(_)) if function == FunctionKind::Read => {
                    Status::WordOrValue
                }
                (None, _) => return false,
            },
            (None, Signal::Status | Signal::Ok) => match datum {
                Datum::Text("") => return true,
                Datum::Text(text) => Status::of_text(text).unwrap_or(Status::Unclear),
                Datum::Int(code) => Status::of_code(code).unwrap_or(Status::Unclear),
                Datum::Other(_) => Status::Unclear,
            },
        };
        if signals.is_stated && matches!(status, Status::Unclear | Status::WordOrValue) {
            return false;
        }
        signals.has_status_field |= signal == Signal::Status;
        if status == Status::Absent && signal != Signal::Error {
            signals.found = Some(false);
        }
        let source = match (mapped, signal) {
            (_, Signal::Unknown) => Source::UnknownFlag,
            (_, Signal::Ok) if signals.is_stated => Source::KnownWords,
            (Some(_), Signal::Error) => Source::Mapping,
            // The ordinary word for a success may be a default, which also stands beside an error.
            (Some(Status::Success), _) if Status::of_text(&datum.name()) < Some(Status::Absent) => {
                Source::KnownWords
            }
            (Some(_), _) => Source::Mapping,
            (None, _) => Source::KnownWords,
        };
        let is_notable = match status {
            Status::WordOrValue => function != FunctionKind::Read,
            Status::Success => source == Source::Mapping,
            _ => true,
        };
        self.set_status((source, status), column, builder.value(is_notable.then_some(datum)));
        status != Status::WordOrValue
    }

    /// Sets the status, unless another field overrules it.
    pub(super) fn set_status(
        &mut self,
        (source, status): (Source, Status),
        column: usize,
        reason: ValueId,
    ) {
        if (self.signals.source, self.signals.status) < (source, Some(status)) {
            (self.signals.source, self.signals.status) = (source, Some(status));
            (self.column, self.reason) = (column as u32, reason);
        }
    }
}

pub(super) fn status_of_alias(alias: Alias) -> Option<Status> {
    match alias {
        Alias::Type(EventType::Invoke) => None,
        Alias::Type(EventType::Ok) => Some(Status::Success),
        Alias::Type(EventType::Fail) => Some(Status::Failed),
        Alias::Type(EventType::Info) => Some(Status::Indeterminate),
        Alias::Absent => Some(Status::Absent),
    }
}

fn flag_of(datum: &Datum<'_>) -> Option<bool> {
    match datum {
        Datum::Other(Value::Bool(flag)) => Some(*flag),
        Datum::Int(bit @ (0 | 1)) => Some(*bit == 1),
        Datum::Text(text) => parse_flag(text),
        _ => None,
    }
}

fn status_of_word(datum: &Datum<'_>) -> Option<Status> {
    match datum {
        Datum::Text(text) => Status::of_word(text),
        _ => None,
    }
}

/// Returns the meaning of an error field, or `None` if there was no error.
fn status_of_error(datum: &Datum<'_>) -> Option<Status> {
    match datum {
        Datum::Text("" | "<nil>" | "nil" | "None" | "none" | "null")
        | Datum::Int(0)
        | Datum::Other(Value::Bool(false)) => None,
        _ => match status_of_word(datum) {
            Some(Status::Success) => None,
            known @ Some(Status::Absent | Status::Indeterminate) => known,
            _ => Some(Status::Error),
        },
    }
}
