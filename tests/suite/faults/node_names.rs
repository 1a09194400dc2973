//! Tests of nodes that have their own names, and of nodes that random faults spare.

use std::fs;

use serde_json::Value;

use crate::support::{Need, TestDir};

/// Three registers that do not replicate, behind a node that only listens.
const STORE: &str = r#"
port = 7000
leader = { run = "echo {node}", is = "= n3" }
read = { request = "GET /{key}" }
write = { request = "PUT /{key}", body = "{value}" }

[[roles]]
name = "proxy"
names = ["follower"]
faults = false
start = "PYTHON register.py {host} {port}"

[[roles]]
name = "db"
names = ["db_1", "db-n1", "redis.a"]
start = "PYTHON register.py {host} {port}"
"#;

const REGISTER: &str = r#"
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

values = {}

class Handler(BaseHTTPRequestHandler):
    def respond(self, status, body=b""):
        self.send_response_only(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.respond(200, values.get(self.path, b"null"))

    def do_PUT(self):
        values[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.respond(200)

print("listening", flush=True)
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
"#;

fn with_store() -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    let python = dir.python();
    dir.write("register.py", REGISTER);
    dir.write("store.toml", STORE.replace("PYTHON", &python));
    Some(dir)
}

#[test]
#[ignore = "slow tier"]
fn a_run_and_its_stored_files_use_the_names() {
    let Some(dir) = with_store() else { return };
    let schedule = "at 0s cut db_1 | rest; at 0.5s pause everyone for 0.1s; \
                    at 1s kill db-n1 for 0.1s; at 1.5s kill n1 for 0.1s";
    let arguments = ["--time-limit", "4s", "--recovery-timeout", "3s", "--schedule", schedule];
    let run = dir.test_database("store.toml", &arguments);
    let output = run.full_output();
    assert_eq!(run.code(), Some(1), "{output}");
    for words in [
        "between db_1 and follower, db-n1, redis.a",
        "pause: db_1, db-n1, redis.a ",
        "db-n1 killed",
        "follower killed",
    ] {
        assert!(output.replace(" (leader)", "").contains(words), "{output}");
    }
    let read = |name: &str| fs::read_to_string(dir.latest_run().join(name)).expect(name);
    assert!(read("nodes/redis.a/log").contains("listening"));
    assert!(read("plan.toml").contains("cut db_1 | rest"));
    let results: Value = serde_json::from_str(&read("results.json")).expect("JSON");
    assert_eq!(results["coverage"]["leaders"][0]["node"], "db-n1");
    let because = results["cause"]["because"].as_array().expect("a diagnosis");
    let mut named = because.iter().filter_map(|it| it["nodes"].as_array()).flatten().peekable();
    assert!(named.peek().is_some() && named.all(|it| STORE.contains(&it.to_string())), "{output}");
    let checked = dir.rashomon(&["check", "runs/latest/history.jsonl"]);
    assert_eq!(checked.code(), Some(1), "{}", checked.full_output());
    let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
    let first = because[0]["text"].as_str().expect("a sentence");
    assert!(words(&checked.stdout).contains(first), "{first}\n{}", checked.stdout);
    let report = read("report.html");
    assert!(report.contains("nodes/db_1/log") && !report.contains("nodes/n2/log"));
    assert!(report.contains("kill db-n1") && !report.contains("auxiliary="));
}

#[test]
fn unknown_and_ambiguous_names_are_rejected_before_anything_starts() {
    let dir = TestDir::new();
    for (right, wrong, nodes, words) in [
        ("", "", "db_2", "one of the nodes follower, db_1, db-n1, redis.a, found `db_2`"),
        ("", "", "follower", "`node:follower` for the node, or `selector:follower`"),
        ("db_1", "n3", "n1", "line 13: the node name \"n3\" is the number of another node"),
        ("db_1", "Redis.A", "n1", "is used twice"),
        ("db_1", "../x", "n1", "must be a host name"),
        ("db_1", "", "n1", "must be a host name"),
        ("name = \"db\"", "name = \"db\"\ncount = 2", "n1", "3 `names`, but `count = 2`"),
        ("name = \"db\"", "name = \"db\"\nfaults = false", "n1", "every role has"),
    ] {
        dir.write("store.toml", STORE.replacen(right, wrong, 1));
        let schedule = format!("at 1s kill {nodes}");
        let run = dir.rashomon(&["test", "--store", "store.toml", "--schedule", &schedule]);
        assert_eq!(run.code(), Some(2), "{wrong}: {}", run.full_output());
        assert!(run.stderr.contains(words), "{wrong}: {}", run.full_output());
    }
}
