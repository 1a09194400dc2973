//! Tests of the `set-full` checker.

use rashomon_checker::history::Value;

use crate::support::*;

const PROPERTIES: [&str; 4] =
    ["no-lost-elements", "no-elements-from-nowhere", "no-duplicates", "no-stale-reads"];
const ELEMENTS: i64 = 4;

fn simulate_set(sim: &mut Sim) {
    sim.keys(|sim, key| {
        let mut set: Vec<Value> = Vec::new();
        for _ in 0..8 {
            let ((end, takes_effect), element) = (sim.step(), Value::Int(sim.below(ELEMENTS)));
            if sim.below(2) == 0 {
                if takes_effect && !set.contains(&element) && !sim.bug(0.1) {
                    set.push(element.clone());
                }
                sim.record("add", key, element.clone(), element, end);
            } else {
                let mut seen = set.clone();
                seen.retain(|_| !sim.bug(0.1));
                seen.extend(sim.bug(0.1).then_some(element));
                sim.record("read", key, Value::Nil, Value::list(seen), end);
            }
        }
    });
}

fn oracle(ops: &[Op]) -> Names {
    let mut found = Names::new();
    let reads = || ops.iter().filter(|op| op.is_ok("read"));
    for element in (0..ELEMENTS).map(Value::Int) {
        let adds = || ops.iter().filter(|op| op.is_possible("add") && op.input == element);
        let occurrences = |read: &Op| read.items().iter().filter(|it| **it == element).count();
        let present = || reads().filter(|read| occurrences(read) > 0);
        // An element that was never added is reported only as an unexpected element.
        let must_contain =
            |read: &Op| adds().count() > 0 && adds().chain(present()).any(|it| it.precedes(read));
        let missed = || reads().filter(|read| occurrences(read) == 0 && must_contain(read));
        let is_lost = missed().any(|read| present().all(|other| other.call < read.call));
        found.extend(names([
            ("no-lost-elements", is_lost),
            ("no-stale-reads", !is_lost && missed().count() > 0),
            ("no-duplicates", reads().any(|read| occurrences(read) > 1)),
            (
                "no-elements-from-nowhere",
                present().any(|read| adds().all(|add| read.precedes(add))),
            ),
        ]));
    }
    found
}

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
