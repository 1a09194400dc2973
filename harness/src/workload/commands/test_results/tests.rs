//! The files in `recorded/` are the output of pytest 7.2, Python 3.11, Node 20, Go 1.19, Rust's test
//! harness and nextest, without some stack frames. The other samples are made up, in
//! the shapes of public ones: Maven's output as in the build logs of Apache Commons and Wicket, and the
//! XML of gotestsum and Surefire as in the fixtures of other projects' JUnit readers.

use super::runner_variables::RunnerSettings;
use super::*;
use crate::workload::commands::outages::{Outages, looks_like_outage};
use crate::workload::commands::test_results::earlier::UsualMessages;
use crate::workload::commands::test_results::message::message_template;

macro_rules! recorded {
    ($name:literal) => {
        include_str!(concat!("recorded/", $name))
    };
}

const SUREFIRE: &str = r#"<testsuite name="BankTest"><testcase name="ok" classname="BankTest"/>
<testcase name="skip" classname="BankTest"><skipped/></testcase>
<testcase name="flaky" classname="BankTest"><flakyFailure message="stale"><stackTrace>stale</stackTrace></flakyFailure></testcase>
<testcase name="total" classname="BankTest"><failure message="lost 1 write"><![CDATA[java.lang.AssertionError: lost 1 write
	at BankTest.unlessRefused(BankTest.java:5)
]]></failure><rerunFailure message="refused"/><system-out>refused</system-out></testcase>
<testcase name="dial" classname="BankTest"><error message="no pool">java.lang.RuntimeException: no pool
Caused by: java.net.ConnectException: Connection refused</error></testcase></testsuite>"#;
const MAVEN: &str = "[ERROR] Tests run: 3, Failures: 1, Errors: 0, Skipped: 1, Time elapsed: 0.1 s <<< FAILURE! -- in BankTest
[ERROR] BankTest.total -- Time elapsed: 0.003 s <<< FAILURE!
java.lang.AssertionError: lost 1 write

[ERROR] Tests run: 3, Failures: 1, Errors: 0, Skipped: 1";
const GOTESTSUM: &str = r#"<testsuites><testsuite name="ex.com/g">
<properties><property name="go.version" value="go1.19"/></properties>
<testcase classname="ex.com/g" name="TestBank/total"><failure message="Failed" type="">=== RUN   TestBank/total&#xA;    a_test.go:5: got 3, want 4&#xA;    --- FAIL: TestBank/total (0.00s)</failure></testcase>
<testcase classname="ex.com/g" name="TestBank"><failure message="Failed">--- FAIL: TestBank (0.00s)</failure></testcase>
<testcase classname="ex.com/g" name="TestOk"/></testsuite></testsuites>"#;

fn read(text: &str) -> TestReport {
    match text.starts_with('<') {
        true => junit::parse(text).unwrap(),
        false => console::parse(text).unwrap(),
    }
}

/// Describes each failure by its name and template, with a mark if it is a refused connection.
fn describe(failures: &[TestFailure]) -> Vec<String> {
    let refused = Outages::parse(&["(?i)refused|fetch failed".to_owned()]).unwrap();
    let describe = |failure: &TestFailure| {
        let is_refused = refused.covers(failure, Some(1));
        assert!(!is_refused || looks_like_outage(&failure.error), "{failure:?}");
        let (name, mark) = (failure.name.as_deref(), if is_refused { " [outage]" } else { "" });
        format!("{}: {}{mark}", name.unwrap_or("-"), message_template(&failure.message))
    };
    BTreeSet::from_iter(failures.iter().map(describe)).into_iter().collect()
}

#[test]
fn each_runner_gives_the_same_tests_in_all_its_formats() {
    #[track_caller]
    fn check(texts: &[&str], counts: [u64; 2], failures: &[&str]) {
        for text in texts {
            let report = read(text);
            assert_eq!(describe(&report.failures), failures, "{text}");
            assert_eq!([report.passed, report.skipped], counts, "{text}");
        }
    }
    let pytest = [
        "test_a::test_lost: AssertionError: lost write",
        "test_a::test_refused: ConnectionRefusedError: [Errno Connection refused [outage]",
        "test_a::test_teardown: TimeoutError: timed out",
        "test_a::test_teardown: assert ==",
    ];
    check(&[recorded!("pytest.xml"), recorded!("pytest.txt")], [1, 1], &pytest);
    let collection = ["test_b: ModuleNotFoundError: No module named"];
    check(&[recorded!("pytest-collection.xml")], [0, 0], &collection);
    let unittest = [
        "test_a (__main__.T.test_a): AssertionError: !=",
        "test_b (__main__.T.test_b): ConnectionRefusedError: [Errno Connection refused [outage]",
    ];
    check(&[recorded!("unittest.txt")], [1, 1], &unittest);
    let node = [
        "bank > refused: fetch failed [outage]",
        "bank > total: Expected values to be strictly equal:",
    ];
    let formats = [recorded!("node.xml"), recorded!("node-tap.txt"), recorded!("node-spec.txt")];
    check(&formats, [1, 2], &node);
    let go = [
        "ex.com/g::TestBank/dial: connection refused [outage]",
        "ex.com/g::TestBank/total: got want",
    ];
    check(&[recorded!("go.txt")], [1, 1], &go);
    check(&[recorded!("go-quiet.txt")], [0, 0], &go);
    check(&[GOTESTSUM], [1, 0], &go[1..]);
    let nextest = [
        "bank::dial: called `Result::unwrap()` on an `Err` value: Os code: kind: \
         ConnectionRefused, message: \"Connection refused\" [outage]",
        "bank::returns: Error: \"no leader\"",
        "bank::total: assertion `left == right` failed",
    ];
    check(&[recorded!("nextest.xml")], [1, 0], &nextest);
    check(&[recorded!("nextest.txt")], [1, 1], &nextest);
    check(&[recorded!("cargo-test.txt")], [1, 1], &nextest.map(|line| &line["bank::".len()..]));
    let surefire = [
        "BankTest::dial: java.lang.RuntimeException: no pool [outage]",
        "BankTest::total: java.lang.AssertionError: lost write",
    ];
    check(&[SUREFIRE], [2, 1], &surefire);
    check(&[MAVEN], [1, 1], &surefire[1..]);
}

#[test]
fn a_wrong_answer_that_contains_an_outages_words_is_no_outage() {
    let cases = [
        ("assert 503 == 200", true),
        ("HTTP Error 503", true),
        ("write EPIPE", true),
        ("rpc error: code = Unavailable", true),
        ("ServiceUnavailable", true),
        ("+ 'unavailable'", false),
        ("assert 1503 == 2000", false),
        ("GET http://api:5030/k returned 7", false),
        ("createPipeline returned 7", false),
    ];
    for (message, is_outage) in cases {
        assert_eq!(looks_like_outage(&[message.to_owned()]), is_outage, "{message}");
    }
}

#[test]
fn a_tap_comment_with_a_duration_is_no_skip_but_a_skip_may_mention_a_time() {
    let report = read("TAP version 13\nok 1 - a # time=3ms\nok 2 - b # SKIP uptime=0\n1..2\n");
    assert_eq!([report.passed, report.skipped], [1, 1]);
}

#[test]
fn a_tap_failure_is_judged_by_all_its_comments() {
    use crate::workload::commands::outages::Coverage;

    let refused = Outages::parse(&["refused".to_owned()]).unwrap();
    for (comments, expected) in [
        ("Failed test 'a'|at kv.t line 5.|got: 'Connection refused|'|expected: '7'", "outage"),
        ("Failed test 'a'|at kv.t line 5.|got: '6'|expected: '7'", "failure"),
        ("Failed test 'is not refused'|at kv.t line 5.|got: '6'|expected: '7'", "failure"),
        ("retrying: connection refused|got: 6|expected: 7", "doubt"),
        ("(in test file kv.bats, line 3)|connecting|connection refused", "outage"),
        ("(in test file kv.bats, line 3)|retrying: refused|the balance is 6", "doubt"),
        ("(in test file kv.bats, line 3)|lost a write|connection refused", "doubt"),
    ] {
        let report = read(&format!("not ok 1 - a\n# {}\n1..1\n", comments.replace('|', "\n#   ")));
        let coverage =
            match refused.coverage(&report.failures[0], Some(1), &UsualMessages::default()) {
                Coverage::Outage => "outage",
                Coverage::Undeclared => "failure",
                _ => "doubt",
            };
        assert_eq!(coverage, expected, "{comments}");
    }
}

#[test]
fn a_test_in_both_the_xml_and_the_output_counts_once_and_another_runner_adds_its_own() {
    let output = [recorded!("pytest.txt"), recorded!("go.txt")].concat();
    let report = TestReport::combine(Some(read(recorded!("pytest.xml"))), &output, true).unwrap();
    assert_eq!((report.passed, report.skipped, report.failures.len()), (2, 2, 6));
}

#[test]
fn ordinary_output_has_no_tests() {
    for text in ["", "ok 1 row", "3 passed", "copied 1..5\nFAILED to connect", "Ran out of 2 files"]
    {
        assert!(console::parse(text).is_none(), "{text}");
    }
}

#[test]
fn only_the_last_message_of_a_plain_command_is_its_error() {
    let lost = ["-: lost increments: after"];
    let cases: [(&str, &[&str]); 7] = [
        ("retrying: connection refused\nlost increments: 1 after 7\n", &lost),
        ("checking\n  connection refused\n  lost increments: 2 after 9", &lost),
        ("lost increments: 1 after 7\n1 test failed\nmake: *** [test] Error 1", &lost),
        (
            "Traceback (most recent call last):\n  File \"a.py\", line 1\n    assert not refused\n\
             AssertionError: 'abc' != 'xyz'",
            &["-: AssertionError: !="],
        ),
        (
            "Error: connect ECONNREFUSED 10.0.0.1:80\n    at f (a.js:1:1) {\n  errno: -111\n}\n\n\
             Node.js v20.1.0",
            &["-: Error: connect ECONNREFUSED [outage]"],
        ),
        (
            "FAIL: total is 3\nFAIL: connection refused",
            &["-: FAIL: connection refused [outage]", "-: FAIL: total is"],
        ),
        ("", &["-: "]),
    ];
    for (output, expected) in cases {
        assert_eq!(describe(&TestFailure::of_command(output)), expected, "{output}");
    }
}

#[test]
fn a_handled_exception_does_not_make_a_failed_assertion_an_outage() {
    let text = "E   ConnectionRefusedError\n\nDuring handling\n\n>  check()\nE   assert 3 == 4";
    assert_eq!(message::error_of_test(text), ["assert 3 == 4"]);
}

#[test]
fn a_declared_exit_status_does_not_cover_a_failed_assertion() {
    let outages = Outages::parse(&["exit=1".to_owned()]).unwrap();
    let failures = read(recorded!("go.txt")).failures;
    let covered = |code| Vec::from_iter(failures.iter().map(|test| outages.covers(test, code)));
    assert_eq!([covered(Some(1)), covered(Some(2))], [[false, true], [false, false]]);
    assert!(outages.covers(&TestFailure::of_command("anything")[0], Some(1)));
}

#[test]
fn damaged_xml_is_an_error_but_colours_are_not() {
    for text in ["", "<testsuite><testcase name='a'/>", "<html/>", "{}"] {
        assert!(junit::parse(text).is_err(), "{text}");
    }
    let xml = "<testsuite><testcase name='a'><error message='\x1b[31mlost&#27;[0m'/></testcase></testsuite>";
    assert_eq!(describe(&read(xml).failures), ["a: lost"]);
}

#[test]
fn pytest_is_not_asked_for_a_report_if_the_project_configures_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let options = || {
        let settings = RunnerSettings::read("pytest", [directory.path().join("tests")]);
        let mut variables = settings.variables("it's here.xml".as_ref()).into_iter();
        variables.find(|(name, _)| *name == "PYTEST_ADDOPTS").map(|(_, value)| value)
    };
    assert_eq!(shlex::split(&options().unwrap()).unwrap()[0], "--junitxml=it's here.xml");
    std::fs::write(directory.path().join("pytest.ini"), "addopts = --junitxml=own.xml").unwrap();
    assert_eq!(options(), None);
}
