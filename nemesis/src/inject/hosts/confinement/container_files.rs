//! The files that a container has written outside its mounts.
//!
//! They are the upper directory of the overlay that is the container's root, which is stored in the
//! node's data directory so that disk faults affect it. Besides the store's data, it holds logs,
//! caches, unchanged copies of the image's files, and the overlay's marks: a *whiteout* hides a file
//! of the image, and an *opaque* directory hides the image's directory of the same name.
//!
//! An embedded database's project takes the place of the image. Its commands are test runners and
//! build tools as much as a store, so all files in its data directory have a role. A template's data
//! directory must start empty, so it is a subdirectory, beside the project's copy and `TMPDIR`.

use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{
    CWD, FileType, Mode, OFlags, XattrFlags, getxattr, mknodat, removexattr, setxattr,
};

use super::PRIVATE_SUBDIRECTORY;
use super::mounted_copy::{MountedCopy, digest};
use super::tool_files::is_tool_file;
use crate::inject::hosts::written_files::may_hold_data;

const OPAQUE_ATTRIBUTE: &str = "user.overlay.opaque";
/// Number of bytes that are read to tell a log from data.
const HEAD_BYTES: u64 = 512;
/// The directories in an embedded database's data for the copy of its project, for `TMPDIR`, and for
/// a template's data. `TMPDIR` may be in the project, so it is hidden from `*`, and its name must not
/// be one that projects use.
const PROJECT_DIRECTORY: &str = ".project";
const TEMPORARY_DIRECTORY: &str = ".rashomon-tmp";
const TEMPLATE_DIRECTORY: &str = ".rashomon-data";
/// The words of a file's name, between its dots, that mark settings, certificates and scripts.
const SETTINGS_WORDS: &str =
    "cfg cnf conf config crt env hcl ini pem properties py settings sh toml xml yaml yml";
const LOG_WORDS: [&str; 6] = ["err", "log", "logs", "out", "stderr", "stdout"];

/// What a file that a container wrote is for, as far as its path and first bytes show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileRole {
    Data,
    /// Text that is named like a log but has no times, as a write-ahead log may be, or a file in
    /// `/var/cache`.
    PossibleData,
    Settings,
    Log,
    /// A cache, a compiled program, a process id or a lock, which a program makes again when it is missing.
    Disposable,
}

impl FileRole {
    /// Returns the role of the file that a container sees at `path`, and that is stored at `stored`.
    fn of(path: &Path, stored: &Path) -> Self {
        let Ok(metadata) = fs::symlink_metadata(stored) else { return FileRole::Disposable };
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let is_program = || {
            metadata.mode() & 0o100 != 0
                && head(stored).is_some_and(|head| head.starts_with(b"\x7fELF"))
        };
        let is_settings = path.iter().any(|part| part == "etc")
            || name.split('.').any(|word| SETTINGS_WORDS.split(' ').any(|known| known == word));
        let directory = path.parent().unwrap_or(path);
        let is_named_log = name.split(['.', '-', '_']).any(|word| LOG_WORDS.contains(&word))
            || ["log", "logs"].iter().any(|logs| directory.ends_with(logs));
        if !metadata.is_file()
            || is_tool_file(path)
            || !may_hold_data(path, metadata.len())
            || is_program()
        {
            FileRole::Disposable
        } else if path.starts_with("/var/log") {
            FileRole::Log
        } else if is_settings {
            FileRole::Settings
        } else if is_named_log && let Some(text) = leading_text(stored) {
            if has_time_of_day(&text) { FileRole::Log } else { FileRole::PossibleData }
        } else if path.starts_with("/var/cache") {
            FileRole::PossibleData
        } else {
            FileRole::Data
        }
    }

    /// Whether a store may need the file to survive a power loss.
    pub(crate) fn is_state(self) -> bool {
        !matches!(self, FileRole::Log | FileRole::Disposable)
    }
}

/// Keeps reads of `file` from changing its time of access, which shows what the node has read.
pub(crate) fn keep_access_time(file: &File) {
    // This fails only for the files of other users, which the node has not written.
    let _ = rustix::fs::fcntl_setfl(file, OFlags::NOATIME | OFlags::NONBLOCK);
}

/// Opens a node's file for reading, [without changing its time of access](keep_access_time).
pub(crate) fn open_unnoticed(path: &Path) -> io::Result<File> {
    File::open(path).inspect(keep_access_time)
}

fn head(file: &Path) -> Option<Vec<u8>> {
    let mut head = Vec::new();
    open_unnoticed(file).ok()?.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    Some(head)
}

/// Returns the first bytes of `file`, unless they are binary.
fn leading_text(file: &Path) -> Option<Vec<u8>> {
    let head = head(file)?;
    let is_text = |byte: &u8| !byte.is_ascii_control() || b"\t\n\r\x1b".contains(byte);
    head.iter().all(is_text).then_some(head)
}

fn has_time_of_day(text: &[u8]) -> bool {
    let shape = |byte: &u8| if byte.is_ascii_digit() { b'0' } else { *byte };
    text.windows(8).any(|window| window.iter().map(shape).eq(*b"00:00:00"))
}

/// The place of a container's own files, or of a project's copy, in a node's data directory. Other
/// nodes have nothing there.
#[derive(Clone, Debug)]
pub struct ContainerFiles {
    data: PathBuf,
    pub(super) directory: PathBuf,
    /// The overlay's upper directory.
    pub(crate) changes: PathBuf,
    /// A symbolic link to the unpacked image, or to the project.
    pub(super) image: PathBuf,
    /// The path at which the node sees the overlay.
    pub(crate) mount_point: PathBuf,
}

impl ContainerFiles {
    /// Returns the place in the data directory `data`.
    pub fn of(data: &Path) -> Self {
        match data.join(PROJECT_DIRECTORY).is_dir() {
            true => Self::of_project(data),
            false => Self::at(data, data.join(PRIVATE_SUBDIRECTORY).join("container")),
        }
    }

    /// Returns the place of a project's copy in the data directory `data`.
    pub(super) fn of_project(data: &Path) -> Self {
        let mut files = Self::at(data, data.join(PROJECT_DIRECTORY));
        if let Ok(project) = fs::read_link(&files.image) {
            files.mount_point = project;
        }
        files
    }

    fn at(data: &Path, directory: PathBuf) -> Self {
        let [changes, image] = ["files", "image"].map(|name| directory.join(name));
        ContainerFiles { data: data.to_owned(), directory, changes, image, mount_point: "/".into() }
    }

    /// Returns the commands' `TMPDIR` in `parent`, which is the node's data directory or the project.
    pub(super) fn temporary_directory(parent: &Path) -> PathBuf {
        parent.join(TEMPORARY_DIRECTORY)
    }

    /// Returns the data directory of a template's commands, in their node's data directory `data`.
    pub fn template_directory(data: &Path) -> PathBuf {
        data.join(TEMPLATE_DIRECTORY)
    }

    /// Renames the hidden directories in `saved`, a copy of an embedded database's data, to `project`
    /// and `tmp`. A template's data moves to `saved` itself, as do the project's files if they are
    /// the only data. An entry whose new name is taken keeps its old one.
    pub fn reveal(saved: &Path) {
        let files = Self::of_project(saved);
        let entries = |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten();
        let move_up = |directory: &Path| {
            for entry in entries(directory) {
                let _ = fs::rename(entry.path(), saved.join(entry.file_name()));
            }
            let _ = fs::remove_dir(directory);
        };
        move_up(&Self::template_directory(saved));
        if entries(saved).all(|entry| entry.path() == files.directory) {
            move_up(&files.changes);
        }
        let _ = fs::rename(&files.changes, saved.join("project"));
        let _ = fs::remove_dir(&files.directory);
        let _ = fs::rename(Self::temporary_directory(saved), saved.join("tmp"));
    }

    pub(crate) fn is_project(&self) -> bool {
        self.directory.ends_with(PROJECT_DIRECTORY)
    }

    /// Returns `path`, as the node sees it, relative to the data directory or the project.
    pub(crate) fn relative_path<'a>(&self, path: &'a Path) -> &'a Path {
        let in_project = || path.strip_prefix(&self.mount_point).ok().filter(|_| self.is_project());
        self.path_in_data(path).or_else(in_project).unwrap_or(path)
    }

    /// Returns `path` relative to a template's data directory, or else to the node's.
    fn path_in_data<'a>(&self, path: &'a Path) -> Option<&'a Path> {
        let inside = path.strip_prefix(&self.data).ok()?;
        Some(inside.strip_prefix(TEMPLATE_DIRECTORY).unwrap_or(inside))
    }

    /// Whether an embedded database's tools own `path`, which is stored in the data directory or
    /// seen by the node.
    pub(crate) fn is_of_project_tool(&self, path: &Path) -> bool {
        let inside = || path.strip_prefix(&self.changes).unwrap_or(self.relative_path(path));
        self.is_project() && is_tool_file(&Path::new("/").join(inside()))
    }

    /// Whether the path `stored` is in this place, or in an embedded database's `TMPDIR`.
    pub fn contains(&self, stored: &Path) -> bool {
        stored.starts_with(&self.directory)
            || self.is_project() && stored.starts_with(Self::temporary_directory(&self.data))
    }

    /// Whether the container has made or changed the file `stored`, which is not disposable.
    pub fn is_own_work(&self, stored: &Path) -> bool {
        self.role_of(stored).is_some_and(|role| role != FileRole::Disposable)
            && !self.is_as_in_image(stored)
    }

    /// Returns the project, and the path there of the file whose changed copy is `stored`.
    pub fn original_in_project(&self, stored: &Path) -> Option<(&Path, PathBuf)> {
        let inside = stored.strip_prefix(&self.changes).ok().filter(|_| self.is_project())?;
        Some((&self.mount_point, self.mount_point.join(inside)))
    }

    /// Returns where the file that the container sees at `path` is stored, once it has been written.
    pub(crate) fn stored_path(&self, path: &Path) -> PathBuf {
        let inside = path.strip_prefix(&self.mount_point).or(path.strip_prefix("/"));
        self.changes.join(inside.unwrap_or(path))
    }

    /// Returns the role of the file `stored`, or `None` if it is neither in this place nor an
    /// embedded database's.
    pub(crate) fn role_of(&self, stored: &Path) -> Option<FileRole> {
        let inside = match stored.strip_prefix(&self.changes) {
            Ok(inside) => inside,
            Err(_) if stored.starts_with(&self.directory) => return Some(FileRole::Disposable),
            Err(_) => self.path_in_data(stored).filter(|_| self.is_project())?,
        };
        Some(FileRole::of(&Path::new("/").join(inside), stored))
    }

    /// Whether `stored` has the contents of the image's file. The overlay copies a file as soon as
    /// it is opened for writing, or gets another owner or mode.
    fn is_as_in_image(&self, stored: &Path) -> bool {
        let Ok(inside) = stored.strip_prefix(&self.changes) else { return false };
        let original = self.image.join(inside);
        let size =
            |path: &Path| Some(path.symlink_metadata().ok().filter(Metadata::is_file)?.len());
        size(&original) == size(stored)
            && digest(&original).is_ok_and(|before| digest(stored).is_ok_and(|now| now == before))
    }

    /// Narrows `files`, which are in the data directory, to those that are most likely to hold the
    /// store's data. Changes nothing unless the node is a container or an embedded database.
    pub(crate) fn retain_data(&self, files: &mut Vec<PathBuf>) {
        if !self.changes.is_dir() {
            return;
        }
        let ranks = Vec::from_iter(files.iter().map(|file| self.rank(file)));
        let best = ranks.iter().flatten().min().copied();
        let mut ranks = ranks.into_iter();
        files.retain(|_| ranks.next().flatten().is_some_and(|rank| Some(rank) == best));
    }

    /// Returns how unlikely `stored` is to hold data, from 0, or `None` if it holds none.
    fn rank(&self, stored: &Path) -> Option<u8> {
        let rank = match self.role_of(stored) {
            Some(FileRole::Data) => 0,
            Some(FileRole::PossibleData) => 1,
            Some(_) => return None,
            None => {
                let in_data = stored.strip_prefix(&self.data).unwrap_or(stored);
                let copy = MountedCopy::at(&self.data, in_data);
                let is_written = copy.is_none_or(|copy| !copy.is_unchanged);
                let is_data = is_written && FileRole::of(in_data, stored).is_state();
                return Some(if is_data { 0 } else { 2 });
            }
        };
        (!self.is_as_in_image(stored)).then_some(rank)
    }
}

pub(crate) fn is_whiteout(metadata: &Metadata) -> bool {
    metadata.file_type().is_char_device() && metadata.rdev() == 0
}

pub(crate) fn create_whiteout(path: &Path) -> io::Result<()> {
    Ok(mknodat(CWD, path, FileType::CharacterDevice, Mode::empty(), 0)?)
}

/// Makes the directory `to` opaque if the directory `from` is, and transparent otherwise.
pub(crate) fn copy_opacity(from: &Path, to: &Path) -> io::Result<()> {
    let is_opaque = |directory: &Path| getxattr(directory, OPAQUE_ATTRIBUTE, &mut [0u8; 8]).is_ok();
    match (is_opaque(from), is_opaque(to)) {
        (true, false) => Ok(setxattr(to, OPAQUE_ATTRIBUTE, b"y", XattrFlags::empty())?),
        (false, true) => Ok(removexattr(to, OPAQUE_ATTRIBUTE)?),
        _ => Ok(()),
    }
}

/// Copies the overlay's mark at `from` to `to`, if there is one. A directory `to` must exist.
pub(crate) fn copy_overlay_mark(from: &Path, to: &Path) -> io::Result<()> {
    match fs::symlink_metadata(from)? {
        metadata if is_whiteout(&metadata) => create_whiteout(to),
        metadata if metadata.is_dir() => copy_opacity(from, to),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_likeliest_data_is_retained() {
        let data = tempfile::tempdir().unwrap();
        let container = ContainerFiles::of(data.path());
        let write = |file: PathBuf, contents: &str| {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, contents).unwrap();
            file
        };
        write(container.image.join("db/same"), "image");
        write(container.image.join("db/changed"), "image");
        let mut files = Vec::new();
        // Each line is retained in preference to the lines before it, except the first.
        for (line, names) in [
            "/db/same=image /etc/db/id=1 /opt/db.conf=a /opt/config.json=a /var/log/db/a=\0 \
             /opt/logs/gc=12:00:01 /db/server.log.1=T09:30:00Z /app/__pycache__/a=\0 /tmp/db.pid=7 \
             /tmp/librocksdb.so=\0 /root/.cache/a=\0",
            "/db/wal.log=set /var/cache/db/a=\0",
            "/db/changed=other /tmp/kafka-logs/00.log=\0 /db/state.json=12:00:01",
        ]
        .into_iter()
        .enumerate()
        {
            let added = names.split_whitespace().flat_map(|file| file.split_once('='));
            let added = Vec::from_iter(
                added.map(|(path, text)| write(container.stored_path(path.as_ref()), text)),
            );
            files.extend(added.clone());
            let mut retained = files.clone();
            container.retain_data(&mut retained);
            assert_eq!(retained, if line == 0 { Vec::new() } else { added });
        }
    }
}
