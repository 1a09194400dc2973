//! The work around a single run of a store file: looking at its cluster, correcting it, keeping
//! regression plans, and proving a fix.

use std::fs;
use std::process::Command;

use crate::support::{CommandOutput, Need, TestDir};

/// A map in memory. If its habit is `forgets`, it drops the workload's writes. `GET /peer` tells
/// whether the node reaches its first peer.
const NODE: &str = "import http.server, socket, sys
address, habit, peers = sys.argv[1:]
data = {'/status': b'{\"state\": \"leader\"}'}
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers['Content-Length'] or 0))
        if self.path == '/peer':
            try:
                host, port = peers.split(',')[0].split(':')
                peer = socket.create_connection((host, int(port)), 2)
                peer.sendall(b'GET /status HTTP/1.0\\r\\n\\r\\n')
                data['/peer'] = b'reached' if peer.recv(1) else b'unreachable'
            except OSError:
                data['/peer'] = b'unreachable'
        if body and not (habit == 'forgets' and self.path.startswith('/x')):
            data[self.path] = body
        self.send_response(200 if body or self.path in data else 404)
        self.end_headers()
        self.wfile.write(data.get(self.path, b''))
    do_PUT = do_GET
host, port = address.split(':')
http.server.ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
";

/// Prints the response of the first node to `GET /peer`.
const PROBE: &str = "import http.client, os
node = http.client.HTTPConnection(os.environ['RASHOMON_NODES'].split(',')[0])
node.request('GET', '/peer')
print('peer', node.getresponse().read().decode())
";

const SHORT_RUN: &str = "--nodes 1 --nemesis none --rate 100 --concurrency 1 --time-limit 1s";

/// Returns a directory with `db/store.toml`, which ends with these `lines`.
fn project(lines: &str) -> Option<TestDir> {
    let dir = TestDir::with(&[Need::Sandbox, Need::Python])?;
    fs::create_dir(dir.path().join("db")).unwrap();
    dir.write("db/node.py", NODE);
    let start = format!("{} node.py {{address}} {{habit}} \"{{peers}}\"", dir.python());
    let read = "read = { request = 'GET /{key}', nil = ['404'] }";
    let store = format!("settings.habit = 'correct'\nstart = '{start}'\n{read}\n{lines}");
    dir.write("db/store.toml", store);
    Some(dir)
}

const WRITE: &str = "write = { request = 'PUT /{key}', body = '{value}' }\n";

#[track_caller]
fn run(dir: &TestDir, line: &str, code: i32) -> CommandOutput {
    let output = dir.rashomon(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(output.code(), Some(code), "{line}\n{}", output.full_output());
    output
}

#[test]
fn a_cluster_takes_steps_and_commands_although_its_smoke_test_would_fail() {
    let Some(dir) = project("write.request = 'POST /{key}'") else { return };
    dir.write("probe.py", PROBE);
    let probe = format!("!{} probe.py", dir.python());
    let steps =
        ["cut n1 | rest", &probe, "heal", &probe, "cut n9 | rest", "add", "kill n2", "quit"];
    let script = dir.write("steps.txt", steps.join("\n"));
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" cluster up db/store.toml <\"$1\""]);
    let up = dir.spawn(command.arg(env!("CARGO_BIN_EXE_rashomon")).arg(script)).finish();

    assert_eq!(up.code(), Some(0), "{}", up.full_output());
    let done: Vec<&str> = up.stdout.lines().skip_while(|line| !line.starts_with("cut ")).collect();
    let expected = ["cut n1 | n2, n3", "peer unreachable", "heal", "peer reached", "kill n2"];
    assert_eq!(done, expected, "{}", up.full_output());
    assert_eq!(up.stderr.matches("error: ").count(), 2, "{}", up.stderr);

    let with_command = run(&dir, &format!("cluster up db/store.toml -- {}", &probe[1..]), 0);
    assert_eq!(with_command.stdout, "peer reached\n");
    assert!(run(&dir, "cluster up db/store.toml -- false", 4).stderr.contains("exit status: 1"));
}

#[test]
fn a_failed_start_shows_its_last_exchange() {
    let leader = format!("{WRITE}leader = {{ request = 'GET /status', is = '/role = leader' }}");
    let rejected_write = "write = { request = 'POST /{key}', body = '{value}' }";
    let mistakes = [
        (&*leader, ["last request: GET http://", "\"state\"", "does not match `/role = leader`"]),
        (rejected_write, ["last request: POST http://", "/rehearsal", "its response: 501"]),
    ];
    let started = mistakes.map(|(lines, expected)| {
        let dir = project(lines)?;
        Some((dir.start(&["test", "db/store.toml", "--nodes", "1"]), dir, expected))
    });
    for (running, _dir, expected) in started.into_iter().flatten() {
        let output = running.finish();
        assert_eq!(output.code(), Some(4), "{}", output.full_output());
        for words in expected.into_iter().chain(["still waiting: "]) {
            assert!(output.stderr.contains(words), "{words}\n{}", output.stderr);
        }
    }
}

#[test]
fn committed_plans_run_as_one_suite_in_another_clone() {
    let Some(dir) = project(WRITE) else { return };
    let (root, clone) = (dir.path(), dir.path().join("clone"));
    for directory in [root.join(".git"), clone.join(".git"), clone.join("regress")] {
        fs::create_dir_all(directory).unwrap();
    }
    for (name, habit, code) in [("fixed", "correct", 0), ("open", "forgets", 1)] {
        let first = run(&dir, &format!("test db/store.toml:habit={habit} {SHORT_RUN} -v"), code);
        assert!(first.stderr.contains("request   PUT http://"), "{}", first.stderr);
        let plan = clone.join(format!("regress/{name}.toml"));
        fs::copy(dir.latest_run().join("plan.toml"), plan).unwrap();
    }
    fs::rename(root.join("db"), clone.join("db")).unwrap();

    let suite = run(&dir, "again clone/regress --repeat 2 --junit suite.xml", 1);
    assert!(suite.stdout.ends_with("VIOLATION  1 plan passed, 1 failed\n"), "{}", suite.stdout);
    assert!(suite.stdout.contains("fixed.toml  VALID      2 of 2 runs passed"), "{}", suite.stdout);
    run(&dir, "again clone/regress/fixed.toml --junit one.xml", 0);
    for (file, least_seconds) in [("suite.xml", &[2.0, 1.0][..]), ("one.xml", &[1.0])] {
        let junit = fs::read_to_string(root.join(file)).unwrap();
        let cases = junit.split("<testcase").skip(1);
        let time =
            |case: &str| case.split("time=\"").nth(1)?.split('"').next()?.parse::<f64>().ok();
        let seconds: Vec<f64> = cases.filter_map(time).collect();
        assert_eq!(seconds.len(), least_seconds.len(), "{junit}");
        assert!(seconds.iter().zip(least_seconds).all(|(took, least)| took >= least), "{junit}");
    }
}

#[test]
fn a_fix_is_proved_only_if_the_old_version_fails_and_the_new_one_does_not() {
    let Some(dir) = project(WRITE) else { return };
    run(&dir, &format!("test db/store.toml:habit=forgets {SHORT_RUN} --out found"), 1);
    for (versions, code, verdict) in [
        (
            "--new habit=correct",
            0,
            "VALID      the old version failed 7 of 7 runs, and the new one 0 of 7; that happens by \
             chance less than 1 % of the time",
        ),
        ("--new habit=forgets", 1, "VIOLATION  the new version still fails"),
        (
            "--old habit=correct --new habit=correct --repeat 1",
            3,
            "UNKNOWN    the old version did not fail in 1 run, so these runs cannot show a fix",
        ),
    ] {
        let proof = run(&dir, &format!("again found/latest {versions} --junit proof.xml"), code);
        assert_eq!(proof.stdout.lines().last(), Some(verdict), "{}", proof.full_output());
        assert_eq!(proof.stdout.contains("may still fail up to 35 %"), code == 0);
        let junit = fs::read_to_string(dir.path().join("proof.xml")).unwrap();
        assert_eq!(junit.contains("<failure") || junit.contains("<error"), code != 0, "{junit}");
    }
}

#[test]
fn a_campaign_file_finds_its_store_from_any_directory() {
    let Some(dir) = project(WRITE) else { return };
    dir.write("db/campaign.toml", "store = 'store.toml'\nout = 'results'\nseeds = '1..1'");
    run(&dir, &format!("campaign db/campaign.toml {SHORT_RUN}"), 0);
    // The same store on the command line resumes that campaign.
    let line = format!("campaign db/store.toml --seeds 1..1 --out db/results {SHORT_RUN}");
    run(&dir, &line, 0);
    let log = fs::read_to_string(dir.path().join("db/results/runs.jsonl")).unwrap();
    assert!(log.lines().all(|line| line.contains("\"store\":\"db/store.toml\"")), "{log}");
}
