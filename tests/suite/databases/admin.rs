//! Administrative actions and stress settings: each action succeeds on the real server, and the run
//! stays valid.

use serde_json::Value;

use crate::support::{Need, TestDir};

fn assert_actions_succeed(store: &str, actions: &[&str], arguments: &[&str]) {
    let Some(dir) = TestDir::for_database(store) else { return };
    assert_actions_succeed_in(&dir, store, actions, arguments);
}

/// Asserts that each of `actions` succeeds on n1. Each is tried several times, because on a busy
/// machine an attempt may coincide with an election.
fn assert_actions_succeed_in(dir: &TestDir, store: &str, actions: &[&str], arguments: &[&str]) {
    let step = |(index, action): (usize, &&str)| {
        format!("every 2s from {}ms until 5s admin {action} on n1", 200 + 450 * index)
    };
    let schedule = actions.iter().enumerate().map(step).collect::<Vec<_>>().join("; ");
    let common = ["--time-limit", "7s", "--rate", "100", "--schedule", &schedule];
    let run = dir.test_database(store, &[&common, arguments].concat());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let history = std::fs::read_to_string(dir.latest_run().join("history.jsonl")).unwrap();
    let entries: Vec<Value> =
        history.lines().filter_map(|it| serde_json::from_str(it).ok()).collect();
    let succeeded = |fault: &Value| {
        entries.iter().any(|it| it["f"] == "took-effect" && it["value"]["fault"] == *fault)
    };
    for action in actions {
        let sentence = format!("{action} on n1");
        let mut attempts = entries.iter().filter(|it| it["value"]["sentence"] == sentence);
        assert!(
            attempts.any(|it| succeeded(&it["value"]["fault"])),
            "{action}: {}",
            run.full_output()
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn etcd_admin_actions_succeed_while_clients_watch() {
    let (store, actions) =
        ("etcd:snapshots=frequent,values=large", ["compact", "defragment", "snapshot"]);
    assert_actions_succeed(store, &actions, &["--workload", "watch"]);
}

#[test]
#[ignore = "slow tier"]
fn nats_admin_actions_succeed_on_one_node_and_in_a_cluster() {
    let actions = ["snapshot", "update-stream", "scratch-stream", "purge-subject", "consumer"];
    assert_actions_succeed("nats:values=large", &actions, &["--workload", "log", "--nodes", "1"]);
    assert_actions_succeed("nats", &["step-down"], &["--workload", "log"]);
    assert_actions_succeed("nats", &["transfer-leader"], &["--workload", "log"]);
}

#[test]
#[ignore = "slow tier"]
fn races_and_maintenance_succeed_in_a_cluster() {
    for (store, actions, workload) in [
        ("etcd:snapshot-count=100", &["race", "hash", "update-member"][..], "long-watch"),
        ("nats", &["race"], "log"),
        ("zookeeper", &["race"], "register"),
        ("redis", &["race", "disconnect-replicas"], "register"),
        ("redis-cluster", &["race"], "register"),
    ] {
        assert_actions_succeed(store, actions, &["--workload", workload]);
    }
}

#[test]
#[ignore = "slow tier"]
fn postgres_admin_actions_succeed_with_varied_statements() {
    let store = "postgres:snapshots=frequent,statements=varied,connections=short";
    let actions = ["checkpoint", "vacuum", "switch-wal", "reindex"];
    assert_actions_succeed(store, &actions, &["--workload", "counter"]);
}

#[test]
#[ignore = "slow tier"]
fn redis_admin_actions_succeed_on_one_node() {
    let actions = ["rewrite-aof", "snapshot", "change-setting"];
    assert_actions_succeed("redis:snapshots=frequent", &actions, &["--nodes", "1"]);
}

#[test]
#[ignore = "slow tier"]
fn a_store_file_can_define_admin_actions() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let init = dir.rashomon(&["init", "store.py", "store.toml"]);
    assert_eq!(init.code(), Some(0), "{}", init.full_output());
    let file = std::fs::read_to_string(dir.path().join("store.toml")).unwrap();
    dir.write("store.toml", file + "\n[admin]\nmark = [{ run = 'test {node} = n1' }]\n");
    assert_actions_succeed_in(&dir, "store.toml", &["mark"], &["--nodes", "1"]);
}
