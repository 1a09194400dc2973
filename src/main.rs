//! The `rashomon` command.

use std::panic;
use std::process::ExitCode;

use rashomon::exit::Exit;

fn main() -> ExitCode {
    // The panic hook has already printed the message, so only the exit code remains to be set.
    panic::catch_unwind(rashomon::cli::run).unwrap_or(Exit::Bug).into()
}
