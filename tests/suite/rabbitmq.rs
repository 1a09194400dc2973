//! RabbitMQ: a quorum queue keeps every confirmed message when its leader is killed, and clients who do not wait for
//! confirms lose some.

use crate::support::Bench;

#[test]
fn a_quorum_queue_delivers_every_confirmed_message() {
    Bench::new().assert_valid_without_faults("rabbitmq", "queue", "no-lost-writes");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn confirmed_messages_of_a_quorum_queue_outlast_its_leader() {
    let bench = Bench::new();
    let common = ["--time-limit", "8s", "--expect", "no-lost-writes", "--schedule"];
    let kill = [&common[..], &["at 2s kill leader for 1s"]].concat();
    let Some(run) = bench.test_installed("rabbitmq", &kill) else { return };
    assert_eq!(run.code(), Some(0), "{}", run.everything());
    assert!(run.stdout.contains("1, all took effect"), "{}", run.everything());
    assert!(run.stdout.contains("every guarantee: no-lost-messages"), "{}", run.everything());
}
