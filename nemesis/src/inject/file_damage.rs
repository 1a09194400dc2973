//! Applies a [`FileFault`] to the data directory of a stopped node.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use walkdir::WalkDir;

#[cfg(target_os = "linux")]
use crate::inject::hosts::confinement::container_files::{ContainerFiles, copy_overlay_mark};
use crate::language::fault::file_fault::FileFault;
use crate::language::syntax::count_with_noun;

/// Strategy by which `flip` and `truncate` choose a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileChoice {
    Largest,
    /// Groups the files by [`name_pattern`], then picks a random group and a random file in it.
    /// Half of the time, groups are weighted by their total size.
    ByKind,
}

/// Corrupts a file, given its path and display name, and describes the damage. Returns `None` if
/// the file is too small or contains only zeros.
type CorruptFn = fn(&Path, &str, &mut ChaCha8Rng) -> io::Result<Option<String>>;

impl FileChoice {
    fn corrupt_one_file(
        self,
        damage: CorruptFn,
        directory: &Path,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<Option<String>> {
        if self == FileChoice::Largest {
            let Some(file) = largest_file(directory)? else { return Ok(None) };
            return damage(&file, &file_name(&file), rng);
        }
        let mut kinds = files_by_name_pattern(directory)?;
        let is_by_size = rng.random_bool(0.5);
        let size = |file: &PathBuf| fs::metadata(directory.join(file)).map_or(0, |it| it.len());
        let weight = |files: &[PathBuf]| match is_by_size {
            true => files.iter().map(size).sum::<u64>().max(1),
            false => 1,
        };
        while let Ok(&kind) =
            Vec::from_iter(0..kinds.len()).choose_weighted(rng, |kind| weight(&kinds[*kind]))
        {
            let index = rng.random_range(0..kinds[kind].len());
            let file = kinds[kind].swap_remove(index);
            let path = directory.join(&file);
            #[cfg(target_os = "linux")]
            let file = ContainerFiles::of(directory).relative_path(&path);
            if let Some(description) = damage(&path, &file.to_string_lossy(), rng)? {
                return Ok(Some(description));
            }
            kinds.retain(|files| !files.is_empty());
        }
        Ok(None)
    }
}

impl FileFault {
    /// Applies the fault to the files in `directory`. Returns a description of the change, or
    /// `None` if there was no suitable file.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub(crate) fn apply(
        self,
        directory: &Path,
        choice: FileChoice,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<Option<String>> {
        let saved = backup_directory(directory);
        match self {
            FileFault::Flip => choice.corrupt_one_file(flip_random_bit, directory, rng),
            FileFault::Truncate => choice.corrupt_one_file(truncate_randomly, directory, rng),
            FileFault::Save if directory.is_dir() => {
                copy_directory(directory, &saved)?;
                let files = count_data_files(directory)?;
                Ok(Some(format!("{} saved", count_with_noun(files, "file"))))
            }
            FileFault::Rollback if saved.is_dir() => {
                let had_files = has_data_files(directory);
                copy_directory(&saved, directory)?;
                let files = count_data_files(directory)?;
                let description = format!("{} put back", count_with_noun(files, "file"));
                Ok((had_files || files > 0).then_some(description))
            }
            FileFault::Save | FileFault::Rollback => Ok(None),
        }
    }
}

/// Returns the sibling directory that holds the saved copy of `directory`.
fn backup_directory(directory: &Path) -> PathBuf {
    directory.with_extension("saved")
}

/// Returns whether a node keeps any file under `directory`. An unreadable directory may have some.
pub(crate) fn has_data_files(directory: &Path) -> bool {
    #[cfg(target_os = "linux")]
    let is_data = |file: &PathBuf| !file.ends_with(crate::inject::disk::volume::FILLER_FILE);
    #[cfg(not(target_os = "linux"))]
    let is_data = |_: &PathBuf| true;
    list_files(directory).map_or(true, |files| select_data(directory, files).iter().any(is_data))
}

fn count_data_files(directory: &Path) -> io::Result<u64> {
    Ok(select_data(directory, list_files(directory)?).len() as u64)
}

/// Returns the `files` under `directory`, without the logs, caches and settings of a container.
#[cfg(target_os = "linux")]
fn select_data(directory: &Path, mut files: Vec<PathBuf>) -> Vec<PathBuf> {
    ContainerFiles::of(directory).retain_data(&mut files);
    files
}

#[cfg(not(target_os = "linux"))]
fn select_data(_directory: &Path, files: Vec<PathBuf>) -> Vec<PathBuf> {
    files
}

/// Lists the files under `directory` recursively, sorted by path. Symbolic links are not followed.
fn list_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in WalkDir::new(directory).min_depth(1).sort_by_file_name() {
        let entry = entry?;
        if entry.file_type().is_file() {
            files.push(entry.into_path());
        }
    }
    Ok(files)
}

/// Returns the relative paths of the non-empty, writable files, grouped by [`name_pattern`].
fn files_by_name_pattern(directory: &Path) -> io::Result<Vec<Vec<PathBuf>>> {
    if !directory.is_dir() {
        return Ok(Vec::new());
    }
    let mut files = Vec::new();
    for file in list_files(directory)? {
        let metadata = fs::metadata(&file)?;
        if metadata.len() > 0 && !metadata.permissions().readonly() {
            files.push(file);
        }
    }
    let mut kinds: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for file in select_data(directory, files) {
        let relative = file.strip_prefix(directory).unwrap_or(&file);
        kinds.entry(name_pattern(relative)).or_default().push(relative.to_owned());
    }
    Ok(kinds.into_values().collect())
}

/// Returns a file's path without digits and hexadecimal numbers, so that numbered files fall into
/// one group. For example, `wal/00-1f.wal` becomes `wal/-.wal`.
fn name_pattern(path: &Path) -> String {
    let is_separator = |c: char| !c.is_ascii_alphanumeric();
    let mut kind = String::new();
    for part in path.to_string_lossy().split_inclusive(is_separator) {
        let word = part.trim_end_matches(is_separator);
        let is_number = word.contains(|c: char| c.is_ascii_digit())
            && word.chars().all(|c| c.is_ascii_hexdigit());
        let rest = if is_number { &part[word.len()..] } else { part };
        kind.extend(rest.chars().filter(|c| !c.is_ascii_digit()));
    }
    kind
}

/// Returns the largest file. A file that starts with a page of zeros is probably preallocated, so
/// it is chosen only if there is no other.
fn largest_file(directory: &Path) -> io::Result<Option<PathBuf>> {
    if !directory.is_dir() {
        return Ok(None);
    }
    let mut largest: Option<((bool, u64), PathBuf)> = None;
    for file in list_files(directory)? {
        let mut head = Vec::new();
        File::open(&file)?.take(4096).read_to_end(&mut head)?;
        let rank = (head.iter().any(|byte| *byte != 0), fs::metadata(&file)?.len());
        if rank > largest.as_ref().map_or((false, 0), |(rank, _)| *rank) {
            largest = Some((rank, file));
        }
    }
    Ok(largest.map(|(_, file)| file))
}

/// Flips one bit in a random non-zero byte. Zero bytes are skipped, because most were never
/// written.
fn flip_random_bit(path: &Path, name: &str, rng: &mut ChaCha8Rng) -> io::Result<Option<String>> {
    let mut file = OpenOptions::new().read(true).write(true).open(path)?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
    if used.is_empty() {
        return Ok(None);
    }
    let offset = used[rng.random_range(0..used.len())];
    let bit = rng.random_range(0..8_u32);
    file.seek(SeekFrom::Start(offset as u64))?;
    file.write_all(&[bytes[offset] ^ (1 << bit)])?;
    Ok(Some(format!("bit {bit} of byte {offset} of {name}")))
}

/// Truncates a file to a random length, keeping at least one byte and removing at least one.
fn truncate_randomly(path: &Path, name: &str, rng: &mut ChaCha8Rng) -> io::Result<Option<String>> {
    let file = OpenOptions::new().write(true).open(path)?;
    let before = file.metadata()?.len();
    if before < 2 {
        return Ok(None);
    }
    let after = rng.random_range(1..before);
    file.set_len(after)?;
    Ok(Some(format!("{after} of {before} bytes of {name} left")))
}

/// Replaces the contents of the directory `to`, which may be a mount point, with those of `from`.
fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(to)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    // PostgreSQL rejects a data directory that other users can read.
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    copy_owner(from, to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, copied) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy_directory(&entry.path(), &copied)?;
        } else if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(entry.path())?, &copied)?;
        } else if kind.is_file() {
            fs::copy(entry.path(), &copied)?;
            copy_owner(&entry.path(), &copied)?;
            File::open(&copied)?.sync_all()?;
        }
        #[cfg(target_os = "linux")]
        copy_overlay_mark(&entry.path(), &copied)?;
    }
    Ok(())
}

/// Gives `to` the owner of `from`, because a node may run as another user than this process.
fn copy_owner(from: &Path, to: &Path) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt, chown};
    let owner = |path| fs::metadata(path).map(|it| (it.uid(), it.gid()));
    let (user, group) = owner(from)?;
    if owner(to)? == (user, group) { Ok(()) } else { chown(to, Some(user), Some(group)) }
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Creates a data directory with one large and one small file.
    fn data_directory() -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let data = directory.path().join("data");
        fs::create_dir(&data).expect("create the directory");
        fs::write(data.join("small"), "abc").expect("write the file");
        let large: Vec<u8> = (0..1000_u32).map(|at| (at % 3) as u8).collect();
        fs::write(data.join("large"), large).expect("write the file");
        (directory, data)
    }

    fn read_both_files(data: &Path) -> [Vec<u8>; 2] {
        ["large", "small"].map(|name| fs::read(data.join(name)).expect("read the file"))
    }

    #[test]
    fn faults_reach_subdirectories_and_skip_preallocated_files() {
        let (_directory, data) = data_directory();
        let (wal, log) = (data.join("member/wal"), vec![7; 5_000]);
        fs::create_dir_all(&wal).expect("create the directory");
        fs::create_dir(data.join("empty")).expect("create the directory");
        fs::write(wal.join("0.tmp"), vec![0; 9_000]).expect("write the file");
        fs::write(wal.join("1.wal"), &log).expect("write the file");
        let inject = |fault: FileFault| {
            let description =
                fault.apply(&data, FileChoice::Largest, &mut ChaCha8Rng::seed_from_u64(1));
            assert!(description.expect("apply the fault").is_some());
            fs::read(wal.join("1.wal")).expect("read the file")
        };
        inject(FileFault::Save);
        for damage in [FileFault::Flip, FileFault::Truncate] {
            assert_ne!(inject(damage), log);
            assert_eq!(inject(FileFault::Rollback), log);
        }
        assert!(data.join("empty").is_dir());
    }

    #[test]
    fn a_single_small_file_is_sometimes_corrupted_among_many_log_segments() {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let data = directory.path();
        fs::create_dir(data.join("wal")).expect("create the directory");
        fs::write(data.join("empty"), "").expect("write the file");
        fs::write(data.join("zero"), [0]).expect("write the file");
        for segment in 0..40 {
            fs::write(data.join(format!("wal/{segment:04x}.wal")), [7; 200])
                .expect("write the file");
        }
        for fault in [FileFault::Flip, FileFault::Truncate] {
            let mut votes = 0;
            for seed in 0..60 {
                fs::write(data.join("vote"), "n1").expect("write the file");
                let mut rng = ChaCha8Rng::seed_from_u64(seed);
                let description =
                    fault.apply(data, FileChoice::ByKind, &mut rng).expect("apply the fault");
                let description = description.expect("a file can be damaged");
                let is_vote = fs::read(data.join("vote")).expect("read the file") != b"n1";
                assert!(
                    description.contains(if is_vote { " of vote" } else { " of wal/00" }),
                    "{description}"
                );
                votes += u32::from(is_vote);
            }
            assert!((7..=23).contains(&votes), "{votes} of 60");
        }
    }

    #[test]
    fn flip_changes_one_bit_of_a_non_zero_byte() {
        for seed in 0..50 {
            let (_directory, data) = data_directory();
            let [large, small] = read_both_files(&data);
            let description = FileFault::Flip.apply(
                &data,
                FileChoice::Largest,
                &mut ChaCha8Rng::seed_from_u64(seed),
            );
            assert!(
                description
                    .expect("apply the fault")
                    .is_some_and(|description| description.ends_with(" of large"))
            );
            let [flipped, same] = read_both_files(&data);
            let changed: Vec<usize> = (0..1000).filter(|at| flipped[*at] != large[*at]).collect();
            let [at] = changed[..] else { panic!("{} bytes changed", changed.len()) };
            assert_eq!((flipped[at] ^ large[at]).count_ones(), 1);
            assert_ne!(large[at], 0);
            assert_eq!(same, small);
        }
    }

    #[test]
    fn truncate_keeps_a_prefix() {
        for seed in 0..20 {
            let (_directory, data) = data_directory();
            let [large, _] = read_both_files(&data);
            let description = FileFault::Truncate.apply(
                &data,
                FileChoice::Largest,
                &mut ChaCha8Rng::seed_from_u64(seed),
            );
            assert!(description.expect("apply the fault").is_some());
            let [short, _] = read_both_files(&data);
            assert!(!short.is_empty() && short.len() < large.len() && large.starts_with(&short));
        }
    }

    #[test]
    fn rollback_restores_the_copy_and_removes_newer_files() {
        let (_directory, data) = data_directory();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut inject = |file_fault: FileFault| {
            file_fault.apply(&data, FileChoice::Largest, &mut rng).expect("apply the fault")
        };
        assert_eq!(inject(FileFault::Rollback), None, "nothing was saved");
        let before = read_both_files(&data);
        assert!(inject(FileFault::Save).is_some());
        fs::write(data.join("small"), "newer").expect("write the file");
        fs::write(data.join("new"), "newer").expect("write the file");
        assert!(inject(FileFault::Rollback).is_some());
        assert_eq!(read_both_files(&data), before);
        assert!(!data.join("new").exists());
        fs::write(data.join("small"), "newer").expect("write the file");
        assert!(inject(FileFault::Rollback).is_some(), "the same copy can be restored twice");
        assert_eq!(read_both_files(&data), before);
    }
}
