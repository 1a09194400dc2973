//! Fault plans: the faults requested for a run, given either as fault kinds or as an explicit
//! schedule.
//!
//! A random schedule is determined by a few parameters, so a run stores only those and regenerates
//! the steps on demand. Memory use is therefore independent of the length of the run.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::language::fault::Fault;
use crate::language::fault::node_fault::NodeFault;
use crate::language::fault::shutdown::Shutdown;
use crate::language::schedule::random::fault_rounds::FaultRounds;
use crate::language::schedule::random::generate::{FaultKind, FaultKinds};
use crate::language::schedule::random::step_order::{FaultSteps, TimeOrderedSteps, in_time_order};
use crate::language::schedule::random::swarm::{Mixture, SwarmFaultGenerator};
use crate::language::schedule::step::Step;
use crate::language::schedule::{Schedule, rng_of_step};
use crate::language::syntax::TextDuration;

/// The faults of a run and their timing.
///
/// ```
/// # use rashomon_nemesis::FaultPlan;
/// # use std::time::Duration;
/// let time = Duration::from_secs(20);
/// let kinds = "partition,kill".parse().expect("valid fault kinds");
/// let plan = FaultPlan::Drawn { kinds, swarm: false, seed: 1, time, nodes: 5 };
/// let (number, first) = plan.steps().next().expect("the plan has a step");
/// assert_eq!((number, first.to_string().as_str()), (0, "at 1.38s cut leader | rest"));
/// assert_eq!(plan.arguments(), "--nemesis partition,kill");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum FaultPlan {
    /// A random schedule, generated from a seed.
    Drawn {
        /// The fault kinds to choose from.
        kinds: FaultKinds,
        /// Whether to use swarm testing, in which the seed first selects a random subset of the
        /// kinds and their weights (a [`Mixture`]).
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        swarm: bool,
        /// The seed that determines the faults, their times and their targets.
        seed: u64,
        /// The duration of the run, such as `20s`.
        #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
        #[cfg_attr(feature = "schema", schemars(with = "String"))]
        time: Duration,
        /// The initial number of nodes.
        nodes: u16,
    },
    /// An explicit schedule.
    Given(Schedule),
}

#[doc(hidden)]
impl FaultPlan {
    /// Returns the steps in time order, each with its index. Random steps are generated lazily, and
    /// equal those of [`Schedule::generate`] or [`Mixture::schedule`].
    pub fn steps(&self) -> Steps {
        let source = match self {
            FaultPlan::Drawn { kinds, swarm: false, seed, time, nodes } => {
                StepSource::FaultRounds(Box::new(FaultRounds::new(kinds, *seed, *time, *nodes)))
            }
            FaultPlan::Drawn { kinds, swarm: true, seed, time, nodes } => {
                StepSource::Swarm(Box::new(
                    Mixture::generate(kinds, *seed).generate_faults_lazily(*seed, *time, *nodes),
                ))
            }
            FaultPlan::Given(schedule) => StepSource::Given(schedule.steps().to_vec().into_iter()),
        };
        Steps(in_time_order(source).enumerate())
    }

    /// Returns the random number generator that chooses the targets of step `number`, like
    /// [`Schedule::rng`].
    pub fn rng(&self, number: usize) -> ChaCha8Rng {
        match self {
            FaultPlan::Drawn { seed, .. } => rng_of_step(*seed, number),
            FaultPlan::Given(schedule) => schedule.rng(number),
        }
    }

    /// Returns the step with this number, if the plan is an explicit schedule.
    pub fn step(&self, number: usize) -> Option<&Step> {
        self.explicit_schedule()?.steps().get(number)
    }

    /// Returns the schedule, unless the faults are random.
    pub fn explicit_schedule(&self) -> Option<&Schedule> {
        match self {
            FaultPlan::Drawn { .. } => None,
            FaultPlan::Given(schedule) => schedule.random_faults().is_none().then_some(schedule),
        }
    }

    /// Returns the randomly chosen fault kinds and weights of this run, if the plan uses swarm
    /// testing.
    pub fn mixture(&self) -> Option<Mixture> {
        match self {
            FaultPlan::Drawn { kinds, swarm: true, seed, .. } => {
                Some(Mixture::generate(kinds, *seed))
            }
            FaultPlan::Drawn { .. } => None,
            FaultPlan::Given(schedule) => schedule.random_faults()?.mixture(schedule.seed()),
        }
    }

    /// Returns the fault kinds of the run. With swarm testing, these are only the kinds that the
    /// seed selected.
    pub fn kinds(&self) -> FaultKinds {
        match (self, self.mixture()) {
            (_, Some(mixture)) => mixture.kinds(),
            (FaultPlan::Drawn { kinds, .. }, None) => kinds.clone(),
            (FaultPlan::Given(schedule), None) => {
                if let Some(faults) = schedule.random_faults() {
                    return faults.kinds().clone();
                }
                let kinds = schedule.faults().filter_map(FaultKind::of);
                FaultKinds(
                    kinds.chain(schedule.fails_disk_calls().then_some(FaultKind::Disk)).collect(),
                )
            }
        }
    }

    /// Returns `true` if an explicit schedule contains a power loss or a full disk, or if random
    /// faults may fill the disks of external nodes. These nodes then need dedicated disks.
    pub fn needs_disks(&self) -> bool {
        let Some(schedule) = self.explicit_schedule() else {
            return self.disk_faults().is_some_and(|disk| disk.fills_disks);
        };
        let needs_disk = |fault: &Fault| {
            matches!(
                fault,
                Fault::Shutdown(Shutdown::PowerLoss, _) | Fault::Node(NodeFault::FullDisk, _)
            )
        };
        schedule.faults().any(needs_disk)
    }

    /// Returns `true` if the schedule uses or lists crash points, so that nodes must run under the
    /// ptrace supervisor.
    pub fn needs_supervisor(&self) -> bool {
        self.explicit_schedule().is_some_and(Schedule::needs_supervisor)
    }

    /// Returns `true` if the schedule has the line `list crash-points`.
    pub fn lists_crash_points(&self) -> bool {
        self.explicit_schedule().is_some_and(|schedule| schedule.settings().lists_crash_points)
    }

    /// Returns `true` if the schedule has the line `track first-start`.
    pub fn tracks_first_start(&self) -> bool {
        self.explicit_schedule().is_some_and(|schedule| schedule.settings().tracks_first_start)
    }

    /// Returns `true` if the schedule has the line `allow async-io`.
    pub fn allows_async_io(&self) -> bool {
        self.explicit_schedule().is_some_and(|schedule| schedule.settings().allows_async_io)
    }

    /// Returns the minimum interval between crash points, if the schedule sets one with `space
    /// crash-points by`.
    pub fn spacing(&self) -> Option<Duration> {
        Some(self.explicit_schedule()?.settings().spacing?.0)
    }

    /// Returns `true` if an explicit schedule contains a power loss, or if random faults cut the
    /// power of external nodes.
    pub fn has_power_loss(&self) -> bool {
        let is_power_loss =
            |fault: &Fault| matches!(fault, Fault::Shutdown(Shutdown::PowerLoss, _));
        self.explicit_schedule().is_some_and(|schedule| schedule.faults().any(is_power_loss))
            || self.disk_faults().is_some()
    }

    /// Returns `true` if any step adds, removes or retires members.
    pub fn changes_members(&self) -> bool {
        let changes = |(_, step): (usize, Step)| {
            matches!(step.fault(), Some(Fault::Add(_) | Fault::Remove(_) | Fault::Retire(_)))
        };
        // Check the fault kinds before scanning the steps, because a plan may have a billion steps.
        // If the kinds include membership changes, the scan finds one within a few hundred steps.
        self.kinds().0.contains(&FaultKind::Membership) && self.steps().any(changes)
    }

    /// Returns the command-line arguments that request this plan, excluding the run's seed,
    /// duration and number of nodes.
    pub fn arguments(&self) -> String {
        match self {
            FaultPlan::Drawn { swarm: true, .. } => "--nemesis swarm".to_owned(),
            FaultPlan::Drawn { kinds, .. } => format!("--nemesis {kinds}"),
            FaultPlan::Given(schedule) => {
                if let Some(arguments) = schedule.random_arguments() {
                    return arguments;
                }
                let steps = schedule.compact_lines().into_iter().map(|line| format!("; {line}"));
                let steps = Schedule::name_nodes(&steps.collect::<String>(), schedule.node_names());
                let steps = steps.replace('\'', r"'\''");
                format!("--schedule 'seed {}{steps}'", schedule.seed())
            }
        }
    }
}

/// Iterator over the steps of a [`FaultPlan`] in time order, each with its index.
#[derive(Clone, Debug)]
pub struct Steps(std::iter::Enumerate<TimeOrderedSteps<StepSource>>);

impl Iterator for Steps {
    type Item = (usize, Step);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next()
    }
}

/// The source of a plan's steps.
#[derive(Clone, Debug)]
enum StepSource {
    FaultRounds(Box<FaultRounds>),
    Swarm(Box<SwarmFaultGenerator>),
    Given(std::vec::IntoIter<Step>),
}

impl Iterator for StepSource {
    type Item = FaultSteps;

    fn next(&mut self) -> Option<FaultSteps> {
        match self {
            StepSource::FaultRounds(rounds) => rounds.next(),
            StepSource::Swarm(faults) => faults.next(),
            StepSource::Given(steps) => {
                steps.next().map(|step| FaultSteps { begins: step.at, steps: vec![step] })
            }
        }
    }
}

fn write_time<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    TextDuration(*time).serialize(serializer)
}

fn read_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    TextDuration::deserialize(deserializer).map(|TextDuration(time)| time)
}
