//! Lets the saved copy of a configuration find the files that the original includes.

use std::io;
use std::path::{Path, PathBuf};

use rashomon_harness::run::inputs::original_directory;
use regex::{Captures, Regex};

/// Returns the file that the server should read: `config` itself, or a rewritten version in `folder` if it is a
/// copy. PostgreSQL resolves includes relative to the including file, and Debian's configuration has one.
pub(super) fn usable(config: &Path, folder: &Path) -> io::Result<PathBuf> {
    let Some(directory) = original_directory(config) else { return Ok(config.to_owned()) };
    let file = std::path::absolute(folder.join("postgresql.conf"))?;
    let text = String::from_utf8_lossy(&std::fs::read(config)?).into_owned();
    std::fs::write(&file, with_absolute_includes(&text, &directory))?;
    Ok(file)
}

fn with_absolute_includes(text: &str, directory: &Path) -> String {
    let include =
        Regex::new(r"(?m)^(\s*include(?:_dir|_if_exists)?[\s=]*')([^']+)").expect("it is valid");
    let absolute =
        |found: &Captures<'_>| format!("{}{}", &found[1], directory.join(&found[2]).display());
    include.replace_all(text, absolute).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_includes_refer_to_the_original_directory() {
        let text = "fsync = 'on'\ninclude_dir = 'conf.d'\ninclude '/a.conf'\n#include 'b'\n";
        let expected = text.replace("conf.d", "/etc/pg/conf.d");
        assert_eq!(with_absolute_includes(text, Path::new("/etc/pg")), expected);
    }
}
