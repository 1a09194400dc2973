//! Verifies the orders that the searches find, so that a VALID verdict does not depend on them.
//!
//! The verifier trusts the reader of the history and the model. It imports nothing from the
//! searches. This file verifies linearizations, in linear time. [`sequential`] verifies sequential
//! consistency, and [`transactions`] the isolation levels.
//!
//! Each result is checked, as are real time and session order where the guarantee requires them.
//! A rejected order is an internal error, except that the search for a sequential order discards
//! it.
//!
//! Violations have no verifier. Replaying a counterexample proves little, because a read without
//! its write always fails. A verifier would have to justify every omitted operation, which takes
//! rules for each model and would repeat the code that it checks.

pub(crate) mod sequential;
pub mod transactions;

use rustc_hash::FxHashMap;

use crate::history::operation::{History, NEVER, OpId, Outcome};
use crate::model::certificate_error::CertificateError;
use crate::model::{Call, Specification};

/// The verifier's acceptance of an order. No other module can construct it, and a report needs it to
/// call a guarantee verified.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Accepted(());

/// Verifies that `order` has every completed operation, has none twice, respects real time, and
/// explains every result.
///
/// The operations are numbered below `count`. `call_at` returns one, or `None` if it cannot have
/// taken effect. `step` applies one to the model, or describes the state in which it is impossible.
pub(crate) fn verify<O>(
    order: impl Iterator<Item = u32>,
    count: usize,
    call_at: impl Fn(usize) -> Option<Call<O>>,
    mut step: impl FnMut(O) -> Result<(), String>,
) -> Result<Accepted, CertificateError> {
    let mut is_placed = vec![false; count];
    let mut latest_call = 0;
    let mut latest_id = OpId(0);
    for number in order {
        let index = number as usize;
        let Some(Call { id, operation, call, ret }) =
            (index < count).then(|| call_at(index)).flatten()
        else {
            return Err(CertificateError::NotToBePlaced(OpId(number)));
        };
        if std::mem::replace(&mut is_placed[index], true) {
            return Err(CertificateError::NotToBePlaced(id));
        }
        if ret < latest_call {
            return Err(CertificateError::AgainstTime { first: latest_id, second: id });
        }
        if call > latest_call {
            (latest_call, latest_id) = (call, id);
        }
        step(operation).map_err(|state| CertificateError::Illegal { operation: id, state })?;
    }
    let mut omitted = (0..count).filter(|index| !is_placed[*index]).filter_map(call_at);
    match omitted.find(|call| call.ret != NEVER) {
        Some(completed) => Err(CertificateError::Missing(completed.id)),
        None => Ok(Accepted(())),
    }
}

/// Verifies that `order`, which holds indexes into `calls`, is a linearization of one object that
/// begins in the state `start`. `describe` formats a state for the error.
pub(crate) fn verify_object<S: Specification>(
    specification: &S,
    start: &S::State,
    calls: &[Call<S::Operation>],
    order: &[u32],
    describe: &dyn Fn(&S::State) -> String,
) -> Result<Accepted, CertificateError> {
    // Only an error needs a state, so it is computed then.
    let state_after = |count: usize| {
        let mut earlier = order[..count].iter().map(|index| &calls[*index as usize].operation);
        earlier.try_fold(start.clone(), |state, operation| specification.step(&state, operation))
    };
    let mut apply = specification.replayer(start);
    let mut applied = 0;
    let call_at = |index: usize| Some(calls[index].with_operation(&calls[index].operation));
    verify(order.iter().copied(), calls.len(), call_at, |operation| {
        if !apply(operation) {
            return Err(state_after(applied).as_ref().map(describe).unwrap_or_default());
        }
        applied += 1;
        Ok(())
    })
}

/// Verifies that `order` is a linearization of all operations of `history`, with the `step` of
/// [`verify`].
pub(crate) fn verify_history(
    history: &History,
    order: &[OpId],
    step: impl FnMut(OpId) -> Result<(), String>,
) -> Result<Accepted, CertificateError> {
    let call_at = |index: usize| {
        let id = OpId(index as u32);
        let operation = history.operation(id);
        let call = Call { id, operation: id, call: operation.call(), ret: operation.ret() };
        (operation.outcome() != Outcome::Fail).then_some(call)
    };
    verify(order.iter().map(|id| id.0), history.len(), call_at, step)
}

/// An operation, as a part of its client's sequence.
pub(crate) struct ClientStep {
    pub(crate) process: u64,
    /// A number that increases with each operation of the client.
    pub(crate) number: u32,
    /// Whether the operation may take effect after the client's later ones.
    pub(crate) may_be_late: bool,
}

/// Returns whether `order` keeps each client's operations in order. For a linearization, real time
/// implies that unless events have equal times.
pub(crate) fn keeps_client_order(mut order: impl Iterator<Item = ClientStep>) -> bool {
    let mut latest_numbers: FxHashMap<u64, u32> = FxHashMap::default();
    order.all(|step| {
        let latest = latest_numbers.entry(step.process).or_default();
        *latest = step.number.max(*latest);
        step.may_be_late || step.number == *latest
    })
}
