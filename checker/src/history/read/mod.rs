//! Entry points for reading a history in any supported format, as events or directly as operations.
//!
//! The readers accept UTF-8 and marked UTF-16, field names in any letter case, indented JSON, and a prefix
//! before each event, as `journalctl` adds. In CSV, `TRUE` and `FALSE` are booleans.

pub(crate) mod batch_assembler;
pub mod decode;

use std::io::{self, Read};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use super::error::{LocatedProblem, Position, Problem, ReadError, Warning};
use super::event::{Event, EventType};
use super::fields::mapping::{Mapping, RecordField};
use super::format::Format;
use super::formats::completion_only::CompletionOnlyDetector;
use super::formats::detect::HEAD_BYTES;
use super::formats::independent_keys::KeyAndErrorExtractor;
use super::formats::records;
use super::formats::records::{ParsedRecord, RecordSyntax};
use super::formats::whole_text::{Interpretation, parse_text};
use super::formats::{jsonl, rash};
use super::key_shard::Share;
use super::loading::rotated::Rotated;
use super::operation::History;
use super::pairing::HistoryError;
use super::read::batch_assembler::{
    AssembledFile, BatchAssembler, CallbackSink, EventSink, MissingIndexDetector, PairingSink,
};
use super::read::decode::{TruncationFlags, decode_stream, read_into_memory};
use super::records::numbering::{
    in_records, is_one_line, problem_in_record, record_at, with_record_number,
};
use super::rows::reading::{Reading, Rule};
use super::rows::unused_fields::UnusedFields;
use super::value::Value;

/// The raw events that were read from a history file, with the file's format and any warnings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recording {
    /// All events, in the order of the file.
    pub events: Vec<Event>,
    /// The format of the file.
    pub format: Format,
    /// Problems that did not prevent reading the file.
    pub warnings: Vec<Warning>,
}

/// A history of operations that was loaded from a file, with the file's format and any warnings.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The history, with invocations and completions paired into operations.
    pub history: History,
    /// The format of the file.
    pub format: Format,
    /// Problems that did not prevent reading the file.
    pub warnings: Vec<Warning>,
}

/// Error from loading a history.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The file could not be read or parsed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The events do not form a well-formed history.
    #[error("{file}: {error}")]
    History {
        /// The file's name, as it was given.
        file: String,
        /// The reason why the events are ill-formed. The error's message already includes it, so
        /// `source` does not return it.
        error: HistoryError,
    },
}

/// Options for reading a history.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadOptions {
    /// The file format. `None` detects it from the content.
    pub format: Option<Format>,
    /// Whether the values of client events are `[key value]` pairs, as in Jepsen's `independent`
    /// tests.
    ///
    /// `None` detects this. Values then count as pairs if every invocation is a pair, every result
    /// has its invocation's key, each `cas` holds a nested pair, and some read is invoked with
    /// `[key nil]`, which never happens with a single object.
    pub keyed: Option<bool>,
    /// The shard of keys whose operations are loaded, or `None` for all keys. It is ignored when
    /// reading raw events.
    pub share: Option<Share>,
}

impl ReadOptions {
    /// Returns whether these are the options for reading a history that is still being written:
    /// JSON Lines, with no `[key value]` pairs.
    fn is_for_growing_file(self) -> bool {
        (self.format, self.keyed) == (Some(Format::Jsonl), Some(false))
    }
}

/// Reads the operations of a file without holding all its events in memory. Prefer this for large
/// histories, and whenever the events are not needed.
///
/// JSON Lines and the binary format are streamed. Other formats need memory for the whole file,
/// and for one compact row per event.
///
/// # Errors
///
/// [`LoadError::Read`] as for `read_file_with`, and [`LoadError::History`] as for
/// [`History::from_events`].
pub fn load_file(path: &Path, options: ReadOptions) -> Result<Loaded, LoadError> {
    let name = path.display().to_string();
    load_reader(open_history_file(path, &name)?, &name, options)
}

/// Like [`load_file`], for a user's model in Rust.
pub(crate) fn load_for_typed_model(path: &Path) -> Result<Loaded, LoadError> {
    let name = path.display().to_string();
    let mut file = open_history_file(path, &name)?;
    let interpretation = Interpretation { keeps_delete_results: true, ..Interpretation::default() };
    load_interpreted(&mut file, &name, ReadOptions::default(), interpretation)
}

/// Reads the operations of a stream. `name` is used in messages, and its extension is a fallback
/// for format detection.
///
/// # Errors
///
/// See [`load_file`].
pub fn load_reader(
    mut stream: impl Read + Send,
    name: &str,
    options: ReadOptions,
) -> Result<Loaded, LoadError> {
    load_interpreted(&mut stream, name, options, Interpretation::default())
}

/// Reads the operations of a stream, translating its field names with `map`.
///
/// # Errors
///
/// See [`load_file`].
pub fn load_mapped(
    mut stream: impl Read + Send,
    name: &str,
    options: ReadOptions,
    map: &Mapping,
) -> Result<Loaded, LoadError> {
    load_interpreted(&mut stream, name, options, Interpretation::of(Some(map)))
}

/// Reads the operations of a stream, as [`load_reader`] or [`load_mapped`] does.
pub(crate) fn load_interpreted(
    stream: &mut (dyn Read + Send),
    name: &str,
    options: ReadOptions,
    interpretation: Interpretation<'_>,
) -> Result<Loaded, LoadError> {
    let operations = PairingSink::for_shard(options.share);
    let (assembled, format) = read_into_sink(stream, name, options, interpretation, operations)?;
    reject_misnamed_fields(&assembled, name)?;
    let mut history = assembled.output.map_err(|error| match assembled.numbers_records {
        true => with_file_name(name, (None, Problem::Event(in_records(&error.to_string())))).into(),
        false => LoadError::History { file: name.to_owned(), error },
    })?;
    history.name_clients(assembled.clients);
    history.time_origin = assembled.origin;
    (history.unused, history.numbers_records) = (assembled.unused, assembled.numbers_records);
    history.file_warnings.splice(..0, [assembled.damage, assembled.notes].concat());
    history.first_skipped = assembled.first_skipped;
    (history.flagged, history.reading) = (assembled.flagged, assembled.reading);
    history.lacks_invocations = assembled.lacks_invocations;
    let names_processes = !assembled.warnings.contains(&Warning::Anonymous);
    history.recorded_processes = names_processes.then_some(assembled.recorded_processes);
    Ok(Loaded { history, format, warnings: assembled.warnings })
}

/// Result of streaming a history file's events with [`visit_file`]: the file's format and any
/// warnings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visited {
    /// The format of the file.
    pub format: Format,
    /// Problems that did not prevent reading the file.
    pub warnings: Vec<Warning>,
}

/// Reads a file and passes its events to `take` in order, in batches, until `take` fails.
///
/// The events are the same as those of `read_file_with`, but they are not all held in memory. The
/// file is read twice, so that `take` is never called for a file that cannot be read to its end.
///
/// # Errors
///
/// The errors of `read_file_with`, and any error from `take`.
pub fn visit_file<E: From<ReadError> + Send>(
    path: &Path,
    options: ReadOptions,
    mut take: impl FnMut(&[Event]) -> Result<(), E> + Send,
) -> Result<Visited, E> {
    let mut first_error = None;
    let visited = visit_events(path, options, &mut |events| {
        first_error = take(events).err();
        if first_error.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    first_error.map_or(Ok(visited), Err)
}

/// The part of [`visit_file`] that is compiled once instead of once per caller.
fn visit_events(
    path: &Path,
    options: ReadOptions,
    take: &mut (dyn FnMut(&[Event]) -> ControlFlow<()> + Send),
) -> Result<Visited, ReadError> {
    let name = path.display().to_string();
    let (probed, _) = read_into_sink(
        &mut open_history_file(path, &name)?,
        &name,
        options,
        Interpretation::default(),
        MissingIndexDetector,
    )?;
    reject_misnamed_fields(&probed, &name)?;
    let renumber = probed.output;
    let visit = CallbackSink { take, renumber, events: 0, is_stopped: false };
    let (assembled, format) = read_into_sink(
        &mut open_history_file(path, &name)?,
        &name,
        options,
        Interpretation::default(),
        visit,
    )?;
    Ok(Visited { format, warnings: assembled.all_warnings() })
}

/// Returns the lines that say how the records of a file are read, as in a check's report, but
/// without the advice to use a mapping.
///
/// # Errors
///
/// The errors of `read_file_with`.
pub fn describe_reading(path: &Path, options: ReadOptions) -> Result<Vec<String>, ReadError> {
    let name = path.display().to_string();
    let file = &mut open_history_file(path, &name)?;
    let (read, _) =
        read_into_sink(file, &name, options, Interpretation::default(), MissingIndexDetector)?;
    let mut reading = Reading::default();
    for (rule, records) in read.reading.rules {
        reading.add(Rule { advice: String::new(), ..rule }, records);
    }
    Ok(reading.lines())
}

/// Reads a history from a file.
///
/// # Errors
///
/// [`ReadError`] when it cannot be read, is in no known format, is malformed, or has no events.
pub fn read_file(path: &Path) -> Result<Recording, ReadError> {
    read_file_with(path, ReadOptions::default())
}

/// Reads a history from a file with the given options.
///
/// # Errors
///
/// The errors of [`read_file`], and an error if `options.keyed` is `Some(true)` but the values have
/// no keys.
fn read_file_with(path: &Path, options: ReadOptions) -> Result<Recording, ReadError> {
    let name = path.display().to_string();
    read_recording(&mut open_history_file(path, &name)?, &name, options)
}

/// Reads a history from memory. `name` is used in messages, and its extension is a fallback for
/// format detection.
///
/// # Errors
///
/// See [`read_file`].
pub fn read_bytes(
    bytes: &[u8],
    name: &str,
    format: Option<Format>,
) -> Result<Recording, ReadError> {
    read_bytes_with(bytes, name, ReadOptions { format, ..ReadOptions::default() })
}

/// Reads a history from memory with the given options.
///
/// # Errors
///
/// See `read_file_with`.
pub fn read_bytes_with(
    bytes: &[u8],
    name: &str,
    options: ReadOptions,
) -> Result<Recording, ReadError> {
    read_recording(&mut &*bytes, name, options)
}

/// The contents of one file, for a history that is merged from several files.
pub(crate) struct Part {
    pub(crate) events: Vec<Event>,
    pub(crate) format: Format,
    pub(crate) warnings: Vec<String>,
    /// Client names, by process number.
    pub(crate) clients: Vec<(u64, Arc<str>)>,
    /// Timestamp in the file that corresponds to time 0 in `events`, in nanoseconds.
    pub(crate) origin: i128,
    /// Positions of the flagged events in `events`, in ascending order.
    pub(crate) flagged: Vec<usize>,
    pub(crate) reading: Reading,
    pub(crate) unused: UnusedFields,
}

/// Reads the events of a file, with the client names and time origin that are needed to merge it
/// with other files.
pub(crate) fn read_part(
    path: &Path,
    options: ReadOptions,
    interpretation: Interpretation<'_>,
) -> Result<Part, ReadError> {
    let name = path.display().to_string();
    let (assembled, format) = read_into_sink(
        &mut open_history_file(path, &name)?,
        &name,
        options,
        interpretation,
        Vec::new(),
    )?;
    reject_misnamed_fields(&assembled, &name)?;
    let AssembledFile {
        output,
        warnings,
        damage,
        notes,
        first_skipped,
        clients,
        origin,
        flagged,
        reading,
        unused,
        ..
    } = assembled;
    let warnings = warnings.iter().map(|warning| warning.message_with_excerpt(&first_skipped));
    let warnings = warnings.chain(damage).chain(notes).collect();
    Ok(Part { events: output, format, warnings, clients, origin, flagged, reading, unused })
}

/// Reads the events in `bytes`, with the timestamp in nanoseconds that their times count from.
///
/// # Errors
/// Fails if the bytes are not a history, or any part of them would be skipped.
pub fn read_timed_events(bytes: &[u8], name: &str) -> Result<(Vec<Event>, i128), String> {
    let read = read_into_sink(
        &mut &*bytes,
        name,
        ReadOptions::default(),
        Interpretation::default(),
        Vec::new(),
    );
    let (file, _) = read.map_err(|error| error.to_string())?;
    reject_misnamed_fields(&file, name).map_err(|error| error.to_string())?;
    let is_loss = |it: &&Warning| matches!(it, Warning::Skipped { .. } | Warning::CutOff { .. });
    match file.warnings.iter().find(is_loss) {
        Some(loss) => Err(format!("{name}: {}", loss.message_with_excerpt(&file.first_skipped))),
        None => Ok((file.output, file.origin)),
    }
}

fn open_history_file(path: &Path, name: &str) -> Result<Rotated, ReadError> {
    Rotated::open(path).map_err(|error| ReadError {
        file: name.to_owned(),
        position: None,
        problem: Problem::Io(error),
    })
}

fn read_recording(
    stream: &mut (dyn Read + Send),
    name: &str,
    options: ReadOptions,
) -> Result<Recording, ReadError> {
    let (assembled, format) =
        read_into_sink(stream, name, options, Interpretation::default(), Vec::new())?;
    // Skip the check for misnamed fields if the file is still being written. Such a file is read in
    // chunks, and one chunk may legitimately have no values.
    if !options.is_for_growing_file() {
        reject_misnamed_fields(&assembled, name)?;
    }
    Ok(Recording { warnings: assembled.all_warnings(), events: assembled.output, format })
}

fn reject_misnamed_fields<W>(file: &AssembledFile<W>, name: &str) -> Result<(), ReadError> {
    let rejected = file.unused.reject_misnamed_fields();
    rejected.map_err(|problem| locate(name, problem, file.numbers_records))
}

/// Attaches the file's name to a problem with an event, whose line may be the number of its record.
fn locate(name: &str, problem: LocatedProblem, numbers_records: bool) -> ReadError {
    with_file_name(name, if numbers_records { with_record_number(problem) } else { problem })
}

fn with_file_name(name: &str, (position, problem): LocatedProblem) -> ReadError {
    ReadError { file: name.to_owned(), position, problem }
}

/// Reads `stream` into `sink`, and returns the result and the format.
fn read_into_sink<S: EventSink>(
    stream: &mut (dyn Read + Send),
    name: &str,
    options: ReadOptions,
    interpretation: Interpretation<'_>,
    sink: S,
) -> Result<(AssembledFile<S::Output>, Format), ReadError> {
    let with_file_name = |problem| with_file_name(name, problem);
    let damage = TruncationFlags::default();
    let decoded = decode_stream(stream, &damage).and_then(read_first_bytes);
    let (head, rest) = decoded.map_err(|error| with_file_name((None, Problem::Io(error))))?;
    let (map, default_mapping) = (interpretation.map, Mapping::default());
    let mapping = map.unwrap_or(&default_mapping);
    let format = match options.format {
        Some(format) => format,
        None => Format::detect(&head, name, mapping).map_err(with_file_name)?,
    };
    let is_streamed = format == Format::Jsonl
        && map.is_none()
        && can_stream_by_line(&String::from_utf8_lossy(&head))
        && (options.is_for_growing_file() || !has_outcome_fields(&head));
    let stream = head.as_slice().chain(rest);
    let completions = CompletionOnlyDetector::new(S::PAIRS_EVENTS && options.keyed != Some(true));
    let mut assembly =
        BatchAssembler::new(KeyAndErrorExtractor::new(format, options.keyed), completions, sink);
    let parsed = if is_streamed {
        jsonl::read_stream(stream, |batch| assembly.add_batch(batch)).map(|()| Parsed::default())
    } else {
        parse_stream(stream, format, interpretation, &mut assembly)
    };
    let Parsed { mut warnings, numbers_records } = parsed.map_err(with_file_name)?;
    let mut assembled =
        assembly.finish().map_err(|problem| locate(name, problem, numbers_records))?;
    assembled.record_damage(damage.warnings());
    assembled.numbers_records = numbers_records;
    if map.is_some() && format == Format::Rash {
        let note = "--map does not apply to the binary format; convert it to JSON lines first";
        assembled.notes.push(note.to_owned());
    }
    warnings.append(&mut assembled.warnings);
    // Put the warning about skipped lines first.
    crate::common::sort::by_key(&mut warnings, |warning| {
        !matches!(warning, Warning::Skipped { .. })
    });
    assembled.warnings = warnings;
    let format = match (options.format, format) {
        (None, Format::Edn) if assembled.is_keyed => Format::PorcupineKv,
        _ => format,
    };
    Ok((assembled, format))
}

/// Returns whether a JSON file can be streamed line by line, judging by `head`, its first bytes.
/// Streaming is impossible if records span lines, or if the time unit or the clients must be
/// inferred from all records.
pub(super) fn can_stream_by_line(head: &str) -> bool {
    let mapping = Mapping::default();
    let sample = records::sample_records(head, RecordSyntax::Json, &mapping);
    let is_plain = |record: &ParsedRecord| {
        let get = |field| mapping.get(&record.value, field);
        let in_nanoseconds = match get(RecordField::Time) {
            Some(Value::Number(spelling)) => spelling.parse::<u64>().is_ok(),
            time => !matches!(time, Some(Value::Text(_))),
        };
        let has_other_type = get(RecordField::Type).is_some_and(|word| {
            EventType::from_any_case(&word.name()).is_none()
                && mapping.event_type(&record.value).is_some()
        });
        in_nanoseconds
            && !has_other_type
            && (get(RecordField::Type).is_some() || get(RecordField::Call).is_none())
    };
    let has_process =
        |record: &ParsedRecord| mapping.get(&record.value, RecordField::Process).is_some();
    !sample.spans_lines
        && !records::has_whole_operations(head, RecordSyntax::Json)
        && !sample.is_probably_not_a_history()
        && sample.all.iter().all(is_plain)
        && sample.all.iter().any(has_process)
        && sample.all.iter().any(|record| mapping.get(&record.value, RecordField::Type).is_some())
}

/// Returns whether the JSON lines in `head` have outcome fields, which need the general reader.
fn has_outcome_fields(head: &[u8]) -> bool {
    let mut has_outcomes = false;
    let read = jsonl::read_stream(head, |batch| has_outcomes |= batch.unused.has_outcomes());
    // An error is reported when the whole file is read.
    read.is_ok() && has_outcomes
}

/// Reads the first bytes of `stream` for format detection, and returns them with the rest of the
/// stream.
fn read_first_bytes<R: Read>(mut stream: R) -> io::Result<(Vec<u8>, R)> {
    let mut head = Vec::with_capacity(HEAD_BYTES);
    stream.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut head)?;
    Ok((head, stream))
}

/// What parsing a file has shown, apart from its events.
#[derive(Default)]
struct Parsed {
    warnings: Vec<Warning>,
    /// Whether each event has the number of its record in place of a line.
    numbers_records: bool,
}

/// Parses `stream` as `format` into `assembly`.
fn parse_stream<S: EventSink>(
    stream: impl Read + Send,
    format: Format,
    interpretation: Interpretation<'_>,
    assembly: &mut BatchAssembler<S>,
) -> Result<Parsed, LocatedProblem> {
    let take = |batch| assembly.add_batch(batch);
    if format == Format::Rash {
        let warnings = Vec::from_iter(rash::read_stream(stream, take)?);
        return Ok(Parsed { warnings, numbers_records: false });
    }
    let bytes = read_into_memory(stream).map_err(|error| (None, Problem::Io(error)))?;
    let has_many_records = || is_one_line(&bytes) && record_at(&bytes, bytes.len()) > 1;
    let (batches, warnings) = parse_text(&bytes, format, interpretation).map_err(|error| {
        let (at, problem) = (error.at, error.into_problem(format));
        let problem = match record_at(&bytes, at) {
            record @ 1.. if has_many_records() => problem_in_record(problem, record),
            _ => problem,
        };
        (Some(Position::of(&bytes, at)), problem)
    })?;
    drop(bytes);
    let numbers_records = batches.iter().any(|batch| batch.numbers_records && batch.rows.len() > 1);
    batches.into_iter().for_each(take);
    Ok(Parsed { warnings, numbers_records })
}
