//! Tests that overlapping faults are healed independently on real processes.

use crate::support::TestDir;

#[test]
#[ignore = "slow tier"]
fn a_timed_fault_heals_without_healing_overlapping_faults() {
    let dir = TestDir::new();
    let schedule = "at 0.2s kill n1; at 0.3s kill n2 for 0.2s; at 0.6s pause n3, n4; \
        at 0.7s slow-cpu n3 at 50% for 0.1s; at 0.9s resume n4; at 1s clock-drift n2 at 99%; \
        at 1.1s clock-drift n5 at 99% for 0.1s; at 1.3s stall n2 by 1ms; at 1.4s stall n5 by 1ms for 0.1s";
    let run =
        dir.rashomon(&["test", "--nodes", "5", "--time-limit", "6s", "-v", "--schedule", schedule]);
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
    let mut rest = run.stderr.as_str();
    for line in [
        "  n2 restarted\n",
        "  n3: CPU and memory limits removed\n",
        "  n4: was paused for",
        "  n5: clock runs at normal speed\n",
        "  n5: disk works normally\n",
        // The remaining faults are healed when the run ends.
        "after the workload: n1 restarted\n",
        "after the workload: n3: was paused for",
        "after the workload: n2: clock runs at normal speed\n",
        "after the workload: n2: disk works normally\n",
    ] {
        rest = rest.split_once(line).unwrap_or_else(|| panic!("no {line} in {}", run.stderr)).1;
    }
}
