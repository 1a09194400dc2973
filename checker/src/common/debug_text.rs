//! Hashes of the [`Debug`] text of operations and results, whose types need not implement `Hash`.
//!
//! The hashes are used only to find operations that may be equal, and to choose what the search
//! tries first. No verdict depends on them.

use std::collections::BTreeSet;
use std::fmt::{self, Debug, Write};
use std::ops::Bound::{Included, Unbounded};

/// Adds a byte to a hash, as FNV-1a does.
fn fnv1a_step(hash: u64, byte: u8) -> u64 {
    (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
}

const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;

/// Returns a hash of the `Debug` text of `item`.
pub(crate) fn hash(item: &dyn Debug) -> u64 {
    struct TextHasher(u64);

    impl Write for TextHasher {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0 = text.bytes().fold(self.0, fnv1a_step);
            Ok(())
        }
    }

    let mut hasher = TextHasher(FNV_OFFSET_BASIS);
    // If `Debug` fails, hashing the text written so far is good enough.
    let _ = write!(hasher, "{item:?}");
    hasher.0
}

/// Splits `text` at its quotes. The odd-numbered parts are the contents of strings.
fn split_at_quotes(text: &str) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |it| {
        let is_quote = it == '"' && !is_escaped;
        is_escaped = it == '\\' && !is_escaped;
        is_quote
    })
}

/// The strings in the arguments of an object's operations.
#[derive(Debug, Default)]
pub(crate) struct WrittenStrings(BTreeSet<Box<str>>);

impl WrittenStrings {
    /// Adds the strings in the `Debug` text `text`.
    pub(crate) fn add(&mut self, text: &str) {
        let strings = split_at_quotes(text).skip(1).step_by(2);
        self.0.extend(strings.filter(|it| !it.is_empty()).map(Box::from));
    }

    /// Finds the data values in the `Debug` text `text`, and appends a hash of each to `hashes`. A
    /// value is a quoted string, or a word that contains a digit. A string that consists of written
    /// strings, as appends produce, stands for those.
    pub(crate) fn values(&self, text: &str, hashes: &mut Vec<u64>) {
        for (index, part) in split_at_quotes(text).enumerate() {
            let (is_string, before) = (index % 2 == 1, hashes.len());
            if is_string && self.split(part, hashes) && hashes.len() > before {
                continue;
            }
            hashes.truncate(before);
            let words = part.split(|it: char| !it.is_ascii_alphanumeric());
            let words = words.filter(|word| word.bytes().any(|it| it.is_ascii_digit()));
            hashes.extend(words.map(|word| word.bytes().fold(FNV_OFFSET_BASIS, fnv1a_step)));
            hashes.extend(is_string.then(|| hash_string(part)));
        }
    }

    /// Appends a hash of each written string that `rest` consists of, apart from separators. Returns
    /// `false` if it contains anything else.
    fn split(&self, mut rest: &str, hashes: &mut Vec<u64>) -> bool {
        while !rest.is_empty() {
            // The longest prefix of `rest` in the set is usually the last string up to `rest`.
            let last = self.0.range::<str, _>((Unbounded, Included(rest))).next_back();
            let piece = last.filter(|it| rest.starts_with(&***it));
            hashes.extend(piece.map(|it| hash_string(it)));
            rest = match (piece, rest.strip_prefix(|it: char| !it.is_alphanumeric())) {
                (Some(piece), _) => &rest[piece.len()..],
                (None, Some(after_separator)) => after_separator,
                (None, None) => return false,
            };
        }
        true
    }
}

fn hash_string(content: &str) -> u64 {
    content.bytes().fold(fnv1a_step(FNV_OFFSET_BASIS, b'"'), fnv1a_step)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values_of(item: &dyn Debug) -> Vec<u64> {
        let mut hashes = Vec::new();
        WrittenStrings::default().values(&format!("{item:?}"), &mut hashes);
        hashes
    }

    #[test]
    fn a_joined_string_stands_for_its_written_pieces() {
        let (pieces, mut written) = (["x 1 2 y", "x 2 1 y", "x 1 21 y"], WrittenStrings::default());
        written.add(&format!("{pieces:?}"));
        let expected = pieces.map(|piece| *values_of(&piece).last().unwrap());
        for separator in ["", ",", ", "] {
            let mut hashes = Vec::new();
            written.values(&format!("{:?}", Some(pieces.join(separator))), &mut hashes);
            assert_eq!(hashes, expected, "{separator:?}");
        }
    }

    #[test]
    fn a_value_has_the_same_hash_wherever_it_appears_in_the_text() {
        let (number, text) = (values_of(&17)[0], values_of(&"a \"b\"")[0]);
        assert_ne!(number, text);
        assert_eq!(values_of(&(Some(17), None::<u8>, ["a \"b\""], 17)), [number, text, number]);
        assert_eq!(values_of(&"17 17,")[..2], [number, number]);
        assert_ne!(values_of(&171), [number]);
        assert_eq!(values_of(&Ok::<(), ()>(())), [0; 0]);
    }
}
