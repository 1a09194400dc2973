//! The built-in systems under test, and the interface for a protocol of your own.
//!
//! A protocol *core* implements [`replica::Replica`]: it turns inputs into effects, without I/O, so
//! the same code runs in the simulator and as a process. `examples/primary_backup.rs` is one. A core
//! replicates the state machine in [`kv`], and [`witness`] checks invariants on its state.
//!
//! ```
//! use rashomon_stores::kv::{Command, Op, Output, Store, Value};
//!
//! let mut store = Store::default();
//! let put = Op::Put { key: "x".into(), value: Value::Int(1) };
//! assert_eq!(store.apply(&Command { session: None, op: put }), Output::Done);
//! assert_eq!(store.get("x"), Value::Int(1));
//! ```
//!
//! The stores contain no test-specific logic except for *mutants*: planted bugs that are enabled by
//! name and serve to test Rashomon itself. Each store lists them in its `mutants` module.

// From the bottom up: each module imports only earlier ones.
#[macro_use]
mod planted; // Marks a planted bug beside the correct protocol.
mod unknown_name; // The error for a name that does not exist.
mod mutant; // Describes a planted bug.
mod node_id; // The number of a node.
mod clock; // Hybrid, vector and dotted clocks.
pub mod kv; // The replicated state.
pub mod replica; // The interface of a protocol.
mod single; // One node without replication.
mod eventual; // Leaderless replication.
mod paxos; // CASPaxos.
mod raft; // Raft.
mod catalogue; // The stores by name.
mod observe; // Traces and snapshots.
pub mod witness; // What a protocol's nodes report to the invariants.
mod invariants; // What the simulator checks.
pub mod node; // A protocol as a process, with an HTTP server and storage.
mod tuning; // Builds a store's protocol with given timeouts and limits.


#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;
