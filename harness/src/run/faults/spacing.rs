//! `space crash-points by TIME`: many crash points wait at once, and fire one at a time.
//!
//! When one is reached, the others are disarmed. They are armed again when its fault has ended, an operation has
//! succeeded, and the time has passed. So the pace follows the store's recovery, and a point that is never reached
//! costs no time.

use super::Faults;
use crate::run::{Alarm, Outbox, nanoseconds};

/// Whether the waiting points are armed. The numbers are those of the step that fired last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// They are armed. Without spacing, they always are.
    Open,
    /// The step holds a thread, or its fault lasts.
    Taken(usize),
    /// No operation has succeeded since its fault ended.
    Recovering(usize),
    /// They are armed at this time.
    Resting(u64),
}

impl Faults {
    /// Begins the directive of a spaced schedule's step, without waiting for other steps or asking which node leads.
    /// Returns `false` if the step has none, or the schedule has no spacing.
    pub(super) fn begin_spaced(&mut self, number: usize, out: &mut Outbox) -> bool {
        if self.plan.spacing().is_none() || self.plan.directive(number).is_none() {
            return false;
        }
        self.drawn.remove(&number).is_some_and(|step| self.begin_directive(number, &step, out))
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

    /// Notes that the thread of a step was released. Its fault may still last.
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

    /// Notes that an operation has succeeded.
    #[inline]
    pub(in crate::run) fn succeeded(&mut self, out: &mut Outbox) {
        if let Turn::Recovering(number) = self.turn {
            let end = out.now.saturating_add(nanoseconds(self.plan.spacing().unwrap_or_default()));
            self.turn = Turn::Resting(end);
            out.wake(end, Alarm::Triggered(number));
        }
    }

    /// Arms the waiting points if the rest is over.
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
