//! `rashomon runs`: which runs there are; and `rashomon prune`, which removes old ones.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use rashomon_harness::figures::many;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::home::{Entry, State, table};

use super::{complain, duration, print_json, print_text};
use crate::exit::Exit;
use crate::home::index::Index;

/// List runs, the latest first
#[derive(Debug, Args)]
pub(super) struct RunsArguments {
    /// Only runs in whose line all of these words stand, such as violation raft
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Directory of the runs
    #[arg(long, default_value = "runs", value_name = "DIR")]
    out: PathBuf,
    /// How many to list
    #[arg(long, default_value_t = 30, value_name = "NUMBER")]
    most: usize,
    /// Print all of them as JSON on standard output
    #[arg(long)]
    json: bool,
}

pub(super) fn run(arguments: &RunsArguments) -> Exit {
    if !arguments.out.is_dir() {
        return no_runs(&arguments.out);
    }
    let runs = readable_runs(&arguments.out);
    let chosen: Vec<&Entry> = runs.iter().filter(|entry| entry.has(&arguments.words)).collect();
    if arguments.json {
        print_json(&chosen);
        return Exit::Valid;
    }
    let shown = &chosen[..chosen.len().min(arguments.most)];
    print_text(&table(shown, seconds(SystemTime::now())));
    if chosen.len() > shown.len() {
        tell!("{} in all; --most {} lists them", many(chosen.len(), "run"), chosen.len());
    }
    Exit::Valid
}

/// Returns the runs in `place`, and warns of those that cannot be read.
fn readable_runs(place: &Path) -> Vec<Entry> {
    let index = Index::open(place);
    for run in index.unreadable() {
        let path = super::one_line(place.join(run).display());
        tell!(
            "warning: {path} is skipped: its results.json or plan.toml is damaged, or from a later release"
        );
    }
    index.runs()
}

fn no_runs(place: &Path) -> Exit {
    let error =
        format!("there are no runs in {}: name their directory with --out", place.display());
    complain(&*Box::<dyn std::error::Error>::from(error), None);
    Exit::Usage
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// Remove old runs that were valid
#[derive(Debug, Args)]
pub(super) struct PruneArguments {
    /// Only runs in whose line all of these words stand
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Directory of the runs
    #[arg(long, default_value = "runs", value_name = "DIR")]
    out: PathBuf,
    /// Remove what is older, such as 48h
    #[arg(long, value_parser = duration::parse, value_name = "TIME", default_value = "168h")]
    older_than: Duration,
    /// Remove violations too, and what has no verdict
    #[arg(long)]
    all: bool,
    /// Only say what would be removed
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn prune(arguments: &PruneArguments) -> Exit {
    if !arguments.out.is_dir() {
        return no_runs(&arguments.out);
    }
    let latest = seconds(SystemTime::now()).saturating_sub(arguments.older_than.as_secs());
    let is_old = |entry: &Entry| {
        let is_over = entry.state == State::Valid || arguments.all && entry.state != State::Running;
        // What a killed run left is cleaned up by its journal.
        let is_clean = !RunDir::open(arguments.out.join(&entry.run)).leases().exists();
        is_over && is_clean && entry.at <= latest && entry.has(&arguments.words)
    };
    let runs = readable_runs(&arguments.out);
    let (mut bytes, mut removed) = (0, 0);
    for entry in runs.iter().filter(|entry| is_old(entry)) {
        let path = arguments.out.join(&entry.run);
        let size = size(&path);
        if !arguments.dry_run
            && let Err(error) = fs::remove_dir_all(&path)
        {
            complain(&error, Some(&format!("{} is not removed", path.display())));
            return Exit::Infrastructure;
        }
        print_text(&format!("{}\n", super::one_line(path.display())));
        (bytes, removed) = (bytes + size.unwrap_or(0), removed + 1);
    }
    let done = if arguments.dry_run { "would be removed" } else { "removed" };
    tell!("{} {done}, {:.1} MB", many(removed, "run"), bytes as f64 / 1e6);
    Exit::Valid
}

/// How many bytes the files of a directory have.
fn size(directory: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let is_directory = entry.file_type()?.is_dir();
        bytes += if is_directory { size(&entry.path())? } else { entry.metadata()?.len() };
    }
    Ok(bytes)
}
