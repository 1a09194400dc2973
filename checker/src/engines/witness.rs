//! Witnesses: valid orders of a history.

use serde::{Deserialize, Serialize};

use super::shared_reads::with_shared_reads;
use crate::history::operation::{History, NEVER, OpId};
use crate::model::built_in::Model;
use crate::model::certificate_error::CertificateError;
use crate::model::{Call, Part, Specification, Visitor};
use crate::verifier;
use crate::verifier::{Accepted, ClientStep};

/// A valid order of the operations of a history.
///
/// It contains every ok operation, the indeterminate operations that it needs, and no failed ones.
/// It omits the listings that read each key at another moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    /// The operations, first to last.
    pub order: Vec<OpId>,
}

impl Witness {
    /// Returns each operation with a linearization point for it, given as a position among the
    /// history's events. The point is the operation's invocation, or the previous operation's point
    /// if that is later. It always precedes the operation's completion.
    pub(crate) fn points(&self, history: &History) -> Vec<(OpId, u32)> {
        let mut now = 0;
        let point = |&id: &OpId| {
            now = now.max(history.operation(id).call());
            (id, now)
        };
        self.order.iter().map(point).collect()
    }

    /// Returns the position in the order of each operation of `history`, by its ID.
    pub(crate) fn positions(&self, history: &History) -> Vec<Option<u32>> {
        let mut positions = vec![None; history.len()];
        for (position, id) in (0u32..).zip(&self.order) {
            positions[id.0 as usize] = Some(position);
        }
        positions
    }

    /// Returns whether the operations of each client are in order, across all objects.
    pub(crate) fn keeps_client_order(&self, history: &History) -> bool {
        verifier::keeps_client_order(self.order.iter().map(|&id| {
            let operation = history.operation(id);
            ClientStep {
                process: operation.process(),
                number: id.0,
                may_be_late: operation.ret() == NEVER,
            }
        }))
    }

    /// Merges the linearizations of independent objects into one linearization of the whole
    /// history. Each operation comes with its [linearization point](Self::points), by which it is sorted.
    pub(crate) fn merge(history: &History, parts: &[Vec<(OpId, u32)>]) -> Witness {
        if let [only] = parts {
            return Witness { order: only.iter().map(|(id, _)| *id).collect() };
        }
        // Counting sort is stable, so one object's operations keep their order if they have the
        // same linearization point.
        let mut offsets = vec![0; history.ranks() as usize + 1];
        for &(_, point) in parts.iter().flatten() {
            offsets[point as usize + 1] += 1;
        }
        let mut total = 0;
        for offset in &mut offsets {
            total += *offset;
            *offset = total;
        }
        let mut order = vec![OpId(0); total as usize];
        for &(id, point) in parts.iter().flatten() {
            order[offsets[point as usize] as usize] = id;
            offsets[point as usize] += 1;
        }
        Witness { order }
    }
}

/// Verifies a witness without trusting the search that found it. The order must respect real time,
/// contain every ok operation, and replay on the model step by step.
///
/// # Errors
///
/// [`CertificateError`] describing what is wrong with the order.
pub fn certify(
    history: &History,
    model: &Model,
    witness: &Witness,
) -> Result<(), CertificateError> {
    accept(history, model, witness).map(drop)
}

/// Like [`certify`], and returns the verifier's acceptance.
pub(crate) fn accept(
    history: &History,
    model: &Model,
    witness: &Witness,
) -> Result<Accepted, CertificateError> {
    model.decode(history, WitnessVerifier { history, order: &witness.order })?
}

struct WitnessVerifier<'a> {
    history: &'a History,
    order: &'a [OpId],
}

impl Visitor for WitnessVerifier<'_> {
    type Output = Result<Accepted, CertificateError>;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Self::Output {
        let WitnessVerifier { history, order } = self;
        // Each operation that the model needs, with the number of its object and its index there.
        let mut calls = vec![None; history.len()];
        for (object, part) in parts.iter().enumerate() {
            let is_own = |(_, call): &(u32, &Call<_>)| !part.specification.is_shared(call.id);
            for (index, call) in (0u32..).zip(&part.calls).filter(is_own) {
                calls[call.id.0 as usize] = Some(call.with_operation((object, index)));
            }
        }
        let mut orders = vec![Vec::new(); parts.len()];
        let accepted = verifier::verify(
            order.iter().map(|id| id.0),
            calls.len(),
            |id| calls[id],
            |(object, index)| {
                orders[object].push(index);
                Ok(())
            },
        )?;
        for (part, order) in parts.iter().zip(orders) {
            verify_part(history, part, &with_shared_reads(part, order))?;
        }
        Ok(accepted)
    }
}

/// Returns the [linearization points](Witness::points) for `order`, which holds indexes into `calls`.
pub(crate) fn points_of<O>(calls: &[Call<O>], order: &[u32]) -> Vec<(OpId, u32)> {
    let mut now = 0;
    let point = |index: &u32| {
        let call = &calls[*index as usize];
        now = now.max(call.call);
        (call.id, now)
    };
    order.iter().map(point).collect()
}

/// Like [`points_of`], without the shared reads of `part`.
pub(crate) fn own_points<S: Specification>(part: &Part<S>, order: &[u32]) -> Vec<(OpId, u32)> {
    let mut points = points_of(&part.calls, order);
    points.retain(|(id, _)| !part.specification.is_shared(*id));
    points
}

/// Verifies that `order`, which holds indexes into its calls, is a linearization of `part`.
pub(crate) fn verify_part<S: Specification>(
    history: &History,
    Part { specification, calls, .. }: &Part<S>,
    order: &[u32],
) -> Result<Accepted, CertificateError> {
    let describe = |state: &S::State| specification.describe(history, state);
    verifier::verify_object(specification, &specification.init(), calls, order, &describe)
}
