//! The plan of a run, with every choice resolved so that the run can be inspected and repeated.

mod capabilities;
mod file;
pub(crate) mod models;
mod request;
mod roles;
#[doc(hidden)]
pub mod streams;
mod targets;

use std::time::Duration;

use rashomon_checker::model::Model;
use rashomon_nemesis::FaultPlan;
use serde::{Deserialize, Serialize};

use crate::guarantees::Guarantees;
use crate::judge::ByKey;
use crate::run::run_dir::RunDir;
use crate::subject::Subject;
use crate::system::Profile;
use crate::text::shell::quote;
use crate::workload::script::Script;
use crate::workload::{Reads, WorkloadName};

#[doc(hidden)]
pub use capabilities::{Capabilities, Hosting, MissingOperation};
pub use file::{Claims, PlanFile, PlanFileError};
pub use models::ConsistencyModel;
pub use request::{
    Nemesis, Request, check_bug, check_directives, check_schedule, checked_timeout_ms, profile,
    random_seed, workload,
};
pub use roles::{expand_roles, names_roles};

/// The fully resolved configuration of a run, saved as `plan.toml` in the run directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Plan {
    /// The [version](crate::version::current) of Rashomon that made the plan.
    pub version: String,
    /// The system under test with its settings, as in `eventual:r=2,w=2`.
    pub store: String,
    /// The planted bug, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// The guarantees to check.
    pub guarantees: Guarantees,
    /// Whether `guarantees` came from `--expect` rather than from the system's own claims.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expected: bool,
    /// Number of nodes.
    pub nodes: u16,
    /// The workload that the clients run.
    pub workload: WorkloadName,
    /// Number of concurrent clients.
    pub concurrency: u16,
    /// Total operations per second over all clients.
    pub rate: f64,
    /// Duration of the workload, in seconds.
    pub time_limit_s: f64,
    /// Client timeout for one operation, in milliseconds.
    pub operation_timeout_ms: u64,
    /// Whether clients switch to another node for each operation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub roam: bool,
    /// Whether link faults also affect clients. If so, a client can reach only the nodes that its
    /// assigned node can reach.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client_links: bool,
    /// Whether each node writes a trace of its internal events.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trace_nodes: bool,
    /// Memory limit for the nodes and the test together, in MiB. Defaults to 8192
    /// ([`Plan::MEMORY_LIMIT_MIB`]).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_limit_mib: Option<u32>,
    /// Seed for the operations and for the nodes' random choices.
    pub seed: u64,
    /// A fixed script of operations with their clients and times. Without one, each idle client
    /// takes the workload's next operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations: Option<Script>,
    /// The faults to inject, and their times.
    pub faults: FaultPlan,
}

/// Splits a store string such as `store.toml:@name=orders` into the part that the user gave and the
/// store's name. Returns `None` unless the string refers to a store file and ends with such a name.
pub(crate) fn split_store_name(store: &str) -> Option<(&str, &str)> {
    let is_file = store.split(':').any(crate::text::text_file::is_toml);
    let (store, name) = store.rsplit_once(Plan::NAME_SETTING)?;
    let store = store.strip_suffix([':', ','])?;
    (is_file && RunDir::file_name(name) == name).then_some((store, name))
}

/// Returns the store string as the user gave it, without any `@name=` suffix, for use in commands
/// and messages.
#[doc(hidden)]
pub fn as_given(store: &str) -> &str {
    split_store_name(store).map_or(store, |(store, _)| store)
}

impl Plan {
    /// Default operation timeout, in milliseconds. It is longer than an election, so that most
    /// operations survive one, and much shorter than a partition.
    pub const OPERATION_TIMEOUT_MS: u64 = 1_000;

    /// Returns the timeout of a final read. A short client timeout makes operations indeterminate,
    /// but must not keep a healthy store from returning all of its data.
    #[doc(hidden)]
    pub fn final_read_timeout(&self) -> Duration {
        Duration::from_millis(self.operation_timeout_ms.max(Plan::OPERATION_TIMEOUT_MS))
    }

    /// Prefix of the setting that is appended to a store string to record the name declared in a
    /// store file.
    pub const NAME_SETTING: &'static str = "@name=";

    /// Default memory limit of a live run, in MiB.
    pub const MEMORY_LIMIT_MIB: u32 = 8_192;

    /// Creates a plan with default settings, the first workload that the system supports, and every
    /// kind of fault that it supports.
    pub fn new(profile: Profile, nodes: u16, seed: u64, time: Duration) -> Self {
        let workload = profile.workload(None).unwrap_or_default();
        let Profile { name, guarantees, faults: kinds, .. } = profile;
        Plan {
            version: crate::run_files::version::current().into(),
            store: name,
            bug: None,
            guarantees,
            expected: false,
            nodes,
            workload,
            concurrency: 10,
            rate: 200.0,
            time_limit_s: time.as_secs_f64(),
            operation_timeout_ms: Plan::OPERATION_TIMEOUT_MS,
            roam: false,
            client_links: false,
            trace_nodes: false,
            memory_limit_mib: None,
            seed,
            operations: None,
            faults: FaultPlan::Drawn { kinds, swarm: false, seed, time, nodes },
        }
    }

    /// Returns whether the run has enough operations (a million) for its history to be compressed.
    pub fn is_long(&self) -> bool {
        self.rate * self.time_limit_s >= 1e6
    }

    /// Returns the workload's model if the history can be checked incrementally, without keeping it
    /// in memory.
    pub fn online_model(&self) -> Option<Model> {
        let has_keys = matches!(self.workload.reads, Reads::Each(_));
        let Ok(Subject::Object(model)) = self.workload.model.parse() else { return None };
        (has_keys && ByKey::supports(&model, &self.guarantees)).then_some(model)
    }

    /// Returns the store's title for reports: `orders (store.toml:w=1)` for a store file named
    /// `orders`.
    pub fn store_title(&self) -> String {
        split_store_name(&self.store)
            .map_or(self.store.clone(), |(store, name)| format!("{name} ({store})"))
    }

    /// Returns the name that a store file declares, if it does, followed by the user's settings.
    pub(crate) fn store_label(&self) -> Option<String> {
        let (store, name) = split_store_name(&self.store)?;
        let path_end = store.to_ascii_lowercase().find(".toml:");
        Some(name.to_owned() + path_end.map_or("", |end| &store[end + ".toml".len()..]))
    }

    /// Returns the duration of the workload.
    pub fn time_limit(&self) -> Duration {
        Duration::from_secs_f64(self.time_limit_s)
    }

    /// Returns the command that repeats this run. The repeated run has the same operations, faults
    /// and fault times, but real processes will not behave identically.
    pub fn command(&self) -> String {
        let mut command = format!(
            "rashomon test --store {} --workload {} {} --nodes {} --concurrency {} --rate {} \
             --time-limit {}s --seed {}",
            quote(as_given(&self.store)),
            quote(self.workload),
            self.faults.arguments(),
            self.nodes,
            self.concurrency,
            self.rate,
            self.time_limit_s,
            self.seed,
        );
        if let Some(bug) = &self.bug {
            command += &format!(" --bug {bug}");
        }
        if let Some(limit) = self.memory_limit_mib {
            command += &format!(" --memory-limit {limit}");
        }
        let has_commands = self.workload.commands().is_some();
        let has_timeout = self.operation_timeout_ms != Plan::OPERATION_TIMEOUT_MS || has_commands;
        let flags = ClientFlags {
            operation_timeout: has_timeout
                .then(|| Duration::from_millis(self.operation_timeout_ms)),
            expect: self.expected.then(|| self.guarantees.clone()),
            client_links: self.client_links,
            roam: self.roam,
        };
        command + &flags.arguments() + if self.trace_nodes { " --trace-nodes" } else { "" }
    }
}

/// How the clients behave and what they expect, as in the fields of [`Request`] with these names.
#[derive(Clone, Debug, Default, PartialEq)]
#[doc(hidden)]
pub struct ClientFlags {
    pub operation_timeout: Option<Duration>,
    pub expect: Option<Guarantees>,
    pub client_links: bool,
    pub roam: bool,
}

impl ClientFlags {
    /// Returns the command-line options, each after a space.
    pub fn arguments(&self) -> String {
        let options = [
            self.operation_timeout
                .map(|time| format!(" --operation-timeout {}ms", time.as_millis())),
            self.expect.as_ref().map(|guarantees| format!(" --expect '{guarantees}'")),
            self.client_links.then(|| " --client-links".into()),
            self.roam.then(|| " --roam".into()),
        ];
        options.into_iter().flatten().collect()
    }
}
