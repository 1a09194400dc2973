//! Tests how node failures are reported. A crash, or a log line that matches a configured pattern,
//! is a finding; an exit caused by an injected fault is not. A store file's fault command counts
//! only if its effect is observed. These tests need Python and user namespaces.
#![cfg(target_os = "linux")]

use std::fs;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::{CommandOutput, Need, RunningCommand, TestDir};

/// A client that keeps the data in a file, and a node that only accepts connections. n2 crashes
/// once, after the workload has started.
const STORE: &str = r#"
import json, os, socket, sys, threading, time
shelf = lambda: json.load(open("data")) if os.path.exists("data") else {}
if sys.argv[1] == "client":
    for line in sys.stdin:
        op, data = json.loads(line), shelf()
        if "rehearsal" not in op["key"]:
            open("begun", "a").close()
        if op["f"] == "write":
            data[op["key"]] = op["value"]
        answer = {"type": "ok", "value": data.get(op["key"])}
        if op["f"] == "cas" and data.get(op["key"]) == op["value"][0]:
            data[op["key"]] = op["value"][1]
        elif op["f"] == "cas":
            answer = {"type": "fail"}
        if op["f"] != "read":
            with open("data", "w") as file:
                json.dump(data, file)
        print(json.dumps(answer), flush=True)
    sys.exit()
host, port = sys.argv[2].split(":")
server = socket.create_server((host, int(port)))
threading.Thread(target=lambda: [server.accept()[0].close() for _ in iter(int, 1)], daemon=True).start()
while not (sys.argv[1] == "n2" and os.path.exists("begun") and not os.path.exists("failed")):
    time.sleep(0.05)
open("failed", "w").close()
print("panic: commit > last_index", flush=True)
os._exit(134)
"#;

/// The store file of [`STORE`], whose nodes and client signal to each other through files.
const STORE_FILE: &str = "start = 'python3 store.py {node} {address}'\nconfine = false\n\
                          client = 'python3 store.py client'\n";

fn events(dir: &TestDir) -> Vec<Value> {
    let history = fs::read_to_string(dir.latest_run().join("history.jsonl")).expect("a history");
    history.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// Returns the findings about nodes in the history of the latest run.
fn findings(dir: &TestDir) -> Vec<Value> {
    let is_finding = |event: &Value| event["process"] == "monitor" && event["f"] == "finding";
    let all = events(dir).into_iter().filter(is_finding).map(|event| event["value"].clone());
    all.filter(|it| ["crash", "log-pattern", "run-failed"].iter().any(|kind| it["kind"] == *kind))
        .collect()
}

fn test(dir: &TestDir, store: &str, nodes: &str, schedule: &str) -> CommandOutput {
    let load = ["--time-limit", "4s", "--rate", "20", "--concurrency", "1"];
    let arguments = ["test", "--store", store, "--nodes", nodes, "--schedule", schedule];
    let run = dir.rashomon(&[&arguments[..], &load].concat());
    assert!(dir.latest_run().join("results.json").is_file(), "{}", run.full_output());
    run
}

/// Runs two nodes of [`STORE`], with more lines in the store file.
fn test_crashing_store(lines: &str, schedule: &str) -> Option<(Vec<Value>, CommandOutput)> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    dir.write("store.py", STORE);
    dir.write("store.toml", format!("{STORE_FILE}{lines}"));
    let run = test(&dir, "store.toml", "2", schedule);
    Some((findings(&dir), run))
}

#[test]
fn a_crash_is_not_hidden_by_a_later_kill() {
    let Some((found, run)) = test_crashing_store("", "at 3s kill n1, n2") else { return };
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    for text in [&run.stdout, &run.stderr] {
        assert!(
            text.contains(" s, n2 exited unexpectedly with status 134: panic: commit > last_index"),
            "{}",
            run.full_output()
        );
    }
    assert!(run.stdout.contains("| panic: commit > last_index"), "{}", run.full_output());
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0]["kind"], "crash");
    assert_eq!(found[0]["details"][0], "panic: commit > last_index");
}

/// Runs [`STORE`] with one piece of its text replaced.
fn test_changed_store(old: &str, new: &str, nodes: &str) -> Option<CommandOutput> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    assert!(STORE.contains(old));
    dir.write("store.py", STORE.replace(old, new));
    dir.write("store.toml", STORE_FILE);
    Some(test(&dir, "store.toml", nodes, "at 3s pause n1"))
}

#[test]
fn a_node_stopped_from_outside_fails_the_run_without_a_violation() {
    let Some(run) = test_changed_store("os._exit(134)", "os.kill(os.getpid(), 15)", "2") else {
        return;
    };
    assert_eq!(run.code(), Some(4), "{}", run.full_output());
    assert!(run.stdout.starts_with("UNKNOWN    the run failed"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn an_extra_line_from_a_client_is_not_taken_as_the_next_response() {
    let twice = r#"sys.stdout.write((json.dumps(answer) + "\n") * (1 + (op["f"] == "cas" and os.path.exists("begun")))); sys.stdout.flush()"#;
    let Some(run) = test_changed_store("print(json.dumps(answer), flush=True)", twice, "1") else {
        return;
    };
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
    assert!(
        run.stdout.contains(" indeterminate)") || run.stdout.contains(" failed)"),
        "{}",
        run.full_output()
    );
}

#[test]
#[ignore = "slow tier"]
fn a_store_file_declares_log_patterns_and_expected_exits() {
    let lines = "log_patterns = ['^panic']\nexpected_exits = [{ status = 134 }]";
    let Some((found, run)) = test_crashing_store(lines, "at 3s pause n1") else { return };
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(!run.stdout.contains("n2 does not answer"), "not restarted: {}", run.full_output());
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!((&found[0]["kind"], &found[0]["name"]), (&"log-pattern".into(), &"^panic".into()));
}

/// A store whose nodes share one file per set. With the defect `crash`, n1 soon empties all
/// sets and dies.
const SET_STORE: &str = r#"
import http.server, json, os, signal, sys, threading, time
node, address, defect = sys.argv[1:]
os.makedirs("data", exist_ok=True)
if defect == "stop":
    signal.signal(signal.SIGTERM, lambda *_: os.kill(os.getpid(), signal.SIGSEGV))
def crash():
    sets = lambda: ["data/" + name for name in os.listdir("data") if "rehearsal" not in name]
    while sum(len(open(path).readlines()) for path in sets()) < 4:
        time.sleep(0.02)
    for path in sets():
        os.truncate(path, 0)
    print("panic: history reversed", flush=True)
    os._exit(2)
if (node, defect) == ("n1", "crash"):
    threading.Thread(target=crash).start()
class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
        with open("data" + self.path, "a+") as file:
            file.write(body and body + "\n")
            file.seek(0)
            text = json.dumps({"node": node, "index": 1} if self.path == "/role" else [int(it) for it in file])
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())
    do_GET = do_POST = answer
    log_message = lambda *_: None
host, port = address.split(":")
http.server.ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
"#;

fn test_set_store(defect: &str, tables: &str, arguments: &[&str]) -> Option<CommandOutput> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    dir.write("store.py", SET_STORE);
    dir.write(
        "store.toml",
        format!(
            "start = 'python3 store.py {{node}} {{address}} {defect}'\nconfine = false\n\
             guarantees = 'no-lost-writes'\n\
             [read]\nrequest = 'GET /{{key}}'\n[add]\nrequest = 'POST /{{key}}'\nbody = '{{value}}'\n{tables}"
        ),
    );
    let load =
        "test --store store.toml --workload set --rate 20 --time-limit 60s --until-violation";
    Some(dir.rashomon(&[&load.split(' ').collect::<Vec<_>>(), arguments].concat()))
}

#[test]
#[ignore = "slow tier"]
fn writes_that_the_survivors_of_a_crash_lack_are_lost_only_if_they_have_the_leader_s_log() {
    let leader = "[leader]\nrequest = 'GET /role'\nis = '/node = n2'\n";
    let with_log = format!("{leader}index = '/index'");
    let arguments = ["--nodes", "3", "--concurrency", "1", "--nemesis", "none"];
    std::thread::scope(|scope| {
        for (leader, is_lost) in [(&*with_log, true), (leader, false), ("", false)] {
            scope.spawn(move || {
                let Some(run) = test_set_store("crash", leader, &arguments) else { return };
                let verdict = run.stdout.lines().next().unwrap_or_default();
                assert_eq!(verdict.contains("no-lost-"), is_lost, "{}", run.full_output());
                assert!(run.stdout.contains("2: panic: history reversed"), "{}", run.full_output());
            });
        }
    });
}

#[test]
fn a_graceful_stop_does_not_excuse_a_segmentation_fault() {
    let Some(run) =
        test_set_store("stop", "", &["--nodes", "1", "--schedule", "at 1s stop n1 for 0.1s"])
    else {
        return;
    };
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("n1 crashed with signal 11"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn exits_of_built_in_nodes_that_faults_cause_are_not_violations() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    // Disk faults end a node only when it writes, so they wait for a working cluster.
    let schedule = "then wait 200ms; then kill n1; then restart; then stop n2; then restart; \
                    then power-loss n3; then restart; then wait for 2 writes within 20s; \
                    then full-disk n1; then fsync-failure n2; then wait 2s; then clear; \
                    then kill n3; then flip n3; then restart";
    let load = ["--time-limit", "8s", "--rate", "20", "--concurrency", "2"];
    let arguments = ["test", "--store", "raft", "--nodes", "3", "--schedule", schedule];
    let run = dir.rashomon(&[&arguments[..], &load].concat());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());

    let results = fs::read(dir.latest_run().join("results.json")).expect("the run has results");
    let results: Value = serde_json::from_slice(&results).expect("valid JSON");
    let faults = results["coverage"]["faults"].as_array().expect("a list of faults");
    let effective = faults.iter().filter(|fault| fault["took_effect"] == true);
    let kinds: Vec<&Value> = effective.map(|fault| &fault["kind"]).collect();
    for kind in ["kill", "stop", "power-loss", "flip"] {
        assert!(kinds.iter().any(|seen| *seen == kind), "no {kind}: {}", run.full_output());
    }
    let exits = findings(&dir);
    assert!(exits.iter().all(|exit| exit["waived"] == true), "{}", run.full_output());
    assert!(run.stdout.contains("while its disk was full or failing"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_run_continues_without_a_node_that_rejects_corrupted_files() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    dir.write("store.py", STORE);
    // `store.py` crashes on purpose if its node name is n2. The script passes the name `node`
    // instead, so that only the injected faults stop n2.
    let start = "mkdir -p $1; [ -e $1/f ] || printf whole > $1/f; grep -qx whole $1/f && exec python3 store.py node $2; echo f is corrupt; exit 1";
    dir.write("start.sh", start);
    dir.write(
        "store.toml",
        "start = 'sh start.sh {data} {address}'\nclient = 'python3 store.py client'\n",
    );
    let run =
        test(&dir, "store.toml", "3", "at 0.5s kill n2; at 0.7s truncate n2; at 0.9s restart");
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("(kill, truncate, bit-rot)"), "{}", run.full_output());
}

/// Starts two nodes of [`STORE`] outside Rashomon, runs a test against them, and kills them.
fn test_running_nodes(faults: &str, schedule: &str) -> Option<(TestDir, CommandOutput)> {
    struct Nodes(Vec<RunningCommand>);
    impl Drop for Nodes {
        fn drop(&mut self) {
            for node in self.0.drain(..) {
                node.signal("KILL");
                node.finish();
            }
        }
    }
    let dir = TestDir::with(&[Need::Python])?;
    dir.write("store.py", STORE);
    let ports = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let addresses = ports.map(|port| port.local_addr().expect("an address").to_string());
    let mut nodes = Nodes(Vec::new());
    for (address, name) in addresses.iter().zip(["n1", "n2"]) {
        nodes.0.push(
            dir.spawn(std::process::Command::new("python3").args(["store.py", "healthy", address])),
        );
        let started = Instant::now();
        while std::net::TcpStream::connect(address).is_err() {
            assert!(started.elapsed() < Duration::from_secs(60), "{name} did not start in time");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
    let file =
        format!("nodes = {addresses:?}\nclient = 'python3 store.py client'\n[faults]\n{faults}");
    dir.write("store.toml", file);
    let run = test(&dir, "store.toml", "2", schedule);
    Some((dir, run))
}

#[test]
#[ignore = "slow tier"]
fn fault_commands_that_do_nothing_have_no_effect() {
    let commands =
        ["cut", "heal", "kill", "start", "pause", "resume"].map(|it| format!("{it} = 'true'\n"));
    // The fault commands do nothing, so no effect may be observed. Each fault is healed at once;
    // otherwise a stall on a busy machine could be mistaken for the fault's effect.
    let schedule = "at 0.5s cut n1 | n2; at 0.5s heal; at 1s kill n1; at 1s restart; at 2s pause n1; at 2s resume";
    let Some((dir, run)) = test_running_nodes(&commands.concat(), schedule) else { return };
    let unobserved =
        events(&dir).iter().filter(|it| it.to_string().contains("no effect was observed")).count();
    assert_eq!(unobserved, 3, "{}", run.full_output());
}

#[test]
fn a_partition_takes_effect_if_it_drops_packets() {
    let Some((dir, run)) = test_running_nodes(
        "cut = 'true'\nheal = 'true'\ndropped = 'echo 21'",
        "at 1s cut n1 | n2; at 1s heal",
    ) else {
        return;
    };
    assert!(
        events(&dir).iter().any(|it| it.to_string().contains("42 packets were dropped")),
        "{}",
        run.full_output()
    );
}

#[test]
#[ignore = "slow tier"]
fn a_signal_reaches_the_run_in_the_sandbox_and_is_not_a_crash() {
    for (signal, code) in [("TERM", 143), ("INT", 130)] {
        let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
        dir.write("store.py", STORE);
        dir.write("store.toml", STORE_FILE);
        let words = "test --store store.toml --nodes 1 --concurrency 1 --rate 20 --nemesis none --time-limit 10m";
        let (running, started) = (dir.start(&words.split(' ').collect::<Vec<_>>()), Instant::now());
        while !dir.path().join("begun").exists() && started.elapsed() < Duration::from_secs(90) {
            std::thread::sleep(Duration::from_millis(50));
        }
        running.signal(signal);
        let run = running.finish();
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        assert!(findings(&dir).iter().all(|it| it["kind"] != "crash"), "{}", run.full_output());
    }
}
