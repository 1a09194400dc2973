//! Checks a history against every isolation level, from the strongest down. Once a level holds with
//! real-time order, all weaker levels are implied and need no check.
//!
//! A level that cannot affect the verdict gets a quarter of the time limit. If the limits allow a
//! proof but no cycle, the counterexample only lists the reads that no order explains.

use std::cell::{OnceCell, RefCell};
use std::ops::Range;

use super::anomaly::Anomaly;
use super::completion::complete;
use super::graph::dependency_graph::{DependencyGraph, EdgeReason};
use super::graph::graph_algorithms::{
    strongly_connected_components, topological_sort, topological_sort_preferring,
};
use super::graph::jagged_array::JaggedArray;
use super::input::history::History;
use super::level::{Isolation, Level, Order};
use super::order::order_search::{
    MAX_SUSPECTS, SearchHints, SearchOutcome, StopReason, WINDOW_RADII, search_for_cycle,
    search_for_order, search_windows,
};
use super::order::weak_isolation;
use super::report::{Answer, Limit, Options, Report, Witness};
use super::versions::ambiguous_reads::Refutation;
use super::versions::indexed_history::{IndexedHistory, NonCycleAnomaly, ReadMode};
use super::violation::{Inference, Violation};
use crate::model::budget::{Budget, Resource};

/// Checks `history` against every level, and explains the violations.
pub fn check(history: &History, options: &Options) -> Report {
    check_within(history, options, &Level::all().collect::<Vec<_>>(), &Budget::unlimited()).report
}

/// The report on all isolation levels, plus lists of the levels that were cut short.
#[derive(Debug)]
pub(crate) struct Decided {
    /// The result for each level. The levels listed in `late` and `skipped` appear here as
    /// [`Limit::NotAsked`], because [`Limit`] has no variant for them.
    pub(crate) report: Report,
    /// The levels that ran out of time.
    pub(crate) late: Vec<(Level, Resource)>,
    /// The levels that cannot change the verdict, and needed more than their share of the limits.
    pub(crate) skipped: Vec<Level>,
}

impl Decided {
    /// Returns the reason why `level` is undecided, if it is.
    pub(crate) fn why_unknown(&self, level: Level) -> Option<String> {
        if self.skipped.contains(&level) {
            return Some(format!("undecided by a short search; for a full one, use -c {level}"));
        }
        let Answer::Unknown(limit) = self.report.answer(level) else { return None };
        Some(match (self.late.iter().find(|(late, _)| *late == level), limit) {
            (Some((_, resource)), _) => resource.undecided(),
            (None, Limit::Memory { .. }) => format!("{limit} (--memory-limit)"),
            (None, _) => limit.to_string(),
        })
    }
}

/// Like [`check`], but stops searching at the deadline of `budget`. Checks that take linear time
/// still run after the deadline. A level gets only a share of the limits if its violation would not
/// violate any of the `required` levels.
pub(crate) fn check_within(
    history: &History,
    options: &Options,
    required: &[Level],
    budget: &Budget,
) -> Decided {
    let mut check = LevelChecker::new(history, *options);
    check.check_all_levels(required, budget);
    check.into_report(&budget.extended())
}

/// The bytes and search steps for a level that cannot change the verdict: a minimum, and an amount
/// for each transaction, read and write.
const OPTIONAL_BYTES: (usize, usize) = (64 << 20, 256);
const OPTIONAL_STEPS: (usize, usize) = (8_000_000, 256);

/// Maximum number of matchings of repeated list elements that are checked for one level.
const MAX_MATCHINGS: usize = 1_000;
/// Checking one such matching counts as this many steps for each transaction, read and write.
const STEPS_PER_MATCHING_OP: u64 = 32;

/// After the deadline, the check of each level may still do work proportional to the size of the
/// history. This factor makes that allowance large enough to compute vector clocks for a few dozen
/// sessions.
pub(super) const GRACE_WORK_FACTOR: usize = 2;

/// The result of checking one isolation level.
#[derive(Debug)]
enum LevelResult {
    /// The level holds. Contains a witness order, or `None` if a stronger level implies it.
    Holds(Option<Vec<u32>>),
    Violated(Proof),
    /// The level is violated because a weaker level is.
    Implied,
    Unknown(StopReason),
}

impl LevelResult {
    fn is_violated(&self) -> bool {
        matches!(self, LevelResult::Violated(_) | LevelResult::Implied)
    }
}

/// The facts from which a violation is explained.
#[derive(Clone, Debug, Default)]
struct Proof {
    /// The anomaly, if it is not a cycle.
    anomaly: Option<NonCycleAnomaly>,
    /// Inferred edges that form a cycle with the known dependencies.
    derived: Vec<(u32, u32, EdgeReason)>,
    /// The transactions that `derived` refers to, if not all.
    window: Option<Range<u32>>,
    /// The reads that the solver refuted. The cycle is then sought only for the explanation.
    refutation: Option<Refutation>,
    /// The limits of that search, which are those of the refuted level.
    options: Options,
    /// Whether the proof refers to the history without its repeated list elements.
    omits_repeats: bool,
}

struct LevelChecker<'a> {
    history: &'a History,
    /// The limits of the level that is being checked.
    options: Options,
    /// The history as indexed for each [`ReadMode`].
    indexes: [OnceCell<IndexedHistory<'a>>; 3],
    hints: RefCell<SearchHints>,
    results: Vec<(Level, LevelResult)>,
}

impl<'a> LevelChecker<'a> {
    fn new(history: &'a History, options: Options) -> Self {
        LevelChecker {
            history,
            options,
            indexes: Default::default(),
            hints: RefCell::default(),
            results: Vec::new(),
        }
    }

    fn check_all_levels(&mut self, required: &[Level], budget: &Budget) {
        let (history, full, mut pending) = (self.history, self.options, required.to_vec());
        let size = history.len() + history.operations();
        let share = |(least, per_op): (usize, usize)| least.max(per_op.saturating_mul(size));
        let shared = Options {
            steps: full.steps.min(share(OPTIONAL_STEPS) as u64),
            memory: full.memory.min(share(OPTIONAL_BYTES)),
            ..full
        };
        let mut quarter = None;
        let mut read_atomic = [const { None }; Order::ALL.len()];
        for level in Vec::from_iter(Level::all()).into_iter().rev() {
            // A level can refute a required level that implies it. It can also prove a required
            // level that has a weaker ordering guarantee, often with a cheaper search.
            let can_refute = pending.iter().any(|required| history.implies(*required, level));
            let is_optional =
                !can_refute && pending.iter().all(|it| it.isolation != level.isolation);
            self.options = if is_optional { shared } else { full };
            self.hints.get_mut().is_optional = is_optional;
            let proves = |(other, result): &(Level, LevelResult)| {
                matches!(result, LevelResult::Holds(_)) && history.implies(*other, level)
            };
            let mut result = if level.isolation > full.up_to {
                LevelResult::Unknown(StopReason::Limit(Limit::NotAsked))
            } else if self.results.iter().any(proves) {
                LevelResult::Holds(None)
            } else {
                let budget = match can_refute {
                    true => budget,
                    false => &*quarter.get_or_insert_with(|| budget.quarter()),
                };
                self.check_level_trying_read_atomic_first(level, &mut read_atomic, budget)
            };
            match result {
                LevelResult::Holds(_) => pending.retain(|it| !history.implies(level, *it)),
                LevelResult::Violated(_) | LevelResult::Implied => {
                    pending.retain(|it| !history.implies(*it, level));
                }
                LevelResult::Unknown(StopReason::Limit(Limit::Steps(_) | Limit::Memory { .. }))
                    if is_optional =>
                {
                    result = LevelResult::Unknown(StopReason::Share);
                }
                LevelResult::Unknown(_) => {}
            }
            self.results.push((level, result));
        }
        self.results.reverse();
    }

    /// Decides `level`, with a shortcut for histories that already violate some level: read atomic
    /// is checked first, in linear time, because its violation implies that of all stronger levels.
    /// `read_atomic_results` caches the read atomic result for each ordering guarantee.
    fn check_level_trying_read_atomic_first(
        &self,
        level: Level,
        read_atomic_results: &mut [Option<LevelResult>],
        budget: &Budget,
    ) -> LevelResult {
        let read_atomic = Level::new(Isolation::ReadAtomic, level.order);
        let read_atomic_results = &mut read_atomic_results[level.order as usize];
        if level == read_atomic
            && let Some(result) = read_atomic_results
                .take()
                .filter(|result| !matches!(result, LevelResult::Unknown(_)))
        {
            return result;
        }
        if level != read_atomic
            && self.history.implies(level, read_atomic)
            && self.results.iter().any(|(_, result)| result.is_violated())
            && read_atomic_results
                .get_or_insert_with(|| self.check_level(read_atomic, budget))
                .is_violated()
        {
            return LevelResult::Implied;
        }
        self.check_level(level, budget)
    }

    fn index(&self, mode: ReadMode) -> &IndexedHistory<'a> {
        self.indexes[mode as usize].get_or_init(|| IndexedHistory::new(self.history, mode, None))
    }

    fn check_level(&self, level: Level, budget: &Budget) -> LevelResult {
        let history = self.history;
        if level.order == Order::RealTime && !history.has_real_time
            || level.order == Order::Session && history.lacks_sessions
        {
            return LevelResult::Unknown(StopReason::Limit(Limit::NoTimes));
        }
        // Without predicate reads, repeatable read is serializability. Reuse that result, unless
        // this level has higher limits.
        if level.isolation == Isolation::RepeatableRead && !history.has_predicate_reads() {
            let same = Level::new(Isolation::Serializable, level.order);
            match self.results.iter().find(|(other, _)| *other == same) {
                Some((_, LevelResult::Violated(proof))) => {
                    return LevelResult::Violated(proof.clone());
                }
                Some((_, LevelResult::Unknown(StopReason::Share)))
                    if self.hints.borrow().is_optional =>
                {
                    return LevelResult::Unknown(StopReason::Share);
                }
                _ => {}
            }
        }
        let result = self.check_matching(level, budget);
        let result = match &result {
            _ if history.matching_count() == 1 => result,
            LevelResult::Violated(Proof { anomaly: Some(anomaly), .. })
                if anomaly.kind.is_in_values() =>
            {
                result
            }
            LevelResult::Violated(_) => {
                self.check_other_matchings(level, &result, budget).unwrap_or(result)
            }
            _ => result,
        };
        if result.is_violated()
            && let Some(other) = self.history_for_dirty_reads(level)
        {
            return match LevelChecker::new(&other, self.options).check_level(level, budget) {
                LevelResult::Holds(_) => LevelResult::Unknown(StopReason::Limit(Limit::Ambiguous)),
                result => result,
            };
        }
        result
    }

    /// Returns the smaller history that must prove a violation of `level`, if the level allows reads
    /// of aborted appends and any of those repeats an element.
    fn history_for_dirty_reads(&self, level: Level) -> Option<History> {
        let allows_dirty_reads = level.isolation == Isolation::ReadUncommitted;
        allows_dirty_reads.then(|| self.history.without_aborted_repeats()).flatten()
    }

    /// Decides `level`, which the history's own matching of
    /// [repeated elements](super::versions::repeated_appends) violates with the result `own`. Returns
    /// `None` if all other matchings violate it too, and there is no simpler proof.
    fn check_other_matchings(
        &self,
        level: Level,
        own: &LevelResult,
        budget: &Budget,
    ) -> Option<LevelResult> {
        let history = self.history;
        let check =
            |other: History| LevelChecker::new(&other, self.options).check_matching(level, budget);
        if let LevelResult::Violated(proof) = check(history.without_repeated_elements()) {
            return Some(LevelResult::Violated(Proof { omits_repeats: true, ..proof }));
        }
        let (count, size) = (history.matching_count(), history.len() + history.operations());
        let affordable = self.options.steps / STEPS_PER_MATCHING_OP / size as u64;
        if count > MAX_MATCHINGS || count as u64 > affordable {
            return Some(LevelResult::Unknown(StopReason::Limit(Limit::Ambiguous)));
        }
        let is_future_read = |result: &LevelResult| matches!(result, LevelResult::Violated(Proof { anomaly: Some(anomaly), .. }) if anomaly.kind == Anomaly::FutureRead);
        let mut has_future_read = is_future_read(own);
        for number in 1..count {
            let result = match budget.work(size) {
                Ok(()) => check(history.with_matching(number)),
                Err(resource) => LevelResult::Unknown(resource.into()),
            };
            if !result.is_violated() {
                return Some(result);
            }
            has_future_read |= is_future_read(&result);
        }
        // Dirty reads need not agree on one matching, so each may have seen the other's append.
        (has_future_read
            && level.isolation == Isolation::ReadUncommitted
            && !history.has_certain_future_read())
        .then_some(LevelResult::Unknown(StopReason::Limit(Limit::Ambiguous)))
    }

    /// Decides `level` for the history's own matching of repeated list elements.
    fn check_matching(&self, level: Level, budget: &Budget) -> LevelResult {
        let indexed = self.index(ReadMode::of(self.history, level.isolation));
        self.check_index(level, indexed, budget, &|dependencies, budget| {
            let hints = &mut self.hints.borrow_mut();
            search_for_order(indexed, dependencies, hints, &self.options, budget)
        })
    }

    /// Decides `level` for `indexed`. Calls `search` unless the direct dependencies decide it.
    fn check_index(
        &self,
        level: Level,
        indexed: &IndexedHistory<'_>,
        budget: &Budget,
        search: &dyn Fn(&DependencyGraph, &Budget) -> SearchOutcome,
    ) -> LevelResult {
        // The index for read uncommitted ignores reads, so take their anomalies from another. At
        // that level, only interleaving among committed writes counts as a dirty write.
        let of_reads = match level.isolation {
            Isolation::ReadUncommitted => &self.index(ReadMode::All).anomalies[..],
            _ => &[],
        };
        let of_reads = of_reads.iter().filter(|anomaly| anomaly.kind != Anomaly::DirtyWrite);
        let mut anomalies = of_reads.chain(&indexed.anomalies).copied();
        let anomaly = anomalies.find(|it| it.kind.weakest_violated_level() <= level.isolation);
        if anomaly.is_some() {
            return LevelResult::Violated(Proof { anomaly, ..Proof::default() });
        }
        let mut dependencies = DependencyGraph::new(indexed, level, false);
        if dependencies.lost_update.is_some() {
            return LevelResult::Violated(Proof::default());
        }
        let budget = &budget.for_object(GRACE_WORK_FACTOR * indexed.total_size());
        let outcome = if level.isolation > Isolation::Causal {
            search(&dependencies, budget)
        } else {
            match weak_isolation::infer_edges(indexed, &mut dependencies, &self.options, budget) {
                Ok(_) if !indexed.ambiguous_reads.is_empty() => search(&dependencies, budget),
                Ok(Some(order)) => SearchOutcome::Holds(order),
                Ok(None) => {
                    let out = JaggedArray::new(
                        dependencies.nodes as usize,
                        dependencies.edges.iter().copied(),
                    );
                    let sorted = topological_sort(&out, dependencies.nodes);
                    let is_acyclic = sorted.len() == dependencies.nodes as usize;
                    match level.order {
                        _ if !is_acyclic => SearchOutcome::Violated(Vec::new()),
                        Order::RealTime => SearchOutcome::Holds(sorted),
                        // Close to the order of the file, few reads are stale, which is quick to verify.
                        Order::Session | Order::Free => {
                            let edges = dependencies.edges.iter().copied();
                            SearchOutcome::Holds(topological_sort_preferring(
                                edges,
                                dependencies.nodes,
                                &[],
                            ))
                        }
                    }
                }
                Err(limit) => SearchOutcome::Unknown(limit),
            }
        };
        match outcome {
            SearchOutcome::Holds(events) => {
                let txn = |node: u32| {
                    dependencies.layout.txn_of(node).map(|node| indexed.txns[node as usize])
                };
                LevelResult::Holds(Some(events.into_iter().filter_map(txn).collect()))
            }
            SearchOutcome::Violated(derived) => {
                if level.isolation >= Isolation::ReadAtomic
                    && level.order != Order::Free
                    && indexed.txn_count() > 4 * WINDOW_RADII[0] as usize
                    && !indexed.has_known_version_order()
                {
                    dependencies.edges.extend(derived.iter().map(|(from, to, _)| (*from, *to)));
                    // A weaker level is most likely to be violated near the same cycles.
                    self.hints.borrow_mut().suspects =
                        last_transactions_on_cycles(indexed, &dependencies);
                }
                LevelResult::Violated(Proof { derived, ..Proof::default() })
            }
            SearchOutcome::ViolatedWithin(window, derived) => {
                LevelResult::Violated(Proof { derived, window: Some(window), ..Proof::default() })
            }
            SearchOutcome::Refuted(refutation) => {
                let (refutation, options) = (Some(refutation), self.options);
                LevelResult::Violated(Proof { refutation, options, ..Proof::default() })
            }
            SearchOutcome::Unknown(limit) => LevelResult::Unknown(limit),
        }
    }

    fn explain_violation(&self, level: Level, proof: &Proof, budget: &Budget) -> Violation {
        if let Some(history) = self.history_for_dirty_reads(level) {
            let other = LevelChecker::new(&history, self.options);
            let mut violation = other.explain_violation(level, proof, budget);
            let claim = "in lists where an aborted append repeats an element, repeated elements \
                         are left out";
            violation.orders.push(Inference { claim: claim.to_owned(), steps: Vec::new() });
            return violation;
        }
        let without_repeats = proof.omits_repeats.then(|| self.history.without_repeated_elements());
        let other =
            without_repeats.as_ref().map(|history| LevelChecker::new(history, self.options));
        let (mut violation, claim) = match other {
            Some(other) => (
                other.explain_matching(level, proof, budget),
                "elements that were appended more than once are left out",
            ),
            None => (
                self.explain_matching(level, proof, budget),
                "every other way to match repeated elements with their appends also leads to a violation",
            ),
        };
        if self.history.matching_count() > 1 {
            violation.orders.push(Inference { claim: claim.to_owned(), steps: Vec::new() });
        }
        violation
    }

    /// Explains a violation that [`check_matching`](Self::check_matching) found.
    fn explain_matching(&self, level: Level, proof: &Proof, budget: &Budget) -> Violation {
        let (history, mode) = (self.history, ReadMode::of(self.history, level.isolation));
        let Some(refutation) = &proof.refutation else {
            return self.explain_proof(level, self.index(mode), proof, budget);
        };
        let indexed = &IndexedHistory::new(history, mode, Some(&refutation.assumed));
        let suspects = Vec::from_iter(refutation.reads.last().map(|(txn, _)| *txn));
        let result = self.check_index(level, indexed, budget, &|dependencies, budget| {
            search_windows(indexed, level, &suspects, budget)
                .unwrap_or_else(|| search_for_cycle(indexed, dependencies, &proof.options, budget))
        });
        let LevelResult::Violated(proof) = result else {
            return refutation.without_cycle(history, level);
        };
        let mut violation = self.explain_proof(level, indexed, &proof, budget);
        let assumptions = refutation.describe_assumptions(history).into_iter();
        violation.orders.extend(assumptions.map(|claim| Inference { claim, steps: Vec::new() }));
        violation
    }

    /// Explains the anomaly or the cycle of `proof`, which was found in `indexed`.
    fn explain_proof(
        &self,
        level: Level,
        indexed: &IndexedHistory<'_>,
        proof: &Proof,
        budget: &Budget,
    ) -> Violation {
        if let Some(anomaly) = &proof.anomaly {
            return Violation::from_non_cycle_anomaly(self.history, anomaly, level.order);
        }
        let part = proof.window.clone().map(|it| indexed.restricted_to(&Vec::from_iter(it), false));
        let indexed = part.as_ref().unwrap_or(indexed);
        let mut dependencies = DependencyGraph::new(indexed, level, true);
        for (from, to, why) in &proof.derived {
            dependencies.push(*from, *to, *why);
        }
        // Infer the edges again, this time recording their reasons. The first inference finished
        // within the limits, so run this one without limits: stopping early would lose the
        // violation.
        let options = Options { memory: usize::MAX, ..self.options };
        weak_isolation::infer_edges(indexed, &mut dependencies, &options, &Budget::unlimited())
            .expect("inference without limits finishes");
        Violation::from_cycle(indexed, &dependencies, &budget.for_object(indexed.total_size()))
    }

    fn into_report(self, budget: &Budget) -> Decided {
        let history = self.history;
        let violated = || self.results.iter().filter(|(_, result)| result.is_violated());
        let is_weakest = |level: Level| {
            !violated().any(|(other, _)| *other != level && history.implies(level, *other))
        };
        // The weakest violated levels, each with the index of its counterexample.
        let mut weakest = Vec::new();
        let mut violations = Vec::new();
        for (level, result) in violated().filter(|(level, _)| is_weakest(*level)) {
            let LevelResult::Violated(proof) = result else { continue };
            let mut violation = self.explain_violation(*level, proof, budget);
            if proof.anomaly.is_none() {
                let options = Options { steps: OPTIONAL_STEPS.0 as u64, ..self.options };
                complete(&mut violation, history, &|part| {
                    let check = || LevelChecker::new(part, options).check_level(*level, budget);
                    match (!budget.is_exhausted()).then(check)? {
                        LevelResult::Unknown(_) => None,
                        result => Some(result.is_violated()),
                    }
                });
            }
            // With repeated elements, an anomaly may prove less than its kind usually does.
            let is_unproven = self.results.iter().any(|(other, result)| match result {
                LevelResult::Holds(_)
                | LevelResult::Unknown(StopReason::Limit(Limit::Ambiguous)) => {
                    *other == violation.level
                }
                _ => false,
            });
            if is_unproven {
                violation.level = *level;
            }
            let known = violations.iter().position(|other| *other == violation);
            weakest.push((*level, known.unwrap_or(violations.len())));
            violations.extend(known.is_none().then_some(violation));
        }
        let answer = |level: Level, result: &LevelResult| {
            // A violation of one level also violates all stronger levels, even undecided ones.
            match weakest.iter().find(|(violated, _)| history.implies(level, *violated)) {
                Some((_, violation)) => Answer::Violation(*violation),
                None => match result {
                    LevelResult::Unknown(StopReason::Limit(limit)) => Answer::Unknown(*limit),
                    LevelResult::Unknown(_) => Answer::Unknown(Limit::NotAsked),
                    LevelResult::Holds(_) if !history.is_ambiguous => Answer::Valid,
                    _ => Answer::Unknown(Limit::Ambiguous),
                },
            }
        };
        let answers =
            self.results.iter().map(|(level, result)| (*level, answer(*level, result))).collect();
        let report = Report { answers, violations, witnesses: Vec::new() };
        let mut decided = Decided { report, late: Vec::new(), skipped: Vec::new() };
        for (level, result) in self.results {
            match (result, decided.report.answer(level)) {
                (_, Answer::Violation(_)) => {}
                // A level is searched only if no stronger one holds.
                (LevelResult::Holds(Some(order)), Answer::Valid) => {
                    decided.report.witnesses.push(Witness { level, order });
                }
                (LevelResult::Unknown(StopReason::Budget(resource)), _) => {
                    decided.late.push((level, resource));
                }
                (LevelResult::Unknown(StopReason::Share), _) => decided.skipped.push(level),
                _ => {}
            }
        }
        decided
    }
}

/// Returns the last transaction of each of a few groups of cycles in `dependencies`, as indexes
/// into the history. The largest groups come first.
fn last_transactions_on_cycles(
    indexed: &IndexedHistory<'_>,
    dependencies: &DependencyGraph,
) -> Vec<u32> {
    let components = strongly_connected_components(&dependencies.edges, dependencies.nodes);
    let mut groups = vec![(0u32, 0); components.len()];
    for (node, component) in (0..).zip(components) {
        if let Some(txn) = dependencies.layout.txn_of(node) {
            let (size, _) = groups[component as usize];
            groups[component as usize] = (size + 1, indexed.txns[txn as usize]);
        }
    }
    groups.retain(|(size, _)| *size > 1);
    groups.sort_unstable();
    groups.iter().rev().take(MAX_SUSPECTS).map(|(_, txn)| *txn).collect()
}
