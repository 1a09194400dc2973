//! Reading a history of any known format: as events, or straight as operations.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use super::assembly::{Assembled, Assembly, Look, Operations, Sink, Visit};
use super::batch::Batch;
use super::blocks::Block;
use super::completions::Completions;
use super::decode::{Damage, decode, read_whole};
use super::error::{Blame, Position, Problem, ReadError, Warning};
use super::event::Event;
use super::format::{Format, HEAD_BYTES};
use super::keys::Keys;
use super::mapping::{Field, Mapping};
use super::operation::History;
use super::pairing::HistoryError;
use super::records::{self, Notation, Record};
use super::rotated::Rotated;
use super::share::Share;
use super::syntax::{Cursor, Fault, FaultKind};
use super::table::Table;
use super::value::Value;
use super::{etcd, foreign, jepsen, jsonl, log, rash};

/// A history as it was read, event by event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recording {
    /// All events, in the order of the file.
    pub events: Vec<Event>,
    /// The format they were in.
    pub format: Format,
    /// What was odd about the file.
    pub warnings: Vec<Warning>,
}

/// A history as it was read, operation by operation.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The operations.
    pub history: History,
    /// The format they were in.
    pub format: Format,
    /// What was odd about the file.
    pub warnings: Vec<Warning>,
}

/// Why there is no history of a file.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// It cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// Its events make no history.
    #[error("{file}: {error}")]
    History {
        /// The file's name, as it was given.
        file: String,
        /// What is wrong; part of this error's own message, so no source of it.
        error: HistoryError,
    },
}

/// What a reader may be told.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadOptions {
    /// The format; found from the content when not told.
    pub format: Option<Format>,
    /// Whether client values are Jepsen's independent `[key value]`. When not told, they are
    /// lifted if evident: every invocation is a pair, every answer has its invocation's key, each
    /// `cas` holds a pair inside the pair, and some read was invoked with `[key nil]`, which a read
    /// of a single object never is.
    pub keyed: Option<bool>,
    /// The share of the keys whose operations are kept; all if not told. Events are always read whole.
    pub share: Option<Share>,
}

impl ReadOptions {
    /// Whether these are the options with which a growing file is read piece by piece.
    fn may_be_piece(self) -> bool {
        (self.format, self.keyed) == (Some(Format::Jsonl), Some(false))
    }
}

/// Reads the operations of a file, without ever holding all of its events: for large histories,
/// and for whoever only checks them. Of JSON lines and the binary form, only a small part of the
/// file is held at a time; other formats take the room of the file, and of half as much for rows.
///
/// # Errors
///
/// [`LoadError::Read`] as [`read_file_with`], and [`LoadError::History`] as
/// [`History::from_events`].
pub fn load_file(path: &Path, options: ReadOptions) -> Result<Loaded, LoadError> {
    let name = path.display().to_string();
    load_reader(open(path, &name)?, &name, options)
}

/// Reads the operations of a stream; `name` is for messages, and its extension a hint of last
/// resort.
///
/// # Errors
///
/// As [`load_file`].
pub fn load_reader(
    stream: impl Read + Send,
    name: &str,
    options: ReadOptions,
) -> Result<Loaded, LoadError> {
    load(stream, name, options, None)
}

/// Reads the operations of a stream whose records have other fields than ours.
///
/// # Errors
///
/// As [`load_file`].
pub fn load_mapped(
    stream: impl Read + Send,
    name: &str,
    options: ReadOptions,
    map: &Mapping,
) -> Result<Loaded, LoadError> {
    load(stream, name, options, Some(map))
}

fn load(
    stream: impl Read + Send,
    name: &str,
    options: ReadOptions,
    map: Option<&Mapping>,
) -> Result<Loaded, LoadError> {
    let operations = Operations::of_share(options.share);
    let (assembled, format) = assemble(stream, name, options, map, operations)?;
    assembled.unused.check().map_err(|blame| blamed(name, blame))?;
    let history = assembled.whole;
    let mut history =
        history.map_err(|error| LoadError::History { file: name.to_owned(), error })?;
    history.clients = assembled.clients.into_iter().collect();
    history.file_warnings = [assembled.damage, assembled.notes].concat();
    history.first_skipped = assembled.first_skipped;
    history.finals = assembled.finals;
    history.lacks_invocations = assembled.lacks_invocations;
    Ok(Loaded { history, format, warnings: assembled.warnings })
}

/// What is known of a file whose events were given away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visited {
    /// The format they were in.
    pub format: Format,
    /// What was odd about the file.
    pub warnings: Vec<Warning>,
}

/// Reads a file and gives its events to `take`, some at a time, in their order, until it fails;
/// they are those of [`read_file_with`], but need not all be held. The file is read twice: nothing
/// is given away of one that cannot be read to its end.
///
/// # Errors
///
/// As [`read_file_with`], and what `take` fails with.
pub fn visit_file<E: From<ReadError> + Send>(
    path: &Path,
    options: ReadOptions,
    take: impl FnMut(&[Event]) -> Result<(), E> + Send,
) -> Result<Visited, E> {
    let name = path.display().to_string();
    let (looked, _) = assemble(open(path, &name)?, &name, options, None, Look)?;
    looked.unused.check().map_err(|blame| blamed(&name, blame))?;
    let is_numbered = looked.whole;
    let visit = Visit { take, is_numbered, events: 0, error: None };
    let (assembled, format) = assemble(open(path, &name)?, &name, options, None, visit)?;
    let warnings = assembled.all_warnings();
    assembled.whole?;
    Ok(Visited { format, warnings })
}

/// Reads a history from a file.
///
/// # Errors
///
/// [`ReadError`] when it cannot be read, is in no known format, is malformed, or has no events.
pub fn read_file(path: &Path) -> Result<Recording, ReadError> {
    read_file_with(path, ReadOptions::default())
}

/// Reads a history from a file, as told.
///
/// # Errors
///
/// As [`read_file`], and when keys were told and are not there.
pub fn read_file_with(path: &Path, options: ReadOptions) -> Result<Recording, ReadError> {
    let name = path.display().to_string();
    record(open(path, &name)?, &name, options)
}

/// Reads a history from memory; `name` is for messages, and its extension a hint of last resort.
///
/// # Errors
///
/// As [`read_file`].
pub fn read_bytes(
    bytes: &[u8],
    name: &str,
    format: Option<Format>,
) -> Result<Recording, ReadError> {
    read_bytes_with(bytes, name, ReadOptions { format, ..ReadOptions::default() })
}

/// Reads a history from memory, as told.
///
/// # Errors
///
/// As [`read_file_with`].
pub fn read_bytes_with(
    bytes: &[u8],
    name: &str,
    options: ReadOptions,
) -> Result<Recording, ReadError> {
    record(bytes, name, options)
}

/// One of several files that are merged into a history.
pub(crate) struct Part {
    pub(crate) events: Vec<Event>,
    pub(crate) format: Format,
    pub(crate) warnings: Vec<String>,
    /// The names of clients, by process.
    pub(crate) clients: Vec<(u64, Arc<str>)>,
    /// The recorded time that the times of `events` count from, in nanoseconds.
    pub(crate) origin: i128,
}

/// Reads the events of a file, with what is needed to merge them with those of other files.
pub(crate) fn read_part(
    path: &Path,
    options: ReadOptions,
    map: Option<&Mapping>,
) -> Result<Part, ReadError> {
    let name = path.display().to_string();
    let (assembled, format) = assemble(open(path, &name)?, &name, options, map, Vec::new())?;
    assembled.unused.check().map_err(|blame| blamed(&name, blame))?;
    let Assembled { whole, warnings, damage, notes, first_skipped, clients, origin, .. } =
        assembled;
    let warnings = warnings.iter().map(|warning| warning.quoting(&first_skipped));
    let warnings = warnings.chain(damage).chain(notes).collect();
    Ok(Part { events: whole, format, warnings, clients, origin })
}

fn open(path: &Path, name: &str) -> Result<Rotated, ReadError> {
    Rotated::open(path).map_err(|error| ReadError {
        file: name.to_owned(),
        position: None,
        problem: Problem::Io(error),
    })
}

fn record(
    stream: impl Read + Send,
    name: &str,
    options: ReadOptions,
) -> Result<Recording, ReadError> {
    let (assembled, format) = assemble(stream, name, options, None, Vec::new())?;
    // One piece of a file may well lack values.
    if !options.may_be_piece() {
        assembled.unused.check().map_err(|blame| blamed(name, blame))?;
    }
    Ok(Recording { warnings: assembled.all_warnings(), events: assembled.whole, format })
}

fn blamed(name: &str, (position, problem): Blame) -> ReadError {
    ReadError { file: name.to_owned(), position, problem }
}

/// Reads a stream, and says in which format it is.
fn assemble<S: Sink>(
    stream: impl Read + Send,
    name: &str,
    options: ReadOptions,
    map: Option<&Mapping>,
    sink: S,
) -> Result<(Assembled<S::Whole>, Format), ReadError> {
    let blamed = |blame| blamed(name, blame);
    let damage = Damage::default();
    let decoded = decode(stream, &damage).and_then(behead);
    let (head, rest) = decoded.map_err(|error| blamed((None, Problem::Io(error))))?;
    let own_names = Mapping::default();
    let mapping = map.unwrap_or(&own_names);
    let format = match options.format {
        Some(format) => format,
        None => Format::find(&head, name, mapping).map_err(blamed)?,
    };
    let is_streamed = format == Format::Jsonl
        && map.is_none()
        && is_line_by_line(&String::from_utf8_lossy(&head));
    let stream = head.as_slice().chain(rest);
    let completions = Completions::new(S::PAIRS && options.keyed != Some(true));
    let mut assembly = Assembly::new(Keys::new(format, options.keyed), completions, sink);
    let parsed = if is_streamed {
        jsonl::read(stream, |batch| assembly.take(batch)).map(|()| Vec::new())
    } else {
        parse(stream, format, map, &mut assembly)
    };
    let mut warnings = parsed.map_err(blamed)?;
    let mut assembled = assembly.finish().map_err(blamed)?;
    assembled.damage = damage.warnings();
    if map.is_some() && format == Format::Rash {
        let note = "--map does not apply to the binary format; convert it to JSON lines first";
        assembled.notes.push(note.to_owned());
    }
    warnings.append(&mut assembled.warnings);
    // Skipped lines come first.
    crate::sort::by_key(&mut warnings, |warning| !matches!(warning, Warning::Skipped { .. }));
    assembled.warnings = warnings;
    let format = match (options.format, format) {
        (None, Format::Edn) if assembled.is_keyed => Format::PorcupineKv,
        _ => format,
    };
    Ok((assembled, format))
}

/// Whether JSON that starts with `head` can be read one line at a time. Otherwise the layout, the
/// unit of time or the clients are only known from all records.
fn is_line_by_line(head: &str) -> bool {
    let mapping = Mapping::default();
    let sample = records::sample(head, Notation::Json, &mapping);
    let is_plain = |record: &Record| {
        let get = |field| mapping.get(&record.value, field);
        let in_nanoseconds = match get(Field::Time) {
            Some(Value::Number(spelling)) => spelling.parse::<u64>().is_ok(),
            time => !matches!(time, Some(Value::Text(_))),
        };
        in_nanoseconds && (get(Field::Type).is_some() || get(Field::Call).is_none())
    };
    let has_process = |record: &Record| mapping.get(&record.value, Field::Process).is_some();
    !sample.spans_lines
        && !sample.are_foreign(&mapping)
        && sample.all.iter().all(is_plain)
        && sample.all.iter().any(has_process)
}

/// Takes from a stream what shows its format.
fn behead<R: Read>(mut stream: R) -> io::Result<(Vec<u8>, R)> {
    let mut head = Vec::with_capacity(HEAD_BYTES);
    stream.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut head)?;
    Ok((head, stream))
}

/// Reads a stream in a format into an assembly, and says what is odd about it.
fn parse<S: Sink>(
    stream: impl Read + Send,
    format: Format,
    map: Option<&Mapping>,
    assembly: &mut Assembly<S>,
) -> Result<Vec<Warning>, Blame> {
    let take = |batch| assembly.take(batch);
    match format {
        Format::Rash => rash::read(stream, take).map(Vec::from_iter),
        Format::Jsonl
        | Format::Operations
        | Format::EtcdWatch
        | Format::Json
        | Format::Edn
        | Format::PorcupineKv
        | Format::PorcupineEtcd
        | Format::JepsenLog => {
            let bytes = read_whole(stream).map_err(|error| (None, Problem::Io(error)))?;
            let (batches, warnings) = parse_whole(&bytes, format, map)
                .map_err(|fault| (Some(Position::of(&bytes, fault.at)), fault.problem(format)))?;
            batches.into_iter().for_each(take);
            Ok(warnings)
        }
    }
}

/// Reads a file in a format that shows only as a whole.
fn parse_whole(
    bytes: &[u8],
    format: Format,
    map: Option<&Mapping>,
) -> Result<(Vec<Batch>, Vec<Warning>), Fault> {
    let text = || Block::rest(bytes, 0).text(bytes);
    let alone = |(batch, warnings)| (vec![batch], warnings);
    let general =
        |mapping: &Mapping| read_records(text()?, format, mapping, map.is_some()).map(alone);
    let fast = match (format, map) {
        (Format::PorcupineEtcd | Format::JepsenLog, None) => return log::read(text()?).map(alone),
        (Format::PorcupineEtcd | Format::JepsenLog, Some(map)) => {
            return log::read_mapped(text()?, map).map(alone);
        }
        (_, Some(map)) => return general(map),
        (Format::Operations, _) if etcd::is_operation(text()?) => {
            return etcd::read_operations(text()?).map(alone);
        }
        (Format::Operations, _) => return general(&Mapping::of_porcupine()),
        (Format::EtcdWatch, _) => return Ok((vec![etcd::read(text()?)?], Vec::new())),
        (Format::Jsonl, _) => return general(&Mapping::default()),
        (Format::Json, _) => jsonl::read_array(text()?).map(|batch| vec![batch]),
        _ => jepsen::read(bytes),
    };
    // The fast readers take clean files only. If both fail, the one that got further is right.
    fast.map(|batches| (batches, Vec::new())).or_else(|fault| {
        general(&Mapping::default()).map_err(|later| {
            let is_further = bytes.get(fault.at..later.at).is_some_and(|it| it.contains(&b'\n'));
            // A syntax error is the same error for both, and the fast reader locates it better.
            let is_same = fault.kind == FaultKind::Syntax && later.kind == FaultKind::End;
            if is_further && !is_same { later } else { fault }
        })
    })
}

/// The general reader: splits `text` into records, and maps their fields.
fn read_records(
    text: &str,
    format: Format,
    mapping: &Mapping,
    is_users: bool,
) -> Result<(Batch, Vec<Warning>), Fault> {
    let is_edn = matches!(format, Format::Edn | Format::PorcupineKv);
    let table = Table::find(text, mapping).filter(|_| format == Format::Jsonl);
    let records = match table {
        Some(table) => table.split(text, mapping)?,
        None if is_edn => records::split(text, Notation::Edn, Some(mapping))?,
        None => records::split(text, Notation::Json, Some(mapping))?,
    };
    let has_none = records.all.is_empty() && records.first_other.is_none();
    if has_none && records.skipped.warning().is_some() {
        let at = text.len() - text.trim_ascii_start().len();
        return Err(Cursor { text, at }.expected("`{`"));
    }
    // Without its newline, the last cell of a table may have lost characters.
    let is_open = table.is_some() && !text.ends_with('\n') && records.cut_off.is_none();
    let last = records.all.last().filter(|_| is_open).map(|record| record.line);
    let (batch, mut warnings) = foreign::read(records, mapping, is_users)?;
    warnings.extend(last.map(|line| Warning::Unterminated { line }));
    Ok((batch, warnings))
}
