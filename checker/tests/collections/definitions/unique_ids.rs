//! A simulated system and an oracle for the `unique-ids` checker.

use rashomon_checker::history::Value;

use crate::collections::support::*;

pub(crate) fn simulate_id_generator(sim: &mut Sim) {
    sim.keys(|sim, key| {
        let mut last = 0;
        for _ in 0..5 {
            let (end, takes_effect) = sim.step();
            last += i64::from(takes_effect && !sim.bug(0.2));
            sim.record("generate", key, Value::Nil, last.into(), end);
        }
    });
}

pub(crate) fn oracle(ops: &[Op]) -> Names {
    let ids: Vec<_> = ops.iter().filter(|op| op.is_ok("generate")).map(|op| &op.output).collect();
    names([("unique", (0..ids.len()).any(|i| ids[..i].contains(&ids[i])))])
}
