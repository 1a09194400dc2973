//! Injects clock faults into external processes. Unlike built-in nodes they accept no commands, so
//! their clocks are patched from outside.

#[cfg(target_os = "linux")]
use crate::inject::clock::{ClockError, ProcessClock, is_exiting};
use crate::inject::injector::InjectError;
use crate::inject::processes::process::NodeProcess;
use crate::language::fault::node_fault::NodeFault;

/// Number of attempts to change a clock. An `exec` replaces the memory that is being patched, and a
/// throttled process may be stopped in the code to be patched.
#[cfg(target_os = "linux")]
const MAX_ATTEMPTS: u32 = 5;

/// Injects a clock jump or drift. Returns whether the process is running. Any other fault is
/// reported as unsupported.
#[cfg(target_os = "linux")]
pub(crate) async fn inject(
    process: &mut NodeProcess,
    node_fault: NodeFault,
) -> Result<bool, InjectError> {
    match node_fault {
        NodeFault::ClockJump(jump) => change_clock(process, |clock| clock.jump(jump.ns)).await,
        NodeFault::ClockDrift(rate) => change_clock(process, |clock| clock.drift(rate)).await,
        _ => Err(InjectError::Deaf(node_fault)),
    }
}

/// Applies `change` to the clock of `process`. Returns whether the process is running.
#[cfg(target_os = "linux")]
pub(crate) async fn change_clock(
    process: &mut NodeProcess,
    change: impl Fn(&mut ProcessClock) -> Result<(), ClockError>,
) -> Result<bool, InjectError> {
    let mut attempts = 0;
    loop {
        if process.exited()?.is_some() {
            return Ok(false);
        }
        let Some(pid) = process.pid() else { return Ok(false) };
        wait_for_exec(pid).await;
        if process.exited()?.is_some() || is_shell(pid) {
            return Ok(false);
        }
        let began = std::time::Instant::now();
        let changed = ProcessClock::of(pid).and_then(|mut clock| {
            clock.set_paused(process.is_paused());
            change(&mut clock)
        });
        let Err(error) = changed else { return Ok(true) };
        let has_timed_out = began.elapsed().as_secs() > 1;
        // A process that is exiting can cause any error.
        if is_exiting(pid) || process.exits_soon().await? || is_exiting(pid) {
            return Ok(false);
        }
        attempts += 1;
        if attempts == MAX_ATTEMPTS || has_timed_out {
            return match error {
                ClockError::Gone { .. } => Ok(false),
                error => Err(error.into()),
            };
        }
    }
}

/// Returns whether the process `pid` is a shell, as in a pipeline or a wrapper script without
/// `exec`. The server is then another process, whose clock the fault would not change.
#[cfg(target_os = "linux")]
fn is_shell(pid: u32) -> bool {
    let program = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    ["sh", "ash", "bash", "dash", "zsh"].iter().any(|shell| program.ends_with(shell))
}

/// Waits until the programs that launch a node have executed its binary, because `exec` would reset
/// the clock. A shell gets less time, because it may never do so.
#[cfg(target_os = "linux")]
async fn wait_for_exec(pid: u32) {
    let mut shell_polls = 0..250;
    for _ in 0..1_000 {
        let Ok(command) = std::fs::read(format!("/proc/{pid}/cmdline")) else { return };
        if is_exiting(pid) {
            return;
        }
        let mut words = command.split(|byte| *byte == 0);
        let program = words.next().and_then(|path| path.rsplit(|byte| *byte == b'/').next());
        match (program.unwrap_or_default(), words.next()) {
            // The command line is empty in the middle of an `exec`.
            (b"" | b"ip" | b"unshare", _) => {}
            (b"sh", Some(b"-c")) if shell_polls.next().is_some() => {}
            _ => return,
        }
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) async fn inject(
    _process: &mut NodeProcess,
    node_fault: NodeFault,
) -> Result<bool, InjectError> {
    Err(InjectError::Deaf(node_fault))
}

#[cfg(all(test, target_os = "linux", target_arch = "x86_64"))]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::inject::processes::child::SpawnEnvironment;
    use crate::inject::processes::process::Launch;
    use crate::inject::supervisor::Supervisor;
    use crate::language::fault::node_fault::Jump;
    use crate::language::nodes::Node;

    #[tokio::test]
    async fn a_jump_in_either_direction_outlasts_the_shell_that_launches_a_node() {
        let hour = Duration::from_secs(3_600);
        for size in [Jump::ahead(hour), Jump::back(hour)] {
            let jump = NodeFault::ClockJump(size);
            let directory = tempfile::tempdir().unwrap();
            let (data, log) = (directory.path().join("data"), directory.path().join("log"));
            let args = vec!["-c".into(), "read go; exec cat".into()];
            let launch = Launch { program: "/bin/sh".into(), args, data, log: log.clone() };
            let environment = SpawnEnvironment::default();
            let mut process = NodeProcess::start_in(Node(1), launch, environment).unwrap();
            process.send_line("go\nready").await.unwrap();
            assert!(inject(&mut process, jump).await.unwrap());
            for _ in 0..3_000 {
                if std::fs::read_to_string(&log).unwrap().contains("ready") {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            let clock = crate::inject::clock::ProcessClock::of(process.pid().unwrap()).unwrap();
            assert_eq!(clock.ahead_ns().ok(), Some(size.ns));
        }
    }

    #[tokio::test]
    async fn no_fault_fails_because_its_process_executes_a_program_or_exits() {
        for round in 0..20 {
            let directory = tempfile::tempdir().unwrap();
            let (data, log) = (directory.path().join("data"), directory.path().join("log"));
            let args = ["env", "env", "env", "sleep", "0.01"].map(Into::into).to_vec();
            let launch = Launch { program: "env".into(), args, data, log };
            let is_traced = round % 2 == 0;
            let supervisor = is_traced.then(|| Supervisor::new(Node(1), &launch).unwrap());
            let environment = SpawnEnvironment { supervisor, ..Default::default() };
            let mut process = NodeProcess::start_in(Node(1), launch, environment).unwrap();
            while process.exited().unwrap().is_none() {
                if round % 4 < 2 {
                    inject(&mut process, NodeFault::ClockJump(Jump::ahead(Duration::from_secs(1))))
                        .await
                        .unwrap();
                }
                process.resume().unwrap();
                tokio::task::yield_now().await;
            }
        }
    }

    #[tokio::test]
    async fn a_jump_that_would_reach_only_a_shell_has_no_effect() {
        let directory = tempfile::tempdir().unwrap();
        let (data, log) = (directory.path().join("data"), directory.path().join("log"));
        let args = vec!["-c".into(), "cat | cat".into()];
        let launch = Launch { program: "/bin/sh".into(), args, data, log };
        let environment = SpawnEnvironment::default();
        let mut process = NodeProcess::start_in(Node(1), launch, environment).unwrap();
        assert!(
            !inject(&mut process, NodeFault::ClockJump(Jump::ahead(Duration::from_secs(1))))
                .await
                .unwrap()
        );
    }

    #[tokio::test]
    async fn a_clock_fault_does_not_resume_a_paused_supervised_process() {
        let directory = tempfile::tempdir().unwrap();
        let (data, log) = (directory.path().join("data"), directory.path().join("log"));
        let launch = Launch { program: "cat".into(), args: Vec::new(), data, log: log.clone() };
        let supervisor = Some(Supervisor::new(Node(1), &launch).unwrap());
        let environment = SpawnEnvironment { supervisor, ..Default::default() };
        let mut process = NodeProcess::start_in(Node(1), launch, environment).unwrap();
        let echoes = async |line: &str, polls: u32| {
            for _ in 0..polls {
                if std::fs::read_to_string(&log).unwrap().contains(line) {
                    return true;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            false
        };
        process.send_line("first").await.unwrap();
        assert!(echoes("first", 3_000).await);
        process.pause().await.unwrap();
        assert!(
            inject(&mut process, NodeFault::ClockJump(Jump::ahead(Duration::from_secs(1))))
                .await
                .unwrap()
        );
        process.send_line("second").await.unwrap();
        assert!(!echoes("second", 20).await, "the clock fault resumed the process");
        process.resume().unwrap();
        assert!(echoes("second", 3_000).await);
    }
}
