//! What a node must not forget, and the records in which it keeps that.

use super::NodeId;
use super::Replica;
use super::Slot;
use rustc_hash::FxHashMap;

/// A sent message that its sender must honour even after a crash, such as a Raft vote or a Paxos
/// promise.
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
