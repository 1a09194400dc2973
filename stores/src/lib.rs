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

#[macro_use]
mod planted;

mod catalogue;
mod clock;
mod eventual;
mod invariants;
pub mod kv;
pub mod node;
mod observe;
mod paxos;
mod raft;
pub mod replica;
mod single;
mod tuning;
pub mod witness;

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;
