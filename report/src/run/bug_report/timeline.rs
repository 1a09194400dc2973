//! Reads the times and errors that only the history of a run has.

use std::collections::BTreeMap;

use rashomon_checker::internal::history::event::{EventType, Process};
use rashomon_checker::internal::history::read::read_file;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

/// The function of the event that precedes the final reads.
const FINAL_READS: &str = "final-reads";

/// Facts from a history. Times are in nanoseconds since the start of the run.
#[derive(Default)]
pub(super) struct Timeline {
    /// The time of the last invocation before the final reads.
    pub(super) last_request_ns: Option<u64>,
    /// The errors of the counterexample's operations, by process and time of invocation.
    errors: BTreeMap<(u64, u64), String>,
    /// The findings that were recorded during the run, with their times.
    findings: Vec<(Finding, u64)>,
    /// The time of the counterexample's last event.
    proof_end_ns: Option<u64>,
}

impl Timeline {
    /// Reads the history in `directory`. If that fails, only the facts in `results` are known.
    pub(super) fn read(directory: &RunDir, results: &Results) -> Self {
        let proof = results.proof();
        let proof_end_ns = proof.iter().filter_map(|it| it.to_ns.or(it.from_ns)).max();
        let mut timeline = Timeline { proof_end_ns, ..Timeline::default() };
        let events = read_file(&directory.history()).map(|it| it.events);
        let (mut invoked, mut is_final) = (BTreeMap::new(), false);
        for event in events.unwrap_or_default() {
            let Some(time) = event.time else { continue };
            let Process::Client(process) = event.process else {
                is_final |= &*event.f == FINAL_READS;
                timeline.findings.extend(Finding::of_event(&event).map(|it| (it, time)));
                continue;
            };
            if event.kind == EventType::Invoke {
                invoked.insert(process, time);
                if !is_final {
                    timeline.last_request_ns = Some(time);
                }
            } else if let (Some(error), Some(&from)) = (&event.error, invoked.get(&process))
                && proof.iter().any(|it| (it.process, it.from_ns) == (process, Some(from)))
            {
                let text = error.as_text().map_or_else(|| error.to_string(), str::to_owned);
                timeline.errors.insert((process, from), text);
            }
        }
        timeline
    }

    /// Returns the error of `operation`, which is part of the counterexample.
    pub(super) fn error_of(&self, operation: &OperationLine) -> Option<&str> {
        self.errors.get(&(operation.process, operation.from_ns?)).map(String::as_str)
    }

    /// Returns the time at which `violation` was observed.
    pub(super) fn time_of(&self, violation: &Finding) -> Option<u64> {
        if violation.kind == FindingKind::Guarantee {
            return self.proof_end_ns;
        }
        self.findings.iter().find(|(it, _)| it.message == violation.message).map(|it| it.1)
    }
}
