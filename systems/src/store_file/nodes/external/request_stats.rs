//! Observes requests to external nodes, to determine whether a fault took effect.
//!
//! A fault command can succeed without having any effect. A fault therefore counts as effective
//! only if the requests to some node failed or stalled significantly more often during the fault
//! than without faults. A paused or stopped node must also have failed or stalled most of its
//! requests. One hiccup stalls many requests at once, so the disturbance must recur or last until the
//! fault ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::internal::client::connection::Connection;
use rashomon_harness::internal::workload;
use rashomon_harness::operation::Operation;
use rashomon_harness::system::BoxFuture;
use rashomon_nemesis::Node;

/// A request counts as stalled once it has been pending this long, which is half of the default
/// operation timeout.
const STALL_THRESHOLD: Duration = Duration::from_millis(500);

/// Minimum number of failed or stalled requests. Two are enough if they are at least 10% of all
/// requests.
const CONVINCING_COUNT: u64 = 5;

/// Statistics on the requests of all clients. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestStats(Arc<Mutex<StatsState>>);

#[derive(Debug, Default)]
struct StatsState {
    pending: BTreeMap<u64, (Node, Instant)>,
    next_request: u64,
    /// Counts of the requests that ran while no fault was active.
    baseline: BTreeMap<Node, RequestCounts>,
    /// The time at which the last fault was healed. Requests sent before then do not count as
    /// fault-free.
    healed_at: Option<Instant>,
    /// The request counts of each active fault, by fault id.
    windows: BTreeMap<u64, FaultWindow>,
    /// The nodes at which a request has failed since the last call of [`RequestStats::take_nodes_with_failures`].
    failing: BTreeSet<Node>,
}

#[derive(Debug)]
struct FaultWindow {
    began: Instant,
    /// The nodes that the fault has paused or stopped. If there are any, only their requests are
    /// evidence.
    stopped: BTreeSet<Node>,
    counts: BTreeMap<Node, RequestCounts>,
}

#[derive(Clone, Copy, Debug, Default)]
struct RequestCounts {
    requests: u64,
    /// Number of requests that failed or stalled.
    failed_or_stalled: u64,
    /// The time at which the first such request completed.
    first_disturbance: Option<Instant>,
    /// Whether another such request was sent after that time.
    is_persistent: bool,
}

impl RequestCounts {
    fn total(counts: &BTreeMap<Node, RequestCounts>) -> Self {
        RequestCounts {
            requests: counts.values().map(|it| it.requests).sum(),
            failed_or_stalled: counts.values().map(|it| it.failed_or_stalled).sum(),
            ..RequestCounts::default()
        }
    }

    fn count_request(&mut self, sent: Instant, is_disturbed: bool) {
        if is_disturbed {
            self.is_persistent |= self.first_disturbance.is_some_and(|first| first <= sent);
            self.first_disturbance.get_or_insert_with(Instant::now);
        }
        self.requests += 1;
        self.failed_or_stalled += u64::from(is_disturbed);
    }

    /// Whether significantly more requests failed or stalled than the fault-free `baseline`
    /// predicts.
    fn exceeds_baseline(self, baseline: RequestCounts) -> bool {
        let is_frequent = 10 * self.failed_or_stalled >= self.requests;
        if self.failed_or_stalled < if is_frequent { 2 } else { CONVINCING_COUNT } {
            return false;
        }
        if baseline.failed_or_stalled == 0 {
            return true;
        }
        let expected =
            (self.requests * baseline.failed_or_stalled) as f64 / baseline.requests as f64;
        self.failed_or_stalled as f64 > expected + 3.0 * expected.sqrt() + 1.0
    }
}

impl RequestStats {
    fn state(&self) -> MutexGuard<'_, StatsState> {
        self.0.lock()
    }

    /// Returns a connection whose requests are counted.
    pub(crate) fn count_requests_of(&self, connection: Box<dyn Connection>) -> Box<dyn Connection> {
        Box::new(CountingConnection { connection, traffic: self.clone() })
    }

    /// Starts counting the requests that are made while `fault` is active.
    pub(crate) fn on_fault_injected(&self, fault: u64) {
        self.on_nodes_stopped(fault, BTreeSet::new());
    }

    /// Starts the count for `fault` again, now that its command claims to have paused or stopped
    /// some nodes.
    pub(crate) fn on_nodes_stopped(&self, fault: u64, stopped: BTreeSet<Node>) {
        let window = FaultWindow { began: Instant::now(), stopped, counts: BTreeMap::new() };
        self.state().windows.insert(fault, window);
    }

    /// Stops counting requests for `fault`, which was healed.
    pub(crate) fn on_fault_healed(&self, fault: u64) {
        let mut state = self.state();
        state.windows.remove(&fault);
        state.healed_at = Some(Instant::now());
    }

    /// Describes the requests that failed or stalled during the active `fault`. Returns `None` if
    /// they are no more frequent than without faults. `is_ending` says that the fault is about to
    /// be healed.
    pub(crate) fn describe_fault_effect(&self, fault: u64, is_ending: bool) -> Option<String> {
        let state = self.state();
        let window = state.windows.get(&fault)?;
        let mut counts = window.counts.clone();
        for (node, sent) in state.pending.values() {
            if window.began.max(*sent).elapsed() >= STALL_THRESHOLD {
                let counts = counts.entry(*node).or_default();
                counts.count_request(*sent, true);
                counts.is_persistent |= is_ending;
            }
        }
        let baseline = |node: &Node| state.baseline.get(node).copied().unwrap_or_default();
        // A stopped leader also disturbs the requests to other nodes, which count towards the
        // minimum.
        let is_widespread = !window.stopped.is_empty()
            && RequestCounts::total(&counts)
                .exceeds_baseline(RequestCounts::total(&state.baseline));
        let is_evidence = |(node, counts): &(&Node, &RequestCounts)| {
            let is_silent =
                window.stopped.contains(node) && 2 * counts.failed_or_stalled >= counts.requests;
            (is_silent || window.stopped.is_empty())
                && counts.is_persistent
                && (is_widespread || counts.exceeds_baseline(baseline(node)))
        };
        let (node, counts) = counts.iter().find(is_evidence)?;
        let RequestCounts { requests, failed_or_stalled, .. } = counts;
        Some(format!("{failed_or_stalled} of {requests} requests to {node} failed or stalled"))
    }

    /// Returns the nodes at which a request has failed since the last call.
    pub(crate) fn take_nodes_with_failures(&self) -> BTreeSet<Node> {
        std::mem::take(&mut self.state().failing)
    }

    fn on_request_sent(&self, node: Node) -> u64 {
        let mut state = self.state();
        state.next_request += 1;
        let request = state.next_request;
        state.pending.insert(request, (node, Instant::now()));
        request
    }

    fn on_request_completed(&self, request: u64, has_failed: bool) {
        let state = &mut *self.state();
        let Some((node, sent)) = state.pending.remove(&request) else { return };
        for FaultWindow { began, counts, .. } in state.windows.values_mut() {
            let has_stalled = sent.max(*began).elapsed() >= STALL_THRESHOLD;
            // Ignore the failure of a request that was sent before this fault began, because an
            // earlier fault may have caused it.
            counts
                .entry(node)
                .or_default()
                .count_request(sent, has_stalled || has_failed && sent >= *began);
        }
        if state.windows.is_empty() && state.healed_at.is_none_or(|healed| sent >= healed) {
            state
                .baseline
                .entry(node)
                .or_default()
                .count_request(sent, has_failed || sent.elapsed() >= STALL_THRESHOLD);
        }
        if has_failed {
            state.failing.insert(node);
        }
    }
}

struct CountingConnection {
    connection: Box<dyn Connection>,
    traffic: RequestStats,
}

impl Connection for CountingConnection {
    fn wrapped(&mut self) -> Option<&mut dyn Connection> {
        Some(&mut *self.connection)
    }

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
            let request = self.traffic.on_request_sent(endpoint.node);
            let attempt = self.connection.send(endpoint, operation, timeout).await;
            let has_failed = match &attempt {
                Attempt::Done(_)
                | Attempt::Mismatch { .. }
                | Attempt::Elsewhere { leader: Some(_), .. } => false,
                // A rejection counts as a failure, except where a healthy store may reject too: for
                // custom operations, and for the operations below, which fail under contention.
                Attempt::Refused(_) => {
                    workload::ALL.iter().any(|it| it.functions.contains(&&*operation.f))
                        && !matches!(&*operation.f, "cas" | "txn" | "transfer" | "renew" | "revoke")
                }
                Attempt::Elsewhere { .. } | Attempt::Unsure(_) => true,
            };
            self.traffic.on_request_completed(request, has_failed);
            attempt
        })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    /// Returns the effect of a fault, given how many of 100 requests failed `before` it and how
    /// many `during` it.
    fn effect(before: u32, during: u32) -> Option<String> {
        let traffic = RequestStats::default();
        let send = |failed: u32| {
            (0..100).for_each(|it| {
                traffic.on_request_completed(traffic.on_request_sent(Node(1)), it < failed);
            });
        };
        send(before);
        traffic.on_fault_injected(1);
        send(during);
        traffic.describe_fault_effect(1, true)
    }

    #[test]
    fn a_fault_takes_effect_only_if_failures_exceed_the_baseline() {
        assert_eq!(effect(0, 0), None);
        assert_eq!(effect(0, 4), None);
        assert_eq!(effect(0, 5).as_deref(), Some("5 of 100 requests to n1 failed or stalled"));
        assert_eq!(effect(20, 26), None);
        assert!(effect(20, 60).is_some());
        assert_eq!(effect(100, 100), None);
    }

    #[test]
    fn one_hiccup_is_no_evidence_however_many_requests_it_disturbs() {
        let traffic = RequestStats::default();
        traffic.on_fault_injected(1);
        let requests: Vec<u64> = (0..20).map(|_| traffic.on_request_sent(Node(1))).collect();
        std::thread::sleep(STALL_THRESHOLD);
        assert_eq!(traffic.describe_fault_effect(1, false), None);
        requests.into_iter().for_each(|request| traffic.on_request_completed(request, false));
        assert_eq!(traffic.describe_fault_effect(1, true), None);
    }

    #[test]
    fn stalls_at_other_nodes_confirm_the_silence_of_a_paused_node() {
        let traffic = RequestStats::default();
        Node::first(3).for_each(|node| _ = traffic.on_request_sent(node));
        traffic.on_nodes_stopped(1, [Node(2)].into());
        std::thread::sleep(STALL_THRESHOLD);
        assert!(traffic.describe_fault_effect(1, true).is_some_and(|it| it.contains("to n2")));
    }

    #[test]
    fn a_pause_takes_effect_only_if_the_paused_node_stalls_most_of_several_requests() {
        let cases = [(1, 0, 2, false), (2, 0, 2, true), (2, 0, 3, false), (6, 7, 2, false)];
        let cases = cases.map(|(stalled, answered, paused, is_effective)| {
            let traffic = RequestStats::default();
            (0..stalled).for_each(|_| _ = traffic.on_request_sent(Node(2)));
            traffic.on_nodes_stopped(1, [Node(paused)].into());
            for _ in 0..answered {
                traffic.on_request_completed(traffic.on_request_sent(Node(2)), false);
            }
            (traffic, is_effective.then_some("2 of 2 requests to n2 failed or stalled"))
        });
        std::thread::sleep(STALL_THRESHOLD);
        for (traffic, expected) in cases {
            assert_eq!(traffic.describe_fault_effect(1, true).as_deref(), expected);
        }
    }
}
