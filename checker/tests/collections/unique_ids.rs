//! Tests of the `unique-ids` checker.

use crate::collections::definitions::unique_ids::*;
use crate::collections::support::*;

#[test]
fn a_correct_generator_is_valid() {
    assert_correct("unique-ids", simulate_id_generator);
}

#[test]
fn agrees_with_the_oracle() {
    assert_agrees_on_bugs("unique-ids", simulate_id_generator, &["unique"], |ops, found| {
        *found == per_key(ops, oracle)
    });
}

#[test]
fn checking_uniqueness_needs_two_ids_for_the_same_key() {
    let id = |key, id| ("generate", key, "null", id);
    assert_untested(&check(None, &lines(&[id("", "1")])));
    assert_untested(&check(None, &lines(&[id("a", "1"), id("b", "1")])));
    assert_valid(&check(None, &lines(&[id("a", "1"), id("b", "1"), id("a", "2")])));
}
