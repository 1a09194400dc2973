//! Tests of nodes that speak Maelstrom's protocol. For each workload, a correct node passes and a
//! buggy node fails with an explanation. The nodes are written in Python; if Python is missing, the
//! tests report that.

mod messages;
mod protocol;
mod verdicts;

use std::os::unix::fs::PermissionsExt;

use crate::support::{CommandOutput, Need, TestDir};

const NODE: &str = include_str!("../nodes/node.py");
const KAFKA: &str = include_str!("../nodes/kafka.py");

/// Returns a test directory with an executable `node.py` that implements most workloads, or `None`
/// without Python.
fn with_default_node() -> Option<TestDir> {
    with_node(NODE)
}

fn with_node(node: &str) -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Python])?;
    let python = dir.python();
    write_executable(&dir, "node.py", &format!("#!{python}\n{node}"));
    Some(dir)
}

fn write_executable(dir: &TestDir, name: &str, text: &str) {
    let path = dir.write(name, text);
    std::fs::set_permissions(path, PermissionsExt::from_mode(0o755))
        .expect("the file can be made executable");
}

/// Runs `workload` briefly on three nodes. Anything after `--` in `arguments` is passed to the
/// nodes.
fn test(dir: &TestDir, workload: &str, arguments: &str) -> CommandOutput {
    test_on(3, dir, workload, arguments)
}

fn test_on(nodes: u16, dir: &TestDir, workload: &str, arguments: &str) -> CommandOutput {
    let words = format!(
        "maelstrom test -w {workload} --bin node.py --node-count {nodes} --time-limit 2 --rate 100 \
         --concurrency 2n --seed 7 {arguments}"
    );
    dir.rashomon(&words.split_whitespace().collect::<Vec<_>>())
}

/// Asserts that the correct node passes under partitions, and that the buggy node fails with `why`
/// in the output.
fn assert_only_the_buggy_node_fails(workload: &str, arguments: &str, why: &str) {
    let Some(dir) = with_default_node() else { return };
    let correct = test(
        &dir,
        workload,
        &format!("--nemesis partition --nemesis-interval 0.3 --recovery 3 -- {arguments}"),
    );
    assert_eq!(correct.code(), Some(0), "{workload}: {}", correct.full_output());
    assert!(correct.stdout.contains("for each operation"), "{}", correct.full_output());
    let buggy = test(&dir, workload, &format!("--recovery 1 -- --broken {arguments}"));
    assert_eq!(buggy.code(), Some(1), "{workload}: {}", buggy.full_output());
    assert!(buggy.stdout.contains(why), "{workload}: {}", buggy.full_output());
    assert_eq!(dir.processes(), [""; 0]);
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_floods_the_network_or_its_log_ends_the_run() {
    let start = r#"
import glob, json, os, sys
init = json.loads(input())
say = lambda dest, body: print(json.dumps({"src": "n0", "dest": dest, "body": body}), flush=True)
say(init["src"], {"type": "init_ok", "in_reply_to": init["body"]["msg_id"]})
"#;
    for (flood, why) in [
        (r#"while True: say("n0", {"type": "x" * 1000000})"#, "n0 sends messages faster than"),
        (
            "os.truncate(*glob.glob('runs/latest/nodes/*/log'), 2 << 30); sys.stdin.read()",
            "n0 wrote more than 1",
        ),
    ] {
        let Some(dir) = with_node(&format!("{start}{flood}")) else { return };
        let words = "maelstrom test -w echo --bin node.py --node-count 1 --time-limit 100";
        let run = dir.rashomon(&words.split(' ').collect::<Vec<_>>());
        assert_eq!(run.code(), Some(4), "{}", run.full_output());
        assert!(run.full_output().contains(why), "{}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn echo_workload_catches_a_buggy_node() {
    assert_only_the_buggy_node_fails("echo", "", "back");
}

#[test]
#[ignore = "slow tier"]
fn unique_ids_workload_catches_a_buggy_node() {
    assert_only_the_buggy_node_fails("unique-ids", "", "got it again");
}

#[test]
#[ignore = "slow tier"]
fn broadcast_workload_catches_a_buggy_node() {
    assert_only_the_buggy_node_fails("broadcast", "", "is missing at");
}

#[test]
#[ignore = "slow tier"]
fn set_workload_catches_a_buggy_node() {
    assert_only_the_buggy_node_fails("g-set", "", "is missing at");
}

#[test]
#[ignore = "slow tier"]
fn counter_workloads_catch_a_buggy_node() {
    for workload in ["g-counter", "pn-counter"] {
        assert_only_the_buggy_node_fails(workload, "--counts", "the additions sum to");
    }
}

#[test]
fn lin_kv_workload_catches_a_buggy_node() {
    assert_only_the_buggy_node_fails("lin-kv", "", "VIOLATION  key x");
}

#[test]
#[ignore = "slow tier"]
fn transaction_workloads_catch_a_buggy_node() {
    for workload in ["txn-list-append", "txn-rw-register"] {
        assert_only_the_buggy_node_fails(workload, "", "strict-serializable is violated");
    }
}

/// A correct node passes with both local and shared logs. Committed offsets may move backwards,
/// because that only causes messages to be processed twice.
#[test]
#[ignore = "slow tier"]
fn kafka_workload_passes_correct_nodes() {
    let Some(dir) = with_node(KAFKA) else { return };
    for (nodes, arguments) in [
        (1, "--recovery 2"),
        (1, "--recovery 2 -- --bug commits-back"),
        (3, "--recovery 2 --nemesis partition -- --shared"),
    ] {
        let run = test_on(nodes, &dir, "kafka", arguments);
        assert_eq!(run.code(), Some(0), "{arguments}: {}", run.full_output());
    }
    // Without its plan, the history still identifies its model and gives the same verdict.
    let history = dir.path().join("runs/latest/history.jsonl");
    std::fs::copy(history, dir.path().join("alone.jsonl")).expect("the history exists");
    let check = dir.rashomon(&["check", "alone.jsonl"]);
    assert_eq!(check.code(), Some(0), "{}", check.full_output());
    assert!(check.stdout.contains("operations, model log"), "{}", check.full_output());
}

#[test]
#[ignore = "slow tier"]
fn kafka_workload_catches_each_planted_bug() {
    let Some(dir) = with_node(KAFKA) else { return };
    for (bug, why) in [
        ("loses", "no-lost-messages"),
        ("forgets", "no-lost-messages is violated: key x"),
        ("lags", "but it was missing when the final reader of n0 read the whole log"),
        ("same-offset", "one-message-per-offset is violated: key x"),
        ("refuses", "failed to send it"),
        ("backwards", "in-order is violated: key x"),
        ("repeats", "and then offset 0"),
        ("skips", "nothing-skipped"),
        ("commits-ahead", "which no consumer had read"),
    ] {
        // The consumer bugs need `assign` operations, which are rare. Seed 2 generates some early
        // in the run, and with a concurrency of 1 the same client performs them all.
        let consumer = match bug {
            "repeats" | "skips" | "commits-ahead" => "--seed 2 --concurrency 1 --key-count 1",
            _ => "--key-count 2",
        };
        let run = test(&dir, "kafka", &format!("{consumer} --recovery 1 -- --shared --bug {bug}"));
        assert_eq!(run.code(), Some(1), "{bug}: {}", run.full_output());
        assert!(run.stdout.contains(why), "{bug}: {}", run.full_output());
        assert!(run.lines_about_the_store().count() <= 12, "{bug}: {}", run.full_output());
    }
    // Nodes that share no state assign the same offsets.
    let unshared = test(&dir, "kafka", "--recovery 1");
    assert!(
        unshared.stdout.contains("one-message-per-offset is violated"),
        "{}",
        unshared.full_output()
    );
    assert_eq!(dir.processes(), [""; 0]);
}

/// A node that fails to start is a setup error, whereas a node that breaks the protocol is a
/// violation.
#[test]
#[ignore = "slow tier"]
fn protocol_errors_are_explained() {
    let Some(dir) = with_default_node() else { return };
    let node = std::fs::read_to_string(dir.path().join("node.py")).expect("the file exists");
    for (change, code, words) in [
        (
            ("answer({\"type\": \"init_ok\"})", "sys.exit(\"no room\")"),
            4,
            "exited with exit status: 1: no room",
        ),
        (
            ("elif kind == \"echo\":", "elif kind == \"echo\":\n        print(\"hello\")"),
            1,
            "which is not a message",
        ),
        (
            ("elif kind == \"echo\":", "elif kind == \"echo\":\n        send(\"n9\", {})"),
            1,
            "to the unknown dest",
        ),
        (
            ("\"echo_ok\", \"echo\"", "\"echo_ok\", \"said\""),
            1,
            "expected type \"echo_ok\" with \"echo\"",
        ),
    ] {
        write_executable(&dir, "node.py", &node.replace(change.0, change.1));
        let run = test(&dir, "echo", "--recovery 2");
        assert_eq!(run.code(), Some(code), "{words}: {}", run.full_output());
        let output = format!("{}{}", run.stdout, run.stderr);
        assert!(output.contains(words), "{words}: {}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn a_crash_is_one_finding_with_the_end_of_the_log() {
    let Some(dir) = with_default_node() else { return };
    let node = std::fs::read_to_string(dir.path().join("node.py")).expect("the file exists");
    let echo = "elif kind == \"echo\":";
    write_executable(
        &dir,
        "node.py",
        &node.replace(echo, &format!("{echo}\n        sys.exit(\"no room\")")),
    );
    let run = test_on(1, &dir, "echo", "--recovery 2");
    let read = |name: &str| std::fs::read_to_string(dir.latest_run().join(name)).expect(name);
    let history = read("history.jsonl");
    let crashes: Vec<&str> = history.lines().filter(|line| line.contains(r#""crash""#)).collect();
    assert_eq!(crashes.len(), 1, "{}", run.full_output());
    assert!(crashes[0].contains("n0 exited unexpectedly with status 1"), "{crashes:?}");
    assert!(crashes[0].contains("no room"), "{crashes:?}");
    assert!(!read("remarks.json").contains("no room"), "the crash was reported twice");
}

/// Returns a test directory with a node whose Python function `reply` supplies the fields of every
/// response except the one to `init`.
pub(crate) fn bench_replying(reply: &str) -> Option<TestDir> {
    with_node(&format!(
        r#"
import json, sys, time
def send(dest, body): print(json.dumps({{"src": me, "dest": dest, "body": body}}), flush=True)
{reply}
for line in sys.stdin:
    message = json.loads(line)
    body, fields = message["body"], {{}}
    if body["type"] == "init":
        me, ids = body["node_id"], body["node_ids"]
        print(me, "of", *ids, "with", *sys.argv[1:], file=sys.stderr, flush=True)
    elif "msg_id" in body:
        fields = reply(body)
    else:
        continue
    send(message["src"], {{"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], **fields}})
"#
    ))
}

pub(crate) fn run(dir: &TestDir, words: &str) -> CommandOutput {
    let words = format!("maelstrom test --bin node.py --time-limit 1 --seed 1 {words}");
    dir.rashomon(&words.split_whitespace().collect::<Vec<_>>())
}

pub(crate) fn stored(dir: &TestDir, name: &str) -> String {
    std::fs::read_to_string(dir.latest_run().join(name)).expect(name)
}

/// The first read after the recovery wait is stale, and any later read would be correct.
#[test]
#[ignore = "slow tier"]
fn the_final_read_is_made_once_after_the_wait() {
    let Some(dir) = bench_replying(
        r#"
total, last = 0, time.monotonic()
def reply(body):
    global total, last
    idle, last = time.monotonic() - last, time.monotonic()
    total += body.get("delta", 0)
    return {} if body["type"] == "add" else {"value": 0 if idle > 1.5 else total}
"#,
    ) else {
        return;
    };
    let run = run(&dir, "-w g-counter --node-count 1 --rate 50 --recovery 3");
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("the additions sum to"), "{}", run.full_output());
}

#[test]
fn transactions_need_not_converge() {
    let Some(dir) = bench_replying(
        r#"
values = {}
def reply(body):
    for step in body["txn"]:
        if step[0] == "w": values[step[1]] = step[2]
        else: step[2] = values.get(step[1])
    return {"txn": body["txn"]}
"#,
    ) else {
        return;
    };
    let run = run(
        &dir,
        "-w txn-rw-register --node-count 2 --rate 100 --consistency-models read-committed",
    );
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_partition_starts_immediately_and_counts_without_traffic() {
    // The only message goes from a node to itself, so no message crosses a partition.
    let Some(dir) = bench_replying(
        r#"
def reply(body):
    if body["msg_id"] == 1: send(me, {"type": "hello"})
    return {"echo": body["echo"]}
"#,
    ) else {
        return;
    };
    for (nodes, is_cut) in [(1, false), (2, true), (3, true), (7, true)] {
        let run = run(&dir, &format!("-w echo --rate 50 --node-count {nodes} --nemesis partition"));
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
        assert_eq!(run.full_output().contains("no messages"), is_cut, "{}", run.full_output());
        assert_eq!(stored(&dir, "plan.toml").contains("at 0s cut"), is_cut);
    }
}

#[test]
#[ignore = "slow tier"]
fn nodes_get_their_names_and_arguments() {
    let Some(dir) = bench_replying(r#"def reply(body): return {"echo": body["echo"]}"#) else {
        return;
    };
    let named = run(&dir, "-w echo --rate 50 one --node c --nodes a,b two -- --three");
    assert_eq!(named.code(), Some(2), "`c` is a client's name: {}", named.full_output());
    let named = run(&dir, "-w echo --rate 50 one -n n1 --nodes a,b two --test-count 2 -- --three");
    assert_eq!(named.code(), Some(0), "{}", named.full_output());
    assert_eq!(named.stdout.matches("VALID").count(), 2, "{}", named.full_output());
    let again = dir.rashomon(&["again", "runs/latest"]);
    assert_eq!(again.code(), Some(0), "{}", again.full_output());
    assert_eq!(stored(&dir, "nodes/b/log"), "b of a b n1 with one two --three\n");
    for (words, why) in [
        ("\u{2013}-nemesis partition", "dash; write `--nemesis`"),
        ("--nodes a,a", "given twice"),
        ("--nodes ../a", "letters and digits"),
        ("--nemesis partition --nemesis-interval 0", "at least 1ms"),
    ] {
        let run = run(&dir, words);
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(run.stderr.contains(why), "{}", run.full_output());
    }
}

#[test]
fn a_rate_of_zero_sends_no_operations() {
    let Some(dir) = with_default_node() else { return };
    for run in [run(&dir, "--node-count 1 --rate 0"), dir.rashomon(&["again", "runs/latest"])] {
        assert_eq!(run.code(), Some(3), "{}", run.full_output());
    }
    assert!(!stored(&dir, "history.jsonl").contains("invoke"));
}

#[test]
#[ignore = "slow tier"]
fn a_run_can_be_repeated() {
    let Some(dir) = with_default_node() else { return };
    let first =
        test(&dir, "broadcast", "--latency 20 --latency-dist uniform --topology line --recovery 2");
    assert_eq!(first.code(), Some(0), "{}", first.full_output());
    let again = dir.rashomon(&["again", "runs/latest"]);
    assert_eq!(again.code(), Some(0), "{}", again.full_output());
}

const DURABLE: &str = include_str!("../nodes/lin_kv_backed.py");

fn assert_survives_kills_and_pauses(workload: &str) {
    let Some(dir) = with_node(DURABLE) else { return };
    let faults = "--nemesis kill,pause --nemesis-interval 0.3 --availability total --recovery 1";
    // A failed compare-and-set counts as unavailable.
    let faults = faults.replace("total", if workload == "lin-kv" { "0.1" } else { "total" });
    let run = test(&dir, workload, &format!("{faults} --rate 30 --json"));
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let results: serde_json::Value = serde_json::from_str(&run.stdout).expect("valid JSON");
    let faults = results["coverage"]["faults"].as_array().expect("a list of faults");
    for kind in ["kill", "pause"] {
        let took_effect = faults.iter().any(|it| it["kind"] == kind && it["took_effect"] == true);
        assert!(took_effect, "{kind}: {faults:?}");
    }
    assert_eq!(dir.processes(), [""; 0]);
}

#[test]
fn a_durable_broadcast_node_survives_kills_and_pauses() {
    assert_survives_kills_and_pauses("broadcast");
}

#[test]
#[ignore = "slow tier"]
fn durable_nodes_of_other_workloads_survive_kills_and_pauses() {
    ["echo", "unique-ids", "lin-kv"].into_iter().for_each(assert_survives_kills_and_pauses);
}

#[test]
#[ignore = "slow tier"]
fn a_kill_exposes_state_that_is_kept_in_memory() {
    let Some(dir) = with_node(DURABLE) else { return };
    let test = |seconds: u32| {
        let arguments = format!("--nemesis kill --time-limit {seconds} -- --forgetful");
        test_on(1, &dir, "unique-ids", &arguments)
    };
    // On a busy machine, the restart can take the rest of a short run.
    let run = [3, 9].into_iter().map(test).find(|run| run.code() == Some(1));
    let run = run.unwrap_or_else(|| test(27));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("unique"), "{}", run.full_output());
}

/// Each case is a valid message at or beyond one of Rashomon's limits.
#[test]
#[ignore = "slow tier"]
fn a_limit_of_rashomon_is_not_a_violation() {
    const NODE: &str = r#"
import json, sys
for count, line in enumerate(sys.stdin):
    message = json.loads(line)
    body = message["body"]
    reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], "id": [count, "@"]}
    text = json.dumps({"src": message["dest"], "dest": message["src"], "body": reply})
    print(text.replace('"@"', eval(sys.argv[1]) if count == 3 else "0"), flush=True)
"#;
    let Some(dir) = with_node(NODE) else { return };
    for (value, code) in [
        ("'['*125+']'*125", 0),
        ("'['*126+']'*126", 4),
        ("'['*100000+']'*100000", 4),
        (r#"'"\\ud800"'"#, 4),
        ("'1'+chr(32)*(65<<20)", 4),
        ("'1e999'", 0),
        (r#"'{"$number":"x"}'"#, 0),
    ] {
        // Exceeding a limit ends the run at once, but reading 64 MiB is slow on a busy machine.
        let seconds = if code == 0 { 1 } else { 120 };
        let arguments = format!("--time-limit {seconds} --rate 20 --availability total -- {value}");
        let run = test_on(1, &dir, "unique-ids", &arguments);
        assert_eq!(run.code(), Some(code), "{value}: {}", run.full_output());
        assert!(code == 0 || run.full_output().contains("Rashomon cannot read"), "{value}");
    }
}

#[test]
fn a_cut_that_blocks_nothing_has_no_effect_and_only_silent_nodes_pass_without_one() {
    // The nodes send their one message before the first cut.
    let node = r#"
import json, sys
for line in sys.stdin:
    message = json.loads(line)
    body, send = message["body"], {"src": message["dest"]}
    if body["type"] == "init" and TALKS:
        peer = next(node for node in body["node_ids"] if node != body["node_id"])
        print(json.dumps({**send, "dest": peer, "body": {"type": "hello"}}), flush=True)
    if "msg_id" in body:
        reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], "echo": body.get("echo")}
        print(json.dumps({**send, "dest": message["src"], "body": reply}), flush=True)
"#;
    for (talks, code) in [("False", 0), ("True", 3)] {
        let Some(dir) = with_node(&node.replace("TALKS", talks)) else { return };
        let run = test(&dir, "echo", "--nemesis partition --nemesis-interval 0.3 --json");
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        let results: serde_json::Value = serde_json::from_str(&run.stdout).expect("valid JSON");
        let faults = results["coverage"]["faults"].as_array().expect("a list of faults");
        assert!(!faults.is_empty() && faults.iter().all(|it| it["took_effect"] == false));
    }
}
