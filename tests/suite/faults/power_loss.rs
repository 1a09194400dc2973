//! A power loss counts only if it covers the store's files, and the limits of its simulation are
//! never the store's violation.

use std::process::Command;

use crate::support::{CommandOutput, Need, TestDir};

const REQUESTS: &str = r#"
[read]
request = "GET /{key}"

[add]
request = "POST /{key}"
body = "{value}"
"#;

/// The second power loss follows a restart, at which the store rewrites its pid file, its stamp
/// and its configuration.
const TWO_POWER_LOSSES: &str = "at 600ms power-loss n1 for 50ms; at 1.5s power-loss n1 for 50ms";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Disk {
    Simulated,
    Real,
}

/// Tests `files.py` with `arguments`, and with `settings` in its store file. Returns `None` if a
/// prerequisite is missing.
pub(super) fn run(
    disk: Disk,
    arguments: &str,
    settings: &str,
    schedule: &str,
) -> Option<CommandOutput> {
    let dir = match disk {
        Disk::Real => TestDir::with(&[Need::Sandbox, Need::Python, Need::Disks])?,
        Disk::Simulated => TestDir::with(&[Need::Sandbox, Need::Python])?,
    };
    let python = dir.python();
    dir.write("files.py", include_str!("../nodes/files.py"));
    let start = format!("{python} -I -S files.py {{address}} {{data}} {arguments}");
    dir.write("store.toml", format!("start = \"{start}\"\n{settings}\n{REQUESTS}"));
    // In a user namespace, power losses are simulated even for root.
    let mut command = Command::new(if disk == Disk::Real { "env" } else { "unshare" });
    command.args(["--user", "--map-root-user"].iter().filter(|_| disk == Disk::Simulated));
    command.arg(env!("CARGO_BIN_EXE_rashomon"));
    command.args("test --store store.toml --nodes 1 --workload set --concurrency 2".split(' '));
    command.args("--rate 100 --time-limit 2s --seed 3 --schedule".split(' ')).arg(schedule);
    let mut run = dir.spawn(&mut command).finish();
    // Undo the wrapping of lines.
    for text in [&mut run.stdout, &mut run.stderr] {
        *text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    }
    Some(run)
}

/// Asserts the exit code of `run`, and that its output has each of `expected` and none of `absent`.
#[track_caller]
pub(super) fn assert_outcome(
    run: Option<CommandOutput>,
    code: i32,
    expected: &[&str],
    absent: &[&str],
) {
    let Some(run) = run else { return };
    let output = run.full_output();
    assert_eq!(run.code(), Some(code), "{output}");
    expected.iter().for_each(|text| assert!(output.contains(text), "no {text:?} in {output}"));
    absent.iter().for_each(|text| assert!(!output.contains(text), "{text:?} in {output}"));
}

const NAMES_THE_FILES: [&str; 4] = ["/state/", ".element", "`{data}`", "`private_directories`"];

fn assert_data_elsewhere_is_unknown(disk: Disk, directory: &str, settings: &str) {
    let run = run(disk, directory, settings, TWO_POWER_LOSSES);
    assert_outcome(run, 3, &NAMES_THE_FILES, &["all took effect"]);
}

fn assert_data_beside_a_covered_log_is_named(disk: Disk, directory: &str, settings: &str) {
    let run = run(disk, &format!("{directory} log"), settings, TWO_POWER_LOSSES);
    assert_outcome(run, 0, &NAMES_THE_FILES, &[]);
}

#[test]
fn a_simulated_power_loss_that_misses_the_data_has_no_effect() {
    assert_data_elsewhere_is_unknown(Disk::Simulated, "./state", "confine = true");
}

#[test]
#[ignore = "slow tier"]
fn a_power_loss_of_a_store_without_files_is_a_kill_with_a_warning() {
    let run = run(Disk::Simulated, "./state no-files", "", TWO_POWER_LOSSES);
    assert_outcome(run, 0, &["VALID", "warning the power loss of n1 was only a kill"], &[]);
}

#[test]
fn a_power_loss_discards_what_a_stopped_node_left_unsynced() {
    let schedule = "then wait for 5 writes within 1.5s; then stop n1; then power-loss n1";
    let unsynced = run(Disk::Simulated, "{data}/state", "", schedule);
    assert_outcome(unsynced, 1, &["unsynced data that was discarded"], &["crashed"]);
}

#[test]
fn a_real_power_loss_names_the_files_that_it_misses() {
    assert_data_beside_a_covered_log_is_named(Disk::Real, "./state", "");
}

#[test]
#[ignore = "slow tier"]
fn every_kind_of_power_loss_observes_where_the_data_is() {
    let private = "confine = true\nprivate_directories = ['state']";
    for disk in [Disk::Simulated, Disk::Real] {
        for (directory, settings) in [
            ("./state", "confine = false"),
            ("./state", "confine = true"),
            ("/tmp/state", "confine = true"),
        ] {
            assert_data_elsewhere_is_unknown(disk, directory, settings);
            assert_data_beside_a_covered_log_is_named(disk, directory, settings);
        }
        for (directory, settings) in [("{data}/state", ""), ("./state", private)] {
            let correct = run(disk, &format!("{directory} sync"), settings, TWO_POWER_LOSSES);
            assert_outcome(correct, 0, &["took effect"], &["data directory"]);
            let unsynced = run(disk, directory, settings, TWO_POWER_LOSSES);
            assert_outcome(unsynced, 1, &[], &["data directory"]);
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn another_fault_does_not_hide_that_a_power_loss_missed_the_data() {
    let schedule = "at 300ms kill n1 for 50ms; at 1.5s power-loss n1 for 50ms";
    assert_outcome(run(Disk::Simulated, "./state", "", schedule), 3, &NAMES_THE_FILES, &[]);
}

#[test]
#[ignore = "slow tier"]
fn a_power_loss_after_an_untraced_write_has_no_effect_and_names_the_remedy() {
    let settings = "[[admin.append]]\nrun = 'echo x >> {data}/store.conf'";
    let schedule = "at 100ms admin append on n1; at 1.5s power-loss n1 for 50ms";
    let run = run(Disk::Simulated, "{data}/state", settings, schedule);
    assert_outcome(run, 3, &["store.conf", "run as root"], &["all took effect"]);
}

#[test]
#[ignore = "slow tier"]
fn allowed_asynchronous_io_works_with_crash_points_but_not_with_a_simulated_power_loss() {
    let arguments = "{data}/state io-at-once";
    let crash = "allow async-io; at 0s when n1 calls write on *.element then kill n1 for 50ms";
    assert_outcome(run(Disk::Simulated, arguments, "", crash), 0, &["took effect"], &["io_setup"]);
    let power_loss = format!("allow async-io; {TWO_POWER_LOSSES}");
    let refused = run(Disk::Simulated, arguments, "", &power_loss);
    assert_outcome(refused, 2, &["`allow async-io` hides writes", "run as root"], &[]);
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_needs_asynchronous_io_to_start_gets_an_explanation() {
    for schedule in [TWO_POWER_LOSSES, "list crash-points; at 1s pause n1 for 50ms"] {
        let run = run(Disk::Simulated, "{data}/state io-at-start", "", schedule);
        assert_outcome(run, 4, &["Rashomon made `io_uring_setup` fail on n1"], &[]);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_crash_after_a_refused_call_is_a_violation_only_if_the_node_had_a_fallback() {
    let schedule = "at 1.9s power-loss n1 for 50ms";
    let in_smoke_test = run(Disk::Simulated, "{data}/state sync io-at-once", "", schedule);
    assert_outcome(in_smoke_test, 4, &["Rashomon made `io_setup` fail on n1"], &["VIOLATION"]);
    let later = run(Disk::Simulated, "{data}/state sync io-later", "", schedule);
    assert_outcome(later, 4, &["Rashomon made `io_setup` fail on n1"], &["VIOLATION"]);
    for option in ["io-fallback", "io-lazy"] {
        let fallback = run(Disk::Simulated, &format!("{{data}}/state sync {option}"), "", schedule);
        assert_outcome(fallback, 1, &["SIGABRT", "io_uring_setup"], &[]);
    }
}
