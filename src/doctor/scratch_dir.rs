//! The scratch directory of `rashomon doctor`, which holds its files and its cleanup journal.
//!
//! The directory is created in the system's temporary directory, where `rashomon heal` finds it if
//! the process was killed. Its name identifies the owning process, so that a directory still in use
//! is not removed.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rashomon_nemesis::internal::inject::heal::{HealError, heal};
use rashomon_nemesis::internal::os::journal::CleanupJournal;
use rashomon_nemesis::internal::os::journal::identity::Identity;

const DIRECTORY_PREFIX: &str = "rashomon-doctor-";

/// This process's scratch directory. It is removed on drop, unless its cleanup journal still
/// exists.
#[derive(Debug)]
pub(super) struct ScratchDir {
    path: PathBuf,
    journal: CleanupJournal,
}

impl ScratchDir {
    pub(super) fn create() -> anyhow::Result<Self> {
        let Identity { pid, began } = Identity::own();
        let prefix = format!("{DIRECTORY_PREFIX}{pid}-{}-", began.unwrap_or_default());
        let mut builder = tempfile::Builder::new();
        // Other users must not be able to write to the journal, because `rashomon heal` kills the
        // processes and unmounts the file systems that it lists.
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let path = builder.prefix(&prefix).tempdir()?.keep();
        let journal = CleanupJournal::begin(&journal_path(&path))?;
        Ok(ScratchDir { path, journal })
    }

    #[cfg_attr(not(target_os = "linux"), allow(dead_code))]
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn journal(&self) -> &CleanupJournal {
        &self.journal
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // Dropping the last handle deletes the journal.
        self.journal = CleanupJournal::none();
        if !journal_path(&self.path).exists() {
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

fn journal_path(scratch: &Path) -> PathBuf {
    scratch.join("leases.jsonl")
}

/// Cleans up the scratch directories of killed `rashomon doctor` processes. Returns the actions
/// taken, or the error, for each directory.
pub(crate) fn heal_abandoned() -> Vec<Result<Vec<String>, HealError>> {
    let entries = fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten();
    let abandoned = entries.filter(is_owned_by_user).filter(|entry| {
        let name = entry.file_name();
        name.to_str().and_then(parse_owner).is_some_and(|owner| !owner.is_running())
    });
    abandoned.map(|scratch| heal_directory(&scratch.path())).collect()
}

fn heal_directory(scratch: &Path) -> Result<Vec<String>, HealError> {
    let mut done = heal(&journal_path(scratch))?;
    match fs::remove_dir_all(scratch) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            return Err(HealError::Left { path: scratch.to_owned(), what: source.to_string() });
        }
        _ => done.push(format!("removed {}", scratch.display())),
    }
    Ok(done)
}

/// Parses the identity of the owning process from a scratch directory's name.
fn parse_owner(name: &str) -> Option<Identity> {
    let mut numbers = name.strip_prefix(DIRECTORY_PREFIX)?.split('-');
    let pid = numbers.next()?.parse().ok()?;
    Some(Identity { pid, began: Some(numbers.next()?.parse().ok()?) })
}

/// Returns `true` if `entry` is a directory owned by the current user. The temporary directory is
/// world-writable, so another user could plant a journal that makes root kill processes and unmount
/// file systems.
fn is_owned_by_user(entry: &fs::DirEntry) -> bool {
    #[cfg(unix)]
    let is_owned_by_user = |metadata: &fs::Metadata| {
        std::os::unix::fs::MetadataExt::uid(metadata) == rustix::process::geteuid().as_raw()
    };
    #[cfg(not(unix))]
    let is_owned_by_user = |_: &fs::Metadata| true;
    // `DirEntry::metadata` does not follow symlinks.
    entry.metadata().is_ok_and(|metadata| metadata.is_dir() && is_owned_by_user(&metadata))
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::internal::os::journal::identity::Identity;

    use super::*;

    #[test]
    fn directory_name_identifies_the_process_and_drop_removes_it_once_the_journal_is_closed() {
        let scratch = ScratchDir::create().expect("the temporary directory is writable");
        let name = scratch.path().file_name().expect("the path has a file name").to_owned();
        let owner = parse_owner(name.to_str().expect("a plain name"))
            .expect("the name identifies the owner");
        assert_eq!(owner.pid, std::process::id());
        assert_eq!(owner.is_running(), Identity::own().is_running());
        let path = scratch.path().to_owned();
        let journal = scratch.journal().clone();
        drop(scratch);
        assert!(path.exists(), "the journal is still in use");
        drop(journal);
        fs::remove_dir_all(&path).expect("the directory can be removed");

        let scratch = ScratchDir::create().expect("the temporary directory is writable");
        let path = scratch.path().to_owned();
        drop(scratch);
        assert!(!path.exists());
    }

    #[test]
    fn unrelated_directory_names_have_no_owner() {
        for name in
            ["rashomon-doctor-", "rashomon-doctor-x-7-a", "rashomon-doctor-7", "doctor-7-7-a"]
        {
            assert_eq!(parse_owner(name), None, "{name}");
        }
    }
}
