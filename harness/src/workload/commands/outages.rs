//! The user's declarations of which failures only mean that the store was unavailable.

use std::sync::LazyLock;

use regex::Regex;

use super::test_results::TestFailure;
use super::test_results::earlier::{EarlierMessage, UsualMessages};
use super::test_results::message::compared_values;

/// The option of a workload that holds one declaration.
const OPTION: &str = "unavailable=";
/// The characters that separate the options of a workload, each with its escape.
const ESCAPES: [(&str, &str); 3] = [("%", "%25"), (",", "%2C"), (":", "%3A")];

/// The declaration that is suggested. Which error an outage causes depends on the fault and on its
/// moment, so this covers them all: broken connections, servers that are not ready, and timeouts.
pub(crate) const SUGGESTION: &str = "(?i)connection.?(refused|reset|abort|closed|fail|terminated|error)|\
    ECONN(REFUSED|RESET)|\\bEPIPE\\b|broken.?pipe|(closed|lost|terminating) (the |network )?connection|\
    (failed to|could not|cannot) connect|empty reply|socket (hang up|closed)|fetch failed|\
    \\bEOF\\b|no route to host|unreachable network|is unreachable|\
    is (starting up|shutting down|loading|closing|in recovery|not yet accepting)|\
    (^|[\\w .=(<\\[])unavailable|bad gateway|\
    (http|status)[^0-9]{0,12}50[234]\\b|\\b50[234] [=!]= 20[0-9]\\b|\
    no (leader|quorum)|not (the )?leader|leader changed|\
    timed.?out|timeout(error|exception)|i/o timeout|deadline.?exceeded";

/// What the declarations say about a failure.
#[derive(Debug)]
pub(crate) enum Coverage<'a> {
    Undeclared,
    Outage,
    /// An outage that follows this message, which may be a failed check.
    OutageAfter(&'a EarlierMessage),
    /// A failed assertion whose message quotes an outage, but whose compared values show none.
    QuotedOutage,
    /// A Go test has met an outage and then failed otherwise, perhaps as a consequence.
    FailureAfterOutage,
    /// A failure that is no recognisable check, in output that shows an outage.
    Unrecognised,
}

/// A set of declarations.
#[derive(Clone, Debug, Default)]
pub struct Outages {
    patterns: Vec<Regex>,
    exit_codes: Vec<i32>,
}

impl Outages {
    /// Parses `declarations`, each of which is `exit=N` or a regular expression.
    ///
    /// # Errors
    /// Says which declaration is invalid, and why.
    pub fn parse(declarations: &[String]) -> Result<Self, String> {
        let mut outages = Outages::default();
        for text in declarations {
            if let Some(code) = text.strip_prefix("exit=") {
                let code = code.parse().ok().filter(|code| (1..=255).contains(code));
                let invalid = || format!("in '{text}', give one exit status from 1 to 255");
                outages.exit_codes.push(code.ok_or_else(invalid)?);
                continue;
            }
            let pattern = Regex::new(text).map_err(|error| {
                let error = error.to_string();
                let why = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
                format!("'{text}' is not a regular expression: {why}")
            })?;
            if pattern.is_match("") {
                return Err(format!(
                    "'{text}' matches every failure; give the words of the error, such as \
                     'Connection refused'"
                ));
            }
            outages.patterns.push(pattern);
        }
        Ok(outages)
    }

    pub(crate) fn matches_line(&self, line: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.is_match(line))
    }

    /// Returns whether `failure`, in an execution that has exited with `code`, is declared. All tests
    /// share the exit status, so it covers only those whose own error looks like an outage.
    pub(crate) fn covers(&self, failure: &TestFailure, code: Option<i32>) -> bool {
        self.covers_message(&failure.error, code) || failure.name.is_none() && self.has_code(code)
    }

    /// Returns whether `failure` is a failed assertion whose compared values show no outage, whatever
    /// its message says.
    pub(crate) fn compares_answers(&self, failure: &TestFailure) -> bool {
        static SERVER_ERROR: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(r"(?s)\b5[0-9]{2}\b.*\b20[0-9]\b|\b20[0-9]\b.*\b5[0-9]{2}\b")
                .expect("the pattern is valid")
        });
        compared_values(&failure.error).is_some_and(|values| {
            let lines = Vec::from_iter(values.lines().map(str::to_owned));
            !(self.suggests_outage(&lines) || SERVER_ERROR.is_match(&values))
        })
    }

    fn suggests_outage(&self, lines: &[String]) -> bool {
        self.covers_message(lines, None) || looks_like_outage(lines)
    }

    /// Returns whether `failure`, which the suite itself has tolerated, is declared or looks like an
    /// outage.
    pub(crate) fn explains(&self, failure: &TestFailure) -> bool {
        self.suggests_outage(&failure.error) && !self.compares_answers(failure)
    }

    fn has_code(&self, code: Option<i32>) -> bool {
        code.is_some_and(|code| self.exit_codes.contains(&code))
    }

    fn covers_message(&self, lines: &[String], code: Option<i32>) -> bool {
        lines.iter().any(|line| self.matches_line(line))
            || self.has_code(code) && looks_like_outage(lines)
    }

    /// Decides `failure` by its error and its earlier messages, of which the `usual` ones are logs.
    pub(crate) fn coverage<'a>(
        &self,
        failure: &'a TestFailure,
        code: Option<i32>,
        usual: &UsualMessages,
    ) -> Coverage<'a> {
        let is_declared = |message: &EarlierMessage| self.covers_message(&message.lines, code);
        // A Go test goes on after an error, and its checks then fail for lack of an answer.
        let first_outage = (failure.earlier.iter())
            .position(|message| {
                message.is_from_go && is_declared(message) && !usual.contains(message)
            })
            .filter(|_| failure.name.is_some());
        if !self.covers(failure, code) {
            if first_outage.is_none() {
                let shows_outage = failure.context.iter().any(|line| self.matches_line(line));
                return if shows_outage && !failure.is_failed_check() {
                    Coverage::Unrecognised
                } else {
                    Coverage::Undeclared
                };
            } else if !failure.message.starts_with("panic: runtime error") {
                return Coverage::FailureAfterOutage;
            }
        }
        let is_declared_by_code = failure.name.is_none() && self.has_code(code);
        if !is_declared_by_code && self.compares_answers(failure) {
            return Coverage::QuotedOutage;
        }
        let before = &failure.earlier[..first_outage.unwrap_or(failure.earlier.len())];
        let check = before.iter().find(|message| {
            let is_outage = is_declared(message) || looks_like_outage(&message.lines);
            !is_outage && usual.may_be_failed_check(message)
        });
        check.map_or(Coverage::Outage, Coverage::OutageAfter)
    }
}

/// Returns whether [`SUGGESTION`] matches one of the `lines` of a message.
pub(crate) fn looks_like_outage(lines: &[String]) -> bool {
    static PATTERN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(SUGGESTION).expect("the pattern is valid"));
    lines.iter().any(|line| PATTERN.is_match(line))
}

/// Returns the options of a workload that hold `declarations`.
pub(crate) fn as_options(declarations: &[String]) -> impl Iterator<Item = String> {
    declarations.iter().map(|text| {
        let escape = |text: String, (plain, escaped): &(&str, &str)| text.replace(plain, escaped);
        format!("{OPTION}{}", ESCAPES.iter().fold(text.clone(), escape))
    })
}

/// Removes the [options](as_options) that follow the name in the text of a `workload`. Returns the
/// remaining text, and the declarations.
pub(crate) fn split_options(workload: &str) -> (String, Vec<String>) {
    let Some((name, mut options)) = workload.split_once(':') else {
        return (workload.to_owned(), Vec::new());
    };
    let mut declarations = Vec::new();
    while let Some(value) = options.strip_prefix(OPTION) {
        let (value, rest) = value.split_once(',').unwrap_or((value, ""));
        let unescape = |text: String, (plain, escaped): &(&str, &str)| text.replace(escaped, plain);
        declarations.push(ESCAPES.iter().rev().fold(value.to_owned(), unescape));
        options = rest;
    }
    (format!("{name}:{options}"), declarations)
}
