//! Compact intermediate form of events: rows of ids, and the tables that the ids refer to.
//!
//! Readers fill one batch per block of a file, in parallel, each with its own tables. The batches
//! are then merged in file order into shared tables, and their rows become events or operations.
//! Building a history therefore never requires all events to be in memory.

use std::sync::Arc;

use super::draft::Draft;
use super::error::Skipped;
use super::event::{Event, EventType, Process};
use super::intern::{NameId, NameTable, Translation, ValueId, ValueTable};
use super::unused::Unused;

/// The process of a row: a client number or an interned name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Actor {
    Client(u64),
    Named(NameId),
}

/// An [`Event`], with ids instead of names and values.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub(super) index: u64,
    pub(super) time: Option<u64>,
    pub(super) actor: Actor,
    pub(super) kind: EventType,
    pub(super) f: NameId,
    pub(super) node: Option<NameId>,
    /// The key, or [`ValueId::NIL`] if there is none.
    pub(super) key: ValueId,
    pub(super) value: ValueId,
    /// The error, or [`ValueId::NIL`] if there is none.
    pub(super) error: ValueId,
    pub(super) line: u32,
}

impl Row {
    /// Returns the client number, or `None` for a named process.
    pub(super) fn client(&self) -> Option<u64> {
        match self.actor {
            Actor::Client(number) => Some(number),
            Actor::Named(_) => None,
        }
    }
}

/// Interning tables for the names and values in rows.
#[derive(Debug)]
pub(super) struct Tables {
    pub(super) names: NameTable,
    pub(super) values: ValueTable,
}

impl Tables {
    pub(super) fn new() -> Self {
        Tables { names: NameTable::default(), values: ValueTable::new() }
    }

    /// Converts `event` to a row, interning its names and values.
    pub(super) fn row(&mut self, event: &Event) -> Row {
        Row {
            index: event.index,
            time: event.time,
            actor: match &event.process {
                Process::Client(number) => Actor::Client(*number),
                Process::Named(name) => Actor::Named(self.names.intern(name)),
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

    /// Converts `row` back to an event.
    pub(super) fn event(&self, row: &Row) -> Event {
        let present = |id: ValueId| (id != ValueId::NIL).then(|| self.values.get(id));
        Event {
            index: row.index,
            time: row.time,
            process: self.process(row.actor),
            kind: row.kind,
            f: Arc::clone(self.names.get(row.f)),
            key: present(row.key),
            value: self.values.get(row.value),
            node: row.node.map(|node| Arc::clone(self.names.get(node))),
            error: present(row.error),
            line: row.line,
        }
    }

    pub(super) fn process(&self, actor: Actor) -> Process {
        match actor {
            Actor::Client(number) => Process::Client(number),
            Actor::Named(name) => Process::Named(Arc::clone(self.names.get(name))),
        }
    }

    /// Merges `tables` into `self` and rewrites the ids in `rows` accordingly.
    pub(super) fn merge(&mut self, tables: Tables, rows: &mut [Row]) {
        let names: Vec<NameId> = tables.names.iter().map(|name| self.names.intern(name)).collect();
        let name = |id: NameId| names[id.0 as usize];
        let values: Translation = self.values.merge(tables.values);
        for row in rows {
            if let Actor::Named(process) = &mut row.actor {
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

/// The events parsed from one part of a file.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) rows: Vec<Row>,
    pub(super) tables: Tables,
    /// Whether some event has no `index` field.
    pub(super) lacks_index: bool,
    /// Line of an event that is truncated by the end of the file.
    pub(super) cut_off: Option<u32>,
    /// Client names, by process number.
    pub(super) clients: Vec<(u64, Arc<str>)>,
    /// The positions in `rows` of the events with `:final? true`.
    pub(super) finals: Vec<usize>,
    /// Lines that were skipped because they are not events.
    pub(super) skipped: Skipped,
    pub(super) unused: Unused,
    /// Recorded timestamp that row times are relative to, in nanoseconds.
    pub(super) origin: i128,
}

impl Batch {
    pub(super) fn with_capacity(rows: usize) -> Self {
        Batch {
            rows: Vec::with_capacity(rows),
            tables: Tables::new(),
            lacks_index: false,
            cut_off: None,
            clients: Vec::new(),
            finals: Vec::new(),
            skipped: Skipped::default(),
            unused: Unused::default(),
            origin: 0,
        }
    }

    /// Adds `draft` as the event on `line`. Fails if it is not a valid event.
    pub(super) fn push_draft(&mut self, mut draft: Draft, line: u32) -> Result<(), String> {
        let unused = std::mem::take(&mut draft.unused);
        let is_final = draft.is_final;
        let event = draft.finish(line)?;
        self.finals.extend(is_final.then_some(self.rows.len()));
        if matches!(event.0.process, Process::Client(_)) {
            unused.iter().for_each(|name| self.unused.add(name, line));
        }
        self.push(event);
        Ok(())
    }

    /// Adds an event. `has_index` is whether it had an `index` field.
    pub(super) fn push(&mut self, (event, has_index): (Event, bool)) {
        self.lacks_index |= !has_index;
        self.rows.push(self.tables.row(&event));
    }
}
