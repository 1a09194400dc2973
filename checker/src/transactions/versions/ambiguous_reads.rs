//! Describes the reads that several versions can explain, such as a read of a key that was deleted
//! twice, or of a value that was written twice.
//!
//! These reads add no edge to the dependency graph, so a cycle in it is a violation for every
//! choice of versions. Otherwise the [solver](crate::transactions::solver) decides the level. If it
//! refutes all choices, the counterexample shows the cycle for the likeliest one.

use rustc_hash::FxHashMap;

use super::indexed_history::{IndexedHistory, NONE};
use super::predicate_reads::Source;
use crate::history::value::Value;
use crate::transactions::anomaly::Anomaly;
use crate::transactions::input::history::History;
use crate::transactions::level::{Isolation, Level};
use crate::transactions::violation::{Violation, ViolationParticipants};

/// A read that several versions can explain.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AmbiguousRead {
    /// The reading transaction.
    pub(crate) node: u32,
    /// The index of the read in [`History::key_reads`].
    pub(crate) id: u32,
    /// How many of the transaction's [other reads](IndexedHistory::reads_with_repeats) precede it.
    pub(crate) position: u32,
    /// Whether the read implies no anti-dependency.
    pub(crate) is_loose: bool,
}

/// The version that is assumed for each ambiguous read, by its index in [`History::key_reads`].
pub(crate) type Assumptions = FxHashMap<u32, Source>;

/// Reads that no order of the transactions explains, whichever versions they saw.
#[derive(Clone, Debug)]
pub(crate) struct Refutation {
    /// The transaction and key of each read, in the order of the history.
    pub(crate) reads: Vec<(u32, u32)>,
    /// The likeliest version for each of those reads that is ambiguous.
    pub(crate) assumed: Assumptions,
}

/// Maximum number of assumptions that a counterexample lists.
const MAX_ASSUMPTIONS_SHOWN: usize = 16;

impl Refutation {
    /// Returns a counterexample that lists the reads, for when no cycle is found within the limits.
    pub(crate) fn without_cycle(&self, history: &History, level: Level) -> Violation {
        let (txns, keys) = self.reads.iter().copied().unzip();
        let anomaly = match level.isolation {
            Isolation::ReadUncommitted | Isolation::ReadCommitted => Anomaly::NonMonotonicRead,
            Isolation::ReadAtomic => Anomaly::FracturedRead,
            Isolation::Causal => Anomaly::CausalityViolation,
            Isolation::PrefixConsistency | Isolation::SnapshotIsolation => Anomaly::GNonadjacent,
            Isolation::RepeatableRead | Isolation::Serializable => Anomaly::G2Item,
        };
        Violation {
            anomaly,
            level: history.reported_level(level),
            transactions: ViolationParticipants::new(history, txns, keys).participants(),
            steps: Vec::new(),
            sentence: Some("no order of the transactions explains all of these reads".to_owned()),
            orders: Vec::new(),
        }
    }

    /// Returns a sentence for each assumption, in the order of the history.
    pub(crate) fn describe_assumptions(&self, history: &History) -> Vec<String> {
        let mut assumed = Vec::from_iter(&self.assumed);
        assumed.sort_unstable();
        let describe = |(id, source): (&u32, &Source)| {
            let read = &history.key_reads[*id as usize];
            let write = match source {
                Source::Write(datum) => history.written.find(read.key, *datum),
                _ => None,
            };
            let version = write.map_or("the initial state".to_owned(), |write| {
                let writer = history.written.of_key(read.key)[write as usize].txn;
                format!("the write on line {}", history.txns[writer as usize].line)
            });
            format!(
                "`{}` on line {} is taken to have seen {version}: the other versions also lead to \
                 a violation",
                read.describe(history),
                history.txns[read.txn as usize].line
            )
        };
        let omitted = assumed.len().saturating_sub(MAX_ASSUMPTIONS_SHOWN);
        let rest = (omitted > 0).then(|| format!("the same goes for {omitted} more of the reads"));
        assumed.into_iter().take(MAX_ASSUMPTIONS_SHOWN).map(describe).chain(rest).collect()
    }
}

impl IndexedHistory<'_> {
    /// Returns the write that created `version`.
    pub(crate) fn source_of(&self, version: u32) -> Source {
        let (key, writer) = (self.key[version as usize], self.writer[version as usize]);
        if writer == NONE {
            return Source::Initial;
        }
        let mut ops = self.history.ops_of(self.txns[writer as usize]).iter();
        let write = ops.rfind(|op| op.key == key && op.kind.is_write());
        write.map_or(Source::Initial, |op| Source::Write(op.datum))
    }

    /// Returns the value of `version` of a register, or its last element if the key is a list.
    pub(crate) fn value_of(&self, version: u32) -> Value {
        self.source_of(version).value(self.history, self.key[version as usize]).unwrap_or_default()
    }
}

impl History {
    /// Returns the transactions that write a key of which some read is ambiguous. Such a
    /// transaction may have been observed, although no read identifies it.
    pub(crate) fn possible_sources(&self) -> impl Iterator<Item = u32> {
        let mut is_ambiguous = vec![false; self.keys.len()];
        for read in self.key_reads.iter().filter(|read| read.source == Source::Several) {
            is_ambiguous[read.key as usize] = true;
        }
        let keys = (0..self.keys.len() as u32).filter(move |key| is_ambiguous[*key as usize]);
        keys.flat_map(|key| self.written.of_key(key)).map(|write| write.txn)
    }
}
