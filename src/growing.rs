//! A history file that is judged while it is written, as `tail -f` shows one. What is settled of registers is
//! forgotten, so their file may be longer than memory: see [`rashomon_checker::online`]. Everything else is
//! judged again as a whole whenever there is more of it.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::mem;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flate2::bufread::GzDecoder;
use rashomon_checker::history::{
    Event, Format, Process, ReadError, ReadOptions, Rotated, read_bytes_with,
};
use rashomon_checker::linearizability::Options;
use rashomon_checker::model::Model;
use rashomon_checker::online::{Online, OnlineError, Violation};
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
pub fn all_of_key(path: &Path, violation: &Violation) -> Result<Vec<Event>, GrowingError> {
    let (mut tail, mut all) = (Tail::open(path)?, Vec::new());
    while let Some(events) = tail.more()? {
        let is_of_key = |event: &Event| {
            matches!(event.process, Process::Client(_)) && event.key == violation.key
        };
        all.extend(events.into_iter().filter(is_of_key));
    }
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
#[derive(Debug)]
pub struct Tail<R = Box<dyn Read + Send>> {
    source: R,
    name: String,
    /// The beginning of a line whose end is not written yet.
    rest: Vec<u8>,
    lines: u32,
}

impl Tail {
    /// Opens a file.
    ///
    /// # Errors
    /// When it cannot be opened.
    pub fn open(path: &Path) -> Result<Self, GrowingError> {
        let file = path.display().to_string();
        match Rotated::open(path) {
            Ok(source) if is_packed(path) => Ok(Self::new(Box::new(Members::new(source)), file)),
            Ok(source) => Ok(Self::new(Box::new(source), file)),
            Err(source) => Err(GrowingError::File { file, source }),
        }
    }
}

impl<R: Read> Tail<R> {
    /// Begins to read a source with this name.
    pub fn new(source: R, name: String) -> Self {
        Tail { source, name, rest: Vec::new(), lines: 0 }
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
}

/// Such a file of registers, with the verdict on it so far.
#[derive(Debug)]
pub struct Growing<R = Box<dyn Read + Send>> {
    tail: Tail<R>,
    online: Online,
    violation: Option<Violation>,
}

impl<R: Read> Growing<R> {
    /// Begins to judge.
    ///
    /// # Errors
    /// When the model is not one that can be judged so.
    pub fn new(tail: Tail<R>, model: Model, options: Options) -> Result<Self, GrowingError> {
        match Online::new(model, options) {
            Ok(online) => Ok(Growing { tail, online, violation: None }),
            Err(source) => Err(GrowingError::Online { file: tail.name, source }),
        }
    }

    /// What is known of it so far.
    pub fn online(&self) -> &Online {
        &self.online
    }

    /// The first violation. Nothing is judged after it.
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// Judges the next events, and returns them; `None` if nothing has been written since.
    ///
    /// # Errors
    /// When it cannot be read, or has something else than events of registers.
    pub fn more(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
        let events = self.tail.more()?;
        for event in events.iter().flatten() {
            self.judge(|online| online.add(event))?;
        }
        self.judge(Online::look)?;
        Ok(events)
    }

    /// Judges all that is left, when no more is written.
    ///
    /// # Errors
    /// As [`Self::more`].
    pub fn finish(&mut self) -> Result<(), GrowingError> {
        self.judge(Online::finish)
    }

    fn judge(
        &mut self,
        step: impl FnOnce(&mut Online) -> Result<Option<Violation>, OnlineError>,
    ) -> Result<(), GrowingError> {
        if self.violation.is_none() {
            let failed = |source| GrowingError::Online { file: self.tail.name.clone(), source };
            self.violation = step(&mut self.online).map_err(failed)?;
        }
        Ok(())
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
