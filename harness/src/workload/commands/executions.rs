//! The record of each execution of a command, which is saved as `executions.json`. Reports draw
//! it, and known issues search the output that it keeps of each violation.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::time::Instant;
use std::{fs, io};

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use serde::{Deserialize, Serialize};

use super::output::{Output, shortened};
use super::test_output::lines_by_test;
use super::test_results::{FailedTest, TestFailure, TestResults};
use crate::directory::run_dir::RunDir;
use crate::operation::entry::nanoseconds;
use crate::run_files::redaction::redact;
use crate::workload::commands::check_kind::CheckKind;

/// Number of executions that are kept of the start of a run, and again of its end.
const KEPT_AT_EACH_END: usize = 5_000;
/// Number of bytes at the end of the output that are kept of an execution that passed.
const PASSED_OUTPUT_BYTES: usize = 300;
/// Number of bytes at the end of the output that are kept of any other execution.
const FAILED_OUTPUT_BYTES: usize = 1_500;
/// Number of bytes of all violations' output, beyond which each keeps only the end of its own.
const VIOLATION_OUTPUT_BYTES: usize = 8 << 20;
/// Number of failed tests that one execution lists.
const LISTED_TESTS: usize = 5;
/// Maximum length of a line of output, in characters.
const MAX_LINE_LENGTH: usize = 500;

/// How an execution ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExecutionOutcome {
    /// The command succeeded.
    Passed,
    /// The command, or one of its tests or assertions, failed.
    Failed,
    /// The execution failed in a way that a fault excuses.
    Unavailable,
    /// A fault or a limit ended the execution.
    Killed,
    /// Every test of the command was skipped.
    AllSkipped,
}

/// One execution of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Execution {
    /// The number of the execution in the run, from 1.
    pub number: u64,
    /// The command's name.
    pub command: String,
    /// The node that the command ran in, if it did not run beside the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The start in nanoseconds since time zero of the history. It is negative before the workload.
    pub start_ns: i64,
    /// The time at which the execution ended, on the same clock as `start_ns`.
    pub end_ns: i64,
    /// How it ended.
    pub outcome: ExecutionOutcome,
    /// The tests, if the runner reported them. Only the first failed ones are listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tests: Option<TestResults>,
    /// Number of failed tests that `tests` does not list.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unlisted_failures: usize,
    /// The last lines of the output.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    /// The violations that this execution was the first to show.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub violations: Vec<ExecutionViolation>,
}

/// A violation, as the execution that first showed it reported it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecutionViolation {
    /// The name of the finding.
    pub name: String,
    /// The name of the failed test, if the command reports its tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
    /// The lines of the execution's output that are about no other failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// The executions of one run, in the order in which they started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Executions {
    /// Number of executions in the middle of the run that were not kept.
    pub omitted: usize,
    /// The executions that are kept.
    pub executions: Vec<Execution>,
}

impl Executions {
    /// The name of the file in a run's directory.
    pub const FILE: &str = "executions.json";

    fn path(run: &RunDir) -> PathBuf {
        run.path().join(Self::FILE)
    }

    /// Reads the executions of a run. It has none if the file is missing or damaged, which loses no
    /// verdict: the history records every violation.
    pub fn read(run: &RunDir) -> Self {
        serde_json::from_slice(&fs::read(Self::path(run)).unwrap_or_default()).unwrap_or_default()
    }

    /// Returns the violation whose finding is called `name`, and the execution that first showed it.
    pub fn violation(&self, name: &str) -> Option<(&Execution, &ExecutionViolation)> {
        self.executions.iter().find_map(|execution| {
            let mut violations = execution.violations.iter();
            Some((execution, violations.find(|violation| violation.name == name)?))
        })
    }
}

/// An execution that has just ended.
pub(crate) struct EndedExecution<'a> {
    pub(crate) number: u64,
    pub(crate) command: &'a str,
    pub(crate) node: Option<String>,
    pub(crate) started: Instant,
    pub(crate) outcome: ExecutionOutcome,
    pub(crate) tests: Option<&'a TestResults>,
    pub(crate) output: &'a Output,
    /// The findings that no earlier execution gave.
    pub(crate) findings: &'a [Finding],
}

/// Collects the executions of a run in progress. Their times count from its creation.
#[derive(Debug)]
pub(crate) struct ExecutionLog {
    created: Instant,
    /// The first executions, and each later one that showed a new violation.
    kept: Vec<Execution>,
    latest: VecDeque<Execution>,
    omitted: usize,
    violation_bytes: usize,
}

impl ExecutionLog {
    pub(crate) fn new() -> Self {
        ExecutionLog {
            created: Instant::now(),
            kept: Vec::new(),
            latest: VecDeque::new(),
            omitted: 0,
            violation_bytes: 0,
        }
    }

    fn elapsed_ns(&self, time: Instant) -> i64 {
        let signed = |duration| i64::try_from(nanoseconds(duration)).unwrap_or(i64::MAX);
        signed(time.saturating_duration_since(self.created))
            - signed(self.created.saturating_duration_since(time))
    }

    pub(crate) fn add(&mut self, ended: &EndedExecution<'_>) {
        // A secret may span lines.
        let text = redact(&ended.output.text());
        let lines = Vec::from_iter(text.lines().map(str::trim_end).filter(|line| !line.is_empty()));
        let output_bytes = match ended.outcome {
            ExecutionOutcome::Passed => PASSED_OUTPUT_BYTES,
            _ => FAILED_OUTPUT_BYTES,
        };
        let failed = ended.tests.map_or(&[][..], |tests| &tests.failed);
        let mut tests = ended.tests.cloned();
        tests.iter_mut().for_each(|tests| tests.failed.truncate(LISTED_TESTS));
        let execution = Execution {
            number: ended.number,
            command: ended.command.to_owned(),
            node: ended.node.clone(),
            start_ns: self.elapsed_ns(ended.started),
            end_ns: self.elapsed_ns(Instant::now()),
            outcome: ended.outcome,
            tests,
            unlisted_failures: failed.len().saturating_sub(LISTED_TESTS),
            output: last_lines(&lines, output_bytes),
            violations: self.violations(ended, failed, &lines),
        };
        if self.kept.len() < KEPT_AT_EACH_END || !execution.violations.is_empty() {
            self.kept.push(execution);
            return;
        }
        self.latest.push_back(execution);
        if self.latest.len() > KEPT_AT_EACH_END {
            self.latest.pop_front();
            self.omitted += 1;
        }
    }

    /// Gives each new violation of `ended` its test among those that `failed`, and its own `lines`.
    fn violations(
        &mut self,
        ended: &EndedExecution<'_>,
        failed: &[FailedTest],
        lines: &[&str],
    ) -> Vec<ExecutionViolation> {
        let findings = ended.findings.iter().filter(|new| new.kind == FindingKind::Invariant);
        let names = Vec::from_iter(findings.filter_map(|finding| finding.name.as_ref()));
        if names.is_empty() {
            return Vec::new();
        }
        let by_test = lines_by_test(lines, failed);
        let is_only_failure =
            failed.is_empty() && TestFailure::of_command(&ended.output.whole_text()).len() == 1;
        let violation = |name: &String| {
            let tests = failed.iter().map(|test| &*test.name);
            let rest = CheckKind::Test.subject(name).unwrap_or_default();
            let test = tests.filter(|test| rest.starts_with(test)).max_by_key(|test| test.len());
            let own_lines = match test {
                Some(test) => by_test.get(test).map_or(&[][..], Vec::as_slice),
                None if is_only_failure => lines,
                None => &[],
            };
            let room = VIOLATION_OUTPUT_BYTES.saturating_sub(self.violation_bytes);
            let output = last_lines(own_lines, room.max(FAILED_OUTPUT_BYTES));
            self.violation_bytes += output.iter().map(String::len).sum::<usize>();
            ExecutionViolation { name: name.clone(), test: test.map(str::to_owned), output }
        };
        names.into_iter().map(violation).collect()
    }

    /// Writes the file, unless nothing was executed. `origin` is time zero of the history.
    pub(crate) fn save(&mut self, run: &RunDir, origin: Instant) -> io::Result<()> {
        let origin_ns = self.elapsed_ns(origin);
        let mut executions = std::mem::take(&mut self.kept);
        executions.extend(self.latest.drain(..));
        if executions.is_empty() {
            return Ok(());
        }
        sort::by(&mut executions, |execution| execution.number);
        for execution in &mut executions {
            execution.start_ns -= origin_ns;
            execution.end_ns -= origin_ns;
        }
        let all = Executions { omitted: self.omitted, executions };
        fs::write(Executions::path(run), serde_json::to_vec(&all)?)
    }
}

/// Returns the last of the `lines` that fit in `bytes`, and at least one. They have no secrets.
fn last_lines(lines: &[&str], bytes: usize) -> Vec<String> {
    let (mut kept, mut size) = (Vec::new(), 0);
    for line in lines.iter().rev().map(|line| shortened(line, MAX_LINE_LENGTH)) {
        size += line.len() + 1;
        if size > bytes && !kept.is_empty() {
            break;
        }
        kept.push(line);
    }
    kept.reverse();
    kept
}

#[cfg(test)]
mod tests {
    use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};

    use super::*;
    use crate::directory::run_dir::RunDir;

    #[test]
    fn a_long_run_keeps_its_start_its_end_and_its_violations() {
        let (mut log, output) = (ExecutionLog::new(), Output::default());
        let (total, failing) = (2 * KEPT_AT_EACH_END as u64 + 10, KEPT_AT_EACH_END as u64 + 3);
        let findings = [Finding::new(FindingKind::Invariant, "it failed").named("failed")];
        for number in 1..=total {
            log.add(&EndedExecution {
                number,
                command: "check",
                node: None,
                started: Instant::now(),
                outcome: ExecutionOutcome::Failed,
                tests: None,
                output: &output,
                findings: if number == failing { &findings } else { &[] },
            });
        }
        let directory = tempfile::tempdir().unwrap();
        let run = RunDir::open(directory.path());
        log.save(&run, Instant::now()).unwrap();

        let saved = Executions::read(&run);
        let numbers = Vec::from_iter(saved.executions.iter().map(|execution| execution.number));
        let edge = KEPT_AT_EACH_END as u64;
        let expected = (1..=edge).chain([failing]).chain(total - edge + 1..=total);
        assert_eq!((numbers, saved.omitted), (Vec::from_iter(expected), 9));
        assert_eq!(saved.violation("failed").unwrap().0.number, failing);
        assert!(saved.executions.iter().all(|execution| execution.end_ns <= 0));
    }
}
