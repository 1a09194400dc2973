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
//! | [`observe`] | per-node event traces with vector clocks, and consistent cluster snapshots |
//! | [`node`] | runs a protocol core as a real server, with HTTP and durable storage |
//! | [`witness`], [`invariants`] | checks of protocol invariants on the nodes' internal state |
//! | [`tuning`] | random node settings for simulated runs, generated from a seed |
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
