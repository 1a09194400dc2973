//! `rashomon runs`, which lists saved runs, and `rashomon prune`, which deletes old ones.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::anyhow;
use clap::Args;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::text::figures::many;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_report::internal::summary::home::{Entry, State, table};
use rashomon_search::triage::record::Ending;
use walkdir::WalkDir;

use crate::cli::{print, print_error, print_json};
use crate::exit::Exit;
use crate::serve::index::Index;

/// List saved runs, newest first
#[derive(Debug, Args)]
pub(crate) struct RunsArguments {
    /// List only runs that match all of these words, such as `violation raft`
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Directory that contains the runs
    #[arg(long, default_value = "runs", value_name = "DIR")]
    out: PathBuf,
    /// Maximum number of runs to list
    #[arg(long, default_value_t = 30, value_name = "N")]
    limit: usize,
    /// Print all matching runs as JSON on standard output
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(arguments: &RunsArguments) -> Exit {
    if !arguments.out.is_dir() {
        return report_no_runs(&arguments.out);
    }
    let index = open_index(&arguments.out);
    let runs = index.runs();
    let matching: Vec<&Entry> =
        runs.iter().filter(|entry| entry.matches(&arguments.words)).collect();
    if arguments.json {
        print_json(&matching);
        return Exit::Valid;
    }
    let shown = &matching[..matching.len().min(arguments.limit)];
    print(table(shown, unix_seconds(SystemTime::now())));
    // The runs that a campaign keeps do not tell its verdict.
    for campaign in
        index.campaigns().iter().filter(|_| arguments.words.is_empty()).take(arguments.limit)
    {
        let path = one_line(arguments.out.join(&campaign.run).display());
        let stage = campaign.stage.word().filter(|_| campaign.verdict != Ending::Violation);
        let word = stage.unwrap_or(campaign.verdict.as_str());
        print(format!("{word:10} {}; in {path}\n", campaign.sentence));
    }
    if matching.len() > shown.len() {
        print_stderr!(
            "{} in all; use --limit {} to list them all",
            many(matching.len(), "run"),
            matching.len()
        );
    }
    Exit::Valid
}

/// Returns the index of `directory`, and prints a warning for each run that cannot be read.
fn open_index(directory: &Path) -> Index {
    let index = Index::open(directory);
    for run in index.unreadable() {
        let path = one_line(directory.join(run).display());
        print_stderr!(
            "warning: {path} is skipped: its results.json or plan.toml is damaged, or from a later release"
        );
    }
    index
}

fn report_no_runs(directory: &Path) -> Exit {
    let error =
        anyhow!("there are no runs in {}: name their directory with --out", directory.display());
    print_error(&*error, None);
    Exit::Usage
}

fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// Delete old valid runs
#[derive(Debug, Args)]
pub(crate) struct PruneArguments {
    /// Delete only runs that match all of these words
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Directory that contains the runs
    #[arg(long, default_value = "runs", value_name = "DIR")]
    out: PathBuf,
    /// Delete only runs older than this, such as 48h
    #[arg(long, value_parser = parse_duration, value_name = "TIME", default_value = "168h")]
    older_than: Duration,
    /// Also delete runs with a violation, an UNKNOWN verdict, or no verdict
    #[arg(long)]
    all: bool,
    /// List the runs that would be deleted, without deleting them
    #[arg(long)]
    dry_run: bool,
}

pub(crate) fn prune(arguments: &PruneArguments) -> Exit {
    if !arguments.out.is_dir() {
        return report_no_runs(&arguments.out);
    }
    let cutoff = unix_seconds(SystemTime::now()).saturating_sub(arguments.older_than.as_secs());
    let is_prunable = |entry: &Entry| {
        let has_prunable_state =
            entry.state == State::Valid || arguments.all && entry.state != State::Running;
        // Keep a killed run while it has a cleanup journal, which `rashomon heal` needs.
        let is_clean = !RunDir::open(arguments.out.join(&entry.run)).leases().exists();
        has_prunable_state && is_clean && entry.at <= cutoff && entry.matches(&arguments.words)
    };
    let runs = open_index(&arguments.out).runs();
    let (mut bytes, mut removed) = (0, 0);
    for entry in runs.iter().filter(|entry| is_prunable(entry)) {
        let path = arguments.out.join(&entry.run);
        let size = directory_size(&path);
        if !arguments.dry_run
            && let Err(error) = RunDir::open(&path).remove()
        {
            print_error(&error, Some(&format!("{} could not be removed", path.display())));
            return Exit::Infrastructure;
        }
        print(format!("{}\n", one_line(path.display())));
        (bytes, removed) = (bytes + size.unwrap_or(0), removed + 1);
    }
    let done = if arguments.dry_run { "would be removed" } else { "removed" };
    print_stderr!("{} {done}, {:.1} MB", many(removed, "run"), bytes as f64 / 1e6);
    Exit::Valid
}

/// Returns the total size of the files under `directory`, in bytes.
fn directory_size(directory: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in WalkDir::new(directory) {
        let entry = entry?;
        if !entry.file_type().is_dir() {
            bytes += entry.metadata()?.len();
        }
    }
    Ok(bytes)
}
