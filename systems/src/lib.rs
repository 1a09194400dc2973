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

// From the bottom up: each module imports only earlier ones.
mod entry; // What the registry knows about one system.
mod programs; // The files that the user's programs need.
#[cfg(target_os = "linux")]
mod settings; // The settings that all databases have.
mod cluster; // Starts clusters, applies faults and detects crashes.
mod client; // SQL, transactions and TLS.
pub mod builtin; // The built-in stores as processes.
mod databases; // One adapter for each database.
mod store_file; // The stores that a `store.toml` describes.
mod maelstrom; // Maelstrom nodes.
mod registry; // Finds a system by its name.

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;
