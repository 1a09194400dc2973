//! Implements the setting `space crash-points by TIME`: many crash points are armed at
//! once, but fire one at a time.
//!
//! When one crash point is reached, the others are disarmed. They are re-armed once the injected
//! fault has ended, an operation has succeeded, and `TIME` has passed. The pace therefore follows
//! the store's recovery, and a crash point that is never reached costs no time.

use super::FaultScheduler;
use crate::coordinator::effects::Alarm;
use crate::coordinator::machine::EffectQueue;
use crate::operation::entry::nanoseconds;
use rashomon_nemesis::internal::language::schedule::step::Step;

/// The state that lets only one crash point fire at a time. `Taken` and `Recovering` hold the index
/// of the step that fired last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CrashPointTurnState {
    /// The waiting crash points are armed. A schedule without `space crash-points` always stays in
    /// this state.
    Open,
    /// A thread is suspended at this step's crash point, or the step's fault is still active.
    Taken(usize),
    /// The step's fault has ended, but no operation has succeeded since.
    Recovering(usize),
    /// The crash points will be re-armed at this time.
    Resting(u64),
}

impl FaultScheduler {
    /// If the schedule has `space crash-points`, starts the step's directive at once, without
    /// waiting for other steps or querying the leader. Returns whether the directive was started.
    pub(super) fn begin_directive_if_crash_points_are_spaced(
        &mut self,
        number: usize,
        out: &mut EffectQueue,
    ) -> bool {
        if self.plan.spacing().is_none() || !self.plan.step(number).is_some_and(Step::is_directive)
        {
            return false;
        }
        self.pending_steps
            .remove(&number)
            .is_some_and(|step| self.begin_directive(number, &step, out))
    }

    /// Returns whether the step, whose crash point was reached, may inject its fault. If crash
    /// points fire one at a time, also disarms the others.
    pub(super) fn try_claim_turn_to_inject(
        &mut self,
        number: usize,
        out: &mut EffectQueue,
    ) -> bool {
        let is_open = self.spacing_state == CrashPointTurnState::Open;
        if is_open && self.plan.spacing().is_some() {
            self.spacing_state = CrashPointTurnState::Taken(number);
            self.disarm_other_crash_points(number, out);
        }
        is_open
    }

    /// Records that the thread suspended at a step's crash point was resumed. `is_lasting` is
    /// whether the step's fault is still active.
    pub(super) fn on_crash_point_finished(
        &mut self,
        number: usize,
        is_lasting: bool,
        out: &mut EffectQueue,
    ) {
        if self.spacing_state != CrashPointTurnState::Taken(number) {
            return;
        }
        if self.plan.spacing().is_some_and(|it| it.is_zero()) {
            self.rearm_crash_points(out);
        } else if !is_lasting {
            self.spacing_state = CrashPointTurnState::Recovering(number);
        }
    }

    /// Handles a successful operation. After a crash, this starts the delay before the crash points
    /// are re-armed.
    #[inline]
    pub(super) fn rest_after_crash_point(&mut self, out: &mut EffectQueue) {
        if let CrashPointTurnState::Recovering(number) = self.spacing_state {
            let end = out.now.saturating_add(nanoseconds(self.plan.spacing().unwrap_or_default()));
            self.spacing_state = CrashPointTurnState::Resting(end);
            out.set_timer(end, Alarm::Triggered(number));
        }
    }

    /// Re-arms the waiting crash points if the delay since the last crash has passed.
    pub(super) fn rearm_if_due(&mut self, out: &mut EffectQueue) {
        if matches!(self.spacing_state, CrashPointTurnState::Resting(end) if end <= out.now) {
            self.rearm_crash_points(out);
        }
    }

    fn rearm_crash_points(&mut self, out: &mut EffectQueue) {
        self.spacing_state = CrashPointTurnState::Open;
        if !self.is_over {
            self.arm_all_crash_points(out);
        }
    }
}
