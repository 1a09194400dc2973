//! The nodes' processes: their arguments, names, output and faults.

pub mod console;
mod node_arguments;
pub(crate) mod node_names;
pub(crate) mod process_faults;
pub(crate) mod processes;
