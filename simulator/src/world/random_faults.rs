//! Starts and ends the random faults of nodes; see [`RandomFault`].

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_stores::replica::{NodeId, Replica};
use rashomon_stores::witness::InvariantViolation;

use super::crashes::CrashCause;
use super::event::Event;
use super::outputs::WorldEvent;
use super::{DiskCorruption, World, node_index};
use crate::faults::random_faults::RandomFault;
use crate::scenario::environment::Environment;
use crate::scenario::environment::distributions::Chance;

const MILLISECOND: u64 = 1_000_000;
/// Maximum duration of a clock strobe, in nanoseconds.
const STROBE_DURATION_MAX: u64 = 3_000 * MILLISECOND;
/// Upper bounds on the interval between rate changes of a strobing clock, in nanoseconds: one
/// shorter than an election, and one longer than a leader's tenure.
const STROBE_INTERVAL_BOUNDS: [u64; 2] = [200 * MILLISECOND, 2_000 * MILLISECOND];

/// Maximum duration of a slow-CPU fault, in nanoseconds.
const SLOW_CPU_DURATION_MAX: u64 = 3_000 * MILLISECOND;
/// Maximum time that a node with a slow CPU takes to process one input, in nanoseconds.
const SLOW_STEP_DURATION_MAX: u64 = 20 * MILLISECOND;
/// Maximum duration of a full-disk fault, in nanoseconds.
const FULL_DISK_DURATION_MAX: u64 = 4_000 * MILLISECOND;
/// Maximum delay before a supervisor restarts a node, in nanoseconds.
const RESTART_DELAY_MAX: u64 = 1_500 * MILLISECOND;

/// Minimum downtime after a power loss, in nanoseconds. The upper bound is doubled a random number
/// of times, so that every order of magnitude up to half a second is equally likely.
const DOWNTIME_MIN: u64 = 2 * MILLISECOND;
const DOWNTIME_DOUBLINGS: u32 = 8;

/// Returns a random clock rate error in `-drift..=drift` ppm. Two out of three results are at the
/// extremes.
pub(super) fn random_drift(drift: i64, rng: &mut ChaCha8Rng) -> i64 {
    match rng.random_range(0..3) {
        0 => -drift,
        1 => drift,
        _ => rng.random_range(-drift..=drift),
    }
}

/// The start or end of a random fault, to be recorded in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultEvent {
    pub(crate) node: NodeId,
    pub(crate) fault: RandomFault,
    pub(crate) change: FaultChange,
}

/// Whether a random fault starts or ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FaultChange {
    /// The fault started. Holds its description for the history.
    Started(String),
    /// The fault ended. Holds whether it took effect, and a description of the observed effect.
    Ended(bool, String),
}

impl<R: Replica, W> World<R, W> {
    /// Schedules the first occurrence of each random fault on a node.
    pub(super) fn schedule_random_faults(&mut self, id: NodeId) {
        for fault in RandomFault::ALL {
            self.schedule_random_fault(id, fault);
        }
    }

    fn schedule_random_fault(&mut self, node: NodeId, fault: RandomFault) {
        // There is no interval if the fault is disabled, or if all faults have been healed.
        if let Some(every) = self.environment.every.interval(fault) {
            let after = self.fault_rng.random_range(0..2 * every);
            self.queue.push(self.now + after, Event::StartRandomFault { node, fault });
        }
    }

    /// Injects a random fault and schedules its next occurrence. Skips a fault that is disabled or
    /// already active on the node.
    pub(super) fn begin_random_fault(&mut self, id: NodeId, fault: RandomFault) {
        if self.environment.every.interval(fault).is_none() {
            return;
        }
        self.schedule_random_fault(id, fault);
        if fault == RandomFault::BitRot {
            return self.corrupt_disk(id);
        }
        let node = &self.nodes[node_index(id)];
        let Some(running) = &node.running else { return };
        if node.active_faults[fault as usize].is_some() {
            return;
        }
        self.stats.of_leaders += u64::from(running.core.leads().is_some());
        match fault {
            RandomFault::Pause => self.pause_node(id),
            RandomFault::ClockJump => self.jump_clock(id),
            RandomFault::ClockStrobe => self.begin_strobe(id),
            RandomFault::SlowCpu => self.slow_down_cpu(id),
            // The fault takes effect at the next fsync.
            RandomFault::FsyncFailure => self.nodes[node_index(id)].fsync_fails = true,
            RandomFault::FullDisk => self.fill_disk(id),
            RandomFault::BitRot => {}
        }
    }

    fn pause_node(&mut self, id: NodeId) {
        let duration =
            self.fault_rng.random_range(Environment::PAUSE_MAX / 100..Environment::PAUSE_MAX);
        let node = &mut self.nodes[node_index(id)];
        node.busy_until = node.busy_until.max(self.now + duration);
        let deferred = node.deferred;
        self.stats.pauses += 1;
        let description = format!("{id} stands still for {} ms", duration / MILLISECOND);
        self.record_fault_start(id, RandomFault::Pause, deferred, Some(duration), description);
    }

    fn jump_clock(&mut self, id: NodeId) {
        let max = [100, 1_000, 5_000][self.fault_rng.random_range(0..3)] * MILLISECOND;
        let by = self.fault_rng.random_range(max / 20..max);
        let node = &mut self.nodes[node_index(id)];
        let before = node.clock.read(self.now);
        node.clock.jump(self.now, by);
        let after = node.clock.read(self.now);
        let deadlines = node.running.iter().flat_map(|running| &running.timers);
        let skipped = deadlines.filter_map(|(_, state)| state.deadline);
        let skipped = skipped.filter(|deadline| (before..=after).contains(deadline)).count();
        self.reschedule_timers(id);
        self.stats.clock_jumps += 1;
        self.stats.deadlines_jumped += skipped as u64;
        let description = format!("the clock of {id} jumps {} ms ahead", by / MILLISECOND);
        self.record_fault_start(id, RandomFault::ClockJump, 0, None, description);
        self.record_fault_end(
            id,
            RandomFault::ClockJump,
            skipped > 0,
            format!("it jumped over {skipped} deadlines"),
        );
    }

    fn begin_strobe(&mut self, id: NodeId) {
        let duration = self.fault_rng.random_range(STROBE_DURATION_MAX / 10..STROBE_DURATION_MAX);
        let reading = self.nodes[node_index(id)].clock.read(self.now).as_nanos() as u64;
        let baseline = reading.wrapping_sub(self.now);
        let description = format!("the clock of {id} changes its rate again and again");
        self.record_fault_start(
            id,
            RandomFault::ClockStrobe,
            baseline,
            Some(duration),
            description,
        );
        self.on_strobe_timer(id);
    }

    /// Changes the rate of a strobing clock and schedules the next change.
    pub(super) fn on_strobe_timer(&mut self, id: NodeId) {
        if self.nodes[node_index(id)].active_faults[RandomFault::ClockStrobe as usize].is_none() {
            return;
        }
        self.randomise_clock_rate(id);
        let max =
            STROBE_INTERVAL_BOUNDS[self.fault_rng.random_range(0..STROBE_INTERVAL_BOUNDS.len())];
        let step = self.fault_rng.random_range(max / 20..max);
        self.queue.push(self.now + step, Event::Strobe { node: id });
    }

    fn randomise_clock_rate(&mut self, id: NodeId) {
        let drift = i64::from(self.environment.drift_ppm);
        let ppm = random_drift(drift, &mut self.fault_rng);
        self.nodes[node_index(id)].clock.change_rate(self.now, ppm);
        self.stats.rate_changes += 1;
        self.reschedule_timers(id);
    }

    fn slow_down_cpu(&mut self, id: NodeId) {
        let duration =
            self.fault_rng.random_range(SLOW_CPU_DURATION_MAX / 10..SLOW_CPU_DURATION_MAX);
        let step = self.fault_rng.random_range(SLOW_STEP_DURATION_MAX / 40..SLOW_STEP_DURATION_MAX);
        let node = &mut self.nodes[node_index(id)];
        node.step_ns = step;
        let deferred = node.deferred;
        self.stats.slow_cpus += 1;
        let description = format!("every step takes {id} {} us", step / 1_000);
        self.record_fault_start(id, RandomFault::SlowCpu, deferred, Some(duration), description);
    }

    fn fill_disk(&mut self, id: NodeId) {
        let duration =
            self.fault_rng.random_range(FULL_DISK_DURATION_MAX / 20..FULL_DISK_DURATION_MAX);
        let description = format!("the disk of {id} is full");
        self.record_fault_start(id, RandomFault::FullDisk, 0, Some(duration), description);
    }

    /// Handles a failed fsync: stops the node and schedules its restart.
    pub(super) fn on_fsync_failure(&mut self, id: NodeId) -> WorldEvent<W> {
        let node = &mut self.nodes[node_index(id)];
        node.fsync_fails = false;
        match &mut node.active_faults[RandomFault::FullDisk as usize] {
            Some(failures) => {
                *failures += 1;
                self.stats.writes_without_room += 1;
                self.log_for(id, || "stops because its disk is full".to_owned());
                self.crash_unscheduled(id, CrashCause::NoResource("its disk is full"));
            }
            None => {
                let description = format!("an fsync of {id} fails, and it stops");
                self.record_fault_start(id, RandomFault::FsyncFailure, self.now, None, description);
                self.take_down(id);
            }
        }
        self.stats.disk_failures += 1;
        let at = self.now + self.fault_rng.random_range(RESTART_DELAY_MAX / 30..RESTART_DELAY_MAX);
        self.nodes[node_index(id)].restart_at = Some(at);
        self.queue.push(at, Event::Restart { node: id });
        WorldEvent::Stopped(id)
    }

    /// Cuts a node's power around the time of an fsync. The node restarts soon, often before an
    /// election could finish.
    pub(super) fn lose_power(&mut self, id: NodeId, incarnation: u64) -> WorldEvent<W> {
        // All faults may have been healed since this event was queued.
        let is_disabled = self.environment.power_loss == Chance::NEVER;
        if is_disabled
            || self.nodes[node_index(id)].incarnations != incarnation
            || !self.crash_unscheduled(id, CrashCause::PowerLoss)
        {
            return WorldEvent::Nothing;
        }
        let duration = DOWNTIME_MIN << self.fault_rng.random_range(0..DOWNTIME_DOUBLINGS);
        let at = self.now + self.fault_rng.random_range(DOWNTIME_MIN..=2 * duration);
        self.nodes[node_index(id)].restart_at = Some(at);
        self.queue.push(at, Event::Restart { node: id });
        WorldEvent::Stopped(id)
    }

    /// Restarts a node that a random fault stopped, unless it has been started or killed in the
    /// meantime.
    pub(super) fn on_restart_timer(&mut self, id: NodeId) -> WorldEvent<W> {
        if self.nodes[node_index(id)].restart_at != Some(self.now) {
            return WorldEvent::Nothing;
        }
        self.start(id).map_or_else(WorldEvent::Broken, |()| WorldEvent::Nothing)
    }

    /// Corrupts a record on a node's disk, if the cluster can tolerate losing that node.
    fn corrupt_disk(&mut self, id: NodeId) {
        if self.nodes[node_index(id)].corruption == DiskCorruption::Intact
            && self.can_tolerate_loss_of(id)
        {
            self.nodes[node_index(id)].corruption = DiskCorruption::Undetected;
        }
    }

    /// Returns `true` if a majority would still have intact disks after `id` lost its disk. This
    /// must hold among all nodes, and within every running node's set of voters. Every damaged node
    /// counts, because it may still become a voter.
    fn can_tolerate_loss_of(&self, id: NodeId) -> bool {
        let is_lost_or_damaged = |node: &NodeId| *node == id || self.is_damaged(*node);
        let lost = self.ids().filter(is_lost_or_damaged).count();
        let has_majority = |members: usize| members == 0 || 2 * lost < members;
        let voter_count = |(_, core): (NodeId, &R)| core.status().voters.len();
        has_majority(self.nodes.len()) && self.cores().map(voter_count).all(has_majority)
    }

    /// Verifies a node's disk at startup. Returns `true` if a record is corrupted, in which case
    /// the node must stay down.
    pub(super) fn detect_corruption(&mut self, id: NodeId) -> bool {
        let node = &mut self.nodes[node_index(id)];
        if node.corruption == DiskCorruption::Undetected {
            // An empty disk has no record to corrupt.
            let Some(slot) = node.disk.random_slot(&mut self.fault_rng) else { return false };
            let description =
                format!("the record of {id} in {slot:?} is damaged: it stays down for good");
            node.corruption = DiskCorruption::Detected;
            node.restart_at = None;
            self.stats.lost_nodes += 1;
            self.record_fault_start(id, RandomFault::BitRot, 0, None, description);
        }
        self.nodes[node_index(id)].corruption == DiskCorruption::Detected
    }

    /// Returns `true` if a node's disk is corrupted, even if that is still undetected.
    pub(crate) fn is_damaged(&self, id: NodeId) -> bool {
        self.nodes.get(node_index(id)).is_some_and(|node| node.corruption != DiskCorruption::Intact)
    }

    /// Returns `true` if a node cannot start because its disk was found to be corrupted.
    pub(crate) fn is_lost(&self, id: NodeId) -> bool {
        self.nodes[node_index(id)].corruption == DiskCorruption::Detected
    }

    /// Marks a random fault as active, and schedules its end if `duration` (in nanoseconds) is
    /// given. `baseline` is the starting value from which the fault's effect is measured when it
    /// ends.
    fn record_fault_start(
        &mut self,
        id: NodeId,
        fault: RandomFault,
        baseline: u64,
        duration: Option<u64>,
        description: String,
    ) {
        self.log(|| description.clone());
        self.nodes[node_index(id)].active_faults[fault as usize] = Some(baseline);
        self.fault_events.push(FaultEvent {
            node: id,
            fault,
            change: FaultChange::Started(description),
        });
        if let Some(duration) = duration {
            self.queue.push(self.now + duration, Event::EndRandomFault { node: id, fault });
        }
    }

    pub(super) fn record_fault_end(
        &mut self,
        id: NodeId,
        fault: RandomFault,
        took_effect: bool,
        observed: String,
    ) {
        self.nodes[node_index(id)].active_faults[fault as usize] = None;
        self.fault_events.push(FaultEvent {
            node: id,
            fault,
            change: FaultChange::Ended(took_effect, observed),
        });
    }

    /// Ends a random fault on a node, if it is active, and records its effect.
    pub(super) fn end_random_fault(&mut self, id: NodeId, fault: RandomFault) {
        let node = &mut self.nodes[node_index(id)];
        let Some(baseline) = node.active_faults[fault as usize] else { return };
        let (took_effect, observed) = match fault {
            RandomFault::Pause => {
                node.busy_until = self.now;
                let deferred = node.deferred - baseline;
                (deferred > 0, format!("{deferred} inputs waited"))
            }
            RandomFault::ClockJump => (false, String::new()),
            RandomFault::ClockStrobe => {
                let reading = node.clock.read(self.now).as_nanos() as u64;
                let gained = reading.wrapping_sub(self.now).wrapping_sub(baseline) as i64;
                let gained_ms = gained / MILLISECOND as i64;
                (gained_ms != 0, format!("the clock gained {gained_ms} ms"))
            }
            RandomFault::SlowCpu => {
                node.step_ns = 0;
                let deferred = node.deferred - baseline;
                (deferred > 0, format!("{deferred} inputs waited"))
            }
            RandomFault::FsyncFailure => {
                let down_ms = (self.now - baseline) / MILLISECOND;
                (true, format!("the node was down for {down_ms} ms"))
            }
            RandomFault::FullDisk => (baseline > 0, format!("{baseline} writes failed")),
            RandomFault::BitRot => (true, "the node never came back".to_owned()),
        };
        self.record_fault_end(id, fault, took_effect, observed);
    }

    /// Switches to the fault-free environment: ends all random faults except bit rot, and starts
    /// the nodes that are waiting for a restart.
    ///
    /// # Errors
    /// See [`World::start`].
    pub(crate) fn heal_environment(&mut self) -> Result<(), InvariantViolation> {
        self.environment = Environment::FAULT_FREE;
        for id in self.ids() {
            self.nodes[node_index(id)].fsync_fails = false;
            for fault in RandomFault::ALL.into_iter().filter(|fault| *fault != RandomFault::BitRot)
            {
                self.end_random_fault(id, fault);
            }
            if self.nodes[node_index(id)].restart_at.is_some() {
                self.start(id)?;
            }
        }
        Ok(())
    }

    /// Ends all bit-rot faults, recording that their nodes never came back.
    pub(crate) fn end_bit_rot(&mut self) {
        for id in self.ids() {
            self.end_random_fault(id, RandomFault::BitRot);
        }
    }

    /// Reschedules a node's timers after its clock has jumped or changed its rate.
    pub(super) fn reschedule_timers(&mut self, id: NodeId) {
        let node = &mut self.nodes[node_index(id)];
        let (clock, incarnation) = (node.clock, node.incarnations);
        let Some(running) = &mut node.running else { return };
        for (timer, state) in &mut running.timers {
            let Some(deadline) = state.deadline else { continue };
            let at = clock.time_of(deadline).max(self.now);
            if state.queued.is_none_or(|queued| queued > at) {
                state.queued = Some(at);
                self.queue.push(at, Event::Timer { node: id, incarnation, timer: *timer });
            }
        }
    }
}
