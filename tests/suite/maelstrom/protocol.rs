//! Tests of the details of Maelstrom's protocol: the messages that nodes receive, which responses
//! are accepted, and how mistakes are reported.

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use crate::support::{CommandOutput, Need, TestDir};

/// A correct echo node. A test redefines `init` or `handle`.
const PRELUDE: &str = r#"
import json, os, select, subprocess, sys, time
stdin = open(0, "rb", buffering=0)
def send(dest, **body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)
def reply(**fields):
    send(message["src"], type=body["type"] + "_ok", in_reply_to=body["msg_id"], **fields)
def call(service, **request):
    send(service, msg_id=1, **request)
    return json.loads(stdin.readline())["body"]
def init(): reply()
def handle(): reply(echo=body["echo"])
"#;

const MAIN: &str = r#"
for line in stdin:
    message = json.loads(line)
    body = message["body"]
    if body["type"] == "init":
        me = body["node_id"]
        init()
    elif body["type"] == "topology": reply()
    else: handle()
"#;

/// Runs `nodes` nodes and asserts the exit code and a part of the output. Returns `None` without
/// Python.
fn run(
    workload: &str,
    nodes: u16,
    node: &str,
    code: i32,
    words: &str,
) -> Option<(TestDir, CommandOutput)> {
    let dir = TestDir::with(&[Need::Python])?;
    let path = dir.write("node.py", format!("#!/usr/bin/env python3{PRELUDE}{node}{MAIN}"));
    std::fs::set_permissions(path, PermissionsExt::from_mode(0o755))
        .expect("the file can be made executable");
    let command = format!(
        "maelstrom test -w {workload} --bin node.py --node-count {nodes} --time-limit 2 --rate 100 \
         --seed 7 --recovery 1"
    );
    let run = dir.rashomon(&command.split_whitespace().collect::<Vec<_>>());
    assert_eq!(run.code(), Some(code), "{}", run.full_output());
    assert!(run.full_output().contains(words), "{words}: {}", run.full_output());
    Some((dir, run))
}

#[test]
#[ignore = "slow tier"]
fn one_node_passes_unless_it_loses_writes() {
    let broadcast = r#"
known = []
def handle():
    if body["type"] == "read": return reply(messages=known or None)
    known.append(body["message"])
    reply()
"#;
    if let Some((_, run)) = run("broadcast", 1, broadcast, 0, "VALID") {
        let has_warning = run.lines_about_the_store().any(|line| line.contains("warning"));
        assert!(!has_warning, "{}", run.full_output());
    }
    // A read that returns null counts as an empty list, so this node is reported for losing
    // messages, not for a protocol error.
    run("broadcast", 1, &broadcast.replace("known or ", ""), 1, "no-lost-writes");
    let counter = r#"
deltas = []
def handle():
    if body["type"] == "read": return reply(value=sum(deltas))
    deltas.append(body["delta"])
    reply()
"#;
    run("g-counter", 1, counter, 0, "VALID");
    run("g-counter", 1, &counter.replace("sum(deltas)", "0"), 1, "VIOLATION");
}

#[test]
#[ignore = "slow tier"]
fn bodies_arrive_unchanged_with_an_id_and_after_init() {
    let node = r#"
text = '{ "type":"x", "n": [1.50, 1e999, %d], "s":"\\u00e9\\"}", "deep":%s }' % (2**100 + 1, "[" * 200 + "]" * 200)
ids = set()
def init():
    if me == "n0": print('{"body": %s, "dest": "n1", "src": "n0"}' % text, flush=True)
    else: assert not select.select([stdin], [], [], 0.5)[0], "a message came before init_ok"
    reply()
def handle():
    assert message["id"] not in ids
    ids.add(message["id"])
    if body["type"] != "x": return reply(echo=body["echo"])
    assert line.decode() == '{"id":%d,"src":"n0","dest":"n1","body":%s}\n' % (message["id"], text)
    open("arrived", "w").close()
"#;
    let node = format!("os.chdir(os.path.dirname(os.path.abspath(__file__))){node}");
    let Some((dir, _)) = run("echo", 2, &node, 0, "VALID") else { return };
    assert!(dir.path().join("arrived").exists());
}

#[test]
fn services_keep_numbers_exact_and_respond_during_init() {
    let node = r#"
def init():
    big = 2**100
    value = [big + 1, -big, {"$number": "5"}, '"1e999', *(n / 997 for n in range(200))]
    call("lin-kv", type="write", key=big, value=value)
    assert call("lin-kv", type="read", key=big)["value"] == value
    assert call("lin-kv", type="read", key=big + 1)["code"] == 20
    cas = lambda old: call("lin-kv", type="cas", key=big, to=0, **{"from": old})["type"]
    assert [cas([big + 2] + value[1:]), cas(value)] == ["error", "cas_ok"]
    reply()
"#;
    run("echo", 1, node, 0, "VALID");
}

#[test]
#[ignore = "slow tier"]
fn large_identifiers_are_compared_exactly() {
    run("unique-ids", 1, "def handle(): reply(id=2**100 + message['id'])", 0, "VALID");
    let same = "def handle(): reply(id=2**100 + 1)";
    run("unique-ids", 1, same, 1, "1267650600228229401496703205377");
}

#[test]
#[ignore = "slow tier"]
fn a_negative_committed_offset_is_not_polled() {
    let node = r#"
logs = {}
def handle():
    if body["type"] == "send":
        log = logs.setdefault(body["key"], [])
        log.append([len(log), body["msg"]])
        reply(offset=len(log) - 1)
    elif body["type"] == "poll":
        assert all(at >= 0 for at in body["offsets"].values())
        reply(msgs={key: logs.get(key, [])[at:] for key, at in body["offsets"].items()})
    elif body["type"] == "commit_offsets": reply()
    else: reply(offsets={key: -1 for key in body["keys"]})
"#;
    let Some((_, run)) = run("kafka", 1, node, 0, "VALID") else { return };
    let has_warning = run.lines_about_the_store().any(|line| line.contains("warning"));
    assert!(!has_warning, "{}", run.full_output());
}

#[test]
fn an_unexpected_field_is_a_warning() {
    let node = "def handle(): reply(echo=body['echo'], extra=1)";
    run("echo", 1, node, 0, "n0 sent echo_ok with the unexpected field \"extra\"");
}

#[test]
#[ignore = "slow tier"]
fn an_init_response_without_a_newline_is_explained() {
    let node = "def init(): print('{}', end='', flush=True)";
    let Some((_, run)) = run("echo", 1, node, 4, "does not end in a newline") else { return };
    assert!(run.stderr.contains("node n0 did not come up"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn an_init_response_without_in_reply_to_is_explained() {
    let node = "def init(): send(message['src'], type='init_ok')";
    run("echo", 1, node, 4, r#"it sent {"type":"init_ok"}; set in_reply_to"#);
}

#[test]
#[ignore = "slow tier"]
fn a_crash_shows_the_panic_above_the_stack_trace() {
    for (function, code) in [("init", 4), ("handle", 1)] {
        let node =
            format!(r"def {function}(): sys.exit('panic: nil map\n' + 'node.go:127\n' * 40)");
        run("echo", 1, &node, code, "panic: nil map");
    }
}

#[test]
#[ignore = "slow tier"]
fn child_processes_of_a_node_exit_with_the_run() {
    let node = "subprocess.Popen([sys.executable, '-c', 'import time; time.sleep(100)', \
                os.path.abspath(__file__)], stdin=subprocess.DEVNULL)";
    let Some((dir, _)) = run("echo", 2, node, 0, "VALID") else { return };
    assert_eq!(dir.processes_after(Duration::from_secs(30)), [""; 0]);
}
