//! The wait for some nodes to accept a write before a deadline.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_nemesis::Node;

use crate::coordinator::machine::Run;
use crate::operation::entry::nanoseconds;

/// The number of writes that a node must have failed to accept, before it is given up.
pub(super) const MIN_ATTEMPTS: u32 = 3;
/// Interval at which nodes that have exited on purpose are restarted during the wait.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between progress messages during the wait.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The state of that wait. Times are in nanoseconds.
#[derive(Debug)]
pub(super) struct Demand {
    /// The time of its start. A write that was invoked earlier does not count.
    pub(super) since: u64,
    deadline: u64,
    /// The time since then for which the machine did not run the store.
    pub(super) stalled: u64,
    /// The time at which nodes that have exited are restarted next.
    next_restart: u64,
    next_report: u64,
    /// The nodes that have not accepted a write yet.
    pending: BTreeMap<Node, Failures>,
    pub(super) accepted: BTreeSet<Node>,
    /// The latest error, with the node to which that write was sent.
    pub(super) last_error: Option<(Node, String)>,
}

/// The writes that one node has failed to accept.
#[derive(Debug, Default)]
struct Failures {
    count: u32,
    /// Whether one of them has failed after the deadline.
    is_overdue: bool,
}

impl Demand {
    /// Gives `nodes` the time `allowed` after `since`. Exited nodes are first restarted after `grace`.
    pub(super) fn new(nodes: BTreeSet<Node>, since: u64, allowed: u64, grace: u64) -> Self {
        Demand {
            since,
            deadline: since.saturating_add(allowed),
            stalled: 0,
            next_restart: since.saturating_add(grace),
            next_report: since.saturating_add(nanoseconds(REPORT_INTERVAL)),
            pending: nodes.into_iter().map(|node| (node, Failures::default())).collect(),
            accepted: BTreeSet::new(),
            last_error: None,
        }
    }

    /// Handles the completion of a write that was sent to `node`, with its `error` if it was rejected.
    pub(super) fn on_answer(&mut self, node: Node, error: Option<String>, now: u64) {
        let Some(failures) = self.pending.get_mut(&node) else { return };
        if let Some(error) = error {
            failures.count += 1;
            failures.is_overdue = now >= self.deadline;
            self.last_error = Some((node, error));
        } else {
            self.pending.remove(&node);
            self.accepted.insert(node);
        }
    }

    /// Returns whether each node has accepted a write, or has had its time and its attempts.
    pub(super) fn is_over(&self) -> bool {
        self.pending.values().all(|failures| failures.is_overdue && failures.count >= MIN_ATTEMPTS)
    }

    /// Leaves the remaining nodes only their attempts.
    pub(super) fn shorten(&mut self, now: u64) {
        self.deadline = self.deadline.min(now);
    }

    pub(super) fn postpone(&mut self, stall: u64) {
        self.deadline = self.deadline.saturating_add(stall);
        self.stalled += stall;
        self.pending.values_mut().for_each(|failures| failures.is_overdue = false);
    }
}

impl Run {
    /// Sends the writes of the current demand that are due.
    pub(super) fn send_demanded_writes(&mut self) {
        let now = self.out.now;
        let may_reuse = !self.is_working();
        let Some(liveness) = &mut self.liveness else { return };
        let Some(demand) = &mut liveness.demand else { return };
        if now >= demand.next_restart {
            demand.next_restart = now + nanoseconds(RESTART_INTERVAL);
            self.faults.restart_exited_nodes(&mut self.out);
        }
        if now >= demand.next_report && now < demand.deadline {
            demand.next_report = now + nanoseconds(REPORT_INTERVAL);
            let nodes = self.names.names_of(&demand.pending.keys().copied().collect()).join(", ");
            let left = Duration::from_nanos(demand.deadline - now).as_secs_f64();
            self.out.print_progress(|| format!("waiting for a write at {nodes}, {left:.0} s left"));
        }
        for (&node, failures) in &demand.pending {
            match liveness.writers.ready_at(node) {
                Some(time) if time <= now => {
                    let update =
                        liveness.updates.next_update(if may_reuse { failures.count } else { 0 });
                    liveness.writers.write(node, update, &mut self.clients, &mut self.out);
                }
                time => liveness.wake = liveness.wake.min(time.unwrap_or(u64::MAX)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn a_node_gets_both_its_time_and_its_attempts() {
        for (failed_at, is_over) in [
            (&[10, 20, 30, 99][..], false),
            (&[200, 300], false),
            (&[10, 20, 100], true),
            (&[200, 300, 400], true),
        ] {
            let mut demand = Demand::new([Node(1)].into(), 0, 100, 0);
            for now in failed_at {
                demand.on_answer(Node(1), Some("timeout".into()), *now);
            }
            assert_eq!(demand.is_over(), is_over, "{failed_at:?}");
        }
    }
}
