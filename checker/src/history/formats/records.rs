//! Splits JSON or EDN text into records, and separates them from surrounding log lines.
//!
//! A record may span lines, be an element of a list, or follow a prefix such as that of
//! `journalctl`. Other lines are skipped and counted. A line that looks like an event but cannot be
//! parsed is an error.

use crate::history::error::{SkippedLines, count_newlines};
use crate::history::event::EventType;
use crate::history::fields::fragment::Fragment;
use crate::history::fields::mapping::{Mapping, RecordField, find_member};
use crate::history::formats::mapped_reader::RecordReader;
use crate::history::parsing::edn::EdnParser;
use crate::history::parsing::json::JsonParser;
use crate::history::parsing::syntax::{Cursor, ParseError, ParseErrorKind, ParserBuffers};
use crate::history::value::Value;

/// The syntax in which records are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordSyntax {
    Json,
    Edn,
}

/// A parsed JSON object or EDN map, with its byte offset and line number.
pub(crate) struct ParsedRecord {
    pub(crate) value: Value,
    pub(crate) at: usize,
    pub(crate) line: u32,
}

/// The records that were parsed from a text, and what was skipped.
#[derive(Default)]
pub(crate) struct ParsedRecords {
    /// The records, unless they were passed to a reader.
    pub(crate) all: Vec<ParsedRecord>,
    /// Whether any record was kept, and whether any is clearly an event.
    pub(crate) has_record: bool,
    pub(crate) has_event: bool,
    pub(crate) skipped: SkippedLines,
    /// The first record that was skipped because it is not an event.
    pub(crate) first_skipped_record: Option<ParsedRecord>,
    /// The last record, if the text ends in the middle of it.
    pub(crate) cut_off: Option<Fragment>,
    /// Whether some record spans lines or is inside a list, which may span lines.
    pub(crate) spans_lines: bool,
    /// Whether some record is inside a list.
    pub(crate) has_list: bool,
}

impl ParsedRecords {
    /// Returns whether the file is probably not a history: some record was skipped, and none is
    /// clearly an event.
    pub(crate) fn is_probably_not_a_history(&self) -> bool {
        self.first_skipped_record.is_some() && !self.has_event
    }
}

/// Splits `text` into records. If `mapping` is `None`, every record is kept, whether or not it is
/// an event.
pub(crate) fn split_records(
    text: &str,
    notation: RecordSyntax,
    mapping: Option<&Mapping>,
) -> Result<ParsedRecords, ParseError> {
    RecordSplitter::new(text, notation, mapping).parse_all()
}

/// Passes each record of `text` to `reader` as soon as it is parsed, and returns what was skipped.
pub(crate) fn stream_records(
    text: &str,
    notation: RecordSyntax,
    reader: &mut RecordReader<'_>,
) -> Result<ParsedRecords, ParseError> {
    let splitter = RecordSplitter::new(text, notation, Some(reader.mapping));
    RecordSplitter { reader: Some(reader), ..splitter }.parse_all()
}

/// Like [`stream_records`], but passes the value of each JSON record to `take`.
pub(crate) fn for_each_json_record(
    text: &str,
    mapping: &Mapping,
    take: &mut dyn FnMut(ParsedRecord),
) -> Result<ParsedRecords, ParseError> {
    RecordSplitter {
        take: Some(take),
        ..RecordSplitter::new(text, RecordSyntax::Json, Some(mapping))
    }
    .parse_all()
}

/// Returns the JSON object that begins at the first brace of `text`, if there is one.
pub(crate) fn first_json_record(text: &str) -> Option<Value> {
    let mut splitter = RecordSplitter::new(text, RecordSyntax::Json, None);
    splitter.parse_value_at(text.find('{')?, text.len()).0.ok()
}

/// Returns the first few records of `head`, the start of a file, for format detection. Parsing
/// stops at the first error.
pub(crate) fn sample_records(
    head: &str,
    notation: RecordSyntax,
    mapping: &Mapping,
) -> ParsedRecords {
    let mut splitter = RecordSplitter::new(head, notation, Some(mapping));
    // Errors are reported later, when the whole file is parsed.
    let _ = splitter.parse_records(16);
    splitter.records
}

/// Returns whether the records of `text` are whole operations: some has a `call`, whether or not that
/// is a readable time, and none is an invocation. Only the first records are examined.
pub(crate) fn has_whole_operations(text: &str, syntax: RecordSyntax) -> bool {
    let mapping = Mapping::default();
    let is_invocation =
        |record: &ParsedRecord| mapping.event_type(&record.value) == Some(EventType::Invoke);
    let has_call = |record: &ParsedRecord| mapping.get(&record.value, RecordField::Call).is_some();
    // The events of the nemesis may come first.
    for count in [16, 1024] {
        let mut splitter = RecordSplitter::new(text, syntax, Some(&mapping));
        let _ = splitter.parse_records(count);
        if splitter.records.all.iter().any(is_invocation) {
            return false;
        } else if splitter.records.all.iter().any(has_call) {
            return true;
        }
    }
    false
}

/// Returns whether `record` has fields that identify it as an event or an operation.
pub(crate) fn is_event(record: &Value, mapping: &Mapping) -> bool {
    let has = |field| mapping.get(record, field).is_some();
    let is_typed = match mapping.event_type(record) {
        Some(EventType::Invoke) => true,
        Some(EventType::Info) => has(RecordField::F),
        Some(_) => has(RecordField::F) || has(RecordField::Process) || has(RecordField::Value),
        None => false,
    };
    is_typed || (has(RecordField::Call) || has(RecordField::CallId)) && has(RecordField::F)
}

/// Returns whether `record` was probably meant as an event, so that it must not be skipped.
fn may_be_event(record: &Value, mapping: &Mapping) -> bool {
    let has = |field| mapping.get(record, field).is_some();
    let is_log =
        || ["msg", "message", "level"].iter().any(|name| find_member(record, name).is_some());
    // A marker or a header may have a type too, but not that of a completed operation.
    let is_completion = matches!(mapping.event_type(record), Some(EventType::Ok | EventType::Fail));
    has(RecordField::F)
        || is_event(record, mapping)
        || !is_log() && (is_completion || has(RecordField::Process) || has(RecordField::Call))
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
    let fields = [RecordField::Process, RecordField::Type, RecordField::F, RecordField::Value];
    let is_tail = text.ends_with('}') && !text.contains('{') && text.contains(':');
    let is_row = crate::history::formats::jepsen_log::is_operation(&text)
        && has_type()
        && text.contains('\t');
    is_tail
        || is_row
        || fields.into_iter().filter(|it| names(*it)).count() > 1
            && (names(RecordField::F) || has_type())
}

struct RecordSplitter<'a, 'm> {
    text: &'a str,
    notation: RecordSyntax,
    mapping: Option<&'a Mapping>,
    /// The reader or the function that takes the records. Without either, they are collected.
    reader: Option<&'a mut RecordReader<'m>>,
    take: Option<&'a mut dyn FnMut(ParsedRecord)>,
    scratch: ParserBuffers,
    /// Byte offset up to which lines have been counted, and the line number there.
    counted: (usize, u32),
    records: ParsedRecords,
}

impl<'a> RecordSplitter<'a, '_> {
    fn new(text: &'a str, notation: RecordSyntax, mapping: Option<&'a Mapping>) -> Self {
        let (scratch, records) = (ParserBuffers::new(), ParsedRecords::default());
        RecordSplitter {
            text,
            notation,
            mapping,
            reader: None,
            take: None,
            scratch,
            counted: (0, 1),
            records,
        }
    }

    fn parse_all(mut self) -> Result<ParsedRecords, ParseError> {
        match self.parse_records(usize::MAX) {
            // If no record is an event, ignore this parse error. The caller then reports why the
            // first record is not an event, which is more helpful.
            Err(error)
                if error.kind != ParseErrorKind::Event
                    || !self.records.is_probably_not_a_history() =>
            {
                Err(error)
            }
            _ => Ok(self.records),
        }
    }

    /// Lets the reader take the JSON record at `at` without building its value, and returns its end.
    /// That is possible once the text is known to hold events.
    fn stream_record(&mut self, at: usize) -> Option<usize> {
        if self.notation != RecordSyntax::Json || !self.records.has_event {
            return None;
        }
        let line = self.line_number_at(at);
        self.scratch.items.clear();
        let mut json = JsonParser::new(self.text, &mut self.scratch);
        json.cursor.at = at;
        self.reader.as_mut()?.try_read_json(&mut json, line).then_some(json.cursor.at)
    }

    /// Parses until the text ends or `limit` records have been found.
    fn parse_records(&mut self, limit: usize) -> Result<(), ParseError> {
        let mut at = self.skip_space(0)?;
        while at < self.text.len() && self.records.all.len() < limit {
            let rest = &self.text[at..];
            let end = if self.starts_record(rest) {
                self.parse_record(at)?
            } else if rest.starts_with(['[', '(']) && self.starts_list(at) {
                self.parse_list(at, limit)?
            } else {
                self.parse_non_record_line(at)?
            };
            at = self.skip_space(end)?;
        }
        Ok(())
    }

    fn skip_space(&mut self, at: usize) -> Result<usize, ParseError> {
        if self.notation == RecordSyntax::Json {
            return Ok(self.text.len() - self.text[at..].trim_ascii_start().len());
        }
        let mut edn = EdnParser::new(self.text, &mut self.scratch);
        edn.cursor.at = at;
        edn.skip_ignored(0)?;
        Ok(edn.cursor.at)
    }

    fn starts_record(&self, rest: &str) -> bool {
        let is_tag = |it: char| it.is_ascii_alphanumeric() || matches!(it, '.' | '/' | '-' | '_');
        let tagged = rest.strip_prefix('#').filter(|_| self.notation == RecordSyntax::Edn);
        let tagged = tagged.filter(|tag| tag.starts_with(is_tag));
        tagged.map_or(rest, |tag| tag.trim_start_matches(is_tag).trim_start()).starts_with('{')
    }

    fn starts_list(&mut self, at: usize) -> bool {
        self.skip_space(at + 1).is_ok_and(|first| self.starts_record(&self.text[first..]))
    }

    /// Parses the value at byte offset `at`, reading no further than `end`. Also returns the offset
    /// at which parsing stopped.
    fn parse_value_at(&mut self, at: usize, end: usize) -> (Result<Value, ParseError>, usize) {
        self.scratch.items.clear();
        if self.notation == RecordSyntax::Json {
            let mut json = JsonParser::new(&self.text[..end], &mut self.scratch);
            json.cursor.at = at;
            return (json.parse_value(0), json.cursor.at);
        }
        let mut edn = EdnParser::new(&self.text[..end], &mut self.scratch);
        edn.cursor.at = at;
        (edn.parse_form(0), edn.cursor.at)
    }

    fn line_number_at(&mut self, at: usize) -> u32 {
        let (before, line) = self.counted;
        self.counted = (at, line.saturating_add(count_newlines(&self.text.as_bytes()[before..at])));
        self.counted.1
    }

    fn parse_record(&mut self, at: usize) -> Result<usize, ParseError> {
        if let Some(end) = self.stream_record(at) {
            return Ok(end);
        }
        let rest = &self.text[at..];
        match self.parse_value_at(at, self.text.len()) {
            (Ok(value), end) => self.keep_or_skip_record(value, at, end).map(|()| end),
            (Err(error), end) => {
                let has_ended = error.kind == ParseErrorKind::End
                    || self.notation == RecordSyntax::Edn && end == self.text.len();
                let is_last =
                    !rest.ends_with('\n') && !rest.contains("\n{") && !rest.contains("\n#");
                if !has_ended || !is_last {
                    return Err(error);
                }
                self.records.cut_off = Some(Fragment::cut_off(self.line_number_at(at), rest));
                Ok(self.text.len())
            }
        }
    }

    /// Keeps a record, or counts it as skipped if it is a log message.
    fn keep_or_skip_record(
        &mut self,
        value: Value,
        at: usize,
        end: usize,
    ) -> Result<(), ParseError> {
        let record = ParsedRecord { value, at, line: self.line_number_at(at) };
        let text = &self.text[at..end];
        self.records.spans_lines |= text.contains('\n');
        if let Some(reader) = self.reader.as_mut().filter(|_| !self.records.has_event) {
            reader.sample(&record.value);
        }
        match self.mapping {
            Some(mapping) if !may_be_event(&record.value, mapping) => {
                if looks_like_event(text, mapping) {
                    let message = "the event is nested inside a field of the record; extract the \
                                   events, or name their fields, as in --map \
                                   type=event.type,f=event.f";
                    return Err(ParseError::invalid_event(at, message.to_owned()));
                }
                self.records.skipped.record_line(record.line, text);
                self.records.first_skipped_record.get_or_insert(record);
            }
            mapping => {
                self.records.has_record = true;
                self.records.has_event = self.records.has_event
                    || mapping.is_some_and(|mapping| is_event(&record.value, mapping));
                match (&mut self.reader, &mut self.take) {
                    (Some(reader), _) => reader.read_parsed(&record),
                    (None, Some(take)) => take(record),
                    (None, None) => self.records.all.push(record),
                }
            }
        }
        Ok(())
    }

    /// Parses the list that starts at offset `open`, and returns its end offset.
    fn parse_list(&mut self, open: usize, limit: usize) -> Result<usize, ParseError> {
        let close = if self.text[open..].starts_with('[') { ']' } else { ')' };
        (self.records.spans_lines, self.records.has_list) = (true, true);
        let mut at = self.skip_space(open + 1)?;
        while !self.text[at..].starts_with(close) {
            let end = if let Some(end) = self.stream_record(at) {
                end
            } else {
                let (value, end) = self.parse_value_at(at, self.text.len());
                self.keep_or_skip_record(value?, at, end)?;
                end
            };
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
    fn parse_non_record_line(&mut self, at: usize) -> Result<usize, ParseError> {
        let rest = &self.text[at..];
        let text = &rest[..rest.find('\n').unwrap_or(rest.len())];
        let end = at + text.len();
        let unexpected = |at| Cursor { text: self.text, at }.expected_error("`{`");
        let Some(mapping) = self.mapping else { return Err(unexpected(at)) };
        if let Some(zero) = text.find('\0') {
            return Err(unexpected(at + zero));
        }
        let is_comment = text.starts_with("# ") || text.starts_with("#{") || text.starts_with("//");
        // A log prefix before the event may itself contain braces, so try each of the first few
        // opening braces.
        for (start, _) in text.match_indices('{').take(if is_comment { 0 } else { 4 }) {
            if let (Ok(value), stop) = self.parse_value_at(at + start, end)
                && is_event(&value, mapping)
                && !text[..start].contains("{\"")
                && !text[..start].contains("{:")
                && !looks_like_event(&text[..start], mapping)
            {
                return self.keep_or_skip_record(value, at + start, stop).map(|()| stop);
            }
        }
        let line = self.line_number_at(at);
        if !looks_like_event(text, mapping) {
            self.records.skipped.record_line(line, text);
        } else if end == self.text.len() && text.contains('{') && !text.trim_end().ends_with('}') {
            self.records.cut_off = Some(Fragment::cut_off(line, text));
        } else {
            let message = "this line looks like an event but cannot be read; repair or delete it";
            return Err(Cursor::syntax_error(at, message));
        }
        Ok(end)
    }
}
