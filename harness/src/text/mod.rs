//! Reads and formats text for people: hand-written files, figures and shell commands.

pub mod figures;
mod shell;
pub mod text_file;
