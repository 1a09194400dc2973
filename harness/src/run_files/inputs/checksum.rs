//! The checksums of a run's input files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::LazyLock;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use crate::run_files::version;

/// The size from which a file's checksum is remembered. Every run of a hunt needs those of its
/// binaries.
const REMEMBERED_SIZE_MIN: u64 = 4 << 20;

/// A version of a file, which changes with any write.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    device: u64,
    inode: u64,
    size: u64,
    changed: (i64, i64),
}

static REMEMBERED: Mutex<BTreeMap<Version, String>> = Mutex::new(BTreeMap::new());

pub(super) fn sha256(path: &Path) -> io::Result<String> {
    let metadata = fs::metadata(path)?;
    // Opening a pipe would block, and reading a device might never end.
    if !metadata.is_file() {
        return Err(io::Error::other("not a regular file"));
    } else if metadata.len() < REMEMBERED_SIZE_MIN {
        return hash_contents(path);
    }
    let version = Version {
        device: metadata.dev(),
        inode: metadata.ino(),
        size: metadata.len(),
        changed: (metadata.ctime(), metadata.ctime_nsec()),
    };
    let mut remembered = REMEMBERED.lock();
    if let Some(checksum) = remembered.get(&version) {
        return Ok(checksum.clone());
    }
    let checksum = hash_contents(path)?;
    remembered.insert(version, checksum.clone());
    Ok(checksum)
}

/// Returns the first 64 bits of the SHA-256 of `bytes`, in hexadecimal.
pub fn short_checksum(bytes: &[u8]) -> String {
    Sha256::digest(bytes)[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Identifies this build of Rashomon by its version and the start of its binary. That holds the sizes
/// of its segments and the linker's checksum of them, so the rest need not be read.
pub fn own_checksum() -> &'static str {
    static CHECKSUM: LazyLock<String> = LazyLock::new(|| {
        let (file, mut start) = (std::env::current_exe().and_then(File::open), Vec::new());
        let _ = file.and_then(|file| file.take(64 << 10).read_to_end(&mut start));
        format!("{} {}", version::current(), short_checksum(&start))
    });
    &CHECKSUM
}

fn hash_contents(path: &Path) -> io::Result<String> {
    let (mut file, mut hasher, mut buffer) = (File::open(path)?, Sha256::new(), vec![0; 1 << 20]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.finalize().iter().map(|byte| format!("{byte:02x}")).collect()),
            length => hasher.update(&buffer[..length]),
        }
    }
}
