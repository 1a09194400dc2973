//! Actions: faults that have been resolved to concrete links and nodes.
//!
//! Real processes and the simulator execute the same actions. An action is printed as the fault
//! that resolves to exactly that action, so a log of actions can be replayed as a schedule.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::language::fault::file_fault::FileFault;
use crate::language::fault::link_fault::LinkFault;
use crate::language::fault::node_fault::{NodeFault, Part};
use crate::language::fault::shutdown::Shutdown;
use crate::language::fault::{Fault, Partition, Split};
use crate::language::grudge::{Block, Direction, Grudge};
use crate::language::nodes::{Node, NodeSet, Pick};
use crate::language::syntax::{Cursor, ParseError, impl_from_str_and_serde};

/// A fault that has been resolved to concrete links and nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Injects a fault on these links until they are healed.
    Link(LinkFault, Grudge),
    /// Heals all link faults.
    Heal,
    /// Shuts down the processes of these nodes.
    Shutdown(Shutdown, BTreeSet<Node>),
    /// Restarts the processes of these nodes.
    Restart(BTreeSet<Node>),
    /// Adds these nodes to the cluster.
    Add(BTreeSet<Node>),
    /// Removes these nodes from the cluster and leaves their processes running.
    Remove(BTreeSet<Node>),
    /// Removes these nodes from the cluster, then stops their processes permanently.
    Retire(BTreeSet<Node>),
    /// Transfers leadership to the node in this set, which has at most one element.
    Transfer(BTreeSet<Node>),
    /// Injects a process, clock or disk fault on these nodes.
    Node(NodeFault, BTreeSet<Node>),
    /// Heals one category of node fault (process, clock or disk) on every node.
    Cure(Part),
    /// Corrupts, saves or rolls back the data files of these nodes.
    File(FileFault, BTreeSet<Node>),
}

/// A scheduled fault together with the action that it resolved to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resolved {
    /// The fault as written in the schedule, before roles such as `leader` were resolved.
    pub asked: Fault,
    /// The resolved action.
    pub action: Action,
    /// The leader when the fault was resolved, if known.
    pub leader: Option<Node>,
    /// The node chosen at random as the target, if the fault targets the leader but no leader was
    /// known.
    pub stand_in: Option<Node>,
}

impl Action {
    /// Returns `true` if the action targets no link and no node.
    pub fn is_empty(&self) -> bool {
        match self {
            Action::Link(_, grudge) => grudge.is_empty(),
            Action::Shutdown(_, nodes)
            | Action::Restart(nodes)
            | Action::Add(nodes)
            | Action::Remove(nodes)
            | Action::Retire(nodes)
            | Action::Transfer(nodes)
            | Action::Node(_, nodes)
            | Action::File(_, nodes) => nodes.is_empty(),
            Action::Heal | Action::Cure(_) => false,
        }
    }

    /// Returns the fault that always resolves to this action, regardless of which node is the
    /// leader.
    pub fn fault(&self) -> Fault {
        let nodes = |set: &BTreeSet<Node>| NodeSet::nodes(set.iter().copied());
        let splits = |grudge: &Grudge| {
            let split = |block: Block| Split {
                from: nodes(&block.from),
                to: nodes(&block.to),
                ways: block.ways,
            };
            Partition::Splits(grudge.blocks().into_iter().map(split).collect())
        };
        match self {
            Action::Link(link_fault, grudge) => Fault::Link(*link_fault, splits(grudge)),
            Action::Heal => Fault::Heal,
            Action::Shutdown(shutdown, set) => Fault::Shutdown(*shutdown, nodes(set)),
            Action::Restart(set) => Fault::Restart(Some(nodes(set))),
            Action::Add(set) => Fault::Add(Some(set.clone())),
            Action::Remove(set) => Fault::Remove(nodes(set)),
            Action::Retire(set) => Fault::Retire(nodes(set)),
            Action::Transfer(set) => Fault::Transfer(nodes(set)),
            Action::Node(node_fault, set) => Fault::Node(*node_fault, nodes(set)),
            Action::Cure(part) => Fault::Cure(*part, None),
            Action::File(file_fault, set) => Fault::File(*file_fault, nodes(set)),
        }
    }

    fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let error = cursor.error("an action (a fault with explicit nodes, such as `kill n1`)");
        Action::from_fault(Fault::parse(cursor)?).ok_or(error)
    }

    /// Converts a fault to an action. Returns `None` unless the fault names all its nodes
    /// explicitly.
    fn from_fault(fault: Fault) -> Option<Self> {
        Some(match fault {
            Fault::Link(link_fault, partition) => {
                Action::Link(link_fault, links_if_nodes_are_explicit(&partition)?)
            }
            Fault::Heal => Action::Heal,
            Fault::Shutdown(shutdown, set) => Action::Shutdown(shutdown, concrete_nodes(&set)?),
            Fault::Restart(set) => Action::Restart(concrete_nodes(&set?)?),
            Fault::Add(set) => Action::Add(set?),
            Fault::Remove(set) => Action::Remove(concrete_nodes(&set)?),
            Fault::Retire(set) => Action::Retire(concrete_nodes(&set)?),
            Fault::Transfer(set) => Action::Transfer(concrete_nodes(&set)?),
            Fault::Node(node_fault, set) => Action::Node(node_fault, concrete_nodes(&set)?),
            Fault::Cure(part, None) => Action::Cure(part),
            Fault::Cure(_, Some(_)) => return None,
            Fault::File(file_fault, set) => Action::File(file_fault, concrete_nodes(&set)?),
        })
    }
}

fn links_if_nodes_are_explicit(partition: &Partition) -> Option<Grudge> {
    let Partition::Splits(splits) = partition else { return None };
    let mut grudge = Grudge::default();
    for Split { from, to, ways } in splits {
        grudge.extend(&Grudge::between(&concrete_nodes(from)?, &concrete_nodes(to)?, *ways));
    }
    Some(grudge)
}

/// Returns the nodes of `set`, or `None` if it contains a role such as `leader`.
pub(crate) fn concrete_nodes(set: &NodeSet) -> Option<BTreeSet<Node>> {
    set.0
        .iter()
        .map(|pick| match pick {
            Pick::Node(node) => Some(*node),
            _ => None,
        })
        .collect()
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fault().fmt(f)
    }
}

impl_from_str_and_serde!(Action);

impl Resolved {
    /// Describes the action, for example `no messages between n3 (leader) and n1, n2, n4, n5`.
    pub fn sentence(&self) -> String {
        let mut sentence = match &self.action {
            Action::Link(link_fault, grudge) => self.describe_links(*link_fault, grudge),
            Action::Heal => "all links open again".to_owned(),
            Action::Shutdown(shutdown, nodes) => {
                format!("{} {}", self.format_nodes(nodes), shutdown.past_tense())
            }
            Action::Restart(nodes) => format!("{} restarted", self.format_nodes(nodes)),
            Action::Add(nodes) => format!("{} to be added", self.format_nodes(nodes)),
            Action::Remove(nodes) => {
                format!("{} to be removed and left running", self.format_nodes(nodes))
            }
            Action::Retire(nodes) => {
                format!("{} to be removed and shut down", self.format_nodes(nodes))
            }
            Action::Transfer(nodes) => format!("{} to lead", self.format_nodes(nodes)),
            Action::Node(node_fault, nodes) => node_fault.sentence(&self.format_nodes(nodes)),
            Action::Cure(part) => part.healed_sentence().to_owned(),
            Action::File(file_fault, nodes) => file_fault.sentence(&self.format_nodes(nodes)),
        };
        if let Some(node) = self.stand_in {
            sentence += &format!("; no leader, {node} chosen at random");
        }
        sentence
    }

    fn describe_links(&self, link_fault: LinkFault, grudge: &Grudge) -> String {
        if grudge.is_empty() {
            return format!("{} no link", link_fault.verb());
        }
        let blocks = grudge.blocks();
        let parts: Vec<String> = blocks
            .iter()
            .map(|block| {
                let (from, to) = (self.format_nodes(&block.from), self.format_nodes(&block.to));
                match block.ways {
                    Direction::Both => format!("between {from} and {to}"),
                    Direction::One => format!("from {from} to {to}"),
                }
            })
            .collect();
        format!("{} {}", link_fault.sentence(), parts.join("; "))
    }

    fn format_nodes(&self, nodes: &BTreeSet<Node>) -> String {
        if nodes.is_empty() {
            return "nobody".to_owned();
        }
        let name = |node: &Node| {
            let suffix = if self.leader == Some(*node) { " (leader)" } else { "" };
            format!("{node}{suffix}")
        };
        nodes.iter().map(name).collect::<Vec<_>>().join(", ")
    }
}
