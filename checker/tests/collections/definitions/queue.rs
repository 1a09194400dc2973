//! A simulated system and an oracle for the `total-queue` checker.

use rashomon_checker::history::Value;

use crate::collections::support::*;

/// Number of distinct messages. It is small, so that some are enqueued more than once.
const DISTINCT_MESSAGES: i64 = 3;

pub(crate) fn simulate_queue(sim: &mut Sim) {
    sim.keys(|sim, key| {
        let mut queue: Vec<Value> = Vec::new();
        for _ in 0..7 {
            let ((end, takes_effect), message) =
                (sim.step(), Value::Int(sim.below(DISTINCT_MESSAGES)));
            if sim.below(2) == 0 {
                if takes_effect && !sim.bug(0.15) {
                    queue.push(message.clone());
                }
                sim.record("enqueue", key, message.clone(), message, end);
            } else {
                let taken =
                    if sim.bug(0.15) { Some(message) } else { queue.pop_if(|_| takes_effect) };
                sim.record("dequeue", key, Value::Nil, taken.into(), end);
            }
        }
        if sim.below(4) > 0 {
            sim.now += 20;
            let (end, _) = sim.step();
            sim.record("drain", key, Value::Nil, Value::list(queue), end);
        }
    });
}

fn was_emptied(ops: &[Op]) -> bool {
    let is_last = |last: &Op| ops.iter().all(|op| !op.is_ok("enqueue") || op.precedes(last));
    let needs_drain =
        ops.iter().any(|op| op.f == "drain" || op.f == "dequeue" && op.end == End::Fail);
    let is_empty = |op: &Op| !needs_drain && op.is_ok("dequeue") && op.output.is_nil();
    ops.iter().any(|op| is_last(op) && (op.is_ok("drain") || is_empty(op)))
}

/// Tries every way to pair deliveries with enqueues.
pub(crate) fn oracle(ops: &[Op]) -> Names {
    let (mut found, mut missing) = (Names::new(), 0);
    for message in elements(ops) {
        let mut deliveries: Vec<&Op> =
            ops.iter().filter(|op| op.is_ok("dequeue") && op.output == message).collect();
        for drain in ops.iter().filter(|op| op.is_ok("drain")) {
            deliveries.extend(drain.items().iter().filter(|it| **it == message).map(|_| drain));
        }
        let pairs = |enqueues: &[&Op]| {
            max_matching(deliveries.len(), enqueues.len(), &|take, enqueue| {
                !deliveries[take].precedes(enqueues[enqueue])
            })
        };
        let mut enqueues: Vec<&Op> =
            ops.iter().filter(|op| op.is_possible("enqueue") && op.input == message).collect();
        if deliveries.iter().any(|take| enqueues.iter().all(|enqueue| take.precedes(enqueue))) {
            found.insert("no-messages-from-nowhere");
        } else if pairs(&enqueues) < deliveries.len() {
            found.insert("no-duplicates");
        }
        enqueues.retain(|enqueue| enqueue.end == End::Ok);
        missing += enqueues.len() - pairs(&enqueues);
    }
    let indeterminate = |f| ops.iter().filter(|op| op.is_possible(f) && !op.is_ok(f)).count();
    if was_emptied(ops) && indeterminate("drain") == 0 && missing > indeterminate("dequeue") {
        found.insert("no-lost-messages");
    }
    found
}
