//! What can still be told about an operation whose record was cut off or skipped.

use super::vocabulary::{FIELD_SYNONYMS, FunctionKind, RESULT_SYNONYMS, is_named};
use crate::history::fields::mapping::RecordField;

/// Maximum number of bytes of a record that are examined.
const MAX_EXAMINED_BYTES: usize = 4096;

/// The reason why a record is not in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// The file ends in the middle of the record.
    CutOff,
    /// The record lacks the fields of an operation, but names a function.
    Skipped,
}

/// The fields of a lost record that are complete and have a usual name, as they are spelt.
#[derive(Clone, Debug)]
pub(crate) struct Fragment {
    pub(crate) line: u32,
    pub(crate) loss: Loss,
    /// The function, in lower case.
    pub(crate) f: Option<String>,
    pub(crate) key: Option<String>,
    /// The argument, or in a completion event the result. For a list, this is its first item.
    pub(crate) value: Option<String>,
    /// Whether any part of that field's value is there, even `nil` or a number that may be cut off.
    pub(crate) has_value: bool,
    pub(crate) has_output: bool,
    /// Whether the record is an invocation, or its operation did not succeed.
    pub(crate) is_unacknowledged: bool,
}

impl Fragment {
    /// Describes the record on `line`, of which only `text` is in the file. `text` has the name of
    /// each field before its value, as in JSON and EDN, and is empty if nothing is known.
    pub(crate) fn cut_off(line: u32, text: &str) -> Self {
        // The last word may have lost characters.
        let complete = text.trim_end_matches(|character| !is_separator(character));
        let inside_string = complete.matches('"').count() % 2 == 1;
        let complete = complete
            .rsplit_once('"')
            .filter(|_| inside_string)
            .map_or(complete, |(start, _)| start);
        let Fragment { has_value, has_output, .. } = Fragment::parse(line, Loss::CutOff, text);
        Fragment { has_value, has_output, ..Fragment::parse(line, Loss::CutOff, complete) }
    }

    /// Describes the skipped record `text`, if it looks like an operation and not like a log message.
    pub(crate) fn skipped(line: u32, text: &str) -> Option<Self> {
        if !text.trim_start().starts_with('{') {
            return None;
        }
        let is_log = words(text).any(|word| is_named(word, "msg message level"));
        let fragment = Fragment::parse(line, Loss::Skipped, text);
        (fragment.f.is_some() && !is_log).then_some(fragment)
    }

    fn parse(line: u32, loss: Loss, text: &str) -> Self {
        let words: Vec<&str> = words(text).collect();
        let values_of = |field: RecordField| {
            let synonyms = FIELD_SYNONYMS.iter().find(|(known, _)| *known == field);
            let synonyms = synonyms.map_or("", |(_, synonyms)| synonyms);
            let is_field =
                move |name: &str| is_named(name, field.name()) || is_named(name, synonyms);
            words.windows(2).filter(move |pair| is_field(pair[0])).map(|pair| pair[1])
        };
        let present = |field| values_of(field).find(|value| !is_null(value)).map(str::to_owned);
        let mut functions = values_of(RecordField::F).map(str::to_ascii_lowercase);
        Fragment {
            line,
            loss,
            f: functions.find(|f| FunctionKind::of(f) != FunctionKind::Other),
            key: present(RecordField::Key),
            value: present(RecordField::Value),
            has_value: values_of(RecordField::Value).next().is_some(),
            has_output: words.windows(2).any(|pair| is_named(pair[0], RESULT_SYNONYMS)),
            is_unacknowledged: values_of(RecordField::Type)
                .any(|kind| is_named(kind, "invoke info fail")),
        }
    }

    /// Returns the kind of the function, if it is known.
    pub(crate) fn kind(&self) -> Option<FunctionKind> {
        self.f.as_deref().map(FunctionKind::of)
    }
}

fn is_separator(character: char) -> bool {
    character.is_whitespace() || "{}[]():,\"".contains(character)
}

fn is_null(word: &str) -> bool {
    matches!(word, "null" | "nil" | "")
}

/// Splits `text` into strings, without their quotes, and the words between them.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let examined = crate::common::text::prefix_within(text, MAX_EXAMINED_BYTES);
    examined.split('"').enumerate().flat_map(|(position, part)| {
        let is_string = position % 2 == 1;
        let pieces = part.split(move |character| !is_string && is_separator(character));
        pieces.filter(move |piece| is_string || !piece.is_empty())
    })
}
