//! Invariant checkers, which inspect the cores during a run and report violations that clients
//! might never notice.

use std::fmt;

use crate::kv::Key;
use crate::observe::cut::Cut;
use crate::replica::{NodeId, Replica, RequestId, Slot};
use rustc_hash::FxHashMap;
use serde::Serialize;

pub use crate::deprecated::witness::*;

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

    /// Records when the violation was detected, as a tag at the end of [`what`](Self::what).
    #[must_use]
    pub fn at(mut self, occasion: Occasion) -> Self {
        self.what += occasion.tag();
        self
    }

    /// Returns the occasion recorded by [`at`](Self::at), if any. It does not depend on the message's wording.
    pub fn occasion(&self) -> Option<Occasion> {
        [Occasion::Restart, Occasion::Vote].into_iter().find(|it| self.what.ends_with(it.tag()))
    }
}

/// The point at which a violation was detected, for invariants that are checked at several points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Occasion {
    /// A node restarted from its disk.
    Restart,
    /// A node sent a vote.
    Vote,
}

impl Occasion {
    fn tag(self) -> &'static str {
        match self {
            Occasion::Restart => " [restart]",
            Occasion::Vote => " [vote]",
        }
    }
}

impl fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.what)
    }
}

/// An invariant checker that checks nothing, for cores that are tested only through client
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

/// A sent message that binds its sender even across a crash, such as a vote or a Paxos promise.
#[derive(Clone, Debug)]
pub struct Promise<M> {
    /// The sender.
    pub from: NodeId,
    /// The recipient.
    pub to: NodeId,
    /// The message.
    pub message: M,
}

/// The durable records on a node's disk.
pub type Records<R> = FxHashMap<Slot, <R as Replica>::Record>;

/// An invariant checker that inspects the cores during a run without influencing it.
///
/// The checker is cloned together with its run when a scenario is shrunk.
pub trait InvariantChecker<R: Replica>: Clone + 'static {
    /// Called for each event that a node emitted in its latest step.
    ///
    /// # Errors
    /// Returns any invariant violation detected.
    fn noted(&mut self, node: NodeId, note: &R::Note, core: &R) -> Result<(), InvariantViolation>;

    /// Called after each step of a node.
    ///
    /// # Errors
    /// Returns any invariant violation detected.
    fn stepped(&mut self, node: NodeId, core: &R) -> Result<(), InvariantViolation>;

    /// Returns `true` if the message asserts state that must survive a crash of its sender. Such
    /// messages are passed to [`InvariantChecker::promised`]. The default is `false`.
    fn is_promise(_message: &R::Message) -> bool {
        false
    }

    /// Called when a [`Promise`] has left its sender, which may have crashed since.
    fn said(&mut self, _promise: &Promise<R::Message>) {}

    /// Returns `true` if the checker needs the read callbacks, [`InvariantChecker::asked`] and
    /// [`InvariantChecker::answered`].
    fn watches_reads(&self) -> bool {
        false
    }

    /// Called when a client's read arrives at a node and triggers a step.
    fn asked(&mut self, _node: NodeId, _read: RequestId, _key: &Key) {}

    /// Called when a node has served a read in its latest step.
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

    /// Called after a step of a node that has sent a [`Promise`], with the node's durable records.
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

    /// Called periodically with all running cores. At the end of the run, `whole` requests a check
    /// of their complete state.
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

    /// Returns coverage counters: the name of each situation that runs should *sometimes* reach,
    /// and how often it occurred.
    fn sightings(&self) -> Vec<(&'static str, u64)>;
}
