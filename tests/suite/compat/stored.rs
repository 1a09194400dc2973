//! Files written by each release can still be checked, replayed, merged and opened by a node.
//!
//! Each row of `stored/index.tsv` has a shell command, its exit code, and text that it must print.
//! There is a test for each release and [`Group`] of rows, so that rows overlap while they wait.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use flate2::read::GzDecoder;
use reqwest::StatusCode;
use serde_json::Value;

use super::{
    RELEASES, Workspace, assert_no_failures, current_binary, data, needs_of, read, releases_in,
};
use crate::support::TestDir;

/// The prefix of rows that start a node on a stored data directory and read its keys.
const READ_NODE: &str = "read-node ";

/// Time allowed for a node to start and respond. Only a hang reaches this limit.
const NODE_DEADLINE: Duration = Duration::from_secs(120);

/// Declares a test for each release and group, and lists these pairs in `TESTED`.
macro_rules! tests {
    ($($(#[$tier:meta])* $name:ident: $release:literal $group:ident,)*) => {
        pub(super) const TESTED: &[(&str, Group)] = &[$(($release, Group::$group)),*];
        $(
            #[test]
            $(#[$tier])*
            fn $name() {
                assert_rows_pass($release, Group::$group);
            }
        )*
    };
}

/// Rows that start no cluster.
mod opened {
    use super::{Group, assert_rows_pass};

    tests! {
        files_of_92e839f: "92e839f" Files,
        simulations_of_92e839f: "92e839f" Simulation,
        data_directories_of_92e839f: "92e839f" Node,
        files_of_41b64f6: "41b64f6" Files,
        simulations_of_41b64f6: "41b64f6" Simulation,
        data_directories_of_41b64f6: "41b64f6" Node,
        files_of_d8b315d: "d8b315d" Files,
        simulations_of_d8b315d: "d8b315d" Simulation,
        data_directories_of_d8b315d: "d8b315d" Node,
        files_of_eff7e0c: "eff7e0c" Files,
        simulations_of_eff7e0c: "eff7e0c" Simulation,
        data_directories_of_eff7e0c: "eff7e0c" Node,
        files_of_7ba2a00: "7ba2a00" Files,
        simulations_of_7ba2a00: "7ba2a00" Simulation,
        data_directories_of_7ba2a00: "7ba2a00" Node,
        files_of_2f61e7c: "2f61e7c" Files,
        simulations_of_2f61e7c: "2f61e7c" Simulation,
        data_directories_of_2f61e7c: "2f61e7c" Node,
        files_of_2538cb6: "2538cb6" Files,
        simulations_of_2538cb6: "2538cb6" Simulation,
        data_directories_of_2538cb6: "2538cb6" Node,
        files_of_2a8316a: "2a8316a" Files,
        simulations_of_2a8316a: "2a8316a" Simulation,
        data_directories_of_2a8316a: "2a8316a" Node,
    }
}

/// Rows that repeat a live run or a hunt. Together they wait for minutes.
mod repeated {
    use super::{Group, assert_rows_pass};

    tests! {
        raft_of_92e839f: "92e839f" Raft,
        #[ignore = "slow tier"] other_built_in_stores_of_92e839f: "92e839f" OtherBuiltIn,
        #[ignore = "slow tier"] raft_of_41b64f6: "41b64f6" Raft,
        #[ignore = "slow tier"] other_built_in_stores_of_41b64f6: "41b64f6" OtherBuiltIn,
        #[ignore = "slow tier"] store_files_of_41b64f6: "41b64f6" StoreFile,
        #[ignore = "slow tier"] own_workloads_of_41b64f6: "41b64f6" OwnWorkload,
        #[ignore = "slow tier"] raft_of_d8b315d: "d8b315d" Raft,
        #[ignore = "slow tier"] store_files_of_d8b315d: "d8b315d" StoreFile,
        #[ignore = "slow tier"] own_workloads_of_d8b315d: "d8b315d" OwnWorkload,
        #[ignore = "slow tier"] power_loss_of_d8b315d: "d8b315d" PowerLoss,
        hunt_of_d8b315d: "d8b315d" Hunt,
        #[ignore = "slow tier"] raft_of_eff7e0c: "eff7e0c" Raft,
        #[ignore = "slow tier"] store_files_of_eff7e0c: "eff7e0c" StoreFile,
        #[ignore = "slow tier"] own_workloads_of_eff7e0c: "eff7e0c" OwnWorkload,
        #[ignore = "slow tier"] hunt_of_eff7e0c: "eff7e0c" Hunt,
        #[ignore = "slow tier"] raft_of_7ba2a00: "7ba2a00" Raft,
        #[ignore = "slow tier"] store_files_of_7ba2a00: "7ba2a00" StoreFile,
        #[ignore = "slow tier"] own_workloads_of_7ba2a00: "7ba2a00" OwnWorkload,
        hunt_of_7ba2a00: "7ba2a00" Hunt,
        #[ignore = "slow tier"] raft_of_2f61e7c: "2f61e7c" Raft,
        #[ignore = "slow tier"] store_files_of_2f61e7c: "2f61e7c" StoreFile,
        #[ignore = "slow tier"] own_workloads_of_2f61e7c: "2f61e7c" OwnWorkload,
        #[ignore = "slow tier"] hunt_of_2f61e7c: "2f61e7c" Hunt,
        #[ignore = "slow tier"] raft_of_2538cb6: "2538cb6" Raft,
        #[ignore = "slow tier"] store_files_of_2538cb6: "2538cb6" StoreFile,
        #[ignore = "slow tier"] own_workloads_of_2538cb6: "2538cb6" OwnWorkload,
        #[ignore = "slow tier"] hunt_of_2538cb6: "2538cb6" Hunt,
        raft_of_2a8316a: "2a8316a" Raft,
        #[ignore = "slow tier"] other_built_in_stores_of_2a8316a: "2a8316a" OtherBuiltIn,
        store_files_of_2a8316a: "2a8316a" StoreFile,
        #[ignore = "slow tier"] own_workloads_of_2a8316a: "2a8316a" OwnWorkload,
        #[ignore = "slow tier"] hunt_of_2a8316a: "2a8316a" Hunt,
    }
}

/// A kind of row. A release's rows of one group should take at most about 15 seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    /// Checks, converts, lists, merges or simulates stored files.
    Files,
    /// Replays a simulated run with `again`.
    Simulation,
    /// Starts a node on a stored data directory.
    Node,
    /// Repeats a live run of the built-in Raft store.
    Raft,
    /// Repeats a live run of another built-in store.
    OtherBuiltIn,
    /// Runs the nodes that a store file describes.
    StoreFile,
    /// Repeats a run of a user's workload, test commands or Maelstrom node.
    OwnWorkload,
    /// Repeats a run with a power loss at a crash point.
    PowerLoss,
    /// Resumes a hunt.
    Hunt,
}

impl Group {
    fn of(command: &str, stored: &TestDir) -> Group {
        match command.split(' ').collect::<Vec<_>>()[..] {
            _ if command.starts_with(READ_NODE) => Group::Node,
            ["rashomon", "again", run, ..] => Group::of_repeating(run, stored),
            ["rashomon", "test", ..] => Group::StoreFile,
            ["rashomon", "hunt", ..] => Group::Hunt,
            _ => Group::Files,
        }
    }

    /// Returns the group of a row that repeats the stored run in the directory `run`.
    fn of_repeating(run: &str, stored: &TestDir) -> Group {
        let is_one_of = |names: &[&str]| names.iter().any(|name| run.contains(name));
        if stored.unpack(run).join("scenario.toml").exists() {
            Group::Simulation
        } else if is_one_of(&["/test-raft"]) {
            Group::Raft
        } else if is_one_of(&["/own-store", "/own-client", "/without-namespaces"]) {
            Group::StoreFile
        } else if is_one_of(&["/own-model", "/commands", "/maelstrom-"]) {
            Group::OwnWorkload
        } else if is_one_of(&["/power-loss"]) {
            Group::PowerLoss
        } else {
            Group::OtherBuiltIn
        }
    }
}

struct Row {
    release: &'static str,
    group: Group,
    command: String,
    exit: i32,
    text: String,
}

impl Row {
    fn parse(line: &str, stored: &TestDir) -> Row {
        let [command, exit, text] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("expected three columns: {line}");
        };
        let [release] = releases_in(command)[..] else {
            panic!("expected the files of one release: {line}");
        };
        Row {
            release,
            group: Group::of(command, stored),
            command: command.to_owned(),
            exit: exit.parse().expect("an exit code"),
            text: text.to_owned(),
        }
    }

    /// Runs the row in a fresh workspace. Returns a description of the failure, if any.
    fn failure(&self) -> Option<String> {
        let workspace = Workspace::for_command(current_binary(), &self.command);
        match self.command.strip_prefix(READ_NODE) {
            Some(directory) => self.failure_of_node(&workspace, directory),
            None => self.failure_of_command(&workspace),
        }
    }

    fn failure_of_command(&self, workspace: &Workspace) -> Option<String> {
        let Row { command, exit, text, .. } = self;
        let run = workspace.shell(command);
        let has_text = run.stdout.contains(text) || run.stderr.contains(text);
        (run.code() != Some(*exit) || !has_text)
            .then(|| format!("{command}\nexpected exit {exit} and {text:?}: {}", run.full_output()))
    }

    /// Starts the node whose configuration and data are in `directory`, and reads its keys.
    fn failure_of_node(&self, workspace: &Workspace, directory: &str) -> Option<String> {
        let Row { command, exit, text, .. } = self;
        let node = workspace.dir.path().join(directory);
        let compressed = File::open(node.join("data/node.redb.gz")).expect("a stored database");
        let mut database = File::create(node.join("data/node.redb")).expect("a writable copy");
        io::copy(&mut GzDecoder::new(compressed), &mut database).expect("valid gzip");
        drop(database);

        // The node runs until its standard input closes.
        let (stdin, keep_alive) = io::pipe().expect("a pipe");
        let config = format!("{directory}/config.json");
        let running = workspace.dir.start_with(&["node", "--config", &config], stdin);
        let started = Instant::now();
        let values = loop {
            let address = fs::read_to_string(node.join("address")).ok();
            let values = address.and_then(|address| read_keys(address.trim()));
            if values.is_some() || started.elapsed() > NODE_DEADLINE {
                break values;
            }
            thread::sleep(Duration::from_millis(50));
        };
        drop(keep_alive);
        let run = running.finish();
        (run.code() != Some(*exit) || values.as_ref() != Some(text)).then(|| {
            let output = run.full_output();
            format!("{command}\nexpected exit {exit} and {text:?}, but read {values:?}: {output}")
        })
    }
}

fn rows() -> Vec<Row> {
    let stored = TestDir::new();
    read(&data("stored/index.tsv")).lines().skip(1).map(|line| Row::parse(line, &stored)).collect()
}

fn assert_rows_pass(release: &str, group: Group) {
    let mut rows = rows();
    rows.retain(|row| {
        row.release == release
            && row.group == group
            && rashomon_prerequisite::has(needs_of(&row.command))
    });
    assert_no_failures(&rows.iter().filter_map(Row::failure).collect::<Vec<_>>());
}

#[test]
fn every_row_has_a_test_and_every_test_has_rows() {
    let rows = rows();
    for release in RELEASES {
        assert!(rows.iter().any(|row| row.release == release), "{release} has no rows");
    }
    let needed: BTreeSet<_> = rows.iter().map(|row| (row.release, row.group)).collect();
    let tested: BTreeSet<_> = opened::TESTED.iter().chain(repeated::TESTED).copied().collect();
    assert_eq!(needed, tested);
}

/// Reads the three stored keys. Returns `None` while the node is unreachable or has no leader.
fn read_keys(address: &str) -> Option<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let client = reqwest::Client::builder().no_proxy().timeout(NODE_DEADLINE).build();
    let client = client.expect("an HTTP client");
    runtime.expect("a runtime").block_on(async {
        let mut values = String::new();
        for key in ["x", "name", "list"] {
            let response = client.get(format!("http://{address}/kv/{key}")).send().await.ok()?;
            let status = response.status();
            if status == StatusCode::MISDIRECTED_REQUEST || status.is_server_error() {
                return None;
            }
            let body: Value = response.json().await.ok()?;
            values += &format!("{{\"value\":{}}}", body["value"]);
        }
        Some(values)
    })
}
