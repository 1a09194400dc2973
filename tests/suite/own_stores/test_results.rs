//! The individual tests of a user's suite: their results, their identities and declared outages.

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::support::{CommandOutput, Need, TestDir};

/// Defines `report CASES`, which writes JUnit XML, and `fails NAME MESSAGE`, which prints a case.
/// Each execution talks to the node, and `$answer` is `up` if it has answered.
const PRELUDE: &str = r#"
report() { echo "<testsuite>$*</testsuite>" >"$RASHOMON_JUNIT"; }
fails() { echo "<testcase name='$1'><failure message='$2'/></testcase>"; }
passes="<testcase name='fine'/>"
number=$RASHOMON_COMMAND_NUMBER
answer=$( (exec 3<>/dev/tcp/${RASHOMON_NODES/://} && printf 'GET / HTTP/1.0\r\n\r\n' >&3 &&
    read -r line <&3 && echo up) 2>/dev/null)
[ "$answer" ] || touch "$RASHOMON_SCRATCH/was-down"
"#;
const CALM: &str = "test --store raft --nodes 1 --rate 10 --time-limit 1s --nemesis none";
const KILL: &str = "test --store raft --nodes 1 --rate 10 --time-limit 2s --schedule 'at 100ms kill n1 for 1500ms'";

fn suite(script: &str) -> TestDir {
    let dir = TestDir::new();
    dir.write("suite.sh", format!("{PRELUDE}{script}\n"));
    dir
}

/// Runs the command `line`, and asserts its exit code and that its output has each of `expected`.
#[track_caller]
fn expect(dir: &TestDir, line: &str, code: i32, expected: &[&str]) -> CommandOutput {
    let run = dir.rashomon(&shlex::split(line).unwrap());
    let output = run.full_output();
    assert_eq!(run.code(), Some(code), "rashomon {line}\n{output}");
    let unwrapped = Vec::from_iter(output.split_whitespace()).join(" ");
    for text in expected {
        assert!(unwrapped.contains(text), "rashomon {line} does not print {text:?}\n{output}");
    }
    run
}

fn read(dir: &TestDir, name: &str) -> String {
    fs::read_to_string(dir.latest_run().join(name)).unwrap()
}

/// Returns the names of the latest run's findings about tests and commands.
fn failures(dir: &TestDir) -> Vec<String> {
    let name = |line: &str| {
        let event: Value = serde_json::from_str(line).unwrap();
        event["value"]["name"].as_str().filter(|name| name.starts_with("failed ")).map(String::from)
    };
    read(dir, "history.jsonl").lines().filter_map(name).collect()
}

#[test]
fn each_failing_test_is_one_finding_even_if_a_script_hides_its_exit_status() {
    let dir = suite(
        r#"[ $number -gt 2 ] || { report $passes; exit; }
        mkdir $RASHOMON_JUNIT
        for test in a b; do
            echo "<testsuite>$(fails $test "lost $number writes")</testsuite>" >$RASHOMON_JUNIT/$test.xml
        done"#,
    );
    expect(&dir, &format!("{CALM} -- bash suite.sh"), 1, &["the test `a` failed: lost 3 writes"]);
    assert_eq!(failures(&dir), ["failed test: a: lost writes", "failed test: b: lost writes"]);
}

#[test]
#[ignore = "slow tier"]
fn a_suite_that_shows_nothing_is_not_valid() {
    let skips = r#""<testcase name='db'><skipped/></testcase>""#;
    let skips_later = format!(
        r#"[ $number -gt 2 ] && report $passes {skips} || report $passes "<testcase name='db'/>""#
    );
    let cases = [
        (format!("report {skips}"), 3, "skipped every test"),
        (skips_later, 3, "skipped `db`, which passed without faults, after the recovery"),
        ("echo '<testsuite>' >$RASHOMON_JUNIT".into(), 3, "JUnit XML is unreadable"),
        ("report $(fails db wrong); exit 1".into(), 4, "in the test `db`"),
    ];
    let line = CALM.replace("--nemesis none", "--schedule 'at 100ms kill n1 for 100ms'");
    for (script, code, text) in cases {
        expect(
            &suite(&script),
            &format!("{line} --recovery-timeout 3s -- bash suite.sh"),
            code,
            &[text],
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn the_suggested_declaration_excuses_an_outage_and_is_kept_in_the_plan() {
    let dir = suite(r#"[ "$answer" ] || { echo "connect: Connection refused"; exit 1; }"#);
    let first = expect(&dir, &format!("{KILL} -- bash suite.sh"), 1, &["must tolerate outages"]);
    assert_eq!(failures(&dir), ["failed command: connect: Connection refused"]);
    let mut lines = first.stdout.lines().map(str::trim);
    let declaration = lines.find(|line| line.starts_with("--unavailable")).unwrap();
    expect(&dir, &format!("{KILL} {declaration} -- bash suite.sh"), 0, &[" unavailable"]);
    for file in ["plan.toml", "results.json"] {
        assert!(read(&dir, file).contains("commands:unavailable=(?i)connection"), "{file}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_declared_outage_hides_neither_another_test_nor_a_failure_after_the_recovery() {
    let dir = suite(
        r#"if [ -z "$answer" ]; then report $(fails a refused) $(fails b 'lost a write')
        elif [ -e $RASHOMON_SCRATCH/was-down ]; then report $(fails c refused)
        else report $passes; fi"#,
    );
    let line = format!("{KILL} --unavailable refused --recovery-timeout 3s -- bash suite.sh");
    expect(&dir, &line, 1, &["had recovered"]);
    assert_eq!(failures(&dir), ["failed test: b: lost a write", "failed test: c: refused"]);
}

/// Tests a suite that runs `down` while the node is down, `next` once after that, and else `usual`.
#[track_caller]
fn expect_around_outage([usual, down, next]: [&str; 3], code: i32, expected: &[&str]) {
    let dir = suite(&format!(
        r#"go() {{ echo '=== RUN   TestA'; printf '    a_test.go:%s\n' "${{@:2}}"; echo "--- $1: TestA (0.00s)"; }}
        if [ -z "$answer" ]; then {down}
        elif rm $RASHOMON_SCRATCH/was-down 2>/dev/null; then {next}
        else {usual}; fi"#
    ));
    let line = "test -v --store raft --nodes 1 --rate 5 --time-limit 1s --unavailable refused";
    expect(&dir, &format!("{line} --schedule 'at 0s kill n1' -- bash suite.sh"), code, expected);
}

#[test]
#[ignore = "slow tier"]
fn a_failure_directly_after_an_outage_is_doubtful_until_it_occurs_again() {
    let (passes, refused) = ("report $passes", "report $(fails a refused)");
    let fails = "report $(fails a 'two rows')";
    expect_around_outage([passes, refused, fails], 3, &["failed: two rows (once", "left behind"]);
    let fails_later = format!("[ $number -gt 2 ] && {fails} || {passes}");
    expect_around_outage([&fails_later, refused, fails], 1, &["failed: two rows", "left behind"]);
}

#[test]
#[ignore = "slow tier"]
fn an_outage_does_not_hide_the_other_messages_of_a_go_test_or_a_script() {
    let go = "go PASS '1: starting'";
    let panics = "go FAIL '1: starting' '2: refused' '3: no rows'
        printf 'panic: runtime error: index out of range\\ngoroutine 1\\n'";
    let script = "echo 0 missing";
    let cases = [
        (go, panics, 0, "indeterminate)"),
        (go, "go FAIL '1: starting' '3: no rows' '4: refused'", 3, "no rows (printed before"),
        (go, "go FAIL '2: refused' '3: no rows'", 3, "no rows (after an outage"),
        (
            script,
            "echo 0 missing; echo wrong total; echo refused; exit 1",
            3,
            "wrong total (printed",
        ),
    ];
    for (usual, down, code, text) in cases {
        expect_around_outage([usual, down, usual], code, &[text]);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_check_that_saw_a_wrong_answer_is_neither_an_outage_nor_a_pass() {
    let passes = "report $passes \"<testcase name='a'/>\"";
    let skips = |reason: &str| {
        format!("report $passes \"<testcase name='a'><skipped message='{reason}'/></testcase>\"")
    };
    let asserts = |values: &str| {
        format!("report \"$(fails a 'AssertionError: lost (refused)&#10;assert {values}')\"")
    };
    let raises =
        |error: &str| format!("printf 'Traceback (most recent call last):\\n  File\\n{error}'");
    let cases = [
        (passes, asserts("14 == 20"), 3, "the compared values show none"),
        (passes, asserts("503 == 200"), 0, "note no passing execution spanned a kill"),
        (passes, skips("found 6 of 20"), 3, "found 6 of 20 (reported as skipped"),
        (passes, skips("refused"), 0, "note no passing execution spanned a kill"),
        ("true", raises("AssertionError: lost"), 3, "lost (its output ends in this error)"),
        ("true", raises("OSError: refused"), 0, "note only exit statuses were seen"),
        ("true", "echo ConnectionError: closed; exit 1".to_owned(), 1, "looks like an outage"),
    ];
    for (usual, down, code, text) in cases {
        expect_around_outage([usual, &down, usual], code, &[text]);
    }
}

#[test]
#[ignore = "slow tier"]
fn an_outage_excuses_only_output_in_which_every_failure_is_accounted_for() {
    let surefire = r"[ERROR] T.a(int, int)[1] -- Time elapsed: 1 s <<< ERROR!\nrefused\n\n[ERROR] Tests run: 2, Errors:";
    for (output, code) in [
        (r"  1) a:\n    AssertionError: 5\n\nx\n  2) b:\n    Error: refused", 3),
        (r"E   Failed: gone\nOSError: refused", 3),
        (&format!("{surefire} 1"), 0),
        (&format!("{surefire} 2"), 3),
        (r"FAIL a.js\n    refused\nRan all test suites.", 3),
        (r"FAIL a.js\n    refused\n    expect(received).toBe(expected)\nRan all test suites.", 1),
        (r"not ok 1 a\n  refused\n# tests 1\n# fail 1\n1..1", 0),
        (r"not ok 1 a\n  test did not finish before its parent\nnot ok 2 b\n  refused\n1..2", 0),
    ] {
        expect_around_outage(["true", &format!(r"printf '{output}\n'; exit 1"), "true"], code, &[]);
    }
}

#[test]
#[ignore = "slow tier"]
fn hidden_retries_are_undecided_and_a_runner_without_results_is_named() {
    for (output, code, warning) in [
        ("1 passed, 1 rerun in 0.10s", 3, "turn off the runner's retries"),
        ("Test Suites: 1 total", 0, "jest-junit"),
    ] {
        expect(
            &suite(&format!("echo '{output}'")),
            &format!("{CALM} -v -- bash suite.sh"),
            code,
            &[warning],
        );
    }
}

#[test]
fn an_inherited_secret_is_not_saved() {
    let dir = suite("[ $number -le 2 ] || { echo lost $PGPASSWORD $UPSTREAM; exit 1; }");
    let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    command.args(CALM.split(' ')).args(["--junit", "runs/out.xml", "--", "bash", "suite.sh"]);
    let run = dir
        .spawn(command.env("PGPASSWORD", "made-up-1").env("UPSTREAM", "app:made-up-2@tcp(db)/app"))
        .finish();
    assert!(run.stdout.contains("lost {env:PGPASSWORD} {env:UPSTREAM}"), "{}", run.full_output());
    let found = dir.spawn(Command::new("grep").args(["-rl", "made-up", "runs"])).finish();
    assert_eq!(found.code(), Some(1), "{}", found.stdout);
}

#[test]
fn an_outage_behind_a_hidden_exit_status_needs_a_fault() {
    let dir = suite(
        r"[ $number -le 2 ] || printf 'Traceback (most recent call last):\n  File\nOSError: connection refused'",
    );
    let line = format!("{CALM} -- bash suite.sh");
    expect(&dir, &line, 3, &["connection refused (its output ends in this error)"]);
}

#[test]
fn a_runner_that_finds_saved_tests_gets_the_remedy() {
    let dir = suite("echo cannot load runs/old/inputs/files/a.test.js; exit 1");
    expect(&dir, &format!("{CALM} -- bash suite.sh"), 4, &["tests that an earlier run saved"]);
}

#[test]
fn tests_that_never_ran_are_named() {
    let dir = suite(
        r#"skips() { echo "<testcase name='$1'><skipped message='$2'/></testcase>"; }
        report $passes $(skips db 'connection refused') $(skips mac 'needs macOS')"#,
    );
    let expected = ["warning these tests never ran, because they could not connect: `db`"];
    let run = expect(&dir, &format!("{CALM} --unavailable a:b -- bash suite.sh"), 0, &expected);
    for text in ["only exit statuses", "spanned", "%3A"] {
        assert!(!run.full_output().contains(text), "{}", run.full_output());
    }
}

#[test]
fn each_line_of_a_script_that_is_marked_as_failed_is_one_finding() {
    let dir = suite(
        "[ $number -gt 2 ] || exit 0
        printf '%s\\n' 'test_1: FAIL: wrong set' 'test_2: FAIL: wrong set' '2 FAILED'; exit 1",
    );
    expect(&dir, &format!("{CALM} -- bash suite.sh"), 1, &[]);
    let names = [1, 2].map(|test| format!("failed command: test_{test}: FAIL: wrong set"));
    assert_eq!(failures(&dir), names);
}

#[test]
#[ignore = "slow tier"]
fn a_retry_is_counted_and_may_hide_only_an_outage() {
    for (message, code, text) in [("refused", 0, "1 retried"), ("stale", 3, "then repeated it")] {
        let flaky =
            format!("report \"<testcase name='a'><flakyFailure message='{message}'/></testcase>\"");
        expect_around_outage(["report $passes", "report $passes", &flaky], code, &[text]);
    }
}

#[test]
#[ignore = "slow tier"]
fn an_outage_hides_no_failure_that_a_runner_prints_beside_it() {
    let cases = [
        (
            "Traceback (most recent call last):\n  File\nAssertionError: lost\n\n\
             Traceback (most recent call last):\n  File\nOSError: refused",
            "<testsuite><testcase name='a'><failure>$(cat text)</failure></testcase></testsuite>",
            "the test `a` failed: AssertionError: lost",
        ),
        (
            "=== RUN   TestA\n    a_test.go:1: refused\n--- FAIL: TestA (0.00s)\n\
             === RUN   TestB\nlost a write\nexit status 1\nFAIL\tbank\t0.1s\n",
            "<testsuite/>",
            "the test `bank::TestB` failed: lost a write",
        ),
        (
            "▶ bank\n  ✖ dial (1ms)\n✖ bank (2ms)\nℹ tests 2\n✖ failing tests:\n\n\
             ✖ dial (1ms)\n  Error: refused\n\n✖ bank (2ms)\n  Error: lost a write\n",
            "<testsuite/>",
            "the test `bank` failed: lost a write",
        ),
    ];
    for (text, xml, expected) in cases {
        let dir = suite(&format!(
            r#"[ $number = 3 ] || exit 0; cat text; echo "{xml}" >$RASHOMON_JUNIT; exit 1"#
        ));
        dir.write("text", text);
        expect(&dir, &format!("{CALM} -- bash suite.sh"), 1, &[expected]);
    }
}

#[test]
fn a_campaign_leaves_no_link_to_a_run_that_it_has_deleted() {
    let dir = TestDir::new();
    let line =
        "campaign --store raft --nodes 1 --nemesis none --seeds 1..1 --time-limit 1s --rate 5";
    expect(&dir, &format!("{line} --out out -- true"), 3, &[]);
    let mut directories = vec![dir.path().join("out")];
    while let Some(directory) = directories.pop() {
        for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
            assert!(path.exists(), "{} is dangling", path.display());
            directories.extend(path.is_dir().then_some(path));
        }
    }
}

#[test]
fn a_declared_outage_without_a_fault_is_a_violation() {
    let dir = suite("[ $number != 3 ] || exit 75");
    let line = format!("{CALM} --unavailable exit=75 -- bash suite.sh");
    expect(&dir, &line, 1, &["overlaps no fault"]);
}

/// Returns a Python that has pytest.
fn python_with_pytest() -> Option<&'static str> {
    rashomon_prerequisite::has(&[Need::Script("/usr/bin/python3 -c 'import pytest'")])
        .then_some("/usr/bin/python3")
}

#[test]
#[ignore = "slow tier"]
fn pytest_does_not_collect_the_tests_that_runs_saved() {
    let Some(python) = python_with_pytest() else { return };
    let dir = suite("");
    fs::create_dir(dir.path().join("checks")).unwrap();
    dir.write("checks/conftest.py", "import pytest\n@pytest.fixture\ndef two(): return 2\n");
    dir.write("checks/test_a.py", "def test_lost(two): assert 1 == two\n");
    dir.write("checks/b_test.py", "def test_fine(): pass\n");
    let line = format!("{CALM} -- env PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 {python} -m pytest checks");
    for _ in 0..2 {
        expect(&dir, &line, 4, &["test_lost"]);
    }
    assert!(dir.path().join("runs/latest/inputs/files/checks/test_a.py.saved").is_file());
    let mut pytest = Command::new(python);
    pytest.args(["-m", "pytest", "--collect-only", "-q"]).current_dir(dir.path());
    let output = pytest.env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("\n2 tests collected"), "{text}");
}

#[test]
fn pytest_is_asked_for_its_results_each_time_that_a_script_runs_it() {
    let Some(python) = python_with_pytest() else { return };
    let pytest = format!("PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 {python} -m pytest >/dev/null");
    let dir = suite(&format!("{pytest} -k lost; {pytest} -k fine"));
    dir.write("test_a.py", "def test_lost(): assert 1 == 2\ndef test_fine(): pass\n");
    let expected = ["in the test `test_a::test_lost`"];
    expect(&dir, &format!("{CALM} -- bash suite.sh"), 4, &expected);
}

#[test]
fn the_output_of_a_failure_without_faults_is_printed_once() {
    let run =
        expect(&suite("echo the reason; exit 1"), &format!("{CALM} -- bash suite.sh"), 4, &[]);
    assert_eq!(run.full_output().matches("the reason").count(), 1, "{}", run.full_output());
}

#[test]
fn a_bad_declaration_is_refused_with_its_remedy() {
    let dir = TestDir::new();
    dir.write("store.toml", "start = 'true'\nunavailable = ['(']");
    let cases = [
        ("--unavailable '(' -- true", "is not a regular expression"),
        ("--unavailable 'a|' -- true", "matches every failure"),
        ("--unavailable exit=0 -- true", "from 1 to 255"),
        ("--unavailable refused", "--unavailable needs `-- COMMAND` or --commands"),
        ("--store store.toml -- true", "store.toml, line 2"),
    ];
    for subcommand in ["test", "hunt", "campaign"] {
        for (options, remedy) in cases {
            expect(&dir, &format!("{subcommand} {options}"), 2, &[remedy]);
        }
    }
}
