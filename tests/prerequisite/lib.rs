//! Decides how much the tests run: their tier, and the prerequisites that this machine lacks. A
//! fixture that needs more than Rust and a shell calls [`has`] when it is created.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

/// If this variable is set, as `.ci/run` does, a missing prerequisite fails the test.
pub const REQUIRED: &str = "RASHOMON_REQUIRE_PREREQUISITES";

/// Whether tests run all their seeds and random cases, rather than a share of them. `.ci/slow` sets
/// this variable when it compiles the tests.
pub const IS_SLOW_TIER: bool = option_env!("RASHOMON_SLOW_TIER").is_some();

/// Something that a test needs from the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// iproute2, and the namespaces in which an ordinary user runs databases and store files.
    Sandbox,
    /// Python with its whole standard library.
    Python,
    /// The tools that unpack container images.
    Images,
    /// Root, with the privileges that a container usually withholds.
    Root,
    /// The means to give nodes real disks.
    Disks,
    /// The means to give another user subordinate IDs.
    UserIds,
    /// The server of a built-in adapter, such as `etcd`.
    Database(&'static str),
    /// A program on the `PATH` or in `/usr/sbin`.
    Program(&'static str),
    /// A shell script that must succeed.
    Script(&'static str),
}

const SANDBOX_PROBE: &str = r#"
    [ "$(id -u)" != 0 ] || set -- setpriv --reuid 65534 --regid 65534 --clear-groups
    "$@" unshare --user --map-root-user --net --mount --pid --fork --mount-proc sh -ec \
        'ip link add type bridge; ip link add type veth; tc -V; ss -V'"#;
const ROOT_PROBE: &str = "grep -q 4294967295 /proc/self/uid_map; unshare --mount --net true";
/// Prints the real interpreter. `python3` may be a wrapper, such as pyenv's, that takes many times
/// longer to start.
const PYTHON_PROBE: &str = "python3 -c 'import ctypes, http.server, json, sqlite3, ssl, sys
assert sys.version_info >= (3, 10)
print(sys.executable)'";

impl Need {
    fn description(self) -> String {
        match self {
            Need::Sandbox => "iproute2 and user namespaces".into(),
            Need::Python => "Python 3.10".into(),
            Need::Images => "skopeo and umoci".into(),
            Need::Root => "root".into(),
            Need::Disks => "root, e2fsprogs and loop devices".into(),
            Need::UserIds => "root and the package uidmap".into(),
            Need::Database(name) | Need::Program(name) => name.into(),
            Need::Script(script) => format!("`{script}` to succeed"),
        }
    }

    /// Returns a shell script that succeeds if the need is met. It does not run Rashomon, so a bug
    /// there cannot turn into a skipped test.
    fn script(self) -> String {
        let postgres = "command -v postgres || ls /usr/lib/postgresql/*/bin/postgres";
        match self {
            Need::Sandbox => SANDBOX_PROBE.into(),
            Need::Python => PYTHON_PROBE.into(),
            Need::Images => "skopeo -v; umoci -v".into(),
            Need::Root => ROOT_PROBE.into(),
            Need::Disks => format!("{ROOT_PROBE}; command -v mkfs.ext4; losetup --find"),
            Need::UserIds => format!("{ROOT_PROBE}; ls /usr/bin/newuidmap /etc/subuid"),
            Need::Database("galera") => {
                "command -v mariadbd; ls /usr/lib*/galera*/libgalera_smm.so".into()
            }
            Need::Database("patroni") => format!("command -v patroni; command -v etcd; {postgres}"),
            Need::Database("postgres") => postgres.into(),
            Need::Database("zookeeper") => "java -version; ls /usr/share/java/zookeeper.jar".into(),
            Need::Database(name @ "etcd") | Need::Program(name) => format!("command -v {name}"),
            Need::Database(name) => format!("command -v {name}-server"),
            Need::Script(script) => script.into(),
        }
    }

    /// Returns what the probe printed, such as a program's path, or `None` if the need is not met.
    /// Each need is probed once. This reports nothing, so skip a test only through [`has`].
    pub fn probe(self) -> Option<String> {
        static RESULTS: Mutex<BTreeMap<Need, Option<String>>> = Mutex::new(BTreeMap::new());
        let run = || {
            let script = format!("PATH=$PATH:/usr/sbin:/sbin\n{}", self.script());
            let output = Command::new("sh").args(["-ec", &script]).output().expect("a shell");
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().into())
        };
        let mut results = RESULTS.lock().unwrap_or_else(PoisonError::into_inner);
        results.entry(self).or_insert_with(run).clone()
    }
}

/// Returns whether this machine meets all `needs`, and otherwise reports them as [`missing`].
#[must_use]
#[track_caller]
pub fn has(needs: &[Need]) -> bool {
    let unmet = needs.iter().filter(|need| need.probe().is_none());
    let unmet: Vec<String> = unmet.map(|need| need.description()).collect();
    if !unmet.is_empty() {
        missing(format!("needs {}", unmet.join("; ")));
    }
    unmet.is_empty()
}

/// Returns a command that runs the shell's `kill`, because the program is in an optional package.
pub fn kill() -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", r#"kill "$@""#, "sh"]);
    command
}

/// Reports that the current test, or a part of it, cannot run for this `reason`.
///
/// # Panics
/// If [`REQUIRED`] is set.
#[track_caller]
pub fn missing(reason: impl Display) {
    assert!(env::var_os(REQUIRED).is_none(), "missing prerequisite: {reason}");
    report(&reason);
}

/// Returns the directory of other projects' recorded histories that `variable` names.
///
/// No package has these files, so their absence is reported and never fails a test.
pub fn recorded_data(variable: &str) -> Option<PathBuf> {
    let directory = env::var_os(variable).map(PathBuf::from);
    if directory.is_none() {
        report(&format_args!("{variable} does not name a directory of recorded histories"));
    }
    directory
}

/// Waits until no loop device is attached to a file in `directory`, and returns the files that still
/// have one after 30 s. The kernel detaches a device only when its last user closes it, and other
/// tests open every device or copy every mount.
pub fn leaked_loop_devices(directory: &Path) -> Vec<String> {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let devices = fs::read_dir("/sys/block").into_iter().flatten().flatten();
        let files: Vec<String> = devices
            .filter_map(|device| fs::read_to_string(device.path().join("loop/backing_file")).ok())
            .filter(|file| Path::new(file).starts_with(directory))
            .collect();
        if files.is_empty() || Instant::now() > deadline {
            return files;
        }
        thread::sleep(Duration::from_millis(10));
    }
}

/// Writes to the real standard error: the test harness would hide the `eprintln!` of a passing
/// test.
fn report(reason: &dyn Display) {
    let test = thread::current();
    let line = format!("NOT TESTED: {}: {reason}\n", test.name().unwrap_or("a test"));
    let _ = io::stderr().write_all(line.as_bytes());
}
