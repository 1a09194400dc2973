//! Tests that the repository paths named in source files, messages and documentation exist.

use std::fs;
use std::path::{Path, PathBuf};

/// Adds the paths of all source and documentation files below `directory` to `found`.
fn texts(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("it can be listed") {
        let path = entry.expect("an entry").path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() && !name.starts_with('.') && !name.starts_with("target") {
            texts(&path, found);
        } else if name.ends_with(".rs") || name.ends_with(".md") {
            found.push(path);
        }
    }
}

#[test]
fn every_page_that_is_named_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (mut files, mut named) = (Vec::new(), 0);
    texts(root, &mut files);
    for file in files {
        let text = fs::read_to_string(&file).expect("it is text");
        for after in text.split("docs/").skip(1) {
            let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
            let page = after.split(|c: char| !is_part(c)).next().unwrap_or_default();
            if !page.is_empty() && after[page.len()..].starts_with(".md") {
                named += 1;
                let exists = root.join(format!("docs/{page}.md")).is_file();
                assert!(exists, "{} names docs/{page}.md", file.display());
            }
        }
    }
    assert!(named > 50, "only {named} were found");
}

/// Returns whether `code` looks like the path of a source file or directory. Placeholders and build
/// output do not count.
fn is_repository_path(code: &str) -> bool {
    const ENDINGS: [&str; 9] = ["/", ".rs", ".toml", ".md", ".sh", ".py", ".js", ".css", ".yml"];
    code.contains('/')
        && code.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
        && ENDINGS.iter().any(|ending| code.ends_with(ending))
        && !["NAME", "STORE"].iter().any(|placeholder| code.contains(placeholder))
        && !code.starts_with("target/")
}

#[test]
fn every_path_in_the_contributor_guides_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    for page in ["ARCHITECTURE.md", "CONTRIBUTING.md", "docs/extend.md"] {
        let text = fs::read_to_string(root.join(page)).expect("the page is readable");
        // Splitting at backticks yields prose and code alternately. This also holds for code
        // fences, because they have an odd number of backticks.
        let code = text.split('`').skip(1).step_by(2);
        let paths: Vec<&str> = code.filter(|code| is_repository_path(code)).collect();
        assert!(!paths.is_empty(), "found no paths in {page}");
        let missing: Vec<&str> =
            paths.into_iter().filter(|path| !root.join(path).exists()).collect();
        assert!(missing.is_empty(), "{page} names paths that do not exist: {missing:?}");
    }
}
