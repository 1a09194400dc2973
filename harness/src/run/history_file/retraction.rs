//! Withdraws outcomes from a recorded history, when a client turns out to have mixed them up.
//!
//! A withdrawn read is failed, and any other withdrawn operation is indeterminate. Its error keeps
//! what the client had reported. The file itself is corrected, so that every reader of it reaches
//! the run's verdict.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::error::ReadError;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::read::{ReadOptions, visit_file};
use rashomon_checker::internal::verdict::finding::Finding;

use crate::coordinator::clients::Worker;
use crate::operation::Operation;
use crate::workload::name::WorkloadName;

/// The outcomes and findings to withdraw from a history.
#[derive(Clone, Debug)]
pub(crate) struct Retraction {
    workload: WorkloadName,
    clients: Vec<RetractedClient>,
    /// The findings that rest on withdrawn outcomes.
    pub(crate) findings: Vec<Finding>,
}

#[derive(Clone, Debug)]
struct RetractedClient {
    /// The source of the client's unused process IDs.
    worker: Worker,
    /// The periods in which withdrawn operations completed, in nanoseconds since the run's start.
    periods: Vec<RangeInclusive<u64>>,
    /// The argument of the client's pending operation.
    argument: Value,
    /// The replacement for each process that has ended with a withdrawn operation.
    successors: BTreeMap<u64, u64>,
}

impl Retraction {
    pub(crate) fn new(workload: WorkloadName) -> Self {
        Retraction { workload, clients: Vec::new(), findings: Vec::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    /// Withdraws the outcomes that the client `worker` recorded during `period`.
    pub(crate) fn add_outcomes(&mut self, worker: &Worker, period: RangeInclusive<u64>) {
        match self.clients.iter_mut().find(|it| it.worker.owns(worker.process())) {
            Some(client) => client.periods.push(period),
            None => self.clients.push(RetractedClient {
                worker: worker.clone(),
                periods: vec![period],
                argument: Value::Nil,
                successors: BTreeMap::new(),
            }),
        }
    }

    /// Passes the corrected events of the history at `path` to `write`.
    pub(super) fn apply(
        mut self,
        path: &Path,
        mut write: impl FnMut(&Event) -> io::Result<()> + Send,
    ) -> io::Result<()> {
        for_each_event(path, |event| {
            if let Some((client, process)) = self.client_of(event) {
                client.worker.reserve(process);
            }
            Ok(())
        })?;
        let mut index = 0;
        for_each_event(path, |event| {
            let is_retracted = |recorded: Finding| {
                self.findings.iter().any(|finding| finding.message == recorded.message)
            };
            if Finding::of_event(event).is_some_and(is_retracted) {
                return Ok(());
            }
            index += 1;
            write(&self.correct(Event { index: index - 1, ..event.clone() }))
        })
    }

    fn client_of(&mut self, event: &Event) -> Option<(&mut RetractedClient, u64)> {
        let Process::Client(process) = event.process else { return None };
        Some((self.clients.iter_mut().find(|it| it.worker.owns(process))?, process))
    }

    fn correct(&mut self, mut event: Event) -> Event {
        let workload = self.workload;
        let Some((client, process)) = self.client_of(&event) else { return event };
        event.process = Process::Client(*client.successors.get(&process).unwrap_or(&process));
        let is_withdrawn = |time| client.periods.iter().any(|period| period.contains(&time));
        match event.kind {
            EventType::Invoke => client.argument = event.value.clone(),
            EventType::Ok | EventType::Fail if event.time.is_some_and(is_withdrawn) => {
                let reported = match event.error.take() {
                    Some(error) => format!("the error {error}"),
                    None => format!("the result {}", event.value),
                };
                event.error = Some(Value::text(format!("discarded {reported}")));
                event.value = client.argument.clone();
                let (f, key, value) = (event.f.clone(), event.key.clone(), event.value.clone());
                event.kind = EventType::Fail;
                if !workload.is_read(&Operation { f, key, value }) {
                    event.kind = EventType::Info;
                    client.successors.insert(process, client.worker.unused_process());
                }
            }
            _ => {}
        }
        event
    }
}

pub(super) fn for_each_event(
    path: &Path,
    mut take: impl FnMut(&Event) -> io::Result<()> + Send,
) -> io::Result<()> {
    #[derive(Debug, thiserror::Error)]
    enum Error {
        #[error(transparent)]
        Read(#[from] ReadError),
        #[error(transparent)]
        Take(io::Error),
    }
    let take_all = |events: &[Event]| events.iter().try_for_each(&mut take).map_err(Error::Take);
    visit_file(path, ReadOptions::default(), take_all).map(drop).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use rashomon_checker::History;
    use rashomon_checker::internal::history::read::read_file;
    use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
    use rashomon_nemesis::Node;

    use super::super::recorder::Recorder;
    use super::*;
    use crate::coordinator::clients::Worker;
    use crate::directory::run_dir::RunDir;
    use crate::events::fault_log;
    use crate::operation::{Answer, Outcome};
    use crate::workload::name::WorkloadName;

    #[test]
    fn only_the_outcomes_of_one_client_and_period_are_withdrawn() {
        for is_compressed in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let path = RunDir::open(directory.path()).new_history(is_compressed);
            let (recorder, workload) =
                (Recorder::create(&path, false).unwrap(), WorkloadName::default());
            let mut workers = [0, 1].map(|number| Worker::new(number, 2, workload));
            let mut perform = |client: usize, operation: &str, outcome| {
                let (worker, operation) = (&mut workers[client], operation.parse().unwrap());
                recorder.record(worker.begins(&operation, "n1".into()));
                let mut answer = Answer { outcome, node: Node(1) };
                (recorder.record(worker.ends(&operation, &mut answer, "n1".into())), worker.clone())
            };
            let ok = |value: i64| Outcome::Ok(value.into());
            let (before, _) = perform(0, "write x 1", ok(1));
            std::thread::sleep(std::time::Duration::from_millis(1));
            perform(0, "read x", ok(9));
            perform(0, "write x 2", Outcome::Fail("full".into()));
            perform(1, "write x 3", ok(3));
            let (last, worker) = perform(0, "write x 4", ok(4));
            std::thread::sleep(std::time::Duration::from_millis(1));
            perform(0, "write x 5", Outcome::Info("timeout".into()));
            perform(0, "read x", ok(5));
            let findings = ["kept", "withdrawn"].map(|it| Finding::new(FindingKind::Protocol, it));
            findings.iter().for_each(|it| _ = recorder.record(fault_log::finding(it)));

            let mut retraction = Retraction::new(workload);
            retraction.add_outcomes(&worker, before + 1..=last);
            retraction.findings.push(findings[1].clone());
            recorder.retract_on_finish(retraction);
            recorder.finish().unwrap();

            let events = read_file(&path).unwrap().events;
            let history = History::from_events(&events).unwrap();
            let found: Vec<String> = (history.operations())
                .map(|it| format!("{} {:?} {}", it.process(), it.outcome(), it.input()))
                .collect();
            let expected =
                ["0 Ok 1", "0 Fail nil", "0 Info 2", "1 Ok 3", "4 Info 4", "6 Info 5", "2 Ok nil"];
            assert_eq!(found, expected);
            assert_eq!(events[3].error, Some("discarded the result 9".into()));
            let kept = Findings::of_events(&events);
            assert_eq!(Vec::from_iter(kept.iter().map(|it| &it.message)), [&findings[0].message]);
            assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
        }
    }
}
