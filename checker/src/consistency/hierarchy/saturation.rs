//! Derives, without searching, ordering constraints that every sequential order must satisfy.
//!
//! Two rules are applied until a fixed point is reached, for each read that returns write w:
//!
//! 1. Any other write to the key that precedes the read also precedes w.
//! 2. Any write to the key that follows w also follows the read.
//!
//! Most violations appear as a cycle. Otherwise the derived edges guide the search (Zennou et al.,
//! "Gradual Consistency Checking", CAV 2019). A compare-and-set is treated as one step, so nothing
//! is ordered between its read and its write.

use super::clocks::{self, Clocks};
use super::order::{Forced, Order};
use super::trace::{Access, Source, Trace};
use super::{CheckResult, Counterexample};
use crate::linearizability::Budget;

/// Maximum number of rounds of the rules. Anything not derived by then is left to the search.
const MAX_ROUNDS: u32 = 16;
/// Maximum number of forced edges to keep.
const MAX_EDGES: usize = 4_000_000;

/// Returns the forced edges, or else a violation or the limit that was reached. `sorted` must be a
/// topological sort of the causal order.
pub(super) fn saturate(
    trace: &Trace,
    sorted: &[u32],
    budget: &Budget,
) -> Result<Vec<Forced>, CheckResult> {
    let mut forced: Vec<Forced> = Vec::new();
    let mut sorted = sorted.to_vec();
    for round in 1..=MAX_ROUNDS {
        let mut rules = Rules { trace, round, found: Vec::new(), missed: None };
        let visited = clocks::visit(trace, &sorted, &forced, budget, |clocks| {
            rules.apply(clocks);
            size_of_val(forced.as_slice()) + size_of_val(rules.found.as_slice())
        });
        let visited = visited.map_err(|limit| CheckResult::Unknown(limit.undecided()));
        let Rules { found, missed, .. } = rules;
        if missed.is_none() && (found.is_empty() || forced.len() + found.len() > MAX_EDGES) {
            visited?;
            break;
        }
        if let Some((_, read, newer)) = missed {
            let order = Order::of(trace, |_| true, |_| true, &forced);
            let path = order.path(newer, read, u32::MAX).unwrap_or_default();
            return Err(CheckResult::of(Some(Counterexample::missed(
                &order, None, read, newer, path, None,
            ))));
        }
        forced.extend(found);
        let order = Order::of(trace, |_| true, |_| true, &forced);
        match order.sorted() {
            Some(next) => sorted = next,
            None => {
                let cycle = order.cycle().unwrap_or_default();
                return Err(CheckResult::of(Some(Counterexample::cycle(&order, cycle, None))));
            }
        }
        visited?;
    }
    Ok(forced)
}

struct Rules<'a> {
    trace: &'a Trace,
    round: u32,
    found: Vec<Forced>,
    /// The earliest read of the initial value that follows a write, as (invocation rank, read,
    /// write).
    missed: Option<(u32, u32, u32)>,
}

impl Rules<'_> {
    fn apply(&mut self, clocks: &Clocks) {
        for read in 0..self.trace.len() as u32 {
            let node = self.trace.node(read);
            let Access::Read(source) = node.access else { continue };
            for (session, writes) in self.trace.writers_in(node.object, &clocks.sessions) {
                let session = *session as usize;
                let known = clocks.seen(read, session);
                let before = writes.partition_point(|it| self.trace.node(*it).position < known);
                if let Some(last) = before.checked_sub(1) {
                    self.order_before_source(clocks, session, read, writes[last], source);
                }
                let from = match source {
                    Source::Initial => 0,
                    Source::Of(write) => clocks.next(write, session),
                };
                let after = writes.partition_point(|it| self.trace.node(*it).position < from);
                let mut after = writes[after..].iter().filter(|it| Source::Of(**it) != source);
                if let Some(write) = after.next() {
                    self.order_after_read(clocks, session, read, *write, source);
                }
            }
        }
    }

    /// Rule 1: `write` precedes `read`, so it precedes the write that `read` returned.
    fn order_before_source(
        &mut self,
        clocks: &Clocks,
        session: usize,
        read: u32,
        write: u32,
        source: Source,
    ) {
        let position = self.trace.node(write).position;
        match source {
            Source::Initial => {
                let found = (self.trace.node(read).call, read, write);
                self.missed = Some(self.missed.map_or(found, |missed| missed.min(found)));
            }
            Source::Of(seen) if seen != write && clocks.seen(seen, session) <= position => {
                let to = self.trace.cas_read(seen).unwrap_or(seen);
                let (because, stage) = ([write, read], self.round);
                self.found.push(Forced { from: write, to, by: read, because, stage });
            }
            Source::Of(_) => {}
        }
    }

    /// Rule 2: `write` follows the write that `read` returned, so it follows `read`.
    fn order_after_read(
        &mut self,
        clocks: &Clocks,
        session: usize,
        read: u32,
        write: u32,
        source: Source,
    ) {
        let own = self.trace.cas_write(read);
        let position = self.trace.node(write).position;
        let from = own.unwrap_or(read);
        if own == Some(write) || clocks.next(from, session) <= position {
            return;
        }
        let to = self.trace.cas_read(write).unwrap_or(write);
        let because = match source {
            Source::Initial => [write, write],
            Source::Of(seen) => [seen, write],
        };
        self.found.push(Forced { from, to, by: read, because, stage: self.round });
    }
}
