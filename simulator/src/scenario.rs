//! Scenarios: a simulated run as data that people can read, edit, cut down and check in.
//!
//! A seed is only a short name for a scenario: [`Scenario::generate`] draws one from it, and from
//! then on the scenario decides everything. What it still leaves to chance, such as how long each
//! message takes, is drawn from its own seed.

mod file;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::RngExt;
use rashomon_harness::comparison::plan::WARM_UP;
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::plan::Plan;
use rashomon_harness::script::Script;
use rashomon_harness::streams::{Stream, stream};
use rashomon_harness::system::Profile;
use rashomon_harness::workload::WorkloadName;
use rashomon_nemesis::{FaultKind, FaultPlan, Mixture, Moment, Schedule, UnknownNode};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::environment::{Environment, draw_kinds, scheduled};
use super::random_faults::RandomFault;
use super::{Recorded, Settings, Values, churn, strikes};

pub use file::ScenarioFile;

/// A simulated run before it is run. Its text form is TOML; see `docs/sim.md`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The name of the store.
    pub store: String,
    /// The planted bug, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// By which guarantees it is judged, if not by those that the store gives.
    #[serde(default, alias = "contract", skip_serializing_if = "Option::is_none")]
    pub guarantees: Option<Guarantees>,
    /// What it is known to come to: `valid`, or what a violation shows, such as `stale-read`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<String>,
    /// What the operations are a part of: it says by which model they are judged.
    pub workload: WorkloadName,
    /// Number of nodes.
    pub nodes: u16,
    /// Decides what is left to chance: latencies, losses, election timers.
    pub seed: u64,
    /// When the clients end their work and everything is healed.
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub time_limit: Duration,
    /// How long a client waits for one operation.
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub operation_timeout: Duration,
    /// What the schedule was drawn from, if from a mixture.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mixture: Option<Mixture>,
    /// Which fault strikes when.
    #[serde(default)]
    #[serde(deserialize_with = "read_schedule")]
    pub schedule: Schedule,
    /// Which client asks for what, and when.
    pub operations: Script,
    /// Whether every operation of a client begins at another node than the one before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub roam: bool,
    /// Whether faults of links strike clients too: a client reaches those nodes only that its home
    /// node exchanges messages with.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client_links: bool,
    /// What keys and values look like to the store.
    #[serde(default, skip_serializing_if = "Values::is_plain")]
    pub values: Values,
    /// So many clients, the first ones, have no session, and send no write again.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub sessionless: u16,
    /// Whether the store's tables and queues are so small that the run fills them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub small_limits: bool,
    /// How unkind the world is all along.
    #[serde(default)]
    pub climate: Environment,
}

/// Why a scenario cannot be run.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// Its file cannot be read.
    #[error("cannot read the scenario {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// Its file is no scenario.
    #[error("{} is no scenario", .0.display())]
    Form(PathBuf, #[source] Box<toml::de::Error>),
    /// It makes no sense.
    #[error("{} cannot be run: {}", .0.display(), .1)]
    Sense(PathBuf, Nonsense),
}

fn read_schedule<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Schedule, D::Error> {
    let schedule = Schedule::deserialize(deserializer)?;
    schedule.check_simulated().map_err(serde::de::Error::custom)?;
    Ok(schedule)
}

/// What makes no sense about a scenario.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Nonsense {
    /// There are no nodes, or too many.
    #[error("`nodes` must be from 1 to {FIRST_MAX}")]
    Nodes,
    /// The schedule adds too many nodes.
    #[error("the schedule may add nodes up to n{NODES_MAX}")]
    Added,
    /// It takes no time, or too much.
    #[error("`time_limit` must be more than nothing and at most an hour")]
    TimeLimit,
    /// An operation takes no time, or too much.
    #[error("`operation_timeout` must be from a millisecond to a minute")]
    Timeout,
    /// Clocks are too fast or too slow.
    #[error("`drift_ppm` must be at most {max}", max = Environment::DRIFT_PPM_MAX)]
    Drift,
    /// A fault names a node that there is none of.
    #[error(transparent)]
    Node(#[from] UnknownNode),
    /// Something happens after the end.
    #[error("`{0}` is after the time limit")]
    Late(String),
}

/// The greatest number of nodes at the beginning.
const FIRST_MAX: u16 = 63;
/// The greatest number of a node, those included that the schedule adds: more than it adds in an hour.
pub(super) const NODES_MAX: u16 = 10_000;
/// The longest simulated run, not counting the warm-up of a comparison.
const LONGEST: Duration = Duration::from_secs(3_600);
/// How long a client waits for one operation: as in a live run, or in other seeds about as long as
/// an election takes. Clients that soon give up and ask for something else keep those leaders at
/// work that nobody follows.
const OPERATION_TIMEOUTS: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_secs(1),
    Duration::from_millis(300),
    Duration::from_millis(100),
];

impl Scenario {
    /// The scenario of a seed.
    pub fn generate(seed: u64, settings: &Settings) -> Self {
        if let Some(choices) = &settings.choices {
            return choices.scenario(seed, settings);
        }
        let mut rng = stream(seed, Stream::LinkFault);
        let kinds = draw_kinds(&settings.nemesis, &mut rng);
        let profile = &settings.profile;
        let mut climate = Environment::draw(&kinds, profile.trusts_clocks, &mut rng);
        if !profile.survives_disk_loss {
            climate.every.set(RandomFault::BitRot, None);
        }
        let (time_limit, nodes) = (settings.time_limit, settings.nodes);
        let patience = stream(seed, Stream::Patience).random_range(0..OPERATION_TIMEOUTS.len());
        let leads = profile.has_leader;
        let mut schedule =
            strikes::schedule(&scheduled(&kinds), time_limit, (nodes, leads), &mut rng);
        if kinds.0.contains(&FaultKind::Membership) {
            let cuts = kinds.0.contains(&FaultKind::Partition);
            schedule = churn::with_churn(&schedule, time_limit, (nodes, leads), cuts, &mut rng);
        }
        let mixture = settings.swarm.then(|| Mixture::draw(&profile.mixed_faults(), seed));
        if let Some(mixture) = &mixture {
            schedule = mixture.schedule(seed, time_limit, nodes);
            if mixture.weights.contains_key(&FaultKind::Membership) {
                // Members that go would leave a minority of them sound.
                climate.every.set(RandomFault::BitRot, None);
            }
        }
        if let Some(given) = &settings.schedule {
            let in_time = given.filter_map(|step| (step.at <= time_limit).then(|| step.clone()));
            // What it leaves open is decided by its own seed, if it has one.
            let open = if given.seed() == 0 { seed } else { given.seed() };
            schedule = in_time.with_seed(open);
        }
        Scenario {
            store: profile.name.clone(),
            bug: settings.bug.clone(),
            expect: None,
            workload: settings.workload,
            nodes,
            seed,
            time_limit,
            operation_timeout: OPERATION_TIMEOUTS[patience],
            mixture,
            schedule,
            operations: Script::draw(
                settings.workload,
                (settings.concurrency, settings.rate),
                time_limit,
                &mut stream(seed, Stream::Operations),
            ),
            client_links: false,
            // Who leads is found by the word of others; where nobody does, what a client sees at one
            // node must hold at the next.
            roam: !leads && stream(seed, Stream::Roaming).random_bool(0.5),
            guarantees: None,
            values: Values::Integers,
            sessionless: 0,
            small_limits: false,
            climate,
        }
    }

    /// The scenario of a live run's plan, in a world without any trouble of its own.
    pub fn of(plan: &Plan) -> Self {
        let schedule = match &plan.faults {
            FaultPlan::Given(schedule) => schedule.clone(),
            FaultPlan::Drawn { seed, .. } => {
                Schedule::new(*seed, plan.faults.steps().map(|(_, step)| step).collect())
            }
        };
        Scenario {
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
            operations: plan.operations.clone().unwrap_or_default(),
            roam: plan.roam,
            client_links: plan.client_links,
            values: Values::Integers,
            sessionless: 0,
            small_limits: false,
            climate: Environment::FAIR,
        }
    }

    /// Reads a scenario from its file.
    ///
    /// # Errors
    /// When it cannot be read or makes no sense.
    pub fn read(path: &Path) -> Result<Self, ScenarioError> {
        ScenarioFile::read(path).map(|file| file.scenario)
    }

    /// Whether it makes sense.
    ///
    /// # Errors
    /// What does not.
    pub fn check(&self) -> Result<(), Nonsense> {
        if !(1..=FIRST_MAX).contains(&self.nodes) {
            return Err(Nonsense::Nodes);
        }
        if self.schedule.last_added(self.nodes) > NODES_MAX {
            return Err(Nonsense::Added);
        }
        if self.time_limit.is_zero() || self.time_limit > LONGEST + WARM_UP {
            return Err(Nonsense::TimeLimit);
        }
        let timeout = self.operation_timeout;
        if !(Duration::from_millis(1)..=Duration::from_secs(60)).contains(&timeout) {
            return Err(Nonsense::Timeout);
        }
        if self.climate.drift_ppm > Environment::DRIFT_PPM_MAX {
            return Err(Nonsense::Drift);
        }
        self.schedule.check(self.nodes)?;
        let step = self.schedule.steps().iter().find(|step| step.at > self.time_limit);
        let planned = self.operations.operations().iter().find(|op| op.at > self.time_limit);
        match (step.map(ToString::to_string), planned.map(ToString::to_string)) {
            (Some(late), _) | (_, Some(late)) => Err(Nonsense::Late(late)),
            (None, None) => Ok(()),
        }
    }

    /// The text of its file.
    pub fn to_toml(&self) -> String {
        toml::to_string_pretty(self).expect("a scenario is a table of tables and values")
    }

    /// The same run in so many words: only the operations that were begun, and faults on the nodes
    /// that they struck.
    pub fn resolved(&self, recorded: &Recorded) -> Self {
        let operations = self.operations.operations();
        let begun = recorded.begun.iter().map(|place| operations[*place].clone()).collect();
        let pool = self.operations.pool();
        Scenario {
            operations: pool.into_iter().fold(Script::new(begun), Script::with_pool),
            // Recorded steps have no scopes.
            schedule: if self.schedule.cures_partially() {
                self.schedule.clone()
            } else {
                Schedule::new(0, recorded.struck.clone())
            },
            ..self.clone()
        }
    }

    /// The plan that a live run of this would have; it is what the judge goes by. Operations stand in the
    /// scenario alone.
    pub fn plan(&self, profile: &Profile) -> Plan {
        let time_limit_s = self.time_limit.as_secs_f64();
        let asked = self.guarantees.clone();
        let guarantees =
            asked.map(|asked| Guarantees { clocks: profile.guarantees.clocks, ..asked });
        Plan {
            version: rashomon_harness::version::current().into(),
            store: self.store.clone(),
            bug: self.bug.clone(),
            expected: guarantees.is_some(),
            guarantees: guarantees.unwrap_or_else(|| profile.guarantees.clone()),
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
            seed: self.seed,
            operations: None,
            faults: FaultPlan::Given(self.schedule.clone()),
        }
    }

    /// The same with its operations: what is run.
    pub(crate) fn live_plan(&self, profile: &Profile) -> Plan {
        Plan { operations: Some(self.operations.clone()), ..self.plan(profile) }
    }
}

fn is_zero(count: &u16) -> bool {
    *count == 0
}

fn write_time<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    Moment(*time).serialize(serializer)
}

fn read_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    Moment::deserialize(deserializer).map(|moment| moment.0)
}
