//! Finds the histories to check in the arguments of `rashomon check`: files, directories and
//! standard input.
//!
//! Directories are searched recursively in name order. Every skipped file is recorded with a
//! reason, so that no history is missed silently. Run directories also hold other files, and some
//! of those can only be recognised by trying to parse them.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use rashomon_campaign::internal::runner::directory::SUPERSEDED;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::common::text::quote;
use rashomon_checker::internal::history::error::Problem;
use rashomon_checker::internal::history::read::LoadError;
use rashomon_checker::internal::verdict::check::etcd_report::etcd_report_files;
use rashomon_harness::internal::workload::commands;
use rashomon_harness::internal::workload::commands::executions::Executions;
use rashomon_harness::internal::workload::commands::properties::Properties;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_search::campaign::log::Loaded;
use rashomon_stores::internal::observe::trace::Event;
use serde::Serialize;

use crate::compare::measurements;

/// The argument that means standard input.
const STDIN: &str = "-";

/// File names of a Jepsen run's history, in order of preference.
pub(super) const JEPSEN_HISTORIES: [&str; 3] = ["history.edn", "history.edn.gz", "history.txt"];

/// The source of one history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum HistorySource {
    /// Standard input.
    Stdin,
    /// A file that must be a history, or an etcd report. Failing to parse it is an error.
    File(PathBuf),
    /// A file found in a directory. It is skipped if it turns out not to be a history.
    Candidate(PathBuf),
}

impl HistorySource {
    /// Returns the path, or `None` for standard input.
    pub(super) fn path(&self) -> Option<&Path> {
        match self {
            HistorySource::Stdin => None,
            HistorySource::File(path) | HistorySource::Candidate(path) => Some(path),
        }
    }

    /// Returns the name used in messages and results.
    pub(super) fn name(&self) -> String {
        match self {
            HistorySource::Stdin => "<stdin>".to_owned(),
            HistorySource::File(path) | HistorySource::Candidate(path) => {
                path.display().to_string()
            }
        }
    }
}

/// The reason for skipping a file in a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum SkipReason {
    /// The name is not that of a history file.
    Name,
    /// The name could be that of a history file, but the content is not a history.
    Content,
    /// The name starts with a dot.
    Hidden,
    /// A symlink to a directory, or anything else that is not a regular file.
    Kind,
    /// The file is a node's event trace, which `rashomon trace` reads.
    Trace,
    /// The file belongs to a Jepsen or Maelstrom run, or to a report of etcd's robustness tests, of
    /// which only the history is checked.
    SameRun,
}

impl SkipReason {
    /// Returns the text printed after "N files skipped:".
    pub(super) fn as_str(self) -> &'static str {
        match self {
            SkipReason::Name => {
                "not named like a history (.jsonl, .rash, .edn, .json, .csv, .tsv, .log, .txt, or these with .gz or .zst)"
            }
            SkipReason::Content => "the content is not a history",
            SkipReason::SameRun => {
                "in a Jepsen run directory or an etcd report, where only the history is checked"
            }
            SkipReason::Hidden => "hidden",
            SkipReason::Kind => "a link to a directory, or not a regular file",
            SkipReason::Trace => "a node's trace, for `rashomon trace`",
        }
    }
}

/// A skipped file in a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct SkippedFile {
    pub(super) file: String,
    pub(super) reason: SkipReason,
}

impl SkippedFile {
    pub(super) fn new(file: &Path, reason: SkipReason) -> Self {
        SkippedFile { file: file.display().to_string(), reason }
    }
}

/// An error in the paths given to `rashomon check`.
#[derive(Debug, thiserror::Error)]
pub(super) enum SourceError {
    #[error("`-` stands for standard input, which can be read only once")]
    StdinTwice,
    #[error("cannot list {0}")]
    List(PathBuf, #[source] io::Error),
    #[error("there is no history in {0} ({1} files skipped)")]
    NoHistory(PathBuf, usize),
}

/// The histories to check, and the skipped files.
#[derive(Debug, Default)]
pub(super) struct HistorySources {
    pub(super) histories: Vec<HistorySource>,
    pub(super) skipped: Vec<SkippedFile>,
}

impl HistorySources {
    /// Expands `paths` into sources. Directories are searched recursively in name order.
    ///
    /// # Errors
    /// Fails if a directory cannot be listed or contains no history, or if `-` is given twice.
    pub(super) fn gather(paths: &[PathBuf]) -> Result<Self, SourceError> {
        let mut sources = HistorySources::default();
        for path in paths {
            if path.as_os_str() == STDIN {
                if sources.histories.contains(&HistorySource::Stdin) {
                    return Err(SourceError::StdinTwice);
                }
                sources.histories.push(HistorySource::Stdin);
            } else if path.is_dir() {
                let (histories, skipped) = (sources.histories.len(), sources.skipped.len());
                sources.add_directory(path)?;
                if sources.histories.len() == histories {
                    let skipped = sources.skipped.len() - skipped;
                    return Err(SourceError::NoHistory(path.clone(), skipped));
                }
            } else {
                sources.histories.push(HistorySource::File(path.clone()));
            }
        }
        Ok(sources)
    }

    fn add_directory(&mut self, directory: &Path) -> Result<(), SourceError> {
        let failed = |error: io::Error| SourceError::List(directory.to_owned(), error);
        let entries = fs::read_dir(directory).map_err(failed)?;
        let mut entries = entries.collect::<io::Result<Vec<_>>>().map_err(failed)?;
        sort::by(&mut entries, fs::DirEntry::file_name);
        if let Some(history) = jepsen_history(directory, &entries) {
            let others = entries.iter().map(fs::DirEntry::path).filter(|path| *path != history);
            others.for_each(|path| self.record_skipped(&path, SkipReason::SameRun));
            self.histories.push(HistorySource::File(history));
            return Ok(());
        }
        let clients = etcd_report_files(directory);
        if !clients.is_empty() {
            let is_read = |path: &PathBuf| clients.iter().any(|file| file.starts_with(path));
            let others = entries.iter().map(fs::DirEntry::path).filter(|path| !is_read(path));
            others.for_each(|path| self.record_skipped(&path, SkipReason::SameRun));
            self.histories.push(HistorySource::File(directory.to_owned()));
            return Ok(());
        }
        let is_campaign = Loaded::is_in(directory);
        if is_campaign {
            let path = quote(directory.display());
            print_stderr!(
                "warning: {path} is a campaign, hunt or comparison, which keeps only some histories; for its verdict, run `rashomon report {path}`"
            );
        }
        for entry in entries {
            let path = entry.path();
            let name = entry.file_name().to_string_lossy().into_owned();
            if is_campaign
                && ([SUPERSEDED, measurements::DIRECTORY].contains(&&*name)
                    || name.starts_with("runs") && path.is_file())
            {
                continue;
            }
            let kind = entry.file_type().map_err(failed)?;
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                self.record_skipped(&path, SkipReason::Hidden);
            } else if is_other_run_file(&path) {
                self.record_skipped(&path, SkipReason::Name);
            } else if kind.is_dir() {
                self.add_directory(&path)?;
            } else if !path.is_file() {
                // Do not follow symlinks to directories: they can cause duplicates or cycles.
                self.record_skipped(&path, SkipReason::Kind);
            } else {
                self.add_file(path);
            }
        }
        Ok(())
    }

    fn add_file(&mut self, path: PathBuf) {
        let is_compressed = path.extension().is_some_and(|it| it == "gz" || it == "zst");
        let plain = if is_compressed { path.with_extension("") } else { path.clone() };
        let extension = plain.extension().map(|it| it.to_string_lossy().to_lowercase());
        let is_history = plain.file_stem().is_some_and(|stem| stem == "history");
        match extension.as_deref() {
            Some("jsonl") if is_trace(&path) => self.record_skipped(&path, SkipReason::Trace),
            Some("jsonl" | "ndjson" | "rash") => self.histories.push(HistorySource::File(path)),
            Some("edn" | "json" | "csv" | "tsv" | "txt") if is_history => {
                self.histories.push(HistorySource::File(path));
            }
            Some("edn" | "json" | "csv" | "tsv" | "log" | "txt") => {
                self.histories.push(HistorySource::Candidate(path));
            }
            _ => self.record_skipped(&path, SkipReason::Name),
        }
    }

    fn record_skipped(&mut self, path: &Path, reason: SkipReason) {
        self.skipped.push(SkippedFile::new(path, reason));
    }
}

/// Returns `true` if `path` is one of a run's other files, which could be mistaken for a history:
/// the message log, the crash points, the cleanup journal, the requests, the commands' output and
/// properties, or a node's data.
fn is_other_run_file(path: &Path) -> bool {
    let run = |depth| path.ancestors().nth(depth).map(RunDir::open);
    let node = path.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy();
    let of_run = run(1).filter(|run| {
        let of_commands = [Properties::FILE, Executions::FILE, commands::LOG_FILE]
            .map(|name| run.path().join(name));
        let others = [run.messages(), run.crash_points(), run.leases(), run.requests()];
        others.iter().chain(&of_commands).any(|it| it == path)
    });
    let of_node = || run(3).filter(|run| path == run.node(&node).join("data"));
    of_run.or_else(of_node).is_some_and(|run| run.plan().is_file())
}

/// Returns the history file if `directory` holds a Jepsen or Maelstrom run. Such a directory
/// repeats the same events as text, in the log, and per key under `independent/`.
fn jepsen_history(directory: &Path, entries: &[fs::DirEntry]) -> Option<PathBuf> {
    let has = |name: &&str| entries.iter().any(|entry| entry.file_name() == *name);
    let markers = ["results.edn", "jepsen.log", "test.jepsen", "test.fressian", "independent"];
    let history = JEPSEN_HISTORIES.into_iter().find(has)?;
    markers.iter().any(has).then(|| directory.join(history))
}

/// Returns `true` if the first line of `path` is an event of a node's trace, as read by `rashomon
/// trace`.
pub(super) fn is_trace(path: &Path) -> bool {
    /// Upper bound on the length of a trace event, in bytes. Avoids reading all of a file that has
    /// no newlines.
    const MAX_EVENT_BYTES: u64 = 1 << 16;
    let mut line = String::new();
    let read = File::open(path)
        .and_then(|file| BufReader::new(file.take(MAX_EVENT_BYTES)).read_line(&mut line));
    read.is_ok() && serde_json::from_str::<Event>(&line).is_ok()
}

/// If `path` is the results file of a run, returns that run's history.
pub(super) fn history_of_results(path: &Path) -> Option<PathBuf> {
    let directory = RunDir::open(path.parent()?);
    Some(directory.history()).filter(|history| directory.results() == path && history.is_file())
}

/// Returns `true` if `error` means that the file is not a history at all. An error after the first
/// line means a malformed history instead.
pub(super) fn is_not_a_history(error: &LoadError) -> bool {
    let LoadError::Read(error) = error else { return false };
    match error.problem {
        Problem::UnknownFormat | Problem::Empty | Problem::Archive(_) => true,
        Problem::Binary => error.position.is_none_or(|position| position.line == 1),
        Problem::Syntax { .. } | Problem::Event(_) => {
            error.position.is_some_and(|position| position.line == 1)
        }
        _ => false,
    }
}
