//! Models one file for simulated power loss: keeps its durable bytes, and the ranges in which the
//! real file may differ from them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions, Permissions};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

use super::memory_budget::MemoryBudget;
use super::tracked_files::{copy_attributes, proc_fd_path};
use crate::language::syntax::count_with_noun;

const SECTOR_SIZE: usize = 512;
const PAGE_SIZE: u64 = 4096;
/// Number of pages read at a time. Shorter ranges are read without first seeking past holes in a
/// sparse file.
const PAGES_PER_READ: u64 = 64;
/// A page number beyond the end of any file.
const MAX_PAGE: u64 = u64::MAX / PAGE_SIZE;

type Page = [u8; PAGE_SIZE as usize];
static ZERO_PAGE: Page = [0; PAGE_SIZE as usize];

/// Page contents by page number.
type Pages = BTreeMap<u64, Box<Page>>;

/// The unsynced data that a power loss has dropped from one file.
#[derive(Debug)]
pub(super) struct LostData {
    pub(super) description: String,
    /// Whether some of it had been unsynced since before the workload.
    pub(super) is_early: bool,
}

/// The durable contents of one file, and its changes since the last sync.
pub(super) struct DurableFile {
    /// The real file, open for reading.
    file: File,
    /// The file size in bytes that would survive a power loss.
    len: u64,
    /// The durable pages that are not all zeros. Bytes from `len` on are zero.
    pages: Pages,
    budget: MemoryBudget,
    /// Numbers of the pages that were written and not synced.
    dirty: BTreeSet<u64>,
    /// Numbers of the pages that were dirty when a sync failed. Linux marks such pages clean, so
    /// later syncs skip them until they are written again.
    abandoned: BTreeSet<u64>,
    /// Numbers of the pages that have been unsynced since before the workload.
    early: BTreeSet<u64>,
    /// Whether a set-up tool has written the file, which then is durable when the workload begins.
    pub(super) is_from_setup: bool,
    /// The highest file offset that a write has reached since the last sync.
    written_end: u64,
    /// If set, the real file's size, and any page from this page number on, may differ from the
    /// durable copy.
    dirty_from: Option<u64>,
    /// Whether a mapping or an interrupted call may have written any bytes since the last sync.
    has_unknown_changes: bool,
    mapped: bool,
    /// The smallest size that the file was truncated to since the last file system journal commit,
    /// if below `len`.
    shrunk_to: Option<u64>,
    /// The size to which the file was preallocated since the last file system journal commit.
    grown_to: Option<u64>,
    /// An error from reading the real file or from the memory limit, after which there is no
    /// durable copy.
    error: Option<io::Error>,
}

impl fmt::Debug for DurableFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("DurableFile");
        fields.field("file", &self.file).field("len", &self.len).finish_non_exhaustive()
    }
}

impl Drop for DurableFile {
    fn drop(&mut self) {
        self.change_pages(Pages::clear);
    }
}

impl DurableFile {
    pub(super) fn new(file: File, budget: MemoryBudget) -> DurableFile {
        DurableFile {
            file,
            len: 0,
            pages: Pages::new(),
            budget,
            dirty: BTreeSet::new(),
            abandoned: BTreeSet::new(),
            early: BTreeSet::new(),
            is_from_setup: false,
            written_end: 0,
            dirty_from: None,
            has_unknown_changes: false,
            mapped: false,
            shrunk_to: None,
            grown_to: None,
            error: None,
        }
    }

    /// Returns a path that opens the real file, even if it has been renamed or deleted.
    pub(super) fn handle_path(&self) -> PathBuf {
        proc_fd_path(&self.file)
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
    }

    pub(super) fn is_mapped(&self) -> bool {
        self.mapped
    }

    pub(super) fn on_mapped(&mut self) {
        self.mapped = true;
        self.on_unknown_change();
        self.retry_abandoned_pages();
    }

    /// Records that any of the file's contents may have changed.
    pub(super) fn on_unknown_change(&mut self) {
        (self.dirty_from, self.has_unknown_changes) = (Some(0), true);
    }

    /// Records a sync that failed while writing. A mapped file is exempt, because later writes to
    /// its pages cannot be observed.
    pub(super) fn on_failed_sync(&mut self) {
        if !self.mapped {
            self.abandoned.append(&mut self.dirty);
        }
    }

    /// Lets the next sync write the pages that failed syncs have left behind.
    pub(super) fn retry_abandoned_pages(&mut self) {
        self.dirty.append(&mut self.abandoned);
    }

    /// Records that the file is not memory-mapped any more. The whole file stays dirty until the
    /// next sync.
    pub(super) fn on_unmapped(&mut self) {
        self.mapped = false;
    }

    pub(super) fn on_write(&mut self, range: Range<u64>) {
        if !range.is_empty() {
            self.written_end = self.written_end.max(range.end);
            for page in range.start / PAGE_SIZE..range.end.div_ceil(PAGE_SIZE) {
                self.dirty.insert(page);
                self.abandoned.remove(&page);
            }
        }
    }

    /// Records that the size may have changed, and that bytes from `offset` on may be zeros.
    pub(super) fn on_resize(&mut self, offset: u64) {
        self.run_and_record_error(|this| {
            let size = this.size_on_disk()?;
            this.dirty_from =
                Some(this.dirty_from.unwrap_or(MAX_PAGE).min(offset.min(size) / PAGE_SIZE));
            this.dirty.append(&mut this.abandoned.split_off(&(offset / PAGE_SIZE)));
            this.written_end = this.written_end.min(size);
            this.grown_to = this.grown_to.map(|grown| grown.min(size));
            let base = this.shrunk_to.unwrap_or(this.len);
            let end = base.max(this.written_end).max(this.grown_to.unwrap_or(0));
            if size < base {
                this.shrunk_to = Some(size);
            } else if size > end && this.is_zero(end..size)? {
                this.grown_to = Some(size);
            }
            Ok(())
        });
    }

    /// Makes a pending truncation or preallocation of the file durable.
    pub(super) fn make_size_durable(&mut self) {
        let shrunk_to = self.shrunk_to.take();
        if let Some(size) = shrunk_to {
            self.resize(size);
        }
        if let Some(size) = self.grown_to.take() {
            self.len = self.len.max(size);
        }
        if shrunk_to == Some(0) {
            self.sync();
        }
    }

    pub(super) fn sync(&mut self) {
        self.run_and_record_error(|this| {
            let size = this.size_on_disk()?;
            let changes = this.unsynced_pages(size)?;
            this.store_pages(changes);
            this.resize(size);
            this.clear_dirty_state();
            Ok(())
        });
    }

    /// Rereads the real file and treats all of it as durable, including changes for which no write
    /// was observed.
    pub(super) fn reload(&mut self) {
        self.error = None;
        self.dirty_from = Some(0);
        self.sync();
    }

    /// Records that the pages that are unsynced now were written before the workload.
    pub(super) fn mark_unsynced_as_early(&mut self) {
        self.run_and_record_error(|this| {
            this.early = this.unsynced_pages(this.size_on_disk()?)?.into_keys().collect();
            Ok(())
        });
    }

    /// Makes the pages of `range` durable. If they extend the file, the pages between the old end
    /// and `range` become durable too.
    pub(super) fn sync_range(&mut self, range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        self.run_and_record_error(|this| {
            let size = this.size_on_disk()?;
            let pages =
                range.start.min(this.len) / PAGE_SIZE..range.end.div_ceil(PAGE_SIZE).min(MAX_PAGE);
            let changes = this.changed_pages(pages.clone(), size)?;
            this.store_pages(changes);
            this.len = this.len.max(size.min(pages.end * PAGE_SIZE));
            this.early.retain(|page| !pages.contains(page));
            for page in this.dirty.range(pages).copied().collect::<Vec<_>>() {
                this.dirty.remove(&page);
            }
            Ok(())
        });
    }

    /// Compares the real file with the durable copy, and describes any difference that the observed
    /// writes do not explain. Adds the size of all differences to `unsynced_bytes`, which must fit
    /// in the memory limit.
    pub(super) fn audit(&self, unsynced_bytes: &mut usize) -> Option<String> {
        let describe = |error: &io::Error| match error.kind() {
            io::ErrorKind::OutOfMemory => error.to_string(),
            _ => format!("cannot be read: {error}"),
        };
        if let Some(error) = &self.error {
            return Some(describe(error));
        }
        self.find_unobserved_change(unsynced_bytes).unwrap_or_else(|error| Some(describe(&error)))
    }

    fn find_unobserved_change(&self, unsynced_bytes: &mut usize) -> io::Result<Option<String>> {
        let (size, expected) = (self.size_on_disk()?, self.len.max(self.written_end));
        if self.dirty_from.is_none() && size != expected {
            return Ok(Some(format!(
                "the file has {size} bytes, but its traced writes imply {expected} bytes"
            )));
        }
        let changes = self.changed_pages(0..MAX_PAGE, size)?;
        *unsynced_bytes += bytes_in(&changes);
        self.budget.check(*unsynced_bytes)?;
        let is_explained = |number: u64, page: &Page| {
            let is_zeroed = || {
                let mut bytes = page.iter().zip(self.durable_page(number));
                bytes.all(|(new, old)| *new == 0 || new == old)
            };
            self.has_unknown_changes
                || self.dirty.contains(&number)
                || self.dirty_from.is_some_and(|first| number >= first) && is_zeroed()
        };
        let page = changes.iter().find(|(number, page)| !is_explained(**number, page));
        Ok(page.map(|(number, _)| {
            format!("the page at byte {} changed without an observed write", number * PAGE_SIZE)
        }))
    }

    /// Drops the unsynced data from the real file: a random part if `torn`, otherwise all of it.
    /// Returns the loss, if there is any.
    pub(super) fn drop_unsynced_data(
        &mut self,
        torn: bool,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<Option<LostData>> {
        let (old_len, size) = (self.len, self.size_on_disk()?);
        let torn = torn && size >= old_len;
        let len = if torn { size_after_torn_append(old_len, size, rng) } else { old_len };
        let (mut unsynced, mut lost) = (0, 0);
        let mut survivors = self.unsynced_pages(size)?;
        let mut rewrite = Vec::new();
        for (number, page) in &mut survivors {
            let (old, lost_before) = (self.durable_page(*number), lost);
            let sectors = page.chunks_mut(SECTOR_SIZE).zip(old.chunks(SECTOR_SIZE));
            for (start, (new, old)) in (number * PAGE_SIZE..).step_by(SECTOR_SIZE).zip(sectors) {
                if new == old {
                    continue;
                }
                let appended = start + SECTOR_SIZE as u64 > old_len;
                let survives =
                    if appended { len > start.max(old_len) } else { torn && rng.random() };
                unsynced += 1;
                if !survives {
                    new.copy_from_slice(old);
                    lost += 1;
                }
            }
            if lost > lost_before {
                rewrite.push(*number);
            }
        }
        let is_early = rewrite.iter().any(|page| self.early.contains(page));
        self.store_pages(survivors);
        self.resize(len);
        self.clear_dirty_state();
        if lost == 0 && len == size {
            return Ok(None);
        }
        self.write_to(&self.open_for_writing()?, rewrite)?;
        let sectors = format!("{lost} of {} lost", count_with_noun(unsynced, "unsynced sector"));
        let description = match (lost, len == size) {
            (_, true) => sectors,
            (0, false) => format!("{len} bytes instead of {size}"),
            (_, false) => format!("{sectors}, {len} bytes instead of {size}"),
        };
        Ok(Some(LostData { description, is_early }))
    }

    /// Creates a file at `path` that contains this file's durable bytes.
    pub(super) fn create_at(&self, path: &Path) -> io::Result<()> {
        let file = File::create_new(path)?;
        self.write_to(&file, self.pages.keys().copied())?;
        copy_attributes(&self.file, &file)
    }

    /// Sets `file` to the durable size, and writes the durable contents of `pages` to it.
    fn write_to(&self, file: &File, pages: impl IntoIterator<Item = u64>) -> io::Result<()> {
        file.set_len(self.len)?;
        for number in pages {
            let len = self.len.saturating_sub(number * PAGE_SIZE).min(PAGE_SIZE) as usize;
            file.write_all_at(&self.durable_page(number)[..len], number * PAGE_SIZE)?;
        }
        Ok(())
    }

    /// Opens the real file for writing, even if its mode is read-only.
    fn open_for_writing(&self) -> io::Result<File> {
        let open = || OpenOptions::new().write(true).open(proc_fd_path(&self.file));
        match open() {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                let permissions = self.file.metadata()?.permissions();
                self.file.set_permissions(Permissions::from_mode(permissions.mode() | 0o200))?;
                let file = open();
                self.file.set_permissions(permissions)?;
                file
            }
            file => file,
        }
    }

    fn run_and_record_error(&mut self, action: impl FnOnce(&mut Self) -> io::Result<()>) {
        if self.error.is_none()
            && let Err(error) = action(self)
        {
            self.error = Some(error);
            self.change_pages(Pages::clear);
        }
    }

    fn size_on_disk(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn durable_page(&self, number: u64) -> &Page {
        self.pages.get(&number).map_or(&ZERO_PAGE, |page| page)
    }

    fn clear_dirty_state(&mut self) {
        self.dirty.clear();
        self.early.clear();
        (self.dirty_from, self.has_unknown_changes) = (self.mapped.then_some(0), self.mapped);
        (self.written_end, self.shrunk_to, self.grown_to) = (0, None, None);
    }

    /// Applies `change` to the durable pages, and accounts for their memory.
    fn change_pages(&mut self, change: impl FnOnce(&mut Pages)) {
        let old = bytes_in(&self.pages);
        change(&mut self.pages);
        self.budget.update(old, bytes_in(&self.pages));
    }

    fn store_pages(&mut self, mut changes: Pages) {
        changes.retain(|number, _| !self.abandoned.contains(number));
        self.change_pages(|pages| {
            for (number, page) in changes {
                if *page == ZERO_PAGE {
                    pages.remove(&number);
                } else {
                    pages.insert(number, page);
                }
            }
        });
    }

    fn resize(&mut self, len: u64) {
        if len < self.len {
            self.change_pages(|pages| drop(pages.split_off(&len.div_ceil(PAGE_SIZE))));
            if let Some(page) = self.pages.get_mut(&(len / PAGE_SIZE)) {
                page[(len % PAGE_SIZE) as usize..].fill(0);
            }
        }
        self.len = len;
    }

    /// Returns the dirty pages of the real file that actually differ from the durable copy.
    fn unsynced_pages(&self, size: u64) -> io::Result<Pages> {
        // Another thread may have extended the file with a write that is not yet reported.
        let resized = if size == self.len { MAX_PAGE } else { size.min(self.len) / PAGE_SIZE };
        let tail = self.dirty_from.unwrap_or(MAX_PAGE).min(resized);
        let mut changes = self.changed_pages(tail..MAX_PAGE, size)?;
        let mut dirty = self.dirty.range(..tail).copied().peekable();
        while let Some(start) = dirty.next() {
            let mut end = start + 1;
            while dirty.next_if_eq(&end).is_some() {
                end += 1;
            }
            changes.extend(self.changed_pages(start..end, size)?);
            self.budget.check(bytes_in(&changes))?;
        }
        Ok(changes)
    }

    /// Returns the real file's pages in the range `pages` that differ from the durable copy. Bytes
    /// from `size` on count as zero.
    fn changed_pages(&self, pages: Range<u64>, size: u64) -> io::Result<Pages> {
        let mut changes = Pages::new();
        let zeroed =
            |hole: Range<u64>| self.pages.range(hole).map(|(at, _)| (*at, Box::new(ZERO_PAGE)));
        let mut next = pages.start;
        self.visit_pages(pages.clone(), size, |number, page| {
            if number > next {
                changes.extend(zeroed(next..number));
            }
            if page != self.durable_page(number) {
                changes.insert(number, Box::new(*page));
            }
            next = number + 1;
            self.budget.check(bytes_in(&changes))
        })?;
        changes.extend(zeroed(next..pages.end));
        Ok(changes)
    }

    fn is_zero(&self, bytes: Range<u64>) -> io::Result<bool> {
        let mut zero = true;
        self.visit_pages(bytes.start / PAGE_SIZE..MAX_PAGE, bytes.end, |number, page| {
            let skip = bytes.start.saturating_sub(number * PAGE_SIZE) as usize;
            zero &= page[skip..] == ZERO_PAGE[skip..];
            Ok(())
        })?;
        Ok(zero)
    }

    /// Visits the pages of the real file in a range, in order and up to `size`. May skip holes.
    fn visit_pages(
        &self,
        pages: Range<u64>,
        size: u64,
        mut visit: impl FnMut(u64, &Page) -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut next, end) = (pages.start, pages.end.min(size.div_ceil(PAGE_SIZE)));
        while next < end {
            if end - next > PAGES_PER_READ {
                match seek(&self.file, SeekFrom::Data(next * PAGE_SIZE)) {
                    Ok(data) if data / PAGE_SIZE < end => next = data / PAGE_SIZE,
                    Ok(_) | Err(Errno::NXIO) => break,
                    Err(error) => return Err(error.into()),
                }
            }
            let count = PAGES_PER_READ.min(end - next);
            let mut buffer = vec![0; (count * PAGE_SIZE) as usize];
            let (mut filled, wanted) =
                (0, (size - next * PAGE_SIZE).min(count * PAGE_SIZE) as usize);
            while filled < wanted {
                match self
                    .file
                    .read_at(&mut buffer[filled..wanted], next * PAGE_SIZE + filled as u64)?
                {
                    0 => break,
                    read => filled += read,
                }
            }
            for (number, page) in (next..).zip(buffer.as_chunks().0) {
                visit(number, page)?;
            }
            next += count;
        }
        Ok(())
    }
}

fn bytes_in(pages: &Pages) -> usize {
    pages.len() * size_of::<Page>()
}

/// Chooses a file's size after a power loss, given that the file grew from `old` to `new` bytes
/// without a sync. The result is `old`, `new`, or a sector boundary between them.
fn size_after_torn_append(old: u64, new: u64, rng: &mut ChaCha8Rng) -> u64 {
    if old == new {
        return old;
    }
    let sector = SECTOR_SIZE as u64;
    (rng.random_range(old / sector..=new.div_ceil(sector)) * sector).clamp(old, new)
}
