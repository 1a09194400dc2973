//! Deciding levels where the order of some versions is not known.
//!
//! The history is run again, event by event. Each write that runs assumes that the writes to the key
//! that did not run yet come later; where that contradicts what is known, another event goes first.
//! That finds nearly every order there is. If none can go on, two writes are tried in both orders.
//! The problem is NP-complete (Papadimitriou, JACM 1979), so this may take longer than is allowed.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::execute::execute;
use super::facts::{Facts, NONE};
use super::graph::{sort, sort_like};
use super::lanes::Lanes;
use super::links::{Links, Proof, Why};
use super::reach::{Chains, Clocks};
use super::saturate::{Cycle, Mark, Saturation};
use super::table::Table;
use super::timing::{self, Graph};
use super::{Limit, Options, Order};
use crate::linearizability::{Budget, Resource};

/// The answer for one level.
#[derive(Debug)]
pub(super) enum Outcome {
    /// Satisfied, by this order of events.
    Holds(Vec<u32>),
    /// Not satisfied: these edges, beside those of the facts, close a cycle.
    Fails(Vec<(u32, u32, Why)>),
    /// A bound was hit.
    Unknown(Stop),
}

/// Why a level was left undecided. [`Limit`] is exhaustive and has no variant for a deadline.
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
    pub(super) fn unless_fits(needed: usize, options: &Options) -> Result<(), Stop> {
        let allowed = options.memory;
        if needed > allowed { Err(Stop::Limit(Limit::Memory { needed, allowed })) } else { Ok(()) }
    }
}

/// Decides the level that the links were made for.
pub(super) fn search(
    facts: &Facts<'_>,
    links: &Links,
    options: &Options,
    budget: &Budget,
) -> Outcome {
    let out = Table::new(links.nodes as usize, links.edges.iter().copied());
    let sorted = sort(&out, links.nodes);
    if sorted.len() < links.nodes as usize {
        return Outcome::Fails(Vec::new());
    }
    if links.open.is_empty() {
        let mut order = sorted;
        order.retain(|node| *node < links.frame.events());
        return Outcome::Holds(order);
    }
    if let Some(order) = execute(facts, links.frame, &out, &sorted, budget) {
        return Outcome::Holds(order);
    }
    // Without session or real-time edges the clocks below are quadratic in size. The recorded order is not
    // binding at such a level, but is often close to one that works.
    if links.frame.level.order == Order::Free {
        let recorded = sort_like(links.edges.iter().copied(), links.nodes, &links.by_call(facts));
        let budget = &budget.for_object(facts.size());
        if let Some(order) = execute(facts, links.frame, &out, &recorded, budget) {
            return Outcome::Holds(order);
        }
    }
    let graph = Graph { frame: links.frame, out: &out, sorted: &sorted };
    let chains = Chains::new(facts, graph);
    if links.frame.level.order != Order::RealTime
        && let Some(order) = with_guessed_times(facts, links, graph, &chains, options, budget)
    {
        return Outcome::Holds(order);
    }
    saturate(facts, links, chains, options, budget)
}

/// How much earlier than recorded transactions may begin in each guess, in average durations.
const SLACKS: [u32; 2] = [0, 8];
/// The steps for one guess, for each chain and each transaction, read and write. A guess that needs more is
/// probably wrong.
const STEPS_PER_GUESS: u64 = 32;

/// Searches for an order that also respects [guessed times](timing). `exact` are the chains without them.
fn with_guessed_times(
    facts: &Facts<'_>,
    links: &Links,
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
    links: &Links,
    chains: Chains,
    options: &Options,
    budget: &Budget,
) -> Outcome {
    if let Err(stop) = Stop::unless_fits(Clocks::bytes(links.nodes, &chains), options) {
        return Outcome::Unknown(stop);
    }
    let lanes = Lanes::new(facts, &links.open, &chains);
    let mut known = Saturation::new(facts, links, chains, &lanes, options, budget);
    let begun = known.begin();
    decide(known, begun, options)
}

/// Two versions that were tried in one order, and what was known before.
struct Choice {
    mark: Mark,
    tried: (u32, u32),
}

fn decide(mut known: Saturation<'_>, begun: Result<(), Cycle>, options: &Options) -> Outcome {
    let mut choices: Vec<Choice> = Vec::new();
    let mut settled = begun;
    loop {
        while settled.is_err() {
            // So the last choice was wrong, and its opposite follows from those before it.
            let Some(wrong) = choices.pop() else { return Outcome::Fails(known.derived) };
            if let Some(stop) = known.stop() {
                return Outcome::Unknown(stop);
            }
            known.undo(wrong.mark);
            let (first, second) = wrong.tried;
            settled =
                known.order(second, first, Proof::Contradiction).and_then(|()| known.settle());
        }
        known.work(known.rank.len());
        if let Some(stop) = known.stop() {
            return Outcome::Unknown(stop);
        }
        let mark = known.mark();
        let run = Run::new(&known).run(&mut known);
        let refused = match (run, known.interrupted) {
            // Inference was cut short, so the last assumptions are unchecked.
            (_, Some(stop)) => return Outcome::Unknown(stop),
            (Ok(order), None) => return Outcome::Holds(order),
            (Err(refused), None) => refused,
        };
        known.undo(mark);
        known.is_over.fill(false);
        let is_free = |(one, other): &(u32, u32)| {
            !known.is_before(*one, *other) && !known.is_before(*other, *one)
        };
        let Some((first, second)) = refused.into_iter().find(is_free) else {
            return Outcome::Unknown(Stop::Limit(Limit::Steps(options.steps.min(known.steps))));
        };
        // The run could not put the first before the second.
        choices.push(Choice { mark, tried: (second, first) });
        settled = known.order(second, first, Proof::Contradiction).and_then(|()| known.settle());
    }
}

/// A run of the history by what is known.
struct Run {
    /// For each node how many others must run before it, and when it ran.
    open: Vec<u32>,
    ran: Vec<u32>,
    /// For each key and lane how many versions were written.
    written: Vec<Vec<u32>>,
    /// For each key with versions in no known order the last one that was written.
    current: Vec<u32>,
    /// For each key the events that were refused since it was last written.
    waiting: Vec<Vec<u32>>,
    ready: BinaryHeap<Reverse<(u32, u32)>>,
}

impl Run {
    fn new(known: &Saturation<'_>) -> Self {
        let nodes = known.rank.len();
        let mut open = vec![0u32; nodes];
        for node in 0..nodes as u32 {
            for next in known.out.row(node) {
                open[*next as usize] += 1;
            }
        }
        for (_, to, _) in &known.derived[known.certain..] {
            open[*to as usize] += 1;
        }
        let keys = known.facts.known.len();
        let ready = (0..nodes as u32).filter(|node| open[*node as usize] == 0);
        Run {
            ready: ready.map(|node| Reverse((known.rank[node as usize], node))).collect(),
            open,
            ran: vec![NONE; nodes],
            written: (0..keys as u32).map(|key| vec![0; known.lanes.of_key(key).len()]).collect(),
            current: vec![NONE; keys],
            waiting: vec![Vec::new(); keys],
        }
    }

    /// Runs everything, or gives pairs of versions that could not be written in this order.
    fn run(mut self, known: &mut Saturation<'_>) -> Result<Vec<u32>, Vec<(u32, u32)>> {
        let mut order = Vec::with_capacity(known.frame.events() as usize);
        let mut refused = Vec::new();
        let mut time = 0;
        while let Some(Reverse((_, node))) = self.ready.pop() {
            if self.open[node as usize] > 0 || self.ran[node as usize] != NONE {
                continue;
            }
            known.work(1);
            if known.stop().is_some() {
                break;
            }
            if let Some(txn) = known.frame.txn(node) {
                let writes_here = match known.frame.sees_overwritten() {
                    true => node == known.frame.begin(txn),
                    false => known.frame.is_end(node),
                };
                if writes_here && let Err(mut pairs) = self.write(known, txn) {
                    if pairs.is_empty() {
                        continue;
                    }
                    for version in known.facts.writes.row(txn) {
                        self.waiting[known.facts.key[*version as usize] as usize].push(node);
                    }
                    refused.append(&mut pairs);
                    continue;
                }
                order.push(node);
            }
            self.ran[node as usize] = time;
            known.is_over[node as usize] = true;
            time += 1;
            let derived: Vec<u32> = known.derived_from(node).collect();
            for next in known.out.row(node).iter().chain(&derived) {
                self.open[*next as usize] -= 1;
                if self.open[*next as usize] == 0 {
                    self.ready.push(Reverse((known.rank[*next as usize], *next)));
                }
            }
        }
        if order.len() == known.frame.events() as usize { Ok(order) } else { Err(refused) }
    }

    /// Writes what a transaction does, or gives pairs of versions that could not be written in this
    /// order; none if others turn out to come first.
    fn write(&mut self, known: &mut Saturation<'_>, txn: u32) -> Result<(), Vec<(u32, u32)>> {
        let facts = known.facts;
        let node = match known.frame.sees_overwritten() {
            true => known.frame.begin(txn),
            false => known.frame.end(txn),
        };
        let key = |version: u32| facts.key[version as usize] as usize;
        let mut before = Vec::new();
        for version in facts.writes.row(txn) {
            let current = self.current[key(*version)];
            if current != NONE && !known.is_before(current, *version) {
                before.push((current, *version));
            }
        }
        self.assume(known, before)?;
        if self.open[node as usize] > 0 {
            return Err(Vec::new());
        }
        let latest = known.rank[node as usize].saturating_add(known.horizon());
        let mut after = Vec::new();
        for version in facts.writes.row(txn) {
            let lanes = known.lanes.of_key(key(*version) as u32).iter();
            for (lane, written) in lanes.zip(&self.written[key(*version)]) {
                let Some((_, next)) = known.lanes.versions(*lane).get(*written as usize) else {
                    continue;
                };
                let begin = known.frame.begin(facts.writer[*next as usize]);
                let is_near = next != version && known.rank[begin as usize] <= latest;
                if is_near && !known.is_before(*version, *next) {
                    after.push((*version, *next));
                }
            }
        }
        self.assume(known, after)?;
        for version in facts.writes.row(txn) {
            let lanes = known.lanes.of_key(key(*version) as u32);
            if !lanes.is_empty() {
                self.current[key(*version)] = *version;
            }
            for (lane, written) in lanes.iter().zip(&mut self.written[key(*version)]) {
                let next = known.lanes.versions(*lane).get(*written as usize);
                *written += u32::from(next.is_some_and(|(_, next)| next == version));
            }
            for node in self.waiting[key(*version)].drain(..) {
                self.ready.push(Reverse((known.rank[node as usize], node)));
            }
        }
        Ok(())
    }

    /// Assumes that versions are written in these orders, unless that contradicts what is known.
    fn assume(
        &mut self,
        known: &mut Saturation<'_>,
        pairs: Vec<(u32, u32)>,
    ) -> Result<(), Vec<(u32, u32)>> {
        if pairs.is_empty() {
            return Ok(());
        }
        let mark = known.mark();
        let add = |(old, new): &(u32, u32)| known.order(*old, *new, Proof::Contradiction);
        let added = pairs.iter().try_for_each(add);
        if added.and_then(|()| known.settle()).is_err() || !self.accept(known, mark) {
            known.undo(mark);
            return Err(pairs);
        }
        Ok(())
    }

    /// Takes over new edges; false if one contradicts what ran already.
    fn accept(&mut self, known: &Saturation<'_>, mark: Mark) -> bool {
        let new = &known.derived[mark.derived..];
        let agrees = |(from, to, _): &(u32, u32, Why)| {
            self.ran[*to as usize] == NONE || self.ran[*from as usize] < self.ran[*to as usize]
        };
        if !new.iter().all(agrees) {
            return false;
        }
        for (from, to, _) in new {
            self.open[*to as usize] += u32::from(self.ran[*from as usize] == NONE);
        }
        true
    }
}
