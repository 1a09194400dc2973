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
//!               │              └─ causal-convergence ─┬─ causal
//!               │                                     └─ coherence
//!               └─ regular ── safe
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `trace` | a history as sessions of reads and writes, with the reads-from relation |
//! | `order`, `clocks` | ordering constraints, as a graph and as vector clocks |
//! | `atomic` | linearizability, which implies all the other models |
//! | [`atomicity`] | k-atomicity and Δ-atomicity |
//! | `saturation`, `search` | sequential |
//! | `causal` | causal, causal-convergence |
//! | `views` | causal-memory, pram |
//! | `coherence`, `regular` | coherence; regular, safe |
//! | `describe` | descriptions of operations and cycles |

mod atomic;
pub mod atomicity;
mod causal;
mod clocks;
mod coherence;
mod describe;
mod order;
pub(super) mod regular;
mod saturation;
mod search;

mod trace;
mod views;

use std::cell::OnceCell;

use rustc_hash::FxHashSet;
use serde::{Deserialize, Serialize};

use super::objects::Objects;
use super::{Edge, Finding, Violation};
use crate::history::{OpId, ValueId};
use crate::linearizability::{Budget, Limit, Resource};
use causal::Causal;
use describe::Describer;
use order::{EdgeLabel, Order, Step};
use search::SearchResult;
use trace::{Ambiguous, Trace};

pub use order::Reason;

/// The bad patterns of Bouajjani et al. (POPL 2017, section 5), named as in the paper.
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

/// A consistency model that is checked using the reads-from relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConsistencyModel {
    Sequential,
    Causal,
    CausalMemory,
    CausalConvergence,
    Pram,
    Coherence,
}

/// A violation of a consistency model, in terms of trace nodes.
#[derive(Clone, Debug)]
struct Counterexample {
    cycle: Vec<Step>,
    proof: Vec<u32>,
    anomaly: Option<Anomaly>,
    shape: Shape,
}

#[derive(Clone, Copy, Debug)]
enum Shape {
    Cycle,
    /// A read missed a write that precedes it. The first step of the cycle goes from that read to
    /// the write.
    Missed {
        older: Option<u32>,
    },
    /// An exhaustive search found no valid order.
    NoOrder,
}

impl Counterexample {
    fn cycle(order: &Order, cycle: Vec<Step>, anomaly: Option<Anomaly>) -> Self {
        let proof = order.proof(&cycle);
        Counterexample { cycle, proof, anomaly, shape: Shape::Cycle }
    }

    /// Builds the counterexample for a `read` that returned `older` (or the initial value, if
    /// `None`) although `newer` had overwritten it. `path` leads from `newer` to `read`.
    fn missed(
        order: &Order,
        older: Option<(u32, Vec<Step>)>,
        read: u32,
        newer: u32,
        path: Vec<Step>,
        anomaly: Option<Anomaly>,
    ) -> Self {
        let mut proof = order.proof(&path);
        let mut cycle = vec![Step { from: read, to: newer, label: EdgeLabel::missed() }];
        cycle.extend(path);
        let older = older.map(|(older, path)| {
            proof.extend(order.proof(&path));
            older
        });
        Counterexample { cycle, proof, anomaly, shape: Shape::Missed { older } }
    }
}

/// The result of checking one model on a trace.
#[derive(Clone, Debug)]
enum CheckResult {
    Holds,
    Violated(Box<Counterexample>),
    Unknown(String),
}

impl CheckResult {
    fn of(counterexample: Option<Counterexample>) -> Self {
        counterexample.map_or(CheckResult::Holds, |counterexample| {
            CheckResult::Violated(Box::new(counterexample))
        })
    }

    /// Returns the result of a check that may have stopped at `limit`. A violation takes priority.
    fn within(counterexample: Option<Counterexample>, limit: Option<Resource>) -> Self {
        match (counterexample, limit) {
            (None, Some(limit)) => CheckResult::Unknown(limit.undecided()),
            (counterexample, _) => CheckResult::of(counterexample),
        }
    }
}

/// Checks a history against the models of the hierarchy.
#[derive(Debug)]
pub(super) struct Hierarchy<'a, 'h> {
    objects: &'a Objects<'h>,
    initial: Option<ValueId>,
    /// The trace without the reads that have several possible sources.
    certain: TraceChecker,
    /// The trace in which each such read is assigned its most likely source.
    guessed: OnceCell<TraceChecker>,
}

/// A trace, with cached results that several models share.
#[derive(Debug)]
struct TraceChecker {
    trace: Trace,
    linearizable: OnceCell<bool>,
    causality: OnceCell<Causal>,
    convergence: OnceCell<CheckResult>,
    memory: OnceCell<CheckResult>,
}

/// Maximum number of steps in the search for a sequential order.
const MAX_STEPS: usize = 2_000_000;
/// Limits for shrinking a counterexample: the maximum number of operations, and the search steps
/// per attempt.
const SHRINK_LIMITS: (usize, usize) = (256, 20_000);

impl<'a, 'h> Hierarchy<'a, 'h> {
    pub(super) fn new(objects: &'a Objects<'h>, initial: Option<ValueId>) -> Self {
        let certain = TraceChecker::of(Trace::of(objects, initial, Ambiguous::Omitted));
        Hierarchy { objects, initial, certain, guessed: OnceCell::new() }
    }

    pub(super) fn check(&self, model: ConsistencyModel, budget: &Budget) -> Finding {
        let trace = &self.certain.trace;
        if let Some(read) = trace.thin_air {
            let sentence =
                with_anomaly(&Describer::new(self.objects).thin_air(read), Anomaly::ThinAirRead);
            let anomaly = Some(Anomaly::ThinAirRead);
            let proof = trace.with_observers([read]);
            return Finding::Violated(Violation { anomaly, ..Violation::new(sentence, proof) });
        }
        match (self.certain.check(model, budget), &trace.unsupported, &trace.ambiguous_read) {
            (CheckResult::Violated(counterexample), ..) => {
                Finding::Violated(self.to_violation(&counterexample))
            }
            (_, Some(why), _) => Finding::Unknown { why: why.clone() },
            (CheckResult::Unknown(why), None, _) => Finding::Unknown { why },
            (CheckResult::Holds, None, None) => Finding::Held { tested: trace.reads },
            (CheckResult::Holds, None, Some(why)) => match self.guessed().check(model, budget) {
                CheckResult::Holds => Finding::Held { tested: self.guessed().trace.reads },
                _ => Finding::Unknown { why: why.clone() },
            },
        }
    }

    fn guessed(&self) -> &TraceChecker {
        self.guessed.get_or_init(|| {
            TraceChecker::of(Trace::of(self.objects, self.initial, Ambiguous::Guessed))
        })
    }

    fn to_violation(&self, counterexample: &Counterexample) -> Violation {
        let trace = &self.certain.trace;
        let id = |node: u32| trace.node(node).id;
        let edge = |step: &Step| Edge {
            from: id(step.from),
            to: id(step.to),
            reason: step.label.reason,
            by: step.label.by.map(id),
        };
        // Drop the edge between the two nodes of a compare-and-set.
        let edges: Vec<Edge> =
            counterexample.cycle.iter().map(edge).filter(|edge| edge.from != edge.to).collect();
        let describer = Describer::new(self.objects);
        let sentence = match (counterexample.shape, edges.as_slice()) {
            (Shape::Missed { older }, [missed, path @ ..]) => {
                describer.missed(missed.from, missed.to, path, older.map(id))
            }
            (Shape::NoOrder, _) => {
                let count =
                    counterexample.proof.iter().map(|node| id(*node)).collect::<FxHashSet<_>>();
                format!(
                    "no sequential order of these {} operations explains their results",
                    count.len()
                )
            }
            (_, edges) => describer.cycle(edges),
        };
        let sentence = match counterexample.anomaly {
            Some(anomaly) => with_anomaly(&sentence, anomaly),
            None => sentence,
        };
        let proof = trace.with_observers(counterexample.proof.iter().map(|node| id(*node)));
        let violation = Violation::new(sentence, proof);
        Violation { anomaly: counterexample.anomaly, cycle: edges, ..violation }
    }
}

impl TraceChecker {
    fn of(trace: Trace) -> Self {
        TraceChecker {
            trace,
            linearizable: OnceCell::new(),
            causality: OnceCell::new(),
            convergence: OnceCell::new(),
            memory: OnceCell::new(),
        }
    }

    fn check(&self, model: ConsistencyModel, budget: &Budget) -> CheckResult {
        if self.is_linearizable() { CheckResult::Holds } else { self.check_model(model, budget) }
    }

    fn check_model(&self, model: ConsistencyModel, budget: &Budget) -> CheckResult {
        match model {
            ConsistencyModel::Causal => {
                let causal = self.causality(budget);
                CheckResult::within(causal.counterexample.clone(), causal.limit)
            }
            ConsistencyModel::CausalConvergence => self.convergence(budget).clone(),
            ConsistencyModel::CausalMemory => self.memory(budget).clone(),
            ConsistencyModel::Pram => views::check(&self.trace, views::BaseOrder::Session, budget),
            ConsistencyModel::Coherence => CheckResult::of(coherence::check(&self.trace)),
            ConsistencyModel::Sequential => match (self.convergence(budget), self.memory(budget)) {
                (CheckResult::Holds, CheckResult::Holds) => self.sequential(budget),
                (CheckResult::Holds, memory)
                | (CheckResult::Unknown(_), memory @ CheckResult::Violated(_)) => memory.clone(),
                (convergence, _) => convergence.clone(),
            },
        }
    }

    /// Returns whether all keys are linearizable, which implies every weaker model.
    fn is_linearizable(&self) -> bool {
        *self.linearizable.get_or_init(|| {
            // The register algorithm does not search, so it needs no step limit.
            let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 30);
            let mut keys = atomic::intervals(&self.trace).into_iter();
            keys.all(|key| atomic::is_linearizable(&key, &budget) == Some(true))
        })
    }

    fn causality(&self, budget: &Budget) -> &Causal {
        self.causality.get_or_init(|| Causal::of(&self.trace, budget))
    }

    fn convergence(&self, budget: &Budget) -> &CheckResult {
        self.convergence.get_or_init(|| {
            let causal = self.causality(budget);
            match &causal.counterexample {
                Some(counterexample) => CheckResult::of(Some(counterexample.clone())),
                None => CheckResult::within(causal.convergence(), causal.limit),
            }
        })
    }

    fn memory(&self, budget: &Budget) -> &CheckResult {
        let causal = self.causality(budget);
        self.memory.get_or_init(|| match &causal.counterexample {
            Some(counterexample) => CheckResult::of(Some(counterexample.clone())),
            None => match views::check(
                &self.trace,
                views::BaseOrder::Causal,
                &budget.for_object(super::PASSES * self.trace.len()),
            ) {
                CheckResult::Holds => CheckResult::within(None, causal.limit),
                result => result,
            },
        })
    }

    /// Checks sequential consistency, given that all weaker models hold.
    fn sequential(&self, budget: &Budget) -> CheckResult {
        let trace = &self.trace;
        // If an order exists, a short search usually finds it.
        let conflicts = &self.causality(budget).conflicts;
        if search::search(trace, conflicts, 2 * trace.len(), budget) == SearchResult::Order {
            return CheckResult::Holds;
        }
        let forced = match saturation::saturate(trace, &self.causality(budget).sorted, budget) {
            Ok(forced) => forced,
            Err(result) => return result,
        };
        match search::search(trace, &forced, MAX_STEPS, budget) {
            SearchResult::Stopped(limit) => CheckResult::Unknown(limit.undecided()),
            SearchResult::Order => CheckResult::Holds,
            SearchResult::StepLimit => CheckResult::Unknown(format!(
                "the search for a sequential order was undecided after {MAX_STEPS} steps"
            )),
            SearchResult::NoOrder => CheckResult::Violated(Box::new(Counterexample {
                cycle: Vec::new(),
                proof: self.shrink(budget),
                anomaly: None,
                shape: Shape::NoOrder,
            })),
        }
    }

    /// Returns the nodes of a set of operations that has no sequential order. For short histories,
    /// operations that the violation does not need are removed.
    fn shrink(&self, budget: &Budget) -> Vec<u32> {
        let trace = &self.trace;
        let mut ids: Vec<OpId> = trace.nodes.iter().map(|node| node.id).collect();
        ids.dedup();
        let mut removed: FxHashSet<OpId> = FxHashSet::default();
        if ids.len() <= SHRINK_LIMITS.0 {
            for id in ids {
                let mut candidate = removed.clone();
                trace.remove_with_readers(id, &mut candidate);
                match search::search(&trace.without(&candidate), &[], SHRINK_LIMITS.1, budget) {
                    SearchResult::NoOrder => removed = candidate,
                    SearchResult::Stopped(_) => break,
                    SearchResult::Order | SearchResult::StepLimit => {}
                }
            }
        }
        let nodes = 0..trace.len() as u32;
        nodes.filter(|node| !removed.contains(&trace.node(*node).id)).collect()
    }
}

fn with_anomaly(sentence: &str, anomaly: Anomaly) -> String {
    format!("{sentence} ({})", anomaly.as_str())
}
