//! All levels at once: from the strongest down, until one holds in real time.

use std::cell::OnceCell;

use super::facts::{Facts, Flaw};
use super::graph::sort;
use super::links::{Links, Why};
use super::search::{Outcome, Stop, search};
use super::table::Table;
use super::{
    Anomaly, Answer, History, Isolation, Level, Limit, Options, Order, Report, Violation, Witness,
    weak,
};
use crate::linearizability::{Budget, Resource};

/// Decides every level, and says why those that do not hold do not.
pub fn check(history: &History, options: &Options) -> Report {
    check_within(history, options, &Level::all().collect::<Vec<_>>(), &Budget::unlimited()).report
}

/// A report, and the levels that the deadline left undecided.
#[derive(Debug)]
pub(crate) struct Decided {
    /// The answers. Levels in `late` appear as [`Limit::NotAsked`].
    pub(crate) report: Report,
    pub(crate) late: Vec<(Level, Resource)>,
}

impl Decided {
    /// Returns the reason why `level` is undecided, if it is.
    pub(crate) fn why_unknown(&self, level: Level) -> Option<String> {
        let Answer::Unknown(limit) = self.report.answer(level) else { return None };
        Some(match (self.late.iter().find(|(late, _)| *late == level), limit) {
            (Some((_, resource)), _) => resource.undecided(),
            (None, Limit::Memory { .. }) => format!("{limit} (--memory-limit)"),
            (None, _) => limit.to_string(),
        })
    }
}

/// Like [`check`], but stops searching at the deadline of `budget`. Passes that are linear in the history still run
/// after it. Once the `required` levels are decided, the others get a quarter of the time limit.
pub(crate) fn check_within(
    history: &History,
    options: &Options,
    required: &[Level],
    budget: &Budget,
) -> Decided {
    let mut facts = Facts::new(history, false);
    let flaws = std::mem::take(&mut facts.flaws);
    let dirty = OnceCell::new();
    let mut check = Check { history, options, facts, dirty, flaws, cells: Vec::new() };
    check.decide_all(required, budget);
    check.report(&budget.extended())
}

/// Scales the work that each level may do after the deadline, to cover vector clocks for a few dozen sessions.
pub(super) const PASSES: usize = 2;

/// What was found out about one level.
#[derive(Debug)]
enum Cell {
    /// It holds, by an order of transactions or because a stronger one does.
    Holds(Option<Vec<u32>>),
    Flawed(Flaw),
    /// These edges close a cycle with those of the facts.
    Cycle(Vec<(u32, u32, Why)>),
    /// It is violated because a weaker level is.
    Implied,
    Unknown(Stop),
}

impl Cell {
    fn is_broken(&self) -> bool {
        matches!(self, Cell::Flawed(_) | Cell::Cycle(_) | Cell::Implied)
    }
}

struct Check<'a> {
    history: &'a History,
    options: &'a Options,
    facts: Facts<'a>,
    /// The facts that are left where reads may see what never took effect.
    dirty: OnceCell<Facts<'a>>,
    flaws: Vec<Flaw>,
    cells: Vec<(Level, Cell)>,
}

impl Check<'_> {
    fn decide_all(&mut self, required: &[Level], budget: &Budget) {
        let mut pending = required.to_vec();
        let mut optional = None;
        // The strongest order with which some stronger isolation holds already.
        let mut best = None;
        let mut read_atomic = [const { None }; Order::ALL.len()];
        for isolation in Isolation::ALL.into_iter().rev() {
            for order in Order::ALL.into_iter().rev() {
                let level = Level::new(isolation, order);
                if isolation > self.options.up_to {
                    self.cells.push((level, Cell::Unknown(Stop::Limit(Limit::NotAsked))));
                    continue;
                }
                let is_implied = best.is_some_and(|best| order <= best);
                // Only the required levels and those that could refute them need the whole time.
                let budget = match pending.iter().any(|required| required.implies(level)) {
                    true => budget,
                    false => &*optional.get_or_insert_with(|| budget.quarter()),
                };
                let cell = match is_implied {
                    true => Cell::Holds(None),
                    false => self.decide_after_read_atomic(level, &mut read_atomic, budget),
                };
                match cell {
                    Cell::Holds(_) => {
                        best = best.max(Some(order));
                        pending.retain(|required| !level.implies(*required));
                    }
                    Cell::Flawed(_) | Cell::Cycle(_) | Cell::Implied => {
                        pending.retain(|required| !required.implies(level));
                    }
                    Cell::Unknown(_) => {}
                }
                self.cells.push((level, cell));
            }
        }
        self.cells.sort_by_key(|(level, _)| *level);
    }

    /// Decides `level`. Once some level is violated, read atomicity is decided first: that takes linear time, and
    /// its violation spares the searches. `early` caches that result for each order.
    fn decide_after_read_atomic(
        &self,
        level: Level,
        early: &mut [Option<Cell>],
        budget: &Budget,
    ) -> Cell {
        let read_atomic = Level::new(Isolation::ReadAtomic, level.order);
        let early = &mut early[level.order as usize];
        if level == read_atomic
            && let Some(cell) = early.take().filter(|cell| !matches!(cell, Cell::Unknown(_)))
        {
            return cell;
        }
        if level.isolation > Isolation::ReadAtomic
            && self.cells.iter().any(|(_, cell)| cell.is_broken())
            && early.get_or_insert_with(|| self.decide(read_atomic, budget)).is_broken()
        {
            return Cell::Implied;
        }
        self.decide(level, budget)
    }

    fn facts(&self, level: Level) -> &Facts<'_> {
        match level.isolation {
            Isolation::ReadUncommitted => self.dirty.get_or_init(|| Facts::new(self.history, true)),
            _ => &self.facts,
        }
    }

    fn decide(&self, level: Level, budget: &Budget) -> Cell {
        if level.order == Order::RealTime && !self.history.has_real_time {
            return Cell::Unknown(Stop::Limit(Limit::NoTimes));
        }
        // Repeatable read has the same graph as serializability.
        if level.isolation == Isolation::RepeatableRead
            && let Some((_, Cell::Cycle(derived))) = self
                .cells
                .iter()
                .find(|(other, _)| *other == Level::new(Isolation::Serializable, level.order))
        {
            return Cell::Cycle(derived.clone());
        }
        let facts = self.facts(level);
        // Which writes interleave shows only among those that took effect.
        let is_dirty = level.isolation == Isolation::ReadUncommitted;
        let counts = |flaw: &&Flaw| !is_dirty || flaw.kind != Anomaly::DirtyWrite;
        let mut flaws = self.flaws.iter().filter(counts).chain(&facts.flaws);
        if let Some(flaw) = flaws.find(|flaw| flaw.kind.breaks() <= level.isolation) {
            return Cell::Flawed(*flaw);
        }
        let mut links = Links::new(facts, level, false);
        if links.lost_update.is_some() {
            return Cell::Cycle(Vec::new());
        }
        let budget = &budget.for_object(PASSES * facts.size());
        let outcome = if level.isolation > Isolation::Causal {
            search(facts, &links, self.options, budget)
        } else {
            match weak::infer(facts, &mut links, self.options, budget) {
                Ok(Some(order)) => Outcome::Holds(order),
                Ok(None) => {
                    let out = Table::new(links.nodes as usize, links.edges.iter().copied());
                    let sorted = sort(&out, links.nodes);
                    let is_acyclic = sorted.len() == links.nodes as usize;
                    if is_acyclic { Outcome::Holds(sorted) } else { Outcome::Fails(Vec::new()) }
                }
                Err(limit) => Outcome::Unknown(limit),
            }
        };
        match outcome {
            Outcome::Holds(events) => {
                let txn = |node: u32| links.frame.txn(node).map(|node| facts.txns[node as usize]);
                Cell::Holds(Some(events.into_iter().filter_map(txn).collect()))
            }
            Outcome::Fails(derived) => Cell::Cycle(derived),
            Outcome::Unknown(limit) => Cell::Unknown(limit),
        }
    }

    fn explain(&self, level: Level, cell: &Cell, budget: &Budget) -> Option<Violation> {
        match cell {
            Cell::Flawed(flaw) => Some(Violation::of_flaw(self.history, flaw, level.order)),
            Cell::Cycle(derived) => {
                let facts = self.facts(level);
                let mut links = Links::new(facts, level, true);
                for (from, to, why) in derived {
                    links.push(*from, *to, *why);
                }
                // This repeats inference that finished within the limits, and must not lose its result to them.
                let options = Options { memory: usize::MAX, ..*self.options };
                weak::infer(facts, &mut links, &options, &Budget::unlimited()).ok()?;
                Some(Violation::of_cycle(facts, &links, &budget.for_object(facts.size())))
            }
            Cell::Holds(_) | Cell::Implied | Cell::Unknown(_) => None,
        }
    }

    fn report(mut self, budget: &Budget) -> Decided {
        let broken = || self.cells.iter().filter(|(_, cell)| cell.is_broken());
        let is_weakest =
            |level: Level| !broken().any(|(other, _)| *other != level && level.implies(*other));
        let mut weakest = Vec::new();
        let mut violations = Vec::new();
        for (level, cell) in broken().filter(|(level, _)| is_weakest(*level)) {
            if let Some(violation) = self.explain(*level, cell, budget) {
                weakest.push(*level);
                violations.push(violation);
            }
        }
        let answer = |level: Level, cell: &Cell| {
            // What breaks a level breaks all that are stronger, decided or not.
            match weakest.iter().position(|broken| level.implies(*broken)) {
                Some(violation) => Answer::Violation(violation),
                None => match cell {
                    Cell::Unknown(Stop::Limit(limit)) => Answer::Unknown(*limit),
                    Cell::Unknown(Stop::Budget(_)) => Answer::Unknown(Limit::NotAsked),
                    Cell::Holds(_) if self.history.is_ambiguous => {
                        Answer::Unknown(Limit::Ambiguous)
                    }
                    _ => Answer::Valid,
                },
            }
        };
        let answers =
            self.cells.iter().map(|(level, cell)| (*level, answer(*level, cell))).collect();
        let mut report = Report { answers, violations, witnesses: Vec::new() };
        let late = self.cells.iter().filter_map(|(level, cell)| match cell {
            Cell::Unknown(Stop::Budget(resource)) if report.violation(*level).is_none() => {
                Some((*level, *resource))
            }
            _ => None,
        });
        let late = late.collect();
        let strongest = report.strongest();
        for (level, cell) in self.cells.drain(..).filter(|(level, _)| strongest.contains(level)) {
            if let Cell::Holds(Some(order)) = cell {
                report.witnesses.push(Witness { level, order });
            }
        }
        Decided { report, late }
    }
}
