//! The events of many keys in a temporary file, so that those of one can be read without the others.
//!
//! A key has a chain of blocks, each of which names the one before. Only the last is remembered. The file has no name,
//! so nothing is left of it after `kill -9`.

use std::fs::File;
use std::io::{self, BufRead, Read, Seek, SeekFrom, Write};
use std::path::Path;

use crate::history::{Event, Format, ReadOptions, jsonl, read_bytes_with};
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;

/// Where a block begins, and its length.
pub(super) type Block = (u64, u64);

/// The first line of a block: the block before, and the index and the line that each event has in the whole history.
type Head = (Option<Block>, Vec<(u64, u32)>);

#[derive(Debug)]
pub(super) struct KeyFile {
    file: File,
    /// One for all blocks: it takes longer to make than to use.
    packer: DeflateEncoder<Vec<u8>>,
}

impl KeyFile {
    /// An empty one in this directory if that is possible: the one for temporary files is often in memory.
    pub(super) fn new(directory: &Path) -> io::Result<Self> {
        let file = tempfile::tempfile_in(directory).or_else(|_| tempfile::tempfile())?;
        Ok(KeyFile { file, packer: DeflateEncoder::new(Vec::new(), Compression::fast()) })
    }

    /// Adds events to the chain that ends with this block.
    pub(super) fn append(&mut self, before: Option<Block>, events: &[Event]) -> io::Result<Block> {
        let head: Head = (before, events.iter().map(|it| (it.index, it.line)).collect());
        let mut lines = serde_json::to_vec(&head)?;
        lines.push(b'\n');
        events.iter().try_for_each(|event| jsonl::write_event(&mut lines, event))?;
        self.packer.write_all(&lines)?;
        let packed = self.packer.reset(Vec::new())?;
        let start = self.file.seek(SeekFrom::End(0))?;
        self.file.write_all(&packed)?;
        Ok((start, packed.len() as u64))
    }

    /// All events of the chain that ends with this block, in order.
    pub(super) fn read(&mut self, mut last: Option<Block>) -> io::Result<Vec<Event>> {
        let mut blocks = Vec::new();
        while let Some((start, length)) = last {
            self.file.seek(SeekFrom::Start(start))?;
            let mut block = io::BufReader::new(DeflateDecoder::new((&self.file).take(length)));
            let (mut head, mut lines) = (String::new(), Vec::new());
            block.read_line(&mut head)?;
            block.read_to_end(&mut lines)?;
            let (before, places): Head = serde_json::from_str(&head)?;
            blocks.push((places, lines));
            last = before;
        }
        let (places, lines): (Vec<_>, Vec<_>) = blocks.into_iter().rev().unzip();
        let options = ReadOptions { format: Some(Format::Jsonl), keyed: Some(false), share: None };
        let events =
            read_bytes_with(&lines.concat(), "a key", options).map_err(io::Error::other)?.events;
        let placed = events.into_iter().zip(places.concat());
        Ok(placed.map(|(event, (index, line))| Event { index, line, ..event }).collect())
    }
}
