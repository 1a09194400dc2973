//! Summarises a campaign or a hunt from its directories, for `merge`, `report`, `runs` and `serve`.

use std::path::{Path, PathBuf};

use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::run::terminal::proof::counterexample_for_summary;
use rashomon_report::internal::summary::SummaryView;
use rashomon_report::internal::summary::campaign;
use rashomon_search::campaign::earlier_runs::EarlierRuns;
use rashomon_search::campaign::log::Loaded;
use rashomon_search::campaign::plan::Shard;
use rashomon_search::campaign::summary::Summary;
use rashomon_search::hunt::summary;
use rashomon_search::hunt::summary::SuspectedBug;
use rashomon_search::triage::known::KnownIssues;
use rashomon_search::triage::record::Ending;

use super::page::APPLIED_ISSUES_FILE;
use super::stored::Stored;
use crate::output::path_stays_inside_root;

impl Stored {
    /// Like [`Stored::read`], for the verdict of the whole `directories`. A later plan must not hide a
    /// violation that still stands, so then the runs of earlier plans count too.
    pub fn read_all(
        loaded: Loaded,
        directories: &[PathBuf],
        known: KnownIssues,
    ) -> anyhow::Result<(Self, Summary)> {
        let mut all = loaded.clone();
        let (stored, summary) = Stored::read(loaded, directories, known.clone())?;
        for directory in directories {
            EarlierRuns::read(directory)?.widen(&mut all.plan);
        }
        if all.plan != stored.plan && stored.hunt.is_none() {
            let (mut all, of_all) = Stored::read(all, directories, known)?;
            if of_all.verdict == Ending::Violation {
                all.has_earlier_plans = true;
                let planned = of_all.counts.runs() + summary.left_out();
                return Ok((all, Summary { planned, missing: summary.missing, ..of_all }));
            }
        }
        Ok((stored, summary))
    }

    /// Returns the view of the runs in `directories`, and replaces the kinds of violation in `summary`
    /// with the triaged ones.
    pub fn view(
        &self,
        summary: &mut Summary,
        directories: &[PathBuf],
        place: &Path,
    ) -> SummaryView {
        let of_hunt = self.hunt_summary(summary, directories);
        let linked = self.linked_summary(summary.clone(), directories);
        let of_campaign = || {
            let mut view = rashomon_report::internal::summary::campaign::view::view(
                &linked,
                Some(&place.display().to_string()),
            );
            view.remove_dead_links(place);
            view
        };
        let mut view =
            of_hunt.map_or_else(of_campaign, |found| self.hunt_view(&found, directories));
        self.note_earlier_plans(&mut view);
        *summary = linked;
        view
    }

    /// Says in `view` if it includes the runs of earlier plans.
    pub fn note_earlier_plans(&self, view: &mut SummaryView) {
        if self.has_earlier_plans {
            view.sentence += "; this includes runs that the latest command left out";
        }
    }

    /// Groups the violations in `summary`, and links each kind to its example in `directories`.
    pub fn linked_summary(&self, summary: Summary, directories: &[PathBuf]) -> Summary {
        let mut summary = self.triage(summary, Shard::WHOLE);
        for kind in summary.kinds.iter_mut().filter(|kind| kind.first.run.is_none()) {
            let example = find_run(&campaign::page_of(kind), directories);
            kind.first.run = example.map(|path| name_of_run(&path, directories));
        }
        summary
    }

    /// Returns the summary of the runs in `directories`, if they are a hunt.
    pub fn hunt_summary(
        &self,
        campaign: &Summary,
        directories: &[PathBuf],
    ) -> Option<summary::Summary> {
        let mut summary = self.hunt.as_ref()?.summary(campaign);
        summary.tally.add_uncounted(&self.uncounted);
        summary.bugs.iter_mut().for_each(|bug| _ = prove_worst_symptom(bug, directories));
        Some(summary)
    }

    /// Returns the view of the hunt's `summary`, which links to the files that exist now.
    pub fn hunt_view(&self, summary: &summary::Summary, directories: &[PathBuf]) -> SummaryView {
        let store = self.plan.parts.first().map_or(String::new(), |part| part.cell.system());
        let mut view =
            rashomon_report::internal::summary::hunt::view::view(summary, &store, &|run| {
                find_run(run, directories)
            });
        // A hunt's log names each run within its own shard.
        if directories.len() > 1 {
            view.move_links(|file| {
                let path =
                    directories.iter().map(|shard| shard.join(file)).find(|path| path.exists())?;
                Some(name_of_run(&path, directories).into())
            });
        }
        view
    }
}

/// Returns the known issues with which the page in `place` was last written.
pub fn applied_issues(place: &Path) -> anyhow::Result<KnownIssues> {
    let path = place.join(APPLIED_ISSUES_FILE);
    Ok(if path.exists() { KnownIssues::read(&path)? } else { KnownIssues::default() })
}

/// Returns the closest directory that contains all `directories`, or is the only one.
pub fn common_directory(directories: &[PathBuf]) -> &Path {
    let contains_all = |parent: &&Path| directories.iter().all(|path| path.starts_with(parent));
    let first = directories.first().and_then(|path| path.ancestors().find(contains_all));
    first.unwrap_or(Path::new(""))
}

/// Returns the name of the run at `path` in a summary of `directories`: its path from their
/// [common directory](common_directory).
pub(super) fn name_of_run(path: &Path, directories: &[PathBuf]) -> String {
    path.strip_prefix(common_directory(directories)).unwrap_or(path).display().to_string()
}

/// Returns the directory of `run`, which is in one of `directories`.
pub fn find_run(run: &str, directories: &[PathBuf]) -> Option<PathBuf> {
    let is_inside = |root: &&PathBuf| !run.is_empty() && path_stays_inside_root(root, run);
    directories.iter().filter(is_inside).map(|root| root.join(run)).find(|path| path.is_dir())
}

/// Replaces the stored counterexample, if it is to another guarantee than the finding's worst
/// symptom violates.
fn prove_worst_symptom(bug: &mut SuspectedBug, directories: &[PathBuf]) -> Option<()> {
    let run = RunDir::open(find_run(bug.run.as_ref()?, directories)?);
    let mut results = Results::read(&run).ok()??;
    if results.first_violated()?.guarantee != bug.signature.guarantee {
        results.focus_on(&bug.signature.guarantee);
        if results.first_violated()?.guarantee == bug.signature.guarantee {
            bug.proof = counterexample_for_summary(&results);
        }
    }
    Some(())
}
