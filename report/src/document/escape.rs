//! Escaping for HTML, XML and Markdown. Histories contain arbitrary text from clients and stores, so
//! markup that is not written from a document, such as a drawing, must escape every value itself.

use std::fmt::{self, Display, Write};
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rashomon_checker::internal::common::text::printable;

/// Escapes a value for HTML content or a quoted attribute.
pub(crate) fn escape_html<T: Display>(value: T) -> HtmlEscaped<T> {
    HtmlEscaped(value)
}

/// A value that is HTML-escaped when displayed. See [`escape_html`].
pub(crate) struct HtmlEscaped<T>(T);

impl<T: Display> Display for HtmlEscaped<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(EscapingWriter(f), "{}", self.0)
    }
}

struct EscapingWriter<'a, 'b>(&'a mut fmt::Formatter<'b>);

impl Write for EscapingWriter<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        text.chars().try_for_each(|c| match c {
            '&' => self.0.write_str("&amp;"),
            '<' => self.0.write_str("&lt;"),
            '>' => self.0.write_str("&gt;"),
            '"' => self.0.write_str("&quot;"),
            '\'' => self.0.write_str("&#39;"),
            c => self.0.write_char(sanitise_char(c)),
        })
    }
}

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

/// Like [`escape_html`], but marks the text between each pair of backticks as code.
pub(crate) fn prose_html(text: &str) -> String {
    with_code_spans(&escape_html(text).to_string())
}

/// Replaces each pair of backticks in `html`, which must have none inside a tag, by a `code` element.
/// Backticks between double quotes are part of a recorded value, and stay.
pub(crate) fn with_code_spans(mut html: &str) -> String {
    let (mut marked, mut is_quoted) = (String::new(), false);
    while let Some((before, rest)) = html.split_once('`')
        && let Some((code, after)) = rest.split_once('`')
    {
        is_quoted ^= before.replace("\\&quot;", "").matches("&quot;").count() % 2 == 1;
        if is_quoted {
            marked.extend([before, "`"]);
            html = rest;
        } else {
            marked.extend([before, "<code>", code, "</code>"]);
            html = after;
        }
    }
    marked + html
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backticks_mark_code_except_in_values() {
        assert_eq!(
            prose_html(r#"read "a`b`c`", see `x "y"`"#),
            "read &quot;a`b`c`&quot;, see <code>x &quot;y&quot;</code>"
        );
    }

    #[test]
    fn markup_is_escaped() {
        let hostile = "</script><img src=x onerror='a'>&\"\u{0}";
        let escaped = escape_html(hostile).to_string();
        assert_eq!(
            escaped,
            "&lt;/script&gt;&lt;img src=x onerror=&#39;a&#39;&gt;&amp;&quot;\u{fffd}"
        );
        assert_eq!(escape_html(1.5).to_string(), "1.5");
        assert_eq!(escape_html("a\u{202e}b\n\u{7}").to_string(), "a\u{fffd}b\n\u{fffd}");
        assert_eq!(escape_xml("<\u{202e}\u{0}\n"), "&lt;\\u{202e}\\u{0}\n");
        assert_eq!(replace_unsafe_chars("<\u{202e}\u{2066}>"), "<\u{fffd}\u{fffd}>");
    }
}
