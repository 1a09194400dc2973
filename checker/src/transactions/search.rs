//! Decides levels for which the version order is not fully known.
//!
//! The search replays the history event by event. Executing a write assumes that the remaining
//! writes to its key come later; if that contradicts the known order, another event goes first.
//! This finds a valid order in almost all cases where one exists. If no event can run, the search
//! picks two writes and tries both orders. The problem is NP-complete (Papadimitriou, JACM 1979),
//! so it may exceed its limits.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::execute::execute;
use super::facts::{Facts, NONE};
use super::graph::{sort, sort_near};
use super::lanes::Lanes;
use super::links::{DependencyGraph, EdgeReason, Proof};
use super::reach::{Chains, Clocks};
use super::saturate::{Cycle, Mark, Saturation};
use super::table::Table;
use super::timing::{self, Graph};
use super::{Limit, Options, Order};
use crate::linearizability::{Budget, Resource};

/// The result for one level.
#[derive(Debug)]
pub(super) enum Outcome {
    /// The level holds, and this order of events is a witness.
    Holds(Vec<u32>),
    /// The level is violated: these edges, together with the known dependencies, form a cycle.
    Fails(Vec<(u32, u32, EdgeReason)>),
    /// A limit was reached.
    Unknown(Stop),
}

/// The reason why a level is undecided. [`Limit`] is exhaustive and has no variant for a deadline.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stop {
    Limit(Limit),
    Budget(Resource),
}

impl From<Resource> for Stop {
    fn from(resource: Resource) -> Self {
        Stop::Budget(resource)
    }
}

impl Stop {
    /// Checks that `needed` bytes are within the limit of `options`.
    pub(super) fn check_memory(needed: usize, options: &Options) -> Result<(), Stop> {
        let allowed = options.memory;
        if needed > allowed { Err(Stop::Limit(Limit::Memory { needed, allowed })) } else { Ok(()) }
    }
}

/// Decides the level that `links` was built for.
pub(super) fn search(
    facts: &Facts<'_>,
    links: &DependencyGraph,
    options: &Options,
    budget: &Budget,
) -> Outcome {
    let out = Table::new(links.nodes as usize, links.edges.iter().copied());
    let sorted = sort(&out, links.nodes);
    if sorted.len() < links.nodes as usize {
        return Outcome::Fails(Vec::new());
    }
    if links.unordered_keys.is_empty() {
        let mut order = sorted;
        order.retain(|node| *node < links.layout.events());
        return Outcome::Holds(order);
    }
    if let Some(order) = execute(facts, links.layout, &out, &sorted, budget) {
        return Outcome::Holds(order);
    }
    // Without session or real-time edges, the clocks below are quadratic in size. Such a level need
    // not follow the recorded order, but that order is often close to a valid one.
    if links.layout.level.order == Order::Free {
        let recorded = sort_near(links.edges.iter().copied(), links.nodes, &links.by_call(facts));
        let budget = &budget.for_object(facts.size());
        if let Some(order) = execute(facts, links.layout, &out, &recorded, budget) {
            return Outcome::Holds(order);
        }
    }
    let graph = Graph { layout: links.layout, out: &out, sorted: &sorted };
    let chains = Chains::new(facts, graph);
    if links.layout.level.order != Order::RealTime
        && let Some(order) = with_guessed_times(facts, links, graph, &chains, options, budget)
    {
        return Outcome::Holds(order);
    }
    saturate(facts, links, chains, options, budget)
}

/// For each guess, how much earlier than recorded a transaction may start, in average transaction
/// durations.
const SLACKS: [u32; 2] = [0, 8];
/// Step limit for one guess, per chain and per transaction, read and write. A guess that needs more
/// is probably wrong.
const STEPS_PER_GUESS: u64 = 32;

/// Searches for an order that also respects [guessed times](timing). `exact` holds the chains
/// without guessed times.
fn with_guessed_times(
    facts: &Facts<'_>,
    links: &DependencyGraph,
    graph: Graph<'_>,
    exact: &Chains,
    options: &Options,
    budget: &Budget,
) -> Option<Vec<u32>> {
    for slack in SLACKS {
        let Some(intervals) = timing::guess(facts, graph, slack) else { continue };
        // The intervals of read-only transactions all overlap, so each would need a chain of its own.
        let chains = Chains::of_intervals(&intervals, |txn| !facts.writes.row(*txn).is_empty());
        if chains.count > 2 * exact.count {
            break;
        }
        let mut timed = links.clone();
        timed.real_time(&intervals);
        let steps = STEPS_PER_GUESS * facts.size() as u64 * chains.count as u64;
        let options = Options { steps: steps.min(options.steps), ..*options };
        match saturate(facts, &timed, chains, &options, budget) {
            Outcome::Holds(order) => return Some(order),
            Outcome::Fails(_) => {}
            Outcome::Unknown(_) => break,
        }
    }
    None
}

/// Decides `links` by inference and backtracking.
fn saturate(
    facts: &Facts<'_>,
    links: &DependencyGraph,
    chains: Chains,
    options: &Options,
    budget: &Budget,
) -> Outcome {
    if let Err(stop) = Stop::check_memory(Clocks::bytes(links.nodes, &chains), options) {
        return Outcome::Unknown(stop);
    }
    let lanes = Lanes::new(facts, &links.unordered_keys, &chains);
    let mut saturation = Saturation::new(facts, links, chains, &lanes, options, budget);
    let initial = saturation.initialise();
    decide(saturation, initial, options)
}

/// A choice point: the order tried for two versions, and the checkpoint before it.
struct Choice {
    mark: Mark,
    tried: (u32, u32),
}

fn decide(
    mut saturation: Saturation<'_>,
    initial: Result<(), Cycle>,
    options: &Options,
) -> Outcome {
    let mut choices: Vec<Choice> = Vec::new();
    let mut propagated = initial;
    loop {
        while propagated.is_err() {
            // The last choice was wrong, so the earlier choices imply the opposite order.
            let Some(choice) = choices.pop() else { return Outcome::Fails(saturation.derived) };
            if let Some(stop) = saturation.stop() {
                return Outcome::Unknown(stop);
            }
            saturation.undo(choice.mark);
            let (first, second) = choice.tried;
            propagated = saturation
                .order(second, first, Proof::Contradiction)
                .and_then(|()| saturation.propagate());
        }
        saturation.work(saturation.rank.len());
        if let Some(stop) = saturation.stop() {
            return Outcome::Unknown(stop);
        }
        let mark = saturation.mark();
        let run = Replay::new(&saturation).run(&mut saturation);
        let rejected = match (run, saturation.interrupted) {
            // Inference was cut short, so the last assumptions are unchecked.
            (_, Some(stop)) => return Outcome::Unknown(stop),
            (Ok(order), None) => return Outcome::Holds(order),
            (Err(rejected), None) => rejected,
        };
        saturation.undo(mark);
        saturation.has_run.fill(false);
        let is_unordered = |(one, other): &(u32, u32)| {
            !saturation.is_before(*one, *other) && !saturation.is_before(*other, *one)
        };
        let Some((first, second)) = rejected.into_iter().find(is_unordered) else {
            return Outcome::Unknown(Stop::Limit(Limit::Steps(
                options.steps.min(saturation.steps),
            )));
        };
        // The replay could not order `first` before `second`, so try the opposite.
        choices.push(Choice { mark, tried: (second, first) });
        propagated = saturation
            .order(second, first, Proof::Contradiction)
            .and_then(|()| saturation.propagate());
    }
}

/// One greedy replay of the history under the known order.
struct Replay {
    /// For each node, the number of predecessors that have not run yet; and the time at which it
    /// ran.
    in_degree: Vec<u32>,
    ran: Vec<u32>,
    /// For each key and lane, the number of versions written so far.
    written: Vec<Vec<u32>>,
    /// For each key with an unknown version order, the last version written.
    current: Vec<u32>,
    /// For each key, the events that were blocked since its last write.
    waiting: Vec<Vec<u32>>,
    ready: BinaryHeap<Reverse<(u32, u32)>>,
}

impl Replay {
    fn new(saturation: &Saturation<'_>) -> Self {
        let nodes = saturation.rank.len();
        let mut in_degree = vec![0u32; nodes];
        for node in 0..nodes as u32 {
            for next in saturation.out.row(node) {
                in_degree[*next as usize] += 1;
            }
        }
        for (_, to, _) in &saturation.derived[saturation.certain..] {
            in_degree[*to as usize] += 1;
        }
        let keys = saturation.facts.known.len();
        let ready = (0..nodes as u32).filter(|node| in_degree[*node as usize] == 0);
        Replay {
            ready: ready.map(|node| Reverse((saturation.rank[node as usize], node))).collect(),
            in_degree,
            ran: vec![NONE; nodes],
            written: (0..keys as u32)
                .map(|key| vec![0; saturation.lanes.of_key(key).len()])
                .collect(),
            current: vec![NONE; keys],
            waiting: vec![Vec::new(); keys],
        }
    }

    /// Executes all events and returns their order, or else the pairs of versions that could not be
    /// ordered as attempted.
    fn run(mut self, saturation: &mut Saturation<'_>) -> Result<Vec<u32>, Vec<(u32, u32)>> {
        let mut order = Vec::with_capacity(saturation.layout.events() as usize);
        let mut rejected = Vec::new();
        let mut time = 0;
        while let Some(Reverse((_, node))) = self.ready.pop() {
            if self.in_degree[node as usize] > 0 || self.ran[node as usize] != NONE {
                continue;
            }
            saturation.work(1);
            if saturation.stop().is_some() {
                break;
            }
            if let Some(txn) = saturation.layout.txn(node) {
                let writes_here = match saturation.layout.sees_overwritten() {
                    true => node == saturation.layout.begin(txn),
                    false => saturation.layout.is_end(node),
                };
                if writes_here && let Err(mut pairs) = self.write(saturation, txn) {
                    if pairs.is_empty() {
                        continue;
                    }
                    for version in saturation.facts.writes.row(txn) {
                        self.waiting[saturation.facts.key[*version as usize] as usize].push(node);
                    }
                    rejected.append(&mut pairs);
                    continue;
                }
                order.push(node);
            }
            self.ran[node as usize] = time;
            saturation.has_run[node as usize] = true;
            time += 1;
            let derived: Vec<u32> = saturation.derived_from(node).collect();
            for next in saturation.out.row(node).iter().chain(&derived) {
                self.in_degree[*next as usize] -= 1;
                if self.in_degree[*next as usize] == 0 {
                    self.ready.push(Reverse((saturation.rank[*next as usize], *next)));
                }
            }
        }
        if order.len() == saturation.layout.events() as usize { Ok(order) } else { Err(rejected) }
    }

    /// Executes the writes of `txn`. On failure, returns the pairs of versions that could not be
    /// ordered as attempted; the list is empty if the transaction has gained predecessors that must
    /// run first.
    fn write(&mut self, saturation: &mut Saturation<'_>, txn: u32) -> Result<(), Vec<(u32, u32)>> {
        let facts = saturation.facts;
        let node = match saturation.layout.sees_overwritten() {
            true => saturation.layout.begin(txn),
            false => saturation.layout.end(txn),
        };
        let key = |version: u32| facts.key[version as usize] as usize;
        let mut before = Vec::new();
        for version in facts.writes.row(txn) {
            let current = self.current[key(*version)];
            if current != NONE && !saturation.is_before(current, *version) {
                before.push((current, *version));
            }
        }
        self.assume(saturation, before)?;
        if self.in_degree[node as usize] > 0 {
            return Err(Vec::new());
        }
        let latest = saturation.rank[node as usize].saturating_add(saturation.horizon());
        let mut after = Vec::new();
        for version in facts.writes.row(txn) {
            let lanes = saturation.lanes.of_key(key(*version) as u32).iter();
            for (lane, written) in lanes.zip(&self.written[key(*version)]) {
                let Some((_, next)) = saturation.lanes.versions(*lane).get(*written as usize)
                else {
                    continue;
                };
                let begin = saturation.layout.begin(facts.writer[*next as usize]);
                let is_near = next != version && saturation.rank[begin as usize] <= latest;
                if is_near && !saturation.is_before(*version, *next) {
                    after.push((*version, *next));
                }
            }
        }
        self.assume(saturation, after)?;
        for version in facts.writes.row(txn) {
            let lanes = saturation.lanes.of_key(key(*version) as u32);
            if !lanes.is_empty() {
                self.current[key(*version)] = *version;
            }
            for (lane, written) in lanes.iter().zip(&mut self.written[key(*version)]) {
                let next = saturation.lanes.versions(*lane).get(*written as usize);
                *written += u32::from(next.is_some_and(|(_, next)| next == version));
            }
            for node in self.waiting[key(*version)].drain(..) {
                self.ready.push(Reverse((saturation.rank[node as usize], node)));
            }
        }
        Ok(())
    }

    /// Assumes that each pair of versions is written in that order. If this contradicts the known
    /// order, undoes the assumptions and returns the pairs.
    fn assume(
        &mut self,
        saturation: &mut Saturation<'_>,
        pairs: Vec<(u32, u32)>,
    ) -> Result<(), Vec<(u32, u32)>> {
        if pairs.is_empty() {
            return Ok(());
        }
        let mark = saturation.mark();
        let add = |(old, new): &(u32, u32)| saturation.order(*old, *new, Proof::Contradiction);
        let added = pairs.iter().try_for_each(add);
        if added.and_then(|()| saturation.propagate()).is_err() || !self.accept(saturation, mark) {
            saturation.undo(mark);
            return Err(pairs);
        }
        Ok(())
    }

    /// Adds the edges derived since `mark` to the replay. Returns `false` if one contradicts the
    /// events already executed.
    fn accept(&mut self, saturation: &Saturation<'_>, mark: Mark) -> bool {
        let new = &saturation.derived[mark.derived..];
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
