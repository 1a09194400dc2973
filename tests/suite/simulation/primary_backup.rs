//! Tests the primary-backup example, a user-defined store, in the simulator.

use rashomon_simulator::internal::search::symptom::Symptom;
use rashomon_simulator::shrink::Size;

#[path = "../../../examples/primary_backup.rs"]
#[allow(dead_code, reason = "tests/own_core.rs uses the rest")]
mod example;

#[test]
#[ignore = "slow tier"]
fn the_naive_primary_backup_is_caught_and_shrunk() {
    let shrunk = example::find_and_shrink().expect("the bug is found");
    assert!(matches!(shrunk.symptom, Symptom::Anomaly(_)), "{:?}", shrunk.symptom);
    let size = Size::of(&shrunk.run.scenario);
    assert!(size.operations <= 4 && size.faults <= 1, "{size:?}");
    example::main().expect("the example runs");
}
