//! Quiet periods, which a command or node requests with `$ANTITHESIS_STOP_FAULTS`.
//!
//! All faults are healed first. Steps that are due during the period are skipped, and the schedule's
//! sequence waits for its end.

use std::time::Duration;

use super::FaultScheduler;
use crate::coordinator::machine::EffectQueue;
use crate::operation::entry::nanoseconds;

/// The state of the latest quiet period. Times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct QuietPeriod {
    /// The length of a period that begins once all faults are healed.
    requested: Option<u64>,
    end: u64,
}

impl QuietPeriod {
    /// Whether no fault may be injected at the time `now`.
    pub(super) fn is_active(self, now: u64) -> bool {
        self.requested.is_some() || now < self.end
    }
}

impl FaultScheduler {
    pub(in crate::coordinator) fn request_quiet_period(
        &mut self,
        length: Duration,
        out: &mut EffectQueue,
    ) {
        let was_active = self.quiet.is_active(out.now);
        self.quiet.requested = self.quiet.requested.max(Some(nanoseconds(length)));
        if !was_active && !self.is_over {
            out.print_progress(|| {
                format!("no faults for {} s, as requested", length.as_secs_f64())
            });
            self.disarm(self.directives.armed_steps(), "a quiet period began", out);
            self.heal_due_custom_faults(out);
            self.queue_all_heals(out);
        }
    }

    pub(in crate::coordinator) fn start_in_quiet_period(&mut self, length: Duration) {
        self.quiet.end = nanoseconds(length);
    }

    /// Begins the requested period, if all faults are healed.
    #[inline]
    pub(in crate::coordinator) fn begin_quiet_period_if_healed(&mut self, now: u64) {
        if self.quiet.requested.is_some() && self.is_idle() && !self.has_custom_faults() {
            let length = self.quiet.requested.take().unwrap_or(0);
            self.quiet.end = self.quiet.end.max(now.saturating_add(length));
        }
    }

    /// Whether a requested period has not begun yet.
    pub(in crate::coordinator) fn awaits_quiet_period(&self) -> bool {
        self.quiet.requested.is_some()
    }
}
