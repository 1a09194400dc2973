//! The state of reading one project: the limits, the files read, and the notes for the user.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};

use rashomon_harness::internal::run_files::redaction::secret::Secret;
use rashomon_harness::internal::text::text_file;

use super::secrets::Secrets;
use crate::store_file::containers::compose::attributes::Attributes;

/// Limit on the size of one file, and of one value after interpolation.
pub(super) const MAX_FILE_BYTES: usize = 1 << 20;
/// Limit on the size of a project after aliases, variables, `extends` and `include` are expanded.
const MAX_EXPANDED_BYTES: usize = 32 << 20;
/// Limit on the nesting of YAML collections, and of `${A:-${B}}`.
pub(super) const MAX_NESTING: usize = 32;
/// Limit on the length of a chain of `extends` or of `include`.
pub(super) const MAX_CHAIN: usize = 16;
/// Limit on the number of active services, counting replicas.
pub(super) const MAX_SERVICES: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Reading {
    pub(super) files: Vec<PathBuf>,
    pub(super) ignored_keys: BTreeSet<String>,
    pub(super) unset_variables: BTreeSet<String>,
    pub(super) references: super::references::References,
    /// The volumes with `type: tmpfs`, by name.
    pub(super) tmpfs_volumes: BTreeMap<String, Attributes>,
    pub(super) notes: Vec<String>,
    pub(super) secrets: Secrets,
    expanded_bytes: usize,
}

impl Reading {
    /// Records the secrets of the variable `name`, if it is set.
    pub(super) fn note_variable(&mut self, name: &str, value: Option<&String>) {
        if let Some(value) = value {
            self.secrets.values.extend(Secret::in_variable(name, value));
        }
    }

    /// Returns the text of the file at the absolute `path`, with LF line endings.
    pub(super) fn text(&mut self, path: &Path) -> Result<String, String> {
        let fail = |reason: String| format!("cannot read {}: {reason}", path.display());
        let status = fs::metadata(path).map_err(|error| fail(error.to_string()))?;
        if !status.is_file() {
            return Err(fail("it is not a regular file".into()));
        }
        if status.len() > MAX_FILE_BYTES as u64 {
            return Err(fail(
                "it exceeds the limit of 1 MiB; check that it is the right file".into(),
            ));
        }
        let text = text_file::read(path).map_err(|error| fail(error.to_string()))?;
        if let Some(line) = text.lines().position(|line| line.contains('\0')) {
            return Err(fail(format!("line {} contains a NUL character; remove it", line + 1)));
        }
        self.charge(text.len()).map_err(fail)?;
        if !self.files.iter().any(|file| file == path) {
            self.files.push(path.to_owned());
        }
        Ok(text.replace("\r\n", "\n"))
    }

    /// Counts `bytes` towards the limit on the expanded size.
    pub(super) fn charge(&mut self, bytes: usize) -> Result<(), String> {
        self.expanded_bytes += bytes;
        if self.expanded_bytes > MAX_EXPANDED_BYTES {
            return Err(format!(
                "the project expands to more than {} MiB; use fewer aliases, variables or files",
                MAX_EXPANDED_BYTES >> 20
            ));
        }
        Ok(())
    }

    pub(super) fn ignore(&mut self, key: &str) {
        self.ignored_keys.insert(key.to_owned());
    }

    /// Returns all notes, starting with the one about ignored keys.
    pub(super) fn all_notes(&self) -> Vec<String> {
        let summaries = [
            ("these Compose keys have no effect here", &self.ignored_keys),
            ("these variables are not set, so they are empty", &self.unset_variables),
        ];
        let summaries = summaries.into_iter().filter(|(_, names)| !names.is_empty());
        let summaries = summaries
            .map(|(text, names)| format!("{text}: {}", Vec::from_iter(names.clone()).join(", ")));
        summaries.chain(self.notes.clone()).collect()
    }
}

/// Removes `.` and `..` from an absolute path without following links, as Compose does.
pub(super) fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => _ = normal.pop(),
            other => normal.push(other),
        }
    }
    normal
}

/// Returns `path` for a message: relative to the working directory if it is inside.
pub(super) fn display_name(path: &Path) -> String {
    let current = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(current).unwrap_or(path).display().to_string()
}
