//! Tests of message logging for Maelstrom nodes: the `--log-*` options, the message log, its
//! diagram, and `maelstrom serve`.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use rashomon_harness::internal::run_files::messages::{Event, Writer, read};
use rashomon_harness::run::run_dir::RunDir;
use serde_json::Value;

use crate::support::browser::start_browser;
use crate::support::{CommandOutput, Need, TestDir};

/// A node that implements `echo`, and `broadcast` without retries. It also reads a missing key from
/// `lin-kv`.
const NODE: &str = r#"#!/usr/bin/env python3
import json, sys
def send(dest, **body): print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)
seen = set()
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    kind = body["type"]
    def reply(**more): send(message["src"], type=kind + "_ok", in_reply_to=body["msg_id"], **more)
    if kind == "init":
        me, nodes = body["node_id"], body["node_ids"]
        print("hello \x1b[2J from " + me + "\nunfinished", end="", file=sys.stderr, flush=True)
        if "crash" in sys.argv: sys.exit(1)
        send("lin-kv", type="read", key="</title><script>", msg_id=1)
        reply()
    elif kind == "topology": reply()
    elif kind == "echo": reply(echo=body["echo"])
    elif kind == "read": reply(messages=sorted(seen))
    elif kind == "gossip": seen.add(body["message"])
    elif kind == "broadcast":
        seen.add(body["message"])
        for node in nodes:
            if node != me: send(node, type="gossip", message=body["message"])
        reply()
"#;

const ECHO: &str = "-w echo --node-count 1";
const PARTITIONED: &str =
    "-w broadcast --node-count 2 --latency 5 --nemesis partition --nemesis-interval 100";

/// Runs the node and asserts the exit code. Returns `None` without Python.
fn run(words: &str, code: i32) -> Option<(TestDir, CommandOutput)> {
    let dir = TestDir::with(&[Need::Python])?;
    let node = dir.write("node.py", NODE);
    fs::set_permissions(node, PermissionsExt::from_mode(0o755))
        .expect("the file can be made executable");
    let command = format!(
        "maelstrom test --bin node.py --time-limit 2 --rate 20 --seed 7 --recovery 1 {words}"
    );
    let run = dir.rashomon(&command.split_whitespace().collect::<Vec<_>>());
    assert_eq!(run.code(), Some(code), "{}", run.full_output());
    Some((dir, run))
}

fn events(dir: &TestDir) -> Vec<Event> {
    let mut events = Vec::new();
    read(&RunDir::open(dir.latest_run()), |event| events.push(event));
    events
}

fn logged(run: &CommandOutput, prefix: &str) -> Vec<Value> {
    let lines = run.stderr.lines().filter_map(|line| line.strip_prefix(prefix));
    lines.map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// Returns the message section of a page in the latest run.
fn section(dir: &TestDir, page: &str) -> String {
    let page = fs::read_to_string(dir.latest_run().join(page)).expect("the page exists");
    let (_, rest) = page.split_once("<section id=\"messages\">").expect("the page has a diagram");
    rest.split_once("</section>").expect("the section ends").0.to_owned()
}

#[test]
fn logs_go_to_standard_error_escaped_and_complete() {
    let words = format!("{ECHO} --json --log-net-send --log-net-recv --log-stderr");
    let Some((dir, run)) = run(&words, 0) else { return };
    let results: Value = serde_json::from_str(&run.stdout).expect("standard output is JSON");
    assert_eq!(results["verdict"], "valid");
    let sent = logged(&run, "send ");
    assert_eq!((&sent[0]["id"], &sent[0]["body"]["type"]), (&0.into(), &"init".into()));
    assert_eq!(sent, logged(&run, "recv "));
    let recorded = events(&dir).into_iter().filter(|it| matches!(it, Event::Send { .. }));
    assert_eq!(sent.len(), recorded.count());
    let lines = ["n0 stderr: hello \\u{1b}[2J from n0\n", "n0 stderr: unfinished\n"];
    assert!(lines.iter().all(|line| run.stderr.contains(line)), "{}", run.stderr);
    assert!(!run.stderr.contains('\u{1b}'));
}

#[test]
#[ignore = "slow tier"]
fn lost_messages_are_not_logged_as_received() {
    let Some((_dir, run)) = run(&format!("{PARTITIONED} --log-net-recv"), 1) else { return };
    let received = logged(&run, "recv ");
    let highest =
        received.iter().filter_map(|it| it["id"].as_u64()).max().expect("a received message");
    assert!(received.len() as u64 <= highest, "{}", run.stderr);
    assert!(logged(&run, "send ").is_empty() && !run.stderr.contains("stderr: "));
}

#[test]
fn a_failed_start_is_logged_and_recorded() {
    let Some((dir, run)) = run(&format!("{ECHO} --log-stderr crash"), 4) else { return };
    assert!(run.stderr.contains("n0 stderr: unfinished\n"), "{}", run.stderr);
    assert!(matches!(&events(&dir)[0], Event::Send { kind, .. } if kind == "init"));
}

#[test]
#[ignore = "slow tier"]
fn the_report_shows_the_messages_of_a_violation_also_when_rebuilt() {
    let Some((dir, _)) = run(PARTITIONED, 1) else { return };
    assert_eq!(dir.rashomon(&["report", "runs/latest"]).code(), Some(1));
    for page in ["report.html", "history.html"] {
        let section = section(&dir, page);
        for part in [
            "<details open><summary>Around the counterexample",
            "lost: the link is cut",
            "<g class=\"error\"",
            "<g class=\"outer\"",
            ">lin-kv</text>",
            ">gossip</text>",
            "&lt;/title&gt;&lt;script&gt;",
            " invoked</text>",
            "fault: ",
        ] {
            assert!(section.contains(part), "{page} lacks {part}");
        }
    }
    // The files of the message log are not mistaken for histories.
    let checked = dir.rashomon(&["check", "runs"]);
    assert_eq!(checked.code(), Some(1), "{}", checked.full_output());
    assert!(!checked.full_output().contains("000000.jsonl"), "{}", checked.full_output());
    let Some(mut browser) = start_browser() else { return };
    browser.open(&dir.latest_run().join("report.html"));
    let is_rendered =
        "document.querySelector('#messages [open] g.lost').getBoundingClientRect().width > 0";
    assert_eq!(browser.evaluate(is_rendered), true);
    assert_eq!(browser.problems(), [""; 0]);
}

#[test]
#[ignore = "slow tier"]
fn a_large_message_log_gives_a_small_page_that_shows_a_late_counterexample() {
    let dir = TestDir::new();
    let run = RunDir::create(&dir.path().join("runs"), "large", std::time::UNIX_EPOCH).unwrap();
    // A stale read at n7, 60 s into a run with a message each millisecond.
    let history = [(0, "write", "1", 50), (0, "write", "2", 55), (1, "read", "1", 60)];
    let history = history.map(|(process, f, value, second): (u8, &str, &str, u64)| {
        [("invoke", 0), ("ok", 5_000_000)].map(|(kind, later)| {
            let time = second * 1_000_000_000 + later;
            format!(
                r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value},"node":"n7","time":{time}}}"#
            )
        })
    });
    fs::write(run.history(), history.concat().join("\n") + "\n").unwrap();
    let mut writer = Writer::create(&run).unwrap();
    let nodes = (1..=25).map(|number| (format!("n{number}"), format!("n{number}"))).collect();
    writer.write(&Event::Begin { time_ns: 0, nodes }).unwrap();
    for id in 0..100_000 {
        let [src, dest] = [id, id + 3].map(|number| format!("n{}", number % 25 + 1));
        let (time_ns, body) = (id * 1_000_000, format!(r#"{{"type":"gossip","n":{id}}}"#));
        let (kind, bytes) = ("gossip".to_owned(), body.len());
        writer
            .write(&Event::Send { time_ns, id, src, dest, via: None, kind, body, bytes })
            .unwrap();
        writer.write(&Event::Recv { time_ns: time_ns + 9_000_000, id }).unwrap();
    }
    writer.write(&Event::Gap { reason: "a test".into() }).unwrap();
    writer.flush().unwrap();
    let report = dir.rashomon(&["report", "runs/latest/history.jsonl"]);
    assert_eq!(report.code(), Some(1), "{}", report.full_output());
    let section = section(&dir, "history.html");
    assert!(section.len() < 1_000_000, "{}", section.len());
    for part in ["100,000 messages", "#0 ", "#60006 n7 → n10", "#99999 ", "not recorded: a test"]
    {
        assert!(section.contains(part), "{part}");
    }
    assert!(!section.contains("#60007 "), "a message between unrelated nodes is shown");
}

#[test]
fn serve_listens_on_loopback_and_rejects_other_host_names() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("runs")).unwrap();
    for options in ["--port 0", "-p 0 -b localhost"] {
        let mut server = Command::new(env!("CARGO_BIN_EXE_rashomon"))
            .args(["maelstrom", "serve"].into_iter().chain(options.split(' ')))
            .current_dir(dir.path())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        let mut line = String::new();
        let _ = BufReader::new(server.stderr.take().unwrap()).read_line(&mut line);
        let address = line.split_whitespace().find_map(|word| word.strip_prefix("http://"));
        let (address, token) = address.and_then(|url| url.split_once('/')).unwrap_or_default();
        let address = address.parse::<std::net::SocketAddr>().ok();
        let status = |host: &str| {
            let mut stream =
                TcpStream::connect(address.filter(|it| it.ip().is_loopback())?).ok()?;
            write!(stream, "GET /{token} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")
                .ok()?;
            let mut response = String::new();
            stream.read_to_string(&mut response).ok()?;
            response.split(' ').nth(1)?.parse::<u16>().ok()
        };
        let own_host = address.map(|it| it.to_string()).unwrap_or_default();
        let statuses = [&own_host, "localhost:1", "other.invalid"].map(status);
        server.kill().and_then(|()| server.wait()).expect("the server can be stopped");
        assert_eq!(statuses, [Some(200), Some(200), Some(403)], "{line}");
    }
}

#[test]
fn demo_and_doc_name_their_replacements() {
    for words in [&["maelstrom", "demo", "--time-limit", "5"][..], &["maelstrom", "doc"]] {
        let run = TestDir::new().rashomon(words);
        assert_eq!(run.code(), Some(2));
        assert!(run.stderr.contains("`rashomon maelstrom test "), "{}", run.stderr);
    }
}
