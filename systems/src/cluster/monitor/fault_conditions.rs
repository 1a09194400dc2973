//! Tracks which faults affect each node, so that an exit can be attributed to one of them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rashomon_nemesis::{Action, FileFault, Node, NodeFault, Part, Shutdown};
use serde::Deserialize;

/// Grace period after a fault is healed, during which a node's exit is still attributed to that
/// fault. A node may notice a failed write or an expired lease late.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// A situation in which a node may exit by design.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Circumstance"))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FaultCondition {
    /// A link of the node is cut, slow or lossy.
    Partition,
    /// The process is paused or throttled.
    Pause,
    /// The node's clock was changed. This condition is permanent, because the clock keeps its
    /// offset.
    Clock,
    /// The disk is full, or a sync fails.
    FullDisk,
    /// The process cannot allocate memory.
    LowMemory,
    /// The node's files were corrupted or rolled back. This condition is permanent.
    DamagedFiles,
    /// The node is not a member yet, or its removal was requested.
    Membership,
    /// The node has a full or failing disk, too little memory or damaged files, or `then fail` has
    /// made one of its calls fail.
    InjectedError,
    /// The node was asked to stop. Some databases panic then.
    #[serde(skip)]
    Stopping,
    /// The node has lost power. Whatever it does until it is killed has no meaning.
    #[serde(skip)]
    PowerLoss,
    /// An I/O error was injected into a system call of the node's current process.
    #[serde(skip)]
    InjectedIoError,
    /// The node is down, or has not been seen to serve since it was.
    #[serde(skip)]
    Recovering,
}

impl FaultCondition {
    /// Whether this condition is an error that a node may report and then stop. Only rules name
    /// [`Self::InjectedError`], which stands for all of these.
    pub(super) fn is_injected_error(self) -> bool {
        self.as_excuse().is_some()
    }

    /// Whether other nodes may be unable to use a node that has this condition. The permanent
    /// conditions do not count, because they would excuse every later exit.
    pub(super) fn is_outage(self) -> bool {
        !matches!(self, FaultCondition::Clock | FaultCondition::DamagedFiles)
    }

    /// Whether this condition of a rule holds for a node that has the conditions `active`.
    pub(super) fn is_among(self, active: &[FaultCondition]) -> bool {
        match self {
            FaultCondition::InjectedError => active.iter().any(|other| other.is_injected_error()),
            _ => active.contains(&self),
        }
    }

    /// Returns the words that name this condition as the excuse for an exit. Returns `None` if such
    /// an exit is routine, and not worth recording.
    pub(crate) fn as_excuse(self) -> Option<&'static str> {
        match self {
            FaultCondition::FullDisk => Some(" while its disk was full or failing"),
            FaultCondition::LowMemory => Some(" while it was low on memory"),
            FaultCondition::DamagedFiles => Some(" after its files were damaged"),
            FaultCondition::InjectedIoError => Some(" after an injected I/O error"),
            _ => None,
        }
    }
}

/// The fault conditions that affect each node. Each value is `None` while the fault is active, and
/// the end of the grace period once it is healed.
#[derive(Debug, Default)]
pub(crate) struct FaultConditions(BTreeMap<(Node, FaultCondition), Option<Instant>>);

impl FaultConditions {
    /// Updates the nodes' fault conditions after `action` has injected or healed a fault.
    pub(crate) fn on_action(&mut self, action: &Action) {
        use FaultCondition::*;
        let (condition, nodes) = match action {
            Action::Link(_, grudge) => {
                (Partition, grudge.links().flat_map(|(from, to)| [from, to]).collect())
            }
            Action::Node(NodeFault::Pause | NodeFault::SlowCpu(_), nodes) => (Pause, nodes.clone()),
            Action::Node(NodeFault::Squeeze, nodes) => (LowMemory, nodes.clone()),
            Action::Node(NodeFault::FullDisk | NodeFault::FsyncFailure, nodes) => {
                (FullDisk, nodes.clone())
            }
            Action::Node(fault, nodes) if fault.part() == Part::Clock => (Clock, nodes.clone()),
            Action::File(fault, nodes) if *fault != FileFault::Save => {
                (DamagedFiles, nodes.clone())
            }
            Action::Shutdown(Shutdown::Stop, nodes) => (Stopping, nodes.clone()),
            Action::Shutdown(Shutdown::PowerLoss, nodes) => (PowerLoss, nodes.clone()),
            Action::Restart(nodes) => {
                return self.0.retain(|(node, it), _| {
                    !matches!(it, Stopping | PowerLoss | InjectedIoError) || !nodes.contains(node)
                });
            }
            Action::Heal => return self.mark_healed(|_, it| it == Partition),
            Action::Cure(Part::Process) => {
                return self.mark_healed(|_, it| matches!(it, Pause | LowMemory));
            }
            Action::Cure(Part::Disk) => return self.mark_healed(|_, it| it == FullDisk),
            _ => return,
        };
        for node in nodes {
            self.mark_active(node, condition);
        }
    }

    pub(crate) fn mark_active(&mut self, node: Node, condition: FaultCondition) {
        self.0.insert((node, condition), None);
    }

    /// Marks the fault conditions that `is_selected` accepts as healed, which starts their grace
    /// period.
    pub(crate) fn mark_healed(&mut self, is_selected: impl Fn(Node, FaultCondition) -> bool) {
        for (_, until) in self.0.iter_mut().filter(|((node, it), _)| is_selected(*node, *it)) {
            until.get_or_insert_with(|| Instant::now() + GRACE_PERIOD);
        }
    }

    /// Ends `condition` on all nodes, without a grace period.
    pub(super) fn forget(&mut self, condition: FaultCondition) {
        self.0.retain(|(_, other), _| *other != condition);
    }

    /// Whether `node` has `condition`, and that was not healed yet.
    pub(super) fn is_active(&self, node: Node, condition: FaultCondition) -> bool {
        self.0.get(&(node, condition)) == Some(&None)
    }

    /// Returns the fault conditions of `node` that have been active at any time since `start`.
    #[cfg(target_os = "linux")]
    pub(super) fn since(&self, node: Node, start: Instant) -> Vec<FaultCondition> {
        self.of(node, start + GRACE_PERIOD)
    }

    /// Returns the fault conditions of `node` that are active at `now`, or were healed less than
    /// [`GRACE_PERIOD`] earlier.
    pub(crate) fn of(&self, node: Node, now: Instant) -> Vec<FaultCondition> {
        let applies = |until: &Option<Instant>| until.is_none_or(|until| now < until);
        let current = self.0.iter().filter(|((of, _), until)| *of == node && applies(until));
        current.map(|((_, condition), _)| *condition).collect()
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::FaultCondition::*;
    use super::*;

    #[test]
    fn a_fault_condition_lasts_until_the_grace_period_after_healing() {
        let after = |actions: &str, delay: Duration| {
            let mut fault_conditions = FaultConditions::default();
            actions
                .split(';')
                .for_each(|it| fault_conditions.on_action(&it.trim().parse().expect(it)));
            fault_conditions.of(Node(1), Instant::now() + delay)
        };
        let (soon, later) = (Duration::ZERO, GRACE_PERIOD * 2);
        assert_eq!(after("full-disk n1; cut n2 -> n1", later), [Partition, FullDisk]);
        assert_eq!(after("full-disk n1; clear", soon), [FullDisk]);
        assert_eq!(after("full-disk n1; clear", later), []);
        assert_eq!(after("full-disk n2; kill n1; save n1", soon), []);
        assert_eq!(after("flip n1; restart n1; clear", later), [DamagedFiles]);
        assert_eq!(after("power-loss n1", later), [PowerLoss]);
        assert_eq!(after("power-loss n1; restart n1", soon), []);
    }
}
