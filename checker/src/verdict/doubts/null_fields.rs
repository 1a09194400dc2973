//! Notices a field that is null throughout a history, as a misspelt path in a converter leaves it.

use rustc_hash::FxHashMap;

use crate::history::fields::mapping::RecordField;
use crate::history::fields::vocabulary::FunctionKind;
use crate::history::operation::{History, NEVER, Operation, Outcome};
use crate::history::rows::reading::{INDETERMINATE, Rule};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::verdict::spec::Spec;

/// Returns a rule for all operations, if a field that they need is null in each of them.
pub(super) fn missing_field(spec: &Spec, history: &History) -> Option<Rule> {
    if let Some(field) = history.reading.null_fields.iter().flatten().next() {
        let mut rule = Rule::new("operations", format!("`{field}` null throughout"), INDETERMINATE);
        rule.advise("that is intended", &format!("{field}=none"));
        return Some(rule);
    }
    if spec.has_model_program() {
        return None;
    }
    let has_cas = history.functions().any(|f| f == "cas");
    let is_confirmed = spec.map.as_ref().is_some_and(|map| {
        map.is_disabled(RecordField::Value) || has_cas && map.is_given(RecordField::Value)
    });
    let stores_only_nil = |functions: &[&str]| {
        let updates = history.operations().filter(|update| functions.contains(&update.f()));
        let mut values = updates.map(|update| stored_value(history, update)).peekable();
        values.peek().is_some() && values.all(|value| value == ValueId::NIL)
    };
    let missing = if stores_only_nil(&["write", "w", "put", "append"]) {
        "no value in any write"
    } else if stores_only_nil(&["cas"]) {
        "no new value in any cas"
    } else {
        return None;
    };
    // A lock is taken by a `cas` and released by storing null, so null alone is no sign of a mistake.
    if is_confirmed || has_cas && !(history.reading.is_foreign && sees_unstored_value(history)) {
        return None;
    }
    let mut rule = Rule::new("operations", missing, INDETERMINATE);
    rule.advise("another field has it", "value=FIELD");
    // A `cas` still needs its argument.
    rule.advise("that is intended", if has_cas { "value=value" } else { "value=none" });
    Some(rule)
}

/// Returns the argument of `update`, or the new value if it is a `cas`.
fn stored_value(history: &History, update: Operation<'_>) -> ValueId {
    match history.values().items(update.input_id()) {
        Some(&[_, new]) if update.f() == "cas" => new,
        _ => update.input_id(),
    }
}

/// Returns whether an operation found a value that only an update of null can have stored.
fn sees_unstored_value(history: &History) -> bool {
    let is_read = |operation: &Operation<'_>| FunctionKind::of(operation.f()) == FunctionKind::Read;
    let is_refused = |operation: &Operation<'_>| {
        operation.outcome() == Outcome::Fail
            || operation.f() == "cas" && operation.output() == Value::Bool(false)
    };
    let operations = || history.operations().filter(|operation| !is_refused(operation));
    // The position in the history from which each value can be explained.
    let mut known_from = FxHashMap::default();
    for update in operations().filter(|operation| !is_read(operation)) {
        let value = stored_value(history, update);
        if update.f() == "append" && value != ValueId::NIL {
            // Appends produce values that are no argument.
            return false;
        }
        known_from.entry(value).or_insert(update.call());
    }
    let first_null = known_from.insert(ValueId::NIL, 0).unwrap_or(NEVER);
    for empty in [Value::text(""), Value::list([])] {
        known_from.extend(history.values().find(&empty).map(|value| (value, 0)));
    }
    for operation in operations().filter(|operation| operation.outcome() == Outcome::Ok) {
        let found = match history.values().items(operation.input_id()) {
            Some(&[expected, _]) if operation.f() == "cas" => expected,
            _ if is_read(&operation) => operation.output_id(),
            _ => continue,
        };
        if operation.ret() < first_null {
            // This may be the initial value.
            known_from.insert(found, 0);
        } else if known_from.get(&found).is_none_or(|position| *position > operation.ret()) {
            return true;
        }
    }
    false
}
