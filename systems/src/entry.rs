//! What the registry knows about one system.

use std::sync::Arc;

use rashomon_harness::system::System;

/// An entry in the registry of systems under test.
#[derive(Clone, Copy, Debug)]
pub struct SystemEntry {
    /// The system's name on the command line.
    pub name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    /// The settings that may follow the name and a colon; empty if there are none.
    pub settings: &'static str,
    /// Creates the system from its full specification: the name and any settings.
    pub(crate) make: fn(&str) -> Result<Arc<dyn System>, String>,
}

/// Returns the error for `what`, which needs a Cargo feature that is not enabled.
pub(crate) fn needs_feature(what: &str, feature: &str) -> String {
    if !cfg!(target_os = "linux") {
        return format!("{what} needs Linux");
    }
    format!(
        "{what} is not part of this build; build with `--features {feature}`, or without \
         `--no-default-features` to get every database"
    )
}
