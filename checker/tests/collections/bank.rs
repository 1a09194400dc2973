//! Tests of the `bank` checker.

use rashomon_checker::Spec;
use rashomon_checker::history::Value;

use crate::support::*;

fn bank(sim: &mut Sim, key: Option<&'static str>, initial_balance: i64) {
    let mut accounts = [initial_balance; 3];
    for _ in 0..7 {
        let (end, takes_effect) = sim.step();
        if sim.below(2) == 0 {
            let balances = accounts.map(|it| Value::from((!sim.bug(0.02)).then_some(it)));
            sim.record("read", key, Value::Nil, Value::list(balances), end);
            continue;
        }
        let (from, to, amount) = (sim.below(3), sim.below(3), 1 + sim.below(4));
        let is_covered = accounts[from as usize] >= amount || sim.bug(0.3);
        if takes_effect && is_covered {
            accounts[from as usize] -= amount;
            accounts[to as usize] += if sim.bug(0.15) { 0 } else { amount };
        }
        let fields = [("from", from), ("to", to), ("amount", amount)];
        let transfer = Value::map(fields.map(|(name, it)| (name.into(), it.into())));
        sim.record(
            "transfer",
            key,
            transfer.clone(),
            transfer,
            if is_covered { end } else { End::Fail },
        );
    }
}

fn simulate_banks_with_equal_totals(sim: &mut Sim) {
    sim.keys(|sim, key| bank(sim, key, 3));
}

fn simulate_banks_with_any_totals(sim: &mut Sim) {
    sim.keys(|sim, key| {
        let initial_balance = 2 + sim.below(3);
        bank(sim, key, initial_balance);
    });
}

/// Returns the violated properties, trying each of `totals` as the bank's total.
fn oracle(ops: &[Op], totals: &[i64]) -> Names {
    let reads = || ops.iter().filter(|op| op.is_ok("read"));
    let sum = |read: &Op| read.items().iter().map(Value::as_int).sum::<Option<i64>>();
    let is_constant = totals.iter().any(|total| reads().all(|read| sum(read) == Some(*total)));
    let is_negative = reads().flat_map(Op::items).filter_map(Value::as_int).any(|it| it < 0);
    names([("constant-total", !is_constant), ("no-negative-balances", is_negative)])
}

#[test]
fn a_correct_bank_is_valid() {
    assert_correct("bank", simulate_banks_with_any_totals);
    assert_correct("bank(total=9)", simulate_banks_with_equal_totals);
}

#[test]
fn agrees_with_the_oracle() {
    let properties = ["constant-total", "no-negative-balances"];
    let any: Vec<i64> = (-30..=12).collect();
    assert_agrees_on_bugs("bank", simulate_banks_with_any_totals, &properties, |ops, found| {
        *found == per_key(ops, |ops| oracle(ops, &any))
    });
    assert_agrees_on_bugs(
        "bank(total=9)",
        simulate_banks_with_equal_totals,
        &properties,
        |ops, found| *found == per_key(ops, |ops| oracle(ops, &[9])),
    );
}

fn reads(balances: &[&str]) -> String {
    lines(&balances.iter().map(|it| ("read", "", "null", *it)).collect::<Vec<_>>())
}

#[test]
fn a_single_read_is_checked_only_if_the_total_is_given() {
    assert_untested(&check(Some("bank"), &reads(&["[1,2,3]"])));
    assert_valid(&check(Some("bank(total=6)"), &reads(&["[1,2,3]"])));
}

#[test]
fn a_nil_balance_is_a_violation() {
    assert_violation(
        &check(Some("bank"), &reads(&["[1,null,3]"])),
        "nil as the balance of account 1",
    );
}

#[test]
fn a_malformed_read_is_an_error_but_masks_no_violation() {
    let malformed = r#"[1,"x",3]"#;
    assert_violation(
        &check(Some("bank"), &reads(&[malformed, "[1,2,3]", "[1,2,2]"])),
        "total of 5",
    );
    let spec = Spec::new().model(Some("bank".parse().expect("a model")));
    let error =
        spec.check_reader(reads(&["[1,2,3]", malformed]).as_bytes(), "history").unwrap_err();
    assert!(error.to_string().contains("not an integer"), "{error}");
}
