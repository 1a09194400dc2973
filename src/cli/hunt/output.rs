//! Writes the results of a hunt: its summary, its page, and a `finding.md` for each finding.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rashomon_campaign::internal::output::{BUG_REPORT_HEADER, OutputKind};
use rashomon_campaign::internal::runner::reported::find_run;
use rashomon_campaign::internal::runner::stored::Stored;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::run::bug_report;
use rashomon_report::internal::summary::entry::BUG_REPORT_FILE;
use rashomon_report::internal::summary::stage::Stage;
use rashomon_search::campaign::summary;
use rashomon_search::hunt::summary::Summary;

use crate::cli::campaign::output::{print_view, save_entries};
use crate::cli::campaign::{pages, write_junit};
use crate::cli::print_json;
use crate::cli::shared::known::KnownOption;
use crate::exit::Exit;

/// The options that decide what is reported of a hunt.
#[derive(Clone, Copy)]
pub(in crate::cli) struct HuntOutput<'a> {
    pub(in crate::cli) json: bool,
    pub(in crate::cli) junit: Option<&'a Path>,
    pub(in crate::cli) known: &'a KnownOption,
}

/// Reports the hunt that is stored in `directories`, and returns the exit code. `page` is the stage
/// that the page states, or `None` if the first directory lacks runs, which the page's links need.
pub(in crate::cli) fn report_hunt(
    stored: &Stored,
    campaign: &summary::Summary,
    directories: &[PathBuf],
    page: Option<Stage>,
    HuntOutput { json, junit, known }: HuntOutput<'_>,
) -> Exit {
    let summary = stored.hunt_summary(campaign, directories).expect("the campaign is a hunt");
    write_bug_reports(&summary, directories);
    let mut view = stored.hunt_view(&summary, directories);
    if let Some(stage) = page {
        view.page_path = pages::write_page(&directories[0], &view, stored, stage);
        save_entries(&mut view, &directories[0], known);
    }
    print_view(&view, json);
    if json {
        print_json(&summary);
    }
    Exit::from(summary.verdict).worst(write_junit(
        junit,
        &stored.runs(),
        summary.verdict,
        &view.sentence,
    ))
}

/// Writes a bug report into the directory of each finding. A failure is only a warning, because
/// `merge` must work on a read-only directory.
pub(in crate::cli) fn write_bug_reports(summary: &Summary, directories: &[PathBuf]) {
    // One run can show several findings.
    let mut reports: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
    for found in &summary.bugs {
        if let Some(run) = found.run.as_ref().and_then(|run| find_run(run, directories)) {
            let report = bug_report::markdown(found, Some(&RunDir::open(&run)));
            reports.entry(run.join(BUG_REPORT_FILE)).or_default().push(report);
        }
    }
    for (path, reports) in reports {
        let text = format!("{BUG_REPORT_HEADER}{}", reports.join("\n"));
        if OutputKind::Finding.may_replace(&path)
            && let Err(error) = OutputKind::Finding.write(&path, text)
        {
            print_stderr!("warning: cannot write {}: {error}", path.display());
        }
    }
}
