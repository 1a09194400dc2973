//! Decodes, checks and verifies each key of a key-value history in one go, while its values are in the
//! processor's cache. Only the keys that this does not prove linearizable stay in memory.

use super::WholeOrder;
use crate::common::stopwatch::Stopwatch;
use crate::common::threads;
use crate::engines::witness;
use crate::history::operation::{History, OpId};
use crate::model::budget::Budget;
use crate::model::certificate_error::CertificateError;
use crate::model::objects::kv::{Kv, RecordedOperation, decode_key};
use crate::model::problem::{Engine, Outcome, Problem};
use crate::model::{CallsOfKey, Part, Specification};
use crate::verifier::Accepted;

/// The objects that are already proved linearizable.
#[derive(Default)]
pub(super) struct Proved {
    /// The order of each, with its [linearization points](crate::engines::witness::Witness::points), or nothing
    /// if the whole order is omitted.
    pub(super) orders: Vec<Vec<(OpId, u32)>>,
    pub(super) accepted: Option<Accepted>,
}

/// Returns the `keys` that the zones engine proves linearizable, and the others.
pub(super) fn prove(
    history: &History,
    keys: &[CallsOfKey<RecordedOperation>],
    budget: &Budget,
    stopwatch: &Stopwatch,
    whole_order: WholeOrder,
) -> Result<(Proved, Vec<Part<Kv>>), CertificateError> {
    let is_timed = stopwatch.total().is_some();
    let results = threads::map(keys, |key| {
        let part = decode_key(history, key);
        let Part { specification, calls, .. } = &part;
        let problem = Problem { specification, start: &specification.init(), calls };
        let decided =
            (Kv::ALGORITHMS.decide_with)(Engine::Zones, &problem, &budget.for_object(calls.len()));
        let Some(Outcome::Linearizable(order)) = decided else { return Err(Box::new(part)) };
        let stopwatch = Stopwatch::new(is_timed);
        let accepted = stopwatch.time(|| witness::verify_part(history, &part, &order));
        let needed = if whole_order == WholeOrder::Needed { &order[..] } else { &[] };
        Ok((witness::points_of(calls, needed), accepted, stopwatch.total()))
    });
    let mut proved = Proved::default();
    let mut others = Vec::new();
    for result in results {
        match result {
            Ok((order, accepted, duration)) => {
                proved.orders.push(order);
                proved.accepted = Some(accepted?);
                stopwatch.add(duration);
            }
            Err(part) => others.push(*part),
        }
    }
    Ok((proved, others))
}
