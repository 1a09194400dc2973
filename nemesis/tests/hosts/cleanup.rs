//! Tests that nothing is left behind when hosts are dropped or their harness is killed.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rashomon_nemesis::internal::inject::hosts::sandbox::sandbox;
use rashomon_nemesis::internal::inject::hosts::{self, Hosts, HostsError};
use rashomon_nemesis::internal::inject::injector::Injector;
use rashomon_nemesis::internal::inject::processes::process::{Launch, NodeProcess};
use rashomon_nemesis::{Action, Node};
use rashomon_prerequisite::{Need, has};

use crate::support::{
    INSIDE, arguments, as_nobody, combined_output, copy_test_binary, inside, mark,
    marked_processes, rerun, run, sandboxed,
};

/// Timeout for processes to exit. Only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Starts two hosts, each with a process that would outlive the harness, and injects every kind of
/// link fault and a pause.
async fn faulty_cluster(directory: &Path) -> Injector<Hosts> {
    let hosts = Hosts::open([Node(1), Node(2)]).await.expect("two hosts");
    let processes: Vec<NodeProcess> = Node::first(2)
        .map(|node| {
            let log = directory.join(format!("{node}.log"));
            let data = directory.join(format!("{node}.data"));
            let launch = Launch { program: "sleep".into(), args: vec!["600".into()], data, log };
            let launch = hosts.launch(node, launch).expect("the node has a host");
            NodeProcess::start(node, launch).expect("spawn the process")
        })
        .collect();
    let mut injector = Injector::new(hosts, processes);
    for line in [
        "cut n1 -> n2",
        "slow n1 | n2 by 1s",
        "hold n254 -> n1",
        "lose n2 -> n1 at 50%",
        "limit n2 -> n1 to 1kB/s",
        "reset n1 | n2",
        "half-open n1 | n2",
        "pause n2",
    ] {
        let action: Action = line.parse().expect("a valid action");
        injector.apply(&action).await.expect(line);
    }
    injector
}

/// Lists the interfaces of the current network namespace, and all named namespaces.
fn network_state() -> BTreeMap<&'static str, Vec<String>> {
    let links = Command::new("ip").args(["-o", "link"]).output().expect("run ip");
    let name = |line: &str| line.split_whitespace().nth(1).unwrap_or_default().to_owned();
    let links = String::from_utf8_lossy(&links.stdout).lines().map(name).collect();
    let names = fs::read_dir("/run/netns").into_iter().flatten();
    let names = names.map(|entry| entry.expect("read").file_name().to_string_lossy().into_owned());
    BTreeMap::from([("links", links), ("names", names.collect())])
}

/// Waits until a process is gone or is a zombie.
fn wait_for_exit(pid: u32) {
    let start = Instant::now();
    let gone = || {
        let status = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        status.rsplit(')').next().is_none_or(|rest| rest.is_empty() || rest.starts_with(" Z"))
    };
    while !gone() {
        assert!(start.elapsed() < TIMEOUT, "process {pid} is still running");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Runs as root without a sandbox, so namespace names are machine-wide. Only the network namespace
/// is unshared, to leave the machine's interfaces untouched.
#[test]
fn root_needs_no_sandbox_and_leaves_nothing() {
    let name = "cleanup::root_needs_no_sandbox_and_leaves_nothing";
    if inside(name) {
        return run(check_cleanup());
    }
    if !has(&[Need::Sandbox, Need::Root]) {
        return;
    }
    let mut unshared = Command::new("unshare");
    unshared.arg("--net").arg(std::env::current_exe().expect("the path of the test binary"));
    let mark = mark(name);
    let output = rerun(name, &mark, unshared);
    assert!(
        output.status.success(),
        "{name}, inside: {}\n{}",
        output.status,
        combined_output(&output)
    );
    assert_eq!(marked_processes(&mark), Vec::<u32>::new(), "processes are still running");
}

async fn check_cleanup() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let before = network_state();
    let assert_removed = |name: &str| {
        let after = network_state();
        let named = |entry: &&String| entry.starts_with(name) && !before["names"].contains(entry);
        assert_eq!(after["links"], before["links"]);
        assert_eq!(after["names"].iter().find(named), None, "{name} is still there");
    };
    // Case 1: the injector is stopped gracefully.
    let injector = faulty_cluster(directory.path()).await;
    let name = injector.hosts().name();
    let pids = Node::first(2)
        .map(|node| injector.pid(node).expect("the process is running"))
        .collect::<Vec<u32>>();
    assert_ne!(network_state()["links"], before["links"]);
    let errors = injector.stop(Duration::from_secs(20)).await;
    assert!(errors.is_empty(), "{errors:?}");
    pids.iter().for_each(|pid| wait_for_exit(*pid));
    assert_removed(&name);
    // Case 2: the injector is dropped during a panic.
    let injector = faulty_cluster(directory.path()).await;
    let name = injector.hosts().name();
    let panicked = catch_unwind(AssertUnwindSafe(move || {
        let _injector = injector;
        panic!("on purpose");
    }));
    assert!(panicked.is_err());
    assert_removed(&name);
    // Case 3: the injector is leaked, and `hosts::remove` removes its hosts by name.
    let injector = faulty_cluster(directory.path()).await;
    let name = injector.hosts().name();
    let pids = Node::first(2)
        .map(|node| injector.pid(node).expect("the process is running"))
        .collect::<Vec<u32>>();
    std::mem::forget(injector);
    hosts::remove(&name).expect("removed");
    pids.iter().for_each(|pid| wait_for_exit(*pid));
    assert_removed(&name);
    hosts::remove(&name).expect("removing twice is not an error");
    for invalid in ["", "rashomon", "rashomon-1", "rashomon01", "rashomon256", "eth0"] {
        let error = hosts::remove(invalid).expect_err(invalid);
        assert!(matches!(error, HostsError::NotOurs(_)), "{error}");
    }
}

#[test]
fn killing_the_harness_destroys_its_sandbox() {
    let name = "cleanup::killing_the_harness_destroys_its_sandbox";
    if inside(name) {
        return run(async {
            let _injector = faulty_cluster(Path::new("/run")).await;
            println!("\nready");
            std::future::pending::<()>().await;
        });
    }
    if !has(&[Need::Sandbox]) {
        return;
    }
    let (mark, directory) =
        (mark(name), tempfile::tempdir().expect("create a temporary directory"));
    let mut command = as_nobody(&sandbox(&copy_test_binary(directory.path())).expect("a sandbox"));
    command.args(arguments(name)).env(INSIDE, &mark).stdout(Stdio::piped());
    let mut harness = command.spawn().expect("spawn the process");
    let mut lines = BufReader::new(harness.stdout.take().expect("piped")).lines();
    let ready = lines.any(|line| line.is_ok_and(|line| line == "ready"));
    let before = marked_processes(&mark).len();
    // SIGKILL leaves the harness no chance to clean up.
    harness.kill().expect("killed");
    harness.wait().expect("ended");
    assert!(ready, "the harness never became ready");
    assert!(
        before >= 4,
        "expected the sandbox, the harness and two nodes, found {before} processes"
    );
    let start = Instant::now();
    while !marked_processes(&mark).is_empty() {
        assert!(
            start.elapsed() < TIMEOUT,
            "processes are still running: {:?}",
            marked_processes(&mark)
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The children of a killed database are reparented to the sandbox's PID 1. Unless it reaps them, a
/// run of days exhausts the process ids.
#[test]
fn zombies_do_not_pile_up() {
    if !has(&[Need::Sandbox]) {
        return;
    }
    // The main process executes `sleep`, which never reaps children.
    let orphans = "(for _ in 1 2 3; do (sleep 0.01 &); done; sleep 0.5; cat /proc/[0-9]*/stat) & exec sleep 1";
    let mut command = as_nobody(&sandbox(Path::new("/bin/sh")).expect("a sandbox"));
    let output = command.args(["-c", orphans]).output().expect("the process is running");
    let processes = String::from_utf8_lossy(&output.stdout);
    assert!(processes.lines().count() >= 2, "{}", combined_output(&output));
    let zombies: Vec<&str> = processes.lines().filter(|line| line.contains(") Z ")).collect();
    assert_eq!(zombies, Vec::<&str>::new());
}

#[test]
fn a_late_connection_to_a_removed_host_does_not_fail_at_once() {
    let test = "cleanup::a_late_connection_to_a_removed_host_does_not_fail_at_once";
    sandboxed(test, &[], || async {
        let hosts = Hosts::open(Node::first(1)).await.expect("a host");
        let address = (hosts.address(Node(1)), 2181).into();
        drop(hosts);
        let result = std::net::TcpStream::connect_timeout(&address, Duration::from_millis(50));
        assert_eq!(result.unwrap_err().kind(), std::io::ErrorKind::TimedOut);
    });
}
