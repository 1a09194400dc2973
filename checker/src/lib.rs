//! A judge for tests of concurrent systems: is there one order of what clients did that explains what
//! they saw?
//!
//! A test records what its clients do, and says in a few lines of Rust what the system promises when one
//! operation happens at a time. That is all:
//!
//! ```
//! use std::sync::{Arc, Mutex};
//! use std::thread;
//!
//! use rashomon_checker::{Recorder, SequentialModel};
//!
//! /// What the system promises: a log; an append returns the new length.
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
//!     /// All states after `op` returned `ret`: none if it cannot. Nobody knows what `None` returned.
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
//! // The system under test; yours is larger.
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
//!             call.ok(Ret::Length(length)); // after the answer; `call.unknown()` if none came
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
//! If there is no such order, the test panics with the few operations that show it, the states in which
//! the system could have been, and results that would have been right:
//!
//! ```text
//! not linearizable: process 2 did Read, which returned Entries([1]) (event 7), and no order of the 3
//! operations around it explains that. The state could only have been Log([1, 2]), where it could have
//! returned Entries([1, 2]).
//!
//! process 1  |- Append(1) -> Length(1) -|  |- Append(2) -> Length(2) -|
//! process 2                                                              |= Read -> Entries([1]) =|  <- cannot be placed
//! ```
//!
//! # At home in simulators
//!
//! Nothing here starts a thread, reads a clock or writes a file unless it is asked to. So a test can be
//! judged inside turmoil, madsim and shuttle, and the same seed has the same verdict everywhere. A check is
//! limited by [steps](linearizability::Limit::Steps), not by time. Programs that judge large histories
//! enable the feature `parallel` to use all cores.
//!
//! # What is here
//!
//! | module | what it is for |
//! |---|---|
//! | [`verdict`] | checks a file as `rashomon check` does: a [`Spec`] and a history go in, a [`Report`] comes out |
//! | [`recorder`] | records typed operations, and judges them by a [`SequentialModel`] |
//! | [`history`] | histories in files: Jepsen's EDN, JSON and others |
//! | [`model`] | the models that have a name, such as [`Model::Register`]; their engines are much faster |
//! | [`linearizability`] | the check, its limits, and the verifier of its answers |
//! | [`online`] | judges a history while it grows |
//! | [`consistency`] | other guarantees: sessions, causality, convergence |
//! | [`collections`] | banks, sets, queues, logs, leases and watches |
//! | [`transactions`] | isolation levels |
//! | [`explain`] | violations as data |
//!
//! # Dependencies
//!
//! Few, and none with a runtime: `serde` and `serde_json` for histories in files, `thiserror` for errors,
//! `indexmap`, `rustc-hash` and `petgraph` for the searches, `memchr` and `crc32fast` for reading large
//! files, and `strsim` for suggestions. Features add more: `parallel` adds `rayon`, `packed` adds `flate2` and
//! `ruzstd`, and `stream` adds `tempfile`.

pub mod collections;
pub mod consistency;
pub mod explain;
pub mod history;
pub mod linearizability;
pub mod model;
pub mod online;
#[cfg(feature = "program")]
pub mod program;
pub mod recorder;
mod sort;
pub mod text;
mod threads;
pub mod transactions;
pub mod verdict;
mod vocabulary;

pub use explain::{Cause, Explanation};
pub use history::History;
pub use linearizability::{Bound, Options, Verdict, Witness, certify, check};
pub use model::{Model, SequentialModel};
pub use recorder::{Recorder, TypedHistory};
pub use verdict::{Report, Spec, VerdictWord};

#[cfg(test)]
extern crate self as rashomon_checker;
#[cfg(test)]
#[path = "../tests/support/machines.rs"]
mod machines;
#[cfg(test)]
#[path = "../tests/support/structures.rs"]
mod structures;
/// The generators of the integration tests, for tests of what is private.
#[cfg(test)]
#[path = "../tests/support/mod.rs"]
mod support;
#[cfg(test)]
#[path = "../tests/support/thorough.rs"]
mod thorough;
#[cfg(test)]
#[path = "../tests/support/unique.rs"]
mod unique;
