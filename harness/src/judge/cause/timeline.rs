//! Reconstructs each node's state from the history: leadership, crashes, pauses, partitions, and
//! clock and disk faults.

use std::collections::BTreeSet;

use rashomon_checker::internal::common::sort;
use rashomon_nemesis::{Action, Node, NodeFault, Shutdown};

use super::formatting::format_time;
use super::nodes::{AffectedComponent, EffectKind, FaultEffect, effect_on_node};
use crate::events::fault_log::{BIT_ROT, FaultSpan, Injected, LeaderChange};
use crate::notes::observation::Observation;
use crate::planning::upgrade::chooses_version;
use crate::results::statistics::Coverage;

/// A time interval, in nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    pub(super) from: u64,
    pub(super) to: u64,
}

impl Interval {
    fn overlaps(self, fault: &FaultSpan) -> bool {
        fault.from_ns <= self.to && self.from <= fault.to_ns.unwrap_or(u64::MAX)
    }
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
        self.kind.component()
    }

    /// Returns whether the two faults are so similar that only one should be reported. Two separate
    /// crashes or pauses during one operation are both reported.
    fn is_duplicate_of(&self, other: &ActiveFault) -> bool {
        let stops = matches!(self.kind, EffectKind::Down | EffectKind::Paused);
        self.kind == other.kind && (!stops || self.overlap == other.overlap)
    }
}

/// A fault that kept a node from hearing from the others.
pub(super) struct Isolation<'a> {
    fault: &'a FaultSpan,
    phrase: String,
}

impl Isolation<'_> {
    /// Returns a phrase such as `was paused from 1.00 s to 3.00 s`, if the fault ended before `time`.
    pub(super) fn phrase_if_ended_before(&self, time: u64) -> Option<String> {
        let end = self.fault.to_ns.filter(|end| *end < time)?;
        Some(format!("{} {}", self.phrase, period(self.fault.from_ns, end)))
    }
}

/// The end of a shutdown.
pub(super) struct Restart {
    /// The nodes that were shut down together.
    pub(super) nodes: Vec<String>,
    pub(super) how: Shutdown,
    /// Time at which the first of the nodes restarted.
    pub(super) time_ns: u64,
}

/// The faults and the leader changes of a run.
#[derive(Debug)]
pub(super) struct ClusterTimeline<'a> {
    /// Every fault, including those that were not seen to take effect.
    recorded: Vec<&'a FaultSpan>,
    /// The faults that took effect.
    faults: Vec<(&'a FaultSpan, Injected)>,
    leaders: &'a [LeaderChange],
}

impl<'a> ClusterTimeline<'a> {
    pub(super) fn new(coverage: &'a Coverage) -> Self {
        let injected = |fault: &'a FaultSpan| (fault, fault.injected());
        let effective = coverage.faults.iter().filter(|fault| fault.took_effect);
        let faults = effective.map(injected).collect();
        let recorded = coverage.actual_faults().collect();
        ClusterTimeline { recorded, faults, leaders: &coverage.leaders }
    }

    /// Returns whether any fault or leader was recorded.
    pub(super) fn has_events(&self) -> bool {
        !self.faults.is_empty() || !self.leaders.is_empty()
    }

    /// Returns whether a node was given another version up to time `at`.
    pub(super) fn has_upgrade_before(&self, at: u64) -> bool {
        let earlier = self.recorded.iter().filter(|fault| fault.from_ns <= at);
        earlier.filter_map(|fault| fault.asked.parse().ok()).any(|step| chooses_version(&step))
    }

    /// Returns the most recent leader change up to time `at`.
    pub(super) fn leader_at(&self, at: u64) -> Option<&'a LeaderChange> {
        self.leaders.iter().rfind(|change| change.time_ns <= at)
    }

    /// Returns the first leader change after time `at`.
    pub(super) fn leader_after(&self, at: u64) -> Option<&'a LeaderChange> {
        self.leaders.iter().find(|change| change.time_ns > at)
    }

    /// Returns the leader that followed `leader`.
    pub(super) fn successor_of(&self, leader: &LeaderChange) -> Option<&'a LeaderChange> {
        self.leaders.iter().skip_while(|change| *change != leader).nth(1)
    }

    /// Returns the last time that `node` became leader, up to time `at`.
    pub(super) fn last_election_of(&self, node: &str, at: u64) -> Option<&'a LeaderChange> {
        self.leaders.iter().rfind(|change| change.time_ns <= at && change.node == node)
    }

    /// Returns whether the leader changed in the interval `within`.
    pub(super) fn has_election_in(&self, within: Interval) -> bool {
        let changes = self.leaders.iter().skip(1);
        changes.map(|change| change.time_ns).any(|time| within.from < time && time <= within.to)
    }

    /// Returns whether `leader` was down at some time between its election and `until`.
    pub(super) fn has_restarted_since(&self, leader: &LeaderChange, until: u64) -> bool {
        let mut effects = self.effects(&leader.node, Interval { from: leader.time_ns, to: until });
        effects.any(|(_, effect)| effect.kind == EffectKind::Down)
    }

    /// Returns whether `leader` was down, paused or partitioned at some time between its election
    /// and `until`.
    pub(super) fn was_interrupted(&self, leader: &LeaderChange, until: u64) -> bool {
        let cuts_off = |effect: &FaultEffect| match effect.kind {
            // A leader that loses only a minority of its peers can continue.
            EffectKind::CutOff | EffectKind::CannotSend | EffectKind::CannotReceive => {
                !effect.reaches_majority
            }
            kind => kind == EffectKind::Down || kind.isolates(),
        };
        let mut effects = self.effects(&leader.node, Interval { from: leader.time_ns, to: until });
        effects.any(|(_, effect)| cuts_off(&effect))
    }

    /// Returns the last fault that paused `node` or broke its links in the interval `within`.
    pub(super) fn last_isolation(&self, node: &str, within: Interval) -> Option<Isolation<'a>> {
        let isolations = self.effects(node, within).filter(|(_, effect)| effect.kind.isolates());
        let last = isolations.max_by_key(|(fault, _)| fault.to_ns.unwrap_or(u64::MAX));
        last.map(|(fault, effect)| Isolation { fault, phrase: effect.phrase })
    }

    /// Returns the effects on `node` of the faults that were active in the interval `within`.
    fn effects(
        &self,
        node: &str,
        within: Interval,
    ) -> impl Iterator<Item = (&'a FaultSpan, FaultEffect)> {
        let active = self.faults.iter().filter(move |(fault, _)| within.overlaps(fault));
        active.filter_map(move |(fault, it)| Some((*fault, effect_on_node(fault, it, node)?)))
    }

    /// Returns the faults that were active in the interval `within`, with or without an effect.
    pub(super) fn recorded_faults_in(
        &self,
        within: Interval,
    ) -> impl Iterator<Item = &'a FaultSpan> + use<'a, '_> {
        self.recorded.iter().copied().filter(move |fault| within.overlaps(fault))
    }

    /// Returns whether the history shows that no fault affected `node` in the interval `during`.
    pub(super) fn is_unaffected(&self, node: &str, during: Interval) -> bool {
        let may_affect = |fault: &FaultSpan| match &fault.injected() {
            // These outlast their records.
            Injected::Action(
                Action::File(_, nodes) | Action::Remove(nodes) | Action::Retire(nodes),
            ) => fault.node_names().names_of(nodes).iter().any(|name| name == node),
            _ if !during.overlaps(fault) => false,
            // Another tool's description of a fault need not name the nodes.
            Injected::Unscheduled { nodes, .. } => {
                let is_node = |name: &String| {
                    name.parse::<Node>().is_ok() || fault.node_names().all().contains(name)
                };
                !matches!(&nodes[..], [other] if other != node && is_node(other))
            }
            injected => effect_on_node(fault, injected, node).is_some(),
        };
        !self.recorded.iter().copied().filter(|fault| fault.from_ns <= during.to).any(may_affect)
    }

    /// Returns the faults that affected `node` during an operation. `has_served` says whether the
    /// node completed that operation.
    pub(super) fn active_faults(
        &self,
        node: &str,
        during: Interval,
        has_served: bool,
    ) -> Vec<ActiveFault> {
        let mut active_faults: Vec<ActiveFault> = Vec::new();
        for (fault, injected) in &self.faults {
            // A clock stays wrong after a jump.
            let is_jump = is_clock_jump(injected);
            if !(during.overlaps(fault) || is_jump && fault.from_ns <= during.to) {
                continue;
            }
            let Some(FaultEffect { kind, peers, phrase, .. }) =
                effect_on_node(fault, injected, node)
            else {
                continue;
            };
            let end = fault.to_ns.filter(|end| *end < during.to && !is_jump);
            let overlap = match (fault.from_ns <= during.from, end) {
                (true, None) => FaultOverlap::Throughout,
                (true, Some(_)) => FaultOverlap::EndsDuring,
                (false, _) => FaultOverlap::BeginsDuring,
            };
            let start = format_time(fault.from_ns);
            let phrase = match (kind, overlap, end) {
                _ if is_jump => format!("{phrase} at {start}"),
                // A node that served the request had resumed or restarted, even if the fault's end
                // is recorded later.
                (EffectKind::Paused, FaultOverlap::Throughout, _) if has_served => {
                    format!("had been paused at {start}")
                }
                (EffectKind::Down, FaultOverlap::Throughout, _) if has_served => {
                    format!("had gone down at {start}")
                }
                (EffectKind::Down, FaultOverlap::EndsDuring, Some(end)) if has_served => {
                    format!("restarted at {} (during the operation)", format_time(end))
                }
                (EffectKind::Down, FaultOverlap::BeginsDuring, Some(end)) if has_served => format!(
                    "went down at {start} and restarted at {} (during the operation)",
                    format_time(end)
                ),
                (EffectKind::Down, FaultOverlap::BeginsDuring, _) => {
                    format!("went down at {start} (during the operation)")
                }
                (_, FaultOverlap::BeginsDuring, None) => format!("{phrase} from {start} on"),
                (_, _, None) => format!("{phrase} since {start}"),
                (_, _, Some(end)) => format!("{phrase} {}", period(fault.from_ns, end)),
            };
            let active_fault = ActiveFault { fault: fault.id, kind, peers, overlap, phrase };
            // Among similar faults, keep the one that involves the most nodes. Among clock faults,
            // keep the latest.
            let is_clock = kind == EffectKind::WrongClock;
            match active_faults.iter_mut().find(|known| known.is_duplicate_of(&active_fault)) {
                Some(known) if is_clock || known.peers < active_fault.peers => {
                    *known = active_fault;
                }
                Some(_) => {}
                None => active_faults.push(active_fault),
            }
        }
        active_faults
    }

    /// Returns a node of the latest clock fault that started by time `by`, and a phrase to print
    /// after its name.
    pub(super) fn latest_clock_fault(&self, by: u64) -> Option<(String, String)> {
        let mut started = self.faults.iter().rev().filter(|(fault, _)| fault.from_ns <= by);
        started.find_map(|(fault, injected)| {
            let node = match injected {
                Injected::Action(Action::Node(_, nodes)) => {
                    fault.node_names().name_of(*nodes.first()?)
                }
                Injected::Unscheduled { nodes, .. } if nodes.len() == 1 => nodes[0].clone(),
                _ => return None,
            };
            let FaultEffect { kind, phrase, .. } = effect_on_node(fault, injected, &node)?;
            let when = match fault.to_ns.filter(|end| *end < by) {
                _ if is_clock_jump(injected) => format!("at {}", format_time(fault.from_ns)),
                Some(end) => period(fault.from_ns, end),
                None => format!("since {}", format_time(fault.from_ns)),
            };
            (kind.component() == AffectedComponent::Clock)
                .then(|| (node, format!("{phrase} {when}")))
        })
    }

    /// Returns the restarts in the interval `within`, in order of time.
    pub(super) fn restarts_in(&self, within: Interval) -> Vec<Restart> {
        let restart = |(fault, injected): &(&FaultSpan, Injected)| {
            let time_ns = fault.to_ns.filter(|end| (within.from..=within.to).contains(end))?;
            let Injected::Action(Action::Shutdown(how, nodes)) = injected else { return None };
            let nodes = fault.node_names().names_of(nodes);
            let failed_to_start = |node: &String| {
                let mut faults = self.effects(node, Interval { from: fault.from_ns, to: time_ns });
                faults.any(|(other, _)| other.kind == BIT_ROT)
            };
            let has_left = fault.observation == Some(Observation::NodesLeft);
            let has_started = !has_left && !nodes.iter().all(failed_to_start);
            has_started.then_some(Restart { nodes, how: *how, time_ns })
        };
        let mut restarts: Vec<Restart> = self.faults.iter().filter_map(restart).collect();
        sort::by(&mut restarts, |restart| restart.time_ns);
        restarts
    }

    /// Returns the nodes that were shut down in the manner `how` in the interval `within`, each
    /// with the time.
    pub(super) fn shutdowns_in(
        &self,
        how: Shutdown,
        within: Interval,
    ) -> impl Iterator<Item = (String, u64)> {
        let shutdowns = self.faults.iter().filter_map(move |(fault, injected)| match injected {
            Injected::Action(Action::Shutdown(own, nodes)) if *own == how => Some(
                fault.node_names().names_of(nodes).into_iter().map(|name| (name, fault.from_ns)),
            ),
            _ => None,
        });
        shutdowns.flatten().filter(move |(_, at)| (within.from..=within.to).contains(at))
    }

    /// Returns the nodes that were shut down or had a node fault in the interval `within`.
    pub(super) fn faulty_nodes_in(&self, within: Interval) -> BTreeSet<String> {
        let active = self.faults.iter().filter(|(fault, _)| within.overlaps(fault));
        let names = active.flat_map(|(fault, injected)| match injected {
            Injected::Action(Action::Shutdown(_, nodes) | Action::Node(_, nodes)) => {
                fault.node_names().names_of(nodes)
            }
            _ => Vec::new(),
        });
        names.collect()
    }
}

fn period(from: u64, to: u64) -> String {
    format!("from {} to {}", format_time(from), format_time(to))
}

fn is_clock_jump(injected: &Injected) -> bool {
    matches!(injected, Injected::Action(Action::Node(NodeFault::ClockJump(_), _)))
}
