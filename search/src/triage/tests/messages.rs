//! Tests that one error message is one finding, whichever program printed it after whichever faults.

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::judge::violation::{Violation, without_consequences};
use rashomon_harness::internal::workload::commands::test_results::TestFailure;
use rashomon_harness::internal::workload::commands::test_results::message::message_template;

use super::{groups, kinds, logging, run, violation, waived};
use crate::triage::evidence::Line;
use crate::triage::record::Ending;
use crate::triage::waived::Leftovers;

/// Returns the violation in `text`: `NAME$ OUTPUT` is a failed command, and anything else the log
/// of a node that crashed.
fn failure(text: &str) -> Violation {
    let Some((command, output)) = text.split_once("$ ") else { return violation(text) };
    let message = TestFailure::of_command(output).pop().unwrap().message;
    let name = format!("failed command: {command}: {}", message_template(&message));
    let finding = Finding::new(FindingKind::Invariant, format!("{command} failed: {message}"));
    let mut failure = Violation::of_finding(&finding.named(name));
    failure.add_output(command, None, &Vec::from_iter(output.lines().map(str::to_owned)));
    failure
}

fn run_with(seed: u64, texts: &[&str]) -> Line {
    let faults = ["kill", "pause", "partition", "power-loss"][seed as usize % 4];
    let mut line = run(seed, &[], faults);
    let evidence = line.evidence.as_mut().unwrap();
    let after = |text: &&str| Violation { faults: kinds(faults), ..failure(text) };
    evidence.violations = without_consequences(texts.iter().map(after).collect());
    evidence.update(&mut line.record);
    line
}

/// The forms in which each of several bugs shows.
const BUGS: [&[&str]; 19] = [
    &[
        "panic: bad magic in page 7\n\ngoroutine 1 [running]:\nmain.load()\n\t/a.go:7 +0x1",
        "panic: bad magic in page 9\n\ngoroutine 1 [running]:\nmain.scan()\n\t/a.go:9 +0x1",
        "2026-01-02 10:00:00 [FTL] cannot open database: bad magic in page 3",
        "2026-01-02 10:00:00 ERROR failed to start: bad magic in page 3\nbye",
        "writer$ Error: bad magic in page 12",
        "check.py$ Traceback (most recent call last):\n  File \"c.py\", line 1, in f\n\
         kv.CorruptionError: bad magic in page 1",
        "reader.sh$ reader: could not open the store: bad magic in page 1",
    ],
    &["writer$ Error: bad checksum in page 12", "2026-01-02 ERROR bad checksum in page 2"],
    &[
        "db: log.c:12: add: Assertion `a < b' failed.\n    #0 0x1 in put",
        "db: log.c:12: add: Assertion `a < b' failed.\n    #0 0x1 in replay",
        "check$ verify: log.c:12: add: Assertion `a < b' failed.",
    ],
    &["db: log.c:80: add: Assertion `a < b' failed."],
    &[
        "thread 'main' panicked at src/log.rs:4:9:\nindex out of bounds: the len is 1 but the index is 7",
        "writer$ thread 'main' panicked at src/log.rs:4:9:\nindex out of bounds: the len is 2 but the index is 3",
        "reader$ thread 'w' panicked at src/log.rs:4:9:\nindex out of bounds: the len is 0 but the index is 0",
    ],
    &[
        "writer$ thread 'main' panicked at src/map.rs:8:9:\nindex out of bounds: the len is 2 but the index is 3",
    ],
    &[
        "thread 'a' panicked at src/a.rs:4:9:\nassertion failed: first <= last",
        "writer$ thread 'a' panicked at src/a.rs:4:9:\nassertion failed: first <= last",
    ],
    &["thread 'a' panicked at src/b.rs:4:9:\nassertion failed: first <= last"],
    &[
        "writer$ thread 'main' panicked at w.rs:1:1:\ncalled `Result::unwrap()` on an `Err` value: Corrupt(\"torn manifest\")",
        "reader$ Error: corrupt: torn manifest",
    ],
    &["panic: unexpected EOF\n\ngoroutine 1 [running]:\nmain.load()\n\t/a.go:7 +0x1"],
    &["panic: unexpected EOF\n\ngoroutine 1 [running]:\nmain.scan()\n\t/a.go:9 +0x1"],
    &["writer$ Error: No such file or directory (os error 2)"],
    &["reader$ Error: No such file or directory (os error 2)"],
    &["panic: cannot load index: bad magic in page 7"],
    &["thread 'a' panicked at src/a.rs:4:9:\nfailed to fill whole buffer"],
    &["thread 'a' panicked at src/b.rs:4:9:\nfailed to fill whole buffer"],
    &["Exception in thread \"main\" java.lang.IllegalStateException\n\tat a.Log.add(Log.java:1)"],
    &["Exception in thread \"main\" java.lang.IllegalStateException\n\tat a.Map.put(Map.java:9)"],
    &[
        "Exception in thread \"main\" java.io.IOException: torn header\n\tat a.Log.add(Log.java:1)",
        "panic: torn header",
    ],
];

#[test]
fn each_message_is_one_finding_whose_entry_matches_all_its_forms() {
    let (mut lines, mut expected) = (Vec::new(), Vec::new());
    for forms in BUGS {
        expected.push(Vec::from_iter(lines.len()..lines.len() + forms.len()));
        for form in forms {
            lines.push(run_with(lines.len() as u64, &[form]));
        }
    }
    let mut found = groups(&lines);
    found.sort_by_key(|group| group.runs[0]);
    assert_eq!(Vec::from_iter(found.iter().map(|group| group.runs.clone())), expected);
    for group in found {
        let entry = group.identity.known_issue();
        for index in group.runs {
            let ending = waived(&entry, lines[index].clone()).record.ending;
            assert_eq!(ending, Ending::Valid, "run {index}\n{entry}");
        }
    }
}

#[test]
fn commands_that_fail_alike_in_one_run_are_one_finding_and_keep_their_own_names() {
    let line = run_with(0, &["writer$ Error: bad magic", "reader$ Error: bad magic"]);
    let [found] = &groups(std::slice::from_ref(&line))[..] else { panic!("expected one finding") };
    assert_eq!(found.runs, [0]);
    let entry = |command: &str| {
        format!("[[issue]]\nname = 'n'\nsymptom = 'failed-command:-{command}:-Error:-bad-magic'\n")
    };
    for (file, expected) in [
        (found.identity.known_issue(), Ending::Valid),
        (entry("writer") + &entry("reader"), Ending::Valid),
        (entry("writer"), Ending::Violation),
    ] {
        assert_eq!(waived(&file, line.clone()).record.ending, expected, "{file}");
    }
}

#[test]
fn a_store_that_does_not_recover_joins_the_finding_whose_error_it_logs() {
    for (log, expected) in [("ERROR cannot open database: bad magic", 1), ("ERROR no quorum", 2)] {
        let outage = logging(run(1, &["outage"], "pause"), log);
        let found = groups(&[run_with(0, &["panic: bad magic"]), outage.clone()]);
        assert_eq!(found.len(), expected, "{log}");
        let entry = found[0].identity.known_issue();
        assert_eq!(waived(&entry, outage).record.ending == Ending::Valid, expected == 1, "{entry}");
    }
}

#[test]
fn an_exit_that_was_stored_without_its_last_error_is_still_the_same_finding() {
    let identity = |log: &str| groups(&[run_with(0, &[log])]).remove(0).identity;
    let (stored, current) = (identity("bye"), identity("ERROR bad magic"));
    assert!(current.is_same(&stored) && stored.is_same(&current));
    assert!(!current.is_same(&identity("ERROR torn header")));
}

#[test]
fn a_crash_during_a_stop_is_titled_so_before_it_is_minimised() {
    let mut line = run(1, &["signal-11"], "stop");
    line.evidence.as_mut().unwrap().violations[0].during_stop = true;
    assert_eq!(groups(std::slice::from_ref(&line))[0].identity.title(None), "crash during a stop");
    assert_eq!(groups(&[line, run(2, &["signal-11"], "stop")])[0].identity.title(None), "crash");
}

#[test]
fn a_term_that_went_back_is_listed_as_evidence() {
    let mut finding = Finding::new(FindingKind::Protocol, "back").named("term-went-back");
    finding.waived = true;
    let mut line = run(1, &[], "kill");
    line.evidence.as_mut().unwrap().violations.push(Violation::of_finding(&finding));
    let listed = Leftovers::of(&[line.as_run()], &Default::default()).waived;
    assert!(listed[0].is_evidence && !listed[0].reason.contains("expected"), "{listed:?}");
}
