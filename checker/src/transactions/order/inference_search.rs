//! Decides a level by inferring dependencies, and backtracking over the unknown write orders.
//!
//! The search replays the history event by event. Executing a write assumes that the remaining
//! writes to its key come later; if that contradicts the known order, another event goes first.
//! This finds a valid order in almost all cases where one exists. If no event can run, the search
//! picks two writes and tries both orders. Ambiguous reads are ignored.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::order_search::{SearchOutcome, StopReason};
use super::time_estimates::SortedGraph;
use crate::model::budget::Budget;
use crate::transactions::graph::dependency_graph::{
    DependencyGraph, EdgeReason, VersionOrderEvidence,
};
use crate::transactions::graph::reachability::{TransactionChains, VectorClocks};
use crate::transactions::graph::saturation::{Checkpoint, CycleFound, DependencyInference};
use crate::transactions::report::{Limit, Options};
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};
use crate::transactions::versions::version_groups::VersionGroups;

/// Decides whether a valid order exists, by inferring dependency edges and backtracking over the
/// unknown write orders.
pub(super) fn search_by_inference(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
    graph: SortedGraph<'_>,
    options: &Options,
    budget: &Budget,
) -> SearchOutcome {
    let chains = TransactionChains::new(indexed, graph);
    if let Err(stop) =
        StopReason::check_memory(VectorClocks::bytes(dependencies.nodes, &chains), options)
    {
        return SearchOutcome::Unknown(stop);
    }
    let groups = VersionGroups::new(indexed, &dependencies.unordered_keys, &chains);
    let mut saturation =
        DependencyInference::new(indexed, dependencies, chains, &groups, options, budget);
    let initial = saturation.infer_edges_from_history();
    backtrack_over_write_orders(saturation, initial, options)
}

/// A backtracking point: two versions in the order that is being tried, and the checkpoint to
/// restore if that order fails.
struct ChoicePoint {
    checkpoint: Checkpoint,
    tried: (u32, u32),
}

fn backtrack_over_write_orders(
    mut saturation: DependencyInference<'_>,
    initial: Result<(), CycleFound>,
    options: &Options,
) -> SearchOutcome {
    let mut choices: Vec<ChoicePoint> = Vec::new();
    let mut propagated = initial;
    loop {
        while propagated.is_err() {
            // The last write order that was tried led to a cycle. Undo it, and try the opposite
            // order.
            let Some(choice) = choices.pop() else {
                return SearchOutcome::Violated(saturation.derived);
            };
            if let Some(stop) = saturation.reached_limit() {
                return SearchOutcome::Unknown(stop);
            }
            saturation.undo_to(choice.checkpoint);
            let (first, second) = choice.tried;
            propagated = saturation
                .order_versions(second, first, VersionOrderEvidence::Contradiction)
                .and_then(|()| saturation.propagate_clocks());
        }
        saturation.charge_work(saturation.topological_index.len());
        if let Some(stop) = saturation.reached_limit() {
            return SearchOutcome::Unknown(stop);
        }
        let checkpoint = saturation.checkpoint();
        let run = ReplayAttempt::new(&saturation).replay_all_events(&mut saturation);
        let rejected = match (run, saturation.interrupted) {
            // A time, step or memory limit interrupted inference, so the latest assumptions about
            // write order were not checked for cycles. The result is therefore unknown.
            (_, Some(stop)) => return SearchOutcome::Unknown(stop),
            (Ok(order), None) => return SearchOutcome::Holds(order),
            (Err(rejected), None) => rejected,
        };
        saturation.undo_to(checkpoint);
        saturation.has_run.fill(false);
        let is_unordered = |(one, other): &(u32, u32)| {
            !saturation.version_precedes(*one, *other) && !saturation.version_precedes(*other, *one)
        };
        let Some((first, second)) = rejected.into_iter().find(is_unordered) else {
            return SearchOutcome::Unknown(StopReason::Limit(Limit::Steps(
                options.steps.min(saturation.steps),
            )));
        };
        // The replay could not order `first` before `second`, so try the opposite.
        choices.push(ChoicePoint { checkpoint, tried: (second, first) });
        propagated = saturation
            .order_versions(second, first, VersionOrderEvidence::Contradiction)
            .and_then(|()| saturation.propagate_clocks());
    }
}

/// One greedy attempt to execute all transactions in an order that respects the known dependencies.
struct ReplayAttempt {
    /// For each node, the number of predecessors that have not run yet. `ran` holds the step at
    /// which each node ran.
    in_degree: Vec<u32>,
    ran: Vec<u32>,
    /// For each key and each transaction chain that writes to it, the number of that chain's
    /// versions that the replay has written.
    written: Vec<Vec<u32>>,
    /// For each key with an unknown version order, the last version written.
    current: Vec<u32>,
    /// For each key, the events whose writes were postponed. They are retried after the next write
    /// to the key.
    waiting: Vec<Vec<u32>>,
    ready: BinaryHeap<Reverse<(u32, u32)>>,
}

impl ReplayAttempt {
    fn new(saturation: &DependencyInference<'_>) -> Self {
        let nodes = saturation.topological_index.len();
        let mut in_degree = vec![0u32; nodes];
        for node in 0..nodes as u32 {
            for next in saturation.out.row(node) {
                in_degree[*next as usize] += 1;
            }
        }
        for (_, to, _) in &saturation.derived[saturation.certain..] {
            in_degree[*to as usize] += 1;
        }
        let keys = saturation.indexed.known.len();
        let ready = (0..nodes as u32).filter(|node| in_degree[*node as usize] == 0);
        ReplayAttempt {
            ready: ready
                .map(|node| Reverse((saturation.topological_index[node as usize], node)))
                .collect(),
            in_degree,
            ran: vec![NONE; nodes],
            written: (0..keys as u32)
                .map(|key| vec![0; saturation.groups.of_key(key).len()])
                .collect(),
            current: vec![NONE; keys],
            waiting: vec![Vec::new(); keys],
        }
    }

    /// Executes all events and returns their order. If the replay gets stuck, returns the pairs of
    /// versions whose assumed order led to a contradiction.
    fn replay_all_events(
        mut self,
        saturation: &mut DependencyInference<'_>,
    ) -> Result<Vec<u32>, Vec<(u32, u32)>> {
        let mut order = Vec::with_capacity(saturation.layout.event_count() as usize);
        let mut rejected = Vec::new();
        let mut time = 0;
        while let Some(Reverse((_, node))) = self.ready.pop() {
            if self.in_degree[node as usize] > 0 || self.ran[node as usize] != NONE {
                continue;
            }
            saturation.charge_work(1);
            if saturation.reached_limit().is_some() {
                break;
            }
            if let Some(txn) = saturation.layout.txn_of(node) {
                let writes_here = match saturation.layout.snapshot_sees_overwritten_writes() {
                    true => node == saturation.layout.snapshot_event(txn),
                    false => saturation.layout.is_commit_event(node),
                };
                if writes_here && let Err(mut pairs) = self.execute_writes(saturation, txn) {
                    if pairs.is_empty() {
                        continue;
                    }
                    for version in saturation.indexed.writes.row(txn) {
                        self.waiting[saturation.indexed.key[*version as usize] as usize].push(node);
                    }
                    rejected.append(&mut pairs);
                    continue;
                }
                order.push(node);
            }
            self.ran[node as usize] = time;
            saturation.has_run[node as usize] = true;
            time += 1;
            let derived: Vec<u32> = saturation.inferred_successors(node).collect();
            for next in saturation.out.row(node).iter().chain(&derived) {
                self.in_degree[*next as usize] -= 1;
                if self.in_degree[*next as usize] == 0 {
                    self.ready.push(Reverse((saturation.topological_index[*next as usize], *next)));
                }
            }
        }
        if order.len() == saturation.layout.event_count() as usize {
            Ok(order)
        } else {
            Err(rejected)
        }
    }

    /// Executes the writes of `txn`. On failure, returns the pairs of versions whose assumed order
    /// led to a contradiction. That list is empty if `txn` only has to wait for newly inferred
    /// predecessors.
    fn execute_writes(
        &mut self,
        saturation: &mut DependencyInference<'_>,
        txn: u32,
    ) -> Result<(), Vec<(u32, u32)>> {
        let indexed = saturation.indexed;
        let node = match saturation.layout.snapshot_sees_overwritten_writes() {
            true => saturation.layout.snapshot_event(txn),
            false => saturation.layout.commit_event(txn),
        };
        let key = |version: u32| indexed.key[version as usize] as usize;
        let mut before = Vec::new();
        for version in indexed.writes.row(txn) {
            let current = self.current[key(*version)];
            if current != NONE && !saturation.version_precedes(current, *version) {
                before.push((current, *version));
            }
        }
        self.assume_version_order(saturation, before)?;
        if self.in_degree[node as usize] > 0 {
            return Err(Vec::new());
        }
        let latest = saturation.topological_index[node as usize]
            .saturating_add(saturation.conflict_search_distance());
        let mut after = Vec::new();
        for version in indexed.writes.row(txn) {
            let groups = saturation.groups.of_key(key(*version) as u32).iter();
            for (group, written) in groups.zip(&self.written[key(*version)]) {
                let Some((_, next)) = saturation.groups.versions_of(*group).get(*written as usize)
                else {
                    continue;
                };
                let begin = saturation.layout.snapshot_event(indexed.writer[*next as usize]);
                let is_near =
                    next != version && saturation.topological_index[begin as usize] <= latest;
                if is_near && !saturation.version_precedes(*version, *next) {
                    after.push((*version, *next));
                }
            }
        }
        self.assume_version_order(saturation, after)?;
        for version in indexed.writes.row(txn) {
            let groups = saturation.groups.of_key(key(*version) as u32);
            if !groups.is_empty() {
                self.current[key(*version)] = *version;
            }
            for (group, written) in groups.iter().zip(&mut self.written[key(*version)]) {
                let next = saturation.groups.versions_of(*group).get(*written as usize);
                *written += u32::from(next.is_some_and(|(_, next)| next == version));
            }
            for node in self.waiting[key(*version)].drain(..) {
                self.ready.push(Reverse((saturation.topological_index[node as usize], node)));
            }
        }
        Ok(())
    }

    /// Assumes that the first version of each pair is written before the second. If this
    /// contradicts the known order, undoes the assumptions and returns the pairs as the error.
    fn assume_version_order(
        &mut self,
        saturation: &mut DependencyInference<'_>,
        pairs: Vec<(u32, u32)>,
    ) -> Result<(), Vec<(u32, u32)>> {
        if pairs.is_empty() {
            return Ok(());
        }
        let checkpoint = saturation.checkpoint();
        let add = |(old, new): &(u32, u32)| {
            saturation.order_versions(*old, *new, VersionOrderEvidence::Contradiction)
        };
        let added = pairs.iter().try_for_each(add);
        if added.and_then(|()| saturation.propagate_clocks()).is_err()
            || !self.add_inferred_edges_to_replay(saturation, checkpoint)
        {
            saturation.undo_to(checkpoint);
            return Err(pairs);
        }
        Ok(())
    }

    /// Makes the replay respect the edges inferred since `checkpoint`. Returns `false` if
    /// one of them contradicts the order of the events already executed.
    fn add_inferred_edges_to_replay(
        &mut self,
        saturation: &DependencyInference<'_>,
        checkpoint: Checkpoint,
    ) -> bool {
        let new = &saturation.derived[checkpoint.derived..];
        let agrees = |(from, to, _): &(u32, u32, EdgeReason)| {
            self.ran[*to as usize] == NONE || self.ran[*from as usize] < self.ran[*to as usize]
        };
        if !new.iter().all(agrees) {
            return false;
        }
        for (from, to, _) in new {
            self.in_degree[*to as usize] += u32::from(self.ran[*from as usize] == NONE);
        }
        true
    }
}
