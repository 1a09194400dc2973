//! Writes the results of a hunt: its summary, its page, and a `finding.md` for each finding.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use rashomon_harness::campaign;
use rashomon_harness::hunt::{Summary, SuspectedBug};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::summary::{BUG_REPORT_FILE, Stage, SummaryView};
use rashomon_report::{finding, hunt, terminal};

use crate::campaign_runner::Stored;
use crate::cli::campaign::output::{print_view, save_entries};
use crate::cli::campaign::{pages, write_junit};
use crate::cli::print_json;
use crate::cli::shared::known::KnownOption;
use crate::exit::Exit;
use crate::output::{FINDING_HEADER, OutputKind, path_stays_inside_root};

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
    campaign: &campaign::Summary,
    directories: &[PathBuf],
    page: Option<Stage>,
    HuntOutput { json, junit, known }: HuntOutput<'_>,
) -> Exit {
    let (summary, mut view) = summarise_hunt(stored, campaign, directories);
    if let Some(stage) = page {
        view.page_path = pages::write_page(&directories[0], &view, stored, stage);
        save_entries(&mut view, &directories[0], known);
    }
    print_view(&view, json);
    if json {
        print_json(&summary);
    }
    Exit::from(summary.verdict).worst(write_junit(junit, &stored.runs()))
}

/// Returns the summary of the hunt that is stored in `directories`, and writes its bug reports.
pub(in crate::cli) fn summarise_hunt(
    stored: &Stored,
    campaign: &campaign::Summary,
    directories: &[PathBuf],
) -> (Summary, SummaryView) {
    let hunt = stored.hunt.as_ref().expect("the campaign is a hunt");
    let mut summary = hunt.summary(campaign);
    summary.tally.warnings.splice(..0, stored.uncounted.clone());
    summary.findings.iter_mut().for_each(|it| _ = prove_worst_symptom(it, directories));
    write_findings(&summary, directories);
    let store = stored.plan.parts.first().map_or(String::new(), |part| part.cell.system());
    let view = hunt::view(&summary, &store, &|run| find_run(run, directories));
    (summary, view)
}

/// Returns the directory of `run`, which is in one of `directories`.
pub(super) fn find_run(run: &str, directories: &[PathBuf]) -> Option<PathBuf> {
    let is_inside = |root: &&PathBuf| !run.is_empty() && path_stays_inside_root(root, run);
    directories.iter().filter(is_inside).map(|root| root.join(run)).find(|path| path.is_dir())
}

/// Replaces the stored counterexample, if it is to another guarantee than the finding's worst
/// symptom violates.
fn prove_worst_symptom(finding: &mut SuspectedBug, directories: &[PathBuf]) -> Option<()> {
    let run = RunDir::open(find_run(finding.run.as_ref()?, directories)?);
    let mut results = Results::read(&run).ok()??;
    if results.first_violated()?.guarantee != finding.signature.guarantee {
        results.focus_on(&finding.signature.guarantee);
        if results.first_violated()?.guarantee == finding.signature.guarantee {
            finding.proof = terminal::counterexample(&results);
        }
    }
    Some(())
}

/// Writes a bug report into the directory of each finding. A failure is only a warning, because
/// `merge` must work on a read-only directory.
fn write_findings(summary: &Summary, directories: &[PathBuf]) {
    // One run can show several findings.
    let mut reports: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
    for found in &summary.findings {
        if let Some(run) = found.run.as_ref().and_then(|run| find_run(run, directories)) {
            let report = finding::markdown(found, Some(&RunDir::open(&run)));
            reports.entry(run.join(BUG_REPORT_FILE)).or_default().push(report);
        }
    }
    for (path, reports) in reports {
        let text = format!("{FINDING_HEADER}{}", reports.join("\n"));
        if OutputKind::Finding.may_replace(&path)
            && let Err(error) = fs::write(&path, text)
        {
            print_stderr!("warning: cannot write {}: {error}", path.display());
        }
    }
}
