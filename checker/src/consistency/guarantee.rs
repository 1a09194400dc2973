//! The guarantees, their names, and which implies which.

use std::fmt;
use std::str::FromStr;

use serde::Deserialize;
use serde::Serialize;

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

#[doc(hidden)]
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
    pub(crate) fn is_local(self) -> bool {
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
