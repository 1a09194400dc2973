//! Executes a [`Run`](crate::run::machine::Run) on real processes, in real time. The public items are
//! exported from [`run`](crate::run).
//!
//! | module | purpose |
//! |---|---|
//! | `runner`, `monitor` | a run from plan to verdict, and checking while it runs |
//! | `live` | starts the system, records its history and stops it |
//! | `driver` | executes the run's effects |
//! | `client_task`, `client_problems` | the clients' operations, and their own problems |
//! | `late_writes` | whether the final reads lack a write, and how long a search waits for it |
//! | `commands` | the user's commands, and assertions |
//! | `directive_tasks` | tasks for crash points, admin actions and custom faults |
//! | `delay_probe`, `stalls` | the delay that the machine itself adds, and the time that no deadline counts |
//! | `own_program` | the command that repeats a run of a system in the user's program |
//! | `memory`, `timeouts` | the memory limit, and timeouts for calls into the system |

mod client_problems;
mod client_task;
mod commands;
mod delay_probe;
mod directive_tasks;
mod driver;
pub mod late_writes;
pub mod live;
mod memory;
mod monitor;
pub mod own_program;
pub(crate) mod runner;
mod stalls;
pub(crate) mod timeouts;
