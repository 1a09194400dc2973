//! Model of a non-reentrant lock with `acquire`, `release` and `renew`. The process that acquires
//! the lock becomes its holder.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"acquire","value":null}
//! {"process":0,"type":"ok","f":"acquire","value":null}
//! {"process":0,"type":"invoke","f":"release","value":null}
//! {"process":0,"type":"ok","f":"release","value":null}
//! ```
//!
//! Only its holder can release the lock or renew it. `renew` does not change the state; its
//! success shows that the process still held the lock.
//!
//! A *lease* is a lock that expires. Once the holder's own clock says that it has expired, it may
//! become free at any later time, or never. To check leases with this model, record each expiry
//! as an indeterminate (`info`) `release`.

use crate::history::operation::{History, Operation, Outcome};
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{ModelError, Part, Specification, split_by_key, unknown_function_error};
use OwnerLockOperation::{Acquire, Release, Renew};

/// Specification of a lock that tracks its holder.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OwnerLock;

/// An operation on the lock, with the process that performed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum OwnerLockOperation {
    /// Acquired the lock, which must have been free.
    Acquire(u64),
    /// Renewed the lock, which the process must have held.
    Renew(u64),
    /// Released the lock, which the process must have held.
    Release(u64),
}

impl OwnerLockOperation {
    /// Returns the process that performed the operation.
    pub(crate) fn owner(self) -> u64 {
        match self {
            Acquire(owner) | Renew(owner) | Release(owner) => owner,
        }
    }
}

pub(crate) fn decode_parts(history: &History) -> Result<Vec<Part<OwnerLock>>, ModelError> {
    split_by_key(history, &OwnerLock, |operation| decode_operation(operation, "owner-lock"))
}

pub(super) fn decode_operation(
    operation: Operation<'_>,
    model: &'static str,
) -> Result<Option<OwnerLockOperation>, ModelError> {
    let owner = operation.client_number();
    match operation.f() {
        "acquire" => Ok(Some(Acquire(owner))),
        "renew" => Ok((operation.outcome() == Outcome::Ok).then_some(Renew(owner))),
        "release" => Ok(Some(Release(owner))),
        _ => Err(unknown_function_error(operation, model)),
    }
}

impl Specification for OwnerLock {
    type Operation = OwnerLockOperation;
    /// The process that holds the lock, if any.
    type State = Option<u64>;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Option<u64> {
        None
    }

    fn step(&self, holder: &Option<u64>, operation: &OwnerLockOperation) -> Option<Option<u64>> {
        match *operation {
            Acquire(owner) => holder.is_none().then_some(Some(owner)),
            Renew(owner) => (*holder == Some(owner)).then_some(*holder),
            Release(owner) => (*holder == Some(owner)).then_some(None),
        }
    }

    fn is_read(&self, operation: &OwnerLockOperation) -> bool {
        matches!(operation, Renew(_))
    }

    fn overwrites(&self, operation: &OwnerLockOperation) -> bool {
        matches!(operation, Acquire(_) | Release(_))
    }

    fn observes(&self, observer: &OwnerLockOperation, mutator: &OwnerLockOperation) -> bool {
        match (mutator, observer) {
            (Acquire(owner), Renew(other) | Release(other)) => owner == other,
            (Release(_), Acquire(_)) => true,
            _ => false,
        }
    }

    fn describe(&self, history: &History, holder: &Option<u64>) -> String {
        match holder {
            Some(owner) => format!("held by {}", history.client(*owner)),
            None => "free".to_owned(),
        }
    }
}
