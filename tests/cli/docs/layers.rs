//! Checks that the modules of every crate form the layers that its `lib.rs` lists.

use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;

/// The directories whose first file lists their modules from the bottom up, each with its path in its crate.
const LAYERED: [(&str, &str); 12] = [
    ("builtin/src", ""),
    ("campaign/src", ""),
    ("checker/src", ""),
    ("checker/src", "history"),
    ("harness/src", ""),
    ("nemesis/src", ""),
    ("report/src", ""),
    ("search/src", ""),
    ("simulator/src", ""),
    ("stores/src", ""),
    ("systems/src", ""),
    ("src", ""),
];
const MODULES_MAX: usize = 20;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the Rust files under `directory`, apart from tests, which may use any module.
fn source_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().unwrap().to_str().unwrap().ends_with("tests") {
            continue;
        } else if path.is_dir() {
            files.extend(source_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

/// Returns the paths in `source` that begin with `crate` or `super`, as seen from the crate's root.
/// `module` is the path of the file. Comments may link to any module.
fn paths_in(source: &str, module: &[&str], pattern: &Regex) -> Vec<Vec<String>> {
    let lines = source.lines().take_while(|line| !line.ends_with("mod tests {"));
    let code: String = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
    let mut paths = Vec::new();
    for found in pattern.captures_iter(&code) {
        let levels = found[1].matches("super").count();
        let start = if levels == 0 { &[] } else { &module[..module.len().saturating_sub(levels)] };
        for last in found[3].trim_matches(['{', '}']).split(',') {
            let segments = found[2].split("::").chain(last.trim().split("::"));
            let path = start.iter().copied().chain(segments).filter(|segment| !segment.is_empty());
            paths.push(path.map(str::to_owned).collect());
        }
    }
    paths
}

fn path_pattern() -> Regex {
    Regex::new(r"(?-u)\b(crate::|(?:super::)+)((?:\w+::)*)(\w+|\{[\w:, ]*\})").unwrap()
}

#[test]
fn no_module_imports_a_later_one() {
    let declaration = Regex::new(r"(?m)^(?:pub\S* )?mod (\w+);").unwrap();
    let pattern = path_pattern();
    let mut upward = Vec::new();
    for (source, parent) in LAYERED {
        let directory = root().join(source).join(parent);
        let list = directory.join(if parent.is_empty() { "lib.rs" } else { "mod.rs" });
        let list = fs::read_to_string(list).unwrap();
        let layers: Vec<_> = declaration.captures_iter(&list).map(|it| it[1].to_owned()).collect();
        assert!(layers.len() >= 3, "{source}");
        let depth = usize::from(!parent.is_empty());
        let level =
            |name: &str| layers.iter().position(|layer| layer == name && name != "internal");
        for file in source_files(&directory) {
            let relative = file.strip_prefix(root().join(source)).unwrap().with_extension("");
            let module: Vec<_> =
                relative.iter().map(|it| it.to_str().unwrap()).filter(|it| *it != "mod").collect();
            let Some(own) = module.get(depth).and_then(|name| level(name)) else { continue };
            for path in paths_in(&fs::read_to_string(&file).unwrap(), &module, &pattern) {
                let is_sibling = path.len() > depth && (depth == 0 || path[0] == parent);
                if is_sibling && level(&path[depth]) > Some(own) {
                    upward.push(format!("{} uses {}", file.display(), path.join("::")));
                }
            }
        }
    }
    assert!(upward.is_empty(), "move the shared code to a lower module:\n{}", upward.join("\n"));
}

#[test]
fn paths_are_resolved_but_comments_and_tests_are_skipped() {
    let source = "use crate::run::Runner;
        use super::{plan, system::System};
        /// See [`Hunt`](crate::hunt::Hunt).
        let entry = super::super::events::start();
        mod tests {
        use crate::judge;";
    let paths = paths_in(source, &["client", "status"], &path_pattern());
    let paths: Vec<_> = paths.iter().map(|path| path.join("::")).collect();
    assert_eq!(paths, ["run::Runner", "client::plan", "client::system::System", "events::start"]);
}

#[test]
fn no_directory_is_a_heap_of_modules() {
    let declaration = Regex::new(r"(?m)^(?:pub\S* )?mod \w+;").unwrap();
    for (source, _) in LAYERED {
        for file in source_files(&root().join(source)).iter().filter(|it| it.ends_with("mod.rs")) {
            let text = fs::read_to_string(file).unwrap();
            let modules = declaration.find_iter(&text).filter(|it| !it.as_str().contains("tests"));
            assert!(modules.count() <= MODULES_MAX, "group the modules of {}", file.display());
        }
    }
}
