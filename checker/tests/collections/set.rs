//! Tests of the `set-full` checker.

use crate::collections::definitions::set::*;
use crate::collections::support::*;

const PROPERTIES: [&str; 4] =
    ["no-lost-elements", "no-elements-from-nowhere", "no-duplicates", "no-stale-reads"];

#[test]
fn a_correct_set_is_valid() {
    assert_correct("set-full(linearizable)", simulate_set);
}

#[test]
fn agrees_with_the_oracle() {
    assert_agrees_on_bugs("set-full", simulate_set, &PROPERTIES, |ops, found| {
        *found == per_key(ops, oracle)
    });
}

fn read(elements: &str) -> (&str, &str, &str, &str) {
    ("read", "", "null", elements)
}

#[test]
fn an_element_is_not_read_before_its_add_began() {
    let history = lines(&[read("[8]"), ("add", "", "8", "8"), read("[8]")]);
    assert_violation(&check(Some("set-full"), &history), "before process 0 began to add it");
}

#[test]
fn loss_is_tested_only_by_a_read_after_an_add() {
    assert_untested(&check(Some("set-full"), &lines(&[read("[]"), ("add", "", "8", "8")])));
}

#[test]
fn broadcasts_are_detected_and_may_arrive_late() {
    let sent = ("broadcast", "", "4", "4");
    let late = check(None, &lines(&[sent, read("[]"), read("[4]")]));
    assert_eq!(late.model, "set-full");
    assert_valid(&late);
    assert_violation(&check(None, &lines(&[sent, read("[]")])), "no-lost-elements");
}

#[test]
fn a_set_that_is_never_read_is_unknown() {
    let ops = [("add", "a", "1", "1"), ("add", "b", "2", "2"), ("read", "a", "null", "[1]")];
    let report = check(Some("set-full"), &lines(&ops));
    assert_eq!(report.verdict(), rashomon_checker::VerdictKind::Unknown);
    assert!(report.why().contains("key b") && report.why().contains("never read"));
}
