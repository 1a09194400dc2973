//! Chooses the project of which an embedded database's commands see a private copy.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rashomon_harness::internal::directory::run_dir::is_output_directory;
use rashomon_harness::internal::workload::commands::Commands;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::confinement::container_files::ContainerFiles;
use rashomon_nemesis::internal::inject::hosts::confinement::project_overlay::{
    CommandDirectories, Project,
};

use super::cluster::StoreFileCluster;
use crate::cluster::managed_cluster::data_directory;

/// The default directory of runs.
const RUNS: &str = "runs";
/// The link to the newest run in a directory of runs.
const LATEST: &str = "latest";

impl StoreFileCluster {
    /// Returns the store file's directory if that file lists the commands, and otherwise the working
    /// directory. `scratch` is the node's scratch directory.
    pub(super) fn project(&self, scratch: &Path) -> io::Result<Project> {
        let commands = self.workload.commands();
        let mut directory = match commands {
            Some(Commands::Repeated(_) | Commands::Directory(_)) => std::env::current_dir()?,
            _ => self.directory.canonicalize()?,
        };
        if directory.parent().is_none() {
            // The whole machine cannot be copied, so link the paths that the command mentions.
            directory = scratch.join("links");
            fs::create_dir_all(&directory)?;
            let mentioned = commands.map(Commands::mentioned_paths).unwrap_or_default();
            for name in mentioned.iter().filter_map(|path| path.iter().next()) {
                if !directory.join(name).is_symlink() {
                    symlink(Path::new("/").join(name), directory.join(name))?;
                }
            }
        }
        let mut needed = vec![self.directory.canonicalize()?];
        if let Some(Commands::Directory(template)) = commands {
            needed.push(template.canonicalize()?);
        }
        let mut hidden = outputs_in(&directory, &self.run.path().canonicalize()?);
        hidden.retain(|output| !needed.iter().any(|path| path.starts_with(output)));
        let is_topmost = |path: &&PathBuf| !path.ancestors().skip(1).any(|up| hidden.contains(up));
        let relative = |path: &PathBuf| Some(path.strip_prefix(&directory).ok()?.to_owned());
        let hidden = hidden.iter().filter(is_topmost).filter_map(relative).collect();
        let is_data_directory = self.is_project_the_data_directory();
        Ok(Project { directory, hidden, protects_machine: self.file.confines(), is_data_directory })
    }

    fn is_project_the_data_directory(&self) -> bool {
        matches!(self.workload.commands(), Some(Commands::Repeated(_)))
    }

    /// Returns the directories of the commands in `node`, if that is an embedded database.
    pub(super) fn directories_of_commands(&self, node: Node) -> Option<CommandDirectories> {
        self.launched.lock().get(&node)?.confinement.as_ref()?.directories_of_commands()
    }

    /// Returns the data directory of `node`, if that is an embedded database with a template. The
    /// path is the same inside and outside the node.
    pub(super) fn data_of_template(&self, node: Node) -> Option<PathBuf> {
        let has_template =
            self.file.command_setup.is_embedded && !self.is_project_the_data_directory();
        has_template.then(|| ContainerFiles::template_directory(&data_directory(&self.run, node)))
    }
}

/// Returns the runs, campaigns and hunts in `project`, and the directories that hold nothing else.
/// A project may be huge, so this searches only the default place and the path to the current `run`.
fn outputs_in(project: &Path, run: &Path) -> BTreeSet<PathBuf> {
    let above_run = run.ancestors().skip(1).filter(|parent| parent.starts_with(project));
    let mut parents = BTreeSet::from_iter(above_run.map(Path::to_owned));
    parents.insert(project.to_owned());
    // Hiding an entry of a linked directory would hide the link.
    let is_directory = |path: &PathBuf| path.symlink_metadata().is_ok_and(|found| found.is_dir());
    parents.extend(Some(project.join(RUNS)).filter(is_directory));
    let mut outputs = BTreeSet::new();
    for parent in parents.into_iter().rev() {
        let entries = fs::read_dir(&parent).into_iter().flatten().flatten();
        let mut has_other_entries = parent == project;
        for path in entries.map(|entry| entry.path()) {
            let target = if path.ends_with(LATEST) { path.canonicalize().ok() } else { None };
            let target = target.as_ref().unwrap_or(&path);
            if target == run || outputs.contains(&path) || is_output_directory(target) {
                outputs.insert(path);
            } else if !path.ends_with(".gitignore") {
                has_other_entries = true;
            }
        }
        let has_outputs = outputs.iter().any(|output| output.starts_with(&parent));
        outputs.extend((has_outputs && !has_other_entries).then_some(parent));
    }
    outputs
}
