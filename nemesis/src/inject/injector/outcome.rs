//! The observed outcome of an action, as recorded in histories and shown to users.

use std::fmt;

use serde::Serialize;

use crate::inject::link::LinkImpact;
use crate::language::action::{Action, Resolved};
use crate::language::fault::node_fault::Part;
use crate::language::nodes::Node;

/// The observed outcome of executing an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Outcome {
    /// The action, or `None` if all faults were healed at once.
    pub action: Option<Action>,
    /// The healed links, each with the traffic that its fault dropped or delayed.
    pub healed: Vec<LinkImpact>,
    /// The nodes that were running and were stopped.
    pub ended: Vec<Node>,
    /// The nodes that were restarted.
    pub restarted: Vec<Node>,
    /// The nodes on which a process, clock or disk fault was injected.
    pub ailing: Vec<Node>,
    /// The nodes whose faults were healed, each with a description.
    pub cured: Vec<(Node, String)>,
    /// The nodes to which a file fault was applied, each with a description.
    pub damaged: Vec<(Node, String)>,
    /// The nodes that cannot start because their files are corrupt.
    pub lost: Vec<Node>,
}

impl Outcome {
    /// Creates an outcome for `action` with no effects recorded yet.
    pub fn of(action: &Action) -> Self {
        Outcome { action: Some(action.clone()), ..Outcome::default() }
    }

    /// Returns the number of healed links whose fault dropped or delayed traffic.
    pub fn affected_links(&self) -> usize {
        self.healed.iter().filter(|impact| impact.took_effect()).count()
    }

    fn describe_healed_links(&self) -> String {
        let links = match (self.affected_links(), self.healed.len()) {
            (0, _) => "no link".to_owned(),
            (1, 1) => "the link".to_owned(),
            (affected, all) if affected == all => format!("all {all} links"),
            (affected, all) => format!("{affected} of {all} links"),
        };
        format!("network healed; {links} had lost or delayed messages")
    }

    /// Describes an outcome in which no node or link is listed as affected.
    fn describe_no_effect(&self) -> String {
        let sentence = match &self.action {
            None => "there were no active faults to heal",
            Some(Action::Heal) => "there was no link fault to heal",
            Some(Action::Shutdown(..) | Action::Node(..)) => "none of these nodes was running",
            Some(Action::Restart(_)) => "there was no stopped node to restart",
            Some(Action::Cure(Part::Process)) => "no process was paused or limited",
            Some(Action::Cure(Part::Clock)) => "there was no clock fault to heal",
            Some(Action::Cure(Part::Disk)) => "no disk was slow, full or failing",
            Some(Action::File(..)) => "the fault found no stopped node with a file to act on",
            // `Outcome` has no field that lists injected link faults or membership changes, so
            // describe the action itself.
            Some(action) => {
                let (asked, action) = (action.fault(), action.clone());
                return Resolved { asked, action, leader: None, stand_in: None }.sentence();
            }
        };
        sentence.to_owned()
    }
}

/// Merges consecutive nodes that have the same description: `n1, n2: disk works normally`.
fn group_by_description(nodes: &[(Node, String)]) -> impl Iterator<Item = String> {
    nodes.chunk_by(|(_, one), (_, other)| one == other).map(|chunk| {
        let names: Vec<String> = chunk.iter().map(|(node, _)| node.to_string()).collect();
        format!("{}: {}", names.join(", "), chunk[0].1)
    })
}

impl fmt::Display for Outcome {
    /// Describes the outcome. The text is never empty.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names =
            |nodes: &[Node]| nodes.iter().map(Node::to_string).collect::<Vec<_>>().join(", ");
        let mut parts = Vec::new();
        if !self.healed.is_empty() {
            parts.push(self.describe_healed_links());
        }
        if !self.ended.is_empty() {
            let verb = match &self.action {
                Some(Action::Shutdown(shutdown, _)) => shutdown.past_tense(),
                _ => "stopped",
            };
            parts.push(format!("{} {verb}", names(&self.ended)));
        }
        if !self.ailing.is_empty() {
            parts.push(match &self.action {
                Some(Action::Node(node_fault, _)) => node_fault.sentence(&names(&self.ailing)),
                _ => format!("fault injected on {}", names(&self.ailing)),
            });
        }
        if !self.restarted.is_empty() {
            parts.push(format!("{} restarted", names(&self.restarted)));
        }
        parts.extend(group_by_description(&self.damaged));
        parts.extend(
            self.lost.iter().map(|node| format!("{node} has corrupt files and cannot start")),
        );
        parts.extend(group_by_description(&self.cured));
        if parts.is_empty() {
            parts.push(self.describe_no_effect());
        }
        f.write_str(&parts.join("; "))
    }
}
