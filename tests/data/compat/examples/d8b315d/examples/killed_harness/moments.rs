//! Kills a run's harness with SIGKILL at a random time, runs `rashomon heal`, and checks for
//! leftovers.

use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use procfs::process::{FDTarget, Process, all_processes};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Summary of one killed and healed run.
pub(crate) struct KillReport {
    /// Time from the start of the run to the kill.
    pub(crate) after: Duration,
    /// Number of the run's processes just before the kill.
    pub(crate) processes: usize,
    /// Number of listening sockets that the run's processes had just before the kill.
    pub(crate) sockets: usize,
    /// Number of processes that survived the kill.
    pub(crate) left: usize,
    /// Standard output of `rashomon heal`.
    pub(crate) healed: String,
}

impl fmt::Display for KillReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let KillReport { after, processes, sockets, left, healed } = self;
        let (after, healed) = (after.as_secs_f64(), healed.matches("ended process").count());
        write!(
            f,
            "killed after {after:5.2} s: {processes} processes, {sockets:>2} listening; \
             {left} survived, {healed} stopped by heal"
        )
    }
}

/// Starts a run with all faults in the empty `directory`, kills its harness after a random delay of
/// up to `max_delay`, and runs `rashomon heal`. Returns an error that lists any leftovers.
pub(crate) fn kill_and_heal(
    rashomon: &Path,
    directory: &Path,
    seed: u64,
    max_delay: Duration,
) -> Result<KillReport, String> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let after = max_delay.mul_f64(rng.random_range(0.0..1.0));
    let store = ["raft", "paxos", "eventual"][rng.random_range(0..3)];
    let mut harness = Command::new(rashomon)
        .args(["test", "--store", store, "--nodes", "3", "--nemesis", "all"])
        .args(["--time-limit", "60s", "--seed", &seed.to_string()])
        .current_dir(directory)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| format!("cannot run {}: {error}", rashomon.display()))?;
    thread::sleep(after);
    let processes = processes_of_run(directory);
    let sockets = listening_socket_inodes(&processes);
    harness.kill().map_err(|error| format!("cannot kill the harness: {error}"))?;
    let status = harness.wait().map_err(|error| format!("cannot wait for the harness: {error}"))?;
    if status.code().is_some() {
        return Err(format!("the harness exited before the kill at {after:?}: {status}"));
    }
    let left = processes_of_run(directory).len();
    let healed = run_heal_command(rashomon, directory)?;
    let leftovers = wait_for_cleanup(|| find_leftovers(directory, &sockets));
    if !leftovers.is_empty() {
        return Err(format!("leftovers after a kill at {after:?}:\n{}", leftovers.join("\n")));
    }
    let second_output = run_heal_command(rashomon, directory)?;
    if !second_output.starts_with("nothing to clean up") {
        return Err(format!("a second heal found more to clean up: {second_output}"));
    }
    let (processes, sockets) = (processes.len(), sockets.len());
    Ok(KillReport { after, processes, sockets, left, healed })
}

fn run_heal_command(rashomon: &Path, directory: &Path) -> Result<String, String> {
    let output = Command::new(rashomon).arg("heal").current_dir(directory).output();
    let Output { status, stdout, stderr } = output.map_err(|error| error.to_string())?;
    let [printed, errors] =
        [stdout, stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if status.success() {
        Ok(printed)
    } else {
        Err(format!("heal failed: {status}\n{printed}{errors}"))
    }
}

/// Waits up to 30 s for leftovers to disappear, and returns those that remain. A killed process's
/// main thread can exit before its other threads, which still hold its sockets.
fn wait_for_cleanup(leftovers: impl Fn() -> Vec<String>) -> Vec<String> {
    let started = Instant::now();
    loop {
        let left = leftovers();
        if left.is_empty() || started.elapsed() > Duration::from_secs(30) {
            return left;
        }
        thread::sleep(Duration::from_millis(50));
    }
}

/// Lists the processes, ports, mounts, loop devices and lease files that remain from runs in
/// `directory`.
fn find_leftovers(directory: &Path, sockets: &BTreeSet<u64>) -> Vec<String> {
    let mut left: Vec<String> = processes_of_run(directory)
        .into_iter()
        .map(|process| {
            let line = process.cmdline().unwrap_or_default().join(" ");
            format!("process {}: {line}", process.pid)
        })
        .collect();
    let listening = procfs::net::tcp().unwrap_or_default().into_iter();
    let listening = listening.filter(|socket| sockets.contains(&socket.inode));
    left.extend(listening.map(|socket| format!("the port {}", socket.local_address)));
    let mounts = Process::myself().and_then(|process| process.mountinfo());
    let mounts =
        mounts.into_iter().flatten().filter(|mount| mount.mount_point.starts_with(directory));
    left.extend(mounts.map(|mount| format!("a mount at {}", mount.mount_point.display())));
    let devices = fs::read_dir("/sys/block").into_iter().flatten().filter_map(Result::ok);
    for device in devices {
        let file = fs::read_to_string(device.path().join("loop/backing_file")).unwrap_or_default();
        if Path::new(file.trim()).starts_with(directory) {
            left.push(format!("the device {}", device.path().display()));
        }
    }
    let runs = fs::read_dir(directory.join("runs")).into_iter().flatten().filter_map(Result::ok);
    let files = runs.map(|run| run.path().join("leases.jsonl")).filter(|file| file.exists());
    // A file without a complete first line records no lease.
    let files = files.filter(|file| fs::read_to_string(file).is_ok_and(|text| text.contains('\n')));
    left.extend(files.map(|file| format!("the lease file {}", file.display())));
    left
}

/// Returns the live processes that refer to `directory` in their arguments, environment, working
/// directory or open files.
fn processes_of_run(directory: &Path) -> Vec<Process> {
    let name = directory.to_str().expect("temporary directories have UTF-8 names");
    let belongs_to_run = |process: &Process| {
        let words = process.cmdline().unwrap_or_default();
        let environment = process.environ().unwrap_or_default();
        let is_below = |path: &Path| path.starts_with(directory);
        words.iter().any(|word| word.contains(name))
            || environment.values().any(|value| value.to_string_lossy().contains(name))
            || process.cwd().is_ok_and(|path| is_below(&path))
            || process
                .fd()
                .into_iter()
                .flatten()
                .filter_map(Result::ok)
                .any(|open| matches!(open.target, FDTarget::Path(path) if is_below(&path)))
    };
    let is_alive = |process: &Process| process.stat().is_ok_and(|stat| !"ZX".contains(stat.state));
    let processes = all_processes().expect("/proc is readable").filter_map(Result::ok);
    processes.filter(|process| is_alive(process) && belongs_to_run(process)).collect()
}

/// Returns the inodes of the listening TCP sockets of `processes`. Inodes are used because another
/// process may reuse a port.
fn listening_socket_inodes(processes: &[Process]) -> BTreeSet<u64> {
    let open = |process: &Process| {
        let open = process.fd().into_iter().flatten().filter_map(Result::ok);
        let sockets = open.filter_map(|open| match open.target {
            FDTarget::Socket(inode) => Some(inode),
            _ => None,
        });
        sockets.collect::<Vec<_>>()
    };
    let open: BTreeSet<u64> = processes.iter().flat_map(open).collect();
    let sockets = procfs::net::tcp().unwrap_or_default().into_iter();
    let listening = sockets.filter(|socket| socket.state == procfs::net::TcpState::Listen);
    listening.map(|socket| socket.inode).filter(|inode| open.contains(inode)).collect()
}
