//! Recognises the values and files of a project that are secret by their role.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use rashomon_harness::internal::run_files::inputs::saving::files_below;
use rashomon_harness::internal::run_files::redaction;
use rashomon_harness::internal::run_files::redaction::recognition::is_secret;
use rashomon_harness::internal::run_files::redaction::secret::Secret;

use super::loader::Model;
use super::variables::Variables;
use super::yaml::Node;
use super::{MountSource, Service};

/// Size in bytes above which the contents of a secret's file are not searched for.
const MAX_HIDDEN_BYTES: u64 = 64 << 10;

/// The secrets of a project.
#[derive(Clone, Debug, Default)]
pub(crate) struct Secrets {
    pub(crate) values: Vec<Secret>,
    /// The environment files and the files of secrets.
    pub(crate) files: Vec<PathBuf>,
}

impl Secrets {
    /// Adds the passwords of the URLs in `text`.
    pub(super) fn add_passwords(&mut self, text: &str) {
        self.values.extend(Secret::passwords_in(text));
    }

    /// Adds the `variables` from which the secrets of `document` take their values. Call this before
    /// the document is checked, because an error may quote them.
    pub(super) fn add_sources(&mut self, document: &Node, variables: &Variables) {
        for secret in document.entries_of("secrets").unwrap_or_default() {
            if let Ok(Some(name)) = secret.text_of("environment")
                && let Some(value) = variables.get(name)
            {
                self.values.push(Secret::variable(name, value));
            }
        }
    }

    /// Adds the other secrets and the environment files of `model`, even those that none of the
    /// active `services` uses, and the files that these mount among their secrets. Errors in an
    /// unused definition are ignored, as they are elsewhere.
    pub(super) fn add_definitions(&mut self, model: &Model, services: &[Service]) {
        for definition in model.section("secrets") {
            let node = &definition.node;
            let text_of = |key| node.text_of(key).ok().flatten();
            self.values.extend(text_of("content").map(|text| Secret::named(&node.key, text)));
            if let Some(Ok(path)) = node.get("file").map(Node::path) {
                self.add_secret_file(&node.key, path);
            }
        }
        for item in model.section("services").flat_map(|service| service.node.items_of("env_file"))
        {
            self.files.extend(item.get("path").unwrap_or(item).path());
        }
        for mount in services.iter().flat_map(|service| &service.mounts) {
            if let MountSource::Bind(path) = &mount.source
                && mount.target.starts_with("/run/secrets")
                && !self.files.contains(path)
            {
                let name = mount.target.file_name().unwrap_or_default().to_string_lossy();
                self.add_secret_file(&name, path.clone());
            }
        }
    }

    /// Registers the values, except those that `text` or a Compose file among the project's `files`
    /// spells out.
    pub(crate) fn register_values(&self, files: &[PathBuf], text: &str) -> Result<(), String> {
        let secret_files = BTreeSet::from_iter(&self.files);
        let saved = files.iter().filter(|path| !secret_files.contains(path));
        let public = String::from_iter(saved.flat_map(fs::read_to_string)) + text;
        redaction::register_unless_public(&self.values, &public)
    }

    /// Returns the error `message` without the secrets that were found in `files` before it.
    pub(super) fn hide_in_error(&self, message: &str, files: &[PathBuf]) -> String {
        match self.register_values(files, "") {
            Ok(()) => redaction::redact(message),
            Err(too_long) => too_long,
        }
    }

    /// Adds the file or directory at `path`, and its text.
    fn add_secret_file(&mut self, name: &str, path: PathBuf) {
        let is_small =
            |file: &PathBuf| file.metadata().is_ok_and(|status| status.len() <= MAX_HIDDEN_BYTES);
        for text in files_below(&path).into_iter().filter(is_small).flat_map(fs::read_to_string) {
            self.values.push(Secret::named(name, &text));
            // The file may be a configuration, of which a server logs single values.
            for (key, value) in text.lines().filter_map(|line| line.split_once(['=', ':'])) {
                let [key, value] =
                    [key, value].map(|word| word.trim_matches([' ', '"', '\'', ',']));
                self.values.extend(is_secret(key, value).then(|| Secret::named(name, value)));
            }
        }
        self.files.push(path);
    }
}
