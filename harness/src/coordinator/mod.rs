//! One run of any system, as a state machine without clock, sockets or threads.
//!
//! A run tests safety first and liveness afterwards. Clients run the workload while faults are
//! injected; then all faults are healed, and the system must serve requests and converge again.
//! TigerBeetle's VOPR ends its simulations the same way.
//!
//! A driver passes each `Input` to a `Run` and executes the resulting `Effect`s. There are two
//! drivers: [`run`](crate::coordinator) for real processes, and the simulator for virtual time. Both therefore
//! share all decisions made here.
//!
//! | module | purpose |
//! |---|---|
//! | `machine`, `effects` | the state of a run, and its inputs and effects |
//! | `clients` | assigns operations to clients, and builds their history entries |
//! | `faults` | injects and heals faults, and tracks whether they took effect |
//! | `orders` | membership changes and leadership transfers |
//! | `recovery` | healing, the final reads, and the convergence check |
//! | `liveness` | the rule that a healthy majority serves, and the final writes |
//! | `probe` | measures how long writes take to appear at every node |
//! | `live_hooks` | the methods that only the live driver calls |

mod active_faults;
pub mod clients;
pub mod effects;
pub(crate) mod faults;
mod final_reads;
pub(crate) mod live_hooks;
pub(crate) mod liveness;
pub mod machine;
pub(crate) mod orders;
pub mod probe;
pub mod recovery;
#[cfg(test)]
pub(crate) mod tests;
