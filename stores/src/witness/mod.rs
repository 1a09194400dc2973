//! Invariant checkers, which inspect the nodes' internal state during a simulated run and report
//! violations that clients might never notice.

pub(crate) mod promise;

use promise::Promise;
use promise::Records;
use std::fmt;

use crate::kv::Key;
use crate::observe::cut::Cut;
use crate::replica::{NodeId, Replica, RequestId, Slot};
use serde::Serialize;

/// An invariant violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct InvariantViolation {
    /// The invariant's name.
    pub invariant: &'static str,
    /// Description of the violation.
    pub what: String,
}

impl InvariantViolation {
    /// Creates a violation of `invariant` with the description `what`.
    pub fn new(invariant: &'static str, what: impl Into<String>) -> Self {
        InvariantViolation { invariant, what: what.into() }
    }
}

impl fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.what)
    }
}

/// An invariant checker that checks nothing, for protocols that are tested only through client
/// histories.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoInvariants;

impl<R: Replica> InvariantChecker<R> for NoInvariants {
    fn noted(&mut self, _: NodeId, _: &R::Note, _: &R) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn stepped(&mut self, _: NodeId, _: &R) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn crashed(&mut self, _: NodeId) {}

    fn glanced(&mut self, _: &[(NodeId, &R)], _: bool) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }
}

/// An invariant checker, which inspects the nodes' internal state during a simulated run without
/// influencing it.
///
/// The checker must be `Clone` because the simulator clones a run's state while it shrinks a
/// scenario.
pub trait InvariantChecker<R: Replica>: Clone + 'static {
    /// Called for each diagnostic event that a node emitted while handling its latest input.
    ///
    /// # Errors
    /// Returns any invariant violation detected.
    fn noted(&mut self, node: NodeId, note: &R::Note, core: &R) -> Result<(), InvariantViolation>;

    /// Called each time a node has handled an input.
    ///
    /// # Errors
    /// Returns any invariant violation detected.
    fn stepped(&mut self, node: NodeId, core: &R) -> Result<(), InvariantViolation>;

    /// Returns `true` if the sender of `message` must persist its state before sending it, as for a
    /// vote. Such messages are passed to [`InvariantChecker::promised`]. The default is `false`.
    fn is_promise(_message: &R::Message) -> bool {
        false
    }

    /// Called when a [`Promise`], such as a vote, has been sent over the network. The sender may
    /// have crashed since.
    fn said(&mut self, _promise: &Promise<R::Message>) {}

    /// Returns `true` if the checker needs the read callbacks, [`InvariantChecker::asked`] and
    /// [`InvariantChecker::answered`].
    fn watches_reads(&self) -> bool {
        false
    }

    /// Called when a client's read request arrives at a node.
    fn asked(&mut self, _node: NodeId, _read: RequestId, _key: &Key) {}

    /// Called when a node has served a client's read.
    ///
    /// # Errors
    /// Returns any invariant violation detected.
    fn answered(
        &mut self,
        _node: NodeId,
        _read: RequestId,
        _core: &R,
    ) -> Result<(), InvariantViolation> {
        Ok(())
    }

    /// Called after a node has sent a [`Promise`], such as a vote. Receives the node's durable
    /// records, so that the checker can verify that the promised state is on disk.
    ///
    /// # Errors
    /// Returns any invariant violation detected.
    fn promised(
        &mut self,
        _promise: &Promise<R::Message>,
        _core: &R,
        _disk: &Records<R>,
    ) -> Result<(), InvariantViolation> {
        Ok(())
    }

    /// Called when a node has started or restarted from its disk.
    ///
    /// # Errors
    /// Returns any invariant violation detected.
    fn recovered(&mut self, _node: NodeId, _core: &R) -> Result<(), InvariantViolation> {
        Ok(())
    }

    /// Called when a node crashes and loses its volatile state.
    fn crashed(&mut self, node: NodeId);

    /// Called periodically with the state of all running nodes, to check invariants that span
    /// several nodes. `whole` is set at the end of the run, to request a complete check instead of
    /// an incremental one.
    ///
    /// # Errors
    /// Returns any invariant violation detected across the nodes.
    fn glanced(&mut self, cores: &[(NodeId, &R)], whole: bool) -> Result<(), InvariantViolation>;

    /// Called when a consistent snapshot of the cluster is complete, in runs that take snapshots.
    ///
    /// # Errors
    /// Returns any invariant violation detected.
    fn cut(&mut self, _cut: &Cut<R, R::Message>) -> Result<(), InvariantViolation> {
        Ok(())
    }

    /// Returns coverage counters: the name of each rare situation that tests should exercise, and
    /// how often it occurred in this run.
    fn sightings(&self) -> Vec<(&'static str, u64)>;
}
