//! Tests of single live runs, of the other subcommands, and of the rules that all of them follow.

mod again;
#[cfg(target_os = "linux")]
mod capabilities;
mod cluster;
mod doctor;
mod doctor_cleanup;
mod limits;
mod live_runs;
mod outputs;
mod run_index;
mod snapshot;
mod trace;
mod usage;
