//! Copies the nodes' data directories into the run directory after a violation.
//!
//! A data directory also holds the node's copies of mounted files and of its image's files. Only
//! the files that the node wrote are saved.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use rashomon_nemesis::Node;
use walkdir::WalkDir;

use super::redaction::files::is_secret_file;
use super::redaction::masked::Masked;
use crate::directory::run_dir::RunDir;

/// Maximum data kept per node, in bytes. Blocks of zeros are stored as holes and do not count.
const LIMIT: u64 = 64 << 20;
const BLOCK_BYTES: usize = 64 << 10;
/// Maximum number of a node's withheld files that are named.
const MAX_NAMED_FILES: usize = 5;

/// The files that a node wrote, and that a copy lacks.
#[derive(Debug, Default)]
struct LeftOut {
    over_budget: usize,
    /// The names of the files that may be secrets.
    secrets: BTreeSet<String>,
}

/// Where a file or directory in a node's data came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
enum Origin {
    /// A mount or an image supplied it, or it is a cache.
    Supplied,
    Written,
    /// It was written, but its name or its original suggests a secret, or that is private.
    WrittenSecret,
}

/// The data directories of a stopped cluster. Dropping this value removes them.
#[derive(Debug, Default)]
pub(crate) struct NodeDataDirs(pub(crate) Vec<(Node, PathBuf)>);

impl NodeDataDirs {
    /// Copies the data directories to `nodes/n1/data` and so on in the run directory. Returns a
    /// message for the results that says where the data is, or `None` if they have no files.
    pub(crate) fn save_to_run_dir(&self, directory: &RunDir) -> Option<String> {
        let (mut problems, mut has_files) = (String::new(), false);
        for (node, data) in &self.0 {
            let target = directory.node(&node.to_string()).join("data");
            match copy_within_budget(data, &target, LIMIT, false) {
                Ok(left_out) => problems += &left_out.describe(*node),
                Err(error) => {
                    problems += &format!("; the copy of {node}'s data is incomplete: {error}");
                }
            }
            #[cfg(target_os = "linux")]
            rashomon_nemesis::internal::inject::hosts::confinement::container_files::ContainerFiles::reveal(&target);
            has_files |= fs::read_dir(&target).is_ok_and(|mut entries| entries.next().is_some());
        }
        (has_files || !problems.is_empty())
            .then(|| format!("the nodes' data is kept in nodes/*/data{problems}"))
    }
}

impl LeftOut {
    fn describe(&self, node: Node) -> String {
        let mut text = String::new();
        if let count @ 1.. = self.over_budget {
            let limit = LIMIT >> 20;
            text +=
                &format!("; {count} of {node}'s files were not copied, to stay within {limit} MiB");
        }
        if !self.secrets.is_empty() {
            let mut names = Vec::from_iter(self.secrets.iter().take(MAX_NAMED_FILES).cloned());
            let more = self.secrets.len() - names.len();
            names.extend((more > 0).then(|| format!("{more} more")));
            let names = names.join(", ");
            text +=
                &format!("; changed files of {node} that may be secrets were not copied: {names}");
        }
        text
    }
}

impl Drop for NodeDataDirs {
    fn drop(&mut self) {
        // Errors are harmless: the directories are on the sandbox's in-memory file system, which
        // disappears with the sandbox.
        self.0.iter().for_each(|(_, data)| _ = fs::remove_dir_all(data));
    }
}

/// Copies the regular files under `source`, smallest first, up to `LIMIT`, from a disk that is about
/// to be destroyed. It keeps the secrets, so that saving the copy can report them.
///
/// # Errors
/// Fails if a file cannot be read or written.
pub fn preserve(source: &Path, target: &Path) -> io::Result<()> {
    copy_within_budget(source, target, LIMIT, true).map(drop)
}

fn copy_within_budget(
    source: &Path,
    target: &Path,
    mut budget: u64,
    keeps_secrets: bool,
) -> io::Result<LeftOut> {
    let mut files = Vec::new();
    let mut left_out = LeftOut::default();
    for entry in WalkDir::new(source) {
        let entry = entry?;
        let path = entry.path().strip_prefix(source).map_err(io::Error::other)?.to_owned();
        if entry.depth() == 0 || entry.file_type().is_dir() {
            if origin(source, &path) == Origin::Written {
                fs::create_dir_all(target.join(&path))?;
            }
            continue;
        }
        let origin =
            if entry.file_type().is_file() { origin(source, &path) } else { Origin::Supplied };
        if origin == Origin::Supplied {
            continue;
        }
        let size = entry.metadata()?.len();
        let is_secret = origin == Origin::WrittenSecret
            || is_secret_file(entry.path())
            || is_private_key(entry.path(), size);
        if is_secret && !keeps_secrets {
            left_out.secrets.insert(entry.file_name().to_string_lossy().into_owned());
        } else {
            files.push((size, path));
        }
    }
    files.sort();
    for (_, path) in files {
        target.join(&path).parent().into_iter().try_for_each(fs::create_dir_all)?;
        match copy_file(&source.join(&path), &target.join(&path), budget)? {
            Some(size) => budget -= size,
            None => {
                fs::remove_file(target.join(&path))?;
                left_out.over_budget += 1;
            }
        }
    }
    Ok(left_out)
}

/// Returns the origin of `path` in the data directory `data`. A disk fault may have changed a file,
/// so a written one need not be the node's own work.
#[cfg(target_os = "linux")]
fn origin(data: &Path, path: &Path) -> Origin {
    use rashomon_nemesis::internal::inject::hosts::confinement::container_files::ContainerFiles;
    use rashomon_nemesis::internal::inject::hosts::confinement::mounted_copy::MountedCopy;
    let (container, stored) = (ContainerFiles::of(data), data.join(path));
    // A changed copy still has most of its original.
    let has_private_contents = |(project, original): (&Path, PathBuf)| {
        original.is_file() && super::inputs::secrets::is_private(&original, project)
    };
    let original = match MountedCopy::at(data, path) {
        Some(copy) if copy.is_unchanged => return Origin::Supplied,
        Some(copy) if has_private_contents((&copy.original, copy.original.clone())) => {
            return Origin::WrittenSecret;
        }
        Some(copy) => copy.original,
        None if container.is_own_work(&stored)
            && container.original_in_project(&stored).is_some_and(has_private_contents) =>
        {
            return Origin::WrittenSecret;
        }
        None if !container.contains(&stored) => return Origin::Written,
        // Entry points write key stores and files of passwords into their containers.
        None if container.is_own_work(&stored) => stored,
        None => return Origin::Supplied,
    };
    let directory = original.parent().unwrap_or(&original);
    let is_secret = is_secret_file(&original)
        || super::inputs::secrets::looks_secret(&original, directory, b"");
    if is_secret { Origin::WrittenSecret } else { Origin::Written }
}

#[cfg(not(target_os = "linux"))]
fn origin(_data: &Path, _path: &Path) -> Origin {
    Origin::Written
}

/// Whether the file at `path`, which has `size` bytes, is a private key in PEM format.
fn is_private_key(path: &Path, size: u64) -> bool {
    size <= 64 << 10 && fs::read_to_string(path).is_ok_and(|it| it.contains("PRIVATE KEY-----"))
}

/// Copies a file as a sparse file, skipping blocks of zeros, and hides its secrets. Returns the number
/// of bytes written, or `None` if it would exceed `budget`.
fn copy_file(source: &Path, target: &Path, budget: u64) -> io::Result<Option<u64>> {
    let (mut source, mut target) = (File::open(source)?, Masked::data(File::create_new(target)?));
    let (mut block, zeros, mut written) = (vec![0; BLOCK_BYTES], vec![0; BLOCK_BYTES], 0);
    loop {
        match source.read(&mut block)? {
            0 => break,
            count if block[..count] == zeros[..count] => {
                target.finish()?.seek(SeekFrom::Current(count as i64))?;
            }
            count if written + count as u64 > budget => return Ok(None),
            count => {
                target.write_all(&block[..count])?;
                written += count as u64;
            }
        }
    }
    target.finish()?.set_len(source.stream_position()?)?;
    Ok(Some(written))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_skips_files_over_the_budget_and_does_not_count_zero_blocks() {
        let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let preallocated = [vec![1; 10], vec![0; 5 * BLOCK_BYTES]].concat();
        fs::create_dir(source.path().join("wal")).unwrap();
        fs::write(source.path().join("wal/1"), &preallocated).unwrap();
        fs::write(source.path().join("small"), "x").unwrap();
        fs::write(source.path().join("key"), "-----BEGIN EC PRIVATE KEY-----").unwrap();
        fs::write(source.path().join("large"), vec![1; 3 * BLOCK_BYTES]).unwrap();
        std::os::unix::fs::symlink("/etc/passwd", source.path().join("link")).unwrap();
        let budget = 2 * BLOCK_BYTES as u64;
        let left_out = copy_within_budget(source.path(), target.path(), budget, false).unwrap();
        assert_eq!((left_out.over_budget, left_out.secrets), (1, ["key".to_owned()].into()));
        assert_eq!(fs::read(target.path().join("wal/1")).unwrap(), preallocated);
        let kept = ["small", "large", "link", "key"].map(|name| target.path().join(name).exists());
        assert_eq!(kept, [true, false, false, false]);
    }
}
