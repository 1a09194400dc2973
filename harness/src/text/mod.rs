//! Reads and formats text for people: hand-written files, figures and shell commands.

#[doc(hidden)]
pub mod figures;
#[doc(hidden)]
pub mod shell;
#[doc(hidden)]
pub mod text_file;
