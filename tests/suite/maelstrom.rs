//! Nodes that speak Maelstrom's protocol: for each workload a right one passes, and one with a bug fails with the
//! reason. They are written in Python; where that is missing, the tests say so.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::{Bench, Finished};

const NODE: &str = include_str!("nodes/node.py");
const KAFKA: &str = include_str!("nodes/kafka.py");

/// A bench with the node of most workloads as a program that can be run; `None` without Python.
fn bench() -> Option<Bench> {
    bench_with(NODE)
}

fn bench_with(node: &str) -> Option<Bench> {
    let mut command = Command::new("python3");
    let found = command.args(["-c", "import sys; print(sys.executable)"]).output();
    let Some(found) = found.ok().filter(|output| output.status.success()) else {
        rashomon_prerequisite::missing("python3 is not installed");
        return None;
    };
    let bench = Bench::new();
    program(&bench, "node.py", &format!("#!{}{node}", String::from_utf8_lossy(&found.stdout)));
    Some(bench)
}

fn program(bench: &Bench, name: &str, text: &str) {
    let path = bench.write(name, text);
    std::fs::set_permissions(path, PermissionsExt::from_mode(0o755)).expect("it is ours");
}

/// A short run of a workload; `arguments` are the nodes' after `--`.
fn test(bench: &Bench, workload: &str, arguments: &str) -> Finished {
    test_on(3, bench, workload, arguments)
}

fn test_on(nodes: u16, bench: &Bench, workload: &str, arguments: &str) -> Finished {
    let words = format!(
        "maelstrom test -w {workload} --bin node.py --node-count {nodes} --time-limit 2 --rate 100 \
         --concurrency 2n --seed 7 {arguments}"
    );
    bench.rashomon(&words.split_whitespace().collect::<Vec<_>>())
}

/// Runs a right node, under partitions if there is more than one side to be on, and a broken one.
fn tells_right_from_wrong(workload: &str, arguments: &str, why: &str) {
    let Some(bench) = bench() else { return };
    let right = test(
        &bench,
        workload,
        &format!("--nemesis partition --nemesis-interval 0.3 --recovery 3 -- {arguments}"),
    );
    assert_eq!(right.code(), Some(0), "{workload}: {}", right.everything());
    assert!(right.stdout.contains("for each operation"), "{}", right.everything());
    let broken = test(&bench, workload, &format!("--recovery 1 -- --broken {arguments}"));
    assert_eq!(broken.code(), Some(1), "{workload}: {}", broken.everything());
    assert!(broken.stdout.contains(why), "{workload}: {}", broken.everything());
    assert_eq!(bench.processes(), [""; 0]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_node_that_floods_the_network_or_its_log_ends_the_run() {
    let start = r#"
import json, os, sys
init = json.loads(input())
say = lambda dest, body: print(json.dumps({"src": "n0", "dest": dest, "body": body}), flush=True)
say(init["src"], {"type": "init_ok", "in_reply_to": init["body"]["msg_id"]})
"#;
    for (flood, why) in [
        (r#"while True: say("n0", {"type": "x" * 1000000})"#, "n0 sends messages faster than"),
        ("os.ftruncate(2, 2 << 30); sys.stdin.read()", "n0 wrote more than 1"),
    ] {
        let Some(bench) = bench_with(&format!("{start}{flood}")) else { return };
        let words = "maelstrom test -w echo --bin node.py --node-count 1 --time-limit 100";
        let run = bench.rashomon(&words.split(' ').collect::<Vec<_>>());
        assert_eq!(run.code(), Some(4), "{}", run.everything());
        assert!(run.everything().contains(why), "{}", run.everything());
    }
}

#[test]
fn an_echo() {
    tells_right_from_wrong("echo", "", "back");
}

#[test]
fn identifiers() {
    tells_right_from_wrong("unique-ids", "", "got it again");
}

#[test]
fn a_broadcast() {
    tells_right_from_wrong("broadcast", "", "is missing at");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_set() {
    tells_right_from_wrong("g-set", "", "is missing at");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn counters() {
    for workload in ["g-counter", "pn-counter"] {
        tells_right_from_wrong(workload, "--counts", "what was added comes to");
    }
}

#[test]
fn registers() {
    tells_right_from_wrong("lin-kv", "", "VIOLATION  key x");
}

#[test]
fn transactions() {
    for workload in ["txn-list-append", "txn-rw-register"] {
        tells_right_from_wrong(workload, "", "strict-serializable is broken");
    }
}

/// Logs that a node keeps by itself, and logs that all nodes share: a right node passes, also when its commits go back,
/// which costs only that messages are processed twice.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn logs() {
    let Some(bench) = bench_with(KAFKA) else { return };
    for (nodes, arguments) in [
        (1, "--recovery 2"),
        (1, "--recovery 2 -- --bug commits-back"),
        (3, "--recovery 2 --nemesis partition -- --shared"),
    ] {
        let run = test_on(nodes, &bench, "kafka", arguments);
        assert_eq!(run.code(), Some(0), "{arguments}: {}", run.everything());
    }
    // The history alone shows what it is of, and says the same.
    let history = bench.path().join("runs/latest/history.jsonl");
    std::fs::copy(history, bench.path().join("alone.jsonl")).expect("there is a history");
    let check = bench.rashomon(&["check", "alone.jsonl"]);
    assert_eq!(check.code(), Some(0), "{}", check.everything());
    assert!(check.stdout.contains("operations, log,"), "{}", check.everything());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn logs_that_are_wrong() {
    let Some(bench) = bench_with(KAFKA) else { return };
    for (bug, why) in [
        ("loses", "no-lost-messages"),
        ("forgets", "no-lost-messages is broken: key x"),
        ("lags", "and it was missing when the final reader at n0 read the whole log"),
        ("same-offset", "one-message-per-offset is broken: key x"),
        ("refuses", "was told that it was not sent"),
        ("backwards", "in-order is broken: key x"),
        ("repeats", "and then offset 0"),
        ("skips", "nothing-skipped"),
        ("commits-ahead", "which nobody had read"),
    ] {
        // Few operations assign a log. With this seed some of the first do, and only one client takes them all.
        let consumer = match bug {
            "repeats" | "skips" | "commits-ahead" => "--seed 2 --concurrency 1 --key-count 1",
            _ => "--key-count 2",
        };
        let run =
            test(&bench, "kafka", &format!("{consumer} --recovery 1 -- --shared --bug {bug}"));
        assert_eq!(run.code(), Some(1), "{bug}: {}", run.everything());
        assert!(run.stdout.contains(why), "{bug}: {}", run.everything());
        assert!(run.stdout.lines().count() <= 12, "{bug}: {}", run.everything());
    }
    // Nodes that know nothing of each other give the same offsets.
    let apart = test(&bench, "kafka", "--recovery 1");
    assert!(apart.stdout.contains("one-message-per-offset is broken"), "{}", apart.everything());
    assert_eq!(bench.processes(), [""; 0]);
}

/// What is no node at all is told from one that is wrong.
#[test]
fn what_breaks_the_protocol_is_told_in_words() {
    let Some(bench) = bench() else { return };
    let node = std::fs::read_to_string(bench.path().join("node.py")).expect("it was written");
    for (change, code, words) in [
        (
            ("answer({\"type\": \"init_ok\"})", "sys.exit(\"no room\")"),
            4,
            "ended with exit status: 1: no room",
        ),
        (
            ("elif kind == \"echo\":", "elif kind == \"echo\":\n        print(\"hello\")"),
            1,
            "which is no message",
        ),
        (
            ("elif kind == \"echo\":", "elif kind == \"echo\":\n        send(\"n9\", {})"),
            1,
            "there is nobody of that name",
        ),
        (
            ("\"echo_ok\", \"echo\"", "\"echo_ok\", \"said\""),
            1,
            "it is to be of type \"echo_ok\", with \"echo\"",
        ),
    ] {
        program(&bench, "node.py", &node.replace(change.0, change.1));
        let run = test(&bench, "echo", "--recovery 2");
        assert_eq!(run.code(), Some(code), "{words}: {}", run.everything());
        let said = format!("{}{}", run.stdout, run.stderr);
        assert!(said.contains(words), "{words}: {}", run.everything());
    }
}

#[test]
fn a_crash_is_one_finding_with_the_end_of_the_log() {
    let Some(bench) = bench() else { return };
    let node = std::fs::read_to_string(bench.path().join("node.py")).expect("it was written");
    let echo = "elif kind == \"echo\":";
    program(
        &bench,
        "node.py",
        &node.replace(echo, &format!("{echo}\n        sys.exit(\"no room\")")),
    );
    let run = test_on(1, &bench, "echo", "--recovery 2");
    let read = |name: &str| std::fs::read_to_string(bench.latest().join(name)).expect(name);
    let history = read("history.jsonl");
    let crashes: Vec<&str> = history.lines().filter(|line| line.contains(r#""crash""#)).collect();
    assert_eq!(crashes.len(), 1, "{}", run.everything());
    assert!(crashes[0].contains("n0 exited unexpectedly with status 1"), "{crashes:?}");
    assert!(crashes[0].contains("no room"), "{crashes:?}");
    assert!(!read("remarks.json").contains("no room"), "it is also a protocol violation");
}

/// A node whose `reply` function, given as Python, returns the fields of each answer but that to `init`.
pub(crate) fn bench_replying(reply: &str) -> Option<Bench> {
    bench_with(&format!(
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

pub(crate) fn run(bench: &Bench, words: &str) -> Finished {
    let words = format!("maelstrom test --bin node.py --time-limit 1 --seed 1 {words}");
    bench.rashomon(&words.split_whitespace().collect::<Vec<_>>())
}

pub(crate) fn stored(bench: &Bench, name: &str) -> String {
    std::fs::read_to_string(bench.latest().join(name)).expect(name)
}

/// The first read after the wait is stale, and any later one would be right.
#[test]
fn the_final_read_is_made_once_after_the_wait() {
    let Some(bench) = bench_replying(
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
    let run = run(&bench, "-w g-counter --node-count 1 --rate 50 --recovery 3");
    assert_eq!(run.code(), Some(1), "{}", run.everything());
    assert!(run.stdout.contains("what was added comes to"), "{}", run.everything());
}

#[test]
fn transactions_need_not_converge() {
    let Some(bench) = bench_replying(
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
        &bench,
        "-w txn-rw-register --node-count 2 --rate 100 --consistency-models read-committed",
    );
    assert_eq!(run.code(), Some(0), "{}", run.everything());
}

#[test]
fn a_partition_begins_at_once_and_counts_without_traffic() {
    // The only message goes from a node to itself, so none meets a partition.
    let Some(bench) = bench_replying(
        r#"
def reply(body):
    if body["msg_id"] == 1: send(me, {"type": "hello"})
    return {"echo": body["echo"]}
"#,
    ) else {
        return;
    };
    for (nodes, is_cut) in [(1, false), (2, true), (3, true), (7, true)] {
        let run =
            run(&bench, &format!("-w echo --rate 50 --node-count {nodes} --nemesis partition"));
        assert_eq!(run.code(), Some(0), "{}", run.everything());
        assert_eq!(run.everything().contains("no messages"), is_cut, "{}", run.everything());
        assert_eq!(stored(&bench, "plan.toml").contains("at 0s cut"), is_cut);
    }
}

#[test]
fn nodes_get_their_names_and_arguments() {
    let Some(bench) = bench_replying(r#"def reply(body): return {"echo": body["echo"]}"#) else {
        return;
    };
    let named = run(&bench, "-w echo --rate 50 one --node c --nodes a,b two -- --three");
    assert_eq!(named.code(), Some(2), "`c` is a client's name: {}", named.everything());
    let named =
        run(&bench, "-w echo --rate 50 one -n n1 --nodes a,b two --test-count 2 -- --three");
    assert_eq!(named.code(), Some(0), "{}", named.everything());
    assert_eq!(named.stdout.matches("VALID").count(), 2, "{}", named.everything());
    let again = bench.rashomon(&["again", "runs/latest"]);
    assert_eq!(again.code(), Some(0), "{}", again.everything());
    assert_eq!(stored(&bench, "nodes/b/log"), "b of a b n1 with one two --three\n");
    for (words, why) in [
        ("\u{2013}-nemesis partition", "dash; write `--nemesis`"),
        ("--nodes a,a", "given twice"),
        ("--nodes ../a", "letters and digits"),
        ("--nemesis partition --nemesis-interval 0", "at least 1ms"),
    ] {
        let run = run(&bench, words);
        assert_eq!(run.code(), Some(2), "{}", run.everything());
        assert!(run.stderr.contains(why), "{}", run.everything());
    }
}

#[test]
fn a_rate_of_zero_sends_no_operations() {
    let Some(bench) = bench() else { return };
    for run in [run(&bench, "--node-count 1 --rate 0"), bench.rashomon(&["again", "runs/latest"])] {
        assert_eq!(run.code(), Some(3), "{}", run.everything());
    }
    assert!(!stored(&bench, "history.jsonl").contains("invoke"));
}

/// The plan has all that is needed to run it again.
#[test]
fn a_run_can_be_repeated() {
    let Some(bench) = bench() else { return };
    let first = test(
        &bench,
        "broadcast",
        "--latency 20 --latency-dist uniform --topology line --recovery 2",
    );
    assert_eq!(first.code(), Some(0), "{}", first.everything());
    let again = bench.rashomon(&["again", "runs/latest"]);
    assert_eq!(again.code(), Some(0), "{}", again.everything());
}
