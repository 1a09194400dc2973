//! Logical clocks, which order events by causality where physical clocks cannot.
//!
//! | module | provides | source |
//! |---|---|---|
//! | [`vector`] | exactly the happens-before partial order | Fidge 1988, Mattern 1989 |
//! | [`dotted`] | causal histories of data, including isolated updates | Preguiça et al. 2010 |
//! | [`hybrid`] | causal timestamps that stay close to physical time | Kulkarni et al. 2014 |
//!
//! *Happens-before* is Lamport's relation: the transitive closure of the order of events on each
//! node and of the order between sending a message and receiving it.

pub(crate) mod dotted;
pub(crate) mod hybrid;
#[cfg(test)]
mod tests;
pub mod vector;
