//! Fast path for a linearizable history of a single register with unique values. It reads the
//! history's columnar storage directly, without decoding the operations into a list first.
//!
//! The longest histories are of this kind. Any other history is checked from scratch by the normal
//! path.

use std::collections::BTreeMap;

use super::zones::{ColumnarOperations, linearize_from_columns};
use super::{Budget, Engine, Examined, Options, Verdict, Witness};
use crate::history::{History, OpId};
use crate::model::{CasRegister, Model, RegisterDecoder, Specification};

/// Tries to prove `history` linearizable as a single register with unique values. Returns `None` if
/// that fails, in which case the caller runs the full check.
pub(super) fn examine(history: &History, model: &Model, options: &Options) -> Option<Examined> {
    let register = CasRegister::of(model, history)?;
    let mut keys = history.operations().map(|operation| operation.key_id());
    let key = keys.next()?;
    if options.engine.is_some_and(|engine| engine != Engine::Zones) || keys.any(|k| k != key) {
        return None;
    }
    let decoder = &RegisterDecoder::new(history, &register);
    let budget = Budget::new(options.limit, options.memory);
    let order =
        linearize_from_columns(ColumnarOperations { history, decoder }, register.init(), &budget)?;
    Some(Examined {
        verdict: Verdict::Valid(Witness { order: order.into_iter().map(OpId).collect() }),
        parts: 1,
        engines: BTreeMap::from([(Engine::Zones, 1)]),
        memory: budget.peak(),
    })
}
