//! Escaping for HTML. Histories contain arbitrary text from clients and stores, so every value must
//! pass through [`escape_html`] or [`script_safe_json`] before it enters a page.

use std::fmt::{self, Display, Write};
use std::path::Path;

use serde::Serialize;

use crate::topics;

/// Escapes a value for HTML content or a quoted attribute.
pub(super) fn escape_html<T: Display>(value: T) -> HtmlEscaped<T> {
    HtmlEscaped(value)
}

/// Renders `label` with the glossary's definition of `word` as a tooltip, if there is one.
pub(super) fn with_glossary_tooltip(label: &str, word: &str) -> String {
    match topics::find(word) {
        Some(topic) => format!(
            "<span class=\"word\" tabindex=\"0\">{}<span class=\"tip\" role=\"tooltip\">{}</span></span>",
            escape_html(label),
            escape_html(topic.text)
        ),
        None => escape_html(label).to_string(),
    }
}

/// A value that is HTML-escaped when displayed. See [`escape_html`].
pub(super) struct HtmlEscaped<T>(T);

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
pub(super) fn replace_unsafe_chars(text: &str) -> String {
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

/// Serialises `value` as JSON that is safe inside a `<script>` element. Every `<` is escaped, so
/// that a string containing `</script>` cannot close the element.
pub(super) fn script_safe_json<T: Serialize>(value: &T) -> String {
    let json = serde_json::to_string(value).expect("keys are strings");
    json.replace('<', "\\u003c")
}

/// Truncates `text` to at most `max_chars` characters, ending in an ellipsis if it was longer.
pub(super) fn truncate_with_ellipsis(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        None => text.to_owned(),
        Some(_) => text.chars().take(max_chars.saturating_sub(1)).chain(['…']).collect(),
    }
}

/// Formats a relative path as a URL. The leading `./` stops a colon from being read as a scheme.
pub(super) fn relative_url(path: &Path) -> String {
    let path = path.display().to_string();
    format!("./{}", path.replace('%', "%25").replace('#', "%23").replace('?', "%3F"))
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert_eq!(replace_unsafe_chars("<\u{202e}\u{2066}>"), "<\u{fffd}\u{fffd}>");
    }

    #[test]
    fn json_is_safe_in_a_script_element_and_round_trips() {
        let hostile = ["</script>", "<!--", "]]>", "\u{2028}", "\"\\"];
        let json = script_safe_json(&hostile);
        assert!(!json.contains('<'), "{json}");
        assert_eq!(serde_json::from_str::<Vec<String>>(&json).unwrap(), hostile);
    }

    #[test]
    fn truncation_counts_characters_not_bytes() {
        assert_eq!(truncate_with_ellipsis("größer", 6), "größer");
        assert_eq!(truncate_with_ellipsis("größer", 4), "grö…");
        assert_eq!(truncate_with_ellipsis("", 4), "");
    }
}
