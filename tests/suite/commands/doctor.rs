//! Tests that `rashomon doctor` probes each fault and reports missing prerequisites.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::{CommandOutput, Need, TestDir};

fn findings(finished: &CommandOutput) -> Vec<Value> {
    assert_eq!(finished.code(), Some(0), "{}", finished.full_output());
    let diagnosis: Value = serde_json::from_str(&finished.stdout).expect("JSON");
    assert_eq!(diagnosis["schema"], 1);
    diagnosis["findings"].as_array().expect("findings").clone()
}

fn find_finding<'a>(findings: &'a [Value], area: &str, faults: &str) -> &'a Value {
    let is_match = |finding: &&Value| finding["area"] == area && finding["faults"] == faults;
    findings
        .iter()
        .find(is_match)
        .unwrap_or_else(|| panic!("no {faults} of {area} in {findings:#?}"))
}

#[test]
#[ignore = "slow tier"]
fn doctor_probes_faults_and_explains_unavailable_ones() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    let finished = dir.rashomon(&["doctor", "--json"]);
    let findings = findings(&finished);
    for (area, faults) in [
        ("links", "cut, hold, slow, lose, limit, reset, half-open"),
        ("processes", "kill, stop, pause, slow-cpu"),
    ] {
        assert_eq!(
            find_finding(&findings, area, faults)["can"],
            true,
            "{}",
            finished.full_output()
        );
    }
    // Schedules support only two clock faults for external binaries: jumps and drift.
    #[cfg(target_os = "linux")]
    find_finding(&findings, "clocks", "clock-jump, clock-drift");
    if findings.iter().any(|finding| finding["area"] == "hosts" && finding["faults"] == "cut") {
        find_finding(&findings, "hosts", "commands");
    }
    for finding in &findings {
        let message = finding["said"].as_str().expect("a message");
        assert!(!message.is_empty(), "{finding}");
        // An unavailable fault must come with its prerequisite.
        let has_remedy = ["needs", "install", "only"].iter().any(|word| message.contains(word));
        assert!(finding["can"] == true || has_remedy, "{finding}");
    }
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    let run = dir.rashomon(&["doctor"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("network faults for built-in stores"), "{}", run.stdout);
}

#[test]
#[ignore = "slow tier"]
fn the_store_option_limits_doctor_to_what_that_store_needs() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    let raft = findings(&dir.rashomon(&["doctor", "--store", "raft", "--json"]));
    let areas: BTreeSet<&str> = raft.iter().filter_map(|it| it["area"].as_str()).collect();
    assert_eq!(areas, BTreeSet::from(["links", "nodes"]));
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow tier"]
fn doctor_prints_the_binary_of_a_store_and_its_version() {
    use std::os::unix::fs::PermissionsExt;

    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    let program = dir.write("etcd", "#!/bin/sh\necho etcd Version: 9.9\n");
    std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755))
        .expect("the file can be made executable");
    let run = dir.rashomon(&["doctor", "--store", "etcd:program=."]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("/etcd, etcd Version: 9.9\n"), "{}", run.stdout);
    assert!(!run.stdout.contains("built-in stores"), "{}", run.stdout);
}

/// Hides `ip` in a private mount namespace, as if it were not installed.
#[cfg(target_os = "linux")]
#[test]
fn a_missing_binary_is_reported_with_its_package() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    // The sbin directories are not on every user's `PATH`.
    let hide = "for program in $(PATH=$PATH:/usr/sbin:/sbin; command -v ip); do \
                mount --bind /dev/null \"$(readlink -f \"$program\")\" || exit 42; done; exec \"$@\"";
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--mount", "sh", "-c", hide, "sh"]);
    command.arg(env!("CARGO_BIN_EXE_rashomon")).args(["doctor", "--json"]).stdin(Stdio::null());
    let finished = dir.spawn(&mut command).finish();
    let findings = findings(&finished);
    let is_for_images = |finding: &&Value| finding["faults"] == "images, Compose files, host names";
    let hosts: Vec<&Value> = findings.iter().filter(is_for_images).collect();
    assert_eq!(hosts.len(), 1, "without ip, images must have a finding: {findings:#?}");
    assert_eq!(hosts[0]["can"], false);
    let message = hosts[0]["said"].as_str().expect("a message");
    assert!(message.contains("`ip` is not installed") && message.contains("iproute2"), "{message}");
}
