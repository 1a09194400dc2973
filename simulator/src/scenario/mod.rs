//! Scenarios: descriptions of simulated runs that users can read, edit, minimise and check in.
//!
//! A seed is shorthand for a scenario. [`Scenario::generate`] expands it, and the scenario then
//! determines the whole run. The remaining randomness, such as message latencies, comes from the
//! scenario's own seed.

pub mod choices;
pub mod environment;
pub mod file;
pub(crate) mod settings;
pub mod tuning;
pub(crate) mod value_encoding;
pub mod walk;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::RngExt;
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::migrate::FormatNumber;
use rashomon_harness::internal::run_files::version;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_harness::system::Profile;
use rashomon_nemesis::internal::language::fault::UnknownNode;
use rashomon_nemesis::internal::language::schedule::random::swarm::Mixture;
use rashomon_nemesis::internal::language::syntax::TextDuration;
use rashomon_nemesis::{FaultKind, FaultPlan, Schedule};
use rashomon_search::comparison::plan::WARM_UP;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::faults::random_faults::RandomFault;
use crate::faults::{churn, schedules};
use crate::scenario::settings::Settings;
use choices::Choices;
use environment::Environment;
use environment::kinds::{random_kinds, scheduled_kinds};
use file::ScenarioFile;
use tuning::Tuning;
use value_encoding::Values;

/// The complete description of a simulated run. It is stored as TOML; see `docs/sim.md`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The number of the file's format. A file without one may have the names of any format.
    #[serde(default)]
    pub format_number: FormatNumber,
    /// The name of the store, with its settings. With the suffix `@default`, a built-in store has
    /// the other settings of a live run. Otherwise the seed chooses them, and `election` applies only
    /// with the suffix `@random`. A last suffix `@synchronised` makes the clocks agree at the start.
    pub store: String,
    /// The planted bug, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// The guarantees to check, if they differ from those that the store claims.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guarantees: Option<Guarantees>,
    /// The expected result: `valid`, or a kind of violation such as `stale-read`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<String>,
    /// The workload that the operations belong to, which selects the model to check them against.
    pub workload: WorkloadName,
    /// Number of nodes.
    pub nodes: u16,
    /// Seed for the remaining randomness: latencies, message loss and election timers.
    pub seed: u64,
    /// Time at which the workload ends and all faults are healed, such as `7s`.
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub time_limit: Duration,
    /// Client timeout for one operation, such as `200ms`.
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub operation_timeout: Duration,
    /// The random weighting of fault kinds from which the schedule was generated, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mixture: Option<Mixture>,
    /// The fault schedule, with one step per line, such as `at 0.7s cut leader | rest`.
    #[serde(default)]
    #[serde(deserialize_with = "read_schedule")]
    pub schedule: Schedule,
    /// The operations to invoke, one per line, such as `at 0.6s client 0 write x0 1`.
    pub operations: Script,
    /// Whether each client moves to the next node after every operation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub roam: bool,
    /// Whether partitions also affect clients. If so, a client can only reach the nodes that its
    /// assigned node can exchange messages with.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client_links: bool,
    /// The encoding of keys and values sent to the store.
    #[serde(default, skip_serializing_if = "Values::is_plain")]
    pub values: Values,
    /// Number of clients that have no session, counted from client 0. They never retry an
    /// indeterminate write.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub sessionless: u16,
    /// Whether to make the store's tables and queues small enough for the run to fill them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub small_limits: bool,
    /// The environment: network, disk and clock conditions that apply throughout the run.
    #[serde(default)]
    pub environment: Environment,
}

/// An error from loading a scenario file.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// The file cannot be read.
    #[error("cannot read the scenario {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// The file cannot be parsed as a scenario.
    #[error("{} is not a valid scenario", .0.display())]
    Form(PathBuf, #[source] Box<toml::de::Error>),
    /// The scenario fails validation.
    #[error("{} cannot be run: {}", .0.display(), .1)]
    Sense(PathBuf, InvalidScenario),
}

fn read_schedule<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Schedule, D::Error> {
    let schedule = Schedule::deserialize(deserializer)?;
    schedule.check_simulated().map_err(serde::de::Error::custom)?;
    Ok(schedule)
}

/// The reason why a scenario is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidScenario {
    /// The number of nodes is zero or too large.
    #[error("`nodes` must be from 1 to {INITIAL_NODES_MAX}")]
    Nodes,
    /// The schedule adds too many nodes.
    #[error("the schedule adds too many nodes; the highest allowed is n{NODES_MAX}")]
    Added,
    /// The time limit is zero or too long.
    #[error("`time_limit` must be greater than zero and at most an hour")]
    TimeLimit,
    /// The operation timeout is out of range.
    #[error("`operation_timeout` must be from a millisecond to a minute")]
    Timeout,
    /// The clock drift is too large.
    #[error("`drift_ppm` must be at most {max}", max = Environment::DRIFT_PPM_MAX)]
    Drift,
    /// A fault refers to a node that does not exist.
    #[error(transparent)]
    Node(#[from] UnknownNode),
    /// A step or an operation is scheduled after the time limit.
    #[error("`{0}` is after the time limit")]
    Late(String),
}

/// Maximum initial cluster size.
const INITIAL_NODES_MAX: u16 = 63;
/// Highest node number, including added nodes. No generated schedule reaches it within an hour.
pub(super) const NODES_MAX: u16 = 10_000;
/// Maximum time limit of a scenario. A comparison of stores may add its warm-up time to this.
const MAX_TIME_LIMIT: Duration = Duration::from_secs(3_600);
/// The client timeouts that a seed chooses from: one second, as in live runs, or about the duration
/// of an election. With a short timeout, clients give up quickly and keep sending new operations to
/// a deposed leader.
const OPERATION_TIMEOUTS: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_secs(1),
    Duration::from_millis(300),
    Duration::from_millis(100),
];

impl Scenario {
    /// Returns the scenario as TOML.
    pub fn to_toml(&self) -> String {
        toml::to_string_pretty(self).expect("a scenario can be serialized as TOML")
    }
}

#[doc(hidden)]
impl Scenario {
    /// Generates the scenario for `seed`.
    pub fn generate(seed: u64, settings: &Settings) -> Self {
        let scenario = match settings.random_parameters() {
            Some(parameters) => parameters.generate_scenario(seed, settings),
            None => Scenario::with_fixed_parameters(seed, settings),
        };
        let Some(Choices { fixed, .. }) = &settings.choices else { return scenario };
        Scenario {
            roam: scenario.roam || fixed.roam,
            client_links: fixed.client_links,
            operation_timeout: fixed.operation_timeout.unwrap_or(scenario.operation_timeout),
            guarantees: fixed.expect.clone(),
            ..scenario
        }
    }

    /// Generates the scenario for `seed` with the store, workload and clients of `settings`, even if
    /// it has choices for them.
    fn with_fixed_parameters(seed: u64, settings: &Settings) -> Self {
        let mut rng = stream(seed, Stream::LinkFault);
        let kinds = random_kinds(&settings.nemesis, &mut rng);
        let profile = &settings.profile;
        let mut environment = Environment::generate(&kinds, profile.trusts_clocks, &mut rng);
        if !profile.survives_disk_loss {
            environment.every.set(RandomFault::BitRot, None);
        }
        let (time_limit, nodes) = (settings.time_limit, settings.nodes);
        let timeout_index =
            stream(seed, Stream::Patience).random_range(0..OPERATION_TIMEOUTS.len());
        let has_leader = profile.has_leader;
        let mut schedule = schedules::generate_schedule(
            &scheduled_kinds(&kinds),
            time_limit,
            (nodes, has_leader),
            &mut rng,
        );
        if kinds.0.contains(&FaultKind::Membership) {
            let has_partitions = kinds.0.contains(&FaultKind::Partition);
            schedule = churn::with_churn(
                &schedule,
                time_limit,
                (nodes, has_leader),
                has_partitions,
                &mut rng,
            );
        }
        let mixture = settings.swarm.then(|| Mixture::generate(&profile.mixed_faults(), seed));
        if let Some(mixture) = &mixture {
            schedule = mixture.schedule(seed, time_limit, nodes);
            if mixture.weights.contains_key(&FaultKind::Membership) {
                // With bit rot, removing members could leave only a minority with intact disks.
                environment.every.set(RandomFault::BitRot, None);
            }
        }
        if let Some(given) = &settings.schedule {
            // If the given schedule specifies its own seed, that seed determines its random
            // choices.
            let schedule_seed = if given.seed() == 0 { seed } else { given.seed() };
            let seeded = given.clone().with_seed(schedule_seed);
            schedule = seeded.filter_map(|step| (step.at <= time_limit).then(|| step.clone()));
        }
        let scenario = Scenario {
            format_number: FormatNumber,
            store: Tuning::Random.mark(&profile.name),
            bug: settings.bug.clone(),
            expect: None,
            workload: settings.workload,
            nodes,
            seed,
            time_limit,
            operation_timeout: OPERATION_TIMEOUTS[timeout_index],
            mixture,
            schedule,
            operations: Script::generate(
                settings.workload,
                (settings.concurrency, settings.rate),
                time_limit,
                &mut stream(seed, Stream::Operations),
            ),
            client_links: false,
            // Clients of a leader-based store are redirected to the leader anyway. In a leaderless
            // store, roaming tests that the guarantees hold across nodes.
            roam: !has_leader && stream(seed, Stream::Roaming).random_bool(0.5),
            guarantees: None,
            values: Values::Integers,
            sessionless: 0,
            small_limits: false,
            environment,
        };
        if settings.has_walk() { walk::with_walk(scenario, settings) } else { scenario }
    }

    /// Converts the plan of a live run into a scenario with a fault-free environment.
    pub(crate) fn from_plan(plan: &Plan) -> Self {
        let schedule = match &plan.faults {
            FaultPlan::Given(schedule) => schedule.clone(),
            FaultPlan::Drawn { seed, .. } => {
                Schedule::new(*seed, plan.faults.steps().map(|(_, step)| step).collect())
            }
        };
        Scenario {
            format_number: FormatNumber,
            store: plan.store.clone(),
            bug: plan.bug.clone(),
            guarantees: plan.expected.then(|| plan.guarantees.clone()),
            expect: None,
            workload: plan.workload,
            nodes: plan.nodes,
            seed: plan.seed,
            time_limit: plan.time_limit(),
            operation_timeout: Duration::from_millis(plan.operation_timeout_ms),
            mixture: None,
            schedule,
            operations: plan.operations.clone().unwrap_or_default().listed(),
            roam: plan.roam,
            client_links: plan.client_links,
            values: Values::Integers,
            sessionless: 0,
            small_limits: false,
            environment: Environment::FAULT_FREE,
        }
    }

    /// Reads a scenario from a file.
    ///
    /// # Errors
    /// If the file cannot be read or is not a valid scenario.
    pub fn read(path: &Path) -> Result<Self, ScenarioError> {
        ScenarioFile::read(path).map(|file| file.scenario)
    }

    /// Validates the scenario.
    ///
    /// # Errors
    /// Returns the first problem found.
    pub fn check(&self) -> Result<(), InvalidScenario> {
        if !(1..=INITIAL_NODES_MAX).contains(&self.nodes) {
            return Err(InvalidScenario::Nodes);
        }
        if self.schedule.last_added(self.nodes) > NODES_MAX {
            return Err(InvalidScenario::Added);
        }
        if self.time_limit.is_zero() || self.time_limit > MAX_TIME_LIMIT + WARM_UP {
            return Err(InvalidScenario::TimeLimit);
        }
        let timeout = self.operation_timeout;
        if !(Duration::from_millis(1)..=Duration::from_secs(60)).contains(&timeout) {
            return Err(InvalidScenario::Timeout);
        }
        if self.environment.drift_ppm > Environment::DRIFT_PPM_MAX {
            return Err(InvalidScenario::Drift);
        }
        self.schedule.check(self.nodes)?;
        let step = self.schedule.steps().iter().find(|step| step.at > self.time_limit);
        let planned = self.operations.operations().iter().find(|op| op.at > self.time_limit);
        match (step.map(ToString::to_string), planned.map(ToString::to_string)) {
            (Some(late), _) | (_, Some(late)) => Err(InvalidScenario::Late(late)),
            (None, None) => Ok(()),
        }
    }

    /// Returns the equivalent plan of a live run, which is used to check the history. The plan
    /// omits the operations.
    pub fn plan(&self, profile: &Profile) -> Plan {
        let time_limit_s = self.time_limit.as_secs_f64();
        let requested = self.guarantees.clone();
        let guarantees =
            requested.map(|requested| requested.with_default_clocks(&profile.guarantees));
        Plan {
            version: version::current().into(),
            store: Tuning::split(&self.store).0.to_owned(),
            bug: self.bug.clone(),
            expected: guarantees.is_some(),
            guarantees: guarantees
                .unwrap_or_else(|| profile.guarantees.clone())
                .for_cluster_size(self.nodes),
            nodes: self.nodes,
            workload: self.workload,
            concurrency: self.operations.clients(),
            rate: self.operations.operations().len() as f64 / time_limit_s,
            time_limit_s,
            operation_timeout_ms: self.operation_timeout.as_millis() as u64,
            roam: self.roam,
            client_links: self.client_links,
            trace_nodes: false,
            memory_limit_mib: None,
            recovery_timeout_ms: None,
            awaits_failovers: false,
            requires_majority: false,
            unstated_clocks: false,
            fault_targets: Vec::new(),
            without_namespaces: false,
            seed: self.seed,
            operations: None,
            faults: FaultPlan::Given(self.schedule.clone()),
        }
    }

    /// Like [`Self::plan`], but includes the operations, so that the harness can execute it.
    pub(crate) fn plan_with_operations(&self, profile: &Profile) -> Plan {
        Plan { operations: Some(self.operations.clone()), ..self.plan(profile) }
    }
}

fn is_zero(count: &u16) -> bool {
    *count == 0
}

fn write_time<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    TextDuration(*time).serialize(serializer)
}

fn read_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    TextDuration::deserialize(deserializer).map(|moment| moment.0)
}
