//! The directory through which the processes under test send assertions, histories and requests to
//! the harness.
//!
//! The variables' names are those of the Antithesis SDKs. Some SDKs truncate their file when a
//! process starts, so every start of a node or command gets files of its own: an [`Outbox`].

pub mod tail;

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process};

/// The variable that names the directory that the commands of a run share.
const SCRATCH_VARIABLE: &str = "RASHOMON_SCRATCH";

/// Requests a quiet period, and waits for up to ten seconds until the harness deletes the request.
const STOP_FAULTS_SCRIPT: &str = r#"#!/bin/sh
case "$1" in
'' | . | *[!0-9.]* | *.*.*) echo "usage: \$ANTITHESIS_STOP_FAULTS SECONDS" >&2; exit 2 ;;
esac
request="${0%/*}/quiet/$$"
echo "$1" > "$request" || exit
tries=0
while [ -e "$request" ] && [ "$tries" -lt 200 ]; do
    sleep 0.05
    tries=$((tries + 1))
done
"#;

/// A directory that the harness shares with one node, or with the commands on the clients' side.
#[derive(Clone, Debug)]
pub struct Exchange(Arc<ExchangeState>);

#[derive(Debug)]
struct ExchangeState {
    root: PathBuf,
    /// Whether the processes may run as other users, as in a container.
    is_for_all_users: bool,
    outbox_count: AtomicU64,
    /// The outboxes of the node's starts that the harness has not taken yet.
    node_outboxes: Mutex<Vec<Outbox>>,
}

/// The files of one start of a node or command.
#[derive(Clone, Debug)]
pub struct Outbox {
    directory: PathBuf,
}

/// A request to stop injecting faults. The process that made it waits until it is granted.
#[derive(Debug)]
pub struct QuietRequest {
    /// The length of the quiet period.
    pub length: Duration,
    path: PathBuf,
}

impl QuietRequest {
    /// Lets the waiting process continue.
    pub fn grant(self) {
        // The process stops waiting by itself if the file stays.
        let _ = fs::remove_file(self.path);
    }
}

impl Exchange {
    /// Creates the directory `root`, which the caller removes. Set `is_for_all_users` only below a
    /// directory that other users of the machine cannot reach.
    ///
    /// # Errors
    /// Fails if the directory cannot be written.
    pub fn create(root: &Path, is_for_all_users: bool) -> io::Result<Self> {
        let exchange = Exchange(Arc::new(ExchangeState {
            root: std::path::absolute(root)?,
            is_for_all_users,
            outbox_count: AtomicU64::new(0),
            node_outboxes: Mutex::default(),
        }));
        let root = exchange.path();
        for directory in [root, &exchange.scratch(), &root.join("quiet")] {
            exchange.create_directory(directory)?;
        }
        if let Some(parent) = root.parent().filter(|_| is_for_all_users) {
            fs::set_permissions(parent, Permissions::from_mode(0o755))?;
        }
        let script = root.join("stop-faults");
        fs::write(&script, STOP_FAULTS_SCRIPT)?;
        fs::set_permissions(script, Permissions::from_mode(0o755))?;
        Ok(exchange)
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)?;
        let mode = if self.0.is_for_all_users { 0o777 } else { 0o700 };
        fs::set_permissions(path, Permissions::from_mode(mode))
    }

    /// Returns the absolute path of the directory.
    pub fn path(&self) -> &Path {
        &self.0.root
    }

    /// Returns the directory for files that must survive all faults.
    pub fn scratch(&self) -> PathBuf {
        self.path().join("scratch")
    }

    /// Creates the files for one start of a process.
    ///
    /// # Errors
    /// Fails if the files cannot be created.
    pub fn open_outbox(&self) -> io::Result<Outbox> {
        let number = self.0.outbox_count.fetch_add(1, Ordering::Relaxed);
        let outbox = Outbox { directory: self.path().join(number.to_string()) };
        self.create_directory(&outbox.directory)?;
        for path in outbox.assertion_files() {
            // The directory's mode decides who can reach the file.
            File::create_new(path)?.set_permissions(Permissions::from_mode(0o666))?;
        }
        Ok(outbox)
    }

    /// Creates the files for one start of the node, and returns the node's variables.
    pub(crate) fn on_node_start(&self) -> io::Result<Vec<(&'static str, PathBuf)>> {
        let outbox = self.open_outbox()?;
        let variables = self.variables(&outbox);
        self.0.node_outboxes.lock().push(outbox);
        Ok(variables)
    }

    /// Returns the outboxes of the node's starts since the last call.
    pub fn take_node_outboxes(&self) -> Vec<Outbox> {
        std::mem::take(&mut self.0.node_outboxes.lock())
    }

    /// Returns the environment variables that lead a process to `outbox`.
    pub fn variables(&self, outbox: &Outbox) -> Vec<(&'static str, PathBuf)> {
        let [local_output, _] = outbox.assertion_files();
        vec![
            ("ANTITHESIS_SDK_LOCAL_OUTPUT", local_output),
            ("ANTITHESIS_OUTPUT_DIR", outbox.directory.clone()),
            ("ANTITHESIS_STOP_FAULTS", self.path().join("stop-faults")),
            (SCRATCH_VARIABLE, self.scratch()),
        ]
    }

    /// Returns the requests for a quiet period since the last call.
    pub fn take_quiet_requests(&self) -> Vec<QuietRequest> {
        let read = |entry: fs::DirEntry| {
            let (path, mut text) = (entry.path(), String::new());
            tail::open_regular_file(&path).ok()?.take(64).read_to_string(&mut text).ok()?;
            // A request without its newline is still being written.
            let seconds: f64 = text.strip_suffix('\n')?.parse().ok()?;
            // An empty file is no request, but keeps the process waiting.
            let flags = OFlags::WRONLY | OFlags::TRUNC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
            rustix::fs::open(&path, flags | OFlags::CLOEXEC, Mode::empty()).ok()?;
            let length = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
            Some(QuietRequest { length, path })
        };
        let entries = fs::read_dir(self.path().join("quiet")).into_iter().flatten().flatten();
        entries.filter_map(read).collect()
    }

    /// Kills the processes that were started with this directory's variables, including those that
    /// have left their process group. Does nothing without `/proc`.
    pub fn kill_remaining_processes(&self) {
        let mark = format!("{SCRATCH_VARIABLE}={}", self.scratch().display());
        for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
            let pid = entry.file_name().to_str().and_then(|it| Pid::from_raw(it.parse().ok()?));
            let Some(pid) = pid else { continue };
            let variables = fs::read(entry.path().join("environ")).unwrap_or_default();
            if variables.split(|byte| *byte == 0).any(|it| it == mark.as_bytes()) {
                // The process may have exited.
                let _ = kill_process(pid, Signal::KILL);
            }
        }
    }
}

impl Outbox {
    /// Returns the files that receive assertions: the SDKs' file, and that for plain JSON Lines.
    pub fn assertion_files(&self) -> [PathBuf; 2] {
        ["local.jsonl", "sdk.jsonl"].map(|name| self.directory.join(name))
    }

    /// Returns the path at which a command may write operations.
    pub fn history(&self) -> PathBuf {
        self.directory.join("history.jsonl")
    }

    /// Returns the contents of [`Self::history`] up to `limit` bytes, or nothing if there is no such
    /// file.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn read_history(&self, limit: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        match tail::open_regular_file(&self.history()) {
            Ok(file) => file.take(limit).read_to_end(&mut bytes).map(|_| bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(bytes),
            Err(error) => Err(error),
        }
    }

    /// Deletes the files.
    pub fn remove(self) {
        // What remains is removed with the whole exchange.
        let _ = fs::remove_dir_all(self.directory);
    }
}
