//! Splits JSON or EDN text into records, and separates them from surrounding log lines.
//!
//! A record may span lines, be an element of a list, or follow a prefix such as that of
//! `journalctl`. Other lines are skipped and counted. A line that looks like an event but cannot be
//! parsed is an error.

use super::edn::Edn;
use super::error::{Skipped, count_newlines};
use super::event::EventType;
use super::json::Json;
use super::mapping::{Field, Mapping, member};
use super::syntax::{Cursor, ParseError, ParseErrorKind, Scratch};
use super::value::Value;

/// The notation of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notation {
    Json,
    Edn,
}

/// A record and its position.
pub(super) struct Record {
    pub(super) value: Value,
    pub(super) at: usize,
    pub(super) line: u32,
}

/// The records of a text.
#[derive(Default)]
pub(super) struct Records {
    pub(super) all: Vec<Record>,
    pub(super) skipped: Skipped,
    /// The first record that was skipped because it is not an event.
    pub(super) first_skipped_record: Option<Record>,
    /// Line of a record that is truncated by the end of the text.
    pub(super) cut_off: Option<u32>,
    /// Whether some record spans lines or is inside a list, which may span lines.
    pub(super) spans_lines: bool,
    /// Whether some record is inside a list.
    pub(super) has_list: bool,
}

impl Records {
    /// Returns whether the file is probably not a history: some record was skipped, and none is
    /// clearly an event.
    pub(super) fn lack_events(&self, mapping: &Mapping) -> bool {
        self.first_skipped_record.is_some()
            && !self.all.iter().any(|it| is_event(&it.value, mapping))
    }
}

/// Splits `text`. Without a mapping, every record is kept, whether or not it is an event.
pub(super) fn split(
    text: &str,
    notation: Notation,
    mapping: Option<&Mapping>,
) -> Result<Records, ParseError> {
    let mut splitter = Splitter::new(text, notation, mapping);
    let result = splitter.run(usize::MAX);
    let records = splitter.records;
    match result {
        Err(error) if error.kind != ParseErrorKind::Event => Err(error),
        // If no record is an event, the caller reports an error for the first one.
        Err(error) if !mapping.is_some_and(|mapping| records.lack_events(mapping)) => Err(error),
        _ => Ok(records),
    }
}

/// Returns the first few records of `head`, as far as it can be read.
pub(super) fn sample(head: &str, notation: Notation, mapping: &Mapping) -> Records {
    let mut splitter = Splitter::new(head, notation, Some(mapping));
    // Errors are reported later, when the whole file is parsed.
    let _ = splitter.run(16);
    splitter.records
}

/// Returns whether `record` has fields that identify it as an event or an operation.
pub(super) fn is_event(record: &Value, mapping: &Mapping) -> bool {
    let has = |field| mapping.get(record, field).is_some();
    let kind = mapping.get(record, Field::Type).and_then(|kind| mapping.kind(kind));
    let is_typed = match kind {
        Some(EventType::Invoke) => true,
        Some(EventType::Info) => has(Field::F),
        Some(_) => has(Field::F) || has(Field::Process) || has(Field::Value),
        None => false,
    };
    is_typed || has(Field::Call) && has(Field::F)
}

/// Returns whether `record` was probably meant as an event, so that it must not be skipped.
fn may_be_event(record: &Value, mapping: &Mapping) -> bool {
    let has = |field| mapping.get(record, field).is_some();
    let is_log = || ["msg", "message", "level"].iter().any(|name| member(record, name).is_some());
    has(Field::F)
        || is_event(record, mapping)
        || !is_log() && [Field::Process, Field::Type, Field::Call].into_iter().any(has)
}

/// Returns whether `text` contains the field names of an event, or is the tail of a record whose
/// start is missing.
fn looks_like_event(text: &str, mapping: &Mapping) -> bool {
    let text = text.trim_end().to_ascii_lowercase();
    let names = |field| {
        let name = mapping.field_name(field).to_ascii_lowercase();
        let forms = ["\"_\"", "\"_\\\"", "'_'", ":_ ", " _="];
        forms.iter().any(|form| text.contains(&form.replace('_', &name)))
    };
    let has_type = || {
        let mut words = text.split(|character: char| !character.is_alphanumeric());
        words.any(|word| matches!(word, "invoke" | "ok" | "fail"))
    };
    let fields = [Field::Process, Field::Type, Field::F, Field::Value];
    let is_tail = text.ends_with('}') && !text.contains('{') && text.contains(':');
    let is_row = super::log::is_operation(&text) && has_type() && text.contains('\t');
    is_tail
        || is_row
        || fields.into_iter().filter(|it| names(*it)).count() > 1 && (names(Field::F) || has_type())
}

struct Splitter<'a> {
    text: &'a str,
    notation: Notation,
    mapping: Option<&'a Mapping>,
    scratch: Scratch,
    /// Byte offset up to which lines have been counted, and the line number there.
    counted: (usize, u32),
    records: Records,
}

impl<'a> Splitter<'a> {
    fn new(text: &'a str, notation: Notation, mapping: Option<&'a Mapping>) -> Self {
        let (scratch, records) = (Scratch::new(), Records::default());
        Splitter { text, notation, mapping, scratch, counted: (0, 1), records }
    }

    /// Parses until the text ends or `limit` records have been found.
    fn run(&mut self, limit: usize) -> Result<(), ParseError> {
        let mut at = self.skip_space(0)?;
        while at < self.text.len() && self.records.all.len() < limit {
            let rest = &self.text[at..];
            let end = if self.starts_record(rest) {
                self.record_or_truncated(at)?
            } else if rest.starts_with(['[', '(']) && self.starts_list(at) {
                self.list(at, limit)?
            } else {
                self.other_line(at)?
            };
            at = self.skip_space(end)?;
        }
        Ok(())
    }

    fn skip_space(&mut self, at: usize) -> Result<usize, ParseError> {
        if self.notation == Notation::Json {
            return Ok(self.text.len() - self.text[at..].trim_ascii_start().len());
        }
        let mut edn = Edn::new(self.text, &mut self.scratch);
        edn.cursor.at = at;
        edn.skip(0)?;
        Ok(edn.cursor.at)
    }

    fn starts_record(&self, rest: &str) -> bool {
        let is_tag = |it: char| it.is_ascii_alphanumeric() || matches!(it, '.' | '/' | '-' | '_');
        let tagged = rest.strip_prefix('#').filter(|_| self.notation == Notation::Edn);
        let tagged = tagged.filter(|tag| tag.starts_with(is_tag));
        tagged.map_or(rest, |tag| tag.trim_start_matches(is_tag).trim_start()).starts_with('{')
    }

    fn starts_list(&mut self, at: usize) -> bool {
        self.skip_space(at + 1).is_ok_and(|first| self.starts_record(&self.text[first..]))
    }

    /// Parses the value at `at`, reading no further than `end`. Also returns where it stopped.
    fn parse(&mut self, at: usize, end: usize) -> (Result<Value, ParseError>, usize) {
        self.scratch.items.clear();
        if self.notation == Notation::Json {
            let mut json = Json::new(&self.text[..end], &mut self.scratch);
            json.cursor.at = at;
            return (json.value(0), json.cursor.at);
        }
        let mut edn = Edn::new(&self.text[..end], &mut self.scratch);
        edn.cursor.at = at;
        (edn.form(0), edn.cursor.at)
    }

    fn line(&mut self, at: usize) -> u32 {
        let (before, line) = self.counted;
        self.counted = (at, line.saturating_add(count_newlines(&self.text.as_bytes()[before..at])));
        self.counted.1
    }

    fn record_or_truncated(&mut self, at: usize) -> Result<usize, ParseError> {
        let rest = &self.text[at..];
        match self.parse(at, self.text.len()) {
            (Ok(value), end) => self.keep(value, at, end).map(|()| end),
            (Err(error), end) => {
                let has_ended = error.kind == ParseErrorKind::End
                    || self.notation == Notation::Edn && end == self.text.len();
                let is_last =
                    !rest.ends_with('\n') && !rest.contains("\n{") && !rest.contains("\n#");
                if !has_ended || !is_last {
                    return Err(error);
                }
                self.records.cut_off = Some(self.line(at));
                Ok(self.text.len())
            }
        }
    }

    /// Keeps a record, or counts it as skipped if it is a log message.
    fn keep(&mut self, value: Value, at: usize, end: usize) -> Result<(), ParseError> {
        let record = Record { value, at, line: self.line(at) };
        let text = &self.text[at..end];
        self.records.spans_lines |= text.contains('\n');
        match self.mapping {
            Some(mapping) if !may_be_event(&record.value, mapping) => {
                if looks_like_event(text, mapping) {
                    let message = "it has an event inside another field; extract the events, or \
                                   name their fields, as in --map type=event.type,f=event.f";
                    return Err(ParseError::event(at, message.to_owned()));
                }
                self.records.skipped.add(record.line, text);
                self.records.first_skipped_record.get_or_insert(record);
            }
            _ => self.records.all.push(record),
        }
        Ok(())
    }

    /// Parses the list that starts at offset `open`, and returns its end offset.
    fn list(&mut self, open: usize, limit: usize) -> Result<usize, ParseError> {
        let close = if self.text[open..].starts_with('[') { ']' } else { ')' };
        (self.records.spans_lines, self.records.has_list) = (true, true);
        let mut at = self.skip_space(open + 1)?;
        while !self.text[at..].starts_with(close) {
            let (value, end) = self.parse(at, self.text.len());
            self.keep(value?, at, end)?;
            if self.records.all.len() >= limit {
                return Ok(self.text.len());
            }
            at = self.skip_space(end)?;
            if self.text[at..].starts_with(',') {
                at = self.skip_space(at + 1)?;
            }
        }
        Ok(at + 1)
    }

    /// Handles a line that does not start with a record, and returns the offset at which to
    /// continue.
    fn other_line(&mut self, at: usize) -> Result<usize, ParseError> {
        let rest = &self.text[at..];
        let text = &rest[..rest.find('\n').unwrap_or(rest.len())];
        let end = at + text.len();
        let unexpected = |at| Cursor { text: self.text, at }.expected("`{`");
        let Some(mapping) = self.mapping else { return Err(unexpected(at)) };
        if let Some(zero) = text.find('\0') {
            return Err(unexpected(at + zero));
        }
        let is_comment = text.starts_with("# ") || text.starts_with("#{") || text.starts_with("//");
        // A log prefix may contain braces itself, so try the first few.
        for (start, _) in text.match_indices('{').take(if is_comment { 0 } else { 4 }) {
            if let (Ok(value), stop) = self.parse(at + start, end)
                && is_event(&value, mapping)
                && !text[..start].contains("{\"")
                && !text[..start].contains("{:")
                && !looks_like_event(&text[..start], mapping)
            {
                return self.keep(value, at + start, stop).map(|()| stop);
            }
        }
        let line = self.line(at);
        if !looks_like_event(text, mapping) {
            self.records.skipped.add(line, text);
        } else if end == self.text.len() && text.contains('{') && !text.trim_end().ends_with('}') {
            self.records.cut_off = Some(line);
        } else {
            let message = "this line looks like an event but cannot be read; repair or delete it";
            return Err(Cursor::syntax_error(at, message));
        }
        Ok(end)
    }
}
