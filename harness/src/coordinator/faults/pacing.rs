//! Paces the default random faults of a live run, so that they last long enough for a failover.
//!
//! The planned times suit a store that elects a leader within a second. If a fault takes out the
//! leader, the next step therefore waits until another node has been elected and has accepted a
//! write, and then for half of the fault's planned length. Later steps are postponed by as much.
//! Without a known leader, any node may be the leader, and only the write counts.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::action::Resolved;
use rashomon_nemesis::internal::language::nodes::Pick;

use super::FaultScheduler;
use crate::coordinator::effects::Alarm;
use crate::coordinator::machine::EffectQueue;
use crate::events::failover::Failover;
use crate::operation::entry::nanoseconds;
use crate::plan::Plan;
use crate::system::System;

/// The longest wait for a store that does not declare its election time.
const LONGEST_GUESS: Duration = Duration::from_secs(60);
/// A fault waits only while the waits without a failover have taken less than one part in this many
/// of the run so far. A store that never fails over then still gets its other faults.
const FUTILE_WAIT_RATIO: u64 = 4;

/// Returns how long `system` may take to fail over, in a run that is long enough.
pub(crate) fn longest_failover(system: &dyn System) -> Duration {
    match system.properties().declares_election_time {
        // A vote may be split.
        true => 2 * system.properties().election_time,
        false => system.properties().election_time.max(LONGEST_GUESS),
    }
}

/// The progress through a plan of default random faults. Times are in nanoseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct Pacing {
    /// The number of the step that begins next.
    next_step: usize,
    /// The planned time between the previous step and that one.
    step_length: u64,
    /// The time by which that step is postponed.
    pub(super) delay: u64,
    /// The latest time for which a timer was set.
    timer: u64,
    time_limit: u64,
    /// The planned time by which each kind of fault has run once. No wait pushes it past the limit.
    first_cycle_end: u64,
    /// The longest wait for one failover.
    timeout: u64,
    /// The total length of the waits that ended without a failover.
    futile: u64,
    /// Whether the next step waits for the current failover.
    is_waiting: bool,
    /// The nodes that have acknowledged a write since the last fault began.
    writers: BTreeSet<Node>,
    /// The nodes that have had their turn as a fault's victim.
    tried: BTreeSet<Node>,
}

impl Pacing {
    /// Returns the pacing of `plan` on `system`, unless the user has chosen the faults' times.
    pub(super) fn of(plan: &Plan, system: &dyn System) -> Option<Self> {
        if !plan.faults.has_default_timing() {
            return None;
        }
        // The first fault of each kind has two steps.
        let first_cycle = plan.faults.steps().take(2 * plan.faults.kinds().0.len());
        let (_, last_step) = first_cycle.last()?;
        let limit = plan.time_limit();
        let election =
            Some(system.properties().election_time).filter(|time| *time <= limit * 3 / 4);
        let timeout = longest_failover(system).min(limit / 2).max(election.unwrap_or_default());
        Some(Pacing {
            time_limit: nanoseconds(limit),
            first_cycle_end: nanoseconds(last_step.at),
            timeout: nanoseconds(timeout),
            ..Pacing::default()
        })
    }

    pub(super) fn on_write_acknowledged(&mut self, node: Node) {
        self.writers.insert(node);
    }

    /// Returns the nodes that may stand in for an unknown leader: those that acknowledge writes, in
    /// turns.
    fn stand_ins(&mut self) -> BTreeSet<Node> {
        if self.writers.is_subset(&self.tried) {
            self.tried.clear();
        }
        &self.writers - &self.tried
    }

    /// Returns the time of the next step, which was planned for the time `planned`.
    fn time_of_next_step(&self, planned: u64, awaited: Option<&Failover>) -> u64 {
        let due = planned + self.delay;
        let Some(failover) = awaited else { return due };
        let end = match failover.completed() {
            Some(time) => time + self.step_length / 2,
            None => failover.from + self.timeout,
        };
        let reserved = self.first_cycle_end.saturating_sub(planned);
        end.min(self.time_limit.saturating_sub(reserved)).max(due)
    }
}

impl FaultScheduler {
    /// Begins the next paced step if it is due, or else sets a timer for it.
    #[inline]
    pub(in crate::coordinator) fn advance_paced_steps(&mut self, out: &mut EffectQueue) {
        let is_ready = self.is_idle() && !self.is_over;
        let Some(pacing) = self.pacing.as_mut().filter(|_| is_ready) else { return };
        let number = pacing.next_step;
        let Some(step) = self.pending_steps.get(&number) else { return };
        let planned = nanoseconds(step.at);
        let awaited = self.failovers.current.as_ref().filter(|_| pacing.is_waiting);
        let due = pacing.time_of_next_step(planned, awaited);
        if out.now < due {
            if std::mem::replace(&mut pacing.timer, due) != due {
                out.set_timer(due, Alarm::Step(number));
            }
            return;
        }
        let following = self.pending_steps.get(&(number + 1));
        let length = following.map_or(0, |next| nanoseconds(next.at) - planned);
        if step.is_injection() && out.now + length / 2 > pacing.time_limit {
            return;
        }
        if let Some(failover) = awaited.filter(|failover| failover.completed().is_none()) {
            pacing.futile += out.now.saturating_sub(failover.from);
        }
        pacing.is_waiting = false;
        pacing.next_step += 1;
        pacing.step_length = length;
        pacing.delay = out.now - planned;
        if step.is_injection() {
            self.tracker.roles.stand_ins = pacing.stand_ins();
        }
        self.queue_step(number, out);
    }

    /// Begins to wait for a failover, if the fault just injected may have taken out the leader.
    pub(super) fn await_failover(&mut self, resolved: &Resolved, now: u64) {
        let Some(pacing) = &mut self.pacing else { return };
        pacing.writers.clear();
        let Some(Failover { lost, .. }) = &self.failovers.current else { return };
        pacing.tried.extend(lost);
        // Rolling restarts and crash loops name their nodes, and are meant to be quick.
        let is_named = |pick: &Pick| matches!(pick, Pick::Node(_));
        let names_nodes = resolved.asked.sets().iter().any(|set| set.0.iter().any(is_named));
        let may_hit_leader = resolved.leader.is_none_or(|leader| lost.contains(&leader));
        pacing.is_waiting =
            may_hit_leader && !names_nodes && FUTILE_WAIT_RATIO * pacing.futile <= now;
    }

    /// Makes the faults of `plan` last until `system` has failed over.
    pub(in crate::coordinator) fn pace(&mut self, plan: &Plan, system: &dyn System) {
        self.pacing = Pacing::of(plan, system);
    }
}
