//! The plan of a run: every choice resolved, so that the run can be read about and repeated.

mod file;
pub(crate) mod models;
mod request;
mod roles;

use std::time::Duration;

use rashomon_checker::model::Model;
use rashomon_nemesis::FaultPlan;
use serde::{Deserialize, Serialize};

use crate::guarantees::Guarantees;
use crate::judge::ByKey;
use crate::run::run_dir::RunDir;
use crate::script::Script;
use crate::shell::quote;
use crate::subject::Subject;
use crate::system::Profile;
use crate::workload::{Reads, WorkloadName};

pub use file::{Claims, PlanFile, PlanFileError};
pub use models::ConsistencyModel;
pub use request::{
    Nemesis, Request, check_bug, check_directives, check_schedule, profile, random_seed, workload,
};
pub use roles::{expand_roles, names_roles};

/// What a run does, fully resolved; written to `plan.toml` in the run's directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The [version](crate::version::current) of Rashomon that made the plan.
    pub version: String,
    /// The system under test with its settings, as in `eventual:r=2,w=2`.
    pub store: String,
    /// The planted bug, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// By what the system is judged.
    pub guarantees: Guarantees,
    /// Whether that was asked for, and is not what the system guarantees.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expected: bool,
    /// Number of nodes.
    pub nodes: u16,
    /// What the clients do.
    pub workload: WorkloadName,
    /// Number of clients that work at the same time.
    pub concurrency: u16,
    /// Operations per second, all clients together.
    pub rate: f64,
    /// How long the clients work, in seconds.
    pub time_limit_s: f64,
    /// How long a client waits for one operation, in milliseconds.
    pub operation_timeout_ms: u64,
    /// Whether every operation of a client begins at another node than the one before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub roam: bool,
    /// Whether faults of links strike clients too: a client reaches only those nodes that its home node
    /// exchanges messages with.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client_links: bool,
    /// Whether the nodes leave traces.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trace_nodes: bool,
    /// How much memory the nodes and the test may take together, if not [`Plan::MEMORY_LIMIT_MIB`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_limit_mib: Option<u32>,
    /// Seed of the operations and of what nodes leave to chance.
    pub seed: u64,
    /// Which client performs what, and when; if not given, every free client performs what the workload
    /// has next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations: Option<Script>,
    /// Which fault strikes when.
    pub faults: FaultPlan,
}

/// Splits a store file that has a `name` into the store as the user gave it, and that name.
fn split_name(store: &str) -> Option<(&str, &str)> {
    let is_file = store.split(':').any(crate::text_file::is_toml);
    let (store, name) = store.rsplit_once(Plan::NAME_SETTING)?;
    let store = store.strip_suffix([':', ','])?;
    (is_file && RunDir::file_name(name) == name).then_some((store, name))
}

/// Returns a store as the user gave it, for commands and messages.
pub fn as_given(store: &str) -> &str {
    split_name(store).map_or(store, |(store, _)| store)
}

impl Plan {
    /// How long a client waits for one operation, in milliseconds: longer than an election takes, so that most
    /// operations outlive one, and much shorter than a partition.
    pub const OPERATION_TIMEOUT_MS: u64 = 1_000;

    /// Begins the last setting of a store file that has a name.
    pub const NAME_SETTING: &'static str = "@name=";

    /// How much memory a live run may take if nobody says, in MiB.
    pub const MEMORY_LIMIT_MIB: u32 = 8_192;

    /// A plan for a system with all faults that it can have, and otherwise what a run has if nobody asks
    /// for anything else.
    pub fn new(profile: Profile, nodes: u16, seed: u64, time: Duration) -> Self {
        let Profile { name, guarantees, faults: kinds, .. } = profile;
        Plan {
            version: crate::version::current().into(),
            store: name,
            bug: None,
            guarantees,
            expected: false,
            nodes,
            workload: WorkloadName::default(),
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

    /// Whether there will be so many operations that the history is to be packed.
    pub fn is_long(&self) -> bool {
        self.rate * self.time_limit_s >= 1e6
    }

    /// The model of its history, if the verdict can be had while that grows, without keeping it.
    pub fn online_model(&self) -> Option<Model> {
        let has_keys = matches!(self.workload.reads, Reads::Each(_));
        let Ok(Subject::Object(model)) = self.workload.model.parse() else { return None };
        (has_keys && ByKey::can_judge(&model, &self.guarantees)).then_some(model)
    }

    /// Returns the store as reports call it: `orders (store.toml:w=1)` for a store file with the name `orders`.
    pub fn store_title(&self) -> String {
        split_name(&self.store)
            .map_or(self.store.clone(), |(store, name)| format!("{name} ({store})"))
    }

    /// How long the clients work.
    pub fn time_limit(&self) -> Duration {
        Duration::from_secs_f64(self.time_limit_s)
    }

    /// The command that repeats this run. A run of real processes is never the same twice; what is the
    /// same are its operations, its faults and their times.
    pub fn command(&self) -> String {
        let mut command = format!(
            "rashomon test --store {} --workload {} {} --nodes {} --concurrency {} --rate {} \
             --time-limit {}s --seed {}",
            quote(as_given(&self.store)),
            self.workload,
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
        if self.operation_timeout_ms != Plan::OPERATION_TIMEOUT_MS {
            command += &format!(" --operation-timeout {}ms", self.operation_timeout_ms);
        }
        if self.expected {
            command += &format!(" --expect '{}'", self.guarantees.names());
        }
        for (flag, is_set) in [
            ("--client-links", self.client_links),
            ("--roam", self.roam),
            ("--trace-nodes", self.trace_nodes),
        ] {
            if is_set {
                command += &format!(" {flag}");
            }
        }
        command
    }
}
