//! A simulated system and an oracle for the `bank` checker.

use rashomon_checker::history::Value;

use crate::collections::support::*;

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

pub(crate) fn simulate_banks_with_equal_totals(sim: &mut Sim) {
    sim.keys(|sim, key| bank(sim, key, 3));
}

pub(crate) fn simulate_banks_with_any_totals(sim: &mut Sim) {
    sim.keys(|sim, key| {
        let initial_balance = 2 + sim.below(3);
        bank(sim, key, initial_balance);
    });
}

/// Returns the violated properties, trying each of `totals` as the bank's total.
pub(crate) fn oracle(ops: &[Op], totals: &[i64]) -> Names {
    let reads = || ops.iter().filter(|op| op.is_ok("read"));
    let sum = |read: &Op| read.items().iter().map(Value::as_int).sum::<Option<i64>>();
    let is_constant = totals.iter().any(|total| reads().all(|read| sum(read) == Some(*total)));
    let is_negative = reads().flat_map(Op::items).filter_map(Value::as_int).any(|it| it < 0);
    names([("constant-total", !is_constant), ("no-negative-balances", is_negative)])
}
