//! Consistency guarantees weaker than linearizability.
//!
//! An eventually consistent store is not linearizable, but it still claims guarantees that it can
//! violate. Each guarantee has its own result, and those that order a register's writes must also hold
//! together. The definitions come from
//! Terry et al., "Session Guarantees for Weakly Consistent Replicated Data" (PDIS 1994);
//! Burckhardt, "Principles of Eventual Consistency" (2014), for arbitration and convergence; Bailis
//! et al., "Highly Available Transactions" (VLDB 2014), for the guarantees achievable under
//! partition; and DeCandia et al., "Dynamo" (SOSP 2007), for siblings.
//!
//! | module | contents |
//! |---|---|
//! | `objects` | the writes, reads and final reads of each key |
//! | `write_order` | the definition of the eventual and session guarantees for registers |
//! | `possible_sums` | the values that a counter can have |
//! | `sibling_causality`, `shared_clock` | the causal order of the siblings of a key |
//! | `orders` | the search for a sequential order of register operations |
//! | `convergence`, `thin_air_reads`, `lost_writes`, `sessions`, `false_concurrency` | the individual guarantees |
//! | `hierarchy` | sequential, causal, PRAM, coherence, regular and safe registers |
//! | [`mod@staleness`], [`atomicity`] | staleness of reads; k-atomicity and Δ-atomicity |
//!
//! A violation is reported only for behaviour that no store with the guarantee could produce. The
//! checks treat the store as a black box, with one exception: the caller must state whether it
//! orders writes by clocks, and the maximum skew of those clocks ([`Options::clocks`]).

mod clocks;
mod convergence;
mod false_concurrency;
mod hierarchy;
mod lost_writes;
mod objects;
mod orders;
mod possible_sums;
mod sessions;
mod shared_clock;
mod sibling_causality;
#[doc(hidden)]
pub mod staleness;
mod thin_air_reads;
mod write_order;

use std::cell::OnceCell;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::engines::Budget;
use crate::history::{History, OpId, Value, ValueId};
use crate::linearizability::Resource;
use crate::model::objects::kv::found_nothing;
use crate::model::{Model, NilRead};
use hierarchy::{ConsistencyModel, HierarchyChecker, regular};
use objects::{DataType, ObjectsByKey};

pub use clocks::Clocks;
#[doc(hidden)]
pub use hierarchy::atomicity::{self, Atomicity, Bounds};
pub use hierarchy::{Anomaly, Reason};
pub use objects::{FINAL_READS, MISMATCH};
pub use staleness::{Stale, Staleness, staleness, staleness_of};
pub(crate) use write_order::{Assumption, GUARANTEES as ORDERING_WRITES};

/// A consistency guarantee that a store may claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Guarantee {
    /// A single total order of all operations explains every read and respects the order of each
    /// process (Lamport 1979).
    Sequential,
    /// Each process can order all writes and its own reads consistently with causality (Ahamad et
    /// al. 1995).
    CausalMemory,
    /// Reads are causally consistent, and all processes agree on one order of the writes to each
    /// key (Burckhardt 2014; Bouajjani et al. 2017: CCv).
    CausalConvergence,
    /// No read misses a write that causally precedes it (Bouajjani et al. 2017: CC).
    Causal,
    /// Each process can order all writes and its own reads consistently with the order of every
    /// process (Lipton & Sandberg 1988).
    Pram,
    /// Each key on its own is sequentially consistent (Goodman 1989).
    Coherence,
    /// A read returns a concurrent write, or a write that had not been overwritten when the read
    /// was invoked (Lamport 1986).
    Regular,
    /// A read that overlaps no write returns a write that has not been overwritten (Lamport 1986).
    Safe,
    /// All nodes return the same value in the final reads (Burckhardt 2014, section 5.1: eventual
    /// visibility).
    Convergence,
    /// The final reads reflect every acknowledged write, unless another write may have overwritten
    /// it.
    NoLostWrites,
    /// A value removed by an acknowledged delete does not reappear in the final reads.
    NoResurrection,
    /// No read returns a value that was never written, not yet written, or written only by failed
    /// writes.
    NoValuesFromNowhere,
    /// A process reads its own latest write, or a newer value (Terry et al. 1994).
    ReadYourWrites,
    /// A process never reads a value older than one that it has already read (Terry et al. 1994).
    MonotonicReads,
    /// The writes of a process take effect in the order in which it issued them (Terry et al.
    /// 1994).
    MonotonicWrites,
    /// A write is ordered after the writes that its process has already read (Terry et al. 1994).
    WritesFollowReads,
    /// A read never returns two siblings if the writer of one had seen the other (Dynamo, section
    /// 4.4).
    NoFalseConcurrency,
}

/// Number of entries at the start of [`Guarantee::ALL`] that are consistency models, from
/// sequential consistency down to safe registers.
const MODEL_COUNT: usize = 8;

impl Guarantee {
    /// All guarantees in report order: the consistency models of the hierarchy, strongest first,
    /// then the other guarantees.
    pub const ALL: [Guarantee; 17] = [
        Guarantee::Sequential,
        Guarantee::CausalMemory,
        Guarantee::CausalConvergence,
        Guarantee::Causal,
        Guarantee::Pram,
        Guarantee::Coherence,
        Guarantee::Regular,
        Guarantee::Safe,
        Guarantee::Convergence,
        Guarantee::NoLostWrites,
        Guarantee::NoResurrection,
        Guarantee::NoValuesFromNowhere,
        Guarantee::ReadYourWrites,
        Guarantee::MonotonicReads,
        Guarantee::MonotonicWrites,
        Guarantee::WritesFollowReads,
        Guarantee::NoFalseConcurrency,
    ];

    /// Returns the guarantees that are consistency models (sequential, causal, PRAM and so on),
    /// strongest first.
    pub fn hierarchy() -> &'static [Guarantee] {
        &Self::ALL[..MODEL_COUNT]
    }

    /// Returns the guarantees that are not consistency models, such as convergence and the session
    /// guarantees.
    pub fn outside_hierarchy() -> &'static [Guarantee] {
        &Self::ALL[MODEL_COUNT..]
    }

    /// Returns whether every history that satisfies this consistency model also satisfies `other`.
    /// Linearizability implies them all.
    #[doc(hidden)]
    pub fn implies(self, other: Guarantee) -> bool {
        use Guarantee::{
            Causal, CausalConvergence, CausalMemory, Coherence, Pram, Regular, Safe, Sequential,
        };
        let next_weaker: &[Guarantee] = match self {
            Sequential => &[CausalMemory, CausalConvergence, Coherence],
            CausalMemory => &[Causal, Pram],
            CausalConvergence => &[Causal],
            Regular => &[Safe],
            _ => &[],
        };
        self == other || next_weaker.iter().any(|weaker| weaker.implies(other))
    }

    /// Returns whether the guarantee can be checked for each key independently.
    pub fn is_local(self) -> bool {
        matches!(
            self,
            Guarantee::Regular
                | Guarantee::Safe
                | Guarantee::NoValuesFromNowhere
                | Guarantee::ReadYourWrites
                | Guarantee::MonotonicReads
                | Guarantee::MonotonicWrites
                | Guarantee::WritesFollowReads
                | Guarantee::NoFalseConcurrency
        )
    }

    /// Returns whether this is one of the four session guarantees, which are checked for each key on
    /// its own.
    pub(crate) fn is_of_sessions(self) -> bool {
        use Guarantee::{MonotonicReads, MonotonicWrites, ReadYourWrites, WritesFollowReads};
        matches!(self, ReadYourWrites | MonotonicReads | MonotonicWrites | WritesFollowReads)
    }

    /// Returns the guarantee that corresponds to a property of a set, queue or log checker, if any.
    /// For example, `no-lost-messages` maps to `no-lost-writes`.
    pub(crate) fn of_property(name: &str) -> Option<Guarantee> {
        match name {
            "no-lost-elements" | "no-lost-messages" => Some(Guarantee::NoLostWrites),
            "no-elements-from-nowhere" | "no-messages-from-nowhere" => {
                Some(Guarantee::NoValuesFromNowhere)
            }
            _ => None,
        }
    }

    /// Returns the name used in reports, stored files and options, such as `no-lost-writes`.
    pub fn as_str(self) -> &'static str {
        match self {
            Guarantee::Sequential => "sequential",
            Guarantee::CausalMemory => "causal-memory",
            Guarantee::CausalConvergence => "causal-convergence",
            Guarantee::Causal => "causal",
            Guarantee::Pram => "pram",
            Guarantee::Coherence => "coherence",
            Guarantee::Regular => "regular",
            Guarantee::Safe => "safe",
            Guarantee::Convergence => "convergence",
            Guarantee::NoLostWrites => "no-lost-writes",
            Guarantee::NoResurrection => "no-resurrection",
            Guarantee::NoValuesFromNowhere => "no-values-from-nowhere",
            Guarantee::ReadYourWrites => "read-your-writes",
            Guarantee::MonotonicReads => "monotonic-reads",
            Guarantee::MonotonicWrites => "monotonic-writes",
            Guarantee::WritesFollowReads => "writes-follow-reads",
            Guarantee::NoFalseConcurrency => "no-false-concurrency",
        }
    }
}

impl fmt::Display for Guarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The error returned when parsing an unknown guarantee name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown guarantee `{0}`; expected one of {list}", list = Guarantee::ALL.map(Guarantee::as_str).join(", "))]
pub struct UnknownGuarantee(String);

impl FromStr for Guarantee {
    type Err = UnknownGuarantee;

    /// Parses the name of a guarantee, or of an equivalent collection property such as
    /// `no-lost-messages`.
    fn from_str(name: &str) -> Result<Self, UnknownGuarantee> {
        let found = Guarantee::ALL.into_iter().find(|guarantee| guarantee.as_str() == name);
        let found = found.or_else(|| Guarantee::of_property(name));
        found.ok_or_else(|| UnknownGuarantee(name.to_owned()))
    }
}

/// Assumptions about the store that the history does not record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The clocks by which the store orders the writes to a key.
    pub clocks: Clocks,
    /// The value of a register before its first write. If it is the empty string, that and `nil` are
    /// the same value.
    pub initial: Value,
    /// The meaning of a read that returns `nil`.
    pub nil: NilRead,
}

impl Default for Options {
    /// Returns options with perfect clocks, registers that are initially absent, and `nil` meaning
    /// absent.
    fn default() -> Self {
        Options { clocks: Clocks::PERFECT, initial: Value::Nil, nil: NilRead::Absent }
    }
}

impl Options {
    /// Returns the options for objects of `model` in a store that uses `clocks`.
    pub fn of(model: &Model, clocks: Clocks) -> Self {
        match model {
            Model::Register { initial, nil } | Model::CasRegister { initial, nil } => {
                Options { clocks, initial: initial.clone(), nil: *nil }
            }
            // A counter that is only read looks like a register, so give registers the counter's
            // initial value, 0.
            Model::Counter => Options { clocks, initial: Value::Int(0), ..Options::default() },
            Model::Kv => Options { clocks, initial: Value::text(""), ..Options::default() },
            _ => Options { clocks, ..Options::default() },
        }
    }

    /// Returns whether registers start as the empty string, which then means the same as `nil`.
    fn is_empty_text_absent(&self) -> bool {
        self.initial.as_text() == Some("")
    }

    /// Returns the initial value of registers, if it occurs in `history`.
    fn initial_in(&self, history: &History) -> Option<ValueId> {
        let initial = if self.is_empty_text_absent() { &Value::Nil } else { &self.initial };
        history.values().find(initial)
    }
}

/// The result of checking one guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "verdict")]
pub enum GuaranteeResult {
    /// No violation was found.
    Held {
        /// Number of reads or acknowledged writes that could have violated the guarantee.
        tested: u64,
    },
    /// The guarantee was violated.
    Violated(Violation),
    /// The check could not decide whether the guarantee holds.
    Unknown {
        /// The reason, as a message for the user.
        why: String,
    },
}

/// The message of an unknown result when lost writes cannot be checked, because no key was read at
/// the end of the test. One final read of any key is enough to avoid it.
#[doc(hidden)]
pub const NOT_READ: &str = "no key was read in the end";
/// The message of an unknown result when convergence cannot be checked, because no key was read
/// from two different nodes at the end of the test.
#[doc(hidden)]
pub const NOT_READ_TWICE: &str = "no key was read at two nodes in the end";

/// A violation of a guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// A description of the violation, with line numbers in the history.
    pub sentence: String,
    /// The operations that prove the violation, in invocation order.
    pub proof: Vec<OpId>,
    /// The name of the anomaly in the literature, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<Anomaly>,
    /// The shortest cycle of ordering constraints that was found, or empty if the violation is not
    /// a cycle. Each edge starts where the previous one ends.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<Edge>,
}

/// An ordering constraint between two operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Edge {
    /// The earlier operation.
    pub from: OpId,
    /// The later operation.
    pub to: OpId,
    /// The reason why `from` precedes `to`.
    pub reason: Reason,
    /// If this constraint is inferred, the read whose result implies it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<OpId>,
}

/// A guarantee and the result of checking it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Row {
    /// The guarantee that was checked.
    pub promise: Guarantee,
    /// The result of the check.
    #[serde(flatten)]
    pub finding: GuaranteeResult,
}

/// Checks `history` against each of `guarantees`, and returns one row for each, in the same order.
pub fn check(history: &History, guarantees: &[Guarantee], options: &Options) -> Vec<Row> {
    Question::new(guarantees, options).answer(history, &Budget::unlimited()).rows
}

/// The name of the result that says whether the claimed guarantees hold together.
#[doc(hidden)]
pub const ONE_WRITE_ORDER: &str = "one-write-order";

/// What to check in a history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Question<'a> {
    /// The guarantees that each get a result.
    pub(crate) guarantees: &'a [Guarantee],
    /// Those of them that must also hold together.
    pub(crate) together: &'a [Guarantee],
    pub(crate) options: &'a Options,
    /// Takes the place of the clocks in `options`.
    pub(crate) assumption: Assumption,
}

/// The answer to a [`Question`].
#[derive(Debug, Default)]
pub(crate) struct Answer {
    pub(crate) rows: Vec<Row>,
    /// The result of [`ONE_WRITE_ORDER`], unless it held or a guarantee is violated on its own.
    pub(crate) together: Option<GuaranteeResult>,
    /// The guarantees that the history cannot show to be violated, each with the reason.
    pub(crate) uncheckable: Vec<(Guarantee, String)>,
    /// Whether any register was written. The clocks matter for no other data type.
    pub(crate) has_register_writes: bool,
}

impl<'a> Question<'a> {
    pub(crate) fn new(guarantees: &'a [Guarantee], options: &'a Options) -> Self {
        Question { guarantees, together: &[], options, assumption: options.clocks.into() }
    }

    /// Checks `history`. A result is unknown if deciding it exceeds `budget`.
    pub(crate) fn answer(self, history: &History, budget: &Budget) -> Answer {
        if self.guarantees.is_empty() {
            return Answer::default();
        }
        let objects = ObjectsByKey::new(history, self.options);
        let assumption = self.assumption;
        let checker =
            GuaranteeChecker { objects: &objects, assumption, hierarchy: OnceCell::new() };
        let own_budget = || budget.for_object(GRACE_WORK_FACTOR * history.len());
        let row =
            |&promise| Row { promise, finding: checker.check_guarantee(promise, &own_budget()) };
        let uncheckable = |&guarantee| Some((guarantee, objects.why_uncheckable(guarantee)?));
        let mut answer = Answer {
            rows: self.guarantees.iter().map(row).collect(),
            together: None,
            has_register_writes: objects
                .all
                .iter()
                .any(|object| object.kind == DataType::Register && !object.writes.is_empty()),
            uncheckable: self.guarantees.iter().filter_map(uncheckable).collect(),
        };
        if !answer.violated().any(|guarantee| self.is_combined(guarantee)) {
            answer.together = write_order::check_together(
                &objects,
                self.together,
                assumption.clocks,
                &own_budget(),
            );
        }
        self.confirm_without_empty_deletes(&mut answer, history, budget);
        answer
    }

    fn is_combined(self, guarantee: Guarantee) -> bool {
        self.together.contains(&guarantee) && ORDERING_WRITES.contains(&guarantee)
    }

    /// Makes each violation in `answer` unknown, unless it also exists if the deletes that found
    /// nothing had no effect. Some stores write a tombstone for such a delete, and others do not.
    fn confirm_without_empty_deletes(
        self,
        answer: &mut Answer,
        history: &History,
        budget: &Budget,
    ) {
        // In a total order, such a delete removes nothing either way.
        let may_depend = |guarantee: &Guarantee| {
            !matches!(guarantee, Guarantee::Sequential | Guarantee::Coherence)
        };
        let is_conflict = matches!(answer.together, Some(GuaranteeResult::Violated(_)));
        let together = if is_conflict { self.together } else { &[] };
        let guarantees: Vec<Guarantee> =
            answer.violated().chain(together.iter().copied()).filter(may_depend).collect();
        let mut deletes =
            history.operations().filter(|delete| found_nothing(history, *delete)).peekable();
        if guarantees.is_empty() || deletes.peek().is_none() {
            return;
        }
        let mut without = history.clone();
        deletes.for_each(|delete| without.mark_failed(delete.id()));
        let again = Question { guarantees: &guarantees, together, ..self }.answer(&without, budget);
        let confirm = |result: &mut GuaranteeResult, again: Option<&GuaranteeResult>| {
            let GuaranteeResult::Violated(first) = result else { return };
            let Some(again @ GuaranteeResult::Violated(_)) = again else {
                let why = "it is violated if a `delete` that returned false still writes a tombstone; \
                           if so, leave out its result, and otherwise record it as `fail`";
                *result = GuaranteeResult::Unknown { why: why.to_owned() };
                return;
            };
            if first.proof.iter().any(|id| found_nothing(history, history.operation(*id))) {
                *result = again.clone();
            }
        };
        for row in answer.rows.iter_mut().filter(|row| may_depend(&row.promise)) {
            let again = again.rows.iter().find(|again| again.promise == row.promise);
            confirm(&mut row.finding, again.map(|again| &again.finding));
        }
        if let Some(together) = &mut answer.together {
            confirm(together, again.together.as_ref());
        }
    }
}

impl Answer {
    fn violated(&self) -> impl Iterator<Item = Guarantee> {
        let rows =
            self.rows.iter().filter(|row| matches!(row.finding, GuaranteeResult::Violated(_)));
        rows.map(|row| row.promise)
    }
}

/// Searches for an order of the operations that proves sequential consistency.
pub(crate) fn sequential_order(
    history: &History,
    options: &Options,
    budget: &Budget,
) -> Option<Vec<OpId>> {
    let objects = ObjectsByKey::new(history, options);
    HierarchyChecker::new(&objects, &objects.all).sequential_order(budget)
}

/// After the deadline, the check of each guarantee may still do work equal to this factor times the
/// size of the history. That is enough to compute vector clocks for one batch of sessions.
const GRACE_WORK_FACTOR: usize = 4;

/// A history, with state that the checks of several guarantees share.
struct GuaranteeChecker<'a, 'h> {
    objects: &'a ObjectsByKey<'h>,
    assumption: Assumption,
    hierarchy: OnceCell<HierarchyChecker<'a, 'h>>,
}

impl GuaranteeChecker<'_, '_> {
    fn check_guarantee(&self, guarantee: Guarantee, budget: &Budget) -> GuaranteeResult {
        let &GuaranteeChecker { objects, assumption, .. } = self;
        let check_model = |model| {
            self.hierarchy
                .get_or_init(|| HierarchyChecker::new(objects, &objects.all))
                .check(model, budget)
        };
        match guarantee {
            Guarantee::Sequential => check_model(ConsistencyModel::Sequential),
            Guarantee::CausalMemory => check_model(ConsistencyModel::CausalMemory),
            Guarantee::CausalConvergence => check_model(ConsistencyModel::CausalConvergence),
            Guarantee::Causal => check_model(ConsistencyModel::Causal),
            Guarantee::Pram => check_model(ConsistencyModel::Pram),
            Guarantee::Coherence => check_model(ConsistencyModel::Coherence),
            Guarantee::Regular => regular::check(objects, regular::RegisterSemantics::Regular),
            Guarantee::Safe => regular::check(objects, regular::RegisterSemantics::Safe),
            Guarantee::Convergence => convergence::check(objects),
            Guarantee::NoLostWrites | Guarantee::NoResurrection => {
                lost_writes::check(objects, guarantee, assumption, budget)
            }
            Guarantee::NoValuesFromNowhere => thin_air_reads::check(objects, budget),
            Guarantee::ReadYourWrites
            | Guarantee::MonotonicReads
            | Guarantee::MonotonicWrites
            | Guarantee::WritesFollowReads => {
                sessions::check(objects, guarantee, assumption, budget)
            }
            Guarantee::NoFalseConcurrency => false_concurrency::check(objects, budget),
        }
    }
}

/// Accumulates the result for one guarantee over the keys that have no violation. The result is
/// unknown if any key could not be checked.
#[derive(Debug, Default)]
struct ResultAccumulator {
    tested: u64,
    unknown: Option<String>,
}

impl ResultAccumulator {
    fn finish(self) -> GuaranteeResult {
        match self.unknown {
            Some(why) => GuaranteeResult::Unknown { why },
            None => GuaranteeResult::Held { tested: self.tested },
        }
    }

    /// Returns the violation in `result`, if any. If the check hit a resource limit instead, marks
    /// the guarantee as unknown.
    fn violation_or_unknown(
        &mut self,
        result: Result<Option<Violation>, Resource>,
    ) -> Option<Violation> {
        result.map_err(|limit| self.mark_unknown(|| limit.undecided())).ok().flatten()
    }

    fn mark_unknown(&mut self, why: impl FnOnce() -> String) {
        self.unknown.get_or_insert_with(why);
    }
}

impl Violation {
    /// Creates a violation without an anomaly name or a cycle.
    pub fn new(sentence: String, mut proof: Vec<OpId>) -> Self {
        proof.sort_unstable();
        proof.dedup();
        Violation { sentence, proof, anomaly: None, cycle: Vec::new() }
    }
}
