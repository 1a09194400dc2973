//! A history file that is judged while it is written, as `tail -f` shows one. It may be longer than memory where each key
//! can be judged by itself: what is settled of linearizable registers is forgotten ([`Online`]), and other keys wait on
//! the disk ([`ByKey`]). Everything else is judged again as a whole whenever there is more of it.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{env, fmt, mem};

use flate2::bufread::GzDecoder;
use rashomon_checker::history::{
    Event, EventType, Format, Process, ReadError, ReadOptions, Rotated, read_bytes_with,
};
use rashomon_checker::linearizability::Options;
use rashomon_checker::model::Model;
use rashomon_checker::online::{Online, OnlineError, Violation};
use rashomon_harness::guarantees::{Guarantees, Kept, LINEARIZABLE, Row};
use rashomon_harness::judge::{ByKey, Found, JudgeError};
use rayon::ThreadPoolBuilder;

/// How often a file is looked at for more.
pub const INTERVAL: Duration = Duration::from_millis(200);

/// So many bytes are read at a time.
const CHUNK: usize = 1 << 20;

/// Why such a file cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum GrowingError {
    /// It cannot be read.
    #[error("cannot read {file}")]
    File {
        /// The file.
        file: String,
        /// Why not.
        source: io::Error,
    },
    /// A line of it is no event.
    #[error(transparent)]
    Line(#[from] ReadError),
    /// An operation is by a process with a name.
    #[error(
        "{0}:{1}: only numbered processes are clients; say --map process=process to number them all"
    )]
    NamedClient(String, u32),
    /// A key of it cannot be judged.
    #[error("cannot judge {0}")]
    Key(String, #[source] Box<JudgeError>),
    /// Its events cannot be judged like this.
    #[error("{file}: {source}")]
    Online {
        /// The file.
        file: String,
        /// Why not; part of this error's own message.
        #[source]
        source: OnlineError,
    },
}

/// The events of some whole lines, of which so many came before.
fn events(lines: &[u8], name: &str, before: u32) -> Result<Vec<Event>, ReadError> {
    let options =
        ReadOptions { format: Some(Format::Jsonl), keyed: Some(false), ..ReadOptions::default() };
    let recording = read_bytes_with(lines, name, options).map_err(|mut error| {
        if let Some(position) = &mut error.position {
            position.line += before;
        }
        error
    })?;
    let numbered = recording.events.into_iter();
    Ok(numbered.map(|event| Event { line: event.line.wrapping_add(before), ..event }).collect())
}

fn count_lines(lines: &[u8]) -> u32 {
    lines.iter().filter(|byte| **byte == b'\n').count() as u32
}

/// All that happened to a key so far: what was forgotten, too.
///
/// # Errors
/// When the file cannot be read again.
fn all_of_key(path: &Path, violation: &Violation) -> Result<Vec<Event>, GrowingError> {
    let (mut tail, mut all) = (Tail::open(path)?, Vec::new());
    let is_of_key =
        |event: &Event| matches!(event.process, Process::Client(_)) && event.key == violation.key;
    while let Some(events) = tail.more()? {
        all.extend(events.into_iter().filter(is_of_key));
    }
    all.extend(tail.last().into_iter().filter(is_of_key));
    Ok(all)
}

/// A file that is judged as a whole whenever it has grown, on one core and a quarter of the time: the
/// clients need the others.
#[derive(Debug)]
pub struct Repeated {
    path: PathBuf,
    size: u64,
    /// How long to wait before the next judgement.
    pub rest: Duration,
}

impl Repeated {
    /// A file that nobody has judged.
    pub fn new(path: PathBuf) -> Self {
        Repeated { path, size: 0, rest: INTERVAL }
    }

    /// Judges the file, if it has grown since the last time.
    pub fn judge<T: Send>(&mut self, judge: impl FnOnce(&Path) -> T + Send) -> Option<T> {
        let size = Rotated::size(&self.path).unwrap_or(0);
        if mem::replace(&mut self.size, size) == size {
            return None;
        }
        let one_core = ThreadPoolBuilder::new().num_threads(1).build().ok()?;
        let began = Instant::now();
        let judged = one_core.install(|| judge(&self.path));
        self.rest = INTERVAL.max(3 * began.elapsed());
        Some(judged)
    }
}

fn is_packed(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "gz")
}

/// What a growing file holds that is packed as a run packs its history: gzip members, each of them whole.
#[derive(Debug)]
struct Members<R> {
    source: R,
    packed: Vec<u8>,
    unpacked: VecDeque<u8>,
}

impl<R: Read> Members<R> {
    fn new(source: R) -> Self {
        Members { source, packed: Vec::new(), unpacked: VecDeque::new() }
    }

    /// Unpacks the next member if all of it is there.
    fn next(&mut self) -> io::Result<bool> {
        let mut member = GzDecoder::new(&*self.packed);
        let mut unpacked = Vec::new();
        match member.read_to_end(&mut unpacked) {
            Ok(_) => {
                let rest = member.into_inner().len();
                self.packed.drain(..self.packed.len() - rest);
                self.unpacked.extend(unpacked);
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            Err(error) => Err(error),
        }
    }
}

impl<R: Read> Read for Members<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unpacked.is_empty() {
            // More is read only when it is needed: a member is far smaller than a chunk.
            let is_whole = !self.packed.is_empty() && self.next()?;
            if !is_whole
                && (&mut self.source).take(CHUNK as u64).read_to_end(&mut self.packed)? == 0
            {
                return Ok(0);
            }
        }
        self.unpacked.read(buffer)
    }
}

/// The events of a file in JSON lines, as far as they are there.
pub struct Tail {
    source: Box<dyn Read + Send>,
    name: String,
    /// Where it can be read again.
    path: Option<PathBuf>,
    /// The beginning of a line whose end is not written yet.
    rest: Vec<u8>,
    lines: u32,
}

impl fmt::Debug for Tail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} after line {}", self.name, self.lines)
    }
}

impl Tail {
    /// Opens a file.
    ///
    /// # Errors
    /// When it cannot be opened.
    pub fn open(path: &Path) -> Result<Self, GrowingError> {
        let file = path.display().to_string();
        let source: Box<dyn Read + Send> = match Rotated::open(path) {
            Ok(source) if is_packed(path) => Box::new(Members::new(source)),
            Ok(source) => Box::new(source),
            Err(source) => return Err(GrowingError::File { file, source }),
        };
        Ok(Tail { path: Some(path.to_owned()), ..Tail::new(source, file) })
    }

    /// Begins to read a source with this name.
    pub fn new(source: Box<dyn Read + Send>, name: String) -> Self {
        Tail { source, name, path: None, rest: Vec::new(), lines: 0 }
    }

    /// The next events; `None` if nothing has been written since.
    ///
    /// # Errors
    /// When it cannot be read, or has something else than events.
    pub fn more(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
        let before = self.rest.len();
        let read = (&mut self.source).take(CHUNK as u64).read_to_end(&mut self.rest);
        let read = read.map_err(|source| GrowingError::File { file: self.name.clone(), source })?;
        let Some(end) = self.rest[before..].iter().rposition(|byte| *byte == b'\n') else {
            return Ok((read > 0).then(Vec::new));
        };
        let lines = &self.rest[..=before + end];
        let events = events(lines, &self.name, self.lines)?;
        self.lines = self.lines.wrapping_add(count_lines(lines));
        self.rest.drain(..=before + end);
        Ok(Some(events))
    }

    /// The event of a last line without an end, if all of it is there.
    fn last(&mut self) -> Vec<Event> {
        events(&mem::take(&mut self.rest), &self.name, self.lines).unwrap_or_default()
    }
}

/// Such a file, with the verdict on it so far.
#[derive(Debug)]
pub struct Growing {
    tail: Tail,
    judge: Judge,
}

#[derive(Debug)]
enum Judge {
    /// With the first violation. Nothing is judged after it.
    Registers(Box<Online>, Option<Violation>),
    Keys(Box<ByKey>),
}

impl Growing {
    /// Begins to judge by what [`ByKey::can_judge`].
    ///
    /// # Errors
    /// When no temporary file can be made.
    pub fn new(
        tail: Tail,
        model: Model,
        guarantees: Guarantees,
        options: Options,
    ) -> Result<Self, GrowingError> {
        let judge = match Online::new(model.clone(), options) {
            Ok(online) if guarantees.others.is_empty() => Judge::Registers(Box::new(online), None),
            _ => {
                let beside =
                    tail.path.as_ref().map_or_else(env::temp_dir, |it| it.with_file_name("."));
                let keys = ByKey::new(model, guarantees, options, &beside);
                Judge::Keys(Box::new(
                    keys.map_err(|why| GrowingError::Key(tail.name.clone(), why.into()))?,
                ))
            }
        };
        Ok(Growing { tail, judge })
    }

    /// The numbers of operations and keys so far.
    pub fn size(&self) -> (u64, usize) {
        match &self.judge {
            Judge::Registers(online, _) => (online.operations(), online.keys()),
            Judge::Keys(keys) => keys.size(),
        }
    }

    /// Whether a guarantee is broken, whatever will follow.
    pub fn is_broken(&self) -> bool {
        match &self.judge {
            Judge::Registers(_, violation) => violation.is_some(),
            Judge::Keys(keys) => keys.is_broken(),
        }
    }

    /// Whether a violation lacks the early events of its key, because they cannot be read again.
    pub fn forgets(&self) -> bool {
        matches!(self.judge, Judge::Registers(..)) && self.tail.path.is_none()
    }

    /// Judges the next events, and returns them; `None` if nothing has been written since.
    ///
    /// # Errors
    /// When it cannot be read, or has something else than events of the model.
    pub fn more(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
        let read = self.tail.more()?;
        self.add(read.as_deref().unwrap_or_default())?;
        Ok(read)
    }

    /// Judges a last line that has no end, when no more is written.
    ///
    /// # Errors
    /// As [`Self::more`].
    pub fn last(&mut self) -> Result<(), GrowingError> {
        let last = self.tail.last();
        self.add(&last)
    }

    fn add(&mut self, events: &[Event]) -> Result<(), GrowingError> {
        let file = self.tail.name.clone();
        let is_named_client =
            |it: &&Event| !matches!(it.process, Process::Client(_)) && it.kind != EventType::Info;
        if let Some(event) = events.iter().find(is_named_client) {
            return Err(GrowingError::NamedClient(file, event.line));
        }
        match &mut self.judge {
            Judge::Registers(_, Some(_)) => {}
            Judge::Registers(online, violation) => {
                let found = events.iter().find_map(|event| online.add(event).transpose());
                let found = found.or_else(|| online.look().transpose()).transpose();
                *violation = found.map_err(|source| GrowingError::Online { file, source })?;
            }
            Judge::Keys(keys) => {
                keys.add(events).map_err(|why| GrowingError::Key(file, why.into()))?;
            }
        }
        Ok(())
    }

    /// The verdict, when no more is written.
    ///
    /// # Errors
    /// As [`Self::more`].
    pub fn finish(self) -> Result<Found, GrowingError> {
        let Tail { name: file, path, .. } = self.tail;
        let (mut online, violation) = match self.judge {
            Judge::Registers(online, violation) => (online, violation),
            Judge::Keys(mut keys) => {
                return keys.finish().map_err(|why| GrowingError::Key(file, why.into()));
            }
        };
        let violation = if violation.is_some() { Ok(violation) } else { online.finish() };
        Ok(match (violation.map_err(|source| GrowingError::Online { file, source })?, path) {
            (Some(violation), Some(path)) => Found::Violation(all_of_key(&path, &violation)?),
            (Some(violation), None) => Found::Violation(violation.events),
            (None, _) => Found::Rows(vec![match online.undecided() {
                Some(bound) => Row {
                    why: Some(bound.to_string()),
                    ..Row::new(LINEARIZABLE, true, Kept::Unknown)
                },
                None => Row {
                    tested: Some(if online.is_tested() { online.operations() } else { 0 }),
                    ..Row::new(LINEARIZABLE, true, Kept::Held)
                },
            }]),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// A file that has grown by one of these parts each time that its end was reached.
    struct Parts(VecDeque<Vec<u8>>);

    impl Read for Parts {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let Some(part) = self.0.front_mut() else { return Ok(0) };
            let read = part.len().min(buffer.len());
            buffer[..read].copy_from_slice(&part[..read]);
            part.drain(..read);
            if read == 0 {
                self.0.pop_front();
            }
            Ok(read)
        }
    }

    fn gzip(member: &[u8]) -> Vec<u8> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
        packed.write_all(member).and_then(|()| packed.finish()).expect("a vector takes everything")
    }

    #[test]
    fn a_packed_file_that_is_long_already_is_not_held_in_memory() {
        let member = gzip(&(0..1 << 16).map(|_| rand::random()).collect::<Vec<u8>>());
        let file = member.repeat(64);
        let (mut members, mut buffer) = (Members::new(&file[..]), vec![0; CHUNK]);
        while members.read(&mut buffer).expect("it is sound") > 0 {
            assert!(members.packed.len() < 2 * CHUNK, "{} bytes", members.packed.len());
        }
    }

    proptest! {
        #[test]
        fn a_packed_file_is_read_while_it_grows(
            members in vec(vec(any::<u8>(), 1..300), 0..6),
            sizes in vec(1_usize..200, 1..20),
        ) {
            let mut packed: Vec<u8> = members.iter().flat_map(|member| gzip(member)).collect();
            let mut parts = VecDeque::new();
            for size in sizes {
                let rest = packed.split_off(size.min(packed.len()));
                parts.push_back(std::mem::replace(&mut packed, rest));
            }
            parts.push_back(packed);
            let (looks, mut read) = (parts.len() + 1, Vec::new());
            let mut growing = Members::new(Parts(parts));
            for _ in 0..looks {
                growing.read_to_end(&mut read).expect("it is sound");
            }
            prop_assert_eq!(read, members.concat());
        }
    }
}
