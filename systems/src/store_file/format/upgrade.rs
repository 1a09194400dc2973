//! The table `[upgrade]`, which names the new version of a rolling upgrade. That is the same store file
//! with other settings, so it can have another command, binary or image.

use std::collections::BTreeMap;
use std::path::Path;

use rashomon_harness::internal::planning::upgrade::{DOWNGRADE, UPGRADE};
use serde::Deserialize;

use super::file::File;
use super::settings;
use crate::store_file::nodes::topology::NodeDescription;

/// The new version of the store, for `--nemesis upgrade`.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Upgrade {
    /// The values of `[settings]` with which the nodes of the new version start, such as the path of a
    /// binary or the tag of an image. Requests and all other steps stay those of the old version.
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, serde_json::Value>"))]
    settings: BTreeMap<String, toml::Value>,
    /// Whether an upgraded node may return to the old version while others are not upgraded. Default:
    /// false.
    #[serde(default)]
    rollback: bool,
}

impl File {
    /// Returns the admin actions that choose a node's version.
    pub(crate) fn version_actions(&self) -> &'static [&'static str] {
        match &self.upgrade {
            None => &[],
            Some(Upgrade { rollback: false, .. }) => &[UPGRADE],
            Some(Upgrade { rollback: true, .. }) => &[UPGRADE, DOWNGRADE],
        }
    }

    /// Reads the new version of this file, if it names one. The arguments are those of [`File::read`].
    ///
    /// # Errors
    /// Fails if the new version is invalid, or cannot take the place of the old one.
    pub(crate) fn read_new_version(
        &self,
        path: &Path,
        directory: &Path,
        given: &[(String, String)],
    ) -> Result<Option<File>, String> {
        let Some(upgrade) = &self.upgrade else { return Ok(None) };
        let error = |why: &str| format!("{}: `[upgrade]` {why}", path.display());
        if !self.starts_nodes() {
            return Err(error("needs nodes that Rashomon starts"));
        }
        if let Some(name) = self.version_actions().iter().find(|it| self.admin.contains_key(**it)) {
            return Err(error(&format!(
                "has its own action `{name}`; rename the one in `[admin]`"
            )));
        }
        if upgrade.settings.is_empty() {
            return Err(error(
                "changes no setting; write one as in `settings.binary = \"v2/server\"`",
            ));
        }
        let mut all = given.to_vec();
        for (name, value) in &upgrade.settings {
            if !self.settings.contains_key(name) {
                return Err(error(&format!(
                    "changes `{name}`; give its old value in `[settings]`"
                )));
            }
            let value = settings::text_of(value);
            settings::check_value(&value).map_err(|why| error(&format!("is invalid: {why}")))?;
            all.push((name.clone(), value));
        }
        let (new, _) = File::read(path, directory, &all)
            .map_err(|why| format!("{why} (with the settings of `[upgrade]`)"))?;
        let addresses = |file: &File| (file.sizes(), file.topology.names(), file.port.first());
        if addresses(&new) != addresses(self) {
            return Err(error("must not change the nodes or their port"));
        }
        let pairs = || self.topology.descriptions().zip(new.topology.descriptions());
        if pairs().any(|(old, new)| {
            old.mounts != new.mounts || old.container.mounts != new.container.mounts
        }) {
            return Err(error(
                "must not change a mount, which keeps its contents; mount both versions, and choose one in the command",
            ));
        }
        if pairs().all(|(old, new)| starts_alike(old, new)) {
            return Err(error(
                "changes no node's command, image or variables, so it would test nothing",
            ));
        }
        Ok(Some(new))
    }

    /// Returns a program that a node's `start` names by a path, if that does not exist in `directory`. As a
    /// new version, it would fail only in the middle of a run, like a bug of the store.
    #[cfg(target_os = "linux")]
    pub(crate) fn missing_program(&self, directory: &Path) -> Option<String> {
        // An image has its own files, and `init` may create the program.
        let nodes =
            self.topology.descriptions().filter(|it| it.image.is_none() && it.init.is_none());
        let is_plain = |letter: char| letter.is_alphanumeric() || "/._-+".contains(letter);
        nodes
            .filter_map(|node| {
                Some(node.start.as_ref()?.text().split_whitespace().next()?.to_owned())
            })
            .find(|word| {
                word.contains('/') && word.chars().all(is_plain) && !directory.join(word).exists()
            })
    }
}

fn starts_alike(old: &NodeDescription, new: &NodeDescription) -> bool {
    let (old_service, new_service) = (&old.container, &new.container);
    old.start == new.start
        && old.image == new.image
        && old.command == new.command
        && old.variables == new.variables
        && old_service.entrypoint == new_service.entrypoint
        && old_service.command == new_service.command
        && old_service.environment == new_service.environment
        && old_service.working_directory == new_service.working_directory
}
