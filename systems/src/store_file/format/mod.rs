//! The syntax of a store file: its parser, templates, settings, validation and JSON Schema.

pub(crate) mod address;
pub(crate) mod environment;
pub(crate) mod file;
pub(crate) mod placeholder_check;
pub(crate) mod ports;
pub(crate) mod roles;
#[cfg(feature = "schema")]
pub(crate) mod schema;
pub(crate) mod settings;
pub(crate) mod template;
pub(crate) mod validation;
pub(crate) mod vary;
