//! Recognises the values of a custom workload in a store's responses.
//!
//! Many stores keep only text, and return the number 5 as `"5"`. Others keep JSON, and return `"5"`
//! only for that string. The response alone cannot tell them apart, but the values that the run has
//! written can. The built-in workloads write only integers, so nothing is recorded for them.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::parsing::exact_json;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::WorkloadName;

/// The number of significant digits that identifies every `f64`.
const DOUBLE_DIGITS: usize = 17;
/// More digits than the exact decimal form of any `f64` has.
const MAX_DECIMALS: usize = 800;

/// The values that all clients of a run have sent.
#[derive(Clone, Debug, Default)]
pub(crate) struct WrittenValues(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The hashes of all arguments and their parts, which may be large: each alone, and with its key.
    hashes: HashSet<u64>,
    /// The written fractions that are no more precise than an `f64`, by the bits of that.
    doubles: HashMap<u64, Value>,
    /// Whether text has been appended, so that a read can return a string that nobody wrote.
    has_appended_text: bool,
    /// The encoding of each operation's results, once a response has shown it. The flag selects the
    /// numbers, which some stores alone return as strings.
    encodings: HashMap<(Arc<str>, bool), Encoding>,
}

#[derive(Clone, Copy, Debug)]
enum Encoding {
    /// Values keep their JSON types, so a string stands for itself.
    Typed,
    /// Every value comes back as a string that holds its JSON text.
    JsonText,
}

impl WrittenValues {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Records the argument of `operation`, which is about to be sent.
    pub(super) fn record(&self, workload: WorkloadName, operation: &Operation) {
        if workload.custom().is_none() || workload.is_read(operation) {
            return;
        }
        let mut state = self.state();
        state.has_appended_text |= &*operation.f == "append" && operation.value.as_text().is_some();
        state.insert(operation.key.as_ref(), &operation.value);
    }

    /// Replaces each fraction in `value` that is another spelling of a written `f64`, as
    /// `0.10000000000000001` is of `0.1`.
    pub(super) fn with_written_fractions(&self, value: &Value) -> Value {
        self.state().with_written_fractions(value)
    }

    /// Returns the result of `operation` that the value `found` in an HTTP response stands for.
    /// Returns `None` if two written values fit, and no response has shown the encoding yet.
    pub(super) fn decode(
        &self,
        workload: WorkloadName,
        operation: &Operation,
        found: Value,
    ) -> Option<Value> {
        let mut state = self.state();
        let kind = |is_number: bool| (operation.f.clone(), is_number);
        match found {
            Value::Int(_) | Value::Number(_) => state
                .encodings
                .extend([true, false].map(|is_number| (kind(is_number), Encoding::Typed))),
            Value::List(_) | Value::Map(_) => {
                state.encodings.insert(kind(false), Encoding::Typed);
            }
            _ => {}
        }
        let Some(Ok(parsed)) = found.as_text().map(exact_json::from_str::<Value>) else {
            return Some(state.with_written_fractions(&found));
        };
        let parsed = state.with_written_fractions(&parsed);
        let is_number = matches!(parsed, Value::Int(_) | Value::Number(_));
        let is_literal = match state.which_are_written(operation, &found, &parsed) {
            // In these models, no result is a written value. The identifiers "1.1" and "1.10" differ.
            _ if workload.model == "unique-ids" => true,
            _ if workload.model == "fencing-token" => false,
            (true, false) => true,
            (false, true) => {
                if matches!(parsed, Value::Text(_) | Value::List(_) | Value::Map(_)) {
                    state.encodings.extend(
                        [true, false].map(|is_number| (kind(is_number), Encoding::JsonText)),
                    );
                }
                false
            }
            (true, true) => matches!(state.encodings.get(&kind(is_number))?, Encoding::Typed),
            (false, false) => {
                let is_appended = state.has_appended_text && workload.is_read(operation);
                is_number && (is_appended || is_hexadecimal(&found.name()))
            }
        };
        Some(if is_literal { found } else { parsed })
    }

    /// Returns the written or appended string that `operation` has read, if `body` is one without its
    /// quotes, and is not also the JSON form of a written value or of `null`. An identifier such as
    /// `1.10` is a string too.
    pub(super) fn bare_string(
        &self,
        workload: WorkloadName,
        operation: &Operation,
        body: &str,
    ) -> Option<Value> {
        let parsed = exact_json::from_str::<Value>(body);
        let is_decimal = matches!(parsed, Ok(Value::Int(_) | Value::Number(_)))
            && body.contains(['.', 'e', 'E']);
        if workload.model == "unique-ids" && is_decimal {
            return Some(Value::text(body.trim_end()));
        }
        let returns_stored_value =
            workload.is_read(operation) || ["dequeue", "pop", "poll"].contains(&&*operation.f);
        if workload.custom().is_none() || !returns_stored_value || body.is_empty() {
            return None;
        }
        let state = self.state();
        let text = Value::text(body.trim_end());
        match parsed {
            Ok(parsed)
                if parsed.is_nil() || state.which_are_written(operation, &text, &parsed).1 =>
            {
                None
            }
            Ok(Value::Int(_) | Value::Number(_)) if state.has_appended_text => Some(text),
            _ => [body, body.trim_end()]
                .into_iter()
                .map(Value::text)
                .find(|string| state.contains(string)),
        }
    }
}

/// Whether `number` reads as a hexadecimal identifier, such as `12e345`.
fn is_hexadecimal(number: &str) -> bool {
    number.contains(['e', 'E']) && number.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl State {
    fn hash(&self, key: Option<&Value>, value: &Value) -> u64 {
        std::hash::BuildHasher::hash_one(self.hashes.hasher(), (key, exact_json::canonical(value)))
    }

    fn contains(&self, value: &Value) -> bool {
        self.hashes.contains(&self.hash(None, value))
    }

    /// Returns whether `one` and `other` were written to the key of `operation`, or if neither was,
    /// to any key.
    fn which_are_written(&self, operation: &Operation, one: &Value, other: &Value) -> (bool, bool) {
        let is_at_key = |value| self.hashes.contains(&self.hash(operation.key.as_ref(), value));
        match (is_at_key(one), is_at_key(other)) {
            (false, false) => (self.contains(one), self.contains(other)),
            at_key => at_key,
        }
    }

    fn insert(&mut self, key: Option<&Value>, value: &Value) {
        self.hashes.extend([self.hash(None, value), self.hash(key, value)]);
        match value {
            Value::List(items) => items.iter().for_each(|item| self.insert(key, item)),
            Value::Map(fields) => fields.iter().for_each(|(_, field)| self.insert(key, field)),
            Value::Number(spelling)
                if spelling.contains(['.', 'e', 'E'])
                    && significant_digits(spelling).len() <= DOUBLE_DIGITS =>
            {
                self.doubles.extend(double_bits(value).map(|bits| (bits, value.clone())));
            }
            _ => {}
        }
    }

    fn with_written_fractions(&self, value: &Value) -> Value {
        let restore = |part| self.with_written_fractions(part);
        match value {
            _ if self.doubles.is_empty() || self.contains(value) => value.clone(),
            Value::List(items) => Value::list(items.iter().map(restore)),
            Value::Map(fields) => {
                Value::map(fields.iter().map(|(name, field)| (name.clone(), restore(field))))
            }
            _ => {
                double_bits(value).and_then(|bits| self.doubles.get(&bits)).unwrap_or(value).clone()
            }
        }
    }
}

/// Returns the digits of the number `spelling`, without its exponent and the zeros at both ends.
fn significant_digits(spelling: &str) -> String {
    let mantissa = spelling.split(['e', 'E']).next().unwrap_or_default();
    mantissa.replace(['-', '.'], "").trim_matches('0').to_owned()
}

/// Returns the bits of the `f64` that `value` spells, to the number of digits that it has.
fn double_bits(value: &Value) -> Option<u64> {
    let spelling = matches!(value, Value::Int(_) | Value::Number(_)).then(|| value.name())?;
    let double =
        spelling.parse().ok().filter(|double: &f64| double.is_finite() && *double != 0.0)?;
    let digits = significant_digits(&spelling);
    let spellings =
        [format!("{double:e}"), format!("{double:.*e}", (digits.len() - 1).min(MAX_DECIMALS))];
    spellings.iter().any(|own| significant_digits(own) == digits).then(|| double.to_bits())
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::history::parsing::exact_json;

    use super::*;

    #[test]
    fn only_another_spelling_of_a_written_fraction_is_replaced() {
        let number = |text| exact_json::from_str::<Value>(text).unwrap();
        for (written, found, is_spelling) in [
            ("0.1", "0.10000000000000001", true),
            ("0.1", "0.1000000000000000055511151231257827021181583404541015625", true),
            ("0.10000000000000001", "0.1", true),
            ("5.67890123456789e16", "56789012345678896", true),
            ("1e17", "100000000000000001", false),
            ("1e16", "10000000000000001", false),
            ("0.1", "0.100000000000000002", false),
        ] {
            let mut state = State::default();
            state.insert(None, &number(written));
            let expected = number(if is_spelling { written } else { found });
            assert_eq!(state.with_written_fractions(&number(found)), expected, "{found}");
        }
    }
}
