//! Locations in a file that is one line, as Go's `json.Marshal` and Python's `json.dump` write it.
//!
//! A line number says nothing about such a file. Its events get the number of their record instead,
//! counted from 1, and messages are reworded to say so.

use crate::history::error::{LocatedProblem, Problem};

/// Returns whether the file `bytes` is one line.
pub(crate) fn is_one_line(bytes: &[u8]) -> bool {
    memchr::memchr(b'\n', bytes.trim_ascii_end()).is_none()
}

/// Returns the number of the JSON object or EDN map at byte offset `at`, or 0 before the first.
pub(crate) fn record_at(bytes: &[u8], at: usize) -> u32 {
    let (mut records, mut depth) = (0u32, 0usize);
    let (mut is_in_string, mut is_escaped) = (false, false);
    for byte in bytes.iter().take(at + 1) {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            b'{' if !is_in_string => {
                records = records.saturating_add(u32::from(depth == 0));
                depth += 1;
            }
            b'}' if !is_in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    records
}

/// Rewords each `line 3` and `lines 3 and 4` in `message`, except inside quoted values.
pub(crate) fn in_records(message: &str) -> String {
    let mut reworded = String::with_capacity(message.len());
    let (mut rest, mut is_quoted, mut previous) = (message, false, ' ');
    while let Some(character) = rest.chars().next() {
        let begins_word = !is_quoted && !previous.is_alphanumeric();
        if let Some(after) = rest.strip_prefix("line").filter(|_| begins_word)
            && let Some(number) = after.strip_prefix('s').unwrap_or(after).strip_prefix(' ')
            && number.starts_with(|digit: char| digit.is_ascii_digit())
        {
            reworded += "record";
            (rest, previous) = (after, 'd');
            continue;
        }
        // A stray quotation mark, as in a key, has no effect beyond its line.
        is_quoted = character != '\n' && is_quoted != (character == '"' && previous != '\\');
        reworded.push(character);
        (rest, previous) = (&rest[character.len_utf8()..], character);
    }
    reworded
}

/// Makes `problem` say that it is in the record with the number `record`.
pub(crate) fn problem_in_record(problem: Problem, record: u32) -> Problem {
    let located = |message: String| format!("record {record}: {}", in_records(&message));
    match problem {
        Problem::Event(message) => Problem::Event(located(message)),
        Problem::Syntax { format, message } => {
            Problem::Syntax { format, message: located(message) }
        }
        Problem::Keys(message) => Problem::Keys(format!("{message} (record {record})")),
        problem => problem,
    }
}

/// Rewords a problem whose position holds the number of a record instead of a line.
pub(crate) fn with_record_number((position, problem): LocatedProblem) -> LocatedProblem {
    match position {
        Some(position) => (None, problem_in_record(problem, position.line)),
        None => (None, problem),
    }
}
