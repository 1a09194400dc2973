//! Runs tests inside a sandbox as an unprivileged user.

use std::fs;
use std::future::Future;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use rashomon_nemesis::internal::inject::hosts::sandbox::sandbox;
use rashomon_prerequisite::{Need, has};

/// Environment variable of a re-executed test. Its value is the test's name and a unique suffix.
pub(crate) const INSIDE: &str = "RASHOMON_TEST_INSIDE";
/// Timeout for a test inside the sandbox. Only a hanging test reaches it.
const DEADLINE: Duration = Duration::from_secs(120);
/// The uid and gid of Debian's `nobody`.
const NOBODY: &str = "65534";

/// Re-executes the test named `test` inside a sandbox and runs `body` there, or reports a missing
/// prerequisite.
pub(crate) fn sandboxed<F: Future<Output = ()>>(
    test: &str,
    needs: &[Need],
    body: impl FnOnce() -> F,
) {
    if inside(test) {
        return run(body());
    }
    if has(&[&[Need::Sandbox], needs].concat()) {
        let mark = mark(test);
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let program = copy_test_binary(directory.path());
        let output = rerun(test, &mark, as_nobody(&sandbox(&program).expect("a sandbox")));
        assert!(
            output.status.success(),
            "{test}, inside: {}\n{}",
            output.status,
            combined_output(&output)
        );
        assert_eq!(
            marked_processes(&mark),
            Vec::<u32>::new(),
            "processes of {test} are still running"
        );
    }
}

/// Returns `true` if this process is the re-executed instance of `test`.
pub(crate) fn inside(test: &str) -> bool {
    std::env::var(INSIDE).is_ok_and(|mark| mark.split(' ').next() == Some(test))
}

/// Returns the value of [`INSIDE`] that marks the processes of `test`.
pub(crate) fn mark(test: &str) -> String {
    format!("{test} {}", std::process::id())
}

pub(crate) fn run(body: impl Future<Output = ()>) {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let body =
        async { tokio::time::timeout(DEADLINE, body).await.expect("the test finishes in time") };
    runtime.expect("a runtime").block_on(body);
}

/// Copies the test binary into `directory`, makes it executable for all users, and returns its
/// path.
pub(crate) fn copy_test_binary(directory: &Path) -> std::path::PathBuf {
    let world_executable = fs::Permissions::from_mode(0o755);
    fs::set_permissions(directory, world_executable.clone()).expect("set permissions");
    let program = directory.join("tests");
    fs::copy(std::env::current_exe().expect("the path of the test binary"), &program)
        .expect("copied");
    fs::set_permissions(&program, world_executable).expect("set permissions");
    program
}

/// Returns a copy of `command` that runs unprivileged: as the current user, or as `nobody` for
/// root.
pub(crate) fn as_nobody(command: &Command) -> Command {
    let root = rustix::process::geteuid().is_root();
    let mut user = if root {
        let mut user = Command::new("setpriv");
        user.args(["--reuid", NOBODY, "--regid", NOBODY, "--clear-groups"]);
        user.arg(command.get_program());
        user
    } else {
        Command::new(command.get_program())
    };
    user.args(command.get_args()).current_dir("/");
    user
}

/// Returns the arguments that make the test binary run only `test`.
pub(crate) fn arguments(test: &str) -> [&str; 4] {
    [test, "--exact", "--nocapture", "--test-threads=1"]
}

/// Runs `test` through `command`, which must already name the test binary.
pub(crate) fn rerun(test: &str, mark: &str, mut command: Command) -> Output {
    let output = command.args(arguments(test)).env(INSIDE, mark).output();
    let output = output.expect("spawn the process");
    assert!(!combined_output(&output).contains("running 0 tests"), "no test is named {test}");
    output
}

pub(crate) fn combined_output(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    format!("{out}{err}")
}

/// Returns the processes that have `mark` in their environment.
pub(crate) fn marked_processes(mark: &str) -> Vec<u32> {
    let has_mark = |pid: &u32| {
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let mark = format!("{INSIDE}={mark}");
        environment.split(|byte| *byte == 0).any(|variable| variable == mark.as_bytes())
    };
    let entries = fs::read_dir("/proc").expect("read /proc");
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    pids.filter(has_mark).collect()
}
