//! Counts the results of assertions and commands, and makes a finding of each property's first
//! violation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};

use crate::operation::entry::nanoseconds;
use crate::text::figures::at_time;
use crate::workload::commands::LOG_FILE;
use crate::workload::commands::assertion::{Assertion, Message};
use crate::workload::commands::check_kind::CheckKind;
use crate::workload::commands::output::Output;
use crate::workload::commands::properties::{Failure, Properties, PropertyKind};
use crate::workload::commands::test_results::TestResults;

/// Number of lines of a command's output that a finding quotes.
const QUOTED_LINES: usize = 12;
/// The part of a path that shows it to be among the scripts that a run has saved.
const SAVED_SCRIPTS: &str = "/inputs/files/";
/// Maximum number of different failures of tests and commands that get a finding of their own.
const MAX_FAILURES: usize = 100;

/// A failure of a test or a command that no fault excuses.
#[derive(Debug)]
pub(super) struct ReportedFailure {
    /// The test's name, or `None` for the command itself.
    pub(super) test: Option<String>,
    pub(super) message: String,
    /// The name of the finding.
    pub(super) identity: String,
    pub(super) details: Vec<String>,
    /// The option that declares the failure as an outage, if it looks like one.
    pub(super) declaration: Option<String>,
}

/// The number of an execution of a command, and its output so far.
type ExecutionOutput<'a> = (u64, &'a Output);

#[derive(Debug, Default)]
pub(super) struct PropertyLog {
    pub(super) table: Properties,
    /// The findings that the history does not have yet.
    pub(super) findings: Vec<Finding>,
    /// The kinds and names of all findings so far.
    reported: BTreeSet<(FindingKind, Option<String>)>,
    /// The start of the run. `None` while the commands before the workload run.
    pub(super) origin: Option<Instant>,
    /// Whether the commands contain the database.
    pub(super) is_embedded: bool,
    /// Whether a fault has been injected.
    pub(super) has_injected: bool,
    /// Whether the faults are over, and the cluster has recovered.
    pub(super) has_recovered: bool,
    /// The last time that a command passed or showed a violation, or an assertion was evaluated.
    pub(super) last_evidence: Option<Instant>,
    /// The last time that each running execution evaluated an assertion.
    pending_evidence: BTreeMap<u64, Instant>,
    /// The commands whose failure a fault has excused.
    excused: BTreeSet<String>,
    pub(super) is_setup_complete: bool,
    pub(super) has_seen_sdk: bool,
    /// The running executions that have violated an assertion first, each with that assertion.
    violators: Vec<(u64, PropertyKind, String)>,
    /// The running executions that have violated any assertion.
    failing_executions: BTreeSet<u64>,
    /// Number of findings about failed tests and commands.
    failure_count: usize,
    /// The findings about failures that may not be the store's, by their names.
    doubts: BTreeMap<String, Finding>,
}

impl PropertyLog {
    /// Whether the run's verdict is certain not to be VALID.
    pub(super) fn has_findings(&self) -> bool {
        !self.reported.is_empty()
    }

    /// Whether the run cannot go on.
    pub(super) fn has_run_failed(&self) -> bool {
        self.reported.contains(&(FindingKind::RunFailed, None))
    }

    /// Adds `finding`, unless there is one of the same kind and name.
    pub(super) fn add_once(&mut self, finding: Finding) {
        if self.reported.insert((finding.kind, finding.name.clone())) {
            self.findings.push(finding);
        }
    }

    pub(super) fn fail_run(&mut self, why: String) {
        self.add_once(Finding::new(FindingKind::RunFailed, why));
    }

    pub(super) fn describe_time(&self, time: Instant) -> String {
        match self.origin.and_then(|origin| time.checked_duration_since(origin)) {
            Some(since) => at_time(since),
            None => "before the workload".to_owned(),
        }
    }

    /// Returns the words that begin the message of a violation that is seen now.
    fn describe_moment(&self) -> String {
        let time = self.describe_time(Instant::now());
        match (self.has_injected, self.has_recovered) {
            (false, _) => format!("{time}, without any fault"),
            (true, false) => time,
            (true, true) => format!("{time}, after recovery"),
        }
    }

    fn failure(&self, source: &str, details: Option<String>, output: Option<&Output>) -> Failure {
        Failure {
            time_ns: self.origin.map_or(0, |origin| nanoseconds(origin.elapsed())),
            source: source.to_owned(),
            details,
            output: output.map(Output::last_lines).unwrap_or_default(),
        }
    }

    /// Handles the lines that the node or command `source` has written.
    pub(super) fn add_messages(
        &mut self,
        messages: Vec<Result<Message, String>>,
        source: &str,
        execution: Option<ExecutionOutput<'_>>,
    ) {
        for message in messages {
            match message {
                Ok(Message::Assertion(assertion)) => {
                    self.add_assertion(assertion, source, execution);
                }
                Ok(Message::SetupComplete) => self.is_setup_complete = true,
                Ok(Message::Sdk) => self.has_seen_sdk = true,
                Ok(Message::Other) => {}
                Err(why) => self.add_unreadable(source, &why),
            }
        }
    }

    fn add_unreadable(&mut self, source: &str, why: &str) {
        let message = format!("a failed assertion of {source} may have been missed: {why}");
        self.add_once(Finding::new(FindingKind::Undecided, message).named("unreadable-assertions"));
    }

    fn add_assertion(
        &mut self,
        Assertion { kind, message, condition, location, details }: Assertion,
        source: &str,
        execution: Option<ExecutionOutput<'_>>,
    ) {
        let is_violated = condition == Some(false) && !kind.is_goal();
        match execution {
            _ if condition.is_none() => {}
            Some((number, _)) => _ = self.pending_evidence.insert(number, Instant::now()),
            None => self.last_evidence = Some(Instant::now()),
        }
        self.failing_executions.extend(execution.filter(|_| is_violated).map(|it| it.0));
        let Some(property) = self.table.entry(kind, &message) else {
            let why = "there are over 10,000 different messages; move values into `details`";
            return self.add_unreadable(source, why);
        };
        property.passed += u64::from(condition == Some(true));
        property.failed += u64::from(condition == Some(false));
        let is_first_violation = is_violated && property.failed == 1;
        if location.is_some() && (property.location.is_none() || is_first_violation) {
            property.location.clone_from(&location);
        }
        if !is_first_violation {
            return;
        }
        let what = match kind {
            PropertyKind::Unreachable => "reached code that must be unreachable",
            _ => "failed an assertion",
        };
        let sentence = format!("{}, {source} {what}: {message}", self.describe_moment());
        let facts = [("location", &location), ("details", &details)];
        let facts = facts.iter().filter_map(|(name, it)| Some(format!("{name}: {}", it.as_ref()?)));
        let finding = Finding::new(FindingKind::Invariant, sentence).with_details(facts);
        let failure = self.failure(source, details, execution.map(|it| it.1));
        self.violators.extend(execution.map(|it| (it.0, kind, message.clone())));
        self.add_violation(kind, &message, finding, failure);
    }

    fn add_violation(
        &mut self,
        kind: PropertyKind,
        name: &str,
        finding: Finding,
        failure: Failure,
    ) {
        let Some(property) = self.table.entry(kind, name) else { return };
        let finding = finding.named(property.finding_name()).with_details(quote(&failure.output));
        property.failure.get_or_insert(failure);
        self.add_once(finding);
    }

    pub(super) fn on_command_passed(&mut self, name: &str) {
        self.last_evidence = Some(Instant::now());
        self.table.entry(PropertyKind::Command, name).into_iter().for_each(|it| it.passed += 1);
    }

    /// Handles an execution of the command `name` that has skipped all its tests.
    pub(super) fn on_command_skipped(&mut self, name: &str) {
        if let Some(property) = self.table.entry(PropertyKind::Command, name) {
            property.skipped += 1;
        }
    }

    /// Handles the execution `number`, which has failed only with declared outages, and is no evidence.
    pub(super) fn on_command_unavailable(&mut self, name: &str, number: u64) {
        self.pending_evidence.remove(&number);
        if let Some(property) = self.table.entry(PropertyKind::Command, name) {
            property.unavailable += 1;
        }
    }

    pub(super) fn count_tests(&mut self, name: &str, tests: &TestResults, retry_count: u64) {
        if let Some(property) = self.table.entry(PropertyKind::Command, name) {
            property.tests.get_or_insert_default().add(tests, retry_count);
        }
    }

    pub(super) fn on_command_interrupted(&mut self, name: &str) {
        self.table
            .entry(PropertyKind::Command, name)
            .into_iter()
            .for_each(|it| it.interrupted += 1);
    }

    /// Handles a failure of the command `name` that a fault excuses, as `sentence` says. The execution
    /// is no evidence that the store works.
    pub(super) fn on_command_excused(
        &mut self,
        name: &str,
        sentence: &str,
        (number, output): ExecutionOutput<'_>,
    ) {
        self.on_command_interrupted(name);
        self.pending_evidence.remove(&number);
        if self.excused.insert(name.to_owned()) {
            let message = format!("{}, {sentence}", self.describe_moment());
            let mut finding =
                Finding::new(FindingKind::Crash, message).with_details(quote(&output.last_lines()));
            finding.waived = true;
            self.findings.push(finding);
        }
    }

    /// Handles the command `name`, which has ended by itself with the status `exit`. An `obstacle` is
    /// a cause that is not the store's.
    pub(super) fn on_command_failed(
        &mut self,
        (name, source, exit): (&str, &str, &str),
        (number, output): ExecutionOutput<'_>,
        obstacle: Option<String>,
        mut failures: Vec<ReportedFailure>,
    ) {
        let failure = self.failure(source, Some(exit.to_owned()), Some(output));
        if let Some(property) = self.table.entry(PropertyKind::Command, name) {
            property.failed += 1;
            property.failure.get_or_insert_with(|| failure.clone());
        }
        // The assertion says more about the same failure.
        if self.failing_executions.contains(&number) {
            failures.retain(|failure| failure.test.is_some());
            if failures.is_empty() {
                return;
            }
        }
        let why = match obstacle {
            Some(obstacle) => format!("{source} ended with {exit}: {obstacle}"),
            None if self.origin.is_none() => {
                let place = if output.text().contains(SAVED_SCRIPTS) {
                    ". It has found the tests that an earlier run saved: name your tests' directory, \
                     or keep runs outside the project with --out"
                } else if self.is_embedded {
                    ". It ran with a private copy of your project, and without a network"
                } else {
                    ""
                };
                let tests = name_tests(&failures);
                format!(
                    "{source} fails without faults, with {exit}{tests}; make it pass first{place}"
                )
            }
            None => {
                self.last_evidence = Some(Instant::now());
                return failures
                    .into_iter()
                    .for_each(|failure| self.add_failure(failure, source, exit));
            }
        };
        self.add_once(
            Finding::new(FindingKind::RunFailed, why).with_details(quote(&failure.output)),
        );
    }

    /// Adds the finding about `failure`, unless there is one.
    fn add_failure(&mut self, failure: ReportedFailure, source: &str, exit: &str) {
        if self.is_violation(&failure.identity) {
            return;
        }
        self.failure_count += 1;
        if self.failure_count > MAX_FAILURES {
            // The listed failures may all be known issues, which must not cover the others.
            let message =
                format!("there are over {MAX_FAILURES} different failures; see {LOG_FILE}");
            let name = CheckKind::Command.name("further failures");
            return self.add_once(Finding::new(FindingKind::Invariant, message).named(name));
        }
        let sentence = self.describe_failure(&failure, source, exit);
        let mut finding = Finding::new(FindingKind::Invariant, sentence).named(failure.identity);
        finding.declaration = failure.declaration;
        self.add_once(finding.with_details(failure.details));
    }

    fn is_violation(&self, identity: &str) -> bool {
        self.reported.contains(&(FindingKind::Invariant, Some(identity.to_owned())))
    }

    fn describe_failure(&self, failure: &ReportedFailure, source: &str, exit: &str) -> String {
        let what = match &failure.test {
            Some(test) => format!("the test `{test}` failed"),
            None => format!("{source} failed with {exit}"),
        };
        let separator = if failure.message.is_empty() { "" } else { ": " };
        format!("{}, {what}{separator}{}", self.describe_moment(), failure.message)
    }

    /// Notes a `failure` that may not be the store's, for the reason in `caveat`.
    pub(super) fn add_doubt(
        &mut self,
        failure: ReportedFailure,
        (source, exit): (&str, &str),
        caveat: &str,
    ) {
        let sentence = format!("{} ({caveat})", self.describe_failure(&failure, source, exit));
        // The listed doubts may all become known issues, which must not cover the others.
        let name = if self.doubts.len() < MAX_FAILURES {
            failure.identity
        } else {
            "further-doubtful-failures".to_owned()
        };
        let mut finding = Finding::new(FindingKind::Undecided, sentence).named(name.clone());
        finding.declaration = failure.declaration;
        self.doubts.entry(name).or_insert(finding.with_details(failure.details));
    }

    /// Adds a finding for each doubtful failure that has not also occurred as a violation.
    pub(super) fn report_doubts(&mut self) {
        for (name, finding) in std::mem::take(&mut self.doubts) {
            if !self.is_violation(&name) {
                self.add_once(finding);
            }
        }
    }

    /// Whether the running execution `number` has violated an assertion.
    pub(super) fn has_violated_assertion(&self, number: u64) -> bool {
        self.failing_executions.contains(&number)
    }

    /// Whether the running execution `number` has evaluated an assertion that counts as evidence.
    pub(super) fn has_evaluated_assertion(&self, number: u64) -> bool {
        self.pending_evidence.contains_key(&number)
    }

    /// Completes the failures that the execution `number` has reported with its final output.
    pub(super) fn on_execution_ended(&mut self, number: u64, output: &Output) {
        self.failing_executions.remove(&number);
        self.last_evidence = self.last_evidence.max(self.pending_evidence.remove(&number));
        for (_, kind, name) in self.violators.extract_if(.., |it| it.0 == number) {
            if let Some(failure) = self.table.entry(kind, &name).and_then(|it| it.failure.as_mut())
            {
                failure.output = output.last_lines();
            }
        }
    }
}

/// Names the first of the tests among `failures`, as the continuation of a sentence.
fn name_tests(failures: &[ReportedFailure]) -> String {
    let tests = BTreeSet::from_iter(failures.iter().filter_map(|failure| failure.test.as_ref()));
    match (tests.first(), tests.len()) {
        (None, _) => String::new(),
        (Some(test), 1) => format!(", in the test `{test}`"),
        (Some(test), count) => format!(", in the test `{test}` and {} more", count - 1),
    }
}

/// Returns the last lines of a command's `output`, as the details of a finding.
pub(super) fn quote(output: &[String]) -> impl Iterator<Item = String> {
    let last = &output[output.len().saturating_sub(QUOTED_LINES)..];
    last.first()
        .map(|_| "output:".to_owned())
        .into_iter()
        .chain(last.iter().map(|it| format!("  {it}")))
}
