use proptest::prelude::*;

use super::*;
use crate::logs::fatal::reason::stated_reason;

const SAMPLES: &str = include_str!("samples.txt");
const MARK: &str = ">>>> ";

/// A log from `samples.txt`, with the report that it must give.
struct Sample {
    name: &'static str,
    log: String,
    expected: (String, Vec<String>, bool),
}

fn samples() -> impl Iterator<Item = Sample> {
    SAMPLES.split("\n#### ").skip(1).map(|text| {
        let (heading, log) = text.split_once('\n').unwrap();
        let fields: Vec<&str> = heading.split('|').map(str::trim).collect();
        let line = log.lines().find_map(|line| line.strip_prefix(MARK)).unwrap().trim().to_owned();
        let frames = fields[2].split_terminator(", ").map(str::to_owned).collect();
        let expected = (line, frames, fields[1] == "runtime");
        Sample { name: fields[0], log: log.replace(MARK, ""), expected }
    })
}

fn identity(log: &str) -> Option<(String, Vec<String>, bool)> {
    Fatal::find(log).map(|fatal| (fatal.line, fatal.frames, fatal.is_runtime_error))
}

#[test]
fn each_runtime_s_report_is_found_in_its_log_and_in_its_excerpt() {
    let noise = "2025-01-05 10:00:00 INFO served a request\n".repeat(300);
    for Sample { name, log, expected } in samples() {
        for log in [format!("{noise}{log}"), log] {
            assert_eq!(identity(&log).as_ref(), Some(&expected), "{name}");
            let excerpt = Fatal::find(&log).unwrap().excerpt;
            assert_eq!(identity(&excerpt.join("\n")).as_ref(), Some(&expected), "{name}");
            let quoted = excerpt.iter().filter(|line| *line != OMISSION).count();
            assert!(quoted <= EXCERPT_LINES, "{name}: {excerpt:#?}");
        }
    }
}

#[test]
fn the_last_of_two_failures_is_reported() {
    let restart = "2025-01-05 10:00:00 INFO starting\n".repeat(MAX_REPORT_LINES);
    for (earlier, later) in samples().zip(samples().skip(1)) {
        let log = format!("{}\n{restart}{}", earlier.log, later.log);
        assert_eq!(identity(&log), Some(later.expected), "{}, {}", earlier.name, later.name);
    }
    assert_eq!(Fatal::find("panic: one\npanic: two").unwrap().line, "panic: two");
}

#[test]
fn every_runtime_error_has_a_fatal_line() {
    for Sample { name, log, .. } in samples().filter(|sample| sample.expected.2) {
        assert!(log.lines().any(is_fatal_line), "{name}");
    }
}

#[test]
fn routine_lines_are_not_fatal() {
    for log in [
        "",
        "2025-01-05 10:00:00.003 UTC [60] FATAL:  the database system is starting up",
        "2025-01-05 10:00:00.003 UTC [60] FATAL:  terminating connection due to administrator command",
        "2025-01-05 10:00:00.003 UTC [60] FATAL:  could not connect to the primary server: refused",
        "2025-01-05 10:00:00.003 UTC [40] LOG:  server process (PID 51) was terminated by signal 9: Killed",
        "2025-01-05 10:00:00 7 [Warning] Aborted connection 7 to db: 'x' (Got an error reading packets)",
        "2025-01-05 10:00:00 0 [ERROR] WSREP: handshake failed",
        r#"{"level":"info","msg":"recovered from panic: none"}"#,
        r#"{"level":"warn","msg":"slow fdatasync"}"#,
        "[41] 2025/01/05 10:00:00.000001 [INF] log level: FATAL is off",
        "do not panic",
        "2025-01-05 - WARN  [main] - Cannot open channel\njava.net.ConnectException: refused\n\tat a.B.c(B.java:1)",
    ] {
        assert_eq!(Fatal::find(log), None, "{log}");
        assert!(!log.lines().any(is_fatal_line), "{log}");
    }
}

#[test]
fn an_exception_that_the_program_survived_is_not_the_reason_for_its_exit() {
    let exception =
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nKeyError: 1\n";
    assert_eq!(Fatal::find(&format!("{exception}{}", "served\n".repeat(30))), None);
    for Sample { name, log, expected } in samples() {
        let entries = if expected.2 { MAX_ENTRIES_AFTER_RUNTIME_ERROR } else { MAX_REPORT_LINES };
        let log = format!("{log}\n{}", "INFO served\n".repeat(entries + 1));
        assert_eq!(Fatal::find(&log), None, "{name}");
    }
}

#[test]
fn the_stated_reason_has_an_earlier_error_only_if_that_led_to_the_exit() {
    for (log, has_error) in [
        ("ERROR EIO\nINFO closing\nINFO closing\nINFO closing\nINFO closed", true),
        ("ERROR EIO\nFATAL cannot continue", true),
        ("write: EIO\nAborted (core dumped)", true),
        ("WARN EIO", true),
        ("{\"level\":\"panic\",\"error\":\"EIO\"}\npanic: cannot save", true),
        ("ERROR EIO\npanic: slot is taken", false),
        ("WARN EIO\nFATAL two leaders", false),
        ("EIO\nserved\nserved\ntwo leaders", false),
    ] {
        assert_eq!(stated_reason(log).concat().contains("EIO"), has_error, "{log}");
    }
}

proptest! {
    #[test]
    fn any_mixture_of_lines_gives_an_excerpt_with_the_same_line(
        picks in prop::collection::vec(any::<prop::sample::Index>(), 0..12),
        text in "\\PC{0,40}",
    ) {
        let lines: Vec<&str> = SAMPLES.lines().map(|it| it.trim_start_matches(MARK)).collect();
        let mut log: Vec<&str> = picks.iter().map(|pick| *pick.get(&lines)).collect();
        log.push(&text);
        if let Some(fatal) = Fatal::find(&log.join("\n")) {
            prop_assert!(fatal.excerpt.iter().any(|line| line.trim_start() == fatal.line));
        }
    }
}
