//! Re-executes the command in an unprivileged sandbox, for stores whose nodes need their own
//! hosts. Signals, output and the exit code are forwarded.
//!
//! The inner process's standard input is a socket to the outer process. The inner process writes
//! one byte when it has started, so that a sandbox failure is never mistaken for its exit code. The
//! outer process writes one byte per signal, because its direct children (`unshare` and a shell) do
//! not forward signals. If the command reads the user's input, the first byte carries its descriptor.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, IsTerminal, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;

use anyhow::{anyhow, bail};
use rashomon_harness::system::{System, SystemError};
use rashomon_nemesis::internal::inject::hosts::loopback::protection::Protection;
use rashomon_nemesis::internal::inject::hosts::loopback::sandbox::{
    SandboxGuard, sandbox_without_namespaces,
};
use rashomon_nemesis::internal::inject::hosts::sandbox::{
    privileged_sandbox, sandbox, sandbox_with_user_ids,
};
use rashomon_nemesis::internal::os::tool::{Tool, can_mount_volumes};
use rashomon_report::internal::document::look::Detail;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::process::{Signal, getpid, kill_process};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use super::signals::first_hangup;
use super::system::{INSIDE_SANDBOX_VARIABLE, is_inside_sandbox};
use crate::cli::{print_error, verbosity, write_stderr};
use crate::doctor::network_probes::describe_protection;
use crate::doctor::user_namespaces::check_namespaces;
use crate::exit::Exit;

/// Single-byte messages between the processes inside and outside the sandbox.
const STARTED: u8 = b'S';
const INPUT: u8 = b'<';
const INTERRUPT: u8 = b'I';
const TERMINATE: u8 = b'T';

/// Re-executes the command line inside a sandbox for `stores`, and returns its exit code. Returns
/// `None` if this process is already inside the sandbox. The inner process must
/// [receive](receive_input) the user's `input` first, if there is any.
pub(super) fn enter(
    stores: &[&dyn System],
    needs_disks: bool,
    input: Option<&File>,
) -> Option<Exit> {
    if is_inside_sandbox() {
        // Notify the process outside the sandbox that this one has started. If the write fails,
        // that process is gone, and the thread below exits this one.
        let _ = rustix::io::write(std::io::stdin(), &[STARTED]);
        std::thread::spawn(watch_outer_process);
        return None;
    }
    let entered = create(stores, needs_disks).and_then(|(command, _guard)| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(run_in_sandbox(command.into(), input))
    });
    Some(entered.unwrap_or_else(|error| {
        print_error(&*error, None);
        Exit::Infrastructure
    }))
}

/// Returns the command that runs this program in a sandbox for `stores`, which has namespaces if the
/// machine allows them.
fn create(
    stores: &[&dyn System],
    needs_disks: bool,
) -> anyhow::Result<(std::process::Command, Option<SandboxGuard>)> {
    // Mounting disks requires real root, not root in a user namespace.
    let is_root = needs_disks && can_mount_volumes();
    let with_namespaces =
        match (is_root, stores.iter().any(|store| store.properties().needs_user_ids)) {
            (true, _) => privileged_sandbox,
            (false, true) => sandbox_with_user_ids,
            (false, false) => sandbox,
        };
    let program = std::env::current_exe()?;
    let (reason, remedy) = if stores.iter().any(|store| store.properties().shares_localhost) {
        let remedy = "a store whose `port` differs between nodes runs without namespaces, and so do \
                      those beside it; to have them, make its nodes listen on {address}";
        ("each node has its own port", remedy.to_owned())
    } else if let Err(remedy) = check_namespaces(with_namespaces) {
        ("namespaces are unavailable", remedy)
    } else {
        prepare(stores, &[])?;
        return Ok((with_namespaces(&program)?, None));
    };
    if let Some(why) = stores.iter().find_map(|store| store.requirements().why_needs_namespaces) {
        // One command should install all that is missing.
        if let tools @ [_, ..] = &Tool::missing(&Tool::SANDBOX)[..] {
            prepare(stores, tools)?;
        }
        bail!("{why}\n{remedy}");
    }
    prepare(stores, &[])?;
    let (command, guard) = sandbox_without_namespaces(&program)
        .map_err(|error| anyhow!("nodes cannot run without namespaces here: {error}\n{remedy}"))?;
    if verbosity() == Detail::Verbose {
        write_stderr(format!(
            "note: {reason}, so the nodes run on loopback addresses, where other users \
             of this machine can reach them. Client programs and commands can reach your own services. \
             {}. See `rashomon doctor`.\n",
            describe_protection(Protection::of_machine())
        ));
    }
    Ok((command, Some(guard)))
}

/// Checks that all programs of `stores` are installed, and fetches the stores' images, which the
/// sandbox cannot reach. `missing` are the tools that the sandbox itself lacks.
fn prepare(stores: &[&dyn System], missing: &[Tool]) -> Result<(), SystemError> {
    let requirements = Vec::from_iter(stores.iter().map(|store| store.requirements()));
    let mut missing = missing.to_vec();
    missing.extend(requirements.iter().flat_map(|needed| &needed.missing_programs));
    let Some(mut message) = Tool::installation_advice(&missing) else {
        for (store, needed) in stores.iter().zip(requirements) {
            needed.program?;
            store.prepare()?;
        }
        return Ok(());
    };
    if requirements.iter().any(|needed| needed.program.is_err()) {
        message += "\nif a database is installed elsewhere, give its path with `program=PATH`";
    }
    Err(SystemError::Missing(message))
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

fn send_input(socket: &UnixStream, input: &File) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    let descriptors = [input.as_fd()];
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    sendmsg(socket, &[IoSlice::new(&[INPUT])], &mut control, SendFlags::empty())?;
    Ok(())
}

/// Returns the user's input, from the process outside the sandbox. The nodes do not inherit it.
pub(super) fn receive_input() -> io::Result<File> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(io::stdin(), &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let descriptor = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
        _ => None,
    });
    descriptor.map(File::from).ok_or_else(|| io::Error::other("the sandbox got no input"))
}

async fn run_in_sandbox(mut command: Command, input: Option<&File>) -> anyhow::Result<Exit> {
    let (mut socket, inner_end) = UnixStream::pair()?;
    input.into_iter().try_for_each(|input| send_input(&socket, input))?;
    socket.set_nonblocking(true)?;
    command
        .args(std::env::args_os().skip(1))
        .env(INSIDE_SANDBOX_VARIABLE, "1")
        .stdin(OwnedFd::from(inner_end));
    if let Some(directory) = super::system::FIRST_DIRECTORY.get() {
        command.current_dir(directory);
    }
    // With its own process group, the child receives a terminal Ctrl-C only once, through the
    // socket. But only the foreground group may read the terminal.
    if !input.is_some_and(File::is_terminal) {
        command.process_group(0);
    }
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = std::pin::pin!(first_hangup());
    let mut has_signalled = false;
    let mut child = command.spawn()?;
    let status = loop {
        let message = tokio::select! {
            status = child.wait() => break status?,
            _ = interrupt.recv() => INTERRUPT,
            _ = terminate.recv() => TERMINATE,
            () = &mut hangup, if !has_signalled => TERMINATE,
        };
        has_signalled = true;
        // A write error means that the inner process has exited and does not need the signal.
        let _ = socket.write_all(&[message]);
    };
    let has_started = matches!(socket.read(&mut [0]), Ok(1));
    match status.code().and_then(Exit::of_code) {
        Some(exit) if has_started => Ok(exit),
        None if has_started => Err(anyhow!("the run in the sandbox ended with {status}")),
        // The inner process rejected its arguments and has already printed the error.
        Some(Exit::Usage) => Ok(Exit::Usage),
        _ => Err(anyhow!("the sandbox could not start ({status}); see `rashomon doctor`")),
    }
}
