//! Tests `+ N calls` against a program that makes a known list of disk calls, while it stops and as
//! a command. Each run ends with a violation that follows its last cycle.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use rashomon_checker::internal::history::read::read_file;
use rashomon_harness::internal::events::fault_log::faults;
use rashomon_nemesis::internal::language::fault::crash_point::{CrashPoint, SeenPoint};

use crate::support::{CommandOutput, Need, TestDir};

const PROGRAM: &str = include_str!("../nodes/calls.py");
const CALLS: [&str; 8] =
    ["mkdir", "create", "write", "fsync", "rename", "truncate", "fdatasync", "unlink"];

/// Runs `schedule` until the first violation.
fn run_until_violation(dir: &TestDir, schedule: &str) -> CommandOutput {
    let flags = "test --store store.toml --nodes 1 --concurrency 1 --time-limit 100s \
                 --until-violation --schedule";
    let arguments = Vec::from_iter(flags.split(' ').chain([schedule]));
    let run = dir.rashomon(&arguments);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    run
}

/// Returns the calls that have returned in each attempt that `log` shows.
fn completed_calls(log: &str) -> Vec<Vec<&str>> {
    let attempts = log.lines().filter_map(|line| line.strip_prefix("calls:"));
    attempts.map(|names| names.split_whitespace().collect()).collect()
}

fn effective_kills(dir: &TestDir) -> usize {
    let events = read_file(&dir.latest_run().join("history.jsonl")).unwrap().events;
    faults(&events).iter().filter(|fault| fault.kind == "kill" && fault.took_effect).count()
}

#[test]
#[ignore = "slow tier"]
fn a_stop_is_interrupted_before_each_call_and_only_a_real_crash_is_a_violation() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let python = dir.python();
    dir.write("calls.py", PROGRAM);
    dir.write("store.toml", format!("start = '{python} -I -S calls.py {{data}}'"));
    let cycle = |offset: usize, action: &str| {
        format!(
            "then when n1 logs \"ready\" then continue; then restart
             then wait for crash-point within 60s
             then when n1 calls any on * + {offset} calls then {action}
             then stop n1; then wait for crash-point within 1ms\n"
        )
    };
    // The last offset is beyond the last call, so that stop runs to its end.
    let kills: String = (0..=CALLS.len()).map(|offset| cycle(offset, "kill victim")).collect();
    let schedule = format!("then kill n1\n{kills}{}", cycle(3, "fail EIO"));
    let run = run_until_violation(&dir, &schedule);

    let log = fs::read_to_string(dir.latest_run().join("nodes/n1/log")).unwrap();
    let expected = Vec::from_iter((0..=CALLS.len()).chain([3]).map(|count| &CALLS[..count]));
    let attempts = completed_calls(&log);
    // The end of the run may stop the node once more.
    assert_eq!(attempts[..expected.len().min(attempts.len())], expected, "{}", run.full_output());
    assert_eq!(effective_kills(&dir), 1 + CALLS.len(), "{}", run.full_output());
    assert!(run.stdout.contains("SIGSEGV") && !run.stdout.contains("SIGKILL"), "{}", run.stdout);
}

#[test]
fn a_command_is_interrupted_before_each_of_its_calls() {
    let Some(dir) = TestDir::with(&[Need::Sandbox, Need::Python]) else { return };
    let python = dir.python();
    fs::create_dir(dir.path().join("commands")).unwrap();
    let command = dir.write("commands/parallel_driver_calls", format!("#!{python} -IS\n{PROGRAM}"));
    fs::set_permissions(command, fs::Permissions::from_mode(0o755)).unwrap();
    dir.write("store.toml", "commands = 'commands'");
    let cycle = |offset: usize| {
        format!(
            "then when n1 runs parallel_driver_calls + {offset} calls then kill n1
             then wait for crash-point within 60s; then restart\n"
        )
    };
    let schedule: String = (1..=CALLS.len()).map(cycle).collect();
    let run = run_until_violation(&dir, &schedule);

    let log = fs::read_to_string(dir.latest_run().join("commands.log")).unwrap();
    let mut attempts = completed_calls(&log);
    attempts.retain(|calls| calls.len() < CALLS.len());
    let expected = Vec::from_iter((0..CALLS.len()).map(|count| &CALLS[..count]));
    assert_eq!(attempts, expected, "{log}\n{}", run.full_output());
    assert_eq!(effective_kills(&dir), CALLS.len(), "{}", run.full_output());

    let listed = fs::read(dir.latest_run().join("crash-points.json")).unwrap();
    let listed: Vec<SeenPoint> = serde_json::from_slice(&listed).unwrap();
    let start = CrashPoint::Command("parallel_driver_calls".into());
    let seen = listed.iter().find(|seen| seen.point == start);
    assert!(seen.is_some_and(|seen| seen.work > CALLS.len() as u64), "{listed:?}");
}
