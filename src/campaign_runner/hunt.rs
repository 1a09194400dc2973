//! Executes the runs that a hunt's scheduler chooses, and notices if a resumed hunt's store has
//! changed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_harness::campaign::{Cell, Ending, Record};
use rashomon_harness::hunt::scheduler::{EarlyEnd, Executor, Progress};
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::inputs::Inputs;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::shell::quote;
use rashomon_harness::system::System;
use rashomon_harness::triage::Ordinary;
use rashomon_report::save;
use rashomon_simulator::verdict::CheckedRun;

use super::records::{record_with_error, record_with_verdict};
use super::{CampaignExecutor, Failure};

impl Executor for CampaignExecutor<'_> {
    fn run_live(
        &self,
        cell: &Cell,
        (system, plan): (&dyn System, &Plan),
        early_end: EarlyEnd<'_>,
        review: &mut dyn FnMut(&RunDir, &Results, &mut Record) -> bool,
    ) -> Option<Record> {
        CampaignExecutor::run_live(self, cell, system, plan, early_end, review)
    }

    fn simulate(&self, cell: &Cell, plan: &Plan, review: &mut dyn FnMut(&Judged)) -> Record {
        let mut run = match rashomon_simulator::hunt::simulate(plan) {
            Ok(run) => run,
            Err(error) => return record_with_error(cell, plan.seed, Ending::Bug, &error, ""),
        };
        review(&run.judged);
        let mut record = record_with_verdict(cell, &run.judged.results);
        record.seconds = run.recorded.virtual_ns as f64 / 1e9;
        if record.ending != Ending::Valid {
            match save_simulated_run(&mut run, self.directory) {
                Ok(directory) => record.run = Some(directory.name()),
                Err(error) => self.environment.observer.save_failed(&error.to_string()),
            }
        }
        record.command = run.judged.results.reproduce;
        record
    }

    fn is_stopped(&self) -> bool {
        CampaignExecutor::is_stopped(self)
    }

    fn directory(&self) -> &Path {
        self.directory
    }

    fn recovery_timeout(&self) -> Option<Duration> {
        self.limits.recovery_timeout
    }

    fn ordinary(&self) -> &Ordinary {
        &self.ordinary
    }

    fn report(&self, progress: Progress<'_>) {
        self.environment.observer.hunt_progressed(progress);
    }
}

/// Writes the files and the report of `run` into a new directory in `parent`.
fn save_simulated_run(run: &mut CheckedRun, parent: &Path) -> Result<RunDir, Failure> {
    let directory = run.write(parent)?;
    let scenario = directory.path().join("scenario.toml");
    run.judged.results.reproduce = format!("rashomon sim --scenario {}", quote(scenario.display()));
    save(&run.judged, &directory)?;
    Ok(directory)
}

/// Returns a file of the store that is newer than the log of the hunt in `directory`.
pub(crate) fn input_changed_since_last_run(inputs: &Inputs, directory: &Path) -> Option<PathBuf> {
    let modified = |file: &Path| file.metadata().and_then(|metadata| metadata.modified()).ok();
    let is_log = |file: &PathBuf| file.extension().is_some_and(|extension| extension == "jsonl");
    let logs = directory.read_dir().ok()?.flatten().map(|entry| entry.path()).filter(is_log);
    inputs.modified_after(logs.filter_map(|log| modified(&log)).max()?)
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn only_an_input_that_is_newer_than_the_last_run_has_changed() {
        let directory = tempfile::tempdir().unwrap();
        let create = |name: &str, seconds| {
            let (path, time) = (directory.path().join(name), Duration::from_secs(seconds));
            File::create(&path).unwrap().set_modified(UNIX_EPOCH + time).unwrap();
            path
        };
        let mut inputs = Inputs::default();
        inputs.files.push(create("store.toml", 10));
        inputs.programs.extend(["missing".into(), create("server", 10)]);
        inputs.supporting_files.push(create("module.py", 10));
        let changed = || input_changed_since_last_run(&inputs, directory.path());
        assert_eq!(changed(), None, "a new hunt");
        create("runs.jsonl", 20);
        for name in ["store.toml", "server", "module.py"] {
            assert_eq!(changed(), None);
            let file = create(name, 30);
            assert_eq!(changed(), Some(file));
            create(name, 10);
        }
        inputs.programs.push("sh".into());
        let in_path = inputs.modified_after(UNIX_EPOCH + Duration::from_secs(20));
        assert!(in_path.is_some_and(|path| path.is_absolute() && path.ends_with("sh")));
    }
}
