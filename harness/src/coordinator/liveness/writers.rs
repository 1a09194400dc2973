//! The clients that write outside the history, one for each node. They are created when they are first needed.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_nemesis::Node;

use crate::coordinator::clients::Clients;
use crate::coordinator::effects::Effect;
use crate::coordinator::liveness::updates;
use crate::coordinator::machine::EffectQueue;
use crate::operation::entry::nanoseconds;
use crate::operation::error_code::ErrorCode;
use crate::operation::{Answer, Operation, Outcome};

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
    activity: Activity,
    /// The earliest time for a write that follows a rejected one.
    retry_at: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Idle,
    Writing {
        invoked_at: u64,
        is_enqueue: bool,
    },
    /// Emptying the queue again, which may have a limit.
    Draining,
}

impl Writers {
    pub(super) fn contains(&self, client: usize) -> bool {
        self.by_node.values().any(|writer| writer.client == client)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.by_node.values().all(|writer| writer.activity == Activity::Idle)
    }

    /// Returns the time from which a write may be retried at `node`, or `None` while one is pending.
    pub(super) fn ready_at(&self, node: Node) -> Option<u64> {
        let Some(writer) = self.by_node.get(&node) else { return Some(0) };
        (writer.activity == Activity::Idle).then_some(writer.retry_at)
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
            Writer { client, activity: Activity::Idle, retry_at: 0 }
        });
        writer.activity =
            Activity::Writing { invoked_at: out.now, is_enqueue: &*update.f == "enqueue" };
        out.push(Effect::Invoke { client: writer.client, operation: update });
    }

    /// Completes the operation of `client`. For a write, returns the node to which it was sent, and its
    /// invocation time.
    pub(super) fn on_answer(
        &mut self,
        client: usize,
        answer: &Answer,
        out: &mut EffectQueue,
    ) -> Option<(Node, u64)> {
        let (node, writer) = self.by_node.iter_mut().find(|(_, writer)| writer.client == client)?;
        let Activity::Writing { invoked_at, is_enqueue } =
            std::mem::replace(&mut writer.activity, Activity::Idle)
        else {
            return None;
        };
        match updates::rejection(&answer.outcome) {
            Some(_) => writer.retry_at = out.now + nanoseconds(RETRY_DELAY),
            None => self.last_answered = Some(answer.node),
        }
        // A rejection may mean that earlier writes, which timed out, have filled the queue.
        if is_enqueue && answer.outcome != Outcome::Info(ErrorCode::Timeout.into()) {
            writer.activity = Activity::Draining;
            out.push(Effect::Invoke { client, operation: Operation::keyless("drain", Value::Nil) });
        }
        Some((*node, invoked_at))
    }
}
