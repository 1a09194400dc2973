//! Summarises a campaign or a hunt from its directories, for `report`, `runs` and `serve`.

use std::path::{Path, PathBuf};

use rashomon_harness::campaign::{EarlierRuns, Ending, Loaded, Shard, Summary};
use rashomon_harness::hunt::{self, SuspectedBug};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::triage::KnownIssues;
use rashomon_report::summary::SummaryView;
use rashomon_report::{campaign, terminal};

use super::{APPLIED_ISSUES_FILE, Failure, Stored};
use crate::output::path_stays_inside_root;

impl Stored {
    /// Like [`Stored::read`], with the known issues that were last applied in `place`. A later plan
    /// must not hide a violation that still stands, so then the runs of earlier plans count too.
    pub(crate) fn read_all(
        loaded: Loaded,
        directories: &[PathBuf],
        place: &Path,
    ) -> Result<(Self, Summary), Failure> {
        let applied = place.join(APPLIED_ISSUES_FILE);
        let known =
            if applied.exists() { KnownIssues::read(&applied)? } else { KnownIssues::default() };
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
    pub(crate) fn view(
        &self,
        summary: &mut Summary,
        directories: &[PathBuf],
        place: &Path,
    ) -> SummaryView {
        let of_hunt = self.hunt_summary(summary, directories);
        let mut triaged = self.triage(summary.clone(), Shard::WHOLE);
        directories.iter().for_each(|path| campaign::link(&mut triaged.summary, path));
        let of_campaign = || campaign::view(&triaged, Some(&place.display().to_string()));
        let mut view =
            of_hunt.map_or_else(of_campaign, |found| self.hunt_view(&found, directories));
        if self.has_earlier_plans {
            view.sentence += "; this includes runs that the latest command left out";
        }
        *summary = triaged.summary;
        view
    }

    /// Returns the summary of the runs in `directories`, if they are a hunt.
    pub(crate) fn hunt_summary(
        &self,
        campaign: &Summary,
        directories: &[PathBuf],
    ) -> Option<hunt::Summary> {
        let mut summary = self.hunt.as_ref()?.summary(campaign);
        summary.tally.add_uncounted(&self.uncounted);
        summary
            .findings
            .iter_mut()
            .for_each(|finding| _ = prove_worst_symptom(finding, directories));
        Some(summary)
    }

    /// Returns the view of the hunt's `summary`, which links to the files that exist now.
    pub(crate) fn hunt_view(
        &self,
        summary: &hunt::Summary,
        directories: &[PathBuf],
    ) -> SummaryView {
        let store = self.plan.parts.first().map_or(String::new(), |part| part.cell.system());
        rashomon_report::hunt::view(summary, &store, &|run| find_run(run, directories))
    }
}

/// Returns the directory of `run`, which is in one of `directories`.
pub(crate) fn find_run(run: &str, directories: &[PathBuf]) -> Option<PathBuf> {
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
