//! Files written by each release can still be checked, replayed, merged and opened by a node.
//!
//! Each row of `stored/index.tsv` has a shell command, its exit code, and text that it must print.

use std::fs::{self, File};
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use flate2::read::GzDecoder;
use reqwest::StatusCode;
use serde_json::Value;

use super::{RELEASES, Workspace, assert_no_failures, data, lacks_python, read};

/// The prefix of rows that start a node on a stored data directory and read its keys.
const READ_NODE: &str = "read-node ";

/// Time allowed for a node to start and respond. Only a hang reaches this limit.
const NODE_DEADLINE: Duration = Duration::from_secs(120);

struct Row {
    command: String,
    exit: i32,
    text: String,
}

/// A group of rows in `stored/index.tsv`. Each group has its own test, so that the groups run in
/// parallel.
#[derive(PartialEq)]
enum Group {
    Node,
    /// Runs of nodes written in Python, most of which also need network namespaces.
    Python,
    Again,
    Other,
}

impl Row {
    fn group(&self) -> Group {
        let command = &self.command;
        let is_again = command.starts_with("rashomon again");
        if command.starts_with(READ_NODE) {
            Group::Node
        } else if command.starts_with("rashomon test --store")
            || command.starts_with("rashomon hunt")
            || is_again
                && ["/own-", "/power-loss", "/maelstrom-"].iter().any(|it| command.contains(it))
        {
            Group::Python
        } else if is_again {
            Group::Again
        } else {
            Group::Other
        }
    }

    /// Runs the command in a fresh workspace. Returns a description of the failure, if any.
    fn failure(&self) -> Option<String> {
        let Row { command, exit, text } = self;
        let run = Workspace::new().shell(command);
        let lacks_namespaces =
            ["no sandbox", "not permitted", "unshare"].iter().any(|it| run.stderr.contains(it));
        if self.group() == Group::Python && run.code() == Some(4) && lacks_namespaces {
            rashomon_prerequisite::missing(run.stderr.trim());
            return None;
        }
        let has_text = run.stdout.contains(text) || run.stderr.contains(text);
        (run.code() != Some(*exit) || !has_text)
            .then(|| format!("{command}\nexpected exit {exit} and {text:?}: {}", run.full_output()))
    }
}

fn rows(group: &Group) -> Vec<Row> {
    let parse = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
        [command, exit, text] => Row {
            command: command.to_owned(),
            exit: exit.parse().expect("an exit code"),
            text: text.to_owned(),
        },
        _ => panic!("expected three columns: {line}"),
    };
    let index = read(&data("stored/index.tsv"));
    let rows: Vec<Row> =
        index.lines().skip(1).map(parse).filter(|it| it.group() == *group).collect();
    assert!(!rows.is_empty(), "the index has no rows of this group");
    assert!(RELEASES.iter().all(|release| index.contains(release)), "a release has no rows");
    rows
}

fn failures(group: &Group) -> Vec<String> {
    rows(group).iter().filter(|row| !lacks_python(&row.command)).filter_map(Row::failure).collect()
}

#[test]
fn stored_histories_scenarios_and_campaigns_give_the_same_results() {
    assert_no_failures(&failures(&Group::Other));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn stored_runs_of_built_in_stores_can_be_repeated() {
    assert_no_failures(&failures(&Group::Again));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn stored_runs_of_external_stores_can_be_repeated() {
    assert_no_failures(&failures(&Group::Python));
}

#[test]
fn nodes_read_stored_data_directories() {
    for row in rows(&Group::Node) {
        let directory = &row.command[READ_NODE.len()..];
        let Workspace { dir, .. } = Workspace::new();
        let node = dir.path().join(directory);
        let compressed = File::open(node.join("data/node.redb.gz")).expect("a stored database");
        let mut database = File::create(node.join("data/node.redb")).expect("a writable copy");
        io::copy(&mut GzDecoder::new(compressed), &mut database).expect("valid gzip");
        drop(database);

        // The node runs until its standard input closes.
        let (stdin, keep_alive) = io::pipe().expect("a pipe");
        let config = format!("{directory}/config.json");
        let running = dir.start_with(&["node", "--config", &config], stdin);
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
        let expected = (Some(row.exit), Some(row.text));
        assert_eq!((run.code(), values), expected, "{directory}: {}", run.full_output());
    }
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
