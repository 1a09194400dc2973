//! Tests that setup problems exit with 2 or 4, and never look like a violation. These tests need
//! Python.

use std::net::TcpListener;

use rashomon_checker::internal::verdict::guarantees::Status;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use crate::support::{CommandOutput, Need, TestDir};

/// Runs a workload with a client program that keeps the data itself.
fn test(dir: &TestDir, client: &str, workload: &str) -> CommandOutput {
    let node = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = node.local_addr().expect("an address");
    dir.write("client.py", client);
    let store = format!("nodes = ['{address}']\ndisposable = true\nclient = 'python3 client.py'");
    dir.write("store.toml", store);
    let words =
        "test --store store.toml --time-limit 4s --rate 100 --concurrency 1 --seed 1 --workload";
    dir.rashomon(&words.split(' ').chain([workload]).collect::<Vec<_>>())
}

#[test]
#[ignore = "slow tier"]
fn a_client_that_lacks_the_operations_of_the_workload_is_a_setup_error() {
    let client = r#"
import sys
for line in sys.stdin:
    print('{"type":"fail","error":"unknown operation"}', flush=True)
"#;
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    let run = test(&dir, client, "queue");
    assert_eq!(run.code(), Some(4), "{}", run.full_output());
    let message = "the workload needs `drain`, which never succeeds: unknown operation";
    assert!(run.stderr.contains(message), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn data_left_by_the_smoke_test_causes_no_false_violation() {
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    // `watch` runs twice, so that the second run also sees the events of the first.
    for workload in ["bank", "queue", "log", "lease", "watch", "watch"] {
        let run = test(&dir, include_str!("../nodes/collections.py"), workload);
        let case = format!("{workload}: {}", run.full_output());
        let results = Results::read(&RunDir::open(dir.latest_run())).unwrap().expect(&case);
        // On a busy machine, only the final reads may succeed. They still see all the data.
        assert_eq!(run.code(), Some(if results.untested { 3 } else { 0 }), "{case}");
        let claimed = || results.guarantees.iter().filter(|row| row.given);
        assert!(claimed().all(|row| row.verdict == Status::Held), "{case}");
        assert!(claimed().any(|row| row.tested > Some(0)), "{case}");
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow tier"]
fn forbidden_user_namespaces_are_an_infrastructure_error_with_a_hint() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    // Host names need mounts, so this store cannot run on loopback addresses instead.
    dir.write("store.toml", "start = 'true'\nclient = 'true'\nconfine = true\nhost_names = true");
    for command in
        ["test --store store.toml", "compare store.toml raft", "doctor --store store.toml"]
    {
        // Forbid new user namespaces. The limit is set inside a private namespace, so it does not
        // affect the rest of the machine.
        let script =
            format!("echo 0 > /proc/sys/user/max_user_namespaces && exec \"$0\" {command}");
        let mut unshare = std::process::Command::new("unshare");
        let run = dir
            .spawn(unshare.args(["-r", "sh", "-c", &script, env!("CARGO_BIN_EXE_rashomon")]))
            .finish();
        assert_eq!(run.code(), Some(4), "{}", run.full_output());
        assert!(run.full_output().contains("user.max_user_namespaces"), "{}", run.full_output());
    }
}

/// Runs a hunt of a store file with `settings`, which can use the templates of `rashomon init`.
#[cfg(target_os = "linux")]
fn hunt(dir: &TestDir, settings: &str, budget: &str) -> (CommandOutput, serde_json::Value) {
    dir.write("store.py", include_str!("../../../examples/your-store/store.py"));
    dir.write("client.py", include_str!("../../../examples/your-store/client.py"));
    dir.write("store.toml", format!("{settings}\nguarantees = 'no-values-from-nowhere'"));
    let words = "hunt --store store.toml --jobs 1 --seed 1 --out out --json --time-budget";
    let run = dir.rashomon(&words.split(' ').chain([budget]).collect::<Vec<_>>());
    let summary = serde_json::from_str(&run.stdout).expect(&run.stderr);
    (run, summary)
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow tier"]
fn a_hunt_skips_the_workloads_that_the_client_does_not_implement() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let settings = "start = 'python3 store.py {address} {nodes}'\n\
                    client = 'python3 client.py {address}'";
    let (run, summary) = hunt(&dir, settings, "1s");
    // The budget may end before the first run with faults.
    let has_faults = summary["missing_evidence"].is_null();
    assert_eq!(run.code(), Some(if has_faults { 0 } else { 3 }), "{}", run.full_output());
    assert_eq!(run.stderr.matches("note: not testing the workloads").count(), 1, "{}", run.stderr);
    let untested = summary["coverage"]["untested"]["workloads"].as_array().unwrap();
    assert!(untested.contains(&"list-append".into()), "{summary}");

    let test = dir.rashomon(&["test", "--store", "store.toml", "--workload", "set"]);
    assert_eq!(test.code(), Some(4), "{}", test.full_output());
    assert!(test.stderr.contains("there is no operation add"), "{}", test.full_output());
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow tier"]
fn the_smoke_test_quotes_a_follower_that_rejects_with_a_success() {
    let server = r#"
import http.server, json, socketserver, sys
values = {}
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        if body: values[self.path] = body
        reply = {"value": values.get(self.path, "")} if sys.argv[2] == "n1" else {"error": "not leader"}
        text = json.dumps(reply).encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(text), text))
    do_PUT = do_GET
print("serving", flush=True)
socketserver.ThreadingTCPServer((sys.argv[1], 8080), Handler).serve_forever()
"#;
    let store = r#"
start = "python3 server.py {host} {node}"
write = { request = "PUT /{key}", body = "{value}" }
read = { request = "GET /{key}", value = "/value", nil = ['/value = ""'] }
"#;
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    dir.write("server.py", server);
    dir.write("store.toml", store);
    let run = dir.rashomon(&["test", "--store", "store.toml", "--nodes", "2"]);
    assert_eq!(run.code(), Some(4), "{}", run.full_output());
    for words in ["n2 responds", "not leader", "`elsewhere`", "nodes/n2/log ends with: serving"] {
        assert!(run.stderr.contains(words), "{}", run.full_output());
    }
}
