//! Decides what an execution that ended by itself has shown: which of its failures are violations,
//! which are declared outages or doubtful, and whether skipped tests leave it without evidence.
//!
//! An outage excuses an execution only if it accounts for every failure: the runner must name as
//! many failed tests as it counts, and no failed assertion may accompany the outage.
//!
//! pytest does not report the errors of retried attempts, and nextest does so only in XML. Such
//! retries can hide a wrong answer, so they get a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};

use super::gaps::CommandGaps;
use super::outage_window::OutageWindow;
use super::property_log::{PropertyLog, ReportedFailure, quote};
use crate::system::command_environment::Excuse;
use crate::text::figures::many;
use crate::workload::commands::check_kind::CheckKind;
use crate::workload::commands::executions::ExecutionOutcome;
use crate::workload::commands::outages::{Coverage, Outages, SUGGESTION, looks_like_outage};
use crate::workload::commands::output::{Output, shortened};
use crate::workload::commands::test_results::earlier::UsualMessages;
use crate::workload::commands::test_results::junit::JunitFiles;
use crate::workload::commands::test_results::message::message_template;
use crate::workload::commands::test_results::runner_variables::junit_advice;
use crate::workload::commands::test_results::{TestFailure, TestReport};

/// The message of LeakSanitizer in a traced command that has replaced the supervisor's options.
const LEAK_CHECK_FAILURE: &str = "LeakSanitizer does not work under ptrace";

/// Maximum length of the message of a failure, in characters.
const MAX_MESSAGE_LENGTH: usize = 300;

/// A reason why a failure shows neither a violation nor a mere outage.
#[derive(Clone, Copy)]
struct Doubt {
    /// The end of the finding's message.
    caveat: &'static str,
    hint: &'static str,
}

const LEFTOVER: Doubt = Doubt {
    caveat: "once, directly after an outage",
    hint: "An outage had interrupted the tests before this failure, so data that they left behind \
           may be its cause. If so, make each test use new keys. If instead an acknowledged write \
           is missing, the store has lost it.",
};
const CONSEQUENCE: Doubt = Doubt {
    caveat: "after an outage in the same test",
    hint: "This may only follow from the outage. If so, stop the test at its first error, or \
           declare this message too.",
};
const UNRECOGNISED: Doubt = Doubt {
    caveat: "in output that shows a declared outage",
    hint: "This may only follow from the outage. If so, declare this message too, or let the runner \
           write JUnit XML to $RASHOMON_JUNIT.",
};
const BEFORE_OUTAGE: Doubt = Doubt {
    caveat: "printed before an outage ended it",
    hint: "No passing execution printed this message, so it may be a failed check. If it only \
           belongs to the outage, declare it too.",
};
const QUOTED_OUTAGE: Doubt = Doubt {
    caveat: "its message quotes an outage, but the compared values show none",
    hint: "The store may have given a wrong answer. If these values only mean an outage, declare \
           them too.",
};
const SKIPPED: Doubt = Doubt {
    caveat: "reported as skipped, although it passed without faults",
    hint: "This reason does not look like an outage, so the skip may hide a failed check. Skip only \
           on outages, or declare this reason if it is one.",
};
const HIDDEN_STATUS: Doubt = Doubt {
    caveat: "its output ends in this error",
    hint: "A pipe or a script may have hidden the exit status. Pass it on, as `set -o pipefail` \
           does, or declare this error if it is an outage.",
};
const RETRIED: Doubt = Doubt {
    caveat: "the runner then repeated it",
    hint: "A retry hides a wrong answer that the store gives only once. Turn off the runner's \
           retries, or declare this failure if it is an outage.",
};

/// An execution that neither a fault nor a limit has ended.
pub(super) struct ExitedCommand<'a> {
    pub(super) name: &'a str,
    /// The name for messages, with the command's node.
    pub(super) source: &'a str,
    pub(super) number: u64,
    pub(super) started: Instant,
    /// The exit status, in words.
    pub(super) exit: &'a str,
    /// The exit code, unless a signal has ended the command.
    pub(super) code: Option<i32>,
    pub(super) output: &'a Output,
}

/// The tests of a command's executions before the faults.
#[derive(Debug, Default)]
struct Baseline {
    most_skipped: u64,
    /// The lowest number of tests in one execution.
    fewest_tests: Option<u64>,
    passed_names: BTreeSet<String>,
    skipped_names: BTreeSet<String>,
}

impl Baseline {
    fn always_passed(&self, test: &str) -> bool {
        self.passed_names.contains(test) && !self.skipped_names.contains(test)
    }
}

#[derive(Debug, Default)]
pub(super) struct CommandResults {
    pub(super) outages: Outages,
    pub(super) window: OutageWindow,
    /// After recovery, executions that start before this time may still find the store unavailable.
    pub(super) recovery_deadline: Option<Instant>,
    /// The last time at which the machine had stalled, which can cause an outage as a fault does.
    latest_stall: Option<Instant>,
    /// Whether such an execution has skipped tests or ended in a declared outage, or any execution has
    /// failed in a doubtful way, and must be repeated.
    pub(super) is_repeat_due: bool,
    /// Whether a finding already has the suggested declaration, which is too long to repeat.
    has_suggested: bool,
    /// Whether the commands are files, whose names are part of a failure's identity.
    has_named_commands: bool,
    baselines: BTreeMap<String, Baseline>,
    usual_messages: UsualMessages,
    /// The identities of the fatal errors in which passing executions ended before the faults.
    usual_errors: BTreeSet<String>,
    pub(super) gaps: CommandGaps,
    /// The commands whose latest execution has met an outage, and so may not have cleaned up.
    interrupted: BTreeSet<String>,
    /// The identities of the failures that have once been put down to such an execution.
    possible_leftovers: BTreeSet<String>,
    /// The first command that has skipped all its tests.
    first_skipping: Option<String>,
    /// Whether any execution has done anything but skip all its tests.
    has_tested: bool,
}

/// Returns the tests of `command`, from its `junit` files and its output.
pub(super) fn read_tests(
    log: &mut PropertyLog,
    command: &ExitedCommand<'_>,
    junit: JunitFiles,
) -> Option<TestReport> {
    let (xml, problem) = junit.finish();
    if let Some(problem) = problem {
        let message = format!(
            "a failed test of {} may have been missed, because its JUnit XML is unreadable: {}",
            command.source,
            shortened(&problem, 300)
        );
        log.add_once(Finding::new(FindingKind::Undecided, message).named("unreadable-junit"));
    }
    TestReport::combine(xml, &command.output.whole_text(), command.code == Some(0))
}

/// Returns the cause of the failure of `command`, if that is neither the store nor a fault.
pub(super) fn obstacle(excuse: Option<Excuse>, command: &ExitedCommand<'_>) -> Option<String> {
    match (excuse, command.code) {
        (Some(Excuse::Harness(why)), _) => Some(why),
        _ if command.output.text().contains(LEAK_CHECK_FAILURE) => Some(
            "LeakSanitizer cannot check a traced process; add `detect_leaks=0` to `ASAN_OPTIONS`"
                .into(),
        ),
        (_, Some(126 | 127)) => Some("a program that it needs cannot be run".into()),
        _ => None,
    }
}

/// Returns the lines that a finding about `failure` quotes.
fn quoted_lines(failure: &TestFailure, command: &ExitedCommand<'_>) -> Vec<String> {
    let is_whole_output = failure.name.is_none() && failure.text.is_empty();
    if is_whole_output { command.output.last_lines() } else { failure.text.clone() }
}

fn add_doubt(
    log: &mut PropertyLog,
    command: &ExitedCommand<'_>,
    mut failure: ReportedFailure,
    doubt: Doubt,
) {
    failure.details.push(doubt.hint.to_owned());
    log.add_doubt(failure, (command.source, command.exit), doubt.caveat);
}

impl CommandResults {
    pub(super) fn new(has_named_commands: bool) -> Self {
        CommandResults { has_named_commands, ..CommandResults::default() }
    }

    /// Postpones the recovery deadline by `stall`. `latest` is the time of the latest stall.
    pub(super) fn on_stall(&mut self, stall: std::time::Duration, latest: Option<Instant>) {
        self.recovery_deadline = self.recovery_deadline.map(|deadline| deadline + stall);
        self.latest_stall = latest;
    }

    fn may_be_repeated(&self, command: &ExitedCommand<'_>) -> bool {
        self.recovery_deadline.is_some_and(|deadline| command.started < deadline)
    }

    /// Handles an execution without any failure.
    pub(super) fn on_success(
        &mut self,
        log: &mut PropertyLog,
        command: &ExitedCommand<'_>,
        tests: Option<&TestReport>,
    ) -> ExecutionOutcome {
        match tests {
            Some(tests) => self.check_skipped(log, command, tests),
            None => self.gaps.junit_advice = junit_advice(&command.output.text()),
        }
        if tests.is_some_and(|tests| tests.passed == 0) {
            self.first_skipping.get_or_insert_with(|| command.source.to_owned());
            log.on_command_skipped(command.name);
            return ExecutionOutcome::AllSkipped;
        }
        self.has_tested = true;
        self.interrupted.remove(command.name);
        let is_complete = match tests {
            Some(tests) => (self.baselines.get(command.name))
                .is_none_or(|baseline| tests.skipped <= baseline.most_skipped),
            // A template's commands may print the errors that they tolerate.
            None => self.has_named_commands || !self.check_hidden_error(log, command),
        };
        if is_complete {
            self.gaps.add_complete_execution(command.started..Instant::now());
        }
        self.usual_messages.add(&command.output.whole_text());
        self.window.on_command_passed(command.started);
        log.on_command_passed(command.name);
        ExecutionOutcome::Passed
    }

    /// Notes the tests that pass before the faults, and requires them to run after the recovery.
    fn check_skipped(
        &mut self,
        log: &mut PropertyLog,
        command: &ExitedCommand<'_>,
        tests: &TestReport,
    ) {
        if log.origin.is_none() {
            let baseline = self.baselines.entry(command.name.to_owned()).or_default();
            baseline.most_skipped = baseline.most_skipped.max(tests.skipped);
            let total = tests.passed + tests.skipped;
            baseline.fewest_tests = Some(baseline.fewest_tests.unwrap_or(total).min(total));
            baseline.passed_names.extend(tests.passed_names.iter().cloned());
            baseline.skipped_names.extend(tests.skipped_names.iter().cloned());
        }
        if !self.window.is_closed() || !self.has_tested {
            return;
        }
        let baseline = self.baselines.get(command.name);
        let example = baseline.and_then(|baseline| {
            tests.skipped_names.iter().find(|name| baseline.always_passed(name))
        });
        let further =
            baseline.map_or(0, |before| tests.skipped.saturating_sub(before.most_skipped));
        let what = match example {
            Some(name) => format!("`{}`, which passed without faults,", shortened(name, 200)),
            None if tests.passed == 0 && tests.failures.is_empty() => "every test".to_owned(),
            None if further > 0 => {
                format!("{} that ran without faults", many(further as usize, "test"))
            }
            None => return,
        };
        if self.may_be_repeated(command) {
            self.is_repeat_due = true;
            return;
        }
        let message = format!(
            "{} skipped {what} after the recovery, so the recovered store was not fully tested",
            command.source
        );
        let finding = Finding::new(FindingKind::NoReads, message).named("skipped-after-recovery");
        log.add_once(finding.with_details(quote(&command.output.last_lines())));
    }

    /// Requires a failed execution after the recovery to have run its other `tests`, because its
    /// failures may be known issues.
    fn check_other_tests(
        &mut self,
        log: &mut PropertyLog,
        command: &ExitedCommand<'_>,
        tests: Option<&TestReport>,
    ) {
        if let Some(tests) = tests {
            self.check_skipped(log, command, tests);
        }
        let expected = self.baselines.get(command.name).and_then(|baseline| baseline.fewest_tests);
        let reported =
            tests.map_or(0, |tests| tests.passed + tests.skipped + tests.failures.len() as u64);
        let missing = expected.unwrap_or(0).saturating_sub(reported);
        if missing > 0 && !self.is_repeat_due {
            let message = format!(
                "{} did not run {} after the recovery; make it continue after a failure",
                command.source,
                many(missing as usize, "test")
            );
            log.add_once(Finding::new(FindingKind::NoReads, message).named("tests-not-run"));
        }
    }

    /// Handles an execution that has failed, or one of whose `tests` has, and marks their outages.
    /// An `obstacle` is a cause that is not the store's.
    pub(super) fn on_failure(
        &mut self,
        log: &mut PropertyLog,
        command: &ExitedCommand<'_>,
        mut tests: Option<&mut TestReport>,
        obstacle: Option<String>,
    ) -> ExecutionOutcome {
        self.has_tested = true;
        let of_tests =
            tests.as_deref_mut().map(|tests| &mut tests.failures[..]).unwrap_or_default();
        // A test's failure explains an exit code, but not a signal.
        let mut of_command = match of_tests.is_empty() || command.code.is_none() {
            true => TestFailure::of_command(&command.output.whole_text()),
            false => Vec::new(),
        };
        let may_be_unavailable = self.window.overlaps(command.started)
            || self.may_be_repeated(command)
            || self.latest_stall.is_some_and(|stall| stall > command.started);
        let overlaps_fault = obstacle.is_none() && may_be_unavailable;
        let may_be_leftover = obstacle.is_none() && !log.has_violated_assertion(command.number);
        let was_interrupted = self.interrupted.remove(command.name);
        let (mut violations, mut has_outage, mut has_leftover) = (Vec::new(), false, false);
        for failure in of_tests.iter_mut().chain(&mut of_command) {
            // A crash is no outage, whatever was printed before it.
            let is_crash = failure.name.is_none() && command.code.is_none();
            failure.is_outage =
                overlaps_fault && !is_crash && self.excuse_as_outage(log, command, failure);
            if failure.is_outage {
                has_outage = true;
                continue;
            }
            let mut reported = self.report(failure, command);
            reported
                .details
                .extend(self.gaps.junit_advice.clone().filter(|_| failure.name.is_none()));
            self.advise(&mut reported, log, failure, command, overlaps_fault);
            let follows_outage = (was_interrupted || has_outage)
                && may_be_leftover
                && !is_crash
                && !self.outages.covers(failure, command.code);
            if follows_outage && self.possible_leftovers.insert(reported.identity.clone()) {
                has_leftover = true;
                add_doubt(log, command, reported, LEFTOVER);
                continue;
            }
            if self.possible_leftovers.contains(&reported.identity) {
                reported.details.push(LEFTOVER.hint.to_owned());
            }
            violations.push(reported);
        }
        if has_outage {
            self.interrupted.insert(command.name.to_owned());
        }
        if violations.is_empty() && !has_leftover {
            log.on_command_unavailable(command.name, command.number);
            self.is_repeat_due = self.may_be_repeated(command);
            return ExecutionOutcome::Unavailable;
        }
        // A doubtful failure that occurs again is a violation.
        self.is_repeat_due =
            has_leftover && self.window.is_closed() || has_outage && self.may_be_repeated(command);
        let failed = (command.name, command.source, command.exit);
        log.on_command_failed(failed, (command.number, command.output), obstacle, violations);
        if self.window.is_closed() && !self.is_repeat_due {
            self.check_other_tests(log, command, tests.as_deref());
        }
        ExecutionOutcome::Failed
    }

    /// Returns whether `failure` is a declared outage, and notes any doubt that it is nothing more.
    fn excuse_as_outage(
        &self,
        log: &mut PropertyLog,
        command: &ExitedCommand<'_>,
        failure: &TestFailure,
    ) -> bool {
        match self.outages.coverage(failure, command.code, &self.usual_messages) {
            Coverage::Undeclared => return false,
            Coverage::Outage => {}
            Coverage::OutageAfter(earlier) => {
                let mut check = failure.clone();
                check.message = shortened(&earlier.lines[0], MAX_MESSAGE_LENGTH);
                add_doubt(log, command, self.report(&check, command), BEFORE_OUTAGE);
            }
            Coverage::QuotedOutage => {
                add_doubt(log, command, self.report(failure, command), QUOTED_OUTAGE);
            }
            Coverage::Unrecognised => {
                add_doubt(log, command, self.report(failure, command), UNRECOGNISED);
            }
            Coverage::FailureAfterOutage => {
                add_doubt(log, command, self.report(failure, command), CONSEQUENCE);
            }
        }
        true
    }

    /// Notes the `tests` that were retried or newly skipped since the first fault, except for an outage.
    pub(super) fn check_tolerated(
        &mut self,
        log: &mut PropertyLog,
        command: &ExitedCommand<'_>,
        tests: &TestReport,
    ) {
        self.gaps.add_tests(tests, &self.outages);
        let baseline = self.baselines.get(command.name);
        let is_new = |skip: &&TestFailure| {
            let both = baseline.zip(skip.name.as_ref());
            both.is_some_and(|(baseline, name)| baseline.always_passed(name))
        };
        let skips = tests.explained_skips.iter().filter(is_new).map(|skip| (skip, SKIPPED));
        let attempts = tests.retried.iter().map(|attempt| (attempt, RETRIED));
        for (failure, doubt) in attempts.chain(skips) {
            if log.has_injected && !self.outages.explains(failure) {
                add_doubt(log, command, self.report(failure, command), doubt);
            }
        }
    }

    /// Notes a fatal error at the end of a passing `command`'s output, unless it occurs without faults
    /// too, or is an outage during a fault or a recovery. Returns whether there is any such error.
    fn check_hidden_error(&mut self, log: &mut PropertyLog, command: &ExitedCommand<'_>) -> bool {
        let Some(error) = TestFailure::of_fatal_error(&command.output.text()) else {
            return false;
        };
        let reported = self.report(&error, command);
        if log.origin.is_none() {
            self.gaps.add_usual_error(command.source, &error.message);
            self.usual_errors.insert(reported.identity);
            return true;
        }
        if self.usual_errors.contains(&reported.identity) {
            return true;
        }
        let may_be_unavailable = self.window.overlaps(command.started)
            || self.may_be_repeated(command)
            || self.latest_stall.is_some_and(|stall| stall > command.started);
        if may_be_unavailable && self.outages.explains(&error) {
            self.is_repeat_due |= self.window.is_closed();
        } else if !log.has_violated_assertion(command.number) {
            add_doubt(log, command, reported, HIDDEN_STATUS);
        }
        true
    }

    fn report(&self, failure: &TestFailure, command: &ExitedCommand<'_>) -> ReportedFailure {
        ReportedFailure {
            test: failure.name.clone(),
            message: failure.message.clone(),
            identity: self.identity(failure, command),
            details: quote(&quoted_lines(failure, command)).collect(),
            declaration: None,
        }
    }

    /// Returns the name of the finding about `failure`, which is the same each time that it occurs.
    fn identity(&self, failure: &TestFailure, command: &ExitedCommand<'_>) -> String {
        let template = message_template(&failure.message);
        let what = match &failure.name {
            Some(test) if template.is_empty() => return CheckKind::Test.name(test),
            Some(test) => return CheckKind::Test.name(format_args!("{test}: {template}")),
            None if template.is_empty() => command.exit,
            None => &template,
        };
        match self.has_named_commands {
            true => CheckKind::Command.name(format_args!("{}: {what}", command.name)),
            false => CheckKind::Command.name(what),
        }
    }

    /// Adds to `reported` how to declare `failure` as an outage, or why a declaration does not cover
    /// it.
    fn advise(
        &mut self,
        reported: &mut ReportedFailure,
        log: &PropertyLog,
        failure: &TestFailure,
        command: &ExitedCommand<'_>,
        overlaps_fault: bool,
    ) {
        let is_declared = self.outages.covers(failure, command.code);
        let has_earlier_outage = failure.name.is_some()
            && failure.earlier.iter().any(|message| looks_like_outage(&message.lines));
        let may_be_outage = has_earlier_outage || self.outages.explains(failure);
        let is_declared_line = |line: &String| self.outages.matches_line(line);
        let reason = if is_declared && self.window.is_closed() {
            "This is a declared outage, but the store had recovered from every fault."
        } else if is_declared && !overlaps_fault && log.has_injected {
            "This is a declared outage, but it overlaps no fault and no recovery. If a service keeps \
             connections open, it may have used one that an earlier fault broke."
        } else if is_declared && !overlaps_fault {
            "This is a declared outage, but it overlaps no fault and no recovery."
        } else if !is_declared && quoted_lines(failure, command).iter().any(is_declared_line) {
            "A declared outage matches this output, but not the error that ended it."
        } else if !is_declared && overlaps_fault && may_be_outage && self.has_suggested {
            "This looks like an outage too."
        } else if !is_declared && overlaps_fault && may_be_outage {
            self.has_suggested = true;
            reported.declaration = Some(format!("--unavailable '{SUGGESTION}'"));
            "This looks like an outage that a fault caused, and tests must tolerate outages. If it \
             is one, declare it with the usual errors of outages:"
        } else {
            return;
        };
        reported.details.push(reason.to_owned());
    }

    /// Adds the findings about doubtful failures, and one if every execution has skipped all its tests.
    pub(super) fn finish(&self, log: &mut PropertyLog) {
        log.report_doubts();
        if let Some(source) = self.first_skipping.as_ref().filter(|_| !self.has_tested) {
            let message = format!(
                "{source} skipped every test, so nothing was tested; check that the tests can \
                 reach the nodes in $RASHOMON_NODES"
            );
            log.add_once(Finding::new(FindingKind::NoReads, message).named("all-tests-skipped"));
        }
    }
}
