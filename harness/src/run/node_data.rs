//! Keeps the data directories of nodes in the run's directory, after a violation.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use rashomon_nemesis::Node;

use super::run_dir::RunDir;

/// The most data that is kept of each node, in bytes. Blocks of zeros take no room, and do not count.
pub const LIMIT: u64 = 64 << 20;
const BLOCK: usize = 64 << 10;

/// The data directories that a stopped cluster has left. Dropping this removes them.
#[derive(Debug, Default)]
pub(super) struct NodeData(pub(super) Vec<(Node, PathBuf)>);

impl NodeData {
    /// Copies them to `nodes/n1/data` and so on. Returns a line for the results, unless there are none.
    pub(super) fn keep(&self, directory: &RunDir) -> Option<String> {
        let mut problems = String::new();
        for (node, data) in &self.0 {
            match copy(data, &directory.node(&node.to_string()).join("data")) {
                Ok(0) => {}
                Ok(left_out) => {
                    problems += &format!(
                        "; {left_out} of {node}'s files exceed {} MiB and are left out",
                        LIMIT >> 20
                    );
                }
                Err(error) => problems += &format!("; that of {node} is incomplete: {error}"),
            }
        }
        (!self.0.is_empty()).then(|| format!("the nodes' data is kept in nodes/*/data{problems}"))
    }
}

impl Drop for NodeData {
    fn drop(&mut self) {
        // They are in the memory of the sandbox, and end with that at the latest.
        self.0.iter().for_each(|(_, data)| _ = fs::remove_dir_all(data));
    }
}

/// Copies the regular files below `source`, the smallest first, up to [`LIMIT`]. Returns how many did not fit.
///
/// # Errors
/// When a file cannot be read or written.
pub fn copy(source: &Path, target: &Path) -> io::Result<usize> {
    copy_within(source, target, LIMIT)
}

fn copy_within(source: &Path, target: &Path, mut room: u64) -> io::Result<usize> {
    let (mut files, mut folders) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(folder) = folders.pop() {
        fs::create_dir_all(target.join(&folder))?;
        for entry in fs::read_dir(source.join(&folder))? {
            let entry = entry?;
            let (status, path) = (entry.metadata()?, folder.join(entry.file_name()));
            if status.is_dir() {
                folders.push(path);
            } else if status.is_file() {
                files.push((status.len(), path));
            }
        }
    }
    files.sort();
    let mut left_out = 0;
    for (_, path) in files {
        match copy_file(&source.join(&path), &target.join(&path), room)? {
            Some(size) => room -= size,
            None => {
                fs::remove_file(target.join(&path))?;
                left_out += 1;
            }
        }
    }
    Ok(left_out)
}

/// Copies a file, with holes for its blocks of zeros. Returns the bytes written, or `None` if they exceed `room`.
fn copy_file(source: &Path, target: &Path, room: u64) -> io::Result<Option<u64>> {
    let (mut source, mut target) = (File::open(source)?, File::create_new(target)?);
    let (mut block, zeros, mut written) = (vec![0; BLOCK], vec![0; BLOCK], 0);
    loop {
        match source.read(&mut block)? {
            0 => break,
            count if block[..count] == zeros[..count] => {
                target.seek(SeekFrom::Current(count as i64))?;
            }
            count if written + count as u64 > room => return Ok(None),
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
    fn files_are_kept_whole_or_not_at_all_and_zeros_are_free() {
        let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let preallocated = [vec![1; 10], vec![0; 5 * BLOCK]].concat();
        fs::create_dir(source.path().join("wal")).unwrap();
        fs::write(source.path().join("wal/1"), &preallocated).unwrap();
        fs::write(source.path().join("small"), "x").unwrap();
        fs::write(source.path().join("large"), vec![1; 3 * BLOCK]).unwrap();
        std::os::unix::fs::symlink("/etc/passwd", source.path().join("link")).unwrap();
        assert_eq!(copy_within(source.path(), target.path(), 2 * BLOCK as u64).unwrap(), 1);
        assert_eq!(fs::read(target.path().join("wal/1")).unwrap(), preallocated);
        let kept = ["small", "large", "link"].map(|name| target.path().join(name).exists());
        assert_eq!(kept, [true, false, false]);
    }
}
