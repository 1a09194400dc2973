//! Reads a user's configuration file for a database, expands its includes, and finds the file paths
//! in it.
//!
//! Paths are recognised by their syntax, without knowing each database's settings. A wrong guess is
//! harmless: a path that is missed stays read-only, and the server reports that it cannot write
//! there.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use glob::Pattern;
use rashomon_checker::internal::history::read::decode::to_text_lossy;
use rashomon_harness::internal::run_files::inputs::original_directory;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use regex::Regex;

/// Maximum nesting depth of includes. The limit also breaks include cycles.
const MAX_INCLUDE_DEPTH: usize = 10;

/// Matches an include directive of MariaDB, NATS, PostgreSQL or Redis.
static INCLUDE_DIRECTIVE: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?ix)^\s* (?<key>!?include(?:dir|_dir|_if_exists)?) [\s=]+
        (?: "(?<a>[^"]*)" | '(?<b>[^']*)' | (?<c>[^\s;,]+) )"#;
    Regex::new(pattern).expect("the pattern is valid")
});

/// Matches an absolute path, quoted or not, but not the `//` of a URL.
static ABSOLUTE_PATH: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?x) "(?<a>/[^/";,][^";,]*)" | '(?<b>/[^/';,][^';,]*)'
        | (?:^|[\s=:,;'"\[(]) (?<c>/[^/\s'",;:)\]}][^\s'",;:)\]}]*)"#;
    Regex::new(pattern).expect("the pattern is valid")
});

/// System directories for installed software and its settings. Nodes only read from them.
const SYSTEM_DIRECTORIES: [&str; 21] = [
    "/bin",
    "/dev",
    "/etc",
    "/lib",
    "/lib64",
    "/nix",
    "/proc",
    "/sbin",
    "/snap",
    "/sys",
    "/usr/bin",
    "/usr/lib",
    "/usr/lib64",
    "/usr/libexec",
    "/usr/local/bin",
    "/usr/local/etc",
    "/usr/local/lib",
    "/usr/local/sbin",
    "/usr/local/share",
    "/usr/sbin",
    "/usr/share",
];

/// A configuration file with its includes expanded in place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Configuration {
    text: String,
    /// The files and directories that were read.
    sources: Vec<PathBuf>,
}

/// The way in which a server uses a path in its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PathUsage {
    Input,
    OutputFile,
    OutputDirectory,
}

impl Configuration {
    /// Reads `file` and its includes.
    ///
    /// # Errors
    /// When `file` or a required include cannot be read.
    pub(crate) fn read(file: &Path) -> Result<Self, SystemError> {
        let mut configuration = Configuration::default();
        configuration.append_file(file, 0).map_err(|source| SystemError::Io {
            what: format!("cannot read the configuration {}", file.display()),
            source,
        })?;
        Ok(configuration)
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Returns the files that the configuration includes.
    pub(crate) fn included_files(&self) -> impl Iterator<Item = PathBuf> {
        self.sources.iter().skip(1).filter(|it| it.is_file()).cloned()
    }

    fn append_file(&mut self, file: &Path, depth: usize) -> io::Result<()> {
        let text = to_text_lossy(&fs::read(file)?);
        self.sources.push(file.to_owned());
        let directory = original_directory(file).or_else(|| file.parent().map(Path::to_owned));
        for (index, line) in text.lines().enumerate() {
            let Some(include) = INCLUDE_DIRECTIVE.captures(line) else {
                self.text.extend([line, "\n"]);
                continue;
            };
            let target = directory.clone().unwrap_or_default().join(captured_text(&include));
            let appended = match depth < MAX_INCLUDE_DEPTH {
                true => self.append_include(&target, depth + 1),
                false => Err(io::Error::other("it includes itself")),
            };
            // The database servers also ignore a missing file in `include_if_exists` and
            // `!include`.
            let is_optional = matches!(&include["key"], "include_if_exists" | "!include");
            match appended {
                Err(error) if is_optional && error.kind() == io::ErrorKind::NotFound => {}
                Err(error) if depth == 0 => {
                    let (line, target) = (index + 1, target.display());
                    let text = format!(
                        "line {line} includes {target}: {error}; make that file readable, or remove the line"
                    );
                    return Err(io::Error::new(error.kind(), text));
                }
                other => other?,
            }
        }
        Ok(())
    }

    /// Appends the contents of an include's `target`: one file, the `.conf` and `.cnf` files of a
    /// directory, or the files that match a `*` pattern.
    fn append_include(&mut self, target: &Path, depth: usize) -> io::Result<()> {
        let name = target.file_name().unwrap_or_default().to_string_lossy();
        let (directory, patterns) = match target.parent() {
            Some(directory) if name.contains('*') => (directory, vec![&*name]),
            _ if target.is_dir() => (target, vec!["*.conf", "*.cnf"]),
            _ => return self.append_file(target, depth),
        };
        let patterns: Result<Vec<Pattern>, _> = patterns.into_iter().map(Pattern::new).collect();
        let patterns = patterns.map_err(io::Error::other)?;
        self.sources.push(directory.to_owned());
        let mut files = Vec::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if patterns.iter().any(|pattern| pattern.matches(&entry.file_name().to_string_lossy()))
            {
                files.push(entry.path());
            }
        }
        files.sort();
        files.iter().try_for_each(|file| self.append_file(file, depth))
    }

    /// Sets up a node's file system sandbox: the paths that the server reads stay visible, and the
    /// paths that it writes become private to the node.
    pub(crate) fn add_paths_to_sandbox(&self, confinement: &mut Confinement) {
        self.sources.iter().for_each(|source| confinement.keep_visible(source));
        for (path, purpose) in self.text.lines().flat_map(paths_in_line) {
            match purpose {
                PathUsage::Input => confinement.keep_visible(path),
                PathUsage::OutputFile => confinement.private_file(path),
                PathUsage::OutputDirectory => confinement.private_directory(path),
            }
        }
    }
}

/// Returns the text of the capture group that matched: `a` (double-quoted), `b` (single-quoted) or
/// `c` (unquoted).
fn captured_text<'a>(found: &regex::Captures<'a>) -> &'a str {
    ["a", "b", "c"].iter().find_map(|group| found.name(group)).map_or("", |it| it.as_str())
}

/// Returns the absolute paths in a line.
fn paths_in_line(line: &str) -> Vec<(&Path, PathUsage)> {
    let line = line.trim_start();
    if ["#", ";", "//"].iter().any(|comment| line.starts_with(comment)) {
        return Vec::new();
    }
    let line = [" #", "\t#"].iter().fold(line, |line, mark| line.split(mark).next().unwrap_or(""));
    let is_name = |it: char| it.is_alphanumeric() || "_-.".contains(it);
    let (mut paths, mut setting, mut position) = (Vec::new(), "", 0);
    for found in ABSOLUTE_PATH.captures_iter(line) {
        let path = captured_text(&found);
        // The last word before a path names its setting. If there is none, the path continues a
        // list, and belongs to the previous setting.
        let mut words = line[position..found.get_match().start()].rsplit(|it| !is_name(it));
        setting = words.find(|word| !word.is_empty()).unwrap_or(setting);
        position = found.get_match().end();
        paths.push((Path::new(path), guess_path_usage(&setting.to_lowercase(), path)));
    }
    paths
}

/// Guesses whether the server reads or writes the path `text`, from the path and the lower-case
/// name of its `setting`.
fn guess_path_usage(setting: &str, text: &str) -> PathUsage {
    let path = Path::new(text);
    let has_word = |words: &[&str]| setting.split(['_', '-', '.']).any(|it| words.contains(&it));
    let is_installed =
        text == "/usr" || SYSTEM_DIRECTORIES.iter().any(|root| path.starts_with(root));
    let is_software =
        ["plugin", "basedir", "messages", "character"].iter().any(|it| setting.contains(it));
    if is_installed && !path.starts_with("/dev/shm") || is_software {
        return PathUsage::Input;
    }
    if path.is_dir() || text.ends_with('/') || ["dir", "path"].iter().any(|it| setting.contains(it))
    {
        return if path.is_file() { PathUsage::Input } else { PathUsage::OutputDirectory };
    }
    let is_output =
        has_word(&["log", "logfile", "pid", "pidfile", "gcache", "cluster", "filename"])
            && !has_word(&["key"]);
    if path.is_file() && !is_output { PathUsage::Input } else { PathUsage::OutputFile }
}

#[cfg(test)]
mod tests {
    use super::PathUsage::*;
    use super::*;

    #[test]
    fn paths_are_found_in_every_syntax() {
        let cases: &[(&str, &[(&str, PathUsage)])] = &[
            ("log_bin = /no/logs/bin # or /b", &[("/no/logs/bin", OutputFile)]),
            ("innodb-undo-directory=/no/undo", &[("/no/undo", OutputDirectory)]),
            ("tmpdir=/no/a:/no/b/", &[("/no/a", OutputDirectory), ("/no/b/", OutputDirectory)]),
            ("log_directory = '/no/my logs'", &[("/no/my logs", OutputDirectory)]),
            ("  \"store_dir\": \"/no/js\",", &[("/no/js", OutputDirectory)]),
            ("wal-dir: /dev/shm/wal", &[("/dev/shm/wal", OutputDirectory)]),
            (
                "wsrep_provider_options=\"gcache.dir=/no/g; gcache.name=/no/g.cache\"",
                &[("/no/g", OutputDirectory), ("/no/g.cache", OutputFile)],
            ),
            ("basedir = /usr", &[("/usr", Input)]),
            ("plugin_dir = /no/plugins", &[("/no/plugins", Input)]),
            ("loadmodule /usr/lib/m.so", &[("/usr/lib/m.so", Input)]),
            ("routes = [nats://a:1/b, http://c/d]", &[]),
            ("default_vhost = /", &[]),
            ("# dir /no/data", &[]),
        ];
        for (line, expected) in cases {
            let expected: Vec<_> = expected.iter().map(|it| (Path::new(it.0), it.1)).collect();
            assert_eq!(paths_in_line(line), expected, "{line}");
        }
    }

    #[test]
    fn an_existing_file_counts_as_input_unless_it_is_a_log() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        assert_eq!(guess_path_usage("aclfile", path), Input);
        assert_eq!(guess_path_usage("file_key_management_filename", path), Input);
        assert_eq!(guess_path_usage("log-bin-index", path), OutputFile);
    }

    #[test]
    fn includes_are_expanded_in_place() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        let read = |name: &str| Configuration::read(&directory.path().join(name));
        fs::create_dir(directory.path().join("d")).unwrap();
        write("d/2.cnf", "two\r\n");
        write("d/1.conf", "one");
        write("d/3.txt", "three");
        write("a", "\u{feff}!includedir d\ninclude_if_exists = 'no'\nx\ninclude \"d/*.txt\"\n");
        assert_eq!(read("a").unwrap().text, "one\ntwo\nx\nthree\n");
        write("b", "x\ninclude missing.conf\n");
        write("c", "include ./c\n");
        for (name, expected) in [("b", "line 2 includes"), ("c", "it includes itself")] {
            let Err(SystemError::Io { source, .. }) = read(name) else { panic!("{name} was read") };
            assert!(source.to_string().contains(expected), "{source}");
        }
    }
}
