//! The row and the page of a campaign, a hunt or a comparison. They show what `rashomon report` does.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use rashomon_campaign::internal::runner::page::render_page;
use rashomon_campaign::internal::runner::reported::applied_issues;
use rashomon_campaign::internal::runner::stored::Stored;
use rashomon_harness::internal::text::figures::{count, many};
use rashomon_report::internal::comparison::page;
use rashomon_report::internal::run::html::navigation::COMPARISON_PAGE;
use rashomon_report::internal::summary::SummaryView;
use rashomon_report::internal::summary::campaign::short;
use rashomon_report::internal::summary::figures::Runs;
use rashomon_report::internal::summary::home::Campaign;
use rashomon_report::internal::summary::stage::Stage;
use rashomon_search::campaign::log::Loaded;
use rashomon_search::campaign::summary::Summary;
use rashomon_search::triage::record::Ending;

use crate::compare::saved::SavedComparison;
use crate::compare::setup::Setup;

/// The name under which a directory's page is served or exported. Its own `index.html` may be
/// missing or out of date, and the home page needs that name.
pub(super) const PAGE_NAME: &str = "summary.html";

/// Returns whether `directory` holds a campaign, a hunt or a comparison.
pub(super) fn is_in(directory: &Path) -> bool {
    !logs_in(directory).is_empty() || SavedComparison::is_in(directory)
}

/// Reads the comparison in `directory`. Returns `None` if it holds a campaign or a hunt.
fn read_comparison(directory: &Path) -> Option<anyhow::Result<SavedComparison>> {
    let logs = logs_in(directory);
    logs.iter().all(|log| Setup::is_in(log)).then(|| SavedComparison::read(directory, &logs))
}

/// Returns the directories with the logs of the runs in `directory`: that directory
/// itself, or its subdirectories if they all hold shards of one plan.
pub(super) fn logs_in(directory: &Path) -> Vec<PathBuf> {
    if Loaded::is_in(directory) {
        return vec![directory.to_owned()];
    }
    let entries = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut shards: Vec<_> =
        entries.filter(|path| !path.is_symlink() && Loaded::is_in(path)).collect();
    shards.sort();
    let [first, others @ ..] = &shards[..] else { return Vec::new() };
    let is_one_plan = Loaded::plan_in(first).is_ok_and(|plan| {
        let is_same = |other: &PathBuf| Loaded::plan_in(other).is_ok_and(|other| other == plan);
        (2..=plan.shards as usize).contains(&shards.len()) && others.iter().all(is_same)
    });
    if is_one_plan { shards } else { Vec::new() }
}

/// Returns how far the command that writes `directory` has got.
pub(super) fn stage_of(directory: &Path) -> Stage {
    let logs = logs_in(directory);
    if logs.iter().any(|log| Loaded::is_being_written(log)) {
        return Stage::Running;
    }
    let is_unfinished = match read_comparison(directory) {
        Some(Ok(SavedComparison::Logged(logged))) => {
            let planned_in = |log: &PathBuf| {
                let plan = Loaded::plan_in(log).ok()?;
                Some(
                    Loaded::begun_shards(log)
                        .into_iter()
                        .map(|shard| plan.runs_in(shard))
                        .sum::<u64>(),
                )
            };
            (logged.lines().len() as u64)
                < logged.planned().min(logs.iter().filter_map(planned_in).sum())
        }
        Some(_) => false,
        None => logs.iter().any(|log| Loaded::has_unfinished_shard(log)),
    };
    if is_unfinished { Stage::Interrupted } else { Stage::Finished }
}

/// Returns the row of `directory`, which is called `run` and last changed at `at`. If its files cannot
/// be read, the row says why.
pub(super) fn row(run: &str, at: u64, directory: &Path) -> Campaign {
    let stage = stage_of(directory);
    let without_seeds = |verdict, sentence| Campaign {
        run: run.to_owned(),
        at,
        verdict,
        stage,
        sentence,
        first: 0,
        rows: Vec::new(),
        kinds: Vec::new(),
    };
    let with_progress = |title: &str, progress: String| match stage {
        Stage::Running => format!("{title}, {progress} so far"),
        Stage::Interrupted => format!("{title}, stopped after {progress}"),
        Stage::Finished => title.to_owned(),
    };
    let row = match read_comparison(directory) {
        Some(saved) => saved.map(|saved| {
            without_seeds(
                saved.verdict().into(),
                with_progress(&saved.title(), progress_of(&saved)),
            )
        }),
        None => read_campaign(directory, stage).map(|(stored, summary, view)| {
            let progress = Runs::new(&stored.plan, &stored.runs(), directory).progress();
            let title = with_progress(&view.title, progress);
            Campaign {
                verdict: view.verdict,
                stage,
                sentence: format!("{title}: {}; {}", view.headline, view.sentence),
                ..Campaign::of(run.to_owned(), at, &stored.plan, &stored.records(), &summary)
            }
        }),
    };
    row.unwrap_or_else(|error| without_seeds(Ending::Unknown, short(&error.to_string())))
}

/// Returns how many runs of a comparison have ended, as in `1 of 2 runs`.
fn progress_of(saved: &SavedComparison) -> String {
    match saved {
        SavedComparison::Logged(logged) => {
            format!("{} of {}", count(logged.lines().len()), many(logged.planned() as usize, "run"))
        }
        SavedComparison::Unlogged(_) => String::new(),
    }
}

/// Returns the page of `directory`.
pub(super) fn page(directory: &Path) -> Option<String> {
    let stage = stage_of(directory);
    if let Some(saved) = read_comparison(directory) {
        let file = Some(directory.join(COMPARISON_PAGE)).filter(|page| !page.is_symlink());
        let written = || fs::read_to_string(file.as_ref()?).ok();
        let rebuilt = || {
            let saved = saved.as_ref().ok()?;
            let note = stage.note(&progress_of(saved));
            Some(page::render(&saved.rebuild(directory).ok()?, directory, note))
        };
        let progress =
            |saved: &SavedComparison| stage.progress_page(&saved.title(), &progress_of(saved));
        // A log may have grown since the page was written. Without one, rebuilding may simulate.
        return match (&saved, stage) {
            (Ok(saved), Stage::Running) => Some(progress(saved)),
            (Ok(saved), Stage::Interrupted) => rebuilt().or_else(|| Some(progress(saved))),
            (Ok(SavedComparison::Logged(_)), _) => rebuilt().or_else(written),
            _ => written().or_else(rebuilt),
        };
    }
    let (stored, _, view) = read_campaign(directory, stage).ok()?;
    Some(render_page(directory, &view, &stored, stage))
}

fn read_campaign(directory: &Path, stage: Stage) -> anyhow::Result<(Stored, Summary, SummaryView)> {
    let directories = logs_in(directory);
    let mut loaded = Loaded::read(directories.first().context("the logs are gone")?)?;
    for shard in &directories[1..] {
        loaded.add(Loaded::read(shard)?).map_err(|plans| anyhow!(plans.join(" differs from ")))?;
    }
    let (stored, mut summary) = Stored::read_all(loaded, &directories, applied_issues(directory)?)?;
    if stage == Stage::Running {
        summary.forget_remaining_runs();
    }
    let view = stored.view(&mut summary, &directories, directory);
    Ok((stored, summary, view))
}
