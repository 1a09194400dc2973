//! The client on whose behalf a node performs an operation.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::lock;

tokio::task_local! {
    static CURRENT: Session;
}

/// A client's session, at one of its operations. A store needs it to recognise a
/// [retry](super::Embedded::RETRIES_SAFE), or to keep a session token.
///
/// A client keeps its session for the whole run, even after an indeterminate operation. The final reads
/// and writes have sessions of their own.
#[derive(Clone, Debug)]
pub struct Session {
    id: u64,
    request: u64,
    states: Arc<Mutex<BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>>>,
}

impl Session {
    /// Returns the session of the operation that [`Embedded::perform`](super::Embedded::perform) has
    /// been called with. Returns `None` in any other task, so pass the session to those.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Session::clone).ok()
    }

    /// Returns a number that no other session of the run has.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the number of the operation within the session, from 1. Every attempt at one operation
    /// has the same number, at any node.
    pub fn request(&self) -> u64 {
        self.request
    }

    /// Returns the client's value of type `T`, which it keeps between operations and across nodes. It
    /// starts as the default, and no fault affects it.
    pub fn state<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        let new = || Arc::new(T::default()) as _;
        let state = lock(&self.states).entry(TypeId::of::<T>()).or_insert_with(new).clone();
        state.downcast().expect("a state is stored under its own type")
    }

    pub(super) fn new(id: u64) -> Self {
        Session { id, request: 0, states: Arc::default() }
    }

    pub(super) fn begin_request(&mut self) {
        self.request += 1;
    }

    /// Makes this the current session of `future`.
    pub(super) fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, future)
    }
}
