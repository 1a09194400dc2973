//! Records what passing commands have not shown, as notes and findings.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Instant;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};

use super::contact::EffectiveFault;
use crate::notes::note::{Note, NoteKind};
use crate::text::figures::many;
use crate::workload::commands::outages::Outages;
use crate::workload::commands::output::shortened;
use crate::workload::commands::test_results::TestReport;

/// Maximum number of tests that one message names.
const MAX_NAMED_TESTS: usize = 3;

#[derive(Debug, Default)]
pub(super) struct CommandGaps {
    /// Whether any execution has reported its tests.
    has_tests: bool,
    run_tests: BTreeSet<String>,
    skipped_tests: BTreeSet<String>,
    /// The tests that were skipped because of an outage.
    unreachable_tests: BTreeSet<String>,
    /// The lifetimes of the executions that have passed without leaving anything out.
    complete_executions: Vec<Range<Instant>>,
    /// The warning about a command that passes without faults, but ends in a fatal error.
    usual_error: Option<String>,
    /// How to make the runner report its tests, if it does not.
    pub(super) junit_advice: Option<String>,
    /// Number of failed attempts that the runner has repeated without showing their errors.
    unexplained_retries: u64,
}

impl CommandGaps {
    pub(super) fn add_tests(&mut self, tests: &TestReport, outages: &Outages) {
        self.has_tests = true;
        self.unexplained_retries += tests.retry_count.saturating_sub(tests.retried.len() as u64);
        let failed = tests.failures.iter().filter_map(|failure| failure.name.as_ref());
        self.run_tests.extend(tests.passed_names.iter().chain(failed).cloned());
        self.skipped_tests.extend(tests.skipped_names.iter().cloned());
        let unreachable = tests.explained_skips.iter().filter(|skip| outages.explains(skip));
        self.unreachable_tests.extend(unreachable.filter_map(|skip| skip.name.clone()));
    }

    pub(super) fn add_complete_execution(&mut self, lifetime: Range<Instant>) {
        self.complete_executions.push(lifetime);
    }

    pub(super) fn add_usual_error(&mut self, source: &str, message: &str) {
        self.usual_error = Some(format!(
            "{source} passes without faults although its output ends in an error, so its exit \
             status may be hidden: {message}"
        ));
    }

    /// Returns the signs that the suite does not work as intended.
    pub(super) fn warnings(&self) -> Vec<Note> {
        let unreachable = list(&(&self.unreachable_tests - &self.run_tests)).map(|names| {
            let text = format!("these tests never ran, because they could not connect: {names}");
            Note::new(NoteKind::SkippedTests, text).about("unreachable")
        });
        let usual_error = self.usual_error.as_ref().map(|text| Note::setup("usual-error", text));
        let junit_advice = self.junit_advice.as_ref().map(|text| Note::setup("junit", text));
        [unreachable, usual_error, junit_advice].into_iter().flatten().collect()
    }

    /// Returns a finding if the runner has repeated failed tests without showing their errors.
    pub(super) fn unexplained_retries(&self) -> Option<Finding> {
        let message = format!(
            "the runner retried {} without showing why, so either the store gave a wrong answer \
             once, or it was only unavailable; turn off the runner's retries",
            many(self.unexplained_retries as usize, "failed test")
        );
        let finding = Finding::new(FindingKind::Undecided, message).named("retried-tests");
        (self.unexplained_retries > 0).then_some(finding)
    }

    /// Returns a note about the other tests that were skipped in every execution.
    pub(super) fn never_run_note(&self) -> Option<Note> {
        let never_run = &self.skipped_tests - &self.run_tests;
        let names = list(&(&never_run - &self.unreachable_tests))?;
        Some(Note::new(NoteKind::Scope, format!("these tests were always skipped: {names}")))
    }

    /// Returns a note if no execution has reported its tests.
    pub(super) fn exit_status_note(&self) -> Option<Note> {
        let note = "only exit statuses were seen, not individual tests; if a script may hide a \
                    failure, let it print the runner's output or write $RASHOMON_JUNIT";
        (!self.has_tests).then(|| Note::new(NoteKind::Scope, note))
    }

    /// Returns a note if there were crashes among the `faults`, but no execution passed across one.
    pub(super) fn durability_note(&self, faults: &[EffectiveFault]) -> Option<Note> {
        let mut crashes = faults.iter().filter(|fault| fault.is_crash).peekable();
        crashes.peek()?;
        let is_spanned = |crash: &EffectiveFault| {
            // An execution that ends before the restart cannot have read the recovered data.
            self.complete_executions.iter().any(|lifetime| {
                lifetime.contains(&crash.injected)
                    && crash.healed.is_some_and(|healed| lifetime.contains(&healed))
            })
        };
        let note = "no passing execution spanned a kill or power loss, so durability was checked \
                    only if the tests read the data of earlier executions";
        (!crashes.any(is_spanned)).then(|| Note::new(NoteKind::UntestedDurability, note))
    }
}

/// Names the first of `tests`, unless there are none.
fn list(tests: &BTreeSet<String>) -> Option<String> {
    let quoted = |name: &String| format!("`{}`", shortened(name, 200));
    let names = Vec::from_iter(tests.iter().take(MAX_NAMED_TESTS).map(quoted)).join(", ");
    match tests.len() {
        0 => None,
        count if count > MAX_NAMED_TESTS => {
            Some(format!("{names} and {} more", count - MAX_NAMED_TESTS))
        }
        _ => Some(names),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::events::fault_log::FaultSpan;

    #[test]
    fn only_an_execution_from_before_a_kill_until_after_the_restart_spans_it() {
        let origin = Instant::now();
        let at = |nanoseconds: u64| origin + Duration::from_nanos(nanoseconds);
        for restart in [Some(40), None] {
            let kill = FaultSpan {
                id: 1,
                kind: "kill".to_owned(),
                asked: "kill n1".to_owned(),
                done: "kill n1".to_owned(),
                sentence: String::new(),
                from_ns: 20,
                to_ns: restart,
                took_effect: true,
                took_effect_ns: Some(20),
                observed: String::new(),
                observation: None,
                unscheduled: false,
            };
            let faults = EffectiveFault::list(&[kill], origin);
            for (start, end) in [(10, 15), (10, 30), (10, 50), (30, 35), (30, 50), (50, 55)] {
                let mut gaps = CommandGaps::default();
                gaps.add_complete_execution(at(start)..at(end));
                let is_spanned = (start, end) == (10, 50) && restart.is_some();
                assert_eq!(gaps.durability_note(&faults).is_none(), is_spanned, "{start}..{end}");
            }
        }
    }
}
