//! Judges the exits of real programs after an injected I/O error. The programs and their recorded
//! output are in `tests/data/failures`.

use std::fs;
use std::path::{Path, PathBuf};

use rashomon_checker::internal::verdict::finding::FindingKind;

use super::excuse_tests::{Watched, declared_in, store_file_rules};
use super::*;
use crate::cluster::monitor::evidence::fatal_report;

fn programs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/data/failures")
}

/// Asserts that each failure in the file `recording` is judged as the first word of its name says.
fn check_recording(recording: &Path) {
    let text = fs::read_to_string(recording).unwrap();
    assert!(text.starts_with("#### "), "{} has no failures", recording.display());
    for failure in text.split("#### ").skip(1) {
        let (heading, log) = failure.split_once('\n').unwrap();
        let (name, status) = heading.split_once(' ').unwrap();
        let judge = |rules| {
            let mut node = Watched::new(rules).under(FaultCondition::InjectedIoError);
            let mut findings = node.findings(log, Some(status.parse().unwrap()));
            assert_eq!(findings.len(), 1, "{failure}");
            findings.remove(0)
        };
        let expected = match name.split('-').next() {
            Some("runtime") => (FindingKind::Crash, false),
            Some("reported") => (FindingKind::Crash, true),
            _ => (FindingKind::Undecided, false),
        };
        let finding = judge(store_file_rules());
        assert_eq!((finding.kind, finding.waived), expected, "{failure}");
        if finding.kind == FindingKind::Undecided {
            assert!(judge(declared_in(&finding)).waived, "{finding:?}");
        } else if finding.is_certain_violation() {
            // A violation is identified later from the lines that its finding quotes.
            let quoted = fatal_report(finding.details.join("\n").as_bytes());
            assert!(log.is_empty() || quoted.unwrap().is_runtime_error, "{finding:?}");
        }
    }
}

#[test]
fn each_recorded_failure_is_a_crash_or_waived_or_undecided() {
    let recordings = Vec::from_iter(fs::read_dir(programs().join("recorded")).unwrap());
    assert!(!recordings.is_empty());
    for recording in recordings {
        check_recording(&recording.unwrap().path());
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow tier"]
fn the_installed_toolchains_fail_in_ways_that_are_recognised() {
    /// The exit status of `record.py` if a compiler or an interpreter is not installed.
    const MISSING_TOOLCHAIN: i32 = 77;

    if !rashomon_prerequisite::has(&[rashomon_prerequisite::Need::Python]) {
        return;
    }
    let sources = "sanitized.cpp fail.c fail.go fail.rs fail.py fail.js Fail.java fail.escript";
    let temporary = tempfile::tempdir().unwrap();
    let directory = match std::env::var_os("UPDATE_EXPECTED") {
        Some(_) => programs().join("recorded"),
        None => temporary.path().to_owned(),
    };
    for source in sources.split(' ') {
        let mut recorder = std::process::Command::new("python3");
        // Under sudo, rustup's proxy for `rustc` finds no toolchain.
        recorder.env("RUSTC", Path::new(env!("CARGO")).with_file_name("rustc"));
        recorder.arg(programs().join("record.py")).arg(&directory).arg(source);
        let output = recorder.output().expect("Python is installed");
        let errors = String::from_utf8_lossy(&output.stderr);
        if output.status.code() == Some(MISSING_TOOLCHAIN) {
            rashomon_prerequisite::missing(errors.trim());
            continue;
        }
        assert!(output.status.success(), "{source}: {errors}");
        check_recording(&directory.join(format!("{source}.txt")));
    }
}
