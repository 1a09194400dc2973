//! Reads a file of JSON lines while it is being written, as `tail -f` does. The file may be
//! compressed with gzip.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::{fmt, mem};

use flate2::bufread::GzDecoder;

use super::growing::GrowingError;
use crate::history::error::ReadError;
use crate::history::event::Event;
use crate::history::format::Format;
use crate::history::loading::rotated::Rotated;
use crate::history::read::decode::MAX_LINE;
use crate::history::read::{ReadOptions, read_bytes_with};

/// Number of bytes read at a time.
const READ_CHUNK_BYTES: usize = 1 << 20;

/// Lines of this many bytes or more are left to the whole-file reader, which enforces the length
/// limit.
const LONG_LINE_BYTES: usize = 64 << 20;

/// Returns whether the first 16 of `lines` have only the standard event fields, with integer times.
/// Other fields and time formats can only be interpreted by reading the whole file.
fn has_standard_fields(lines: &[u8]) -> bool {
    const STANDARD_FIELDS: [&str; 9] =
        ["index", "time", "process", "type", "f", "key", "value", "node", "error"];
    let mut lines =
        lines.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty()).take(16);
    lines.all(|line| {
        serde_json::from_slice::<serde_json::Map<_, _>>(line).is_ok_and(|event| {
            event.keys().all(|field| STANDARD_FIELDS.contains(&field.as_str()))
                && event.get("time").is_none_or(|time| time.is_u64() || time.is_null())
        })
    })
}

/// Parses complete JSON lines, the first of which is line `before + 1` of the file. Returns their
/// events, and `true` if parsing produced no warning.
fn parse_events(lines: &[u8], name: &str, before: u32) -> Result<(Vec<Event>, bool), ReadError> {
    let options =
        ReadOptions { format: Some(Format::Jsonl), keyed: Some(false), ..ReadOptions::default() };
    let recording = read_bytes_with(lines, name, options).map_err(|mut error| {
        if let Some(position) = &mut error.position {
            position.line += before;
        }
        error
    })?;
    let numbered = recording.events.into_iter();
    let events = numbered.map(|event| Event { line: event.line.wrapping_add(before), ..event });
    Ok((events.collect(), recording.warnings.is_empty()))
}

fn count_lines(lines: &[u8]) -> u32 {
    lines.iter().filter(|byte| **byte == b'\n').count() as u32
}

fn is_compressed(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "gz")
}

/// A reader that decompresses a growing file of concatenated gzip streams (*members*). The test
/// harness writes its history in this format.
#[derive(Debug)]
struct GzipMembers<R> {
    source: R,
    compressed: Vec<u8>,
    decompressed: VecDeque<u8>,
}

impl<R: Read> GzipMembers<R> {
    fn new(source: R) -> Self {
        GzipMembers { source, compressed: Vec::new(), decompressed: VecDeque::new() }
    }

    /// Decompresses the next gzip member. Returns `false` if it has not been written completely
    /// yet.
    fn decompress_next_member(&mut self) -> io::Result<bool> {
        let mut member = GzDecoder::new(&*self.compressed);
        let mut decompressed = Vec::new();
        match member.by_ref().take(MAX_LINE as u64 + 1).read_to_end(&mut decompressed) {
            Ok(length) if length > MAX_LINE => Err(io::Error::other(format!(
                "one gzip block expands to more than {} MiB; check the file without --follow",
                MAX_LINE >> 20
            ))),
            Ok(_) => {
                let rest = member.into_inner().len();
                self.compressed.drain(..self.compressed.len() - rest);
                self.decompressed.extend(decompressed);
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            Err(error) => Err(error),
        }
    }
}

impl<R: Read> Read for GzipMembers<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decompressed.is_empty() {
            // Read from the file only if no complete gzip member is buffered. One read fetches many
            // members, so reading every time would make the buffer grow without bound.
            let is_whole = !self.compressed.is_empty() && self.decompress_next_member()?;
            if !is_whole
                && (&mut self.source)
                    .take(READ_CHUNK_BYTES as u64)
                    .read_to_end(&mut self.compressed)?
                    == 0
            {
                return Ok(0);
            }
        }
        self.decompressed.read(buffer)
    }
}

/// An incremental reader of the events in a growing file of JSON lines.
pub struct Tail {
    source: Box<dyn Read + Send>,
    pub(super) name: String,
    /// The path for rereading the input, if it has one.
    pub(super) path: Option<PathBuf>,
    /// The bytes read so far of the last line, which has no newline yet.
    rest: Vec<u8>,
    lines: u32,
    /// Whether parsing the lines incrementally has so far given the same result as parsing the
    /// whole file would.
    pub(super) matches_whole_file_parse: bool,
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
            Ok(source) if is_compressed(path) => Box::new(GzipMembers::new(source)),
            Ok(source) => Box::new(source),
            Err(source) => return Err(GrowingError::File { file, source }),
        };
        Ok(Tail { path: Some(path.to_owned()), ..Tail::new(source, file) })
    }

    /// Starts reading `source`. Messages refer to it as `name`.
    fn new(source: Box<dyn Read + Send>, name: String) -> Self {
        Tail {
            source,
            name,
            path: None,
            rest: Vec::new(),
            lines: 0,
            matches_whole_file_parse: true,
        }
    }

    /// Returns the next events, or `None` if nothing new has been written.
    ///
    /// # Errors
    /// If the input cannot be read, or contains a line that is not an event.
    pub(crate) fn poll(&mut self) -> Result<Option<Vec<Event>>, GrowingError> {
        let before = self.rest.len();
        let read = (&mut self.source).take(READ_CHUNK_BYTES as u64).read_to_end(&mut self.rest);
        let read = read.map_err(|source| GrowingError::File { file: self.name.clone(), source })?;
        let Some(end) = self.rest[before..].iter().rposition(|byte| *byte == b'\n') else {
            self.matches_whole_file_parse &= self.rest.len() < LONG_LINE_BYTES;
            return Ok((read > 0).then(Vec::new));
        };
        let lines = &self.rest[..=before + end];
        let (events, is_clean) = parse_events(lines, &self.name, self.lines)?;
        self.matches_whole_file_parse =
            self.matches_whole_file_parse && is_clean && has_standard_fields(lines);
        self.lines = self.lines.wrapping_add(count_lines(lines));
        self.rest.drain(..=before + end);
        Ok(Some(events))
    }

    /// Parses a final line that lacks a newline. Returns nothing if the line is incomplete.
    pub(super) fn last(&mut self) -> Vec<Event> {
        let line = mem::take(&mut self.rest);
        let (events, _) = parse_events(&line, &self.name, self.lines).unwrap_or_default();
        // The reader of whole files decides whether the verdict depends on a line that is cut off.
        self.matches_whole_file_parse &= !events.is_empty() || line.trim_ascii().is_empty();
        events
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use proptest::collection::vec;
    use proptest::prelude::{any, prop_assert_eq, proptest};
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// A simulated file that grows by one part each time the reader reaches its end.
    struct GrowingFile(VecDeque<Vec<u8>>);

    impl Read for GrowingFile {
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
        let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
        compressed
            .write_all(member)
            .and_then(|()| compressed.finish())
            .expect("writing to a vector cannot fail")
    }

    #[test]
    fn a_large_compressed_file_is_not_held_in_memory() {
        let mut noise = vec![0; 1 << 16];
        ChaCha8Rng::seed_from_u64(1).fill_bytes(&mut noise);
        let member = gzip(&noise);
        let file = member.repeat(64);
        let (mut members, mut buffer) = (GzipMembers::new(&file[..]), vec![0; READ_CHUNK_BYTES]);
        while members.read(&mut buffer).expect("the gzip data is valid") > 0 {
            assert!(
                members.compressed.len() < 2 * READ_CHUNK_BYTES,
                "{} bytes",
                members.compressed.len()
            );
        }
    }

    proptest! {
        #[test]
        fn a_compressed_file_is_read_while_it_grows(
            members in vec(vec(any::<u8>(), 1..300), 0..6),
            sizes in vec(1_usize..200, 1..20),
        ) {
            let mut compressed: Vec<u8> = members.iter().flat_map(|member| gzip(member)).collect();
            let mut parts = VecDeque::new();
            for size in sizes {
                let rest = compressed.split_off(size.min(compressed.len()));
                parts.push_back(std::mem::replace(&mut compressed, rest));
            }
            parts.push_back(compressed);
            let (polls, mut read) = (parts.len() + 1, Vec::new());
            let mut growing = GzipMembers::new(GrowingFile(parts));
            for _ in 0..polls {
                growing.read_to_end(&mut read).expect("the gzip data is valid");
            }
            prop_assert_eq!(read, members.concat());
        }
    }
}
