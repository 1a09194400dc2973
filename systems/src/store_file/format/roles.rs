//! The roles of a store file: groups of nodes with their own command and port, which start in
//! order.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::Path;

use rashomon_nemesis::Node;
use serde::{Deserialize, Deserializer, de::Error as _};

use super::file::{File, RequestLine, Step};
use super::template::{MemberScope, NodeScope, Template};
use crate::store_file::containers::compose::{Mount, MountSource};

/// Maximum total number of nodes in all roles.
pub(crate) const NODES_MAX: u32 = 32;
/// Maximum length of a node's name, which is Linux's limit for a host name.
const NAME_LENGTH_MAX: usize = 64;

/// An entry of `[[roles]]`. Omitted keys default to the file's top-level values.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Role {
    /// The role's name: lower-case letters, digits and hyphens. `{role:NAME}` lists its nodes;
    /// append `|address`, `|host`, `|hostname`, `|node`, `|number` or `|port` to choose the format.
    pub(crate) name: String,
    /// The number of nodes. A string such as `"{shards}"` takes it from a setting. Default: the
    /// number of `names`, or 1.
    #[serde(default, deserialize_with = "count")]
    #[cfg_attr(feature = "schema", schemars(extend("type" = ["integer", "string"])))]
    pub(crate) count: Option<u16>,
    /// The name of each node in schedules, histories and reports, such as `broker-1`. Default: `n1`,
    /// `n2` and so on, which schedules accept in any case.
    #[serde(default)]
    pub(crate) names: Vec<String>,
    /// Whether random faults and selectors such as `majority` include the nodes. A schedule can
    /// name them in any case. Default: true.
    pub(crate) faults: Option<bool>,
    /// The shell command that starts a node. `{nodes}`, `{peers}` and `{count}` cover only this
    /// role. Default: the nodes run the entry point of their `image`.
    pub(crate) start: Option<Template<NodeScope>>,
    /// The arguments of the image's entry point. Default: the top-level `command`.
    pub(crate) command: Option<Vec<Template<NodeScope>>>,
    /// Environment variables of the nodes, in addition to the top-level `env`.
    #[serde(default)]
    pub(crate) env: BTreeMap<String, Template<NodeScope>>,
    /// Files and directories that the nodes get copies of. Default: the top-level `mounts`.
    pub(crate) mounts: Option<Vec<Template<NodeScope>>>,
    /// The user of the image as which the nodes run. Default: the top-level `user`.
    pub(crate) user: Option<String>,
    /// A command that prepares a node's data. Default: the top-level `init`.
    pub(crate) init: Option<Template<NodeScope>>,
    /// The port on which the nodes serve. Default: the top-level `port`.
    pub(crate) port: Option<u16>,
    /// A request that returns a 2xx status once a node is ready. Default: the top-level `ready`.
    pub(crate) ready: Option<RequestLine<MemberScope>>,
    /// The format of one of this role's nodes in a list. Default: the top-level `member`.
    pub(crate) member: Option<Template<MemberScope>>,
    /// The container image that the nodes run. Default: the top-level `image`.
    pub(crate) image: Option<String>,
    /// Whether the nodes are root inside the sandbox. Default: the top-level `run_as_root`.
    pub(crate) run_as_root: Option<bool>,
    /// Whether clients talk to this role's nodes. If no role sets this, they talk to the last role.
    #[serde(default)]
    pub(crate) clients: bool,
    /// Whether each node starts only when the one before it is ready. Default: false.
    #[serde(default)]
    pub(crate) one_at_a_time: bool,
    /// Steps to run after this role has started and before the next one starts.
    #[serde(default)]
    pub(crate) setup: Vec<Step>,
    /// Steps to run after each restart of a node. Default: the top-level `after_restart`.
    pub(crate) after_restart: Option<Vec<Step>>,
}

impl Role {
    /// Returns the number of nodes.
    pub(crate) fn count(&self) -> u16 {
        self.count.unwrap_or_else(|| u16::try_from(self.names.len().max(1)).unwrap_or(u16::MAX))
    }
}

/// Returns whether `name` is a host name. Like Docker, this allows underscores.
fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        label.starts_with(|it: char| it.is_ascii_alphanumeric())
            && !label.ends_with('-')
            && label.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it))
    };
    name.len() <= NAME_LENGTH_MAX && name.split('.').all(is_label)
}

/// Deserializes a node count from a number or a string. A string is allowed so that the count can
/// be a placeholder such as `"{shards}"`.
fn count<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u16>, D::Error> {
    let value = toml::Value::deserialize(deserializer)?;
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    text.parse()
        .map(Some)
        .map_err(|_| D::Error::custom(format!("invalid number of nodes: {value}")))
}

/// Parses an entry of `mounts`. Its source is relative to `directory`.
pub(crate) fn parse_mount(text: &str, directory: &Path) -> Result<Mount, String> {
    let paths = text.strip_suffix(":ro");
    let (source, target) = paths.unwrap_or(text).rsplit_once(':').unwrap_or_default();
    if source.is_empty() || !target.starts_with('/') || Path::new(target).file_name().is_none() {
        return Err(format!(
            "`mounts` has the invalid entry {text:?}: write it as in \"db.conf:/etc/db.conf:ro\""
        ));
    }
    Ok(Mount {
        source: MountSource::Bind(directory.join(source)),
        target: target.into(),
        is_read_only: paths.is_some(),
        starts_empty: false,
    })
}

/// The effective settings of one node, from its role or else from the top level of the file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeSettings<'a> {
    pub(crate) start: Option<&'a Template<NodeScope>>,
    pub(crate) init: Option<&'a Template<NodeScope>>,
    pub(crate) command: Option<&'a [Template<NodeScope>]>,
    pub(crate) mounts: &'a [Template<NodeScope>],
    pub(crate) user: Option<&'a str>,
    pub(crate) port: u16,
    pub(crate) ready: Option<&'a RequestLine<MemberScope>>,
    pub(crate) image: Option<&'a str>,
    pub(crate) run_as_root: bool,
    pub(crate) after_restart: &'a [Step],
}

impl File {
    /// Returns each role with the numbers of its nodes.
    pub(crate) fn numbered_roles(&self) -> impl Iterator<Item = (&Role, RangeInclusive<u16>)> {
        self.roles.iter().scan(0_u16, |last, role| {
            let first = last.saturating_add(1);
            *last = last.saturating_add(role.get_ref().count());
            Some((role.get_ref(), first..=*last))
        })
    }

    /// Returns the names of n1, n2 and so on, or nothing if no role has `names`.
    pub(crate) fn node_names(&self) -> Vec<String> {
        if self.numbered_roles().all(|(role, _)| role.names.is_empty()) {
            return Vec::new();
        }
        let names = |(role, numbers): (&Role, RangeInclusive<u16>)| match role.names.is_empty() {
            true => numbers.map(|number| Node(number).to_string()).collect(),
            false => role.names.clone(),
        };
        self.numbered_roles().flat_map(names).collect()
    }

    /// Returns the nodes of the roles with `faults = false`.
    pub(crate) fn spared_nodes(&self) -> BTreeSet<Node> {
        let spared = self.numbered_roles().filter(|(role, _)| role.faults == Some(false));
        spared.flat_map(|(_, numbers)| numbers.map(Node)).collect()
    }

    /// Validates the keys `names` and `faults` of `role`.
    pub(crate) fn check_names_and_faults(&self, role: &Role) -> Result<(), String> {
        if self.numbered_roles().all(|(role, _)| role.faults == Some(false)) {
            return Err("every role has `faults = false`: remove it from the roles to test".into());
        }
        let (names, count) = (&role.names, usize::from(role.count()));
        if !names.is_empty() && names.len() != count {
            return Err(format!(
                "the role {} has {} `names`, but `count = {count}`: remove `count`",
                role.name,
                names.len()
            ));
        }
        let all = self.node_names();
        for name in names {
            let numbered = name.parse::<Node>().ok().and_then(|it| all.get(usize::from(it.0) - 1));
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

    pub(crate) fn role_of(&self, node: Node) -> Option<&Role> {
        self.numbered_roles().find(|(_, nodes)| nodes.contains(&node.0)).map(|(role, _)| role)
    }

    pub(crate) fn node_settings(&self, node: Node) -> NodeSettings<'_> {
        let role = self.role_of(node);
        NodeSettings {
            start: role.and_then(|it| it.start.as_ref()).or(self.start.as_ref()),
            command: role.and_then(|it| it.command.as_deref()).or(self.command.as_deref()),
            mounts: role.and_then(|it| it.mounts.as_deref()).unwrap_or(&self.mounts),
            user: role.and_then(|it| it.user.as_deref()).or(self.user.as_deref()),
            init: role.and_then(|it| it.init.as_ref()).or(self.init.as_ref()),
            port: role.and_then(|it| it.port).unwrap_or(self.port),
            ready: role.and_then(|it| it.ready.as_ref()).or(self.ready.as_ref()),
            image: role
                .and_then(|it| it.image.as_deref())
                .or(self.image.as_deref())
                .or_else(|| Some(&self.service(node)?.image)),
            run_as_root: role.and_then(|it| it.run_as_root).or(self.run_as_root).unwrap_or(true),
            after_restart: role
                .and_then(|it| it.after_restart.as_deref())
                .unwrap_or(&self.after_restart),
        }
    }

    /// Returns the settings of one node of each kind.
    pub(crate) fn all_node_settings(&self) -> impl Iterator<Item = NodeSettings<'_>> {
        let firsts = self.numbered_roles().filter_map(|(_, mut nodes)| nodes.next());
        firsts.chain(self.roles.is_empty().then_some(1)).map(|it| self.node_settings(Node(it)))
    }

    /// Returns the variables that `env` gives `node`. A later one replaces an earlier one.
    #[cfg(target_os = "linux")]
    pub(crate) fn variables(
        &self,
        node: Node,
    ) -> impl Iterator<Item = (&String, &Template<NodeScope>)> {
        self.env.iter().chain(self.role_of(node).into_iter().flat_map(|it| &it.env))
    }

    /// Returns the host names of the nodes that have their own, with the main name first. A fixed
    /// address counts as a name.
    pub(crate) fn own_host_names(&self) -> BTreeMap<Node, Vec<String>> {
        let of_roles = self.numbered_roles().filter(|_| self.host_names);
        let of_roles = of_roles.flat_map(|(role, nodes)| {
            nodes.map(Node).zip(&role.names).map(|(node, name)| (node, vec![name.clone()]))
        });
        let of_services = self.numbered_services().map(|(node, it)| {
            let names = [&it.name].into_iter().chain(&it.aliases).cloned();
            (node, names.chain(it.addresses.iter().map(ToString::to_string)).collect())
        });
        of_roles.chain(of_services).collect()
    }

    /// Whether clients talk to `node`.
    pub(crate) fn serves_clients(&self, node: Node) -> bool {
        let roles = || self.roles.iter().map(toml::Spanned::get_ref);
        self.role_of(node).is_none_or(|role| match roles().any(|it| it.clients) {
            true => role.clients,
            false => roles().next_back().is_some_and(|last| last.name == role.name),
        })
    }

    /// Returns the groups of nodes that start together, in start order.
    pub(crate) fn start_groups(&self, nodes: u16) -> Vec<Vec<Node>> {
        if self.compose.is_some() {
            return self.service_start_order().into_iter().map(|it| vec![it]).collect();
        }
        if self.roles.is_empty() {
            return vec![Node::first(nodes).collect()];
        }
        let stages = |(role, numbers): (&Role, RangeInclusive<u16>)| match role.one_at_a_time {
            true => numbers.map(|number| vec![Node(number)]).collect(),
            false => vec![numbers.map(Node).collect()],
        };
        self.numbered_roles().flat_map(stages).collect()
    }

    /// Returns the container images that the nodes run.
    pub(crate) fn images(&self) -> impl Iterator<Item = &str> {
        let from_roles = self.roles.iter().filter_map(|role| role.get_ref().image.as_deref());
        self.image.as_deref().into_iter().chain(from_roles)
    }
}
