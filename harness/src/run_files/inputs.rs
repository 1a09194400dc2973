//! Saves a run's input files in its directory, so that `rashomon again` repeats exactly that run.
//!
//! Store files and configurations are copied to `inputs/`. Binaries are too large to copy, so
//! `inputs/manifest.json` records their checksums. Files that those binaries load are not tracked.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::run_dir::RunDir;
use crate::system::System;

const INPUTS_DIR: &str = "inputs";
const MANIFEST: &str = "manifest.json";

/// The files and binaries that a [`System`] depends on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Inputs {
    /// Paths of the files to copy, written exactly as they appear in the system's
    /// [name](System::name).
    pub files: Vec<PathBuf>,
    /// The binaries and scripts that the system runs. A name without a directory is looked up in
    /// `PATH`.
    pub programs: Vec<PathBuf>,
    /// The system's project directory, if that is not the working directory.
    pub project: Option<PathBuf>,
    /// Whether the system's commands run in the working directory.
    pub needs_working_directory: bool,
    /// The shell commands that the system runs, for display to someone who repeats the run.
    pub commands: Vec<String>,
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
}

/// The record of a run's inputs. All paths except [`SavedFile::name`] are absolute.
#[derive(Debug, Serialize, Deserialize)]
struct Manifest {
    working_directory: PathBuf,
    needs_working_directory: bool,
    /// The original locations of the run directory and the project directory. They are used to find
    /// the project again if both were moved.
    run_directory: PathBuf,
    project: PathBuf,
    files: Vec<SavedFile>,
    programs: Vec<Program>,
}

#[derive(Debug, Serialize, Deserialize)]
struct SavedFile {
    /// The original file's path, as it appears in the system's name and settings.
    name: String,
    /// The file name of the copy.
    copy: String,
    /// The directory of the original file.
    directory: PathBuf,
}

#[derive(Debug, Serialize, Deserialize)]
struct Program {
    path: PathBuf,
    /// Whether the binary was found in `PATH`, where a later run may find a different one.
    is_in_path: bool,
    sha256: String,
}

/// Copies the store file and configuration of `system` into `directory`, and records the working
/// directory and the checksums of its binaries. Writes nothing for a system without inputs, such as
/// a built-in store.
///
/// # Errors
/// Fails if a file cannot be copied. An unreadable binary is skipped, because the run gives a
/// better error for it.
pub fn save(system: &dyn System, directory: &RunDir) -> io::Result<()> {
    let inputs = system.inputs();
    if inputs == Inputs::default() {
        return Ok(());
    }
    let (inputs_dir, working_directory) =
        (directory.path().join(INPUTS_DIR), std::env::current_dir()?);
    fs::create_dir_all(&inputs_dir)?;
    let project = canonical_directory(inputs.project.as_deref().unwrap_or(&working_directory));
    let mut files: Vec<SavedFile> = Vec::new();
    for file in &inputs.files {
        let mut copy = RunDir::file_name(&file.file_name().unwrap_or_default().to_string_lossy());
        while copy == MANIFEST || files.iter().any(|other| other.copy == copy) {
            copy.insert(0, '_');
        }
        fs::copy(file, inputs_dir.join(&copy)).map_err(|error| path_error("copy", file, &error))?;
        let directory = original_directory(file).unwrap_or_else(|| split_path(file).0);
        files.push(SavedFile { name: file.display().to_string(), copy, directory });
    }
    let mut paths: Vec<PathBuf> =
        inputs.programs.iter().filter_map(|it| locate_binary(it)).collect();
    paths.sort();
    paths.dedup();
    let program = |path: PathBuf| {
        let is_in_path =
            !path.starts_with(&project) && find_in_path(path.file_name()?).as_ref() == Some(&path);
        Some(Program { sha256: sha256(&path).ok()?, is_in_path, path })
    };
    let manifest = Manifest {
        programs: paths.into_iter().filter_map(program).collect(),
        needs_working_directory: inputs.needs_working_directory,
        run_directory: fs::canonicalize(directory.path())?,
        working_directory,
        project,
        files,
    };
    fs::write(
        inputs_dir.join(MANIFEST),
        serde_json::to_vec_pretty(&crate::version::Versioned::new(manifest))?,
    )
}

/// Returns the settings for repeating the run in `directory`. `store` is the system's name with its
/// settings, from the run's plan.
///
/// If the run has no saved inputs, `store` is returned unchanged, with a warning if it names a
/// file.
///
/// # Errors
/// Fails if the saved inputs are damaged or incomplete.
pub fn restore(directory: &RunDir, store: &str) -> io::Result<Restored> {
    let mut restored =
        Restored { store: store.to_owned(), working_directory: None, warnings: Vec::new() };
    let Some(saved) = SavedInputs::open(directory.path())? else {
        let settings = ["config=", "program=", "bin="].iter().any(|it| store.contains(it));
        if settings || store.split(':').any(crate::text_file::is_toml) {
            let warning = format!("the run has no copies or checksums of the files in `{store}`");
            restored.warnings.push(format!("{warning}; the current files are used"));
        }
        return Ok(restored);
    };
    let SavedInputs { manifest, inputs_dir, project } = &saved;
    for file in &manifest.files {
        let copy = inputs_dir.join(&file.copy);
        fs::metadata(&copy).map_err(|error| path_error("read", &copy, &error))?;
        match replace_path(&restored.store, &file.name, &copy) {
            Some(store) => {
                restored.store = store;
                let original = manifest
                    .relocated_path(&file.directory, project)
                    .join(split_path(file.name.as_ref()).1);
                if sha256(&original).is_ok_and(|now| sha256(&copy).is_ok_and(|then| now != then)) {
                    let original = original.display();
                    restored.warnings.push(format!(
                        "{original} has changed; the copy saved with the original run is used"
                    ));
                }
            }
            None => restored.warnings.push(format!(
                "the plan does not refer to {}, so the saved copy is not used",
                file.name
            )),
        }
    }
    if *project != manifest.project
        && (manifest.needs_working_directory || !manifest.files.is_empty())
    {
        let (then, now) = (manifest.project.display(), project.display());
        restored.warnings.push(format!(
            "the project directory was {then} for the original run, and is now {now}"
        ));
    }
    for program in &manifest.programs {
        let found = program.path.file_name().filter(|_| program.is_in_path).and_then(find_in_path);
        let path = found.unwrap_or_else(|| manifest.relocated_path(&program.path, project));
        if let Some(store) = replace_path(&restored.store, &program.path.to_string_lossy(), &path) {
            restored.store = store;
        }
        let problem = match sha256(&path) {
            Ok(checksum) if checksum == program.sha256 => continue,
            Ok(_) => "has changed since the original run".to_owned(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => "is missing".to_owned(),
            Err(error) => format!("cannot be read: {error}"),
        };
        restored.warnings.push(format!("{} {problem}", path.display()));
    }
    if manifest.needs_working_directory {
        restored.working_directory =
            Some(manifest.relocated_path(&manifest.working_directory, project));
    }
    Ok(restored)
}

/// A binary that a run needs and does not contain.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NeededBinary {
    /// The binary's path during the original run.
    pub path: PathBuf,
    /// The SHA-256 checksum, in hexadecimal.
    pub sha256: String,
}

/// Returns the binaries that are needed to repeat `run`, or nothing if its inputs cannot be read.
#[doc(hidden)]
pub fn needed_binaries(run: &RunDir) -> Vec<NeededBinary> {
    let saved = SavedInputs::open(run.path()).ok().flatten();
    let programs = saved.into_iter().flat_map(|it| it.manifest.programs);
    programs.map(|Program { path, sha256, .. }| NeededBinary { path, sha256 }).collect()
}

/// If `file` is a copy made by [`save`], returns the directory of its original. Relative paths in the copy refer
/// to that directory.
pub fn original_directory(file: &Path) -> Option<PathBuf> {
    let (inputs_dir, name) = split_path(file);
    let run = inputs_dir.parent().filter(|_| inputs_dir.ends_with(INPUTS_DIR))?;
    let SavedInputs { manifest, project, .. } = SavedInputs::open(run).ok()??;
    let file = manifest.files.iter().find(|file| name == OsStr::new(&file.copy))?;
    Some(manifest.relocated_path(&file.directory, &project))
}

/// The input files saved with a run: their manifest, and the current locations of the copies and of
/// the project directory.
struct SavedInputs {
    manifest: Manifest,
    inputs_dir: PathBuf,
    project: PathBuf,
}

impl SavedInputs {
    fn open(run: &Path) -> io::Result<Option<Self>> {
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
        Ok(Some(SavedInputs { project: manifest.find_project(&run), manifest, inputs_dir }))
    }
}

impl Manifest {
    /// Returns the project directory of the run that is now at `run`. If the run or the project has
    /// moved, there are three candidates: the old project directory, the same location relative to
    /// the run, and the working directory. The first candidate with the most unchanged binaries is
    /// chosen.
    fn find_project(&self, run: &Path) -> PathBuf {
        if run == self.run_directory && self.project.is_dir() {
            return self.project.clone();
        }
        let relative_to_run =
            self.run_directory.ancestors().zip(run.ancestors()).find_map(|(then, now)| {
                Some(canonical_directory(&now.join(self.project.strip_prefix(then).ok()?)))
            });
        let score = |project: &PathBuf| {
            let own = self.programs.iter().filter(|it| it.path.starts_with(&self.project));
            let found = own.filter_map(|it| {
                Some(sha256(&self.relocated_path(&it.path, project)).ok()? == it.sha256)
            });
            found.fold((0, 0), |(same, present), is_same| (same + u32::from(is_same), present + 1))
        };
        let candidates =
            [Some(self.project.clone()), relative_to_run, std::env::current_dir().ok()];
        let existing = candidates.into_iter().flatten().filter(|it| it.is_dir());
        // Reversed because `max_by_key` returns the last of equal elements.
        existing.rev().max_by_key(score).unwrap_or_else(|| self.project.clone())
    }

    /// Returns the new location of `path` after the project has moved to `project`.
    fn relocated_path(&self, path: &Path, project: &Path) -> PathBuf {
        match path.strip_prefix(&self.project) {
            Ok(inside) => project.components().chain(inside.components()).collect(),
            Err(_) => path.to_owned(),
        }
    }
}

/// Replaces the path `old` with `new` in a system's name and settings. `old` must be the name
/// itself, or the whole value of a setting.
fn replace_path(store: &str, old: &str, new: &Path) -> Option<String> {
    let mut matches =
        store.match_indices(old).map(|(at, _)| (&store[..at], &store[at + old.len()..]));
    let (before, after) = matches.find(|(before, after)| {
        (before.is_empty() || before.ends_with('=') || before.ends_with("='"))
            && (after.is_empty() || after.starts_with([':', ',', '\'']))
    })?;
    Some(format!("{before}{}{after}", new.display()))
}

/// Returns the absolute path of a binary.
fn locate_binary(program: &Path) -> Option<PathBuf> {
    if program.components().count() == 1 {
        return find_in_path(program.as_os_str());
    }
    let (directory, name) = split_path(program);
    Some(directory.join(name))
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

fn sha256(path: &Path) -> io::Result<String> {
    // Opening a pipe would block, and reading a device might never end.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let (mut file, mut hasher, mut buffer) = (File::open(path)?, Sha256::new(), vec![0; 1 << 20]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.finalize().iter().map(|byte| format!("{byte:02x}")).collect()),
            length => hasher.update(&buffer[..length]),
        }
    }
}

fn path_error(action: &str, path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot {action} {}: {error}", path.display()))
}
