//! The place of a plan's store file in its Git repository, by which a committed plan finds that file in
//! any clone, and from any working directory.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::run_files::inputs::{is_saved_copy, original_directory};

/// The table `store_file` of a `plan.toml`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StoreFileLocation {
    /// The path in the plan's `store`. If that has been edited since, this table no longer applies.
    written_as: String,
    /// The path from the root of the repository.
    in_repository: PathBuf,
}

impl StoreFileLocation {
    /// Returns the location of the file that `store` names, if it names one in a repository.
    pub(super) fn of(store: &str) -> Option<Self> {
        let written_as = path_in(store);
        let path = Path::new(written_as);
        // A built-in store's name has no extension.
        path.extension().filter(|_| path.is_file())?;
        let path = std::path::absolute(path).ok()?;
        let directory = match is_saved_copy(&path) {
            true => original_directory(&path)?,
            false => path.parent()?.to_owned(),
        };
        let original = directory.canonicalize().ok()?.join(path.file_name()?);
        let in_repository = original.strip_prefix(repository_of(&original)?).ok()?;
        Some(StoreFileLocation {
            written_as: written_as.to_owned(),
            in_repository: in_repository.to_str()?.into(),
        })
    }

    /// Returns `store` with the path of this file in the repository of `plan_file`, if that has it.
    pub(super) fn relocate(&self, store: &str, plan_file: &Path) -> Option<String> {
        if path_in(store) != self.written_as {
            return None;
        }
        let plan_file = plan_file.canonicalize().ok()?;
        let path = repository_of(&plan_file)?.join(&self.in_repository).canonicalize().ok()?;
        if Path::new(&self.written_as).canonicalize().is_ok_and(|written| written == path) {
            return None;
        }
        let working_directory = std::env::current_dir().ok()?;
        let shortest = path.strip_prefix(working_directory).unwrap_or(&path);
        Some(format!("{}{}", shortest.to_str()?, &store[self.written_as.len()..]))
    }
}

/// Returns the part of `store` before its settings.
fn path_in(store: &str) -> &str {
    store.split(':').next().unwrap_or_default()
}

fn repository_of(file: &Path) -> Option<&Path> {
    file.ancestors().find(|directory| directory.join(".git").exists())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Creates a repository in `parent` with a store file and a plan, and returns their paths.
    fn repository(parent: &Path, name: &str) -> [String; 2] {
        let root = parent.canonicalize().unwrap().join(name);
        fs::create_dir_all(root.join(".git")).unwrap();
        ["db/store.toml", "regress/bug.toml"].map(|file| {
            let path = root.join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, "").unwrap();
            path.display().to_string()
        })
    }

    #[test]
    fn a_plan_uses_the_store_file_of_its_own_clone_unless_it_was_edited() {
        let parent = tempfile::tempdir().unwrap();
        let [store_file, plan] = repository(parent.path(), "first");
        let [cloned_store_file, cloned_plan] = repository(parent.path(), "second");
        let store = format!("{store_file}:a=1");
        let location = StoreFileLocation::of(&store).unwrap();

        assert_eq!(location.relocate(&store, plan.as_ref()), None);
        let relocated = location.relocate(&store, cloned_plan.as_ref());
        assert_eq!(relocated, Some(format!("{cloned_store_file}:a=1")));
        assert_eq!(location.relocate("other.toml:a=1", cloned_plan.as_ref()), None);
        assert!(StoreFileLocation::of("raft:reads=local").is_none());
    }
}
