//! Runs the user's programs and external tools, and finds the files that they need.

pub(crate) mod command_line;
pub(crate) mod message_limits;
pub(crate) mod process_group;
pub(crate) mod supporting_files;
pub(crate) mod tool;
