//! Re-executes the command in an unprivileged sandbox, for stores whose nodes need their own
//! network namespaces. Signals, output and the exit code are forwarded.
//!
//! The inner process's standard input is a socket to the outer process. The inner process writes
//! one byte when it has started, so that a sandbox failure is never mistaken for its exit code. The
//! outer process writes one byte per signal, because its direct children (`unshare` and a shell) do
//! not forward signals.

use std::error::Error;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use rashomon_harness::system::{System, SystemError};
use rashomon_nemesis::hosts::{privileged_sandbox, sandbox, sandbox_with_user_ids};
use rashomon_nemesis::{Tool, can_mount_volumes};
use rustix::process::{Signal, getpid, kill_process};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::print_error;
use crate::doctor::sandbox_requirement;
use crate::exit::Exit;

/// Environment variable that tells the re-executed process that it is already inside the sandbox.
const INSIDE_SANDBOX_VARIABLE: &str = "RASHOMON_SANDBOX";

/// Single-byte messages between the processes inside and outside the sandbox.
const STARTED: u8 = b'S';
const INTERRUPT: u8 = b'I';
const TERMINATE: u8 = b'T';

/// Checks that all programs of the sandbox and of `stores` are installed, and fetches the stores'
/// images, which the sandbox cannot reach.
pub(super) fn prepare(stores: &[&dyn System]) -> Result<(), SystemError> {
    let mut missing = Tool::missing(&Tool::SANDBOX);
    missing.extend(stores.iter().flat_map(|store| store.missing_programs()));
    let Some(mut message) = Tool::installation_advice(&missing) else {
        return stores.iter().try_for_each(|store| store.program().and_then(|_| store.prepare()));
    };
    if stores.iter().any(|store| store.program().is_err()) {
        message += "\nif a database is installed elsewhere, give its path with `program=PATH`";
    }
    Err(SystemError::Missing(message))
}

/// Re-executes the command line inside a sandbox, and returns its exit code. Returns `None` if this
/// process is already inside the sandbox.
pub(crate) fn enter(needs_disks: bool, needs_user_ids: bool) -> Option<Exit> {
    if std::env::var_os(INSIDE_SANDBOX_VARIABLE).is_some() {
        // Notify the process outside the sandbox that this one has started. If the write fails,
        // that process is gone, and the thread below exits this one.
        let _ = rustix::io::write(std::io::stdin(), &[STARTED]);
        std::thread::spawn(watch_outer_process);
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let entered = runtime
        .map_err(Into::into)
        .and_then(|runtime| runtime.block_on(run_in_sandbox(needs_disks, needs_user_ids)));
    Some(entered.unwrap_or_else(|error: Box<dyn Error>| {
        print_error(
            &*error,
            Some("run `rashomon doctor` to see what the sandbox needs on this machine"),
        );
        Exit::Infrastructure
    }))
}

/// Raises the signals that the process outside the sandbox forwards, and exits when that process
/// ends for any reason.
fn watch_outer_process() {
    for message in std::io::stdin().lock().bytes().map_while(Result::ok) {
        let signal = match message {
            INTERRUPT => Signal::INT,
            TERMINATE => Signal::TERM,
            _ => continue,
        };
        let _ = kill_process(getpid(), signal);
    }
    std::process::exit(Exit::Terminated.code().into());
}

async fn run_in_sandbox(needs_disks: bool, needs_user_ids: bool) -> Result<Exit, Box<dyn Error>> {
    let program = std::env::current_exe()?;
    // Mounting disks requires real root, not root in a user namespace.
    let is_root = needs_disks && can_mount_volumes();
    let command = match (is_root, needs_user_ids) {
        (true, _) => privileged_sandbox(&program)?,
        (false, true) => sandbox_with_user_ids(&program)?,
        (false, false) => sandbox(&program)?,
    };
    let (mut socket, inner_end) = UnixStream::pair()?;
    socket.set_nonblocking(true)?;
    let mut command = Command::from(command);
    command
        .args(std::env::args_os().skip(1))
        .env(INSIDE_SANDBOX_VARIABLE, "1")
        .stdin(OwnedFd::from(inner_end));
    if let Some(directory) = super::system::FIRST_DIRECTORY.get() {
        command.current_dir(directory);
    }
    // With its own process group, the child receives a terminal Ctrl-C only once, through the
    // socket.
    command.process_group(0);
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut child = command.spawn()?;
    let status = loop {
        let message = tokio::select! {
            status = child.wait() => break status?,
            _ = interrupt.recv() => INTERRUPT,
            _ = terminate.recv() => TERMINATE,
        };
        // A write error means that the inner process has exited and does not need the signal.
        let _ = socket.write_all(&[message]);
    };
    let has_started = matches!(socket.read(&mut [0]), Ok(1));
    match status.code().and_then(Exit::of_code) {
        Some(exit) if has_started => Ok(exit),
        None if has_started => Err(format!("the run in the sandbox ended with {status}").into()),
        // The inner process rejected its arguments and has already printed the error.
        Some(Exit::Usage) => Ok(Exit::Usage),
        _ => {
            let error = format!("no sandbox for the nodes could be created ({status})");
            let hint = format!("the sandbox {}; see `rashomon doctor`", sandbox_requirement());
            print_error(&*Box::<dyn Error>::from(error), Some(&hint));
            Ok(Exit::Infrastructure)
        }
    }
}
