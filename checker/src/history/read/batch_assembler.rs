//! Merges the event batches that were parsed in parallel from a history file, in file order.

use std::ops::ControlFlow;
use std::sync::Arc;

use crate::history::error::{LocatedProblem, Position, Problem, SkippedLines, Warning};
use crate::history::event::{Event, EventType};
use crate::history::fields::fragment::Fragment;
use crate::history::formats::completion_only::{self, CompletionOnlyDetector};
use crate::history::formats::independent_keys::KeyAndErrorExtractor;
use crate::history::key_shard::{KeyShardAssigner, Share};
use crate::history::operation::History;
use crate::history::pairing::{HistoryBuilder, HistoryError};
use crate::history::rows::batch::{EventBatch, EventRow, InternTables};
use crate::history::rows::reading::Reading;
use crate::history::rows::unused_fields::UnusedFields;
use crate::history::value::intern::ValueId;

/// Consumer of the events parsed from a history file, in their compact form.
pub(crate) trait EventSink: Send {
    /// The result that the sink builds.
    type Output;

    /// Whether the sink pairs invocations with completions to form operations. Otherwise events are
    /// passed on as recorded.
    const PAIRS_EVENTS: bool = false;

    /// Consumes the next events of the file.
    fn consume_rows(&mut self, rows: &[EventRow], tables: &InternTables);

    /// Returns the sink's output. If `lacks_index` is set, each event's index becomes its position
    /// in the file.
    fn finish(self, tables: InternTables, lacks_index: bool) -> Self::Output;
}

impl EventSink for Vec<Event> {
    type Output = Vec<Event>;

    fn consume_rows(&mut self, rows: &[EventRow], tables: &InternTables) {
        self.extend(rows.iter().map(|row| tables.resolve_event(row)));
    }

    fn finish(mut self, _: InternTables, lacks_index: bool) -> Vec<Event> {
        if lacks_index {
            for (index, event) in (0..).zip(&mut self) {
                event.index = index;
            }
        }
        self
    }
}

/// Sink that pairs invocations with completions to form operations. The first pairing error is
/// deferred to the end, so that a parse error later in the file takes precedence.
#[derive(Debug)]
pub(crate) struct PairingSink {
    pairing: HistoryBuilder,
    error: Option<HistoryError>,
}

impl PairingSink {
    /// Creates a sink that keeps only the operations on the keys in the shard `share`, or all
    /// operations if `share` is `None`.
    pub(crate) fn for_shard(share: Option<Share>) -> Self {
        PairingSink {
            pairing: HistoryBuilder::for_shard(share.map(KeyShardAssigner::of)),
            error: None,
        }
    }
}

impl EventSink for PairingSink {
    type Output = Result<History, HistoryError>;

    const PAIRS_EVENTS: bool = true;

    fn consume_rows(&mut self, rows: &[EventRow], tables: &InternTables) {
        if self.error.is_none() {
            self.error = rows.iter().find_map(|row| self.pairing.add_event(row, tables).err());
        }
    }

    fn finish(mut self, tables: InternTables, lacks_index: bool) -> Self::Output {
        if let Some(error) = self.error {
            return Err(error);
        }
        if lacks_index {
            self.pairing.renumber_named_events();
        }
        Ok(self.pairing.finish(tables))
    }
}

/// Sink that discards all events and only reports whether any of them lacks an `index` field.
#[derive(Debug)]
pub(crate) struct MissingIndexDetector;

impl EventSink for MissingIndexDetector {
    type Output = bool;

    fn consume_rows(&mut self, _: &[EventRow], _: &InternTables) {}

    fn finish(self, _: InternTables, lacks_index: bool) -> bool {
        lacks_index
    }
}

/// Sink that passes events to a callback, one batch at a time.
pub(crate) struct CallbackSink<'a> {
    pub(crate) take: &'a mut (dyn FnMut(&[Event]) -> ControlFlow<()> + Send),
    /// Whether to replace each event's index with its position in the file.
    pub(crate) renumber: bool,
    pub(crate) events: u64,
    /// Whether the callback has returned `Break`, after which it is not called again.
    pub(crate) is_stopped: bool,
}

impl EventSink for CallbackSink<'_> {
    type Output = ();

    fn consume_rows(&mut self, rows: &[EventRow], tables: &InternTables) {
        if self.is_stopped {
            return;
        }
        let mut events: Vec<Event> = rows.iter().map(|row| tables.resolve_event(row)).collect();
        if self.renumber {
            for (index, event) in (self.events..).zip(&mut events) {
                event.index = index;
            }
        }
        self.events += events.len() as u64;
        self.is_stopped = (self.take)(&events).is_break();
    }

    fn finish(self, _: InternTables, _: bool) {}
}

/// Merges the parsed batches of a history file, and forwards their events to a sink.
#[derive(Debug)]
pub(crate) struct BatchAssembler<S> {
    tables: InternTables,
    sink: S,
    keys: KeyAndErrorExtractor,
    completions: CompletionOnlyDetector,
    origin: i128,
    lacks_index: bool,
    cut_off: Option<Fragment>,
    last_line: u32,
    is_empty: bool,
    has_clients: bool,
    has_unkeyed: bool,
    /// First invocation, `ok` or `fail` by a non-client process. [`Warning::NoClients`] cites it if
    /// the file has no client events.
    first_named_event: Option<EventRow>,
    skipped: SkippedLines,
    unused: UnusedFields,
    clients: Vec<(u64, Arc<str>)>,
    /// Number of events read so far.
    events: usize,
    flagged: Vec<usize>,
    notes: Vec<String>,
    reading: Reading,
}

/// The sink's output and the metadata of a fully read file.
#[derive(Debug)]
pub(crate) struct AssembledFile<W> {
    pub(crate) output: W,
    /// Whether there are client events and all of them have an explicit key.
    pub(crate) is_keyed: bool,
    /// Client names, by process number.
    pub(crate) clients: Vec<(u64, Arc<str>)>,
    /// Positions of the [flagged](crate::history::operation::Operation::is_flagged) events, in ascending order.
    pub(crate) flagged: Vec<usize>,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) unused: UnusedFields,
    /// Warnings about a damaged end of the file.
    pub(crate) damage: Vec<String>,
    /// Warnings that no variant of [`Warning`] can express, as plain text.
    pub(crate) notes: Vec<String>,
    pub(crate) reading: Reading,
    /// Whether the file recorded only completions, and no invocations.
    pub(crate) lacks_invocations: bool,
    /// If so, the process that the file names for each transaction.
    pub(crate) recorded_processes: Vec<u64>,
    /// Excerpt of the first line that was skipped because it is not an event.
    pub(crate) first_skipped: String,
    /// Timestamp in the file that corresponds to event time 0, in nanoseconds.
    pub(crate) origin: i128,
    /// Whether each event has the number of its record in place of a line.
    pub(crate) numbers_records: bool,
    last_line: u32,
}

impl<W> AssembledFile<W> {
    /// Returns all warnings about the file. If the end of the file is damaged, the warning says
    /// that the line after the last event is truncated.
    pub(crate) fn all_warnings(&self) -> Vec<Warning> {
        let is_reported = self.warnings.iter().any(|it| matches!(it, Warning::CutOff { .. }));
        let line = self.last_line.saturating_add(1);
        let end = (!self.damage.is_empty() && !is_reported).then_some(Warning::CutOff { line });
        self.warnings.iter().cloned().chain(end).collect()
    }

    /// Notes the warnings about a damaged end of the file, after which any record may be missing.
    pub(crate) fn record_damage(&mut self, damage: Vec<String>) {
        if !damage.is_empty() {
            self.reading.fragments.push(Fragment::cut_off(self.last_line.saturating_add(1), ""));
        }
        self.damage = damage;
    }
}

impl<S: EventSink> BatchAssembler<S> {
    pub(crate) fn new(
        keys: KeyAndErrorExtractor,
        completions: CompletionOnlyDetector,
        sink: S,
    ) -> Self {
        BatchAssembler {
            tables: InternTables::new(),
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
            skipped: SkippedLines::default(),
            unused: UnusedFields::default(),
            clients: Vec::new(),
            events: 0,
            flagged: Vec::new(),
            notes: Vec::new(),
            reading: Reading::default(),
        }
    }

    /// Adds the next batch of the file.
    pub(crate) fn add_batch(&mut self, batch: EventBatch) {
        let EventBatch {
            mut rows,
            tables,
            lacks_index,
            cut_off,
            clients,
            flagged,
            skipped,
            unused,
            origin,
            notes,
            reading,
            numbers_records: _,
        } = batch;
        self.notes.extend(notes);
        self.reading.merge(&reading);
        self.origin = origin;
        self.flagged.extend(flagged.iter().map(|position| self.events + position));
        self.events += rows.len();
        self.skipped.merge(skipped);
        self.unused.merge(unused);
        self.clients.extend(clients);
        if self.is_empty {
            self.tables = tables;
        } else {
            self.tables.merge(tables, &mut rows);
        }
        rows.iter().for_each(|row| self.update_metadata(row));
        self.lacks_index |= lacks_index;
        self.cut_off = cut_off;
        self.completions.filter_rows(&mut rows, &self.tables);
        self.forward_to_sink(rows);
    }

    fn forward_to_sink(&mut self, mut rows: Vec<EventRow>) {
        self.keys.filter_rows(&mut rows, &self.tables);
        self.unused.record_present_fields(&rows, &self.tables);
        self.sink.consume_rows(&rows, &self.tables);
    }

    fn update_metadata(&mut self, row: &EventRow) {
        self.is_empty = false;
        self.last_line = row.line;
        if row.client().is_some() {
            self.has_clients = true;
            self.has_unkeyed |= row.key == ValueId::NIL;
        } else if self.first_named_event.is_none() && row.kind != EventType::Info {
            self.first_named_event = Some(*row);
        }
    }

    /// Passes any buffered events to the sink, and returns its output. Call this after the last
    /// batch.
    pub(crate) fn finish(mut self) -> Result<AssembledFile<S::Output>, LocatedProblem> {
        if self.is_empty {
            return Err((None, Problem::Empty));
        }
        let (completed, recorded_processes) = self.completions.finish(&mut self.tables);
        let mut notes = std::mem::take(&mut self.notes);
        let lacks_invocations = !completed.is_empty();
        if lacks_invocations {
            notes.push(completion_only::NO_INVOCATIONS_WARNING.to_owned());
            self.lacks_index = true;
            self.clients.clear();
            self.forward_to_sink(completed);
        }
        let buffered = self.keys.finish(&self.tables).map_err(|(line, message)| {
            // The binary format has no line numbers.
            let position = (line > 0).then_some(Position { line, column: None });
            (position, Problem::Keys(message))
        })?;
        self.unused.record_present_fields(&buffered, &self.tables);
        self.sink.consume_rows(&buffered, &self.tables);
        let cut_off = self.cut_off.as_ref().map(|record| Warning::CutOff { line: record.line });
        self.reading.fragments.append(&mut self.skipped.fragments);
        self.reading.fragments.extend(self.cut_off);
        let first_named_event = self.first_named_event.filter(|_| !self.has_clients).map(|row| {
            Warning::NoClients { line: row.line, process: self.tables.resolve_process(row.actor) }
        });
        Ok(AssembledFile {
            output: self.sink.finish(self.tables, self.lacks_index),
            clients: self.clients,
            flagged: self.flagged,
            is_keyed: self.has_clients && !self.has_unkeyed,
            warnings: [self.skipped.warning(), cut_off, first_named_event]
                .into_iter()
                .flatten()
                .collect(),
            unused: self.unused,
            damage: Vec::new(),
            notes,
            reading: self.reading,
            lacks_invocations,
            recorded_processes,
            first_skipped: self.skipped.text,
            origin: self.origin,
            numbers_records: false,
            last_line: self.last_line,
        })
    }
}
