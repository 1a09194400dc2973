//! Chooses the files of containers that a run saves, and registers the secrets that it must not.
//!
//! A mounted directory may be the user's whole project, so a file is never saved only because it is
//! mounted. It is saved if it is a test command, or a script that a command or a variable names.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rashomon_harness::internal::run_files::redaction::files::register_file;

use super::compose::{Mount, MountSource, Project};
use crate::programs::command_line::is_output_file;
use crate::store_file::clients::test_commands::TEMPLATES_DIRECTORY;
use crate::store_file::format::file::File;
use crate::store_file::format::roles::parse_mount;
use crate::store_file::format::template::Template;

/// The paths of this machine that containers use.
#[derive(Debug, Default)]
pub(crate) struct ContainerInputs {
    /// The mounted files that their commands and variables name.
    pub(crate) named: BTreeSet<PathBuf>,
    /// The directories and files of test commands.
    pub(crate) templates: BTreeSet<PathBuf>,
    /// The Compose files and environment files.
    pub(crate) definitions: Vec<PathBuf>,
    pub(crate) mounted_directories: BTreeSet<PathBuf>,
    pub(crate) mounted_files: BTreeSet<PathBuf>,
}

impl ContainerInputs {
    /// Adds the inputs of a container with `mounts`, whose commands and variables are `texts`.
    fn add(&mut self, mounts: &[Mount], texts: &[String]) {
        for mount in mounts {
            let MountSource::Bind(source) = &mount.source else { continue };
            if mount.target.starts_with(TEMPLATES_DIRECTORY) {
                self.templates.insert(source.clone());
            } else if source.is_file() {
                self.mounted_files.insert(source.clone());
            } else if source.is_dir() {
                self.mounted_directories.insert(source.clone());
                self.templates
                    .extend(source_of(TEMPLATES_DIRECTORY, mount).filter(|path| path.is_dir()));
            }
        }
        for word in texts.iter().flat_map(|text| words(text)) {
            let sources = mounts.iter().filter_map(|mount| source_of(&word, mount));
            self.named.extend(sources.filter(|file| file.is_file() && !is_output_file(file)));
        }
    }
}

/// Returns the words of `text` that could be paths.
fn words(text: &str) -> impl Iterator<Item = String> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"_-+./".contains(letter);
    let words = text.split(is_separator).filter(|word| !word.is_empty() && !word.contains(".."));
    words.map(str::to_owned)
}

/// Returns the path on this machine that a container's `path` would have in `mount`. The working
/// directory may come from the image, so a relative path is taken to start at a mounted directory, or
/// to be the end of a mounted file's path.
fn source_of(path: &str, mount: &Mount) -> Option<PathBuf> {
    let MountSource::Bind(source) = &mount.source else { return None };
    if mount.target.ends_with(path.trim_start_matches("./")) && source.is_file() {
        return Some(source.clone());
    }
    let path = mount.target.join(path);
    Some(source.components().chain(path.strip_prefix(&mount.target).ok()?.components()).collect())
}

impl File {
    /// Returns the inputs of the Compose project and of the nodes' `mounts`. `directory` is that of
    /// the store file.
    pub(crate) fn container_inputs(&self, directory: &Path) -> ContainerInputs {
        let mut inputs = ContainerInputs::default();
        inputs.definitions.extend(self.project.iter().flat_map(|project| project.files.clone()));
        for node in self.topology.descriptions() {
            let container = &node.container;
            let fixed = node.mounts.iter().map(Template::text).filter(|text| !text.contains('{'));
            let fixed = fixed.flat_map(|text| parse_mount(&text, directory));
            let mounts = Vec::from_iter(container.mounts.iter().cloned().chain(fixed));
            let commands = [&container.entrypoint, &container.command, &container.healthcheck];
            let values = container.environment.iter().map(|(_name, value)| value);
            let texts = commands.into_iter().flatten().flatten().chain(values).cloned();
            let templates = node.command.iter().flatten().chain(&node.start).chain(&node.init);
            let texts = Vec::from_iter(texts.chain(templates.map(Template::text)));
            inputs.add(&mounts, &texts);
        }
        inputs
    }

    /// Keeps the Compose project's secrets out of runs, except the values that the store file's
    /// `text` or a Compose file spells out.
    pub(crate) fn hide_compose_secrets(&self, text: &str) -> Result<(), String> {
        let Some(Project { files, secrets, .. }) = &self.project else { return Ok(()) };
        for path in BTreeSet::from_iter(&secrets.files) {
            register_file(path);
        }
        secrets.register_values(files, text)
    }
}
