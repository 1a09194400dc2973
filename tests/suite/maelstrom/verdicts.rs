//! Tests that the verdicts of `maelstrom test` match Maelstrom's, and that stricter checks are
//! explained.

use crate::maelstrom::{bench_replying, run, stored};
use crate::support::{CommandOutput, TestDir};

const STRICTER_NOTE: &str = "Maelstrom does not check";

fn assert_run(dir: &TestDir, words: &str, code: i32, text: &str) -> CommandOutput {
    let run = run(dir, &format!("--rate 200 --recovery 1 {words}"));
    assert_eq!(run.code(), Some(code), "{words}: {}", run.full_output());
    assert!(run.full_output().contains(text), "{words}: {}", run.full_output());
    run
}

/// A node with local, unreplicated registers. Its argument selects a bug.
const REGISTERS: &str = r#"
values, bug = {}, sys.argv[1]
def reply(body):
    kind, key = body["type"], body["key"]
    error = lambda code: {"type": "error", "code": code}
    if kind == bug: return error(10)
    if kind == "write": values[key] = body["value"]
    elif key not in values: return error(20)
    elif kind == "read": return error(20) if bug == "missing" else {"value": values[key]}
    elif values[key] != body["from"]: return error(22)
    else: values[key] = body["to"]
    return {}
"#;

#[test]
fn each_kind_of_operation_must_succeed() {
    let Some(dir) = bench_replying(REGISTERS) else { return };
    assert_run(&dir, "--node-count 1 none", 0, "linearizable");
    assert_run(&dir, "--node-count 1 cas", 1, "but no cas did");
}

#[test]
#[ignore = "slow tier"]
fn a_false_error_20_is_explained_as_stricter() {
    let Some(dir) = bench_replying(REGISTERS) else { return };
    assert_run(&dir, "--node-count 1 missing", 1, "does not check that a key is really missing");
    // Maelstrom rejects these nodes too.
    let unreplicated = assert_run(&dir, "--node-count 2 --time-limit 3 none", 1, "VIOLATION");
    assert!(!unreplicated.stdout.contains(STRICTER_NOTE), "{}", unreplicated.full_output());
}

#[test]
fn every_echo_must_get_a_response() {
    let node = r#"
def reply(body):
    return {"type": "error", "code": 13} if body["msg_id"] == 2 else {"echo": body["echo"]}
"#;
    let Some(dir) = bench_replying(node) else { return };
    assert_run(&dir, "-w echo --node-count 1", 1, "every echo must succeed, but 1 of");
}

/// Nodes that share broadcast messages through a file in their working directory, and return them
/// only after an idle period.
const BROADCAST: &str = r#"
bug = sys.argv[1]
open("messages", "a").close()
last = time.monotonic()
def reply(body):
    global last
    idle, last = time.monotonic() - last, time.monotonic()
    if body["type"] == "broadcast":
        if body["message"] or bug != "zero": print(body["message"], file=open("messages", "a"), flush=True)
    elif body["type"] == "read":
        known = [int(line) for line in open("messages")] if idle > 0.9 else []
        return {"messages": known + (known[:1] if bug == "twice" and me == ids[0] else [])}
    return {}
"#;

#[test]
#[ignore = "slow tier"]
fn a_pass_does_not_mention_stale_reads() {
    let Some(dir) = bench_replying(BROADCAST) else { return };
    let run = assert_run(&dir, "-w broadcast --node-count 2 none", 0, "no-values-from-nowhere\n");
    assert_eq!(run.stderr.matches("waiting 1 s before the final reads").count(), 1);
    assert!(dir.path().join("messages").exists(), "nodes run in the current directory");
}

#[test]
fn the_first_message_is_zero() {
    let Some(dir) = bench_replying(BROADCAST) else { return };
    let run = assert_run(&dir, "-w broadcast --node-count 1 zero", 1, "no-lost-writes");
    assert!(!run.stdout.contains(STRICTER_NOTE), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn verdicts_and_histories_use_the_names_of_the_nodes() {
    let Some(dir) = bench_replying(BROADCAST) else { return };
    for (nodes, first, absent) in
        [("--node-count 2", "n0", "n2"), ("--nodes left,right", "left", "n1")]
    {
        let words = format!("-w broadcast --nemesis partition {nodes} twice");
        let run = assert_run(&dir, &words, 1, "does not check for duplicates");
        let progress = run.stderr.lines().filter(|line| line.contains("cut")).collect::<String>();
        // Ignore the rest of the output, because the run directory's name may contain anything.
        let verdict = run.stdout.split("\ntested").next().unwrap_or_default().to_owned();
        for text in [verdict, progress, stored(&dir, "history.jsonl")] {
            assert!(text.contains(first) && !text.contains(absent), "{text}");
        }
    }
}

/// A node that runs transactions on local, unreplicated registers. Its argument selects a bug.
const TRANSACTIONS: &str = r#"
values, bug = {}, sys.argv[1]
def reply(body):
    if bug == "forgets": values.clear()
    before = dict(values)
    for step in body["txn"]:
        if step[0] == "w": values[step[1]] = step[2]
        else: step[2] = (before if bug == "own" else values).get(step[1], 0 if bug == "zero" else None)
    return {"txn": body["txn"]}
"#;

#[test]
#[ignore = "slow tier"]
fn transactions_are_explained_where_the_check_is_stricter() {
    let Some(dir) = bench_replying(TRANSACTIONS) else { return };
    let words = |rest| format!("-w txn-rw-register --node-count 1 --max-txn-length 20 {rest}");
    let weakest = "--consistency-models read-uncommitted";
    assert_run(&dir, &words(format!("{weakest} zero")), 1, "return null for a missing key");
    assert_run(&dir, &words(format!("{weakest} own")), 1, "reads its own writes under");
    let strict = assert_run(&dir, &words("own".into()), 1, "internal inconsistency");
    assert!(!strict.stdout.contains(STRICTER_NOTE), "{}", strict.full_output());
}

#[test]
#[ignore = "slow tier"]
fn every_listed_model_is_checked_also_by_later_commands() {
    let Some(dir) = bench_replying(TRANSACTIONS) else { return };
    let words = "-w txn-rw-register --node-count 1 --key-count 1 --time-limit 2 forgets --consistency-models";
    assert_run(
        &dir,
        &format!("{words} PL-2,monotonic-atomic-view"),
        0,
        "read-committed, monotonic",
    );
    let words = format!("{words} cursor-stability,read-committed");
    assert_run(&dir, &words, 1, "cursor-stability is violated: lost update");
    let check = dir.rashomon(&["check", "runs/latest/history.jsonl"]);
    assert_eq!(check.code(), Some(1), "{}", check.full_output());
    assert!(check.stdout.contains("cursor-stability"), "{}", check.full_output());
}

/// `maelstrom test` uses Adya's definition of read committed, which lets a transaction read an
/// older version after a newer one. The read committed level of `rashomon check` forbids this.
#[test]
#[ignore = "slow tier"]
fn read_committed_allows_non_monotonic_reads() {
    let node = r#"
versions = {}
def reply(body):
    own, reads = {}, 0
    for step in body["txn"]:
        if step[0] == "w": own[step[1]] = step[2]
        else:
            reads += 1
            step[2] = own.get(step[1], versions.get(step[1]) if reads == 1 else None)
    versions.update(own)
    return {"txn": body["txn"]}
"#;
    let Some(dir) = bench_replying(node) else { return };
    let words =
        "-w txn-rw-register --node-count 1 --key-count 1 --time-limit 2 --consistency-models";
    assert_run(&dir, &format!("{words} read-committed"), 0, "VALID");
    let check = dir.rashomon(&["check", "-c", "read-committed", "runs/latest/history.jsonl"]);
    assert!(check.stdout.contains("non-monotonic read"), "{}", check.full_output());
}

#[test]
#[ignore = "slow tier"]
fn arguments_arrive_whole_and_relative_paths_work() {
    let node = r#"
if sys.argv[1] == "--config=node.conf": open("node.conf")
def reply(body): return {"echo": body["echo"]}
"#;
    let Some(dir) = bench_replying(node) else { return };
    dir.write("node.conf", "");
    let words =
        "maelstrom test -w echo --bin node.py --time-limit 1 --rate 50 -- --config=node.conf";
    let words: Vec<&str> = words.split(' ').chain(["a  'b'"]).collect();
    for words in [&words[..], &["again", "runs/latest"]] {
        let run = dir.rashomon(words);
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
        let log = stored(&dir, "nodes/n5/log");
        assert_eq!(log, "n5 of n1 n2 n3 n4 n5 with --config=node.conf a  'b'\n");
    }
}

#[test]
fn a_service_ignores_an_unknown_request() {
    let node = r#"
def reply(body):
    if body["msg_id"] == 1:
        send("lin-kv", {"type": "delete", "msg_id": 1})
        send("lin-kv", {"type": "read", "key": 1, "msg_id": 2})
        assert json.loads(input())["body"]["in_reply_to"] == 2
    return {"echo": body["echo"]}
"#;
    let Some(dir) = bench_replying(node) else { return };
    assert_run(&dir, "-w echo --node-count 1", 0, "\"delete\", which is ignored");
}

#[test]
fn a_run_with_a_rate_of_zero_is_reproduced_with_again() {
    let Some(dir) = bench_replying("") else { return };
    assert_run(&dir, "--node-count 1 --rate 0", 3, " 0 operations/s");
    assert!(stored(&dir, "results.json").contains(r#""reproduce": "rashomon again "#));
}
