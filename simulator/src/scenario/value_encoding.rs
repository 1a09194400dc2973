//! Encodings that simulated clients apply to keys and values.
//!
//! Workloads and histories use short keys and integers, which are easy to read. A client encodes
//! them as text, and decodes the values that it reads. If the store returns corrupted text, that
//! text is recorded in the history as it is, and the checker reports it as a value that was never
//! written.

use rashomon_stores::internal::kv::transaction::Step;
use rashomon_stores::kv::{Key, Op, Output, Value};
use rashomon_stores::replica::Request;
use serde::{Deserialize, Serialize};

/// The encoding of keys and values sent to the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Values {
    /// Integers, exactly as in the history.
    #[default]
    Integers,
    /// ASCII text, with characters that need escaping.
    Text,
    /// Text with characters of two, three and four bytes.
    Unicode,
    /// ASCII text, with every sixteenth value padded by 1 KiB.
    Large,
}

/// Marker that starts every appended value. Stores concatenate appended text, so the marker is
/// needed to split it into values again.
const APPEND_PREFIX: char = '+';

impl Values {
    pub(crate) fn is_plain(&self) -> bool {
        *self == Values::Integers
    }

    /// Returns the approximate size of an encoded value, relative to an integer.
    pub(crate) fn relative_size(self) -> usize {
        match self {
            Values::Integers => 1,
            Values::Text | Values::Unicode => 5,
            Values::Large => 25,
        }
    }

    fn special_characters(self) -> &'static str {
        if self == Values::Unicode { "é羅🦀" } else { "\"\\/%" }
    }

    fn encode_number(self, number: i64) -> String {
        let padding = if self == Values::Large && number % 16 == 0 { 1024 } else { 0 };
        format!("{number} {}{}", self.special_characters(), ".".repeat(padding))
    }

    fn decode_number(self, text: &str) -> Value {
        let number = text.split(' ').next().and_then(|digits| digits.parse().ok());
        number
            .filter(|number| self.encode_number(*number) == text)
            .map_or_else(|| text.into(), Value::Int)
    }

    /// Encodes the keys and values of a request.
    pub(crate) fn encode(self, request: &mut Request) {
        match request {
            _ if self.is_plain() => {}
            Request::Read(key) => self.encode_key_and_values(key, [], false),
            Request::Write(command) => match &mut command.op {
                Op::Put { key, value } | Op::Add { key, element: value } => {
                    self.encode_key_and_values(key, [value], false);
                }
                Op::Cas { key, expected, new } => {
                    self.encode_key_and_values(key, [expected, new], false);
                }
                Op::Append { key, value } => self.encode_key_and_values(key, [value], true),
                Op::Delete { key } | Op::Increment { key, .. } => {
                    self.encode_key_and_values(key, [], false);
                }
            },
            Request::Transaction(transaction) => {
                transaction.steps.iter_mut().for_each(|step| match step {
                    Step::Expect { key, value } | Step::Write { key, value } => {
                        self.encode_key_and_values(key, [value], false);
                    }
                    Step::Append { key, value } => self.encode_key_and_values(key, [value], true),
                    Step::Read { key } | Step::Increment { key, .. } => {
                        self.encode_key_and_values(key, [], false);
                    }
                });
            }
            Request::Causal { request, .. } => self.encode(request),
            Request::Admin(_) => {}
        }
    }

    fn encode_key_and_values<const N: usize>(
        self,
        key: &mut Key,
        values: [&mut Value; N],
        is_append: bool,
    ) {
        *key = format!("{key}{}", self.special_characters()).into();
        for value in values {
            if let Value::Int(number) = value {
                let text = self.encode_number(*number);
                *value = Value::Text(
                    if is_append { format!("{APPEND_PREFIX}{text}") } else { text }.into(),
                );
            }
        }
    }

    /// Decodes the values of a response.
    pub(crate) fn decode(self, output: &mut Output) {
        match output {
            _ if self.is_plain() => {}
            Output::Value(value) | Output::Cas { current: value, .. } => {
                *value = self.decode_value(value);
            }
            Output::Reads(values) | Output::Siblings(values) => {
                values.iter_mut().for_each(|value| *value = self.decode_value(value));
            }
            Output::Causal { output, .. } => self.decode(output),
            Output::Done | Output::Rejected(_) => {}
        }
    }

    fn decode_value(self, value: &Value) -> Value {
        match value {
            Value::Text(text) => match text.strip_prefix(APPEND_PREFIX) {
                Some(pieces) => {
                    Value::list(pieces.split(APPEND_PREFIX).map(|piece| self.decode_number(piece)))
                }
                None => self.decode_number(text),
            },
            Value::List(items) => Value::list(items.iter().map(|item| self.decode_value(item))),
            other => other.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exact_encoding_decodes_to_its_number() {
        for values in [Values::Text, Values::Unicode, Values::Large] {
            for number in [-3, 7, 160] {
                let text = values.encode_number(number);
                assert_eq!(values.decode_value(&Value::text(&text)), Value::Int(number));
                let twice = Value::text(&format!("{APPEND_PREFIX}{text}{APPEND_PREFIX}{text}"));
                assert_eq!(
                    values.decode_value(&twice),
                    Value::list([number.into(), number.into()])
                );
                for (end, _) in text.char_indices() {
                    let part = Value::text(&text[..end]);
                    assert_eq!(values.decode_value(&part), part);
                }
            }
        }
    }
}
