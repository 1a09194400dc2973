//! Systems whose nodes get hosts of their own run in a sandbox: this program starts itself again inside one,
//! without root, and passes on signals, output and exit code.
//!
//! The standard input of the inner program is a socket to the outer one. The inner program writes a byte to it
//! when it has started, so that a failure of the sandbox is never mistaken for its exit code. The outer program
//! writes a byte for each signal, because its direct children, `unshare` and a shell, do not forward signals.

use std::error::Error;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use rashomon_nemesis::hosts::{sandbox, sandbox_of_root};
use rustix::process::{Signal, getpid, kill_process};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use super::complain;
use crate::doctor::sandbox_obstacle;
use crate::exit::Exit;

/// Set for the program inside.
const INSIDE: &str = "RASHOMON_SANDBOX";

/// The messages on the socket.
const STARTED: u8 = b'S';
const INTERRUPT: u8 = b'I';
const TERMINATE: u8 = b'T';

/// Runs the whole command line again inside a sandbox. `None` if this is the program inside.
pub(super) fn enter(needs_disks: bool) -> Option<Exit> {
    if std::env::var_os(INSIDE).is_some() {
        // If this fails, the outer program is gone, and the thread ends this one.
        let _ = rustix::io::write(std::io::stdin(), &[STARTED]);
        std::thread::spawn(follow_the_program_outside);
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let entered =
        runtime.map_err(Into::into).and_then(|runtime| runtime.block_on(run_inside(needs_disks)));
    Some(entered.unwrap_or_else(|error: Box<dyn Error>| {
        complain(&*error, Some("`rashomon doctor` says what this machine lacks for hosts"));
        Exit::Infrastructure
    }))
}

/// Raises the signals that the outer program forwards, and exits when that program ends, however it does.
fn follow_the_program_outside() {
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

async fn run_inside(needs_disks: bool) -> Result<Exit, Box<dyn Error>> {
    let program = std::env::current_exe()?;
    // Only root of the whole machine can mount disks.
    let is_root = needs_disks && rustix::process::geteuid().is_root();
    let command = if is_root { sandbox_of_root(&program)? } else { sandbox(&program)? };
    let (mut socket, inner_end) = UnixStream::pair()?;
    socket.set_nonblocking(true)?;
    let mut command = Command::from(command);
    command.args(std::env::args_os().skip(1)).env(INSIDE, "1").stdin(OwnedFd::from(inner_end));
    // A Ctrl-C on the terminal comes here alone, and is passed on once.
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
        // If the inner program has just ended, it does not need the signal.
        let _ = socket.write_all(&[message]);
    };
    let has_started = matches!(socket.read(&mut [0]), Ok(1));
    match status.code().and_then(Exit::of_code) {
        Some(exit) if has_started => Ok(exit),
        None if has_started => Err(format!("the run in the sandbox ended with {status}").into()),
        // The inner program has rejected its arguments, and has printed why.
        Some(Exit::Usage) => Ok(Exit::Usage),
        _ => {
            let error = format!("no sandbox for the nodes could be created ({status})");
            let hint = format!("this {}; see `rashomon doctor`", sandbox_obstacle());
            complain(&*Box::<dyn Error>::from(error), Some(&hint));
            Ok(Exit::Infrastructure)
        }
    }
}
