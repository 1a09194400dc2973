//! Tests `no-lost-writes` and `no-resurrection` for sets with `remove`.

use std::collections::BTreeSet;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::Spec;
use rashomon_checker::VerdictKind::{self, Unknown, Valid, Violation};
use serde_json::{Value, json};

use crate::thorough::cases;

/// An operation as its process, node, function, argument and result.
type Step<'a> = (u64, &'a str, &'a str, Value, Value);

/// Checks `steps`, which run one after the other, and a final read of `last`. A result of `"timeout"` makes
/// its step indeterminate.
fn verdict(steps: &[Step<'_>], last: &[u64], clocks: Option<&str>) -> VerdictKind {
    let mut lines = Vec::new();
    let final_read = (99, "n1", "read", Value::Null, json!(last));
    for (time, (process, node, f, input, output)) in (0..).zip(steps.iter().chain([&final_read])) {
        if *process == 99 {
            lines.push(json!({"process": "nemesis", "type": "info", "f": "final-reads", "time": 10 * time}));
        }
        let kind = if output == "timeout" { "info" } else { "ok" };
        for (kind, value, delay) in [("invoke", input, 1), (kind, output, 2)] {
            let (time, node) = (10 * time + delay, Some(node).filter(|node| **node != "-"));
            lines.push(json!({"process": process, "node": node, "type": kind, "f": f, "value": value, "time": time}));
        }
    }
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    let spec = Spec::new()
        .guarantees(Some("convergence,no-lost-writes,no-resurrection".parse().expect("names")))
        .clocks(clocks.map(|clocks| clocks.parse().expect("clocks")));
    let report = spec.check_reader(text.as_bytes(), "history").expect("a report");
    let has =
        |status: &str| report.guarantees.iter().skip(1).any(|row| json!(row.verdict) == status);
    if has("violated") {
        Violation
    } else if has("unknown") {
        Unknown
    } else {
        Valid
    }
}

#[test]
fn an_element_is_judged_only_if_every_kind_of_set_agrees() {
    // The verdicts are for unstated, perfect, hybrid and unknown clocks, and for a skew of a second.
    let by_one_node = [Violation, Violation, Violation, Valid, Valid];
    for (history, is_returned, expected) in [
        ("0 n1 add", false, [Violation; 5]),
        ("0 n1 add?", false, [Valid; 5]),
        ("0 n1 remove, 0 n1 add", false, [Violation; 5]),
        ("0 n1 remove?, 1 n1 add", false, [Valid; 5]),
        ("0 n1 remove, 1 n1 add", false, by_one_node),
        ("0 n1 remove, 1 n2 add", false, [Unknown, Violation, Valid, Valid, Valid]),
        ("0 n1 add, 1 n2 remove", false, [Valid; 5]),
        ("0 n1 add, 1 n2 remove", true, [Valid; 5]),
        ("0 n1 add, 0 n2 remove", true, [Valid; 5]),
        ("0 n1 add, 0 n1 remove", true, [Violation; 5]),
        ("0 - add, 0 - remove", true, [Valid; 5]),
        ("0 n1 add, 0 n1 remove?", true, [Valid; 5]),
        ("0 n1 add, 1 n1 remove", true, by_one_node),
        ("0 n1 add, 1 n2 read, 1 n2 remove", true, [Violation; 5]),
        ("0 n1 add?, 1 n2 read, 1 n2 remove", true, [Violation; 5]),
        ("0 n1 add, 1 n2 read, 1 n3 remove", true, [Valid; 5]),
        ("0 n1 add, 2 n3 add, 1 n2 read, 1 n2 remove", true, [Valid; 5]),
        ("0 n1 add, 1 n2 remove!", true, [Violation; 5]),
        ("0 n1 add, 0 n1 remove, 1 n2 add?", true, [Valid; 5]),
    ] {
        let step = |text: &'static str| -> Step<'static> {
            let [process, node, f] = Vec::from_iter(text.split(' '))[..] else { panic!("{text}") };
            let (input, output) = match f {
                "read" => (Value::Null, json!([1])),
                _ if f.ends_with('?') => (json!(1), json!("timeout")),
                _ if f.ends_with('!') => (json!(1), json!(true)),
                _ => (json!(1), json!(1)),
            };
            (
                process.parse().expect("a process"),
                node,
                f.trim_end_matches(['?', '!']),
                input,
                output,
            )
        };
        let mut steps = vec![(7, "n1", "remove", json!(2), json!(2))];
        steps.extend(history.split(", ").map(step));
        let last: &[u64] = if is_returned { &[1] } else { &[] };
        let clocks = [None, Some("perfect"), Some("hybrid"), Some("unknown"), Some("1s")];
        assert_eq!(clocks.map(|it| verdict(&steps, last, it)), expected, "{history}, {last:?}");
    }
}

/// An add or a remove, with the indices of the updates that its node had seen.
struct Update {
    element: u64,
    is_add: bool,
    seen: BTreeSet<usize>,
}

/// Returns the elements of a replica that has the `known` updates.
fn elements(kind: &str, updates: &[Update], known: &BTreeSet<usize>) -> Vec<u64> {
    let survives = |add: &&usize| {
        let rivals = known.iter().filter(|it| updates[**it].element == updates[**add].element);
        updates[**add].is_add
            && rivals.filter(|it| !updates[**it].is_add).all(|remove| match kind {
                "add-wins" => !updates[*remove].seen.contains(add),
                "remove-wins" => updates[**add].seen.contains(remove),
                _ => remove < add,
            })
    };
    let present: BTreeSet<u64> =
        known.iter().filter(survives).map(|add| updates[*add].element).collect();
    present.into_iter().collect()
}

#[test]
fn correct_sets_pass_and_most_wrong_final_reads_do_not() {
    let (count, mut caught) = (cases(15_000), 0);
    for seed in 0..count {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let kinds = [("add-wins", "perfect"), ("remove-wins", "hybrid"), ("last-wins", "perfect")];
        let (kind, clocks) = kinds[seed as usize % 3];
        let (mut updates, mut replicas) = (Vec::new(), [BTreeSet::new(), BTreeSet::new()]);
        let mut steps = vec![(7, "n1", "remove", json!(9), json!(9))];
        for _ in 0..rng.random_range(1..10) {
            let (process, node) = (rng.random_range(0..3), rng.random_range(0..2));
            if rng.random_bool(0.4) {
                replicas[node] = &replicas[0] | &replicas[1];
            }
            let (f, element) =
                (["add", "remove", "read"][rng.random_range(0..3)], rng.random_range(0..2));
            let (input, output) = if f == "read" {
                (Value::Null, json!(elements(kind, &updates, &replicas[node])))
            } else {
                updates.push(Update { element, is_add: f == "add", seen: replicas[node].clone() });
                replicas[node].insert(updates.len() - 1);
                (json!(element), json!(element))
            };
            steps.push((process, ["n1", "n2"][node], f, input, output));
        }
        let last = elements(kind, &updates, &(0..updates.len()).collect());
        assert_eq!(verdict(&steps, &last, Some(clocks)), Valid, "seed {seed}: {steps:?}");
        let inverted: Vec<u64> = (0..2).filter(|element| !last.contains(element)).collect();
        caught += u64::from(verdict(&steps, &inverted, Some(clocks)) == Violation);
    }
    assert!(2 * caught > count, "{caught} of {count}");
}
