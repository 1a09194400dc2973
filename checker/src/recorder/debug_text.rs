//! Hashes of the [`Debug`] text of operations and results, whose types need not implement `Hash`.
//!
//! The hashes are used only to find operations that may be equal, and to choose what the search
//! tries first. No verdict depends on them.

use std::fmt::{self, Debug, Write};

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

/// Finds the data values in the `Debug` text of `item`, and appends a hash of each to `hashes`. A
/// value is a word that contains a digit, or a quoted string.
pub(crate) fn values(item: &dyn Debug, hashes: &mut Vec<u64>) {
    let mut scanner = ValueScanner {
        hashes,
        word: FNV_OFFSET_BASIS,
        has_digit: false,
        string: None,
        is_escaped: false,
    };
    let _ = write!(scanner, "{item:?} ");
}

struct ValueScanner<'a> {
    hashes: &'a mut Vec<u64>,
    /// The hash of the current word.
    word: u64,
    has_digit: bool,
    /// The hash of the current quoted string so far, or `None` outside quotes.
    string: Option<u64>,
    /// Whether the last byte was a backslash in a string.
    is_escaped: bool,
}

impl Write for ValueScanner<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let ValueScanner { mut word, mut has_digit, mut string, mut is_escaped, .. } = *self;
        for byte in text.bytes() {
            if byte.is_ascii_alphanumeric() && !is_escaped {
                word = fnv1a_step(word, byte);
                has_digit |= byte.is_ascii_digit();
            } else {
                if has_digit {
                    self.hashes.push(word);
                }
                (word, has_digit) = (FNV_OFFSET_BASIS, false);
            }
            if byte == b'"' && !is_escaped {
                self.hashes.extend(string);
                string = string.xor(Some(fnv1a_step(FNV_OFFSET_BASIS, byte)));
            } else if let Some(hash) = string {
                string = Some(fnv1a_step(hash, byte));
                is_escaped = byte == b'\\' && !is_escaped;
            }
        }
        (self.word, self.has_digit) = (word, has_digit);
        (self.string, self.is_escaped) = (string, is_escaped);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values_of(item: &dyn Debug) -> Vec<u64> {
        let mut hashes = Vec::new();
        values(item, &mut hashes);
        hashes
    }

    #[test]
    fn a_value_has_the_same_hash_wherever_it_appears_in_the_text() {
        let (number, text) = (values_of(&17)[0], values_of(&"a \"b\"")[0]);
        assert_ne!(number, text);
        assert_eq!(values_of(&(Some(17), None::<u8>, ["a \"b\""], 17)), [number, text, number]);
        assert_eq!(values_of(&"17\n17,")[..2], [number, number]);
        assert_ne!(values_of(&171), [number]);
        assert_eq!(values_of(&Ok::<(), ()>(())), [0; 0]);
    }
}
