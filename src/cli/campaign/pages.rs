//! Writes a campaign's HTML pages: its `index.html`, and a report for each kind of simulated
//! violation.
//!
//! No simulated run is saved during the campaign, because it can be repeated exactly. At the end,
//! the first run with each kind of violation is simulated again to produce its report.

use std::fs;
use std::path::Path;

use rashomon_harness::campaign::{Summary, Triaged};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::campaign::page_of;
use rashomon_report::html::campaign::render_triaged;
use rashomon_report::save;
use rashomon_simulator::verdict::run_seed;
use rashomon_simulator::{RecordOptions, Stores};

use super::Failure;
use super::jobs::{Job, JobKind};
use crate::output::{self, OutputKind};

/// Writes the campaign's `index.html`.
pub(in crate::cli) fn write_index(directory: &Path, summary: &Triaged, baseline: Option<&Triaged>) {
    let summary = baseline.into_iter().fold(summary.clone(), Triaged::against);
    write_page(directory, "campaign", &render_triaged(&summary));
}

/// Writes `page` as the `index.html` of a campaign or hunt, and prints its path. A failure is only a
/// warning, because the results are already saved and `merge` must work on a read-only directory.
pub(in crate::cli) fn write_page(directory: &Path, noun: &str, page: &str) {
    let path = directory.join("index.html");
    match OutputKind::Page.check(&path).and_then(|()| fs::write(&path, page)) {
        Ok(()) => status!("the {noun}'s HTML report is {}", path.display()),
        Err(error) => print_stderr!("warning: cannot write {}: {error}", path.display()),
    }
}

/// Saves an HTML report for each kind of violation that has none yet, by simulating the first run
/// with that violation again.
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
        run.add_messages(&Stores)?;
        output::create_directory_inside(directory, &page_of(kind))?;
        let place = RunDir::open(place);
        run.write_into(&place)?;
        save(&run.judged, &place)?;
    }
    Ok(())
}
