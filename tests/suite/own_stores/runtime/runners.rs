//! Starts, stops and restarts a project of samples under Podman or Rashomon.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use super::answers::{Answers, SAMPLE, parse_log};
use super::samples::Samples;
use crate::support::{Need, TestDir};

/// Runs `"$@"` as `nobody`, with `$IDS` as the subordinate IDs. It needs its own mount namespace.
const AS_NOBODY: &str = r#"echo "$IDS" >"$HOME/ids"
mount --bind "$HOME/ids" /etc/subuid && mount --bind "$HOME/ids" /etc/subgid || exit
chown -R 65534:65534 . "$HOME"
exec setpriv --reuid 65534 --regid 65534 --clear-groups "$@""#;

/// The kind of user who runs Rashomon. Root is no exception, because the sandbox has a user namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum User {
    WithSubordinateIds,
    WithOneId,
}

impl User {
    /// Returns the kind of user who runs the tests.
    pub(super) fn current() -> Self {
        let mapping = ["--user", "--map-auto", "--map-root-user", "true"];
        if Command::new("unshare").args(mapping).output().is_ok_and(|ran| ran.status.success()) {
            User::WithSubordinateIds
        } else {
            User::WithOneId
        }
    }
}

pub(super) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Runs projects under Rashomon, with one cache of images.
pub(super) struct Rashomon<'a> {
    samples: &'a Samples,
    user: User,
    /// The directory with the images and the cache.
    home: TestDir,
    binary: PathBuf,
}

impl<'a> Rashomon<'a> {
    /// Root becomes an ordinary `user` of this kind. Others must pass [`User::current`].
    pub(super) fn new(samples: &'a Samples, user: User) -> Self {
        let home = samples.build_images();
        let mut binary = PathBuf::from(env!("CARGO_BIN_EXE_rashomon"));
        if is_root() {
            // Another user may be unable to reach the build directory.
            let copied = home.spawn(Command::new("cp").arg(&binary).arg("rashomon")).finish();
            assert_eq!(copied.code(), Some(0), "{}", copied.full_output());
            binary = home.path().join("rashomon");
        }
        Rashomon { samples, user, home, binary }
    }

    /// Returns the answers, and Rashomon's output with the report's note on differences.
    pub(super) fn run(&self, project: &str) -> (Answers, String) {
        let archive = |name: &str| format!("{}/{name}.tar", self.home.path().display());
        let dir = self.samples.write_project(project, &archive);
        let services = self.samples.services(project);
        // The run waits for the ports of these services, so no probe is stopped before it reports.
        let is_node = |keys: &str| !keys.contains("EXITS") && !keys.contains("profiles");
        let nodes = services.iter().filter(|(_, keys)| is_node(keys)).map(|(name, _)| name);
        let nodes = Vec::from_iter(nodes);
        let selection = format!("[services]\nclients = {nodes:?}\nfaults = {nodes:?}\nsetup = []");
        dir.write("store.toml", format!("compose = 'compose.yaml'\nport = 7000\n{selection}"));
        let mut command = Command::new(&self.binary);
        if is_root() {
            let ids = if self.user == User::WithOneId { "" } else { "nobody:100000:65536" };
            command = Command::new("unshare");
            command
                .args(["--mount", "sh", "-c", AS_NOBODY, "sh"])
                .arg(&self.binary)
                .env("IDS", ids);
        }
        command.args(["test", "--store", "store.toml", "--time-limit", "1s"]);
        command.args(["--schedule", "at 0ms stop everyone for 100ms"]);
        command.env("HOME", self.home.path()).env_remove("XDG_CACHE_HOME");
        let run = dir.spawn(&mut command).finish();
        // The probes make no assertions, so there is no evidence for VALID.
        assert_eq!(run.code(), Some(3), "{project}: {}", run.full_output());
        let mut logs = read_logs(&dir.latest_run().join("nodes"), |node| node.join("log"));
        // A log has a placeholder wherever a probe saw the value that `.env` gives.
        logs.values_mut().for_each(|log| *log = log.replace("{env:FROM_DOTENV}", "dotenv"));
        // Each node also has a directory named after its number.
        logs.retain(|name, _| name.trim_start_matches('n').parse::<u16>().is_err());
        assert!(!run.full_output().contains("differ from Docker"), "{}", run.full_output());
        let report = fs::read_to_string(dir.latest_run().join("report.html")).unwrap();
        let note = report.find("these differ from Docker").expect("the report has the note");
        let note = report[note..].split('<').next().unwrap();
        (to_answers(logs, &services), run.full_output() + note)
    }
}

pub(super) const PODMAN: Need =
    Need::Script("podman --version; runc --version; docker-compose --version; catatonit --version");

/// Returns the versions of the programs in [`PODMAN`].
pub(super) fn podman_versions() -> String {
    let text = PODMAN.probe().expect("the test has checked its needs");
    Vec::from_iter(text.lines().filter(|line| line.contains(" version "))).join(", ")
}

/// Runs `project` with Docker Compose against a private Podman service. Needs root.
pub(super) fn run_in_podman(samples: &Samples, project: &str, images: &Path) -> Answers {
    let dir = samples.write_project(project, &|name| format!("localhost/{name}"));
    let services = samples.services(project);
    let cgroup = format!("rashomon-test-{}-{project}", std::process::id());
    let mut command = Command::new("timeout");
    command.args(["--signal=KILL", "200", "unshare", "--mount", "--net", "--pid", "--kill-child"]);
    command.args(["--mount-proc", "sh", "-c", include_str!("podman.sh"), "podman.sh"]);
    let run = dir.spawn(command.arg(images).env("CGROUP", &cgroup)).finish();
    let cleanup = r#"for group in /sys/fs/cgroup/"$0" /sys/fs/cgroup/*/"$0"; do
        [ ! -d "$group" ] || find "$group" -depth -type d -delete; done"#;
    let cleaned = dir.spawn(Command::new("sh").args(["-ec", cleanup, &cgroup])).finish();
    assert_eq!(run.code(), Some(0), "{project}: {}", run.full_output());
    assert_eq!(cleaned.code(), Some(0), "{}", cleaned.full_output());
    let mut logs = read_logs(&dir.path().join("logs"), Path::to_owned);
    // Compose also numbers the only container of a service.
    let numbered = Vec::from_iter(logs.keys().cloned());
    for service in numbered.iter().filter_map(|name| name.strip_suffix("-1")) {
        if !logs.contains_key(&format!("{service}-2")) {
            let log = logs.remove(&format!("{service}-1")).unwrap();
            logs.insert(service.to_owned(), log);
        }
    }
    to_answers(logs, &services)
}

/// Returns the log of each entry of `directory`, by the entry's name. `log_of` gives its path.
fn read_logs(directory: &Path, log_of: fn(&Path) -> PathBuf) -> BTreeMap<String, String> {
    let read = |entry: fs::DirEntry| {
        let log = fs::read_to_string(log_of(&entry.path())).ok()?;
        Some((entry.file_name().into_string().unwrap(), log))
    };
    fs::read_dir(directory).unwrap().map(Result::unwrap).filter_map(read).collect()
}

fn to_answers(logs: BTreeMap<String, String>, services: &BTreeMap<String, String>) -> Answers {
    let mut answers = Answers::new();
    for (container, log) in logs {
        let mut report = parse_log(&log);
        let service = container.split('-').next().unwrap();
        report.insert(SAMPLE.into(), services[service].clone());
        // A setup service is observed through the marks that it leaves.
        if !report.contains_key("variable EXITS") {
            answers.insert(container, report);
        }
    }
    answers
}
