//! End-to-end tests of a suite with several failing tests: known issues, kinds, JUnit and reports.

use std::fs;

use serde_json::Value;

use crate::support::browser::start_browser;
use crate::support::{CommandOutput, TestDir};

/// A test runner. From its third execution on, which is the first of the workload, the tests in
/// the file `broken` fail. The fourth execution hangs if there is a file `hang`.
const SUITE: &str = r#"
bash -c ': </dev/tcp/${RASHOMON_NODES/://}'
[ $RASHOMON_COMMAND_NUMBER -gt 2 ] && broken=$(cat broken)
[ $RASHOMON_COMMAND_NUMBER = 4 ] && [ -e hang ] && exec sleep 1000
cases='<testcase classname="t" name="test_fine"/>'
for test in $broken; do
    failure="<failure message=\"it is lost\">trace_of_$test</failure>"
    cases="$cases<testcase classname=\"t\" name=\"$test\">$failure</testcase>"
    echo "___ $test ___"; echo "E   detail_of_$test"
done
for test in $broken; do echo "FAILED t.py::$test - it is lost"; done
echo "<testsuite>$cases</testsuite>" >"$RASHOMON_JUNIT"
[ -z "$broken" ]
"#;
const RUN: &str = "--store raft --nodes 1 --nemesis none --rate 10 --time-limit 1s";

fn project(broken: &str) -> TestDir {
    let dir = TestDir::new();
    dir.write("suite.sh", SUITE);
    dir.write("broken", broken);
    dir
}

/// Runs `rashomon LINE`, and asserts its exit code.
#[track_caller]
fn run(dir: &TestDir, line: &str, code: i32) -> CommandOutput {
    let output = dir.rashomon(&Vec::from_iter(line.split(' ')));
    assert_eq!(output.code(), Some(code), "rashomon {line}\n{}", output.full_output());
    output
}

fn json(output: &CommandOutput) -> Value {
    serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{}", output.full_output()))
}

fn unwrapped(output: &CommandOutput) -> String {
    Vec::from_iter(output.stdout.split_whitespace()).join(" ")
}

/// Returns the text of each case in the JUnit file `out.xml`.
fn junit_cases(dir: &TestDir) -> Vec<String> {
    let xml = fs::read_to_string(dir.path().join("out.xml")).unwrap();
    xml.split("<testcase ").skip(1).map(str::to_owned).collect()
}

#[test]
#[ignore = "slow tier"]
fn with_one_test_known_a_second_fails_the_run_and_junit_names_both() {
    let dir = project("test_1");
    dir.write("known.toml", "");
    let line = format!("test {RUN} --known known.toml --junit out.xml -- sh suite.sh");
    let printed = run(&dir, &line, 1).stdout;
    let entry = &printed[printed.find("[[issue]]").expect("an entry is printed")..];
    assert!(!entry.contains("suite.sh"), "{entry}");
    dir.write("known.toml", entry);
    run(&dir, &line, 0);

    dir.write("broken", "test_1 test_2");
    let summary = unwrapped(&run(&dir, &line, 1));
    assert!(summary.split('`').nth(1).is_some_and(|test| test.ends_with("test_2")), "{summary}");
    let [known, new] = &junit_cases(&dir)[..] else { panic!("{:#?}", junit_cases(&dir)) };
    for (case, element, own, other) in
        [(known, "<skipped", "test_1", "test_2"), (new, "<failure", "test_2", "test_1")]
    {
        assert!(case.lines().next().unwrap().contains(own) && case.contains(element), "{case}");
        assert!(
            case.contains("it is lost") && case.contains(&format!("detail_of_{own}")),
            "{case}"
        );
        assert!(!case.contains(other), "{case}");
    }
}

#[test]
fn without_junit_a_pattern_waives_only_the_failure_that_it_matches() {
    let dir = project("test_1 test_2");
    dir.write("suite.sh", format!("RASHOMON_JUNIT=/dev/null\n{}", SUITE.replace("t.py::", "")));
    dir.write("known.toml", "[[issue]]\nname = 'n'\nsymptom = 'any'\nlog = 'FAILED test_1'");
    run(&dir, &format!("test {RUN} --known known.toml --junit out.xml -- sh suite.sh"), 1);
    let cases = junit_cases(&dir);
    let has =
        |element, test| cases.iter().any(|case| case.contains(element) && case.contains(test));
    assert!(has("<skipped", "test_1") && has("<failure", "test_2"), "{cases:#?}");
}

#[test]
#[ignore = "slow tier"]
fn a_known_test_does_not_hide_that_another_hangs() {
    let dir = project("test_1");
    dir.write("hang", "");
    dir.write("known.toml", "[[issue]]\nname = 'n'\nsymptom = 'any'\nlog = 'test_1'");
    let line = format!("test {RUN} --operation-timeout 4s --known known.toml -- sh suite.sh");
    assert!(unwrapped(&run(&dir, &line, 3)).contains("every violation is a known issue, but"));
}

#[test]
#[ignore = "slow tier"]
fn a_known_test_hides_nothing_about_the_other_tests() {
    let fails = |name: &str, message: &str| {
        format!("<testcase name='{name}'><failure message='{message}'/></testcase>")
    };
    let (own, suite) = ("failed test: a", "failed command: sh suite.sh");
    let options = "--store raft --nodes 1 --rate 5 --time-limit 1s --recovery-timeout 2s \
                   --unavailable refused --known known.toml --schedule 'at 0s pause n1'";
    for (symptom, other_case, code, text) in [
        (own, "<testcase name='b'/>", 0, "KNOWN"),
        (own, "<testcase name='b'><skipped/></testcase>", 3, "but `sh suite.sh` skipped `b`"),
        (own, "", 3, "but `sh suite.sh` did not run 1 test"),
        (suite, "", 0, "covers the whole suite"),
        (own, &*fails("b", "refused"), 1, "not known"),
        (own, &*fails("a (negative)", "lost"), 1, "not known"),
    ] {
        let dir = TestDir::new();
        let script = format!(
            r#"bash -c ': </dev/tcp/${{RASHOMON_NODES/://}}'
            cases="<testcase name='a'/><testcase name='b'/>"
            [ $RASHOMON_COMMAND_NUMBER -gt 2 ] && cases="{}{other_case}"
            echo "<testsuite>$cases</testsuite>" >"$RASHOMON_JUNIT""#,
            fails("a", "lost")
        );
        dir.write("suite.sh", script);
        dir.write("known.toml", format!("[[issue]]\nname = 'n'\nsymptom = '{symptom}'"));
        let output =
            dir.rashomon(&shlex::split(&format!("test {options} -- sh suite.sh")).unwrap());
        let is_expected = output.code() == Some(code) && unwrapped(&output).contains(text);
        assert!(is_expected, "{symptom} with {other_case}\n{}", output.full_output());
    }
}

#[test]
fn each_test_is_a_kind_that_only_its_own_conditions_waive() {
    let dir = project("test_1 test_2");
    let campaign = format!("campaign {RUN} --seeds 1..1 --retries 0 --json");
    let first = json(&run(&dir, &format!("{campaign} --out both -- sh suite.sh"), 1));
    // Returns the number of the test that each kind is about, with its trend.
    let kinds = |summary: &Value| {
        let describe = |kind: &Value| {
            let cause = kind["cause"].as_str().unwrap();
            let number = &cause.split_once("test_").unwrap().1[..1];
            format!("{number}{}", kind["trend"].as_str().unwrap_or_default())
        };
        Vec::from_iter(summary["kinds"].as_array().unwrap().iter().map(describe)).join(" ")
    };
    assert_eq!(kinds(&first), "1 2");

    let name = first["kinds"][0]["cause"].as_str().unwrap().split(": it is").next().unwrap();
    let whole_suite = "symptom = ['failed-command:-sh-suite.sh']";
    for (conditions, remaining) in [
        ("symptom = 'any'\nlog = 'FAILED .*test_1'", "2"),
        ("symptom = 'any'\nlog = 'detail_of_test_2'", "1"),
        ("symptom = 'any'\nlog = ['detail_of_test_1', 'detail_of_test_2']", "1 2"),
        (&*format!("symptom = '{name}'"), "2"),
        ("symptom = 'failed-command:-sh-other.sh'", "1 2"),
        (whole_suite, ""),
    ] {
        dir.write("known.toml", format!("[[issue]]\nname = 'n'\n{conditions}"));
        let merged =
            run(&dir, "merge both --known known.toml --json", i32::from(!remaining.is_empty()));
        assert_eq!(kinds(&json(&merged)), remaining, "{conditions}");
        let has_note = merged.stdout.contains("covers the whole suite");
        assert_eq!(has_note, conditions == whole_suite, "{}", merged.stdout);
    }

    // Another command line does not make a failure new, but another test does.
    dir.write("broken", "test_2 test_3");
    let later = run(&dir, &format!("{campaign} --out later --against both -- sh suite.sh -v"), 1);
    assert_eq!(kinds(&json(&later)), "2ongoing 3new");

    // A stored campaign may know a failure only by its command line.
    let log = dir.path().join("both/runs.jsonl");
    let mut line: Value = serde_json::from_str(&fs::read_to_string(&log).unwrap()).unwrap();
    let mut violation = line["evidence"]["violations"][0].take();
    violation.as_object_mut().unwrap().remove("check");
    violation["cause"] = "failed command: sh suite.sh -v".into();
    line["kind"]["cause"] = violation["cause"].clone();
    line["evidence"]["violations"] = vec![violation].into();
    fs::write(log, format!("{line}\n")).unwrap();
    let merged = run(&dir, "merge later --against both --json", 1);
    assert_eq!(kinds(&json(&merged)), "2ongoing 3ongoing");
}

#[test]
#[ignore = "slow tier"]
fn the_timeline_draws_each_execution_with_its_tests_and_output() {
    let dir = project("test_1");
    let options = "--store raft --nodes 1 --rate 10 --time-limit 1s -v --schedule";
    let mut arguments = Vec::from_iter(["test"].into_iter().chain(options.split(' ')));
    arguments.extend(["at 100ms pause n1 for 400ms", "--", "sh", "suite.sh"]);
    let summary = unwrapped(&dir.rashomon(&arguments));
    assert!(summary.contains(" overlapped a fault"), "{summary}");
    assert!(!summary.contains("operations"), "{summary}");
    let stored = fs::read(dir.latest_run().join("executions.json")).unwrap();
    let stored: Value = serde_json::from_slice(&stored).unwrap();
    let executions = stored["executions"].as_array().unwrap();
    assert!(executions[0]["start_ns"].as_i64().unwrap() < 0, "{stored}");
    assert_eq!([&executions[1]["outcome"], &executions[2]["outcome"]], ["passed", "failed"]);

    let Some(mut browser) = start_browser() else { return };
    browser.open(&dir.latest_run().join("report.html"));
    let situation = "document.querySelector('.situation')?.textContent";
    browser.wait_for(&format!("{situation}?.startsWith('{} executions')", executions.len()));
    assert_eq!(browser.visible_text().matches("_of_test_1").count(), 1);
    browser.evaluate("location.hash = '#op=2'");
    let panel = "document.querySelector('.inspector').textContent";
    browser.wait_for(&format!("{panel}.includes('#3 failed')"));
    let panel = browser.evaluate(panel).to_string();
    assert!(panel.contains("1 passed, 1 failed") && panel.contains("detail_of_test_1"), "{panel}");
    assert_eq!(browser.problems(), [""; 0]);
}
