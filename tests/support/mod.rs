//! Helpers that run the `rashomon` binary in a temporary directory, with a timeout, and find
//! leftover processes.

pub(crate) mod browser;
#[cfg(feature = "tls")]
pub(crate) mod certificates;
mod prerequisites;
mod printed_paths;
pub(crate) mod releases;
pub(crate) mod server;
pub(crate) mod terminal;

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_harness::internal::run_files::transcript::Server;
use rashomon_harness::run::run_dir::RunDir;

pub(crate) use rashomon_prerequisite::Need;

/// Timeout for a single command. Only a hang reaches this limit.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(240);

/// Returns the number of seeds to test: `all` in the slow tier, and otherwise a third of that.
pub(crate) const fn seeds(all: u64) -> u64 {
    if rashomon_prerequisite::IS_SLOW_TIER { all } else { all / 3 }
}

/// Samples a timing-dependent violation by calling `run` with every seed from 1 to `runs`. Asserts
/// that each run is valid or a violation, and that at least one is a violation. Returns the
/// violations.
#[track_caller]
pub(crate) fn violations_in(
    runs: u32,
    mut run: impl FnMut(&str) -> CommandOutput,
) -> Vec<CommandOutput> {
    let mut sample: Vec<CommandOutput> = (1..=runs).map(|seed| run(&seed.to_string())).collect();
    for run in &sample {
        assert!(matches!(run.code(), Some(0 | 1)), "{}", run.full_output());
    }
    sample.retain(|run| run.code() == Some(1));
    println!("{} of {runs} runs have a violation", sample.len());
    assert!(!sample.is_empty(), "none of {runs} runs has a violation");
    sample
}

/// A temporary working directory for the commands of one test.
pub(crate) struct TestDir {
    directory: tempfile::TempDir,
    needs: Vec<Need>,
}

/// The exit status and output of a finished command.
pub(crate) struct CommandOutput {
    pub(crate) status: ExitStatus,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl CommandOutput {
    pub(crate) fn code(&self) -> Option<i32> {
        self.status.code()
    }

    /// Returns the lines of standard output, without the warning that a busy machine adds to a live
    /// run.
    pub(crate) fn lines_about_the_store(&self) -> impl Iterator<Item = &str> {
        self.stdout.lines().filter(|line| !line.contains("the machine was busy"))
    }

    /// Returns whether a live run has no verdict because Rashomon found the machine too busy, and
    /// then reports the test as not run. In the gate, that fails it.
    #[track_caller]
    pub(crate) fn was_starved(&self) -> bool {
        let was_starved = matches!(self.code(), Some(3 | 4))
            && self.full_output().contains("the machine was busy");
        if was_starved {
            rashomon_prerequisite::missing("the machine was too busy for a live run");
        }
        was_starved
    }

    /// Formats the exit status, standard output and standard error for an assertion message.
    pub(crate) fn full_output(&self) -> String {
        format!("{}\n--- stdout\n{}\n--- stderr\n{}", self.status, self.stdout, self.stderr)
    }
}

/// A running command whose output is being captured.
pub(crate) struct RunningCommand {
    child: Child,
    readers: [thread::JoinHandle<String>; 2],
}

impl TestDir {
    /// Creates a directory for a test that needs nothing from the machine; see [`Self::with`].
    pub(crate) fn new() -> Self {
        Self::with(&[]).expect("nothing is needed")
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the directory of the latest run under `runs`.
    pub(crate) fn latest_run(&self) -> PathBuf {
        fs::canonicalize(self.path().join("runs/latest")).expect("runs/latest exists")
    }

    /// Leaves the latest comparison as earlier releases stored one: without its log.
    pub(crate) fn remove_comparison_log(&self) {
        for name in ["comparison-plan.json", "campaign.json", "runs.jsonl"] {
            std::fs::remove_file(self.latest_run().join(name)).expect("the comparison has a log");
        }
    }

    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) -> PathBuf {
        let path = self.path().join(name);
        fs::write(&path, contents).expect("the test directory is writable");
        path
    }

    /// Runs `rashomon` and waits for it to exit.
    pub(crate) fn rashomon<A: AsRef<std::ffi::OsStr>>(&self, arguments: &[A]) -> CommandOutput {
        let output = self.start(arguments).finish();
        printed_paths::assert_all_exist(self.path(), &output);
        output
    }

    /// Runs `rashomon test` on a database or a store file, whose cluster must start.
    pub(crate) fn test_database(&self, store: &str, arguments: &[&str]) -> CommandOutput {
        if let Some(database) = prerequisites::database_of(store) {
            self.assert_declared(database);
        }
        // Run only one cluster of a heavy database at a time, so that a small machine is not
        // overloaded.
        static HEAVY_CLUSTER: Mutex<()> = Mutex::new(());
        let is_heavy = ["galera", "patroni", "rabbitmq", "zookeeper"]
            .iter()
            .any(|name| store.starts_with(name));
        let _guard = is_heavy.then(|| HEAVY_CLUSTER.lock().unwrap_or_else(PoisonError::into_inner));
        let run = self.rashomon(&[&["test", "--store", store], arguments].concat());
        let has_started = matches!(run.code(), Some(0 | 3)) && !arguments.contains(&"--out");
        if has_started && !store.contains(".toml") {
            let versions = Server::read(&RunDir::open(self.latest_run())).versions;
            assert!(!versions.is_empty(), "the run did not record the version of {store}");
        }
        assert_ne!(run.code(), Some(4), "{}", run.full_output());
        run
    }

    /// Smoke-tests a database: asserts that its cluster starts and meets the `expected` guarantee
    /// under `workload`.
    pub(crate) fn assert_valid_without_faults(store: &str, workload: &str, expected: &str) {
        let options = "--nemesis none --time-limit 2s --rate 50 --operation-timeout 10s --seed 1";
        let arguments = ["--workload", workload, "--expect", expected];
        let arguments: Vec<&str> = arguments.into_iter().chain(options.split(' ')).collect();
        let Some(dir) = Self::for_database(store) else { return };
        let run = dir.test_database(store, &arguments);
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
    }

    pub(crate) fn start<A: AsRef<std::ffi::OsStr>>(&self, arguments: &[A]) -> RunningCommand {
        self.start_with(arguments, Stdio::null())
    }

    /// Starts `rashomon` with the given standard input.
    pub(crate) fn start_with<A: AsRef<std::ffi::OsStr>>(
        &self,
        arguments: &[A],
        stdin: impl Into<Stdio>,
    ) -> RunningCommand {
        self.spawn(Command::new(env!("CARGO_BIN_EXE_rashomon")).args(arguments).stdin(stdin))
    }

    /// Starts `command` in this directory.
    pub(crate) fn spawn(&self, command: &mut Command) -> RunningCommand {
        let mut child = self.spawn_child(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
        let stdout = child.stdout.take().expect("the stream is piped");
        let stderr = child.stderr.take().expect("the stream is piped");
        RunningCommand { child, readers: [read_all(stdout), read_all(stderr)] }
    }

    fn spawn_child(&self, command: &mut Command) -> Child {
        if !command.get_envs().any(|(name, _)| name == "PATH") {
            command.env("PATH", self.search_path());
        }
        command
            .env(prerequisites::COMPLAINT, self.path().join(prerequisites::COMPLAINT))
            .current_dir(self.path())
            .spawn()
            .expect("the binary starts")
    }

    /// Returns the command lines that mention this directory, which are those of its runs' nodes.
    pub(crate) fn processes(&self) -> Vec<String> {
        let path = self.path().to_str().expect("a UTF-8 path");
        command_lines().into_iter().filter(|line| line.contains(path)).collect()
    }

    /// Waits up to `timeout` for this directory's processes to exit, and returns any that remain.
    pub(crate) fn processes_after(&self, timeout: Duration) -> Vec<String> {
        let started = Instant::now();
        loop {
            let remaining = self.processes();
            if remaining.is_empty() || started.elapsed() > timeout {
                return remaining;
            }
            thread::sleep(Duration::from_millis(50));
        }
    }
}

impl RunningCommand {
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal, given by name: `INT`, `TERM` or `KILL`.
    pub(crate) fn signal(&self, name: &str) {
        let id = self.id().to_string();
        let sent = rashomon_prerequisite::kill().args([&format!("-{name}"), &id]).status();
        assert!(sent.expect("a shell").success(), "cannot signal {id}");
    }

    pub(crate) fn finish(mut self) -> CommandOutput {
        let started = Instant::now();
        let status = loop {
            if let Some(status) = self.child.try_wait().expect("a child can be waited for") {
                break status;
            }
            if started.elapsed() > COMMAND_TIMEOUT {
                let _ = self.child.kill();
                let _ = self.child.wait();
                let [stdout, stderr] = self.readers.map(|reader| reader.join().unwrap());
                panic!(
                    "timed out after {COMMAND_TIMEOUT:?}\n--- stdout\n{stdout}\n--- stderr\n{stderr}"
                );
            }
            thread::sleep(Duration::from_millis(20));
        };
        let [stdout, stderr] =
            self.readers.map(|reader| reader.join().expect("the reader thread finishes"));
        CommandOutput { status, stdout, stderr }
    }
}

fn read_all(mut pipe: impl Read + Send + 'static) -> thread::JoinHandle<String> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).expect("a pipe can be read");
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

/// Returns the command lines of all processes, from `/proc` if it exists and from `ps` otherwise.
fn command_lines() -> Vec<String> {
    let Ok(processes) = fs::read_dir("/proc") else {
        let listed = Command::new("ps").args(["ax", "-o", "command"]).output().expect("ps");
        return String::from_utf8_lossy(&listed.stdout).lines().map(str::to_owned).collect();
    };
    let lines = processes.filter_map(|entry| {
        let bytes = fs::read(entry.ok()?.path().join("cmdline")).ok()?;
        let line = String::from_utf8_lossy(&bytes).replace('\0', " ");
        (!line.is_empty()).then_some(line)
    });
    lines.collect()
}
