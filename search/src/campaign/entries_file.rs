//! The generated file of known issues in the directory of a campaign or hunt.
//!
//! Its first line has a checksum of the rest, which tells a generated file from one that the user
//! has written or edited.

use std::path::Path;
use std::{fs, io};

use rashomon_harness::internal::text::text_file;
use sha2::{Digest, Sha256};

/// Name of the file.
pub const ENTRIES_FILE: &str = "known-issues.toml";
/// The start of the first line.
const HEADER: &str = "# Rashomon replaces or removes this file unless you edit it. Checksum:";

/// Makes `path` hold exactly `entries`, or removes it if there are none. A file that is not as it was
/// generated, or that is the file `in_use` for known issues, is left alone. Returns whether `path`
/// now has the entries.
///
/// # Errors
/// Fails if the file cannot be written or removed.
pub fn update_entries_file(
    path: &Path,
    entries: &[&str],
    in_use: Option<&Path>,
) -> io::Result<bool> {
    let entries = entries.iter().filter(|entry| !entry.is_empty());
    let body = String::from_iter(entries.map(|entry| format!("\n{}\n", entry.trim_end())));
    if let Ok(metadata) = fs::symlink_metadata(path) {
        let old = metadata.is_file().then(|| fs::read_to_string(path).ok()).flatten();
        let Some(old) = old.filter(|text| is_generated(text)) else { return Ok(false) };
        if old == with_header(&body) {
            return Ok(true);
        }
        if in_use.and_then(|file| file.canonicalize().ok()) == Some(path.canonicalize()?) {
            return Ok(false);
        }
        if body.is_empty() {
            fs::remove_file(path)?;
        }
    }
    if !body.is_empty() {
        text_file::replace(path, with_header(&body))?;
    }
    Ok(!body.is_empty())
}

fn with_header(body: &str) -> String {
    let digest = Sha256::digest(body);
    let checksum = String::from_iter(digest.iter().take(8).map(|byte| format!("{byte:02x}")));
    format!("{HEADER} {checksum}\n{body}")
}

fn is_generated(text: &str) -> bool {
    text.split_once('\n').is_some_and(|(_, body)| with_header(body) == text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::triage::known::KnownIssues;

    const ONE: &str = "[[issue]]\nname = 'one'\nsymptom = 'crash'\n";
    const OTHER: &str = "[[issue]]\nname = 'other'\nsymptom = 'lost-write'\n";

    #[test]
    fn a_generated_file_follows_the_entries() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(ENTRIES_FILE);
        assert!(!update_entries_file(&path, &[""], None).unwrap() && !path.exists());
        assert!(update_entries_file(&path, &[ONE, OTHER], None).unwrap());
        KnownIssues::read(&path).unwrap();
        assert!(fs::read_to_string(&path).unwrap().ends_with(&format!("\n\n{ONE}\n{OTHER}")));
        assert!(update_entries_file(&path, &[OTHER], None).unwrap());
        assert!(!fs::read_to_string(&path).unwrap().contains(ONE));
        assert!(!update_entries_file(&path, &[], None).unwrap() && !path.exists());
    }

    #[test]
    fn a_file_that_is_edited_in_use_or_a_link_is_left_alone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(ENTRIES_FILE);
        let assert_kept = |in_use: Option<&Path>| {
            let before = fs::read(&path).unwrap();
            for entries in [&[OTHER][..], &[]] {
                assert!(!update_entries_file(&path, entries, in_use).unwrap());
                assert_eq!(fs::read(&path).unwrap(), before);
            }
        };
        update_entries_file(&path, &[ONE], None).unwrap();
        assert_kept(Some(&directory.path().join(".").join(ENTRIES_FILE)));
        let generated = fs::read_to_string(&path).unwrap();
        for edited in [generated.replace("one", "two").into_bytes(), ONE.into(), vec![], vec![0xff]]
        {
            fs::write(&path, edited).unwrap();
            assert_kept(None);
        }
        fs::remove_file(&path).unwrap();
        fs::write(directory.path().join("target"), generated).unwrap();
        std::os::unix::fs::symlink("target", &path).unwrap();
        assert_kept(None);
    }
}
