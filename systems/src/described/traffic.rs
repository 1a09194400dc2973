//! Observes requests to external nodes, to determine whether a fault took effect.
//!
//! A fault command can succeed without having any effect. A fault therefore counts as effective
//! only if the requests to some node failed or stalled significantly more often during the fault
//! than without faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rashomon_harness::operation::Operation;
use rashomon_harness::retry::Attempt;
use rashomon_harness::system::BoxFuture;
use rashomon_harness::workload;
use rashomon_nemesis::Node;

use crate::api::{Connection, Endpoint};

/// A request counts as stalled once it has been pending this long, which is half of the default
/// operation timeout.
const STALL_THRESHOLD: Duration = Duration::from_millis(500);

/// Statistics on the requests of all clients. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(super) struct Traffic(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    pending: BTreeMap<u64, (Node, Instant)>,
    next_request: u64,
    /// Counts of the requests that ran while no fault was active.
    baseline: BTreeMap<Node, Counts>,
    /// The time at which the last fault was healed. Requests sent before then do not count as
    /// fault-free.
    healed_at: Option<Instant>,
    /// The request counts of each active fault, by fault id.
    windows: BTreeMap<u64, Window>,
    /// The nodes at which a request has failed since the last call of [`Traffic::take_failing`].
    failing: BTreeSet<Node>,
}

#[derive(Debug)]
struct Window {
    began: Instant,
    counts: BTreeMap<Node, Counts>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    requests: u64,
    /// Number of requests that failed or stalled.
    disturbed: u64,
}

impl Counts {
    fn add(&mut self, is_disturbed: bool) {
        self.requests += 1;
        self.disturbed += u64::from(is_disturbed);
    }

    /// Whether significantly more requests failed or stalled than the fault-free `baseline`
    /// predicts.
    fn exceeds(self, baseline: Counts) -> bool {
        if baseline.disturbed == 0 {
            return self.disturbed > 0;
        }
        let expected = (self.requests * baseline.disturbed) as f64 / baseline.requests as f64;
        self.disturbed as f64 > expected + 3.0 * expected.sqrt() + 1.0
    }
}

impl Traffic {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a connection whose requests are counted.
    pub(super) fn observe(&self, connection: Box<dyn Connection>) -> Box<dyn Connection> {
        Box::new(Observed { connection, traffic: self.clone() })
    }

    /// Starts counting the requests that are made while `fault` is active.
    pub(super) fn begin(&self, fault: u64) {
        let window = Window { began: Instant::now(), counts: BTreeMap::new() };
        self.state().windows.insert(fault, window);
    }

    /// Stops counting requests for `fault`, which was healed.
    pub(super) fn end(&self, fault: u64) {
        let mut state = self.state();
        state.windows.remove(&fault);
        state.healed_at = Some(Instant::now());
    }

    /// Describes the requests that failed or stalled during the active `fault`. Returns `None` if
    /// they are no more frequent than without faults.
    pub(super) fn effect(&self, fault: u64) -> Option<String> {
        let state = self.state();
        let window = state.windows.get(&fault)?;
        let mut counts = window.counts.clone();
        for (node, sent) in state.pending.values() {
            if window.began.max(*sent).elapsed() >= STALL_THRESHOLD {
                counts.entry(*node).or_default().add(true);
            }
        }
        let baseline = |node: &Node| state.baseline.get(node).copied().unwrap_or_default();
        let (node, counts) = counts.iter().find(|(node, counts)| counts.exceeds(baseline(node)))?;
        let Counts { requests, disturbed } = counts;
        Some(format!("{disturbed} of {requests} requests to {node} failed or stalled"))
    }

    /// Returns the nodes at which a request has failed since the last call.
    pub(super) fn take_failing(&self) -> BTreeSet<Node> {
        std::mem::take(&mut self.state().failing)
    }

    fn sent(&self, node: Node) -> u64 {
        let mut state = self.state();
        state.next_request += 1;
        let request = state.next_request;
        state.pending.insert(request, (node, Instant::now()));
        request
    }

    fn completed(&self, request: u64, has_failed: bool) {
        let state = &mut *self.state();
        let Some((node, sent)) = state.pending.remove(&request) else { return };
        for Window { began, counts } in state.windows.values_mut() {
            let has_stalled = sent.max(*began).elapsed() >= STALL_THRESHOLD;
            // Ignore the failure of a request that was sent before this fault began, because an
            // earlier fault may have caused it.
            counts.entry(node).or_default().add(has_stalled || has_failed && sent >= *began);
        }
        if state.windows.is_empty() && state.healed_at.is_none_or(|healed| sent >= healed) {
            state
                .baseline
                .entry(node)
                .or_default()
                .add(has_failed || sent.elapsed() >= STALL_THRESHOLD);
        }
        if has_failed {
            state.failing.insert(node);
        }
    }
}

struct Observed {
    connection: Box<dyn Connection>,
    traffic: Traffic,
}

impl Connection for Observed {
    fn responding_node(&self) -> Option<Node> {
        self.connection.responding_node()
    }

    fn begin(&mut self) {
        self.connection.begin();
    }

    fn send<'a>(
        &'a mut self,
        endpoint: Endpoint,
        operation: &'a Operation,
        timeout: Duration,
    ) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            let request = self.traffic.sent(endpoint.node);
            let attempt = self.connection.send(endpoint, operation, timeout).await;
            let has_failed = match &attempt {
                Attempt::Done(_) | Attempt::Elsewhere { leader: Some(_), .. } => false,
                // A rejection counts as a failure, except where a healthy store may reject too: for
                // custom operations, and for the operations below, which fail under contention.
                Attempt::Refused(_) => {
                    workload::ALL.iter().any(|it| it.functions.contains(&&*operation.f))
                        && !matches!(&*operation.f, "cas" | "txn" | "transfer" | "renew" | "revoke")
                }
                Attempt::Elsewhere { .. } | Attempt::Unsure(_) => true,
            };
            self.traffic.completed(request, has_failed);
            attempt
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the effect of a fault, given how many of 100 requests failed `before` it and how
    /// many `during` it.
    fn effect(before: u32, during: u32) -> Option<String> {
        let traffic = Traffic::default();
        let send = |failed: u32| {
            (0..100).for_each(|it| traffic.completed(traffic.sent(Node(1)), it < failed));
        };
        send(before);
        traffic.begin(1);
        send(during);
        traffic.effect(1)
    }

    #[test]
    fn only_failures_beyond_the_usual_ones_are_an_effect() {
        assert_eq!(effect(0, 0), None);
        assert_eq!(effect(0, 2).as_deref(), Some("2 of 100 requests to n1 failed or stalled"));
        assert_eq!(effect(20, 26), None);
        assert!(effect(20, 60).is_some());
        assert_eq!(effect(100, 100), None);
    }

    #[test]
    fn a_request_that_is_still_waiting_is_an_effect() {
        let traffic = Traffic::default();
        traffic.sent(Node(2));
        traffic.begin(1);
        std::thread::sleep(STALL_THRESHOLD);
        assert_eq!(traffic.effect(1).as_deref(), Some("1 of 1 requests to n2 failed or stalled"));
    }
}
