//! Rotated histories: `history.jsonl.gz` continues in `history.jsonl.gz.001`, `.002` and so on.
//!
//! Each file is complete before the next one is created, and never changes again. The history of a
//! long run can therefore be copied while it grows, and `zcat history.jsonl.gz*` prints all of it.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Reads a history file and the files that continue it after rotation as one stream. Reading again
/// after the end returns any data written since.
#[derive(Debug)]
pub struct Rotated {
    first: PathBuf,
    number: usize,
    file: File,
}

impl Rotated {
    /// Name of the first file of a rotated history. Only files with this name are followed to
    /// `.001` and so on, because other tools use such suffixes for older files.
    pub const FIRST: &str = "history.jsonl.gz";

    /// Opens a history file, whether or not it is rotated.
    ///
    /// # Errors
    /// If the file cannot be opened or is itself a later part, or if [`Self::parts`] fails.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        // Resolve symbolic links, because the rotated files are next to the real file. Resolving
        // fails for a pipe, which keeps its path.
        let first = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        if Self::rotation_number(&first).is_some() {
            return Err(io::Error::other(format!(
                "this file continues the rotated history {0}; pass only {0}",
                Self::FIRST
            )));
        }
        Self::parts(&first)?;
        Ok(Rotated { first, number: 0, file })
    }

    /// Returns the path of the rotated file `number` that continues the file `first`. Numbers start
    /// at 1.
    pub fn part(first: &Path, number: usize) -> PathBuf {
        first.with_file_name(format!("{}.{number:03}", Self::FIRST))
    }

    /// Returns the rotation number of `path`, such as 2 for `.002`, or `None` if it is not a
    /// rotated file.
    fn rotation_number(path: &Path) -> Option<usize> {
        let number = path.extension()?.to_str()?.parse().ok()?;
        (Self::part(path, number) == path).then_some(number)
    }

    /// Returns `first` followed by its rotated parts, in order.
    ///
    /// # Errors
    /// If a part before the last is missing, since a verdict on the remaining parts would be
    /// unsound.
    pub fn parts(first: &Path) -> io::Result<Vec<PathBuf>> {
        let mut parts = vec![first.to_owned()];
        if !first.ends_with(Self::FIRST) {
            return Ok(parts);
        }
        let number = |entry: fs::DirEntry| Self::rotation_number(&entry.path());
        let last = fs::read_dir(first.with_file_name("."))?.flatten().filter_map(number).max();
        for part in (1..=last.unwrap_or(0)).map(|number| Self::part(first, number)) {
            if !part.is_file() {
                let missing = format!(
                    "the rotated history's part {} is missing; put it back beside the others",
                    part.display()
                );
                return Err(io::Error::other(missing));
            }
            parts.push(part);
        }
        Ok(parts)
    }

    /// Returns the total size of `first` and its parts, in bytes.
    ///
    /// # Errors
    /// If a part is missing.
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
            // The writer may have appended to the current file before creating the next one.
            match self.file.read(buffer)? {
                0 => (self.file, self.number) = (next, self.number + 1),
                read => return Ok(read),
            }
        }
    }
}
