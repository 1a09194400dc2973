//! A history in several files: `history.jsonl.gz` goes on in `history.jsonl.gz.001`, `.002` and so on.
//!
//! A file is complete before the next one is there, and never changes again. So the history of a run of days can be
//! copied while it grows, and `zcat history.jsonl.gz*` prints all of it.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Reads a file, and those that it goes on in. At the end it may be asked again for what has been written since.
#[derive(Debug)]
pub struct Rotated {
    first: PathBuf,
    number: usize,
    file: File,
}

impl Rotated {
    /// Only a file of this name goes on in others: elsewhere a number may mean an older one.
    pub const FIRST: &str = "history.jsonl.gz";

    /// Opens any file.
    ///
    /// # Errors
    /// When it cannot be opened, is a later part, or as [`Self::parts`].
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        // The parts are beside the file, not beside a link to it. A pipe has no path.
        let first = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        if Self::number(&first).is_some() {
            return Err(io::Error::other(format!(
                "it is a part of {0}; name {0} alone",
                Self::FIRST
            )));
        }
        Self::parts(&first)?;
        Ok(Rotated { first, number: 0, file })
    }

    /// The file with this number, from 1, in which the first one goes on.
    pub fn part(first: &Path, number: usize) -> PathBuf {
        first.with_file_name(format!("{}.{number:03}", Self::FIRST))
    }

    /// The number of a file, if it is such a part.
    fn number(path: &Path) -> Option<usize> {
        let number = path.extension()?.to_str()?.parse().ok()?;
        (Self::part(path, number) == path).then_some(number)
    }

    /// A file and those that it goes on in, in order.
    ///
    /// # Errors
    /// When one is missing before the last: a verdict on the others would be none on the history.
    pub fn parts(first: &Path) -> io::Result<Vec<PathBuf>> {
        let mut parts = vec![first.to_owned()];
        if !first.ends_with(Self::FIRST) {
            return Ok(parts);
        }
        let number = |entry: fs::DirEntry| Self::number(&entry.path());
        let last = fs::read_dir(first.with_file_name("."))?.flatten().filter_map(number).max();
        for part in (1..=last.unwrap_or(0)).map(|number| Self::part(first, number)) {
            if !part.is_file() {
                let missing = format!(
                    "its part {} is missing; put it back beside the others",
                    part.display()
                );
                return Err(io::Error::other(missing));
            }
            parts.push(part);
        }
        Ok(parts)
    }

    /// The bytes of all of them.
    ///
    /// # Errors
    /// When one is missing.
    pub fn size(first: &Path) -> io::Result<u64> {
        Self::parts(first)?.iter().map(|part| Ok(fs::metadata(part)?.len())).sum()
    }
}

impl Read for Rotated {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.file.read(buffer)?;
            if read > 0 || buffer.is_empty() || !self.first.ends_with(Self::FIRST) {
                return Ok(read);
            }
            let next = match File::open(Self::part(&self.first, self.number + 1)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
                next => next?,
            };
            // Its end may have been written since.
            match self.file.read(buffer)? {
                0 => (self.file, self.number) = (next, self.number + 1),
                read => return Ok(read),
            }
        }
    }
}
