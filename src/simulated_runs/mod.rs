//! Connects the campaign runner to the simulator.

mod minimised;

use std::path::Path;

use rashomon_campaign::internal::output;
use rashomon_campaign::internal::runner::Observer;
use rashomon_campaign::internal::runner::records::{record_with_error, record_with_verdict};
use rashomon_campaign::internal::runner::simulated::{MinimisingTask, SimulatedJob};
use rashomon_checker::internal::common::text::quote;
use rashomon_harness::internal::events::fault_log::SEQUENCE;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::save;
use rashomon_search::campaign::minimised::MinimisedRun;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::{Cell, Ending, Record};
use rashomon_simulator::Settings;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::scenario::environment::kinds::simulated_kinds_of;
use rashomon_simulator::internal::search::campaign::simulate;
use rashomon_simulator::internal::search::hunt;
use rashomon_simulator::internal::system::Stores;
use rashomon_simulator::internal::verdict::check::run_seed;
use rashomon_simulator::verdict::CheckedRun;

/// A campaign's job in the simulator.
pub(crate) struct Simulated {
    pub(crate) settings: Settings,
    /// Whether each run records what it has tested, which triples the size of its line.
    pub(crate) records_coverage: bool,
}

impl SimulatedJob for Simulated {
    fn run(&self, cell: &Cell, seed: u64) -> Line {
        let (run, mut evidence) = match simulate(&self.settings, seed) {
            Ok(simulated) => simulated,
            Err(error) => {
                return record_with_error(
                    cell,
                    seed,
                    Ending::Bug,
                    &error,
                    &self.settings.command(seed),
                )
                .into();
            }
        };
        let mut record = record_with_verdict(cell, &run.judged.results);
        run.add_environment_to(evidence.measures_mut());
        evidence.measures_mut().supported = Some(simulated_kinds_of(&self.settings.profile));
        if self.records_coverage {
            let mut coverage = run.coverage();
            if self.settings.has_walk() {
                // A walk has more steps than a run needs, so it is never expected to finish.
                coverage.faults.remove(SEQUENCE);
            }
            evidence.set_coverage(coverage);
        }
        if let Some(breach) = &run.recorded.breach {
            record.kind = Some(Signature::invariant(breach.invariant));
        }
        Line { record, evidence: Some(evidence) }
    }

    fn save_report(&self, seed: u64, directory: &Path, name: &str) -> anyhow::Result<()> {
        save_report(&mut run_seed(&self.settings, seed, RecordOptions::NOTHING)?, directory, name)
    }

    fn minimise(&self, task: &MinimisingTask<'_>) -> Option<anyhow::Result<MinimisedRun>> {
        minimised::minimise(&self.settings, task)
    }
}

/// Simulates a hunt's `plan`, and passes the result to `review`. Saves a failed run in `directory`.
pub(crate) fn simulate_plan(
    cell: &Cell,
    plan: &Plan,
    review: &mut dyn FnMut(&Judged),
    directory: &Path,
    observer: &dyn Observer,
) -> Record {
    let mut run = match hunt::simulate(plan) {
        Ok(run) => run,
        Err(error) => return record_with_error(cell, plan.seed, Ending::Bug, &error, ""),
    };
    review(&run.judged);
    let mut record = record_with_verdict(cell, &run.judged.results);
    record.seconds = run.recorded.virtual_ns as f64 / 1e9;
    if record.ending != Ending::Valid {
        match save_simulated_run(&mut run, directory) {
            Ok(directory) => record.run = Some(directory.name()),
            Err(error) => observer.save_failed(&error.to_string()),
        }
    }
    record.command = run.judged.results.reproduce;
    record
}

/// Writes the files and the report of `run` into a new directory in `parent`.
fn save_simulated_run(run: &mut CheckedRun, parent: &Path) -> anyhow::Result<RunDir> {
    run.add_messages(&Stores)?;
    let directory = run.write(parent)?;
    let scenario = directory.path().join("scenario.toml");
    run.judged.results.reproduce = format!("rashomon sim --scenario {}", quote(scenario.display()));
    save(&run.judged, &directory)?;
    Ok(directory)
}

/// Writes the files and the report of `run` into the subdirectory `name` of `directory`.
fn save_report(run: &mut CheckedRun, directory: &Path, name: &str) -> anyhow::Result<()> {
    run.add_messages(&Stores)?;
    output::create_directory_inside(directory, name)?;
    let place = RunDir::open(directory.join(name));
    run.write_into(&place)?;
    save(&run.judged, &place)?;
    Ok(())
}
