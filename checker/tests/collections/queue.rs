//! Tests of the `total-queue` checker.

use crate::collections::definitions::queue::*;
use crate::collections::support::*;

const PROPERTIES: [&str; 3] = ["no-lost-messages", "no-messages-from-nowhere", "no-duplicates"];

#[test]
fn a_correct_queue_is_valid() {
    assert_correct("total-queue(once)", simulate_queue);
}

#[test]
fn agrees_with_the_oracle() {
    assert_agrees_on_bugs("total-queue", simulate_queue, &PROPERTIES, |ops, found| {
        *found == per_key(ops, oracle)
    });
}

#[test]
fn a_message_is_not_delivered_before_its_enqueue_began() {
    let history = lines(&[
        ("dequeue", "", "null", "1"),
        ("enqueue", "", "1", "1"),
        ("drain", "", "null", "[1]"),
    ]);
    assert_violation(&check(None, &history), "before process 0 began to enqueue it");
}
