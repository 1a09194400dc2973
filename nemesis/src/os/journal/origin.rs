//! Tells a journal that this user wrote on this machine from a copy or a forgery.
//!
//! A run's directory may come from someone else, and the commands in its journal must not run here.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};

/// The facts about a journal's file that no copy of it shares.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The name of the machine or container.
    pub(crate) host: String,
    inode: u64,
    /// The nanoseconds from 1970 to the file's creation, if the file system records that.
    created: Option<u64>,
}

impl Origin {
    pub(crate) fn of(file: &File) -> io::Result<Self> {
        let metadata = file.metadata()?;
        let created = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Ok(Origin {
            host: rustix::system::uname().nodename().to_string_lossy().into_owned(),
            inode: metadata.ino(),
            created: created.and_then(|time| time.as_nanos().try_into().ok()),
        })
    }
}

/// Returns whether `file` belongs to this user, and no other can write to it.
pub(crate) fn is_own(file: &File) -> bool {
    let is_own = |metadata: std::fs::Metadata| {
        metadata.uid() == rustix::process::geteuid().as_raw() && metadata.mode() & 0o022 == 0
    };
    file.metadata().is_ok_and(is_own)
}
