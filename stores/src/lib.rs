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
//!
//! Modules without a link are internal, and hidden from this documentation.
//!
//! | module | purpose |
//! |---|---|
//! | [`replica`], [`kv`] | the interface of a core, and the state that it replicates |
//! | `raft`, `paxos`, `eventual`, `single` | the cores |
//! | `node` | runs a core as a process, with an axum server, peer connections and a disk |
//! | [`witness`], `invariants` | what the simulator checks inside the nodes |
//! | `clock`, `observe` | logical clocks, traces and consistent snapshots |
//! | `catalogue`, `tuning`, `planted` | the stores by name, their random settings, and the marker of planted bugs |

#[macro_use]
mod planted;

pub mod catalogue;
pub mod clock;
pub mod eventual;
pub mod invariants;
pub mod kv;
pub mod node;
pub mod observe;
pub mod paxos;
pub mod raft;
pub mod replica;
pub mod single;
pub mod tuning;
pub mod witness;
