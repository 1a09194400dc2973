//! Tests that invalid arguments exit with code 2 and a message that describes the valid values.

#[cfg(target_os = "linux")]
use std::fs::OpenOptions;
use std::process::Command;
#[cfg(target_os = "linux")]
use std::process::Stdio;

use crate::support::TestDir;

#[test]
fn invalid_values_are_rejected_with_the_valid_ones() {
    let dir = TestDir::new();
    for (arguments, words) in [
        (
            &["test", "--bug", "stale-raed"][..],
            "did you mean stale-read?\n  See `rashomon list bugs`",
        ),
        (&["test", "--version", "./etcd"], "use --binary PATH"),
        (&["hunt", "--seed", "1", "--version", "./etcd", "--jobs", "1"], "use --binary PATH"),
        (&["sim", "--schedule", "at 1s fill n1"], ": `fill` is now called `full-disk`"),
        (&["test", "--rate", "-1"], "a number from 0.01 to 100000"),
        (&["test", "--rate", "nan"], "a number from 0.01 to 100000"),
        (&["test", "--nodes", "0"], "a number from 1 to 100"),
        (&["test", "--nodes", "-3"], "a number from 1 to 100"),
        (&["test", "--seed", "-1"], "a whole number from 0"),
        (&["test", "--time-limit", "-5s"], "write 30s, 500ms, 2m or 1h"),
        (&["sim", "--concurrency", "-1"], "-1 is not in 1..=1000"),
        (&["compare", "raft", "--runs", "0"], "from 1 to 100000 runs"),
        (&["zoo", "--bug", "stale-raed"], "did you mean stale-read?"),
        (&["list"], "stores, workloads, faults, guarantees, models or bugs"),
        (&["test", "--workload", "queue"], "queue needs `enqueue`, which raft does not support"),
    ] {
        let run = dir.rashomon(arguments);
        assert_eq!(run.code(), Some(2), "{arguments:?}\n{}", run.full_output());
        assert!(run.stderr.contains(words), "{arguments:?}\n{}", run.full_output());
    }
    assert!(!dir.path().join("runs").exists(), "no run may have started");
}

/// Failing to write the results exits with code 4, unless the verdict is a violation.
#[cfg(target_os = "linux")]
#[test]
fn results_that_cannot_be_written_are_an_error() {
    let dir = TestDir::new();
    let event = |kind: &str, f: &str, value: &str| {
        format!(r#"{{"index":0,"time":0,"process":0,"type":"{kind}","f":"{f}","value":{value}}}"#)
            + "\n"
    };
    let operation = |f, argument, result| event("invoke", f, argument) + &event("ok", f, result);
    let valid = [
        operation("write", "1", "1"),
        operation("write", "2", "2"),
        operation("read", "null", "2"),
    ]
    .concat();
    let stale = [
        operation("write", "1", "1"),
        operation("write", "2", "2"),
        operation("read", "null", "1"),
    ]
    .concat();
    dir.write("valid.jsonl", valid);
    dir.write("stale.jsonl", stale);
    for (arguments, code) in [
        ("list stores", 4),
        ("list bugs --markdown", 4),
        ("sim --seed 1 --time-limit 2s", 4),
        ("sim --seeds 1..2 --time-limit 2s --json", 4),
        ("check valid.jsonl", 4),
        ("check --json valid.jsonl", 4),
        ("check stale.jsonl", 1),
    ] {
        let full =
            OpenOptions::new().write(true).open("/dev/full").expect("/dev/full exists on Linux");
        let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
        command.args(arguments.split(' ')).current_dir(dir.path()).stdout(Stdio::from(full));
        let run = command.output().expect("the binary starts");
        let message = String::from_utf8_lossy(&run.stderr);
        assert_eq!(run.status.code(), Some(code), "{arguments}: {message}");
        assert!(message.contains("cannot be written"), "{arguments}: {message}");
    }
}

/// A reader that closes the pipe early, such as `head`, is not an error on standard output or
/// standard error.
#[test]
fn a_closed_pipe_is_not_an_error() {
    let dir = TestDir::new();
    for arguments in ["list bugs", "sim --seeds 1..3 --time-limit 2s", "list nothing"] {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
        command.args(arguments.split(' ')).current_dir(dir.path());
        command.stdout(writer.try_clone().expect("the pipe can be cloned")).stderr(writer);
        let expected = if arguments.ends_with("nothing") { 2 } else { 0 };
        assert_eq!(
            command.status().expect("the binary starts").code(),
            Some(expected),
            "{arguments}"
        );
    }
}
