//! ZooKeeper: linearizable with a `sync` before each read; without it servers answer from what they have, as its
//! documentation says.

use crate::support::{Bench, Finished};

/// Runs of ten seconds.
fn test(bench: &Bench, store: &str, arguments: &[&str]) -> Option<Finished> {
    let common = ["--time-limit", "10s"];
    bench.test_installed(store, &[&common, arguments].concat())
}

#[test]
fn zookeeper_with_sync_is_linearizable() {
    Bench::new().assert_valid_without_faults("zookeeper:sync=true", "register", "linearizable");
}

/// One after the other: three Java programs at a time are enough for a small machine.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn zookeeper_keeps_what_its_documentation_says() {
    let bench = Bench::new();
    let linearizable = ["--expect", "linearizable", "--schedule"];

    let cut = [&linearizable[..], &["at 1s cut leader | rest; at 8s heal"]].concat();
    let Some(run) = test(&bench, "zookeeper:sync=true", &cut) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stdout.contains("1, all took effect"), "{}", run.everything());
    assert!(run.stdout.contains("operations are linearizable"), "{}", run.everything());

    // A server has heard of a write a while after its client.
    let slow = [&linearizable[..], &["at 1s slow leader | rest by 50ms; at 9s heal"]].concat();
    // Now and then the shortest proof is that two reads saw two writes in either order.
    let run = test(&bench, "zookeeper", &slow).expect("it ran before");
    let proofs = ["but that was stale", "would have to come first"];
    let is_proven = proofs.iter().any(|words| run.stdout.contains(words));
    assert!(run.code() == Some(1) && is_proven, "{}", run.everything());

    // A follower opens a local session without catching up first.
    let local = "localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true\n";
    bench.write("local.cfg", format!("tickTime=1000\ninitLimit=10\nsyncLimit=5\n{local}"));
    let roam = ["--roam", "--schedule", "at 1s slow n1 | rest by 100ms; at 9s heal"];
    let run = test(&bench, "zookeeper:config=local.cfg", &roam).expect("it ran before");
    assert_eq!(run.code(), Some(0), "{}", run.everything());

    let kill = ["--workload", "list-append", "--schedule", "at 1s kill leader for 1s"];
    let run = test(&bench, "zookeeper", &kill).expect("it ran before");
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    let kept = "keep every guarantee: strict-serializable";
    assert!(run.stdout.contains(kept), "{}", run.everything());
}
