//! Reader for Jepsen's human-readable logs, which have one event per line.
//!
//! A line of `history.txt` is `process type f value [error]` in EDN, separated by tabs or spaces.
//! `jepsen.log` has the same after a time, a thread and `jepsen.util:`, mixed with other log lines.
//! Porcupine's etcd recordings are such logs from 2014, with the prefix `INFO  jepsen.util - `.
//! Events have no time or index, so line order is event order.

use super::mapped_reader::RecordReader;
use crate::history::error::Warning;
use crate::history::event::{Event, EventType, Process};
use crate::history::fields::fragment::Fragment;
use crate::history::fields::mapping::Mapping;
use crate::history::formats::records::{ParsedRecord, ParsedRecords};
use crate::history::parsing::edn::EdnParser;
use crate::history::parsing::syntax::{Cursor, ParseError, ParserBuffers};
use crate::history::rows::batch::EventBatch;
use crate::history::rows::event_builder::EventBuilder;
use crate::history::value::Value;
use crate::history::value::number::integer_value;

/// Prefix of every event in Porcupine's etcd recordings.
const ETCD_PREFIX: &str = "INFO  jepsen.util - ";
/// Logger names that directly precede an event.
const EVENT_LOGGERS: [&str; 4] =
    ["jepsen.util - ", "jepsen.util: ", "jepsen.print - ", "jepsen.print: "];
const LOG_LEVELS: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

/// Classification of a log line.
enum LogLine<'a> {
    Blank,
    /// A line that holds an event. The fields are the event's byte offset in the line, and its
    /// text.
    Operation(usize, &'a str),
    /// A log message from another component.
    Message,
    /// Unrecognised text, or the continuation of a multi-line message.
    Other,
}

impl<'a> LogLine<'a> {
    fn classify(line: &'a str) -> Self {
        if line.is_empty() {
            return LogLine::Blank;
        }
        // A substring search has a high setup cost. Every logger name contains a `j`, so skip the
        // search for lines without one, such as most lines of `history.txt`.
        let loggers =
            if memchr::memchr(b'j', line.as_bytes()).is_some() { &EVENT_LOGGERS[..] } else { &[] };
        let logged = loggers.iter().find_map(|logger| Some(line.find(logger)? + logger.len()));
        let (start, rest) = (logged.unwrap_or(0), &line[logged.unwrap_or(0)..]);
        if is_operation(rest) {
            return LogLine::Operation(start, rest);
        }
        // The prefix of `journalctl` ends with a process id.
        if let Some((prefix, rest)) = line.split_once("]: ")
            && rest.contains('\t')
            && is_operation(rest)
        {
            return LogLine::Operation(prefix.len() + "]: ".len(), rest);
        }
        let mut words = line.split_ascii_whitespace().take(4);
        if logged.is_none() && words.any(|word| LOG_LEVELS.contains(&word)) {
            return LogLine::Message;
        }
        LogLine::Other
    }
}

/// Returns whether `line` starts with a process and a type, such as `3 :invoke`, `:nemesis :info`
/// or `3 invoke`.
pub(crate) fn is_operation(line: &str) -> bool {
    let mut words = line.split_ascii_whitespace();
    let (process, kind) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let is_client = process.bytes().all(|byte| byte.is_ascii_digit());
    // `:type :invoke` is a line of a multi-line EDN map, not a named process.
    let is_named = process.starts_with(':') && process != ":type";
    match kind.strip_prefix(':') {
        Some(kind) => EventType::from_any_case(kind).is_some() && (is_client || is_named),
        // A line such as `12 INFO started` is a log message, although it looks like an `info` event
        // of process 12.
        None => {
            EventType::from_any_case(kind).is_some()
                && is_client
                && (kind != "INFO" || line.contains('\t'))
        }
    }
}

/// Returns whether `line` has an event type among its first words or columns, which suggests a
/// damaged event.
fn looks_like_operation(line: &str) -> bool {
    let is_type = |word: &str| matches!(word, ":invoke" | ":ok" | ":fail" | ":info" | "invoke");
    let is_column = |cell: &str| EventType::from_word(cell).is_some();
    line.split_ascii_whitespace().take(2).any(is_type)
        || line.split('\t').skip(1).any(|cell| is_type(cell) || is_column(cell))
}

/// Detects a Jepsen log from `head`, the start of a file. Returns `Some(true)` for one of
/// Porcupine's etcd recordings, `Some(false)` for any other log, and `None` otherwise.
pub(crate) fn detect_log(head: &str) -> Option<bool> {
    let is_operation =
        |line: &&str| matches!(LogLine::classify(line.trim_end()), LogLine::Operation(..));
    head.lines().find(is_operation).map(|line| line.starts_with(ETCD_PREFIX))
}

/// Parses a whole log and returns its events and any warnings.
pub(crate) fn read_log(text: &str) -> Result<(EventBatch, Vec<Warning>), ParseError> {
    let mut batch = EventBatch::with_capacity(0);
    let mut scratch = ParserBuffers::new();
    let mut first_unrecognised = None;
    let mut in_message = false;
    let mut offset = 0;
    for (number, line) in (1u32..).zip(text.split_inclusive('\n')) {
        let is_terminated = line.ends_with('\n');
        let content = line.trim_end();
        let is_message = match LogLine::classify(content) {
            LogLine::Blank => in_message,
            LogLine::Operation(start, operation) => {
                match read_operation(operation, number, is_terminated, &mut scratch) {
                    Ok(event) => batch.push(event),
                    Err(_) if !is_terminated => batch.cut_off = Some(Fragment::cut_off(number, "")),
                    Err(error) => return Err(error.offset_by(offset + start)),
                }
                // Without a newline, a trailing number may have lost digits. A closing bracket or
                // quote shows that the value is complete.
                let is_closed = content.ends_with([']', ')', '}', '"']);
                let is_complete = is_terminated || is_closed || batch.cut_off.is_some();
                let last_word = content.split_whitespace().last().filter(|_| !is_complete);
                batch.reading.open_end = last_word.map(|word| (number, word.to_owned()));
                false
            }
            LogLine::Message => true,
            LogLine::Other if in_message => true,
            LogLine::Other if !is_terminated => {
                batch.cut_off = Some(Fragment::cut_off(number, ""));
                false
            }
            LogLine::Other if looks_like_operation(content) || content.contains('\0') => {
                return Err(expected_operation_error(offset));
            }
            // An unrecognised line is probably the rest of a multi-line error, or the output of a
            // test runner.
            LogLine::Other => {
                first_unrecognised.get_or_insert(offset);
                batch.skipped.record_line(number, content);
                false
            }
        };
        if is_message && !content.is_empty() {
            batch.skipped.record_line(number, content);
        }
        in_message = is_message;
        offset += line.len();
    }
    match first_unrecognised {
        Some(at) if batch.rows.iter().all(|row| row.kind != EventType::Invoke) => {
            Err(expected_operation_error(at))
        }
        _ => Ok((batch, Vec::new())),
    }
}

/// Reads a whole file, and applies `mapping` to the columns `process`, `type`, `f`, `value` and
/// `error`.
pub(crate) fn read_mapped(
    text: &str,
    mapping: &Mapping,
) -> Result<(EventBatch, Vec<Warning>), ParseError> {
    let (EventBatch { rows, tables, skipped, cut_off, .. }, mut warnings) = read_log(text)?;
    let ends = memchr::memchr_iter(b'\n', text.as_bytes());
    let starts: Vec<usize> = std::iter::once(0).chain(ends.map(|end| end + 1)).collect();
    let record = |event: Event| {
        let process = match event.process {
            Process::Client(number) => integer_value(number.into()),
            Process::Named(name) => Value::Text(name),
        };
        let fields = [
            ("process", process),
            ("type", Value::text(event.kind.as_str())),
            ("f", Value::Text(event.f)),
            ("value", event.value),
            ("error", event.error.unwrap_or_default()),
        ];
        let value = Value::map(fields.map(|(name, value)| (Value::text(name), value)));
        ParsedRecord { value, at: starts[event.line as usize - 1], line: event.line }
    };
    let mut reader = RecordReader::new(mapping);
    rows.iter().for_each(|row| reader.read_parsed(&record(tables.resolve_event(row))));
    let (batch, more) =
        reader.finish(ParsedRecords { skipped, cut_off, ..ParsedRecords::default() })?;
    warnings.extend(more);
    Ok((batch, warnings))
}

fn expected_operation_error(at: usize) -> ParseError {
    Cursor::syntax_error(at, "expected a process, a type, an f and a value, separated by spaces")
}

/// Parses one event. The returned flag states whether the event has an index, which is never the
/// case in a log.
fn read_operation(
    text: &str,
    line: u32,
    is_complete: bool,
    scratch: &mut ParserBuffers,
) -> Result<(Event, bool), ParseError> {
    let mut draft = EventBuilder::default();
    let mut edn = EdnParser::new(text, scratch);
    for name in ["process", "type", "f", "value"] {
        edn.skip_ignored(1)?;
        let start = edn.cursor.at;
        let is_omitted = is_complete && name == "value" && edn.cursor.peek().is_none();
        let value = if is_omitted { Value::Nil } else { edn.parse_form(1)? };
        draft
            .set_field(name, value)
            .map_err(|message| ParseError::invalid_event(start, message))?;
    }
    edn.skip_ignored(1)?;
    let end = edn.cursor.at;
    let rest = &text[end..];
    if !rest.is_empty() {
        draft
            .set_field("error", parse_error_column(rest, scratch))
            .map_err(|message| ParseError::invalid_event(0, message))?;
    }
    let (event, has_index) =
        draft.finish(line).map_err(|message| ParseError::invalid_event(0, message))?;
    let is_call = event.kind == EventType::Invoke && matches!(event.process, Process::Client(_));
    if is_call && !rest.is_empty() {
        let message = "an invocation has a fifth column, after process, type, f and value; if the \
                       file has different columns, name them in a header line: process, type, f, \
                       key, value";
        return Err(ParseError::invalid_event(end, message.to_owned()));
    }
    Ok((event, has_index))
}

/// Parses the error column as an EDN form, falling back to plain text.
fn parse_error_column(rest: &str, scratch: &mut ParserBuffers) -> Value {
    let mut edn = EdnParser::new(rest, scratch);
    match edn.parse_form(1) {
        Ok(form) if edn.cursor.at == rest.len() => form,
        _ => Value::text(rest),
    }
}
