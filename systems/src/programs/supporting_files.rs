//! Finds the files that commands and their scripts use without naming them as an argument: imported
//! modules, sourced scripts, templates, and binaries that a script starts.
//!
//! This reads text, and runs nothing. It takes every word that looks like a path or is imported,
//! and looks for it next to the script, in the project, and in the directories that were mentioned.
//! A store file lists in `files` whatever this misses.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use rashomon_harness::run::inputs::{MAX_FILES, entries, files_below, is_installed, read_copyable};
use regex::Regex;

use crate::programs::command_line::is_output_file;

/// Maximum number of distinct words that are looked up for one script.
const MAX_WORDS: usize = 2_000;
/// Maximum number of directories in which words are looked up.
const MAX_DIRECTORIES: usize = 16;
/// The words that make a line load modules by name.
const IMPORT_WORDS: [&str; 5] = ["import", "require", "require_relative", "-m", "node"];
/// The suffixes that turn the name of a module into the path of a file.
const MODULE_SUFFIXES: [&str; 8] =
    [".py", "/__init__.py", "/__main__.py", ".js", ".mjs", "/index.js", ".rb", ".lua"];
/// The extensions of the files that are taken from a directory which a command names.
const SETTINGS_EXTENSIONS: [&str; 9] =
    ["cfg", "cnf", "conf", "hcl", "ini", "properties", "sql", "yaml", "yml"];
/// Stands for a placeholder, a variable or a wildcard in a word.
const WILDCARD: char = '*';

/// Returns the files that `commands`, which run in `project`, and the files `named` refer to,
/// directly or through other scripts. The result includes the existing files of `named`, and the
/// files in or below `listed`. It has more than [`MAX_FILES`] files if the search was cut short.
pub(crate) fn find(
    commands: &[String],
    named: &[PathBuf],
    listed: &[PathBuf],
    project: &Path,
) -> Vec<PathBuf> {
    let mut search =
        Search { project, directories: Vec::new(), found: Vec::new(), seen: BTreeSet::new() };
    // A name without a directory is a program in `PATH`.
    named.iter().filter(|it| it.components().count() > 1).for_each(|it| search.add(it.clone()));
    listed.iter().flat_map(|it| files_below(it)).for_each(|it| search.insert(it));
    commands.iter().for_each(|command| search.scan(command, None));
    let mut next = 0;
    while let Some(script) = search.found.get(next).cloned() {
        next += 1;
        let bytes = (!is_installed(&script) || script.starts_with(project))
            .then(|| read_copyable(&script, project, listed));
        if let Some(text) = bytes.flatten().and_then(|bytes| String::from_utf8(bytes).ok()) {
            search.scan(&text, script.parent());
        }
    }
    search.found
}

struct Search<'a> {
    project: &'a Path,
    /// The directories that were mentioned so far.
    directories: Vec<PathBuf>,
    found: Vec<PathBuf>,
    /// The files of `found` with their directories resolved, to recognise other spellings.
    seen: BTreeSet<PathBuf>,
}

impl Search<'_> {
    /// Looks up the words of a command, or of a script in `directory`.
    fn scan(&mut self, text: &str, directory: Option<&Path>) {
        let (words, project) = (words(text), self.project);
        let mut bases: Vec<PathBuf> = directory.into_iter().map(Path::to_owned).collect();
        bases.push(self.project.to_owned());
        for (word, _) in &words {
            let paths = self.paths(word, &bases).into_iter();
            for path in paths.filter(|it| it.is_dir() && *it != project) {
                if directory.is_none() && !word.contains(WILDCARD) {
                    entries(&path)
                        .into_iter()
                        .filter(|it| is_settings(it))
                        .for_each(|it| self.add(it));
                }
                if self.directories.len() < MAX_DIRECTORIES && !self.directories.contains(&path) {
                    self.directories.push(path);
                }
            }
        }
        bases.extend(self.directories.iter().cloned());
        for (word, is_imported) in &words {
            if word.contains(['.', '/']) {
                self.paths(word, &bases).into_iter().for_each(|path| self.add(path));
            }
            if *is_imported {
                for module in module_paths(word) {
                    self.paths(&module, &bases).into_iter().for_each(|path| self.add(path));
                }
            }
        }
    }

    /// Returns the paths that `word` may mean, relative to one of `bases`.
    fn paths(&self, word: &str, bases: &[PathBuf]) -> Vec<PathBuf> {
        // In `$HERE/lib.sh`, the variable is probably a directory that is searched anyway.
        let word = word.strip_prefix("*/").unwrap_or(word);
        // So is a leading slash, as in `"$(dirname "$0")"/lib.sh` or `here + "/lib.py"`.
        let relative = word.trim_start_matches('/');
        let own = Some(PathBuf::from(word)).filter(|it| it.starts_with(self.project));
        let is_name = relative.contains(char::is_alphanumeric) || relative.contains("..");
        let paths = bases.iter().filter(|_| is_name).map(|base| base.join(relative));
        paths.chain(own).flat_map(expand_wildcard).collect()
    }

    fn add(&mut self, path: PathBuf) {
        if !is_output_file(&path) {
            self.insert(path);
        }
    }

    fn insert(&mut self, path: PathBuf) {
        if self.found.len() <= MAX_FILES && path.is_file() {
            let directory = path.parent().and_then(|it| fs::canonicalize(it).ok());
            let resolved = directory.unwrap_or_default().join(path.file_name().unwrap_or_default());
            if self.seen.insert(resolved) {
                self.found.push(path);
            }
        }
    }
}

/// Returns the words of `text` outside comments, each with whether its line imports modules.
fn words(text: &str) -> BTreeSet<(String, bool)> {
    static VARIABLE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"\$?\{[A-Za-z0-9_:.]*\}|\$[A-Za-z0-9_]+").expect("the pattern is valid")
    });
    let mut words = BTreeSet::new();
    for line in
        text.lines().map(str::trim).filter(|it| !it.starts_with('#') && !it.starts_with("//"))
    {
        let line = VARIABLE.replace_all(line, "*");
        let is_in_word = |it: char| it.is_alphanumeric() || "_-+./*".contains(it);
        let in_line: Vec<&str> =
            line.split(|it| !is_in_word(it)).filter(|it| !it.is_empty()).collect();
        let imports = in_line.iter().any(|word| IMPORT_WORDS.contains(word));
        // `from package import module` may load `package/module.py`.
        let submodules = match in_line.as_slice() {
            ["from", package, "import", names @ ..] => names
                .iter()
                .map(|name| format!("{}.{name}", package.trim_end_matches('.')))
                .collect(),
            _ => Vec::new(),
        };
        for word in in_line.into_iter().map(str::to_owned).chain(submodules) {
            if words.len() < MAX_WORDS {
                words.insert((word, imports));
            }
        }
    }
    words
}

/// Returns the paths of the files that importing `module` may load.
fn module_paths(module: &str) -> Vec<String> {
    let mut stems = Vec::new();
    if module.contains('/') {
        stems.push(module.to_owned());
    } else {
        // In Python, each leading dot after the first means the parent package.
        let name = module.trim_start_matches('.');
        let mut stem = "../".repeat((module.len() - name.len()).saturating_sub(1));
        for part in name.split('.').filter(|part| !part.is_empty() && !part.contains(WILDCARD)) {
            stems.push(format!("{stem}{part}"));
            stem += &format!("{part}/");
        }
    }
    stems.iter().flat_map(|stem| MODULE_SUFFIXES.map(|suffix| format!("{stem}{suffix}"))).collect()
}

/// Returns the paths that match `path`, whose file name may have a wildcard. A name must have more
/// than the wildcard, because it would otherwise match a whole directory.
fn expand_wildcard(path: PathBuf) -> Vec<PathBuf> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let (Some((prefix, _)), Some((_, suffix))) =
        (name.split_once(WILDCARD), name.rsplit_once(WILDCARD))
    else {
        return vec![path];
    };
    let matches = |it: &PathBuf| {
        let name = it.file_name().unwrap_or_default().to_string_lossy();
        name.strip_prefix(prefix).is_some_and(|rest| rest.ends_with(suffix))
    };
    let has_extension = suffix.rsplit_once('.').is_some_and(|(_, extension)| !extension.is_empty());
    let directory = path.parent().filter(|_| has_extension);
    directory.into_iter().flat_map(entries).filter(matches).collect()
}

fn is_settings(path: &Path) -> bool {
    path.extension().is_some_and(|it| SETTINGS_EXTENSIONS.iter().any(|extension| it == *extension))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_of_loading_a_file_is_followed_and_nothing_else_is_taken() {
        let project = tempfile::tempdir().unwrap();
        let files = "lib.sh helper.py util.js notes.txt store.log bin/server bin/own.sh lib/deep.py \
                     pkg/__init__.py pkg/sub.py pkg/unused.py conf/n1.toml conf/n2.toml conf/a.conf";
        for name in files.split(' ').map(|it| project.path().join(it)) {
            fs::create_dir_all(name.parent().unwrap()).unwrap();
            fs::write(name, "").unwrap();
        }
        let absolute = format!(". {}/lib.sh /etc/passwd", project.path().display());
        for (command, script, expected) in [
            ("", ". ./lib.sh > store.log # fine\n# see notes.txt", "lib.sh"),
            ("", r#"source "$(dirname "$0")/own.sh""#, "own.sh"),
            ("", r#". "${HERE}/../lib.sh"; exec $HERE/server"#, "lib.sh server"),
            ("", &absolute, "lib.sh"),
            ("", "import os, helper\nprint(util)", "helper.py"),
            ("", "from pkg import sub", "__init__.py sub.py"),
            ("", "from ..pkg.sub import f", "__init__.py sub.py"),
            ("", "sys.path.append('lib')\nimport deep", "deep.py"),
            ("", "const util = require('../util')", "util.js"),
            ("", "x = a * b; cat $file *; y = '*.*'", ""),
            ("PYTHONPATH=lib run", "import deep", "deep.py"),
            ("python3 -m pkg.sub", "", "__init__.py sub.py"),
            ("cd bin && ./server", "", "server"),
            ("run --config conf/{node}.toml {data}", "", "n1.toml n2.toml"),
            ("run --config-dir=conf", "", "a.conf"),
        ] {
            let main = project.path().join("bin/main");
            fs::write(&main, script).unwrap();
            let found = find(&[command.into()], &["sh".into(), main], &[], project.path());
            let mut names: Vec<_> =
                found[1..].iter().filter_map(|it| it.file_name()?.to_str()).collect();
            names.sort_unstable();
            assert_eq!(names.join(" "), expected, "{command}{script}");
        }
    }
}
