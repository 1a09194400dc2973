//! The record of a run's inputs, and the search for their project after either has moved.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::checksum::{sha256, short_checksum};
use super::project::Commit;
use super::saving::read_without_credentials;
use super::{INPUTS_DIR, MANIFEST, canonical_directory, path_error, split_path};
use crate::directory::run_dir::is_output_directory;

/// The record of a run's inputs. All paths except [`SavedFile::name`] are absolute.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) working_directory: PathBuf,
    pub(super) needs_working_directory: bool,
    /// The original locations of the run directory and the project directory. They are used to find
    /// the project again if both were moved.
    pub(super) run_directory: PathBuf,
    pub(super) project: PathBuf,
    /// Whether the system's commands run in the project directory.
    #[serde(default)]
    pub(super) runs_in_project: bool,
    /// The directory that `inputs/files/` mirrors, unless the run saved no scripts.
    #[serde(default)]
    pub(super) root: Option<PathBuf>,
    pub(super) files: Vec<SavedFile>,
    pub(super) programs: Vec<Program>,
    /// The mounted directories of which some files were not saved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) incomplete_directories: Vec<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) commit: Option<Commit>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) source: Option<Source>,
}

/// The source files of the project.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Source {
    pub(super) checksum: String,
    /// The first of those that no command names, relative to the project.
    pub(super) unsaved: Vec<PathBuf>,
}

/// A file that the system's name or settings refer to.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SavedFile {
    /// The original file's path, as it appears in the system's name and settings.
    pub(super) name: String,
    /// The file name of the copy. A private file has none.
    pub(super) copy: Option<String>,
    /// The checksum of a private store file, without its credentials. That of a configuration would
    /// allow guessing its passwords.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) checksum: Option<String>,
    /// The directory of the original file.
    pub(super) directory: PathBuf,
}

impl SavedFile {
    pub(super) fn original(&self) -> PathBuf {
        self.directory.join(split_path(self.name.as_ref()).1)
    }
}

/// A binary, script or other file that the system uses.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Program {
    pub(super) path: PathBuf,
    /// The path as the system gave it, if that is another absolute path of the same file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) alias: Option<PathBuf>,
    /// Whether the binary was found in `PATH`, where a later run may find a different one.
    pub(super) is_in_path: bool,
    /// Empty for a secret, whose checksum would allow guessing it.
    pub(super) sha256: String,
    /// Whether `inputs/files/` has a copy.
    pub(super) is_copied: bool,
    /// Recorded because archives and upload services often drop a file's mode.
    pub(super) is_executable: bool,
    pub(super) is_secret: bool,
    /// Whether no command names the file.
    pub(super) is_supporting: bool,
    /// Whether the file is recorded only because it is [mounted](super::Inputs::mounted_files).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_only_mounted: bool,
}

impl Program {
    pub(super) fn name(&self) -> String {
        self.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }
}

/// The input files saved with a run: their manifest, and the current locations of the copies and of
/// the project directory.
pub(super) struct SavedInputs {
    pub(super) manifest: Manifest,
    pub(super) inputs_dir: PathBuf,
    /// `None` if the project was not found.
    pub(super) project: Option<PathBuf>,
}

impl SavedInputs {
    pub(super) fn open(run: &Path) -> io::Result<Option<Self>> {
        // `run` may be the symlink `latest`. Resolve it now, because starting the next run will
        // point it elsewhere.
        let run = canonical_directory(run);
        let (inputs_dir, file) = (run.join(INPUTS_DIR), run.join(INPUTS_DIR).join(MANIFEST));
        let manifest: Manifest = match fs::read(&file) {
            Ok(json) => serde_json::from_slice(&json)
                .map_err(|error| path_error("read", &file, &error.into()))?,
            Err(_) if !inputs_dir.is_dir() => return Ok(None),
            Err(error) => return Err(path_error("read", &file, &error)),
        };
        let project = manifest.find_project(&run, &inputs_dir);
        Ok(Some(SavedInputs { manifest, inputs_dir, project }))
    }
}

impl Manifest {
    /// Returns the project directory of the run that is now at `run`. If the run or the project has
    /// moved, the candidates are the old project directory, the same location relative to the run,
    /// and the [nearby ones](Self::nearby_projects). All but the first must have the run's store file
    /// or all of its programs, unchanged. The first candidate with the most unchanged programs is chosen.
    fn find_project(&self, run: &Path, inputs_dir: &Path) -> Option<PathBuf> {
        if run == self.run_directory && self.project.is_dir() {
            return Some(self.project.clone());
        }
        let relative_to_run =
            self.run_directory.ancestors().zip(run.ancestors()).find_map(|(then, now)| {
                Some(canonical_directory(&now.join(self.project.strip_prefix(then).ok()?)))
            });
        let is_own = |it: &&Program| it.path.starts_with(&self.project) && !it.is_supporting;
        let own: Vec<&Program> = self.programs.iter().filter(is_own).collect();
        let score = |project: &PathBuf| {
            let found = own.iter().filter_map(|it| {
                Some(sha256(&self.relocated_path(&it.path, project)).ok()? == it.sha256)
            });
            found
                .fold((0, 0), |(same, present), is_same| (same + usize::from(is_same), present + 1))
        };
        let has_file = |project: &Path, file: &SavedFile| {
            let now = self.relocated_path(&file.original(), project);
            file.directory.starts_with(&self.project) && self.is_unchanged(file, &now, inputs_dir)
        };
        let is_same_project = |project: &PathBuf| {
            // A run without a `root` has no scripts to fall back on, so changed ones will do.
            let (same, present) = score(project);
            let found = if self.root.is_none() { present } else { same };
            let is_any_enough = self.root.is_none() && self.needs_working_directory;
            // The run's own copies would pass the test.
            !project.starts_with(inputs_dir)
                && (self.files.iter().any(|file| has_file(project, file))
                    || found == own.len() && (found > 0 || is_any_enough))
        };
        let moved = relative_to_run.into_iter().chain(self.nearby_projects(run));
        let original = Some(self.project.clone()).filter(|it| it.is_dir());
        // Reversed because `max_by_key` returns the last of equal elements.
        original.into_iter().chain(moved.filter(is_same_project)).rev().max_by_key(score)
    }

    /// Returns the places where someone who was sent `run` may have the project: the working directory,
    /// and the directories in it and beside the run, each also as a clone of the repository.
    fn nearby_projects(&self, run: &Path) -> Vec<PathBuf> {
        let parents = std::env::current_dir().into_iter().chain(run.parent().map(Path::to_owned));
        let mut directories = Vec::new();
        for parent in parents {
            let entries = fs::read_dir(&parent).into_iter().flatten().flatten();
            let mut inside: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
            inside.retain(|path| path.is_dir() && !is_output_directory(path));
            inside.sort();
            directories.extend([parent].into_iter().chain(inside));
        }
        let in_repository =
            self.commit.iter().flat_map(|commit| self.project.strip_prefix(&commit.repository));
        let in_clones = in_repository
            .flat_map(|inside| directories.iter().map(move |clone| clone.join(inside)));
        in_clones
            .chain(directories.iter().cloned())
            .map(|path| canonical_directory(&path))
            .collect()
    }

    /// Returns whether the file at `path` is what `file` was, for the run that has `inputs_dir`.
    pub(super) fn is_unchanged(&self, file: &SavedFile, path: &Path, inputs_dir: &Path) -> bool {
        let checksum = |path: &Path| {
            let bytes =
                path.is_file().then(|| read_without_credentials(path, self.runs_in_project))?;
            Some(short_checksum(&bytes.ok()?))
        };
        let of_copy = file.copy.as_ref().and_then(|copy| checksum(&inputs_dir.join(copy)));
        of_copy.or(file.checksum.clone()).is_some_and(|then| Some(then) == checksum(path))
    }

    /// Returns the new location of `path` after the project has moved to `project`, along with its
    /// repository.
    pub(super) fn relocated_path(&self, path: &Path, project: &Path) -> PathBuf {
        let top = self.commit.as_ref().map_or(&self.project, |commit| &commit.repository);
        let mut moves = self.project.ancestors().zip(project.ancestors());
        let relocate = |(then, now): (&Path, &Path)| {
            let inside = path.strip_prefix(then).ok().filter(|_| then.starts_with(top))?;
            Some(now.components().chain(inside.components()).collect())
        };
        moves.find_map(relocate).unwrap_or_else(|| path.to_owned())
    }
}
