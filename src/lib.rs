//! Tests replicated stores the way Jepsen does: runs a cluster and its clients, injects faults,
//! records the history of operations, and checks that history for consistency.
//!
//! This crate is the `rashomon` command, and [`Test`] with the [`prelude`] for tests in Rust. If you need
//! only those, `rashomon-campaign` has them and compiles faster. The guide `docs/embedded.md` shows that,
//! with a Cargo profile.
//!
//! # Example
//!
//! This store reads and writes each key at a majority of its nodes:
//!
//! ```
#![doc = include_str!("../examples/quorum/forgetful.rs")]
//!
#![doc = include_str!("../examples/quorum/test.rs")]
//! # fn main() {}
//! ```
//!
//! The test runs three nodes in virtual time, with clients and random faults. It fails with a
//! counterexample, a short schedule of faults, and the nodes' `tracing` events:
//!
//! ```text
//!   0.370s n3 INFO store: started with 0 keys
//!   0.376s n1 INFO store: started with 0 keys
//!   0.377s n2 INFO store: started with 0 keys
//! …
//! quorum: lost writes after kill, minimised to stale read (not linearizable)
//! …
//! schedule   then kill others for 68ms
//!            then wait 100ms±100ms
//!            then repeat 21 times
//! ```
//!
//! A node that is killed forgets its values. Once they are on its disk, the test passes:
//!
//! ```text
//! let values: Arc<Mutex<BTreeMap<_, _>>> = setup.disk("values");
//! ```
//!
//! # Other crates
//!
//! The components are separate crates: `rashomon-checker` checks histories, `rashomon-harness` runs
//! any system, `rashomon-nemesis` defines faults, and `rashomon-simulator` runs a protocol in virtual
//! time.

#![allow(clippy::test_attr_in_doctest, reason = "the target `guide` of rashomon-campaign runs it")]

// From the bottom up: each module imports only earlier ones.
mod exit; // The exit codes.
pub mod prelude; // What a user's test imports.
mod doctor; // Probes this machine.
mod simulated_runs; // Connects the campaign runner to the simulator.
mod compare; // The files of a comparison, and its simulated runs.
mod serve; // The server behind `rashomon serve`.
mod zoo; // Searches for the planted bugs.
mod cli; // The subcommands and their flags.
#[cfg(feature = "schema")]
mod schema; // The JSON Schemas of the file formats.

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

#[doc(no_inline)]
pub use rashomon_campaign::{Network, Session, Test, virtual_std};
