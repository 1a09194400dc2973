//! Finds the settings of a store file that cannot work without namespaces.

use std::path::Path;

use rashomon_nemesis::internal::inject::hosts::loopback::protection::Protection;

use super::topology::NodeDescription;
use crate::cluster::managed_cluster::why_root_needs_namespaces;
use crate::store_file::format::file::File;
use crate::store_file::format::validation::place_of;

/// Returns the first setting of `file`, which is at `path`, that needs namespaces, with its line.
pub(crate) fn why_needed(file: &File, path: &Path) -> Option<String> {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let place = |key: &str| place_of(key, path, &text);
    let any_node = |has: fn(&NodeDescription) -> bool| file.topology.descriptions().any(has);
    let mounting = [
        ("compose", "a Compose file", any_node(|node| node.is_service)),
        ("image", "`image`", any_node(|node| node.image.is_some())),
        ("mounts", "`mounts`", any_node(|node| !node.mounts.is_empty())),
        ("private_directories", "`private_directories`", !file.private_directories.is_empty()),
        ("host_names", "a host name", file.host_names || !file.topology.host_names().is_empty()),
        ("commands", "a database inside the commands", file.command_setup.is_embedded),
    ];
    if let Some((key, what, _)) = mounting.into_iter().find(|(.., is_used)| *is_used) {
        return Some(format!("{}: {what} needs namespaces", place(key)));
    }
    if file.confines() && Protection::of_machine() == Protection::None {
        return Some(format!(
            "{}: confining its nodes needs namespaces or the Landlock of Linux 5.19; if they may change \
             your files, set `confine = false` or pass --no-confine",
            place("confine")
        ));
    }
    let setting = format!("{}: `run_as_root = false`", place("run_as_root"));
    why_root_needs_namespaces(&setting).filter(|_| any_node(|node| !node.run_as_root))
}
