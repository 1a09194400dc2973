//! The built-in systems under test: replicated key-value stores with realistic failure modes.
//!
//! | module | contents |
//! |---|---|
//! | [`replica`] | the interface of a protocol core: inputs to effects, without I/O |
//! | [`kv`] | the replicated state machine: a key-value map with client sessions |
//! | [`raft`] | the Raft consensus protocol |
//! | [`clock`] | logical clocks: Lamport, vector, hybrid |
//! | [`paxos`] | CASPaxos, with one replicated register per key |
//! | [`eventual`] | a leaderless, eventually consistent store |
//! | [`single`] | an unreplicated store, as a baseline |
//! | [`catalogue`] | the stores and their planted bugs, by name |
//! | [`observe`] | traces with vector clocks, and consistent snapshots, recorded by hosts |
//! | [`node`] | the live host of a core: HTTP for clients and peers, and durable storage |
//! | [`witness`], [`invariants`] | invariants of the cores, checked from outside in every state |
//! | [`tuning`] | random settings of the cores for simulated runs, generated from a seed |
//!
//! The stores contain no test-specific logic except for *mutants*: planted bugs that are enabled by
//! name and serve to test Rashomon itself. Each store lists them in its `mutants` module.

pub mod catalogue;
pub mod clock;
mod deprecated;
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
