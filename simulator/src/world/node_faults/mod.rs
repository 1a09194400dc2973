//! Node faults that the schedule injects and heals. Unscheduled faults are in `random_faults`.

#[cfg(test)]
mod tests;

use std::time::Duration;

use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::{FileFault, Node, NodeFault, Part, Percent};
use rashomon_stores::replica::{NodeId, Replica};
use rashomon_stores::witness::InvariantViolation;

use super::crashes::CrashCause;
use super::event::Event;
use super::outputs::WorldEvent;
use super::{DiskCorruption, World, node_index};
use crate::faults::random_faults::RandomFault;

/// Length of one pause-and-run cycle of a throttled node, in nanoseconds.
const THROTTLE_PERIOD: u64 = 100_000_000;

/// The scheduled faults that are active on a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct ScheduledFaults {
    /// Whether the node is paused until the schedule resumes it.
    pub(super) paused: bool,
    /// The node's share of CPU time, if it is throttled.
    throttle: Option<Percent>,
    /// Whether the node's memory allocations fail.
    pub(super) out_of_memory: bool,
    /// The clock's rate, as a percentage of the correct rate.
    clock_rate: Percent,
    /// Duration of each fast or slow phase of a strobing clock, in nanoseconds.
    strobe: Option<u64>,
    /// Generation counters of the slow-CPU and clock-strobe faults, which are driven by queued
    /// events. Each injection increments its counter, so that an earlier fault's events are ignored.
    throttle_generation: u64,
    strobe_generation: u64,
    /// Sum of the wall clock's backward jumps. Healing does not undo them.
    pub(super) wall_clock_lag: Duration,
    /// Extra duration of each fsync, in nanoseconds.
    pub(super) fsync_delay: u64,
    /// Whether the disk is full.
    pub(super) disk_full: bool,
    /// Whether the next fsync fails.
    pub(super) fsync_fails: bool,
    /// The resource whose failure stopped the node, if any: its memory or its disk.
    lacked_resource: Option<Part>,
}

impl Default for ScheduledFaults {
    fn default() -> Self {
        let (paused, out_of_memory) = (false, false);
        let (disk_full, fsync_fails) = (false, false);
        let (throttle, strobe, lacked_resource) = (None, None, None);
        let (clock_rate, fsync_delay) = (Percent::WHOLE, 0);
        ScheduledFaults {
            paused,
            throttle,
            out_of_memory,
            clock_rate,
            strobe,
            throttle_generation: 0,
            strobe_generation: 0,
            wall_clock_lag: Duration::ZERO,
            fsync_delay,
            disk_full,
            fsync_fails,
            lacked_resource,
        }
    }
}

impl<R: Replica, W> World<R, W> {
    /// Injects a fault. Returns `false` if the node is down.
    pub(crate) fn inject_node_fault(&mut self, id: NodeId, fault: NodeFault) -> bool {
        let now = self.now;
        let node = &mut self.nodes[node_index(id)];
        if node.running.is_none() {
            return false;
        }
        let ns = |by: Duration| u64::try_from(by.as_nanos()).unwrap_or(u64::MAX / 4);
        match fault {
            NodeFault::Pause => node.faults.paused = true,
            NodeFault::SlowCpu(share) => {
                node.faults.throttle = Some(share);
                node.faults.throttle_generation += 1;
                let generation = node.faults.throttle_generation;
                self.queue.push(now, Event::Throttle { node: id, generation });
            }
            NodeFault::Squeeze => node.faults.out_of_memory = true,
            NodeFault::ClockJump(jump) => match &mut node.running {
                Some(running) if jump.is_backward() => {
                    node.faults.wall_clock_lag += jump.size();
                    running.core.set_wall_clock_lag(node.faults.wall_clock_lag);
                }
                _ => node.clock.jump(now, ns(jump.size())),
            },
            NodeFault::ClockDrift(clock_rate) => {
                (node.faults.clock_rate, node.faults.strobe) = (clock_rate, None);
                node.clock.change_rate(now, rate_error_ppm(clock_rate));
            }
            NodeFault::ClockStrobe(by) => {
                node.faults.strobe = Some(ns(by).max(1));
                node.faults.strobe_generation += 1;
                let generation = node.faults.strobe_generation;
                self.queue.push(now, Event::StrobePhase { node: id, generation, slow: false });
            }
            NodeFault::Stall(by) => node.faults.fsync_delay = ns(by),
            NodeFault::FullDisk => node.faults.disk_full = true,
            NodeFault::FsyncFailure => node.faults.fsync_fails = true,
        }
        if fault.part() == Part::Clock {
            self.reschedule_timers(id);
        }
        true
    }

    /// Heals the faults of the component `part` (process, clock or disk) on every node, except
    /// those in `kept`. Restarts the nodes that the healed faults had stopped, and returns their
    /// number.
    ///
    /// # Errors
    /// See [`World::start`].
    pub(crate) fn heal_node_faults(
        &mut self,
        part: Part,
        kept: &KeptFaults,
    ) -> Result<u64, InvariantViolation> {
        let mut restarted = 0;
        for id in self.ids() {
            let now = self.now;
            let node = &mut self.nodes[node_index(id)];
            let is_kept = |fault| kept.contains(Node(id.0), fault);
            match part {
                Part::Process => {
                    node.faults.throttle.take_if(|share| !is_kept(NodeFault::SlowCpu(*share)));
                    node.faults.out_of_memory &= is_kept(NodeFault::Squeeze);
                    if !is_kept(NodeFault::Pause)
                        && std::mem::take(&mut node.faults.paused)
                        && !node.backlog.is_empty()
                    {
                        self.queue.push(node.busy_until.max(now), Event::Resume { node: id });
                    }
                }
                Part::Clock if is_kept(NodeFault::ClockDrift(Percent::WHOLE)) => {}
                Part::Clock => {
                    let was_strobing = node.faults.strobe.take().is_some();
                    if was_strobing || node.faults.clock_rate != Percent::WHOLE {
                        node.faults.clock_rate = Percent::WHOLE;
                        node.clock.change_rate(now, 0);
                        self.reschedule_timers(id);
                    }
                }
                Part::Disk => {
                    if !is_kept(NodeFault::Stall(Duration::ZERO)) {
                        node.faults.fsync_delay = 0;
                    }
                    node.faults.disk_full &= is_kept(NodeFault::FullDisk);
                    node.faults.fsync_fails &= is_kept(NodeFault::FsyncFailure);
                }
            }
            let lacked = &mut self.nodes[node_index(id)].faults.lacked_resource;
            let still_lacks = is_kept(NodeFault::Squeeze) || is_kept(NodeFault::FullDisk);
            if lacked.take_if(|resource| *resource == part && !still_lacks).is_some() {
                restarted += 1;
                self.start(id)?;
            }
        }
        Ok(restarted)
    }

    /// Starts the next pause-and-run cycle of a node with a slow-CPU fault.
    pub(super) fn start_throttle_cycle(&mut self, id: NodeId, generation: u64) {
        let node = &mut self.nodes[node_index(id)];
        let is_current = node.faults.throttle_generation == generation;
        let Some(share) = node.faults.throttle.filter(|_| is_current) else { return };
        let pause = THROTTLE_PERIOD / 100 * (100 - u64::from(share.get().min(100)));
        node.busy_until = node.busy_until.max(self.now + pause);
        self.queue.push(self.now + THROTTLE_PERIOD, Event::Throttle { node: id, generation });
    }

    /// Switches a strobing clock to its next slow or fast phase.
    pub(super) fn start_strobe_phase(&mut self, id: NodeId, generation: u64, slow: bool) {
        let node = &mut self.nodes[node_index(id)];
        let is_current = node.faults.strobe_generation == generation;
        let Some(phase) = node.faults.strobe.filter(|_| is_current) else { return };
        let clock_rate = if slow { 10 } else { 190 };
        node.clock.change_rate(self.now, (clock_rate - 100) * 10_000);
        self.queue.push(self.now + phase, Event::StrobePhase { node: id, generation, slow: !slow });
        self.reschedule_timers(id);
    }

    /// Applies a file fault to a node that is down. Returns `false` if the node is running or there
    /// is no data to apply it to. Corruption is detected at the next start.
    pub(crate) fn inject_file_fault(&mut self, id: NodeId, fault: FileFault) -> bool {
        let node = &mut self.nodes[node_index(id)];
        if node.running.is_some() {
            return false;
        }
        match fault {
            FileFault::Flip | FileFault::Truncate => {
                let has_records = node.disk.random_slot(&mut self.fault_rng).is_some();
                if has_records && node.corruption == DiskCorruption::Intact {
                    node.corruption = DiskCorruption::Undetected;
                }
                has_records
            }
            FileFault::Save => {
                node.disk.save_backup();
                true
            }
            FileFault::Rollback => {
                let is_restored = node.disk.restore_backup();
                if is_restored && node.corruption == DiskCorruption::Detected {
                    self.record_fault_end(
                        id,
                        RandomFault::BitRot,
                        true,
                        "what was saved was put back".to_owned(),
                    );
                }
                if is_restored {
                    self.nodes[node_index(id)].corruption = DiskCorruption::Intact;
                }
                is_restored
            }
        }
    }

    /// Stops a node that is out of memory or cannot sync its disk. It restarts when the fault
    /// heals.
    pub(super) fn stop_on_resource_failure(&mut self, id: NodeId, part: Part) -> WorldEvent<W> {
        let faults = &mut self.nodes[node_index(id)].faults;
        faults.lacked_resource = Some(part);
        let reason = match part {
            Part::Disk if faults.disk_full => "its disk is full",
            Part::Disk => "an fsync failed",
            Part::Process | Part::Clock => "it is out of memory",
        };
        self.stats.disk_failures += u64::from(part == Part::Disk);
        self.log_for(id, || format!("stops because {reason}"));
        self.crash_unscheduled(id, CrashCause::NoResource(reason));
        WorldEvent::Stopped(id)
    }
}

/// Converts a clock rate in per cent into its error in parts per million.
fn rate_error_ppm(clock_rate: Percent) -> i64 {
    (i64::from(clock_rate.get()) - 100) * 10_000
}
