//! Saves a run's input files in its directory, so that `rashomon again` repeats that run, even on
//! another machine.
//!
//! A run may be shared, so it copies only what is asked for: the store file or configuration to
//! `inputs/`, and the scripts that commands name and the listed files to `inputs/files/`. For other
//! named files, and for the project's source as a whole, `inputs/manifest.json` records checksums.
//!
//! | module | purpose |
//! |---|---|
//! | `checksum` | the checksums of files |
//! | `project` | the commit and the source files of the project |
//! | `manifest` | the record of the inputs, and finding their project again |
//! | `saving` | choosing and copying the files |
//! | `secrets` | recognising the files that hold secrets, and the secrets in them |
//! | `restoring` | the settings and warnings of a repeated run |
//! | `workspace` | a directory of the saved files, which stands in for a missing project |

pub mod checksum;
mod manifest;
pub(crate) mod project;
pub mod restoring;
pub mod saving;
pub(crate) mod secrets;
pub(crate) mod workspace;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::directory::run_dir::{RunDir, WORKSPACES_DIR};
use checksum::sha256;
use manifest::SavedInputs;
use project::{ProjectFiles, has_source_extension};
use saving::{Selection, is_installed};

const INPUTS_DIR: &str = "inputs";
const MANIFEST: &str = "manifest.json";
/// The subdirectory of [`INPUTS_DIR`] for scripts and the other files that the inputs name.
const FILES_DIR: &str = "files";
/// The name of the checksum of the project's source files. Messages say that it has "changed".
const PROJECT_SOURCE: &str = "the project's source";

/// The files and binaries that a system depends on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Inputs {
    /// Paths of the files to copy, written exactly as they appear in the system's
    /// name.
    pub files: Vec<PathBuf>,
    /// The binaries, scripts and other files that the system's commands name. Only scripts are
    /// copied. A name without a directory is looked up in `PATH`.
    pub programs: Vec<PathBuf>,
    /// Further files that define the system, such as Compose files and a configuration's includes.
    pub supporting_files: Vec<PathBuf>,
    /// The files and directories that the user asked to save, wherever they are. A file that is itself
    /// listed is saved even if it is private or looks like a secret.
    pub listed_files: Vec<PathBuf>,
    /// The directories that nodes mount. A file is not saved only because it is in one.
    pub mounted_directories: Vec<PathBuf>,
    /// The files that nodes mount singly. A file is recorded, but not saved, because it is one.
    pub mounted_files: Vec<PathBuf>,
    /// The system's project directory, if that is not the working directory.
    pub project: Option<PathBuf>,
    /// Whether the system's commands run in the working directory.
    pub needs_working_directory: bool,
    /// The shell commands that the system runs, for display to someone who repeats the run.
    pub commands: Vec<String>,
    /// A shell command that identifies the system's build, with the directory in which it runs.
    pub version_command: Option<(String, PathBuf)>,
}

impl Inputs {
    /// Returns the canonical directory of the project.
    fn project_directory(&self) -> PathBuf {
        canonical_directory(self.project.as_deref().unwrap_or(Path::new(".")))
    }

    /// Returns whether the system's commands run in the project's directory.
    fn runs_in_project(&self) -> bool {
        self.project.is_some() || self.needs_working_directory
    }

    /// Returns the files of the project, or none if the system does not run there.
    fn project_files(&self) -> ProjectFiles {
        match self.runs_in_project() {
            true => ProjectFiles::of(&self.project_directory()),
            false => ProjectFiles::default(),
        }
    }

    /// Returns the checksums that a run records, under names that do not depend on the machine. Also
    /// returns whether they seem to cover all that is tested.
    pub fn checksums(&self) -> (BTreeMap<String, String>, bool) {
        // A file with a secret has no checksum. Each run reports an error here.
        _ = self.hide_secrets();
        let (project, runs_in_project) = (self.project_directory(), self.runs_in_project());
        let Selection { programs, over_limit, .. } = Selection::of(self);
        let of_file =
            |file: &PathBuf| (file.display().to_string(), sha256(file).unwrap_or_default());
        let mut checksums: BTreeMap<_, _> = self.files.iter().map(of_file).collect();
        for program in &programs {
            let inside = program.path.strip_prefix(&project);
            let name = inside.map_or_else(|_| program.name(), |path| path.display().to_string());
            *checksums.entry(name).or_default() += &program.sha256;
        }
        let project_files = self.project_files();
        checksums
            .extend(project_files.checksum().map(|checksum| (PROJECT_SOURCE.into(), checksum)));
        // A script outside the project imports the modules beside it.
        for script in programs
            .iter()
            .filter(|file| !file.path.starts_with(&project) && !is_installed(&file.path))
        {
            let beside = script.path.parent().filter(|_| has_source_extension(&script.path));
            let checksum = beside.and_then(|directory| ProjectFiles::of(directory).checksum());
            checksums.extend(
                checksum.map(|checksum| (format!("the source beside {}", script.name()), checksum)),
            );
        }
        let has_variables = |file| fs::read_to_string(file).is_ok_and(|text| text.contains("${"));
        // A command such as `cargo run` or `pytest` does not name the code that it runs.
        let names_its_code = programs.iter().any(|file| !file.is_in_path && !file.is_supporting);
        // Nor does a shell script, or an installed script that launches a package.
        let has_launcher = programs.iter().any(|file| {
            let mut start = [0; 64];
            let _ = fs::File::open(&file.path)
                .and_then(|mut file| std::io::Read::read(&mut file, &mut start));
            let start = String::from_utf8_lossy(&start);
            let interpreter = start.lines().next().and_then(|line| line.strip_prefix("#!"));
            interpreter.is_some_and(|name| file.is_in_path || name.contains("sh"))
                || file.name().ends_with(".sh")
        });
        let is_complete = !has_launcher
            && (!runs_in_project || names_its_code && !self.needs_working_directory)
            && !self.files.iter().any(has_variables)
            && !programs.iter().any(|program| program.is_secret)
            && self.mounted_directories.is_empty()
            && !project_files.is_cut_short
            && over_limit.is_none();
        (checksums, is_complete)
    }
}

/// The settings needed to repeat a run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restored {
    /// The system's name with its settings, with file paths changed to point to the saved copies.
    pub store: String,
    /// The directory to change to before the system is started, if it needs one.
    pub working_directory: Option<PathBuf>,
    /// Differences from the original run, such as a changed binary.
    pub warnings: Vec<String>,
    /// An error message for each binary that is needed and missing.
    pub missing_binaries: Vec<String>,
}

/// A binary or other file that a run needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NeededBinary {
    /// The file's path during the original run.
    pub path: PathBuf,
    /// The SHA-256 checksum, in hexadecimal. A secret has none.
    pub sha256: Option<String>,
}

/// Returns the files that are needed to repeat `run`, or nothing if its inputs cannot be read.
pub fn needed_binaries(run: &RunDir) -> Vec<NeededBinary> {
    programs(run, false)
}

/// Returns the scripts and other named files of which `run` has copies.
pub fn saved_scripts(run: &RunDir) -> Vec<NeededBinary> {
    programs(run, true)
}

fn programs(run: &RunDir, is_copied: bool) -> Vec<NeededBinary> {
    let saved = SavedInputs::open(run.path()).ok().flatten();
    let programs = saved.into_iter().flat_map(|it| it.manifest.programs);
    let needed = programs.filter(|it| it.is_copied == is_copied).map(|it| NeededBinary {
        sha256: Some(it.sha256).filter(|_| !it.is_secret),
        path: it.path,
    });
    needed.collect()
}

/// If `file` is a copy made by [`save`](saving::save), returns the directory of its original. Relative paths in the copy refer
/// to that directory.
pub fn original_directory(file: &Path) -> Option<PathBuf> {
    let (inputs_dir, name) = split_path(file);
    let run = inputs_dir.parent().filter(|_| inputs_dir.ends_with(INPUTS_DIR))?;
    let SavedInputs { manifest, project, .. } = SavedInputs::open(run).ok()??;
    let file =
        manifest.files.iter().find(|file| file.copy.as_deref().map(OsStr::new) == Some(name))?;
    Some(manifest.relocated_path(&file.directory, project.as_ref().unwrap_or(&manifest.project)))
}

/// Returns whether `file` is a copy that a run saved, or that was unpacked to repeat a run.
pub fn is_saved_copy(file: &Path) -> bool {
    file.iter().any(|it| it == WORKSPACES_DIR) || original_directory(file).is_some()
}

fn find_in_path(name: &OsStr) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let found = std::env::split_paths(&path).find(|directory| directory.join(name).is_file())?;
    Some(canonical_directory(&found).join(name))
}

/// Returns a file's canonical directory and its name. The name is not resolved, because the file
/// may be a symlink whose target changes.
fn split_path(file: &Path) -> (PathBuf, &OsStr) {
    let directory = file.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    (canonical_directory(directory), file.file_name().unwrap_or_default())
}

fn canonical_directory(directory: &Path) -> PathBuf {
    fs::canonicalize(directory).unwrap_or_else(|_| directory.to_owned())
}

fn path_error(action: &str, path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot {action} {}: {error}", path.display()))
}
