//! What a system's nodes need of the machine.

use std::path::PathBuf;

use rashomon_nemesis::internal::os::tool::Tool;

use super::SystemError;

/// The programs and privileges without which the nodes cannot start.
#[derive(Debug)]
pub struct Requirements {
    /// The path of the external binary that the nodes run, if any. An error has the instructions for
    /// installing it.
    pub program: Result<Option<PathBuf>, SystemError>,
    /// The programs that must be installed first.
    pub missing_programs: Vec<Tool>,
    /// What keeps the nodes from running without namespaces, if anything does, as a clause such as
    /// "store.toml:3: `image` needs namespaces".
    pub why_needs_namespaces: Option<String>,
}

impl Default for Requirements {
    fn default() -> Self {
        Requirements { program: Ok(None), missing_programs: Vec::new(), why_needs_namespaces: None }
    }
}
