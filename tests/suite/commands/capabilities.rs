//! Every command plans from what a store can do: it refuses a request that cannot be met before
//! anything starts, and narrows a default with a note.

use crate::own_stores::store_files::{Node, read, with_guide_files};
use crate::support::{CommandOutput, Need, TestDir};

const REQUESTS: &str = r#"
[read]
request = "GET /{key}"
nil = ["404"]
[write]
request = "PUT /{key}"
body = "{value}"
"#;

fn rashomon(dir: &TestDir, line: &str) -> CommandOutput {
    dir.rashomon(&shlex::split(line).expect(line))
}

#[track_caller]
fn assert_output(run: &CommandOutput, code: i32, texts: &[&str]) {
    let output = run.full_output();
    let words = output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(run.code() == Some(code) && texts.iter().all(|it| words.contains(it)), "{output}");
}

#[test]
fn every_command_refuses_what_cannot_be_tested_before_anything_starts() {
    let dir = TestDir::new();
    let setup = "setup = [{ run = \"touch started\" }]";
    let faults = "[faults]\nkill = \"true\"\nstart = \"true\"";
    dir.write("external.toml", format!("nodes = [\"127.0.0.1:1\"]\n{setup}{REQUESTS}{faults}"));
    dir.write("started.toml", format!("start = \"touch started\"{REQUESTS}"));
    for command in ["test --store", "campaign --store", "compare"] {
        for (store, options, why) in [
            ("external.toml", "--schedule 'at 1s kill n1; at 2s power-loss n1'", "has no command"),
            ("external.toml", "--schedule 'at 1s flip n1'", "has no command"),
            ("external.toml", "--nemesis pause", "not supported"),
            ("started.toml", "--schedule 'at 1s stall n1 by 1s'", "only the built-in stores"),
            ("started.toml", "--schedule 'at 1s cut n1 | rest' --nodes 1", "no network links"),
            ("started.toml", "--workload bank", "needs `transfer`"),
        ] {
            assert_output(&rashomon(&dir, &format!("{command} {store} {options}")), 2, &[why]);
        }
    }
    for command in ["campaign", "hunt"] {
        let run = rashomon(&dir, &format!("{command} --store external.toml --jobs 2"));
        assert_output(&run, 2, &["use --jobs 1"]);
    }
    let address = |port: u16| format!("127.0.0.1:{port}");
    for line in
        ["compare started.toml external.toml", "campaign --store external.toml,started.toml"]
    {
        dir.write("external.toml", format!("nodes = {:?}{REQUESTS}", [1, 2, 3].map(address)));
        assert_output(&rashomon(&dir, line), 2, &["with separate commands"]);
    }
    dir.write("four.toml", format!("start = \"touch started\"\ncount = 4{REQUESTS}"));
    assert_output(&rashomon(&dir, "compare started.toml four.toml"), 2, &["needs 4 nodes"]);
    assert!(!dir.path().join("started").exists() && !dir.path().join("runs").exists());
}

#[test]
#[ignore = "slow tier"]
fn every_command_narrows_its_defaults_to_an_external_store_without_cas() {
    let Some(dir) = TestDir::with(&[Need::Python]).map(with_guide_files) else { return };
    let python = dir.python();
    let node = Node::start(&dir, &python);
    let nodes = format!("nodes = [\"{}\"]\noperation_timeout_ms = 10000\n", node.address);
    dir.write("tables.toml", format!("{nodes}{REQUESTS}"));
    dir.write("no_cas.py", read(&dir, "client.py").replace(r#", "cas": "POST""#, ""));
    dir.write("program.toml", format!("{nodes}client = \"{python} no_cas.py {{address}}\""));
    let size = "--time-limit 1s --rate 100 --concurrency 2 --verbose";
    let no_cas = "compare-and-set is not tested";
    for (line, notes) in [
        (format!("test --store program.toml {size}"), &[no_cas, "no operation cas"][..]),
        (format!("test --store tables.toml {size}"), &[no_cas, "no faults"]),
        ("again runs/latest --verbose".to_owned(), &[no_cas]),
        (format!("compare tables.toml {size}"), &["got writes for compare-and-sets"]),
        (format!("compare program.toml {size}"), &["got writes for compare-and-sets"]),
        (format!("campaign --store program.toml --seeds 1..1 {size}"), &[no_cas]),
        (
            format!("campaign --store tables.toml --seeds 1..1 {size}"),
            &[no_cas, "one run at a time"],
        ),
    ] {
        assert_output(&rashomon(&dir, &line), 0, notes);
    }
}

#[test]
#[ignore = "slow tier"]
fn warnings_name_an_outage_and_a_fault_without_effect() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]).map(with_guide_files) else {
        return;
    };
    let python = dir.python();
    let start =
        format!("start = \"mkdir -p {{data}}/db && {python} store.py {{address}} {{nodes}}\"");
    dir.write("store.toml", format!("{start}{REQUESTS}"));
    let schedule = "at 0.5s pause n1 for 2s; at 2.6s flip n1";
    let options = "--nodes 1 --concurrency 2 --time-limit 3.5s --operation-timeout 10s";
    let run = rashomon(&dir, &format!("test --store store.toml {options} --schedule '{schedule}'"));
    assert_output(&run, 0, &["warning the store was mostly unavailable", "not tested: flip"]);
    assert!(run.stdout.lines().nth(1).is_some_and(|it| it.starts_with("warning")));
    assert!(read(&dir, "runs/latest/report.html").contains("mostly unavailable"));
}

#[test]
fn a_key_or_command_that_would_be_ignored_is_rejected_with_its_line() {
    let dir = TestDir::new();
    let step = r#"[{ run = "true", for = "all" }]"#;
    for (text, error) in [
        (format!("start = 'a'\n[members]\nlead = {step}"), "line 2: a step of `[members]`"),
        (format!("start = 'a'\nafter_restart = {step}"), "line 2: an `after_restart` step"),
        ("start = 'if a; then b; fi'".to_owned(), "line 1: `start` ends in a compound command"),
        (
            "nodes = ['127.0.0.1:1']\nclient = 'a {data}'".to_owned(),
            "line 2: `{data}` has no value",
        ),
    ] {
        dir.write("store.toml", format!("{text}{REQUESTS}"));
        assert_output(&rashomon(&dir, "test --store store.toml"), 2, &[error]);
    }
}
