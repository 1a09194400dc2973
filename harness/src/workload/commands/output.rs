//! Keeps what a command prints, and makes its text safe to show.

use std::sync::LazyLock;

use rashomon_checker::internal::common::text::{printable, truncate_after};
use regex::Regex;

use crate::run_files::redaction::redact;

/// Maximum number of bytes that one execution of a command may print.
pub(crate) const MAX_OUTPUT_BYTES: u64 = 32 << 20;
/// Number of bytes at the end of the output that logs and reports get.
const LOGGED_BYTES: usize = 64 << 10;
/// Number of lines at the end of the output that reports show.
const SHOWN_LINES: usize = 40;
/// Maximum length of a line in reports, in characters.
const MAX_LINE_LENGTH: usize = 500;

/// Returns `text` as one line of at most `limit` characters, without secrets or control characters.
pub(crate) fn shortened(text: &str, limit: usize) -> String {
    let text = redact(text).replace(['\n', '\r', '\t'], " ");
    truncate_after(&printable(&text), limit)
}

/// The standard output and standard error of one execution.
#[derive(Debug, Default)]
pub(crate) struct Output {
    bytes: Vec<u8>,
}

fn without_colours(bytes: &[u8]) -> String {
    static COLOUR: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\x1b\[[0-9;]*m").expect("the pattern is valid"));
    COLOUR.replace_all(&String::from_utf8_lossy(bytes), "").into_owned()
}

impl Output {
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        if !self.is_flooded() {
            self.bytes.extend_from_slice(bytes);
        }
    }

    pub(crate) fn is_flooded(&self) -> bool {
        self.bytes.len() as u64 > MAX_OUTPUT_BYTES
    }

    /// Returns all of the text, without colours.
    pub(crate) fn whole_text(&self) -> String {
        without_colours(&self.bytes)
    }

    /// Returns the end of the text for the log, without colours.
    pub(crate) fn text(&self) -> String {
        let omitted = self.bytes.len().saturating_sub(LOGGED_BYTES);
        let text = without_colours(&self.bytes[omitted..]);
        if omitted == 0 { text } else { format!("[{omitted} bytes omitted]\n{text}") }
    }

    /// Returns the last lines that are not blank, for reports.
    pub(crate) fn last_lines(&self) -> Vec<String> {
        let text = self.text();
        let lines = Vec::from_iter(text.lines().map(str::trim_end).filter(|it| !it.is_empty()));
        let shown = &lines[lines.len().saturating_sub(SHOWN_LINES)..];
        shown.iter().map(|line| shortened(line, MAX_LINE_LENGTH)).collect()
    }
}
