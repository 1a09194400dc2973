//! Verifies sequential consistency: an order of the history's own operations keeps each client's
//! order, and the model explains every result in it.

use super::{Accepted, ClientStep, keeps_client_order, verify};
use crate::history::operation::{History, NEVER, OpId};
use crate::model::built_in::Model;
use crate::model::{Call, ModelError, Part, Specification, Visitor};

/// Verifies `order`. Returns `None` if it is rejected.
///
/// # Errors
///
/// If the model cannot decode the history.
pub(crate) fn verify_sequential(
    history: &History,
    model: &Model,
    order: &[OpId],
) -> Result<Option<Accepted>, ModelError> {
    let step_of_client = |id: &OpId| ClientStep {
        process: history.operation(*id).process(),
        number: id.0,
        may_be_late: false,
    };
    let accepted = model.decode(history, Replay { operations: history.len(), order })?;
    Ok(accepted.filter(|_| keeps_client_order(order.iter().map(step_of_client))))
}

struct Replay<'a> {
    /// The number of operations in the history.
    operations: usize,
    order: &'a [OpId],
}

impl Visitor for Replay<'_> {
    type Output = Option<Accepted>;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Option<Accepted> {
        let mut calls = vec![None; self.operations];
        for (object, part) in parts.iter().enumerate() {
            for Call { id, operation, ret, .. } in &part.calls {
                let model = &part.specification;
                let fits_anywhere = model.is_read(operation) && model.is_unconditional(operation);
                // Real time does not count, so all operations are concurrent.
                let ret = if *ret == NEVER || fits_anywhere { NEVER } else { 0 };
                calls[id.0 as usize] =
                    Some(Call { id: *id, operation: (object, operation), call: 0, ret });
            }
        }
        let mut states: Vec<S::State> =
            parts.iter().map(|part| part.specification.init()).collect();
        let step = |(object, operation): (usize, &S::Operation)| {
            let next = parts[object].specification.step(&states[object], operation);
            states[object] = next.ok_or_else(String::new)?;
            Ok(())
        };
        verify(self.order.iter().map(|id| id.0), calls.len(), |id| calls[id], step).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::operation::{History, OpId};
    use crate::history::read::read_bytes;

    #[test]
    fn an_order_must_be_complete_explain_each_read_and_keep_the_order_of_each_client() {
        let text = r#"{"process":0,"f":"put","key":"x","value":1,"call":1,"return":2}
                  {"process":0,"f":"put","key":"x","value":2,"call":3,"return":4}
                  {"process":1,"f":"get","key":"x","output":1,"call":5,"return":6}"#;
        let events = read_bytes(text.as_bytes(), "h.jsonl", None).unwrap().events;
        let history = History::from_events(&events).unwrap();
        for (order, expected) in
            [(&[0, 2, 1][..], true), (&[0, 2], false), (&[0, 1, 2], false), (&[1, 0, 2], false)]
        {
            let order: Vec<OpId> = order.iter().copied().map(OpId).collect();
            let accepted = verify_sequential(&history, &Model::KV, &order).unwrap();
            assert_eq!(accepted.is_some(), expected, "{order:?}");
        }
    }
}
