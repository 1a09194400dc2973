//! Model of a lock that its holder may acquire again, like Java's `ReentrantLock`. It is free once the
//! holder has released it as often. The operations are those of an [owner lock](super::owner_lock).

use super::owner_lock::OwnerLockOperation::{self, Acquire, Release, Renew};
use super::owner_lock::decode_operation;
use crate::history::operation::History;
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{ModelError, Part, Specification, split_by_key};

/// Specification of a re-entrant lock.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReentrantLock;

/// The process that holds the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Holder {
    pub(crate) owner: u64,
    /// The number of its acquires that it has not released.
    pub(crate) depth: u32,
}

pub(crate) fn decode_parts(history: &History) -> Result<Vec<Part<ReentrantLock>>, ModelError> {
    split_by_key(history, &ReentrantLock, |operation| decode_operation(operation, "reentrant-lock"))
}

impl Specification for ReentrantLock {
    type Operation = OwnerLockOperation;
    type State = Option<Holder>;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Option<Holder> {
        None
    }

    fn step(
        &self,
        holder: &Option<Holder>,
        operation: &OwnerLockOperation,
    ) -> Option<Option<Holder>> {
        let owner = operation.owner();
        let depth = match holder {
            Some(holder) => (holder.owner == owner).then_some(holder.depth)?,
            None => 0,
        };
        let depth = match operation {
            Acquire(_) => depth + 1,
            Renew(_) => (depth > 0).then_some(depth)?,
            Release(_) => depth.checked_sub(1)?,
        };
        Some((depth > 0).then_some(Holder { owner, depth }))
    }

    fn is_read(&self, operation: &OwnerLockOperation) -> bool {
        matches!(operation, Renew(_))
    }

    fn observes(&self, observer: &OwnerLockOperation, mutator: &OwnerLockOperation) -> bool {
        match (mutator, observer) {
            (Acquire(owner), Renew(other) | Release(other)) => owner == other,
            (Release(owner), Acquire(other)) => owner != other,
            _ => false,
        }
    }

    fn describe(&self, history: &History, holder: &Option<Holder>) -> String {
        match holder {
            Some(Holder { owner, depth: 1 }) => format!("held by {}", history.client(*owner)),
            Some(Holder { owner, depth }) => {
                format!("held {depth} times by {}", history.client(*owner))
            }
            None => "free".to_owned(),
        }
    }
}
