//! A node or a file that is far too large ends a command early, and does not flood its output.

use crate::support::{Need, TestDir};

/// A store that answers every read with a long list, or that leaks memory after its first seconds.
const NODE: &str = "import http.server, sys, time
host, port = sys.argv[1].split(':')
values, leaked, began = {}, [], time.time()
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if body := self.rfile.read(int(self.headers['Content-Length'] or 0)):
            values[self.path] = body
        answer = values.get(self.path, b'')
        if time.time() > began + 3 and sys.argv[2] == 'leak' and not leaked:
            leaked.append(b'x' * 400_000_000)
        elif time.time() > began + 3 and sys.argv[2] == 'long' and not body:
            answer = str(list(range(20_000))).encode()
        self.send_response(200 if answer else 404)
        self.send_header('Content-Length', len(answer))
        self.end_headers()
        self.wfile.write(answer)
    do_PUT = do_GET
http.server.HTTPServer((host, int(port)), Handler).serve_forever()
";

const STORE: &str = "start = 'PYTHON node.py {address} {mode}'
settings.mode = 'none'
read = { request = 'GET /{key}', nil = ['404'] }
write = { request = 'PUT /{key}', body = '{value}' }
";

const OPTIONS: &str = "--nodes 1 --nemesis none --concurrency 1 --rate 10 --seed 1";

fn project() -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    dir.write("node.py", NODE);
    dir.write("store.toml", STORE.replace("PYTHON", &dir.python()));
    Some(dir)
}

/// Runs the command `line`, asserts its exit `code`, and returns its output.
#[track_caller]
fn output_of(dir: &TestDir, line: &str, code: i32) -> String {
    let run = dir.rashomon(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(run.code(), Some(code), "{line}\n{}", run.full_output());
    run.full_output()
}

#[test]
#[ignore = "slow tier"]
fn a_long_run_notices_a_leak_long_before_its_next_sample() {
    let Some(dir) = project() else { return };
    let line = format!("test store.toml:mode=leak {OPTIONS} --time-limit 3h --memory-limit 350");
    assert!(output_of(&dir, &line, 3).contains("(--memory-limit)"));
    let history = std::fs::read_to_string(dir.latest_run().join("history.jsonl")).unwrap();
    // A minute has 600 operations.
    assert!(history.matches("\"invoke\"").count() < 300);
}

#[test]
#[ignore = "slow tier"]
fn a_long_response_is_not_printed_whole() {
    let Some(dir) = project() else { return };
    let output =
        output_of(&dir, &format!("test store.toml:mode=long {OPTIONS} --time-limit 6s"), 1);
    assert!(output.len() < 20_000, "{} bytes", output.len());
}

#[test]
#[ignore = "slow tier"]
fn a_newline_in_the_name_of_a_store_starts_no_row_of_a_comparison() {
    let Some(dir) = project() else { return };
    std::fs::rename(dir.path().join("store.toml"), dir.path().join("a\nFORGED.toml")).unwrap();
    let line =
        "compare a\nFORGED.toml single --nodes 1 --nemesis none --time-limit 2s --rate 50 --seed 1";
    let run = dir.rashomon(&line.split(' ').collect::<Vec<_>>());
    assert!(
        run.stdout.contains(r"a\nFORGED") && !run.stdout.contains("\nFORGED"),
        "{}",
        run.stdout
    );
}

#[test]
fn a_newline_in_the_output_directory_starts_no_line() {
    let dir = TestDir::new();
    for line in [
        "test --sim --store single --time-limit 1s --out OUT",
        "campaign --sim --store single --seeds 1..2 --time-limit 1s --out OUT/campaign",
        "sim --store single --seeds 1..2 --time-limit 1s --out OUT",
        "compare single --sim --time-limit 1s --out OUT",
        "merge OUT/campaign",
        "report OUT/campaign",
        "runs --out OUT",
        "serve OUT --site site",
        "heal --out OUT",
    ] {
        let line = line.replace("OUT", "a\nFORGED");
        let run = dir.rashomon(&line.split(' ').collect::<Vec<_>>());
        let output = format!("{}\n{}", run.stdout, run.stderr);
        assert!(matches!(run.code(), Some(0 | 3)), "{line}: {output}");
        assert!(output.lines().all(|line| !line.trim_start().starts_with("FORGED")), "{output}");
    }
}

#[test]
fn long_keys_nodes_and_values_are_shortened_in_every_kind_of_check() {
    let long = "x".repeat(5_000);
    let operations = [
        (
            "-m register --guarantees all",
            r#""f":"write","value":"L1""#,
            r#""f":"read","output":"L2""#,
        ),
        ("-m total-queue", r#""f":"enqueue","value":"L1""#, r#""f":"dequeue","output":"L2""#),
        ("-m set-full", r#""f":"add","value":"L1""#, r#""f":"read","output":["L2","L3"]"#),
        (
            "-m rw-register",
            r#""f":"txn","value":[["w","L","L1"]]"#,
            r#""f":"txn","value":[["r","L",null]],"output":[["r","L","L2"]]"#,
        ),
    ];
    let dir = TestDir::new();
    for (options, update, read) in operations {
        let key = if options.contains("rw-") { "" } else { r#""key":"L","# };
        let record = |fields: &str, time: u32| {
            let times = format!(r#""call":{time},"return":{}"#, time + 1);
            format!("{{\"process\":0,\"node\":\"L\",{key}{fields},{times}}}\n").replace('L', &long)
        };
        dir.write("h.jsonl", record(update, 1) + &record(read, 3));
        let output = output_of(&dir, &format!("check h.jsonl {options}"), 1);
        assert!(!output.contains(&long[..500]), "{options}: {} bytes", output.len());
    }
}

#[test]
fn an_endless_file_of_nodes_is_refused() {
    let line = "maelstrom test -w echo --bin /bin/true --nodes-file /dev/zero";
    assert!(output_of(&TestDir::new(), line, 2).contains("exceeds the limit"));
}
