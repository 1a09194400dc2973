//! The clients that write outside the history, one for each node. They are created when they are first needed.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_nemesis::Node;

use crate::operation::{Answer, Operation};
use crate::run::clients::Clients;
use crate::run::effects::Effect;
use crate::run::liveness::updates;
use crate::run::machine::{EffectQueue, nanoseconds};

/// Delay before a rejected write is sent again.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct Writers {
    by_node: BTreeMap<Node, Writer>,
    /// The node that gave the latest answer, which hints at a leader that the store does not report.
    pub(super) last_answered: Option<Node>,
}

#[derive(Debug)]
struct Writer {
    client: usize,
    /// The time at which the pending write was invoked, if there is one.
    invoked_at: Option<u64>,
    /// The earliest time for a write that follows a rejected one.
    retry_at: u64,
}

impl Writers {
    pub(super) fn contains(&self, client: usize) -> bool {
        self.by_node.values().any(|writer| writer.client == client)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.by_node.values().all(|writer| writer.invoked_at.is_none())
    }

    /// Returns the time from which a write may be retried at `node`, or `None` while one is pending.
    pub(super) fn ready_at(&self, node: Node) -> Option<u64> {
        let Some(writer) = self.by_node.get(&node) else { return Some(0) };
        writer.invoked_at.is_none().then_some(writer.retry_at)
    }

    /// Sends `update` to `node`, which must have no pending write.
    pub(super) fn write(
        &mut self,
        node: Node,
        update: Operation,
        clients: &mut Clients,
        out: &mut EffectQueue,
    ) {
        let writer = self.by_node.entry(node).or_insert_with(|| {
            let client = clients.add_final_read_client(node, out);
            Writer { client, invoked_at: None, retry_at: 0 }
        });
        writer.invoked_at = Some(out.now);
        out.push(Effect::Invoke { client: writer.client, operation: update });
    }

    /// Completes the write of `client`. Returns the node to which it was sent, and its invocation time.
    pub(super) fn on_answer(
        &mut self,
        client: usize,
        answer: &Answer,
        now: u64,
    ) -> Option<(Node, u64)> {
        let (node, writer) = self.by_node.iter_mut().find(|(_, writer)| writer.client == client)?;
        match updates::rejection(&answer.outcome) {
            Some(_) => writer.retry_at = now + nanoseconds(RETRY_DELAY),
            None => self.last_answered = Some(answer.node),
        }
        Some((*node, writer.invoked_at.take()?))
    }
}
