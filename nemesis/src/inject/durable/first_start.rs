//! Keeps what a node itself has not synced before the workload at risk, while everything that was
//! set up for the node becomes durable.

use std::path::Path;

use super::DurableCopy;
use super::directory_tree::Entry;
use super::durable_file::DurableFile;
use crate::inject::hosts::confinement::container_files::FileRole;

impl DurableCopy {
    /// Makes all observed changes durable. Unlike [`Self::on_sync_all`], this does not reread
    /// unchanged files.
    pub(crate) fn sync_observed_changes(&mut self) {
        self.commit_journal();
        self.files.iter_mut().for_each(DurableFile::sync);
    }

    /// Records that a set-up tool is writing `file`.
    pub(crate) fn on_setup_write(&mut self, file: &Path) {
        if let Ok(Some((_, contents))) = self.find_tracked_file(file) {
            contents.is_from_setup = true;
        }
    }

    /// Makes everything durable except the data that the node itself has written to its files. That
    /// includes all directory entries, the files of set-up tools, files that were changed from
    /// outside the node, and the settings, logs and caches of a container or a project.
    pub(crate) fn sync_setup(&mut self) {
        self.files.clear_open_errors();
        self.commit_journal();
        for (path, entry) in self.tree.listing() {
            let Entry::File(id) = entry else { continue };
            let Some(contents) = self.files.get_mut(id) else { continue };
            let role = self.container.role_of(&self.tree.path.join(path));
            let is_data = matches!(role, None | Some(FileRole::Data | FileRole::PossibleData));
            let is_own = is_data && !contents.is_from_setup && contents.audit(&mut 0).is_none();
            if is_own {
                contents.mark_unsynced_as_early();
            } else {
                contents.reload();
            }
        }
    }
}
