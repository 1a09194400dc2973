//! A store by a file and a client program in any language, as docs/your-store.md has them. Python and Node.js are
//! needed, and hosts for nodes that are started; where they are missing, the tests say so.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::support::{Bench, Finished};

/// Whether a run failed because this machine cannot make hosts. If so, says that it was not tested.
pub(crate) fn lacks_hosts(run: &Finished) -> bool {
    let missing = ["not installed", "no sandbox", "not permitted", "unshare"];
    let lacks = run.code() == Some(4) && missing.iter().any(|word| run.stderr.contains(word));
    if lacks {
        rashomon_prerequisite::missing(run.stderr.trim());
    }
    lacks
}

/// The Python interpreter itself: what is found under its name may be a script that takes a second to start.
pub(crate) fn python() -> Option<String> {
    let mut command = Command::new("python3");
    let found = command.args(["-c", "import sys; print(sys.executable)"]).output();
    let found = found.ok().filter(|output| output.status.success());
    if found.is_none() {
        rashomon_prerequisite::missing("python3 is not installed");
    }
    Some(String::from_utf8_lossy(&found?.stdout).trim().to_owned())
}

/// A bench with the files of the guide.
fn bench() -> Bench {
    let bench = Bench::new();
    let init = bench.rashomon(&["init", "store.py", "store.toml", "client.py", "client.js"]);
    assert_eq!(init.code(), Some(0), "{}", init.everything());
    bench
}

fn read(bench: &Bench, name: &str) -> String {
    fs::read_to_string(bench.path().join(name)).expect("it was written")
}

/// The store of the guide as one node that runs already; killed when this is dropped.
struct Node {
    process: Child,
    address: String,
}

impl Node {
    fn start(bench: &Bench, python: &str) -> Self {
        let free = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = free.local_addr().expect("it has one").to_string();
        drop(free);
        let mut command = Command::new(python);
        command.args(["store.py", &address, &address]).current_dir(bench.path());
        let process = command.stderr(Stdio::null()).spawn().expect("Python starts");
        let (node, began) = (Node { process, address }, Instant::now());
        while TcpStream::connect(&node.address).is_err() {
            assert!(began.elapsed() < Duration::from_secs(60), "the store does not start");
            std::thread::sleep(Duration::from_millis(20));
        }
        node
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A short run against such a node with a client program.
fn test_with(bench: &Bench, node: &Node, client: &str, seconds: &str) -> Finished {
    bench.write("mine.toml", format!("nodes = [\"{}\"]\nclient = \"true\"\n", node.address));
    let common = ["test", "--store", "mine.toml", "--concurrency", "4", "--rate", "80"];
    bench.rashomon(&[&common[..], &["--time-limit", seconds, "--client", client]].concat())
}

#[test]
fn a_file_is_enough_to_test_a_store_under_faults() {
    let Some(python) = python() else { return };
    let bench = bench();
    let good = read(&bench, "store.toml").replace("python3", &python);
    bench.write("stale.toml", good.replace("{nodes}", "{nodes} --stale"));
    bench.write("store.toml", good);
    let schedule = "at 0.5s cut n2 | rest; at 1.5s heal";
    for (store, code, words) in
        [("store.toml", 0, "operations are linearizable"), ("stale.toml", 1, "VIOLATION  key x")]
    {
        let arguments = ["test", "--store", store, "--time-limit", "2s", "--schedule", schedule];
        let run = bench.rashomon(&arguments);
        if lacks_hosts(&run) {
            return;
        }
        assert_eq!(run.code(), Some(code), "{}", run.everything());
        assert!(run.stdout.contains(words), "{}", run.everything());
        assert!(run.stdout.contains("1, all took effect"), "{}", run.everything());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn members_come_and_go_by_the_steps_of_the_file() {
    let Some(python) = python() else { return };
    let bench = bench();
    let members = "[members]\n\
                   add = [{ run = \"sh -c 'echo add {node} to {count} >> orders'\" }]\n\
                   remove = [{ run = \"sh -c 'echo remove {node} of {count} >> orders'\" }]\n\
                   lead = [{ run = \"sh -c 'echo {node} leads >> orders'\" }]\n";
    let store = read(&bench, "store.toml").replace("python3", &python) + members;
    bench.write("store.toml", store);
    let schedule = "at 0.5s add; at 1.5s retire n2; at 2.5s transfer to n3";
    // On a busy machine a new node takes seconds to start, and steps that are due after the end are left out.
    let arguments = ["test", "--store", "store.toml", "--time-limit", "8s", "--schedule", schedule];
    let run = bench.rashomon(&arguments);
    let missing = ["not installed", "no sandbox", "not permitted", "unshare"];
    if run.code() == Some(4) && missing.iter().any(|word| run.stderr.contains(word)) {
        return rashomon_prerequisite::missing(run.stderr.trim());
    }
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let orders = read(&bench, "orders");
    assert!(orders.starts_with("add n4 to 4\nremove n2 of 3\nn3 leads\n"), "{orders}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn clients_in_python_and_javascript_work_on_nodes_that_run_already() {
    let Some(python) = python() else { return };
    let bench = bench();
    let node = Node::start(&bench, &python);
    // The second run meets what the first has written.
    for client in [&*format!("{python} client.py {{address}}"), "node client.js {address}"] {
        if client.starts_with("node ") && Command::new("node").arg("--version").output().is_err() {
            return rashomon_prerequisite::missing("Node.js is not installed");
        }
        let run = test_with(&bench, &node, client, "1s");
        assert_eq!(run.code(), Some(0), "{}", run.everything());
        assert!(run.stdout.contains("operations are linearizable"), "{}", run.everything());
    }
    let again = bench.rashomon(&["again", "runs/latest"]);
    assert_eq!(again.code(), Some(0), "{}", again.everything());
    assert!(again.stderr.contains("client='node client.js {address}'"), "{}", again.everything());
}

/// A process that a command has started, by the file with its number; killed when this is dropped.
struct StartedByCommand(std::path::PathBuf);

impl Drop for StartedByCommand {
    fn drop(&mut self) {
        let _ = Command::new("sh").args(["-c", "kill -9 $(cat \"$0\")"]).arg(&self.0).status();
    }
}

/// A node that runs already is paused, killed and started again by commands. This one forgets everything then.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn nodes_that_run_already_have_faults_by_commands() {
    let Some(python) = python() else { return };
    let bench = bench();
    let node = Node::start(&bench, &python);
    bench.write("pid", node.process.id().to_string());
    let _started = StartedByCommand(bench.path().join("pid"));
    let requests = read(&bench, "store.toml");
    let requests = requests.split_once("[read]").expect("it reads").1;
    let commands = format!(
        "[faults]\npause = \"kill -STOP $(cat pid)\"\nresume = \"kill -CONT $(cat pid)\"\n\
         kill = \"kill -9 $(cat pid)\"\n\
         start = \"{python} store.py {{address}} {{address}} > log 2>&1 & echo $! > pid\"\nlogs = \"cat log\"\n"
    );
    let nodes = format!("nodes = [\"{}\"]\n", node.address);
    bench.write("mine.toml", format!("{nodes}{commands}[read]{requests}"));
    for (steps, code, words) in [
        ("at 0.3s pause n1; at 2s resume", 0, "operations are linearizable"),
        // It is started again only for the final reads: writes before them could hide what it has lost.
        ("at 1s kill n1", 1, "read nil"),
    ] {
        let arguments = ["test", "--store", "mine.toml", "--time-limit", "3s", "--schedule", steps];
        let run = bench.rashomon(&arguments);
        assert_eq!(run.code(), Some(code), "{}", run.everything());
        assert!(run.stdout.contains(words), "{}", run.everything());
        assert!(run.stdout.contains("1, all took effect"), "{}", run.everything());
    }
    assert!(bench.latest().join("nodes/n1/log").is_file(), "the log was not fetched");
}

/// What a client program does wrong leaves operations of unknown outcome, and never a wrong verdict.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_client_that_dies_hangs_and_talks_nonsense_changes_no_verdict() {
    let Some(python) = python() else { return };
    let bench = bench();
    let node = Node::start(&bench, &python);
    let answers = "    print(json.dumps(answer), flush=True)";
    let mishaps = "    import random, time
    mishap = random.random()
    if mishap < 0.03:
        sys.exit('it is tired')
    if mishap < 0.05:
        time.sleep(60)
    print('what?' if mishap < 0.1 else json.dumps(answer), flush=True)";
    let client = read(&bench, "client.py");
    assert!(client.contains(answers), "{client}");
    bench.write("client.py", client.replace(answers, mishaps));
    let run = test_with(&bench, &node, &format!("{python} client.py {{address}}"), "8s");
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let history = fs::read_to_string(bench.latest().join("history.jsonl")).expect("a history");
    for words in ["the client program ended: it is tired", "the client program answered"] {
        assert!(history.contains(words), "{words} is missing\n{}", run.everything());
    }
}

/// A mistake in the file is told before the run, and is no violation.
#[test]
fn mistakes_are_told_with_what_to_write() {
    let Some(python) = python() else { return };
    let bench = bench();
    let node = Node::start(&bench, &python);
    let good = read(&bench, "store.toml");
    let requests = good.split_once("[read]").expect("it reads").1;
    let good = format!("nodes = [\"{}\"]\n[read]{requests}", node.address);
    for (right, wrong, code, words) in [
        ("nil = [\"404\"]", "", 4, "no read succeeds: 404"),
        ("[\"409\"]", "[]\nok = [\"2xx\", \"409\"]", 4, "say by which answers it fails"),
        ("{key}", "{kye}", 2, "mine.toml, line 3: there is no {kye} here; there are {key}"),
        ("[cas]", "[swap]", 2, "unknown field `swap`"),
    ] {
        assert!(good.contains(right), "{good}");
        bench.write("mine.toml", good.replacen(right, wrong, 1));
        let run = bench.rashomon(&["test", "--store", "mine.toml", "--time-limit", "1s"]);
        assert_eq!(run.code(), Some(code), "{wrong}\n{}", run.everything());
        assert!(run.stderr.contains(words), "{wrong}\n{}", run.everything());
    }
}

/// Whatever listens there and says nothing is given up.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_node_that_never_answers_hangs_no_run() {
    let bench = bench();
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let nodes = format!("nodes = [\"{}\"]\n", silent.local_addr().expect("it has one"));
    let requests = read(&bench, "store.toml").split_once("[read]").expect("it reads").1.to_owned();
    let leader = "[leader]\nrequest = \"GET /leader\"\nis = \"2xx\"\n";
    for leader in ["", leader] {
        bench.write("mine.toml", format!("{nodes}{leader}[read]{requests}"));
        let run = bench.rashomon(&["test", "--store", "mine.toml", "--time-limit", "1s"]);
        assert_eq!(run.code(), Some(4), "{}", run.everything());
        assert!(run.stderr.contains("no read succeeds: timeout"), "{}", run.everything());
    }
}

#[test]
fn nothing_is_overwritten_and_unknown_files_are_refused() {
    let bench = bench();
    for (file, words) in [
        ("store.toml", "cannot write store.toml"),
        ("client.rb", "client.rb cannot be written; there are"),
    ] {
        let init = bench.rashomon(&["init", file]);
        assert_eq!(init.code(), Some(2), "{}", init.everything());
        assert!(init.stderr.contains(words), "{}", init.everything());
    }
    let missing = bench.rashomon(&["test", "--store", "missing.toml"]);
    assert_eq!(missing.code(), Some(2), "{}", missing.everything());
    assert!(missing.stderr.contains("`rashomon init store.toml` writes one"));
    let raft = bench.rashomon(&["test", "--client", "./client.py"]);
    assert_eq!(raft.code(), Some(2), "{}", raft.everything());
    assert!(raft.stderr.contains("raft has clients of its own"), "{}", raft.everything());
}

/// The guide shows the files that `rashomon init` writes.
#[test]
fn the_guide_shows_what_is_written() {
    let guide = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/your-store.md");
    let guide = fs::read_to_string(guide).expect("there is a guide");
    let bench = bench();
    for name in ["store.toml", "client.py"] {
        assert!(guide.contains(read(&bench, name).trim()), "docs/your-store.md has another {name}");
    }
}

#[test]
fn the_client_may_be_named_on_the_command_line_only() {
    let Some(python) = python() else { return };
    let bench = bench();
    let node = Node::start(&bench, &python);
    bench.write("mine.toml", format!("nodes = [\"{}\"]\n", node.address));
    let common = ["test", "--store", "mine.toml", "--concurrency", "2", "--time-limit", "1s"];
    let run = bench.rashomon(&common);
    assert_eq!(run.code(), Some(2), "{}", run.everything());
    assert!(run.stderr.contains("mine.toml: say how clients read"), "{}", run.everything());
    let client = format!("{python} client.py {{address}}");
    let run = bench.rashomon(&[&common[..], &["--client", &client]].concat());
    assert_eq!(run.code(), Some(0), "{}", run.everything());
}
