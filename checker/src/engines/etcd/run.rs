//! The requests of one run, as the source of the changes that its watches must receive.

use std::sync::Arc;

use super::{NoOrder, Observations, Revision, linearize};
use crate::history::operation::{History, OpId};
use crate::history::value::Value;
use crate::model::budget::Budget;
use crate::model::etcd::{EtcdSpecification, TxnOperation, decode_requests};
use crate::model::{ModelError, Part};

/// The decoded requests of all clients.
pub(crate) struct EtcdRun(Part<EtcdSpecification>);

/// A change that a request made, or may have made, to a key.
#[derive(Debug)]
pub(crate) struct EtcdWrite {
    pub(crate) by: OpId,
    pub(crate) key: Arc<str>,
    /// The new value, or nil for a deletion.
    pub(crate) value: Value,
    /// The revision of the change, or `None` if the change may not have happened.
    pub(crate) revision: Option<i64>,
}

/// The result of looking for an order of the requests that agrees with some observations.
pub(crate) enum Replay {
    /// The revisions that one such order creates, in ascending order.
    Found(Vec<Revision>),
    /// There is no such order. The contradiction is probably near `revision`.
    Impossible { revision: i64 },
    /// The search could not decide, for this reason.
    Undecided(String),
}

impl EtcdRun {
    pub(crate) fn decode(history: &History) -> Result<Self, ModelError> {
        decode_requests(history).map(EtcdRun)
    }

    /// Returns the puts that may have taken effect, and the deletions that responses confirm.
    pub(crate) fn writes(&self) -> Vec<EtcdWrite> {
        let mut writes = Vec::new();
        for call in &self.0.calls {
            let operation = &call.operation;
            let has_deleted = |index: usize| {
                let result = operation.body().and_then(|body| body.results.get(index));
                result.is_some_and(|result| result.deleted > 0)
            };
            for (index, step) in operation.branches().flat_map(|steps| steps.iter().enumerate()) {
                let (key, value) = match step {
                    TxnOperation::Put { key, value, .. } => (key, value.clone()),
                    TxnOperation::Delete(key) if has_deleted(index) => (key, Value::Nil),
                    TxnOperation::Delete(_) | TxnOperation::Range(_) => continue,
                };
                // A put is skipped if its lease does not exist.
                let revision = operation.created_revision().filter(|_| step.lease().is_none());
                writes.push(EtcdWrite { by: call.id, key: Arc::clone(key), value, revision });
            }
        }
        writes
    }

    /// Looks for a linearization whose changes agree with `observations`.
    pub(crate) fn replay(&self, observations: &Observations<'_>, budget: &Budget) -> Replay {
        let Part { specification, calls, .. } = &self.0;
        match linearize(specification, calls, observations, budget) {
            Ok(linearization) => Replay::Found(linearization.revisions),
            Err(NoOrder::Impossible(near)) => Replay::Impossible { revision: near.revision },
            Err(NoOrder::Exhausted { resource, .. }) => Replay::Undecided(resource.undecided()),
            Err(NoOrder::Unsupported) => Replay::Undecided(
                "watches cannot be compared with a transaction that writes one key twice or uses \
                 two leases, or with a response that has no revision"
                    .to_owned(),
            ),
        }
    }
}
