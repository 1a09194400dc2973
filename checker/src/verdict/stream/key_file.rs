//! Stores the events of many keys in a temporary file, so that one key's events can be read without
//! the others.
//!
//! Each key has a linked list of compressed blocks, in which each block points to the previous one.
//! Only the last block's location is kept in memory. The file is unnamed, so `kill -9` leaves
//! nothing behind.

use std::fs::File;
use std::io::{self, BufRead, Read, Seek, SeekFrom, Write};
use std::path::Path;

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;

use crate::history::event::Event;
use crate::history::format::Format;
use crate::history::formats::jsonl;
use crate::history::read::{ReadOptions, read_bytes_with};

/// The offset and length of a compressed block of events in the file, in bytes.
pub(super) type BlockLocation = (u64, u64);

/// The first line of a block of events: the location of the same key's previous block, and each
/// event's index and line number in the whole history.
type BlockHeader = (Option<BlockLocation>, Vec<(u64, u32)>);

#[derive(Debug)]
pub(super) struct EventsByKeyFile {
    file: File,
    /// The compressor, which is reused because creating one costs more than compressing a block.
    encoder: DeflateEncoder<Vec<u8>>,
}

impl EventsByKeyFile {
    /// Creates an empty file in `directory`, or else in the system's temporary directory, which is
    /// often backed by memory.
    pub(super) fn new(directory: &Path) -> io::Result<Self> {
        let file = tempfile::tempfile_in(directory).or_else(|_| tempfile::tempfile())?;
        Ok(EventsByKeyFile { file, encoder: DeflateEncoder::new(Vec::new(), Compression::fast()) })
    }

    /// Writes `events` as a new block that points to `before`, the same key's previous block.
    /// Returns the new block's location.
    pub(super) fn append(
        &mut self,
        before: Option<BlockLocation>,
        events: &[Event],
    ) -> io::Result<BlockLocation> {
        let header: BlockHeader = (before, events.iter().map(|it| (it.index, it.line)).collect());
        let mut lines = serde_json::to_vec(&header)?;
        lines.push(b'\n');
        events.iter().try_for_each(|event| jsonl::write_event(&mut lines, event))?;
        self.encoder.write_all(&lines)?;
        let compressed = self.encoder.reset(Vec::new())?;
        let start = self.file.seek(SeekFrom::End(0))?;
        self.file.write_all(&compressed)?;
        Ok((start, compressed.len() as u64))
    }

    /// Returns all events of one key in order, given the location of its `last` block.
    pub(super) fn read(&mut self, mut last: Option<BlockLocation>) -> io::Result<Vec<Event>> {
        let mut blocks = Vec::new();
        while let Some((start, length)) = last {
            self.file.seek(SeekFrom::Start(start))?;
            let mut block = io::BufReader::new(DeflateDecoder::new((&self.file).take(length)));
            let (mut header, mut lines) = (String::new(), Vec::new());
            block.read_line(&mut header)?;
            block.read_to_end(&mut lines)?;
            let (before, locations): BlockHeader = serde_json::from_str(&header)?;
            blocks.push((locations, lines));
            last = before;
        }
        let (locations, lines): (Vec<_>, Vec<_>) = blocks.into_iter().rev().unzip();
        let options = ReadOptions { format: Some(Format::Jsonl), keyed: Some(false), share: None };
        let events =
            read_bytes_with(&lines.concat(), "a key", options).map_err(io::Error::other)?.events;
        let located = events.into_iter().zip(locations.concat());
        Ok(located.map(|(event, (index, line))| Event { index, line, ..event }).collect())
    }
}
