//! Chooses the input files that a run keeps, and copies them.

use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use super::checksum::{sha256, short_checksum};
use super::manifest::{Manifest, Program, SavedFile, Source};
use super::project::{Commit, has_source_extension};
use super::secrets::{is_private, is_script, looks_secret};
use super::{
    FILES_DIR, INPUTS_DIR, Inputs, MANIFEST, canonical_directory, find_in_path, original_directory,
    path_error, split_path,
};
use crate::directory::run_dir::{RunDir, is_output_directory};
use crate::run_files::redaction::credentials::copy_without_credentials;
use crate::run_files::redaction::files::is_secret_file;
use crate::text::text_file;

/// Maximum size of a copied script or other named file, in bytes.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// Maximum total size of those files, in bytes.
const MAX_TOTAL_BYTES: usize = 8 << 20;
/// Maximum number of those files.
pub(crate) const MAX_FILES: usize = 256;
/// Maximum number of entries that are read from a directory, or from a listed tree.
const MAX_ENTRIES: usize = 4_096;
/// Maximum number of the project's other source files that the manifest names.
const MAX_NAMED_SOURCES: usize = 10;

/// The directories of installed software and of the machine's own settings.
const SYSTEM_DIRECTORIES: [&str; 11] =
    ["/bin", "/dev", "/etc", "/lib", "/lib64", "/nix", "/proc", "/sbin", "/snap", "/sys", "/usr"];
/// The first bytes of ELF and Mach-O binaries.
const BINARY_MAGIC: [&[u8]; 3] = [b"\x7fELF", b"\xcf\xfa\xed\xfe", b"\xca\xfe\xba\xbe"];

/// Copies the store file and configuration among `inputs` into `directory`, with the scripts that
/// they name. Records the project's version and the checksums of other files. Writes nothing for a
/// system without inputs, such as a built-in store. Returns a warning if a limit kept files from being
/// copied.
///
/// # Errors
/// Fails if a file cannot be copied. An unreadable binary or script is skipped, because the run
/// gives a better error for it.
pub fn save(inputs: &Inputs, directory: &RunDir) -> io::Result<Option<String>> {
    if *inputs == Inputs::default() {
        return Ok(None);
    }
    let (inputs_dir, working_directory) =
        (directory.path().join(INPUTS_DIR), std::env::current_dir()?);
    fs::create_dir_all(&inputs_dir)?;
    let (project, runs_in_project) = (inputs.project_directory(), inputs.runs_in_project());
    let mut files: Vec<SavedFile> = Vec::new();
    for file in &inputs.files {
        let mut copy = RunDir::file_name(&file.file_name().unwrap_or_default().to_string_lossy());
        while [MANIFEST, FILES_DIR].contains(&&*copy)
            || files.iter().any(|other| other.copy.as_ref() == Some(&copy))
        {
            copy.insert(0, '_');
        }
        // Only in a store file can a variable stand for a credential.
        let is_store_file = inputs.project.is_some();
        let contents = read_without_credentials(file, is_store_file);
        let contents = contents.map_err(|error| path_error("copy", file, &error))?;
        let (copy, checksum) = if is_withheld(file, inputs) {
            (None, is_store_file.then(|| short_checksum(&contents)))
        } else {
            fs::write(inputs_dir.join(&copy), contents)?;
            (Some(copy), None)
        };
        let directory = original_directory(file).unwrap_or_else(|| split_path(file).0);
        files.push(SavedFile { name: file.display().to_string(), copy, checksum, directory });
    }
    let Selection { programs, contents, over_limit } = Selection::of(inputs);
    let is_recorded = |file: &PathBuf| {
        let path = locate(file, inputs, &project).unwrap_or_default();
        programs.iter().any(|program| program.path == path)
            || files.iter().any(|saved| saved.original() == path)
    };
    let is_complete = |mounted: &Path| {
        let below = files_below(mounted);
        !below.is_empty() && below.iter().all(is_recorded)
    };
    let incomplete = inputs.mounted_directories.iter().filter(|mounted| !is_complete(mounted));
    let incomplete_directories = Vec::from_iter(incomplete.map(|path| canonical_directory(path)));
    // Relative paths such as `../lib/node.sh` must lead to the same files in the mirror.
    let mirrored =
        programs.iter().filter(|it| it.is_copied || !it.is_in_path && !is_installed(&it.path));
    let directories = mirrored.filter_map(|it| it.path.parent());
    let directories = directories.chain(files.iter().map(|it| &*it.directory));
    let mounted = incomplete_directories.iter().map(PathBuf::as_path);
    let directories = directories.chain(mounted.filter(|path| !is_installed(path)));
    let root = common_ancestor(directories.chain(runs_in_project.then_some(&*project)));
    for (program, bytes) in programs.iter().filter(|it| it.is_copied).zip(contents) {
        let inside = program.path.strip_prefix(&root).map_err(io::Error::other)?;
        let copy = inputs_dir.join(FILES_DIR).join(name_of_copy(inside));
        let write = || {
            fs::create_dir_all(copy.parent().unwrap_or(&inputs_dir))?;
            fs::write(&copy, bytes)?;
            fs::set_permissions(&copy, fs::metadata(&program.path)?.permissions())
        };
        write().map_err(|error| path_error("copy", &program.path, &error))?;
    }
    let project_files = inputs.project_files();
    let source = project_files.checksum().map(|checksum| {
        let is_unsaved = |path: &&PathBuf| {
            has_source_extension(path) && programs.iter().all(|program| program.path != **path)
        };
        let unsaved = project_files.sources.iter().filter(is_unsaved).take(MAX_NAMED_SOURCES);
        let unsaved = unsaved.flat_map(|path| path.strip_prefix(&project)).map(Path::to_owned);
        Source { checksum, unsaved: unsaved.collect() }
    });
    let manifest = Manifest {
        commit: runs_in_project.then(|| Commit::of(&project)).flatten(),
        source,
        needs_working_directory: inputs.needs_working_directory,
        run_directory: fs::canonicalize(directory.path())?,
        root: Some(root),
        runs_in_project,
        working_directory,
        project: project.clone(),
        files,
        programs,
        incomplete_directories,
    };
    fs::write(
        inputs_dir.join(MANIFEST),
        serde_json::to_vec_pretty(&crate::run_files::version::Versioned::new(manifest))?,
    )?;
    Ok(over_limit.map(|path| {
        format!(
            "not every input file was saved, starting with {}; a run saves at most {MAX_FILES} \
             files, of {} MiB each and {} MiB in total",
            path.strip_prefix(&project).unwrap_or(&path).display(),
            MAX_FILE_BYTES >> 20,
            MAX_TOTAL_BYTES >> 20
        )
    }))
}

/// Returns whether the store file or configuration `file` is private, and not listed.
pub(super) fn is_withheld(file: &Path, inputs: &Inputs) -> bool {
    let is_listed = inputs.listed_files.iter().any(|listed| split_path(listed) == split_path(file));
    // The mode of an earlier copy depends on the umask of whoever made or unpacked it.
    is_private(file, &split_path(file).0) && !is_listed && !super::is_saved_copy(file)
}

/// Reads `file`, with variables in place of its credentials if it `is_store_file`.
pub(super) fn read_without_credentials(file: &Path, is_store_file: bool) -> io::Result<Vec<u8>> {
    if is_store_file && text_file::is_toml(&file.to_string_lossy()) {
        let text = text_file::read(file)?;
        let copy = copy_without_credentials(&text);
        if copy != text {
            return Ok(copy.into_bytes());
        }
    }
    fs::read(file)
}

/// Returns the path under which `file` is saved. Test runners choose files by their extensions, so a
/// file that one may collect gets another. `go test ./...` compiles every package.
pub(super) fn name_of_copy(file: &Path) -> PathBuf {
    let (path, mut copy) = (file.to_string_lossy().to_lowercase(), file.as_os_str().to_owned());
    if path.contains("test") || path.contains("spec") || path.ends_with(".go") {
        copy.push(".saved");
    }
    copy.into()
}

/// Why a file is among the inputs, from the best reason to copy it to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Listed,
    InListedDirectory,
    Supporting,
    Named,
    Mounted,
}

/// The files that the inputs name, and which of them a run copies.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) programs: Vec<Program>,
    /// The contents of the programs that are copied, in the same order.
    pub(super) contents: Vec<Vec<u8>>,
    /// The first file that a limit excluded.
    pub(super) over_limit: Option<PathBuf>,
}

impl Selection {
    pub(super) fn of(inputs: &Inputs) -> Self {
        let project = inputs.project_directory();
        let listed = inputs.listed_files.iter().flat_map(|listed| {
            let role = if listed.is_dir() { Role::InListedDirectory } else { Role::Listed };
            files_below(listed).into_iter().map(move |file| (role, file))
        });
        let others = [
            (Role::Supporting, &inputs.supporting_files),
            (Role::Named, &inputs.programs),
            (Role::Mounted, &inputs.mounted_files),
        ];
        let others = others.map(|(role, files)| files.iter().map(move |file| (role, file.clone())));
        let located =
            |(role, given): (Role, PathBuf)| Some((role, locate(&given, inputs, &project)?, given));
        let mut files: Vec<_> =
            listed.chain(others.into_iter().flatten()).filter_map(located).collect();
        files.sort();
        let is_named =
            |path: &PathBuf| files.iter().any(|file| (file.0, &file.1) == (Role::Named, path));
        let mut selection = Selection::default();
        for (role, path, given) in &files {
            if selection.programs.iter().all(|program| program.path != *path) {
                let program = Program {
                    alias: Some(given.clone()).filter(|given| given.is_absolute() && given != path),
                    is_executable: fs::metadata(path).is_ok_and(|file| file.mode() & 0o111 != 0),
                    is_supporting: !is_named(path),
                    is_only_mounted: *role == Role::Mounted,
                    path: path.clone(),
                    ..Program::default()
                };
                selection.add(program, *role, inputs, &project);
            }
        }
        selection
    }

    /// Completes and adds `program`, unless its file cannot be read.
    fn add(&mut self, mut program: Program, role: Role, inputs: &Inputs, project: &Path) {
        let path = &program.path;
        let Ok(checksum) = sha256(path) else { return };
        let is_own = path.starts_with(project) && project.parent().is_some();
        program.is_in_path =
            !is_own && path.file_name().and_then(find_in_path).as_ref() == Some(path);
        // A database's own start script works only inside its installation.
        let is_foreign =
            role == Role::Named && (!inputs.runs_in_project() || !is_own && is_installed(path));
        let small = read_small(path).filter(|_| !program.is_in_path && !is_foreign);
        let is_script = small.as_ref().is_some_and(|bytes| is_script(path, bytes));
        // A link may lead into a private directory, or out of the project.
        let real = path.canonicalize().unwrap_or_default();
        let is_private =
            role != Role::Listed && (is_private(path, project) || is_private(&real, project));
        let seems_secret =
            |bytes: &Vec<u8>| is_private && !is_script || looks_secret(path, project, bytes);
        program.is_secret = is_secret_file(path)
            || role != Role::Listed && small.as_ref().is_some_and(seems_secret);
        let is_inside = is_own && real.starts_with(project);
        // A configuration's project is its directory.
        let is_beside =
            |file: &PathBuf| inputs.project.is_none() && real.starts_with(split_path(file).0);
        let is_wanted = match role {
            Role::Listed | Role::InListedDirectory => true,
            Role::Supporting => is_inside || inputs.files.iter().any(is_beside),
            Role::Named => is_inside && is_script,
            Role::Mounted => false,
        };
        let mut bytes = small.filter(|_| is_wanted && !is_private && !program.is_secret);
        let total: usize = self.contents.iter().map(Vec::len).sum();
        let excess = bytes.take_if(|bytes| {
            self.contents.len() >= MAX_FILES || total + bytes.len() > MAX_TOTAL_BYTES
        });
        let is_large = || fs::metadata(path).is_ok_and(|file| file.len() > MAX_FILE_BYTES);
        if excess.is_some() || role <= Role::InListedDirectory && is_large() {
            self.over_limit.get_or_insert_with(|| path.clone());
        }
        program.sha256 = if program.is_secret { String::new() } else { checksum };
        program.is_copied = bytes.is_some();
        self.programs.push(program);
        self.contents.extend(bytes);
    }
}

/// Returns the absolute path of a program. Symbolic links below the project directory are kept,
/// because commands name the link.
fn locate(program: &Path, inputs: &Inputs, project: &Path) -> Option<PathBuf> {
    if program.components().count() == 1 {
        return find_in_path(program.as_os_str());
    }
    let (directory, name) = split_path(program);
    let resolved = directory.join(name);
    let inside = inputs.project.as_ref().and_then(|given| program.strip_prefix(given).ok());
    let mut path = project.to_owned();
    for component in inside.unwrap_or(program).components() {
        match component {
            Component::ParentDir => _ = path.pop(),
            Component::CurDir => {}
            other => path.push(other),
        }
    }
    let is_linked = (inside.is_some() || program.is_relative()) && split_path(&path).0 == directory;
    Some(if is_linked { path } else { resolved })
}

/// Returns `path` if it is a file, or else the files below it, except hidden ones and those of
/// earlier runs.
pub fn files_below(path: &Path) -> Vec<PathBuf> {
    let (mut files, mut pending) = (Vec::new(), vec![path.to_owned()]);
    for _ in 0..MAX_ENTRIES {
        let Some(path) = pending.pop() else { break };
        match path.is_file() {
            true => files.push(path),
            false => {
                let inside = entries(&path).into_iter().rev();
                pending.extend(inside.filter(|entry| !is_output_directory(entry)));
            }
        }
    }
    files
}

/// Returns the sorted entries of `directory`, except hidden ones and Python's cache.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten().take(MAX_ENTRIES);
    let is_shown = |it: &fs::DirEntry| {
        !it.file_name().to_string_lossy().starts_with('.') && it.file_name() != "__pycache__"
    };
    let mut paths: Vec<PathBuf> = entries.filter(is_shown).map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// Returns whether `path` belongs to installed software or to the machine's settings.
pub(crate) fn is_installed(path: &Path) -> bool {
    SYSTEM_DIRECTORIES.iter().any(|directory| path.starts_with(directory))
}

/// Returns the contents of `path`, unless it is a binary or too large to copy.
pub(super) fn read_small(path: &Path) -> Option<Vec<u8>> {
    fs::metadata(path).ok().filter(|it| it.is_file() && it.len() <= MAX_FILE_BYTES)?;
    fs::read(path).ok().filter(|bytes| !BINARY_MAGIC.iter().any(|magic| bytes.starts_with(magic)))
}

fn common_ancestor<'a>(directories: impl Iterator<Item = &'a Path>) -> PathBuf {
    let common = directories.reduce(|common, other| {
        common.ancestors().find(|it| other.starts_with(it)).unwrap_or(Path::new(""))
    });
    common.unwrap_or(Path::new("/")).to_owned()
}
