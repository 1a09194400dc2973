//! The syntax of a store file: its parser, templates, settings, validation and JSON Schema.

mod address;
pub(crate) mod environment;
pub(crate) mod file;
mod placeholder_check;
pub(crate) mod ports;
pub(crate) mod roles;
#[cfg(feature = "schema")]
pub mod schema;
pub(crate) mod settings;
mod size;
pub(crate) mod template;
mod upgrade;
pub(crate) mod validation;
mod vary;
