//! The files of a campaign. In its directory are
//!
//! | file | what it is |
//! |---|---|
//! | `campaign.json` | the plan, written first |
//! | `runs.jsonl` | a record a line, each written when its run ends |
//! | `summary.json` | what came of it, written last and by a rename: what has one is complete |
//! | `runs/` | the directories of runs that were kept |
//!
//! A shard's own files have its number in their names, as in `runs-3-of-64.jsonl`. So shards may share a
//! directory, or have one each.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::plan::{Cell, Plan, Shard};
use super::record::Record;
use crate::text_file;
use crate::version::Versioned;

/// The name of the plan's file.
const PLAN: &str = "campaign.json";

/// Why the files of a campaign cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// One cannot be read or written.
    #[error("cannot read or write {}", .0.display())]
    File(PathBuf, #[source] io::Error),
    /// One holds something else.
    #[error("{}:{line}: this is no record of a campaign", .file.display())]
    Form {
        /// The file.
        file: PathBuf,
        /// The line.
        line: usize,
        /// What is wrong with it.
        source: serde_json::Error,
    },
    /// Another process writes them.
    #[error("another campaign is writing {}: wait for it, or choose another directory with --out", .0.display())]
    Busy(PathBuf),
    /// The directory has the runs of a campaign with other settings.
    #[error(
        "{} has runs with other settings; choose another directory with --out\n  there  {}\n  now    {}",
        .directory.display(), .commands[0], .commands[1]
    )]
    Other {
        /// The directory.
        directory: PathBuf,
        /// The command there, and the one that was asked for.
        commands: [String; 2],
    },
    /// There is none.
    #[error("there is no campaign in {}: it has no {PLAN}", .0.display())]
    None(PathBuf),
}

/// The records of a shard, as they are written.
#[derive(Debug)]
pub struct Log {
    file: File,
    path: PathBuf,
}

impl Log {
    /// Opens the log of a shard to go on with it, and gives what the directory has of the plan's runs already.
    ///
    /// # Errors
    /// When files cannot be read or written, another process writes them, or the directory has the runs of
    /// another campaign.
    pub fn open(
        directory: &Path,
        plan: &Plan,
        shard: Shard,
    ) -> Result<(Self, Vec<Record>), LogError> {
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |error| LogError::File(path, error)
        };
        fs::create_dir_all(directory).map_err(failed(directory))?;
        let known = match Loaded::read(directory) {
            Ok(known) => {
                known.plan.agrees_with(plan).map_err(|commands| LogError::Other {
                    directory: directory.to_owned(),
                    commands,
                })?;
                known.records
            }
            Err(LogError::None(_)) => Vec::new(),
            Err(error) => return Err(error),
        };
        let path = directory.join(format!("runs{}.jsonl", shard.suffix()));
        // A campaign writes its plan before anything else, so contents without a plan are someone else's.
        let has_plan = directory.join(PLAN).exists();
        for file in [&path, &summary(directory, shard)] {
            if file.symlink_metadata().is_ok_and(|it| it.is_symlink() || it.len() > 0 && !has_plan)
            {
                let why = "it is a link, or does not belong to a campaign; choose another directory with --out";
                return Err(failed(file)(io::Error::new(io::ErrorKind::AlreadyExists, why)));
            }
        }
        let file = OpenOptions::new().read(true).append(true).create(true).open(&path);
        let mut file = file.map_err(failed(&path))?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => return Err(LogError::Busy(path)),
            // Some network file systems have no locks.
            Ok(()) | Err(TryLockError::Error(_)) => {}
        }
        cut_torn_line(&mut file).map_err(failed(&path))?;
        write_whole(&directory.join(PLAN), shard, plan)?;
        // What is about to change is not complete any more.
        let _ = fs::remove_file(summary(directory, shard));
        Ok((Log { file, path }, known))
    }

    /// Writes a record. It is on its way to the disk when this returns, even if the process is killed then.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn append(&mut self, record: &Record) -> Result<(), LogError> {
        self.append_line(record)
    }

    /// Writes a record with further fields, which [`Loaded::lines_of`] reads back.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn append_line(&mut self, record: &impl Serialize) -> Result<(), LogError> {
        let mut line = serde_json::to_vec(record).expect("records have string keys only");
        line.push(b'\n');
        self.file.write_all(&line).map_err(|error| LogError::File(self.path.clone(), error))
    }
}

/// Leaves out a last line without an end: whoever wrote it was killed.
fn cut_torn_line(file: &mut File) -> io::Result<()> {
    let mut text = Vec::new();
    file.seek(SeekFrom::Start(0))?;
    file.read_to_end(&mut text)?;
    let whole = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    if whole < text.len() { file.set_len(whole as u64) } else { Ok(()) }
}

/// Where the summary of a shard is.
fn summary(directory: &Path, shard: Shard) -> PathBuf {
    directory.join(format!("summary{}.json", shard.suffix()))
}

/// Writes the summary of a shard, which says that it is complete.
///
/// # Errors
/// When it cannot be written.
pub(super) fn complete(
    directory: &Path,
    shard: Shard,
    said: &impl Serialize,
) -> Result<(), LogError> {
    write_whole(&summary(directory, shard), shard, said)
}

/// Writes a file by a rename: it is there as a whole, or not at all. Several shards may write the same file, and
/// in containers all of them have the same process number.
fn write_whole(path: &Path, shard: Shard, contents: &impl Serialize) -> Result<(), LogError> {
    let text = serde_json::to_vec_pretty(&Versioned::new(contents));
    let text = text.expect("there are string keys only");
    let written =
        text_file::replace(path, &format!("{}{}", std::process::id(), shard.suffix()), &text);
    written.map_err(|error| LogError::File(path.to_owned(), error))
}

/// What the files of a campaign say.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The plan.
    pub plan: Plan,
    /// All records, in no particular order; some may belong to an earlier plan.
    pub records: Vec<Record>,
    /// The shards that are complete.
    pub complete: Vec<Shard>,
}

impl Loaded {
    /// Reads a directory.
    ///
    /// # Errors
    /// When it has no campaign, or something else in its files.
    pub fn read(directory: &Path) -> Result<Self, LogError> {
        let path = directory.join(PLAN);
        let text = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(LogError::None(directory.to_owned()));
            }
            read => read.map_err(|error| LogError::File(path.clone(), error))?,
        };
        let form = |source| LogError::Form { file: path.clone(), line: 1, source };
        let plan: Plan = serde_json::from_slice(&text).map_err(form)?;
        let (mut records, mut complete) = (Vec::new(), Vec::new());
        for name in names(directory)? {
            if shard_of(&name, "runs", ".jsonl").is_some() {
                records.extend(read_lines(&directory.join(name))?);
            } else if let Some(shard) = shard_of(&name, "summary", ".json")
                && is_of(&directory.join(name), &plan, shard)
            {
                complete.push(shard);
            }
        }
        Ok(Loaded { plan, records, complete })
    }

    /// Reads those records of `cell` in a directory that have the further field `field`.
    ///
    /// # Errors
    /// When a log cannot be read, or such a record is no `T`.
    pub fn lines_of<T: DeserializeOwned>(
        directory: &Path,
        cell: &Cell,
        field: &str,
    ) -> Result<Vec<T>, LogError> {
        let mut lines = Vec::new();
        for name in names(directory)?.iter().filter(|it| shard_of(it, "runs", ".jsonl").is_some()) {
            let file = directory.join(name);
            for (place, value) in read_lines::<serde_json::Value>(&file)?.iter().enumerate() {
                if value.get(field).is_some()
                    && Cell::deserialize(value).is_ok_and(|it| it == *cell)
                {
                    let form =
                        |source| LogError::Form { file: file.clone(), line: place + 1, source };
                    lines.push(T::deserialize(value).map_err(form)?);
                }
            }
        }
        Ok(lines)
    }

    /// Adds what another directory has of the same campaign. With another plan it would have runs that this one
    /// has not, and a violation among them would be lost.
    ///
    /// # Errors
    /// What differs, if it is another campaign.
    pub fn add(&mut self, other: Loaded) -> Result<(), [String; 2]> {
        self.plan.agrees_with(&other.plan)?;
        if self.plan != other.plan {
            return Err([self.plan.extent(), other.plan.extent()]);
        }
        self.records.extend(other.records);
        self.complete.extend(other.complete);
        Ok(())
    }
}

/// Returns the names of the files in a directory, in order.
fn names(directory: &Path) -> Result<Vec<String>, LogError> {
    let entries = fs::read_dir(directory);
    let entries = entries.map_err(|error| LogError::File(directory.to_owned(), error))?;
    let names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    let mut names: Vec<String> = names.collect();
    names.sort();
    Ok(names)
}

/// Whether a summary is of this plan. One that was written before the campaign grew says nothing of what has been
/// added.
fn is_of(summary: &Path, plan: &Plan, shard: Shard) -> bool {
    #[derive(Deserialize)]
    struct Extent {
        seeds: [u64; 2],
        planned: u64,
    }
    let text = fs::read(summary).unwrap_or_default();
    serde_json::from_slice::<Extent>(&text).is_ok_and(|extent| {
        extent.seeds == [plan.first, plan.last] && extent.planned == plan.runs_in(shard)
    })
}

/// The shard whose file has this name.
fn shard_of(name: &str, stem: &str, ending: &str) -> Option<Shard> {
    let number = name.strip_prefix(stem)?.strip_suffix(ending)?;
    if number.is_empty() {
        return Some(Shard::WHOLE);
    }
    number.strip_prefix('-')?.replacen("-of-", "/", 1).parse().ok()
}

/// Reads a value from each line. A last line without an end was torn by a kill, and is left out.
fn read_lines<T: DeserializeOwned>(file: &Path) -> Result<Vec<T>, LogError> {
    let text = fs::read(file).map_err(|error| LogError::File(file.to_owned(), error))?;
    let mut lines: Vec<&[u8]> = text.split(|byte| *byte == b'\n').collect();
    lines.pop();
    let read = |(place, line)| {
        serde_json::from_slice(line).map_err(|source| LogError::Form {
            file: file.to_owned(),
            line: place + 1,
            source,
        })
    };
    lines.into_iter().enumerate().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::super::Summary;
    use super::super::plan::tests::plan;
    use super::super::record::Ending;
    use super::*;

    fn record(plan: &Plan, seed: u64) -> Record {
        Record::new(&plan.parts[0].cell, seed, Ending::Valid, "fine".into(), "rashomon".into())
    }

    #[test]
    fn a_torn_line_is_left_out_and_the_log_goes_on() {
        let directory = tempfile::tempdir().expect("a directory");
        let (plan, path) = (plan(&["raft"], 9), directory.path().join("runs.jsonl"));
        let (mut log, known) = Log::open(directory.path(), &plan, Shard::WHOLE).expect("it opens");
        assert!(known.is_empty());
        log.append(&record(&plan, 1)).expect("it is written");
        assert!(matches!(Log::open(directory.path(), &plan, Shard::WHOLE), Err(LogError::Busy(_))));
        drop(log);
        let whole = fs::read(&path).expect("the log");
        // Killed anywhere in the second line.
        for torn in 1..whole.len() {
            fs::write(&path, [&whole[..], &whole[..torn]].concat()).expect("it is writable");
            let (mut log, known) =
                Log::open(directory.path(), &plan, Shard::WHOLE).expect("it opens");
            let both = usize::from(torn == whole.len());
            assert_eq!(known.len(), 1 + both);
            log.append(&record(&plan, 2)).expect("it is written");
            drop(log);
            let all = Loaded::read(directory.path()).expect("it is whole").records;
            assert_eq!(all.iter().map(|record| record.seed).collect::<Vec<_>>(), [1, 2]);
        }
        fs::write(&path, "{}\n").expect("it is writable");
        let error = Loaded::read(directory.path()).expect_err("no record").to_string();
        assert!(error.contains("runs.jsonl:1"), "{error}");
    }

    #[test]
    fn a_directory_has_one_campaign_that_may_grow() {
        let directory = tempfile::tempdir().expect("a directory");
        let small = plan(&["raft"], 9);
        drop(Log::open(directory.path(), &small, Shard::WHOLE).expect("it opens"));
        let grown = plan(&["paxos", "raft"], 20);
        drop(Log::open(directory.path(), &grown, Shard::WHOLE).expect("it may grow"));
        let mut other = small;
        other.parts[0].command += " --rate 9";
        let refused =
            Log::open(directory.path(), &other, Shard::WHOLE).expect_err("other settings");
        assert!(refused.to_string().contains("--rate 9"), "{refused}");
        let nothing = directory.path().join("nothing");
        assert!(matches!(Loaded::read(&nothing), Err(LogError::None(_))));
    }

    #[test]
    fn what_was_complete_is_not_when_the_campaign_grows() {
        let directory = tempfile::tempdir().expect("a directory");
        let (small, place) = (plan(&["raft"], 9), directory.path());
        let one = record(&small, 1);
        let finish = |plan: &Plan, shard| {
            let (_, mut known) = Log::open(place, plan, shard).expect("it opens");
            known.push(one.clone());
            Summary::of(plan, shard, &known).complete(place, shard).expect("it is writable");
            Loaded::read(place).expect("a campaign")
        };
        assert_eq!(finish(&small, Shard::WHOLE).complete, [Shard::WHOLE]);
        let grown = Plan { shards: 2, ..plan(&["raft"], 90) };
        let first = Shard { index: 1, count: 2 };
        let loaded = finish(&grown, first);
        assert_eq!(loaded.complete, [first], "the summary of the whole is that of nine runs");
        assert_eq!(Summary::merged(&loaded).missing, [Shard { index: 2, count: 2 }]);

        let mut other = Loaded { plan: small, ..loaded.clone() };
        let refused = other.add(loaded).expect_err("its runs would be left out");
        assert!(refused[0].contains("1..9") && refused[1].contains("1..90"), "{refused:?}");
    }

    #[test]
    fn files_of_shards_are_known_by_their_names() {
        for shard in [Shard::WHOLE, Shard { index: 3, count: 64 }] {
            let name = format!("runs{}.jsonl", shard.suffix());
            assert_eq!(shard_of(&name, "runs", ".jsonl"), Some(shard));
        }
        for name in ["runs", "runs-3.jsonl", "runs-0-of-4.jsonl", "runs.json", "other.jsonl"] {
            assert_eq!(shard_of(name, "runs", ".jsonl"), None, "{name}");
        }
    }
}
