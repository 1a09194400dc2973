//! Asks the checker whether the final reads lack a write, and shortens the wait for it in a search.

use std::time::Duration;

use parking_lot::Mutex;

use super::monitor::MAX_RECHECK_OPERATIONS;
use crate::coordinator::recovery::late_writes::LateWriteOutcome;
use crate::directory::run_dir::RunDir;
use crate::judge::check::lacks_final_writes;
use crate::plan::Plan;

/// The time that a search waits for a write, beyond twice the longest delay that it has seen.
const SHORT_WAIT: Duration = Duration::from_secs(1);

/// What the runs of one search have shown about the store's late writes.
///
/// Minimising a lost write repeats it in many runs. Once a run has proved a loss by waiting until its
/// recovery deadline, those runs wait only a little longer than any write has taken to appear.
#[derive(Debug, Default)]
pub struct ObservedDelays(Mutex<Delays>);

#[derive(Debug, Default)]
struct Delays {
    has_lost_writes: bool,
    longest: Duration,
}

impl ObservedDelays {
    /// Returns the longest wait of the next run, unless it must wait until its recovery deadline.
    pub(super) fn limit(&self) -> Option<Duration> {
        let delays = self.0.lock();
        delays.has_lost_writes.then(|| SHORT_WAIT + 2 * delays.longest)
    }

    /// Records the wait of a run, which `has_lost_writes` if a violation remained after it.
    pub(super) fn add(&self, outcome: LateWriteOutcome, has_lost_writes: bool) {
        let mut delays = self.0.lock();
        delays.longest = delays.longest.max(outcome.delay);
        delays.has_lost_writes |= has_lost_writes;
    }
}

/// Returns whether the current history may violate a guarantee of `plan` only because a write is
/// late. `operations` is its length. Returns true if the history is too long to check again.
pub(super) async fn may_be_late(
    plan: &Plan,
    directory: &RunDir,
    operations: u64,
    is_real_time: bool,
) -> bool {
    if operations > MAX_RECHECK_OPERATIONS as u64 {
        return true;
    }
    let plan = plan.clone();
    let history = directory.history();
    // The final check reports a history that cannot be read.
    let check = move || lacks_final_writes(&plan, &history).unwrap_or(false);
    match is_real_time {
        true => tokio::task::spawn_blocking(check).await.unwrap_or(false),
        // A thread would return at a different point of virtual time in each repetition.
        false => check(),
    }
}

/// Describes the wait for the summary of a run.
pub(super) fn describe(outcome: LateWriteOutcome, was_shortened: bool) -> String {
    let seconds = outcome.waited.as_secs_f64();
    if outcome.have_appeared {
        return format!(
            "the last write appeared within {seconds:.1} s after the nodes first agreed"
        );
    }
    let limit = match was_shortened {
        true => "an earlier run of this search waited longer in vain",
        false => "--recovery-timeout changes that",
    };
    format!(
        "the final reads were repeated for {seconds:.1} s, in case a write was only late; {limit}"
    )
}
