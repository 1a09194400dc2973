//! Writes a simulated run's directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::history::event::Event;
use rashomon_checker::internal::history::formats::jsonl;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::events::fault_log;
use rashomon_harness::internal::results::messages::MessageLine;
use rashomon_harness::internal::run_files::logs::TimedLog;
use rashomon_harness::run::run_dir::RunDir;

use super::{CheckedRun, SeedError};
use crate::output::recorded::RecordOptions;
use crate::scenario::file::ScenarioFile;
use crate::system::Simulated;
use crate::world::messages::{LogLine, TimeRange};

/// Writes `events` in the format of a live run's history file.
///
/// # Errors
/// If writing fails.
pub fn write_history(events: &[Event], out: &mut impl Write) -> io::Result<()> {
    events.iter().try_for_each(|event| jsonl::write_event(out, event))
}

/// Maximum number of messages attached to a violation.
const MAX_MESSAGES: usize = 30;
/// The time before a violation without a counterexample in which messages are recorded, in nanoseconds.
const LEAD_UP_NS: u64 = 1_000_000_000;

impl CheckedRun {
    /// Adds to a violation what the nodes did around it, and the last messages of those that are
    /// involved. This reruns the scenario with recording enabled.
    ///
    /// # Errors
    /// If the scenario cannot be simulated again.
    pub fn add_messages(&mut self, system: &dyn Simulated) -> Result<(), SeedError> {
        let Some(interval) = self.violation_interval() else { return Ok(()) };
        let record = RecordOptions { messages: Some(interval), ..RecordOptions::NOTHING };
        let recorded = system.simulate(&self.scenario, record);
        let recorded = recorded.map_err(|error| SeedError::Simulate(self.seed, error))?;
        self.recorded.log_lines = recorded.log_lines;

        let results = &mut self.judged.results;
        let named = results.cause.iter().flat_map(|cause| &cause.because).flat_map(|it| &it.nodes);
        let responding = results.proof().into_iter().filter_map(|line| line.node.as_ref());
        let nodes: BTreeSet<&String> = responding.chain(named).collect();
        let involved_ends = |line: &MessageLine| {
            usize::from(nodes.contains(&line.from)) + usize::from(nodes.contains(&line.to))
        };
        let mut messages = recorded.messages;
        let most = messages.iter().map(involved_ends).max();
        messages.retain(|line| Some(involved_ends(line)) == most);
        results.messages = messages.split_off(messages.len().saturating_sub(MAX_MESSAGES));
        Ok(())
    }

    /// Returns the time of the counterexample, or else that before a violation without one.
    fn violation_interval(&self) -> Option<TimeRange> {
        let results = &self.judged.results;
        let lines = results.proof();
        let ends = lines.iter().filter_map(|line| line.to_ns);
        let begins = lines.iter().filter_map(|line| line.from_ns);
        if let Some((from_ns, to_ns)) = begins.min().zip(ends.max()) {
            return Some(TimeRange { from_ns, to_ns });
        }
        let to_ns = self.recorded.breach_ns.unwrap_or(self.recorded.virtual_ns);
        let from_ns = to_ns.saturating_sub(LEAD_UP_NS);
        (results.verdict == VerdictKind::Violation).then_some(TimeRange { from_ns, to_ns })
    }

    /// Creates a run directory under `parent`, like that of a live run, with the plan, the scenario
    /// and the history.
    ///
    /// # Errors
    /// If a file cannot be written. The error names the file.
    pub fn write(&mut self, parent: &Path) -> Result<RunDir, WriteError> {
        let plan = &self.judged.results.plan;
        let name = format!(
            "sim-{}-{}-{}",
            RunDir::name_of_store(&plan.store),
            plan.workload.name,
            plan.seed
        );
        let directory = RunDir::create(parent, &name, SystemTime::now());
        let directory =
            directory.map_err(|error| WriteError(parent.display().to_string(), error))?;
        self.write_into(&directory)?;
        Ok(directory)
    }

    /// Like [`Self::write`], but writes into an existing directory.
    ///
    /// # Errors
    /// See [`Self::write`].
    pub fn write_into(&mut self, directory: &RunDir) -> Result<(), WriteError> {
        let failed = |path: &Path| {
            let path = path.display().to_string();
            move |error| WriteError(path, error)
        };
        let written = self.judged.results.plan.write(directory);
        written.map_err(failed(&directory.plan()))?;
        let scenario = directory.path().join("scenario.toml");
        fs::write(&scenario, ScenarioFile::text(&self.scenario)).map_err(failed(&scenario))?;
        let mut history = Vec::new();
        let written = write_history(&self.recorded.events, &mut history)
            .and_then(|()| write_history(&self.finding_events(), &mut history))
            .and_then(|()| fs::write(directory.history(), &history));
        written.map_err(failed(&directory.history()))?;
        self.write_logs(directory).map_err(failed(directory.path()))?;
        directory.path().clone_into(&mut self.judged.results.run);
        Ok(())
    }

    /// Writes the recorded log lines as the logs of the nodes.
    fn write_logs(&self, directory: &RunDir) -> io::Result<()> {
        let mut logs: BTreeMap<_, TimedLog> = BTreeMap::new();
        for LogLine { time_ns, node, text } in &self.recorded.log_lines {
            logs.entry(*node).or_default().push(Duration::from_nanos(*time_ns), text);
        }
        logs.iter().try_for_each(|(node, log)| log.save(directory, &node.to_string()))
    }

    /// Returns history events for the findings that cannot be derived from the operations, such as
    /// invariant violations. With them, checking the history file gives the same verdict as the
    /// run.
    fn finding_events(&self) -> Vec<Event> {
        use FindingKind::{Invariant, NoEffectiveFault, NoReads, NoWrites, NotRecovered};
        let events = &self.recorded.events;
        let time = events.last().and_then(|event| event.time).unwrap_or(0);
        let findings = self.judged.results.findings.clone().into_iter().filter(|it| {
            !it.waived
                && matches!(
                    it.kind,
                    Invariant | NotRecovered | NoReads | NoWrites | NoEffectiveFault
                )
        });
        let numbered = findings.zip(events.len() as u64..);
        numbered.map(|(finding, index)| fault_log::finding(&finding).event(index, time)).collect()
    }
}

/// An error from writing a file of a run.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {0}")]
pub struct WriteError(String, #[source] io::Error);
