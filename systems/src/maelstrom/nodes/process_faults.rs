//! Kills, restarts and pauses Maelstrom nodes.
//!
//! As in Maelstrom, a killed node loses its memory and its undelivered messages, and receives
//! `init` again when it restarts. The services keep their data. A paused node receives its messages
//! when it resumes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rashomon_harness::system::SystemError;
use rashomon_nemesis::internal::inject::injector::outcome::Outcome;
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::{Action, Node, NodeFault, Part, Shutdown};
use rustix::process::Signal;
use tokio::time::Instant;

use crate::maelstrom::MaelstromCluster;

/// The outages of each node in order of time, shared with the clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outages(Arc<Mutex<BTreeMap<Node, Vec<Period>>>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outage {
    /// The node was killed, and has not been initialised again.
    Down,
    Paused,
}

#[derive(Clone, Copy, Debug)]
struct Period {
    outage: Outage,
    from: Instant,
    to: Option<Instant>,
}

/// A pause loses no message. It therefore explains a node's failure to respond only if the node was
/// paused for this share of the wait.
const PAUSED_SHARE: f64 = 0.8;

/// The nodes that were down or paused during an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unavailable {
    None,
    /// Another node, or the operation's own node for too short a time to explain its silence.
    OtherNode,
    /// The node to which the operation was sent.
    OwnNode,
}

impl Outages {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Node, Vec<Period>>> {
        self.0.lock()
    }

    /// Ends the current outage of `node`, if any, and begins `outage`.
    fn set(&self, node: Node, outage: Option<Outage>) {
        let (mut outages, now) = (self.lock(), Instant::now());
        let periods = outages.entry(node).or_default();
        periods.last_mut().into_iter().for_each(|last| _ = last.to.get_or_insert(now));
        periods.extend(outage.map(|outage| Period { outage, from: now, to: None }));
    }

    fn nodes_in(&self, outage: Outage) -> BTreeSet<Node> {
        let is_current = |it: &Period| it.outage == outage && it.to.is_none();
        let outages = self.lock();
        let nodes = outages.iter().filter(|(_, periods)| periods.last().is_some_and(is_current));
        nodes.map(|(node, _)| *node).collect()
    }

    pub(crate) fn is_down(&self, node: Node) -> bool {
        self.nodes_in(Outage::Down).contains(&node)
    }

    /// Returns which nodes have been unavailable since an operation was sent to `home` at `start`.
    pub(crate) fn since(&self, start: Instant, home: Node) -> Unavailable {
        self.between(start, Instant::now(), home)
    }

    fn between(&self, start: Instant, now: Instant, home: Node) -> Unavailable {
        let overlaps = |period: &&Period| period.to.is_none_or(|end| end >= start);
        let outages = self.lock();
        let own = outages.get(&home).into_iter().flatten().rev().take_while(overlaps);
        let length = |period: &Period| period.to.unwrap_or(now) - period.from.max(start);
        let paused: Duration = own.clone().map(length).sum();
        let is_long = !paused.is_zero() && paused >= (now - start).mul_f64(PAUSED_SHARE);
        if is_long || own.clone().any(|period| period.outage == Outage::Down) {
            Unavailable::OwnNode
        } else if outages.values().filter_map(|periods| periods.last()).any(|it| overlaps(&it)) {
            Unavailable::OtherNode
        } else {
            Unavailable::None
        }
    }
}

impl MaelstromCluster {
    /// Applies a kill, restart, pause or resume. Returns `None` for any other action.
    pub(crate) async fn apply_to_processes(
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
                        self.outages.set(node, None);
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
            self.outages.set(node, Some(outage));
            match self.processes.signal(node, signal).await {
                true => affected.push(node),
                // The node has crashed, which is reported separately.
                false => self.outages.set(node, None),
            }
        }
        affected
    }

    async fn restart(&mut self, nodes: &BTreeSet<Node>) -> Result<(), SystemError> {
        nodes.iter().try_for_each(|node| self.processes.restart(*node))?;
        self.initialise(nodes).await?;
        for node in nodes {
            self.processes.release_held_messages(*node);
            self.outages.set(*node, None);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn a_kill_or_a_long_pause_explains_silence_but_a_short_pause_does_not() {
        let origin = Instant::now();
        let at = |second: u64| origin + Duration::from_secs(second);
        for (node, outage, periods, expected) in [
            (1, Outage::Down, &[(11, Some(12))][..], Unavailable::OwnNode),
            (1, Outage::Down, &[(1, Some(9))], Unavailable::None),
            (2, Outage::Down, &[(11, None)], Unavailable::OtherNode),
            (1, Outage::Paused, &[(1, None)], Unavailable::OwnNode),
            (1, Outage::Paused, &[(1, Some(15)), (16, None)], Unavailable::OwnNode),
            (1, Outage::Paused, &[(1, Some(11)), (19, None)], Unavailable::OtherNode),
        ] {
            let period = |&(from, to): &(u64, Option<u64>)| Period {
                outage,
                from: at(from),
                to: to.map(at),
            };
            let outages = Outages::default();
            outages.lock().insert(Node(node), periods.iter().map(period).collect());
            assert_eq!(outages.between(at(10), at(20), Node(1)), expected, "{periods:?}");
        }
    }
}
