//! Histories: recorded events, the operations paired from them, and their file formats.
//!
//! A process may invoke a `txn` while its previous one is pending, which makes that one
//! indeterminate. Transactions whose times are all 0 are ordered by their lines.

// From the bottom up: each module imports only earlier ones.
pub(crate) mod value;
pub(crate) mod mismatch;
pub(crate) mod event;
mod event_columns;
pub(crate) mod key_shard;
pub(crate) mod format;
pub(crate) mod fields;
pub(crate) mod error;
pub(crate) mod rows;
pub(crate) mod parsing;
pub(crate) mod loading;
pub(crate) mod operation;
mod editing;
pub(crate) mod ties;
pub(crate) mod pairing;
pub(crate) mod records;
pub(crate) mod formats;
pub(crate) mod read;
pub(crate) mod outline;
pub(crate) mod write;

pub use fields::mapping::Mapping;
pub use format::Format;
pub use key_shard::Share;
pub use value::Value;

/// Formats a key for a message. It is quoted and escaped if it contains characters that could
/// garble the output, such as newlines or bidirectional controls, and shortened if it is very long.
pub(crate) fn key_name(key: &Value) -> String {
    let whole = match key.as_text() {
        Some(text) if !text.contains(crate::common::text::is_unsafe) => text.to_owned(),
        _ => key.to_string(),
    };
    let short = crate::common::text::abbreviate_message(whole.clone());
    // Reports tell keys apart by their names.
    if short == whole {
        whole
    } else {
        format!("{short}#{:08x}", crc32fast::hash(whole.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_keys_that_differ_in_the_middle_have_different_short_names() {
        let name = |middle| key_name(&Value::text(format!("{0}{middle}{0}", "x".repeat(500))));
        assert_ne!(name(1), name(2));
        assert!(name(1).len() < 100, "{}", name(1));
    }
}
