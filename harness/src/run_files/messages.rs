//! The log of network messages in a run, stored as JSON lines in the numbered files of
//! [`RunDir::messages`].
//!
//! The log's size is bounded: the first and last files are kept, and those in between are deleted.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::directory::run_dir::RunDir;

/// File size at which the log rotates to a new file.
const FILE_BYTES: usize = 8 << 20;
/// Number of files kept at each end of the log.
const FILES_KEPT: u64 = 8;
/// Maximum number of bytes stored per message body.
pub const BODY_BYTES: usize = 16 << 10;

/// A line of the message log. Times are nanoseconds since the nodes were started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Event {
    /// Setup has ended and the history begins.
    Begin {
        /// The message log's time at the moment when the history's clock is zero.
        time_ns: u64,
        /// Maps each node's name in the history to its name in messages.
        nodes: BTreeMap<String, String>,
    },
    /// A message was sent.
    Send {
        /// Time of sending.
        time_ns: u64,
        /// The message's ID within the run.
        id: u64,
        /// The sender named in the message.
        src: String,
        /// The receiver.
        dest: String,
        /// The actual sender, if that is not `src`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        via: Option<String>,
        /// The `type` field of the body.
        #[serde(rename = "type")]
        kind: String,
        /// The body's text, truncated to [`BODY_BYTES`].
        body: String,
        /// The length of the whole body.
        bytes: usize,
    },
    /// A message reached its receiver's queue.
    Recv {
        /// Time of arrival.
        time_ns: u64,
        /// The `id` of the message.
        id: u64,
    },
    /// A message was dropped.
    Lost {
        /// Time at which the message was dropped.
        time_ns: u64,
        /// The `id` of the message.
        id: u64,
        /// The reason for dropping it.
        reason: String,
    },
    /// Some events are missing at this position in the log.
    Gap {
        /// The reason why the events are missing.
        reason: String,
    },
}

fn log_file_path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:06}.jsonl"))
}

/// Writes a run's message log.
#[derive(Debug)]
pub struct Writer {
    directory: PathBuf,
    output: BufWriter<File>,
    /// Number of the current file.
    number: u64,
    written: usize,
    file_bytes: usize,
}

impl Writer {
    /// Creates the message log of a run.
    ///
    /// # Errors
    /// Fails if the first file cannot be created.
    pub fn create(run: &RunDir) -> io::Result<Self> {
        let directory = run.messages();
        fs::create_dir_all(&directory)?;
        let output = BufWriter::new(File::create(log_file_path(&directory, 0))?);
        Ok(Writer { directory, output, number: 0, written: 0, file_bytes: FILE_BYTES })
    }

    /// Appends an event.
    ///
    /// # Errors
    /// When a file cannot be written or deleted.
    pub fn write(&mut self, event: &Event) -> io::Result<()> {
        if self.written >= self.file_bytes {
            self.output.flush()?;
            self.number += 1;
            self.output =
                BufWriter::new(File::create(log_file_path(&self.directory, self.number))?);
            self.written = 0;
            if self.number >= 2 * FILES_KEPT {
                fs::remove_file(log_file_path(&self.directory, self.number - FILES_KEPT))?;
            }
        }
        let mut line = serde_json::to_vec(event)?;
        line.push(b'\n');
        self.written += line.len();
        self.output.write_all(&line)
    }

    /// Writes buffered events to the file.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }

    /// Returns a message for the user if the size limit has removed part of the log.
    pub fn cut_off(&self) -> Option<String> {
        (self.number >= 2 * FILES_KEPT).then(size_limit_message)
    }
}

fn size_limit_message() -> String {
    format!("only the first and the last {} MiB are kept", (FILE_BYTES as u64 * FILES_KEPT) >> 20)
}

/// Calls `visit` with each event of a run's message log. Deleted and damaged parts become an
/// [`Event::Gap`].
pub fn read(run: &RunDir, mut visit: impl FnMut(Event)) {
    let directory = run.messages();
    let entries = fs::read_dir(&directory).into_iter().flatten().flatten();
    let files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
    let mut numbers: Vec<u64> = files
        .filter_map(|entry| entry.file_name().to_str()?.strip_suffix(".jsonl")?.parse().ok())
        .collect();
    numbers.sort_unstable();
    let mut expected = 0;
    // A killed run may have left one file more than the limit.
    for number in numbers.into_iter().take(2 * FILES_KEPT as usize + 1) {
        if number != expected {
            let is_limit = expected == FILES_KEPT;
            let reason =
                if is_limit { size_limit_message() } else { "a file is missing".to_owned() };
            visit(Event::Gap { reason });
        }
        expected = number.saturating_add(1);
        if let Err(error) = read_file(&log_file_path(&directory, number), &mut visit) {
            visit(Event::Gap { reason: format!("messages/{number:06}.jsonl: {error}") });
        }
    }
}

fn read_file(path: &Path, visit: &mut impl FnMut(Event)) -> io::Result<()> {
    let input = BufReader::new(File::open(path)?.take(2 * FILE_BYTES as u64));
    for (index, line) in input.lines().enumerate() {
        let damaged = |_| io::Error::other(format!("line {} is damaged", index + 1));
        visit(serde_json::from_str(&line?).map_err(damaged)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_message_log_keeps_its_start_and_end_and_reports_gaps() {
        let directory = tempfile::tempdir().unwrap();
        let run = RunDir::open(directory.path());
        let mut writer = Writer::create(&run).unwrap();
        writer.file_bytes = 1;
        let event = |id| Event::Recv { time_ns: id, id };
        for id in 0..30 {
            writer.write(&event(id)).unwrap();
            assert_eq!(writer.cut_off().is_some(), id >= 16);
        }
        writer.flush().unwrap();
        fs::write(log_file_path(&run.messages(), 29), "{\"recv\":{").unwrap();
        let mut events = Vec::new();
        read(&run, |event| events.push(event));
        let gap = |reason: &str| [Event::Gap { reason: reason.to_owned() }];
        let expected = (0..8).map(event).chain(gap("only the first and the last 64 MiB are kept"));
        let expected = expected.chain((22..29).map(event));
        let expected = expected.chain(gap("messages/000029.jsonl: line 1 is damaged"));
        assert_eq!(events, expected.collect::<Vec<_>>());
    }
}
