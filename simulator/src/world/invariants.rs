//! Passes the events of a simulated cluster to an invariant checker.

use rashomon_stores::kv::{Key, Output};
use rashomon_stores::replica::{NodeId, Replica, Reply, Request, RequestId};

use super::{World, node_index};
use rashomon_stores::witness::{InvariantChecker, InvariantViolation};

/// The progress of a read.
#[derive(Clone, Debug)]
pub(super) enum ReadStage {
    /// A read of this key arrived at the node.
    Arrived(Key),
    /// The node returned a value.
    Answered,
}

impl<R: Replica, W> World<R, W> {
    /// Starts recording the events that `checker` needs: client reads, and messages such as votes
    /// that must be backed by the sender's disk.
    pub(crate) fn enable_tracking_for<T: InvariantChecker<R>>(&mut self, checker: &T) {
        self.is_promise = T::is_promise;
        self.watches_reads = checker.watches_reads();
    }

    /// Records the arrival of a request if it is a read and reads are tracked.
    pub(super) fn track_read_request(&mut self, node: NodeId, id: RequestId, request: &Request) {
        if let Request::Read(key) = request
            && self.watches_reads
        {
            self.reads.push((node, id, ReadStage::Arrived(key.clone())));
        }
    }

    /// Records a response if it returns a value and reads are tracked.
    pub(super) fn track_read_response(&mut self, node: NodeId, id: RequestId, reply: &Reply) {
        if self.watches_reads && matches!(reply, Ok(Output::Value(_))) {
            self.reads.push((node, id, ReadStage::Answered));
        }
    }

    /// Returns `true` if a node has started since the last call to [`Self::check_started`].
    pub(crate) fn has_started_nodes(&self) -> bool {
        !self.started.is_empty()
    }

    /// Checks the invariants of the nodes that have started since the last call.
    ///
    /// # Errors
    /// Returns the first invariant violation.
    pub(crate) fn check_started(
        &mut self,
        checker: &mut impl InvariantChecker<R>,
    ) -> Result<(), InvariantViolation> {
        let mut result = Ok(());
        for id in std::mem::take(&mut self.started) {
            if let Some(core) = self.core(id) {
                result = result.and_then(|()| checker.recovered(id, core));
            }
        }
        result
    }

    /// Checks a node's invariants after a step. Also passes `checker` the protocol events, reads
    /// and durability-dependent messages since the last call.
    ///
    /// # Errors
    /// Returns the first invariant violation.
    #[inline]
    pub(crate) fn check_step(
        &mut self,
        id: NodeId,
        checker: &mut impl InvariantChecker<R>,
    ) -> Result<(), InvariantViolation> {
        if self.notes.is_empty() && self.promises.is_empty() && self.reads.is_empty() {
            return self.core(id).map_or(Ok(()), |core| checker.stepped(id, core));
        }
        self.report_step_events_to_checker(id, checker)
    }

    fn report_step_events_to_checker(
        &mut self,
        id: NodeId,
        checker: &mut impl InvariantChecker<R>,
    ) -> Result<(), InvariantViolation> {
        let mut result = Ok(());
        for (node, read, stage) in &self.reads {
            if let ReadStage::Arrived(key) = stage {
                checker.asked(*node, *read, key);
            }
        }
        for (author, note) in &self.notes {
            if let Some(core) = self.core(*author) {
                result = result.and_then(|()| checker.noted(*author, note, core));
            }
        }
        if let Some(core) = self.core(id) {
            result = result.and_then(|()| checker.stepped(id, core));
        }
        for (node, read, stage) in &self.reads {
            if let (ReadStage::Answered, Some(core)) = (stage, self.core(*node)) {
                result = result.and_then(|()| checker.answered(*node, *read, core));
            }
        }
        for promise in &self.promises {
            checker.said(promise);
            if let Some(core) = self.core(promise.from) {
                let disk = self.nodes[node_index(promise.from)].disk.synced();
                result = result.and_then(|()| checker.promised(promise, core, disk));
            }
        }
        self.notes.clear();
        self.promises.clear();
        self.reads.clear();
        result
    }
}
