//! Checks a live run while it is in progress, to report violations immediately and to avoid
//! rereading a very long history at the end.

use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rashomon_checker::internal::verdict::error::EvaluationError;
use rashomon_checker::internal::verdict::finding::{Finding, Findings};
use rashomon_checker::internal::verdict::stream::INTERVAL;
use rashomon_checker::internal::verdict::stream::growing::StreamResult;
use rashomon_checker::{Options, VerdictKind};

use crate::directory::run_dir::RunDir;
use crate::judge::Judged;
use crate::judge::check::{End, Scope, complete, judge_file, live_spec};
use crate::judge::long_runs::Digest;
use crate::plan::Plan;
use crate::results::recovery::Recovery;

/// A history with at most this many operations is checked again in full when the run ends, which
/// gives more detail.
pub(super) const MAX_RECHECK_OPERATIONS: usize = 1_000_000;
/// Number of operations shown in the report of a run whose history is too long to load.
const REPORT_OPERATIONS: usize = 50_000;
/// Time limit of [`has_evident_violation`].
const QUICK_CHECK_TIME: Duration = Duration::from_secs(1);

/// The verdict and statistics of a run whose history is too long to load.
pub(super) type LongRunSummary = (StreamResult, Digest);

/// The thread that checks a growing history.
#[derive(Debug)]
pub(super) struct CheckerThread {
    /// Dropped to signal to the checker thread that the history is complete.
    is_running: mpsc::Sender<()>,
    thread: JoinHandle<Option<LongRunSummary>>,
    summarizes_long_history: bool,
}

impl CheckerThread {
    /// Spawns the checker thread; call this before the run starts. Calls `on_violation` with the
    /// first violation that later events cannot undo.
    pub(super) fn start(
        plan: &Plan,
        directory: &RunDir,
        on_violation: impl FnOnce(Finding) + Send + 'static,
    ) -> Self {
        let (is_running, running) = mpsc::channel();
        // A run with scripted operations belongs to a comparison of stores, which measures every
        // operation and so needs the whole history.
        let summarizes_long_history =
            plan.is_long() && plan.online_model().is_some() && plan.operations.is_none();
        let (history, plan) = (directory.new_history(plan.is_long()), plan.clone());
        let thread = thread::spawn(move || {
            check_growing_history(&history, &plan, summarizes_long_history, &running, on_violation)
        });
        CheckerThread { is_running, thread, summarizes_long_history }
    }

    /// Returns whether the history may become too long to load, so that only [`Self::finish`] can
    /// provide the results.
    pub(super) fn summarizes_long_history(&self) -> bool {
        self.summarizes_long_history
    }

    /// Ends the incremental check. Returns its results only if the history is too long to be
    /// checked again in full.
    pub(super) fn finish(self) -> Option<LongRunSummary> {
        drop(self.is_running);
        // Join only if the result is needed. Otherwise the thread exits on its own.
        let joined = self.summarizes_long_history.then(|| self.thread.join())?;
        joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// Waits for one polling interval, and returns whether the run is over.
fn wait_for_next_poll(running: &Receiver<()>) -> bool {
    running.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Disconnected)
}

/// Checks the growing history until the run is over. Stops at the first error, which the final
/// check will report when it reads the whole file.
fn check_growing_history(
    history: &Path,
    plan: &Plan,
    summarizes_long_history: bool,
    running: &Receiver<()>,
    on_violation: impl FnOnce(Finding),
) -> Option<LongRunSummary> {
    // The operations of commands are added when the run ends.
    if plan.workload.commands().is_some() {
        return None;
    }
    // Wait for the first event, which is recorded once the system is ready.
    while !history.metadata().is_ok_and(|file| file.len() > 0) {
        if wait_for_next_poll(running) {
            return None;
        }
    }
    let mut stream = live_spec(plan).ok()?.follow_file(history).ok()?;
    let (mut digest, mut on_violation, mut is_over) =
        (Digest::new(REPORT_OPERATIONS), Some(on_violation), false);
    while summarizes_long_history || !is_over && on_violation.is_some() {
        match stream.poll().ok()? {
            Some(events) if summarizes_long_history => {
                events.iter().for_each(|event| digest.add(event));
            }
            Some(_) => {}
            None if is_over => break,
            None => is_over = wait_for_next_poll(running),
        }
        if let Some(violation) = stream.violation()
            && let Some(on_violation) = on_violation.take()
        {
            on_violation(violation.clone());
        }
    }
    let growing = stream.into_growing().filter(|_| digest.operations() > MAX_RECHECK_OPERATIONS)?;
    Some((growing.finish().ok()?, digest))
}

/// Returns the results of a finished run. Uses the `summary` from the incremental check if there is
/// one, and otherwise checks the history file.
pub(super) fn final_results(
    plan: &Plan,
    directory: &RunDir,
    summary: Option<LongRunSummary>,
    end: End,
    scope: &Scope,
) -> Result<Judged, EvaluationError> {
    let judged = match summary {
        Some((found, digest)) => digest.build_results(plan, end, found),
        None => judge_file(plan, directory, end, scope),
    };
    complete(judged?, directory, None)
}

/// Returns whether a quick check finds a violation in the history so far. A long history has only its
/// check during the run.
pub(super) async fn has_evident_violation(plan: &Plan, directory: &RunDir) -> bool {
    let plan = plan.clone();
    let directory = directory.clone();
    let check = move || {
        let scope = Scope { all: false, limits: Options::within(QUICK_CHECK_TIME) };
        let end = (Recovery { took_ms: Some(0), ..Recovery::default() }, Findings::default());
        !plan.is_long()
            && judge_file(&plan, &directory, end, &scope)
                .is_ok_and(|judged| judged.results.verdict == VerdictKind::Violation)
    };
    tokio::task::spawn_blocking(check).await.unwrap_or(false)
}
