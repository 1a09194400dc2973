//! Adapts the oracles of the guarantees and of the isolation levels.

use rashomon_checker::History;
use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::transactions::input::history;
use rashomon_checker::verdict::Level;

use crate::consistency::brute::Facts;
use crate::consistency::hierarchy::definitions as hierarchy;
use crate::mutation::recording::{FINAL, each_key, events, with_false_as_failure};
use crate::scribe::Op;
use crate::txn_oracle;

/// Returns whether `ops` satisfy `guarantee`, or `None` if its oracle does not cover them.
pub(crate) fn holds(guarantee: Guarantee, ops: &[Op]) -> Option<bool> {
    let has_siblings = guarantee == Guarantee::NoFalseConcurrency;
    let is_covered = |op: &Op| match op.f {
        "read" => op.kind != EventType::Ok || op.output.as_list().is_some() == has_siblings,
        "cas" if op.input.as_list().is_none_or(|it| it.len() != 2) => false,
        // The final reads must follow all writes.
        _ => op.call < FINAL && (op.kind == EventType::Info || op.ret < FINAL),
    };
    ops.iter().all(is_covered).then_some(())?;
    // Siblings are defined for unique writes.
    let writes = || ops.iter().filter(|op| has_siblings && op.f == "write");
    writes().all(|op| writes().filter(|it| it.input == op.input).count() == 1).then_some(())?;
    let ops = &with_false_as_failure(ops, &["cas"]);
    if Guarantee::hierarchy().contains(&guarantee) {
        return Some(hierarchy::holds(ops, guarantee));
    }
    each_key(ops, |ops| {
        let facts =
            Facts::of(ops, FINAL, if has_siblings { Clocks::Unknown } else { Clocks::PERFECT });
        match has_siblings {
            true => Some(facts.no_false_concurrency()),
            false => facts.register_has(guarantee),
        }
    })
}

/// Returns whether `ops` satisfy a model that implies the level `necessary`, and that `sufficient`
/// implies. Returns `None` if only one of those holds, if the steps are not of one plain
/// type, or if a value is written twice.
pub(crate) fn is_isolated([necessary, sufficient]: [Level; 2], ops: &[Op]) -> Option<bool> {
    let values = ops.iter().flat_map(|op| [&op.input, &op.output]);
    let (mut has_lists, mut has_registers) = (false, false);
    for step in values.flat_map(|it| it.as_list().unwrap_or_default()) {
        let [f, Value::Int(_), value] = step.as_list()? else { return None };
        match (f.as_text()?, value) {
            ("append", Value::Int(_)) | ("r", Value::List(_)) => has_lists = true,
            ("w" | "r", Value::Int(_)) => has_registers = true,
            ("r", Value::Nil) => {}
            _ => return None,
        }
    }
    let steps = Vec::from_iter(ops.iter().flat_map(|op| op.input.as_list().unwrap_or_default()));
    let is_read = |step: &Value| step.as_list().is_some_and(|it| it[0] == "r".into());
    let is_unique =
        (0..steps.len()).all(|at| is_read(steps[at]) || !steps[..at].contains(&steps[at]));
    (is_unique && !(has_lists && has_registers)).then_some(())?;
    // The events are listed by operation, because the times of one process may overlap.
    let history = History::from_events(&Vec::from_iter(ops.chunks(1).flat_map(events))).ok()?;
    let history = history::History::from_operations(&history).ok()?;
    if txn_oracle::satisfies(&history, sufficient) {
        return Some(true);
    }
    (necessary == sufficient || !txn_oracle::satisfies(&history, necessary)).then_some(false)
}
