//! Validates a store file (the TOML description of a system under test) after it has been parsed.
//! Each error explains what to write instead.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::ptr;

use rashomon_harness::internal::run_files::inputs::is_saved_copy;
use rashomon_harness::run::run_dir::RunDir;

use super::file::request::Request;
use super::file::{File, FileError, NodeSelector, Step, is_valid_name};
use super::roles::{NODES_MAX, parse_mount};
use super::template::Template;
use super::{environment, settings};
use crate::cluster::monitor::rules::ExpectedExit;
use crate::store_file::containers::compose::MountSource;
use crate::store_file::containers::services::ServiceSelection;
use crate::store_file::nodes::external::faults::FaultCommands;
use crate::store_file::nodes::server_command::exec_server;

const NAME_CHARACTERS: &str = "lower-case letters, digits and hyphens";

fn is_valid_private_directory(path: &Path) -> bool {
    path.file_name().is_some() && !path.starts_with("~") && !path.to_string_lossy().contains('{')
}

/// Counts how many of `request`, `run` and `sql` a step sets.
fn action_count(step: &Step) -> usize {
    usize::from(step.request.is_some())
        + usize::from(step.run.is_some())
        + usize::from(step.sql.is_some())
}

/// A mistake in a store file that is found after parsing, when the positions of its keys are gone.
#[derive(Debug)]
pub(crate) struct Mistake {
    /// The key, `[table]`, `{placeholder}` or role that the mistake is about, if the file has one.
    subject: Option<String>,
    message: String,
}

impl From<String> for Mistake {
    fn from(message: String) -> Self {
        Mistake { subject: None, message }
    }
}

impl Mistake {
    pub(crate) fn about(subject: &str, message: impl Into<String>) -> Self {
        Mistake { subject: Some(subject.to_owned()), message: message.into() }
    }

    /// Returns the mistake whose message is `subject` in backquotes, followed by `predicate`.
    pub(crate) fn that(subject: &str, predicate: &str) -> Self {
        Mistake::about(subject, format!("`{subject}` {predicate}"))
    }

    /// Returns the error, at the first line of the file's `text` that uses the subject.
    pub(crate) fn locate(self, text: &str) -> FileError {
        let Some(subject) = &self.subject else { return self.message.into() };
        let uses_subject = |line: &str| {
            if subject.starts_with(['{', '[']) {
                return line.contains(subject);
            }
            let value = line.trim_start().strip_prefix(subject);
            value.is_some_and(|value| value.trim_start().starts_with('='))
                || line.contains(&format!("{{role:{subject}"))
                || line.contains(&format!("role = \"{subject}\""))
        };
        let mut offset = 0;
        for line in text.split_inclusive('\n') {
            if uses_subject(line) {
                return FileError::at(offset, text, self.message);
            }
            offset += line.len();
        }
        self.message.into()
    }
}

/// Returns `path` with the first line of its `text` that sets `key`, if there is one.
pub(crate) fn place_of(key: &str, path: &Path, text: &str) -> String {
    let sets_key = |line: &str| line.split('=').next().map(str::trim) == Some(key);
    let line = text.lines().position(sets_key).map(|index| format!(":{}", index + 1));
    format!("{}{}", path.display(), line.unwrap_or_default())
}

impl File {
    /// Checks that the entries of `files` exist next to the store file at `path`, which contains
    /// `text`. A stored run is exempt, because it lacks the files that it did not save.
    pub(crate) fn check_files(&self, path: &Path, text: &str) -> Result<(), FileError> {
        if !is_saved_copy(path) {
            self.check_tls_files(path.parent().unwrap_or(path), text)?;
        }
        let missing = self.files.iter().find(|it| !path.with_file_name(it).exists());
        let Some(missing) = missing.filter(|_| !is_saved_copy(path)) else { return Ok(()) };
        let message = format!(
            "`files` lists {}, which does not exist: give a path relative to the store file, or \
             remove the entry",
            missing.display()
        );
        Err(Mistake::about("files", message).locate(text))
    }

    /// Returns the file, which was parsed from `text`, with the services of its Compose file, and
    /// checks the files that its nodes mount. Both are relative to `directory`.
    pub(crate) fn with_services(
        mut self,
        directory: &Path,
        given: &[(String, String)],
        text: &str,
    ) -> Result<Self, FileError> {
        let defaults =
            self.settings.iter().map(|(name, value)| (name.clone(), settings::text_of(value)));
        let given = given.iter().filter(|it| self.settings.contains_key(&it.0)).cloned();
        let variables = Vec::from_iter(BTreeMap::from_iter(defaults.chain(given)));
        let used = variables.into_iter().filter(|_| self.compose.is_some());
        let expanded = used.map(|(name, value)| Ok((name, environment::expand(&value, text)?)));
        let variables = expanded.collect::<Result<Vec<_>, String>>()?;
        let checked = self
            .add_services(directory, &variables)
            .and_then(|()| Ok(self.hide_compose_secrets(text)?))
            .and_then(|()| self.check_node_settings());
        checked.map_err(|mistake| mistake.locate(text))?;
        if let Some(missing) = self.mounted_files(directory).iter().find(|it| !it.exists()) {
            let message = format!(
                "`mounts` lists {}, which does not exist: give a path relative to the store file",
                missing.display()
            );
            return Err(Mistake::about("mounts", message).locate(text));
        }
        Ok(self)
    }

    /// Returns the sources of the entries of `mounts` that have no placeholders.
    pub(crate) fn mounted_files(&self, directory: &Path) -> Vec<PathBuf> {
        let texts = self.topology.descriptions().flat_map(|node| &node.mounts).map(Template::text);
        let mounts =
            texts.filter(|it| !it.contains('{')).filter_map(|it| parse_mount(&it, directory).ok());
        mounts
            .filter_map(
                |it| if let MountSource::Bind(path) = it.source { Some(path) } else { None },
            )
            .collect()
    }

    /// Checks the keys that describe a container.
    fn check_containers(&self) -> Result<(), Mistake> {
        let has_env = !self.env.is_empty() || self.written_roles().any(|role| !role.env.is_empty());
        if self.compose.is_none() && self.services != ServiceSelection::default() {
            return Err(Mistake::that(
                "[services]",
                "needs a Compose file, as in `compose = \"compose.yaml\"`",
            ));
        }
        if self.compose.is_some() {
            let keys = [
                ("start", self.start.is_some()),
                ("[[roles]]", !self.roles.is_empty()),
                ("image", self.image.is_some()),
                ("init", self.init.is_some()),
                ("command", self.command.is_some()),
                ("env", has_env),
                ("mounts", !self.mounts.is_empty()),
                ("user", self.user.is_some()),
                ("run_as_root", self.run_as_root.is_some()),
                ("[members]", self.members.steps().next().is_some()),
            ];
            let key = keys.into_iter().find(|it| it.1);
            return key.map_or(Ok(()), |(key, _)| {
                Err(Mistake::that(
                    key,
                    "cannot be used with `compose`, whose file describes the nodes: remove it",
                ))
            });
        }
        for node in self.topology.descriptions() {
            node.mounts
                .iter()
                .try_for_each(|mount| parse_mount(&mount.text(), Path::new("")).map(drop))
                .map_err(|why| Mistake::about("mounts", why))?;
            let mistake = match (&node.start, &node.image) {
                (None, None) if !self.roles.is_empty() => {
                    Mistake::about("[[roles]]", "each of `[[roles]]` needs a `start` or an `image`")
                }
                (None, None) if has_env => Mistake::that(
                    "env",
                    "applies only to nodes that Rashomon starts: remove it when using `nodes`",
                ),
                (None, Some(_)) if node.init.is_some() => Mistake::that("init", "needs `start`"),
                (Some(_), _) | (_, None) if node.command.is_some() => Mistake::that(
                    "command",
                    "gives the arguments of an image's entry point: it needs `image`, and excludes `start`",
                ),
                (_, None) if node.container.user.is_some() => {
                    Mistake::that("user", "needs `image`; without one, use `run_as_root = false`")
                }
                _ if node.container.user.is_some() && !node.run_as_root => Mistake::that(
                    "user",
                    "and `run_as_root = false` are mutually exclusive: remove one",
                ),
                (_, None) if !node.mounts.is_empty() && !self.confines() => {
                    Mistake::that("mounts", "needs confined nodes: remove `confine = false`")
                }
                _ => continue,
            };
            return Err(mistake);
        }
        Ok(())
    }

    /// Validates the file, which was parsed from `text`.
    pub(crate) fn check(&self, text: &str) -> Result<(), FileError> {
        let missing_heal = self.faults.missing_heal_command();
        let message = match (self.starts_nodes(), self.nodes.is_empty()) {
            (false, true) => {
                "give the command that starts a node, as in `start = \"./store {address} {peers}\"`, \
                 or list nodes that are already running, as in `nodes = [\"127.0.0.1:7001\"]`"
            }
            (true, false) if self.compose.is_some() => {
                "`compose` and `nodes` are mutually exclusive: remove one"
            }
            (true, false) => "`start` and `nodes` are mutually exclusive: remove one",
            (true, true) if self.faults != FaultCommands::default() => {
                "`[faults]` is only for nodes that are already running: remove it when using `start`"
            }
            _ if !self.is_confined() && !self.private_directories.is_empty() => {
                "`private_directories` needs started nodes that are confined: remove it, or `confine = false`"
            }
            _ if self.private_directories.iter().any(|path| !is_valid_private_directory(path)) => {
                "`private_directories` takes plain paths such as \"/var/lib/store\" or \"logs\", without `~` or \
                 placeholders. It cannot include `/` or the store file's directory, where nodes can \
                 already create files"
            }
            (true, _) if self.disposable => {
                "`disposable` applies only to nodes that are already running: remove it"
            }
            (false, _) if self.confine == Some(true) => {
                "`confine` applies only to nodes that are started by `start`: remove it when using `nodes`"
            }
            _ if missing_heal.is_some() => missing_heal.unwrap_or_default(),
            _ if self.steps().any(|step| action_count(step) != 1) => {
                "a step of `setup`, `[admin]` or `[members]` needs exactly one of `request`, `run` and `sql`"
            }
            _ if self
                .admin
                .iter()
                .any(|(name, steps)| !is_valid_name(name) || steps.is_empty()) =>
            {
                "each action of `[admin]` needs a name of lower-case letters, digits and hyphens, and a step, as \
                 in `compact = [{ request = \"POST /compact\" }]`"
            }
            _ if self.admin.values().flatten().any(|step| step.nodes != NodeSelector::First) => {
                "an `[admin]` step always runs on the node that the fault schedule selects: remove `for`"
            }
            (false, _) if self.members.steps().next().is_some() => {
                "`[members]` applies only to nodes that are started by `start`: remove it when using `nodes`"
            }
            _ if self.members.add.is_empty() != self.members.remove.is_empty() => {
                "`[members]` needs both `add` and `remove`, or neither"
            }
            _ if !self.expected_exits.iter().all(ExpectedExit::is_valid) => {
                "each of `expected_exits` needs `status`, `signal`, `during` or `log`, and cannot have \
                 both `status` and `signal`"
            }
            (false, _) if !self.log_patterns.is_empty() => {
                "`log_patterns` applies only to nodes that are started by `start`: remove it when using `nodes`"
            }
            (false, _)
                if self.expected_exits.iter().any(ExpectedExit::needs_exit_status_or_log) =>
            {
                "for nodes that are already running, an entry of `expected_exits` may contain only the key `during`"
            }
            _ if self.has_mismatch_outside_cas() => {
                "only `[cas]` can have `mismatch`; list the rejections of other requests in `fail`"
            }
            _ if self.uses_version_without_source() => {
                "a write uses `{version}`, so `[read]` must say where the version is in the response, as in \
                 `version = \"/version\"`"
            }
            _ if self.retries_without_request_id() => {
                "with `retries_safe` the store must be able to deduplicate writes: put `{id}` into \
                 every write request"
            }
            _ => {
                self.check_node_settings()
                    .and_then(|()| self.check_client_settings())
                    .map_err(|mistake| mistake.locate(text))?;
                return self.check_placeholders(text);
            }
        };
        Err(message.to_owned().into())
    }

    fn has_mismatch_outside_cas(&self) -> bool {
        let is_cas = |request: &Request| self.cas.as_ref().is_some_and(|cas| ptr::eq(cas, request));
        let mut requests = self.write_requests().chain(self.read_request());
        requests.any(|request| !request.mismatch.is_empty() && !is_cas(request))
    }

    fn uses_version_without_source(&self) -> bool {
        let read_has_version = self.read_request().is_some_and(|read| read.version.is_some());
        !read_has_version
            && self.write_requests().any(|request| request.uses_placeholder("version"))
    }

    fn retries_without_request_id(&self) -> bool {
        self.retries_safe
            && self.client.is_none()
            && !self.write_requests().all(|request| request.uses_placeholder("id"))
    }

    /// Whether all nodes run in a file system sandbox, as they do by default, and always with a
    /// container image.
    fn is_confined(&self) -> bool {
        let has_images =
            !self.roles.is_empty() && self.written_roles().all(|role| role.image.is_some());
        self.confines() || self.image.is_some() || has_images || self.compose.is_some()
    }

    fn check_node_settings(&self) -> Result<(), Mistake> {
        if self.port.of_each().is_some() && (!self.starts_nodes() || self.compose.is_some()) {
            return Err(Mistake::that(
                "port",
                "can differ between nodes only if `start` starts them",
            ));
        }
        self.check_count()?;
        self.check_containers()?;
        let lacks_services = self.compose.is_some() && self.project.is_none();
        let groups = self.topology.groups().into_iter().map(|(first, _)| &*first.group);
        let known = match self.roles.is_empty() {
            true => Vec::from_iter(groups),
            false => self.written_roles().map(|role| &*role.name).collect(),
        };
        let has_role = |name: &str| lacks_services || known.contains(&name);
        let leader_role = self.leader.as_ref().and_then(|leader| leader.role.as_deref());
        let bodies = self.steps().flat_map(|it| {
            it.body.iter().chain(&it.sql).chain(it.request.as_ref().map(|it| &it.target))
        });
        let listed =
            self.commands().chain(bodies).flat_map(Template::roles).filter(|_| !known.is_empty());
        if let Some(name) = listed.chain(leader_role).find(|name| !has_role(name)) {
            return Err(Mistake::about(
                name,
                format!("unknown role `{name}`; `[[roles]]` has: {}", known.join(", ")),
            ));
        }
        let needs_start = self.init.is_some()
            || self.image.is_some()
            || self.run_as_root.is_some()
            || self.host_names
            || !self.after_restart.is_empty();
        let after_restart =
            self.written_roles().flat_map(|role| role.after_restart.iter().flatten());
        let leader_command = self.leader.iter().flat_map(|it| &it.run);
        let members = self.written_roles().flat_map(|role| &role.member).chain([&self.member]);
        let variables =
            self.written_roles().flat_map(|role| role.env.values()).chain(self.env.values());
        let mut containers = self
            .topology
            .descriptions()
            .flat_map(|node| node.command.iter().flatten().chain(&node.mounts))
            .chain(variables);
        let uses_hostname =
            self.commands().chain(leader_command).any(|it| it.uses_placeholder("hostname"))
                || containers.any(|it| it.uses_placeholder("hostname"))
                || members.chain(&self.sql).any(|it| it.uses_placeholder("hostname"));
        let mut starts = self.written_roles().flat_map(|role| &role.start).chain(&self.start);
        Err(match () {
            () if starts.any(|start| exec_server(&start.text()).is_none()) => Mistake::that(
                "start",
                "ends in a compound command: write `exec` before the server, so that faults reach it",
            ),
            () if self
                .name
                .as_ref()
                .is_some_and(|it| it.is_empty() || RunDir::file_name(it) != *it) =>
            {
                Mistake::that(
                    "name",
                    "may contain only letters, digits, hyphens, underscores and dots",
                )
            }
            () if needs_start && !self.starts_nodes() => Mistake::about(
                "init",
                "`init`, `image`, `run_as_root`, `host_names` and `after_restart` apply only to nodes that are started by `start`",
            ),
            () if self.start.is_some() && !self.roles.is_empty() => Mistake::about(
                "[[roles]]",
                "with `[[roles]]`, each role has its own `start`: remove the top-level `start`",
            ),
            () if !self.roles.is_empty() && self.members.steps().next().is_some() => {
                Mistake::that("[members]", "cannot be used with `[[roles]]`")
            }
            () if self.topology.running().count() > NODES_MAX => {
                format!("the roles may have at most {NODES_MAX} nodes in total").into()
            }
            () if self.host_names && !self.is_confined() => Mistake::that(
                "host_names",
                "needs started nodes that are confined: remove it, or `confine = false`",
            ),
            () if uses_hostname && !self.host_names && self.compose.is_none() => {
                Mistake::that("{hostname}", "needs `host_names = true`")
            }
            () if self.members.steps().any(|step| step.nodes != NodeSelector::First) => {
                Mistake::about(
                    "[members]",
                    "a step of `[members]` always runs for the node that joins, leaves or takes over: remove `for`",
                )
            }
            () if after_restart
                .chain(&self.after_restart)
                .any(|step| step.nodes != NodeSelector::First) =>
            {
                Mistake::about(
                    "after_restart",
                    "an `after_restart` step always runs on the restarted node: remove `for`",
                )
            }
            () if !self.custom_faults.keys().all(|name| is_valid_name(name)) => {
                format!("the name of a custom fault may contain only {NAME_CHARACTERS}").into()
            }
            () => return Ok(()),
        })
    }

    fn check_client_settings(&self) -> Result<(), Mistake> {
        let leader = self.leader.as_ref();
        let uses_sql = self.isolation.is_some()
            || leader.is_some_and(|it| it.sql.is_some())
            || self.steps().any(|it| it.sql.is_some());
        let url = self.sql.as_ref().map(Template::text);
        let schemes = ["postgres://", "postgresql://", "mysql://"];
        Err(match &url {
            None if uses_sql => Mistake::that(
                "isolation",
                "and `sql` statements need a URL, as in `sql = \"postgres://postgres@{address}/postgres\"`",
            ),
            Some(url) if !schemes.iter().any(|it| url.starts_with(it)) => {
                Mistake::that("sql", "must begin with postgres:// or mysql://")
            }
            Some(_)
                if self.client.is_none()
                    && (self.read_request().is_some()
                        || self.write_requests().next().is_some()
                        || !self.workloads.is_empty()) =>
            {
                Mistake::about(
                    "sql",
                    "with `sql`, clients run the built-in workloads in SQL: remove the HTTP requests and `[workloads]`, or name a `client` program",
                )
            }
            _ if leader.is_some_and(|it| !it.has_one_query_method()) => {
                Mistake::that("[leader]", "needs one of `request`, `run`, `sql` and `operation`")
            }
            _ if leader.is_some_and(|leader| leader.raft && !leader.has_term()) => Mistake::that(
                "raft",
                "in `[leader]` needs `term`, the location of the term in the response",
            ),
            _ if leader.is_some_and(|it| it.operation.is_some()) && self.client.is_none() => {
                Mistake::that("operation", "in `[leader]` needs a `client` program")
            }
            _ if self.operation_timeout_ms.is_some_and(|it| !(100..=600_000).contains(&it)) => {
                Mistake::that("operation_timeout_ms", "must be from 100 to 600000")
            }
            #[cfg(target_os = "linux")]
            _ => {
                return Ok(self
                    .sql
                    .as_ref()
                    .map_or(Ok(()), crate::store_file::clients::sql::check)?);
            }
            #[cfg(not(target_os = "linux"))]
            _ => return Ok(()),
        })
    }

    /// Validates the roles, operations and workloads. Each error has the number of the offending
    /// line of `text`.
    pub(crate) fn check_tables(&self, text: &str) -> Result<(), FileError> {
        for (index, role) in self.roles.iter().enumerate() {
            let (name, at) = (&role.get_ref().name, |message| {
                Err(FileError::at(role.span().start, text, message))
            });
            if !is_valid_name(name)
                || self.roles[..index].iter().any(|it| it.get_ref().name == *name)
            {
                return at(format!("each role needs a unique `name` of {NAME_CHARACTERS}"));
            }
            if role.get_ref().count() == 0 {
                return at(format!("the `count` of the role {name} must be at least 1"));
            }
            self.check_names_and_faults(role.get_ref()).or_else(at)?;
        }
        for (name, operation) in &self.operations {
            let at = |message| {
                Err(FileError::at(
                    operation.span().start,
                    text,
                    format!("operation {name}: {message}"),
                ))
            };
            if name.is_empty()
                || !name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it))
            {
                return at(
                    "the operation name may contain only letters, digits, hyphens and underscores"
                        .to_owned(),
                );
            }
            if self.request_table_for(name).is_some() {
                return at(format!(
                    "the operation is also defined by the table `[{name}]`: remove one definition"
                ));
            }
        }
        for (name, workload) in &self.workloads {
            let checked = match is_valid_name(name) && name != "all" {
                true => workload.get_ref().check(self),
                false => Err(format!(
                    "the workload name may contain only {NAME_CHARACTERS}, and must not be `all`"
                )),
            };
            checked.map_err(|message| {
                FileError::at(workload.span().start, text, format!("workload {name}: {message}"))
            })?;
        }
        Ok(())
    }
}
