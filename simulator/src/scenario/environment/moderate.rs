//! Limits an environment to conditions under which a cluster still serves its clients.
//!
//! Each fault of a generated environment is survivable, but together they often are not: a round
//! trip takes longer than a client waits, or some node of every quorum is always down. Unlike a
//! scheduled fault, they last throughout the run.

use std::time::Duration;

use rashomon_harness::internal::operation::entry::nanoseconds;

use super::distributions::{Chance, Latency};
use super::{Environment, MICROSECOND, MILLISECOND};
use crate::faults::random_faults::{RandomFault, RandomFaults};

/// The highest probability that one of the messages to all nodes is lost, in units of 1/10,000.
const LOSS_MAX: u16 = 2_000;
/// The same for a held message.
const HOLDING_MAX: u16 = 1_250;
/// The same for a power loss, if every node syncs once.
const POWER_LOSS_MAX: u16 = 1_000;
/// The highest mean number of nodes that random faults keep from serving, in hundredths.
const DISTURBED_NODES_MAX: u64 = 50;

impl Environment {
    /// Returns the environment with its faults weakened for a run of `nodes` nodes that lasts
    /// `time_limit`. A message or an fsync then usually takes at most `delay_max`.
    pub(crate) fn moderated(
        mut self,
        nodes: u16,
        time_limit: Duration,
        delay_max: Duration,
    ) -> Self {
        let delay_max = nanoseconds(delay_max);
        // A quorum can do without the slowest links.
        let slowest_link = 2 * delay_max;
        self.latency = scaled_down(self.latency, delay_max);
        self.fsync = scaled_down(self.fsync, delay_max);
        let uneven_max = slowest_link / (self.latency.least + self.latency.spread).max(1);
        self.uneven = self.uneven.min(u32::try_from(uneven_max).unwrap_or(u32::MAX)).max(1);
        // A smaller cluster has fewer nodes to spare, so it tolerates no more per node.
        let per_node = |chance: u16| Chance::in_10_000(chance / nodes.max(5));
        self.loss = self.loss.min(per_node(LOSS_MAX));
        self.holding = self.holding.min(per_node(HOLDING_MAX));
        self.power_loss = self.power_loss.min(per_node(POWER_LOSS_MAX));
        for fault in RandomFault::ALL {
            // One occurrence must not take up most of a short run.
            if 4 * mean_disturbance(fault) > time_limit {
                self.every.set(fault, None);
            }
        }
        self.every = spaced_out(self.every, nodes);
        self
    }
}

/// Scales `latency` in whole microseconds, so that its range ends by `most` nanoseconds.
fn scaled_down(latency: Latency, most: u64) -> Latency {
    let end = (latency.least + latency.spread).max(most);
    let scale = |time: u64| time * most / end / MICROSECOND * MICROSECOND;
    Latency { least: scale(latency.least), spread: scale(latency.spread) }
}

/// Lengthens all intervals by the same factor, until [`DISTURBED_NODES_MAX`] holds.
fn spaced_out(mut faults: RandomFaults, nodes: u16) -> RandomFaults {
    let disturbed_nodes = |fault: RandomFault| {
        let interval = faults.interval(fault)?;
        Some(100 * u64::from(nodes) * nanoseconds(mean_disturbance(fault)) / interval)
    };
    let total: u64 = RandomFault::ALL.into_iter().filter_map(disturbed_nodes).sum();
    if total > DISTURBED_NODES_MAX {
        for fault in RandomFault::ALL {
            let longer =
                |interval: u64| interval / MILLISECOND * total / DISTURBED_NODES_MAX * MILLISECOND;
            faults.set(fault, faults.interval(fault).map(longer));
        }
    }
    faults
}

/// Returns roughly how long one occurrence of `fault` keeps a node from serving.
fn mean_disturbance(fault: RandomFault) -> Duration {
    Duration::from_millis(match fault {
        // The simulator corrupts only a minority of the nodes.
        RandomFault::ClockStrobe | RandomFault::BitRot => 0,
        RandomFault::ClockJump => 200,
        RandomFault::Pause => 600,
        RandomFault::FsyncFailure => 800,
        RandomFault::SlowCpu => 1_600,
        RandomFault::FullDisk => 2_500,
    })
}
