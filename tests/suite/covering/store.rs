//! Sets up the reference store for a cell: its sources, its store file and any external nodes.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use rashomon_harness::internal::workload;
use rashomon_harness::plan::WorkloadName;

use super::array::Cell;
use super::secrets;
use crate::support::{Need, TestDir};

pub(super) const SOURCES: [(&str, &str); 7] = [
    ("client.py", include_str!("store/client.py")),
    ("disk.py", include_str!("store/disk.py")),
    ("driver.py", include_str!("store/driver.py")),
    ("external.py", include_str!("store/external.py")),
    ("machine.py", include_str!("store/machine.py")),
    ("node.py", include_str!("store/node.py")),
    ("wire.py", include_str!("store/wire.py")),
];
/// The user and group ID of the ordinary user, if the tests run as root.
const NOBODY: u32 = 65534;

/// A Python that every user can run, unlike one in root's home directory.
const PUBLIC_PYTHON: Need =
    Need::Script("/usr/bin/python3 -c 'import os, sys; os.splice; print(sys.executable)'");

/// The programs that all cells use, in places that an ordinary user can reach.
pub(super) struct Programs {
    pub(super) rashomon: PathBuf,
    pub(super) python: String,
    pub(super) directory: TestDir,
    image: OnceLock<String>,
}

impl Programs {
    /// Returns the programs, or `None` if a prerequisite is missing. Tests that run at the same
    /// time share them, and the last of these tests removes their directory.
    pub(super) fn shared() -> Option<Arc<Self>> {
        static SHARED: Mutex<Weak<Programs>> = Mutex::new(Weak::new());
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(programs) = shared.upgrade() {
            return Some(programs);
        }
        let binary = std::env::var_os(super::BINARY);
        let binary = binary.unwrap_or(env!("CARGO_BIN_EXE_rashomon").into());
        let programs = Arc::new(Self::new(&fs::canonicalize(binary).expect("the binary exists"))?);
        *shared = Arc::downgrade(&programs);
        Some(programs)
    }

    fn new(binary: &Path) -> Option<Self> {
        let directory = TestDir::with(&[Need::Sandbox, Need::Images, Need::Python, PUBLIC_PYTHON])?;
        fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let rashomon = directory.path().join("rashomon");
        // A copy that this process had open for writing could not be executed while another
        // thread forks, so another process makes it.
        if fs::hard_link(binary, &rashomon).is_err() {
            let copied = Command::new("cp").arg(binary).arg(&rashomon).status();
            assert!(copied.is_ok_and(|it| it.success()), "cannot copy {}", binary.display());
        }
        Some(Programs {
            rashomon,
            python: PUBLIC_PYTHON.probe()?,
            directory,
            image: OnceLock::new(),
        })
    }

    /// Returns the path of an image in which the reference store can run.
    pub(super) fn image(&self) -> String {
        let build = || {
            let mut command = Command::new(&self.python);
            command.args(["-c", include_str!("store/image.py"), "image"]);
            let built = self.directory.spawn(&mut command).finish();
            assert_eq!(built.code(), Some(0), "{}", built.full_output());
            self.directory.path().join("image").display().to_string()
        };
        self.image.get_or_init(build).clone()
    }
}

pub(super) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

pub(super) fn as_ordinary_user(command: &mut Command) -> &mut Command {
    if is_root() { command.uid(NOBODY).gid(NOBODY).current_dir("/") } else { command }
}

/// The reference store of one cell, described by `store.toml` in `dir`.
pub(super) struct Store<'a> {
    cell: &'a Cell,
    /// The parent of the external nodes, and the directory with their data.
    external: Option<(Child, tempfile::TempDir)>,
    pub(super) dir: TestDir,
}

impl<'a> Store<'a> {
    pub(super) fn new(cell: &'a Cell, programs: &Programs) -> Self {
        let mut store = Store { cell, external: None, dir: programs.directory.sibling() };
        store.give_to_user(store.dir.path());
        SOURCES.iter().for_each(|(name, text)| _ = store.dir.write(name, text));
        if cell.is("secrets=planted") {
            secrets::write_files(&store.dir);
        }
        let python = format!("{} -BES", programs.python);
        let nodes = match cell.is("access=external|external-program") {
            true => external_nodes(cell, &store.start_external_nodes(&programs.python)),
            false if cell.is("compose=yes") => {
                let text = compose_file(cell, &programs.image());
                store.dir.write("compose.yaml", text.replace("PYTHON", &python));
                format!(
                    "compose = 'compose.yaml'\n{}",
                    if cell.get("tls") == "yes" { "tls.issue = true" } else { "" }
                )
            }
            false => started_nodes(cell),
        };
        let text = store_file(cell, &nodes)
            .replace("PYTHON node.py", &with_tls(cell, "tls", "PYTHON node.py"))
            .replace("PYTHON client.py", &with_tls(cell, "tls_client", "PYTHON client.py"));
        store.dir.write("store.toml", text.replace("PYTHON", &python));
        fs::create_dir(store.dir.path().join("template")).unwrap();
        for name in ["parallel_driver_add", "anytime_add", "eventually_add"] {
            let driver = store.dir.path().join("driver.py");
            let script = format!("#!/bin/sh\nexec {python} {} assertions\n", driver.display());
            let path = store.dir.write(&format!("template/{name}"), script);
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        store
    }

    pub(super) fn give_to_user(&self, directory: &Path) {
        if self.cell.is("user=ordinary") && is_root() {
            chown(directory, Some(NOBODY), Some(NOBODY)).unwrap();
        }
    }

    /// Returns a command that runs as the cell's user.
    pub(super) fn command(&self, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new(program.as_ref());
        if self.cell.is("user=ordinary") {
            as_ordinary_user(&mut command);
        }
        command.current_dir(self.dir.path()).env("HOME", self.dir.path()).stdin(Stdio::null());
        if self.cell.is("secrets=planted") {
            command.envs(secrets::VARIABLES);
        }
        command
    }

    /// Starts the nodes on free loopback ports, and returns their addresses.
    fn start_external_nodes(&mut self, python: &str) -> String {
        // In memory, `syncfs` does not wait for the writes of the whole machine.
        let data = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        self.give_to_user(data.path());
        let mut command = self.command(python);
        command.args(["-BES", "external.py", "serve", "3"]).arg(data.path());
        command.args(self.cell.settings(|it| it.is_switch));
        #[cfg(feature = "tls")]
        if self.cell.get("tls") == "yes" {
            crate::support::certificates::write(
                &self.dir,
                "db",
                &["127.0.0.1", "127.0.0.2", "127.0.0.3"],
                4000,
            );
            command.env("CERTIFICATES", "db-ca.pem,db.pem,db.key");
        }
        let parent = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (parent, _) = self.external.insert((parent, data));
        let mut addresses = String::new();
        BufReader::new(parent.stdout.take().unwrap()).read_line(&mut addresses).unwrap();
        addresses
    }
}

impl Drop for Store<'_> {
    fn drop(&mut self) {
        // Waiting closes the parent's input, upon which it kills the nodes.
        self.external.iter_mut().for_each(|(parent, _)| _ = parent.wait());
    }
}

/// Passes the certificate whose placeholders start with `prefix` to `command`, if the cell has TLS.
fn with_tls(cell: &Cell, prefix: &str, command: &str) -> String {
    match cell.get("tls") {
        "yes" => {
            format!("CERTIFICATES={{tls_ca}},{{{prefix}_certificate}},{{{prefix}_key}} {command}")
        }
        _ => command.to_owned(),
    }
}

/// Returns the part of a store file that makes Rashomon start the nodes.
fn started_nodes(cell: &Cell) -> String {
    let (directory, confinement) = match cell.get("data") {
        "unconfined" => ("{data}", "confine = false"),
        "confined" => ("{data}", ""),
        "private-directory" => ("state", "private_directories = ['state']"),
        _ => ("state", ""),
    };
    let switches = cell.settings(|it| it.is_switch).join(" ");
    let tls = if cell.get("tls") == "yes" { "tls.issue = true" } else { "" };
    let variables = if cell.is("secrets=planted") { secrets::STORE_VARIABLES } else { "" };
    format!(
        r#"start = "PYTHON node.py {{address}} {{nodes}} {directory} number={{number}} {switches}"
{confinement}
{tls}
{variables}

[members]
add = [{{ request = "POST /do/join/{{address}}" }}]
remove = [{{ request = "POST /do/leave/{{address}}" }}]
lead = [{{ request = "POST /do/lead/{{address}}" }}]
"#
    )
}

/// Returns a Compose file whose services are the nodes.
fn compose_file(cell: &Cell, image: &str) -> String {
    let numbers = 1..=if cell.is("fault=remove|retire") { 4 } else { 3 };
    let nodes = Vec::from_iter(numbers.clone().map(|it| format!("db-{it}:8080"))).join(",");
    let sources = SOURCES.map(|(name, _)| format!("./{name}:/app/{name}:ro")).join(", ");
    let switches = cell.settings(|it| it.is_switch).join(" ");
    let certificates = match cell.get("tls") {
        "yes" => "/run/tls/ca.pem,/run/tls/node.pem,/run/tls/node.key",
        _ => "",
    };
    let [keys, variables, definitions] = match cell.get("secrets") {
        "planted" => [secrets::SERVICE_KEYS, secrets::SERVICE_VARIABLES, secrets::DEFINITIONS],
        _ => [""; 3],
    };
    let service = |number| {
        let (directory, volume) = match cell.get("data") {
            "unconfined" => ("/state", String::new()),
            "confined" => ("/named", format!("data-{number}:/named")),
            "private-directory" => ("/bound", format!("./data-{number}:/bound")),
            _ => ("/home/db", String::new()),
        };
        format!(
            "  db-{number}:
    image: {image}
    command: PYTHON node.py db-{number}:8080 {nodes} {directory} number={number} {switches}
    environment: {{CERTIFICATES: '{certificates}', {variables}}}
    volumes: [{sources}, {volume}]
{keys}
"
        )
    };
    let services: String = numbers.map(service).collect();
    format!(
        "services:\n{services}volumes: {{data-1: , data-2: , data-3: , data-4: }}\n{definitions}"
    )
}

/// Returns the part of a store file that describes running nodes, whose `addresses` are separated
/// by commas.
fn external_nodes(cell: &Cell, addresses: &str) -> String {
    let addresses: Vec<&str> = addresses.trim().split(',').collect();
    let signals = ["start", "kill", "stop", "pause", "resume"]
        .map(|action| format!("{action} = 'PYTHON external.py {action} {{number}}'\n"));
    let tls = match cell.get("tls") {
        "yes" => "tls = { ca = 'db-ca.pem', certificate = 'db.pem', key = 'db.key' }",
        _ => "",
    };
    let leak = if cell.is("secrets=planted") { secrets::LEAKING_COMMAND } else { "" };
    format!(
        r#"nodes = {addresses:?}
disposable = true
{tls}

[faults]
{}cut = "touch cut-{{from}}-{{host}}"
heal = "rm -f cut-*-{{host}} dropped-{{host}}"
dropped = "wc -l < dropped-{{host}}"
logs = "{leak}cat n{{number}}.log"
"#,
        signals.concat()
    )
}

fn store_file(cell: &Cell, nodes: &str) -> String {
    let has_program = cell.is("access=program|external-program");
    let client = match (has_program, cell.is("cas=missing")) {
        (true, true) => "client = 'CAS=missing PYTHON client.py {address}'",
        (true, false) => "client = 'PYTHON client.py {address}'",
        (false, _) => "",
    };
    let mut text = format!(
        r#"ready = "GET /status"
operation_timeout_ms = 500
election_time_ms = 500
fail = ["409"]
elsewhere = ["503"]
{client}
{nodes}
[admin]
compact = [{{ request = "POST /compact" }}]

[custom_faults.busy]
inject = "PYTHON client.py {{address}} /busy"
heal = "PYTHON client.py {{address}} /idle || true"
"#
    );
    if cell.is("fault=inject-data") {
        // An empty `{data}` makes `heal` fail, which ends the run.
        text += "\n[custom_faults.inspect]\ninject = 'true'\nheal = 'test -d \"{data}\"'\n";
    }
    if cell.is("leader=!undeclared") {
        text += "\n[leader]\nrequest = 'GET /status'\nis = '/leads = true'\n";
        text += if cell.is("leader=with-term") { "term = '/term'\n" } else { "" };
    }
    let declared = operations(cell);
    // Without a list, a client program is assumed to support every operation.
    if !has_program || cell.is("cas=missing") {
        text += "\n[operations]\n";
        for f in declared {
            let request = format!("request = 'POST /do/{f}/{{key}}', body = '{{value}}'");
            text += &format!("{f} = {{ {} }}\n", if has_program { "" } else { &request });
        }
    }
    text
}

/// Returns the operations that the store file declares.
fn operations(cell: &Cell) -> Vec<&'static str> {
    let functions = WorkloadName::all().flat_map(|it| it.functions).copied();
    let mut functions: Vec<&str> = functions
        .filter(|f| ![workload::LOCKS, workload::LONG_WATCHES].contains(f))
        .filter(|f| *f != "cas" || cell.is("cas=declared"))
        .collect();
    functions.sort_unstable();
    functions.dedup();
    functions
}
