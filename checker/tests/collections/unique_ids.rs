//! Tests of the `unique-ids` checker.

use rashomon_checker::history::Value;

use crate::support::*;

fn simulate_id_generator(sim: &mut Sim) {
    sim.keys(|sim, key| {
        let mut last = 0;
        for _ in 0..5 {
            let (end, takes_effect) = sim.step();
            last += i64::from(takes_effect && !sim.bug(0.2));
            sim.record("generate", key, Value::Nil, last.into(), end);
        }
    });
}

fn oracle(ops: &[Op]) -> Names {
    let ids: Vec<_> = ops.iter().filter(|op| op.is_ok("generate")).map(|op| &op.output).collect();
    names([("unique", (0..ids.len()).any(|i| ids[..i].contains(&ids[i])))])
}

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
