//! Compact intermediate form of events: rows of ids, and the tables that the ids refer to.
//!
//! Readers fill one batch per block of a file, in parallel, each with its own tables. The batches
//! are then merged in file order into shared tables, and their rows become events or operations.
//! Building a history therefore never requires all events to be in memory.

use std::sync::Arc;

use super::event_builder::EventBuilder;
use crate::history::error::SkippedLines;
use crate::history::event::{Event, EventType, Process};
use crate::history::fields::fragment::Fragment;
use crate::history::rows::reading::Reading;
use crate::history::rows::unused_fields::UnusedFields;
use crate::history::value::intern::{IdTranslation, NameId, NameTable, ValueId, ValueTable};

/// The process of an event in compact form: a client number or an interned name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InternedProcess {
    Client(u64),
    Named(NameId),
}

/// Compact form of an [`Event`], with interned ids instead of names and values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventRow {
    pub(crate) index: u64,
    pub(crate) time: Option<u64>,
    pub(crate) actor: InternedProcess,
    pub(crate) kind: EventType,
    pub(crate) f: NameId,
    pub(crate) node: Option<NameId>,
    /// The key, or [`ValueId::NIL`] if there is none.
    pub(crate) key: ValueId,
    pub(crate) value: ValueId,
    /// The error, or [`ValueId::NIL`] if there is none.
    pub(crate) error: ValueId,
    pub(crate) line: u32,
}

impl EventRow {
    /// Returns the client number, or `None` for a non-client process such as the nemesis.
    pub(crate) fn client(&self) -> Option<u64> {
        match self.actor {
            InternedProcess::Client(number) => Some(number),
            InternedProcess::Named(_) => None,
        }
    }
}

/// Interning tables for the names and values that compact events refer to by id.
#[derive(Debug)]
pub(crate) struct InternTables {
    pub(crate) names: NameTable,
    pub(crate) values: ValueTable,
}

impl InternTables {
    pub(crate) fn new() -> Self {
        InternTables { names: NameTable::default(), values: ValueTable::default() }
    }

    /// Converts `event` to its compact form, interning its names and values.
    pub(crate) fn intern_event(&mut self, event: &Event) -> EventRow {
        EventRow {
            index: event.index,
            time: event.time,
            actor: match &event.process {
                Process::Client(number) => InternedProcess::Client(*number),
                Process::Named(name) => InternedProcess::Named(self.names.intern(name)),
            },
            kind: event.kind,
            f: self.names.intern(&event.f),
            node: event.node.as_ref().map(|node| self.names.intern(node)),
            key: event.key.as_ref().map_or(ValueId::NIL, |key| self.values.intern(key)),
            value: self.values.intern(&event.value),
            error: event.error.as_ref().map_or(ValueId::NIL, |error| self.values.intern(error)),
            line: event.line,
        }
    }

    /// Converts the compact `row` back to a full event.
    pub(crate) fn resolve_event(&self, row: &EventRow) -> Event {
        let present = |id: ValueId| (id != ValueId::NIL).then(|| self.values.get(id));
        Event {
            index: row.index,
            time: row.time,
            process: self.resolve_process(row.actor),
            kind: row.kind,
            f: Arc::clone(self.names.get(row.f)),
            key: present(row.key),
            value: self.values.get(row.value),
            node: row.node.map(|node| Arc::clone(self.names.get(node))),
            error: present(row.error),
            line: row.line,
        }
    }

    pub(crate) fn resolve_process(&self, actor: InternedProcess) -> Process {
        match actor {
            InternedProcess::Client(number) => Process::Client(number),
            InternedProcess::Named(name) => Process::Named(Arc::clone(self.names.get(name))),
        }
    }

    /// Merges `tables` into `self` and rewrites the ids in `rows` accordingly.
    pub(crate) fn merge(&mut self, tables: InternTables, rows: &mut [EventRow]) {
        let names: Vec<NameId> = tables.names.iter().map(|name| self.names.intern(name)).collect();
        let name = |id: NameId| names[id.0 as usize];
        let values: IdTranslation = self.values.merge(tables.values);
        for row in rows {
            if let InternedProcess::Named(process) = &mut row.actor {
                *process = name(*process);
            }
            row.f = name(row.f);
            row.node = row.node.map(name);
            row.key = values.translate(row.key);
            row.value = values.translate(row.value);
            row.error = values.translate(row.error);
        }
    }
}

/// The most values for which a new batch has room. A block of a file rarely has more.
const MAX_RESERVED_VALUES: usize = 1_500;

/// The events parsed from one part of a file.
#[derive(Debug)]
pub(crate) struct EventBatch {
    pub(crate) rows: Vec<EventRow>,
    pub(crate) tables: InternTables,
    /// Whether some event has no `index` field.
    pub(crate) lacks_index: bool,
    /// The last event, if the file ends in the middle of it.
    pub(crate) cut_off: Option<Fragment>,
    /// Client names, by process number.
    pub(crate) clients: Vec<(u64, Arc<str>)>,
    /// Positions in `rows` of the [flagged](crate::history::operation::Operation::is_flagged) invocations, and of the
    /// completions that report a rebalance.
    pub(crate) flagged: Vec<usize>,
    /// Lines that were skipped because they are not events.
    pub(crate) skipped: SkippedLines,
    pub(crate) unused: UnusedFields,
    /// Timestamp in the file that corresponds to event time 0, in nanoseconds.
    pub(crate) origin: i128,
    /// Warnings about how the records were interpreted.
    pub(crate) notes: Vec<String>,
    pub(crate) reading: Reading,
    /// Whether the file is one line, so that each event has the number of its record instead.
    pub(crate) numbers_records: bool,
}

impl EventBatch {
    pub(crate) fn with_capacity(rows: usize) -> Self {
        EventBatch {
            rows: Vec::with_capacity(rows),
            tables: InternTables {
                names: NameTable::default(),
                values: ValueTable::with_capacity(rows.min(MAX_RESERVED_VALUES)),
            },
            lacks_index: false,
            cut_off: None,
            clients: Vec::new(),
            flagged: Vec::new(),
            skipped: SkippedLines::default(),
            unused: UnusedFields::default(),
            origin: 0,
            notes: Vec::new(),
            reading: Reading::default(),
            numbers_records: false,
        }
    }

    /// Builds an event from the fields in `draft`, and adds it with the line number `line`. Fails
    /// if the fields do not form a valid event.
    pub(crate) fn build_and_push(
        &mut self,
        mut draft: EventBuilder,
        line: u32,
    ) -> Result<(), String> {
        let record = || u32::try_from(self.rows.len() + 1).unwrap_or(u32::MAX);
        let line = if self.numbers_records { record() } else { line };
        let unused = std::mem::take(&mut draft.unused);
        let EventBuilder { is_final, seeks, was_rebalanced, .. } = draft;
        let event = draft.finish(line)?;
        let is_flagged = match (event.0.kind, &*event.0.f) {
            (EventType::Invoke, "assign") => seeks,
            (EventType::Invoke, _) => is_final,
            _ => was_rebalanced,
        };
        self.flagged.extend(is_flagged.then_some(self.rows.len()));
        if matches!(event.0.process, Process::Client(_)) {
            for (name, value) in unused {
                self.unused.record_unused_field(&name, &value.name(), line);
            }
        }
        self.push(event);
        Ok(())
    }

    /// Adds an event. `has_index` states whether the recorded event had an `index` field.
    pub(crate) fn push(&mut self, (event, has_index): (Event, bool)) {
        self.lacks_index |= !has_index;
        self.rows.push(self.tables.intern_event(&event));
    }
}
