//! The built-in stores as systems under test, with one local process per node.

pub(crate) mod cluster;
mod custom_core;
mod http;
pub mod node;
pub(crate) mod snapshot;
pub(crate) mod system;

pub use custom_core::CustomCore;
