//! Checks a live run while it is under way: to report a violation at once, and so that a run of days need not be
//! read again at its end.

use std::error::Error;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};

use rashomon_checker::verdict::stream::{Found, INTERVAL};
use rashomon_checker::verdict::{Finding, Findings};

use super::Recovery;
use super::run_dir::RunDir;
use crate::judge::{Digest, End, JudgeError, Judged, Scope, complete, judge_file, live_spec};
use crate::plan::Plan;

/// A run with at most this many operations is checked again as a whole at its end, which gives more detail.
const WHOLE: usize = 1_000_000;
/// How many operations the report of a longer run shows.
const SHOWN: usize = 50_000;

/// The results and figures of a run that is too long to load.
pub(super) type Summary = (Found, Digest);

/// The thread that checks a growing history.
#[derive(Debug)]
pub(super) struct Follower {
    /// Dropped when the history is complete.
    is_running: mpsc::Sender<()>,
    thread: JoinHandle<Option<Summary>>,
    is_summarizing: bool,
}

impl Follower {
    /// Starts before the run does. Calls `alarm` with the first certain violation.
    pub(super) fn start(
        plan: &Plan,
        directory: &RunDir,
        alarm: impl FnOnce(Finding) + Send + 'static,
    ) -> Self {
        let (is_running, running) = mpsc::channel();
        // A comparison measures every operation of its script, so it needs the whole history.
        let is_summarizing =
            plan.is_long() && plan.online_model().is_some() && plan.operations.is_none();
        let (history, plan) = (directory.new_history(plan.is_long()), plan.clone());
        let thread =
            thread::spawn(move || follow(&history, &plan, is_summarizing, &running, alarm));
        Follower { is_running, thread, is_summarizing }
    }

    /// Whether the run may become too long to load, so that only [`Self::finish`] can give its results.
    pub(super) fn is_summarizing(&self) -> bool {
        self.is_summarizing
    }

    /// Ends the check. Returns its results if the history is too long to be checked again as a whole.
    pub(super) fn finish(self) -> Option<Summary> {
        drop(self.is_running);
        // Otherwise the thread ends by itself, perhaps after a check whose result is not needed.
        let joined = self.is_summarizing.then(|| self.thread.join())?;
        joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// Waits a moment, and returns whether the run is over.
fn wait(running: &Receiver<()>) -> bool {
    running.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Disconnected)
}

/// Follows the history until the run is over. After an error it gives up: the final check then reads the whole
/// file, and reports what is wrong with it.
fn follow(
    history: &Path,
    plan: &Plan,
    is_summarizing: bool,
    running: &Receiver<()>,
    alarm: impl FnOnce(Finding),
) -> Option<Summary> {
    // The first event is recorded once the system serves.
    while !history.metadata().is_ok_and(|file| file.len() > 0) {
        if wait(running) {
            return None;
        }
    }
    let mut stream = live_spec(plan).ok()?.follow_file(history).ok()?;
    let (mut digest, mut alarm, mut is_over) = (Digest::new(SHOWN), Some(alarm), false);
    while is_summarizing || !is_over && alarm.is_some() {
        match stream.poll().ok()? {
            Some(events) if is_summarizing => events.iter().for_each(|event| digest.add(event)),
            Some(_) => {}
            None if is_over => break,
            None => is_over = wait(running),
        }
        if let Some(violation) = stream.violation()
            && let Some(alarm) = alarm.take()
        {
            alarm(violation.clone());
        }
    }
    let growing = stream.into_growing().filter(|_| digest.operations() > WHOLE)?;
    Some((growing.finish().ok()?, digest))
}

/// Returns the results of a finished run, from its `summary` if it has one and else from its history file.
pub(super) fn conclude(
    plan: &Plan,
    directory: &RunDir,
    summary: Option<Summary>,
    end: End,
    scope: &Scope,
) -> Result<Judged, JudgeError> {
    let judged = match summary {
        Some((found, digest)) => digest.conclude(plan, end, found),
        None => judge_file(plan, directory, end, scope),
    };
    complete(judged?, directory, None)
}

/// Checks a run that the caller drives with [`live::run`](super::live::run). [`Runner`](super::Runner) does both.
#[derive(Debug)]
pub struct Monitor<'a> {
    plan: &'a Plan,
    directory: &'a RunDir,
    follower: Option<Follower>,
}

impl<'a> Monitor<'a> {
    /// Starts before the run does. Checks during the run if that `is_urgent` or saves memory, and calls `alarm` at
    /// the first violation.
    pub fn start(
        plan: &'a Plan,
        directory: &'a RunDir,
        is_urgent: bool,
        alarm: impl FnOnce() + Send + 'static,
    ) -> Self {
        let follows = is_urgent || plan.is_long() && plan.online_model().is_some();
        let follower = follows.then(|| Follower::start(plan, directory, |_| alarm()));
        Monitor { plan, directory, follower }
    }

    /// Returns the results of the run, which is over.
    ///
    /// # Errors
    /// When its history cannot be read.
    pub fn finish(
        self,
        recovery: Recovery,
        stopped_by: Option<&str>,
    ) -> Result<Judged, Box<dyn Error>> {
        let (summary, end) =
            (self.follower.and_then(Follower::finish), (recovery, Findings::default()));
        let mut judged = conclude(self.plan, self.directory, summary, end, &Scope::live())?;
        judged.results.stopped_by = stopped_by.map(str::to_owned);
        Ok(judged)
    }
}
