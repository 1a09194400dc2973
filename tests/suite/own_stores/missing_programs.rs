//! What a store needs from the machine, and what Rashomon says if a program is missing.

use std::process::Command;

use super::store_files::with_guide_files;
use crate::support::{Need, TestDir};

/// Hides every copy of the programs in `$0`, and runs the other arguments.
const HIDE: &str = r#"
for directory in $(echo "$PATH" | tr : ' ') /usr/sbin /sbin; do
  for name in $0; do
    [ ! -f "$directory/$name" ] || mount --bind /dev/null "$directory/$name"
  done
done
exec "$@""#;

/// Runs the command `line` without the programs `hidden`, in the namespaces that the options
/// `unshare` create. Asserts the exit `code`, and returns the output on one line.
#[track_caller]
fn run_without(dir: &TestDir, unshare: &str, hidden: &str, line: &str, code: i32) -> String {
    let mut command = Command::new("unshare");
    command.args([unshare, "sh", "-ec", HIDE, hidden, env!("CARGO_BIN_EXE_rashomon")]);
    command.args(shlex::split(line).unwrap()).env("XDG_CACHE_HOME", dir.path().join("cache"));
    let path = dir.search_path();
    let absolute = std::env::split_paths(&path).filter(|entry| entry.is_absolute());
    command.env("PATH", std::env::join_paths(absolute).unwrap());
    let run = dir.spawn(&mut command).finish();
    assert_eq!(run.code(), Some(code), "{line}\n{}", run.full_output());
    run.full_output().split_whitespace().collect::<Vec<_>>().join(" ")
}

const AS_USER: &str = "-rm";
const AS_ROOT: &str = "-m";

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "slow tier"]
fn a_store_file_gets_its_faults_from_util_linux_and_iproute2_alone() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python, Need::Root]) else { return };
    let dir = with_guide_files(dir);
    let faults = [
        "cut n2 | rest; then wait 1s; then heal",
        "hold n2 | rest; then wait 1s; then heal",
        "pause n2; then wait 1s; then resume",
        "kill n2; then restart",
        "power-loss n2; then restart",
    ];
    let steps = faults.map(|fault| format!("then wait for answer from n2 within 5s; then {fault}"));
    let options = "--nodes 2 --rate 30 --time-limit 15s";
    let line = format!("test --store store.toml {options} --schedule '{}'", steps.join("; "));
    // Root is the harder case, because it would prefer real disks.
    let output = run_without(&dir, AS_ROOT, "nft iptables mkfs.ext4 strace ps kill", &line, 0);
    assert!(output.contains("5, all took effect"), "{output}");
}

#[test]
#[cfg(feature = "databases")]
#[ignore = "slow tier"]
fn every_command_names_all_missing_programs_before_it_starts() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    dir.write("compose.yaml", "services: {db: {image: ./db.tar}}");
    dir.write("store.toml", "start = 'python3 store.py {address}'\nclient = 'node client.js'");
    for (line, packages) in [
        // The client is not required, because a run of commands would not start it.
        ("test --store store.toml", "python3"),
        ("test --store etcd", "etcd-server"),
        ("hunt --store redis-cluster", "redis-server"),
        ("campaign --store raft,etcd,nats --seeds 1..2", "etcd-server nats-server"),
        ("compare raft redis etcd", "etcd-server redis-server"),
        // The other stores can run without namespaces, and so without `ip`.
        ("test --store compose.yaml -- true", "iproute2 skopeo umoci"),
    ] {
        let hidden = "ip etcd nats-server node python3 redis-server skopeo umoci";
        let output = run_without(&dir, AS_USER, hidden, line, 4);
        assert!(output.contains(&format!("apt-get install {packages}")), "{line}: {output}");
        assert_eq!(output.matches("apt-get").count(), 1, "{line}: {output}");
        assert!(!dir.path().join("runs").exists(), "{line}");
    }
    let output = run_without(&dir, AS_USER, "python3", "doctor --store store.toml", 4);
    assert!(output.contains("`python3`"), "{output}");
}

#[test]
fn without_tc_link_faults_are_refused_or_left_out_with_a_note() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    // The notes come before the nodes start, so these need not.
    dir.write("store.toml", "start = 'false'\nclient = 'false'");
    for (faults, code) in [
        ("--nemesis link", 2),
        ("--schedule 'at 1s limit n1 | rest to 1kB/s'", 2),
        ("--nemesis all", 4),
    ] {
        let line = format!("test --store store.toml {faults}");
        let output = run_without(&dir, AS_USER, "tc", &line, code);
        assert!(output.contains("needs `tc` and `ss` for link faults; install"), "{output}");
    }
}

#[test]
#[should_panic = "must declare Need::Python"]
fn a_test_that_forgets_a_prerequisite_fails_on_every_machine() {
    let dir = TestDir::new();
    dir.spawn(Command::new("sh").args(["-c", "python3 -V"])).finish();
}
