//! Fast path for a linearizable history of a single register with unique values. It reads the
//! history's columnar storage directly, without decoding the operations into a list first.
//!
//! The longest histories are of this kind. Any other history is checked from scratch by the normal
//! path.

use std::collections::BTreeMap;

use super::Checked;
use super::verdict::{Examined, Verdict};
use crate::common::stopwatch::Stopwatch;
use crate::engines::options::Options;
use crate::engines::witness::Witness;
use crate::engines::zones::operation_source::ColumnarOperations;
use crate::engines::zones::register::linearize_from_columns;
use crate::history::operation::{History, OpId};
use crate::model::Specification;
use crate::model::budget::Budget;
use crate::model::built_in::Model;
use crate::model::certificate_error::CertificateError;
use crate::model::objects::cas_register::{CasRegister, RegisterDecoder};
use crate::model::problem::Engine;
use crate::verifier::verify_history;

/// Tries to prove `history` linearizable as a single register with unique values. Returns `None` if
/// that fails, in which case the caller runs the full check.
pub(super) fn examine(
    history: &History,
    model: &Model,
    options: &Options,
    stopwatch: &Stopwatch,
) -> Option<Result<Checked, CertificateError>> {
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
    let order: Vec<OpId> = order.into_iter().map(OpId).collect();
    let mut state = register.init();
    let step = |id: OpId| {
        let row = history.operation(id);
        let operation = decoder.decode_plain(row).or_else(|| decoder.decode(row).ok()?);
        let next = operation.and_then(|operation| register.step(&state, &operation));
        state = next.ok_or_else(|| register.describe(history, &state))?;
        Ok(())
    };
    let accepted = stopwatch.time(|| verify_history(history, &order, step));
    let examined = Examined {
        verdict: Verdict::Valid(Witness { order }),
        parts: 1,
        engines: BTreeMap::from([(Engine::Zones, 1)]),
        memory: budget.peak(),
    };
    Some(accepted.map(|accepted| Checked { examined, accepted: Some(accepted) }))
}
