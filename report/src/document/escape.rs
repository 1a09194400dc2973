//! Escaping for XML, Markdown and URLs. Histories contain arbitrary text from clients and stores. Pages
//! are written with `maud`, which escapes HTML itself.

use std::fmt::Display;
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rashomon_checker::internal::common::text::printable;

/// Replaces control characters and bidirectional formatting characters in `text` with U+FFFD.
pub(crate) fn replace_unsafe_chars(text: &str) -> String {
    text.chars().map(sanitise_char).collect()
}

/// Returns `c`, or U+FFFD if it is unsafe to display. HTML forbids control characters, and
/// bidirectional controls would reorder the surrounding text.
fn sanitise_char(c: char) -> char {
    match c {
        '\n' | '\t' => c,
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => '\u{fffd}',
        c if c.is_control() => '\u{fffd}',
        c => c,
    }
}

/// Formats a relative path as a URL. The leading `./` stops a colon from being read as a scheme.
pub(crate) fn relative_url(path: &Path) -> String {
    format!("./{}", percent_encode(&path.to_string_lossy()))
}

/// Percent-encodes `text` for the path or the fragment of a URL.
pub(crate) fn percent_encode(text: &str) -> impl Display {
    const ENCODED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b':').remove(b'/');
    utf8_percent_encode(text, ENCODED)
}

/// Escapes text for XML content or a quoted attribute. XML cannot represent control characters, so
/// they become Rust escapes, as do bidirectional controls.
pub(crate) fn escape_xml(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in printable(text).chars() {
        match character {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\u{FFFE}' | '\u{FFFF}' => escaped.push('\u{FFFD}'),
            other => escaped.push(other),
        }
    }
    escaped
}

/// Escapes text as one line of Markdown, which may be in a table.
pub(crate) fn escape_markdown(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '<' => escaped += "&lt;",
            '&' => escaped += "&amp;",
            '|' | '\\' | '`' | '*' | '_' | '[' | ']' | '~' => escaped.extend(['\\', character]),
            control if control.is_control() => escaped.push(' '),
            other => escaped.push(other),
        }
    }
    escaped
}

/// Returns the line `code` as a Markdown code span that it cannot end.
pub(crate) fn code_span(code: &str) -> String {
    let ticks = "`".repeat(longest_backtick_run(code) + 1);
    let space = if code.contains('`') || code.is_empty() { " " } else { "" };
    format!("{ticks}{space}{}{space}{ticks}", code.replace('\n', " "))
}

/// Returns a fence for a Markdown code block that `code` cannot end.
pub(super) fn code_fence(code: &str) -> String {
    "`".repeat(longest_backtick_run(code).max(2) + 1)
}

fn longest_backtick_run(text: &str) -> usize {
    text.split(|character| character != '`').map(str::len).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_replaced_or_escaped() {
        assert_eq!(escape_xml("<\u{202e}\u{0}\n"), "&lt;\\u{202e}\\u{0}\n");
        assert_eq!(
            replace_unsafe_chars("<\u{202e}\u{2066}\n\u{7}>"),
            "<\u{fffd}\u{fffd}\n\u{fffd}>"
        );
    }
}
