//! Lists the files that a process has mapped into memory with `MAP_SHARED`.

use std::ops::Range;
use std::path::PathBuf;

use procfs::process::{MMPermissions, MMapPath, Process};

/// A shared mapping of a file.
#[derive(Debug)]
pub(crate) struct SharedMapping {
    pub(crate) addresses: Range<u64>,
    /// The position in the file of the first mapped byte.
    offset: u64,
    pub(crate) inode: u64,
    /// The file's path as the process sees it.
    pub(crate) path: PathBuf,
    pub(crate) is_writable: bool,
}

impl SharedMapping {
    /// Returns the part of the file that is mapped within `addresses`, if any.
    pub(crate) fn file_range(&self, addresses: &Range<u64>) -> Option<Range<u64>> {
        let start = addresses.start.max(self.addresses.start);
        let end = addresses.end.min(self.addresses.end);
        let position = |address: u64| self.offset.saturating_add(address - self.addresses.start);
        (start < end).then(|| position(start)..position(end))
    }
}

/// Returns the shared mappings of a process or thread, or `None` if they cannot be read.
pub(crate) fn shared_mappings(process: i32) -> Option<Vec<SharedMapping>> {
    let maps = Process::new(process).ok()?.maps().ok()?;
    let shared = maps.into_iter().filter(|map| map.perms.contains(MMPermissions::SHARED));
    let mappings = shared.filter_map(|map| {
        let MMapPath::Path(path) = map.pathname else { return None };
        Some(SharedMapping {
            addresses: map.address.0..map.address.1,
            offset: map.offset,
            inode: map.inode,
            path,
            is_writable: map.perms.contains(MMPermissions::WRITE),
        })
    });
    Some(mappings.collect())
}
