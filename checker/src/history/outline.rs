//! Builds the *outline* of a history: everything except the values of its operations.
//!
//! The fast reader of transactions stores values in its own compact form. It leaves everything else
//! to this module, which uses the general reader's pairing and parsers, so that both readers accept
//! the same files and see the same faults and findings. An irregularity gives `None`, and the
//! general reader then reports it.

use std::io::BufRead;
use std::sync::Arc;

use super::event::{Event, EventType, Process};
use super::fields::mapping::Mapping;
use super::format::Format;
use super::formats::detect::HEAD_BYTES;
use super::operation::{History, OpId, Outcome};
use super::pairing::HistoryBuilder;
use super::parsing::edn::EdnParser;
use super::parsing::json::JsonParser;
use super::parsing::syntax::{MAX_ITEMS, ParserBuffers};
use super::read::{Loaded, can_stream_by_line};
use super::rows::batch::{EventRow, InternTables, InternedProcess};
use super::value::Value;
use super::value::intern::{NameId, ValueId};

/// Maximum length of a line, in bytes. A line of this length cannot exceed the general reader's
/// limits.
pub(crate) const MAX_OUTLINED_LINE: usize = MAX_ITEMS;

/// The invocation or completion of a transaction, without its value.
#[derive(Debug)]
pub(crate) struct ClientEvent<'a> {
    pub(crate) process: u64,
    pub(crate) kind: EventType,
    pub(crate) time: Option<u64>,
    pub(crate) has_index: bool,
    pub(crate) node: Option<&'a str>,
    pub(crate) error: Option<Value>,
    pub(crate) line: u32,
}

/// An outline under construction.
#[derive(Debug)]
pub(crate) struct OutlineBuilder {
    format: Format,
    tables: InternTables,
    pairing: HistoryBuilder,
    scratch: ParserBuffers,
    transaction: NameId,
    lacks_index: bool,
}

impl OutlineBuilder {
    /// Starts the outline of the file `name`, which begins with `start`. Returns `None` unless the
    /// file is JSON or EDN with the standard fields.
    pub(crate) fn for_file(start: &[u8], name: &str) -> Option<Self> {
        let head = &start[..start.len().min(HEAD_BYTES)];
        let format = Format::detect(head, name, &Mapping::default()).ok()?;
        let is_supported = match format {
            Format::Jsonl => can_stream_by_line(&String::from_utf8_lossy(head)),
            format => matches!(format, Format::Json | Format::Edn),
        };
        let mut tables = InternTables::new();
        let transaction = tables.names.intern(&Arc::from("txn"));
        let (pairing, scratch) = (HistoryBuilder::default(), ParserBuffers::new());
        let lacks_index = false;
        is_supported.then_some(OutlineBuilder {
            format,
            tables,
            pairing,
            scratch,
            transaction,
            lacks_index,
        })
    }

    pub(crate) fn format(&self) -> Format {
        self.format
    }

    /// Adds the event of a client. Returns `None` if it does not pair with the earlier events.
    #[inline]
    pub(crate) fn add_client_event(&mut self, event: &ClientEvent<'_>) -> Option<()> {
        let InternTables { names, values } = &mut self.tables;
        let row = EventRow {
            index: 0,
            time: event.time,
            actor: InternedProcess::Client(event.process),
            kind: event.kind,
            f: self.transaction,
            node: event.node.map(|node| names.intern(&self.scratch.cached_string(node))),
            key: ValueId::NIL,
            value: ValueId::NIL,
            error: event.error.as_ref().map_or(ValueId::NIL, |error| values.intern(error)),
            line: event.line,
        };
        self.lacks_index |= !event.has_index;
        self.pairing.add_event(&row, &self.tables).ok()
    }

    /// Adds the event at the start of `text`, and returns its length in bytes. Returns `None`
    /// unless it is the event of a named process, such as a fault or a finding.
    pub(crate) fn add_named_event(&mut self, text: &[u8], line: u32) -> Option<usize> {
        let (event, has_index, length) = parse_event(text, self.format, line, &mut self.scratch)?;
        let Process::Named(_) = event.process else { return None };
        self.lacks_index |= !has_index;
        let row = self.tables.intern_event(&event);
        self.pairing.add_event(&row, &self.tables).ok().map(|()| length)
    }

    /// Parses the value of an event's field at the start of `text`. Also returns its length in bytes.
    pub(crate) fn parse_value(&mut self, text: &[u8]) -> Option<(Value, usize)> {
        let text = str::from_utf8(text).ok()?;
        if self.format == Format::Edn {
            let mut parser = EdnParser::new(text, &mut self.scratch);
            Some((parser.parse_form(1).ok()?, parser.cursor.at))
        } else {
            let mut parser = JsonParser::new(text, &mut self.scratch);
            Some((parser.parse_value(1).ok()?, parser.cursor.at))
        }
    }

    /// Returns the outline, in which every input and output is `nil`.
    pub(crate) fn finish(mut self) -> Loaded {
        if self.lacks_index {
            self.pairing.renumber_named_events();
        }
        let history = self.pairing.finish(self.tables);
        Loaded { history, format: self.format, warnings: Vec::new() }
    }
}

/// Parses the event at the start of `text`. Also returns whether it has an index, and its length in
/// bytes.
fn parse_event(
    text: &[u8],
    format: Format,
    line: u32,
    scratch: &mut ParserBuffers,
) -> Option<(Event, bool, usize)> {
    let text = str::from_utf8(text).ok()?;
    let (fields, length) = if format == Format::Edn {
        let mut parser = EdnParser::new(text, scratch);
        (parser.parse_event().ok()?, parser.cursor.at)
    } else {
        let mut parser = JsonParser::new(text, scratch);
        (parser.parse_event().ok()?, parser.cursor.at)
    };
    let (event, has_index) = fields.finish(line).ok()?;
    Some((event, has_index, length))
}

impl History {
    /// Fills in the inputs and outputs of the operations `ids` of an outline, from the `file` that
    /// it was built from. Returns `None` if those lines can no longer be read.
    pub(crate) fn restore_values(
        &mut self,
        ids: &[OpId],
        mut file: impl BufRead,
        format: Format,
    ) -> Option<()> {
        let mut wanted = Vec::new();
        for operation in ids.iter().map(|id| self.operation(*id)) {
            let completion =
                operation.return_place().filter(|_| operation.outcome() != Outcome::Info);
            let places = [operation.call_place()].into_iter().chain(completion);
            wanted.extend(places.map(|place| (place.line, operation.id().0 as usize)));
        }
        wanted.sort_unstable();
        let (mut next_line, mut text, mut scratch) = (1, Vec::new(), ParserBuffers::new());
        for (line, operation) in wanted {
            (next_line..line).try_for_each(|_| file.skip_until(b'\n').ok().map(drop))?;
            next_line = line + 1;
            text.clear();
            file.read_until(b'\n', &mut text).ok()?;
            let start = memchr::memchr(b'{', &text)?;
            let (event, ..) = parse_event(&text[start..], format, line, &mut scratch)?;
            let column = match event.kind {
                EventType::Invoke => &mut self.columns.input,
                _ => &mut self.columns.output,
            };
            column[operation] = self.values.intern(&event.value);
        }
        Some(())
    }
}
