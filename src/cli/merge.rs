//! `rashomon merge`: combines the shard results of a campaign, a hunt, a seed range or a history.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_harness::campaign::{Loaded, LogError, Summary, runs_of};
use rashomon_harness::hunt::is_hunt;
use rashomon_report::campaign::link;

use super::campaign::{SummaryOptions, pages};
use super::{check, hunt, print_error, sim};
use crate::exit::Exit;

/// Combine the results of --shard runs into one summary
///
/// Reads the output directories of `campaign`, `hunt`, `sim` or `check` commands that were run with
/// --shard. Prints one summary with one exit code, and lists any missing shards. If all shards of a
/// campaign wrote to the same directory, also writes the campaign's index.html there.
#[derive(Debug, Args)]
pub(super) struct MergeArguments {
    /// Output directories of the shards. Give the one directory that they shared, each shard's own
    /// directory, or the parent of those
    #[arg(required = true, value_name = "DIR")]
    directories: Vec<PathBuf>,
    #[command(flatten)]
    summary_options: SummaryOptions,
}

type Failure = Box<dyn std::error::Error>;

pub(super) fn run(arguments: &MergeArguments) -> Exit {
    merge_shards(arguments).unwrap_or_else(|error| {
        print_error(&*error, None);
        Exit::Usage
    })
}

fn merge_shards(arguments: &MergeArguments) -> Result<Exit, Failure> {
    let baseline = arguments.summary_options.baseline()?;
    let mut paths = Vec::new();
    let mut merged: Option<Loaded> = None;
    for (path, loaded) in load_all_campaigns(&arguments.directories)? {
        paths.push(path);
        let Some(all) = &mut merged else {
            merged = Some(loaded);
            continue;
        };
        all.add(loaded).map_err(|[one, other]| {
            format!("these are shards of different campaigns:\n  {one}\n  {other}")
        })?;
    }
    let (Some(merged), Some(path)) = (merged, paths.first()) else {
        return merge_sim_or_check(arguments);
    };
    let mut summary = Summary::merged(&merged);
    paths.iter().for_each(|path| link(&mut summary, path));
    let runs = runs_of(&merged.plan, &merged.records);
    if let Some(output) =
        arguments.summary_options.hunt_output_options().filter(|_| is_hunt(&merged.plan))
    {
        let state = hunt::load_hunt(&merged.plan, &paths)?;
        return Ok(hunt::print_hunt_summary(&state, &summary, &runs, &paths, output));
    }
    // The index page has relative links to the runs, so write it only if all runs are in one
    // directory.
    if paths.len() == 1 {
        pages::write_index(path, &summary, baseline.as_ref());
    }
    Ok(arguments.summary_options.print(summary, baseline.as_ref(), &runs, path))
}

/// Merges the results of `rashomon sim --shard` or `rashomon check --shard`.
fn merge_sim_or_check(arguments: &MergeArguments) -> Result<Exit, Failure> {
    let paths =
        arguments.directories.iter().flat_map(|it| [vec![it.clone()], subdirectories(it)].concat());
    let paths: Vec<PathBuf> = paths.collect();
    let json = arguments.summary_options.is_json();
    if !arguments.summary_options.is_text_or_json_only() {
        let path = arguments.directories[0].display();
        let problem = "--against, --markdown and --junit apply only to the results of a campaign";
        return Err(format!("{problem}, and {path} contains none").into());
    }
    let exit = match sim::shards::merge(&paths, json)? {
        None => check::shards::merge(&paths, json)?,
        exit => exit,
    };
    exit.ok_or_else(|| {
        let path = arguments.directories[0].display();
        format!(
            "{path} contains no results of `campaign`, `hunt`, `sim --shard` or `check --shard`"
        )
        .into()
    })
}

/// Returns the immediate subdirectories of `directory`, sorted, without symlinks.
fn subdirectories(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut subdirectories: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    subdirectories.retain(|path| path.is_dir() && !path.is_symlink());
    subdirectories.sort();
    subdirectories
}

/// Loads the campaigns in `directories`, or in their immediate subdirectories.
fn load_all_campaigns(directories: &[PathBuf]) -> Result<Vec<(PathBuf, Loaded)>, Failure> {
    let mut found = Vec::new();
    for directory in directories {
        match load_campaign(directory)? {
            Some(loaded) => found.push((directory.clone(), loaded)),
            None => {
                for path in subdirectories(directory) {
                    found.extend(load_campaign(&path)?.map(|loaded| (path, loaded)));
                }
            }
        }
    }
    Ok(found)
}

/// Loads the campaign in `directory`, if there is one.
fn load_campaign(directory: &Path) -> Result<Option<Loaded>, LogError> {
    match Loaded::read(directory) {
        Ok(loaded) => Ok(Some(loaded)),
        Err(LogError::None(_)) => Ok(None),
        Err(error) => Err(error),
    }
}
