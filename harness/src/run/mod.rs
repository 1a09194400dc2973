//! One run of any system, as a state machine without clock, sockets or threads.
//!
//! A run tests safety first and liveness afterwards. Clients run the workload while faults are
//! injected; then all faults are healed, and the system must serve requests and converge again.
//! TigerBeetle's VOPR ends its simulations the same way.
//!
//! [`Runner`] runs a plan and checks its history.

// A driver passes each `Input` to a `Run` and executes the resulting `Effect`s. There are two
// drivers: `live_run` for real processes, and the simulator for virtual time. Both therefore share
// all decisions made here.
//
// | module | purpose |
// |---|---|
// | `machine`, `effects` | the state of a run, and its inputs and effects |
// | `clients` | assigns operations to clients, and builds their history entries |
// | `faults` | injects and heals faults, and tracks whether they took effect |
// | `crash_points` | crash points in the history |
// | `orders` | membership changes and leadership transfers |
// | `recovery` | healing, the final reads, and the convergence check |
// | `failover` | the record of a period in which a minority is lost |
// | `liveness` | the rule that a healthy majority serves, and the final writes |
// | `probe` | measures how long writes take to appear at every node |
// | `live_hooks` | the methods that only the live driver calls |
// | `fault_log` | fault and leader events in the history |
// | `node_names` | node names other than n1, n2 and so on |
// | `jepsen` | fault events in Jepsen histories |

mod active_faults;
pub(crate) mod clients;
pub(crate) mod crash_points;
pub(crate) mod effects;
pub(crate) mod entry;
pub(crate) mod failover;
pub(crate) mod fault_log;
pub(crate) mod faults;
pub(crate) mod final_readers;
mod final_reads;
pub(crate) mod jepsen;
pub(crate) mod live_hooks;
pub(crate) mod liveness;
pub(crate) mod machine;
pub(crate) mod node_names;
pub(crate) mod observation;
pub(crate) mod orders;
pub(crate) mod probe;
pub(crate) mod recovery;
#[cfg(test)]
pub(crate) mod tests;

pub use crate::live_run::runner::{Finished, Runner, RunnerError};

/// The directory of a run.
pub mod run_dir {
    pub use crate::run_files::run_dir::RunDir;
}
