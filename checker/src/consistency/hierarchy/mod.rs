//! The hierarchy of register consistency models weaker than linearizability.
//!
//! The definitions come from Lamport (1979) for sequential consistency; Bouajjani, Enea, Guerraoui
//! & Hamza ("On Verifying Causal Consistency", POPL 2017) for the causal models; Lipton & Sandberg
//! (1988) for PRAM; Goodman (1989) for coherence; and Lamport (1986) for regular and safe
//! registers. Each model implies those to its right:
//!
//! ```text
//! linearizable ─┬─ sequential ─┬─ causal-memory ──────┬─ pram
//!               │              │                      └─ causal
//!               │              ├─ causal-convergence ─── causal
//!               │              └─ coherence
//!               └─ regular ── safe
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `reads_from` | a history as sessions of reads and writes, with the reads-from relation |
//! | `constraint_graph`, `clocks` | ordering constraints, as a graph and as vector clocks |
//! | `linearizable` | linearizability, which implies all the other models |
//! | [`atomicity`] | k-atomicity and Δ-atomicity |
//! | `sequential_inference` | violations of sequential consistency; [`orders`] finds the orders |
//! | `causal`, `stale_reads` | causal, causal-convergence |
//! | `session_views` | causal-memory, pram |
//! | `coherence`, `regular` | coherence; regular, safe |
//! | `windows` | the parts of a long history in which violations are looked for first |
//! | `describe` | descriptions of operations and cycles |

pub mod atomicity;
mod causal;
mod clocks;
mod coherence;
pub mod constraint_graph;
mod describe;
mod linearizable;
mod reads_from;
pub(crate) mod regular;
mod sequential_inference;
mod session_views;
mod stale_reads;
mod windows;

use std::cell::{LazyCell, OnceCell};

use rustc_hash::FxHashSet;
use serde::{Deserialize, Serialize};

use super::objects::{Object, ObjectsByKey};
use super::orders::search::SearchResult;
use super::orders::step::RealTime;
use super::orders::{self, Refusals};
use super::result::{Edge, GuaranteeResult, Violation};
use crate::consistency::check::GRACE_WORK_FACTOR;
use crate::history::operation::OpId;
use crate::model::budget::{Budget, Limit, Resource};
use causal::CausalOrder;
use constraint_graph::{ConstraintGraph, EdgeLabel, PathStep};
use describe::ViolationFormatter;
use reads_from::{AmbiguousReads, ReadsFromHistory};

/// The anomalies that violate causal consistency and its variants, named as the "bad patterns" of
/// Bouajjani et al. (POPL 2017, section 5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "CausalAnomaly"))]
pub enum Anomaly {
    /// Session order and reads-from form a cycle.
    CyclicCO,
    /// A read returned the initial value, although a write to the key causally precedes it.
    WriteCOInitRead,
    /// A read returned a value that was overwritten by a write that causally precedes the read.
    WriteCORead,
    /// A read returned a value that was never written.
    ThinAirRead,
    /// Sessions observed concurrent writes in conflicting orders.
    CyclicCF,
    /// A read returned the initial value, although a write precedes it in its session's
    /// happened-before order.
    WriteHBInitRead,
    /// The happened-before order of a session has a cycle: no order of the writes explains its
    /// reads.
    CyclicHB,
}

/// A consistency model whose check needs each read to be matched with the write that it returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConsistencyModel {
    Sequential,
    Causal,
    CausalMemory,
    CausalConvergence,
    Pram,
    Coherence,
}

/// A violation of a consistency model, with operations given as indexes into
/// [`ReadsFromHistory::nodes`].
#[derive(Clone, Debug)]
struct Counterexample {
    cycle: Vec<PathStep>,
    proof: Vec<u32>,
    anomaly: Option<Anomaly>,
    shape: CounterexampleKind,
}

#[derive(Clone, Copy, Debug)]
enum CounterexampleKind {
    Cycle,
    /// A read missed a write that precedes it. The first step of the cycle goes from that read to
    /// the write.
    StaleRead {
        older: Option<u32>,
    },
    /// An exhaustive search found no valid order.
    NoOrder,
}

impl Counterexample {
    fn from_cycle(order: &ConstraintGraph, cycle: Vec<PathStep>, anomaly: Option<Anomaly>) -> Self {
        let proof = order.proof_nodes(&cycle);
        Counterexample { cycle, proof, anomaly, shape: CounterexampleKind::Cycle }
    }

    /// Builds the counterexample for a `read` that returned the write `older` (or the initial
    /// value, if `None`) although the write `newer` had overwritten it. `path` holds the ordering
    /// constraints that put `newer` before `read`.
    fn from_stale_read(
        order: &ConstraintGraph,
        older: Option<(u32, Vec<PathStep>)>,
        read: u32,
        newer: u32,
        path: Vec<PathStep>,
        anomaly: Option<Anomaly>,
    ) -> Self {
        let mut proof = order.proof_nodes(&path);
        let mut cycle = vec![PathStep { from: read, to: newer, label: EdgeLabel::stale_read() }];
        cycle.extend(path);
        let older = older.map(|(older, path)| {
            proof.extend(order.proof_nodes(&path));
            older
        });
        Counterexample { cycle, proof, anomaly, shape: CounterexampleKind::StaleRead { older } }
    }

    /// Replaces the nodes of an excerpt by those that it has `kept` of its history.
    fn renumber(&mut self, kept: &[u32]) {
        let mut nodes: Vec<&mut u32> = self.proof.iter_mut().collect();
        for PathStep { from, to, label } in &mut self.cycle {
            nodes.extend([from, to].into_iter().chain(&mut label.by));
        }
        if let CounterexampleKind::StaleRead { older } = &mut self.shape {
            nodes.extend(older);
        }
        nodes.into_iter().for_each(|node| *node = kept[*node as usize]);
    }
}

/// The result of checking one consistency model.
#[derive(Clone, Debug)]
enum CheckResult {
    Holds,
    Violated(Box<Counterexample>),
    Unknown(String),
}

impl CheckResult {
    fn from_counterexample(counterexample: Option<Counterexample>) -> Self {
        counterexample.map_or(CheckResult::Holds, |counterexample| {
            CheckResult::Violated(Box::new(counterexample))
        })
    }

    /// Returns the result of a check that may have stopped early at `limit`. A violation found
    /// before the limit takes priority over an unknown result.
    fn from_limited_check(counterexample: Option<Counterexample>, limit: Option<Resource>) -> Self {
        match (counterexample, limit) {
            (None, Some(limit)) => CheckResult::Unknown(limit.undecided()),
            (counterexample, _) => CheckResult::from_counterexample(counterexample),
        }
    }
}

/// Checks a register history against the consistency models weaker than linearizability, such as
/// sequential and causal consistency.
#[derive(Debug)]
pub(super) struct HierarchyChecker<'a, 'h> {
    objects: &'a ObjectsByKey<'h>,
    /// Those of `objects` that are checked.
    registers: &'a [Object<'h>],
    /// A checker that omits every read whose value was written more than once. Omitting reads
    /// cannot create a violation, so any violation that it finds is real.
    certain: CachedModelChecker,
    /// A checker that matches each read of a repeatedly written value to the most likely write. If
    /// a consistency model holds with these guesses, it holds for the history.
    guessed: OnceCell<CachedModelChecker>,
    /// Whether a sequential order was found that also explains the reads of repeated values.
    has_order: OnceCell<bool>,
}

/// Checks consistency models on one matching of reads to writes, and caches the results that
/// several models need.
#[derive(Debug)]
struct CachedModelChecker {
    reads_from: ReadsFromHistory,
    linearizable: OnceCell<bool>,
    has_quick_order: OnceCell<bool>,
    causality: OnceCell<CausalOrder>,
    convergence: OnceCell<CheckResult>,
    memory: OnceCell<CheckResult>,
}

/// Maximum effort in the search for a sequential order, beyond what is linear in the history.
const MAX_SEARCH_EFFORT: usize = 20_000_000;
/// Limits for minimising a counterexample: the largest history to minimise, in operations, and the
/// effort allowed for each attempt to remove an operation.
const SHRINK_LIMITS: (usize, usize) = (256, 200_000);

impl<'a, 'h> HierarchyChecker<'a, 'h> {
    pub(super) fn new(objects: &'a ObjectsByKey<'h>, registers: &'a [Object<'h>]) -> Self {
        let certain = CachedModelChecker::new(ReadsFromHistory::new(
            objects,
            registers,
            AmbiguousReads::Omitted,
        ));
        HierarchyChecker {
            objects,
            registers,
            certain,
            guessed: OnceCell::new(),
            has_order: OnceCell::new(),
        }
    }

    pub(super) fn check(&self, model: ConsistencyModel, budget: &Budget) -> GuaranteeResult {
        let mut result = self.check_all_keys(model, budget);
        if model == ConsistencyModel::Sequential
            && matches!(result, GuaranteeResult::Held { .. })
            && self.has_refusals()
            && self.sequential_order(budget).is_none()
        {
            let why =
                "no order was found that also explains each `cas` or `delete` that returned false";
            return GuaranteeResult::Unknown { why: why.to_owned() };
        }
        if model != ConsistencyModel::Coherence {
            return result;
        }
        // The linear check of coherence lets other writes come between the halves of a compare-and-set.
        // It also ignores refusals.
        let has_cas = |register: &&Object<'_>| {
            !register.refusals.is_empty()
                || register.writes.iter().any(|write| write.found.is_some())
        };
        // The other keys can guide the search to an order that it misses on one key.
        let is_sequential = LazyCell::new(|| {
            matches!(self.check(ConsistencyModel::Sequential, budget), GuaranteeResult::Held { .. })
        });
        for register in self.registers.iter().filter(has_cas) {
            if matches!(result, GuaranteeResult::Violated(_)) {
                break;
            }
            let key = HierarchyChecker::new(self.objects, std::slice::from_ref(register));
            match key.check(ConsistencyModel::Sequential, budget) {
                GuaranteeResult::Held { .. } => {}
                GuaranteeResult::Unknown { .. } if *is_sequential => break,
                worse => result = worse,
            }
        }
        result
    }

    fn has_refusals(&self) -> bool {
        self.registers.iter().any(|register| !register.refusals.is_empty())
    }

    /// Searches for a sequential order of all operations, including the refused ones.
    pub(super) fn sequential_order(&self, budget: &Budget) -> Option<Vec<OpId>> {
        let mut steps = orders::steps_of(self.registers, Refusals::Checked);
        let order = orders::easy_order(&steps, budget).or_else(|| {
            if !self.has_refusals() {
                // The search is complete if each read has one write.
                steps = self.checker_with_guessed_reads().reads_from.steps();
                if let Some(order) = orders::easy_order(&steps, budget) {
                    return Some(order);
                }
            }
            match orders::find_order(&steps, RealTime::Ignored, MAX_SEARCH_EFFORT, budget) {
                SearchResult::OrderFound(order) => Some(order),
                SearchResult::NoOrder | SearchResult::GaveUp | SearchResult::Stopped(_) => None,
            }
        })?;
        Some(order.into_iter().map(|step| steps[step as usize].id).collect())
    }

    fn check_all_keys(&self, model: ConsistencyModel, budget: &Budget) -> GuaranteeResult {
        let reads_from = &self.certain.reads_from;
        if let Some(read) = reads_from.thin_air {
            let sentence = ViolationFormatter::new(self.objects).describe_thin_air_read(read);
            let anomaly = Some(Anomaly::ThinAirRead);
            let proof = reads_from.add_reads_of_indeterminate_writes([read]);
            return GuaranteeResult::Violated(Violation {
                anomaly,
                ..Violation::new(sentence, proof)
            });
        }
        match (
            self.certain.check(model, budget),
            &reads_from.unsupported,
            &reads_from.ambiguous_read,
        ) {
            (CheckResult::Violated(counterexample), ..) => {
                GuaranteeResult::Violated(self.to_violation(&counterexample))
            }
            (_, Some(why), _) => GuaranteeResult::Unknown { why: why.clone() },
            (CheckResult::Unknown(why), None, _) => GuaranteeResult::Unknown { why },
            (CheckResult::Holds, None, None) => GuaranteeResult::Held { tested: reads_from.reads },
            (CheckResult::Holds, None, Some(why)) => {
                let guessed = self.checker_with_guessed_reads();
                // A guessed write may be a compare-and-set from a value that was never written.
                let is_guess_possible = guessed.reads_from.thin_air.is_none();
                let holds = self.has_order_for(model, budget)
                    || (is_guess_possible
                        && matches!(guessed.check(model, budget), CheckResult::Holds));
                match holds {
                    true => GuaranteeResult::Held { tested: guessed.reads_from.reads },
                    false => GuaranteeResult::Unknown { why: why.clone() },
                }
            }
        }
    }

    /// Returns whether an order of all operations, including the reads of repeated values, proves
    /// that `model` holds.
    fn has_order_for(&self, model: ConsistencyModel, budget: &Budget) -> bool {
        let registers = self.registers;
        let are_sequential = |registers| {
            let steps = orders::steps_of(registers, Refusals::Ignored);
            orders::easy_order(&steps, budget).is_some()
        };
        *self.has_order.get_or_init(|| are_sequential(registers))
            || (model == ConsistencyModel::Coherence && registers.chunks(1).all(are_sequential))
    }

    fn checker_with_guessed_reads(&self) -> &CachedModelChecker {
        self.guessed.get_or_init(|| {
            CachedModelChecker::new(ReadsFromHistory::new(
                self.objects,
                self.registers,
                AmbiguousReads::Guessed,
            ))
        })
    }

    fn to_violation(&self, counterexample: &Counterexample) -> Violation {
        let reads_from = &self.certain.reads_from;
        let id = |node: u32| reads_from.node(node).id;
        let edge = |step: &PathStep| Edge {
            from: id(step.from),
            to: id(step.to),
            reason: step.label.reason,
            by: step.label.by.map(id),
        };
        // A compare-and-set is one operation but two graph nodes, so drop the edge from its read to
        // its write.
        let edges: Vec<Edge> =
            counterexample.cycle.iter().map(edge).filter(|edge| edge.from != edge.to).collect();
        let formatter = ViolationFormatter::new(self.objects);
        let sentence = match (counterexample.shape, edges.as_slice()) {
            (CounterexampleKind::StaleRead { older }, [missed, path @ ..]) => {
                formatter.describe_stale_read(missed.from, missed.to, path, older.map(id))
            }
            (CounterexampleKind::NoOrder, _) => {
                let count =
                    counterexample.proof.iter().map(|node| id(*node)).collect::<FxHashSet<_>>();
                format!(
                    "no sequential order of these {} operations explains their results",
                    count.len()
                )
            }
            (_, edges) => formatter.describe_cycle(edges),
        };
        let proof = reads_from
            .add_reads_of_indeterminate_writes(counterexample.proof.iter().map(|node| id(*node)));
        let violation = Violation::new(sentence, proof);
        Violation { anomaly: counterexample.anomaly, cycle: edges, ..violation }
    }
}

impl CachedModelChecker {
    fn new(reads_from: ReadsFromHistory) -> Self {
        CachedModelChecker {
            reads_from,
            linearizable: OnceCell::new(),
            has_quick_order: OnceCell::new(),
            causality: OnceCell::new(),
            convergence: OnceCell::new(),
            memory: OnceCell::new(),
        }
    }

    fn check(&self, model: ConsistencyModel, budget: &Budget) -> CheckResult {
        if self.is_implied(model, budget) {
            return CheckResult::Holds;
        }
        if let Some(counterexample) = self.violation_in_a_window(model, budget) {
            return CheckResult::Violated(counterexample);
        }
        match self.check_constraints(model, budget) {
            CheckResult::Holds if model == ConsistencyModel::Sequential => self.find_order(budget),
            result => result,
        }
    }

    /// Returns whether a stronger model holds that is quicker to check than `model`.
    fn is_implied(&self, model: ConsistencyModel, budget: &Budget) -> bool {
        // The check of coherence takes linear time, so it needs no shortcut.
        let is_costly = model != ConsistencyModel::Coherence;
        self.is_linearizable() || (is_costly && self.has_quick_order(budget))
    }

    fn violation_in_a_window(
        &self,
        model: ConsistencyModel,
        budget: &Budget,
    ) -> Option<Box<Counterexample>> {
        if matches!(model, ConsistencyModel::Causal | ConsistencyModel::Coherence) {
            return None;
        }
        for nodes in windows::of(&self.reads_from).take_while(|_| !budget.is_exhausted()) {
            let window = CachedModelChecker::new(self.reads_from.excerpt(&nodes));
            if !window.is_implied(model, budget)
                && let CheckResult::Violated(mut found) = window.check_constraints(model, budget)
            {
                found.renumber(&nodes);
                return Some(found);
            }
        }
        None
    }

    /// Checks the constraints that `model` puts on the order. They decide every model but sequential
    /// consistency, which also needs [a search](Self::find_order).
    fn check_constraints(&self, model: ConsistencyModel, budget: &Budget) -> CheckResult {
        match model {
            ConsistencyModel::Causal => {
                let causal = self.causal_order(budget);
                CheckResult::from_limited_check(causal.counterexample.clone(), causal.limit)
            }
            ConsistencyModel::CausalConvergence => self.causal_convergence_result(budget).clone(),
            ConsistencyModel::CausalMemory => self.causal_memory_result(budget).clone(),
            ConsistencyModel::Pram => session_views::check(
                &self.reads_from,
                session_views::RequiredOrder::Session,
                budget,
            ),
            ConsistencyModel::Coherence => {
                CheckResult::from_counterexample(coherence::check(&self.reads_from))
            }
            ConsistencyModel::Sequential => {
                let convergence = self.causal_convergence_result(budget);
                if matches!(convergence, CheckResult::Violated(_)) {
                    return convergence.clone();
                }
                match (convergence, self.causal_memory_result(budget)) {
                    (CheckResult::Holds, CheckResult::Holds) => {
                        let sorted = &self.causal_order(budget).sorted;
                        sequential_inference::check_constraints(&self.reads_from, sorted, budget)
                            .err()
                            .unwrap_or(CheckResult::Holds)
                    }
                    (CheckResult::Holds, memory) | (_, memory @ CheckResult::Violated(_)) => {
                        memory.clone()
                    }
                    (convergence, _) => convergence.clone(),
                }
            }
        }
    }

    /// Returns whether all keys are linearizable and real time contains each session's order, which
    /// implies every weaker model. Equal times can leave two operations of a session concurrent.
    fn is_linearizable(&self) -> bool {
        *self.linearizable.get_or_init(|| {
            let is_session_order_in_real_time = self.reads_from.nodes.is_sorted_by(|node, next| {
                node.session != next.session || node.id == next.id || node.ret < next.call
            });
            if !is_session_order_in_real_time {
                return false;
            }
            // Linearizability of a register with unique values is decided without searching, so no
            // step limit is needed.
            let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 30);
            let mut keys = linearizable::operations_by_key(&self.reads_from).into_iter();
            keys.all(|key| linearizable::is_linearizable(&key, &budget) == Some(true))
        })
    }

    /// Returns whether a quick search finds a sequential order, which implies every model.
    fn has_quick_order(&self, budget: &Budget) -> bool {
        let search = || orders::has_quick_order(&self.reads_from.steps(), budget);
        *self.has_quick_order.get_or_init(search)
    }

    fn causal_order(&self, budget: &Budget) -> &CausalOrder {
        self.causality.get_or_init(|| CausalOrder::new(&self.reads_from, budget))
    }

    fn causal_convergence_result(&self, budget: &Budget) -> &CheckResult {
        self.convergence.get_or_init(|| {
            let causal = self.causal_order(budget);
            match &causal.counterexample {
                Some(counterexample) => {
                    CheckResult::from_counterexample(Some(counterexample.clone()))
                }
                None => causal.convergence(
                    &self.reads_from,
                    &budget.for_object(GRACE_WORK_FACTOR * self.reads_from.len()),
                ),
            }
        })
    }

    fn causal_memory_result(&self, budget: &Budget) -> &CheckResult {
        let causal = self.causal_order(budget);
        self.memory.get_or_init(|| match &causal.counterexample {
            Some(counterexample) => CheckResult::from_counterexample(Some(counterexample.clone())),
            None => match session_views::check(
                &self.reads_from,
                session_views::RequiredOrder::Causal,
                &budget.for_object(GRACE_WORK_FACTOR * self.reads_from.len()),
            ) {
                CheckResult::Holds => CheckResult::from_limited_check(None, causal.limit),
                result => result,
            },
        })
    }

    /// Checks sequential consistency, given that its constraints have no cycle.
    fn find_order(&self, budget: &Budget) -> CheckResult {
        let reads_from = &self.reads_from;
        match orders::find_order(&reads_from.steps(), RealTime::Ignored, MAX_SEARCH_EFFORT, budget)
        {
            SearchResult::Stopped(limit) => CheckResult::Unknown(limit.undecided()),
            SearchResult::OrderFound(_) => CheckResult::Holds,
            SearchResult::GaveUp => CheckResult::Unknown(format!(
                "the search for a sequential order was undecided after {MAX_SEARCH_EFFORT} steps"
            )),
            SearchResult::NoOrder => CheckResult::Violated(Box::new(Counterexample {
                cycle: Vec::new(),
                proof: self.minimise_counterexample(budget),
                anomaly: None,
                shape: CounterexampleKind::NoOrder,
            })),
        }
    }

    /// Returns a subset of the operations that still has no sequential order. Only short histories
    /// are minimised; for longer ones, all operations are returned.
    fn minimise_counterexample(&self, budget: &Budget) -> Vec<u32> {
        let reads_from = &self.reads_from;
        let mut ids: Vec<OpId> = reads_from.nodes.iter().map(|node| node.id).collect();
        ids.dedup();
        let mut removed: FxHashSet<OpId> = FxHashSet::default();
        if ids.len() <= SHRINK_LIMITS.0 {
            for id in ids {
                let mut candidate = removed.clone();
                reads_from.remove_with_readers(id, &mut candidate);
                let steps = reads_from.without_operations(&candidate).steps();
                match orders::find_order(&steps, RealTime::Ignored, SHRINK_LIMITS.1, budget) {
                    SearchResult::NoOrder => removed = candidate,
                    SearchResult::Stopped(_) => break,
                    SearchResult::OrderFound(_) | SearchResult::GaveUp => {}
                }
            }
        }
        let nodes = 0..reads_from.len() as u32;
        nodes.filter(|node| !removed.contains(&reads_from.node(*node).id)).collect()
    }
}
