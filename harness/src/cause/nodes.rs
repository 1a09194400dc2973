//! What was so with each node at a time, as the history tells it: who led, who was down or paused, who
//! could not talk to whom, whose clock and disk were wrong.

use std::collections::BTreeSet;

use rashomon_nemesis::{Action, LinkFault, Node, NodeFault, Shutdown};
use serde::Serialize;

use super::words::{listed, moment};
use crate::results::Coverage;
use crate::run::chronicle::{FaultSpan, Impact, Injected, LeaderChange};

/// A stretch of time, in nanoseconds since the run began.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stretch {
    pub(super) from: u64,
    pub(super) to: u64,
}

/// What a fault makes of a node, as far as it shows from outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Condition {
    /// Its process is gone.
    Down,
    /// Its process stands still.
    Paused,
    /// It can talk to no majority.
    Cut,
    /// Its clock, its disk, its processor or some of its links are wrong.
    Impaired,
}

/// What a fault meant for each of these nodes, if anything, in words that follow its name: `was paused`. Those
/// that still reach a majority are not concerned by a cut.
pub fn concerned<'n>(
    fault: &FaultSpan,
    nodes: &'n [String],
) -> Vec<(&'n String, Condition, String)> {
    let injected = fault.injected();
    let of_node = |name: &'n String| {
        let Effect { kind, words, .. } = effect(fault, &injected, name)?;
        let condition = match (&injected, kind) {
            (Injected::Action(Action::Link(LinkFault::Cut | LinkFault::Hold, grudge)), _) => {
                let is_lost = |peer: &&String| {
                    grudge.links().any(|(from, to)| {
                        let ends = [from.to_string(), to.to_string()];
                        ends.contains(name) && ends.contains(*peer)
                    })
                };
                let lost = nodes.iter().filter(|peer| *peer != name).filter(is_lost).count();
                // With itself it reaches `nodes - lost`.
                match 2 * (nodes.len() - lost) > nodes.len() {
                    true => return None,
                    false => Condition::Cut,
                }
            }
            (_, Kind::Unscheduled(Impact::Links)) => Condition::Cut,
            (_, Kind::Paused | Kind::Unscheduled(Impact::Paused)) => Condition::Paused,
            (_, Kind::Down | Kind::Unscheduled(Impact::Down)) => Condition::Down,
            _ => Condition::Impaired,
        };
        Some((name, condition, words))
    };
    nodes.iter().filter_map(of_node).collect()
}

/// The affected part of a node, in the order in which troubles are reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Concern {
    Links,
    Process,
    Clock,
    Disk,
}

/// The kinds of trouble that a cause distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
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
struct Effect {
    kind: Kind,
    /// How many other nodes are involved.
    peers: usize,
    /// In the past tense, to follow the node's name: `was cut off from n1 and n3`.
    words: String,
}

/// How a fault overlaps an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Overlap {
    Throughout,
    EndsDuring,
    BeginsDuring,
}

/// Something that was wrong with a node.
#[derive(Clone, Debug)]
pub(super) struct Trouble {
    /// The number of the fault.
    pub(super) fault: u64,
    kind: Kind,
    /// How many other nodes are involved.
    peers: usize,
    overlap: Overlap,
    /// In the past tense, to follow `it`: `was cut off from n1 and n3 since 1.75 s`.
    pub(super) words: String,
}

impl Trouble {
    /// Returns the part of the node that was affected.
    pub(super) fn concern(&self) -> Concern {
        match self.kind {
            Kind::CutOff
            | Kind::CannotSend
            | Kind::CannotReceive
            | Kind::PartlyCutOff
            | Kind::SlowLinks
            | Kind::LossyLinks
            | Kind::BrokenConnections
            | Kind::Unscheduled(Impact::Links) => Concern::Links,
            Kind::Down
            | Kind::Paused
            | Kind::Throttled
            | Kind::OutOfMemory
            | Kind::Unscheduled(Impact::Down | Impact::Paused | Impact::Slow) => Concern::Process,
            Kind::WrongClock | Kind::Unscheduled(Impact::Clock) => Concern::Clock,
            Kind::BadDisk | Kind::FullDisk | Kind::Unscheduled(Impact::Disk) => Concern::Disk,
        }
    }

    /// Returns whether one of the two is enough to report. A node that came back and then stopped again
    /// during one operation is reported twice.
    fn is_like(&self, other: &Trouble) -> bool {
        let stops = matches!(self.kind, Kind::Down | Kind::Paused);
        self.kind == other.kind && (!stops || self.overlap == other.overlap)
    }
}

/// All that is recorded of the nodes of a run.
#[derive(Debug)]
pub(super) struct Nodes<'a> {
    faults: Vec<(&'a FaultSpan, Injected)>,
    leaders: &'a [LeaderChange],
}

impl<'a> Nodes<'a> {
    pub(super) fn new(coverage: &'a Coverage) -> Self {
        let injected = |fault: &'a FaultSpan| (fault, fault.injected());
        let struck = coverage.faults.iter().filter(|fault| fault.took_effect);
        Nodes { faults: struck.map(injected).collect(), leaders: &coverage.leaders }
    }

    /// Whether anything is known of them.
    pub(super) fn are_known(&self) -> bool {
        !self.faults.is_empty() || !self.leaders.is_empty()
    }

    /// The last leader that was seen by then.
    pub(super) fn leader(&self, at: u64) -> Option<&'a LeaderChange> {
        self.leaders.iter().rfind(|change| change.time_ns <= at)
    }

    /// When a node was last seen to begin to lead.
    pub(super) fn led(&self, node: &str, at: u64) -> Option<&'a LeaderChange> {
        self.leaders.iter().rfind(|change| change.time_ns <= at && change.node == node)
    }

    /// Who began to lead in a stretch of time.
    pub(super) fn elected(&self, within: Stretch) -> impl Iterator<Item = &'a LeaderChange> {
        let is_in = move |time: u64| within.from < time && time <= within.to;
        self.leaders.iter().filter(move |change| is_in(change.time_ns))
    }

    /// What was wrong with a node while it worked on something.
    pub(super) fn troubles(&self, node: &str, during: Stretch) -> Vec<Trouble> {
        let mut troubles: Vec<Trouble> = Vec::new();
        for (fault, injected) in &self.faults {
            let end = fault.to_ns.unwrap_or(u64::MAX);
            // A clock that has jumped stays ahead.
            let lasts = matches!(injected, Injected::Action(Action::Node(NodeFault::Leap(_), _)));
            if fault.from_ns > during.to || (end < during.from && !lasts) {
                continue;
            }
            let Some(Effect { kind, peers, words }) = effect(fault, injected, node) else {
                continue;
            };
            let (overlap, when) = match (fault.from_ns <= during.from, end >= during.to || lasts) {
                (true, true) => (Overlap::Throughout, format!("since {}", moment(fault.from_ns))),
                (true, false) => (Overlap::EndsDuring, format!("until {}", moment(end))),
                (false, _) => (Overlap::BeginsDuring, format!("from {} on", moment(fault.from_ns))),
            };
            let words = format!("{words} {when}");
            let trouble = Trouble { fault: fault.id, kind, peers, overlap, words };
            // Of the same trouble several times the one with most nodes tells most.
            match troubles.iter_mut().find(|known| known.is_like(&trouble)) {
                Some(known) if known.peers < trouble.peers => *known = trouble,
                Some(_) => {}
                None => troubles.push(trouble),
            }
        }
        troubles
    }

    /// The last node by then whose clock was wrong, and how.
    pub(super) fn wrong_clock(&self, by: u64) -> Option<(String, Trouble)> {
        let struck = self.faults.iter().rev().filter(|(fault, _)| fault.from_ns <= by);
        let of_fault = |(fault, injected): &(&FaultSpan, Injected)| {
            let named = match injected {
                Injected::Action(Action::Node(_, nodes)) => nodes.first()?.to_string(),
                Injected::Unscheduled { nodes, .. } if nodes.len() == 1 => nodes[0].clone(),
                _ => return None,
            };
            let at = Stretch { from: fault.from_ns, to: fault.from_ns };
            let mut troubles = self.troubles(&named, at).into_iter();
            troubles.find(|it| it.concern() == Concern::Clock).map(|trouble| (named, trouble))
        };
        struck.into_iter().find_map(of_fault)
    }

    /// The nodes that came back in a stretch of time after they had been down, and what had stopped them.
    pub(super) fn restarted(&self, within: Stretch) -> Vec<(BTreeSet<String>, Shutdown, u64)> {
        let restart = |(fault, injected): &(&FaultSpan, Injected)| {
            let back = fault.to_ns.filter(|back| within.from <= *back && *back <= within.to)?;
            match injected {
                Injected::Action(Action::Shutdown(how, nodes)) => Some((names(nodes), *how, back)),
                _ => None,
            }
        };
        self.faults.iter().filter_map(restart).collect()
    }

    /// Whether members came or went in a stretch of time, or were asked to.
    pub(super) fn members_changed(&self, within: Stretch) -> bool {
        let is_change = |action: &Action| {
            matches!(action, Action::Add(_) | Action::Remove(_) | Action::Retire(_))
        };
        self.standing(within).any(is_change)
    }

    fn standing(&self, within: Stretch) -> impl Iterator<Item = &Action> {
        let stood = move |fault: &FaultSpan| {
            fault.from_ns <= within.to && within.from <= fault.to_ns.unwrap_or(u64::MAX)
        };
        self.faults.iter().filter_map(move |(fault, injected)| match injected {
            Injected::Action(action) if stood(fault) => Some(action),
            _ => None,
        })
    }
}

fn names(nodes: &BTreeSet<Node>) -> BTreeSet<String> {
    nodes.iter().map(ToString::to_string).collect()
}

/// Returns the effect of `fault` on the node called `name`, if it has one.
fn effect(fault: &FaultSpan, injected: &Injected, name: &str) -> Option<Effect> {
    let (kind, words) = match injected {
        Injected::Action(Action::Link(fault, grudge)) => {
            let peers = |side: fn(&(Node, Node)) -> (Node, Node)| -> BTreeSet<Node> {
                let own = |link| Some(side(&link)).filter(|(own, _)| own.to_string() == name);
                grudge.links().filter_map(own).map(|(_, peer)| peer).collect()
            };
            let to = peers(|&(from, to)| (from, to));
            let from = peers(|&(from, to)| (to, from));
            return links(*fault, &to, &from);
        }
        Injected::Action(Action::Shutdown(_, nodes)) if names(nodes).contains(name) => {
            (Kind::Down, "was down".to_owned())
        }
        Injected::Action(Action::Node(fault, nodes)) if names(nodes).contains(name) => {
            of_node(*fault)
        }
        Injected::Unscheduled { impact, nodes } if nodes.iter().any(|node| node == name) => {
            (Kind::Unscheduled(*impact), format!("had trouble ({})", fault.kind.replace('-', " ")))
        }
        _ => return None,
    };
    Some(Effect { kind, peers: 0, words })
}

fn links(fault: LinkFault, to: &BTreeSet<Node>, from: &BTreeSet<Node>) -> Option<Effect> {
    let peers: Vec<String> = to.union(from).map(ToString::to_string).collect();
    if peers.is_empty() {
        return None;
    }
    let (kind, words) = match fault {
        LinkFault::Cut | LinkFault::Hold if to == from => (Kind::CutOff, "was cut off from"),
        LinkFault::Cut | LinkFault::Hold if from.is_empty() => {
            (Kind::CannotSend, "could not reach")
        }
        LinkFault::Cut | LinkFault::Hold if to.is_empty() => {
            (Kind::CannotReceive, "heard nothing from")
        }
        LinkFault::Cut | LinkFault::Hold => (Kind::PartlyCutOff, "lost messages to or from"),
        LinkFault::Slow(_) | LinkFault::Limit(_) => (Kind::SlowLinks, "had slow links with"),
        LinkFault::Lose(_) => (Kind::LossyLinks, "lost messages on its links with"),
        LinkFault::Reset | LinkFault::Strand => {
            (Kind::BrokenConnections, "had broken connections with")
        }
    };
    Some(Effect { kind, peers: peers.len(), words: format!("{words} {}", listed(&peers)) })
}

fn of_node(fault: NodeFault) -> (Kind, String) {
    match fault {
        NodeFault::Pause => (Kind::Paused, "was paused".to_owned()),
        NodeFault::Throttle(share) => {
            (Kind::Throttled, format!("had {share} of a processor's time"))
        }
        NodeFault::Squeeze => (Kind::OutOfMemory, "could not allocate memory".to_owned()),
        NodeFault::Leap(by) => {
            (Kind::WrongClock, format!("had a clock that was {:.1} s ahead", by.as_secs_f64()))
        }
        NodeFault::Drift(rate) => {
            (Kind::WrongClock, format!("had a clock that ran at {rate} speed"))
        }
        NodeFault::Strobe(_) => {
            (Kind::WrongClock, "had a clock that ran too fast and too slow in turns".to_owned())
        }
        NodeFault::Stall(by) => {
            let by = by.as_secs_f64() * 1e3;
            (Kind::BadDisk, format!("had a disk that took {by:.0} ms longer to sync"))
        }
        NodeFault::Fill => (Kind::FullDisk, "had a full disk".to_owned()),
        NodeFault::Balk => (Kind::BadDisk, "had a disk that failed to sync".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(kind: &str, done: &str) -> Vec<(String, Condition)> {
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
        let concerned = concerned(&fault, &nodes);
        concerned.into_iter().map(|(node, condition, _)| (node.clone(), condition)).collect()
    }

    #[test]
    fn a_fault_concerns_those_that_cannot_go_on() {
        let one = |node: &str, condition| vec![(node.to_owned(), condition)];
        assert_eq!(told("cut", "cut n3 | n1, n2, n4, n5"), one("n3", Condition::Cut));
        let two = [one("n1", Condition::Cut), one("n2", Condition::Cut)].concat();
        assert_eq!(told("cut", "cut n1, n2 | n3, n4, n5"), two);
        assert_eq!(told("kill", "kill n2"), one("n2", Condition::Down));
        assert_eq!(told("pause", "pause n2"), one("n2", Condition::Paused));
        assert_eq!(told("slow-cpu", "slow-cpu n2"), one("n2", Condition::Impaired));
        assert_eq!(told("bit-rot", "bit-rot n4"), one("n4", Condition::Impaired));
        assert_eq!(told("start-partition", "told by the nemesis: n1"), one("n1", Condition::Cut));
    }
}
