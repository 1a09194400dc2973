//! Finds the runs and plans that the arguments of `rashomon again` name.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use rashomon_harness::internal::migrate::FormatNumber;
use rashomon_harness::internal::text::text_file::{self, is_toml};
use rashomon_harness::run::run_dir::RunDir;

use crate::compare::saved::SavedComparison;

/// Name of the file from which a simulated run is replayed.
pub(super) const SCENARIO_FILE: &str = "scenario.toml";

/// The directory of a run, or a plan file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Source(pub(super) PathBuf);

impl Source {
    /// Returns the run's directory, or that of the plan file.
    pub(super) fn directory(&self) -> RunDir {
        RunDir::open(if self.0.is_dir() { self.0.clone() } else { self.0.with_file_name(".") })
    }

    pub(super) fn plan_file(&self) -> PathBuf {
        if self.0.is_dir() { self.directory().plan() } else { self.0.clone() }
    }

    /// Returns the run, unless this is only a copy of its plan.
    pub(super) fn run(&self) -> Option<RunDir> {
        Some(self.directory()).filter(|directory| self.0.is_dir() || directory.history().exists())
    }

    /// Returns the scenario, if this is the directory of a simulated run.
    pub(super) fn scenario(&self) -> Option<PathBuf> {
        Some(self.0.join(SCENARIO_FILE)).filter(|scenario| scenario.is_file())
    }
}

/// Returns the runs and plans among `paths`, and those directly in the other directories, each once.
pub(super) fn find(paths: &[PathBuf]) -> anyhow::Result<Vec<Source>> {
    let mut sources: Vec<Source> = Vec::new();
    for path in paths {
        let found = match path.is_dir() && !is_run(path) {
            true => entries_of(path)?,
            false => vec![path.clone()],
        };
        for path in found {
            // `latest` links to another run.
            let real = path.canonicalize().ok();
            let is_same = |known: &Source| real.is_some() && known.0.canonicalize().ok() == real;
            if !sources.iter().any(is_same) {
                sources.push(Source(path));
            }
        }
    }
    Ok(sources)
}

fn entries_of(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let name = directory.display();
    let entries = fs::read_dir(directory).with_context(|| format!("cannot read {name}"))?;
    let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| is_run(path) || is_plan(path));
    paths.sort();
    if SavedComparison::is_in(directory) {
        let example = paths.first().map(|run| format!(", such as {}", run.display()));
        bail!("{name} is a comparison; repeat one of its runs{}", example.unwrap_or_default());
    }
    if paths.is_empty() {
        let remedy = "name the directory of a run, such as runs/latest, or one with plans";
        return Err(anyhow!("{name} has no plan.toml, and no other plans or runs; {remedy}"));
    }
    Ok(paths)
}

/// A directory with a `plan.toml` among other plans is no run.
fn is_run(path: &Path) -> bool {
    let run = RunDir::open(path);
    let is_other_plan = |entry: fs::DirEntry| entry.path() != run.plan() && is_plan(&entry.path());
    path.join(SCENARIO_FILE).is_file()
        || run.history().exists()
        || run.plan().is_file()
            && !fs::read_dir(path).into_iter().flatten().flatten().any(is_other_plan)
}

/// Returns whether `path` is meant as a plan. A store file or known issues may lie beside the plans. A
/// file that cannot be read counts, so that its error is reported.
fn is_plan(path: &Path) -> bool {
    if !path.is_file() || !is_toml(&path.to_string_lossy()) {
        return false;
    }
    let table = text_file::read(path).ok().and_then(|text| text.parse::<toml::Table>().ok());
    table.is_none_or(|table| {
        ["time_limit_s", FormatNumber::KEY].iter().any(|key| table.contains_key(*key))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_stands_for_its_plans_and_runs() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        fs::create_dir(path.join("finding")).unwrap();
        std::os::unix::fs::symlink("finding", path.join("latest")).unwrap();
        for (name, text) in [
            ("finding/plan.toml", "time_limit_s = 1"),
            ("plan.toml", "time_limit_s = 1"),
            ("bug.toml", "time_limit_s = 1"),
            ("damaged.toml", "time_limit_s ="),
            ("store.toml", "start = 'node'"),
            ("README.md", ""),
        ] {
            fs::write(path.join(name), text).unwrap();
        }
        let expected = ["bug.toml", "damaged.toml", "finding", "plan.toml"];
        let found = find(&[path.into(), path.join("bug.toml")]).unwrap();
        assert_eq!(found, expected.map(|name| Source(path.join(name))));
    }

    #[test]
    fn a_directory_without_plans_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        assert!(find(&[directory.path().into()]).is_err());
    }
}
