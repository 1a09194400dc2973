//! Tests workloads that list keys or remove elements, as described in docs/own-workloads.md.

use std::fs;

use super::store_files::Node;
use crate::support::{CommandOutput, Need, TestDir};

/// A store of objects and sets. `{fault}` is the way in which it goes wrong.
const STORE: &str = r#"
import json, sys, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlparse
FAULT = "{fault}"
objects, sets, lock = {"system": "1"} if FAULT == "has-a-key" else {}, {}, threading.Lock()
class Handler(BaseHTTPRequestHandler):
    def serve(self):
        url, body = urlparse(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        kind, _, key = url.path[1:].partition("/")
        result = None
        with lock:
            is_dropped = FAULT == "keeps" and "rehearsal" not in key
            if kind == "sets":
                elements = sets.setdefault(key, set())
                if self.command == "PUT":
                    elements.add(int(body))
                elif self.command == "DELETE" and not is_dropped:
                    elements.discard(int(body))
                result = list(elements) if self.command == "GET" else None
            elif self.command == "PUT":
                objects[key] = body
            elif self.command == "DELETE" and not is_dropped:
                objects.pop(key, None)
            elif self.command == "GET":
                prefix = parse_qs(url.query).get("prefix", [""])[0]
                keys = [name for name in objects if name.startswith(prefix) or FAULT == "ignores-prefix"]
                result = {"keys": [{"name": name} for name in keys] if FAULT == "objects" else keys}
        text = b"" if result is None else json.dumps(result).encode()
        self.send_response(200)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text)
    do_GET = do_PUT = do_DELETE = serve
host, port = sys.argv[1].rsplit(":", 1)
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
"#;

const WORKLOADS: &str = r#"
[operations]
put = { request = "PUT /objects/{key}", body = "{value}" }
delete = { request = "DELETE /objects/{key}" }
list = { request = "GET /objects?prefix={key}", value = "/keys" }
add = { request = "PUT /sets/{key}", body = "{value}" }
remove = { request = "DELETE /sets/{key}", body = "{value}" }
read = { request = "GET /sets/{key}" }

[workloads.objects]
model = "kv(list=snapshot)"
operations = [{ f = "put", value = "{unique}" }, { f = "delete" }, { f = "list" }, { f = "list", value = "x1" }]
final_read = "list"

[workloads.sets]
model = "set"
keys = 1
operations = [{ f = "add", value = "{random}" }, { f = "remove", value = "{random}" }, { f = "read" }]
final_read = "read"
"#;

fn test(dir: &TestDir, options: &str) -> CommandOutput {
    let fixed = "test --store store.toml --nemesis none --time-limit 1s --rate 100 --seed 1";
    let arguments = format!("{fixed} --concurrency 2 --operation-timeout 20s {options}");
    dir.rashomon(&arguments.split_whitespace().collect::<Vec<_>>())
}

/// Returns a directory whose store file starts the store with this `fault`.
fn with_store(fault: &str) -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    dir.write("store.py", STORE.replace("{fault}", fault));
    let start = format!("start = '{} store.py {{address}}'", dir.python());
    dir.write("store.toml", start + WORKLOADS);
    Some(dir)
}

#[test]
fn listings_and_removals_pass_unless_the_store_keeps_what_was_removed() {
    for (fault, code) in [("none", 0), ("keeps", 1)] {
        let Some(dir) = with_store(fault) else { return };
        for workload in ["objects", "sets"] {
            let run = test(&dir, &format!("--nodes 1 --workload {workload}"));
            assert_eq!(run.code(), Some(code), "{fault}, {workload}: {}", run.full_output());
        }
    }
}

#[test]
fn a_listing_that_would_accuse_a_correct_store_is_a_setup_error() {
    for (fault, words) in [
        ("has-a-key", r#"the key "system""#),
        ("objects", "whole names"),
        ("ignores-prefix", "pass the prefix"),
    ] {
        let Some(dir) = with_store(fault) else { return };
        let run = test(&dir, "--nodes 1");
        assert_eq!(run.code(), Some(4), "{}", run.full_output());
        assert!(run.stderr.contains(words), "{}", run.full_output());
    }
}

#[test]
fn a_listing_of_a_running_store_shows_only_the_keys_of_its_run() {
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    dir.write("store.py", STORE.replace("{fault}", "has-a-key"));
    let node = Node::start(&dir, &dir.python());
    dir.write("store.toml", format!("nodes = ['{}']{WORKLOADS}", node.address));
    let run = test(&dir, "");
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let history = fs::read_to_string(dir.latest_run().join("history.jsonl")).unwrap();
    assert!(history.contains(r#"["x"#) && !history.contains("system"), "{history}");
}

#[test]
fn a_listing_that_cannot_be_checked_is_refused() {
    const OTHER_LIST: &str = "[workloads.market]\nmodel_program = 'true'\noperations = [{ f = 'list' }]\n[workloads.sets]";
    let dir = TestDir::new();
    for (right, wrong, words) in [
        (r#"value = "x1""#, r#"value = "{unique}""#, "is a prefix of the keys"),
        (r#"value = "x1""#, r#"value = "logs/""#, "is a prefix of the keys"),
        (r#"final_read = "list""#, "keys = 0", "remove `keys = 0`"),
        (r#"value = "/keys""#, "read = false", "`read = "),
        ("[workloads.sets]", OTHER_LIST, "`read = true`"),
    ] {
        dir.write("store.toml", format!("start = 'true'{}", WORKLOADS.replace(right, wrong)));
        let run = test(&dir, "");
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(run.stderr.contains(words), "{}", run.full_output());
    }
}
