//! The workloads of commands that a store defines: the store file's `commands`, and the test
//! templates in the services of a Compose file. Also the defaults of a store without operations.

use std::collections::BTreeMap;
use std::path::Path;

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::verdict::subject::Subject;
use rashomon_harness::internal::workload::commands::outages::Outages;
use rashomon_harness::internal::workload::commands::template::{
    TestCommand, find_template, read_template,
};
use rashomon_harness::internal::workload::commands::{self, Commands};
use rashomon_harness::plan::WorkloadName;

use crate::store_file::format::file::File;
use crate::store_file::format::template::Template;
use crate::store_file::format::validation::Mistake;

/// The directory of the test templates in a container, as in Antithesis.
pub(crate) const TEMPLATES_DIRECTORY: &str = "/opt/antithesis/test/v1";
/// The name of the workload without commands, in which the nodes drive themselves.
const SELF_DRIVING_WORKLOAD: &str = "assertions";
/// The process of an embedded database's only node. It keeps the node's namespaces alive.
pub(crate) const EMBEDDED_START: &str = "sleep 2000000000";
/// The time scale of a hunt's faults for an embedded database, which has no elections.
const EMBEDDED_ELECTION_TIME_MS: u32 = 1_000;

/// The facts about a store file's commands that its keys do not state.
#[derive(Clone, Debug, Default)]
pub(crate) struct CommandSetup {
    /// Whether there are no nodes, and the commands contain the database.
    pub(crate) is_embedded: bool,
    /// Whether the nodes' port is unknown, so that nothing waits for it to open.
    pub(crate) lacks_port: bool,
    /// Whether the file itself names a guarantee that a power loss must not break.
    pub(crate) claims_durability: bool,
    /// The commands in the Compose file's services, by the name of their template.
    pub(crate) templates: BTreeMap<String, Vec<TestCommand>>,
}

impl File {
    /// Whether the file says how clients talk to the store.
    pub(crate) fn has_operations(&self) -> bool {
        self.client.is_some() || self.sql.is_some() || self.declared_operations().next().is_some()
    }

    /// Sets the defaults that depend on which keys `text`, the file's contents, has.
    pub(crate) fn add_command_defaults(&mut self, text: &str) {
        let keys: toml::Table = toml::from_str(text).unwrap_or_default();
        let is_durable = self.guarantees.linearizable
            || self.guarantees.others.contains(&Guarantee::NoLostWrites);
        self.command_setup.claims_durability = is_durable && keys.contains_key("guarantees");
        if self.has_operations() {
            return;
        }
        if !self.starts_nodes() && self.nodes.is_empty() {
            self.command_setup.is_embedded = true;
            self.start = Template::parse(EMBEDDED_START).ok();
            self.election_time_ms.get_or_insert(EMBEDDED_ELECTION_TIME_MS);
        }
        let names_port = ["port", "ready", "leader"].iter().any(|key| keys.contains_key(*key))
            || self.written_roles().any(|role| role.port.is_some() || role.ready.is_some())
            || ["{address}", "{port}"].iter().any(|placeholder| text.contains(placeholder));
        self.command_setup.lacks_port = self.starts_nodes() && !names_port;
    }

    /// Returns the workloads of commands. The store file's paths are relative to `directory`.
    ///
    /// # Errors
    /// When `commands` is not a test template, or `model` is invalid.
    pub(crate) fn command_workloads(&self, directory: &Path) -> Result<Vec<WorkloadName>, Mistake> {
        Outages::parse(&self.unavailable)
            .map_err(|why| Mistake::about("unavailable", format!("`unavailable`: {why}")))?;
        let model = self.model.as_deref();
        let parsed = model.map(str::parse::<Subject>).transpose();
        parsed.map_err(|error| Mistake::about("model", format!("`model`: {error}")))?;
        let workload = |name: &str, list| Commands::Listed(list).workload(name, model);
        let templates = self.command_setup.templates.iter();
        let mut workloads = Vec::from_iter(templates.map(|(name, it)| workload(name, it.clone())));
        if let Some(path) = &self.commands {
            let path = directory.join(path);
            let own = match find_template(&workloads, &path) {
                Some(in_service) => in_service,
                None => {
                    let list = read_template(&path)
                        .map_err(|why| Mistake::about("commands", format!("`commands`: {why}")))?;
                    workload(commands::WORKLOAD, list)
                }
            };
            return Ok(vec![own]);
        }
        if model.is_some() && workloads.is_empty() {
            return Err(Mistake::that("model", "needs `commands`; for `-- COMMAND`, use --model"));
        }
        let drives_itself =
            self.starts_nodes() && !self.command_setup.is_embedded && !self.has_operations();
        if workloads.is_empty() && drives_itself {
            workloads.push(workload(SELF_DRIVING_WORKLOAD, Vec::new()));
        }
        Ok(workloads)
    }
}
