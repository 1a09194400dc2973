//! Combines the batches parsed from the parts of a file, in file order.

use std::sync::Arc;

use super::batch::{Batch, Row, Tables};
use super::completions::{self, Completions};
use super::error::{LocatedProblem, Position, Problem, Skipped, Warning};
use super::event::{Event, EventType};
use super::intern::ValueId;
use super::keys::Keys;
use super::operation::History;
use super::pairing::{HistoryError, Pairing};
use super::share::{KeyAssigner, Share};
use super::unused::Unused;

/// Consumer of parsed rows.
pub(super) trait Sink: Send {
    /// The result that the sink builds.
    type Output;

    /// Whether the sink pairs rows into operations. Otherwise events are passed on as recorded.
    const PAIRS_EVENTS: bool = false;

    /// Consumes the next rows of the file.
    fn take(&mut self, rows: &[Row], tables: &Tables);

    /// Returns the result. If `lacks_index` is set, events are renumbered by their position.
    fn finish(self, tables: Tables, lacks_index: bool) -> Self::Output;
}

impl Sink for Vec<Event> {
    type Output = Vec<Event>;

    fn take(&mut self, rows: &[Row], tables: &Tables) {
        self.extend(rows.iter().map(|row| tables.event(row)));
    }

    fn finish(mut self, _: Tables, lacks_index: bool) -> Vec<Event> {
        if lacks_index {
            for (index, event) in (0..).zip(&mut self) {
                event.index = index;
            }
        }
        self
    }
}

/// Sink that pairs rows into operations. The first pairing error is deferred to the end, so that a
/// parse error later in the file takes precedence.
#[derive(Debug)]
pub(super) struct PairingSink {
    pairing: Pairing,
    error: Option<HistoryError>,
}

impl PairingSink {
    /// Creates a sink that keeps only the operations on the keys of `share`, or all if it is
    /// `None`.
    pub(super) fn of_share(share: Option<Share>) -> Self {
        PairingSink { pairing: Pairing::of_share(share.map(KeyAssigner::of)), error: None }
    }
}

impl Sink for PairingSink {
    type Output = Result<History, HistoryError>;

    const PAIRS_EVENTS: bool = true;

    fn take(&mut self, rows: &[Row], tables: &Tables) {
        if self.error.is_none() {
            self.error = rows.iter().find_map(|row| self.pairing.row(row, tables).err());
        }
    }

    fn finish(mut self, tables: Tables, lacks_index: bool) -> Self::Output {
        if let Some(error) = self.error {
            return Err(error);
        }
        if lacks_index {
            self.pairing.renumber_named_events();
        }
        Ok(self.pairing.finish(tables))
    }
}

/// Sink that discards rows and only reports whether some event lacks an index.
#[derive(Debug)]
pub(super) struct IndexProbe;

impl Sink for IndexProbe {
    type Output = bool;

    fn take(&mut self, _: &[Row], _: &Tables) {}

    fn finish(self, _: Tables, lacks_index: bool) -> bool {
        lacks_index
    }
}

/// Sink that passes events to a callback, one batch at a time.
#[derive(Debug)]
pub(super) struct VisitSink<F, E> {
    pub(super) take: F,
    /// Whether to renumber events by their position.
    pub(super) renumber: bool,
    pub(super) events: u64,
    /// First error returned by the callback, which is not called again afterwards.
    pub(super) error: Option<E>,
}

impl<F, E> Sink for VisitSink<F, E>
where
    F: FnMut(&[Event]) -> Result<(), E> + Send,
    E: Send,
{
    type Output = Result<(), E>;

    fn take(&mut self, rows: &[Row], tables: &Tables) {
        if self.error.is_some() {
            return;
        }
        let mut events: Vec<Event> = rows.iter().map(|row| tables.event(row)).collect();
        if self.renumber {
            for (index, event) in (self.events..).zip(&mut events) {
                event.index = index;
            }
        }
        self.events += events.len() as u64;
        self.error = (self.take)(&events).err();
    }

    fn finish(self, _: Tables, _: bool) -> Result<(), E> {
        self.error.map_or(Ok(()), Err)
    }
}

/// Accumulates the batches of a file and forwards their rows to a sink.
#[derive(Debug)]
pub(super) struct Assembly<S> {
    tables: Tables,
    sink: S,
    keys: Keys,
    completions: Completions,
    origin: i128,
    lacks_index: bool,
    cut_off: Option<u32>,
    last_line: u32,
    is_empty: bool,
    has_clients: bool,
    has_unkeyed: bool,
    /// First non-`info` event of a named process, used for [`Warning::NoClients`].
    first_named_event: Option<Row>,
    skipped: Skipped,
    unused: Unused,
    clients: Vec<(u64, Arc<str>)>,
    /// Number of events so far.
    events: usize,
    finals: Vec<usize>,
}

/// The sink's output and the metadata of a fully read file.
#[derive(Debug)]
pub(super) struct Assembled<W> {
    pub(super) output: W,
    /// Whether there are client events and all of them have an explicit key.
    pub(super) is_keyed: bool,
    /// Client names, by process number.
    pub(super) clients: Vec<(u64, Arc<str>)>,
    /// Positions of the events with `:final? true`, in ascending order.
    pub(super) finals: Vec<usize>,
    pub(super) warnings: Vec<Warning>,
    pub(super) unused: Unused,
    /// Warnings about a damaged end of the file.
    pub(super) damage: Vec<String>,
    /// Other warnings that [`Warning`] has no variant for.
    pub(super) notes: Vec<String>,
    /// Whether the file had completions only.
    pub(super) lacks_invocations: bool,
    /// The beginning of the first skipped line.
    pub(super) first_skipped: String,
    /// Recorded timestamp that event times are relative to, in nanoseconds.
    pub(super) origin: i128,
    last_line: u32,
}

impl<W> Assembled<W> {
    /// Returns the warnings. A damaged end of file is reported as a truncated line after the last
    /// event.
    pub(super) fn all_warnings(&self) -> Vec<Warning> {
        let is_reported = self.warnings.iter().any(|it| matches!(it, Warning::CutOff { .. }));
        let line = self.last_line.saturating_add(1);
        let end = (!self.damage.is_empty() && !is_reported).then_some(Warning::CutOff { line });
        self.warnings.iter().cloned().chain(end).collect()
    }
}

impl<S: Sink> Assembly<S> {
    pub(super) fn new(keys: Keys, completions: Completions, sink: S) -> Self {
        Assembly {
            tables: Tables::new(),
            sink,
            keys,
            completions,
            origin: 0,
            lacks_index: false,
            cut_off: None,
            last_line: 0,
            is_empty: true,
            has_clients: false,
            has_unkeyed: false,
            first_named_event: None,
            skipped: Skipped::default(),
            unused: Unused::default(),
            clients: Vec::new(),
            events: 0,
            finals: Vec::new(),
        }
    }

    /// Adds the next batch of the file.
    pub(super) fn take(&mut self, batch: Batch) {
        let Batch {
            mut rows,
            tables,
            lacks_index,
            cut_off,
            clients,
            finals,
            skipped,
            unused,
            origin,
        } = batch;
        self.origin = origin;
        self.finals.extend(finals.iter().map(|position| self.events + position));
        self.events += rows.len();
        self.skipped.merge(skipped);
        self.unused.merge(&unused);
        self.clients.extend(clients);
        self.tables.merge(tables, &mut rows);
        rows.iter().for_each(|row| self.observe(row));
        self.lacks_index |= lacks_index;
        self.cut_off = cut_off;
        self.completions.filter_rows(&mut rows, &self.tables);
        self.forward(rows);
    }

    fn forward(&mut self, mut rows: Vec<Row>) {
        self.keys.filter_rows(&mut rows, &self.tables);
        self.unused.observe(&rows, &self.tables);
        self.sink.take(&rows, &self.tables);
    }

    fn observe(&mut self, row: &Row) {
        self.is_empty = false;
        self.last_line = row.line;
        if row.client().is_some() {
            self.has_clients = true;
            self.has_unkeyed |= row.key == ValueId::NIL;
        } else if self.first_named_event.is_none() && row.kind != EventType::Info {
            self.first_named_event = Some(*row);
        }
    }

    /// Flushes buffered rows and returns the result. Call it after the last batch.
    pub(super) fn finish(mut self) -> Result<Assembled<S::Output>, LocatedProblem> {
        if self.is_empty {
            return Err((None, Problem::Empty));
        }
        let completed = self.completions.finish(&mut self.tables);
        let mut notes = Vec::new();
        let lacks_invocations = !completed.is_empty();
        if lacks_invocations {
            notes.push(completions::WARNING.to_owned());
            self.lacks_index = true;
            self.clients.clear();
            self.forward(completed);
        }
        let buffered = self.keys.finish(&self.tables).map_err(|(line, message)| {
            // The binary format has no line numbers.
            let position = (line > 0).then_some(Position { line, column: None });
            (position, Problem::Keys(message))
        })?;
        self.unused.observe(&buffered, &self.tables);
        self.sink.take(&buffered, &self.tables);
        let cut_off = self.cut_off.map(|line| Warning::CutOff { line });
        let first_named_event = self.first_named_event.filter(|_| !self.has_clients).map(|row| {
            Warning::NoClients { line: row.line, process: self.tables.process(row.actor) }
        });
        Ok(Assembled {
            output: self.sink.finish(self.tables, self.lacks_index),
            clients: self.clients,
            finals: self.finals,
            is_keyed: self.has_clients && !self.has_unkeyed,
            warnings: [self.skipped.warning(), cut_off, first_named_event]
                .into_iter()
                .flatten()
                .collect(),
            unused: self.unused,
            damage: Vec::new(),
            notes,
            lacks_invocations,
            first_skipped: self.skipped.text,
            origin: self.origin,
            last_line: self.last_line,
        })
    }
}
