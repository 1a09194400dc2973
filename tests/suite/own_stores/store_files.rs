//! Tests of stores defined by a store file and a client program, as described in
//! docs/your-store.md. They need Python and Node.js, and network namespaces for nodes that Rashomon
//! starts. A missing prerequisite is reported.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::support::{CommandOutput, Need, TestDir};

/// Returns a test directory with the example files from the guide.
pub(crate) fn with_guide_files(dir: TestDir) -> TestDir {
    let init = dir.rashomon(&["init", "store.py", "store.toml", "client.py", "client.js"]);
    assert_eq!(init.code(), Some(0), "{}", init.full_output());
    dir
}

pub(crate) fn read(dir: &TestDir, name: &str) -> String {
    fs::read_to_string(dir.path().join(name)).expect("the file exists")
}

/// One node of the guide's store, started outside Rashomon. It is killed on drop.
pub(crate) struct Node {
    process: Child,
    pub(crate) address: String,
}

impl Node {
    pub(crate) fn start(dir: &TestDir, python: &str) -> Self {
        // A listening socket could answer below in place of the store, because a child that another
        // test is starting holds a copy of it until `exec`.
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        socket.set_reuseaddr(true).expect("the store may bind beside a copy of the socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
        let address = socket.local_addr().expect("a local address").to_string();
        drop(socket);
        let mut command = Command::new(python);
        command.args(["store.py", &address, &address]).current_dir(dir.path());
        let process = command.stderr(Stdio::null()).spawn().expect("Python starts");
        let (node, started) = (Node { process, address }, Instant::now());
        while TcpStream::connect(&node.address).is_err() {
            assert!(started.elapsed() < Duration::from_secs(60), "the store did not start in time");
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

/// Runs a short test against `node` with the client program `client`.
fn test_with(dir: &TestDir, node: &Node, client: &str, seconds: &str) -> CommandOutput {
    dir.write("mine.toml", format!("nodes = [\"{}\"]\nclient = \"true\"\n", node.address));
    let common = ["test", "--store", "mine.toml", "--concurrency", "4", "--rate", "80"];
    dir.rashomon(&[&common[..], &["--time-limit", seconds, "--client", client]].concat())
}

#[test]
fn a_store_file_is_enough_to_test_a_store_under_faults() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]).map(with_guide_files) else {
        return;
    };
    let python = dir.python();
    let good = read(&dir, "store.toml").replace("python3", &python);
    dir.write("stale.toml", good.replace("{nodes}", "{nodes} --stale"));
    dir.write("store.toml", good);
    let schedule = "at 0.5s cut n2 | rest; at 1.5s heal";
    for (store, code, words) in
        [("store.toml", 0, "operations are linearizable"), ("stale.toml", 1, "VIOLATION  key x")]
    {
        let arguments = ["test", "--store", store, "--time-limit", "2s", "--schedule", schedule];
        let run = dir.rashomon(&arguments);
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        assert!(run.stdout.contains(words), "{}", run.full_output());
        assert!(run.stdout.contains("1, all took effect"), "{}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn membership_changes_run_the_commands_of_the_store_file() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]).map(with_guide_files) else {
        return;
    };
    let python = dir.python();
    let members = "[members]\n\
                   add = [{ run = \"sh -c 'echo add {node} to {count} >> orders'\" }]\n\
                   remove = [{ run = \"sh -c 'echo remove {node} of {count} >> orders'\" }]\n\
                   lead = [{ run = \"sh -c 'echo {node} leads >> orders'\" }]\n";
    let store = read(&dir, "store.toml").replace("python3", &python) + members;
    dir.write("store.toml", store);
    let schedule = "at 0.5s add; at 1.5s retire n2; at 2.5s transfer to n3";
    // On a busy machine a new node takes seconds to start, and steps delayed past the time limit
    // are skipped.
    let arguments = ["test", "--store", "store.toml", "--time-limit", "8s", "--schedule", schedule];
    let run = dir.rashomon(&arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let commands = read(&dir, "orders");
    assert!(commands.starts_with("add n4 to 4\nremove n2 of 3\nn3 leads\n"), "{commands}");
}

#[test]
#[ignore = "slow tier"]
fn python_and_javascript_clients_work_with_external_nodes() {
    let Some(dir) = TestDir::with(&[Need::Python, Need::Program("node")]).map(with_guide_files)
    else {
        return;
    };
    let python = dir.python();
    let node = Node::start(&dir, &python);
    // The second run starts with the data that the first one left in the store.
    for client in [&*format!("{python} client.py {{address}}"), "node client.js {address}"] {
        let run = test_with(&dir, &node, client, "1s");
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
        assert!(run.stdout.contains("operations are linearizable"), "{}", run.full_output());
    }
    let again = dir.rashomon(&["again", "runs/latest"]);
    assert_eq!(again.code(), Some(0), "{}", again.full_output());
    assert!(again.stderr.contains("client='node client.js {address}'"), "{}", again.full_output());
}

#[test]
fn the_error_says_why_an_external_node_does_not_answer() {
    let dir = with_guide_files(TestDir::new());
    // The port is taken, but nothing listens on it.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let requests = read(&dir, "store.toml");
    let requests = requests.split_once("[read]").expect("a [read] table").1;
    dir.write("mine.toml", format!("nodes = [\"{address}\"]\n[read]{requests}"));
    let output = dir.rashomon(&["test", "--store", "mine.toml"]).full_output();
    assert!(output.contains(&format!("{address}: Connection refused")), "{output}");
}

/// The PID file of a process that a fault command started. The process is killed on drop.
struct PidFileGuard(std::path::PathBuf);

impl Drop for PidFileGuard {
    fn drop(&mut self) {
        let _ = Command::new("sh").args(["-c", "kill -9 $(cat \"$0\")"]).arg(&self.0).status();
    }
}

/// Shell commands pause, kill and restart a node that was started outside Rashomon. This store
/// loses all its data when killed.
#[test]
#[ignore = "slow tier"]
fn fault_commands_inject_faults_into_external_nodes() {
    let Some(dir) = TestDir::with(&[Need::Python]).map(with_guide_files) else { return };
    let python = dir.python();
    let node = Node::start(&dir, &python);
    dir.write("pid", node.process.id().to_string());
    let _started = PidFileGuard(dir.path().join("pid"));
    let requests = read(&dir, "store.toml");
    let requests = requests.split_once("[read]").expect("a [read] table").1;
    // A mismatch would show the data loss before any read does.
    let (requests, _) = requests.split_once("[cas]").expect("a [cas] table");
    let commands = format!(
        "[faults]\npause = \"kill -STOP $(cat pid)\"\nresume = \"kill -CONT $(cat pid)\"\n\
         kill = \"kill -9 $(cat pid)\"\n\
         start = \"{python} store.py {{address}} {{address}} > log 2>&1 & echo $! > pid\"\nlogs = \"cat log\"\n"
    );
    let nodes = format!("nodes = [\"{}\"]\n", node.address);
    dir.write("mine.toml", format!("{nodes}{commands}[read]{requests}"));
    for (steps, code, words) in [
        ("at 0.3s pause n1; at 2s resume", 0, "operations are linearizable"),
        // The schedule has no restart, so the node stays down until the final reads. After an
        // earlier restart, new writes could hide the data loss.
        ("at 1s kill n1", 1, "read nil"),
    ] {
        let arguments = ["test", "--store", "mine.toml", "--time-limit", "3s", "--schedule", steps];
        let run = dir.rashomon(&arguments);
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        assert!(run.stdout.contains(words), "{}", run.full_output());
        assert!(run.stdout.contains("1, all took effect"), "{}", run.full_output());
    }
    assert!(dir.latest_run().join("nodes/n1/log").is_file(), "the log was not fetched");
}

/// A misbehaving client program causes indeterminate operations, never a wrong verdict.
#[test]
#[ignore = "slow tier"]
fn a_client_that_crashes_hangs_or_prints_garbage_does_not_change_the_verdict() {
    let Some(dir) = TestDir::with(&[Need::Python]).map(with_guide_files) else { return };
    let python = dir.python();
    let node = Node::start(&dir, &python);
    let print_response = "    print(json.dumps(answer), flush=True)";
    let faulty_print = "    import random, time
    roll = random.random()
    if roll < 0.03:
        sys.exit('simulated crash')
    if roll < 0.05:
        time.sleep(60)
    print('what?' if roll < 0.1 else json.dumps(answer), flush=True)";
    let client = read(&dir, "client.py");
    assert!(client.contains(print_response), "{client}");
    dir.write("client.py", client.replace(print_response, faulty_print));
    let run = test_with(&dir, &node, &format!("{python} client.py {{address}}"), "8s");
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let history = fs::read_to_string(dir.latest_run().join("history.jsonl")).expect("a history");
    for words in [
        "the client program exited: simulated crash",
        "the client program returned the invalid response",
    ] {
        assert!(history.contains(words), "{words} is missing\n{}", run.full_output());
    }
}

/// A mistake in the store file is reported before the run, and not as a violation.
#[test]
#[ignore = "slow tier"]
fn store_file_errors_include_a_remedy() {
    let Some(dir) = TestDir::with(&[Need::Python]).map(with_guide_files) else { return };
    let python = dir.python();
    let node = Node::start(&dir, &python);
    let good = read(&dir, "store.toml");
    let requests = good.split_once("[read]").expect("a [read] table").1;
    let good = format!("nodes = [\"{}\"]\n[read]{requests}", node.address);
    for (right, wrong, code, words) in [
        ("nil = [\"404\"]", "", 4, "add `nil = [\"404\"]` to `[read]`"),
        ("nil = [\"404\"]", "nil = []", 0, "in `nil` unless errors look the same: 404"),
        ("[\"409\"]", "[]\nok = [\"2xx\", \"409\"]", 4, "responses that mean a mismatch"),
        ("{key}", "{kye}", 2, "mine.toml, line 3: unknown placeholder {kye}; known: {key}"),
        ("[cas]", "[swap]", 2, "unknown field `swap`"),
    ] {
        assert!(good.contains(right), "{good}");
        dir.write("mine.toml", good.replacen(right, wrong, 1));
        let run = dir.rashomon(&["test", "-v", "--store", "mine.toml", "--time-limit", "1s"]);
        assert_eq!(run.code(), Some(code), "{wrong}\n{}", run.full_output());
        let message = if code == 0 { &run.stdout } else { &run.stderr };
        assert!(message.contains(words), "{wrong}\n{}", run.full_output());
    }
}

/// The run gives up on a server that accepts connections but never responds.
#[test]
#[ignore = "slow tier"]
fn an_unresponsive_node_does_not_hang_the_run() {
    let dir = with_guide_files(TestDir::new());
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let nodes = format!("nodes = [\"{}\"]\n", silent.local_addr().expect("a local address"));
    let requests =
        read(&dir, "store.toml").split_once("[read]").expect("a [read] table").1.to_owned();
    let leader = "[leader]\nrequest = \"GET /leader\"\nis = \"2xx\"\n";
    for leader in ["", leader] {
        dir.write("mine.toml", format!("{nodes}{leader}[read]{requests}"));
        let run = dir.rashomon(&["test", "--store", "mine.toml", "--time-limit", "1s"]);
        assert_eq!(run.code(), Some(4), "{}", run.full_output());
        assert!(run.stderr.contains("no read succeeds: timeout"), "{}", run.full_output());
    }
}

#[test]
fn init_never_overwrites_and_invalid_store_arguments_are_rejected() {
    let dir = with_guide_files(TestDir::new());
    for (file, words) in [
        ("store.toml", "cannot write store.toml"),
        ("client.rb", "unknown template client.rb; the templates are"),
    ] {
        let init = dir.rashomon(&["init", file]);
        assert_eq!(init.code(), Some(2), "{}", init.full_output());
        assert!(init.stderr.contains(words), "{}", init.full_output());
    }
    let missing = dir.rashomon(&["test", "--store", "missing.toml"]);
    assert_eq!(missing.code(), Some(2), "{}", missing.full_output());
    assert!(missing.stderr.contains("`rashomon init store.toml` writes one"));
    let raft = dir.rashomon(&["test", "--client", "./client.py"]);
    assert_eq!(raft.code(), Some(2), "{}", raft.full_output());
    assert!(raft.stderr.contains("raft has a built-in client"), "{}", raft.full_output());
}

#[test]
fn the_guide_shows_the_files_that_init_writes() {
    let guide = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/your-store.md");
    let guide = fs::read_to_string(guide).expect("the guide exists");
    let dir = with_guide_files(TestDir::new());
    for name in ["store.toml", "client.py"] {
        assert!(
            guide.contains(read(&dir, name).trim()),
            "docs/your-store.md shows a different {name}"
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn the_client_can_be_given_on_the_command_line_instead() {
    let Some(dir) = TestDir::with(&[Need::Python]).map(with_guide_files) else { return };
    let python = dir.python();
    let node = Node::start(&dir, &python);
    dir.write("mine.toml", format!("nodes = [\"{}\"]\n", node.address));
    let common = ["test", "--store", "mine.toml", "--concurrency", "2", "--time-limit", "1s"];
    let run = dir.rashomon(&common);
    assert_eq!(run.code(), Some(2), "{}", run.full_output());
    assert!(run.stderr.contains("or define the read request"), "{}", run.full_output());
    let client = format!("{python} client.py {{address}}");
    let run = dir.rashomon(&[&common[..], &["--client", &client]].concat());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
}

#[test]
fn init_writes_a_store_file_for_a_compose_file() {
    let dir = TestDir::new();
    dir.write("compose.yaml", "services: {db: {image: etcd, scale: 3, cpus: 2}}");
    std::fs::create_dir(dir.path().join("tests")).unwrap();
    for (name, compose) in [(None, "compose.yaml"), (Some("tests/db.toml"), "../compose.yaml")] {
        let arguments = Vec::from_iter(["init", "--from", "compose.yaml"].into_iter().chain(name));
        let init = dir.rashomon(&arguments);
        assert_eq!(init.code(), Some(0), "{}", init.full_output());
        assert!(init.full_output().contains("no effect here: cpus"));
        let name = name.unwrap_or("store.toml");
        let text = std::fs::read_to_string(dir.path().join(name)).unwrap();
        assert!(text.contains(&format!("compose = {compose:?}\n")), "{text}");
        assert!(text.contains("port = 2379\n"), "{text}");

        let edited = dir.write(name, "edited");
        assert_eq!(dir.rashomon(&arguments).code(), Some(2));
        assert_eq!(std::fs::read_to_string(edited).unwrap(), "edited");
    }
}
