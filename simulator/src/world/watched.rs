//! What a witness is shown of a world.

use rashomon_stores::kv::{Key, Output};
use rashomon_stores::replica::{NodeId, Replica, Reply, Request, RequestId};

use super::{World, index};
use rashomon_stores::witness::{Breach, Witness};

/// What happened to a read.
#[derive(Clone, Debug)]
pub(super) enum ReadStage {
    /// It arrived, for this key.
    Arrived(Key),
    /// It was answered with a value.
    Answered,
}

impl<R: Replica, W> World<R, W> {
    /// Keeps what this witness wants to be told of promises and reads, from now on.
    pub(crate) fn watch_for<T: Witness<R>>(&mut self, witness: &T) {
        self.is_promise = T::is_promise;
        self.watches_reads = witness.watches_reads();
    }

    /// A request has arrived at a node.
    pub(super) fn read_arrives(&mut self, node: NodeId, id: RequestId, request: &Request) {
        if let Request::Read(key) = request
            && self.watches_reads
        {
            self.reads.push((node, id, ReadStage::Arrived(key.clone())));
        }
    }

    /// A node has answered a request.
    pub(super) fn read_ends(&mut self, node: NodeId, id: RequestId, reply: &Reply) {
        if self.watches_reads && matches!(reply, Ok(Output::Value(_))) {
            self.reads.push((node, id, ReadStage::Answered));
        }
    }

    /// Whether nodes have started that no witness has been shown.
    pub(crate) fn has_started_nodes(&self) -> bool {
        !self.started.is_empty()
    }

    /// Shows a witness the nodes that have started.
    ///
    /// # Errors
    /// The first breach that this shows.
    pub(crate) fn show_started(&mut self, witness: &mut impl Witness<R>) -> Result<(), Breach> {
        let mut seen = Ok(());
        for id in std::mem::take(&mut self.started) {
            if let Some(core) = self.core(id) {
                seen = seen.and_then(|()| witness.recovered(id, core));
            }
        }
        seen
    }

    /// Shows a witness what came of a node's step: what was noted, the node itself, and what has been
    /// promised since the last time.
    ///
    /// # Errors
    /// The first breach that this shows.
    #[inline]
    pub(crate) fn show_step(
        &mut self,
        id: NodeId,
        witness: &mut impl Witness<R>,
    ) -> Result<(), Breach> {
        if self.notes.is_empty() && self.promises.is_empty() && self.reads.is_empty() {
            return self.core(id).map_or(Ok(()), |core| witness.stepped(id, core));
        }
        self.show_all(id, witness)
    }

    fn show_all(&mut self, id: NodeId, witness: &mut impl Witness<R>) -> Result<(), Breach> {
        let mut seen = Ok(());
        for (node, read, stage) in &self.reads {
            if let ReadStage::Arrived(key) = stage {
                witness.asked(*node, *read, key);
            }
        }
        for (noter, note) in &self.notes {
            if let Some(core) = self.core(*noter) {
                seen = seen.and_then(|()| witness.noted(*noter, note, core));
            }
        }
        if let Some(core) = self.core(id) {
            seen = seen.and_then(|()| witness.stepped(id, core));
        }
        for (node, read, stage) in &self.reads {
            if let (ReadStage::Answered, Some(core)) = (stage, self.core(*node)) {
                seen = seen.and_then(|()| witness.answered(*node, *read, core));
            }
        }
        for promise in &self.promises {
            witness.said(promise);
            if let Some(core) = self.core(promise.from) {
                let disk = self.nodes[index(promise.from)].disk.synced();
                seen = seen.and_then(|()| witness.promised(promise, core, disk));
            }
        }
        self.notes.clear();
        self.promises.clear();
        self.reads.clear();
        seen
    }
}
