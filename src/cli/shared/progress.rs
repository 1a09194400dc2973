//! Progress of live runs, on standard error: a status line on a terminal, or periodic lines
//! otherwise.

use std::io::IsTerminal;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::run::live::{Tally, Watcher};
use rashomon_harness::internal::text::figures::many;
use rashomon_harness::internal::workload::commands::Commands;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::FaultPlan;
use rashomon_report::internal::document::look::Detail;

/// Interval between progress lines when standard error is not a terminal.
const PROGRESS_LINE_INTERVAL: Duration = Duration::from_secs(5);

/// The most recent progress bar of any command.
static LATEST_BAR: Mutex<Option<ProgressBar>> = Mutex::new(None);

/// Returns a progress bar with this `template`. It is hidden with `--quiet`, or if standard error
/// is not a terminal.
pub(crate) fn progress_bar(length: u64, template: &str) -> ProgressBar {
    if !std::io::stderr().is_terminal() || crate::cli::is_quiet() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template(template).expect("the template is well-formed");
    let bar = ProgressBar::new(length).with_style(style);
    *LATEST_BAR.lock() = Some(bar.clone());
    bar
}

/// Calls `write` while no progress bar is on the screen.
pub(crate) fn above_progress_bar(write: impl FnOnce()) {
    let bar = LATEST_BAR.lock().clone();
    match bar.filter(|bar| !bar.is_finished()) {
        Some(bar) => bar.suspend(write),
        None => write(),
    }
}

/// Progress display of a live run.
pub(crate) struct Progress {
    bar: ProgressBar,
    ticker: tokio::task::JoinHandle<()>,
    /// Duration of the workload.
    time_limit: Duration,
}

impl Progress {
    /// Prints the run's settings and starts the display.
    pub(crate) fn begin(plan: &Plan, directory: &RunDir, tally: Arc<Tally>) -> Self {
        let nodes = match plan.nodes {
            1 => "a single node".to_owned(),
            nodes => format!("{nodes} nodes"),
        };
        let bug = plan.bug.as_ref().map_or(String::new(), |bug| format!(", bug {bug}"));
        let has_no_kind = plan.faults.kinds().0.is_empty();
        let faults = match &plan.faults {
            FaultPlan::Given(schedule) if has_no_kind && schedule.has_directives() => {
                "as scheduled".to_owned()
            }
            faults => faults.kinds().to_string(),
        };
        let Plan { concurrency, workload, rate, .. } = plan;
        let load = match workload.commands() {
            Some(Commands::Listed(commands)) if commands.is_empty() => "no commands".to_owned(),
            Some(_) => format!("{}, {concurrency} at a time,", workload.without_outages()),
            None => format!(
                "{}, {workload}, {rate} operations/s",
                many(usize::from(*concurrency), "client")
            ),
        };
        status!(
            "{} on {nodes}{bug}; {load} for {} s; faults: {}; seed {}",
            plan.store_title(),
            plan.time_limit_s,
            faults,
            plan.seed,
        );
        if let Some(mixture) = plan.faults.mixture() {
            status!("fault mix: {mixture}");
        }
        status!("run in {}", one_line(directory.path().display()));
        let bar = progress_bar(0, "{spinner} {elapsed:>4} {msg}");
        let ticker = tokio::spawn(show_operation_counts(bar.clone(), tally));
        Progress { bar, ticker, time_limit: plan.time_limit() }
    }

    /// Stops the display and clears the status line.
    pub(crate) fn end(&self) {
        self.ticker.abort();
        self.bar.finish_and_clear();
    }
}

impl Watcher for Progress {
    fn say(&self, at: Duration, event: &str) {
        status!("{}", event_line(at, self.time_limit, event));
    }
}

/// Progress display of several live runs in turn: a bar on a terminal, or else a line for each run. With
/// `--verbose`, each run has its own display instead.
pub(crate) struct RunCounter {
    bar: ProgressBar,
    planned: u64,
    started: AtomicU64,
}

impl RunCounter {
    /// Starts the display of `planned` runs, which are saved in `directory`.
    pub(crate) fn begin(planned: u64, directory: &Path) -> Self {
        status!("{}, in {}", many(planned as usize, "live run"), one_line(directory.display()));
        let bar = match crate::cli::verbosity() {
            Detail::Verbose => ProgressBar::hidden(),
            _ => progress_bar(planned, "{elapsed:>4} {wide_bar} {pos}/{len}, running {msg}"),
        };
        bar.enable_steady_tick(Duration::from_millis(500));
        RunCounter { bar, planned, started: AtomicU64::new(0) }
    }

    /// Shows that the run with this `description` has started, and so that the one before has ended.
    pub(crate) fn on_run_started(&self, description: String) {
        let finished = self.started.fetch_add(1, Ordering::Relaxed);
        if self.bar.is_hidden() {
            status!("run {} of {}: {description}", finished + 1, self.planned);
        }
        self.bar.set_position(finished);
        self.bar.set_message(description);
    }

    /// Clears the bar.
    pub(crate) fn end(&self) {
        self.bar.finish_and_clear();
    }
}

/// Formats a progress line for an event at the time `at` since the start of the run. Events after
/// the workload's `time_limit` are labelled as such, to explain why the summary does not count
/// later leader changes.
fn event_line(at: Duration, time_limit: Duration, event: &str) -> String {
    let phase = if at > time_limit { "after the workload: " } else { "" };
    format!("{:6.1}s  {phase}{event}", at.as_secs_f64())
}

async fn show_operation_counts(bar: ProgressBar, tally: Arc<Tally>) {
    let plain = bar.is_hidden();
    let mut interval = tokio::time::interval(if plain {
        PROGRESS_LINE_INTERVAL
    } else {
        Duration::from_millis(100)
    });
    interval.tick().await;
    loop {
        interval.tick().await;
        let Some(began) = tally.began.get() else { continue };
        let [ok, fail, info] =
            [&tally.ok, &tally.fail, &tally.info].map(|count| count.load(Ordering::Relaxed));
        let counts = format!("{ok} ok, {fail} failed, {info} indeterminate");
        if plain {
            status!("{:6.1}s  {counts}", began.elapsed().as_secs_f64());
        } else {
            bar.set_message(counts);
            bar.tick();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_after_the_workload_are_marked() {
        let line = |ms| event_line(Duration::from_millis(ms), Duration::from_secs(20), "n2 leads");
        assert_eq!(line(19_900), "  19.9s  n2 leads");
        assert_eq!(line(20_400), "  20.4s  after the workload: n2 leads");
    }
}
