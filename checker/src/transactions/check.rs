//! Checks all isolation levels, from the strongest down, until one holds with real-time order.

use std::cell::OnceCell;

use super::facts::{Facts, Flaw};
use super::graph::sort;
use super::links::{DependencyGraph, EdgeReason};
use super::search::{Outcome, Stop, search};
use super::table::Table;
use super::{
    Anomaly, Answer, History, Isolation, Level, Limit, Options, Order, Report, Violation, Witness,
    weak,
};
use crate::linearizability::{Budget, Resource};

/// Checks `history` against every level, and explains the violations.
pub fn check(history: &History, options: &Options) -> Report {
    check_within(history, options, &Level::all().collect::<Vec<_>>(), &Budget::unlimited()).report
}

/// A report, and the levels that the deadline left undecided.
#[derive(Debug)]
pub(crate) struct Decided {
    /// The results. Levels in `late` appear as [`Limit::NotAsked`].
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
    let mut check = Check { history, options, facts, dirty, flaws, results: Vec::new() };
    check.decide_all(required, budget);
    check.report(&budget.extended())
}

/// Scales the work that each level may do after the deadline, to cover vector clocks for a few dozen sessions.
pub(super) const PASSES: usize = 2;

/// The result for one level.
#[derive(Debug)]
enum LevelResult {
    /// The level holds. Contains a witness order, or `None` if a stronger level implies it.
    Holds(Option<Vec<u32>>),
    Flawed(Flaw),
    /// These edges, together with the known dependencies, form a cycle.
    Cycle(Vec<(u32, u32, EdgeReason)>),
    /// The level is violated because a weaker level is.
    Implied,
    Unknown(Stop),
}

impl LevelResult {
    fn is_violated(&self) -> bool {
        matches!(self, LevelResult::Flawed(_) | LevelResult::Cycle(_) | LevelResult::Implied)
    }
}

struct Check<'a> {
    history: &'a History,
    options: &'a Options,
    facts: Facts<'a>,
    /// The facts for read uncommitted, where reads may observe uncommitted writes and so prove
    /// nothing.
    dirty: OnceCell<Facts<'a>>,
    flaws: Vec<Flaw>,
    results: Vec<(Level, LevelResult)>,
}

impl Check<'_> {
    fn decide_all(&mut self, required: &[Level], budget: &Budget) {
        let mut pending = required.to_vec();
        let mut optional = None;
        // The strongest order for which a stronger isolation level is already known to hold.
        let mut best = None;
        let mut read_atomic = [const { None }; Order::ALL.len()];
        for isolation in Isolation::ALL.into_iter().rev() {
            for order in Order::ALL.into_iter().rev() {
                let level = Level::new(isolation, order);
                if isolation > self.options.up_to {
                    self.results.push((level, LevelResult::Unknown(Stop::Limit(Limit::NotAsked))));
                    continue;
                }
                let is_implied = best.is_some_and(|best| order <= best);
                // Only the required levels, and those that could refute them, get the full time
                // limit.
                let budget = match pending.iter().any(|required| required.implies(level)) {
                    true => budget,
                    false => &*optional.get_or_insert_with(|| budget.quarter()),
                };
                let result = match is_implied {
                    true => LevelResult::Holds(None),
                    false => self.decide_after_read_atomic(level, &mut read_atomic, budget),
                };
                match result {
                    LevelResult::Holds(_) => {
                        best = best.max(Some(order));
                        pending.retain(|required| !level.implies(*required));
                    }
                    LevelResult::Flawed(_) | LevelResult::Cycle(_) | LevelResult::Implied => {
                        pending.retain(|required| !required.implies(level));
                    }
                    LevelResult::Unknown(_) => {}
                }
                self.results.push((level, result));
            }
        }
        self.results.sort_by_key(|(level, _)| *level);
    }

    /// Decides `level`. Once some level is violated, read atomic is decided first: that takes
    /// linear time, and a violation makes the searches unnecessary. `early` caches that result for
    /// each order.
    fn decide_after_read_atomic(
        &self,
        level: Level,
        early: &mut [Option<LevelResult>],
        budget: &Budget,
    ) -> LevelResult {
        let read_atomic = Level::new(Isolation::ReadAtomic, level.order);
        let early = &mut early[level.order as usize];
        if level == read_atomic
            && let Some(result) =
                early.take().filter(|result| !matches!(result, LevelResult::Unknown(_)))
        {
            return result;
        }
        if level.isolation > Isolation::ReadAtomic
            && self.results.iter().any(|(_, result)| result.is_violated())
            && early.get_or_insert_with(|| self.decide(read_atomic, budget)).is_violated()
        {
            return LevelResult::Implied;
        }
        self.decide(level, budget)
    }

    fn facts(&self, level: Level) -> &Facts<'_> {
        match level.isolation {
            Isolation::ReadUncommitted => self.dirty.get_or_init(|| Facts::new(self.history, true)),
            _ => &self.facts,
        }
    }

    fn decide(&self, level: Level, budget: &Budget) -> LevelResult {
        if level.order == Order::RealTime && !self.history.has_real_time {
            return LevelResult::Unknown(Stop::Limit(Limit::NoTimes));
        }
        // Repeatable read has the same graph as serializability.
        if level.isolation == Isolation::RepeatableRead
            && let Some((_, LevelResult::Cycle(derived))) = self
                .results
                .iter()
                .find(|(other, _)| *other == Level::new(Isolation::Serializable, level.order))
        {
            return LevelResult::Cycle(derived.clone());
        }
        let facts = self.facts(level);
        // At read uncommitted, only interleaving among committed writes counts as a dirty write.
        let is_dirty = level.isolation == Isolation::ReadUncommitted;
        let applies = |flaw: &&Flaw| !is_dirty || flaw.kind != Anomaly::DirtyWrite;
        let mut flaws = self.flaws.iter().filter(applies).chain(&facts.flaws);
        if let Some(flaw) = flaws.find(|flaw| flaw.kind.weakest_violated() <= level.isolation) {
            return LevelResult::Flawed(*flaw);
        }
        let mut links = DependencyGraph::new(facts, level, false);
        if links.lost_update.is_some() {
            return LevelResult::Cycle(Vec::new());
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
                let txn = |node: u32| links.layout.txn(node).map(|node| facts.txns[node as usize]);
                LevelResult::Holds(Some(events.into_iter().filter_map(txn).collect()))
            }
            Outcome::Fails(derived) => LevelResult::Cycle(derived),
            Outcome::Unknown(limit) => LevelResult::Unknown(limit),
        }
    }

    fn explain(&self, level: Level, result: &LevelResult, budget: &Budget) -> Option<Violation> {
        match result {
            LevelResult::Flawed(flaw) => {
                Some(Violation::from_flaw(self.history, flaw, level.order))
            }
            LevelResult::Cycle(derived) => {
                let facts = self.facts(level);
                let mut links = DependencyGraph::new(facts, level, true);
                for (from, to, why) in derived {
                    links.push(*from, *to, *why);
                }
                // This inference already finished within the limits once. Repeat it without limits,
                // so that its result is not lost.
                let options = Options { memory: usize::MAX, ..*self.options };
                weak::infer(facts, &mut links, &options, &Budget::unlimited()).ok()?;
                Some(Violation::from_cycle(facts, &links, &budget.for_object(facts.size())))
            }
            LevelResult::Holds(_) | LevelResult::Implied | LevelResult::Unknown(_) => None,
        }
    }

    fn report(mut self, budget: &Budget) -> Decided {
        let violated = || self.results.iter().filter(|(_, result)| result.is_violated());
        let is_weakest =
            |level: Level| !violated().any(|(other, _)| *other != level && level.implies(*other));
        let mut weakest = Vec::new();
        let mut violations = Vec::new();
        for (level, result) in violated().filter(|(level, _)| is_weakest(*level)) {
            if let Some(violation) = self.explain(*level, result, budget) {
                weakest.push(*level);
                violations.push(violation);
            }
        }
        let answer = |level: Level, result: &LevelResult| {
            // A violation of one level also violates all stronger levels, even undecided ones.
            match weakest.iter().position(|violated| level.implies(*violated)) {
                Some(violation) => Answer::Violation(violation),
                None => match result {
                    LevelResult::Unknown(Stop::Limit(limit)) => Answer::Unknown(*limit),
                    LevelResult::Unknown(Stop::Budget(_)) => Answer::Unknown(Limit::NotAsked),
                    LevelResult::Holds(_) if self.history.is_ambiguous => {
                        Answer::Unknown(Limit::Ambiguous)
                    }
                    _ => Answer::Valid,
                },
            }
        };
        let answers =
            self.results.iter().map(|(level, result)| (*level, answer(*level, result))).collect();
        let mut report = Report { answers, violations, witnesses: Vec::new() };
        let late = self.results.iter().filter_map(|(level, result)| match result {
            LevelResult::Unknown(Stop::Budget(resource)) if report.violation(*level).is_none() => {
                Some((*level, *resource))
            }
            _ => None,
        });
        let late = late.collect();
        let strongest = report.strongest();
        for (level, result) in self.results.drain(..).filter(|(level, _)| strongest.contains(level))
        {
            if let LevelResult::Holds(Some(order)) = result {
                report.witnesses.push(Witness { level, order });
            }
        }
        Decided { report, late }
    }
}
