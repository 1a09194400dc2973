//! Monitoring rules of a store: log lines that indicate bugs, and exits that are expected.

use std::cell::LazyCell;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::LazyLock;

use rashomon_harness::internal::logs::fatal::Fatal;
use rashomon_harness::internal::logs::fatal::reason::exit_report;
use regex::bytes::{Regex, RegexBuilder};
use rustix::process::Signal;
use serde::{Deserialize, Deserializer, de::Error as _};

use super::evidence::{MatchedLine, fatal_report};
use super::fault_conditions::FaultCondition;
use super::injected_errors::{reports_error, reports_lack_of_memory};

/// Patterns that match the first line of a panic or of a fatal runtime error in a Go program.
#[cfg(target_os = "linux")]
pub(crate) const GO_PANIC_PATTERNS: &[&str] = &["^panic: ", "^fatal error: "];

/// Fault conditions under which a deliberate stop of a node is expected, unless the store has a more
/// specific rule for that condition.
pub(super) const EXIT_CAUSING_CONDITIONS: [FaultCondition; 6] = [
    FaultCondition::FullDisk,
    FaultCondition::LowMemory,
    FaultCondition::DamagedFiles,
    FaultCondition::Membership,
    FaultCondition::Stopping,
    FaultCondition::PowerLoss,
];

/// The signals with which a program dies of its own bug.
const CRASH_SIGNALS: [Signal; 7] =
    [Signal::ABORT, Signal::BUS, Signal::FPE, Signal::ILL, Signal::SEGV, Signal::SYS, Signal::TRAP];

/// The signals that a program does not raise to stop deliberately.
const RUNTIME_ERROR_SIGNALS: [Signal; 4] = [Signal::BUS, Signal::FPE, Signal::ILL, Signal::SEGV];

/// The exit codes of Rust, Go and Python after a panic or a failed assertion, each with the pattern
/// of its report.
const PANICS: [(i32, &str); 3] =
    [(101, " panicked at "), (2, "^(panic|fatal error): "), (1, "^AssertionError")];

/// Matches a report of SIGBUS by a runtime that handles the signal, or by a parent process.
const BUS_ERROR_PATTERN: &str = r"(?-u)\bSIGBUS\b|Bus error|\b(got|Got|by) signal:? 7\b";

/// The meaning of an exit, or of a log line that matches a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Judgement {
    /// A rule or a fault explains it.
    Expected,
    /// It is a runtime error that is waived for this reason.
    Waived(&'static str),
    /// It follows an injected error, but neither reports that error nor is a runtime error.
    Unrecognised,
    /// It is a violation.
    Bug,
}

/// What the status and the log of a process say about its exit.
pub(super) struct Failure {
    /// The report of the fatal error that ended the process.
    pub(super) report: Option<Fatal>,
    pub(super) is_runtime_error: bool,
}

impl Failure {
    pub(super) fn of(status: ExitStatus, log: &[u8]) -> Self {
        // A process that ends normally, or by a signal from outside, has survived what it logged.
        let has_failed = !status.success() && !ends_by(status, &[Signal::TERM, Signal::KILL]);
        let report = fatal_report(log).filter(|_| has_failed);
        let is_forced_dump = report.as_ref().is_some_and(|fatal| fatal.is_failed_assertion);
        let is_runtime_error = report.as_ref().is_some_and(|fatal| fatal.is_runtime_error)
            || ends_by(status, &RUNTIME_ERROR_SIGNALS) && !is_forced_dump;
        Failure { report, is_runtime_error }
    }
}

/// The monitoring rules of one store.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules {
    /// Patterns of log lines that are reported as findings.
    pub(crate) log_patterns: Vec<Pattern>,
    /// Exits that are not reported as crashes.
    pub(crate) expected_exits: Vec<ExpectedExit>,
    /// Whether the server can outlive the process that was started, as with a wrapper script.
    pub(crate) may_detach: bool,
    /// Whether the rules come from a store file, in which the user can declare more exits.
    pub(crate) has_store_file: bool,
    /// Whether leaders report their current Raft term.
    pub(crate) has_raft_terms: bool,
}

impl Rules {
    /// Creates rules from built-in log patterns.
    pub(crate) fn with_patterns(patterns: &[&str]) -> Self {
        let log_patterns = patterns.iter().map(|text| Pattern::built_in(text)).collect();
        Rules { log_patterns, ..Rules::default() }
    }

    /// Adds an expected exit.
    pub(crate) fn with_expected_exit(mut self, exit: ExpectedExit) -> Self {
        self.expected_exits.push(exit);
        self
    }

    /// Declares how a store stops on purpose: with a report that matches `pattern` after an injected
    /// error, and in any way but a runtime error after its files were damaged.
    pub(crate) fn with_deliberate_stops(self, pattern: &str) -> Self {
        let after_error = ExpectedExit {
            during: Some(FaultCondition::InjectedError),
            log: Some(Pattern::built_in(pattern)),
            ..ExpectedExit::default()
        };
        let after_damage =
            ExpectedExit { during: Some(FaultCondition::DamagedFiles), ..ExpectedExit::default() };
        self.with_expected_exit(after_error).with_expected_exit(after_damage)
    }

    /// Declares that the store does not claim to survive damaged files.
    #[cfg(any(test, target_os = "linux"))]
    pub(crate) fn trusting_its_files(self) -> Self {
        let during = Some(FaultCondition::DamagedFiles);
        self.with_expected_exit(ExpectedExit {
            during,
            trusts_its_files: true,
            ..Default::default()
        })
    }

    /// Whether a node may stop deliberately, with any status or by panicking, under
    /// `fault_conditions`.
    pub(crate) fn expects_any_exit(&self, fault_conditions: &[FaultCondition]) -> bool {
        fault_conditions.iter().any(|condition| {
            let mut rules =
                self.expected_exits.iter().filter(|it| it.during == Some(*condition)).peekable();
            match rules.peek() {
                None => {
                    EXIT_CAUSING_CONDITIONS.contains(condition)
                        || *condition == FaultCondition::InjectedIoError
                }
                Some(_) => rules.any(|rule| !rule.needs_exit_status_or_log()),
            }
        })
    }

    /// Returns the rules that match an exit. `tail` is the end of the node's log, and `recent` is the
    /// part of the log that may hold the reason for the exit.
    fn matching_exits(
        &self,
        status: ExitStatus,
        fault_conditions: &[FaultCondition],
        tail: &[u8],
        recent: &[u8],
    ) -> Vec<&ExpectedExit> {
        let report = LazyCell::new(|| exit_report(&String::from_utf8_lossy(recent)).join("\n"));
        // A node often logs an injected error and survives it, so such a line must report the exit.
        let searched = |rule: &ExpectedExit| match rule.during {
            Some(FaultCondition::InjectedError) => report.as_bytes(),
            _ => tail,
        };
        let matching = self.expected_exits.iter().filter(|rule| {
            rule.during.is_none_or(|during| during.is_among(fault_conditions))
                && rule.status.is_none_or(|code| status.code() == Some(code.into()))
                && rule.signal.is_none_or(|signal| status.signal() == Some(signal))
                && !(rule.excludes_crashes && is_crash(status))
                && rule
                    .log
                    .as_ref()
                    .is_none_or(|pattern| pattern.find_line(searched(rule)).is_some())
        });
        matching.collect()
    }

    /// Returns `recent` from the log line of a matching rule on, if the last runtime error precedes
    /// that line, because the node has survived that error. Otherwise returns all of `recent`.
    pub(super) fn skip_survived_error<'a>(
        &self,
        status: ExitStatus,
        fault_conditions: &[FaultCondition],
        tail: &[u8],
        recent: &'a [u8],
    ) -> &'a [u8] {
        let has_error = |log| fatal_report(log).is_some_and(|fatal| fatal.is_runtime_error);
        let matching = self.matching_exits(status, fault_conditions, tail, recent).into_iter();
        let matching = matching.filter(|rule| rule.may_excuse_runtime_error());
        match matching.filter_map(|rule| rule.log.as_ref()?.find_lines(recent).last()).max() {
            Some(line) if has_error(recent) && !has_error(&recent[line..]) => &recent[line..],
            _ => recent,
        }
    }

    /// Judges an exit. `tail` is the end of the node's log, and `recent` is the part of the log that
    /// may hold the reason for the exit.
    pub(super) fn judge_exit(
        &self,
        status: ExitStatus,
        fault_conditions: &[FaultCondition],
        tail: &[u8],
        recent: &[u8],
    ) -> Judgement {
        let matching = self.matching_exits(status, fault_conditions, tail, recent);
        let is_declared = !matching.is_empty();
        if !self.expects_any_exit(fault_conditions) && !is_declared {
            return Judgement::Bug;
        }
        let Failure { report, is_runtime_error } = Failure::of(status, recent);
        let fatal = report.filter(|fatal| fatal.is_runtime_error);
        if !is_runtime_error {
            let explains_exit = |condition: &FaultCondition| {
                self.expects_any_exit(&[*condition])
                    && (!condition.is_injected_error() || reports_error(*condition, status, recent))
            };
            let is_expected = is_declared || fault_conditions.iter().any(explains_exit);
            return if is_expected { Judgement::Expected } else { Judgement::Unrecognised };
        }
        if matching
            .iter()
            .any(|rule| rule.may_excuse_runtime_error() && rule.names_failure(fatal.as_ref()))
        {
            return Judgement::Expected;
        }
        let is_bus_error = ends_by(status, &[Signal::BUS])
            || fatal.is_some_and(|fatal| reports_bus_error(&fatal.excerpt));
        self.judge_runtime_error(is_bus_error, fault_conditions, recent)
    }

    /// Judges a line that matches a log pattern. `context` is the text around the line.
    pub(super) fn judge_log_line(
        &self,
        line: &MatchedLine,
        fault_conditions: &[FaultCondition],
        context: &[u8],
    ) -> Judgement {
        match (self.expects_any_exit(fault_conditions), line.is_runtime_error) {
            (false, _) => Judgement::Bug,
            (true, false) => Judgement::Expected,
            (true, true) => self.judge_runtime_error(
                reports_bus_error(&line.excerpt),
                fault_conditions,
                context,
            ),
        }
    }

    fn judge_runtime_error(
        &self,
        is_bus_error: bool,
        fault_conditions: &[FaultCondition],
        log: &[u8],
    ) -> Judgement {
        let has = |condition| fault_conditions.contains(&condition);
        if has(FaultCondition::PowerLoss)
            || has(FaultCondition::LowMemory) && reports_lack_of_memory(log)
        {
            Judgement::Expected
        } else if has(FaultCondition::DamagedFiles)
            && self.expected_exits.iter().any(|it| it.trusts_its_files)
        {
            Judgement::Waived("the store does not claim to survive damaged files")
        } else if is_bus_error
            && (has(FaultCondition::FullDisk) || has(FaultCondition::DamagedFiles))
        {
            Judgement::Waived("with mmap, a full disk or a truncated file causes SIGBUS")
        } else {
            Judgement::Bug
        }
    }
}

fn reports_bus_error(excerpt: &[String]) -> bool {
    static BUS_ERROR: LazyLock<Pattern> = LazyLock::new(|| Pattern::built_in(BUS_ERROR_PATTERN));
    excerpt.iter().any(|line| BUS_ERROR.find_line(line.as_bytes()).is_some())
}

/// Whether one of `signals` killed a process, or the child of a shell that reports it.
pub(super) fn ends_by(status: ExitStatus, signals: &[Signal]) -> bool {
    let signal = status.signal().or(status.code().map(|code| code - 128));
    signals.iter().any(|it| signal == Some(it.as_raw()))
}

/// Whether a process has ended with `status` in a way that is no orderly shutdown: by a crash signal,
/// a panic or a failed assertion. `log` is the end of its log.
pub(super) fn is_abrupt_end(status: ExitStatus, log: &[u8]) -> bool {
    let is_reported = |(_, pattern): &(i32, &str)| {
        let excerpt = fatal_report(log).map(|fatal| fatal.excerpt.join("\n")).unwrap_or_default();
        Pattern::built_in(pattern).find_line(excerpt.as_bytes()).is_some()
    };
    ends_by(status, &CRASH_SIGNALS)
        || PANICS.iter().find(|(code, _)| status.code() == Some(*code)).is_some_and(is_reported)
}

/// Whether a process was killed by a signal, or is a shell that reports such a crash of its child.
fn is_crash(status: ExitStatus) -> bool {
    status.signal().is_some() || ends_by(status, &CRASH_SIGNALS)
}

/// A rule for exits that are not reported as crashes. All conditions that are present must hold.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ExpectedExit {
    /// The process exited with this status.
    pub(crate) status: Option<u8>,
    /// The process was terminated by this signal, such as `SIGABRT`.
    #[serde(default, deserialize_with = "signal")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub(crate) signal: Option<i32>,
    /// This fault affects the node, or did in the last 10 s: `partition` (any link fault), `pause`
    /// (also a slow CPU), `clock`, `full-disk`, `low-memory`, `damaged-files`, `membership` or
    /// `injected-error` (a disk or memory fault, file damage or `then fail`).
    pub(crate) during: Option<FaultCondition>,
    /// A line in the last 32 KiB of the node's log matches this regular expression. With
    /// `injected-error`, it must be one of the lines that report the exit.
    pub(crate) log: Option<Pattern>,
    /// The process exited by itself, and was not killed by a signal.
    #[serde(skip)]
    pub(crate) excludes_crashes: bool,
    /// Even a runtime error is waived after file damage.
    #[serde(skip)]
    pub(crate) trusts_its_files: bool,
}

impl ExpectedExit {
    /// Creates a rule that expects an exit, but not a crash, if a line near the end of the node's
    /// log matches `pattern`.
    pub(crate) fn with_log_line(pattern: &str) -> Self {
        let log = Some(Pattern::built_in(pattern));
        ExpectedExit { log, excludes_crashes: true, ..ExpectedExit::default() }
    }

    /// Whether the rule can excuse a runtime error. One for all injected errors cannot, because a
    /// program's deliberate stops and its bugs often share a status and a last line.
    fn may_excuse_runtime_error(&self) -> bool {
        self.during != Some(FaultCondition::InjectedError)
    }

    /// Whether this rule, which matches an exit, names its status, its signal or its `fatal` line.
    fn names_failure(&self, fatal: Option<&Fatal>) -> bool {
        let names_line = |(pattern, fatal): (&Pattern, &Fatal)| {
            pattern.find_line(fatal.line.as_bytes()).is_some()
        };
        self.status.is_some()
            || self.signal.is_some()
            || self.log.as_ref().zip(fatal).is_some_and(names_line)
    }

    /// Whether the rule refers to the exit status or the log, which are available only for nodes
    /// that Rashomon starts.
    pub(crate) fn needs_exit_status_or_log(&self) -> bool {
        self.status.is_some() || self.signal.is_some() || self.log.is_some()
    }

    /// Whether the rule is valid: it has at least one condition, and does not require both an exit
    /// status and a signal.
    pub(crate) fn is_valid(&self) -> bool {
        (self.needs_exit_status_or_log() || self.during.is_some())
            && !(self.status.is_some() && self.signal.is_some())
    }
}

/// The signals that a rule can name.
const SIGNALS: [(&str, Signal); 14] = [
    ("ABRT", Signal::ABORT),
    ("ALRM", Signal::ALARM),
    ("BUS", Signal::BUS),
    ("FPE", Signal::FPE),
    ("HUP", Signal::HUP),
    ("ILL", Signal::ILL),
    ("INT", Signal::INT),
    ("KILL", Signal::KILL),
    ("PIPE", Signal::PIPE),
    ("QUIT", Signal::QUIT),
    ("SEGV", Signal::SEGV),
    ("TERM", Signal::TERM),
    ("TRAP", Signal::TRAP),
    ("XFSZ", Signal::XFSZ),
];

/// Returns the name of the signal `number`, without `SIG`, if a rule can name it.
pub(super) fn signal_name(number: i32) -> Option<&'static str> {
    SIGNALS.iter().find(|(_, signal)| signal.as_raw() == number).map(|(name, _)| *name)
}

/// Deserializes a signal name, with or without `SIG`.
fn signal<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i32>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    let Some((_, signal)) = SIGNALS.iter().find(|(known, _)| *known == name) else {
        let known = SIGNALS.map(|(name, _)| format!("SIG{name}")).join(", ");
        return Err(D::Error::custom(format!("unknown signal {text:?}; known signals: {known}")));
    };
    Ok(Some(signal.as_raw()))
}

/// A regular expression for one line of a log.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub(crate) struct Pattern(Regex);

impl Pattern {
    fn new(text: &str) -> Result<Self, String> {
        let regex = RegexBuilder::new(text).multi_line(true).crlf(true).build();
        let regex = regex.map_err(|error| {
            // Keep only the last line of the regex error, because the earlier lines repeat the
            // pattern.
            let reason =
                error.to_string().lines().last().unwrap_or_default().replace("error: ", "");
            format!("{text:?} is not a regular expression: {reason}")
        })?;
        if regex.is_match(b"") {
            return Err(format!("the pattern {text:?} matches an empty line"));
        }
        Ok(Pattern(regex))
    }

    pub(super) fn built_in(text: &str) -> Self {
        Pattern::new(text).expect("built-in patterns are valid")
    }

    pub(super) fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Returns the offset of the first line in `text` that matches.
    pub(super) fn find_line(&self, text: &[u8]) -> Option<usize> {
        self.find_lines(text).next()
    }

    /// Returns the offsets of all lines in `text` that match.
    pub(super) fn find_lines(&self, text: &[u8]) -> impl Iterator<Item = usize> {
        // First search the whole text, which is fast. A match may span several lines, so confirm it
        // line by line.
        let text = if self.0.is_match(text) { text } else { &[] };
        let mut end = 0;
        text.split(|byte| *byte == b'\n').filter_map(move |line| {
            let start = end;
            end += line.len() + 1;
            self.0.is_match(line).then_some(start)
        })
    }
}

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Pattern::new(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::monitor::fault_conditions::FaultCondition::*;

    #[test]
    fn an_exit_is_expected_if_all_conditions_of_a_rule_hold() {
        let (code, abort) = (|code: i32| ExitStatus::from_raw(code << 8), ExitStatus::from_raw(6));
        for (rule, status, fault_conditions, is_expected) in [
            ("status = 3", code(3), &[][..], true),
            ("status = 3", code(0), &[], false),
            ("signal = 'SIGABRT'", abort, &[], true),
            ("signal = 'SEGV'", abort, &[], false),
            ("during = 'partition'", abort, &[Partition], true),
            ("during = 'partition'", abort, &[Clock], false),
            ("log = '^lease lost$'", code(1), &[], true),
            ("log = 'starting\\slease'", code(1), &[], false),
            ("during = 'injected-error'", abort, &[LowMemory], true),
            ("during = 'injected-error'", abort, &[Partition], false),
            // An exit that reports the full disk is expected, unless there is a more specific rule
            // for a full disk.
            ("during = 'injected-error'\nstatus = 3", abort, &[FullDisk], true),
            ("status = 3", abort, &[FullDisk], true),
            ("during = 'full-disk'\nstatus = 28", code(28), &[FullDisk], true),
            ("during = 'full-disk'\nstatus = 28", abort, &[FullDisk], false),
            ("during = 'full-disk'\nstatus = 28", code(28), &[], false),
        ] {
            let rules = Rules::default().with_expected_exit(toml::from_str(rule).expect(rule));
            let log = b"starting\nlease lost\nENOSPC\nbye\n";
            let found = rules.judge_exit(status, fault_conditions, log, log) == Judgement::Expected;
            assert_eq!(found, is_expected, "{rule}: {status} in {fault_conditions:?}");
        }
    }
}
