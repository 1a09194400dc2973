//! Tests of users' own stores: store files and test commands.

mod client_errors;
#[cfg(target_os = "linux")]
mod compose;
#[cfg(target_os = "linux")]
mod confinement;
#[cfg(target_os = "linux")]
mod contact;
mod custom_workloads;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod embedded_suites;
#[cfg(target_os = "linux")]
mod listings;
#[cfg(target_os = "linux")]
mod missing_programs;
#[cfg(target_os = "linux")]
mod process_namespaces;
#[cfg(target_os = "linux")]
mod raft_stores;
#[cfg(target_os = "linux")]
mod restarts;
mod retries;
#[cfg(target_os = "linux")]
mod runtime;
mod saved_inputs;
mod setup_errors;
pub(crate) mod store_files;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod test_commands;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod test_results;
#[cfg(all(target_os = "linux", feature = "tls"))]
mod tls;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod topologies;
