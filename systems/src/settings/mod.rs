//! The settings that all databases have: their binary, their configuration, and what a hunt varies.

pub(crate) mod binary;
pub(crate) mod config_file;
pub(crate) mod stress_settings;
pub(crate) mod varied_settings;
