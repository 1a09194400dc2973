//! Runs the primary-backup example, a store outside the catalogue, on real processes. This test
//! does not use the standard test harness, because the nodes are started from this same binary.

#[path = "../examples/primary_backup.rs"]
#[allow(dead_code, reason = "tests/suite/simulation/primary_backup.rs uses the rest")]
mod example;

use rashomon_checker::VerdictKind;
use rashomon_systems::builtin::node;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    if node::requested().is_some() {
        return example::main();
    }
    let runs = tempfile::tempdir()?;
    let results = tokio::runtime::Runtime::new()?.block_on(example::test_live(runs.path()))?;
    assert_eq!(results.verdict, VerdictKind::Violation, "{}", results.why);
    // The violation is usually a stale read from a lagging backup, and sometimes two reads that
    // observe two writes in opposite orders.
    assert!(results.counterexample.is_some() && results.why.contains(" read "), "{}", results.why);
    println!("primary-backup store on real processes: {}", results.why);
    Ok(())
}
