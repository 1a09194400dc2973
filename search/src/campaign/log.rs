//! Reads and writes the files in a campaign directory.
//!
//! | file | contents |
//! |---|---|
//! | `campaign.json` | the plan and the [basis](super::basis) of its runs, written first |
//! | `runs.jsonl` | one record per line, appended when a run ends |
//! | `summary.json` | the result, written last and atomically; marks the campaign as complete |
//! | `runs/` | the directories of the runs that were kept |
//!
//! Per-shard files include the shard number in their names, as in `runs-3-of-64.jsonl`, so shards
//! can either share a directory or use separate ones.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_harness::internal::directory::run_dir::create_output_directory;
use rashomon_harness::internal::migrate;
use rashomon_harness::internal::migrate::FormatNumber;
use rashomon_harness::internal::run_files::version::Versioned;
use rashomon_harness::internal::text::text_file;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::basis::{Basis, CampaignFile};
use super::plan::{Plan, Shard};
use super::summary::runs_of_shard;
use crate::triage::evidence::Line;
use crate::triage::record::{Cell, Record};

/// File name of the campaign plan.
const PLAN_FILE: &str = "campaign.json";

/// An error reading or writing a campaign's files.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// A file cannot be read or written.
    #[error("cannot read or write {}", .0.display())]
    File(PathBuf, #[source] io::Error),
    /// A file contains an invalid record.
    #[error("{}:{line}: invalid campaign record", .file.display())]
    Form {
        /// Path of the file.
        file: PathBuf,
        /// Line number, starting at 1.
        line: usize,
        /// The parse error.
        source: serde_json::Error,
    },
    /// Another process holds the lock on the log.
    #[error("another campaign is writing {}: wait for it, or choose another directory with --out", .0.display())]
    Busy(PathBuf),
    /// The directory contains runs of a campaign with different settings.
    #[error(
        "{} already has runs with other settings; choose another directory with --out\n  stored     {}\n  requested  {}",
        .directory.display(), .commands[0], .commands[1]
    )]
    Other {
        /// The campaign directory.
        directory: PathBuf,
        /// The command stored in the directory, and the command that the user is running now.
        commands: [String; 2],
    },
    /// The directory contains no campaign.
    #[error("there is no campaign in {}: it has no {PLAN_FILE}", .0.display())]
    None(PathBuf),
}

/// An append-only log of one shard's run records.
#[derive(Debug)]
pub struct Log {
    file: File,
    path: PathBuf,
    plan_file: CampaignFile,
}

impl Log {
    /// Opens a shard's log for appending, and returns it with the records already in `directory`.
    ///
    /// # Errors
    /// Fails on an I/O error, if another process is writing the log, or if the directory contains a
    /// different campaign.
    pub fn open(
        directory: &Path,
        plan: &Plan,
        shard: Shard,
    ) -> Result<(Self, Vec<Record>), LogError> {
        if let Ok(Err(commands)) = Loaded::plan_in(directory).map(|stored| stored.agrees_with(plan))
        {
            return Err(LogError::Other { directory: directory.to_owned(), commands });
        }
        let bases = plan.parts.iter().map(Basis::without_inputs).collect();
        Ok((Self::open_with(directory, plan, bases, shard)?, current_lines(directory)?))
    }

    /// Opens a shard's log for the runs of `plan`, whose parts have these `bases`. The earlier runs
    /// that tested something else are superseded.
    ///
    /// # Errors
    /// Fails on an I/O error, if another process is writing the log, or if the directory holds the
    /// runs of another command.
    pub fn open_with(
        directory: &Path,
        plan: &Plan,
        bases: Vec<Basis>,
        shard: Shard,
    ) -> Result<Self, LogError> {
        let io_error = |path: &Path| {
            let path = path.to_owned();
            move |error| LogError::File(path, error)
        };
        create_output_directory(directory).map_err(io_error(directory))?;
        let stored = Loaded::is_in(directory).then(|| read_plan_file(directory)).transpose()?;
        let kind_of =
            |plan: &Plan| (plan.parts.iter().any(|part| part.cell.is_hunt()), plan.is_comparison());
        if let Some(stored) =
            stored.as_ref().filter(|stored| kind_of(&stored.plan) != kind_of(plan))
        {
            let first =
                |plan: &Plan| plan.parts.iter().take(1).map(|part| &*part.command).collect();
            let commands = [&stored.plan, plan].map(first);
            return Err(LogError::Other { directory: directory.to_owned(), commands });
        }
        let path = directory.join(format!("runs{}.jsonl", shard.suffix()));
        // A campaign writes its plan first. If there is no plan, a non-empty file must belong to
        // something else, so it is not overwritten.
        let has_plan = stored.is_some();
        for file in [&path, &summary_path(directory, shard)] {
            if file.symlink_metadata().is_ok_and(|it| it.is_symlink() || it.len() > 0 && !has_plan)
            {
                let why = "the file is a symlink, or was not written by a campaign; \
                           choose another directory with --out";
                return Err(io_error(file)(io::Error::new(io::ErrorKind::AlreadyExists, why)));
            }
        }
        let file = OpenOptions::new().read(true).append(true).create(true).open(&path);
        let mut file = file.map_err(io_error(&path))?;
        if !lock_for_writing(&file) {
            return Err(LogError::Busy(path));
        }
        truncate_torn_line(&mut file).map_err(io_error(&path))?;
        let earlier = stored.as_ref().map_or(Vec::new(), |stored| stored.bases.clone());
        let records: Vec<Record> = if has_plan { current_lines(directory)? } else { Vec::new() };
        // Only another shard of the same plan may continue with a build that cannot be identified.
        let resumed = match stored.as_ref().is_some_and(|stored| stored.plan == *plan) {
            true => runs_of_shard(plan, shard, &records).into_iter().map(|run| &run.cell).collect(),
            false => records.iter().map(|run| &run.cell).collect(),
        };
        let plan_file = CampaignFile::new(plan, bases, earlier, &resumed);
        // This shard is about to get new records, and no shard has completed other parts or inputs.
        let has_changed = stored.is_some_and(|stored| {
            (&stored.bases, &stored.plan.parts) != (&plan_file.bases, &plan.parts)
        });
        for name in file_names(directory)? {
            let completed = shard_from_file_name(&name, "summary", ".json");
            if completed.is_some_and(|completed| has_changed || completed == shard) {
                let _ = fs::remove_file(directory.join(name));
            }
        }
        write_atomically(&directory.join(PLAN_FILE), &plan_file)?;
        Ok(Log { file, path, plan_file })
    }

    /// Appends a run's record, which may have fields beyond those of [`Record`]. The write is
    /// unbuffered, so it survives a kill of this process. [`Loaded::lines_of`] reads it back.
    pub fn append_line(&mut self, record: &impl Serialize) -> Result<(), LogError> {
        let mut line = serde_json::to_value(record).expect("records have string keys only");
        if let Some(basis) =
            Cell::deserialize(&line).ok().and_then(|cell| self.plan_file.basis_of(&cell))
        {
            line["basis"] = basis.id.clone().into();
        }
        line[FormatNumber::KEY] = serde_json::json!(FormatNumber);
        self.file
            .write_all(format!("{line}\n").as_bytes())
            .map_err(|error| LogError::File(self.path.clone(), error))
    }
}

/// Locks a log. Returns `false` if another command is writing it.
fn lock_for_writing(log: &File) -> bool {
    // `Loaded::is_being_written` holds the lock for a moment.
    const ATTEMPTS: usize = 10;
    for _ in 0..ATTEMPTS {
        match log.try_lock() {
            Err(TryLockError::WouldBlock) => std::thread::sleep(Duration::from_millis(20)),
            // Some network file systems do not support locking.
            Ok(()) | Err(TryLockError::Error(_)) => return true,
        }
    }
    false
}

/// Truncates an unterminated last line, left by a writer that was killed.
fn truncate_torn_line(file: &mut File) -> io::Result<()> {
    let mut text = Vec::new();
    file.seek(SeekFrom::Start(0))?;
    file.read_to_end(&mut text)?;
    let valid_len = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    if valid_len < text.len() { file.set_len(valid_len as u64) } else { Ok(()) }
}

/// Returns the path of a shard's summary.
fn summary_path(directory: &Path, shard: Shard) -> PathBuf {
    directory.join(format!("summary{}.json", shard.suffix()))
}

/// Writes a shard's summary, which marks the shard as complete.
///
/// # Errors
/// Fails if the file cannot be written.
pub(super) fn write_shard_summary(
    directory: &Path,
    shard: Shard,
    summary: &impl Serialize,
) -> Result<(), LogError> {
    // Later runs create a deleted directory again, but without the plan and the earlier results.
    if !directory.join(PLAN_FILE).exists() {
        let deleted =
            io::Error::new(io::ErrorKind::NotFound, "it was deleted while runs were in progress");
        return Err(LogError::File(directory.to_owned(), deleted));
    }
    write_atomically(&summary_path(directory, shard), summary)
}

fn write_atomically(path: &Path, contents: &impl Serialize) -> Result<(), LogError> {
    let text = Versioned::new(contents).to_pretty_json();
    text_file::replace(path, &text).map_err(|error| LogError::File(path.to_owned(), error))
}

/// The contents of a campaign directory.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The campaign plan.
    pub plan: Plan,
    /// The records of all runs that are not superseded, in no particular order. Some may be outside
    /// the plan.
    pub records: Vec<Record>,
    /// The shards that have finished.
    pub complete: Vec<Shard>,
    /// The shards that have left out runs because they found a violation.
    pub stopped_at_violation: Vec<Shard>,
}

impl Loaded {
    /// Returns a campaign that has no runs yet.
    pub fn empty(plan: Plan) -> Self {
        Loaded { plan, records: Vec::new(), complete: Vec::new(), stopped_at_violation: Vec::new() }
    }

    /// Returns whether `directory` holds a campaign.
    pub fn is_in(directory: &Path) -> bool {
        directory.join(PLAN_FILE).exists()
    }

    /// Returns whether a command is running the campaign in `directory`, and so has locked a log.
    pub fn is_being_written(directory: &Path) -> bool {
        let is_locked = |name: &String| {
            let path = directory.join(name);
            let log = Some(path).filter(|path| path.is_file()).and_then(|it| File::open(it).ok());
            log.is_some_and(|log| matches!(log.try_lock_shared(), Err(TryLockError::WouldBlock)))
        };
        let names = file_names(directory).unwrap_or_default();
        names
            .iter()
            .filter(|name| shard_from_file_name(name, "runs", ".jsonl").is_some())
            .any(is_locked)
    }

    /// Returns the shards that have a log in `directory`.
    pub fn begun_shards(directory: &Path) -> Vec<Shard> {
        let names = file_names(directory).unwrap_or_default();
        names.iter().filter_map(|name| shard_from_file_name(name, "runs", ".jsonl")).collect()
    }

    /// Returns whether a shard of the campaign in `directory` has begun, but has not come to its end.
    pub fn has_unfinished_shard(directory: &Path) -> bool {
        Self::begun_shards(directory)
            .into_iter()
            .any(|shard| !summary_path(directory, shard).is_file())
    }

    /// Reads only the plan of the campaign in `directory`.
    ///
    /// # Errors
    /// Fails if the directory contains no campaign or its plan is invalid.
    pub fn plan_in(directory: &Path) -> Result<Plan, LogError> {
        read_plan_file(directory).map(|file| file.plan)
    }

    /// Reads the campaign in `directory`.
    ///
    /// # Errors
    /// Fails if the directory contains no campaign or its files are invalid.
    pub fn read(directory: &Path) -> Result<Self, LogError> {
        let mut loaded = Loaded::empty(Self::plan_in(directory)?);
        loaded.records = current_lines(directory)?;
        for name in file_names(directory)? {
            let Some(shard) = shard_from_file_name(&name, "summary", ".json") else { continue };
            match Extent::read(&directory.join(name), &loaded.plan, shard) {
                Some(extent) if extent.stopped_at_violation => {
                    loaded.stopped_at_violation.push(shard);
                }
                Some(_) => loaded.complete.push(shard),
                None => {}
            }
        }
        Ok(loaded)
    }

    /// Reads the records of `cell` that have the extra field `field`.
    ///
    /// # Errors
    /// Fails if a log cannot be read or a matching record cannot be parsed as `T`.
    pub fn lines_of<T: DeserializeOwned>(
        directory: &Path,
        cell: &Cell,
        field: &str,
    ) -> Result<Vec<T>, LogError> {
        let mut lines = Vec::new();
        read_logs(directory, &mut |line, superseded| {
            let value: serde_json::Value = serde_json::from_slice(line)?;
            if superseded.is_none()
                && value.get(field).is_some()
                && Cell::deserialize(&value)? == *cell
            {
                lines.push(T::deserialize(value)?);
            }
            Ok(())
        })?;
        Ok(lines)
    }

    /// Reads each run in `directory` that is not superseded, with its evidence.
    ///
    /// # Errors
    /// Fails if a log cannot be read or parsed.
    pub fn lines(directory: &Path) -> Result<Vec<Line>, LogError> {
        current_lines(directory)
    }

    /// Adds the records from another directory of the same campaign. The two plans must be equal.
    /// Otherwise runs outside this plan would be ignored, and a violation among them would be lost.
    ///
    /// # Errors
    /// Returns a description of each plan if they differ.
    pub fn add(&mut self, other: Loaded) -> Result<(), [String; 2]> {
        self.plan.agrees_with(&other.plan)?;
        if self.plan != other.plan {
            let extents = [self.plan.extent(), other.plan.extent()];
            let mut pairs = self.plan.parts.iter().zip(&other.plan.parts);
            return Err(match pairs.find(|(own, others)| own != others) {
                Some((own, others)) if extents[0] == extents[1] => {
                    [own.command.clone(), others.command.clone()]
                }
                _ => extents,
            });
        }
        self.records.extend(other.records);
        self.complete.extend(other.complete);
        self.stopped_at_violation.extend(other.stopped_at_violation);
        Ok(())
    }
}

/// Returns the sorted names of the files in a directory.
fn file_names(directory: &Path) -> Result<Vec<String>, LogError> {
    let entries = fs::read_dir(directory);
    let entries = entries.map_err(|error| LogError::File(directory.to_owned(), error))?;
    let file_names =
        entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    let mut file_names: Vec<String> = file_names.collect();
    file_names.sort();
    Ok(file_names)
}

/// What the saved summary of a shard says about its runs.
#[derive(Deserialize)]
struct Extent {
    seeds: [u64; 2],
    planned: u64,
    #[serde(default)]
    stopped_at_violation: bool,
}

impl Extent {
    /// Reads the file `summary`, if it covers `plan`. A summary written before the campaign was
    /// extended does not cover the added runs.
    fn read(summary: &Path, plan: &Plan, shard: Shard) -> Option<Self> {
        let extent: Extent = serde_json::from_slice(&fs::read(summary).ok()?).ok()?;
        let is_whole =
            extent.seeds == [plan.first, plan.last] && extent.planned == plan.runs_in(shard);
        is_whole.then_some(extent)
    }
}

/// Parses the shard from a file name such as `runs-3-of-64.jsonl`.
fn shard_from_file_name(name: &str, stem: &str, extension: &str) -> Option<Shard> {
    let number = name.strip_prefix(stem)?.strip_suffix(extension)?;
    if number.is_empty() {
        return Some(Shard::WHOLE);
    }
    number.strip_prefix('-')?.replacen("-of-", "/", 1).parse().ok()
}

pub(super) fn read_plan_file(directory: &Path) -> Result<CampaignFile, LogError> {
    let path = directory.join(PLAN_FILE);
    let text = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(LogError::None(directory.to_owned()));
        }
        read => read.map_err(|error| LogError::File(path.clone(), error))?,
    };
    let invalid = |source| LogError::Form { file: path, line: 1, source };
    migrate::from_json(&text, migrate::campaign::upgrade_plan).map_err(invalid)
}

/// Parses the lines of the logs that are not superseded.
fn current_lines<T: DeserializeOwned>(directory: &Path) -> Result<Vec<T>, LogError> {
    let mut lines = Vec::new();
    read_logs(directory, &mut |line, superseded| match superseded {
        None => serde_json::from_slice(line).map(|line| lines.push(line)),
        Some(_) => Ok(()),
    })?;
    Ok(lines)
}

/// Receives a line of a log and, if it is superseded, the reason.
type ReadLine<'a> = dyn FnMut(&[u8], Option<&str>) -> serde_json::Result<()> + 'a;

/// Passes each line of the logs to `read`. Ignores an unterminated last line, left by a killed writer.
pub(super) fn read_logs(directory: &Path, read: &mut ReadLine<'_>) -> Result<(), LogError> {
    #[derive(Deserialize)]
    struct Origin {
        #[serde(flatten)]
        cell: Cell,
        #[serde(default)]
        basis: String,
    }
    let plan = Loaded::is_in(directory).then(|| read_plan_file(directory)).transpose()?;
    let mut names = file_names(directory)?;
    names.retain(|name| shard_from_file_name(name, "runs", ".jsonl").is_some());
    for file in names.iter().map(|name| directory.join(name)) {
        let text = fs::read(&file).map_err(|error| LogError::File(file.clone(), error))?;
        let lines = text.split_inclusive(|byte| *byte == b'\n');
        for (text, line) in lines.filter_map(|text| text.strip_suffix(b"\n")).zip(1..) {
            let parsed =
                migrate::upgraded_json(text, migrate::campaign::upgrade_line).and_then(|text| {
                    let Origin { cell, basis } = serde_json::from_slice(&text)?;
                    read(&text, plan.as_ref().and_then(|plan| plan.why_superseded(&cell, &basis)))
                });
            parsed.map_err(|source| LogError::Form { file: file.clone(), line, source })?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::plan;
    use super::*;
    use crate::campaign::summary::Summary;
    use crate::triage::record::{Ending, Record};

    fn valid_record(plan: &Plan, seed: u64) -> Record {
        Record::new(&plan.parts[0].cell, seed, Ending::Valid, "fine".into(), "rashomon".into())
    }

    #[test]
    fn torn_line_is_dropped_and_appending_continues() {
        let directory = tempfile::tempdir().expect("a directory");
        let (plan, path) = (plan(&["raft"], 9), directory.path().join("runs.jsonl"));
        let (mut log, existing) =
            Log::open(directory.path(), &plan, Shard::WHOLE).expect("the log opens");
        assert!(existing.is_empty());
        log.append_line(&valid_record(&plan, 1)).expect("the record is written");
        assert!(matches!(Log::open(directory.path(), &plan, Shard::WHOLE), Err(LogError::Busy(_))));
        drop(log);
        let whole = fs::read(&path).expect("the log");
        // Simulate a writer that is killed after each possible byte of the second line.
        for torn in 1..whole.len() {
            fs::write(&path, [&whole[..], &whole[..torn]].concat()).expect("the file is writable");
            let (mut log, existing) =
                Log::open(directory.path(), &plan, Shard::WHOLE).expect("the log opens");
            let both = usize::from(torn == whole.len());
            assert_eq!(existing.len(), 1 + both);
            log.append_line(&valid_record(&plan, 2)).expect("the record is written");
            drop(log);
            let all = Loaded::read(directory.path()).expect("the log is valid").records;
            assert_eq!(all.iter().map(|record| record.seed).collect::<Vec<_>>(), [1, 2]);
        }
        fs::write(&path, "{}\n").expect("the file is writable");
        let error = Loaded::read(directory.path()).expect_err("no record").to_string();
        assert!(error.contains("runs.jsonl:1"), "{error}");
    }

    #[test]
    fn campaign_can_be_extended_but_not_reconfigured() {
        let directory = tempfile::tempdir().expect("a directory");
        let small = plan(&["raft"], 9);
        drop(Log::open(directory.path(), &small, Shard::WHOLE).expect("the log opens"));
        let grown = plan(&["paxos", "raft"], 20);
        drop(
            Log::open(directory.path(), &grown, Shard::WHOLE).expect("a campaign can be extended"),
        );
        let mut other = small;
        other.parts[0].command += " --rate 9";
        let error = Log::open(directory.path(), &other, Shard::WHOLE).expect_err("other settings");
        assert!(error.to_string().contains("--rate 9"), "{error}");
        let nothing = directory.path().join("nothing");
        assert!(matches!(Loaded::read(&nothing), Err(LogError::None(_))));
    }

    #[test]
    fn extending_a_campaign_invalidates_old_summaries() {
        let directory = tempfile::tempdir().expect("a directory");
        let (small, place) = (plan(&["raft"], 9), directory.path());
        let one = valid_record(&small, 1);
        let finish = |plan: &Plan, shard| {
            let (_, mut existing) = Log::open(place, plan, shard).expect("the log opens");
            existing.push(one.clone());
            Summary::of(plan, shard, &existing)
                .complete(place, shard)
                .expect("the file is writable");
            Loaded::read(place).expect("a campaign")
        };
        assert_eq!(finish(&small, Shard::WHOLE).complete, [Shard::WHOLE]);
        let grown = Plan { shards: 2, ..plan(&["raft"], 90) };
        let first = Shard { index: 1, count: 2 };
        let loaded = finish(&grown, first);
        assert_eq!(loaded.complete, [first], "the unsharded summary covers only nine runs");
        assert_eq!(Summary::merged(&loaded).missing, [Shard { index: 2, count: 2 }]);

        let mut other = Loaded { plan: small, ..loaded.clone() };
        let error = other.add(loaded).expect_err("the plans differ");
        assert!(error[0].contains("1..9") && error[1].contains("1..90"), "{error:?}");
    }

    #[test]
    fn shard_is_parsed_from_file_name() {
        for shard in [Shard::WHOLE, Shard { index: 3, count: 64 }] {
            let name = format!("runs{}.jsonl", shard.suffix());
            assert_eq!(shard_from_file_name(&name, "runs", ".jsonl"), Some(shard));
        }
        for name in ["runs", "runs-3.jsonl", "runs-0-of-4.jsonl", "runs.json", "other.jsonl"] {
            assert_eq!(shard_from_file_name(name, "runs", ".jsonl"), None, "{name}");
        }
    }
}
