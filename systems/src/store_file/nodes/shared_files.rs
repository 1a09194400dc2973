//! Notices nodes that may be meant to share a file of their project, of which each has its own copy.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rashomon_harness::internal::run_files::inputs::saving::files_below;

/// The extensions of the files that nodes write without reading each other's.
const UNSHARED_EXTENSIONS: [&str; 4] = ["err", "log", "out", "pid"];

/// Returns a note if several of the `copies` of `project` have changed the same file.
pub(super) fn note(project: &Path, copies: impl Iterator<Item = PathBuf>) -> Option<String> {
    let modified = |path: &Path| fs::metadata(path).and_then(|file| file.modified()).ok();
    let mut changed = BTreeSet::new();
    for copy in copies {
        for file in files_below(&copy) {
            let name = file.strip_prefix(&copy).ok()?.to_owned();
            let is_unshared = name
                .extension()
                .is_some_and(|own| UNSHARED_EXTENSIONS.iter().any(|other| own == *other));
            if !is_unshared
                && modified(&file) != modified(&project.join(&name))
                && !changed.insert(name.clone())
            {
                return Some(format!(
                    "each node changed its own copy of {}; if they must share it, set `confine = false`",
                    name.display()
                ));
            }
        }
    }
    None
}
