//! A simulated system and an oracle for the `set-full` checker.

use rashomon_checker::history::Value;

use crate::collections::support::*;

const ELEMENTS: i64 = 4;

pub(crate) fn simulate_set(sim: &mut Sim) {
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

pub(crate) fn oracle(ops: &[Op]) -> Names {
    let mut found = Names::new();
    let reads = || ops.iter().filter(|op| op.is_ok("read"));
    for element in elements(ops) {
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
