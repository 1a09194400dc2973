//! Starts processes on a loopback host.

use std::io;
use std::process::Command;

use super::{SharedRoutes, protection, sandbox, socket_calls};
use crate::inject::hosts::confinement::Confinement;
use crate::language::nodes::Node;
use crate::os::process_set::ProcessSet;
use crate::os::seccomp;

/// A node's loopback address, and the restrictions on where it can write files.
#[derive(Debug)]
pub(crate) struct LoopbackHost {
    pub(super) node: Node,
    pub(super) tag: u64,
    pub(super) routes: SharedRoutes,
    pub(super) confinement: Option<Confinement>,
}

impl LoopbackHost {
    pub(crate) fn processes(&self) -> ProcessSet {
        ProcessSet::Tagged(self.tag)
    }

    /// Calls `spawn` so that it starts `command` on this host. Unless it `is_server`, the process may
    /// signal others than its descendants, as a command in a node signals the server.
    pub(crate) fn spawn<T: Send>(
        &self,
        mut command: Command,
        is_server: bool,
        spawn: impl FnOnce(Command) -> io::Result<T> + Send,
    ) -> io::Result<T> {
        // A server may take a zombie with the id in its pid file for a running instance.
        sandbox::reap_orphans();
        sandbox::tag(&mut command, self.tag);
        if let Some(confinement) = &self.confinement {
            if let Some(path) = confinement.mounted_path() {
                let path = path.display();
                return Err(io::Error::other(format!("a private {path} needs namespaces")));
            }
            let temporary = confinement.scratch_directory().join("tmp");
            // Landlock can allow only directories that exist.
            let mut directories = confinement.writable_directories().chain([&temporary]);
            directories.try_for_each(std::fs::create_dir_all)?;
            command.env("TMPDIR", &temporary).current_dir(confinement.current_directory());
        }
        self.run(|| {
            protection::restrict_thread(self.confinement.as_ref(), is_server)?;
            spawn(command)
        })?
    }

    /// Calls `run` on a thread whose socket calls, and those of its children, are made on this host.
    pub(in crate::inject::hosts) fn run<T: Send>(
        &self,
        run: impl FnOnce() -> T + Send,
    ) -> io::Result<T> {
        let routes = self.routes.clone();
        let node = self.node;
        let answer = move |listener: &_, call: &_| {
            socket_calls::answer(&mut routes.lock(), node, listener, call);
        };
        seccomp::run_with_listener(&socket_calls::filter(), answer, run)
    }
}
