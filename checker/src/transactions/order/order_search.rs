//! Searches for a valid transaction order when the version order of some keys is unknown, or some
//! reads are ambiguous.
//!
//! A greedy replay is tried first, and then the [`OrderSolver`]. Inference with vector clocks finds
//! the cycle that explains a violation, and takes over if the solver stalls on a history without
//! ambiguous reads. The problem is NP-complete (Papadimitriou, JACM 1979), so the search may exceed
//! its limits.

use std::ops::Range;

use super::greedy_replay::replay_greedily;
use super::inference_search::search_by_inference;
use super::time_estimates::SortedGraph;
use crate::model::budget::{Budget, Resource};
use crate::transactions::graph::dependency_graph::{DependencyGraph, EdgeReason};
use crate::transactions::graph::graph_algorithms::{topological_sort, topological_sort_preferring};
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::level::{Isolation, Level, Order};
use crate::transactions::report::{Limit, Options};
use crate::transactions::solver::OrderSolver;
use crate::transactions::versions::ambiguous_reads::Refutation;
use crate::transactions::versions::indexed_history::IndexedHistory;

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
    /// The level is violated, whichever versions the ambiguous reads saw.
    Refuted(Refutation),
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

/// What the searches for other levels have found out about the history.
#[derive(Debug, Default)]
pub(crate) struct SearchHints {
    /// Transactions near which a violation is likely, as indexes into the history.
    pub(crate) suspects: Vec<u32>,
    /// The latest draft of the [`OrderSolver`].
    draft: Vec<u32>,
    /// Whether the level that is being checked cannot change the verdict.
    pub(crate) is_optional: bool,
}

/// The solver's exact search is short for an optional level, or if inference can take over. It gets
/// a fraction of the step limit, and at most a fixed number of steps plus some for each transaction,
/// read and write.
const SHORT_SEARCH_DIVISOR: u64 = 8;
const SHORT_SEARCH_STEPS: u64 = 1_000_000;
const SHORT_SEARCH_STEPS_PER_OP: u64 = 64;

/// Maximum number of places at which a violation is sought in windows.
pub(crate) const MAX_SUSPECTS: usize = 4;

/// Searches for a transaction order that satisfies the isolation level of the dependency graph
/// `dependencies`. Below prefix consistency, some read of `indexed` must be ambiguous.
pub(crate) fn search_for_order(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
    hints: &mut SearchHints,
    options: &Options,
    budget: &Budget,
) -> SearchOutcome {
    let out = JaggedArray::new(dependencies.nodes as usize, dependencies.edges.iter().copied());
    let sorted = topological_sort(&out, dependencies.nodes);
    if sorted.len() < dependencies.nodes as usize {
        return SearchOutcome::Violated(Vec::new());
    }
    let graph = SortedGraph { layout: dependencies.layout, out: &out, sorted: &sorted };
    let is_ambiguous = !indexed.ambiguous_reads.is_empty();
    if !is_ambiguous && let Some(order) = order_without_search(indexed, dependencies, graph, budget)
    {
        return SearchOutcome::Holds(order);
    }
    // Most violations involve only nearby transactions, so look for one near the suspects first.
    let level = dependencies.layout.level;
    if level.order != Order::RealTime
        && let Some(violated) = search_windows(indexed, level, &hints.suspects, budget)
    {
        return violated;
    }
    if matches!(level.isolation, Isolation::ReadAtomic | Isolation::Causal)
        && hints.draft.is_empty()
        && let Some(order) = order_from_snapshots(indexed, level.order, hints, options, budget)
    {
        return SearchOutcome::Holds(order);
    }
    let mut solver = OrderSolver::new(indexed, dependencies, &mut hints.draft, options, budget);
    match solver.search_near_recorded_times(graph) {
        Ok(Some(order)) => return SearchOutcome::Holds(order),
        Ok(None) => {}
        Err(stop) => return SearchOutcome::Unknown(stop),
    }
    if let Some(violated) = search_windows(indexed, level, &solver.suspects, budget) {
        return violated;
    }
    if is_ambiguous && !hints.is_optional {
        return solver.search_exactly(options.steps);
    }
    let steps = (options.steps / SHORT_SEARCH_DIVISOR)
        .min(SHORT_SEARCH_STEPS + SHORT_SEARCH_STEPS_PER_OP * indexed.total_size() as u64);
    match solver.search_exactly(steps) {
        SearchOutcome::Unknown(_) if !is_ambiguous => {
            search_by_inference(indexed, dependencies, graph, options, budget)
        }
        outcome => outcome,
    }
}

/// Returns the order of the commits in a draft that satisfies prefix consistency, and so all weaker
/// levels. Such a draft is quicker to find, because it needs no choice of versions.
fn order_from_snapshots(
    indexed: &IndexedHistory<'_>,
    order: Order,
    hints: &mut SearchHints,
    options: &Options,
    budget: &Budget,
) -> Option<Vec<u32>> {
    let level = Level::new(Isolation::PrefixConsistency, order);
    let dependencies = DependencyGraph::new(indexed, level, false);
    let (layout, nodes) = (dependencies.layout, dependencies.nodes);
    let out = JaggedArray::new(nodes as usize, dependencies.edges.iter().copied());
    let sorted =
        Some(topological_sort(&out, nodes)).filter(|sorted| sorted.len() == nodes as usize)?;
    let graph = SortedGraph { layout, out: &out, sorted: &sorted };
    let mut solver = OrderSolver::new(indexed, &dependencies, &mut hints.draft, options, budget);
    let events = solver.search_near_recorded_times(graph).ok()??;
    let commits = events.into_iter().filter(|event| layout.is_commit_event(*event));
    Some(commits.filter_map(|event| layout.txn_of(event)).collect())
}

/// Returns a valid order if the version order is known, or a greedy replay finds one.
fn order_without_search(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
    SortedGraph { layout, out, sorted }: SortedGraph<'_>,
    budget: &Budget,
) -> Option<Vec<u32>> {
    if dependencies.unordered_keys.is_empty() {
        return Some(sorted.iter().copied().filter(|node| *node < layout.event_count()).collect());
    }
    let order = replay_greedily(indexed, layout, out, sorted, budget);
    if order.is_some() || layout.level.order != Order::Free {
        return order;
    }
    // The level does not require invocation order, but that is often close to a valid one.
    let recorded = topological_sort_preferring(
        dependencies.edges.iter().copied(),
        dependencies.nodes,
        &dependencies.events_in_invocation_order(indexed),
    );
    replay_greedily(indexed, layout, out, &recorded, &budget.for_object(indexed.total_size()))
}

/// Decides the level of `dependencies` without the ambiguous reads, by inference. This is slower
/// than the [`OrderSolver`], but explains a violation by a cycle.
pub(crate) fn search_for_cycle(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
    options: &Options,
    budget: &Budget,
) -> SearchOutcome {
    let out = JaggedArray::new(dependencies.nodes as usize, dependencies.edges.iter().copied());
    let sorted = topological_sort(&out, dependencies.nodes);
    if sorted.len() < dependencies.nodes as usize {
        return SearchOutcome::Violated(Vec::new());
    }
    let graph = SortedGraph { layout: dependencies.layout, out: &out, sorted: &sorted };
    if let Some(order) = order_without_search(indexed, dependencies, graph, budget) {
        return SearchOutcome::Holds(order);
    }
    search_by_inference(indexed, dependencies, graph, options, budget)
}

/// Returns a violation of `level` among the transactions near one of `suspects`, if it finds one.
pub(crate) fn search_windows(
    indexed: &IndexedHistory<'_>,
    level: Level,
    suspects: &[u32],
    budget: &Budget,
) -> Option<SearchOutcome> {
    if level.isolation <= Isolation::Causal {
        return None;
    }
    let suspects = &suspects[..suspects.len().min(MAX_SUSPECTS)];
    windows_around(indexed, suspects).into_iter().find_map(|Window { range, part }| {
        let dependencies = DependencyGraph::new(&part, level, false);
        match search_for_cycle(&part, &dependencies, &WINDOW_LIMITS, budget) {
            SearchOutcome::Violated(derived) => Some(SearchOutcome::ViolatedWithin(range, derived)),
            _ => None,
        }
    })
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
