//! Tracks the active faults of each node, so that they can be healed, or reapplied after a restart.

use std::fmt;
use std::ops::AddAssign;
use std::time::{Duration, Instant};

use super::InjectError;
use crate::inject::external_clock;
use crate::inject::network::Network;
use crate::inject::processes::process::NodeProcess;
use crate::language::fault::node_fault::Jump;
use crate::language::fault::node_fault::{KeptFaults, NodeFault, Part, Percent};
use crate::language::syntax::display_time;

/// The sums of a node's forward and backward clock jumps. They are kept apart, because on a
/// built-in node only the forward jumps also move the monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ClockOffset {
    ahead: Duration,
    back: Duration,
}

impl AddAssign<Jump> for ClockOffset {
    fn add_assign(&mut self, jump: Jump) {
        let sum = if jump.is_backward() { &mut self.back } else { &mut self.ahead };
        *sum = sum.saturating_add(jump.size());
    }
}

impl fmt::Display for ClockOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let direction = if self.back > self.ahead { "behind" } else { "ahead" };
        write!(f, "{} {direction}", display_time(self.ahead.abs_diff(self.back)))
    }
}

/// The active process, clock and disk faults of one node.
#[derive(Clone, Copy, Debug)]
pub(super) struct ActiveFaults {
    /// Time at which the process was paused.
    pub(super) paused: Option<Instant>,
    pub(super) throttle: Option<Percent>,
    pub(super) memory_limited: bool,
    /// Sum of all clock jumps. The offset remains after clock faults are healed.
    pub(super) clock_offset: ClockOffset,
    /// Whether the clock has jumped since clock faults were last healed.
    pub(super) has_jumped: bool,
    /// The clock's rate: a [`NodeFault::ClockDrift`] or a [`NodeFault::ClockStrobe`].
    pub(super) clock_rate: NodeFault,
    /// The factor by which the monotonic clock is sped up. It is never healed.
    #[cfg(target_os = "linux")]
    pub(super) timer_speed: Option<u16>,
    pub(super) sync_delay: Duration,
    pub(super) disk_full: bool,
    /// Whether the disk has ever been full or failed an fsync. Such a failure can make the node
    /// exit even after the fault is healed.
    pub(super) had_disk_failure: bool,
    /// Whether an fsync failure is pending, or has occurred and stopped the node.
    pub(super) fsync_fails: bool,
}

impl Default for ActiveFaults {
    fn default() -> Self {
        let (clock_offset, sync_delay) = (ClockOffset::default(), Duration::ZERO);
        let (paused, throttle, memory_limited) = (None, None, false);
        let (has_jumped, disk_full, fsync_fails, had_disk_failure) = (false, false, false, false);
        let clock_rate = NodeFault::ClockDrift(Percent::WHOLE);
        ActiveFaults {
            paused,
            throttle,
            memory_limited,
            clock_offset,
            has_jumped,
            clock_rate,
            #[cfg(target_os = "linux")]
            timer_speed: None,
            sync_delay,
            disk_full,
            fsync_fails,
            had_disk_failure,
        }
    }
}

/// The result of healing a node's process, clock or disk faults.
#[derive(Debug)]
pub(super) enum HealResult {
    /// No such fault was active.
    NotActive,
    /// The faults were healed. The string describes the result.
    Healed(String),
    /// The node had exited because of a fault and was restarted.
    Restarted,
}

impl ActiveFaults {
    /// Reapplies the active faults to a restarted process.
    pub(super) async fn apply_to<W: Network>(
        &self,
        process: &mut NodeProcess,
    ) -> Result<(), InjectError> {
        #[cfg(target_os = "linux")]
        if let Some(factor) = self.timer_speed {
            external_clock::change_clock(process, |clock| clock.speed_up_timers(factor)).await?;
        }
        let healthy = ActiveFaults::default();
        let ClockOffset { ahead, back } = self.clock_offset;
        let node_faults = [
            (!ahead.is_zero(), NodeFault::ClockJump(Jump::ahead(ahead))),
            (!back.is_zero(), NodeFault::ClockJump(Jump::back(back))),
            (self.clock_rate != healthy.clock_rate, self.clock_rate),
            (self.sync_delay != healthy.sync_delay, NodeFault::Stall(self.sync_delay)),
            // Only built-in nodes need the full-disk fault again. An external process has a real
            // disk, which stays full across restarts.
            (self.disk_full && W::HEARD, NodeFault::FullDisk),
        ];
        let throttle = self.throttle.map(NodeFault::SlowCpu);
        let node_faults =
            node_faults.into_iter().filter(|(is_active, _)| *is_active).map(|(_, it)| it);
        for node_fault in node_faults.chain(throttle) {
            inject_node_fault::<W>(process, node_fault, 0).await?;
        }
        Ok(())
    }

    /// Heals the node's faults in the category `part` (process, clock or disk), except those in
    /// `kept`. `is_down` is true if a fault has shut the node down.
    pub(super) async fn heal<W: Network>(
        &mut self,
        part: Part,
        kept: &KeptFaults,
        process: &mut NodeProcess,
        is_down: bool,
    ) -> Result<HealResult, InjectError> {
        let before = *self;
        let healthy = ActiveFaults::default();
        let node = process.node();
        let keeps = |fault| kept.contains(node, fault);
        match part {
            Part::Process => {
                let paused = self.paused.take_if(|_| !keeps(NodeFault::Pause));
                let throttle = self.throttle.take_if(|share| !keeps(NodeFault::SlowCpu(*share)));
                let memory_limited = self.memory_limited && !keeps(NodeFault::Squeeze);
                if paused.is_none() && throttle.is_none() && !memory_limited {
                    return Ok(HealResult::NotActive);
                }
                if memory_limited {
                    self.memory_limited = false;
                    process.lift_memory_limit()?;
                }
                if self.paused.is_none() {
                    process.unthrottle().await?;
                    if let Some(share) = self.throttle {
                        process.throttle(share)?;
                    }
                }
                if process.exited()?.is_none() {
                    return Ok(HealResult::Healed(match paused {
                        Some(since) => {
                            format!("was paused for {:.1} s", since.elapsed().as_secs_f64())
                        }
                        None => "CPU and memory limits removed".to_owned(),
                    }));
                }
                if memory_limited && !is_down {
                    self.restart::<W>(process).await
                } else {
                    Ok(HealResult::NotActive)
                }
            }
            Part::Clock => {
                self.has_jumped &= keeps(NodeFault::ClockJump(Jump::default()));
                if !keeps(before.clock_rate) {
                    self.clock_rate = healthy.clock_rate;
                }
                if before.clock_rate == self.clock_rate && before.has_jumped == self.has_jumped {
                    return Ok(HealResult::NotActive);
                }
                if before.clock_rate != self.clock_rate {
                    inject_node_fault::<W>(process, healthy.clock_rate, 0).await?;
                }
                if self.clock_rate != healthy.clock_rate {
                    return Ok(HealResult::Healed(format!("clock stays {}", before.clock_offset)));
                }
                let offset = match before.clock_offset {
                    ClockOffset { ahead, back } if ahead == back => String::new(),
                    offset => format!(", {offset}"),
                };
                Ok(HealResult::Healed(format!("clock runs at normal speed{offset}")))
            }
            Part::Disk => {
                if !keeps(NodeFault::Stall(before.sync_delay)) {
                    self.sync_delay = healthy.sync_delay;
                }
                let (stall_healed, failed) =
                    (before.sync_delay != self.sync_delay, before.disk_full || before.fsync_fails);
                if keeps(NodeFault::FullDisk) {
                    if !stall_healed {
                        return Ok(HealResult::NotActive);
                    }
                    inject_node_fault::<W>(process, NodeFault::Stall(self.sync_delay), 0).await?;
                    return Ok(HealResult::Healed("disk syncs are no longer delayed".to_owned()));
                }
                (self.disk_full, self.fsync_fails) = (healthy.disk_full, healthy.fsync_fails);
                self.had_disk_failure |= failed;
                if self.had_disk_failure && process.exited()?.is_some() && !is_down {
                    return self.restart::<W>(process).await;
                }
                if !stall_healed && !failed {
                    return Ok(HealResult::NotActive);
                }
                if W::HEARD {
                    inject_node_fault::<W>(process, NodeFault::Stall(self.sync_delay), 0).await?;
                    process.send_line("room").await?;
                }
                // A node whose last sync failed is about to exit.
                if failed && process.exits_soon().await? && !is_down {
                    return self.restart::<W>(process).await;
                }
                Ok(HealResult::Healed("disk works normally".to_owned()))
            }
        }
    }

    async fn restart<W: Network>(
        &self,
        process: &mut NodeProcess,
    ) -> Result<HealResult, InjectError> {
        process.restart().await?;
        self.apply_to::<W>(process).await?;
        Ok(HealResult::Restarted)
    }
}

/// Injects a fault into one process, and returns whether the process is running. `seed` drives the
/// fault's random choices.
pub(super) async fn inject_node_fault<W: Network>(
    process: &mut NodeProcess,
    node_fault: NodeFault,
    seed: u64,
) -> Result<bool, InjectError> {
    if !W::HEARD && node_fault.part() != Part::Process {
        return external_clock::inject(process, node_fault).await;
    }
    // Commands to built-in nodes give times in nanoseconds and rates in percent. Process faults
    // need no command.
    let line = match node_fault {
        NodeFault::Pause => return Ok(process.pause().await?),
        NodeFault::SlowCpu(share) => return Ok(process.throttle(share)?),
        NodeFault::Squeeze => return Ok(process.limit_memory()?),
        NodeFault::ClockJump(jump) if jump.is_backward() => {
            format!("rewind {}", jump.size().as_nanos())
        }
        NodeFault::ClockJump(jump) => format!("clock-jump {}", jump.ns),
        NodeFault::ClockDrift(rate) => format!("rate {}", rate.get()),
        NodeFault::ClockStrobe(period) => format!("clock-strobe {}", period.as_nanos()),
        NodeFault::Stall(by) => format!("stall {}", by.as_nanos()),
        NodeFault::FullDisk => "full-disk".to_owned(),
        NodeFault::FsyncFailure => format!("fsync-failure {seed}"),
    };
    Ok(process.send_line(&line).await?)
}
