//! The nodes' processes: their arguments, names, output and faults.

pub(crate) mod console;
pub(crate) mod node_arguments;
pub(crate) mod node_names;
pub(crate) mod process_faults;
pub(crate) mod processes;
