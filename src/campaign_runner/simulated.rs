//! Executes one run of a campaign in the simulator, and writes the reports of such runs.
//!
//! No simulated run is saved during the campaign, because it can be repeated exactly. At the end,
//! the example of each kind of violation is simulated again to produce its report.

use std::path::Path;

use rashomon_harness::campaign::{Cell, Ending, Signature, Summary};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::triage::Line;
use rashomon_report::campaign::page_of;
use rashomon_report::save;
use rashomon_simulator::campaign::simulate;
use rashomon_simulator::environment::simulated_kinds_of;
use rashomon_simulator::verdict::{CheckedRun, run_seed};
use rashomon_simulator::{RecordOptions, Settings, Stores};

use super::Failure;
use super::jobs::{Job, JobKind};
use super::records::{record_with_error, record_with_verdict};
use crate::output;

/// Simulates `seed`, and returns its line of the log.
pub(super) fn simulate_seed(cell: &Cell, settings: &Settings, seed: u64) -> Line {
    let (run, mut evidence) = match simulate(settings, seed) {
        Ok(simulated) => simulated,
        Err(error) => {
            return record_with_error(cell, seed, Ending::Bug, &error, &settings.command(seed))
                .into();
        }
    };
    let mut record = record_with_verdict(cell, &run.judged.results);
    run.add_environment_to(evidence.measures_mut());
    evidence.measures_mut().supported = Some(simulated_kinds_of(&settings.profile));
    if let Some(breach) = &run.recorded.breach {
        record.kind = Some(Signature::invariant(breach.invariant));
    }
    Line { record, evidence: Some(evidence) }
}

/// Saves an HTML report for each kind of violation that has none yet, by simulating its example
/// again.
pub(super) fn write_violation_reports(
    directory: &Path,
    jobs: &[Job],
    summary: &Summary,
) -> Result<(), Failure> {
    for kind in &summary.kinds {
        let place = directory.join(page_of(kind));
        let matches = |job: &&Job| {
            let (cell, first) = (&job.part.cell, &kind.first);
            let key = (&cell.system(), &cell.workload, &cell.faults);
            key == (&kind.system, &first.workload, &first.faults)
        };
        let Some(Job { work: JobKind::Sim(settings), .. }) = jobs.iter().find(matches) else {
            continue;
        };
        if RunDir::open(&place).report().is_file() {
            continue;
        }
        let mut run = run_seed(settings, kind.first.seed, RecordOptions::NOTHING)?;
        save_report(&mut run, directory, &page_of(kind))?;
    }
    Ok(())
}

/// Writes the files and the report of `run` into the subdirectory `name` of `directory`.
pub(super) fn save_report(
    run: &mut CheckedRun,
    directory: &Path,
    name: &str,
) -> Result<(), Failure> {
    run.add_messages(&Stores)?;
    output::create_directory_inside(directory, name)?;
    let place = RunDir::open(directory.join(name));
    run.write_into(&place)?;
    save(&run.judged, &place)?;
    Ok(())
}
