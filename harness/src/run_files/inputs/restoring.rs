//! Works out the settings for repeating a run, and how it will differ from the original.
//!
//! The store file or configuration is the saved copy, if there is one. Scripts are the project's current
//! ones, so that a fix can be tested, unless the project or one of its scripts is gone.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::checksum::sha256;
use super::manifest::{Program, SavedInputs};
use super::project::ProjectFiles;
use super::workspace::Workspace;
use super::{Restored, find_in_path, path_error};
use crate::directory::run_dir::RunDir;
use crate::run_files::redaction::credentials::withhold_from_file;
use crate::text::text_file;

/// The choices of someone who repeats a run.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// The directory in which saved scripts may be unpacked. Without it, they are not used.
    pub unpack_in: Option<PathBuf>,
    /// Whether to use the saved scripts even if the project has its own.
    pub prefers_saved_scripts: bool,
    /// The file names of binaries, each with the absolute path of its replacement.
    pub binaries: Vec<(String, PathBuf)>,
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
    restore_with(directory, store, &RestoreOptions::default())
}

/// Like [`restore`], with `options`.
///
/// # Errors
/// Also fails if the saved scripts cannot be unpacked, or if a binary cannot be replaced.
pub fn restore_with(
    directory: &RunDir,
    store: &str,
    options: &RestoreOptions,
) -> io::Result<Restored> {
    let mut restored = Restored {
        store: store.to_owned(),
        working_directory: None,
        warnings: Vec::new(),
        missing_binaries: Vec::new(),
    };
    let saved = SavedInputs::open(directory.path())?;
    check_replacements(saved.as_ref().map_or(&[], |it| &it.manifest.programs), options)?;
    let Some(saved) = saved else {
        let settings = ["config=", "program=", "bin="].iter().any(|it| store.contains(it));
        if settings || store.split(':').any(text_file::is_toml) {
            let warning = format!("the run has no copies or checksums of the files in `{store}`");
            restored.warnings.push(format!("{warning}; the current files are used"));
        }
        return Ok(restored);
    };
    let manifest = &saved.manifest;
    let project = saved.project.as_ref().unwrap_or(&manifest.project);
    let restorer = Restorer { saved: &saved, project, options, store };
    let workspace = match (&options.unpack_in, restorer.reason_to_unpack()) {
        (Some(parent), Some(reason)) if manifest.root.is_some() => {
            let workspace = Workspace::unpack(&saved, parent, |it| restorer.locate(it))?;
            restored.warnings.push(format!(
                "{reason}, so the files saved with the run are used, unpacked in {}",
                workspace.path().display()
            ));
            restored.warnings.extend(manifest.incomplete_directories.iter().map(|mounted| {
                format!(
                    "of the mounted directory {}, the run saved only the files that commands name; \
                     to save others, list them in the store file's `files`",
                    mounted.display()
                )
            }));
            Some(workspace)
        }
        _ => None,
    };
    let workspace = workspace.as_ref();
    restorer.restore_files(workspace, &mut restored)?;
    let has_moved = *project != manifest.project && workspace.is_none();
    if has_moved && (manifest.needs_working_directory || !manifest.files.is_empty()) {
        let (then, now) = (manifest.project.display(), project.display());
        restored.warnings.push(format!(
            "the project directory was {then} for the original run, and is now {now}"
        ));
    }
    restored.warnings.extend(restorer.difference_of_source(workspace.is_some()));
    for program in manifest.programs.iter().filter(|it| !it.is_copied || workspace.is_none()) {
        restorer.restore_program(program, workspace.is_some(), &mut restored)?;
    }
    if let Some(workspace) = workspace {
        restored.store = workspace.rewrite_paths(&restored.store);
    }
    let working_directory = &manifest.working_directory;
    restored.working_directory = manifest.needs_working_directory.then(|| {
        let unpacked = workspace.and_then(|it| it.location(working_directory));
        unpacked.unwrap_or_else(|| manifest.relocated_path(working_directory, project))
    });
    Ok(restored)
}

/// Returns the file names of the binaries of the run in `directory`, which
/// [`RestoreOptions::binaries`] can replace.
///
/// # Errors
/// Fails if the saved inputs are damaged.
pub fn binaries_of(directory: &RunDir) -> io::Result<Vec<String>> {
    let saved = SavedInputs::open(directory.path())?;
    let programs = saved.iter().flat_map(|saved| &saved.manifest.programs);
    Ok(programs.filter(|it| !it.is_copied && it.is_executable).map(Program::name).collect())
}

/// Checks that every replacement in `options` exists, and names one of `programs`.
fn check_replacements(programs: &[Program], options: &RestoreOptions) -> io::Result<()> {
    let names: Vec<String> =
        programs.iter().filter(|it| !it.is_copied).map(Program::name).collect();
    for (name, path) in &options.binaries {
        if !names.contains(name) {
            let needed = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            return Err(io::Error::other(format!(
                "the run needs no binary `{name}`; it needs {needed}"
            )));
        }
        let named = programs.iter().filter(|it| !it.is_copied && it.name() == *name);
        if named.map(|it| &it.sha256).collect::<BTreeSet<_>>().len() > 1 {
            return Err(io::Error::other(format!(
                "the run has several binaries called `{name}`; change the setting that names one instead"
            )));
        }
        sha256(path).map_err(|error| path_error("read", path, &error))?;
    }
    Ok(())
}

struct Restorer<'a> {
    saved: &'a SavedInputs,
    /// The current project directory, or else the original one.
    project: &'a Path,
    options: &'a RestoreOptions,
    /// The system's name and settings in the original run.
    store: &'a str,
}

impl Restorer<'_> {
    /// Returns why the project's own scripts are not used, if they are not.
    fn reason_to_unpack(&self) -> Option<String> {
        let manifest = &self.saved.manifest;
        let mut copied = manifest.programs.iter().filter(|it| it.is_copied);
        if !manifest.runs_in_project && copied.clone().next().is_none() {
            return None;
        }
        if self.options.prefers_saved_scripts {
            return Some("--saved-scripts was given".into());
        }
        if manifest.runs_in_project && self.saved.project.is_none() {
            return Some(format!("the project {} was not found", manifest.project.display()));
        }
        // A script may stop importing a module, but the saved configuration still has its includes.
        let is_required = |it: &&Program| !it.is_supporting || !manifest.runs_in_project;
        let is_lost = |it: &&Program| !self.path_in_project(it).is_file();
        // A directory with none of the project's files only has the project's name.
        let mut own = copied.clone().filter(|it| it.path.starts_with(&manifest.project));
        let first_of_all = own.clone().next().filter(|_| own.all(|it| is_lost(&it)));
        if let Some(lost) = copied.find(|it| is_required(it) && is_lost(it)).or(first_of_all) {
            return Some(format!("{} is missing", self.path_in_project(lost).display()));
        }
        // Commands reach a binary in another place only through the links of a workspace.
        let is_elsewhere = |it: &&Program| {
            !it.is_in_path
                && !self.is_in_settings(it)
                && self.locate(it) != self.path_in_project(it)
        };
        let moved =
            manifest.programs.iter().filter(|_| manifest.runs_in_project).find(is_elsewhere)?;
        Some(format!("{} is replaced by {}", moved.name(), self.locate(moved).display()))
    }

    /// Says how the project's source differs from the original run's, and where to get that.
    fn difference_of_source(&self, is_unpacked: bool) -> Option<String> {
        let manifest = &self.saved.manifest;
        let source = manifest.source.as_ref()?;
        let Some(project) = &self.saved.project else {
            let names: Vec<_> = source.unsaved.iter().map(|path| path.to_string_lossy()).collect();
            let (names, remedy) = (names.join(", "), self.how_to_get_project());
            return (!names.is_empty()).then(|| {
                format!("the run lacks source files that its scripts may need, such as {names}; {remedy}")
            });
        };
        // A changed script has its own warning, unless its saved copy is used.
        let has_changed = |program: &Program| {
            program.is_copied
                && sha256(&self.locate(program)).ok().as_ref() != Some(&program.sha256)
        };
        let is_same = ProjectFiles::of(project).checksum().as_ref() == Some(&source.checksum);
        (!is_same && (is_unpacked || !manifest.programs.iter().any(has_changed))).then(|| {
            let commit = manifest
                .commit
                .iter()
                .map(|commit| format!(", which had commit {} checked out", commit.id));
            let (project, commit) = (project.display(), commit.collect::<String>());
            format!("the source in {project} has changed since the original run{commit}")
        })
    }

    fn how_to_get_project(&self) -> String {
        match &self.saved.manifest.commit {
            Some(commit) => format!("check out commit {} of its project beside the run", commit.id),
            None => "put its project beside the run".to_owned(),
        }
    }

    fn path_in_project(&self, program: &Program) -> PathBuf {
        self.saved.manifest.relocated_path(&program.path, self.project)
    }

    fn replacement(&self, program: &Program) -> Option<&PathBuf> {
        let named = self.options.binaries.iter().rfind(|(name, _)| *name == program.name());
        named.map(|(_, path)| path).filter(|_| !program.is_copied)
    }

    fn is_in_settings(&self, program: &Program) -> bool {
        replace_path(self.store, &program.path.to_string_lossy(), &program.path).is_some()
    }

    /// Returns the current path of `program`, which may not exist. An identical binary in the
    /// working directory or in `PATH` stands in for a missing one.
    fn locate(&self, program: &Program) -> PathBuf {
        if let Some(path) = self.replacement(program) {
            return path.clone();
        }
        let in_path = program.path.file_name().and_then(find_in_path);
        let usual = in_path.clone().filter(|_| program.is_in_path);
        let usual = usual.unwrap_or_else(|| self.path_in_project(program));
        if usual.is_file() || program.is_copied {
            return usual;
        }
        let mut others = std::path::absolute(program.name()).into_iter().chain(in_path);
        others.find(|it| sha256(it).is_ok_and(|sum| sum == program.sha256)).unwrap_or(usual)
    }

    /// Makes the system's name and settings refer to the saved store file or configuration.
    fn restore_files(
        &self,
        workspace: Option<&Workspace>,
        restored: &mut Restored,
    ) -> io::Result<()> {
        let SavedInputs { manifest, inputs_dir, .. } = self.saved;
        for file in &manifest.files {
            let original = manifest.relocated_path(&file.original(), self.project);
            let copy = file.copy.as_ref().map_or(original.clone(), |copy| inputs_dir.join(copy));
            if file.copy.is_none() && !original.is_file() {
                let (name, remedy) = (original.display(), self.how_to_get_project());
                return Err(io::Error::other(format!(
                    "{name} is missing, and was not saved because other users could not read it; {remedy}"
                )));
            }
            fs::metadata(&copy).map_err(|error| path_error("read", &copy, &error))?;
            // The copy has variables in place of the original's credentials.
            withhold_from_file(&text_file::read(&original).unwrap_or_default());
            let unpacked = workspace.and_then(|it| it.location(&file.original()));
            let used = unpacked.as_ref().unwrap_or(&copy);
            let Some(store) = replace_path(&restored.store, &file.name, used) else {
                let warning = format!("the plan does not refer to {}", file.name);
                restored.warnings.push(format!("{warning}, so the saved copy is not used"));
                continue;
            };
            restored.store = store;
            if original.is_file() && !manifest.is_unchanged(file, &original, inputs_dir) {
                let original = original.display();
                restored.warnings.push(match file.copy {
                    Some(_) => format!(
                        "{original} has changed; the copy saved with the original run is used"
                    ),
                    None if file.checksum.is_none() => format!(
                        "{original} was not saved because other users could not read it; the current version is used"
                    ),
                    None => {
                        format!("{original} has changed, and the original run saved no copy of it")
                    }
                });
            }
        }
        Ok(())
    }

    /// Makes the settings refer to the current path of `program`, and reports any change to it.
    fn restore_program(
        &self,
        program: &Program,
        is_unpacked: bool,
        restored: &mut Restored,
    ) -> io::Result<()> {
        let (manifest, name, path) = (&self.saved.manifest, program.name(), self.locate(program));
        let is_in_settings = self.is_in_settings(program);
        let is_replaced = self.replacement(program).is_some();
        if let Some(store) = replace_path(&restored.store, &program.path.to_string_lossy(), &path) {
            restored.store = store;
        } else if is_replaced && !manifest.runs_in_project && !program.is_supporting {
            let separator = if restored.store.contains(':') { ',' } else { ':' };
            restored.store += &format!("{separator}program={}", path.display());
        } else if is_replaced && (program.is_in_path || manifest.root.is_none()) {
            let problem = format!("{name} cannot be replaced, because the run's commands find it");
            return Err(io::Error::other(format!("{problem}; put its directory first in PATH")));
        }
        let problem = match sha256(&path) {
            Ok(checksum) if checksum == program.sha256 || program.is_secret => return Ok(()),
            Ok(_) if program.is_copied => {
                "has changed since the original run; the current version \
                                           is used, unless you give --saved-scripts"
                    .to_owned()
            }
            Ok(_) if is_replaced => format!("differs from the {name} of the original run"),
            Ok(_) => "has changed since the original run".to_owned(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => "is missing".to_owned(),
            Err(error) => format!("cannot be read: {error}"),
        };
        let mut message = format!("{} {problem}", path.display());
        // A database without `program=` looks for its binary itself.
        let is_needed = (manifest.runs_in_project || is_in_settings) && !program.is_copied;
        if is_needed && !path.exists() {
            if program.is_secret {
                message += ", and was not saved because it is private or looks like a secret";
            }
            message += &match program.is_in_path && !is_in_settings {
                true => format!("; install {name}, or add its directory to PATH"),
                false => format!("; name it with `rashomon again RUN --binary {name}=PATH`"),
            };
            // The saved files still have the mount, and an empty directory would take its place.
            let is_mounted = is_unpacked && program.is_only_mounted && !program.is_secret;
            if is_in_settings || is_mounted || program.is_executable && !program.is_supporting {
                restored.missing_binaries.push(message.clone());
            }
        }
        restored.warnings.push(message);
        Ok(())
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
