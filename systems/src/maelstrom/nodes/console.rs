//! Prints messages and the nodes' standard error during a run, for Maelstrom's `--log-*` options.
//!
//! Nodes write their standard error to files, which this module tails. A slow terminal therefore
//! never blocks a node.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rashomon_harness::system::System;

use crate::maelstrom::Maelstrom;
use crate::maelstrom::network::event_queue::{EventConsumer, EventFilter, NetworkEvent};

/// Maximum size of the messages waiting to be printed, in bytes.
const QUEUE_BYTES: usize = 8 << 20;
/// Maximum number of bytes read from a log at once. A longer line is printed in parts.
const CHUNK_BYTES: usize = 256 << 10;
/// Maximum number of chunks of [`CHUNK_BYTES`] that are printed from each node's log after the
/// nodes have stopped.
const MAX_FINAL_CHUNKS: usize = 8;

/// Options for printing messages and logs during a run.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Console {
    /// Prints each message when it is sent.
    pub sent: bool,
    /// Prints each message when it is delivered.
    pub received: bool,
    /// Prints each line of the nodes' standard error.
    pub stderr: bool,
    print: fn(&str),
}

impl Console {
    /// Returns a console with nothing enabled. `print` receives whole lines, which may contain any control
    /// character that a node wrote.
    pub fn new(print: fn(&str)) -> Self {
        Console { sent: false, received: false, stderr: false, print }
    }

    /// Returns the Maelstrom system that `name` specifies, such as `maelstrom:bin=./node`. Its test
    /// runs print their messages and logs to this console.
    ///
    /// # Errors
    /// When the settings in `name` are invalid.
    pub fn system(self, name: &str) -> Result<Arc<dyn System>, String> {
        Ok(Arc::new(Maelstrom { console: Some(self), ..Maelstrom::parse(name)? }))
    }

    /// Starts printing. `logs` has the log file of each node in `names`.
    pub(crate) fn start(self, names: &[String], logs: &[PathBuf]) -> io::Result<EventConsumer> {
        let followed = names.iter().zip(logs).filter(|_| self.stderr);
        let mut logs: Vec<LogTail> =
            followed.map(|(name, path)| LogTail::new(name, path)).collect();
        let filter = EventFilter::Messages { sent: self.sent, received: self.received };
        EventConsumer::spawn(filter, QUEUE_BYTES, move |batch, is_last| {
            let mut text = String::new();
            for (_, entry) in &batch.entries {
                let (verb, envelope) = match entry {
                    NetworkEvent::Sent(envelope, _) => ("send ", envelope),
                    NetworkEvent::Received(envelope) => ("recv ", envelope),
                    _ => continue,
                };
                text.extend([verb, &envelope.to_line()]);
            }
            if batch.dropped > 0 {
                text += &format!(
                    "({} lines skipped, because printing could not keep up)\n",
                    batch.dropped
                );
            }
            for log in &mut logs {
                if is_last {
                    log.finish(&mut text);
                } else {
                    log.read(&mut text);
                }
            }
            if !text.is_empty() {
                (self.print)(&text);
            }
        })
    }
}

/// A node's log file that is being tailed.
struct LogTail {
    node: String,
    path: PathBuf,
    /// The open log file, or `None` until the node has been started.
    file: Option<File>,
    /// The incomplete last line.
    partial: Vec<u8>,
}

impl LogTail {
    fn new(node: &str, path: &Path) -> Self {
        LogTail { node: node.to_owned(), path: path.to_owned(), file: None, partial: Vec::new() }
    }

    /// Appends the new lines to `text`. Returns whether the end of the file was reached.
    fn read(&mut self, text: &mut String) -> bool {
        self.file = self.file.take().or_else(|| File::open(&self.path).ok());
        let Some(file) = &self.file else { return true };
        let read = file.take(CHUNK_BYTES as u64).read_to_end(&mut self.partial).unwrap_or(0);
        match self.partial.iter().rposition(|byte| *byte == b'\n') {
            Some(last) => self.append_lines(last + 1, text),
            None if self.partial.len() >= CHUNK_BYTES => {
                self.append_lines(self.partial.len(), text);
            }
            None => {}
        }
        read < CHUNK_BYTES
    }

    fn finish(&mut self, text: &mut String) {
        let is_complete = (0..MAX_FINAL_CHUNKS).any(|_| self.read(text));
        self.append_lines(self.partial.len(), text);
        if !is_complete {
            *text +=
                &format!("(the rest of {}'s output is in {})\n", self.node, self.path.display());
        }
    }

    fn append_lines(&mut self, bytes: usize, text: &mut String) {
        for line in String::from_utf8_lossy(&self.partial[..bytes]).lines() {
            text.extend([&self.node, " stderr: ", line, "\n"]);
        }
        self.partial.drain(..bytes);
    }
}
