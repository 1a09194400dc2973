//! Repeats the final reads while they would show a lost write, because the write may only be late.
//!
//! Nodes can agree on an old value, as in a store that shows each write after a delay. Whenever they
//! agree, the driver therefore asks the checker. The wait ends at the recovery deadline, which is no
//! failed recovery: the last reads count, and the checker decides. The simulator's stores show a
//! write as soon as they have it, so only the live driver waits.

use std::time::Duration;

use super::{POLL_INTERVAL, RecoveryStage, RunPhase};
use crate::coordinator::machine::Run;
use crate::operation::entry::nanoseconds;

/// The wait for late writes. Times are in nanoseconds since the start of the run.
#[derive(Debug, Default)]
pub(in crate::coordinator) struct LateWrites {
    pub(in crate::coordinator) is_enabled: bool,
    /// The longest wait, if it is to end before the recovery deadline.
    pub(in crate::coordinator) limit: Option<Duration>,
    /// Whether the driver has yet to ask the checker.
    is_check_due: bool,
    /// The time at which the nodes first agreed without a write.
    since: Option<u64>,
    /// The time of the latest round whose results were new.
    changed: u64,
    deadline: u64,
    outcome: Option<LateWriteOutcome>,
}

/// How a wait for late writes ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LateWriteOutcome {
    pub(crate) waited: Duration,
    /// The part of that time during which the results kept changing.
    pub(crate) delay: Duration,
    pub(crate) have_appeared: bool,
}

impl LateWrites {
    /// Returns the time that was spent waiting for writes which never appeared, in nanoseconds.
    pub(super) fn futile_wait(&self) -> u64 {
        let futile = self.outcome.filter(|outcome| !outcome.have_appeared);
        futile.map_or(0, |outcome| nanoseconds(outcome.waited))
    }
}

impl Run {
    /// Asks the driver whether the agreed final reads lack a write, if it may still appear. Returns
    /// whether it did.
    pub(super) fn query_late_writes(&mut self) -> bool {
        let is_awaited = self.late_writes.is_enabled
            && self.late_writes.futile_wait() == 0
            && self.should_check_convergence()
            && self.recovery_state().reads.can_repeat();
        if is_awaited {
            self.enter_stage(RecoveryStage::AwaitingLateWrites);
            self.late_writes.is_check_due = true;
        }
        is_awaited
    }

    /// Returns whether the driver must now call [`Self::on_late_writes_checked`].
    pub(crate) fn take_late_write_query(&mut self) -> bool {
        std::mem::take(&mut self.late_writes.is_check_due)
    }

    /// Continues the recovery, or reads again if a write `is_missing` and there is time left.
    pub(crate) fn on_late_writes_checked(&mut self, now: u64, is_missing: bool) {
        self.out.now = now;
        let RunPhase::Recovering(recovering) = &mut self.phase else { return };
        let late = &mut self.late_writes;
        if is_missing {
            // A read that fails near the end of the wait must not fail the recovery.
            recovering.extend_deadline(now);
            let has_changed = recovering.states.insert(recovering.reads.digest());
            if has_changed {
                late.changed = now;
            }
            if late.since.is_none() || has_changed && recovering.progress_extends_deadline {
                let limit =
                    late.limit.map_or(u64::MAX, |limit| now.saturating_add(nanoseconds(limit)));
                late.deadline = recovering.limit.min(limit);
            }
            let left = Duration::from_nanos(late.deadline.saturating_sub(now));
            if late.since.is_none() {
                self.out.print_progress(|| {
                    let seconds = left.as_secs_f64();
                    format!("a write may be missing from the final reads; reading again for up to {seconds:.0} s (--recovery-timeout)")
                });
            }
            let waited = Duration::from_nanos(now - *late.since.get_or_insert(now));
            if !left.is_zero() {
                // Ever longer pauses keep the history short if the write is really lost.
                return self.pause_for((waited / 2).max(POLL_INTERVAL).min(left));
            }
        }
        if let Some(since) = late.since.take() {
            let waited = Duration::from_nanos(now - since);
            let delay = if is_missing {
                Duration::from_nanos(late.changed.saturating_sub(since))
            } else {
                waited
            };
            late.outcome = Some(LateWriteOutcome { waited, delay, have_appeared: !is_missing });
        }
        self.on_final_reads_complete();
    }

    pub(super) fn read_again_for_late_writes(&mut self) {
        let now = self.out.now;
        let recovering = self.recovery_state();
        recovering.since = now;
        recovering.reads.repeat();
        self.start_final_reader(0);
    }

    /// Returns for how long the run has been waiting for late writes, if it is.
    pub(crate) fn late_write_wait(&self, now: u64) -> Option<Duration> {
        self.late_writes.since.map(|since| Duration::from_nanos(now - since))
    }

    /// Returns the number of operations so far.
    pub(crate) fn completed_operations(&self) -> u64 {
        self.clients.completed_count()
    }

    /// Returns how the wait for late writes ended, if there was one.
    pub(crate) fn late_write_outcome(&self) -> Option<LateWriteOutcome> {
        self.late_writes.outcome
    }
}
