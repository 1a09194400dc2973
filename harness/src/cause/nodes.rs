//! Reconstructs each node's state from the history: leadership, crashes, pauses, partitions, and
//! clock and disk faults.

use std::collections::BTreeSet;

use rashomon_nemesis::{Action, LinkFault, Node, NodeFault, Shutdown};
use serde::Serialize;

use super::formatting::{format_time, join_with_and};
use crate::results::Coverage;
use crate::run::fault_log::{FaultSpan, Impact, Injected, LeaderChange};

#[doc(hidden)]
pub use crate::deprecated::renamed::cause_nodes::*;

/// A time interval, in nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    pub(super) from: u64,
    pub(super) to: u64,
}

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
    let injected = fault.injected();
    let node_effect = |name: &'n String| {
        let FaultEffect { kind, phrase, .. } = effect_on_node(fault, &injected, name)?;
        let condition = match (&injected, kind) {
            (Injected::Action(Action::Link(LinkFault::Cut | LinkFault::Hold, grudge)), _) => {
                let is_lost = |peer: &&String| {
                    grudge.links().any(|(from, to)| {
                        let ends = [from.to_string(), to.to_string()];
                        ends.contains(name) && ends.contains(*peer)
                    })
                };
                let lost = nodes.iter().filter(|peer| *peer != name).filter(is_lost).count();
                // The node can still reach `nodes.len() - lost` nodes, including itself.
                match 2 * (nodes.len() - lost) > nodes.len() {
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
enum EffectKind {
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
struct FaultEffect {
    kind: EffectKind,
    /// Number of peers whose links with this node are faulty.
    peers: usize,
    /// Past-tense description to print after the node's name: `was cut off from n1 and n3`.
    phrase: String,
}

/// The way a fault overlaps an operation in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultOverlap {
    Throughout,
    EndsDuring,
    BeginsDuring,
}

/// A fault that affected a node during an operation.
#[derive(Clone, Debug)]
pub(super) struct ActiveFault {
    /// ID of the fault.
    pub(super) fault: u64,
    kind: EffectKind,
    /// Number of peers whose links with the affected node are faulty.
    peers: usize,
    overlap: FaultOverlap,
    /// Past-tense description with the node as its implied subject: `was cut off from n1 and n3
    /// since 1.75 s`.
    pub(super) phrase: String,
}

impl ActiveFault {
    /// Returns the part of the node that was affected.
    pub(super) fn component(&self) -> AffectedComponent {
        match self.kind {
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

    /// Returns whether the two faults are so similar that only one should be reported. Two separate
    /// crashes or pauses during one operation are both reported.
    fn is_duplicate_of(&self, other: &ActiveFault) -> bool {
        let stops = matches!(self.kind, EffectKind::Down | EffectKind::Paused);
        self.kind == other.kind && (!stops || self.overlap == other.overlap)
    }
}

/// The faults that took effect and the leader changes of a run.
#[derive(Debug)]
pub(super) struct ClusterTimeline<'a> {
    faults: Vec<(&'a FaultSpan, Injected)>,
    leaders: &'a [LeaderChange],
}

impl<'a> ClusterTimeline<'a> {
    pub(super) fn new(coverage: &'a Coverage) -> Self {
        let injected = |fault: &'a FaultSpan| (fault, fault.injected());
        let effective = coverage.faults.iter().filter(|fault| fault.took_effect);
        ClusterTimeline { faults: effective.map(injected).collect(), leaders: &coverage.leaders }
    }

    /// Returns whether any fault or leader was recorded.
    pub(super) fn has_events(&self) -> bool {
        !self.faults.is_empty() || !self.leaders.is_empty()
    }

    /// Returns the most recent leader change up to time `at`.
    pub(super) fn leader_at(&self, at: u64) -> Option<&'a LeaderChange> {
        self.leaders.iter().rfind(|change| change.time_ns <= at)
    }

    /// Returns the last time that `node` became leader, up to time `at`.
    pub(super) fn last_election_of(&self, node: &str, at: u64) -> Option<&'a LeaderChange> {
        self.leaders.iter().rfind(|change| change.time_ns <= at && change.node == node)
    }

    /// Returns the leader changes in the interval `within`.
    pub(super) fn elections_in(&self, within: Interval) -> impl Iterator<Item = &'a LeaderChange> {
        let is_in = move |time: u64| within.from < time && time <= within.to;
        self.leaders.iter().filter(move |change| is_in(change.time_ns))
    }

    /// Returns the faults that affected `node` in the interval `during`.
    pub(super) fn active_faults(&self, node: &str, during: Interval) -> Vec<ActiveFault> {
        let mut active_faults: Vec<ActiveFault> = Vec::new();
        for (fault, injected) in &self.faults {
            let end = fault.to_ns.unwrap_or(u64::MAX);
            // A clock stays ahead after a jump.
            let is_permanent =
                matches!(injected, Injected::Action(Action::Node(NodeFault::Leap(_), _)));
            if fault.from_ns > during.to || (end < during.from && !is_permanent) {
                continue;
            }
            let Some(FaultEffect { kind, peers, phrase }) = effect_on_node(fault, injected, node)
            else {
                continue;
            };
            let (overlap, when) =
                match (fault.from_ns <= during.from, end >= during.to || is_permanent) {
                    (true, true) => {
                        (FaultOverlap::Throughout, format!("since {}", format_time(fault.from_ns)))
                    }
                    (true, false) => {
                        (FaultOverlap::EndsDuring, format!("until {}", format_time(end)))
                    }
                    (false, _) => (
                        FaultOverlap::BeginsDuring,
                        format!("from {} on", format_time(fault.from_ns)),
                    ),
                };
            let phrase = match (kind, overlap) {
                // "Served the request: it was down" would read as a contradiction.
                (EffectKind::Down, FaultOverlap::EndsDuring) => {
                    format!("restarted at {} (during the operation)", format_time(end))
                }
                (EffectKind::Down, FaultOverlap::BeginsDuring) if end < during.to => format!(
                    "went down at {} and restarted at {} (during the operation)",
                    format_time(fault.from_ns),
                    format_time(end)
                ),
                (EffectKind::Down, FaultOverlap::BeginsDuring) => {
                    format!("went down at {} (during the operation)", format_time(fault.from_ns))
                }
                _ => format!("{phrase} {when}"),
            };
            let active_fault = ActiveFault { fault: fault.id, kind, peers, overlap, phrase };
            // Among similar faults, keep the one that involves the most nodes.
            match active_faults.iter_mut().find(|known| known.is_duplicate_of(&active_fault)) {
                Some(known) if known.peers < active_fault.peers => *known = active_fault,
                Some(_) => {}
                None => active_faults.push(active_fault),
            }
        }
        active_faults
    }

    /// Returns the latest clock fault that started by time `by`, and the node that it affected.
    pub(super) fn latest_clock_fault(&self, by: u64) -> Option<(String, ActiveFault)> {
        let effective = self.faults.iter().rev().filter(|(fault, _)| fault.from_ns <= by);
        let of_fault = |(fault, injected): &(&FaultSpan, Injected)| {
            let named = match injected {
                Injected::Action(Action::Node(_, nodes)) => nodes.first()?.to_string(),
                Injected::Unscheduled { nodes, .. } if nodes.len() == 1 => nodes[0].clone(),
                _ => return None,
            };
            let at = Interval { from: fault.from_ns, to: fault.from_ns };
            let mut active_faults = self.active_faults(&named, at).into_iter();
            active_faults
                .find(|it| it.component() == AffectedComponent::Clock)
                .map(|active_fault| (named, active_fault))
        };
        effective.into_iter().find_map(of_fault)
    }

    /// Returns the restarts in the interval `within`: the nodes, how they had been stopped, and the
    /// restart time.
    pub(super) fn restarts_in(&self, within: Interval) -> Vec<(BTreeSet<String>, Shutdown, u64)> {
        let restart = |(fault, injected): &(&FaultSpan, Injected)| {
            let restart_ns = fault
                .to_ns
                .filter(|restart_ns| within.from <= *restart_ns && *restart_ns <= within.to)?;
            match injected {
                Injected::Action(Action::Shutdown(how, nodes)) => {
                    Some((node_names(nodes), *how, restart_ns))
                }
                _ => None,
            }
        };
        self.faults.iter().filter_map(restart).collect()
    }

    /// Returns whether a membership change was requested or active in the interval `within`.
    pub(super) fn members_changed(&self, within: Interval) -> bool {
        let is_change = |action: &Action| {
            matches!(action, Action::Add(_) | Action::Remove(_) | Action::Retire(_))
        };
        self.active_actions(within).any(is_change)
    }

    fn active_actions(&self, within: Interval) -> impl Iterator<Item = &Action> {
        let is_active = move |fault: &FaultSpan| {
            fault.from_ns <= within.to && within.from <= fault.to_ns.unwrap_or(u64::MAX)
        };
        self.faults.iter().filter_map(move |(fault, injected)| match injected {
            Injected::Action(action) if is_active(fault) => Some(action),
            _ => None,
        })
    }
}

fn node_names(nodes: &BTreeSet<Node>) -> BTreeSet<String> {
    nodes.iter().map(ToString::to_string).collect()
}

/// Returns the effect of `fault` on the node called `name`, if it has one.
fn effect_on_node(fault: &FaultSpan, injected: &Injected, name: &str) -> Option<FaultEffect> {
    let (kind, phrase) = match injected {
        Injected::Action(Action::Link(fault, grudge)) => {
            let peers = |side: fn(&(Node, Node)) -> (Node, Node)| -> BTreeSet<Node> {
                let own = |link| Some(side(&link)).filter(|(own, _)| own.to_string() == name);
                grudge.links().filter_map(own).map(|(_, peer)| peer).collect()
            };
            let to = peers(|&(from, to)| (from, to));
            let from = peers(|&(from, to)| (to, from));
            return link_effect(*fault, &to, &from);
        }
        Injected::Action(Action::Shutdown(_, nodes)) if node_names(nodes).contains(name) => {
            (EffectKind::Down, "was down".to_owned())
        }
        Injected::Action(Action::Node(fault, nodes)) if node_names(nodes).contains(name) => {
            node_effect(*fault)
        }
        Injected::Unscheduled { impact, nodes } if nodes.iter().any(|node| node == name) => (
            EffectKind::Unscheduled(*impact),
            format!("had a fault ({})", fault.kind.replace('-', " ")),
        ),
        _ => return None,
    };
    Some(FaultEffect { kind, peers: 0, phrase })
}

fn link_effect(
    fault: LinkFault,
    to: &BTreeSet<Node>,
    from: &BTreeSet<Node>,
) -> Option<FaultEffect> {
    let peers: Vec<String> = to.union(from).map(ToString::to_string).collect();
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
        LinkFault::Slow(_) | LinkFault::Limit(_) => (EffectKind::SlowLinks, "had slow links with"),
        LinkFault::Lose(_) => (EffectKind::LossyLinks, "lost messages on its links with"),
        LinkFault::Reset | LinkFault::Strand => {
            (EffectKind::BrokenConnections, "had broken connections with")
        }
    };
    Some(FaultEffect {
        kind,
        peers: peers.len(),
        phrase: format!("{phrase} {}", join_with_and(&peers)),
    })
}

fn node_effect(fault: NodeFault) -> (EffectKind, String) {
    match fault {
        NodeFault::Pause => (EffectKind::Paused, "was paused".to_owned()),
        NodeFault::Throttle(share) => {
            (EffectKind::Throttled, format!("was limited to {share} of a CPU"))
        }
        NodeFault::Squeeze => (EffectKind::OutOfMemory, "could not allocate memory".to_owned()),
        NodeFault::Leap(by) => {
            let (by, direction) = fault.backward_jump().map_or((by, "ahead"), |by| (by, "behind"));
            (
                EffectKind::WrongClock,
                format!("had a clock that was {:.1} s {direction}", by.as_secs_f64()),
            )
        }
        NodeFault::Drift(rate) => {
            (EffectKind::WrongClock, format!("had a clock that ran at {rate} speed"))
        }
        NodeFault::Strobe(_) => (
            EffectKind::WrongClock,
            "had a clock that alternated between too fast and too slow".to_owned(),
        ),
        NodeFault::Stall(by) => {
            let by = by.as_secs_f64() * 1e3;
            (EffectKind::BadDisk, format!("had a disk that took {by:.0} ms longer to sync"))
        }
        NodeFault::Fill => (EffectKind::FullDisk, "had a full disk".to_owned()),
        NodeFault::Balk => (EffectKind::BadDisk, "had a disk that failed to sync".to_owned()),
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
}
