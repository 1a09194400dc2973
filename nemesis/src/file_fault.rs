//! Faults of the files of a node that is down.
//!
//! The kinds are Jepsen's (`bitflip`, `truncate-file`, `snapshot-file-chunks`), applied to all data
//! of a node. Damaged files stay damaged until a saved copy is restored.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::text::counted;

/// A fault of the files of a node that is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum FileFault {
    /// One bit of a file is flipped.
    Flip,
    /// A file loses its end.
    Truncate,
    /// All files are copied. The node does not notice.
    Save,
    /// All files are replaced by the last copy. Newer data is lost.
    Rollback,
}

/// How `flip` and `truncate` choose their file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileChoice {
    Largest,
    /// A random kind of file, then a random file of that kind. Half of the time, kinds are weighted by their size.
    ByKind,
}

/// Damages a file, given its path and its name for people. Returns `None` if it is too small or
/// holds only zeros.
type Damage = fn(&Path, &str, &mut ChaCha8Rng) -> io::Result<Option<String>>;

impl FileChoice {
    fn apply(
        self,
        damage: Damage,
        directory: &Path,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<Option<String>> {
        if self == FileChoice::Largest {
            let Some(file) = largest(directory)? else { return Ok(None) };
            return damage(&file, &name(&file), rng);
        }
        let mut kinds = files_by_kind(directory)?;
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
            if let Some(done) = damage(&directory.join(&file), &file.to_string_lossy(), rng)? {
                return Ok(Some(done));
            }
            kinds.retain(|files| !files.is_empty());
        }
        Ok(None)
    }
}

impl FileFault {
    /// All of them.
    pub const ALL: [FileFault; 4] =
        [FileFault::Flip, FileFault::Truncate, FileFault::Save, FileFault::Rollback];

    /// The verb of this fault.
    pub fn name(self) -> &'static str {
        match self {
            FileFault::Flip => "flip",
            FileFault::Truncate => "truncate",
            FileFault::Save => "save",
            FileFault::Rollback => "rollback",
        }
    }

    /// Whether files are corrupt afterwards. A node may refuse to start with them.
    pub fn spoils(self) -> bool {
        matches!(self, FileFault::Flip | FileFault::Truncate)
    }

    /// What happened to the nodes, for people.
    pub(crate) fn sentence(self, names: &str) -> String {
        match self {
            FileFault::Flip => format!("a bit of {names} flipped"),
            FileFault::Truncate => format!("data of {names} cut short"),
            FileFault::Save => format!("data of {names} saved"),
            FileFault::Rollback => format!("{names} back to what was saved"),
        }
    }

    /// Applies the fault to the files of a directory. Returns what was done, or `None` if there was
    /// no file to do it to.
    ///
    /// # Errors
    /// When a file cannot be read or written.
    pub(crate) fn strike(
        self,
        directory: &Path,
        choice: FileChoice,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<Option<String>> {
        let saved = saved(directory);
        match self {
            FileFault::Flip => choice.apply(flip, directory, rng),
            FileFault::Truncate => choice.apply(truncate, directory, rng),
            FileFault::Save if directory.is_dir() => {
                let files = copy(directory, &saved)?;
                Ok(Some(format!("{} saved", counted(files, "file"))))
            }
            FileFault::Rollback if saved.is_dir() => {
                let files = copy(&saved, directory)?;
                Ok(Some(format!("{} put back", counted(files, "file"))))
            }
            FileFault::Save | FileFault::Rollback => Ok(None),
        }
    }
}

/// The directory for the copy of another directory, next to it.
fn saved(directory: &Path) -> PathBuf {
    directory.with_extension("saved")
}

/// The files in a directory and its subdirectories, sorted by path. Links are not followed.
fn files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            files.push(entry.path());
        } else if entry.file_type()?.is_dir() {
            files.extend(self::files(&entry.path())?);
        }
    }
    files.sort();
    Ok(files)
}

/// Returns the relative paths of the non-empty, writable files, grouped by [`kind`].
fn files_by_kind(directory: &Path) -> io::Result<Vec<Vec<PathBuf>>> {
    if !directory.is_dir() {
        return Ok(Vec::new());
    }
    let mut kinds: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for file in files(directory)? {
        let metadata = fs::metadata(&file)?;
        if metadata.len() > 0 && !metadata.permissions().readonly() {
            let relative = file.strip_prefix(directory).unwrap_or(&file);
            kinds.entry(kind(relative)).or_default().push(relative.to_owned());
        }
    }
    Ok(kinds.into_values().collect())
}

/// Returns a path without its digits and hexadecimal numbers: `wal/00-1f.wal` gives `wal/-.wal`.
fn kind(path: &Path) -> String {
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

/// Returns the largest file. Files that begin with a page of zeros come last: databases allocate them in advance.
fn largest(directory: &Path) -> io::Result<Option<PathBuf>> {
    if !directory.is_dir() {
        return Ok(None);
    }
    let mut largest: Option<((bool, u64), PathBuf)> = None;
    for file in files(directory)? {
        let mut head = Vec::new();
        File::open(&file)?.take(4096).read_to_end(&mut head)?;
        let rank = (head.iter().any(|byte| *byte != 0), fs::metadata(&file)?.len());
        if rank > largest.as_ref().map_or((false, 0), |(rank, _)| *rank) {
            largest = Some((rank, file));
        }
    }
    Ok(largest.map(|(_, file)| file))
}

/// Flips a bit of a random byte that is not zero, if there is one: most zero bytes were never
/// written.
fn flip(path: &Path, name: &str, rng: &mut ChaCha8Rng) -> io::Result<Option<String>> {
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

/// Cuts a file to a random part of its length, neither all nor nothing.
fn truncate(path: &Path, name: &str, rng: &mut ChaCha8Rng) -> io::Result<Option<String>> {
    let file = OpenOptions::new().write(true).open(path)?;
    let before = file.metadata()?.len();
    if before < 2 {
        return Ok(None);
    }
    let after = rng.random_range(1..before);
    file.set_len(after)?;
    Ok(Some(format!("{after} of {before} bytes of {name} left")))
}

/// Replaces the files of a directory by copies of those of another one. Returns their number.
fn copy(from: &Path, to: &Path) -> io::Result<u64> {
    if to.is_dir() {
        fs::remove_dir_all(to)?;
    }
    fs::create_dir_all(to)?;
    // PostgreSQL refuses a data directory that others can read.
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    let mut files = 0;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, copied) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            files += copy(&entry.path(), &copied)?;
        } else if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(entry.path())?, &copied)?;
        } else if kind.is_file() {
            fs::copy(entry.path(), &copied)?;
            File::open(&copied)?.sync_all()?;
            files += 1;
        }
    }
    Ok(files)
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// A directory for data, with a large file and a small one.
    fn data() -> (tempfile::TempDir, PathBuf) {
        let folder = tempfile::tempdir().expect("a folder");
        let data = folder.path().join("data");
        fs::create_dir(&data).expect("made");
        fs::write(data.join("small"), "abc").expect("written");
        let large: Vec<u8> = (0..1000_u32).map(|at| (at % 3) as u8).collect();
        fs::write(data.join("large"), large).expect("written");
        (folder, data)
    }

    fn read(data: &Path) -> [Vec<u8>; 2] {
        ["large", "small"].map(|name| fs::read(data.join(name)).expect("it is there"))
    }

    #[test]
    fn faults_reach_subdirectories_and_pass_over_preallocated_files() {
        let (_folder, data) = data();
        let (wal, log) = (data.join("member/wal"), vec![7; 5_000]);
        fs::create_dir_all(&wal).expect("made");
        fs::create_dir(data.join("empty")).expect("made");
        fs::write(wal.join("0.tmp"), vec![0; 9_000]).expect("written");
        fs::write(wal.join("1.wal"), &log).expect("written");
        let inject = |fault: FileFault| {
            let done = fault.strike(&data, FileChoice::Largest, &mut ChaCha8Rng::seed_from_u64(1));
            assert!(done.expect("done").is_some());
            fs::read(wal.join("1.wal")).expect("it is there")
        };
        inject(FileFault::Save);
        for damage in [FileFault::Flip, FileFault::Truncate] {
            assert_ne!(inject(damage), log);
            assert_eq!(inject(FileFault::Rollback), log);
        }
        assert!(data.join("empty").is_dir());
    }

    #[test]
    fn small_kinds_of_file_are_damaged_often_and_large_ones_more_often() {
        let folder = tempfile::tempdir().expect("a folder");
        let data = folder.path();
        fs::create_dir(data.join("wal")).expect("made");
        fs::write(data.join("empty"), "").expect("written");
        fs::write(data.join("zero"), [0]).expect("written");
        for segment in 0..40 {
            fs::write(data.join(format!("wal/{segment:04x}.wal")), [7; 200]).expect("written");
        }
        for fault in [FileFault::Flip, FileFault::Truncate] {
            let mut votes = 0;
            for seed in 0..60 {
                fs::write(data.join("vote"), "n1").expect("written");
                let mut rng = ChaCha8Rng::seed_from_u64(seed);
                let done = fault.strike(data, FileChoice::ByKind, &mut rng).expect("done");
                let done = done.expect("a file can be damaged");
                let is_vote = fs::read(data.join("vote")).expect("it is there") != b"n1";
                assert!(done.contains(if is_vote { " of vote" } else { " of wal/00" }), "{done}");
                votes += u32::from(is_vote);
            }
            assert!((7..=23).contains(&votes), "{votes} of 60");
        }
    }

    #[test]
    fn one_bit_flips_of_what_was_written() {
        for seed in 0..50 {
            let (_folder, data) = data();
            let [large, small] = read(&data);
            let said = FileFault::Flip.strike(
                &data,
                FileChoice::Largest,
                &mut ChaCha8Rng::seed_from_u64(seed),
            );
            assert!(said.expect("done").is_some_and(|said| said.ends_with(" of large")));
            let [flipped, same] = read(&data);
            let changed: Vec<usize> = (0..1000).filter(|at| flipped[*at] != large[*at]).collect();
            let [at] = changed[..] else { panic!("{} bytes changed", changed.len()) };
            assert_eq!((flipped[at] ^ large[at]).count_ones(), 1);
            assert_ne!(large[at], 0);
            assert_eq!(same, small);
        }
    }

    #[test]
    fn what_is_cut_short_keeps_its_beginning() {
        for seed in 0..20 {
            let (_folder, data) = data();
            let [large, _] = read(&data);
            let said = FileFault::Truncate.strike(
                &data,
                FileChoice::Largest,
                &mut ChaCha8Rng::seed_from_u64(seed),
            );
            assert!(said.expect("done").is_some());
            let [short, _] = read(&data);
            assert!(!short.is_empty() && short.len() < large.len() && large.starts_with(&short));
        }
    }

    #[test]
    fn what_was_saved_is_put_back_and_nothing_newer_is_left() {
        let (_folder, data) = data();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut strike = |file_fault: FileFault| {
            file_fault.strike(&data, FileChoice::Largest, &mut rng).expect("done")
        };
        assert_eq!(strike(FileFault::Rollback), None, "nothing was saved");
        let before = read(&data);
        assert!(strike(FileFault::Save).is_some());
        fs::write(data.join("small"), "newer").expect("written");
        fs::write(data.join("new"), "newer").expect("written");
        assert!(strike(FileFault::Rollback).is_some());
        assert_eq!(read(&data), before);
        assert!(!data.join("new").exists());
        fs::write(data.join("small"), "newer").expect("written");
        assert!(strike(FileFault::Rollback).is_some(), "what was saved can be put back again");
        assert_eq!(read(&data), before);
    }
}
