//! Kills a node in the middle of its graceful stop, while the injector is busy with that stop.

use std::collections::BTreeSet;

use tokio::sync::watch;

use crate::language::nodes::Node;

/// A handle with which a stop that an [`Injector`](super::Injector) is applying can be cut short.
/// Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct StopInterrupter(watch::Sender<BTreeSet<Node>>);

impl StopInterrupter {
    /// Kills `nodes` during their stop, which may be about to begin. The next `kill` or
    /// `power-loss` of these nodes then takes effect, although they are down.
    pub fn interrupt(&self, nodes: &BTreeSet<Node>) {
        self.0.send_modify(|requested| requested.extend(nodes));
    }

    /// Waits for a request to interrupt one of `stopping`, and returns that node. Cancel safe.
    pub(super) async fn next_request(&self, stopping: &[Node]) -> Node {
        let mut requests = self.0.subscribe();
        loop {
            let requested = requests.borrow_and_update().clone();
            if let Some(node) = stopping.iter().find(|node| requested.contains(node)) {
                self.withdraw(*node);
                return *node;
            }
            // This cannot fail, because `self` is a sender.
            let _ = requests.changed().await;
        }
    }

    /// Drops the request for `node`, if there is one.
    pub(super) fn withdraw(&self, node: Node) {
        self.0.send_if_modified(|requested| requested.remove(&node));
    }
}
