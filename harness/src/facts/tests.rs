use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rashomon_nemesis::Node;

use super::*;
use crate::facts::faults::{Observed, describe_stack, describe_steps_left};
use crate::facts::findings::{ProcessExit, at_time, is_during_stop, mark_during_stop, stated_time};
use crate::facts::notes::{Note, NoteKind, Warning, WarningKind};
use crate::facts::recovery::{MissingData, UnsettledKind};

#[test]
fn every_fact_is_read_back_from_any_sentence_around_it() {
    for kind in WarningKind::ALL {
        for text in [format!("{kind}"), format!("7 of `x`: {kind}; and so on")] {
            assert_eq!(Warning::read(&text).kind, Some(kind), "{text}");
            assert_eq!(Warning::read(&text).topic(), kind.to_string());
        }
    }
    for kind in [NoteKind::Warning, NoteKind::Caveat, NoteKind::Measurement] {
        let note = Note { kind, text: "3 things: more" };
        assert_eq!(Note::read(&note.to_string()), note);
    }
    for (raw, exit) in [(2 << 8, ProcessExit::Status(2)), (11, ProcessExit::Signal(11))] {
        let words = ProcessExit::describe(ExitStatus::from_raw(raw));
        let mut message = format!("n1 ended {words}: signal 9 was sent");
        assert!(!is_during_stop(&message));
        mark_during_stop(&mut message);
        assert!(is_during_stop(&message) && message.ends_with(": signal 9 was sent"), "{message}");
        assert_eq!(ProcessExit::read(&message), Some(exit), "{message}");
        assert_eq!(ProcessExit::is_voluntary(&message), exit == ProcessExit::Status(2));
    }
    for (kept_by, kind) in
        [(None, UnsettledKind::DataLost), (Some(Node(2)), UnsettledKind::ReplicaLost)]
    {
        let why = format!("n1 {}", MissingData { what: "table", kept_by });
        assert_eq!(UnsettledKind::read(&why), kind, "{why}");
    }
    let stated = stated_time(&format!("{}, it failed", at_time(Duration::from_millis(1_234))));
    assert_eq!(stated, Some(Duration::from_millis(1_250)));
    let frames = ["inner".to_owned(), "outer".to_owned()];
    assert_eq!(Observed::read(&describe_stack(&frames)), Observed::Stack(vec!["inner", "outer"]));
    assert_eq!(Observed::read(&describe_stack(&[])), Observed::Stack(Vec::new()));
    assert_eq!(Observed::read(&describe_steps_left(3)), Observed::StepsLeft(3));
}

#[test]
fn the_words_of_stored_runs_are_recognised() {
    for (text, kind) in [
        ("most operations failed, so this run tested little: 1 of 9", WarningKind::Unavailable),
        (
            "these faults never took effect, so they were not tested: kill",
            WarningKind::IneffectiveFaults,
        ),
        ("2 steps did not run; use a longer --time-limit", WarningKind::UnfinishedSequence),
        ("never reached or never true, so not tested: a", WarningKind::UntestedAssertions),
        ("the `finally_` commands did not run, because", WarningKind::SkippedFinally),
        (
            "the machine was busy, which distorts latency and availability: threads",
            WarningKind::BusyMachine,
        ),
    ] {
        assert_eq!(Warning::read(text).kind, Some(kind), "{text}");
    }
    let lost = "n2 no longer has the stream";
    assert_eq!(UnsettledKind::read(lost), UnsettledKind::DataLost);
    let kept = format!("{lost}, but n1 still has it");
    assert_eq!(UnsettledKind::read(&kept), UnsettledKind::ReplicaLost);
    assert_eq!(UnsettledKind::read("n2 does not answer"), UnsettledKind::Other);
    assert!(is_mismatch("mismatch: the value was 3") && is_mismatch("another value"));
    assert!(!is_mismatch("no leader"));
}
