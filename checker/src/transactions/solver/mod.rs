//! Decides a level by repairing an order of the transactions, where that order fails to explain a
//! read. The solver needs no vector clocks, and does not need to know which write each read saw.
//!
//! It starts from the recorded times, and its work is proportional to the number of repairs. There
//! are two phases:
//!
//! 1. A *draft* also assumes that transactions took effect near their recorded times, which keeps
//!    each repair local. It skips the reads that it cannot explain. If there are none, it has
//!    replayed a valid order. Otherwise it proves nothing, but shows where a violation is likely.
//! 2. The *exact* search starts from the draft, and assumes only what the level requires.
//!
//! An indeterminate transaction that no read needs is ordered last, which is equivalent to its
//! having no effect. The problem is NP-complete (Papadimitriou, JACM 1979), so the exact search may
//! exceed its limits.

mod candidates;
mod clause;
mod event_order;
mod learning;
mod logical_times;
mod replay;
mod visibility;

use super::graph::dependency_graph::DependencyGraph;
use super::graph::graph_algorithms::{topological_sort, topological_sort_by_priority};
use super::graph::jagged_array::JaggedArray;
use super::input::history::NEVER;
use super::level::{Isolation, Order};
use super::order::order_search::{SearchOutcome, StopReason};
use super::order::time_estimates::{self, SortedGraph, TimeInterval};
use super::report::{Limit, Options};
use super::versions::ambiguous_reads::Refutation;
use super::versions::indexed_history::{IndexedHistory, NONE};
use crate::model::budget::Budget;
use candidates::Candidates;
use event_order::EventOrder;
use learning::{Failure, Solver};
use replay::{Read, Replay};

/// How much earlier than recorded a transaction may start, in average transaction durations. Drafts
/// with estimated times try each value in turn.
const START_TIME_SLACKS: [u32; 2] = [0, 8];
/// A draft skips the reads that cause this many conflicts at one place.
const DRAFT_PATIENCE: u64 = 2_000;
/// The same limit for a second attempt at the reads that a draft skipped.
const RETRY_PATIENCE: u64 = 50;
/// A draft is abandoned once it has skipped reads at `MIN_FLAWS` places, and one more for every
/// `NODES_PER_FLAW` nodes that it has replayed.
const MIN_FLAWS: usize = 4;
const NODES_PER_FLAW: usize = 512;

/// The limits of the solver for one level.
struct Allowance<'a> {
    options: &'a Options,
    budget: &'a Budget,
    steps: u64,
    limit: u64,
}

impl Allowance<'_> {
    /// Counts `steps` against the limits, and checks that lemmas of `bytes` are within them.
    fn charge(&mut self, steps: u64, bytes: usize) -> Result<(), StopReason> {
        self.steps += steps;
        if self.steps > self.limit {
            return Err(StopReason::Limit(Limit::Steps(self.options.steps)));
        }
        self.budget.work(steps as usize)?;
        StopReason::check_memory(bytes, self.options)
    }
}

/// How a draft ended.
enum Draft {
    /// It explains all reads, with this order of the events.
    Valid(Vec<u32>),
    /// It explains all reads but a few.
    Flawed,
    /// The assumed times are far from any valid order.
    Abandoned,
}

/// The search for a valid order at one level.
pub(crate) struct OrderSolver<'a> {
    indexed: &'a IndexedHistory<'a>,
    dependencies: &'a DependencyGraph,
    allowance: Allowance<'a>,
    recorded: Vec<TimeInterval>,
    /// The duration of the longest transaction that completed.
    longest: u32,
    /// The transactions of the history in the order of the latest draft, which may be for another
    /// level. A transaction appears twice if its snapshot and commit are separate.
    draft: &'a mut Vec<u32>,
    /// The version that each read saw in the latest draft, below prefix consistency. At those
    /// levels, the order alone does not determine it.
    choices: Vec<u32>,
    /// Transactions with reads that the latest draft skipped, as indexes into the history.
    pub(crate) suspects: Vec<u32>,
}

impl<'a> OrderSolver<'a> {
    /// Creates a solver for the acyclic graph `dependencies`. It starts from `draft`, unless that
    /// is empty, and stores its own drafts there.
    pub(crate) fn new(
        indexed: &'a IndexedHistory<'a>,
        dependencies: &'a DependencyGraph,
        draft: &'a mut Vec<u32>,
        options: &'a Options,
        budget: &'a Budget,
    ) -> Self {
        let recorded = time_estimates::recorded_intervals(indexed);
        let longest = time_estimates::longest_duration(&recorded);
        let allowance = Allowance { options, budget, steps: 0, limit: options.steps };
        OrderSolver {
            indexed,
            dependencies,
            allowance,
            recorded,
            longest,
            draft,
            choices: Vec::new(),
            suspects: Vec::new(),
        }
    }

    /// Returns a valid order of the events, if there is one near the recorded times. `graph` is the
    /// sorted dependency graph.
    pub(crate) fn search_near_recorded_times(
        &mut self,
        graph: SortedGraph<'_>,
    ) -> Result<Option<Vec<u32>>, StopReason> {
        let mut draft = self.draft_within(self.recorded.clone(), false)?;
        for slack in START_TIME_SLACKS {
            let is_flawed = matches!(draft, Draft::Flawed);
            // The few reads that a flawed draft skips need only the most permissive times.
            let is_useful = matches!(draft, Draft::Abandoned) || is_flawed && slack > 0;
            if is_useful
                && graph.layout.level.order != Order::RealTime
                && let Some(intervals) =
                    time_estimates::estimate_intervals(self.indexed, graph, slack)
            {
                draft = self.draft_within(intervals, is_flawed)?;
            }
        }
        Ok(if let Draft::Valid(events) = draft { Some(events) } else { None })
    }

    /// Searches for an order in which each transaction takes effect within its interval. If
    /// `must_be_valid`, skips no read, and keeps the previous draft unless it succeeds.
    fn draft_within(
        &mut self,
        intervals: Vec<TimeInterval>,
        must_be_valid: bool,
    ) -> Result<Draft, StopReason> {
        let mut timed = None;
        if self.dependencies.layout.level.order != Order::RealTime {
            timed.insert(self.dependencies.clone()).add_real_time_edges(&intervals);
        }
        let graph = timed.as_ref().unwrap_or(self.dependencies);
        let Some(mut solver) = self.solver(graph, intervals, true) else {
            return Ok(Draft::Abandoned);
        };
        if must_be_valid {
            return match solver.run(RETRY_PATIENCE, &mut self.allowance) {
                Ok(()) => Ok(Draft::Valid(self.events(&solver))),
                Err(Failure::Stopped(stop)) => Err(stop),
                Err(Failure::Refuted(_) | Failure::Stuck(_)) => Ok(Draft::Flawed),
            };
        }
        self.suspects.clear();
        let ended = loop {
            let reads = match solver.run(DRAFT_PATIENCE, &mut self.allowance) {
                Ok(()) if self.suspects.is_empty() => break Ok(Draft::Valid(self.events(&solver))),
                Ok(()) => break Ok(Draft::Flawed),
                Err(Failure::Stopped(stop)) => break Err(stop),
                Err(Failure::Refuted(reads) | Failure::Stuck(reads)) => reads,
            };
            let Some(last) = reads.last() else { break Ok(Draft::Abandoned) };
            self.suspects.push(self.indexed.txns[solver.replay.reads[*last as usize].txn as usize]);
            if self.suspects.len() > MIN_FLAWS + solver.replayed / NODES_PER_FLAW {
                break Ok(Draft::Abandoned);
            }
            solver.skip(&reads);
        };
        let txns = solver.order.nodes().filter_map(|node| graph.layout.txn_of(node));
        *self.draft = txns.map(|txn| self.indexed.txns[txn as usize]).collect();
        if graph.layout.level.isolation <= Isolation::Causal {
            self.choices = solver.replay.reads.iter().map(|read| read.version).collect();
        }
        ended
    }

    /// Decides the level, within `steps` more steps and the overall limits.
    pub(crate) fn search_exactly(&mut self, steps: u64) -> SearchOutcome {
        self.allowance.limit = self.allowance.limit.min(self.allowance.steps.saturating_add(steps));
        let Some(mut solver) = self.solver(self.dependencies, self.recorded.clone(), false) else {
            return SearchOutcome::Violated(Vec::new());
        };
        // The draft's choices are not asserted, so the search is free to change them.
        for (read, version) in solver.replay.reads.iter_mut().zip(&self.choices) {
            if read.is_ambiguous() && !read.is_loose && *version != NONE {
                read.version = *version;
                read.is_steered = true;
            }
        }
        match solver.run(u64::MAX, &mut self.allowance) {
            Ok(()) => SearchOutcome::Holds(self.events(&solver)),
            Err(Failure::Stopped(stop)) => SearchOutcome::Unknown(stop),
            Err(Failure::Refuted(reads) | Failure::Stuck(reads)) => {
                SearchOutcome::Refuted(refutation(&solver, &reads))
            }
        }
    }

    fn events(&self, solver: &Solver<'_>) -> Vec<u32> {
        solver.order.nodes().filter(|node| *node < self.dependencies.layout.event_count()).collect()
    }

    /// Returns a solver for `graph`, or `None` if the graph has a cycle. For a draft or a level
    /// with real-time order, the graph must order the `intervals` that do not overlap.
    fn solver(
        &self,
        graph: &DependencyGraph,
        mut intervals: Vec<TimeInterval>,
        is_draft: bool,
    ) -> Option<Solver<'a>> {
        let layout = graph.layout;
        let is_timed = is_draft || layout.level.order == Order::RealTime;
        let interval = |node: u32| layout.txn_of(node).map(|txn| intervals[txn as usize]);
        let is_implied = |(from, to): &(u32, u32)| {
            let ends = interval(*from).zip(interval(*to));
            is_timed && ends.is_some_and(|(from, to)| from.ret < to.call)
        };
        let edges = Vec::from_iter(graph.edges.iter().copied().filter(|edge| !is_implied(edge)));
        let out = JaggedArray::new(graph.nodes as usize, edges.iter().copied());
        let sorted = topological_sort(&out, graph.nodes);
        if sorted.len() < graph.nodes as usize {
            return None;
        }
        let sorted = SortedGraph { layout, out: &out, sorted: &sorted };
        let deadlines = time_estimates::event_deadlines(sorted, &intervals);
        let priorities = match self.draft.is_empty() {
            true => time_estimates::likely_times(sorted, &intervals, &deadlines, self.longest),
            false => self.positions_in_draft(graph.nodes),
        };
        let order = EventOrder::new(&edges, &topological_sort_by_priority(&out, &priorities));
        for (txn, interval) in (0..).zip(&mut intervals) {
            if interval.ret == NEVER {
                interval.ret = deadlines[layout.commit_event(txn) as usize];
            }
        }
        if !is_timed {
            intervals = self.logical_intervals(&intervals);
        }
        let max_delay = if is_draft { self.longest } else { NEVER };
        let candidates = Candidates::new(self.indexed, intervals, max_delay);
        let sees_completed_writes = is_draft || layout.level.isolation >= Isolation::ReadAtomic;
        Some(Solver::new(
            order,
            Replay::new(self.indexed, layout, candidates, sees_completed_writes),
        ))
    }

    /// Returns intervals that a level without real-time order implies. If it implies none, they all
    /// overlap, and keep only the open ends of `recorded`.
    fn logical_intervals(&self, recorded: &[TimeInterval]) -> Vec<TimeInterval> {
        let Allowance { options, budget, .. } = self.allowance;
        let level = self.dependencies.layout.level;
        if level.order == Order::Session
            && level.isolation >= Isolation::Causal
            && !self.indexed.ambiguous_reads.is_empty()
            && let Some(intervals) = logical_times::causal_intervals(self.indexed, options, budget)
        {
            return intervals;
        }
        let overlapping = |interval: &TimeInterval| TimeInterval {
            call: 0,
            ret: if interval.ret == NEVER { NEVER } else { 0 },
        };
        recorded.iter().map(overlapping).collect()
    }

    /// Returns the position of each of the graph's `nodes` in the latest draft, or 0 if it has none.
    fn positions_in_draft(&self, nodes: u32) -> Vec<u64> {
        let mut node_of = vec![NONE; self.indexed.history.len()];
        for (node, txn) in (0..).zip(&self.indexed.txns) {
            node_of[*txn as usize] = node;
        }
        let (layout, mut positions) = (self.dependencies.layout, vec![0; nodes as usize]);
        let drafted = self.draft.iter().map(|txn| node_of[*txn as usize]);
        for (position, txn) in (1..).zip(drafted.filter(|txn| *txn != NONE)) {
            let snapshot = &mut positions[layout.snapshot_event(txn) as usize];
            if *snapshot == 0 {
                *snapshot = position;
            }
            positions[layout.commit_event(txn) as usize] = position;
        }
        positions
    }
}

/// Describes the `reads` that `solver` has refuted. Each ambiguous one is given the last version
/// before it that explains it, or else the first after it.
fn refutation(solver: &Solver<'_>, reads: &[u32]) -> Refutation {
    let Solver { replay, order, .. } = solver;
    let indexed = replay.indexed;
    let reads = reads.iter().map(|index| &replay.reads[*index as usize]);
    let likeliest = |read: &Read| {
        let snapshot = replay.layout.snapshot_event(read.txn);
        let versions =
            indexed.versions_of(read.key).filter(|version| replay.explains(*version, read));
        let version = versions.min_by_key(|version| {
            let is_initial = indexed.writer[*version as usize] == NONE;
            let written = if is_initial { order.start() } else { replay.commit_of(*version) };
            (order.is_before(snapshot, written), order.distance(written, snapshot))
        })?;
        Some((read.id, indexed.source_of(version)))
    };
    Refutation {
        assumed: reads.clone().filter(|read| read.is_ambiguous()).filter_map(likeliest).collect(),
        reads: reads.map(|read| (indexed.txns[read.txn as usize], read.key)).collect(),
    }
}
