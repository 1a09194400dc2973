//! Finds the binaries and scripts that a shell command refers to, so that a run can save
//! them or their checksums.
//!
//! This splits words roughly as a shell does. It does not expand variables or patterns.

use std::path::{Path, PathBuf};

use rashomon_nemesis::internal::os::tool::Tool;

/// Commands that run another command, given as their argument.
const WRAPPER_COMMANDS: [&str; 6] = ["env", "exec", "nice", "nohup", "setsid", "timeout"];
/// Extensions of output files. Such files change in every test run, so they get no checksum.
const OUTPUT_EXTENSIONS: [&str; 5] = ["log", "out", "err", "pid", "db"];

/// Returns the interpreter that is the first word of `command`, if its package is known. A later
/// word could depend on an earlier one, which may change the `PATH`.
pub(crate) fn interpreter(command: &str) -> Option<Tool> {
    const INTERPRETERS: [Tool; 4] = [
        Tool { name: "java", package: "default-jre-headless" },
        Tool { name: "node", package: "nodejs" },
        Tool { name: "python3", package: "python3" },
        Tool { name: "ruby", package: "ruby" },
    ];
    let first = command.split_whitespace().next()?;
    INTERPRETERS.into_iter().find(|tool| tool.name == first)
}

/// Returns the program that `command` runs in `directory`, and the existing files among its arguments.
pub(crate) fn referenced_files(command: &str, directory: &Path) -> Vec<PathBuf> {
    let words = split_words(command, directory);
    let is_program = |word: &&String| {
        let is_wrapper_argument =
            word.contains('=') || word.starts_with(|it: char| it == '-' || it.is_ascii_digit());
        !is_wrapper_argument && !WRAPPER_COMMANDS.contains(&word.as_str())
    };
    // A program without a slash is looked up in `PATH` later.
    let program = words.iter().find(is_program).filter(|word| !word.contains('/'));
    program.map(PathBuf::from).into_iter().chain(existing_input_files(&words, directory)).collect()
}

/// Returns the existing files that `words` name, except output files.
pub(crate) fn existing_input_files(words: &[String], directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for (index, word) in words.iter().enumerate() {
        let file = directory.join(word.rsplit('=').next().unwrap_or(word));
        let is_redirected = index > 0 && words[index - 1] == ">";
        if is_redirected || is_output_file(&file) {
            continue;
        }
        if file.is_file() {
            files.push(file);
        } else if word.contains(' ') {
            // The word may be an inline script, as in `sh -c './store --fast'`.
            files.extend(existing_input_files(&split_words(word, directory), directory));
        }
    }
    files
}

/// Returns whether `file` has the name of a log or another output.
pub(crate) fn is_output_file(file: &Path) -> bool {
    file.extension().is_some_and(|it| OUTPUT_EXTENSIONS.iter().any(|output| it == *output))
}

/// Splits a command into words, and those at operators unless they name a file in `directory`. Of
/// the operators, only `>` is kept.
fn split_words(command: &str, directory: &Path) -> Vec<String> {
    let mut words = Vec::new();
    for word in shlex::Shlex::new(command) {
        // Only a quoted word can contain a space.
        if word.contains(' ') || directory.join(&word).is_file() {
            words.push(word);
        } else {
            let spaced = word.replace('>', " > ").replace([';', '|', '&', '(', ')', '<'], " ");
            words.extend(spaced.split_whitespace().map(str::to_owned));
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_programs_and_input_files_of_a_command_but_not_its_outputs() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["store", "a b.py", "c(1).py", "my.yml", "output", "store.log"] {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        for (command, expected) in [
            ("./store --config=my.yml --log store.log >> output 2>&1", &["store", "my.yml"][..]),
            ("env DEBUG=1 python3 'a b.py' missing.py", &["python3", "a b.py"]),
            ("sh -c 'sleep 1; ./store x'", &["sh", "store"]),
            (r"python3 a\ b.py 'c(1).py' # my.yml", &["python3", "a b.py", "c(1).py"]),
            ("(true&&./store>output)", &["true", "store"]),
        ] {
            let found = referenced_files(command, directory.path());
            let names: Vec<_> = found.iter().filter_map(|it| it.file_name()?.to_str()).collect();
            assert_eq!(names, expected, "{command}");
        }
    }
}
