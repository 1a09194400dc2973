//! A linearizability and consistency checker for tests of concurrent and distributed systems.
//!
//! A test records its clients' operations and provides a sequential model of the system. The
//! checker then searches for an order of the operations that explains all results:
//!
//! ```
//! use std::sync::{Arc, Mutex};
//! use std::thread;
//!
//! use rashomon_checker::{Recorder, SequentialModel};
//!
//! /// Sequential model of a log whose append returns the new length.
//! #[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
//! struct Log(Vec<u64>);
//!
//! #[derive(Clone, Debug, PartialEq)]
//! enum Op {
//!     Append(u64),
//!     Read,
//! }
//!
//! #[derive(Clone, Debug, PartialEq)]
//! enum Ret {
//!     Length(usize),
//!     Entries(Vec<u64>),
//! }
//!
//! impl SequentialModel for Log {
//!     type Op = Op;
//!     type Ret = Ret;
//!
//!     /// Returns the possible states after `op` returned `ret`, which is `None` if indeterminate.
//!     fn step(&self, op: &Op, ret: Option<&Ret>) -> Vec<Log> {
//!         let mut next = self.clone();
//!         let returned = match op {
//!             Op::Append(entry) => {
//!                 next.0.push(*entry);
//!                 Ret::Length(next.0.len())
//!             }
//!             Op::Read => Ret::Entries(next.0.clone()),
//!         };
//!         if ret.is_none_or(|ret| *ret == returned) { vec![next] } else { vec![] }
//!     }
//! }
//!
//! // A stand-in for the system under test.
//! let system = Arc::new(Mutex::new(Vec::new()));
//!
//! let recorder = Recorder::new();
//! let clients = (0..3).map(|id| {
//!     let (client, system) = (recorder.client(id), system.clone());
//!     thread::spawn(move || {
//!         for round in 0..10 {
//!             let call = client.invoke(Op::Append(10 * id + round)); // before the request
//!             let length = {
//!                 let mut entries = system.lock().unwrap();
//!                 entries.push(10 * id + round);
//!                 entries.len()
//!             };
//!             call.ok(Ret::Length(length)); // after the response; `call.unknown()` on a timeout
//!
//!             let call = client.invoke(Op::Read);
//!             let entries = system.lock().unwrap().clone();
//!             call.ok(Ret::Entries(entries));
//!         }
//!     })
//! });
//! clients.collect::<Vec<_>>().into_iter().for_each(|client| client.join().unwrap());
//!
//! recorder.assert_linearizable(&Log::default());
//! ```
//!
//! If there is no such order, the test panics with a minimal counterexample, the possible states of
//! the system, and the results that would have been legal:
//!
//! ```text
//! not linearizable: process 2 did Read, which returned Entries([1]) (event 7), but no order of the
//! 3 operations involved allows that result. At that point the state must have been Log([1, 2]), so
//! a linearizable store would have returned Entries([1, 2]).
//!
//! process 1  |- Append(1) -> Length(1) -|  |- Append(2) -> Length(2) -|
//! process 2                                                              |= Read -> Entries([1]) =|  <- cannot be linearized
//! ```
//!
//! # Use in simulators
//!
//! By default this crate starts no threads, reads no clock and writes no files. Checks can therefore
//! run inside turmoil, madsim and shuttle, and a seed gives the same verdict on every machine. A
//! check is limited by [steps](verdict::Limit::Steps), not by time. For large histories,
//! enable the `parallel` feature to use all cores.
//!
//! # Modules
//!
//! | module | purpose |
//! |---|---|
//! | [`recorder`] | records typed operations and checks them against a [`SequentialModel`] |
//! | [`verdict`] | checks a file as `rashomon check` does: takes a [`Spec`] and a history, returns a [`Report`](verdict::Report) |
//! | [`consistency`] | guarantees that are weaker than linearizability |
//! | [`history`] | the values in a history, and its file formats |
//!
//! # Dependencies
//!
//! No async runtime is required. The crate uses `serde`, `serde_json` and `csv` for history files,
//! `thiserror` for errors, `indexmap`, `hashbrown`, `rustc-hash` and `petgraph` for the searches, `memchr` and
//! `crc32fast` for reading large files, and `strsim` for suggestions. The `parallel` feature adds
//! `rayon`, `packed` adds `flate2` and `ruzstd`, `stream` adds `tempfile`, and `program` adds
//! `rustix` and `tempfile`.

// From the bottom up: each module imports only earlier ones.
mod common; // Text, threads and sorting.
pub mod history; // Events, operations and their file formats.
mod model; // Sequential specifications.
mod transactions; // Isolation levels.
mod verifier; // Replays the orders that searches find, and imports none of them.
mod engines; // The searches for a linearization.
pub mod consistency; // The guarantees that are weaker than linearizability.
mod collections; // Banks, sets, queues, logs, leases and watches.
mod explain; // Minimal counterexamples, and their explanations.
mod linearizability; // The check of a whole history.
pub mod recorder; // Records typed operations in users' tests.
#[cfg(feature = "stream")]
mod online; // The check of a growing history.
#[cfg(feature = "program")]
mod program; // Models that are external programs.
pub mod verdict; // The entry point, from a `Spec` and a history to a `Report`.

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

pub use engines::options::Options;
pub use history::operation::History;
pub use model::sequential::SequentialModel;
pub use recorder::Recorder;
pub use recorder::typed::TypedHistory;
pub use verdict::finding::VerdictKind;
pub use verdict::spec::Spec;

#[cfg(test)]
extern crate self as rashomon_checker;
#[cfg(test)]
#[path = "../tests/support/machines.rs"]
mod machines;
#[cfg(test)]
#[path = "../tests/support/structures.rs"]
mod structures;
/// History generators from the integration tests, shared with the unit tests.
#[cfg(test)]
#[path = "../tests/support/mod.rs"]
mod support;
#[cfg(test)]
#[path = "../tests/support/thorough.rs"]
mod thorough;
#[cfg(test)]
#[path = "../tests/support/unique.rs"]
mod unique;
