//! Tests of the subcommands, and of the rules that all of them follow.

mod again;
#[cfg(target_os = "linux")]
mod capabilities;
mod doctor;
mod doctor_cleanup;
mod limits;
mod live_runs;
mod outputs;
#[cfg(target_os = "linux")]
mod oversized;
mod run_options;
mod snapshot;
#[cfg(target_os = "linux")]
mod rolling_upgrade;
#[cfg(target_os = "linux")]
mod store_loop;
mod trace;
