//! Support for transaction histories that contain only completions, like many of Elle's examples.
//!
//! Such a file does not record when a transaction started. All transactions are therefore treated
//! as concurrent, each in its own process, so that no real-time order is assumed. The recorded
//! processes are returned separately: a process runs one transaction at a time, so its completions
//! show its session order.
//!
//! Session order is by `time` if every event has one, and otherwise by line.

use crate::history::event::EventType;
use crate::history::rows::batch::{EventRow, InternTables, InternedProcess};
use crate::history::rows::event_builder::is_transaction;
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

/// Warning for a file without invocations.
pub(crate) const NO_INVOCATIONS_WARNING: &str = "the file has no invocations, so all transactions \
    count as concurrent; real-time order is not checked";

/// Detects a file that records only transaction completions. Events are buffered until some client
/// event rules that out.
#[derive(Debug)]
pub(crate) struct CompletionOnlyDetector {
    /// Buffered events, or `None` once the file is known to be an ordinary history with
    /// invocations.
    buffered: Option<Vec<EventRow>>,
    has_clients: bool,
}

impl CompletionOnlyDetector {
    /// Creates the filter. If `is_enabled` is false, all rows pass through unchanged.
    pub(crate) fn new(is_enabled: bool) -> Self {
        CompletionOnlyDetector { buffered: is_enabled.then(Vec::new), has_clients: false }
    }

    /// Processes the next events. Any that must be buffered are removed from `rows`, and any that
    /// are released are added to it.
    pub(crate) fn filter_rows(&mut self, rows: &mut Vec<EventRow>, tables: &InternTables) {
        let Some(buffered) = &mut self.buffered else { return };
        let clients = || rows.iter().filter(|row| row.client().is_some());
        let is_completion = |row: &EventRow| {
            row.kind != EventType::Invoke
                && match tables.values.get(row.value) {
                    Value::Map(_) => &**tables.names.get(row.f) == "init",
                    value => is_transaction(&value),
                }
        };
        if clients().all(is_completion) {
            self.has_clients |= clients().next().is_some();
            if self.has_clients {
                buffered.append(rows);
            }
        } else {
            rows.splice(..0, buffered.drain(..));
            self.buffered = None;
        }
    }

    /// Returns the buffered events, preceded by a synthetic invocation for each completion. The
    /// processes are renumbered from 0, and the second result holds the recorded number of each.
    pub(crate) fn finish(&mut self, tables: &mut InternTables) -> (Vec<EventRow>, Vec<u64>) {
        let (mut rows, mut all) = (self.buffered.take().unwrap_or_default(), Vec::new());
        // The lines of a process may be out of order, as in an export from a database.
        if rows.iter().all(|row| row.time.is_some()) {
            rows.sort_by_key(|row| row.time);
        }
        let recorded = rows.iter().filter_map(EventRow::client).collect();
        for (process, row) in (0..).zip(rows.iter_mut().filter(|row| row.client().is_some())) {
            (row.actor, row.time) = (InternedProcess::Client(process), None);
            let value = tables.values.intern(&without_read_results(&tables.values.get(row.value)));
            all.push(EventRow { kind: EventType::Invoke, value, error: ValueId::NIL, ..*row });
        }
        all.append(&mut rows);
        (all, recorded)
    }
}

/// Returns a transaction without the results of its reads.
fn without_read_results(transaction: &Value) -> Value {
    let is_read = |f: &Value| ["r", "read"].iter().any(|it| f.name().eq_ignore_ascii_case(it));
    let Some(steps) = transaction.as_list() else { return transaction.clone() };
    Value::list(steps.iter().map(|step| match step.as_list() {
        Some([f, key, _]) if is_read(f) => Value::list([f.clone(), key.clone(), Value::Nil]),
        _ => step.clone(),
    }))
}
