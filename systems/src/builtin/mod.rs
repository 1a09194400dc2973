//! The built-in stores as systems under test, with one local process per node.
//!
//! Outside the crate `stores`, this is the only module that refers to individual built-in stores.

pub(crate) mod agree;
pub(crate) mod cluster;
mod custom_core;
mod http;
pub mod node;
pub(crate) mod request;
pub(crate) mod snapshot;
pub(crate) mod system;
pub(crate) mod trace;
pub(crate) mod transactions;

pub use custom_core::CustomCore;
