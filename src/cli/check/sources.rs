//! What `rashomon check` was given to check: files, directories with histories in them, and
//! standard input.
//!
//! Of a directory, everything that is a history is taken, in the order of the names, and what is
//! skipped is counted with its reason: a history must not be missed without a word. A run's or a
//! test's directory holds other files too, some of which are only known for what they are once
//! somebody tries to read them.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use rashomon_checker::history::{LoadError, Problem};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_stores::observe::trace::Event;
use serde::Serialize;

/// Stands for standard input.
const STDIN: &str = "-";

/// The files in which a Jepsen run stores its history, best first.
pub(super) const JEPSEN_HISTORIES: [&str; 3] = ["history.edn", "history.edn.gz", "history.txt"];

/// Where one history comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// Standard input.
    Stdin,
    /// A file that is a history, or an error.
    File(PathBuf),
    /// A file of a directory that may be anything.
    Perhaps(PathBuf),
}

impl Source {
    /// Its file, if it is one.
    pub(super) fn path(&self) -> Option<&Path> {
        match self {
            Source::Stdin => None,
            Source::File(path) | Source::Perhaps(path) => Some(path),
        }
    }

    /// What it is called in messages and results.
    pub(super) fn name(&self) -> String {
        match self {
            Source::Stdin => "<stdin>".to_owned(),
            Source::File(path) | Source::Perhaps(path) => path.display().to_string(),
        }
    }
}

/// Why a file of a directory is not checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Reason {
    /// Its name is not one that histories have.
    Name,
    /// Its name may be a history's, but its content is none's.
    Content,
    /// It is hidden.
    Hidden,
    /// It is a link to a directory, or no file at all.
    Kind,
    /// It is the trace of a node.
    Trace,
    /// It belongs to a Jepsen or Maelstrom run whose history is checked.
    SameRun,
}

impl Reason {
    /// What is wrong with several files, to follow their number.
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Reason::Name => {
                "not named like a history (.jsonl, .rash, .edn, .json, .csv, .tsv, .log, .txt, or these with .gz or .zst)"
            }
            Reason::Content => "no history inside",
            Reason::SameRun => "part of a Jepsen run whose history is checked",
            Reason::Hidden => "hidden",
            Reason::Kind => "a link to a directory, or no file",
            Reason::Trace => "a node's trace, for `rashomon trace`",
        }
    }
}

/// A file of a directory that is not checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Skipped {
    pub(super) file: String,
    pub(super) reason: Reason,
}

impl Skipped {
    pub(super) fn new(file: &Path, reason: Reason) -> Self {
        Skipped { file: file.display().to_string(), reason }
    }
}

/// Why there is nothing to check.
#[derive(Debug, thiserror::Error)]
pub(super) enum SourceError {
    #[error("`-` stands for standard input, which can be read only once")]
    StdinTwice,
    #[error("cannot list {0}")]
    List(PathBuf, #[source] io::Error),
    #[error("there is no history in {0} ({1} files skipped)")]
    NoHistory(PathBuf, usize),
}

/// Everything there is to check, and what is not.
#[derive(Debug, Default)]
pub(super) struct Sources {
    pub(super) taken: Vec<Source>,
    pub(super) skipped: Vec<Skipped>,
}

impl Sources {
    /// Looks into directories, the order of names being that of the results.
    ///
    /// # Errors
    /// When a directory cannot be listed or holds nothing to check.
    pub(super) fn gather(paths: &[PathBuf]) -> Result<Self, SourceError> {
        let mut sources = Sources::default();
        for path in paths {
            if path.as_os_str() == STDIN {
                if sources.taken.contains(&Source::Stdin) {
                    return Err(SourceError::StdinTwice);
                }
                sources.taken.push(Source::Stdin);
            } else if path.is_dir() {
                let (taken, skipped) = (sources.taken.len(), sources.skipped.len());
                sources.walk(path)?;
                if sources.taken.len() == taken {
                    let skipped = sources.skipped.len() - skipped;
                    return Err(SourceError::NoHistory(path.clone(), skipped));
                }
            } else {
                sources.taken.push(Source::File(path.clone()));
            }
        }
        Ok(sources)
    }

    fn walk(&mut self, directory: &Path) -> Result<(), SourceError> {
        let failed = |error: io::Error| SourceError::List(directory.to_owned(), error);
        let entries = fs::read_dir(directory).map_err(failed)?;
        let mut entries = entries.collect::<io::Result<Vec<_>>>().map_err(failed)?;
        entries.sort_by_key(fs::DirEntry::file_name);
        if let Some(history) = jepsen_history(directory, &entries) {
            let others = entries.iter().map(fs::DirEntry::path).filter(|path| *path != history);
            others.for_each(|path| self.skip(&path, Reason::SameRun));
            self.taken.push(Source::File(history));
            return Ok(());
        }
        for entry in entries {
            let path = entry.path();
            let kind = entry.file_type().map_err(failed)?;
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                self.skip(&path, Reason::Hidden);
            } else if is_other_record(&path) {
                self.skip(&path, Reason::Name);
            } else if kind.is_dir() {
                self.walk(&path)?;
            } else if !path.is_file() {
                // A link may lead to what was seen already, or round in a circle.
                self.skip(&path, Reason::Kind);
            } else {
                self.take(path);
            }
        }
        Ok(())
    }

    fn take(&mut self, path: PathBuf) {
        let is_packed = path.extension().is_some_and(|it| it == "gz" || it == "zst");
        let plain = if is_packed { path.with_extension("") } else { path.clone() };
        let extension = plain.extension().map(|it| it.to_string_lossy().to_lowercase());
        let is_history = plain.file_stem().is_some_and(|stem| stem == "history");
        match extension.as_deref() {
            Some("jsonl") if is_trace(&path) => self.skip(&path, Reason::Trace),
            Some("jsonl" | "ndjson" | "rash") => self.taken.push(Source::File(path)),
            Some("edn" | "json" | "csv" | "tsv" | "txt") if is_history => {
                self.taken.push(Source::File(path));
            }
            Some("edn" | "json" | "csv" | "tsv" | "log" | "txt") => {
                self.taken.push(Source::Perhaps(path));
            }
            _ => self.skip(&path, Reason::Name),
        }
    }

    fn skip(&mut self, path: &Path, reason: Reason) {
        self.skipped.push(Skipped::new(path, reason));
    }
}

/// Whether `path` is a part of a run that may look like a history: its messages, its crash points, its cleanup journal,
/// or a node's data.
fn is_other_record(path: &Path) -> bool {
    let run = |depth| path.ancestors().nth(depth).map(RunDir::open);
    let node = path.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy();
    let of_run = run(1).filter(|run| {
        [run.messages(), run.crash_points(), run.leases()].iter().any(|it| it == path)
    });
    let of_node = || run(3).filter(|run| path == run.node(&node).join("data"));
    of_run.or_else(of_node).is_some_and(|run| run.plan().is_file())
}

/// Returns the history of a Jepsen or Maelstrom run, if `directory` is the folder of one. The folder also holds the
/// same events as text, in the log, and key by key under `independent/`.
fn jepsen_history(directory: &Path, entries: &[fs::DirEntry]) -> Option<PathBuf> {
    let has = |name: &&str| entries.iter().any(|entry| entry.file_name() == *name);
    let markers = ["results.edn", "jepsen.log", "test.jepsen", "test.fressian", "independent"];
    let history = JEPSEN_HISTORIES.into_iter().find(has)?;
    markers.iter().any(has).then(|| directory.join(history))
}

/// Whether a file begins like the trace of a node.
pub(super) fn is_trace(path: &Path) -> bool {
    /// No event of a trace is longer, so that nothing else is read whole.
    const LONGEST: u64 = 1 << 16;
    let mut line = String::new();
    let read =
        File::open(path).and_then(|file| BufReader::new(file.take(LONGEST)).read_line(&mut line));
    read.is_ok() && serde_json::from_str::<Event>(&line).is_ok()
}

/// The history that lies beside the results of a run, if a file is these.
pub(super) fn beside_results(path: &Path) -> Option<PathBuf> {
    let directory = RunDir::open(path.parent()?);
    Some(directory.history()).filter(|history| directory.results() == path && history.is_file())
}

/// Whether nothing of a file was a history, not even its beginning: what goes wrong later goes
/// wrong in a history.
pub(super) fn is_none(error: &LoadError) -> bool {
    let LoadError::Read(error) = error else { return false };
    match error.problem {
        Problem::UnknownFormat | Problem::Empty => true,
        Problem::Binary => error.position.is_none_or(|position| position.line == 1),
        Problem::Syntax { .. } | Problem::Event(_) => {
            error.position.is_some_and(|position| position.line == 1)
        }
        _ => false,
    }
}
