//! Keeps the end of what a command prints, and makes its text safe to show.

use std::sync::LazyLock;

use rashomon_checker::text::{printable, truncate_after};
use regex::Regex;

use crate::system::redaction::redact;

/// Maximum number of bytes that one execution of a command may print.
pub(crate) const MAX_OUTPUT_BYTES: u64 = 32 << 20;
/// Number of bytes at the end of the output that are kept.
const KEPT_BYTES: usize = 64 << 10;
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
    kept: Vec<u8>,
    total_bytes: u64,
}

impl Output {
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        self.total_bytes += bytes.len() as u64;
        self.kept.extend(bytes);
        self.kept.drain(..self.kept.len().saturating_sub(KEPT_BYTES));
    }

    pub(crate) fn is_flooded(&self) -> bool {
        self.total_bytes > MAX_OUTPUT_BYTES
    }

    /// Returns the text for the log, without colours.
    pub(crate) fn text(&self) -> String {
        static COLOUR: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r"\x1b\[[0-9;]*m").expect("the pattern is valid"));
        let text = String::from_utf8_lossy(&self.kept);
        let text = COLOUR.replace_all(&text, "");
        match self.total_bytes - self.kept.len() as u64 {
            0 => text.into_owned(),
            omitted => format!("[{omitted} bytes omitted]\n{text}"),
        }
    }

    /// Returns the last lines that are not blank, for reports.
    pub(crate) fn last_lines(&self) -> Vec<String> {
        let text = self.text();
        let lines = Vec::from_iter(text.lines().map(str::trim_end).filter(|it| !it.is_empty()));
        let shown = &lines[lines.len().saturating_sub(SHOWN_LINES)..];
        shown.iter().map(|line| shortened(line, MAX_LINE_LENGTH)).collect()
    }
}
