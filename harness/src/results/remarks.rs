//! The notes and findings that a cluster saves in the run directory.

use std::fs;
use std::io;

use rashomon_checker::internal::verdict::finding::Finding;
use serde::Deserialize;
use serde::Serialize;

use crate::facts::notes::{Note, NoteKind};
use crate::judge::check;
use crate::run_files::redaction;
use crate::run_files::run_dir::RunDir;

/// Information about a run that is not in its history. A cluster may save it in the run directory
/// when it stops.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remarks {
    /// Warnings from the system's documentation, one per line.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// Measurements, one per line.
    #[serde(default)]
    pub figures: Vec<String>,
    /// The problems that showed only when the cluster stopped.
    #[serde(default)]
    pub findings: Vec<Finding>,
}

impl Remarks {
    /// Creates remarks that consist of [warnings about the verdict](super::Results::add_warning).
    pub fn of_warnings(warnings: impl IntoIterator<Item = String>) -> Self {
        let line = |text: String| Note { kind: NoteKind::Warning, text: &text }.to_string();
        Remarks { figures: warnings.into_iter().map(line).collect(), ..Remarks::default() }
    }

    /// Adds these remarks to those that are already saved in `directory`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn add_to(mut self, directory: &RunDir) -> io::Result<()> {
        let saved = check::remarks(directory).unwrap_or_default();
        self.figures.iter_mut().for_each(|it| *it = redaction::redact(it));
        for finding in &mut self.findings {
            let texts = finding.details.iter_mut().chain(&mut finding.name);
            texts.chain([&mut finding.message]).for_each(|it| *it = redaction::redact(it));
        }
        // Several nodes may add the same note.
        self.figures.retain(|figure| !saved.figures.contains(figure));
        self.warnings.extend(saved.warnings);
        self.figures.extend(saved.figures);
        self.findings.extend(saved.findings);
        fs::write(directory.remarks(), serde_json::to_vec(&self)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::check;

    #[test]
    fn remarks_from_several_sources_are_all_saved() {
        let directory = tempfile::tempdir().unwrap();
        let directory = RunDir::open(directory.path());
        for warning in ["clients", "disks"] {
            Remarks::of_warnings([warning.to_owned()]).add_to(&directory).unwrap();
        }
        let saved = check::remarks(&directory).unwrap();
        assert_eq!(saved.figures, ["warning: disks", "warning: clients"]);
    }
}
