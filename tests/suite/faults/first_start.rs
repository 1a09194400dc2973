//! `track first-start` puts at risk what a node itself has not synced before the workload, and
//! nothing that was set up for the node. Hunts crash a first start only where that is fair.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

use rashomon_systems::internal::registry;

use super::power_loss::{Disk, assert_outcome, run};
use crate::support::{Need, TestDir};

const POWER_LOSS: &str = "at 600ms power-loss n1 for 50ms";
const TRACKED: &str = "track first-start; at 600ms power-loss n1 for 50ms";
const UNSYNCED_IDENTITY: &str = "{data}/state sync identity";

#[test]
#[ignore = "slow tier"]
fn a_file_that_the_first_start_never_syncs_is_lost_only_if_tracked() {
    let tracked = run(Disk::Simulated, UNSYNCED_IDENTITY, "", TRACKED);
    let expected = ["the file identity is empty", "unsynced since before the workload"];
    assert_outcome(tracked, 1, &expected, &[]);
    let untracked = run(Disk::Simulated, UNSYNCED_IDENTITY, "", POWER_LOSS);
    assert_outcome(untracked, 0, &["took effect"], &["before the workload"]);
}

#[test]
#[ignore = "slow tier"]
fn files_that_were_set_up_for_a_node_stay_durable() {
    // The store exits if a file whose name starts with `identity` is empty. Their writers are the
    // node's shell, a tool in the node, and a command outside the node.
    let settings = r#"
init = "echo 1 >{data}/identity-1; awk 'BEGIN { print 2 >\"{data}/identity-2\" }'"
setup = [{ run = "echo 3 >{data}/identity-3" }]
"#;
    let run = run(Disk::Simulated, "{data}/state sync", settings, TRACKED);
    assert_outcome(run, 0, &["took effect"], &["identity"]);
}

#[test]
#[ignore = "slow tier"]
fn tracking_has_no_effect_on_real_disks() {
    let run = run(Disk::Real, UNSYNCED_IDENTITY, "", TRACKED);
    assert_outcome(run, 0, &["`track first-start` had no effect"], &[]);
}

#[test]
fn only_a_server_that_starts_alone_must_resume_its_first_start() {
    let dir = TestDir::new();
    dir.write("launch", "#!/usr/bin/env bash\n");
    dir.write("server.py", "#!/usr/bin/env python3\n");
    for (keys, expected) in [
        ("start = './server --listen {address} --data {data} 2>&1'", true),
        ("start = 'mkdir -p {data}/db && ./server.py {address}'", true),
        ("[[roles]]\nname = 'db'\nstart = './server {address}'", true),
        ("start = './server {address}'\ninit = './format {data}'", false),
        ("start = './server {address}'\nsetup = [{ request = 'POST /init' }]", false),
        ("start = './server {address}'\nafter_restart = [{ request = 'POST /unseal' }]", false),
        ("start = './server {address}'\nimage = 'server'", false),
        ("[[roles]]\nname = 'db'\nstart = './server {address}'\ninit = './format'", false),
        ("start = '[ -e {data}/db ] || ./format {data}; ./server {address}'", false),
        ("start = './format {data} && ./server {address}'", false),
        ("start = './server {address} $(./flags {data})'", false),
        ("start = 'sh start {address}'", false),
        ("start = 'server-start.sh {address}'", false),
        ("start = './launch {address}'", false),
        // `PATH` has a shell script and a binary with these names.
        ("start = 'ldd {address}'", false),
        ("start = 'sleep {address}'", true),
        ("nodes = ['127.0.0.1:7001']", false),
    ] {
        let path = dir.write("store.toml", format!("client = './client'\n{keys}"));
        let store = registry::find(path.to_str().expect("a UTF-8 path")).expect(keys);
        assert_eq!(store.hunt_options().resumes_first_start, expected, "{keys}");
    }
}

#[test]
fn a_built_in_node_starts_after_a_kill_at_any_file_system_call_of_its_first_start() {
    let Some(dir) = TestDir::with(&[Need::Script("strace -o /dev/null true")]) else { return };
    let data = dir.path().canonicalize().unwrap().join("data");
    let config = serde_json::json!({ "id": 1, "data_dir": data, "store": "raft" });
    dir.write("node.json", config.to_string());
    // A node exits once it has started, because its input is empty.
    let node = ["node", "--config", "node.json"];
    let mut kills = 0;
    // A question mark allows a call that this architecture lacks.
    let calls = "?mkdir,mkdirat openat flock ftruncate pwrite64 fdatasync fsync ?rename,?renameat";
    for call in calls.split(' ') {
        for number in 1.. {
            let mut traced = Command::new("strace");
            for path in [data.clone(), data.join("node.new"), data.join("node.redb")] {
                traced.arg("-P").arg(path);
            }
            traced.args([
                "-fo",
                "/dev/null",
                "-e",
                &format!("inject={call}:signal=KILL:when={number}"),
            ]);
            traced.arg(env!("CARGO_BIN_EXE_rashomon")).args(node);
            let first = traced.current_dir(dir.path()).stdin(Stdio::null()).output().unwrap();
            let second = dir.rashomon(&node);
            assert_eq!(second.code(), Some(0), "{call} {number}: {}", second.full_output());
            assert_eq!(fs::read_dir(&data).unwrap().count(), 1, "{call} {number}");
            fs::remove_dir_all(&data).unwrap();
            if first.status.signal().is_none() {
                assert!(first.status.success(), "{first:?}");
                break;
            }
            kills += 1;
        }
    }
    assert!(kills > 20, "{kills}");
}
