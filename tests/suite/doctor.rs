//! `rashomon doctor` tries what it says, and says what is missing.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::{Bench, Finished};

fn findings(finished: &Finished) -> Vec<Value> {
    assert_eq!(finished.code(), Some(0), "{}", finished.everything());
    let diagnosis: Value = serde_json::from_str(&finished.stdout).expect("JSON");
    assert_eq!(diagnosis["schema"], 1);
    diagnosis["findings"].as_array().expect("findings").clone()
}

fn of<'a>(findings: &'a [Value], area: &str, faults: &str) -> &'a Value {
    let ours = |finding: &&Value| finding["area"] == area && finding["faults"] == faults;
    findings.iter().find(ours).unwrap_or_else(|| panic!("no {faults} of {area} in {findings:#?}"))
}

#[test]
fn what_can_be_done_was_seen_and_what_cannot_is_explained() {
    let finished = Bench::new().rashomon(&["doctor", "--json"]);
    let findings = findings(&finished);
    for (area, faults) in [
        ("links", "cut, hold, slow, lose, limit, reset, strand"),
        ("processes", "kill, stop, pause, throttle"),
    ] {
        assert_eq!(of(&findings, area, faults)["can"], true, "{}", finished.everything());
    }
    // Schedules can do no more to the clocks of other programs.
    #[cfg(target_os = "linux")]
    of(&findings, "clocks", "leap, drift");
    for finding in &findings {
        let said = finding["said"].as_str().expect("words");
        assert!(!said.is_empty(), "{finding}");
        // Who cannot is told what it takes.
        let needs = ["needs", "install", "only"].iter().any(|word| said.contains(word));
        assert!(finding["can"] == true || needs, "{finding}");
    }
    let told = Bench::new().rashomon(&["doctor"]);
    assert_eq!(told.code(), Some(0), "{}", told.everything());
    assert!(told.stdout.contains("links of built-in stores"), "{}", told.stdout);
}

#[test]
fn what_a_system_needs_is_told_alone() {
    let bench = Bench::new();
    let own = findings(&bench.rashomon(&["doctor", "--store", "raft", "--json"]));
    let areas: BTreeSet<&str> = own.iter().filter_map(|it| it["area"].as_str()).collect();
    assert_eq!(areas, BTreeSet::from(["links", "nodes"]));
}

#[cfg(target_os = "linux")]
#[test]
fn the_program_of_a_system_is_named_with_its_version() {
    use std::os::unix::fs::PermissionsExt;

    let bench = Bench::new();
    let program = bench.write("etcd", "#!/bin/sh\necho etcd Version: 9.9\n");
    std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).expect("it is ours");
    let told = bench.rashomon(&["doctor", "--store", "etcd:program=."]);
    assert_eq!(told.code(), Some(0), "{}", told.everything());
    assert!(told.stdout.contains("/etcd, etcd Version: 9.9\n"), "{}", told.stdout);
    assert!(!told.stdout.contains("built-in stores"), "{}", told.stdout);
}

/// Where there can be a sandbox, its files are hidden as if they were not installed.
#[cfg(target_os = "linux")]
#[test]
fn a_program_that_is_missing_is_named_with_its_package() {
    // The programs of administrators are not on everybody's path.
    let hide = "for program in $(PATH=$PATH:/usr/sbin:/sbin; command -v nft); do \
                mount --bind /dev/null \"$(readlink -f \"$program\")\" || exit 42; done; exec \"$@\"";
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--mount", "sh", "-c", hide, "sh"]);
    command.arg(env!("CARGO_BIN_EXE_rashomon")).args(["doctor", "--json"]).stdin(Stdio::null());
    let output = match command.output() {
        Ok(output) if output.status.code() == Some(0) => output,
        refused => return rashomon_prerequisite::missing(format!("no namespaces: {refused:?}")),
    };
    let words = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (stdout, stderr) = (words(&output.stdout), words(&output.stderr));
    let finished = Finished { status: output.status, stdout, stderr };
    let findings = findings(&finished);
    let hosts: Vec<&Value> = findings.iter().filter(|f| f["area"] == "hosts").collect();
    assert_eq!(hosts.len(), 1, "without it there is no network at all: {hosts:#?}");
    assert_eq!(hosts[0]["can"], false);
    let said = hosts[0]["said"].as_str().expect("words");
    let missing = said.contains("`nft` is not installed") && said.contains("nftables");
    // Some other thing may be missing before it.
    let other = ["no sandbox", "`ip` is not installed"].iter().any(|words| said.contains(words));
    assert!(missing || other, "{said}");
}
