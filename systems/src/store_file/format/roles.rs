//! The roles of a store file: groups of nodes with their own command and port, which start in
//! order.

use std::collections::BTreeMap;
use std::path::Path;

use rashomon_nemesis::Node;
use serde::{Deserialize, Deserializer, de::Error as _};

use super::file::request::RequestLine;
use super::file::{File, Step};
use super::ports::Ports;
use super::template::{MemberScope, NodeScope, Template};
use crate::store_file::containers::compose::attributes::Attributes;
use crate::store_file::containers::compose::{Mount, MountSource, Service};
use crate::store_file::nodes::topology::{NodeDescription, Topology};

/// Maximum total number of nodes in all roles.
pub(crate) const NODES_MAX: usize = 32;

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

/// Deserializes a node count from a number or a string. A string is allowed so that the count can
/// be a placeholder such as `"{shards}"`.
pub(super) fn count<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u16>, D::Error> {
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
        attributes: Attributes::default(),
    })
}

impl File {
    /// Returns the entries of `[[roles]]`.
    pub(crate) fn written_roles(&self) -> impl Iterator<Item = &Role> {
        self.roles.iter().map(toml::Spanned::get_ref)
    }

    /// Returns the nodes that the roles and the top level of the file describe.
    pub(crate) fn resolve_roles(&self) -> Topology {
        let unlisted = self.describe(&Role::default(), None, true);
        let mut topology = Topology { unlisted, ..Topology::default() };
        let names_clients = self.written_roles().any(|role| role.clients);
        for (index, role) in self.written_roles().enumerate() {
            let is_last = index + 1 == self.roles.len();
            let serves_clients = if names_clients { role.clients } else { is_last };
            let mut nodes = Vec::new();
            // Validation rejects a file with more nodes.
            let room = (NODES_MAX + 1).saturating_sub(topology.listed.len());
            for replica in 0..usize::from(role.count()).min(room) {
                topology.listed.push(self.describe(role, role.names.get(replica), serves_clients));
                nodes.push(Node(topology.listed.len() as u16));
            }
            match role.one_at_a_time {
                true => topology.stages.extend(nodes.into_iter().map(|node| vec![node])),
                false => topology.stages.push(nodes),
            }
        }
        topology
    }

    /// Describes a node of `role`, whose omitted keys come from the top level of the file.
    fn describe(
        &self,
        role: &Role,
        name: Option<&String>,
        serves_clients: bool,
    ) -> NodeDescription {
        let takes_faults = role.faults.unwrap_or(true);
        let user = role.user.clone().or_else(|| self.user.clone());
        NodeDescription {
            name: name.cloned(),
            group: role.name.clone(),
            is_service: false,
            host_names: name.filter(|_| self.host_names).into_iter().cloned().collect(),
            port: role.port.map_or_else(|| self.port.clone(), Ports::Same),
            has_unknown_port: false,
            serves_clients,
            takes_faults,
            may_lead: takes_faults || serves_clients,
            start: role.start.clone().or_else(|| self.start.clone()),
            init: role.init.clone().or_else(|| self.init.clone()),
            ready: role.ready.clone().or_else(|| self.ready.clone()),
            member: role.member.clone(),
            setup: role.setup.clone(),
            after_restart: role.after_restart.clone().unwrap_or_else(|| self.after_restart.clone()),
            image: role.image.clone().or_else(|| self.image.clone()),
            run_as_root: role.run_as_root.or(self.run_as_root).unwrap_or(true),
            container: Service { user, is_server: true, ..Service::default() },
            command: role.command.clone().or_else(|| self.command.clone()),
            variables: self.env.clone().into_iter().chain(role.env.clone()).collect(),
            mounts: role.mounts.clone().unwrap_or_else(|| self.mounts.clone()),
        }
    }

    /// Validates the keys `names` and `faults` of `role`.
    pub(crate) fn check_names_and_faults(&self, role: &Role) -> Result<(), String> {
        if self.written_roles().all(|role| role.faults == Some(false)) {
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
        self.topology.check_names(names)
    }
}
