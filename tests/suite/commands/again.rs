//! Tests that `rashomon again` repeats a run with all of its original options.

use std::fs;

use crate::support::{Need, TestDir};

/// Runs a test, repeats it with `again`, and returns both plans.
fn original_and_repeated_plans(dir: &TestDir, arguments: &[&str]) -> [String; 2] {
    let plan = || fs::read_to_string(dir.latest_run().join("plan.toml")).expect("a run has a plan");
    let common = ["test", "--nodes", "3", "--time-limit", "1s", "--rate", "40", "--seed", "8"];
    // Accept any verdict: a run this short may be inconclusive, and a planted bug may appear in
    // only one of the two runs.
    let run = dir.rashomon(&[&common[..], arguments].concat());
    assert!(matches!(run.code(), Some(0 | 1 | 3)), "{}", run.full_output());
    let (first, first_plan) = (dir.latest_run(), plan());
    let again = dir.rashomon(&["again", "runs/latest"]);
    assert!(matches!(again.code(), Some(0 | 1 | 3)), "{}", again.full_output());
    assert_ne!(first, dir.latest_run(), "the repeated run must get a new directory");
    [first_plan, plan()]
}

#[test]
fn a_live_run_is_repeated_with_the_same_plan() {
    let dir = TestDir::new();
    let steps = "seed 4; at 0.3s cut random 1 | rest; at 0.6s heal; at 0.7s kill leader";
    let [first, again] = original_and_repeated_plans(
        &dir,
        &[
            "--store",
            "raft:reads=lease,election=200ms..400ms",
            "--bug",
            "stale-read",
            "--workload",
            "append",
            "--concurrency",
            "4",
            "--client-links",
            "--roam",
            "--trace-nodes",
            "--schedule",
            steps,
        ],
    );
    for line in [
        "store = \"raft:reads=lease,election=200ms..400ms\"",
        "bug = \"stale-read\"",
        "workload = \"append\"",
        "concurrency = 4",
        "client_links = true",
        "roam = true",
        "trace_nodes = true",
        "at 0.3s cut random 1 | rest",
    ] {
        assert!(first.contains(line), "{line} is missing\n{first}");
    }
    assert_eq!(first, again);
    assert!(
        dir.latest_run().join("trace/n3.jsonl").is_file(),
        "the repeated run has no node traces"
    );

    let [first, again] =
        original_and_repeated_plans(&dir, &["--nemesis", "swarm", "--expect", "convergence"]);
    for line in ["swarm = true", "guarantees = \"convergence\""] {
        assert!(first.contains(line), "{line} is missing\n{first}");
    }
    assert_eq!(first, again);
}

#[test]
fn a_simulated_run_is_repeated_exactly() {
    let dir = TestDir::new();
    let arguments = ["sim", "--seed", "3", "--bug", "stale-read", "--time-limit", "5s"];
    let run = dir.rashomon(&[&arguments[..], &["--out", "runs", "--json"]].concat());
    let again = dir.rashomon(&["again", "runs/latest", "--json"]);
    assert_eq!(run.code(), again.code(), "{}", again.full_output());
    let results = |text: &str| -> serde_json::Value {
        let mut results: serde_json::Value = serde_json::from_str(text).expect("JSON");
        // The run directory and the command that reproduces the run are expected to differ.
        for field in ["run", "reproduce"] {
            results.as_object_mut().expect("an object").remove(field);
        }
        results
    };
    assert_eq!(results(&run.stdout), results(&again.stdout));
}

#[test]
fn again_rejects_a_path_that_is_not_a_run() {
    let dir = TestDir::new();
    dir.write("plan.toml", "store = \"raft\"\n");
    for (run, words) in [
        ("runs/latest", "cannot read runs/latest"),
        ("plan.toml", "plan.toml is not a valid plan"),
        (".", "plan.toml is not a valid plan"),
    ] {
        let again = dir.rashomon(&["again", run]);
        assert_eq!(again.code(), Some(2), "{run}\n{}", again.full_output());
        assert!(again.stderr.contains(words), "{run}\n{}", again.full_output());
    }
    assert!(!dir.path().join("runs").exists());
}

#[test]
fn again_on_a_comparison_suggests_one_of_its_runs() {
    let dir = TestDir::new();
    fs::create_dir_all(dir.path().join("runs/latest/raft")).expect("the directory can be created");
    dir.write("runs/latest/comparison.json", "{}");
    dir.write("runs/latest/raft/plan.toml", "");
    let again = dir.rashomon(&["again", "runs/latest"]);
    assert_eq!(again.code(), Some(2), "{}", again.full_output());
    let words = "runs/latest is a comparison; repeat one of its runs, such as runs/latest/raft";
    assert!(again.stderr.contains(words), "{}", again.full_output());
}

/// A one-node store that forgets its data in its third run, which it counts in the file `runs`.
#[cfg(target_os = "linux")]
const FLAKY_STORE: [(&str, &str); 3] = [
    (
        "store.toml",
        "start = 'PYTHON bin/node.py {address}'\nversion = 'echo flaky 1.2 at {node}'\n\
         confine = false\nfiles = ['bin']\n\
         read = { request = 'GET /{key}', nil = ['404'] }\n\
         write = { request = 'PUT /{key}', body = '{value}' }",
    ),
    (
        "bin/defect.py",
        "with open('runs', 'a') as f:\n    f.write('.')\n    FORGETS = f.tell() == 3",
    ),
    (
        "bin/node.py",
        "import http.server, sys
from defect import FORGETS
data = {}
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers['Content-Length'] or 0))
        if body and not (FORGETS and self.path.startswith('/x')):
            data[self.path] = body
        self.send_response(200 if body or self.path in data else 404)
        self.end_headers()
        self.wfile.write(data.get(self.path, b''))
    do_PUT = do_GET
host, port = sys.argv[1].split(':')
http.server.HTTPServer((host, int(port)), Handler).serve_forever()",
    ),
];

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow tier"]
fn a_copy_of_a_run_is_repeated_without_its_project_until_a_violation() {
    use rashomon_harness::internal::run_files::transcript::{Purpose, Sent, Server};
    use rashomon_harness::results::Results;
    use rashomon_harness::run::run_dir::RunDir;

    let Some(project) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let (python, elsewhere) = (project.python(), project.sibling());
    fs::create_dir(project.path().join("bin")).unwrap();
    for (name, text) in FLAKY_STORE {
        project.write(name, text.replace("PYTHON", &python));
    }
    let test = "test --store store.toml --nodes 1 --nemesis none --rate 50 --concurrency 1 \
                --time-limit 1s --seed 1 --out out";
    let first = project.rashomon(&test.split(' ').collect::<Vec<_>>());
    assert_eq!(first.code(), Some(0), "{}", first.full_output());
    let original = project.path().join("out/latest").canonicalize().unwrap();
    assert!(!original.join("requests.jsonl").exists(), "a valid run keeps no requests");
    fs::rename(original, elsewhere.path().join("copy")).unwrap();
    drop(project);

    let again = elsewhere.rashomon(&["again", "copy", "--repeat", "5"]);
    assert_eq!(again.code(), Some(1), "{}", again.full_output());
    assert!(again.stdout.contains("in run 3 of at most 5"), "{}", again.full_output());
    let runs = fs::read_dir(elsewhere.path().join("runs")).unwrap().flatten();
    assert_eq!(runs.filter(|it| it.file_name().to_string_lossy().contains("Z-")).count(), 1);
    let run = RunDir::open(elsewhere.latest_run());
    let server = Server::read(&run);
    assert_eq!(server.versions, ["flaky 1.2 at n1"]);
    let (results, sent) = (Results::read(&run).unwrap().unwrap(), Vec::from_iter(Sent::read(&run)));
    assert!(!results.proof().is_empty());
    let check = elsewhere.rashomon(&["check", "runs/latest/"]);
    assert!(check.code() == Some(1) && !check.stderr.contains("error"), "{}", check.full_output());
    for operation in results.proof() {
        let own = sent.iter().find(|it| it.purpose == Purpose::Time(operation.from_ns.unwrap()));
        let method = if operation.f == "read" { "GET" } else { "PUT" };
        let (request, key) = (&own.unwrap().requests[0], operation.key.as_ref().unwrap());
        assert!(request.starts_with(method) && request.contains(&format!("/{key}")), "{request}");
    }
}

#[test]
fn options_for_a_live_runs_directory_are_rejected_elsewhere() {
    let dir = TestDir::new();
    dir.write("scenario.toml", "");
    for arguments in [[".", "--repeat=2"], ["plan.toml", "--binary=a"], [".", "--saved-scripts"]] {
        let again = dir.rashomon(&[&["again"][..], &arguments].concat());
        assert_eq!(again.code(), Some(2), "{}", again.full_output());
        assert!(again.stderr.contains("--saved-scripts need"), "{}", again.full_output());
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow tier"]
fn relative_paths_keep_their_meaning_when_the_saved_files_are_used() {
    use std::os::unix::fs::PermissionsExt;

    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    fs::create_dir(dir.path().join("t")).unwrap();
    let check = dir.write("t/eventually_check", "#!/bin/sh\nexit 1");
    fs::set_permissions(check, fs::Permissions::from_mode(0o755)).unwrap();
    dir.write("store.toml", "start = 'exec sleep 1000'");
    let options = "nodes = 1\ntime-limit = '1s'\nschedule = 'at 100ms kill n1 for 100ms'";
    dir.write("c.toml", format!("store = 'store.toml'\ncommands = 't'\nseeds = '1..1'\n{options}"));
    let first = dir.rashomon(&["campaign", "c.toml", "--out", "first"]);
    assert_eq!(first.code(), Some(1), "{}", first.full_output());
    let mut runs = fs::read_dir(dir.path().join("first")).unwrap().map(|run| run.unwrap().path());
    let run = runs.find(|run| !run.is_symlink() && run.join("plan.toml").is_file()).unwrap();
    fs::rename(run, dir.path().join("run2")).unwrap();
    let again =
        dir.rashomon(&["again", "run2", "--saved-scripts", "--out=second", "--junit=again.xml"]);
    let output = again.full_output();
    assert_eq!(again.code(), Some(1), "{output}");
    assert!(dir.path().join("again.xml").is_file(), "{output}");
    assert!(dir.path().join("second/latest/results.json").is_file(), "{output}");
}
