//! Describes the effect of a fault on each node.

use std::collections::BTreeSet;

use rashomon_nemesis::{Action, LinkFault, Node, NodeFault};
use serde::Serialize;

use super::formatting::join_with_and;
use crate::events::fault_log::{FaultSpan, Impact, Injected};
use crate::events::node_names::NodeNames;

/// The externally visible state of a node under a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Condition {
    /// The process is not running.
    Down,
    /// The process is suspended.
    Paused,
    /// The node cannot reach a majority.
    Cut,
    /// The node's clock, disk, CPU or some of its links are faulty.
    Impaired,
}

/// Returns the `nodes` that `fault` affects. Each comes with its condition and a phrase to print
/// after its name, such as `was paused`. A partition does not count for nodes that still reach a
/// majority.
pub fn affected_nodes<'n>(
    fault: &FaultSpan,
    nodes: &'n [String],
) -> Vec<(&'n String, Condition, String)> {
    let (injected, names) = (fault.injected(), fault.node_names());
    let counted = || nodes.iter().filter(|name| names.is_name_counted(name));
    let node_effect = |name: &'n String| {
        let FaultEffect { kind, phrase, .. } = effect_on_node(fault, &injected, name)?;
        let condition = match (&injected, kind) {
            (Injected::Action(Action::Link(LinkFault::Cut | LinkFault::Hold, grudge)), _) => {
                let is_lost = |peer: &&String| {
                    grudge.links().any(|(from, to)| {
                        let ends = [names.name_of(from), names.name_of(to)];
                        ends.contains(name) && ends.contains(*peer)
                    })
                };
                let lost = counted().filter(|peer| *peer != name).filter(is_lost).count();
                // The node can still reach `size - lost` nodes, including itself.
                let size = counted().count();
                match 2 * (size - lost) > size {
                    true => return None,
                    false => Condition::Cut,
                }
            }
            (_, EffectKind::Unscheduled(Impact::Links)) => Condition::Cut,
            (_, EffectKind::Paused | EffectKind::Unscheduled(Impact::Paused)) => Condition::Paused,
            (_, EffectKind::Down | EffectKind::Unscheduled(Impact::Down)) => Condition::Down,
            _ => Condition::Impaired,
        };
        Some((name, condition, phrase))
    };
    nodes.iter().filter_map(node_effect).collect()
}

/// The part of a node that a fault affects. Faults are reported in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AffectedComponent {
    Links,
    Process,
    Clock,
    Disk,
}

/// The kinds of fault effect that a diagnosis distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EffectKind {
    CutOff,
    CannotSend,
    CannotReceive,
    PartlyCutOff,
    SlowLinks,
    LossyLinks,
    BrokenConnections,
    Down,
    Paused,
    Throttled,
    OutOfMemory,
    WrongClock,
    BadDisk,
    FullDisk,
    Unscheduled(Impact),
}

/// The effect of one fault on one node.
pub(super) struct FaultEffect {
    pub(super) kind: EffectKind,
    /// Number of peers whose links with this node are faulty.
    pub(super) peers: usize,
    /// Whether most of the nodes that a link fault mentions are on this node's side.
    pub(super) reaches_majority: bool,
    /// Past-tense description to print after the node's name: `was cut off from n1 and n3`.
    pub(super) phrase: String,
}

impl EffectKind {
    /// Returns the part of the node that was affected.
    pub(super) fn component(self) -> AffectedComponent {
        match self {
            EffectKind::CutOff
            | EffectKind::CannotSend
            | EffectKind::CannotReceive
            | EffectKind::PartlyCutOff
            | EffectKind::SlowLinks
            | EffectKind::LossyLinks
            | EffectKind::BrokenConnections
            | EffectKind::Unscheduled(Impact::Links) => AffectedComponent::Links,
            EffectKind::Down
            | EffectKind::Paused
            | EffectKind::Throttled
            | EffectKind::OutOfMemory
            | EffectKind::Unscheduled(Impact::Down | Impact::Paused | Impact::Slow) => {
                AffectedComponent::Process
            }
            EffectKind::WrongClock | EffectKind::Unscheduled(Impact::Clock) => {
                AffectedComponent::Clock
            }
            EffectKind::BadDisk | EffectKind::FullDisk | EffectKind::Unscheduled(Impact::Disk) => {
                AffectedComponent::Disk
            }
        }
    }

    /// Returns whether a running node may miss messages from its peers.
    pub(super) fn isolates(self) -> bool {
        let is_paused =
            matches!(self, EffectKind::Paused | EffectKind::Unscheduled(Impact::Paused));
        is_paused || self.component() == AffectedComponent::Links
    }
}

/// Returns the effect of `fault` on the node called `name`, if it has one.
pub(super) fn effect_on_node(
    fault: &FaultSpan,
    injected: &Injected,
    name: &str,
) -> Option<FaultEffect> {
    let names = fault.node_names();
    let (kind, phrase) = match injected {
        Injected::Action(Action::Link(fault, grudge)) => {
            let peers = |side: fn(&(Node, Node)) -> (Node, Node)| -> BTreeSet<Node> {
                let own = |link| Some(side(&link)).filter(|(own, _)| names.name_of(*own) == name);
                grudge.links().filter_map(own).map(|(_, peer)| peer).collect()
            };
            let to = peers(|&(from, to)| (from, to));
            let from = peers(|&(from, to)| (to, from));
            let ends: BTreeSet<Node> = grudge.links().flat_map(|(from, to)| [from, to]).collect();
            return link_effect(*fault, (&to, &from), &ends, &names);
        }
        Injected::Action(Action::Shutdown(_, nodes))
            if names.names_of(nodes).iter().any(|it| it == name) =>
        {
            (EffectKind::Down, "was down".to_owned())
        }
        Injected::Action(Action::Node(fault, nodes))
            if names.names_of(nodes).iter().any(|it| it == name) =>
        {
            node_effect(*fault)
        }
        Injected::Unscheduled { impact, nodes } if nodes.iter().any(|node| node == name) => (
            EffectKind::Unscheduled(*impact),
            format!("had a fault ({})", fault.kind.replace('-', " ")),
        ),
        _ => return None,
    };
    Some(FaultEffect { kind, peers: 0, reaches_majority: true, phrase })
}

fn link_effect(
    fault: LinkFault,
    (to, from): (&BTreeSet<Node>, &BTreeSet<Node>),
    ends: &BTreeSet<Node>,
    names: &NodeNames,
) -> Option<FaultEffect> {
    let peers: Vec<String> = names.names_of(&(to | from));
    let counted = |nodes: &BTreeSet<Node>| nodes.iter().filter(|it| names.is_counted(**it)).count();
    if peers.is_empty() {
        return None;
    }
    let (kind, phrase) = match fault {
        LinkFault::Cut | LinkFault::Hold if to == from => (EffectKind::CutOff, "was cut off from"),
        LinkFault::Cut | LinkFault::Hold if from.is_empty() => {
            (EffectKind::CannotSend, "could not reach")
        }
        LinkFault::Cut | LinkFault::Hold if to.is_empty() => {
            (EffectKind::CannotReceive, "received nothing from")
        }
        LinkFault::Cut | LinkFault::Hold => (EffectKind::PartlyCutOff, "lost messages to or from"),
        LinkFault::Slow(_) | LinkFault::Limit(_) | LinkFault::Delay(..) => {
            (EffectKind::SlowLinks, "had slow links with")
        }
        LinkFault::Lose(_) | LinkFault::Drop(_) => {
            (EffectKind::LossyLinks, "lost messages on its links with")
        }
        LinkFault::Reset | LinkFault::HalfOpen => {
            (EffectKind::BrokenConnections, "had broken connections with")
        }
    };
    Some(FaultEffect {
        kind,
        peers: peers.len(),
        reaches_majority: 2 * counted(&(to | from)) < counted(ends).max(1),
        phrase: format!("{phrase} {}", join_with_and(&peers)),
    })
}

fn node_effect(fault: NodeFault) -> (EffectKind, String) {
    match fault {
        NodeFault::Pause => (EffectKind::Paused, "was paused".to_owned()),
        NodeFault::SlowCpu(share) => {
            (EffectKind::Throttled, format!("was limited to {share} of a CPU"))
        }
        NodeFault::Squeeze => (EffectKind::OutOfMemory, "could not allocate memory".to_owned()),
        NodeFault::ClockJump(jump) => {
            let (by, direction) = (jump.size(), jump.direction());
            (
                EffectKind::WrongClock,
                format!("had a clock that jumped {:.1} s {direction}", by.as_secs_f64()),
            )
        }
        NodeFault::ClockDrift(rate) => {
            (EffectKind::WrongClock, format!("had a clock that ran at {rate} speed"))
        }
        NodeFault::ClockStrobe(_) => (
            EffectKind::WrongClock,
            "had a clock that alternated between too fast and too slow".to_owned(),
        ),
        NodeFault::Stall(by) => {
            let by = by.as_secs_f64() * 1e3;
            (EffectKind::BadDisk, format!("had a disk that took {by:.0} ms longer to sync"))
        }
        NodeFault::FullDisk => (EffectKind::FullDisk, "had a full disk".to_owned()),
        NodeFault::FsyncFailure => {
            (EffectKind::BadDisk, "had a disk that failed to sync".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node_conditions(kind: &str, done: &str) -> Vec<(String, Condition)> {
        let nodes: Vec<String> = (1..=5).map(|node| format!("n{node}")).collect();
        let fault = FaultSpan {
            id: 1,
            kind: kind.into(),
            asked: String::new(),
            done: done.into(),
            sentence: String::new(),
            from_ns: 1,
            to_ns: None,
            took_effect: true,
            took_effect_ns: None,
            observed: String::new(),
            observation: None,
            unscheduled: kind == "slow-cpu",
        };
        let affected_nodes = affected_nodes(&fault, &nodes);
        affected_nodes.into_iter().map(|(node, condition, _)| (node.clone(), condition)).collect()
    }

    #[test]
    fn faults_affect_only_the_nodes_they_impair() {
        let one = |node: &str, condition| vec![(node.to_owned(), condition)];
        assert_eq!(node_conditions("cut", "cut n3 | n1, n2, n4, n5"), one("n3", Condition::Cut));
        let two = [one("n1", Condition::Cut), one("n2", Condition::Cut)].concat();
        assert_eq!(node_conditions("cut", "cut n1, n2 | n3, n4, n5"), two);
        assert_eq!(node_conditions("kill", "kill n2"), one("n2", Condition::Down));
        assert_eq!(node_conditions("pause", "pause n2"), one("n2", Condition::Paused));
        assert_eq!(node_conditions("slow-cpu", "slow-cpu n2"), one("n2", Condition::Impaired));
        assert_eq!(node_conditions("bit-rot", "bit-rot n4"), one("n4", Condition::Impaired));
        assert_eq!(
            node_conditions("start-partition", "told by the nemesis: n1"),
            one("n1", Condition::Cut)
        );
    }

    #[test]
    fn auxiliary_nodes_do_not_count_towards_a_majority() {
        let cut_off = |done: &str| -> Vec<String> {
            let done = format!("{done} # auxiliary=n4 auxiliary=n5");
            node_conditions("cut", &done).into_iter().map(|it| it.0).collect()
        };
        assert_eq!(cut_off("cut n1, n2 | n3, n4, n5"), ["n3", "n4", "n5"]);
        assert_eq!(cut_off("cut n1 | n2, n3"), ["n1"]);
    }
}
