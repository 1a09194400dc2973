//! The `rashomon` command.

use std::io::{self, Write};
use std::panic;
use std::process::ExitCode;
use std::sync::OnceLock;

use rashomon::internal::cli;
use rashomon::internal::exit::Exit;
use rashomon_nemesis::internal::os::shortage::Shortage;

/// The shortage that explains a panic. Runtimes and thread pools panic if they cannot start a thread.
static SHORTAGE: OnceLock<Shortage> = OnceLock::new();

fn main() -> ExitCode {
    let print_panic = panic::take_hook();
    panic::set_hook(Box::new(move |info| match Shortage::probe() {
        Some(shortage) if SHORTAGE.set(shortage).is_ok() => {
            let _ = writeln!(io::stderr(), "error: {shortage}");
        }
        Some(_) => {}
        None => print_panic(info),
    }));
    // The hook has already printed the message, so only the exit code remains to be set.
    let exit_after_panic = |_| SHORTAGE.get().map_or(Exit::Bug, |_| Exit::Infrastructure);
    panic::catch_unwind(cli::run).unwrap_or_else(exit_after_panic).into()
}
