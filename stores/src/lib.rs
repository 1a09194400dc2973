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

#[doc(hidden)]
pub mod catalogue;
#[doc(hidden)]
pub mod clock;
mod deprecated;
#[doc(hidden)]
pub mod eventual;
#[doc(hidden)]
pub mod invariants;
pub mod kv;
#[doc(hidden)]
pub mod node;
#[doc(hidden)]
pub mod observe;
#[doc(hidden)]
pub mod paxos;
#[doc(hidden)]
pub mod raft;
pub mod replica;
#[doc(hidden)]
pub mod single;
#[doc(hidden)]
pub mod tuning;
pub mod witness;
