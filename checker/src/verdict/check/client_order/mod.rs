//! Keeps each client's order when several clients each complete one operation and invoke the next at
//! the same time, as is common with a clock in milliseconds.
//!
//! Equal times order the operations of one client, but not those of different clients. No sequence
//! of events says that for two clients at once, so a [`History`] keeps only one client's order at
//! each time. That is sound for violations, because leaving out a constraint only admits more
//! executions. A guarantee that held, however, may depend on reversing a [`Tie`].
//!
//! [`rows`] resolves that doubt for most checks. For linearizability, in which each object counts on
//! its own, a witness that reverses no tie is exact. One that does is [repaired](repair). If that
//! fails, the history is checked again:
//!
//! 1. With equal times in the order of the file. That order has every tie, so a witness is exact.
//! 2. With all ties that some witness has reversed, in the order of the latest witness. That also
//!    orders different clients, so it can only find a witness.
//! 3. With another client's order at each time and object where a tie was reversed. These
//!    constraints are all in the file, so a violation is real.
//! 4. With one more reversed tie at a time, in each position among the ties that are already
//!    enforced for its time and object. A linearization that keeps all ties also keeps the sequence
//!    in which it runs their first operations. So if every position is refuted, there is none.
//!
//! If the limits end this search, the history is undecided.
//!
//! Linearizability is not local if ties connect different objects. So if the objects' orders cannot be
//! merged, the search is repeated with all ties as those of one object.
//!
//! A shard lacks the other objects, so it has a warning instead. A history that is being followed keeps
//! all ties only in its final check.

pub(crate) mod repair;
pub(crate) mod rows;

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};

use self::repair::{Instant, MAX_DEAD_ENDS, ObservedTie, ObservedTies, Repair, Repaired};
use crate::common::sort;
use crate::engines::options::Options;
use crate::engines::witness::Witness;
use crate::history::operation::History;
use crate::history::ties::Tie;
use crate::linearizability;
use crate::linearizability::verdict::Verdict;
use crate::model::budget::{Budget, Limit};
use crate::model::built_in::Model;
use crate::verdict::guarantees::LINEARIZABLE;
use crate::verdict::report::Report;
use crate::verifier::Accepted;

/// Maximum number of checks in the second stage.
const MAX_ACCUMULATIONS: usize = 32;
/// The second stage has many checks, so it spends little on repairing their witnesses.
const FEW_DEAD_ENDS: usize = 200;
/// Maximum number of checks in the third stage.
const MAX_ROTATIONS: usize = 6;
/// Maximum number of checks in the fourth stage, and of operations in all of them.
const MAX_CHECKS: usize = 256;
const MAX_RECHECKED_OPERATIONS: usize = 100_000;
/// Number of checks that the fourth stage may make however long the history is.
const MIN_CHECKS: usize = 8;
/// The same for the ties between objects, which that stage decides only in short histories.
const MAX_RECHECKED_ACROSS_OBJECTS: usize = 10_000;
/// Maximum step limit of each check.
const MAX_STEPS_PER_CHECK: u64 = 100_000;

const ONE_OF_SEVERAL_ORDERS: &str = "several clients have events with equal times, and no order of \
    those events is linearizable; the counterexample shows one of the orders";
const ONLY_ON_EACH_KEY: &str = "each key is linearizable, but a shard cannot check each client's \
    order across keys where events have equal times; record with a finer clock";
/// Maximum number of further orders whose violations are named.
const MAX_OTHER_REFUTATIONS: usize = 3;

/// Returns the verdict with every client's order, or `None` if that is undecided. `witness` is a
/// linearization of `history`, and `budget` is what remains of the limits of `options`.
pub(super) fn verdict_with_ties(
    history: &History,
    model: &Model,
    witness: &Witness,
    (options, budget): (&Options, &Budget),
    warnings: &mut Vec<String>,
) -> Option<Verdict> {
    let search = |spans_objects, max_operations: usize| Search {
        history,
        model,
        options,
        budget,
        spans_objects,
        checks_left: (max_operations / history.len().max(1)).clamp(MIN_CHECKS, MAX_CHECKS),
        enforced: BTreeMap::new(),
        refutations: Vec::new(),
    };
    match search(false, MAX_RECHECKED_OPERATIONS).run(witness, warnings)? {
        Verdict::Valid(witness) if !witness.keeps_client_order(history) => {
            search(true, MAX_RECHECKED_ACROSS_OBJECTS).run(&witness, warnings)
        }
        verdict => Some(verdict),
    }
}

/// Marks linearizability as verified, or warns that a shard cannot know whether its witness keeps each
/// client's order.
pub(super) fn record_verification(report: &mut Report, history: &History, accepted: Accepted) {
    match history.has_unordered_ties && history.is_share() {
        true => report.warnings.push(ONLY_ON_EACH_KEY.to_owned()),
        false => report.mark_verified(LINEARIZABLE, accepted),
    }
}

/// Sorts `ties` as the witness runs their first operations, except that each client's stay in order.
fn sort_by_witness(ties: &mut [ObservedTie]) {
    sort::by_key(ties, |seen| seen.tie.second.0);
    let mut latest_positions = FxHashMap::default();
    for seen in &mut *ties {
        let latest = latest_positions.entry(seen.process).or_insert(seen.position);
        *latest = seen.position.max(*latest);
        seen.position = *latest;
    }
    sort::by_key(ties, |seen| seen.position);
}

/// The result of one check.
enum Progress {
    Decided(Verdict),
    /// The witness reverses some of these ties.
    Reversed(ObservedTies),
}

/// The state of the further checks. Their results are `None` if they decide nothing.
struct Search<'a> {
    history: &'a History,
    model: &'a Model,
    options: &'a Options,
    budget: &'a Budget,
    /// Whether a witness must also keep the ties between different objects.
    spans_objects: bool,
    checks_left: usize,
    /// The ties that the next check enforces, in the order of their events.
    enforced: BTreeMap<Instant, Vec<Tie>>,
    /// The distinct violations of the orders that the fourth stage has tried.
    refutations: Vec<String>,
}

impl Search<'_> {
    fn run(mut self, witness: &Witness, warnings: &mut Vec<String>) -> Option<Verdict> {
        let observed = match self.repair(witness, MAX_DEAD_ENDS)? {
            Progress::Decided(valid) => return Some(valid),
            Progress::Reversed(observed) => observed,
        };
        let mut decided = self.follow_file();
        // These stages take many checks, and rarely succeed if the ties of all objects count.
        if !self.spans_objects {
            decided = decided.or_else(|| self.accumulate_ties(observed.clone()));
            decided = decided.or_else(|| self.rotate_clients(observed));
        }
        decided.or_else(|| {
            let verdict = self.interleave_clients()?;
            if matches!(verdict, Verdict::Invalid(_)) {
                let others = self.refutations.iter().skip(1).take(MAX_OTHER_REFUTATIONS);
                let others: String = others.flat_map(|other| ["; in another, ", other]).collect();
                warnings.push(format!("{ONE_OF_SEVERAL_ORDERS}{others}"));
            }
            Some(verdict)
        })
    }

    fn repair(&self, witness: &Witness, max_dead_ends: usize) -> Option<Progress> {
        let repair = Repair { history: self.history, witness, budget: self.budget, max_dead_ends };
        Some(match self.model.decode(self.history, repair).ok()? {
            Repaired::Exact(repaired)
                if !self.spans_objects || repaired.keeps_client_order(self.history) =>
            {
                Progress::Decided(Verdict::Valid(repaired))
            }
            Repaired::Reversed(observed) if !self.spans_objects => Progress::Reversed(observed),
            _ => Progress::Reversed(repair::ties_across_objects(self.history, witness)),
        })
    }

    fn examine(
        &self,
        reordered: &History,
        explanation_limit: Limit,
        max_dead_ends: usize,
    ) -> Option<Progress> {
        let limit = match self.budget.remaining() {
            _ if self.budget.is_exhausted() => return None,
            Limit::Steps(steps) => Limit::Steps(steps.min(MAX_STEPS_PER_CHECK)),
            time => time,
        };
        let options = Options { limit, explanation_limit, ..*self.options };
        match linearizability::examine(reordered, self.model, &options).ok()?.verdict {
            Verdict::Valid(witness) => self.repair(&witness, max_dead_ends),
            Verdict::Unknown(_) => None,
            invalid => Some(Progress::Decided(invalid)),
        }
    }

    fn check_enforced(&self) -> Option<Progress> {
        let reordered = self.history.with_ties(&mut self.enforced.values().flatten());
        self.examine(&reordered, self.options.explanation_limit, MAX_DEAD_ENDS)
    }

    /// Looks for a witness in the order of the file, in which a violation proves nothing.
    fn follow_file(&self) -> Option<Verdict> {
        match self.examine(&self.history.with_ties_as_listed(), Limit::Steps(0), MAX_DEAD_ENDS)? {
            Progress::Decided(valid @ Verdict::Valid(_)) => Some(valid),
            _ => None,
        }
    }

    /// Looks for a witness by enforcing every tie that a witness has reversed. This suits models such
    /// as queues, in which a wrong order shows too late for a repair.
    fn accumulate_ties(&self, mut observed: ObservedTies) -> Option<Verdict> {
        let mut reversed = FxHashSet::default();
        for _ in 0..MAX_ACCUMULATIONS {
            let mut ties = Vec::from_iter(observed.into_values().flatten());
            reversed
                .extend(ties.iter().filter(|seen| seen.is_reversed).map(|seen| seen.tie.second));
            ties.retain(|seen| reversed.contains(&seen.tie.second));
            sort_by_witness(&mut ties);
            let reordered = self.history.with_ties(&mut ties.iter().map(|seen| &seen.tie));
            observed = match self.examine(&reordered, Limit::Steps(0), FEW_DEAD_ENDS)? {
                Progress::Reversed(observed) => observed,
                Progress::Decided(valid @ Verdict::Valid(_)) => return Some(valid),
                Progress::Decided(_) => return None,
            };
        }
        None
    }

    /// Enforces the ties of one client at each instant, preferring a client whose tie was reversed.
    fn rotate_clients(&mut self, mut observed: ObservedTies) -> Option<Verdict> {
        for round in 0..MAX_ROTATIONS {
            for (instant, ties) in &observed {
                let reversed = Vec::from_iter(ties.iter().filter(|tie| tie.is_reversed));
                let process = match reversed.len() {
                    0 if self.enforced.contains_key(instant) => continue,
                    0 => ties[0].process,
                    count => reversed[round % count].process,
                };
                let own = ties.iter().filter(|observed| observed.process == process);
                self.enforced.insert(*instant, own.map(|observed| observed.tie).collect());
            }
            observed = match self.check_enforced() {
                Some(Progress::Decided(verdict)) => return Some(verdict),
                Some(Progress::Reversed(observed)) => observed,
                None => {
                    self.checks_left = 0;
                    break;
                }
            };
        }
        None
    }

    /// Adds reversed ties to those that are enforced, in every possible position.
    fn interleave_clients(&mut self) -> Option<Verdict> {
        self.checks_left = self.checks_left.checked_sub(1)?;
        let observed = match self.check_enforced()? {
            Progress::Decided(verdict) => {
                if let Verdict::Invalid(explanation) = &verdict
                    && !self.refutations.contains(&explanation.brief())
                {
                    self.refutations.push(explanation.brief());
                }
                return Some(verdict);
            }
            Progress::Reversed(observed) => observed,
        };
        let (instant, ObservedTie { tie, process, .. }) =
            observed.iter().find_map(|(instant, ties)| {
                Some((*instant, *ties.iter().find(|tie| tie.is_reversed)?))
            })?;
        let others = self.enforced.get(&instant).cloned().unwrap_or_default();
        let is_own = |other: &Tie| self.history.operation(other.first).process() == process;
        let after = others.iter().rposition(|other| is_own(other) && other.first < tie.first);
        let before = others.iter().position(|other| is_own(other) && other.first > tie.first);
        let mut refutation = None;
        for position in after.map_or(0, |after| after + 1)..=before.unwrap_or(others.len()) {
            let ties = [&others[..position], &[tie], &others[position..]].concat();
            self.enforced.insert(instant, ties);
            match self.interleave_clients()? {
                valid @ Verdict::Valid(_) => return Some(valid),
                invalid => refutation = refutation.or(Some(invalid)),
            }
        }
        self.enforced.insert(instant, others);
        refutation
    }
}
