//! The description of each node. A store file's roles, its top level and the services of a Compose
//! file all resolve into it, and the code that starts and watches nodes reads nothing else.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_nemesis::Node;

use crate::store_file::containers::compose::Service;
use crate::store_file::format::file::Step;
use crate::store_file::format::file::request::RequestLine;
use crate::store_file::format::ports::Ports;
use crate::store_file::format::template::{MemberScope, NodeScope, Template};

/// Maximum length of a node's name, which is Linux's limit for a host name.
const NAME_LENGTH_MAX: usize = 64;

/// How one node starts, and how a run uses it.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeDescription {
    /// The name that stands for the node's number, if it has one.
    pub(crate) name: Option<String>,
    /// The name of its role or service. Empty if the file has neither.
    pub(crate) group: String,
    /// Whether Compose's rules apply: the node waits only for its dependencies, shares volumes, and
    /// does not see this machine's `/etc/hosts`.
    pub(crate) is_service: bool,
    /// Its own host names, with the main name first. A fixed address counts as a name.
    pub(crate) host_names: Vec<String>,
    pub(crate) port: Ports,
    /// Whether `port` is only a guess, so that only the process is watched.
    pub(crate) has_unknown_port: bool,
    pub(crate) serves_clients: bool,
    /// Whether random faults and selectors include the node.
    pub(crate) takes_faults: bool,
    /// Whether the node is asked who leads, unless `[leader]` names a role.
    pub(crate) may_lead: bool,
    /// The shell command that starts the node. Without it, the node runs its image's entry point.
    pub(crate) start: Option<Template<NodeScope>>,
    pub(crate) init: Option<Template<NodeScope>>,
    pub(crate) ready: Option<RequestLine<MemberScope>>,
    /// The format of the node in a list, unless it is the top-level `member`.
    pub(crate) member: Option<Template<MemberScope>>,
    /// The steps to run once all nodes of its group have started.
    pub(crate) setup: Vec<Step>,
    pub(crate) after_restart: Vec<Step>,
    pub(crate) image: Option<String>,
    pub(crate) run_as_root: bool,
    /// The settings of its container, its dependencies and its place in a Compose file.
    pub(crate) container: Service,
    /// The command of `container`, if it has placeholders.
    pub(crate) command: Option<Vec<Template<NodeScope>>>,
    /// Further variables of `container`. A later one replaces an earlier one.
    pub(crate) variables: Vec<(String, Template<NodeScope>)>,
    /// Further mounts of `container`.
    pub(crate) mounts: Vec<Template<NodeScope>>,
}

/// The nodes of a store file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Topology {
    /// The nodes of the roles or services, from n1 on. The setup services come last.
    pub(crate) listed: Vec<NodeDescription>,
    /// The description of every other node. A file that lists none runs on any number of them.
    pub(crate) unlisted: NodeDescription,
    /// The listed nodes that start together, in start order.
    pub(crate) stages: Vec<Vec<Node>>,
}

impl Topology {
    pub(crate) fn node(&self, node: Node) -> &NodeDescription {
        let index = usize::from(node.0).checked_sub(1);
        index.and_then(|index| self.listed.get(index)).unwrap_or(&self.unlisted)
    }

    /// Returns the listed nodes with their numbers, including the setup services.
    pub(crate) fn numbered(&self) -> impl Iterator<Item = (Node, &NodeDescription)> {
        (1..).map(Node).zip(&self.listed)
    }

    /// Returns the container of each listed node.
    pub(crate) fn containers(&self) -> impl Iterator<Item = (Node, &Service)> {
        self.numbered().map(|(node, description)| (node, &description.container))
    }

    /// Returns the listed nodes that keep running.
    pub(crate) fn running(&self) -> impl Iterator<Item = (Node, &NodeDescription)> {
        self.numbered().filter(|(_, description)| !description.container.is_setup)
    }

    /// Returns the listed nodes that keep running and satisfy `is_wanted`.
    pub(crate) fn select(&self, is_wanted: impl Fn(&NodeDescription) -> bool) -> BTreeSet<Node> {
        let wanted = self.running().filter(|(_, description)| is_wanted(description));
        wanted.map(|(node, _)| node).collect()
    }

    /// Returns the first node of each role or running service, with the numbers of all its nodes.
    pub(crate) fn groups(&self) -> Vec<(&NodeDescription, Vec<Node>)> {
        let running = Vec::from_iter(self.running());
        let groups = running.chunk_by(|(_, one), (_, other)| one.group == other.group);
        groups.map(|group| (group[0].1, group.iter().map(|(node, _)| *node).collect())).collect()
    }

    /// Returns every description that a node can have.
    pub(crate) fn descriptions(&self) -> impl Iterator<Item = &NodeDescription> {
        self.listed.iter().chain(self.listed.is_empty().then_some(&self.unlisted))
    }

    /// Returns the names of n1, n2 and so on, or nothing if no node has a name.
    pub(crate) fn names(&self) -> Vec<String> {
        if self.listed.iter().all(|description| description.name.is_none()) {
            return Vec::new();
        }
        self.running().map(|(node, _)| self.name_of(node)).collect()
    }

    pub(crate) fn name_of(&self, node: Node) -> String {
        self.node(node).name.clone().unwrap_or_else(|| node.to_string())
    }

    /// Returns the host names of the nodes that have their own.
    pub(crate) fn host_names(&self) -> BTreeMap<Node, Vec<String>> {
        let named = self.numbered().filter(|(_, description)| !description.host_names.is_empty());
        named.map(|(node, description)| (node, description.host_names.clone())).collect()
    }

    /// Checks that each of `names` can stand for its node in schedules and as a host name.
    pub(crate) fn check_names(&self, names: &[String]) -> Result<(), String> {
        let all = self.names();
        for name in names {
            let number = name.parse::<Node>().ok();
            let numbered = number.and_then(|node| all.get(usize::from(node.0) - 1));
            let problem = if !is_host_name(name) {
                format!(
                    "must be a host name: up to {NAME_LENGTH_MAX} letters, digits, `-`, `_` and `.`"
                )
            } else if numbered.is_some_and(|own| own != name) {
                "is the number of another node: choose another name, such as `db1`".into()
            } else if all.iter().filter(|other| other.eq_ignore_ascii_case(name)).count() > 1 {
                "is used twice: give each node its own name".into()
            } else {
                continue;
            };
            return Err(format!("the node name {name:?} {problem}"));
        }
        Ok(())
    }
}

/// Returns whether `name` is a host name. Like Docker, this allows underscores.
fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        label.starts_with(|first: char| first.is_ascii_alphanumeric())
            && !label.ends_with('-')
            && label.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
    };
    name.len() <= NAME_LENGTH_MAX && name.split('.').all(is_label)
}
