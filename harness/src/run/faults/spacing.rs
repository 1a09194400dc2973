//! Implements `space crash-points by TIME`: many crash points are armed at once, but fire one at a
//! time.
//!
//! When one point is reached, the others are disarmed. They are re-armed once its fault has ended,
//! an operation has succeeded, and `TIME` has passed. The pace therefore follows the store's
//! recovery, and a point that is never reached costs no time.

use super::Faults;
use crate::run::{Alarm, Outbox, nanoseconds};

/// The state of the spacing cycle. `Taken` and `Recovering` hold the index of the step that fired
/// last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// The waiting points are armed. This is the only state without spacing.
    Open,
    /// The step is holding a thread, or its fault is still active.
    Taken(usize),
    /// The step's fault has ended, but no operation has succeeded since.
    Recovering(usize),
    /// The points will be re-armed at this time.
    Resting(u64),
}

impl Faults {
    /// Starts a step's directive in a spaced schedule, without waiting for other steps or querying
    /// the leader. Returns `false` if the step has no directive or the schedule has no spacing.
    pub(super) fn begin_spaced(&mut self, number: usize, out: &mut Outbox) -> bool {
        if self.plan.spacing().is_none() || self.plan.directive(number).is_none() {
            return false;
        }
        self.pending_steps
            .remove(&number)
            .is_some_and(|step| self.begin_directive(number, &step, out))
    }

    /// Returns whether the step, whose point was reached, may fire. If so, disarms the other points.
    pub(super) fn take_turn(&mut self, number: usize, out: &mut Outbox) -> bool {
        let is_open = self.turn == Turn::Open;
        if is_open && self.plan.spacing().is_some() {
            self.turn = Turn::Taken(number);
            self.disarm_all_but(number, out);
        }
        is_open
    }

    /// Records that a step's thread was released. Its fault is still active if `is_lasting`.
    pub(super) fn end_turn(&mut self, number: usize, is_lasting: bool, out: &mut Outbox) {
        if self.turn != Turn::Taken(number) {
            return;
        }
        if self.plan.spacing().is_some_and(|it| it.is_zero()) {
            self.open_turn(out);
        } else if !is_lasting {
            self.turn = Turn::Recovering(number);
        }
    }

    /// Records that an operation has succeeded.
    #[inline]
    pub(in crate::run) fn succeeded(&mut self, out: &mut Outbox) {
        if let Turn::Recovering(number) = self.turn {
            let end = out.now.saturating_add(nanoseconds(self.plan.spacing().unwrap_or_default()));
            self.turn = Turn::Resting(end);
            out.wake(end, Alarm::Triggered(number));
        }
    }

    /// Re-arms the waiting points if the spacing time has passed.
    pub(super) fn end_rest(&mut self, out: &mut Outbox) {
        if matches!(self.turn, Turn::Resting(end) if end <= out.now) {
            self.open_turn(out);
        }
    }

    fn open_turn(&mut self, out: &mut Outbox) {
        self.turn = Turn::Open;
        if !self.is_over {
            self.arm_all(out);
        }
    }
}
