//! The end-to-end tests of the `rashomon` binary that plain `cargo test` leaves to `.ci/tests`. They
//! form a single test binary, so that linking happens only once.

mod commands;
mod compat;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod covering;
mod databases;
mod docs;
#[cfg(target_os = "linux")]
mod environments;
mod faults;
mod maelstrom;
mod own_stores;
#[cfg(target_os = "linux")]
mod ownership;
mod report;
mod rust_stores;
mod search;
mod simulation;
#[path = "../support/mod.rs"]
mod support;
mod verdict;
