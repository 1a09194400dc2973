//! The facts in the message and the details of a finding.

use std::fmt;
use std::process::ExitStatus;
use std::sync::LazyLock;
use std::time::Duration;

use regex::Regex;

/// The words in the message of a crash which say that a graceful stop was in progress.
pub(crate) const DURING_STOP: &str = " while it was being stopped";
/// Precedes the exit code in the message about a node that exited by itself.
const WITH_STATUS: &str = "with status ";
/// Precedes the output of a command in the details of a finding.
pub const OUTPUT_HEADING: &str = "output:";

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessExit {
    /// The process exited by itself, with this code.
    Status(u32),
    /// This signal ended the process.
    Signal(u32),
}

impl ProcessExit {
    /// Returns the words for `status` in a message: `with status 2`, or `with signal 11 (SIGSEGV)`.
    pub fn describe(status: ExitStatus) -> String {
        match status.code() {
            Some(code) => format!("{WITH_STATUS}{code}"),
            None => format!("with {status}").replace("signal: ", "signal "),
        }
    }

    /// Returns the first exit that `message` [describes](Self::describe).
    pub(crate) fn read(message: &str) -> Option<Self> {
        static EXIT: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r"(status|signal) (\d+)").expect("valid"));
        let found = EXIT.captures(message)?;
        let number = found[2].parse().ok()?;
        Some(if &found[1] == "status" { Self::Status(number) } else { Self::Signal(number) })
    }

    /// Returns whether `message` says that a process exited by itself. Unlike [`Self::read`], this
    /// accepts the words of [`ExitStatus`], which describe a node that failed to start.
    pub(crate) fn is_voluntary(message: &str) -> bool {
        [WITH_STATUS, "exit status"].iter().any(|words| message.contains(words))
    }
}

/// Formats the exit as it is named in a symptom: `status 2` or `signal 11`.
impl fmt::Display for ProcessExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProcessExit::Status(code) => write!(f, "status {code}"),
            ProcessExit::Signal(number) => write!(f, "signal {number}"),
        }
    }
}

/// Adds to the `message` of a crash that a graceful stop was in progress.
pub fn mark_during_stop(message: &mut String) {
    // A quoted log line comes last.
    let end = message.find(": ").unwrap_or(message.len());
    message.insert_str(end, DURING_STOP);
}

/// Returns whether `message` [is marked](mark_during_stop) as a crash during a graceful stop.
pub(crate) fn is_during_stop(message: &str) -> bool {
    message.contains(DURING_STOP)
}

/// Returns the start of a message about something that happened at `time`.
pub(crate) fn at_time(time: Duration) -> String {
    format!("at {:.1} s", time.as_secs_f64())
}

/// Returns an upper bound of the time, if `message` starts with the result of [`at_time`].
pub(crate) fn stated_time(message: &str) -> Option<Duration> {
    const ROUNDING_SECONDS: f64 = 0.05;
    let seconds: f64 = message.strip_prefix("at ")?.split_once(" s")?.0.parse().ok()?;
    Duration::try_from_secs_f64(seconds + ROUNDING_SECONDS).ok()
}

/// Returns whether `line`, of a finding's details, is meant to be pasted into a file or a command.
pub fn is_declaration(line: &str) -> bool {
    line.starts_with("expected_exits = ") || line.starts_with("--unavailable '")
}
