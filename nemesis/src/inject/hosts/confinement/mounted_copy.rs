//! Remembers the initial contents of mounts, to tell them from the files that a node has written.
//!
//! Files are compared by their contents, because disk faults rewrite files and change their times.
//! The record is kept for the whole process, because the data is saved after its cluster has
//! stopped. All runs of a store use the same paths, so it does not grow with their number.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use super::PRIVATE_SUBDIRECTORY;
use super::container_files::open_unnoticed;

const BLOCK_BYTES: u64 = 1 << 20;

/// The copies, by their paths relative to a data directory.
static COPIES: Mutex<BTreeMap<PathBuf, Record>> = Mutex::new(BTreeMap::new());

#[derive(Clone)]
struct Record {
    original: PathBuf,
    /// The digests of each version that was copied. The original may change between runs.
    digests: BTreeSet<u64>,
}

/// A file or directory in a node's data that began as a copy for a mount.
#[derive(Debug)]
#[non_exhaustive]
pub struct MountedCopy {
    /// The path from which it was copied.
    pub original: PathBuf,
    /// Whether it still has the contents that were copied. A directory always has.
    pub is_unchanged: bool,
}

impl MountedCopy {
    /// Returns the copy at the relative `path` in the data directory `data`, if there is one.
    pub fn at(data: &Path, path: &Path) -> Option<Self> {
        let record = COPIES.lock().get(path).cloned();
        let Record { original, digests } = record?;
        let is_unchanged = digest(&data.join(path)).is_ok_and(|now| digests.contains(&now));
        Some(MountedCopy { original, is_unchanged })
    }
}

/// Records that the file or directory `copy` was made from `original`.
pub(super) fn record(original: &Path, copy: &Path) -> io::Result<()> {
    let in_data = PathBuf::from_iter(copy.iter().skip_while(|name| *name != PRIVATE_SUBDIRECTORY));
    if in_data.as_os_str().is_empty() {
        return Ok(());
    }
    let digest = digest(copy)?;
    let mut copies = COPIES.lock();
    let new = || Record { original: original.to_owned(), digests: BTreeSet::new() };
    copies.entry(in_data).or_insert_with(new).digests.insert(digest);
    Ok(())
}

pub(super) fn digest(path: &Path) -> io::Result<u64> {
    if path.is_dir() {
        return Ok(0);
    }
    let (file, mut hasher, mut block) = (open_unnoticed(path)?, DefaultHasher::new(), Vec::new());
    while (&file).take(BLOCK_BYTES).read_to_end(&mut block)? > 0 {
        hasher.write(&block);
        block.clear();
    }
    Ok(hasher.finish())
}
