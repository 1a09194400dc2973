//! A missed deadline is a violation only if the machine gave the store time to run.

use super::{CPUS, HTTP, directory, run, write_maelstrom_node, write_store};
use crate::support::CommandOutput;

/// Restarts a node that then behaves as `mode` says, in the environment `script`.
fn recover(mode: &str, script: &str, timeout: &str) -> Option<CommandOutput> {
    let dir = directory(&[])?;
    write_store(&dir, "s", mode, &format!("\nconfine = false{HTTP}"));
    let options = "--nodes 2 --time-limit 2s --rate 50 --schedule 'at 1s kill n2'";
    Some(run(&dir, script, &format!("test --store s.toml {options} --recovery-timeout {timeout}")))
}

#[test]
#[ignore = "slow tier"]
fn a_suspension_does_not_count_against_the_deadline() {
    let Some(run) = recover("wait", r#"sh suspend.sh 12 "$@""#, "10s") else { return };
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_store_that_hangs_or_spins_has_not_recovered() {
    let _cpus = CPUS.lock();
    for (mode, script) in
        [("hang", r#""$@""#), ("hang", r#"sh suspend.sh 3 "$@""#), ("spin", r#""$@""#)]
    {
        let Some(run) = recover(mode, script, "2s") else { return };
        assert_eq!(run.code(), Some(1), "{mode}: {}", run.full_output());
        assert!(run.stdout.contains("the store did not recover"), "{mode}: {}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn nodes_that_always_fill_the_machine_leave_a_missed_deadline_undecided() {
    let _cpus = CPUS.lock();
    let Some(dir) = directory(&[]) else { return };
    write_store(&dir, "s", "starved", &format!("\nconfine = false{HTTP}"));
    let arguments = "test --store s.toml --nodes 2 --time-limit 4s --rate 20 \
                     --schedule 'at 3s kill n2' --recovery-timeout 2s";
    let run = run(&dir, r#""$@""#, arguments);
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    assert!(run.stdout.contains("the machine was too slow"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_machine_that_stays_busy_leaves_a_missed_deadline_undecided() {
    let Some(run) = recover("hang", r#"sh suspend.sh mostly "$@""#, "3s") else { return };
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    assert!(run.stdout.contains("UNKNOWN    the machine was too busy"), "{}", run.full_output());
}

#[test]
fn a_suspension_is_no_lost_echo() {
    let Some(dir) = directory(&[]) else { return };
    write_maelstrom_node(&dir);
    // The node answers nothing until the suspension is over.
    dir.write("late.sh", "#!/bin/sh\nread -r init; { echo \"$init\"; until [ -e resume ]; do sleep 0.1; done; sleep 1; cat; } | ./m.py");
    let script = r#"chmod +x late.sh; AFTER=invoke sh suspend.sh 6 "$@""#;
    let run =
        run(&dir, script, "maelstrom test -w echo --bin late.sh --node-count 1 --time-limit 9");
    assert_eq!(run.code(), Some(3), "{}", run.full_output());
    assert!(run.stdout.contains("busy or suspended, and every echo"), "{}", run.full_output());
}
