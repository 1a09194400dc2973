//! The fields of a store file. `docs/store-file.md` describes them for users.

mod operations;
mod read;
pub(crate) mod request;
mod sql_error;

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;

use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::system::variation::Variation;
use rashomon_nemesis::Node;
use serde::Deserialize;
use toml::Spanned;

use super::address::Address;
use super::ports::Ports;
use super::roles::Role;
use super::template::{ListFormat, MemberScope, NodeScope, Template};
use super::upgrade::Upgrade;
use super::vary::SettingValues;
use crate::cluster::monitor::rules::{ExpectedExit, Pattern, Rules};
use crate::store_file::clients::custom_workloads::{CustomOperation, Workload};
use crate::store_file::clients::response::Condition;
use crate::store_file::clients::test_commands::CommandSetup;
use crate::store_file::clients::tls::TlsSettings;
use crate::store_file::containers::compose::Project;
use crate::store_file::containers::services::ServiceSelection;
use crate::store_file::nodes::custom_faults::CustomFault;
use crate::store_file::nodes::external::faults::FaultCommands;
use crate::store_file::nodes::leader::Leader;
use crate::store_file::nodes::topology::Topology;
pub(crate) use read::FileError;
use request::{Request, RequestLine};
use sql_error::SqlErrorCondition;

/// The operations that have a dedicated table, such as `[read]`.
const OPERATIONS_WITH_OWN_TABLE: [&str; 8] =
    ["read", "write", "delete", "cas", "append", "add", "increment", "txn"];
/// The operations that SQL clients support.
const SQL_OPERATIONS: [&str; 9] =
    ["read", "get", "write", "cas", "append", "add", "increment", "txn", "transfer"];

/// A store file, which describes how to start the nodes of a store and how to talk to them.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    /// Settings with their default values. `{NAME}` in any string of the file is replaced by the
    /// value, and `--store store.toml:NAME=VALUE` overrides it.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, serde_json::Value>"))]
    pub(crate) settings: BTreeMap<String, toml::Value>,
    /// The values that `rashomon hunt` may give to settings, by the setting's name. The store must
    /// start and keep its guarantees with any combination of them.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, SettingValues>"))]
    pub(crate) vary: BTreeMap<String, Spanned<SettingValues>>,
    /// The entries of `vary` whose setting the user has not given.
    #[serde(skip)]
    pub(crate) variations: Vec<Variation>,
    /// The new version of a rolling upgrade.
    pub(super) upgrade: Option<Upgrade>,
    /// The store's name in reports and in the names of runs: letters, digits, hyphens, underscores
    /// and dots. Default: the file's path.
    pub(crate) name: Option<String>,
    /// The shell command that starts a node. Like all commands, it runs in the store file's
    /// directory. Without it, nodes run the entry point of their `image`. It excludes `roles`,
    /// `compose` and `nodes`.
    pub(crate) start: Option<Template<NodeScope>>,
    /// The number of nodes that `start` starts, if the store runs with no other. Default: three, and
    /// `compare` and `hunt` choose other sizes if the nodes are given `{nodes}`, `{peers}` or `{count}`.
    #[serde(default, deserialize_with = "super::roles::count")]
    #[cfg_attr(feature = "schema", schemars(extend("type" = ["integer", "string"])))]
    pub(crate) count: Option<u16>,
    /// The path of a Compose file, whose services are the nodes. `[settings]` are its variables too.
    pub(crate) compose: Option<PathBuf>,
    /// How the services of the Compose file are used.
    #[serde(default)]
    pub(crate) services: ServiceSelection,
    /// The files, notes and secrets of the Compose file. Its services have moved to `topology`.
    #[serde(skip)]
    pub(crate) project: Option<Project>,
    #[serde(skip)]
    pub(crate) topology: Topology,
    /// The arguments of the image's entry point, if there is no `start`. Default: the image's command.
    pub(crate) command: Option<Vec<Template<NodeScope>>>,
    /// Environment variables of the nodes.
    #[serde(default)]
    pub(crate) env: BTreeMap<String, Template<NodeScope>>,
    /// Files and directories of which each node gets a private copy, as in `db.conf:/etc/db.conf`.
    /// A final `:ro` makes the copy read-only. The nodes must be confined.
    #[serde(default)]
    pub(crate) mounts: Vec<Template<NodeScope>>,
    /// The user as which nodes run their image, as `USER` or `USER:GROUP`. Default: the image's user,
    /// or root if there is a `start`.
    pub(crate) user: Option<String>,
    /// A command that prepares a node's data before its first start. It runs before each start
    /// until it has succeeded once.
    pub(crate) init: Option<Template<NodeScope>>,
    /// A command that prints the server's version. It runs once, for the first node, when the nodes
    /// are ready, and bug reports quote its first line. If it has no placeholder, a campaign also runs
    /// it at its start, and reuses earlier runs only if the output is unchanged.
    pub(crate) version: Option<Template<NodeScope>>,
    /// Files and directories that each run saves, besides the scripts that the commands name, such as
    /// modules and configurations. They are relative to the store file.
    #[serde(default)]
    pub(crate) files: Vec<PathBuf>,
    /// Groups of nodes with their own commands, in start order. They may have 32 nodes in total.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Role>"))]
    pub(crate) roles: Vec<Spanned<Role>>,
    /// The container image that nodes run: a name, or the path of an OCI directory or an archive.
    /// Such nodes are always confined. Default: nodes use this machine's files.
    pub(crate) image: Option<String>,
    /// Whether nodes are root inside the sandbox. If false, they run as `nobody`. Default: true.
    pub(crate) run_as_root: Option<bool>,
    /// Whether nodes have host names that resolve, which `{hostname}` requires. The nodes must be
    /// confined. Default: false.
    #[serde(default)]
    pub(crate) host_names: bool,
    /// Steps to run for a node after each restart, once it is ready. Each is retried until it
    /// succeeds. The steps have no `for`.
    #[serde(default)]
    pub(crate) after_restart: Vec<Step>,
    /// The URL of a node, which starts with `postgres://` or `mysql://`. SQL statements are sent to
    /// it, and without `client`, clients run the built-in workloads in SQL.
    pub(crate) sql: Option<Template<MemberScope>>,
    /// The isolation level that SQL clients request. Requires `sql`. Default: `serializable`.
    pub(crate) isolation: Option<Isolation>,
    /// The errors of `COMMIT` which prove that the transaction was aborted. Any other is
    /// indeterminate. Requires `sql`. Default: `40001`, `40P01` and `23xxx` for `postgres://`; for
    /// `mysql://`, only a `1213` that Galera confirms.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Vec<SqlErrorCondition>>"))]
    pub(crate) definite_sql_errors: Option<Spanned<Vec<SqlErrorCondition>>>,
    /// Timeout of one client operation, in milliseconds. Default: 1000. `--operation-timeout`
    /// overrides it.
    #[cfg_attr(feature = "schema", schemars(range(min = 100, max = 600_000)))]
    pub(crate) operation_timeout_ms: Option<u64>,
    /// Custom operations, by name (letters, digits, hyphens and underscores).
    #[serde(default)]
    #[cfg_attr(
        feature = "schema",
        schemars(
            with = "BTreeMap<String, crate::store_file::clients::custom_workloads::CustomOperationFields>"
        )
    )]
    pub(crate) operations: BTreeMap<String, Spanned<CustomOperation>>,
    /// Custom workloads, by name (lower-case letters, digits and hyphens). The first in the file is
    /// the default workload.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, Workload>"))]
    pub(crate) workloads: BTreeMap<String, Spanned<Workload>>,
    /// A directory of test commands, relative to the store file, which are then the default workload.
    /// With neither nodes nor operations, the commands contain the database, and faults hit them.
    pub(crate) commands: Option<PathBuf>,
    /// The model for the operations that the test commands write to `$RASHOMON_HISTORY`. See
    /// `rashomon list models`. Default: detected from the operations.
    pub(crate) model: Option<String>,
    /// The failures of test commands that only mean that the store was unavailable: regular
    /// expressions for their errors, or `exit=N` for an exit status. They add to `--unavailable`.
    #[serde(default)]
    pub(crate) unavailable: Vec<String>,
    /// Whether the test commands use the store, although they do not connect to its addresses
    /// themselves. This matters only where their packets cannot be counted. Default: false.
    #[serde(default)]
    pub(crate) assume_contact: bool,
    #[serde(skip)]
    pub(crate) command_setup: CommandSetup,
    /// Custom faults, by name (lower-case letters, digits and hyphens).
    #[serde(default)]
    pub(crate) custom_faults: BTreeMap<String, CustomFault>,
    /// Whether started nodes are kept from changing this machine's files. They can write to `{data}`
    /// and `$TMPDIR`, and their changes to their project and caches are private. `--no-confine`
    /// overrides it. Default: true.
    pub(crate) confine: Option<bool>,
    /// Whether workloads may change any data of the external nodes. Otherwise every update must name a
    /// key, which gets the run's prefix. Default: false.
    #[serde(default)]
    pub(crate) disposable: bool,
    /// Directories of which each confined node gets a private, initially empty instance. They need
    /// not exist, and may be relative to the store file.
    #[serde(default)]
    pub(crate) private_directories: Vec<PathBuf>,
    /// The addresses of external nodes, which are already running, as in `127.0.0.1:7001` or
    /// `https://db1.staging:8200`.
    #[serde(default)]
    pub(crate) nodes: Vec<Address>,
    /// The certificates for TLS. With this table or an `https://` address in `nodes`, all HTTP
    /// requests and SQL connections use TLS.
    pub(crate) tls: Option<TlsSettings>,
    /// The commands that inject faults into external nodes.
    #[serde(default)]
    pub(crate) faults: FaultCommands,
    /// The environment variables that were inserted into the commands of faults, with their values.
    #[serde(skip)]
    pub(crate) fault_variables: BTreeMap<String, String>,
    /// The port on which started nodes serve clients. Default: 8080. If it differs between nodes, as in
    /// `"900{number}"` or `[9000, 9001, 9002]`, they share `localhost`.
    #[serde(default)]
    pub(crate) port: Ports,
    /// The file and the line that set `port`, for messages.
    #[serde(skip)]
    pub(crate) port_place: String,
    /// The format of one node in `{nodes}` and `{peers}`. Default: `{address}`.
    #[serde(default = "default_member")]
    pub(crate) member: Template<MemberScope>,
    /// The separator between nodes in `{nodes}` and `{peers}`. Default: a comma. With a space, each
    /// node is a separate argument.
    #[serde(default = "default_separator")]
    separator: String,
    /// The command that starts the client program, which replaces the HTTP requests and SQL
    /// clients. Each client runs its own instance, or one for each node if the command names the
    /// node. Input lines also have the fields of Maelstrom's
    /// `lin-kv` (`type`, `from`, `to`, `msg_id`), and its responses (`read_ok`, `error` with a
    /// `code`) are accepted.
    pub(crate) client: Option<Template<NodeScope>>,
    /// The guarantees that the store claims and is checked against, separated by commas. See
    /// `rashomon list guarantees`. Default: `linearizable`.
    #[serde(default = "Guarantees::linearizable")]
    pub(crate) guarantees: Guarantees,
    /// How the store orders the writes to a key: `perfect` (in real time), `hybrid` (by hybrid logical
    /// or Lamport clocks), `unknown`, or by clocks with a maximum skew such as `50ms`. Without it, a
    /// violation that needs perfect clocks is undecided.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    clocks: Option<Spanned<String>>,
    /// Whether the file or the command line states the clocks, which `guarantees` then have.
    #[serde(skip)]
    pub(crate) states_clocks: bool,
    /// A request that returns a 2xx status once a node is ready. Default: a node is ready when it
    /// accepts connections.
    pub(crate) ready: Option<RequestLine<MemberScope>>,
    /// Steps to run once all nodes are ready. Each is retried until it succeeds, for up to 60 s.
    #[serde(default)]
    pub(crate) setup: Vec<Step>,
    /// Steps that change the membership or the leader. `{nodes}` lists the members after the
    /// change. Requests go to the leader, or to any member if there is none. Failed steps are
    /// retried for six seconds. Unsupported with `nodes` or `roles`.
    #[serde(default)]
    pub(crate) members: MembershipChangeSteps,
    /// Administrative actions, by name (lower-case letters, digits and hyphens). The steps have no
    /// `for`, and apply to the node that the schedule names. They run once, in order, until one
    /// fails, for at most 10 s in total.
    #[serde(default)]
    pub(crate) admin: BTreeMap<String, Vec<Step>>,
    /// Time after which an unreachable leader has certainly been replaced, in milliseconds.
    /// Random faults wait up to twice as long for a failover, and without this field up to a minute.
    /// `rashomon hunt` scales the timing of its faults by it, and without it by 3000.
    pub(crate) election_time_ms: Option<u32>,
    /// Whether the store claims that any majority of its nodes accepts writes while the others are down
    /// or cut off. With `false`, no majority has to. Without the field, a majority that did so earlier in
    /// the run and stops makes the verdict UNKNOWN.
    pub(crate) survives_minority: Option<bool>,
    /// Time in which the store claims to recover once all faults are healed, in milliseconds. It is the
    /// default of `--recovery-timeout`. Without either, replicas of an eventually consistent store that
    /// still differ after 30 s make the verdict UNKNOWN.
    pub(crate) recovery_timeout_ms: Option<NonZeroU32>,
    /// Headers of every HTTP request. A request with a body also gets `Content-Type:
    /// application/json`.
    #[serde(default)]
    pub(crate) headers: BTreeMap<String, String>,
    /// Whether a write that is retried with the same `{id}` takes effect at most once. If true, an
    /// indeterminate write is resent with the same `{id}` and `{version}`. If the retry fails, the
    /// write stays indeterminate. For external nodes, `{id}` and `msg_id` start at a random number
    /// below 2^30, so that runs do not share IDs. Default: false.
    #[serde(default)]
    pub(crate) retries_safe: bool,
    /// Responses, to any operation, which mean that it definitely failed. A response that no
    /// condition matches is indeterminate, unless it is a success or a redirect.
    #[serde(default)]
    pub(crate) fail: Vec<Condition>,
    /// Responses which mean that the operation failed at this node and should be retried at
    /// another.
    #[serde(default)]
    pub(crate) elsewhere: Vec<Condition>,
    /// Responses, to any operation, which are indeterminate even if another condition matches, such
    /// as an error message with status 200.
    #[serde(default)]
    pub(crate) info: Vec<Condition>,
    /// Regular expressions for lines of a node's standard output and error. A match is a violation,
    /// reported once per node and pattern. Lines written while a node is being stopped are not
    /// searched. Unsupported with `nodes`.
    #[serde(default)]
    pub(crate) log_patterns: Vec<Pattern>,
    /// Exits that are not reported as crashes. If `start` exits while the node's port stays open,
    /// the node has crashed only when the port closes. An external node has crashed if a request
    /// fails and its port then refuses three connections in a row; only `during` applies to such
    /// nodes. An exit that reports a `full-disk`, `low-memory` or `damaged-files` fault, and any
    /// exit during `membership`, is expected, unless an entry names that fault in `during`.
    #[serde(default)]
    pub(crate) expected_exits: Vec<ExpectedExit>,
    /// The query that determines whether a node is the leader. Default: the store has no leader.
    pub(crate) leader: Option<Leader>,
    /// The HTTP request for the `read` and `get` operations.
    read: Option<Request>,
    /// The HTTP request for the `write` operation.
    write: Option<Request>,
    /// The HTTP request that deletes a key. Default: `[write]` with the value `null`.
    delete: Option<Request>,
    /// The HTTP request for the `cas` (compare-and-set) operation. Without it, clients only read and
    /// write.
    pub(crate) cas: Option<Request>,
    /// The HTTP request for the `append` operation.
    append: Option<Request>,
    /// The HTTP request for the `add` operation.
    add: Option<Request>,
    /// The HTTP request for the `increment` operation.
    increment: Option<Request>,
    /// The HTTP request for the `txn` operation. `{value}` is the list of the transaction's steps,
    /// and the response repeats them with the values that were read.
    txn: Option<Request>,
}

/// The isolation level that SQL clients request.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    #[default]
    Serializable,
}

impl Isolation {
    pub(crate) fn sql(self) -> &'static str {
        ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"][self as usize]
    }
}

/// The `[members]` table: the steps that add a member, remove a member or transfer leadership.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "MemberSteps"))]
#[serde(deny_unknown_fields)]
pub(crate) struct MembershipChangeSteps {
    /// Steps that add the node `{node}` to the cluster. Requires `remove`.
    #[serde(default)]
    pub(crate) add: Vec<Step>,
    /// Steps that remove the node `{node}` from the cluster. Requires `add`.
    #[serde(default)]
    pub(crate) remove: Vec<Step>,
    /// Steps that transfer leadership to the node `{node}`.
    #[serde(default)]
    pub(crate) lead: Vec<Step>,
}

impl MembershipChangeSteps {
    pub(crate) fn steps(&self) -> impl Iterator<Item = &Step> {
        [&self.add, &self.remove, &self.lead].into_iter().flatten()
    }
}

/// One step of the setup, a membership change or an administrative action: an HTTP request, a
/// command or an SQL statement.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Step {
    /// The method and target of an HTTP request, as in `POST /init`. A step has exactly one of
    /// `request`, `run` and `sql`.
    pub(crate) request: Option<RequestLine<NodeScope>>,
    /// The body of `request`.
    pub(crate) body: Option<Template<NodeScope>>,
    /// A shell command, which succeeds if it exits with status 0.
    pub(crate) run: Option<Template<NodeScope>>,
    /// An SQL statement. Requires the top-level `sql`.
    pub(crate) sql: Option<Template<NodeScope>>,
    /// Responses to `request` which mean success. If empty, any 2xx status does.
    #[serde(default)]
    pub(crate) ok: Vec<Condition>,
    /// The nodes for which a step of `setup` runs, each with its own placeholder values. They are
    /// chosen from the role's nodes or, at the top level, from the nodes that serve clients.
    /// Default: `first`.
    #[serde(default, rename = "for")]
    pub(crate) nodes: NodeSelector,
    /// Whether the request or statement is sent to the first node instead of the node that the step
    /// runs for. In `[members]`, this is the first member. Default: false.
    #[serde(default)]
    pub(crate) at_first: bool,
}

/// The nodes that a step runs for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum NodeSelector {
    /// Only the first node, which is `n1` in a file without roles.
    #[default]
    First,
    /// All nodes except the first.
    Others,
    /// All nodes.
    All,
}

/// Whether `name` is a valid name for an action, role, workload or fault.
pub(crate) fn is_valid_name(name: &str) -> bool {
    name.starts_with(|it: char| it.is_ascii_lowercase())
        && name.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-')
}

fn default_member() -> Template<MemberScope> {
    Template::parse("{address}").expect("the placeholder is valid")
}

fn default_separator() -> String {
    ",".into()
}

impl File {
    pub(crate) fn steps(&self) -> impl Iterator<Item = &Step> {
        let from_roles = self
            .written_roles()
            .flat_map(|role| role.setup.iter().chain(role.after_restart.iter().flatten()));
        let top_level = self.setup.iter().chain(&self.after_restart).chain(self.members.steps());
        top_level.chain(self.admin.values().flatten()).chain(from_roles)
    }

    /// Whether Rashomon starts the nodes, instead of connecting to nodes that are already running.
    pub(crate) fn starts_nodes(&self) -> bool {
        let runs_image = self.image.is_some() && self.nodes.is_empty();
        self.start.is_some() || !self.roles.is_empty() || self.compose.is_some() || runs_image
    }

    /// Whether the started nodes that have no image are confined.
    pub(crate) fn confines(&self) -> bool {
        self.starts_nodes() && self.confine != Some(false)
    }

    /// Returns the templates of the shell commands that start nodes and clients, run steps, inject
    /// or heal custom faults, and print the version.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &Template<NodeScope>> {
        let from_roles = self.written_roles().flat_map(|role| role.init.iter().chain(&role.start));
        let faults = self.custom_faults.values().flat_map(|it| [&it.inject, &it.heal]);
        let top_level = self.init.iter().chain(&self.start).chain(from_roles).chain(&self.client);
        top_level.chain(self.steps().flat_map(|step| &step.run)).chain(faults).chain(&self.version)
    }

    /// Returns the text of every command in [`Self::commands`], and of the commands for workload
    /// generators, models and `[leader]`.
    pub(crate) fn command_texts(&self) -> Vec<String> {
        let leader = self.leader.iter().flat_map(|it| &it.run).map(Template::text);
        let programs = self.workloads.values().flat_map(|it| it.get_ref().commands()).cloned();
        self.commands().map(Template::text).chain(leader).chain(programs).collect()
    }

    /// Returns the log patterns and expected exits with which the nodes are monitored.
    pub(crate) fn monitoring_rules(&self) -> Rules {
        Rules {
            log_patterns: self.log_patterns.clone(),
            expected_exits: self.expected_exits.clone(),
            may_detach: true,
            has_store_file: true,
            has_raft_terms: self.leader.as_ref().is_some_and(|leader| leader.raft),
        }
    }

    pub(crate) fn list_format(&self) -> ListFormat {
        let numbers = |nodes: Vec<Node>| Vec::from_iter(nodes.into_iter().map(|node| node.0));
        let groups = self.topology.groups().into_iter().map(|(first, nodes)| {
            let member = first.member.as_ref().unwrap_or(&self.member);
            (first.group.clone(), numbers(nodes), member.clone())
        });
        // For a service, `{nodes}` lists all services that serve clients.
        let serving = self.topology.select(|node| node.is_service && node.serves_clients);
        let clients = (!serving.is_empty())
            .then(|| (String::new(), numbers(Vec::from_iter(serving)), self.member.clone()));
        let roles = clients.into_iter().chain(groups).collect();
        ListFormat {
            member: self.member.clone(),
            separator: self.separator.clone(),
            roles,
            run: None,
            tls: self.tls.clone(),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Parses `text` as a store file, and panics if it is invalid.
    pub(crate) fn file(text: &str) -> File {
        File::parse(text, &[]).unwrap_or_else(|error| panic!("{text}: {error:?}"))
    }
}
