//! Handles the steps that depend on what the nodes of a Rust library send and log, and *pins* them: it
//! replaces each by an ordinary step that does the same in this run.
//!
//! A new log line changes when a wait for a rare one ends, so only the pinned schedule still repeats a
//! failure while its user debugs it.

use std::time::Duration;

use rashomon_nemesis::internal::language::action::Resolved;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::wait::Wait;
use rashomon_nemesis::{Action, MessageKind, Schedule};

use super::FaultScheduler;
use crate::coordinator::machine::EffectQueue;
use crate::system::cluster_state::Signal;

impl FaultScheduler {
    pub(in crate::coordinator) fn on_signal(&mut self, signal: Signal, out: &mut EffectQueue) {
        match signal {
            Signal::NewMessageKind(kind) => self.tracker.roles.message_kinds.push(kind),
            Signal::RareLogLine(node) => {
                if let Some((step, since)) = self.sequence.on_rare_log_line(node, out) {
                    let wait = Wait::new(None, Duration::from_nanos(out.now - since));
                    self.pinned.insert(step, wait.into());
                }
            }
        }
    }

    /// Pins the kind of message that step `number` has chosen, if that has a label. The name of a place
    /// would not survive a new line in its file.
    pub(super) fn pin_message_kind(&mut self, number: usize, resolved: &mut Resolved) {
        if let (Fault::Link(asked, _), Action::Link(chosen, _)) =
            (&mut resolved.asked, &resolved.action)
            && asked.message_kind() == Some(MessageKind::Any)
            && chosen.message_kind().is_some_and(|kind| !kind.is_place())
            && self.plan.step(number).is_some_and(Step::is_in_sequence)
        {
            *asked = *chosen;
            self.pinned.insert(number, resolved.asked.clone().into());
        }
    }

    /// Returns the pinned schedule, unless it equals the plan's.
    pub(in crate::coordinator) fn pinned_schedule(&self) -> Option<Schedule> {
        let schedule = self.plan.explicit_schedule()?;
        let pinned = schedule.with_kinds(|number, step| {
            // A wait that no line has ended lasts until its deadline.
            let unanswered = step.wait().filter(|_| step.awaits_log_line());
            let plain = unanswered.map(|wait| Wait { event: None, ..wait.clone() }.into());
            self.pinned.get(&number).cloned().or(plain)
        });
        (pinned != *schedule).then_some(pinned)
    }
}
