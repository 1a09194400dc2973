//! Writer for the binary history format.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};

use super::block;
use super::frame::{BlockReader, block_header, file_header};
use super::value::estimated_size;
use crate::history::error::Problem;
use crate::history::event::Event;
use crate::history::formats::edn_writer::too_deep_error;
use crate::history::parsing::syntax::MAX_DEPTH;
use crate::history::rows::batch::EventBatch;

/// Maximum number of events per block: enough to amortise its dictionaries, few enough for parallel
/// reads.
const MAX_BLOCK_EVENTS: usize = 16 << 10;
/// Estimated size at which a block is written early, so that large values do not make it huge.
const MAX_BLOCK_BYTES: usize = 4 << 20;

/// Writes events in the `history.rash` format.
///
/// Events are buffered until they fill a block. Call [`Writer::end_block`] to make them survive a
/// crash of the process, and [`Writer::finish`] at the end.
#[derive(Debug)]
pub struct Writer<W> {
    out: W,
    batch: EventBatch,
    /// Estimated encoded size of `batch`, in bytes.
    bytes: usize,
    /// Sequence number of the next block, starting at 0.
    number: u64,
}

impl<W: Write> Writer<W> {
    /// Starts a new file by writing its header.
    ///
    /// # Errors
    ///
    /// Any error from `out`.
    pub fn new(mut out: W) -> io::Result<Self> {
        out.write_all(&file_header())?;
        Ok(Writer::starting_at_block(out, 0))
    }

    fn starting_at_block(out: W, number: u64) -> Self {
        Writer { out, batch: EventBatch::with_capacity(0), bytes: 0, number }
    }

    /// Adds an event. The event round-trips, except that [`Event::line`] is not stored and a key or
    /// error of `Some(Nil)` is read back as `None`.
    ///
    /// # Errors
    ///
    /// Any error from the underlying writer, or [`io::ErrorKind::InvalidInput`] if a value is
    /// nested too deeply to be read back.
    pub fn write_event(&mut self, event: &Event) -> io::Result<()> {
        let values = [Some(&event.value), event.key.as_ref(), event.error.as_ref()];
        for value in values.into_iter().flatten() {
            if value.depth() > MAX_DEPTH {
                return Err(too_deep_error());
            }
            self.bytes += estimated_size(value);
        }
        let row = self.batch.tables.intern_event(event);
        self.batch.rows.push(row);
        if self.batch.rows.len() >= MAX_BLOCK_EVENTS || self.bytes >= MAX_BLOCK_BYTES {
            self.end_block()?;
        }
        Ok(())
    }

    /// Writes the buffered events as one block, in a single write.
    ///
    /// # Errors
    ///
    /// Any error from the underlying writer, or [`io::ErrorKind::InvalidInput`] if the block
    /// exceeds 4 GiB.
    pub fn end_block(&mut self) -> io::Result<()> {
        if self.batch.rows.is_empty() {
            return Ok(());
        }
        let batch = std::mem::replace(&mut self.batch, EventBatch::with_capacity(0));
        self.bytes = 0;
        let payload = block::encode_block(&batch);
        let header =
            block_header(self.number, &payload, batch.rows.len() as u32).ok_or_else(|| {
                let message = "a value takes more than four gigabytes";
                io::Error::new(io::ErrorKind::InvalidInput, message)
            })?;
        self.out.write_all(&[&header, &payload[..]].concat())?;
        self.number += 1;
        self.out.flush()
    }

    /// Writes the buffered events and returns the underlying writer.
    ///
    /// # Errors
    ///
    /// See [`Writer::end_block`].
    pub fn finish(mut self) -> io::Result<W> {
        self.end_block()?;
        Ok(self.out)
    }
}

impl Writer<File> {
    /// Opens an existing file for appending after its last complete block. `file` must be open for
    /// reading and writing. A partially written last block is removed, and its length in bytes is
    /// returned with the writer.
    ///
    /// # Errors
    ///
    /// Any I/O error, or [`io::ErrorKind::InvalidData`] if the file is corrupt or not in this
    /// format.
    pub fn append(mut file: File) -> io::Result<(Self, u64)> {
        file.seek(SeekFrom::Start(0))?;
        let to_io_error = |problem| match problem {
            Problem::Io(error) => error,
            other => io::Error::new(io::ErrorKind::InvalidData, other.to_string()),
        };
        let mut frames = BlockReader::new(io::BufReader::new(&file)).map_err(to_io_error)?;
        while frames.next().map_err(to_io_error)?.is_some() {}
        let (number, end) = frames.position();
        let torn = file.metadata()?.len() - end;
        file.set_len(end)?;
        file.seek(SeekFrom::Start(end))?;
        Ok((Writer::starting_at_block(file, number), torn))
    }
}
