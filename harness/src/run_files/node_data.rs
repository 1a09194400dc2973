//! Copies the nodes' data directories into the run directory after a violation.
//!
//! A data directory also holds the node's copies of mounted files. Only the files that the node
//! wrote are saved.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use crate::results::NODE_DATA_NOTE;
use rashomon_nemesis::Node;

use super::redaction::is_secret_file;
use super::run_dir::RunDir;

/// Maximum data kept per node, in bytes. Blocks of zeros are stored as holes and do not count.
pub const LIMIT: u64 = 64 << 20;
const BLOCK_BYTES: usize = 64 << 10;

/// The data directories of a stopped cluster. Dropping this value removes them.
#[derive(Debug, Default)]
pub(crate) struct NodeDataDirs(pub(crate) Vec<(Node, PathBuf)>);

impl NodeDataDirs {
    /// Copies the data directories to `nodes/n1/data` and so on in the run directory. Returns a
    /// message for the results that says where the data is, or `None` if there are no directories.
    pub(crate) fn save_to_run_dir(&self, directory: &RunDir) -> Option<String> {
        let mut problems = String::new();
        for (node, data) in &self.0 {
            match copy(data, &directory.node(&node.to_string()).join("data")) {
                Ok(0) => {}
                Ok(left_out) => {
                    problems += &format!(
                        "; {left_out} of {node}'s files were not copied, to stay within {} MiB",
                        LIMIT >> 20
                    );
                }
                Err(error) => {
                    problems += &format!("; the copy of {node}'s data is incomplete: {error}");
                }
            }
        }
        (!self.0.is_empty()).then(|| format!("{NODE_DATA_NOTE}{problems}"))
    }
}

impl Drop for NodeDataDirs {
    fn drop(&mut self) {
        // Errors are harmless: the directories are on the sandbox's in-memory file system, which
        // disappears with the sandbox.
        self.0.iter().for_each(|(_, data)| _ = fs::remove_dir_all(data));
    }
}

/// Copies the regular files under `source`, smallest first, up to [`LIMIT`]. Returns the number of
/// files that did not fit. Secrets, and mounted files that the node has not changed, are left out.
///
/// # Errors
/// Fails if a file cannot be read or written.
pub fn copy(source: &Path, target: &Path) -> io::Result<usize> {
    copy_within_budget(source, target, LIMIT)
}

fn copy_within_budget(source: &Path, target: &Path, mut budget: u64) -> io::Result<usize> {
    let (mut files, mut directories) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(directory) = directories.pop() {
        if !is_withheld_copy(source, &directory) {
            fs::create_dir_all(target.join(&directory))?;
        }
        for entry in fs::read_dir(source.join(&directory))? {
            let entry = entry?;
            let (metadata, path) = (entry.metadata()?, directory.join(entry.file_name()));
            if metadata.is_dir() {
                directories.push(path);
            } else if metadata.is_file()
                && !is_withheld_copy(source, &path)
                && !is_secret_file(&entry.path())
                && !is_private_key(&entry.path(), metadata.len())
            {
                files.push((metadata.len(), path));
            }
        }
    }
    files.sort();
    let mut left_out = 0;
    for (_, path) in files {
        target.join(&path).parent().into_iter().try_for_each(fs::create_dir_all)?;
        match copy_file(&source.join(&path), &target.join(&path), budget)? {
            Some(size) => budget -= size,
            None => {
                fs::remove_file(target.join(&path))?;
                left_out += 1;
            }
        }
    }
    Ok(left_out)
}

/// Whether `path`, in the data directory `data`, began as a copy for a mount, and is either unchanged
/// or a copy of a secret. A disk fault may have changed it, so it need not be the node's own work.
#[cfg(target_os = "linux")]
fn is_withheld_copy(data: &Path, path: &Path) -> bool {
    rashomon_nemesis::hosts::MountedCopy::at(data, path).is_some_and(|copy| {
        let directory = copy.original.parent().unwrap_or(&copy.original);
        copy.is_unchanged
            || is_secret_file(&copy.original)
            || super::inputs::looks_secret(&copy.original, directory, b"")
    })
}

#[cfg(not(target_os = "linux"))]
fn is_withheld_copy(_data: &Path, _path: &Path) -> bool {
    false
}

/// Whether the file at `path`, which has `size` bytes, is a private key in PEM format.
fn is_private_key(path: &Path, size: u64) -> bool {
    size <= 64 << 10 && fs::read_to_string(path).is_ok_and(|it| it.contains("PRIVATE KEY-----"))
}

/// Copies a file as a sparse file, skipping blocks of zeros. Returns the number of bytes written,
/// or `None` if it would exceed `budget`.
fn copy_file(source: &Path, target: &Path, budget: u64) -> io::Result<Option<u64>> {
    let (mut source, mut target) = (File::open(source)?, File::create_new(target)?);
    let (mut block, zeros, mut written) = (vec![0; BLOCK_BYTES], vec![0; BLOCK_BYTES], 0);
    loop {
        match source.read(&mut block)? {
            0 => break,
            count if block[..count] == zeros[..count] => {
                target.seek(SeekFrom::Current(count as i64))?;
            }
            count if written + count as u64 > budget => return Ok(None),
            count => {
                target.write_all(&block[..count])?;
                written += count as u64;
            }
        }
    }
    target.set_len(source.stream_position()?)?;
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
        assert_eq!(
            copy_within_budget(source.path(), target.path(), 2 * BLOCK_BYTES as u64).unwrap(),
            1
        );
        assert_eq!(fs::read(target.path().join("wal/1")).unwrap(), preallocated);
        let kept = ["small", "large", "link", "key"].map(|name| target.path().join(name).exists());
        assert_eq!(kept, [true, false, false, false]);
    }
}
