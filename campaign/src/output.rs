//! Prevents output files from overwriting files that Rashomon did not write, such as the input
//! history, and from being written through symlinks.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Component, Path};

use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::text::text_file;

/// The first line of a scenario that `shrink` wrote.
pub const SHRUNK_SCENARIO_HEADER: &str = "# Written by `rashomon shrink`.\n";
/// The first line of a `finding.md`. Markdown does not display it.
pub const BUG_REPORT_HEADER: &str =
    "<!-- Rashomon may rewrite this file. Remove this line to keep your changes. -->\n";

/// Number of leading bytes read to recognise the kind of a file.
const HEAD_BYTES: u64 = 256;

/// A kind of file that a command writes.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "each variant is named after its file")]
pub enum OutputKind {
    Page,
    Junit,
    Dot,
    Index,
    Shiviz,
    Traces,
    Scenario,
    Shard,
    Manual,
    Finding,
}

impl OutputKind {
    /// Returns a description of this kind of file, and the text with which every such file begins.
    /// Digits in that text are ignored when comparing.
    fn description_and_file_prefix(self) -> (&'static str, &'static str) {
        match self {
            OutputKind::Page => (
                "a Rashomon HTML report",
                "<!doctype html>\n<html lang=\"en\"><head><meta charset=",
            ),
            OutputKind::Junit => (
                "a Rashomon JUnit report",
                "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites tests=",
            ),
            OutputKind::Dot => ("a Graphviz graph", "digraph"),
            OutputKind::Index => ("an index of runs", "{\"schema\":"),
            OutputKind::Shiviz => ("a log for ShiViz", "(?<event>"),
            OutputKind::Traces => ("a node trace", "{\"node\":1,\"incarnation\":"),
            OutputKind::Scenario => ("a scenario that `shrink` wrote", SHRUNK_SCENARIO_HEADER),
            OutputKind::Shard => ("the result of a shard", "{\"work\":"),
            OutputKind::Manual => ("a generated manual page", ".ie \\n(.g .ds Aq "),
            OutputKind::Finding => ("a generated bug report", BUG_REPORT_HEADER),
        }
    }

    /// Returns `true` if `path` is missing, empty, or holds an earlier output of this kind, so that
    /// it may be overwritten.
    pub fn may_replace(self, path: &Path) -> bool {
        self.overwrite_error(path).is_none()
    }

    /// Returns an error message if `path` must not be overwritten.
    pub fn overwrite_error(self, path: &Path) -> Option<String> {
        let (kind, signature) = self.description_and_file_prefix();
        let without_digits = |bytes: &[u8]| -> Vec<u8> {
            bytes.iter().copied().filter(|byte| !byte.is_ascii_digit()).collect()
        };
        overwrite_error(path, kind, || {
            let mut head = Vec::new();
            let read =
                File::open(path).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
            read.is_ok() && without_digits(&head).starts_with(&without_digits(signature.as_bytes()))
        })
    }

    /// Fails if `path` must not be overwritten.
    pub fn check(self, path: &Path) -> io::Result<()> {
        self.overwrite_error(path).map_or(Ok(()), |refusal| Err(already_exists_error(refusal)))
    }

    /// Writes `contents` to `path`. Fails if that must not be overwritten, and never leaves a part.
    pub fn write(self, path: &Path, contents: impl AsRef<[u8]>) -> io::Result<()> {
        self.check(path).and_then(|()| text_file::replace(path, contents))
    }

    /// Removes an earlier output of this kind at `path`, so that it cannot pass for that of a command
    /// which ends without one. Anything else there is left for [`Self::write`] to report.
    pub fn remove_earlier(self, path: &Path) -> io::Result<()> {
        let is_file = fs::symlink_metadata(path).is_ok_and(|file| file.is_file());
        match (is_file && self.may_replace(path)).then(|| fs::remove_file(path)) {
            Some(Err(error)) if text_file::is_fixed_in_place(&error) => fs::write(path, ""),
            Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns an error message if `path` is a symlink, or a non-empty file that is not of this `kind`.
/// Devices and pipes are allowed, as are standard streams such as `/dev/stdout`, which are
/// symlinks.
pub fn overwrite_error(
    path: &Path,
    kind: &str,
    is_of_kind: impl FnOnce() -> bool,
) -> Option<String> {
    let file = fs::symlink_metadata(path).ok()?;
    let shown = one_line(path.display());
    if file.is_symlink() && !text_file::is_stream(path) {
        return Some(format!("{shown} is a symbolic link; name another file, or remove it"));
    }
    (file.is_file() && file.len() > 0 && !is_of_kind())
        .then(|| format!("{shown} exists and is not {kind}; name another file, or remove it"))
}

/// Wraps `message` in an `AlreadyExists` error.
pub fn already_exists_error(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::AlreadyExists, message)
}

/// Returns `true` if the relative path `name` stays inside `root`, with no `..` and no symlinks.
pub fn path_stays_inside_root(root: &Path, name: &str) -> bool {
    let mut path = root.to_owned();
    Path::new(name).components().all(|part| {
        path.push(part);
        matches!(part, Component::Normal(_)) && !path.is_symlink()
    })
}

/// Creates the directory `name` inside `root`. Fails if its path or its entries include a symlink,
/// so that files written there stay inside `root`.
pub fn create_directory_inside(root: &Path, name: &str) -> io::Result<()> {
    let path = root.join(name);
    let mut entries = fs::read_dir(&path).into_iter().flatten().flatten();
    if !path_stays_inside_root(root, name) || entries.any(|entry| entry.path().is_symlink()) {
        let shown = one_line(path.display());
        return Err(already_exists_error(format!(
            "{shown} is or contains a symbolic link; remove it"
        )));
    }
    fs::create_dir_all(path)
}
