//! Reduces log lines to their constant parts, so that repetitions of a message are equal.
//!
//! A template is a line's words without numbers and paths. Lines that one statement of a program
//! logged have the same template. Templates identify findings, and their hashes are stored. The
//! other two reductions only select the lines that a report shows.

use std::sync::LazyLock;

use regex::Regex;
use sha2::{Digest, Sha256};

/// Number of words in a template.
const WORDS_MAX: usize = 24;
/// Number of words that [`plain_words`] keeps.
const PLAIN_WORDS_MAX: usize = 32;

/// The names of months and weekdays, which a template leaves out.
pub const DATE_WORDS: [&str; 19] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon",
    "Tue", "Wed", "Thu", "Fri", "Sat", "Sun",
];

static SOURCE_LOCATION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"[A-Za-z_][\w-]*\.(?:rs|go|c|cc|cpp|h|hpp|py|java|js|erl|zig):\d+").expect("valid")
});

/// A short hash of a template. It is stored in logs, so it must not change between releases.
pub type Hash = u32;

/// Returns the level, message and error of a JSON log record, or else the line itself.
pub fn message(line: &str) -> String {
    let record = line.starts_with('{').then(|| serde_json::from_str(line).ok()).flatten();
    let Some(serde_json::Value::Object(record)) = record else { return line.trim().to_owned() };
    let fields = ["level", "msg", "message", "error"].map(|name| record.get(name)?.as_str());
    match fields {
        [_, None, None, _] => line.trim().to_owned(),
        _ => Vec::from_iter(fields.into_iter().flatten()).join(" "),
    }
}

/// Returns the part of `word` that is the same each time its line is logged, if there is one.
fn constant_part(word: &str) -> Option<&str> {
    let bare = word.trim_matches(|c: char| ",;:.()[]".contains(c));
    if word.bytes().any(|byte| byte.is_ascii_digit() || byte == b'/') {
        let location = word.contains(':').then(|| SOURCE_LOCATION.find(word)).flatten();
        return location.map(|found| found.as_str());
    }
    (!DATE_WORDS.contains(&bare)).then_some(word)
}

/// Returns whether `word`, from a template, is a file's name with a line number.
pub(super) fn is_source_location(word: &str) -> bool {
    word.ends_with(|character: char| character.is_ascii_digit()) && SOURCE_LOCATION.is_match(word)
}

/// Returns the template of a log line.
pub fn template(line: &str) -> String {
    let message = message(line);
    Vec::from_iter(message.split_whitespace().filter_map(constant_part).take(WORDS_MAX)).join(" ")
}

/// Returns a regular expression that matches the lines with the same template as `line`.
pub fn pattern(line: &str) -> String {
    let message = message(line);
    let (mut pattern, mut end) = (String::new(), 0);
    for word in message.split_whitespace().filter_map(constant_part).take(WORDS_MAX) {
        // Line numbers change with every build.
        let word = word.trim_end_matches(|c: char| c.is_ascii_digit());
        // The fields of a JSON record may be in any order, or escaped.
        let Some(gap) = line[end..].find(word) else { continue };
        if !pattern.is_empty() {
            pattern += if &line[end..end + gap] == " " { " " } else { ".*" };
        }
        pattern += &regex::escape(word).replace(r"\-", "-");
        end += gap + word.len();
    }
    pattern
}

/// Returns the hash of the template of `line`.
pub fn hash(line: &str) -> Hash {
    hash_of_template(&template(line))
}

/// Returns a hash of `template` that is the same in every build.
pub fn hash_of_template(template: &str) -> Hash {
    let digest = Sha256::digest(template);
    Hash::from_be_bytes([digest[0], digest[1], digest[2], digest[3]])
}

/// Returns the words of `line` that have no digits, in lower case. Unlike a template, this splits at
/// punctuation too, so it also works for a JSON record that was truncated.
pub(super) fn plain_words(line: &str) -> String {
    let is_plain =
        |word: &&str| !word.is_empty() && !word.bytes().any(|byte| byte.is_ascii_digit());
    let words = line.split(|character: char| !character.is_alphanumeric()).filter(is_plain);
    Vec::from_iter(words.take(PLAIN_WORDS_MAX)).join(" ").to_ascii_lowercase()
}

/// Returns `line` without its digits. Unlike a template, this keeps paths and names apart.
pub fn without_digits(line: &str) -> String {
    line.trim().replace(|character: char| character.is_ascii_digit(), "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_and_their_hashes_are_stable() {
        for (line, expected_template, expected_hash) in [
            (
                "[41] 2025/01/05 10:00:00.1 [WRN] orphaned stream 's7' at 9",
                "[WRN] orphaned stream at",
                0x0b61_9978,
            ),
            ("14455:M 05 Jan 2025 10:00:00.168 # Exiting...", "# Exiting...", 0xd1f0_f7ad),
            ("panicked at src/lib.rs:3:5:", "panicked at lib.rs:3", 0xc2bd_1d0d),
            (
                r#"{"level":"warn","ts":1,"msg":"slow fdatasync"}"#,
                "warn slow fdatasync",
                0x0ce1_22f8,
            ),
        ] {
            assert_eq!(template(line), expected_template);
            assert_eq!(hash(line), expected_hash, "{line}");
        }
    }

    #[test]
    fn the_reductions_for_reports_omit_numbers() {
        let line = r#" {"t":17,"msg":"Lost n2"#;
        assert_eq!(plain_words(line), "t msg lost");
        assert_eq!(without_digits(line), r#"{"t":,"msg":"Lost n"#);
    }
}
