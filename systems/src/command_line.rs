//! Analyses the shell commands of a store file: finds the files that a command refers to, so that
//! their checksums can be recorded, and the server in a list of commands.
//!
//! This splits words roughly as a shell does. It does not expand variables or patterns.

use std::path::{Path, PathBuf};

/// Commands that run another command, given as their argument.
const WRAPPER_COMMANDS: [&str; 6] = ["env", "exec", "nice", "nohup", "setsid", "timeout"];
/// Extensions of output files. Such files change in every test run, so they get no checksum.
const OUTPUT_EXTENSIONS: [&str; 5] = ["log", "out", "err", "pid", "db"];

/// Returns the program that `command` runs in `directory`, and the existing files among its arguments.
pub(crate) fn referenced_files(command: &str, directory: &Path) -> Vec<PathBuf> {
    let words = split_words(command);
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
        if is_redirected
            || file
                .extension()
                .is_some_and(|it| OUTPUT_EXTENSIONS.iter().any(|output| it == *output))
        {
            continue;
        }
        if file.is_file() {
            files.push(file);
        } else if word.contains(' ') {
            // The word may be an inline script, as in `sh -c './store --fast'`.
            files.extend(existing_input_files(&split_words(word), directory));
        }
    }
    files
}

/// Splits a command at spaces and operators outside of quotes. Of the operators, only `>` is kept.
fn split_words(command: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    for character in command.chars() {
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (None, '\'' | '"') => quote = Some(character),
            (None, _) if character.is_whitespace() || ";|&()<>".contains(character) => {
                words.push(std::mem::take(&mut word));
                words.extend((character == '>').then(|| ">".to_owned()));
            }
            _ => word.push(character),
        }
    }
    words.into_iter().chain([word]).filter(|word| !word.is_empty()).collect()
}

/// Returns `script` as one shell command, in which the last command of the list replaces the shell.
/// Signals and clock faults then reach the server in `mkdir -p db && ./server`.
pub(crate) fn exec_last(script: &str) -> String {
    let (before, last) = script.split_at(start_of_last_command(script));
    let word = last.split(|it: char| it.is_whitespace() || it == ';').next().unwrap_or_default();
    // `exec` cannot precede the end of a compound command, or a variable assignment.
    let is_simple = !["", "exec", "fi", "done", "esac", "}"].contains(&word)
        && !word.starts_with('(')
        && !word.split('/').next().unwrap_or_default().contains('=');
    format!("{{ {before}{}{last}\n}}", if is_simple { "exec " } else { "" })
}

/// Returns the offset of the last command in a list whose separators are `;`, `&`, `&&`, `||` or
/// newlines. The search ends at a here-document.
fn start_of_last_command(script: &str) -> usize {
    let (mut start, mut is_separated, mut previous) = (0, true, ' ');
    // The closing characters of the open quotes, parentheses and comment.
    let mut open: Vec<char> = Vec::new();
    let mut characters = script.char_indices().peekable();
    while let Some((offset, character)) = characters.next() {
        let next = characters.peek().map(|(_, it)| *it);
        match (open.last(), character) {
            (Some(close), _) if *close == character => {
                open.pop();
                is_separated |= character == '\n' && open.is_empty();
            }
            (Some('\'' | '\n'), _) => {}
            (_, '\\') => drop(characters.next()),
            (Some('"'), '(') if previous == '$' => open.push(')'),
            (Some('"' | '`'), _) => {}
            (_, '#') if previous.is_whitespace() => open.push('\n'),
            (None, '<') if next == Some('<') => break,
            (None, ';' | '\n') => is_separated = true,
            (None, '&') if !"<>".contains(previous) => is_separated = true,
            (None, '|') if next == Some('|') || previous == '|' => is_separated = true,
            (_, character) if character.is_whitespace() => {}
            (_, character) => {
                if std::mem::take(&mut is_separated) {
                    start = offset;
                }
                match character {
                    '\'' | '"' | '`' => open.push(character),
                    '(' => open.push(')'),
                    _ => {}
                }
            }
        }
        previous = character;
    }
    start
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_programs_and_input_files_of_a_command_but_not_its_outputs() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["store", "a b.py", "my.yml", "output", "store.log"] {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        for (command, expected) in [
            ("./store --config=my.yml --log store.log >> output 2>&1", &["store", "my.yml"][..]),
            ("env DEBUG=1 python3 'a b.py' missing.py", &["python3", "a b.py"]),
            ("sh -c 'sleep 1; ./store x'", &["sh", "store"]),
        ] {
            let found = referenced_files(command, directory.path());
            let names: Vec<_> = found.iter().filter_map(|it| it.file_name()?.to_str()).collect();
            assert_eq!(names, expected, "{command}");
        }
    }

    #[test]
    fn every_command_of_a_list_runs_and_the_last_replaces_the_shell() {
        let arguments = ["", "'a;b'", "\"a && $(echo \";\")\"", "$(true || true)", "a\\;", "2>&1"];
        for first in ["", "echo 1 &&", "echo 1;", "echo 1 # it's\n", "! echo 1 ||", "true &"] {
            for ending in ["", ";", "\n", " # a; b", " <<E\na; b\nE"] {
                for argument in arguments {
                    let script = format!("{first} sh -c 'echo $$' \\\n {argument}{ending}");
                    let mut command = std::process::Command::new("/bin/sh");
                    // The final `false` keeps the shell from using `exec` by itself.
                    let script = format!("echo $$ && {}; false", exec_last(&script));
                    let output = command.args(["-c", &script]).output().unwrap();
                    let output = String::from_utf8(output.stdout).unwrap();
                    let (pid, rest) = output.split_once('\n').expect(&script);
                    let echoed = if first.contains("echo") { "1\n" } else { "" };
                    assert_eq!(rest, format!("{echoed}{pid}\n"), "{script}");
                }
            }
        }
        for script in ["A=1 ./a", "if a; then b; fi", "a; exec b", "(a; b)", "{ a; }"] {
            assert_eq!(exec_last(script), format!("{{ {script}\n}}"));
        }
    }
}
