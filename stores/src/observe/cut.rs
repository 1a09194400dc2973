//! A consistent cut: a cluster-wide snapshot, assembled from the nodes' local snapshots and checked
//! for consistency.

use std::collections::BTreeMap;

use super::snapshot::{InChannel, Part};
use crate::replica::effects::Effects;
use crate::replica::{Input, NodeId, Replica, Time};

/// A consistent global state: each node's state, and the messages in flight between them.
#[derive(Clone, Debug)]
pub struct Cut<S, M> {
    /// Snapshot number.
    pub snapshot: u64,
    /// Each node's local snapshot.
    pub parts: BTreeMap<NodeId, Part<S, M>>,
}

/// Error for local snapshots that do not form a consistent global snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CutError {
    /// The node's local snapshot is missing.
    #[error("the local snapshot of {0} is missing")]
    Missing(NodeId),
    /// The node is still recording its incoming channels.
    #[error("{0} is still recording in-flight messages")]
    Open(NodeId),
    /// A node crashed during the snapshot. Its recorded state and the messages that another node
    /// received from it belong to different incarnations.
    #[error(
        "{node} restarted during the snapshot, so its recorded state may not match the messages \
         that {other} received from it"
    )]
    Crashed {
        /// The node that crashed.
        node: NodeId,
        /// The node that received the messages.
        other: NodeId,
    },
}

impl<S, M> Cut<S, M> {
    /// Assembles the global snapshot with number `snapshot` from the local snapshots of `nodes`.
    ///
    /// # Errors
    /// Fails if a local snapshot is missing or incomplete, or if a node crashed during the
    /// snapshot.
    pub fn of(
        snapshot: u64,
        nodes: &[NodeId],
        parts: BTreeMap<NodeId, Part<S, M>>,
    ) -> Result<Self, CutError> {
        let cut = Cut::unverified(snapshot, nodes, parts)?;
        for (other, part) in &cut.parts {
            for (node, sender) in &cut.parts {
                let Some(channel) = part.channels.get(node) else { continue };
                let has_other_incarnation =
                    channel.recorded_by.iter().any(|by| *by != sender.incarnation);
                if has_other_incarnation || channel.heard > sender.incarnation {
                    return Err(CutError::Crashed { node: *node, other: *other });
                }
            }
        }
        Ok(cut)
    }

    /// Like [`Cut::of`], but does not check whether a node crashed during the snapshot. Implements
    /// the planted bug [`super::mutants::Bug::CrashIgnored`].
    ///
    /// # Errors
    /// Fails if a local snapshot is missing or incomplete.
    pub fn unverified(
        snapshot: u64,
        nodes: &[NodeId],
        mut parts: BTreeMap<NodeId, Part<S, M>>,
    ) -> Result<Self, CutError> {
        parts.retain(|node, part| nodes.contains(node) && part.snapshot == snapshot);
        for node in nodes {
            let part = parts.get(node).ok_or(CutError::Missing(*node))?;
            if !part.is_complete(nodes) {
                return Err(CutError::Open(*node));
            }
        }
        Ok(Cut { snapshot, parts })
    }

    /// Iterates over the messages in flight from `from` to `to`. These are the messages that were
    /// waiting for an fsync on the sender, and those that arrived after the receiver had recorded
    /// its state.
    fn channel(&self, from: NodeId, to: NodeId) -> impl Iterator<Item = &M> {
        let held = self.parts.get(&from).into_iter().flat_map(|part| &part.held);
        let held = held.filter(move |(recipient, _)| *recipient == to).map(|(_, message)| message);
        let channel = self.parts.get(&to).and_then(|part| part.channels.get(&from));
        let arrived = channel.into_iter().flat_map(|channel| &channel.messages);
        held.chain(arrived.map(|InChannel { message, .. }| message))
    }

    /// Iterates over all messages in flight, with their sender and receiver.
    pub fn in_flight(&self) -> impl Iterator<Item = (NodeId, NodeId, &M)> {
        let nodes = || self.parts.keys().copied();
        let links = nodes().flat_map(move |from| nodes().map(move |to| (from, to)));
        links.flat_map(|(from, to)| self.channel(from, to).map(move |message| (from, to, message)))
    }

    /// Returns the number of messages that were sent before the snapshot but never recorded,
    /// because they were lost or arrived too late.
    pub fn missing(&self) -> u64 {
        let channels = self.parts.values().flat_map(|part| part.channels.values());
        channels.map(|channel| channel.missing).sum()
    }
}

/// Returns `true` if delivering `message` would change the node's stored data. This is tested on a
/// clone of `core`.
pub(crate) fn would_change<R: Replica>(
    core: &R,
    now: Time,
    from: NodeId,
    message: &R::Message,
) -> bool {
    let (mut copy, mut effects) = (core.clone(), Effects::default());
    copy.step(now, Input::Message { from, message: message.clone() }, &mut effects);
    copy.status().digest != core.status().digest
}

impl<R: Replica> Cut<R, R::Message> {
    /// Checks that all nodes have the same data, and that no message in flight would change it.
    ///
    /// # Errors
    /// Describes two nodes that differ, or a message that would change a node.
    pub fn converged(&self) -> Result<(), String> {
        let mut digests = self.parts.iter().map(|(node, part)| (node, part.state.status().digest));
        if let Some((first, known)) = digests.next()
            && let Some((other, _)) = digests.find(|(_, digest)| *digest != known)
        {
            return Err(format!("{first} and {other} have different data"));
        }
        for (from, to, message) in self.in_flight() {
            let part = &self.parts[&to];
            if would_change(&part.state, part.at, from, message) {
                return Err(format!(
                    "a message in flight from {from} would change {to}: {message:?}"
                ));
            }
        }
        Ok(())
    }
}
