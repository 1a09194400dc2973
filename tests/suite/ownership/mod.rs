//! A run touches only what it owns, and shares no secret: however it ends, it leaves the user's
//! files, running cluster and earlier results as they were.

mod files;
mod results;
mod running;
mod secrets;

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use flate2::read::MultiGzDecoder;

use crate::support::{CommandOutput, Need, RunningCommand, TestDir};

/// Timeout for an event that a test waits for. Only a hang reaches this limit.
const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The options of a run on one node without faults, apart from its time limit.
const ONE_NODE: &str = "--nodes 1 --nemesis none --rate 50 --concurrency 2 --seed 1 \
                        --workload register:keys=2 --operation-timeout 10s";

/// The command that starts `node.py`.
const NODE: &str = "python3 node.py {address} {data}";
const REQUESTS: &str = r#"
read = { request = "GET /{key}", nil = ["200 = null"] }
write = { request = "PUT /{key}", body = "{value}" }
"#;

/// Runs its arguments with the default actions of the signals that `nohup`, a shell or Python may
/// have ignored.
const RESET_SIGNALS: &str = "import os, signal, sys
for number in signal.SIGHUP, signal.SIGINT, signal.SIGPIPE: signal.signal(number, signal.SIG_DFL)
os.execvp(sys.argv[1], sys.argv[1:])";

/// The network in which Rashomon runs the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Network {
    Namespaces,
    /// Loopback addresses, because a seccomp filter forbids namespaces.
    Loopback,
}

/// A user's machine, with its own `home` and `tmp`, and a `project` that contains `node.py`.
struct Machine {
    dir: TestDir,
    network: Network,
}

impl Machine {
    /// Returns `None` if a need is not met.
    #[track_caller]
    fn new(network: Network, further_needs: &[Need]) -> Option<Self> {
        let dir = TestDir::with(&[&[Need::Sandbox, Need::Python], further_needs].concat())?;
        let machine = Machine { dir, network };
        machine.set_mode(".", 0o755);
        for directory in ["home", "tmp"] {
            fs::create_dir(machine.path(directory)).unwrap();
        }
        machine.write("no_namespaces.py", include_str!("../environments/no_namespaces.py"));
        machine.write("project/node.py", include_str!("node.py"));
        Some(machine)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes a file that everyone can read, whatever the umask is.
    fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        for directory in Path::new(name).ancestors().skip(1) {
            fs::create_dir_all(self.dir.path().join(directory)).unwrap();
            self.set_mode(directory, 0o755);
        }
        self.dir.write(name, contents);
        self.set_mode(name, 0o644);
    }

    /// Writes a store file with the command `start`, further top-level `fields`, and the requests of
    /// `node.py`.
    fn write_store(&self, name: &str, start: &str, fields: &str) {
        self.write(name, format!("start = '{start}'\n{fields}{REQUESTS}"));
    }

    fn set_mode(&self, name: impl AsRef<Path>, mode: u32) {
        fs::set_permissions(self.dir.path().join(name), PermissionsExt::from_mode(mode)).unwrap();
    }

    /// Returns the text of a file, which is empty if the file does not exist.
    fn read(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path(name)).unwrap_or_default()).into_owned()
    }

    /// Returns a command that runs a shell `script` in this machine's environment.
    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-ec", script, "sh"]);
        command.env("HOME", self.path("home")).env("TMPDIR", self.path("tmp"));
        for (name, _) in std::env::vars_os() {
            if ["XDG_", "GIT_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                command.env_remove(name);
            }
        }
        command
    }

    /// Runs a shell `script` that must succeed, and returns its standard output.
    #[track_caller]
    fn run_script(&self, script: &str) -> String {
        let output = self.dir.spawn(&mut self.shell(script)).finish();
        assert_exits(&output, &[0]);
        output.stdout
    }

    /// Starts `rashomon` with `arguments`, from a shell that first runs `prelude`.
    fn start(&self, prelude: &str, arguments: &str) -> RunningCommand {
        let mut command = self.shell(&format!("{prelude}\nexec \"$@\""));
        command.args(["python3", "-c", RESET_SIGNALS]);
        if self.network == Network::Loopback {
            command.arg("python3").arg(self.path("no_namespaces.py"));
        }
        command.arg(env!("CARGO_BIN_EXE_rashomon"));
        command.args(shlex::split(arguments).expect("a command line"));
        self.dir.spawn(command.stdin(std::process::Stdio::null()))
    }

    /// Like [`Self::start`], and waits for the command to exit.
    fn run(&self, prelude: &str, arguments: &str) -> CommandOutput {
        self.start(prelude, arguments).finish()
    }

    /// Sends `signal` to `command` once `is_due` holds, and waits for all its processes to exit.
    #[track_caller]
    fn signal_when(
        &self,
        command: RunningCommand,
        signal: &str,
        is_due: impl Fn() -> bool,
    ) -> CommandOutput {
        let has_happened = wait_for(&command, is_due);
        command.signal(signal);
        let output = command.finish();
        assert!(has_happened, "the moment for SIG{signal} never came\n{}", output.full_output());
        assert_eq!(self.dir.processes_after(EVENT_TIMEOUT), Vec::<String>::new());
        output
    }

    /// Returns the paths under `directory` whose last component is `name`.
    fn find(&self, directory: &str, name: &str) -> Vec<PathBuf> {
        let mut paths = tree(&self.path(directory));
        paths.retain(|path| path.ends_with(name));
        paths
    }

    /// Returns whether a run under `directory` has completed an operation.
    fn has_served(&self, directory: &str) -> bool {
        let histories = self.find(directory, "history.jsonl");
        histories.iter().any(|path| readable_text(path).contains(r#""type":"ok""#))
    }

    /// Returns the paths under `directory` that have `text` in their name or their contents.
    fn places_of(&self, text: &str, directory: &str) -> Vec<String> {
        places_of(text, &self.searchable(directory))
    }

    /// Returns the relative path and the [readable text](readable_text) of everything in `directory`.
    fn searchable(&self, directory: &str) -> Vec<(String, String)> {
        let entry = |path: &PathBuf| {
            let relative = path.strip_prefix(self.dir.path()).unwrap();
            (relative.to_string_lossy().into_owned(), readable_text(path))
        };
        tree(&self.path(directory)).iter().map(entry).collect()
    }
}

/// Waits until `condition` holds. Returns `false` if `command` exits first, or hangs.
fn wait_for(command: &RunningCommand, condition: impl Fn() -> bool) -> bool {
    let started = Instant::now();
    while !condition() {
        let status = fs::read_to_string(format!("/proc/{}/status", command.id())).unwrap();
        if status.contains("State:\tZ") || started.elapsed() > EVENT_TIMEOUT {
            return condition();
        }
        thread::sleep(Duration::from_millis(20));
    }
    true
}

#[track_caller]
fn assert_exits(run: &CommandOutput, codes: &[i32]) {
    let is_expected = run.code().is_some_and(|code| codes.contains(&code));
    assert!(is_expected, "expected an exit code in {codes:?}, but got {}", run.full_output());
}

#[track_caller]
fn assert_mentions(run: &CommandOutput, texts: &[&str]) {
    let output = run.full_output();
    for text in texts {
        assert!(output.contains(text), "the output does not mention `{text}`: {output}");
    }
}

/// Returns every path under `directory`, without following links.
fn tree(directory: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    // A running command may not have created the directory yet, or may just have removed it.
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        paths.push(entry.path());
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            paths.extend(tree(&entry.path()));
        }
    }
    paths.sort();
    paths
}

/// The mode and contents of everything in a directory.
struct Snapshot {
    directory: PathBuf,
    entries: BTreeMap<PathBuf, (u32, Vec<u8>)>,
}

impl Snapshot {
    fn of(directory: &Path) -> Self {
        let entry = |path: PathBuf| {
            let mode = fs::symlink_metadata(&path).unwrap().permissions().mode();
            let contents = if path.is_file() { fs::read(&path).unwrap() } else { Vec::new() };
            (path.strip_prefix(directory).unwrap().to_owned(), (mode, contents))
        };
        let entries = tree(directory).into_iter().map(entry).collect();
        Snapshot { directory: directory.to_owned(), entries }
    }

    #[track_caller]
    fn assert_unchanged_by(&self, run: &CommandOutput) {
        let now = Snapshot::of(&self.directory).entries;
        let mut changes = Vec::new();
        for (path, before) in &self.entries {
            match now.get(path) {
                None => changes.push(format!("deleted {}", path.display())),
                Some(after) if after != before => {
                    changes.push(format!("changed {}", path.display()));
                }
                Some(_) => {}
            }
        }
        let created = now.keys().filter(|path| !self.entries.contains_key(*path));
        changes.extend(created.map(|path| format!("created {}", path.display())));
        assert!(changes.is_empty(), "the run {}\n{}", changes.join(", "), run.full_output());
    }
}

/// Returns the names of the `entries` that have `text` in their name or their contents.
fn places_of(text: &str, entries: &[(String, String)]) -> Vec<String> {
    let mut places = Vec::new();
    for (name, contents) in entries {
        if name.contains(text) {
            places.push(format!("the path {name}"));
        } else if contents.contains(text) {
            places.push(name.clone());
        }
    }
    places
}

/// Returns all that the recipient of `path` can read: a link's target, or a file's contents together
/// with the gzip data that it consists of, or embeds in base64 as a report does.
fn readable_text(path: &Path) -> String {
    /// The start of every gzip stream, in base64.
    const EMBEDDED_GZIP: &str = "H4sI";
    if let Ok(target) = fs::read_link(path) {
        return target.to_string_lossy().into_owned();
    }
    let bytes = if path.is_file() { fs::read(path).unwrap_or_default() } else { Vec::new() };
    let text = String::from_utf8_lossy(&bytes);
    let mut parts = vec![text.to_string(), decompress(&bytes)];
    for (start, _) in text.match_indices(EMBEDDED_GZIP) {
        parts.push(decompress(&decode_base64(&text[start..])));
    }
    parts.join("\n")
}

/// Decompresses as much of `bytes` as is valid gzip, because a killed run may truncate a file.
fn decompress(bytes: &[u8]) -> String {
    let mut plain = Vec::new();
    let _ = MultiGzDecoder::new(bytes).read_to_end(&mut plain);
    String::from_utf8_lossy(&plain).into_owned()
}

/// Decodes the base64 at the start of `text`.
fn decode_base64(text: &str) -> Vec<u8> {
    const DIGITS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut bytes = Vec::new();
    let mut buffer = 0;
    let mut bits = 0;
    for digit in text.chars().map_while(|character| DIGITS.find(character)) {
        buffer = (buffer << 6 | digit) & 0xffff;
        bits += 6;
        if bits >= 8 {
            bits -= 8;
            bytes.push((buffer >> bits) as u8);
        }
    }
    bytes
}

#[test]
fn the_search_finds_text_in_names_links_and_compressed_data() {
    let Some(machine) = Machine::new(Network::Namespaces, &[]) else { return };
    machine.run_script(
        r#"mkdir out; cd out; touch a-needle; ln -s needle link; echo hay >plain
        seq -f needle%g 100 | gzip >data.gz
        echo "<script>$(base64 -w0 data.gz)</script>" >page.html"#,
    );
    let expected = ["the path out/a-needle", "out/data.gz", "out/link", "out/page.html"];
    assert_eq!(machine.places_of("needle", "out"), expected);
}
