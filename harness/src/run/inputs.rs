//! Saves the inputs of a run in its directory, so that `again` repeats that run and not a similar one.
//!
//! Store files and configurations are copied to `inputs/`. Programs are too large for that, so
//! `inputs/manifest.json` has their checksums. Files that those programs load are not tracked.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::run_dir::RunDir;
use crate::system::System;

const FOLDER: &str = "inputs";
const MANIFEST: &str = "manifest.json";

/// The files and programs that a [`System`] depends on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Inputs {
    /// The files to copy, spelled as in the system's [name](System::name).
    pub files: Vec<PathBuf>,
    /// The programs and scripts that it runs. A name without a directory is looked up in `PATH`.
    pub programs: Vec<PathBuf>,
    /// The directory of its project, if that is not the working directory.
    pub project: Option<PathBuf>,
    /// Whether its commands run in the working directory.
    pub needs_working_directory: bool,
    /// The shell commands that it runs, to show to someone who repeats the run.
    pub commands: Vec<String>,
}

/// How to repeat a run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restored {
    /// The name of the system, with the saved copies in place of the original files.
    pub store: String,
    /// The directory to change to before the system is started, if it needs one.
    pub working_directory: Option<PathBuf>,
    /// What differs from the original run, such as a program that has changed.
    pub warnings: Vec<String>,
}

/// The record of a run's inputs. All paths but those in [`SavedFile::name`] are absolute.
#[derive(Debug, Serialize, Deserialize)]
struct Manifest {
    working_directory: PathBuf,
    needs_working_directory: bool,
    /// Where the run directory and the project were, to find the project after both were moved.
    run_directory: PathBuf,
    project: PathBuf,
    files: Vec<SavedFile>,
    programs: Vec<Program>,
}

#[derive(Debug, Serialize, Deserialize)]
struct SavedFile {
    /// The path as the name of the system spells it.
    name: String,
    /// The file name of the copy.
    copy: String,
    /// The directory of the original.
    directory: PathBuf,
}

#[derive(Debug, Serialize, Deserialize)]
struct Program {
    path: PathBuf,
    /// Whether it was found in `PATH`, where a later run may find another one.
    is_in_path: bool,
    sha256: String,
}

/// Copies the store file and configuration of `system` into `directory`, and records the working directory and
/// the checksums of its programs. Writes nothing for a system without inputs, such as a built-in store.
///
/// # Errors
/// When a file cannot be copied. A program that cannot be read is left out: the run reports that better.
pub fn save(system: &dyn System, directory: &RunDir) -> io::Result<()> {
    let inputs = system.inputs();
    if inputs == Inputs::default() {
        return Ok(());
    }
    let (folder, working_directory) = (directory.path().join(FOLDER), std::env::current_dir()?);
    fs::create_dir_all(&folder)?;
    let project = normalize(inputs.project.as_deref().unwrap_or(&working_directory));
    let mut files: Vec<SavedFile> = Vec::new();
    for file in &inputs.files {
        let mut copy = RunDir::file_name(&file.file_name().unwrap_or_default().to_string_lossy());
        while copy == MANIFEST || files.iter().any(|other| other.copy == copy) {
            copy.insert(0, '_');
        }
        fs::copy(file, folder.join(&copy)).map_err(|error| about("copy", file, &error))?;
        let directory = original_directory(file).unwrap_or_else(|| split(file).0);
        files.push(SavedFile { name: file.display().to_string(), copy, directory });
    }
    let mut paths: Vec<PathBuf> = inputs.programs.iter().filter_map(|it| locate(it)).collect();
    paths.sort();
    paths.dedup();
    let program = |path: PathBuf| {
        let is_in_path =
            !path.starts_with(&project) && in_path(path.file_name()?).as_ref() == Some(&path);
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
        folder.join(MANIFEST),
        serde_json::to_vec_pretty(&crate::version::Versioned::new(manifest))?,
    )
}

/// Returns how to repeat the run in `directory`, whose plan names the system `store`.
///
/// If the run has no saved inputs, `store` is returned unchanged, with a warning if it names a file.
///
/// # Errors
/// When the saved inputs are damaged or incomplete.
pub fn restore(directory: &RunDir, store: &str) -> io::Result<Restored> {
    let mut restored =
        Restored { store: store.to_owned(), working_directory: None, warnings: Vec::new() };
    let Some(saved) = Saved::open(directory.path())? else {
        let settings = ["config=", "program=", "bin="].iter().any(|it| store.contains(it));
        if settings || store.split(':').any(crate::text_file::is_toml) {
            let warning = format!("the run has no copies or checksums of the files in `{store}`");
            restored.warnings.push(format!("{warning}; the current files are used"));
        }
        return Ok(restored);
    };
    let Saved { manifest, folder, project } = &saved;
    for file in &manifest.files {
        let copy = folder.join(&file.copy);
        fs::metadata(&copy).map_err(|error| about("read", &copy, &error))?;
        match replace_path(&restored.store, &file.name, &copy) {
            Some(store) => {
                restored.store = store;
                let original =
                    manifest.moved(&file.directory, project).join(split(file.name.as_ref()).1);
                if sha256(&original).is_ok_and(|now| sha256(&copy).is_ok_and(|then| now != then)) {
                    let original = original.display();
                    restored
                        .warnings
                        .push(format!("{original} has changed; the run's copy is used"));
                }
            }
            None => restored
                .warnings
                .push(format!("the plan no longer names {}, so its copy is not used", file.name)),
        }
    }
    if *project != manifest.project
        && (manifest.needs_working_directory || !manifest.files.is_empty())
    {
        let (then, now) = (manifest.project.display(), project.display());
        restored.warnings.push(format!("the run was made in {then}; it is repeated in {now}"));
    }
    for program in &manifest.programs {
        let found = program.path.file_name().filter(|_| program.is_in_path).and_then(in_path);
        let path = found.unwrap_or_else(|| manifest.moved(&program.path, project));
        if let Some(store) = replace_path(&restored.store, &program.path.to_string_lossy(), &path) {
            restored.store = store;
        }
        let problem = match sha256(&path) {
            Ok(checksum) if checksum == program.sha256 => continue,
            Ok(_) => "has changed since the run".to_owned(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => "is missing".to_owned(),
            Err(error) => format!("cannot be read: {error}"),
        };
        restored.warnings.push(format!("{} {problem}", path.display()));
    }
    if manifest.needs_working_directory {
        restored.working_directory = Some(manifest.moved(&manifest.working_directory, project));
    }
    Ok(restored)
}

/// If `file` is a copy made by [`save`], returns the directory of its original. Relative paths in the copy refer
/// to that directory.
pub fn original_directory(file: &Path) -> Option<PathBuf> {
    let (folder, name) = split(file);
    let run = folder.parent().filter(|_| folder.ends_with(FOLDER))?;
    let Saved { manifest, project, .. } = Saved::open(run).ok()??;
    let file = manifest.files.iter().find(|file| name == OsStr::new(&file.copy))?;
    Some(manifest.moved(&file.directory, &project))
}

/// The saved inputs of a run, and where they and the project are now.
struct Saved {
    manifest: Manifest,
    folder: PathBuf,
    project: PathBuf,
}

impl Saved {
    fn open(run: &Path) -> io::Result<Option<Self>> {
        // This resolves the link `latest`, which the next run changes.
        let run = normalize(run);
        let (folder, file) = (run.join(FOLDER), run.join(FOLDER).join(MANIFEST));
        let manifest: Manifest = match fs::read(&file) {
            Ok(json) => serde_json::from_slice(&json)
                .map_err(|error| about("read", &file, &error.into()))?,
            Err(_) if !folder.is_dir() => return Ok(None),
            Err(error) => return Err(about("read", &file, &error)),
        };
        Ok(Some(Saved { project: manifest.find_project(&run), manifest, folder }))
    }
}

impl Manifest {
    /// Returns the project directory for the run that is now at `run`. If either has moved, the candidates are
    /// the old directory, the same place relative to the run, and the working directory. The first one with the
    /// most unchanged programs wins.
    fn find_project(&self, run: &Path) -> PathBuf {
        if run == self.run_directory && self.project.is_dir() {
            return self.project.clone();
        }
        let beside_run =
            self.run_directory.ancestors().zip(run.ancestors()).find_map(|(then, now)| {
                Some(normalize(&now.join(self.project.strip_prefix(then).ok()?)))
            });
        let score = |project: &PathBuf| {
            let own = self.programs.iter().filter(|it| it.path.starts_with(&self.project));
            let found = own
                .filter_map(|it| Some(sha256(&self.moved(&it.path, project)).ok()? == it.sha256));
            found.fold((0, 0), |(same, present), is_same| (same + u32::from(is_same), present + 1))
        };
        let candidates = [Some(self.project.clone()), beside_run, std::env::current_dir().ok()];
        let existing = candidates.into_iter().flatten().filter(|it| it.is_dir());
        // Of equal elements, `max_by_key` returns the last.
        existing.rev().max_by_key(score).unwrap_or_else(|| self.project.clone())
    }

    /// Returns where `path` is if the project is now at `project`.
    fn moved(&self, path: &Path, project: &Path) -> PathBuf {
        match path.strip_prefix(&self.project) {
            Ok(inside) => project.components().chain(inside.components()).collect(),
            Err(_) => path.to_owned(),
        }
    }
}

/// Replaces `old` in the name of a system, where it is the name itself or the whole value of a setting.
fn replace_path(store: &str, old: &str, new: &Path) -> Option<String> {
    let mut places =
        store.match_indices(old).map(|(at, _)| (&store[..at], &store[at + old.len()..]));
    let (before, after) = places.find(|(before, after)| {
        (before.is_empty() || before.ends_with('=') || before.ends_with("='"))
            && (after.is_empty() || after.starts_with([':', ',', '\'']))
    })?;
    Some(format!("{before}{}{after}", new.display()))
}

/// Returns the absolute path of a program.
fn locate(program: &Path) -> Option<PathBuf> {
    if program.components().count() == 1 {
        return in_path(program.as_os_str());
    }
    let (directory, name) = split(program);
    Some(directory.join(name))
}

fn in_path(name: &OsStr) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let found = std::env::split_paths(&path).find(|directory| directory.join(name).is_file())?;
    Some(normalize(&found).join(name))
}

/// Returns the normalized directory of a file, and its name. The file itself may be a link that changes.
fn split(file: &Path) -> (PathBuf, &OsStr) {
    let directory = file.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    (normalize(directory), file.file_name().unwrap_or_default())
}

fn normalize(directory: &Path) -> PathBuf {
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

fn about(action: &str, path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot {action} {}: {error}", path.display()))
}
