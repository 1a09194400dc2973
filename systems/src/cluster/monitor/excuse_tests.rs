//! Tests which exits each fault excuses, and the evidence that findings about exits carry.

use std::io::Write;
use std::os::unix::process::ExitStatusExt;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::logs::fatal::Fatal;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::injector::outcome::Outcome;

use super::*;
use crate::cluster::monitor::rules::ExpectedExit;

const N1: Node = Node(1);
const GO_STACK: &str = "\n\ngoroutine 1 [running]:\nmain.apply(0x0)\n\t/src/main.go:5 +0x53";
const NIL_DEREFERENCE: &str = "panic: runtime error: invalid memory address";
const FORCED_DUMP: &str = "1:M # ==> a.c:1 'n' is not true\n1:M # Redis crashed by signal: 11";

/// Every fault that excuses a deliberate stop, and whether such a stop is recorded.
const FAULTS: [(FaultCondition, bool); 6] = [
    (FaultCondition::InjectedIoError, true),
    (FaultCondition::FullDisk, true),
    (FaultCondition::LowMemory, true),
    (FaultCondition::DamagedFiles, true),
    (FaultCondition::Membership, false),
    (FaultCondition::Stopping, false),
];

/// A line that reports the error of every fault.
const ANY_ERROR: &str = "panic: no space left, out of memory or corrupt";

pub(super) fn store_file_rules() -> Rules {
    Rules { has_store_file: true, ..Rules::default() }
}

/// Returns the rules of a store file into which the declaration in `finding` was pasted.
pub(super) fn declared_in(finding: &Finding) -> Rules {
    let mut file: BTreeMap<String, Vec<ExpectedExit>> =
        toml::from_str(finding.declaration.as_ref().unwrap()).unwrap();
    Rules { expected_exits: file.remove("expected_exits").unwrap(), ..store_file_rules() }
}

pub(super) struct Watched {
    monitor: Monitor,
    log: tempfile::NamedTempFile,
}

impl Watched {
    pub(super) fn new(rules: Rules) -> Self {
        let (monitor, log) = (Monitor::new(rules), tempfile::NamedTempFile::new().unwrap());
        monitor.watch(N1, log.path().to_owned(), None);
        Watched { monitor, log }
    }

    pub(super) fn under(self, condition: FaultCondition) -> Self {
        self.monitor.state().fault_conditions.mark_active(N1, condition);
        self
    }

    /// Returns the findings after the node logs `text`, and ends with the wait status `status`.
    pub(super) fn findings(&mut self, text: &str, status: Option<i32>) -> Vec<Finding> {
        writeln!(self.log, "{text}").unwrap();
        self.monitor.check_nodes(status.map(|raw| (N1, ExitStatus::from_raw(raw))).as_slice());
        self.monitor.take_findings()
    }

    /// Returns whether each finding is waived.
    fn waivers(mut self, text: &str, status: i32) -> Vec<bool> {
        self.findings(text, Some(status)).iter().map(|finding| finding.waived).collect()
    }
}

#[test]
fn a_fault_excuses_only_a_stop_that_reports_its_error() {
    let python = "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nKeyError: 1";
    let java = "Exception in thread \"main\" java.lang.NullPointerException\n\tat a.B.c(B.java:1)";
    let survived = format!("Check failed: n{}", "\nserved".repeat(20));
    for (fault, is_recorded) in FAULTS {
        let node = || Watched::new(Rules::default()).under(fault);
        for (log, status) in [
            ("", 1 << 8),
            ("panic: cannot write", 2 << 8),
            ("ERROR write", 6),
            (FORCED_DUMP, 11),
            (FORCED_DUMP, 139 << 8),
            ("Check failed: n", 4),
        ] {
            let kinds =
                Vec::from_iter(node().findings(log, Some(status)).iter().map(|found| found.kind));
            let expected = if is_recorded { &[FindingKind::Undecided][..] } else { &[] };
            assert_eq!(kinds, expected, "{fault:?}: {log}");
        }
        let expected = if is_recorded { &[true][..] } else { &[] };
        assert_eq!(node().waivers(ANY_ERROR, 2 << 8), expected, "{fault:?}");
        let signals = [4, 8, 11].into_iter().flat_map(|it| [("", it), ("", (128 + it) << 8)]);
        for (log, status) in signals.chain([
            (NIL_DEREFERENCE, 2 << 8),
            (python, 256),
            (java, 256),
            ("FATAL: disk\nGot signal: 11", 11),
            (&survived, 11),
        ]) {
            let found = node().findings(log, Some(status));
            assert!(found[0].is_certain_violation(), "{fault:?}: {log} {status}");
        }
    }
}

#[test]
fn the_error_of_another_fault_is_no_excuse() {
    let errors = [
        (FaultCondition::FullDisk, "fsync: Input/output error"),
        (FaultCondition::LowMemory, "memory allocation of 8 bytes failed"),
        (FaultCondition::DamagedFiles, "wal: crc mismatch"),
    ];
    for (fault, _) in errors {
        for (cause, log) in errors {
            let node = Watched::new(Rules::default()).under(fault);
            assert_eq!(node.waivers(log, 1 << 8), [fault == cause], "{fault:?}: {log}");
        }
    }
}

#[test]
fn a_pasted_declaration_excuses_its_exit_and_changes_nothing_else() {
    let panic = |slot: u32| format!("panic: slot {slot} is taken{}", GO_STACK.repeat(600));
    let node = |rules| Watched::new(rules).under(FaultCondition::FullDisk);
    let rules = declared_in(&node(store_file_rules()).findings(&panic(1), Some(2 << 8))[0]);
    assert_eq!(node(rules.clone()).waivers(&panic(23), 2 << 8), [true]);
    assert_eq!(node(rules.clone()).waivers(ANY_ERROR, 1 << 8), [true]);
    let other = node(rules.clone()).findings("panic: two leaders", Some(2 << 8));
    assert_eq!(other[0].kind, FindingKind::Undecided);
    let with_bug = format!("slot 1 failed\n{NIL_DEREFERENCE}\nslot 1 is taken");
    let broad = Rules::default().with_deliberate_stops("slot");
    assert!(node(broad).findings(&with_bug, Some(2 << 8))[0].is_certain_violation());
    assert!(is_violation(rules, "panic: slot 1 is taken", Some(2 << 8)), "without a fault");
}

#[test]
fn a_declared_stop_must_be_among_the_lines_that_report_the_exit() {
    let exception = "java.lang.IllegalStateException: closed\n\tat a.B.c(B.java:1)";
    let exiting = "ERROR Exiting JVM with code 1";
    for (log, is_waived) in [
        ("ERROR stopping now".to_owned(), true),
        ("INFO stopping now".to_owned(), true),
        (format!("ERROR stopping now{}", "\nINFO closing".repeat(30)), true),
        (format!("ERROR stopping now\n{exception}\nINFO closing\n{exiting}"), true),
        (format!("{exception}\nERROR stopping now\nINFO closed"), true),
        ("ERROR stopping now\npanic: two leaders".to_owned(), false),
        (format!("ERROR stopping now\n{}two leaders", "served\n".repeat(5)), false),
        (
            format!("ERROR stopping now\nINFO served\nERROR two leaders\n{exception}\n{exiting}"),
            false,
        ),
    ] {
        let rules = Rules::default().with_deliberate_stops("stopping now");
        let node = Watched::new(rules).under(FaultCondition::InjectedIoError);
        assert_eq!(node.waivers(&log, 1 << 8), [is_waived], "{log}");
    }
}

#[test]
fn the_name_of_a_function_or_a_source_file_does_not_report_damage() {
    for report in [
        "panic: REASON\n\ngoroutine 1 [running]:\nwal.checksum(0x0)\n\t/src/crc.go:5 +0x53\ncreated by wal.crc in goroutine 1",
        "thread 'crc' (7) panicked at src/checksum.rs:5:3:\nREASON\nstack backtrace:\n   0: wal::crc::update\n             at ./src/crc.rs:5:3",
        "Error: cannot start\n\nCaused by:\n    0: REASON\n\nStack backtrace:\n   0: wal::checksum",
        "java.lang.IllegalStateException: REASON\n\tat a.Checksum.update(Checksum.java:1)",
        "Traceback (most recent call last):\n  File \"crc.py\", line 1, in checksum\n    checksum(entry)\nValueError: REASON",
        "Error: REASON\n    at checksum (/src/crc.js:5:23)",
        "db: crc.c:41: checksum: Assertion `REASON' failed.",
        "F0105 10:00:00.000001 7 checksum.cc:12] Check failed: REASON\n    @     0x7f01  wal::Checksum()",
        r#"{"level":"fatal","caller":"wal/crc.go:5","msg":"REASON","stacktrace":"wal.checksum"}"#,
    ] {
        for (reason, is_waived) in [("two leaders", false), ("bad checksum", true)] {
            let node = Watched::new(Rules::default()).under(FaultCondition::DamagedFiles);
            let log = report.replace("REASON", reason);
            assert_eq!(node.waivers(&log, 1 << 8), [is_waived], "{log}");
        }
    }
}

#[test]
fn excused_exits_do_not_crowd_out_an_unrecognised_one() {
    let mut node = Watched::new(Rules::default()).under(FaultCondition::FullDisk);
    for file in 'a'..='z' {
        node.findings(&format!("panic: {file}: ENOSPC"), Some(2 << 8));
    }
    let found = node.findings("starting\npanic: two leaders", Some(2 << 8));
    assert_eq!(found[0].kind, FindingKind::Undecided);
}

#[test]
fn a_runtime_error_is_excused_only_by_a_rule_that_names_it() {
    for (rule, log, status, is_excused) in [
        ("signal = 'SEGV'", "", 11, true),
        ("status = 2", NIL_DEREFERENCE, 2 << 8, true),
        ("log = 'invalid memory'", NIL_DEREFERENCE, 2 << 8, true),
        ("log = 'lease lost'", "lease lost", 11, false),
        ("log = 'lease lost'", &format!("{NIL_DEREFERENCE}\nlease lost"), 1 << 8, true),
        ("log = 'lease lost'", &format!("lease lost\n{NIL_DEREFERENCE}"), 2 << 8, false),
        ("during = 'partition'", "", 11, false),
        ("during = 'partition'", NIL_DEREFERENCE, 2 << 8, false),
    ] {
        let rules = Rules::default().with_expected_exit(toml::from_str(rule).unwrap());
        let waivers = Watched::new(rules).under(FaultCondition::Partition).waivers(log, status);
        assert_eq!(waivers.is_empty(), is_excused, "{rule}: {log}");
    }
}

#[test]
fn some_runtime_errors_are_not_the_store_s_fault() {
    let node = |fault| Watched::new(Rules::default()).under(fault);
    assert_eq!(node(FaultCondition::LowMemory).waivers("malloc: out of memory", 11), [true]);
    assert_eq!(node(FaultCondition::FullDisk).waivers("malloc: out of memory", 11), [false]);
    let bus_error = rustix::process::Signal::BUS.as_raw();
    assert!(node(FaultCondition::PowerLoss).waivers("", bus_error).is_empty());
    let go = format!("fatal error: fault\n[signal SIGBUS: bus error code=0x2]{GO_STACK}");
    for (fault, _) in FAULTS {
        let is_waived = matches!(fault, FaultCondition::FullDisk | FaultCondition::DamagedFiles);
        for (log, status) in [("", bus_error), ("", (128 + bus_error) << 8), (&go, 2 << 8)] {
            assert_eq!(node(fault).waivers(log, status), [is_waived], "{fault:?}: {log} {status}");
        }
        let matching = Watched::new(Rules::with_patterns(&["^fatal error: "])).under(fault);
        assert_eq!(matching.waivers(&go, 2 << 8), [is_waived; 2], "{fault:?}");
    }
    let trusting = || Watched::new(Rules::default().trusting_its_files());
    assert_eq!(trusting().under(FaultCondition::DamagedFiles).waivers("", 11), [true]);
    assert_eq!(trusting().under(FaultCondition::FullDisk).waivers("", 11), [false]);
}

#[test]
fn an_exception_that_a_node_survived_does_not_make_its_exit_a_crash() {
    let exception =
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nKeyError: 1";
    let mut node = Watched::new(Rules::default());
    assert_eq!(node.findings(exception, None), []);
    assert_eq!(node.under(FaultCondition::InjectedIoError).waivers("EIO", 1 << 8), [true]);
    for status in [0, 15, 143 << 8] {
        let stopping = Watched::new(Rules::default()).under(FaultCondition::Stopping);
        assert!(stopping.waivers(exception, status).is_empty(), "{status}");
    }
}

#[test]
fn a_stop_excuses_any_orderly_exit_and_no_crash() {
    let rust_panic = "thread 'main' panicked at src/a.rs:1:2:\nchannel closed";
    let go_panic = format!("panic: closed twice{GO_STACK}");
    let assertion =
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nAssertionError";
    // The log, the wait status, and whether the finding is waived for a store file and a database.
    for (log, status, expected) in [
        ("", 0, [None, None]),
        ("", 15, [None, None]),
        ("", 9, [None, None]),
        ("FATAL: server closed", 1 << 8, [None, None]),
        (rust_panic, 0, [None, None]),
        ("", 6, [Some(false), Some(true)]),
        ("", 134 << 8, [Some(false), Some(true)]),
        (rust_panic, 101 << 8, [Some(false), Some(true)]),
        (&*go_panic, 2 << 8, [Some(false), Some(true)]),
        (assertion, 1 << 8, [Some(false), Some(true)]),
        ("", 11, [Some(false), Some(false)]),
    ] {
        let waivers = [store_file_rules(), Rules::default()].map(|rules| {
            let mut node = Watched::new(rules);
            // The report may be in the log before the stop begins.
            assert_eq!(node.findings(log, None), []);
            let crash = node.monitor.crash_during_stop(N1, ExitStatus::from_raw(status))?;
            assert!(crash.message.contains(" while it was being stopped"), "{crash:?}");
            Some(crash.waived)
        });
        assert_eq!(waivers, expected, "{log} {status}");
    }
    let declared =
        store_file_rules().with_expected_exit(toml::from_str("signal = 'ABRT'").unwrap());
    assert_eq!(Watched::new(declared).monitor.crash_during_stop(N1, ExitStatus::from_raw(6)), None);
}

#[test]
fn a_stop_does_not_excuse_a_node_that_had_already_exited() {
    let mut node = Watched::new(Rules::default());
    node.monitor.after_action(&Outcome::of(&"stop n1".parse().unwrap()));
    assert!(node.findings("", Some(1 << 8))[0].is_certain_violation());
}

#[test]
fn during_a_fault_only_a_runtime_error_matches_a_log_pattern() {
    for (fault, _) in FAULTS {
        let mut node = Watched::new(Rules::with_patterns(&["PANIC:  |by signal"])).under(fault);
        let stop = "PANIC:  could not write\nLOG:  process (PID 5) was terminated by signal 6";
        assert_eq!(node.findings(stop, None), [], "{fault:?}");
        let found = node.findings("LOG:  process (PID 6) was terminated by signal 11", None);
        assert!(found[0].is_certain_violation() && found[0].message.ends_with("signal 11"));
    }
}

#[test]
fn every_finding_about_a_panic_quotes_it_despite_a_long_stack_dump() {
    let mut node = Watched::new(Rules::with_patterns(&["^panic: "]));
    let log = format!("starting\npanic: slot overflow{}", GO_STACK.repeat(2_000));
    let mut found = node.findings(&log, Some(2 << 8));
    assert_eq!(found[1].message, "n1 exited unexpectedly with status 2: panic: slot overflow");
    let unsettled =
        Unsettled { why: "n1 does not answer".into(), state: 0, ..Unsettled::default() };
    let why = node.monitor.explain(&[N1].into(), unsettled).why;
    found.push(Finding::new(FindingKind::NotRecovered, why));
    assert_eq!(found.len(), 3);
    for finding in found {
        assert!(finding.message.ends_with(": panic: slot overflow"), "{}", finding.message);
        let fatal = Fatal::find(&finding.details.join("\n")).unwrap();
        assert_eq!(
            (&*fatal.line, fatal.frames),
            ("panic: slot overflow", vec!["main.apply".into()])
        );
    }
}

#[test]
fn an_excused_exit_is_recorded_once_per_message() {
    let mut node = Watched::new(Rules::default()).under(FaultCondition::FullDisk);
    let counts = ["panic: write 1: EIO", "panic: write 2: EIO", "panic: sync: EIO"]
        .map(|log| node.findings(log, Some(2 << 8)).len());
    assert_eq!(counts, [1, 0, 1]);
}
