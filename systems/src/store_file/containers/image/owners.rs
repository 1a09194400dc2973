//! Reads the owners of files from the headers of an image's layers.
//!
//! `umoci` records owners in extended attributes, but an ordinary user cannot set those on a
//! read-only file, and some file systems have none.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::path::{Component, Path, PathBuf};

/// The user and group of each path, relative to the image's root.
pub(super) type Owners = HashMap<PathBuf, (u32, u32)>;

/// Adds the entries of the uncompressed tar archive `layer` to `owners`.
pub(super) fn read_layer(layer: &Path, owners: &mut Owners) -> io::Result<()> {
    // Some archivers leave the field of a root-owned file empty.
    let id = |field: io::Result<u64>| field.ok().and_then(|id| id.try_into().ok()).unwrap_or(0);
    for entry in tar::Archive::new(File::open(layer)?).entries_with_seek()? {
        let entry = entry?;
        let path = entry.path()?;
        let relative = path.components().filter(|part| matches!(part, Component::Normal(_)));
        owners.insert(relative.collect(), (id(entry.header().uid()), id(entry.header().gid())));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::run_tool;
    use super::*;

    #[test]
    fn every_tar_format_gives_long_names_and_large_ids() {
        let directory = tempfile::tempdir().unwrap();
        let long = format!("{0}/{0} =", "d".repeat(70));
        for (format, user) in [("ustar", 999), ("gnu", 3_000_000), ("posix", 3_000_000)] {
            let script = format!(
                "mkdir -p \"$(dirname '{long}')\"; seq 500 > '{long}'; ln -sf a link; : > last
                 tar --format={format} --owner=:{user} --group=:5 -cf layer './{long}' link last"
            );
            run_tool("sh", &["-ec", &script], directory.path()).unwrap();
            let mut owners = Owners::new();
            read_layer(&directory.path().join("layer"), &mut owners).unwrap();
            let expected = [&*long, "link", "last"].map(|it| (it.into(), (user, 5)));
            assert_eq!(owners, expected.into(), "{format}");
        }
    }
}
