//! Kills, restarts and pauses Maelstrom nodes.
//!
//! As in Maelstrom, a killed node loses its memory and its undelivered messages, and receives
//! `init` again when it restarts. The services keep their data. A paused node receives its messages
//! when it resumes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rashomon_harness::system::SystemError;
use rashomon_nemesis::{Action, KeptFaults, Node, NodeFault, Outcome, Part, Shutdown};
use rustix::process::Signal;
use tokio::time::Instant;

use super::MaelstromCluster;

/// The nodes that faults have made unavailable, shared with the clients.
#[derive(Clone, Debug, Default)]
pub(super) struct Outages(Arc<Mutex<BTreeMap<Node, Outage>>>);

/// The latest outage of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outage {
    /// The node was killed, and has not been initialised again.
    Down,
    Paused,
    EndedAt(Instant),
}

/// The nodes that were down or paused during an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unavailable {
    NoNode,
    OtherNode,
    /// The node to which the operation was sent.
    OwnNode,
}

impl Outages {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Node, Outage>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, node: Node, outage: Outage) {
        self.lock().insert(node, outage);
    }

    fn nodes_in(&self, outage: Outage) -> BTreeSet<Node> {
        self.lock().iter().filter(|(_, it)| **it == outage).map(|(node, _)| *node).collect()
    }

    pub(super) fn is_down(&self, node: Node) -> bool {
        self.lock().get(&node) == Some(&Outage::Down)
    }

    /// Returns which nodes have been unavailable since an operation was sent to `home` at `start`.
    pub(super) fn since(&self, start: Instant, home: Node) -> Unavailable {
        let overlaps = |outage: &Outage| !matches!(outage, Outage::EndedAt(end) if *end < start);
        let outages = self.lock();
        match outages.get(&home) {
            Some(outage) if overlaps(outage) => Unavailable::OwnNode,
            _ if outages.values().any(overlaps) => Unavailable::OtherNode,
            _ => Unavailable::NoNode,
        }
    }
}

impl MaelstromCluster {
    /// Applies a kill, restart, pause or resume. Returns `None` for any other action.
    pub(super) async fn apply_to_processes(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
    ) -> Result<Option<Outcome>, SystemError> {
        let mut outcome = Outcome::of(action);
        match action {
            Action::Shutdown(Shutdown::Kill, nodes) => {
                outcome.ended = self.start_outage(nodes, Outage::Down, Signal::KILL).await;
            }
            Action::Node(NodeFault::Pause, nodes) => {
                outcome.ailing = self.start_outage(nodes, Outage::Paused, Signal::STOP).await;
            }
            Action::Restart(nodes) => {
                let nodes = nodes & &self.outages.nodes_in(Outage::Down);
                self.restart(&nodes).await?;
                outcome.restarted.extend(nodes);
            }
            Action::Cure(Part::Process) => {
                for node in self.outages.nodes_in(Outage::Paused) {
                    if !kept.contains(node, NodeFault::Pause) {
                        self.processes.signal(node, Signal::CONT).await;
                        self.outages.set(node, Outage::EndedAt(Instant::now()));
                        outcome.cured.push((node, "resumed".to_owned()));
                    }
                }
            }
            _ => return Ok(None),
        }
        Ok(Some(outcome))
    }

    /// Sends `signal` to the running nodes among `nodes`, and returns them.
    async fn start_outage(
        &self,
        nodes: &BTreeSet<Node>,
        outage: Outage,
        signal: Signal,
    ) -> Vec<Node> {
        let mut affected = Vec::new();
        for node in nodes - &self.outages.nodes_in(Outage::Down) {
            // Record the outage first, so that no failed operation lacks its explanation.
            self.outages.set(node, outage);
            match self.processes.signal(node, signal).await {
                true => affected.push(node),
                // The node has crashed, which is reported separately.
                false => self.outages.set(node, Outage::EndedAt(Instant::now())),
            }
        }
        affected
    }

    async fn restart(&mut self, nodes: &BTreeSet<Node>) -> Result<(), SystemError> {
        nodes.iter().try_for_each(|node| self.processes.restart(*node))?;
        self.initialise(nodes).await?;
        for node in nodes {
            self.processes.release_held_messages(*node);
            self.outages.set(*node, Outage::EndedAt(Instant::now()));
        }
        Ok(())
    }
}
