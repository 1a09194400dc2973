//! Runs a plan against a system, and checks its history. See [`Runner`].

// | module | purpose |
// |---|---|
// | `runner`, `monitor` | a run from plan to verdict, and checking while it runs |
// | `live` | starts the system, records its history and stops it |
// | `driver` | executes the run's effects |
// | `client_task`, `client_problems` | the clients' operations, and their own problems |
// | `late_writes` | whether the final reads lack a write, and how long a search waits for it |
// | `history_file` | writes the history |
// | `virtual_time` | the runs of a system that has virtual time |
// | `commands` | the user's commands, and assertions |
// | `directive_tasks` | tasks for crash points, admin actions and custom faults |
// | `delay_probe`, `stalls` | the delay that the machine itself adds, and the time that no deadline counts |
// | `own_program` | the command that repeats a run of a system in the user's program |
// | `memory`, `timeouts` | the memory limit, and timeouts for calls into the system |

mod client_problems;
mod client_task;
mod commands;
mod delay_probe;
mod directive_tasks;
mod driver;
pub(crate) mod history_file;
pub(crate) mod late_writes;
pub(crate) mod live;
mod memory;
mod monitor;
pub(crate) mod own_program;
pub(crate) mod runner;
mod stalls;
pub(crate) mod timeouts;
pub(crate) mod virtual_time;

pub use runner::{Finished, Runner, RunnerError};

/// The directory of a run.
pub mod run_dir {
    pub use crate::directory::run_dir::RunDir;
}
