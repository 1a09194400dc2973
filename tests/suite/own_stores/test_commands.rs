//! The user's own commands as a workload, and the assertions of commands and nodes.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::own_stores::store_files::with_guide_files;
use crate::support::{CommandOutput, Need, TestDir};

/// Defines `say FIELDS`, which writes an assertion.
const PRELUDE: &str = "#!/bin/sh\nsay() { echo \"{$1}\" >>\"$ANTITHESIS_SDK_LOCAL_OUTPUT\"; }\n";
const HOLDS: &str = r#"say '"assert_type":"always","message":"base","condition":true'"#;
const FAILS: &str = r#"say '"assert_type":"always","message":"m","condition":false'"#;
/// Writes data, and skips the rest of the two executions of `-- COMMAND` that precede the faults.
const PASS_AT_FIRST: &str = "echo row >>file; [ $RASHOMON_COMMAND_NUMBER -gt 2 ] || exit 0";
const KILL: &str = "--rate 20 --time-limit 2s --schedule 'at 100ms kill n1 for 100ms'";

pub(super) fn write_script(dir: &TestDir, name: &str, text: &str) {
    fs::create_dir_all(dir.path().join(name).parent().unwrap()).unwrap();
    let path = dir.write(name, format!("{PRELUDE}{text}\n"));
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Runs the command `line`, and asserts its exit code and that its output has each of `expected`.
#[track_caller]
pub(super) fn expect(dir: &TestDir, line: &str, code: i32, expected: &[&str]) -> CommandOutput {
    let run = dir.rashomon(&shlex::split(line).unwrap());
    let output = run.full_output();
    assert_eq!(run.code(), Some(code), "rashomon {line}\n{output}");
    let unwrapped = Vec::from_iter(output.split_whitespace()).join(" ");
    for text in expected {
        assert!(unwrapped.contains(text), "rashomon {line} does not print {text:?}\n{output}");
    }
    run
}

pub(super) fn read(dir: &TestDir, name: &str) -> String {
    fs::read_to_string(dir.latest_run().join(name)).unwrap()
}

#[test]
#[ignore = "slow tier"]
fn every_event_gives_the_same_verdict_from_every_source_and_from_the_history() {
    let say = |fields: &str| format!("say '\"message\":\"m\",{fields}'");
    let events = [
        (HOLDS.to_owned(), 0, "held always base"),
        (FAILS.to_owned(), 1, "failed an assertion: m"),
        (say(r#""assert_type":"unreachable""#), 1, "must be unreachable: m"),
        (say(r#""assert_type":"always","condition":false,"hit":false"#), 0, "never reached"),
        (say(r#""assert_type":"sometimes","condition":false"#), 0, "never true"),
        (say(r#""assert_type":"always","condition":"false""#), 3, "true or false, without quotes"),
        ("exit 7".to_owned(), 1, "7"),
    ];
    // Each source has a file, the code that precedes and follows the event there, and its options.
    let second_start = format!("{HOLDS}; mkdir \"$1/started\" && exec sleep 1000");
    let sources = [
        ("test.sh", PASS_AT_FIRST, "", "-- ./test.sh"),
        ("t/eventually_check", "", "", "--store raft --nodes 1 --commands t"),
        ("node.sh", &*second_start, "exec sleep 1000", "--store store.toml --nodes 1"),
    ];
    // The setup delays the kill until the first start has left its mark.
    let store = "start = './node.sh {data}'\nsetup = [{ run = 'test -d {data}/started' }]";
    let check_source = |(file, before, after, options): (&str, &str, &str, &str)| {
        for (event, code, text) in &events {
            let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
            write_script(&dir, file, &format!("{before}\n{HOLDS}\n{event}\n{after}"));
            dir.write("store.toml", store);
            expect(&dir, &format!("test {KILL} {options}"), *code, &[text]);
            expect(&dir, "check runs/latest/history.jsonl", *code, &[]);
            dir.write("moved.jsonl", read(&dir, "history.jsonl"));
            expect(&dir, "check moved.jsonl", *code, &[]);
        }
    };
    thread::scope(|scope| sources.map(|it| _ = scope.spawn(move || check_source(it))));
}

#[test]
#[ignore = "slow tier"]
fn a_command_that_cannot_pass_without_faults_is_no_violation_and_leaves_no_process() {
    let with_child = r#"sh -c 'sleep 1000; : "$0"' "$PWD" &"#;
    let long_line = r#"head -c 2000000 /dev/zero | tr '\0' x >"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl""#;
    let cases = [
        ("echo why; exit 1", "1m", 4, "fails without faults, with exit status 1"),
        ("no-such-program", "1m", 4, "a program that it needs cannot be run"),
        ("sleep 1000", "500ms", 3, "raise --operation-timeout"),
        ("yes", "1m", 3, "printed over 32 MiB"),
        (long_line, "1m", 3, "a line of over 1 MiB"),
    ];
    for (text, timeout, code, message) in cases {
        let dir = TestDir::new();
        write_script(&dir, "test.sh", &format!("{with_child}\n{text}"));
        let line = format!("test --store raft --nodes 1 {KILL} --operation-timeout {timeout}");
        let run = expect(&dir, &format!("{line} -- ./test.sh"), code, &[message]);
        assert!(!run.stderr.contains("n1 killed"), "{}", run.full_output());
        assert_eq!(dir.processes_after(Duration::from_secs(10)), [""; 0], "{text}");
    }
}

#[test]
fn valid_needs_a_command_that_passes_after_the_fault() {
    let dir = TestDir::new();
    write_script(&dir, "t/first_setup", HOLDS);
    let line = format!("test --store raft --nodes 1 {KILL} --commands t");
    expect(&dir, &line, 3, &["the faults were not tested"]);
    write_script(&dir, "t/finally_check", "true");
    expect(&dir, &line, 0, &["2 commands passed"]);
    // A history that lacks its end may lack a failure too.
    let history = read(&dir, "history.jsonl");
    dir.write("cut.jsonl", &history[..=history.trim_end().rfind('\n').unwrap()]);
    expect(&dir, "check cut.jsonl", 3, &["ends before the run did"]);
}

#[test]
fn text_from_a_command_stays_text() {
    let dir = TestDir::new();
    let markup = "</pre></script><img src=x>";
    let fields = format!(
        r#""assert_type":"always","condition":false,"message":"{markup}","details":"{markup}","location":"{markup}""#
    );
    let script = format!("printf '{markup}\\033]0;title\\007\\n'; say '{fields}'");
    write_script(&dir, "t/eventually_check", &script);
    let line = format!("test --store raft --nodes 1 {KILL} --commands t");
    let run = expect(&dir, &line, 1, &[markup]);
    assert!(!run.full_output().contains(['\x1b', '\x07']), "{:?}", run.full_output());
    let report = read(&dir, "report.html");
    assert!(!report.contains("<img src=x>"));
    let section = report.split_once("id=\"properties\"").unwrap().1;
    for label in ["Location", "Details", "Output", "Latest faults"] {
        assert!(section.contains(&format!("<dt>{label}</dt>")), "{label} is missing");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_quiet_period_heals_the_faults_and_injects_no_more() {
    let dir = TestDir::new();
    write_script(&dir, "t/singleton_driver_ask", &format!("{HOLDS}; $ANTITHESIS_STOP_FAULTS 100"));
    let schedule = "--schedule 'at 0s kill n1; at 2500ms kill n2'";
    let line = format!("test --store raft --nodes 3 --time-limit 3s {schedule} --commands t");
    let progress = expect(&dir, &line, 0, &[]).stderr;
    let later = progress.split_once("no faults for 100 s").expect("the period is announced").1;
    let restart = later.lines().find(|line| line.contains("n1 restarted"));
    assert!(restart.is_some_and(|line| !line.contains("after the workload")), "{progress}");
    assert!(!later.contains("killed"), "{progress}");
    write_script(&dir, "t/first_ask", "$ANTITHESIS_STOP_FAULTS 100");
    let progress = expect(&dir, &line, 3, &["no fault took effect"]).stderr;
    assert!(!progress.contains("killed"), "{progress}");
}

#[test]
fn the_operations_of_commands_are_checked_against_a_named_or_detected_model() {
    let check = |(model, read, code, text): (&str, &str, i32, &str)| {
        let dir = TestDir::new();
        let events = [("invoke", "write", "$N"), ("ok", "write", "$N")];
        let events = [events, [("invoke", "read", "null"), ("ok", "read", read)]].concat();
        let line = |(kind, f, value): &(&str, &str, &str)| {
            format!("{{\"process\":0,\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n")
        };
        let lines = String::from_iter(events.iter().map(line));
        let script =
            format!("N=$RASHOMON_COMMAND_NUMBER; cat >$RASHOMON_HISTORY <<END\n{lines}END");
        write_script(&dir, "test.sh", &script);
        let line = format!("test --store raft --nodes 1 {KILL} {model} -- ./test.sh");
        expect(&dir, &line, code, &[text]);
        expect(&dir, "check runs/latest/history.jsonl", code, &[]);
    };
    let rows = [
        ("--model register", "$N", 0, "linearizable"),
        ("--model register", "1", 1, "read"),
        ("", "$N", 0, "linearizable"),
        ("", "1", 1, "read"),
    ];
    thread::scope(|scope| rows.map(|row| _ = scope.spawn(move || check(row))));
}

#[test]
#[ignore = "slow tier"]
fn a_built_in_workload_collects_the_assertions_of_nodes() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]).map(with_guide_files) else {
        return;
    };
    let python = dir.python();
    write_script(&dir, "node.sh", &format!("{FAILS}; exec {python} \"$@\""));
    let store = fs::read_to_string(dir.path().join("store.toml")).unwrap();
    dir.write("store.toml", store.replace("\"python3 ", "\"./node.sh "));
    let line = "test --store store.toml --nodes 1 --nemesis none --time-limit 1s --rate 20";
    expect(&dir, line, 1, &["n1 failed an assertion: m"]);
    expect(&dir, "check runs/latest/history.jsonl", 1, &["n1 failed an assertion: m"]);
}

#[test]
#[ignore = "slow tier"]
fn a_failure_can_be_repeated_counted_and_listed_as_known() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    // A kill leaves the lock behind. The pause lets the workload end without one.
    let script = format!("{PASS_AT_FIRST}\nmkdir lock || exit 1; sleep 1.5; rmdir lock");
    write_script(&dir, "it's a test", &script);
    let faults = "--schedule 'at 1s kill n1 for 50ms'";
    let options = format!("--rate 10 --time-limit 2s {faults}");
    let command = r#"-- "./it's a test""#;
    dir.write("known.toml", "");
    let line = format!("test {options} --known known.toml {command}");
    let first = expect(&dir, &line, 1, &["failed with exit status 1", "1 interrupted"]);
    let run = dir.latest_run().display().to_string();
    expect(&dir, &format!("again {run}"), 1, &[]);
    let results: Value = serde_json::from_str(&read(&dir, "results.json")).unwrap();
    let reproduce = results["reproduce"].as_str().unwrap();
    expect(&dir, reproduce.strip_prefix("rashomon ").unwrap(), 1, &[]);

    let campaign = format!("campaign {options} --seeds 1..2 --jobs 2 --retries 0 --junit runs.xml");
    expect(&dir, &format!("{campaign} {command}"), 1, &["failed command"]);
    let junit = fs::read_to_string(dir.path().join("runs.xml")).unwrap();
    assert_eq!(junit.matches("<failure").count(), 2, "{junit}");
    let entry = &first.stdout[first.stdout.find("[[issue]]").expect("an entry is printed")..];
    let is_entry = |line: &&str| line.contains(" = ") || line.contains("[[");
    dir.write("known.toml", Vec::from_iter(entry.lines().take_while(is_entry)).join("\n"));
    expect(&dir, &line, 0, &["known"]);
}

#[test]
fn a_failure_that_a_fault_excuses_is_listed_and_is_no_evidence() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    write_script(&dir, "t/first_write", "seq 10000 >file; cp file $RASHOMON_SCRATCH");
    write_script(&dir, "t/eventually_read", &format!("{HOLDS}; cmp file $RASHOMON_SCRATCH/file"));
    let schedule = "--schedule 'then kill n1; then truncate n1; then restart'";
    let expected = ["the faults were not tested", "exit status 1 after its files were damaged"];
    expect(&dir, &format!("test --commands t --time-limit 1s {schedule}"), 3, &expected);
}

#[test]
#[ignore = "slow tier"]
fn a_fault_right_after_a_restart_hits_the_node_and_every_command() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    write_script(&dir, "t/first_create", "echo row >file");
    write_script(&dir, "t/parallel_driver_wait", "echo row >>file; sleep 1000");
    write_script(&dir, "t/eventually_pass", "echo row >>file");
    for fault in ["power-loss", "kill"] {
        let steps = format!("; then {fault} n1; then restart").repeat(40);
        let schedule = format!("--schedule 'list crash-points; then wait 500ms{steps}'");
        expect(&dir, &format!("test --commands t --time-limit 3s {schedule}"), 0, &[]);
    }
}

/// Returns a directory with the example of `docs/your-tests.md`.
fn with_sqlite_bank() -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
    let copied = dir.spawn(Command::new("cp").arg("-RT").arg(example.join("sqlite-bank")).arg("."));
    assert_eq!(copied.finish().code(), Some(0));
    Some(dir)
}

#[test]
#[ignore = "slow tier"]
fn the_bank_on_sqlite_survives_power_loss_only_if_it_syncs() {
    let Some(dir) = with_sqlite_bank() else { return };
    let steps = ["then wait for 2 writes within 2s; then power-loss n1 for 50ms"; 4].join("; ");
    let options =
        format!("--concurrency 2 --rate 10 --time-limit 4s --seed 1 --schedule '{steps}'");
    expect(&dir, &format!("test --store store.toml {options}"), 0, &["power-loss"]);
    expect(&dir, &format!("test --store store.toml:synchronous=OFF {options}"), 1, &[]);
}

#[test]
#[ignore = "slow tier"]
fn a_hunt_finds_the_banks_loss_and_its_command_reproduces_it() {
    let Some(dir) = with_sqlite_bank() else { return };
    let line = "hunt --store store.toml:synchronous=OFF --time-budget 1m --seed 1";
    let hunt = expect(&dir, line, 1, &["power-loss", "Properties:"]);
    let mut finding = hunt.stdout.lines().skip_while(|line| !line.starts_with("Finding 1"));
    let again = finding.find_map(|line| line.strip_prefix("again")).unwrap();
    // A long schedule is not printed, but is in the plan of the run to repeat.
    let again = &match again.trim().strip_prefix("rashomon again ") {
        Some(run) => {
            let plan = fs::read_to_string(dir.path().join(run).join("plan.toml")).unwrap();
            toml::from_str::<rashomon_harness::plan::Plan>(&plan).unwrap().command()
        }
        None => again.to_owned(),
    };
    assert!(again.contains("power-loss"), "{again}");
    // A single power loss may find nothing to lose, so the command gets more, each after a write.
    let steps =
        "then wait for 2 writes within 10s; then power-loss n1; then restart; then repeat 10 times";
    let mut arguments = shlex::split(again).unwrap();
    for (flag, value) in [("--schedule", steps), ("--time-limit", "20s")] {
        match arguments.iter().position(|word| word == flag) {
            Some(position) => arguments[position + 1] = value.to_owned(),
            None => arguments.extend([flag.to_owned(), value.to_owned()]),
        }
    }
    let repeated = dir.rashomon(&arguments[1..]);
    assert_eq!(repeated.code(), Some(1), "{again}\n{}", repeated.full_output());
    expect(&dir, "hunt --store store.toml --time-budget 30s --seed 1", 0, &[]);
}

#[test]
#[ignore = "slow tier"]
fn a_file_that_resembles_a_command_is_named_under_every_verdict() {
    let dir = TestDir::new();
    let line = "test --store raft --nodes 1 --nemesis none --time-limit 1s --commands t";
    let named = "final_report.sh (did you mean `finally_`?)";
    let connects = "bash -c ': </dev/tcp/${RASHOMON_NODES/://}'";
    for (file, script, code, text) in [
        ("t/finally_check", connects, 0, "VALID"),
        ("t/eventualy_check", "true", 3, "the check eventualy_check did not run"),
        ("t/finally_check", "false", 1, "eventualy_check (did you mean `eventually_`?)"),
    ] {
        write_script(&dir, "t/final_report.sh", "false");
        write_script(&dir, file, script);
        expect(&dir, line, code, &[named, text]);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_bad_request_is_refused_with_its_remedy() {
    let dir = TestDir::new();
    write_script(&dir, "v1/t/parallel_driver_a", "true");
    fs::create_dir(dir.path().join("plain")).unwrap();
    dir.write("plain/first_a", "");
    dir.write("missing.toml", "\ncommands = 'nowhere'");
    dir.write("model.toml", "commands = 'v1/t'\nmodel = 'nope'");
    let cases = [
        ("--commands nowhere", "cannot read the directory of commands nowhere"),
        ("--commands v1", "name a template in it: v1/t"),
        ("--commands plain", "run `chmod +x plain/first_a`"),
        ("--store missing.toml", "missing.toml, line 2"),
        ("--store model.toml", "model.toml, line 2"),
        ("--store none", "with `-- COMMAND` or --commands"),
        ("--model nope -- true", "unknown model `nope`"),
        ("--model register", "--model needs `-- COMMAND` or --commands"),
        ("--workload set -- true", "cannot be used with"),
        ("--operation-timeout 1h -- true", "must be from 100ms to 10m"),
        ("-- ''", "the command is empty"),
    ];
    for subcommand in ["test", "hunt", "campaign"] {
        for (options, remedy) in cases {
            expect(&dir, &format!("{subcommand} {options}"), 2, &[remedy]);
        }
    }
    assert!(!dir.path().join("runs").exists());
}
