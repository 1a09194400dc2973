//! The violation that a test found, saved beside its history. Only the test has the model that can
//! find it again, so `rashomon report` draws this one.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::explain::Explanation;

/// The contents of the file.
#[derive(Debug, Serialize, Deserialize)]
#[doc(hidden)]
pub struct SavedViolation {
    /// The length of the history's file, which shows whether that has been replaced.
    history_bytes: u64,
    explanation: Explanation,
}

impl SavedViolation {
    /// Saves `explanation` beside the file `history`, or removes an earlier one if there is none.
    pub(super) fn replace(history: &Path, explanation: Option<&Explanation>) -> io::Result<()> {
        let path = path_beside(history);
        let Some(explanation) = explanation.cloned() else {
            return if path.exists() { fs::remove_file(path) } else { Ok(()) };
        };
        let saved = SavedViolation { history_bytes: fs::metadata(history)?.len(), explanation };
        fs::write(path, serde_json::to_vec(&saved)?)
    }

    /// Returns the explanation that was saved for the file `history`, as that is now.
    pub fn read(history: &Path) -> Option<Explanation> {
        let saved: Self = serde_json::from_slice(&fs::read(path_beside(history)).ok()?).ok()?;
        (saved.history_bytes == fs::metadata(history).ok()?.len()).then_some(saved.explanation)
    }
}

fn path_beside(history: &Path) -> PathBuf {
    let mut path = history.as_os_str().to_owned();
    path.push(".violation");
    path.into()
}
