//! Builds findings about a node's failure that quote its log.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::internal::verdict::process_exit::ProcessExit;
use rashomon_harness::internal::logs::fatal::Fatal;
use rustix::process::Signal;

use super::log;
use super::rules::Pattern;

/// Maximum number of characters of a log line that a finding's message quotes.
const MAX_MESSAGE_QUOTE_CHARS: usize = 400;
/// Number of lines after a line that matches a log pattern that are searched for its stack trace.
const STACK_LINES: usize = 80;

/// Returns the report of the last failure in `log`.
pub(crate) fn fatal_report(log: &[u8]) -> Option<Fatal> {
    Fatal::find(&String::from_utf8_lossy(log))
}

fn quoting(message: &str, line: &str) -> String {
    format!("{message}: {}", log::shorten(line, MAX_MESSAGE_QUOTE_CHARS))
}

/// Creates a finding that quotes the fatal error in `log`, or else has its last lines as details.
pub(crate) fn finding_with_log(kind: FindingKind, message: &str, log: &[u8]) -> Finding {
    match fatal_report(log) {
        Some(fatal) => {
            Finding::new(kind, quoting(message, &fatal.line)).with_details(fatal.excerpt)
        }
        None => Finding::new(kind, message).with_details(log::last_lines(log)),
    }
}

/// Describes an exit, as in `exited with status 2`.
pub(super) fn describe_exit(status: ExitStatus) -> String {
    let verb = if status.code().is_some() { "exited" } else { "crashed" };
    format!("{verb} {}", describe_status(status))
}

/// Returns the words for `status` in a message: `with status 2`, or `with signal 11 (SIGSEGV)`.
fn describe_status(status: ExitStatus) -> String {
    match status.code() {
        Some(code) => format!("with status {code}"),
        None => format!("with {status}").replace("signal: ", "signal "),
    }
}

/// Returns the finding about a process that has ended with `status`, after it has logged `log`.
pub(super) fn crash_finding(message: &str, status: ExitStatus, log: &[u8]) -> Finding {
    let mut finding = finding_with_log(FindingKind::Crash, message, log);
    finding.exit =
        status.code().map(ProcessExit::Status).or(status.signal().map(ProcessExit::Signal));
    finding
}

/// Returns the finding for an exit that no fault excuses. `log` is the end of the node's log, and
/// `moment` follows the exit in the message.
///
/// SIGINT, SIGTERM and SIGHUP come from outside the test, as when a job scheduler signals every
/// process of a job. They invalidate the test run, but prove nothing about the store.
pub(crate) fn exit_finding(node: &str, status: ExitStatus, moment: &str, log: &[u8]) -> Finding {
    let external = [Signal::INT, Signal::TERM, Signal::HUP].map(|signal| Some(signal.as_raw()));
    if external.contains(&status.signal()) {
        let message = format!("{node} was stopped from outside the test by {status}");
        return Finding::new(FindingKind::RunFailed, message.replace("signal: ", "signal "))
            .with_details(log::last_lines(log));
    }
    let verb = if status.code().is_some() { "exited unexpectedly" } else { "crashed" };
    crash_finding(&format!("{node} {verb} {}{moment}", describe_status(status)), status, log)
}

/// Returns the finding for a node whose entry point was killed because it could not leave root, if
/// the end of its `log` says so. That is a limit of this machine, not a crash.
#[cfg(target_os = "linux")]
pub(super) fn user_switch_loop(node: impl std::fmt::Display, log: &[u8]) -> Option<Finding> {
    let is_report = |line: &String| {
        line.starts_with(
            rashomon_nemesis::internal::inject::hosts::confinement::user_switches::USER_SWITCH_LOOP,
        )
    };
    let line = log::lines(log).rfind(is_report)?;
    let reason = line.trim_start_matches("rashomon: ");
    Some(Finding::new(FindingKind::RunFailed, format!("{node} did not start: {reason}")))
}

/// A log line that matches a pattern, with the failure that it belongs to.
pub(super) struct MatchedLine {
    line: String,
    pub(super) excerpt: Vec<String>,
    pub(super) is_runtime_error: bool,
}

impl MatchedLine {
    /// Examines the line at `offset` in `log`, which matches `pattern`.
    pub(super) fn at(log: &[u8], offset: usize, pattern: &Pattern) -> Self {
        let mut lines = log[offset..].split_inclusive(|byte| *byte == b'\n');
        let line_end = offset + lines.next().map_or(0, <[u8]>::len);
        let stack = lines.take(STACK_LINES).take_while(|it| pattern.find_line(it).is_none());
        let stack_end = line_end + stack.map(<[u8]>::len).sum::<usize>();
        let excerpt = log::first_lines(&log[offset..]);
        let line = excerpt.first().cloned().unwrap_or_default();
        let has_line = |fatal: &Fatal| fatal.excerpt.iter().any(|it| it.starts_with(&line));
        let report = |end: usize| fatal_report(&log[..end]).filter(has_line);
        match report(stack_end).or_else(|| report(line_end)) {
            Some(Fatal { line, excerpt, is_runtime_error, .. }) => {
                MatchedLine { line, excerpt, is_runtime_error }
            }
            None => MatchedLine { line, excerpt, is_runtime_error: false },
        }
    }

    pub(super) fn into_finding(self, node: impl std::fmt::Display, pattern: &Pattern) -> Finding {
        let name = pattern.as_str();
        let message = format!("{node} logged a line that matches `{name}`");
        Finding::new(FindingKind::LogPattern, quoting(&message, self.line.trim_start()))
            .named(name)
            .with_details(self.excerpt)
    }
}
