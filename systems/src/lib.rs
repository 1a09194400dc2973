//! The systems under test: built-in stores, third-party databases, store files and Maelstrom's
//! nodes.
//!
//! [`builtin`] runs a protocol core of your own as real processes. The command line finds the other
//! systems by name; to add one, implement `System` in a new module, and list it in `registry.rs`.
//!
//! Each database has a Cargo feature of its name, and all are enabled by default. The other systems
//! need none.

// Some of the shared code is unused unless all databases are enabled, which need Linux.
#![cfg_attr(not(all(feature = "databases", target_os = "linux")), allow(dead_code, unused_imports))]

pub mod builtin;
mod client;
mod cluster;
mod databases;
mod maelstrom;
mod programs;
mod registry;
mod store_file;

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;
