//! Witnesses (valid orders of a history), and a verifier that checks them independently of the
//! search.

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::history::{History, NEVER, OpId};
use crate::model::{Model, ModelError, Part, Specification, Visitor};

/// A valid order of the operations of a history.
///
/// It contains every ok operation, the indeterminate operations that it needs, and no failed ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    /// The operations, first to last.
    pub order: Vec<OpId>,
}

impl Witness {
    /// Returns each operation with a linearization point for it, given as a position among the
    /// history's events. The point is the operation's invocation, or the previous operation's point
    /// if that is later. It always precedes the operation's completion.
    pub fn points(&self, history: &History) -> Vec<(OpId, u32)> {
        let mut now = 0;
        let point = |&id: &OpId| {
            now = now.max(history.operation(id).call());
            (id, now)
        };
        self.order.iter().map(point).collect()
    }

    /// Merges the linearizations of independent objects into one linearization of the whole
    /// history, by sorting the operations by their [linearization points](Self::points).
    pub(crate) fn merge(history: &History, mut parts: Vec<Vec<OpId>>) -> Witness {
        if parts.len() <= 1 {
            return Witness { order: parts.pop().unwrap_or_default() };
        }
        let each = |visit: &mut dyn FnMut(u32, OpId)| {
            for order in &parts {
                let mut now = 0;
                for &id in order {
                    now = now.max(history.operation(id).call());
                    visit(now, id);
                }
            }
        };
        // Counting sort is stable, so one object's operations keep their order if they have the
        // same linearization point.
        let mut offsets = vec![0; history.ranks() as usize + 1];
        each(&mut |point, _| offsets[point as usize + 1] += 1);
        let mut total = 0;
        for offset in &mut offsets {
            total += *offset;
            *offset = total;
        }
        let mut order = vec![OpId(0); total as usize];
        each(&mut |point, id| {
            order[offsets[point as usize] as usize] = id;
            offsets[point as usize] += 1;
        });
        Witness { order }
    }
}

/// The reason why the verifier rejected a witness.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CertificateError {
    /// The model cannot decode the history.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// The order contains an operation that is duplicated, failed, or not part of this history.
    #[error("the order lists operation {}, which is a duplicate, failed or not in the history", .0.0)]
    NotToBePlaced(OpId),
    /// An ok operation is missing from the order.
    #[error("operation {} succeeded, but is missing from the order", .0.0)]
    Missing(OpId),
    /// The order of two operations contradicts real time.
    #[error(
        "operation {} completed before operation {} was invoked, but comes later in the order",
        second.0,
        first.0
    )]
    AgainstTime {
        /// The operation that comes first in the order, but was invoked after `second` completed.
        first: OpId,
        /// The operation that comes later in the order.
        second: OpId,
    },
    /// An operation's result is impossible at its position in the order.
    #[error("operation {} is impossible at its position: the state is {state}", operation.0)]
    Illegal {
        /// ID of the operation.
        operation: OpId,
        /// The state before the operation.
        state: String,
    },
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
    model.decode(history, WitnessVerifier { history, order: &witness.order })?
}

struct WitnessVerifier<'a> {
    history: &'a History,
    order: &'a [OpId],
}

impl Visitor for WitnessVerifier<'_> {
    type Output = Result<(), CertificateError>;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Self::Output {
        let (mut states, mut times) = (Vec::with_capacity(parts.len()), Vec::new());
        // The number of each operation's object, and the operation's index within that object.
        let mut places = FxHashMap::default();
        for (number, part) in parts.iter().enumerate() {
            states.push(part.specification.init());
            places.reserve(part.calls.len());
            for (index, call) in part.calls.iter().enumerate() {
                places.insert(call.id, (number, index));
                times.push((call.id, call.call, call.ret));
            }
        }
        verify(self.order, times.into_iter(), |id| {
            let (number, index) = places[&id];
            let call = &parts[number].calls[index];
            let specification = &parts[number].specification;
            let next = specification.step(&states[number], &call.operation);
            states[number] =
                next.ok_or_else(|| specification.describe(self.history, &states[number]))?;
            Ok(())
        })
    }
}

/// Verifies that `order` is a linearization of `calls`: the ok and indeterminate operations, each
/// with the history positions of its invocation and completion. `step` applies one operation to the
/// model, or returns a description of the state in which it is impossible.
pub(crate) fn verify(
    order: &[OpId],
    calls: impl Iterator<Item = (OpId, u32, u32)>,
    mut step: impl FnMut(OpId) -> Result<(), String>,
) -> Result<(), CertificateError> {
    let mut positions = FxHashMap::default();
    positions.reserve(calls.size_hint().0);
    for (id, call, ret) in calls {
        positions.insert(id, (call, ret));
    }
    verify_positions(order, positions, &mut step)
}

/// The part of [`verify`] that is compiled once instead of once per model. `remaining` holds the
/// positions of each operation's invocation and completion.
fn verify_positions(
    order: &[OpId],
    mut remaining: FxHashMap<OpId, (u32, u32)>,
    step: &mut dyn FnMut(OpId) -> Result<(), String>,
) -> Result<(), CertificateError> {
    let mut latest: Option<(u32, OpId)> = None;
    for &id in order {
        let (call, ret) = remaining.remove(&id).ok_or(CertificateError::NotToBePlaced(id))?;
        if let Some((latest_call, first)) = latest
            && ret < latest_call
        {
            return Err(CertificateError::AgainstTime { first, second: id });
        }
        latest = latest.max(Some((call, id)));
        step(id).map_err(|state| CertificateError::Illegal { operation: id, state })?;
    }
    let missing = remaining.into_iter().filter(|(_, (_, ret))| *ret != NEVER);
    missing.map(|(id, _)| id).min().map_or(Ok(()), |id| Err(CertificateError::Missing(id)))
}
