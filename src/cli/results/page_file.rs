//! The file to which `rashomon report` writes its page.

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use rashomon_campaign::internal::output::OutputKind;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::text::text_file;

use crate::exit::Exit;

/// A path that is free, or holds an earlier page.
pub(in crate::cli) struct PageFile {
    path: PathBuf,
    /// The directory of results that the page describes, if there is one.
    directory: Option<PathBuf>,
    /// The path to use if `path` cannot be written.
    fallback: Option<PathBuf>,
}

impl PageFile {
    /// Returns `output`, or else `default`. Fails if that must not be overwritten.
    pub(in crate::cli) fn new(default: PathBuf, output: Option<&Path>) -> anyhow::Result<Self> {
        let path = output.map_or(default, Path::to_owned);
        match OutputKind::Page.overwrite_error(&path) {
            Some(refusal) => Err(anyhow!("{refusal}; choose another path with --output")),
            None => Ok(PageFile { path, directory: None, fallback: None }),
        }
    }

    /// Like [`Self::new`], where `default` is in a directory of results. If that is read-only, the
    /// page is named after it, and goes to the current directory.
    pub(in crate::cli) fn in_directory(
        default: PathBuf,
        output: Option<&Path>,
    ) -> anyhow::Result<Self> {
        let directory = real_parent(&default);
        let name = directory.as_deref().and_then(Path::file_name).filter(|_| output.is_none());
        let fallback = name.map(|name| PathBuf::from(format!("{}.html", name.to_string_lossy())));
        Ok(PageFile { directory, fallback, ..PageFile::new(default, output)? })
    }

    /// Writes `page` and returns its path, or prints an error.
    pub(in crate::cli) fn write(&self, page: &str) -> Option<PathBuf> {
        let Err(error) = text_file::replace(&self.path, page) else {
            return Some(self.path.clone());
        };
        let problem = format!("cannot write {}: {error}", one_line(self.path.display()));
        if let Some(fallback) = &self.fallback
            && OutputKind::Page.write(fallback, page).is_ok()
        {
            print_stderr!("note: {problem}, so the page is in the current directory");
            return Some(fallback.clone());
        }
        print_stderr!("error: {problem}; choose another path with --output");
        None
    }

    /// Like [`Self::write`], for a page with relative links to the runs in its directory.
    pub(in crate::cli) fn write_with_links(&self, page: &str) -> Option<PathBuf> {
        let path = self.write(page)?;
        if real_parent(&path) != self.directory {
            print_stderr!("note: the page's links to runs work only from their own directory");
        }
        Some(path)
    }

    /// Returns the exit code for results with the code `exit`, whose page was `written` or not.
    pub(in crate::cli) fn exit(exit: Exit, written: Option<&Path>) -> Exit {
        if written.is_some() { exit } else { exit.worst(Exit::Infrastructure) }
    }
}

/// Returns the directory of `file`, without symbolic links such as `latest`.
fn real_parent(file: &Path) -> Option<PathBuf> {
    file.with_file_name(".").canonicalize().ok()
}
