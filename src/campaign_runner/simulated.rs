//! Executes one run of a campaign in the simulator, and writes the reports of such runs.
//!
//! No simulated run is saved during the campaign, because it can be repeated exactly. At the end,
//! the first run with each kind of violation is simulated again to produce its report.

use std::path::Path;

use rashomon_harness::campaign::{Cell, Ending, Signature, Summary};
use rashomon_harness::judge::Judged;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::triage::{Evidence, Line};
use rashomon_report::campaign::page_of;
use rashomon_report::save;
use rashomon_simulator::verdict::run_seed;
use rashomon_simulator::{RecordOptions, Settings, Stores};

use super::Failure;
use super::jobs::{Job, JobKind};
use super::records::{record_with_error, record_with_verdict};
use crate::output;

/// Simulates `seed`, and returns its line of the log.
pub(super) fn simulate_seed(cell: &Cell, settings: &Settings, seed: u64) -> Line {
    let run = match run_seed(settings, seed, RecordOptions::NOTHING) {
        Ok(run) => run,
        Err(error) => {
            return record_with_error(cell, seed, Ending::Bug, &error, &settings.command(seed))
                .into();
        }
    };
    let Judged { results, history } = &run.judged;
    let mut record = record_with_verdict(cell, results);
    let mut evidence = record.kind.is_some().then(|| Evidence::of(results, Some(history)));
    // One bug can cause many client-visible anomalies, so group runs by their first invariant
    // violation, which is closer to the cause.
    if let Some(invariant_violation) = &run.recorded.breach {
        let signature = record.kind.insert(Signature::invariant(invariant_violation.invariant));
        evidence.iter_mut().for_each(|evidence| evidence.add_invariant(signature, &record.why));
    }
    Line { record, evidence }
}

/// Saves an HTML report for each kind of violation that has none yet, by simulating the first run
/// with that violation again.
pub(crate) fn write_violation_reports(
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
        run.add_messages(&Stores)?;
        output::create_directory_inside(directory, &page_of(kind))?;
        let place = RunDir::open(place);
        run.write_into(&place)?;
        save(&run.judged, &place)?;
    }
    Ok(())
}
