//! Writes the `index.html` of a campaign or a hunt, and keeps it current during the runs.
//!
//! A thread of its own reads the log as `rashomon merge` does. It shares no lock with the runs.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_harness::internal::text::text_file;
use rashomon_report::internal::run::html::navigation::CAMPAIGN_PAGE;
use rashomon_report::internal::summary::SummaryView;
use rashomon_report::internal::summary::figures::Runs;
use rashomon_report::internal::summary::stage::Stage;
use rashomon_search::campaign::entries_file::{ENTRIES_FILE, update_entries_file};
use rashomon_search::campaign::log::Loaded;
use rashomon_search::campaign::plan::{Plan, Shard};
use rashomon_search::triage::known::KnownIssues;

use super::stored::Stored;
use crate::output::OutputKind;

/// Name of the copy of the known issues with which the page was written. `rashomon report` needs them
/// to reach the same verdict.
pub const APPLIED_ISSUES_FILE: &str = "applied-known-issues.toml";
/// The shortest pause between two versions of the page.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// A pause lasts this many times as long as writing the page did, so writing takes 3 % of the time.
const PAUSE_FACTOR: u32 = 33;

/// Atomically replaces the page in `directory` with that of `view`, the summary of `stored`, and saves
/// its known issues. Refuses to replace a file that Rashomon did not write.
pub fn write_page(
    directory: &Path,
    view: &SummaryView,
    stored: &Stored,
    stage: Stage,
) -> io::Result<PathBuf> {
    let path = directory.join(CAMPAIGN_PAGE);
    OutputKind::Page.check(&path)?;
    update_entries_file(&directory.join(APPLIED_ISSUES_FILE), &[stored.known.text()], None)?;
    let page = render_page(directory, view, stored, stage);
    text_file::replace(&path, page)?;
    Ok(path)
}

/// Writes the entries of `view` to `directory`, and records in `view` where they are. `known` is the
/// user's own file of known issues.
pub fn save_entries(
    view: &mut SummaryView,
    directory: &Path,
    known: Option<&Path>,
) -> Result<(), String> {
    let entries: Vec<&str> = view.kinds.iter().map(|kind| &*kind.known_issue).collect();
    let path = directory.join(ENTRIES_FILE);
    let has_entries = update_entries_file(&path, &entries, known)
        .map_err(|error| format!("cannot update {}: {error}", path.display()))?;
    view.known_issues_path = has_entries.then_some(path);
    Ok(())
}

/// Renders the page of `view`, the summary of the runs that are `stored` in `directory`.
pub fn render_page(directory: &Path, view: &SummaryView, stored: &Stored, stage: Stage) -> String {
    view.page_with_runs(&Runs::new(&stored.plan, &stored.runs(), directory), stage)
}

/// The page of a campaign or hunt that is running.
pub struct RunningPage<'a> {
    /// The campaign's directory.
    pub directory: &'a Path,
    /// The plan of the whole campaign.
    pub plan: &'a Plan,
    /// The part of `plan` that is running.
    pub shard: Shard,
    /// The issues that do not fail the campaign.
    pub known: &'a KnownIssues,
}

impl RunningPage<'_> {
    /// Calls `execute_runs`, and meanwhile rewrites the page as the log grows. A shard has only some
    /// of the results, and writes no page. Errors are left for the last version to report.
    pub fn rewrite_during<T>(&self, execute_runs: impl FnOnce() -> T) -> T {
        if self.shard != Shard::WHOLE {
            return execute_runs();
        }
        thread::scope(|scope| {
            let (running, ended) = mpsc::channel::<()>();
            let writer = scope.spawn(move || {
                let mut written_size = None;
                loop {
                    let (started, size) = (Instant::now(), Some(self.log_size()));
                    if size != written_size && self.write().is_ok() {
                        written_size = size;
                    }
                    let pause = pause_after(started.elapsed());
                    if ended.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                        break;
                    }
                }
            });
            let result = execute_runs();
            drop(running);
            // A panic in the writer must not lose the runs' results.
            let _ = writer.join();
            result
        })
    }

    /// Returns the total size of the logs, in bytes.
    fn log_size(&self) -> u64 {
        let paths =
            self.directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        let logs = paths.filter(|path| path.extension().is_some_and(|ending| ending == "jsonl"));
        logs.filter_map(|log| log.metadata().ok()).map(|metadata| metadata.len()).sum()
    }

    fn write(&self) -> anyhow::Result<()> {
        let loaded = Loaded::empty(self.plan.clone());
        let (stored, mut summary) =
            Stored::read(loaded, &[self.directory.to_owned()], self.known.clone())?;
        summary.forget_remaining_runs();
        let view = stored.view(&mut summary, &[self.directory.to_owned()], self.directory);
        write_page(self.directory, &view, &stored, Stage::Running)?;
        Ok(())
    }
}

fn pause_after(writing: Duration) -> Duration {
    PAUSE_MIN.max(writing * PAUSE_FACTOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writing_takes_at_most_three_per_cent_of_the_time() {
        for milliseconds in [0, 1, 60, 61, 1_000, 600_000] {
            let writing = Duration::from_millis(milliseconds);
            let share = writing.div_duration_f64(writing + pause_after(writing));
            assert!(share <= 0.03, "{milliseconds} ms: {share}");
        }
    }
}
