//! Unpacks a run's saved files into a directory that stands in for their project.
//!
//! The run's own directory is left untouched, because commands write next to their scripts. The
//! workspace has the project's layout, with links to the binaries, and to the project's other files
//! if it exists. Absolute paths in its files are
//! rewritten to lead into it.

use std::cmp::Reverse;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use rashomon_checker::internal::common::sort;

use super::manifest::{Program, SavedInputs};
use super::saving::{is_installed, name_of_copy};
use super::{FILES_DIR, path_error};
use crate::directory::run_dir::WORKSPACES_DIR;
use crate::directory::run_dir::is_output_directory;
use crate::migrate;

/// A directory with a run's saved files.
pub(super) struct Workspace {
    path: PathBuf,
    /// The original directory that `path` mirrors.
    root: PathBuf,
    /// Original absolute paths and their replacements, longest first.
    moves: Vec<(String, String)>,
}

impl Workspace {
    /// Creates or refreshes the workspace of `saved` below `parent`. `locate` returns the current
    /// path of a binary.
    pub(super) fn unpack(
        saved: &SavedInputs,
        parent: &Path,
        locate: impl Fn(&Program) -> PathBuf,
    ) -> io::Result<Self> {
        let SavedInputs { manifest, inputs_dir, project } = saved;
        let (copied, others): (Vec<&Program>, Vec<&Program>) =
            manifest.programs.iter().partition(|it| it.is_copied);
        let binaries: Vec<(&Program, PathBuf)> =
            others.iter().map(|it| (*it, locate(it))).collect();
        // Concurrent runs share a workspace only if its contents are the same.
        let mut hasher = DefaultHasher::new();
        (inputs_dir, project, binaries.iter().map(|it| &it.1).collect::<Vec<_>>())
            .hash(&mut hasher);
        let path = parent.join(WORKSPACES_DIR).join(format!("{:08x}", hasher.finish() as u32));
        let path = fs::create_dir_all(&path)
            .and_then(|()| fs::canonicalize(&path))
            .map_err(|error| path_error("create", &path, &error))?;
        let root = manifest.root.clone().unwrap_or_default();
        let mut workspace = Workspace { path, root, moves: Vec::new() };
        for program in &copied {
            workspace.add_move(program, &workspace.required_location(&program.path)?);
        }
        binaries.iter().for_each(|(program, path)| workspace.add_move(program, path));
        let directories = copied.iter().filter_map(|it| it.path.parent());
        for old in directories.chain(manifest.runs_in_project.then_some(&*manifest.project)) {
            let new = workspace.required_location(old)?;
            fs::create_dir_all(&new).map_err(|error| path_error("create", &new, &error))?;
            // A directory that still exists may hold other things, as `/tmp` does.
            workspace.moves.extend((!old.exists()).then(|| (text(old), text(&new))));
        }
        for old in &manifest.incomplete_directories {
            let Some(new) = workspace.location(old) else { continue };
            fs::create_dir_all(&new).map_err(|error| path_error("create", &new, &error))?;
        }
        sort::by(&mut workspace.moves, |(old, _)| Reverse(old.len()));
        for file in &manifest.files {
            let original = manifest
                .relocated_path(&file.original(), project.as_ref().unwrap_or(&manifest.project));
            match &file.copy {
                Some(copy) => workspace.write(&inputs_dir.join(copy), &file.original(), false)?,
                None => workspace.link(&file.original(), &original)?,
            }
        }
        for Program { path, is_executable, .. } in &copied {
            let inside = path.strip_prefix(&workspace.root).unwrap_or(path);
            let copy = migrate::inputs::saved_copy(
                &inputs_dir.join(FILES_DIR),
                &name_of_copy(inside),
                inside,
            );
            workspace.write(&copy, path, *is_executable)?;
        }
        let is_linked = |it: &Program| {
            it.path.starts_with(&manifest.project) || !it.is_in_path && !is_installed(&it.path)
        };
        for (program, target) in binaries.iter().filter(|it| is_linked(it.0) && it.1.is_file()) {
            workspace.link(&program.path, target)?;
        }
        if let Some(project) = project.as_ref().filter(|_| manifest.runs_in_project) {
            workspace.link_other_entries(&manifest.project, project)?;
        }
        Ok(workspace)
    }

    /// Makes the place of `original`, if it has one, a link to `target`.
    fn link(&self, original: &Path, target: &Path) -> io::Result<()> {
        match self.location(original) {
            Some(link) if fs::read_link(&link).ok().as_deref() != Some(target) => {
                replace_file(&link, |temporary| symlink(target, temporary))
            }
            _ => Ok(()),
        }
    }

    /// Links the entries of the directory `current` that the place of `original` lacks, such as the
    /// modules that a script imports.
    fn link_other_entries(&self, original: &Path, current: &Path) -> io::Result<()> {
        for entry in fs::read_dir(current).into_iter().flatten().flatten() {
            let (original, current) = (original.join(entry.file_name()), entry.path());
            match self.required_location(&original)?.symlink_metadata() {
                Ok(present) if present.is_dir() => self.link_other_entries(&original, &current)?,
                Err(_) if !self.path.starts_with(&current) && !is_output_directory(&current) => {
                    self.link(&original, &current)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path that mirrors `original`, if there is one inside the workspace.
    pub(super) fn location(&self, original: &Path) -> Option<PathBuf> {
        let inside = original.strip_prefix(&self.root).ok()?.components();
        let is_contained = inside.clone().all(|it| matches!(it, Component::Normal(_)));
        is_contained.then(|| self.path.components().chain(inside).collect())
    }

    fn required_location(&self, original: &Path) -> io::Result<PathBuf> {
        self.location(original).ok_or_else(|| {
            let (file, root) = (original.display(), self.root.display());
            io::Error::other(format!("inputs/manifest.json is damaged: {file} is not below {root}"))
        })
    }

    fn add_move(&mut self, program: &Program, new: &Path) {
        let old = [&program.path].into_iter().chain(&program.alias);
        self.moves.extend(old.map(|old| (text(old), text(new))));
    }

    /// Writes the contents of `copy` to the place of `original`, unless they are already there.
    fn write(&self, copy: &Path, original: &Path, is_executable: bool) -> io::Result<()> {
        let path = self.required_location(original)?;
        let bytes = fs::read(copy).map_err(|error| path_error("read", copy, &error))?;
        let bytes = String::from_utf8(bytes)
            .map_or_else(|error| error.into_bytes(), |text| self.rewrite_paths(&text).into_bytes());
        if fs::read(&path).is_ok_and(|current| current == bytes) {
            return Ok(());
        }
        replace_file(&path, |temporary| {
            fs::write(temporary, bytes)?;
            if is_executable { make_executable(temporary) } else { Ok(()) }
        })
    }

    /// Replaces the original absolute paths in `text` with the current ones.
    pub(super) fn rewrite_paths(&self, text: &str) -> String {
        let is_name = |it: char| it.is_alphanumeric() || "_.-".contains(it);
        let (mut rewritten, mut end) = (String::new(), 0);
        for (at, _) in text.match_indices('/') {
            let (before, rest) = text.split_at(at);
            // In `${NAME:-/path}`, the hyphen is not part of the path.
            if at < end
                || before.ends_with(|it| is_name(it) || it == '/') && !before.ends_with(":-")
            {
                continue;
            }
            let is_whole =
                |old: &str| rest.strip_prefix(old).is_some_and(|it| !it.starts_with(is_name));
            if let Some((old, new)) = self.moves.iter().find(|(old, _)| is_whole(old)) {
                rewritten.extend([&text[end..at], new]);
                end = at + old.len();
            }
        }
        rewritten + &text[end..]
    }
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

/// Replaces `path` with the file that `create` makes, so that a concurrent run never sees a part of
/// it, and an existing link is not followed.
fn replace_file(path: &Path, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    let replace = || {
        let directory = path.parent().unwrap_or(path);
        fs::create_dir_all(directory)?;
        let temporary = directory.join(format!(".unpacking-{}", std::process::id()));
        // A killed process may have left the file behind.
        let _ = fs::remove_file(&temporary);
        create(&temporary)?;
        fs::rename(&temporary, path)
    };
    replace().map_err(|error| path_error("write", path, &error))
}

#[cfg(unix)]
use std::os::unix::fs::symlink;

#[cfg(not(unix))]
fn symlink(target: &Path, link: &Path) -> io::Result<()> {
    fs::copy(target, link).map(drop)
}

fn make_executable(_path: &Path) -> io::Result<()> {
    #[cfg(unix)]
    fs::set_permissions(_path, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
    Ok(())
}
