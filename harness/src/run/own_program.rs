//! The command that repeats a run whose system exists only in the user's own program or test.

use std::path::Path;
use std::{env, thread};

use rashomon_checker::internal::common::text::quote;

/// Returns the command that runs the current test again or, outside a test, the current program.
pub fn own_program_command() -> String {
    let arguments = Vec::from_iter(env::args_os().map(|word| word.to_string_lossy().into_owned()));
    let package = env::var("CARGO_PKG_NAME").ok();
    command_for(&arguments, package.as_deref(), thread::current().name())
}

/// Returns the command for a process with these `arguments`, which Cargo started for `package`, if
/// any. The test harness names each test's `thread` after the test.
fn command_for(arguments: &[String], package: Option<&str>, thread: Option<&str>) -> String {
    let program = arguments.first().map_or("", String::as_str);
    let is_test_binary = Path::new(program).parent().is_some_and(|parent| parent.ends_with("deps"));
    let test = thread.filter(|name| is_test_binary && is_test_name(name));
    let Some(test) = test else {
        // Arguments may hold secrets, and the command is stored in files that users share.
        let reminder = if arguments.len() > 1 { " # with the same arguments" } else { "" };
        return format!("{}{reminder}", quote(program));
    };
    let is_optimised =
        Path::new(program).parent().is_some_and(|deps| deps.ends_with("release/deps"));
    let profile = if is_optimised { " --release" } else { "" };
    let runner = match package {
        Some(package) => format!("cargo test{profile} -p {} --", quote(package)),
        None => quote(program),
    };
    let runs_ignored =
        arguments.iter().any(|word| word == "--ignored" || word == "--include-ignored");
    let ignored = if runs_ignored { " --include-ignored" } else { "" };
    format!("{runner} --exact {test}{ignored}")
}

/// Returns whether `name` is a Rust path, unlike the names of the main thread and tokio's workers.
fn is_test_name(name: &str) -> bool {
    name != "main" && name.chars().all(|letter| letter.is_alphanumeric() || "_:".contains(letter))
}

#[cfg(test)]
mod tests {
    use super::command_for;

    #[test]
    fn the_command_selects_the_test_or_else_names_the_program() {
        let (binary, package) = ("target/debug/deps/faults-1f", Some("kv"));
        let cases = [
            (binary.to_owned(), package, "a::b", "cargo test -p kv -- --exact a::b".to_owned()),
            (
                format!("{binary} --ignored a"),
                package,
                "a::b",
                "cargo test -p kv -- --exact a::b --include-ignored".to_owned(),
            ),
            (
                "target/release/deps/faults-1f".to_owned(),
                package,
                "b",
                "cargo test --release -p kv -- --exact b".to_owned(),
            ),
            (binary.to_owned(), None, "b", format!("{binary} --exact b")),
            (binary.to_owned(), package, "main", binary.to_owned()),
            (binary.to_owned(), package, "tokio-rt-worker", binary.to_owned()),
            ("bin/kv".to_owned(), package, "worker", "bin/kv".to_owned()),
            ("kv --token t".to_owned(), None, "main", "kv # with the same arguments".to_owned()),
        ];
        for (line, package, thread, expected) in cases {
            let arguments = Vec::from_iter(line.split(' ').map(str::to_owned));
            assert_eq!(command_for(&arguments, package, Some(thread)), expected);
        }
    }
}
