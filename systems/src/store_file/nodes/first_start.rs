//! Decides whether a crash during the first start is a fair test of a store file's nodes.

use std::fs;
use std::io::Read;
use std::path::Path;

use super::topology::NodeDescription;
use crate::programs::command_line;
use crate::store_file::format::file::File;

const SHELLS: [&str; 6] = ["ash", "bash", "dash", "ksh", "sh", "zsh"];
/// Number of bytes that are read to find a script's interpreter.
const HEAD_BYTES: u64 = 128;

/// Returns whether the server alone creates each node's files, and is started in the same way each
/// time. Steps, scripts and the entry points of images need not survive an interruption.
pub(crate) fn is_like_a_restart(file: &File, directory: &Path) -> bool {
    let starts_only_server = |node: &NodeDescription| {
        let has_steps =
            node.init.is_some() || !node.setup.is_empty() || !node.after_restart.is_empty();
        let command = node.start.as_ref().map(|start| start.fill(|_| "placeholder".to_owned()));
        !has_steps
            && node.image.is_none()
            && command.is_some_and(|command| runs_one_program(&command, directory))
    };
    // Without a port, the first start ends before the server has done anything.
    let waits_for_nodes = !file.command_setup.is_embedded && !file.command_setup.lacks_port;
    waits_for_nodes
        && file.compose.is_none()
        && file.setup.is_empty()
        && file.sql.is_none()
        && file.topology.descriptions().all(starts_only_server)
}

/// Returns whether `command` runs one program that is no shell script, perhaps after making
/// directories.
fn runs_one_program(command: &str, directory: &Path) -> bool {
    let command = command.replace("\\\n", " ").replace("2>&1", "");
    let mut parts = command.rsplit("&&").map(str::trim);
    let is_simple = |part: &str| !part.contains([';', '&', '|', '(', '`', '\n']);
    let only_prepares = |part: &str| is_simple(part) && part.starts_with("mkdir -p ");
    let server = parts.next().unwrap_or_default();
    is_simple(server)
        && parts.all(only_prepares)
        && !server.split_whitespace().any(names_shell)
        && !command_line::referenced_files(server, directory)
            .iter()
            .any(|path| is_shell_script(path) || is_installed_shell_script(path))
}

fn names_shell(word: &str) -> bool {
    word.rsplit(['/', '.']).next().is_some_and(|name| SHELLS.contains(&name))
}

/// Returns whether `PATH` resolves `name` to a shell script. The shim of a version manager such as
/// pyenv does not count, because it only selects an interpreter.
fn is_installed_shell_script(name: &Path) -> bool {
    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let found =
        std::env::split_paths(&search_path).find(|directory| directory.join(name).is_file());
    found.is_some_and(|directory| {
        !directory.ends_with("shims") && is_shell_script(&directory.join(name))
    })
}

fn is_shell_script(path: &Path) -> bool {
    let mut head = Vec::new();
    let read = fs::File::open(path).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
    let head = String::from_utf8_lossy(&head);
    let interpreter = head.lines().next().and_then(|line| line.strip_prefix("#!"));
    read.is_ok() && interpreter.is_some_and(|line| line.split_whitespace().any(names_shell))
}
