//! Tests of stores that are Rust libraries.

mod embedded;
mod eventual;
mod liveness;
mod rust_admin;
mod rust_test_output;
mod rust_tests;
mod rust_threads;
mod rust_timing;
mod rust_virtual_time;
