//! Tests of restart policies, and of health checks during recovery.

use super::compose::{run, with_image};
use crate::support::{CommandOutput, Need, TestDir};

/// A Compose file with a service that is up while it holds the lock on `/shared/up`.
const DATABASE: &str = r#"
x-common: &common {image: ./image, user: root, volumes: ["shared:/shared"]}
volumes: {shared: }
services:
  db:
    <<: *common
    command: [sh, -c, "sleep 0.3; exec flock /shared/up sleep 1000"]
    healthcheck: {test: "! flock -n -s /shared/up ls"}
"#;

/// Runs the database and the service `other`, with the flags `more`. They make no assertions, so a
/// run without a violation is UNKNOWN.
fn test(other: &str, more: &[&str]) -> Option<CommandOutput> {
    let dir = with_image(&[])?;
    dir.write("compose.yaml", format!("{DATABASE}  other:\n    <<: *common\n{other}"));
    dir.write(
        "store.toml",
        "compose = 'compose.yaml'\nservices = { clients = ['db'], faults = ['db'] }",
    );
    Some(run(&dir, "test --store store.toml --time-limit 2s", more))
}

#[track_caller]
fn assert_outcome(run: &CommandOutput, code: i32, expected: &[&str]) {
    let output = run.full_output();
    assert_eq!(run.code(), Some(code), "{output}");
    let unwrapped = Vec::from_iter(output.split_whitespace()).join(" ");
    for words in expected {
        assert!(unwrapped.contains(words), "{words}: {output}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_service_may_exit_at_the_start_and_while_its_dependency_is_down() {
    // It always fails once, and its health check never passes.
    let worker = "    restart: always
    depends_on: [db]
    healthcheck: {test: ls /missing}
    command:
      - sh
      - -c
      - |
        [ -e /shared/tried ] || { : >/shared/tried; exit 1; }
        while ! flock -n -s /shared/up ls >/dev/null; do sleep 0.05; done; exit 1";
    let Some(run) = test(worker, &["--schedule", "at 100ms kill db for 1s"]) else { return };
    let counted = "other exited under its restart policy";
    assert_outcome(&run, 3, &[counted, "while the cluster started", "while db was unavailable"]);
}

#[test]
#[ignore = "slow tier"]
fn a_service_must_pass_its_health_check_again_after_the_faults() {
    // Only its first process takes the lock, so the check fails however slowly the second starts.
    let service = r#"    command: [sh, -c, "[ -e /shared/ran ] && exec sleep 1000; : >/shared/ran; exec flock /shared/lock sleep 1000"]
    healthcheck: {test: "[ -e /shared/ran ] && ! flock -n -s /shared/lock ls /shared/ran"}"#;
    let flags = ["--schedule", "at 1500ms kill other for 100ms", "--recovery-timeout", "4s"];
    let Some(run) = test(service, &flags) else { return };
    let finding = "other fails its health check, which it passed before the faults";
    assert_outcome(&run, 1, &[finding, "! flock -n -s /shared/lock", "output: /shared/ran"]);
}

#[test]
#[ignore = "slow tier"]
fn a_policy_does_not_hide_a_replica_that_fails_to_recover_while_its_peer_is_down() {
    let Some(dir) = with_image(&[]) else { return };
    // Its second start fails, and its third succeeds.
    let replica = "{image: ./image, user: root, restart: always, volumes: [/data], command: [sh, -c, \
        '[ -e /data/ran ] && [ ! -e /data/failed ] && { : >/data/failed; echo cannot replay; exit 1; }; \
        : >/data/ran; exec sleep 1000'], healthcheck: {test: ls /data/ran}}";
    dir.write("compose.yaml", format!("services: {{a: {replica}, b: {replica}}}"));
    dir.write("store.toml", "compose = 'compose.yaml'\nservices = { clients = ['a', 'b'] }");
    let words = "test --store store.toml --time-limit 2s";
    let run = run(&dir, words, &["--schedule", "at 100ms kill a,b for 100ms"]);
    assert_outcome(&run, 1, &["cannot replay"]);
}

fn assert_loop_is_reported(policy: &str, expected: &str) {
    let service = format!("    restart: {policy}\n    command: [sh, -c, 'echo bad flag; exit 7']");
    let Some(run) = test(&service, &["--nemesis", "none"]) else { return };
    assert_outcome(&run, 4, &["other did not come up", "exit status: 7", "bad flag", expected]);
}

#[test]
fn a_service_that_uses_up_its_restarts_fails_the_start() {
    assert_loop_is_reported("on-failure:2", "2 times while the cluster started");
}

#[test]
#[ignore = "slow tier"]
fn a_service_that_restarts_for_ever_fails_the_start() {
    assert_loop_is_reported("always", "never stayed up");
}

#[test]
#[ignore = "slow tier"]
fn a_campaign_retries_a_failed_start_without_the_files_of_the_first_attempt() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    dir.write("node.sh", "echo runs with files: $(ls /run/rashomon | wc -l); exit 7");
    let requests = "read.request = 'GET /'\nwrite.request = 'PUT /'";
    dir.write(
        "store.toml",
        format!("start = 'sh node.sh'\nconfine = false\nport = 7000\n{requests}"),
    );
    let words = "campaign --store store.toml --nodes 1 --seeds 1..2 --jobs 1 --time-limit 1s";
    let run = run(&dir, words, &["--nemesis", "kill", "--out", "out"]);
    assert_outcome(&run, 4, &["exit status: 7", "runs with files: 1"]);
}
