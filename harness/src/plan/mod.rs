//! The plan of a run, with every choice resolved so that the run can be inspected and repeated.

pub(crate) mod client_flags;
pub(crate) mod file;
mod location;
pub(crate) mod models;
pub(crate) mod profile;

use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rashomon_checker::consistency::Clocks;
use rashomon_checker::internal::common::text::{quote, quote_path};
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::verdict::stream::by_key::ByKey;
use rashomon_checker::verdict::Guarantees;
use rashomon_checker::verdict::subject::Subject;
use rashomon_nemesis::FaultPlan;
use serde::{Deserialize, Serialize};

use self::client_flags::ClientFlags;
use crate::directory::run_dir::RunDir;
use crate::directory::store_name::{as_given, split_store_name};
use crate::plan::profile::Profile;
use crate::workload::Reads;
use crate::workload::script::Script;

pub use crate::workload::name::WorkloadName;

/// The fully resolved configuration of a run, saved as `plan.toml` in the run directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Plan {
    /// The [version](crate::run_files::version::current) of Rashomon that made the plan.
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
    /// (`Plan::MEMORY_LIMIT_MIB`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_limit_mib: Option<u32>,
    /// Time allowed for the store to recover after all faults are healed, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_timeout_ms: Option<u64>,
    /// Whether the random faults last until the store has failed over. Otherwise their times
    /// follow from the seed alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_failovers: bool,
    /// Whether a healthy majority must serve, during the faults and after the final reads.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requires_majority: bool,
    /// Whether nobody stated the store's clocks, so that a violation which needs perfect ones is
    /// undecided. Otherwise the clocks are those of `guarantees`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unstated_clocks: bool,
    /// The names of the nodes from which random faults pick, in order, if nodes have names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fault_targets: Vec<String>,
    /// Whether the nodes had loopback addresses and link proxies, because the machine gave them no
    /// namespaces. A repetition uses whichever its own machine allows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_namespaces: bool,
    /// Seed for the operations and for the nodes' random choices.
    pub seed: u64,
    /// A fixed script of operations with their clients and times. Without one, each idle client
    /// takes the workload's next operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations: Option<Script>,
    /// The faults to inject, and their times.
    pub faults: FaultPlan,
}

impl Plan {
    /// Creates a plan with default settings, the first workload that the system supports, and every
    /// kind of fault that it supports.
    pub fn new(profile: Profile, nodes: u16, seed: u64, time: Duration) -> Self {
        let workload = profile.workload(None).unwrap_or_default();
        let Profile { name, guarantees, faults: kinds, .. } = profile;
        Plan {
            version: crate::run_files::version::current().into(),
            store: name,
            bug: None,
            guarantees: guarantees.for_cluster_size(nodes),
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
            recovery_timeout_ms: None,
            awaits_failovers: true,
            requires_majority: true,
            unstated_clocks: false,
            fault_targets: Vec::new(),
            without_namespaces: false,
            seed,
            operations: None,
            faults: FaultPlan::Drawn { kinds, swarm: false, seed, time, nodes },
        }
    }
}

#[doc(hidden)]
impl Plan {
    /// Default operation timeout, in milliseconds. It is longer than an election, so that most
    /// operations survive one, and much shorter than a partition.
    pub const OPERATION_TIMEOUT_MS: u64 = 1_000;

    /// Returns the timeout of a final read. A short client timeout makes operations indeterminate,
    /// but must not keep a healthy store from returning all of its data.
    pub fn final_read_timeout(&self) -> Duration {
        Duration::from_millis(self.operation_timeout_ms.max(Plan::OPERATION_TIMEOUT_MS))
    }

    /// Default memory limit of a live run, in MiB.
    pub(crate) const MEMORY_LIMIT_MIB: u32 = 8_192;

    /// Returns whether no value is written to a register twice.
    pub(crate) fn has_unique_values(&self) -> bool {
        match &self.operations {
            Some(script) if script.steady_load().is_none() => script.has_unique_values(),
            _ => {
                self.workload.custom().is_none()
                    && ["register", "delete"].contains(&self.workload.name)
            }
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
    pub fn store_label(&self) -> Option<String> {
        let (store, name) = split_store_name(&self.store)?;
        let path_end = store.to_ascii_lowercase().find(".toml:");
        Some(name.to_owned() + path_end.map_or("", |end| &store[end + ".toml".len()..]))
    }

    /// Creates a new directory under `parent` for a run of this plan.
    ///
    /// # Errors
    /// See [`RunDir::create`].
    pub fn create_directory(&self, parent: &Path) -> io::Result<RunDir> {
        let store = RunDir::name_of_store(&self.store);
        let name = format!("{store}-{}-{}", self.workload.name, self.seed);
        RunDir::create(parent, &name, SystemTime::now())
    }

    /// Returns the time that the store may take to recover, if the plan states one.
    pub fn recovery_timeout(&self) -> Option<Duration> {
        self.recovery_timeout_ms.map(Duration::from_millis)
    }

    /// Replaces the clocks by which the plan's store is taken to order writes.
    pub fn state_clocks(&mut self, clocks: Clocks) {
        self.expected |= self.guarantees.clocks != clocks;
        self.guarantees.clocks = clocks;
        self.unstated_clocks = false;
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
            quote_path(as_given(&self.store)),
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
