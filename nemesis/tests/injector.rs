//! Tests of `NodeProcess` and `Injector`: injecting and healing faults on real processes, and
//! cleaning up.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rashomon_nemesis::internal::inject::injector::outcome::Outcome;
use rashomon_nemesis::internal::inject::injector::{InjectError, Injector};
use rashomon_nemesis::internal::inject::link::Links;
use rashomon_nemesis::internal::inject::processes::process::{Launch, NodeProcess, ProcessError};
use rashomon_nemesis::internal::language::action::Resolved;
use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::{Action, FileFault, Grudge, LinkFault, Node, Schedule, Shutdown};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

const DEADLINE: Duration = Duration::from_secs(20);
/// Grace period for children that exit voluntarily. It is never reached.
const GRACE: Duration = Duration::from_secs(20);

/// A child that prints `started` and exits when its standard input is closed.
const EXITS_ON_EOF: &str = "echo started; exec cat";
/// A child that keeps running when its standard input is closed.
const IGNORES_EOF: &str = "echo started; exec sleep 600";

fn launch(directory: &TempDir, node: Node, script: &str) -> Launch {
    Launch {
        program: "/bin/sh".into(),
        args: vec!["-c".into(), script.into()],
        data: directory.path().join(format!("{node}.data")),
        log: directory.path().join(format!("{node}.log")),
    }
}

fn start(directory: &TempDir, node: Node, script: &str) -> NodeProcess {
    NodeProcess::start(node, launch(directory, node, script)).expect("a shell")
}

async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(DEADLINE, waiting)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for {what}"));
}

/// Returns the number of starts recorded in a node's log.
fn starts(directory: &Path, node: Node) -> usize {
    let log = std::fs::read_to_string(directory.join(format!("{node}.log"))).unwrap_or_default();
    log.matches("started").count()
}

fn is_alive(pid: u32) -> bool {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", &format!("kill -0 {pid}")]).stderr(Stdio::null());
    command.status().expect("a shell").success()
}

#[tokio::test]
async fn a_process_can_be_killed_and_restarted() {
    let directory = TempDir::new().expect("create a temporary directory");
    let mut process = start(&directory, Node(1), EXITS_ON_EOF);
    let pid = process.pid().expect("the process is running");
    until("start", || starts(directory.path(), Node(1)) == 1).await;
    assert_eq!(process.exited().expect("query the process status"), None);

    let status = process.kill().await.expect("killed");
    assert_eq!(status.signal(), Some(9));
    assert!(!is_alive(pid), "a killed process was not reaped");
    assert_eq!(process.pid(), None);
    // Killing an exited process has no effect.
    assert_eq!(process.kill().await.expect("already dead"), status);
    assert_eq!(process.exited().expect("query the process status"), Some(status));

    process.restart().await.expect("restarted");
    until("second start in the same log", || starts(directory.path(), Node(1)) == 2).await;
    assert_ne!(process.pid().expect("the process is running"), pid);
    // Restarting a running process kills it first.
    let second = process.pid().expect("the process is running");
    process.restart().await.expect("restarted");
    assert!(!is_alive(second));
    assert!(process.stop(GRACE).await.expect("stopped").success());
}

#[tokio::test]
async fn stop_closes_stdin_and_kills_after_the_grace_period() {
    let directory = TempDir::new().expect("create a temporary directory");
    let mut cooperative = start(&directory, Node(1), EXITS_ON_EOF);
    assert!(cooperative.stop(GRACE).await.expect("stopped").success());
    let mut stubborn = start(&directory, Node(2), IGNORES_EOF);
    let pid = stubborn.pid().expect("the process is running");
    let status = stubborn.stop(Duration::from_millis(50)).await.expect("stopped");
    assert_eq!(status.signal(), Some(9));
    assert!(!is_alive(pid));
}

#[tokio::test]
async fn waiting_does_not_close_stdin() {
    let directory = TempDir::new().expect("create a temporary directory");
    let mut process = start(&directory, Node(1), EXITS_ON_EOF);
    let waited = tokio::time::timeout(Duration::from_millis(200), process.wait()).await;
    assert!(waited.is_err(), "waiting for a process ended it");
    assert!(process.stop(GRACE).await.expect("stopped").success());
}

#[tokio::test]
async fn dropping_the_injector_kills_its_processes() {
    let directory = TempDir::new().expect("create a temporary directory");
    let processes =
        [(Node(1), EXITS_ON_EOF), (Node(2), IGNORES_EOF)].map(|(n, s)| start(&directory, n, s));
    let pids = processes.each_ref().map(|process| process.pid().expect("the process is running"));
    let links = Links::open([Node(1), Node(2)]).await.expect("ports");
    drop(Injector::new(links, processes));
    until("end of dropped processes", || !pids.iter().any(|pid| is_alive(*pid))).await;
}

#[tokio::test]
async fn errors_name_the_node_and_the_file() {
    let directory = TempDir::new().expect("create a temporary directory");
    let program = directory.path().join("no-such-program");
    let missing = Launch { program, ..launch(&directory, Node(1), "") };
    let error = NodeProcess::start(Node(1), missing).expect_err("nothing to run");
    assert!(matches!(error, ProcessError::Start { .. }));
    let text = error.to_string();
    assert!(text.starts_with("n1: cannot start ") && text.contains("no-such-program"), "{text}");

    let log = directory.path().join("no-such-folder/log");
    let unlogged = Launch { log, ..launch(&directory, Node(2), EXITS_ON_EOF) };
    let error = NodeProcess::start(Node(2), unlogged).expect_err("nowhere to log");
    let text = error.to_string();
    assert!(text.starts_with("n2: cannot open its log ") && text.contains("no-such-folder"));
}

async fn injector(directory: &TempDir, size: u16) -> Injector {
    let links = Links::open(Node::first(size)).await.expect("ports");
    let processes: Vec<_> =
        Node::first(size).map(|node| start(directory, node, EXITS_ON_EOF)).collect();
    Injector::new(links, processes)
}

fn resolve(injector: &Injector, fault: &str, leader: Option<Node>) -> Resolved {
    let fault: Fault = fault.parse().expect("a fault");
    let mut rng = Schedule::default().rng(0);
    fault.resolve(&injector.cluster(leader), &mut rng).expect("every node exists")
}

/// Resolves `fault` without a known leader, and applies it.
async fn apply(injector: &mut Injector, fault: &str) -> Outcome {
    let resolved = resolve(injector, fault, None);
    injector.apply(&resolved.action).await.unwrap_or_else(|error| panic!("{fault}: {error}"))
}

#[tokio::test]
async fn kills_and_restarts_follow_the_faults() {
    let directory = TempDir::new().expect("create a temporary directory");
    let mut injector = injector(&directory, 3).await;
    until("starts", || Node::first(3).all(|node| starts(directory.path(), node) == 1)).await;

    let kill = resolve(&injector, "kill leader", Some(Node(2)));
    let outcome = injector.apply(&kill.action).await.expect("killed");
    assert_eq!(outcome.to_string(), "n2 killed");
    assert_eq!(injector.cluster(None).down, BTreeSet::from([Node(2)]));
    assert_eq!(injector.crashed().expect("query the process status"), []);

    // A node that is already down is not killed again, and one restart brings back both nodes.
    let kill = resolve(&injector, "kill n1, n2", None);
    assert_eq!(kill.action, Action::Shutdown(Shutdown::Kill, BTreeSet::from([Node(1)])));
    assert_eq!(injector.apply(&kill.action).await.expect("killed").ended, [Node(1)]);
    let restart = resolve(&injector, "restart", None);
    let outcome = injector.apply(&restart.action).await.expect("restarted");
    assert_eq!(outcome.restarted, [Node(1), Node(2)]);
    until("restarts", || Node::first(2).all(|node| starts(directory.path(), node) == 2)).await;
    assert_eq!(starts(directory.path(), Node(3)), 1);
    assert_eq!(injector.cluster(None).down, BTreeSet::new());

    let error = injector
        .apply(&Action::Shutdown(Shutdown::Kill, [Node(9)].into()))
        .await
        .expect_err("no n9");
    assert!(matches!(error, InjectError::Unknown(Node(9))));
    assert!(injector.stop(GRACE).await.is_empty());
}

#[tokio::test]
async fn a_crash_is_distinguished_from_a_kill() {
    let directory = TempDir::new().expect("create a temporary directory");
    let links = Links::open([Node(1), Node(2)]).await.expect("ports");
    let crashing = start(&directory, Node(1), "exit 3");
    let mut injector = Injector::new(links, [crashing, start(&directory, Node(2), EXITS_ON_EOF)]);
    until("crash", || !injector.crashed().expect("query the process status").is_empty()).await;
    let killed = injector
        .apply(&Action::Shutdown(Shutdown::Kill, [Node(1), Node(2)].into()))
        .await
        .expect("killed");
    assert_eq!(killed.ended, [Node(2)], "a crashed node is not reported as killed");
    let crashed = injector.crashed().expect("query the process status");
    assert_eq!(crashed.len(), 1);
    assert_eq!((crashed[0].0, crashed[0].1.code()), (Node(1), Some(3)));
    let (healed, errors) = injector.heal_all().await;
    assert!(errors.is_empty());
    assert_eq!(healed.restarted, [Node(2)], "healing does not restart a crashed node");
}

#[tokio::test]
async fn healing_undoes_all_faults_and_reports_affected_links() {
    let directory = TempDir::new().expect("create a temporary directory");
    let mut injector = injector(&directory, 3).await;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
    injector.links().set_upstream(Node(2), listener.local_addr().expect("an address"));
    let cut = resolve(&injector, "cut leader -> rest", Some(Node(1)));
    let outcome = injector.apply(&cut.action).await.expect("cut");
    assert_eq!(outcome.to_string(), "no messages from n1 to n2, n3");
    let hold = Action::Link(LinkFault::Hold, Grudge::from_iter([(Node(3), Node(1))]));
    injector.apply(&hold).await.expect("held");
    injector.apply(&resolve(&injector, "kill everyone", None).action).await.expect("killed");

    let (_, address) = injector.links().peers(Node(1)).next().expect("n1 -> n2");
    let mut lost = TcpStream::connect(address).await.expect("accepted");
    lost.write_all(b"lost").await.expect("write to a cut link");
    until("loss", || injector.links().impacts().iter().any(|impact| impact.bytes == 4)).await;

    let (healed, errors) = injector.heal_all().await;
    assert!(errors.is_empty());
    assert_eq!(healed.healed.len(), 3);
    assert_eq!(healed.affected_links(), 1);
    assert_eq!(healed.restarted, [Node(1), Node(2), Node(3)]);
    let expected = "network healed; 1 of 3 links had lost or delayed messages; \
                n1, n2, n3 restarted";
    assert_eq!(healed.to_string(), expected);
    assert_eq!(injector.cluster(None).down, BTreeSet::new());
    TcpStream::connect(address).await.expect("open");
    tokio::time::timeout(DEADLINE, listener.accept()).await.expect("in time").expect("healed");
    assert_eq!(injector.heal_all().await.0, Outcome::default(), "healing again has no effect");
    assert!(injector.stop(GRACE).await.is_empty());
}

/// Returns the state letter of a process, such as `S` for sleeping or `T` for stopped.
fn state(pid: u32) -> String {
    // Linux has `ps` only in an optional package.
    if cfg!(target_os = "linux") {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        return stat.rsplit_once(") ").map_or("", |(_, fields)| &fields[..1]).to_owned();
    }
    let command = Command::new("ps").args(["-o", "state=", "-p", &pid.to_string()]).output();
    String::from_utf8_lossy(&command.expect("run ps").stdout).trim().chars().take(1).collect()
}

#[tokio::test]
async fn pause_stops_a_process_and_resume_continues_it() {
    let directory = TempDir::new().expect("create a temporary directory");
    let mut injector = injector(&directory, 2).await;
    let pids: Vec<u32> =
        Node::first(2).map(|node| injector.pid(node).expect("the process is running")).collect();
    let outcome = apply(&mut injector, "pause n2").await;
    assert_eq!(outcome.ailing, [Node(2)]);
    assert_eq!(state(pids[1]), "T", "the process is stopped when the pause returns");
    assert_ne!(state(pids[0]), "T", "the other node is not paused");
    let outcome = apply(&mut injector, "resume").await;
    assert_eq!(outcome.cured.len(), 1, "{outcome}");
    until("the process to resume", || state(pids[1]) != "T").await;
    // Resuming is idempotent, and a paused process can be killed and restarted.
    assert!(apply(&mut injector, "resume").await.cured.is_empty());
    apply(&mut injector, "pause n2").await;
    assert_eq!(apply(&mut injector, "kill n2").await.ended, [Node(2)]);
    apply(&mut injector, "restart").await;
    let pid = injector.pid(Node(2)).expect("the process is running");
    assert_ne!(state(pid), "T");
    assert!(injector.stop(GRACE).await.is_empty());
}

/// Body of the next test's child process: many busy threads, which react to SIGSTOP one after
/// another.
#[cfg(target_os = "linux")]
fn spin_many_threads() {
    for _ in 0..64 {
        std::thread::spawn(|| {
            loop {
                std::hint::spin_loop();
            }
        });
    }
    println!("started");
    // Block until standard input is closed.
    let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn pause_returns_only_after_all_threads_have_stopped() {
    if std::env::var_os("BUSY").is_some() {
        return spin_many_threads();
    }
    let name = "injector::pause_returns_only_after_all_threads_have_stopped";
    let program = std::env::current_exe().expect("the path of the test binary");
    let script = format!("BUSY=1 exec {} --exact {name} --nocapture", program.display());
    let directory = TempDir::new().expect("create a temporary directory");
    let mut process = start(&directory, Node(1), &script);
    until("start", || starts(directory.path(), Node(1)) > 0).await;
    let pid =
        i32::try_from(process.pid().expect("the process is running")).expect("a valid process id");
    for _ in 0..10 {
        assert!(process.pause().await.expect("a signal can be sent"));
        let threads = procfs::process::Process::new(pid).and_then(|it| it.tasks());
        let threads: Vec<char> = threads
            .expect("read the thread list")
            .map(|task| task.and_then(|task| task.stat()).expect("read the thread list").state)
            .collect();
        assert!(threads.len() > 64 && threads.iter().all(|state| *state == 'T'), "{threads:?}");
        assert!(process.resume().expect("a signal can be sent"));
    }
    process.kill().await.expect("it can be killed");
}

/// Returns the CPU time that a process has used, in hundredths of a second.
#[cfg(target_os = "linux")]
fn cpu_time(pid: u32) -> u64 {
    let stat =
        std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process is running");
    let after_name = stat.rsplit(')').next().expect("a command name");
    let fields: Vec<&str> = after_name.split_whitespace().collect();
    fields[11].parse::<u64>().expect("user time") + fields[12].parse::<u64>().expect("system time")
}

#[cfg(target_os = "linux")]
#[tokio::test]
#[ignore = "gate"]
async fn a_throttled_node_gets_less_cpu_time_until_healed() {
    let directory = TempDir::new().expect("create a temporary directory");
    let links = Links::open(Node::first(2)).await.expect("links");
    let busy = "echo started; while :; do :; done";
    let nodes = Node::first(2).map(|node| start(&directory, node, busy));
    let mut injector = Injector::new(links, nodes);
    until("starts", || Node::first(2).all(|node| starts(directory.path(), node) == 1)).await;
    let pids = [1, 2].map(|node| injector.pid(Node(node)).expect("the process is running"));
    assert_eq!(apply(&mut injector, "slow-cpu n2 at 10%").await.ailing, [Node(2)]);
    let before = pids.map(cpu_time);
    // Wait for one second of CPU time on the unthrottled node, which is independent of machine
    // load.
    until("one second of CPU time", || cpu_time(pids[0]) >= before[0] + 100).await;
    let used = cpu_time(pids[1]) - before[1];
    assert!(used < 50, "the throttled node used {used} CPU ticks while the other used 100");
    // The throttle also applies after a restart.
    apply(&mut injector, "kill n2").await;
    apply(&mut injector, "restart").await;
    let pid = injector.pid(Node(2)).expect("the process is running");
    until("the process to be stopped", || state(pid) == "T").await;
    assert_eq!(apply(&mut injector, "resume").await.cured.len(), 1);
    let before = cpu_time(pid);
    until("work", || cpu_time(pid) >= before + 30).await;
    assert_ne!(state(pid), "T");
    assert!(injector.stop(Duration::from_millis(100)).await.is_empty());
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_that_runs_out_of_memory_is_restarted_when_healed() {
    let directory = TempDir::new().expect("create a temporary directory");
    let links = Links::open(Node::first(2)).await.expect("links");
    // The shell allocates the memory itself, so that the node's main process exits when memory runs
    // out, and not just a child.
    let more = "x".repeat(9999);
    let allocating = format!("echo started; while :; do x=${{x}}{more}; sleep .01; done");
    let mut injector =
        Injector::new(links, Node::first(2).map(|node| start(&directory, node, &allocating)));
    until("starts", || Node::first(2).all(|node| starts(directory.path(), node) == 1)).await;
    assert_eq!(apply(&mut injector, "squeeze n2").await.ailing, [Node(2)]);
    let mut crashed = Vec::new();
    until("the node to exit", || {
        crashed = injector.crashed().expect("query the process status");
        !crashed.is_empty()
    })
    .await;
    assert_eq!(crashed[0].0, Node(2));
    assert_eq!(apply(&mut injector, "resume").await.restarted, [Node(2)]);
    until("second start", || starts(directory.path(), Node(2)) == 2).await;
    assert!(
        injector.crashed().expect("query the process status").is_empty(),
        "both nodes are running"
    );
    assert_eq!(starts(directory.path(), Node(1)), 1);
    assert!(injector.stop(Duration::from_millis(100)).await.is_empty());
}

#[tokio::test]
async fn fault_commands_are_sent_to_nodes_and_resent_after_a_restart() {
    let directory = TempDir::new().expect("create a temporary directory");
    let mut injector = injector(&directory, 2).await;
    let commands = |node: u16| {
        let log = std::fs::read_to_string(directory.path().join(format!("n{node}.log")));
        log.unwrap_or_default().lines().map(str::to_owned).collect::<Vec<_>>()
    };
    for fault in
        ["clock-jump n1 by 3s", "clock-jump n1 by 2s", "clock-drift n1 at 150%", "stall n1 by 20ms"]
    {
        assert_eq!(apply(&mut injector, fault).await.ailing, [Node(1)], "{fault}");
    }
    let all =
        ["started", "clock-jump 3000000000", "clock-jump 2000000000", "rate 150", "stall 20000000"];
    until("all commands", || commands(1) == all).await;
    apply(&mut injector, "kill n1").await;
    assert!(
        apply(&mut injector, "clock-drift n1 at 50%").await.ailing.is_empty(),
        "the node is down"
    );
    apply(&mut injector, "restart").await;
    let again = ["started", "clock-jump 5000000000", "rate 150", "stall 20000000"];
    until("the reapplied faults", || commands(1).get(5..).is_some_and(|rest| rest == again)).await;
    let (outcome, errors) = injector.heal_all().await;
    assert!(errors.is_empty() && outcome.cured.len() == 2, "{outcome} {errors:?}");
    let healing = ["rate 100", "stall 0", "room"];
    until("the healing commands", || commands(1).get(9..).is_some_and(|rest| rest == healing))
        .await;
    assert_eq!(commands(2), ["started"], "n2 received no commands");
    assert!(injector.stop(GRACE).await.is_empty());
}

/// Waits until some node has crashed.
async fn wait_for_crash(injector: &mut Injector) {
    until("end", || !injector.crashed().expect("query the process status").is_empty()).await;
}

#[tokio::test]
async fn a_node_stopped_by_a_full_disk_is_restarted_when_healed() {
    let directory = TempDir::new().expect("create a temporary directory");
    let links = Links::open(Node::first(1)).await.expect("links");
    // The script exits on the `full-disk` command.
    let script = "echo started; while read line; do [ \"$line\" = full-disk ] && exit 1; done";
    let mut injector = Injector::new(links, [start(&directory, Node(1), script)]);
    until("start", || starts(directory.path(), Node(1)) == 1).await;
    apply(&mut injector, "full-disk n1").await;
    wait_for_crash(&mut injector).await;
    assert_eq!(apply(&mut injector, "clear").await.restarted, [Node(1)]);
    until("second start", || starts(directory.path(), Node(1)) == 2).await;
    assert!(injector.stop(GRACE).await.is_empty());
}

/// Models a node whose write fails on a full disk, but which exits only after the fault has been
/// healed.
#[tokio::test]
async fn a_node_that_exits_after_its_disk_is_healed_is_restarted_too() {
    let directory = TempDir::new().expect("create a temporary directory");
    let links = Links::open(Node::first(1)).await.expect("links");
    let may_end = directory.path().join("may-end");
    let script =
        format!("echo started; until [ -e {} ]; do sleep 0.02; done; exit 1", may_end.display());
    let mut injector = Injector::new(links, [start(&directory, Node(1), &script)]);
    until("start", || starts(directory.path(), Node(1)) == 1).await;
    apply(&mut injector, "full-disk n1").await;
    assert!(apply(&mut injector, "clear").await.restarted.is_empty(), "the node is still running");
    std::fs::write(&may_end, "").expect("a file");
    wait_for_crash(&mut injector).await;
    assert_eq!(apply(&mut injector, "clear").await.restarted, [Node(1)]);
}

#[tokio::test]
async fn power_loss_sends_the_command_and_stops_the_node() {
    let directory = TempDir::new().expect("create a temporary directory");
    let links = Links::open(Node::first(2)).await.expect("links");
    // n1 exits on the `power-loss` command, and n2 ignores it.
    let script = "echo started; while read line; do echo \"$line\"; \
                  case \"$line\" in power-loss*) exit 4;; esac; done";
    let processes = [start(&directory, Node(1), script), start(&directory, Node(2), IGNORES_EOF)];
    let mut injector = Injector::new(links, processes);
    until("start", || Node::first(2).all(|node| starts(directory.path(), node) == 1)).await;
    apply(&mut injector, "pause n1").await;
    let outcome = apply(&mut injector, "power-loss n1, n2").await;
    assert_eq!(outcome.ended, [Node(1), Node(2)]);
    let log = std::fs::read_to_string(directory.path().join("n1.log")).expect("a log");
    assert!(log.lines().any(|line| line.starts_with("power-loss ")), "{log}");
    assert_eq!(injector.cluster(None).down, [Node(1), Node(2)].into());
    assert_eq!(apply(&mut injector, "restart").await.restarted, [Node(1), Node(2)]);
    assert!(injector.stop(Duration::from_millis(100)).await.is_empty());
}

#[tokio::test]
async fn file_faults_affect_only_stopped_nodes() {
    let directory = TempDir::new().expect("create a temporary directory");
    let mut injector = injector(&directory, 2).await;
    for node in ["n1", "n2"] {
        let data = directory.path().join(format!("{node}.data"));
        std::fs::create_dir(&data).expect("create the directory");
        std::fs::write(data.join("file"), "something").expect("write the file");
    }
    let read = |node: &str| {
        std::fs::read_to_string(directory.path().join(format!("{node}.data/file"))).expect("a file")
    };
    apply(&mut injector, "kill n2").await;
    let both: BTreeSet<Node> = [Node(1), Node(2)].into();
    for file_fault in [FileFault::Save, FileFault::Truncate] {
        let outcome =
            injector.apply(&Action::File(file_fault, both.clone())).await.expect("apply the fault");
        assert_eq!(outcome.damaged.len(), 1, "{outcome}");
        assert_eq!(outcome.damaged[0].0, Node(2));
    }
    assert_eq!(read("n1"), "something");
    assert!("something".starts_with(&read("n2")) && read("n2") != "something");
    assert!(injector.is_corrupted(Node(2)) && !injector.is_corrupted(Node(1)));
    apply(&mut injector, "rollback n2").await;
    assert_eq!(read("n2"), "something");
    assert!(!injector.is_corrupted(Node(2)));
    assert!(injector.stop(GRACE).await.is_empty());
}

/// Checks the description of every action that the injector supports, and of healing it. `_`
/// matches a number.
#[tokio::test]
async fn every_action_and_its_healing_has_a_description() {
    let directory = TempDir::new().expect("create a temporary directory");
    let links = Links::open(Node::first(2)).await.expect("links");
    // The script exits on the `power-loss` command, like a built-in node.
    let script =
        "echo started; while read line; do case \"$line\" in power-loss*) exit;; esac; done";
    let mut injector =
        Injector::new(links, Node::first(2).map(|node| start(&directory, node, script)));
    let data = directory.path().join("n2.data");
    std::fs::create_dir(&data).expect("create the directory");
    std::fs::write(data.join("file"), "something").expect("write the file");
    let healed = "network healed; no link had lost or delayed messages";
    let clock = "n2: clock runs at normal speed";
    let mut actions = vec![
        ("cut n1 | n2", "no messages between n1 and n2", "heal", healed),
        ("hold n1 | n2", "messages held between n1 and n2", "heal", healed),
        ("slow n1 | n2 by 1s", "messages take 1s longer between n1 and n2", "heal", healed),
        ("lose n1 | n2 at 9%", "9% of messages lost between n1 and n2", "heal", healed),
        ("limit n1 | n2 to 1kB/s", "no more than 1kB/s between n1 and n2", "heal", healed),
        ("reset n1 | n2", "the next message breaks off between n1 and n2", "heal", healed),
        ("half-open n1 | n2", "open connections lead nowhere between n1 and n2", "heal", healed),
        ("kill n2", "n2 killed", "restart", "n2 restarted"),
        ("stop n2", "n2 stopped", "restart", "n2 restarted"),
        ("power-loss n2", "n2 lost power", "restart", "n2 restarted"),
        ("pause n2", "n2 paused", "resume", "n2: was paused for _._ s"),
        (
            "slow-cpu n2 at 50%",
            "n2 limited to 50% of a processor's time",
            "resume",
            "n2: CPU and memory limits removed",
        ),
        ("clock-drift n2 at 50%", "clock of n2 runs at 50% speed", "steady", clock),
        (
            "clock-strobe n2 every 1s",
            "clock of n2 runs too fast and too slow in turns of 1s",
            "steady",
            clock,
        ),
        (
            "clock-jump n2 by 3s",
            "clock of n2 jumps ahead by 3s",
            "steady",
            "n2: clock runs at normal speed, 3s ahead",
        ),
        (
            "stall n2 by 1s",
            "disk of n2 takes 1s longer to sync",
            "clear",
            "n2: disk works normally",
        ),
        ("full-disk n2", "disk of n2 is full", "clear", "n2: disk works normally"),
        ("fsync-failure n2", "disk of n2 fails to sync", "clear", "n2: disk works normally"),
        // The node is running, so its files are not touched.
        (
            "flip n2",
            "the fault found no stopped node with a file to act on",
            "heal",
            "there was no link fault to heal",
        ),
        ("kill n2", "n2 killed", "kill n2", "none of these nodes was running"),
        ("save n2", "n2: 1 file saved", "rollback n2", "n2: 1 file put back"),
        ("flip n2", "n2: bit _ of byte _ of file", "truncate n2", "n2: _ of _ bytes of file left"),
        ("restart", "n2 restarted", "restart", "there was no stopped node to restart"),
        (
            "steady",
            "there was no clock fault to heal",
            "clear",
            "no disk was slow, full or failing",
        ),
    ];
    if cfg!(target_os = "linux") {
        // The limit would kill a process that is still loading, as n2 is after its restart.
        until("n1 to start", || starts(directory.path(), Node(1)) == 1).await;
        let memory = (
            "squeeze n1",
            "n1 cannot allocate more memory",
            "resume",
            "n1: CPU and memory limits removed",
        );
        actions.push(memory);
    }
    let mut names = BTreeSet::new();
    for (inject, expected, undo, expected_after) in actions {
        for (fault, expected) in [(inject, expected), (undo, expected_after)] {
            let action: Fault = fault.parse().expect("a fault");
            names.insert(action.verb());
            // Use explicit nodes as written, without resolving them against the current state.
            let action = match fault.contains(' ') {
                true => fault.parse().expect("a fault with explicit nodes"),
                false => resolve(&injector, fault, None).action,
            };
            let outcome = injector.apply(&action).await.unwrap_or_else(|e| panic!("{fault}: {e}"));
            let text = outcome.to_string();
            let mut words = expected.split('_');
            let mut rest = words.next().and_then(|first| text.strip_prefix(first));
            for word in words {
                let number =
                    |rest: &str| rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
                rest = rest.and_then(|rest| rest[rest.len() - number(rest)..].strip_prefix(word));
            }
            assert_eq!(rest, Some(""), "{fault}: {text:?} is not {expected:?}");
        }
    }
    assert_eq!(names.len(), 27 + usize::from(cfg!(target_os = "linux")), "{names:?}");
    assert!(injector.stop(GRACE).await.is_empty());
}
