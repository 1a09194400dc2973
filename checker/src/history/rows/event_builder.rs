//! Builds an event from its fields, independently of their order and syntax.
//!
//! The fields are Jepsen's (`:index :time :process :type :f :value :error`) plus `key` and `node`.
//! Their names are case-insensitive. Other fields are recorded as unused.

use std::sync::Arc;

use crate::history::event::{Event, EventType, Process};
use crate::history::fields::mapping::RecordField;
use crate::history::fields::outcome_words::{Status, parse_phase};
use crate::history::fields::vocabulary::FunctionKind;
use crate::history::fields::vocabulary::is_jepsen_field;
use crate::history::value::Value;
use crate::history::value::number::with_canonical_numbers;

/// Operation names (`f`) of the built-in models, which are matched in any case. Other names keep
/// their case, for custom models.
const BUILT_IN_FUNCTIONS: &str = "read write cas get put set append delete add remove txn enqueue dequeue \
                         drain push pop acquire release lock unlock transfer generate send poll \
                         assign subscribe watch grant renew revoke echo broadcast increment init";

/// Returns the lower-case form of `name` if it is a built-in operation name written with capitals,
/// such as `Read`.
pub(crate) fn lowercase_built_in_name(name: &str) -> Option<&'static str> {
    let has_capital = name.bytes().any(|byte| byte.is_ascii_uppercase());
    has_capital
        .then(|| BUILT_IN_FUNCTIONS.split(' ').find(|known| known.eq_ignore_ascii_case(name)))?
}

/// Returns whether a built-in model gives the function `name` a meaning.
pub(crate) fn is_built_in_function(name: &str) -> bool {
    BUILT_IN_FUNCTIONS.split(' ').any(|known| known == name)
        || FunctionKind::of(name) != FunctionKind::Other
}

/// The fields of an event that have been parsed so far.
#[derive(Debug, Default)]
pub(crate) struct EventBuilder {
    index: Option<u64>,
    time: Option<u64>,
    process: Option<Process>,
    kind: Option<EventType>,
    f: Option<Arc<str>>,
    key: Option<Value>,
    value: Option<Value>,
    node: Option<Arc<str>>,
    error: Option<Value>,
    /// Standard fields that were spelled with capitals, such as `Type`. Each is used only if the
    /// lower-case field is missing.
    capitalised_fields: Vec<(RecordField, Value)>,
    /// The unknown fields with a non-nil value, except Jepsen's.
    pub(crate) unused: Vec<(String, Value)>,
    /// Whether the event has Jepsen's flags `:final?` and `:seek-to-beginning?`.
    pub(crate) is_final: bool,
    pub(crate) seeks: bool,
    /// Whether the event [reports a rebalance](crate::history::operation::Operation::was_rebalanced).
    pub(crate) was_rebalanced: bool,
}

impl EventBuilder {
    /// Sets the field `name`. Fails if the value is invalid or the field is a duplicate.
    pub(crate) fn set_field(&mut self, name: &str, value: Value) -> Result<(), String> {
        let was_set = match name {
            "index" => replace_field(&mut self.index, parse_unsigned(name, &value)?),
            "time" => replace_field(&mut self.time, parse_unsigned(name, &value)?),
            "process" => replace_field(&mut self.process, Some(parse_process(&value)?)),
            "type" => replace_field(&mut self.kind, Some(parse_event_type(&value)?)),
            "f" => replace_field(&mut self.f, Some(parse_function_name(value)?)),
            "key" => replace_field(&mut self.key, non_nil(value)),
            "value" => replace_field(&mut self.value, Some(value)),
            "node" => replace_field(&mut self.node, non_nil(value).map(node_name)),
            "error" => replace_field(&mut self.error, non_nil(value)),
            "final?" => std::mem::replace(&mut self.is_final, value == Value::Bool(true)),
            "seek-to-beginning?" => std::mem::replace(&mut self.seeks, value == Value::Bool(true)),
            "rebalance-log" => {
                self.was_rebalanced = value.as_list().is_some_and(|log| !log.is_empty());
                false
            }
            _ => {
                match RecordField::from_event_field_name(name) {
                    Some(field) => self.capitalised_fields.push((field, value)),
                    None if value.is_nil() || is_jepsen_field(name) => {}
                    None => self.unused.push((name.to_owned(), value)),
                }
                false
            }
        };
        if was_set {
            return Err(format!("the record has two fields named {name}"));
        }
        Ok(())
    }

    fn has_field(&self, field: RecordField) -> bool {
        match field {
            RecordField::Index => self.index.is_some(),
            RecordField::Time => self.time.is_some(),
            RecordField::Process => self.process.is_some(),
            RecordField::Type => self.kind.is_some(),
            RecordField::F => self.f.is_some(),
            RecordField::Key => self.key.is_some(),
            RecordField::Value => self.value.is_some(),
            RecordField::Node => self.node.is_some(),
            RecordField::Error => self.error.is_some(),
            _ => false,
        }
    }

    /// Builds the event and returns whether it had an `index` field. A missing index becomes 0.
    pub(crate) fn finish(mut self, line: u32) -> Result<(Event, bool), String> {
        for (field, value) in std::mem::take(&mut self.capitalised_fields) {
            if !self.has_field(field) {
                self.set_field(field.name(), value)?;
            }
        }
        let missing = |name: &str| format!("the record has no `{name}` field");
        // Elle's histories omit `f` for transactions.
        let transaction =
            || self.value.as_ref().is_some_and(is_transaction).then(|| Arc::from("txn"));
        let event = Event {
            index: self.index.unwrap_or(0),
            time: self.time,
            process: self.process.ok_or_else(|| missing("process"))?,
            kind: self.kind.ok_or_else(|| missing("type"))?,
            f: self.f.or_else(transaction).ok_or_else(|| missing("f"))?,
            key: self.key,
            value: self.value.unwrap_or_default(),
            node: self.node,
            error: self.error,
            line,
        };
        Ok((event, self.index.is_some()))
    }
}

/// Returns whether `value` is a list of micro-operations, such as `[[append x 1] [r y nil]]`.
pub(crate) fn is_transaction(value: &Value) -> bool {
    let is_step = |step: &Value| match step.as_list() {
        // Elle omits the value of a delete, and of a read of `nil`.
        Some([f, _]) => matches!(f.as_text(), Some("r" | "delete")),
        step => matches!(step, Some([f, _, _]) if f.as_text().is_some()),
    };
    value.as_list().is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

/// Sets `field` and returns whether it was already set.
fn replace_field<T>(field: &mut Option<T>, value: Option<T>) -> bool {
    let was_set = field.is_some();
    *field = value;
    was_set
}

fn non_nil(value: Value) -> Option<Value> {
    Some(value).filter(|value| !value.is_nil())
}

/// Parses an index or a time. Jepsen writes -1 for a missing one.
pub(crate) fn parse_unsigned(name: &str, value: &Value) -> Result<Option<u64>, String> {
    match value {
        Value::Nil => Ok(None),
        Value::Int(number) => Ok(u64::try_from(*number).ok()),
        Value::Number(spelling) => {
            spelling.parse().map(Some).map_err(|_| not_an_integer_error(name, value))
        }
        _ => Err(not_an_integer_error(name, value)),
    }
}

fn not_an_integer_error(name: &str, value: &Value) -> String {
    let advice = match name {
        "time" => "; if the times are seconds or dates, add --map time=time",
        _ => "",
    };
    format!("the field {name} is {value}, which is not a non-negative integer{advice}")
}

pub(crate) fn parse_process(value: &Value) -> Result<Process, String> {
    let number = match value {
        Value::Text(name) => return Ok(Process::Named(Arc::clone(name))),
        Value::Int(number) => u64::try_from(*number).ok(),
        Value::Number(_) => with_canonical_numbers(value).to_string().parse().ok(),
        _ => None,
    };
    number.map(Process::Client).ok_or_else(|| {
        format!("the process is {value}, which is neither a non-negative integer nor a name")
    })
}

fn parse_event_type(value: &Value) -> Result<EventType, String> {
    // A word such as `done` does not state the outcome, so it needs the general reader.
    let stated = |word| Status::of_word(word).filter(|_| parse_phase(word).is_none())?.event_type();
    let known =
        value.as_text().and_then(|word| EventType::from_any_case(word).or_else(|| stated(word)));
    known.ok_or_else(|| {
        format!("the event type is {value}, which is not one of invoke, ok, fail, info")
    })
}

fn parse_function_name(value: Value) -> Result<Arc<str>, String> {
    match value {
        Value::Text(name) => Ok(lowercase_built_in_name(&name).map_or(name, Arc::from)),
        _ => Err(format!("the `f` field is {value}, which is not an operation name")),
    }
}

/// Returns a node name as text. Some recorders use numbers for nodes.
fn node_name(value: Value) -> Arc<str> {
    match value {
        Value::Text(name) => name,
        other => Arc::from(other.to_string()),
    }
}
