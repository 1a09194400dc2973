//! The messages beside a failure's error. A Go test or a plain command may go on after a failed check,
//! and print it like any log. Any test may fail in several threads, or again in its clean-up. A message
//! that passing executions print too is a log.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use super::message::{
    go_messages, is_assertion, is_indented, message_template, panicked_thread, pattern,
};

/// Maximum number of messages that are kept of one output, and of all passing executions.
const MAX_MESSAGES: usize = 10_000;

/// Returns whether `line` has one of the words with which checks report a wrong answer.
pub(super) fn names_wrong_answer(line: &str) -> bool {
    static WORDS: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r" != |(?i:\b(assert|corrupt|duplicate|expected|inconsisten|lost\b|mismatch|missing|stale|want\b|wrong))",
        )
    });
    WORDS.is_match(line)
}

fn is_failed_check(line: &str) -> bool {
    static MARK: LazyLock<Regex> = LazyLock::new(|| pattern(r"\bFAIL|^not ok |[✕✗]"));
    MARK.is_match(line) || names_wrong_answer(line)
}

#[derive(Clone, Debug)]
pub(crate) struct EarlierMessage {
    /// The same each time that the message is printed.
    key: String,
    /// The lines, of which there is at least one.
    pub(crate) lines: Vec<String>,
    pub(crate) is_from_go: bool,
}

/// Returns the messages of Go tests in `text`.
pub(super) fn of_go_tests(text: &str) -> Vec<EarlierMessage> {
    let lines = Vec::from_iter(text.lines());
    let messages = go_messages(&lines).into_iter().filter_map(|message| {
        // A helper's logs and errors all have the place of its caller.
        let first_word =
            message.lines.first()?.split(|letter: char| !letter.is_alphabetic()).next();
        Some(EarlierMessage {
            key: format!("{} {}", message.place, first_word.unwrap_or_default()),
            lines: message.lines.iter().map(|line| (*line).to_owned()).collect(),
            is_from_go: true,
        })
    });
    messages.take(MAX_MESSAGES).collect()
}

/// Returns the lines of `text` that report a failure: assertions, panics, and the errors in a list or
/// group. In a plain command's output, so do the lines that read like a failed check, unless they are
/// indented like the source code in a traceback.
pub(super) fn failures_in(text: &str, is_command: bool) -> Vec<EarlierMessage> {
    static LISTED_ERROR: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^(E )?[ |]*[\w.]*Error( \[\w+\])?: "));
    let mut follows_panic = false;
    let checks = text.lines().filter(|line| {
        let begins_panic = panicked_thread(line).is_some() && line.ends_with(':');
        std::mem::replace(&mut follows_panic, begins_panic)
            || is_assertion(line)
            || LISTED_ERROR.is_match(line) && (is_indented(line) || names_wrong_answer(line))
            || is_command && !is_indented(line) && is_failed_check(line)
    });
    let message = |line: &str| EarlierMessage {
        key: message_template(line),
        lines: vec![
            line.strip_prefix("E ")
                .unwrap_or(line)
                .trim_start_matches([' ', '|'])
                .trim()
                .to_owned(),
        ],
        is_from_go: false,
    };
    checks.take(MAX_MESSAGES).map(message).collect()
}

/// Returns the messages among a failure's TAP `comments` that may be a failed check besides an outage:
/// the last one, and those that read like a failed check. A comparison is one message.
pub(super) fn in_tap_comments(comments: &[&str]) -> Vec<EarlierMessage> {
    static COMPARISON: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(\$?got(:|->)|')"));
    let comparison = comments.iter().position(|comment| COMPARISON.is_match(comment));
    let (before, last) = comments.split_at(comparison.unwrap_or(comments.len().saturating_sub(1)));
    let checks = before.chunks(1).filter(|lines| is_failed_check(lines[0])).take(MAX_MESSAGES);
    let message = |lines: &[&str]| {
        let key = message_template(lines.first()?);
        let lines = lines.iter().map(|line| (*line).to_owned()).collect();
        Some(EarlierMessage { key, lines, is_from_go: false })
    };
    checks.chain([last]).filter_map(message).collect()
}

/// The messages of the executions that have passed.
#[derive(Debug, Default)]
pub(crate) struct UsualMessages {
    keys: BTreeSet<String>,
    /// Whether the output of Go tests that pass is printed.
    has_go_logs: bool,
}

impl UsualMessages {
    /// Adds the `output` of an execution that has passed.
    pub(crate) fn add(&mut self, output: &str) {
        self.has_go_logs |= output.contains("=== RUN ");
        let room = MAX_MESSAGES.saturating_sub(self.keys.len());
        let messages = of_go_tests(output).into_iter().chain(failures_in(output, true));
        self.keys.extend(messages.map(|message| message.key).take(room));
    }

    pub(crate) fn contains(&self, message: &EarlierMessage) -> bool {
        self.keys.contains(&message.key)
    }

    pub(crate) fn may_be_failed_check(&self, message: &EarlierMessage) -> bool {
        let would_be_known = !message.is_from_go || self.has_go_logs;
        !self.contains(message)
            && (would_be_known || message.lines.iter().any(|line| is_failed_check(line)))
    }
}
