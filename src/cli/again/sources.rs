//! Finds the runs and plans that the arguments of `rashomon again` name.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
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

/// Returns the runs and plans among `paths`, and those below the other directories, each once.
pub(super) fn find(paths: &[PathBuf]) -> anyhow::Result<Vec<Source>> {
    let mut sources: Vec<Source> = Vec::new();
    for path in paths {
        let found = plans_in(path)?;
        if found.is_empty() {
            let remedy = "name the directory of a run, such as runs/latest, or one with plans";
            bail!("{} has no plan.toml, and no other plans or runs; {remedy}", path.display());
        }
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

/// Returns `path`, unless it is a directory of runs or plans.
fn plans_in(path: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if !path.is_dir() || is_run(path) {
        return Ok(vec![path.to_owned()]);
    }
    let name = path.display();
    let entries = fs::read_dir(path).with_context(|| format!("cannot read {name}"))?;
    let mut entries: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    entries.sort();
    if SavedComparison::is_in(path) {
        let run =
            entries.iter().find(|entry| is_run(entry) || RunDir::open(entry).plan().is_file());
        let example = run.map(|run| format!(", such as {}", run.display()));
        bail!("{name} is a comparison; repeat one of its runs{}", example.unwrap_or_default());
    }
    let mut plans = Vec::new();
    for entry in entries {
        // Saved scripts are unpacked in a hidden directory.
        let is_hidden = entry.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"."));
        // A link to a directory may lead back here.
        let is_searched = entry.is_dir() && !entry.is_symlink() || is_run(&entry);
        if !is_hidden && (is_searched || is_plan(&entry)) {
            plans.extend(plans_in(&entry)?);
        }
    }
    Ok(plans)
}

/// A directory with only a copy of `plan.toml` is no run.
fn is_run(path: &Path) -> bool {
    let run = RunDir::open(path);
    path.join(SCENARIO_FILE).is_file()
        || run.history().exists()
        || run.plan().is_file() && (run.results().exists() || path.join("inputs").is_dir())
}

/// Returns whether `path` is meant as a plan. A store file or known issues may lie beside the plans. A
/// file that cannot be read counts, so that its error is reported.
fn is_plan(path: &Path) -> bool {
    if !is_toml(&path.to_string_lossy()) {
        return false;
    }
    if path.ends_with("plan.toml") {
        return true;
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
        for name in ["finding/inputs", "etcd"] {
            fs::create_dir_all(path.join(name)).unwrap();
        }
        std::os::unix::fs::symlink("moved.toml", path.join("link.toml")).unwrap();
        std::os::unix::fs::symlink("finding", path.join("latest")).unwrap();
        for (name, text) in [
            ("finding/plan.toml", "time_limit_s = 1"),
            ("plan.toml", "time_limit_s = 1"),
            ("etcd/plan.toml", "time_limit_s = 1"),
            ("bug.toml", "time_limit_s = 1"),
            ("damaged.toml", "time_limit_s ="),
            ("store.toml", "start = 'node'"),
            ("README.md", ""),
        ] {
            fs::write(path.join(name), text).unwrap();
        }
        let expected =
            ["bug.toml", "damaged.toml", "etcd/plan.toml", "finding", "link.toml", "plan.toml"];
        let found = find(&[path.into(), path.join("bug.toml")]).unwrap();
        assert_eq!(found, expected.map(|name| Source(path.join(name))));
    }

    #[test]
    fn a_directory_without_plans_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        assert!(find(&[directory.path().into()]).is_err());
    }
}
