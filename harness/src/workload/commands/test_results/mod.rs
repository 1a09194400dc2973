//! The results of the individual tests that one execution of a command has run.
//!
//! | module | purpose |
//! |---|---|
//! | `runner_variables` | asks runners for their results |
//! | `junit`, `console` | read the results from JUnit XML, and from the command's output |
//! | `message` | finds the error in the text of a failure |
//! | `earlier` | finds the failed checks that may come before that error |

mod console;
pub(crate) mod earlier;
pub(crate) mod junit;
pub mod message;
pub(crate) mod runner_variables;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::output::shortened;
use crate::logs::fatal::Fatal;
use crate::run_files::redaction::redact;
use earlier::EarlierMessage;

/// Maximum number of failures that are listed of one execution.
const MAX_FAILED_TESTS: usize = 10_000;
/// Number of lines at the end of a failure's text that are kept.
const SHOWN_LINES: usize = 12;
/// Maximum length of a name, a message or a line of text, in characters.
const MAX_TEXT_LENGTH: usize = 300;

/// The tests of one execution.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestResults {
    /// The number of tests that passed.
    pub passed: u64,
    /// The number of tests that were skipped.
    pub skipped: u64,
    /// The tests that failed.
    pub failed: Vec<FailedTest>,
}

/// A test that has failed in one execution.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedTest {
    /// The runner's name for the test, with its class or file.
    pub name: String,
    /// The first line of the failure's message, without secrets.
    pub message: String,
    /// Whether the failure is a declared outage that overlaps a fault, and so is indeterminate.
    pub is_outage: bool,
}

/// The failure of a test, or of a command whose tests are unknown.
#[derive(Clone, Debug)]
pub struct TestFailure {
    /// The test's name, or `None` for the command itself.
    pub(crate) name: Option<String>,
    /// The first line of the error, without secrets.
    pub message: String,
    /// The lines of the error, which declared outages are matched against.
    pub(crate) error: Vec<String>,
    /// Everything that was printed about the failure. For a command, that is its whole output.
    pub(crate) context: Arc<[String]>,
    /// The other messages that may be failed checks.
    pub(crate) earlier: Vec<EarlierMessage>,
    /// The end of the runner's text about this failure, without secrets.
    pub(crate) text: Vec<String>,
    /// Whether the failure is a declared outage that overlaps a fault.
    pub(crate) is_outage: bool,
    /// Whether gotestsum also lists the test as passed, as it does after a successful rerun.
    has_passed_too: bool,
}

impl TestFailure {
    fn new(name: Option<&str>, error: &[&str], text: &str) -> Self {
        let has_words = |line: &&&str| line.contains(char::is_alphabetic);
        let message = error.iter().find(has_words).or(error.first()).copied().unwrap_or_default();
        let mut earlier = if name.is_some() { earlier::of_go_tests(text) } else { Vec::new() };
        earlier.pop_if(|last| last.lines == error);
        let is_other =
            |other: &EarlierMessage| message.is_empty() || !other.lines[0].ends_with(message);
        earlier.extend(earlier::failures_in(text, false).into_iter().filter(is_other));
        let context = message::printed_lines(text).into();
        // A secret may span lines.
        let text = redact(text);
        let lines = text.lines().map(str::trim_end).filter(|line| !line.is_empty());
        let lines = Vec::from_iter(lines.filter(|line| !line.trim_start().starts_with("at ")));
        let shown = lines[lines.len().saturating_sub(SHOWN_LINES)..].iter();
        TestFailure {
            name: name.map(|name| shortened(name, MAX_TEXT_LENGTH)),
            message: shortened(message, MAX_TEXT_LENGTH),
            error: error.iter().map(|line| (*line).to_owned()).collect(),
            earlier,
            context,
            text: shown.map(|line| shortened(line, MAX_TEXT_LENGTH)).collect(),
            is_outage: false,
            has_passed_too: false,
        }
    }

    /// Returns the failures of a command whose `output` names no tests: one for each line that
    /// is marked with `FAIL` or the like, and one for the last message.
    pub fn of_command(output: &str) -> Vec<Self> {
        let last = message::last_message(output);
        let marked = output.lines().map(str::trim).filter(|line| message::marks_failure(line));
        let others = marked.filter(|line| last.first() != Some(line)).take(MAX_FAILED_TESTS);
        let mut failures = Vec::from_iter(others.map(|line| Self::new(None, &[line], line)));
        let text = if failures.is_empty() { String::new() } else { last.join("\n") };
        let mut earlier = earlier::failures_in(output, true);
        earlier.retain(|message| last.first() != Some(&&*message.lines[0]));
        failures.push(TestFailure { earlier, ..Self::new(None, &last, &text) });
        let context: Arc<[String]> = message::printed_lines(output).into();
        failures.iter_mut().for_each(|failure| failure.context = Arc::clone(&context));
        failures
    }

    /// Returns whether this is recognisably a failed check of an answer.
    pub(crate) fn is_failed_check(&self) -> bool {
        // A file's name, or a summary that counts assertions, may have the same words.
        let is_file = |word: &str| {
            word.trim_end_matches('.').contains(['.', '/']) && !word.contains(['=', ':'])
        };
        let is_prose = |word: &&str| !is_file(word) && *word != "Assertions:";
        let prose = |line: &String| Vec::from_iter(line.split(' ').filter(is_prose)).join(" ");
        self.error.iter().any(|line| earlier::names_wrong_answer(&prose(line)))
            || self.context.iter().any(|line| message::is_assertion(line))
    }

    /// Returns the uncaught exception, panic or crash in which a command's `output` ends, if any.
    pub(crate) fn of_fatal_error(output: &str) -> Option<Self> {
        let fatal = Fatal::find(output)?;
        let last = message::last_message(output);
        let is_at_end = last.contains(&fatal.line.as_str());
        let error = if is_at_end { last } else { vec![fatal.line.as_str()] };
        let is_assertion = fatal.is_failed_assertion || fatal.line.starts_with("AssertionError");
        (is_at_end || is_assertion).then(|| Self::new(None, &error, ""))
    }

    /// Returns the test's name without its class, file or suites.
    pub(crate) fn short_name(&self) -> Option<&str> {
        self.name.as_deref()?.rsplit("::").next()?.rsplit(" > ").next()
    }
}

/// The tests of one execution, with the text of their failures.
#[derive(Clone, Debug, Default)]
pub(crate) struct TestReport {
    pub(crate) passed: u64,
    pub(crate) skipped: u64,
    /// The names of the passed and skipped tests, if the runner has given them.
    pub(crate) passed_names: BTreeSet<String>,
    pub(crate) skipped_names: BTreeSet<String>,
    /// The skipped tests for which the runner gives a reason, each with that reason as its error.
    pub(crate) explained_skips: Vec<TestFailure>,
    pub(crate) failures: Vec<TestFailure>,
    /// Number of failures according to the runner's summary, if they are listed apart from it.
    counted_failures: u64,
    /// The failed attempts that the runner has repeated, if it describes them.
    pub(crate) retried: Vec<TestFailure>,
    /// Number of such attempts, including those that the runner only counts.
    pub(crate) retry_count: u64,
}

impl TestReport {
    /// Combines an execution's JUnit `xml` with the results in its `output`. A script may use several
    /// runners, of which only some write XML. Returns `None` if neither has any results.
    pub(crate) fn combine(xml: Option<Self>, output: &str, has_succeeded: bool) -> Option<Self> {
        let printed = console::parse(output);
        let Some(mut report) = xml else { return printed.map(Self::with_cancelled_as_skipped) };
        let printed = printed.unwrap_or_default();
        let failed =
            BTreeSet::from_iter(report.failures.iter().filter_map(TestFailure::short_name));
        let is_new = |failure: &TestFailure| match failure.short_name() {
            Some(name) => !failed.contains(name),
            None => failed.is_empty(),
        };
        let new = Vec::from_iter(printed.failures.into_iter().filter(is_new));
        let is_retried = |failure: &mut TestFailure| failure.has_passed_too && has_succeeded;
        let retried = Vec::from_iter(report.failures.extract_if(.., is_retried));
        report.add_retried(retried);
        report.retry_count = report.retry_count.max(printed.retry_count);
        report.failures.extend(new);
        report.passed = report.passed.max(printed.passed);
        report.skipped = report.skipped.max(printed.skipped);
        Some(report.with_cancelled_as_skipped())
    }

    /// Node fails the tests that it cancels because their hook has failed.
    fn with_cancelled_as_skipped(mut self) -> Self {
        let is_cancelled = |failure: &mut TestFailure| {
            failure.message.contains("did not finish before its parent")
        };
        if !self.failures.iter_mut().all(is_cancelled) {
            for failure in Vec::from_iter(self.failures.extract_if(.., is_cancelled)) {
                self.add_skipped(&failure.name.unwrap_or_default(), "");
            }
        }
        self
    }

    fn add(&mut self, other: TestReport) {
        self.passed += other.passed;
        self.skipped += other.skipped;
        self.passed_names.extend(other.passed_names);
        self.skipped_names.extend(other.skipped_names);
        self.explained_skips.extend(other.explained_skips);
        self.failures.extend(other.failures);
        self.retried.extend(other.retried);
        self.retry_count += other.retry_count;
    }

    fn add_retried(&mut self, attempts: Vec<TestFailure>) {
        self.retry_count += attempts.len() as u64;
        self.retried.extend(attempts);
    }

    fn add_passed(&mut self, name: &str) {
        self.passed += 1;
        self.passed_names.insert(shortened(name, MAX_TEXT_LENGTH));
    }

    fn add_skipped(&mut self, name: &str, reason: &str) {
        // Go prints a test's logs before the reason, which may be missing.
        let is_go_log = reason.contains(".go:") || reason.contains("--- SKIP");
        let error = match is_go_log {
            true => message::known_error(reason).unwrap_or_default(),
            false => Vec::from_iter(reason.lines().map(str::trim).filter(|line| !line.is_empty())),
        };
        if !error.is_empty() {
            self.explained_skips.push(TestFailure::new(Some(name), &error, reason));
        }
        self.skipped += 1;
        self.skipped_names.insert(shortened(name, MAX_TEXT_LENGTH));
    }

    /// Returns the form in which the tests are stored.
    pub(crate) fn results(&self) -> TestResults {
        let stored = |failure: &TestFailure| {
            let (name, message) = (failure.name.clone()?, failure.message.clone());
            Some(FailedTest { name, message, is_outage: failure.is_outage })
        };
        let failed = self.failures.iter().filter_map(stored).take(MAX_FAILED_TESTS).collect();
        TestResults { passed: self.passed, skipped: self.skipped, failed }
    }
}

/// Returns the Go tests that have a subtest among `names`. Their results only repeat the subtests'.
fn go_parents(names: impl Iterator<Item = impl AsRef<str>>) -> BTreeSet<String> {
    let mut parents = BTreeSet::new();
    for name in names {
        let name = name.as_ref();
        parents.extend(name.match_indices('/').map(|(end, _)| name[..end].to_owned()));
    }
    parents
}
