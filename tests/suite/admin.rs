//! Administrative actions and stress settings: each action succeeds on the real server, and the run stays valid.

use serde_json::Value;

use crate::support::Bench;

/// Runs each of `actions` on n1 a few times, because one may meet an election on a busy machine.
fn succeed(bench: &Bench, store: &str, actions: &[&str], arguments: &[&str]) {
    let step = |(index, action): (usize, &&str)| {
        format!("every 2s from {}ms until 5s admin {action} on n1", 200 + 450 * index)
    };
    let schedule = actions.iter().enumerate().map(step).collect::<Vec<_>>().join("; ");
    let common = ["--time-limit", "7s", "--rate", "100", "--schedule", &schedule];
    let Some(run) = bench.test_installed(store, &[&common, arguments].concat()) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let history = std::fs::read_to_string(bench.latest().join("history.jsonl")).unwrap();
    let entries: Vec<Value> =
        history.lines().filter_map(|it| serde_json::from_str(it).ok()).collect();
    let succeeded = |fault: &Value| {
        entries.iter().any(|it| it["f"] == "bite" && it["value"]["fault"] == *fault)
    };
    for action in actions {
        let sentence = format!("{action} on n1");
        let mut attempts = entries.iter().filter(|it| it["value"]["sentence"] == sentence);
        assert!(
            attempts.any(|it| succeeded(&it["value"]["fault"])),
            "{action}: {}",
            run.everything()
        );
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn etcd_is_administered_while_clients_watch() {
    let (store, actions) =
        ("etcd:snapshots=frequent,values=large", ["compact", "defragment", "snapshot"]);
    succeed(&Bench::new(), store, &actions, &["--workload", "watch"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn nats_is_administered_alone_and_in_a_cluster() {
    let actions = ["snapshot", "update-stream", "scratch-stream", "purge-subject", "consumer"];
    succeed(&Bench::new(), "nats:values=large", &actions, &["--workload", "log", "--nodes", "1"]);
    succeed(&Bench::new(), "nats", &["step-down"], &["--workload", "log"]);
    succeed(&Bench::new(), "nats", &["transfer-leader"], &["--workload", "log"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn postgres_is_administered_while_statements_vary() {
    let store = "postgres:snapshots=frequent,statements=varied,connections=short";
    let actions = ["checkpoint", "vacuum", "switch-wal", "reindex"];
    succeed(&Bench::new(), store, &actions, &["--workload", "counter"]);
}

#[test]
fn a_single_redis_is_administered() {
    let actions = ["rewrite-aof", "snapshot", "change-setting"];
    succeed(&Bench::new(), "redis:snapshots=frequent", &actions, &["--nodes", "1"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_store_file_names_its_actions() {
    let bench = Bench::new();
    let init = bench.rashomon(&["init", "store.py", "store.toml"]);
    assert_eq!(init.code(), Some(0), "{}", init.everything());
    let file = std::fs::read_to_string(bench.path().join("store.toml")).unwrap();
    bench.write("store.toml", file + "\n[admin]\nmark = [{ run = 'test {node} = n1' }]\n");
    succeed(&bench, "store.toml", &["mark"], &["--nodes", "1"]);
}
