//! Searches for a valid transaction order when the version order of some keys is unknown.
//!
//! The search replays the history event by event. Executing a write assumes that the remaining
//! writes to its key come later; if that contradicts the known order, another event goes first.
//! This finds a valid order in almost all cases where one exists. If no event can run, the search
//! picks two writes and tries both orders. The problem is NP-complete (Papadimitriou, JACM 1979),
//! so the search may exceed its limits.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use super::greedy_replay::replay_greedily;
use super::time_estimates::{self, SortedGraph, TimeInterval};
use crate::linearizability::{Budget, Resource};
use crate::transactions::graph::dependency_graph::{
    DependencyGraph, EdgeReason, VersionOrderEvidence,
};
use crate::transactions::graph::graph_algorithms::{topological_sort, topological_sort_preferring};
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::graph::reachability::{TransactionChains, VectorClocks};
use crate::transactions::graph::saturation::{Checkpoint, CycleFound, DependencyInference};
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};
use crate::transactions::versions::version_groups::VersionGroups;
use crate::transactions::{Isolation, Limit, Options, Order};

/// The result of the search for one isolation level.
#[derive(Debug)]
pub(crate) enum SearchOutcome {
    /// The level holds, as this order of snapshot and commit events proves.
    Holds(Vec<u32>),
    /// The level is violated: these edges, together with the known dependencies, form a cycle.
    Violated(Vec<(u32, u32, EdgeReason)>),
    /// The transactions in this range violate the level by themselves. The edges refer to the
    /// history [restricted to](IndexedHistory::restricted_to) them.
    ViolatedWithin(Range<u32>, Vec<(u32, u32, EdgeReason)>),
    /// The search reached a step, time or memory limit.
    Unknown(StopReason),
}

/// The reason why the check of a level stopped undecided. This wraps the public [`Limit`], which
/// has no variant for a deadline and cannot gain one without breaking callers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StopReason {
    Limit(Limit),
    Budget(Resource),
    /// The level cannot change the verdict, and used up its share of the steps or the memory.
    Share,
}

impl From<Resource> for StopReason {
    fn from(resource: Resource) -> Self {
        StopReason::Budget(resource)
    }
}

impl StopReason {
    /// Checks that `needed` bytes are within the limit of `options`.
    pub(crate) fn check_memory(needed: usize, options: &Options) -> Result<(), StopReason> {
        let allowed = options.memory;
        if needed > allowed {
            Err(StopReason::Limit(Limit::Memory { needed, allowed }))
        } else {
            Ok(())
        }
    }
}

/// Searches for a transaction order that satisfies the isolation level of the dependency graph
/// `dependencies`. `suspects` are transactions near which a violation is likely, as indexes into
/// the history.
pub(crate) fn search_for_order(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
    suspects: &[u32],
    options: &Options,
    budget: &Budget,
) -> SearchOutcome {
    let out = JaggedArray::new(dependencies.nodes as usize, dependencies.edges.iter().copied());
    let sorted = topological_sort(&out, dependencies.nodes);
    if sorted.len() < dependencies.nodes as usize {
        return SearchOutcome::Violated(Vec::new());
    }
    if dependencies.unordered_keys.is_empty() {
        let mut order = sorted;
        order.retain(|node| *node < dependencies.layout.event_count());
        return SearchOutcome::Holds(order);
    }
    if let Some(order) = replay_greedily(indexed, dependencies.layout, &out, &sorted, budget) {
        return SearchOutcome::Holds(order);
    }
    // Without session or real-time edges, the vector clocks used below need quadratic memory. So
    // first try a cheap replay in invocation order: the level does not require that order, but it
    // is often close to a valid one.
    if dependencies.layout.level.order == Order::Free {
        let recorded = topological_sort_preferring(
            dependencies.edges.iter().copied(),
            dependencies.nodes,
            &dependencies.events_in_invocation_order(indexed),
        );
        let budget = &budget.for_object(indexed.total_size());
        if let Some(order) = replay_greedily(indexed, dependencies.layout, &out, &recorded, budget)
        {
            return SearchOutcome::Holds(order);
        }
    }
    // Without real-time order, the vector clocks of the whole history can need quadratic memory.
    // Most violations involve only nearby transactions, so look for one near the suspects first.
    let level = dependencies.layout.level;
    let windows =
        if level.order == Order::RealTime { Vec::new() } else { windows_around(indexed, suspects) };
    for Window { range, part } in &windows {
        let dependencies = DependencyGraph::new(part, level, false);
        if let SearchOutcome::Violated(derived) =
            search_for_order(part, &dependencies, &[], &WINDOW_LIMITS, budget)
        {
            return SearchOutcome::ViolatedWithin(range.clone(), derived);
        }
    }
    let graph = SortedGraph { layout: dependencies.layout, out: &out, sorted: &sorted };
    let chains = TransactionChains::new(indexed, graph);
    if dependencies.layout.level.order != Order::RealTime
        && let Some(order) = search_with_estimated_times(
            indexed,
            dependencies,
            graph,
            &chains,
            &windows,
            options,
            budget,
        )
    {
        return SearchOutcome::Holds(order);
    }
    search_by_inference_and_backtracking(indexed, dependencies, chains, options, budget)
}

/// How many transactions before and after a suspect belong to its window. Each size is tried in turn.
pub(crate) const WINDOW_RADII: [u32; 2] = [64, 256];
/// The limits of the search in one window. They are small enough to ignore those of the caller.
const WINDOW_LIMITS: Options =
    Options { up_to: Isolation::Serializable, steps: 1_000_000, memory: 8 << 20 };

/// Consecutive transactions of a history. Removing transactions never creates a violation, so if a
/// window has no valid order, neither has the history.
struct Window<'a> {
    range: Range<u32>,
    part: IndexedHistory<'a>,
}

/// Returns the windows around `suspects` that are much smaller than the history, smallest first.
fn windows_around<'a>(indexed: &IndexedHistory<'a>, suspects: &[u32]) -> Vec<Window<'a>> {
    let count = indexed.txn_count() as u32;
    let window = |radius: u32, suspect: &u32| {
        let centre = indexed.txns.partition_point(|txn| txn < suspect) as u32;
        let range = centre.saturating_sub(radius)..count.min(centre + radius);
        Window { part: indexed.restricted_to(&Vec::from_iter(range.clone()), false), range }
    };
    let radii = WINDOW_RADII.into_iter().filter(|radius| 4 * radius < count);
    radii.flat_map(|radius| suspects.iter().map(move |suspect| window(radius, suspect))).collect()
}

/// How much earlier than recorded a transaction may start, in average transaction durations. The
/// search with estimated times tries each value in turn.
const START_TIME_SLACKS: [u32; 2] = [0, 8];
/// Factor for the step limit of one search with estimated transaction times. The limit is this
/// factor times the size of the history times the number of vector clock entries. If a search needs
/// more steps, the estimates are probably wrong.
const STEPS_PER_ESTIMATE: u64 = 32;

/// Searches for a valid order that also respects [estimated transaction times](time_estimates),
/// which make the search cheaper. `exact` partitions the transactions into chains without using
/// estimates. Gives up if the estimates need more than twice as many chains, and so vector clock
/// entries. Estimates are skipped if they fail in one of the `windows`, or need more than that
/// window's share of the steps.
fn search_with_estimated_times(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
    graph: SortedGraph<'_>,
    exact: &TransactionChains,
    windows: &[Window<'_>],
    options: &Options,
    budget: &Budget,
) -> Option<Vec<u32>> {
    for slack in START_TIME_SLACKS {
        let Some(intervals) = time_estimates::estimate_intervals(indexed, graph, slack) else {
            continue;
        };
        let chains = chains_of_writers(indexed, &intervals);
        if chains.count > 2 * exact.count {
            break;
        }
        let fails = |Window { range, part }: &Window<'_>| {
            let intervals = &intervals[range.start as usize..range.end as usize];
            let mut timed = DependencyGraph::new(part, dependencies.layout.level, false);
            timed.add_real_time_edges(intervals);
            let chains = chains_of_writers(part, intervals);
            let share = options.steps / indexed.total_size() as u64 * part.total_size() as u64;
            let limits = Options { steps: share.min(WINDOW_LIMITS.steps), ..WINDOW_LIMITS };
            match search_by_inference_and_backtracking(part, &timed, chains, &limits, budget) {
                SearchOutcome::Holds(_) => false,
                SearchOutcome::Unknown(_) => share == limits.steps,
                SearchOutcome::Violated(_) | SearchOutcome::ViolatedWithin(..) => true,
            }
        };
        if windows.iter().any(fails) {
            continue;
        }
        let mut timed = dependencies.clone();
        timed.add_real_time_edges(&intervals);
        let steps = STEPS_PER_ESTIMATE * indexed.total_size() as u64 * chains.count as u64;
        let options = Options { steps: steps.min(options.steps), ..*options };
        match search_by_inference_and_backtracking(indexed, &timed, chains, &options, budget) {
            SearchOutcome::Holds(order) => return Some(order),
            SearchOutcome::Violated(_) | SearchOutcome::ViolatedWithin(..) => {}
            SearchOutcome::Unknown(_) => break,
        }
    }
    None
}

/// Partitions the transactions that write into chains by their estimated `intervals`. The intervals
/// of read-only transactions all overlap, so each would need a vector clock entry of its own.
fn chains_of_writers(
    indexed: &IndexedHistory<'_>,
    intervals: &[TimeInterval],
) -> TransactionChains {
    TransactionChains::from_intervals(intervals, |txn| !indexed.writes.row(*txn).is_empty())
}

/// Decides whether a valid order exists, by inferring dependency edges and backtracking over the
/// unknown write orders.
fn search_by_inference_and_backtracking(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
    chains: TransactionChains,
    options: &Options,
    budget: &Budget,
) -> SearchOutcome {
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
