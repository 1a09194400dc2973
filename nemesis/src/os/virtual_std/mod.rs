//! Replacements for the C functions through which Rust reads clocks and random numbers.
//!
//! Nothing here takes effect unless a test binary exports these functions under their C names. Even then,
//! a thread gets the real ones until it sets a time or a seed. An allocator may call them, so they
//! do not allocate, apart from what `dlsym` does at the first call.
#![cfg_attr(not(all(target_os = "linux", target_env = "gnu")), allow(dead_code))]

mod clocks;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod glibc;
mod random;

pub use clocks::{Clocks, is_installed, set_time};
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub use glibc::{clock_gettime, getrandom, gettimeofday, syscall, time};
pub use random::set_seed;
