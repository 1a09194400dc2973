//! The violation that a test found, saved beside its history. Only the test has the model that can
//! find it again, so `rashomon report` draws this one.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::explain::Explanation;

/// The contents of the file.
#[derive(Debug, Serialize, Deserialize)]
pub struct SavedViolation {
    /// The checksum of the history's file, which shows whether that has changed.
    checksum: u64,
    explanation: Explanation,
}

impl SavedViolation {
    /// Saves `explanation` beside the file `history`, or removes an earlier one if there is none.
    pub(super) fn replace(history: &Path, explanation: Option<&Explanation>) -> io::Result<()> {
        let path = path_beside(history);
        let Some(explanation) = explanation.cloned() else {
            return if path.exists() { fs::remove_file(path) } else { Ok(()) };
        };
        let saved = SavedViolation { checksum: checksum(history)?, explanation };
        fs::write(path, serde_json::to_vec(&saved)?)
    }

    /// Returns the explanation that was saved for the file `history`, as that is now.
    pub fn read(history: &Path) -> Option<Explanation> {
        let saved: Self = serde_json::from_slice(&fs::read(path_beside(history)).ok()?).ok()?;
        (saved.checksum == checksum(history).ok()?).then_some(saved.explanation)
    }
}

/// Returns the FNV-1a hash of a file. Unlike Rust's hashers, it is the same in every build.
fn checksum(file: &Path) -> io::Result<u64> {
    let add = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    Ok(fs::read(file)?.iter().fold(0xcbf2_9ce4_8422_2325, add))
}

fn path_beside(history: &Path) -> PathBuf {
    let mut path = history.as_os_str().to_owned();
    path.push(".violation");
    path.into()
}
