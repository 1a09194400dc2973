//! A simulated system and an oracle for the `echo` checker.

use rashomon_checker::history::Value;

use crate::collections::support::*;

fn reply(payload: Value) -> Value {
    Value::map([("type".into(), "echo_ok".into()), ("echo".into(), payload)])
}

pub(crate) fn simulate_echo_server(sim: &mut Sim) {
    for _ in 0..4 {
        let ((end, _), sent) = (sim.step(), sim.below(3));
        let payload = Value::Int(if sim.bug(0.2) { sim.below(3) } else { sent });
        let output = if sim.below(2) == 0 { reply(payload) } else { payload };
        sim.record("echo", None, sent.into(), output, end);
    }
}

pub(crate) fn oracle(ops: &[Op]) -> Names {
    let payload = |op: &Op| field(&op.output, "echo").unwrap_or(&op.output).clone();
    names([("same-echo", ops.iter().any(|op| op.is_ok("echo") && payload(op) != op.input))])
}
