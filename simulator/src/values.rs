//! What simulated clients make of keys and values before a store gets them.
//!
//! Workloads and histories have short keys and integers, which are easy to read. A client turns each into text, and
//! turns back what it reads. Text that is not exactly what some integer stands for stays text in the history, where it
//! is a value that nobody wrote.

use rashomon_stores::kv::{Key, Op, Output, Step, Value};
use rashomon_stores::replica::Request;
use serde::{Deserialize, Serialize};

/// What keys and values look like to the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Values {
    /// As in the history.
    #[default]
    Integers,
    /// ASCII, with characters that need escaping.
    Text,
    /// Characters of two, three and four bytes.
    Unicode,
    /// Text, and every sixteenth value has a kibibyte.
    Large,
}

/// Stands before text that is appended: the stores join it to what is there.
const PIECE: char = '+';

impl Values {
    pub(crate) fn is_plain(&self) -> bool {
        *self == Values::Integers
    }

    /// About how many times as large as an integer a value is.
    pub(crate) fn bulk(self) -> usize {
        match self {
            Values::Integers => 1,
            Values::Text | Values::Unicode => 5,
            Values::Large => 25,
        }
    }

    fn ending(self) -> &'static str {
        if self == Values::Unicode { "é羅🦀" } else { "\"\\/%" }
    }

    fn text(self, number: i64) -> String {
        let filling = if self == Values::Large && number % 16 == 0 { 1024 } else { 0 };
        format!("{number} {}{}", self.ending(), ".".repeat(filling))
    }

    fn number(self, text: &str) -> Value {
        let number = text.split(' ').next().and_then(|digits| digits.parse().ok());
        number.filter(|number| self.text(*number) == text).map_or_else(|| text.into(), Value::Int)
    }

    /// Changes the keys and values of a request.
    pub(crate) fn encode(self, request: &mut Request) {
        match request {
            _ if self.is_plain() => {}
            Request::Read(key) => self.rewrite(key, [], false),
            Request::Write(command) => match &mut command.op {
                Op::Put { key, value } | Op::Add { key, element: value } => {
                    self.rewrite(key, [value], false);
                }
                Op::Cas { key, expected, new } => self.rewrite(key, [expected, new], false),
                Op::Append { key, value } => self.rewrite(key, [value], true),
                Op::Delete { key } | Op::Increment { key, .. } => self.rewrite(key, [], false),
            },
            Request::Transaction(transaction) => {
                transaction.steps.iter_mut().for_each(|step| match step {
                    Step::Expect { key, value } | Step::Write { key, value } => {
                        self.rewrite(key, [value], false);
                    }
                    Step::Append { key, value } => self.rewrite(key, [value], true),
                    Step::Read { key } | Step::Increment { key, .. } => {
                        self.rewrite(key, [], false);
                    }
                });
            }
            Request::Causal { request, .. } => self.encode(request),
            Request::Admin(_) => {}
        }
    }

    fn rewrite<const N: usize>(self, key: &mut Key, values: [&mut Value; N], is_piece: bool) {
        *key = format!("{key}{}", self.ending()).into();
        for value in values {
            if let Value::Int(number) = value {
                let text = self.text(*number);
                *value = Value::Text(if is_piece { format!("{PIECE}{text}") } else { text }.into());
            }
        }
    }

    /// Changes the values of an answer back.
    pub(crate) fn decode(self, output: &mut Output) {
        match output {
            _ if self.is_plain() => {}
            Output::Value(value) | Output::Cas { current: value, .. } => *value = self.plain(value),
            Output::Reads(values) | Output::Siblings(values) => {
                values.iter_mut().for_each(|value| *value = self.plain(value));
            }
            Output::Causal { output, .. } => self.decode(output),
            Output::Done | Output::Rejected(_) => {}
        }
    }

    fn plain(self, value: &Value) -> Value {
        match value {
            Value::Text(text) => match text.strip_prefix(PIECE) {
                Some(pieces) => Value::list(pieces.split(PIECE).map(|piece| self.number(piece))),
                None => self.number(text),
            },
            Value::List(items) => Value::list(items.iter().map(|item| self.plain(item))),
            other => other.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_text_that_is_whole_comes_back_as_its_number() {
        for values in [Values::Text, Values::Unicode, Values::Large] {
            for number in [-3, 7, 160] {
                let text = values.text(number);
                assert_eq!(values.plain(&Value::text(&text)), Value::Int(number));
                let twice = Value::text(&format!("{PIECE}{text}{PIECE}{text}"));
                assert_eq!(values.plain(&twice), Value::list([number.into(), number.into()]));
                for (end, _) in text.char_indices() {
                    let part = Value::text(&text[..end]);
                    assert_eq!(values.plain(&part), part);
                }
            }
        }
    }
}
