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
//! | `set_removals` | the elements that a set with `remove` must end with, or without |
//! | `possible_sums` | the values that a counter can have |
//! | `sibling_causality`, `shared_clock` | the causal order of the siblings of a key |
//! | `orders` | the search for a sequential order of register operations |
//! | `convergence`, `thin_air_reads`, `lost_writes`, `sessions`, `false_concurrency` | the individual guarantees |
//! | `hierarchy` | sequential, causal, PRAM, coherence, regular and safe registers |
//! | `staleness`, [`atomicity`](hierarchy::atomicity) | staleness of reads; k-atomicity and Δ-atomicity |
//!
//! A violation is reported only for behaviour that no store with the guarantee could produce. The
//! checks treat the store as a black box, with one exception: the caller must state whether it
//! orders writes by clocks, and the maximum skew of those clocks ([`Options::clocks`](options::Options::clocks)).

pub(crate) mod check;
pub(crate) mod clocks;
mod convergence;
mod false_concurrency;
pub(crate) mod guarantee;
pub(crate) mod hierarchy;
mod lost_writes;
pub(crate) mod objects;
pub(crate) mod options;
mod orders;
mod possible_sums;
pub(crate) mod result;
mod sessions;
mod set_removals;
mod shared_clock;
mod sibling_causality;
pub(crate) mod staleness;
mod thin_air_reads;
pub(crate) mod write_order;

pub use clocks::Clocks;
pub use guarantee::Guarantee;
