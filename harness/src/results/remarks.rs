//! The notes and findings that a cluster saves in the run directory.

use std::fs;
use std::io;

use rashomon_checker::internal::verdict::finding::Finding;
use serde::Deserialize;
use serde::Serialize;

use crate::directory::run_dir::RunDir;
use crate::migrate;
use crate::notes::note::Note;
use crate::run_files::redaction;

/// Information about a run that is not in its history. A cluster may save it in the run directory
/// when it stops.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remarks {
    /// Warnings from the system's documentation, one per line.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// Measurements, and warnings about the setup.
    #[serde(default)]
    pub notes: Vec<Note>,
    /// The problems that showed only when the cluster stopped.
    #[serde(default)]
    pub findings: Vec<Finding>,
}

impl Remarks {
    /// Creates remarks that consist of `notes`.
    pub fn of_notes(notes: impl IntoIterator<Item = Note>) -> Self {
        Remarks { notes: notes.into_iter().collect(), ..Remarks::default() }
    }

    /// Reads the remarks that are saved in `directory`. A file truncated by a full disk is treated as
    /// empty, so that the verdict is still reported.
    pub(crate) fn read(directory: &RunDir) -> Result<Self, serde_json::Error> {
        let json = fs::read(directory.remarks()).unwrap_or_default();
        match migrate::from_json(&json, migrate::results::upgrade_remarks) {
            Err(error) if error.is_eof() => Ok(Remarks::default()),
            read => read,
        }
    }

    /// Adds these remarks to those that are already saved in `directory`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn add_to(mut self, directory: &RunDir) -> io::Result<()> {
        let saved = Remarks::read(directory).unwrap_or_default();
        for note in &mut self.notes {
            note.text = redaction::redact(&note.text);
        }
        for finding in &mut self.findings {
            let texts = finding.details.iter_mut().chain(&mut finding.name);
            let texts = texts.chain(&mut finding.declaration);
            texts.chain([&mut finding.message]).for_each(|it| *it = redaction::redact(it));
        }
        // Several nodes may add the same note.
        self.notes.retain(|note| !saved.notes.contains(note));
        self.warnings.extend(saved.warnings);
        self.notes.extend(saved.notes);
        self.findings.extend(saved.findings);
        fs::write(directory.remarks(), serde_json::to_vec(&self)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remarks_from_several_sources_are_all_saved() {
        let directory = tempfile::tempdir().unwrap();
        let directory = RunDir::open(directory.path());
        let [clients, disks] = ["clients", "disks"].map(Note::measurement);
        for note in [&clients, &disks, &clients] {
            Remarks::of_notes([note.clone()]).add_to(&directory).unwrap();
        }
        assert_eq!(Remarks::read(&directory).unwrap().notes, [disks, clients]);
    }
}
