//! Tests fault injection on remote machines through the system's `ssh`. Each of three network
//! namespaces runs etcd and a real sshd, which needs root.
#![cfg(target_os = "linux")]

use std::fs;
use std::path::Path;

use rashomon_nemesis::internal::inject::hosts::sandbox::privileged_sandbox;

use crate::support::{Need, TestDir};

const NODES: &str = r#"
nodes = ["10.9.0.1:2379", "10.9.0.2:2379", "10.9.0.3:2379"]

[faults]
ssh = "ssh -F none -i key -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=hosts -o KexAlgorithms=curve25519-sha256 root@{host}"
pid = "cat /run/{node}.pid"
start = "sh /run/start {number}"
logs = "cat /run/{node}.log"
"#;

#[test]
#[ignore = "slow tier"]
fn faults_are_injected_and_healed_over_ssh() {
    let programs = ["sshd", "ssh", "etcd", "nft", "ps"].map(Need::Program);
    let Some(dir) = TestDir::with(&[&[Need::Sandbox, Need::Root], &programs[..]].concat()) else {
        return;
    };
    let etcd = include_str!("../../../examples/etcd.toml");
    let etcd = etcd.split_once("\n[vary]").expect("the settings of `start` vary").0;
    dir.write("remote.toml", NODES.to_owned() + &etcd[etcd.find("\n[").expect("a TOML table")..]);
    // The last three faults stay active, so the end of the run must heal them.
    let schedule = "at 0.5s cut leader | rest; at 6.5s heal; at 7s stop n1; at 8s restart; \
                    at 9s cut n1 | rest; at 9s pause n2; at 9s kill n3";
    let mut command = privileged_sandbox(Path::new("sh")).expect("the probe created a sandbox");
    command.args([
        "-c",
        include_str!("ssh.sh"),
        "sh",
        env!("CARGO_BIN_EXE_rashomon"),
        "test",
        "-v",
    ]);
    command.args([
        "--store",
        "remote.toml",
        "--rate",
        "50",
        "--time-limit",
        "14s",
        "--schedule",
        schedule,
    ]);
    let run = dir.spawn(&mut command).finish();
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("5, all took effect"), "{}", run.full_output());
    let cut = run.stdout.lines().find(|line| line.contains("no messages between"));
    assert!(cut.is_some_and(|line| line.contains("elected")), "{}", run.full_output());
    let read = |path: &Path| fs::read_to_string(dir.path().join(path)).expect("the file exists");
    assert_eq!(read("rules".as_ref()), "");
    let states = read("states".as_ref());
    assert!(states.lines().count() == 3 && !states.contains(['T', 'Z']), "{states}");
    for (node, starts) in [("n1", 2), ("n2", 1), ("n3", 2)] {
        let log = read(&dir.latest_run().join("nodes").join(node).join("log"));
        assert_eq!(log.matches("ready to serve client requests").count(), starts, "{log}");
    }
}
