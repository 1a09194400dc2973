//! Tests that a RabbitMQ quorum queue keeps every confirmed message, even when its leader is
//! killed.

use crate::support::TestDir;

#[test]
fn a_quorum_queue_delivers_every_confirmed_message() {
    TestDir::assert_valid_without_faults("rabbitmq", "queue", "no-lost-writes");
}

#[test]
#[ignore = "slow tier"]
fn confirmed_messages_survive_a_kill_of_the_queue_leader() {
    let Some(dir) = TestDir::for_database("rabbitmq") else { return };
    let common = ["--time-limit", "8s", "--expect", "no-lost-writes", "--schedule"];
    let kill = [&common[..], &["at 2s kill leader for 1s"]].concat();
    let run = dir.test_database("rabbitmq", &kill);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("1, all took effect"), "{}", run.full_output());
    assert!(run.stdout.contains("every guarantee: no-lost-messages"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn rabbitmq_is_valid_with_its_extreme_settings() {
    crate::databases::variations::assert_extremes_are_valid("rabbitmq", "queue");
}
