//! Checks a report of etcd's robustness tests as one run: the operations of all clients against the
//! `etcd` model, and their watches against each other and the changes that the model computes.
//!
//! Those changes include the ones of revoked leases and of writes that timed out. If the operations
//! have no valid order, the properties that depend on one are undecided. An event may lack its
//! previous value, because a compaction can discard it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::collections::Collection;
use crate::collections::watch::etcd_model;
use crate::consistency::result::GuaranteeResult;
use crate::engines::etcd::run::{EtcdRun, EtcdWrite};
use crate::history::event::{Event, EventType, Process};
use crate::history::formats::etcd::is_report_file;
use crate::history::operation::History;
use crate::history::read::LoadError;
use crate::history::value::Value;
use crate::model::budget::Budget;
use crate::verdict::error::{CheckError, EvaluationError};
use crate::verdict::guarantees::{Guarantees, Row, Status, collection_rows};
use crate::verdict::report::Report;

/// Returns the `operations.json` and `watch.json` of each `client-*` directory in `report`. The list
/// is empty unless `report` is a report of etcd's robustness tests.
pub fn etcd_report_files(report: &Path) -> Vec<PathBuf> {
    let entries = report.read_dir().into_iter().flatten().flatten();
    let clients = entries.filter(|it| it.file_name().as_encoded_bytes().starts_with(b"client-"));
    let files =
        clients.flat_map(|it| ["operations.json", "watch.json"].map(|name| it.path().join(name)));
    let mut files = Vec::from_iter(files.filter(|file| file.is_file()));
    files.sort();
    let is_etcd = |file: &PathBuf| is_report_file(file);
    if files.iter().any(is_etcd) { files } else { Vec::new() }
}

/// The events of one `watch.json`, with the name of that file.
pub(crate) type WatchFile = (String, Vec<Event>);

/// Returns a history of the `writes` of `operations` as puts, followed by the watches of `files`.
/// Watches have no times, so any put may be the source of any event.
pub(crate) fn watch_history(
    operations: &History,
    writes: Vec<EtcdWrite>,
    files: Vec<WatchFile>,
) -> Result<History, CheckError> {
    let (mut events, mut clients) = (Vec::new(), Vec::<Arc<str>>::new());
    for EtcdWrite { by, key, value, revision } in writes {
        let by = operations.operation(by);
        let put = Event {
            index: 0,
            time: None,
            process: Process::Client(clients.len() as u64),
            kind: EventType::Invoke,
            f: "put".into(),
            key: Some(Value::Text(key)),
            value: value.clone(),
            node: None,
            error: None,
            line: by.call_place().line,
        };
        let result = revision.map(|revision| Value::list([revision.into(), value]));
        let completion = result.map(|value| Event { kind: EventType::Ok, value, ..put.clone() });
        events.extend([put].into_iter().chain(completion));
        clients.push(by.client().into());
    }
    let first_file = files.first().map(|it| it.0.clone()).unwrap_or_default();
    for (file, watches) in files {
        for event in watches {
            if event.kind == EventType::Invoke {
                clients.push(format!("a watch in {file}").into());
            }
            let process = Process::Client(clients.len().saturating_sub(1) as u64);
            events.push(Event { process, ..event });
        }
    }
    let history = History::from_events(&events);
    let mut history = history.map_err(|error| LoadError::History { file: first_file, error })?;
    history.clients = (0..).zip(clients).collect();
    Ok(history)
}

/// Checks the watches of `files` against the requests that `report` has checked.
pub(crate) fn watch_rows(
    report: &Report,
    files: Vec<WatchFile>,
    required: &Guarantees,
    budget: &Budget,
) -> Result<Vec<Row>, CheckError> {
    let failed = |error: EvaluationError| CheckError::of(report.file.clone(), error);
    let requests = &report.history;
    let run = EtcdRun::decode(requests).map_err(|error| failed(error.into()))?;
    let history = watch_history(requests, run.writes(), files)?;
    let rows = collection_rows(&history, &Collection::Watch, required, budget);
    let mut rows = rows.map_err(|error| failed(error.into()))?;
    let violated = rows.iter().filter(|row| row.verdict == Status::Violated);
    let violated = Vec::from_iter(violated.map(|row| &*row.guarantee));
    let run = report.witness.as_ref().map(|_| &run);
    let properties = etcd_model::compare(&history, requests, run, &violated, budget);
    for property in properties.map_err(|error| failed(error.into()))? {
        let is_untested = property.result == GuaranteeResult::Held { tested: 0 };
        let row = Row::of(property.name, !required.is_empty(), property.result, &history);
        match rows.iter_mut().find(|own| own.guarantee == row.guarantee) {
            Some(own) => *own = row,
            None if is_untested => {}
            None => rows.push(row),
        }
    }
    // Their ids do not refer to the report's history.
    rows.iter_mut().for_each(|row| row.operations.clear());
    Ok(rows)
}
