//! Tests that nothing is left behind after a harness exits normally, or is killed and then cleaned
//! up by `heal`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::disk::fsync_faults::{FsyncFault, FsyncInjector};
use rashomon_nemesis::internal::inject::disk::volume::Volume;
use rashomon_nemesis::internal::inject::heal::heal;
use rashomon_nemesis::internal::inject::hosts::Hosts;
use rashomon_nemesis::internal::inject::processes::process::{Launch, NodeProcess};
use rashomon_nemesis::internal::os::journal::{CleanupJournal, MARK};
use rashomon_prerequisite::{Need, has, leaked_loop_devices};

/// Environment variable that makes this test binary act as a harness to be killed. Its value is the
/// harness's directory.
const HARNESS: &str = "RASHOMON_TEST_HARNESS_IN";

/// A server that has a child, and that survives both a closed standard input and the death of its
/// parent.
const DAEMON: &str = "trap '' HUP; sleep 600 & echo started; exec sleep 600";
/// A server that appends to a file forever.
const WRITER: &str = "while :; do echo line >> \"$0\"; done";

/// What the tests need to also create a disk, a network and a tracer.
const PRIVILEGED: [Need; 3] = [Need::Disks, Need::Sandbox, Need::Program("strace")];

fn is_privileged() -> bool {
    PRIVILEGED.iter().all(|need| need.probe().is_some())
}

/// One of each kind of resource that a harness can own.
struct Resources {
    nodes: Vec<NodeProcess>,
    fsyncs: Option<FsyncInjector>,
    volume: Option<Volume>,
    hosts: Option<Hosts>,
}

async fn acquire_resources(directory: &Path) -> Resources {
    let journal =
        CleanupJournal::begin(&directory.join("leases.jsonl")).expect("write the journal");
    let launch = |node: Node, script: &str, argument: &Path| Launch {
        program: "/bin/sh".into(),
        args: vec!["-c".into(), script.into(), argument.into()],
        data: directory.to_owned(),
        log: directory.join(format!("{node}.log")),
    };
    let start = |number: u16, script: &str, argument: &Path| {
        let node = Node(number);
        NodeProcess::start_with_journal(node, launch(node, script, argument), &journal)
            .expect("a shell")
    };
    let mut nodes = vec![start(1, DAEMON, directory), start(2, DAEMON, directory)];
    for node in &nodes {
        let log = directory.join(format!("{}.log", node.node()));
        until(|| fs::read_to_string(&log).is_ok_and(|log| log.contains("started")));
    }
    if !is_privileged() {
        return Resources { nodes, fsyncs: None, volume: None, hosts: None };
    }
    let (at, image) = (directory.join("disk"), directory.join("disk.img"));
    let mut volume =
        Volume::create(&at, &image, 32 << 20, &journal).expect("the operation succeeds as root");
    nodes.push(start(3, WRITER, &at.join("file")));
    until(|| at.join("file").exists());
    let pid = nodes[0].pid().expect("the process is running");
    let late = FsyncFault::Late(Duration::from_secs(1));
    let fsyncs = Some(FsyncInjector::attach(pid, late, &journal).expect("attach strace"));
    volume.freeze().expect("the operation succeeds as root");
    let hosts = Hosts::open_with_journal(Node::first(2), &journal).await;
    let hosts = Some(hosts.expect("the operation succeeds as root"));
    Resources { nodes, fsyncs, volume: Some(volume), hosts }
}

fn until(holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(60), "timed out");
        thread::sleep(Duration::from_millis(10));
    }
}

/// Lists the resources that refer to `directory`: processes (by command line or environment) and
/// mounts.
fn processes_and_mounts(directory: &Path) -> Vec<String> {
    let name = directory.to_str().expect("a UTF-8 path");
    let mut found = Vec::new();
    for process in procfs::process::all_processes().expect("read /proc").flatten() {
        let command_line = process.cmdline().unwrap_or_default().join(" ");
        let environment = process.environ().unwrap_or_default();
        let marked = environment.get(std::ffi::OsStr::new(MARK));
        let marked = marked.is_some_and(|path| path.to_string_lossy().contains(name));
        let is_alive = process.stat().is_ok_and(|stat| !"ZX".contains(stat.state));
        if is_alive && (command_line.contains(name) || marked) {
            found.push(format!("{} {command_line}", process.pid));
        }
    }
    let mounts = procfs::process::Process::myself().and_then(|this| this.mountinfo());
    let mounts =
        mounts.into_iter().flatten().filter(|mount| mount.mount_point.starts_with(directory));
    found.extend(mounts.map(|mount| mount.mount_point.display().to_string()));
    found
}

/// Lists the resources in `directory` that remain after a clean-up.
fn leftovers(directory: &Path) -> Vec<String> {
    [processes_and_mounts(directory), leaked_loop_devices(directory)].concat()
}

/// As a child harness, acquires every resource and waits to be killed. Otherwise, checks that a
/// normal shutdown releases them all.
#[tokio::test]
async fn a_normal_shutdown_releases_all_resources() {
    if let Some(directory) = std::env::var_os(HARNESS) {
        let resources = acquire_resources(Path::new(&directory)).await;
        let hosts = resources.hosts.as_ref().map_or("none".into(), Hosts::name);
        println!("holds hosts {hosts} end");
        std::future::pending::<()>().await;
    }
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let root = fs::canonicalize(directory.path()).expect("resolve the directory");
    let Resources { nodes, fsyncs, mut volume, hosts } = acquire_resources(&root).await;
    assert_eq!(hosts.is_some(), has(&PRIVILEGED));
    drop(hosts);
    let before = processes_and_mounts(&root);
    assert!(before.len() >= nodes.len(), "{before:?}");
    drop(fsyncs);
    if let Some(volume) = &mut volume {
        volume.thaw().expect("the operation succeeds as root");
    }
    for mut node in nodes {
        node.kill().await.expect("kill the node");
    }
    drop(volume);
    // A server's children are orphaned, and can be found by the marker in their environment.
    let orphans = leftovers(&root);
    assert!(orphans.iter().all(|what| what.ends_with("sleep 600")), "{orphans:?}");
    assert!(!root.join("leases.jsonl").exists(), "all journal entries were released");
    for orphan in orphans {
        let pid = orphan.split(' ').next().expect("a number");
        assert!(rashomon_prerequisite::kill().args(["-9", pid]).status().expect("kill").success());
    }
}

/// A child harness that is killed when dropped.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Calls `heal` when dropped, so that a failed test cleans up too.
struct HealOnDrop<'a>(&'a Path);

impl Drop for HealOnDrop<'_> {
    fn drop(&mut self) {
        let _ = heal(self.0);
    }
}

/// Starts a child harness that acquires every kind of resource under `root`.
fn start_harness(root: &Path) -> KillOnDrop {
    let program = std::env::current_exe().expect("the path of the test binary");
    let this = ["--exact", "cleanup::a_normal_shutdown_releases_all_resources", "--nocapture"];
    let mut command = Command::new(program);
    command.args(this).env(HARNESS, root).stdin(Stdio::null()).stdout(Stdio::piped());
    command.stderr(Stdio::null());
    KillOnDrop(command.spawn().expect("spawn the process"))
}

/// The kill may come just before or just after a resource is created.
#[test]
#[ignore = "gate"]
fn heal_cleans_up_after_a_kill_at_any_time() {
    let mut rng = ChaCha8Rng::seed_from_u64(7);
    let mut written = 0;
    for _ in 0..8 {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let root = fs::canonicalize(directory.path()).expect("resolve the directory");
        let file = root.join("leases.jsonl");
        let _heal_on_drop = HealOnDrop(&file);
        let harness = start_harness(&root);
        // Kill the harness shortly after the journal reaches a random number of lines.
        let lines = rng.random_range(0..=if has(&PRIVILEGED) { 6 } else { 3 });
        let text = || fs::read_to_string(&file).unwrap_or_default();
        until(|| text().lines().count() >= lines);
        let after = Duration::from_millis(rng.random_range(0..60));
        thread::sleep(after);
        drop(harness);
        let journal = text();
        written += journal.matches("took").count();
        let actions = heal(&file).expect("clean up");
        // A tool that the harness had just started may still be exiting.
        let began = std::time::Instant::now();
        while !processes_and_mounts(&root).is_empty() && began.elapsed() < Duration::from_secs(5) {
            thread::sleep(Duration::from_millis(10));
        }
        assert_eq!(leftovers(&root), [""; 0], "{after:?} {actions:#?}\n{journal}");
    }
    assert!(written > 4, "too few resources were acquired: {written}");
}

#[test]
fn heal_removes_every_resource_of_a_killed_harness() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let root = fs::canonicalize(directory.path()).expect("resolve the directory");
    let mut harness = start_harness(&root);
    let stdout = BufReader::new(harness.0.stdout.take().expect("the stream is piped")).lines();
    let holds = stdout.map_while(Result::ok).find(|line| line.contains("holds "));
    let file = root.join("leases.jsonl");
    // The directory cannot be removed while its volume is frozen.
    let _heal_on_drop = HealOnDrop(&file);
    let journal = fs::read_to_string(&file).unwrap_or_default();
    drop(harness);
    let holds = holds.unwrap_or_else(|| panic!("the harness acquired nothing: {journal}"));
    let hosts = holds.split_once("hosts ").and_then(|(_, rest)| rest.split(' ').next());
    let hosts = hosts.filter(|hosts| *hosts != "none");
    let switch = hosts.map(|hosts| PathBuf::from(format!("/run/netns/{hosts}-switch")));
    assert!(switch.iter().all(|switch| switch.exists()), "{switch:?}");
    // Expect at least four leftovers, the sleeping processes. As root there are three more: a writer
    // blocked on the frozen disk, the tracer and the mount.
    let before = processes_and_mounts(&root);
    assert!(before.len() >= if has(&PRIVILEGED) { 7 } else { 4 }, "{before:#?}");

    // The kernel resumes stopped processes when their process group is orphaned, so stop this one
    // only after the harness is dead.
    let paused = journal
        .lines()
        .find(|line| line.contains("\"n2\""))
        .and_then(|line| line.split("\"pid\":").nth(1)?.split(',').next());
    let paused = paused.expect("n2 is in the journal");
    let stop = rashomon_prerequisite::kill().args(["-STOP", paused]).status();
    assert!(stop.expect("run kill").success());
    let stat = || fs::read_to_string(format!("/proc/{paused}/stat")).unwrap_or_default();
    until(|| stat().contains(") T "));
    let actions = heal(&file).expect("clean up");
    assert_eq!(leftovers(&root), [""; 0], "{actions:#?}\n{journal}");
    assert!(actions.iter().any(|what| what.contains("n2, which was paused")), "{actions:#?}");
    assert!(
        actions.iter().filter(|what| what.starts_with("ended process")).count() >= 4,
        "{actions:#?}"
    );
    assert_eq!(
        actions.iter().any(|what| what.starts_with("unmounted ")),
        is_privileged(),
        "{actions:#?}"
    );
    assert!(switch.iter().all(|switch| !switch.exists()), "{actions:#?}");
    assert_eq!(
        actions.iter().any(|what| what.starts_with("removed the virtual network ")),
        switch.is_some()
    );
    assert!(!file.exists());
    assert_eq!(heal(&file).expect("heal succeeds"), [""; 0]);
}
