//! The faults of a run as they were asked for: by their kinds, or step by step.
//!
//! A schedule that is drawn depends on a few numbers alone, so these are what a run writes down, and its
//! steps are drawn again when they are needed. A run of months costs no more memory than one of seconds.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::directive::Directive;
use crate::fault::Fault;
use crate::generate::{FaultKind, FaultKinds};
use crate::node_fault::NodeFault;
use crate::rounds::Rounds;
use crate::schedule::{Schedule, Scope, Step, rng_of_step};
use crate::shutdown::Shutdown;
use crate::steps::{Batch, InOrder, in_order};
use crate::swarm::{Mixture, Strikes};
use crate::text::Moment;

/// Which faults a run has, and when.
///
/// ```
/// # use rashomon_nemesis::FaultPlan;
/// # use std::time::Duration;
/// let time = Duration::from_secs(20);
/// let kinds = "partition,kill".parse().expect("there are such kinds");
/// let plan = FaultPlan::Drawn { kinds, swarm: false, seed: 1, time, nodes: 5 };
/// let (number, first) = plan.steps().next().expect("there is time for a fault");
/// assert_eq!((number, first.to_string().as_str()), (0, "at 1.38s cut leader | rest"));
/// assert_eq!(plan.arguments(), "--nemesis partition,kill");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum FaultPlan {
    /// Faults of these kinds, drawn from a seed.
    Drawn {
        /// The kinds of fault that there may be.
        kinds: FaultKinds,
        /// Whether the seed draws a [`Mixture`] of the kinds first, so that some are left out.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        swarm: bool,
        /// The seed of faults, times and nodes.
        seed: u64,
        /// The length of the run.
        #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
        time: Duration,
        /// The number of nodes when the run begins.
        nodes: u16,
    },
    /// A schedule written by hand.
    Given(Schedule),
}

impl FaultPlan {
    /// The steps in order of time, each with its number. They are drawn one after the other, as they are
    /// asked for, and equal those of [`Schedule::generate`] or [`Mixture::schedule`].
    pub fn steps(&self) -> Steps {
        let source = match self {
            FaultPlan::Drawn { kinds, swarm: false, seed, time, nodes } => {
                Source::Rounds(Box::new(Rounds::new(kinds, *seed, *time, *nodes)))
            }
            FaultPlan::Drawn { kinds, swarm: true, seed, time, nodes } => {
                Source::Swarm(Box::new(Mixture::draw(kinds, *seed).strikes(*seed, *time, *nodes)))
            }
            FaultPlan::Given(schedule) => Source::Given(schedule.steps().to_vec().into_iter()),
        };
        Steps(in_order(source).enumerate())
    }

    /// The random numbers that decide what the step of this number leaves open, as
    /// [`Schedule::rng`] gives them.
    pub fn rng(&self, number: usize) -> ChaCha8Rng {
        match self {
            FaultPlan::Drawn { seed, .. } => rng_of_step(*seed, number),
            FaultPlan::Given(schedule) => schedule.rng(number),
        }
    }

    /// Returns the scope of the step with this number, if it has one.
    pub fn scope(&self, number: usize) -> Option<&Scope> {
        match self {
            FaultPlan::Drawn { .. } => None,
            FaultPlan::Given(schedule) => schedule.scope(number),
        }
    }

    /// Returns the crash point or administrative action of the step with this number, if it has one.
    pub fn directive(&self, number: usize) -> Option<&Directive> {
        self.given()?.directive(number)
    }

    /// Returns the text of the step with this number, if it is a step of a given schedule.
    pub fn step_text(&self, number: usize) -> Option<String> {
        self.given()?.step_text(number)
    }

    fn given(&self) -> Option<&Schedule> {
        match self {
            FaultPlan::Drawn { .. } => None,
            FaultPlan::Given(schedule) => Some(schedule),
        }
    }

    /// The mixture that the faults are drawn from, if the plan asks for one.
    pub fn mixture(&self) -> Option<Mixture> {
        match self {
            FaultPlan::Drawn { kinds, swarm: true, seed, .. } => Some(Mixture::draw(kinds, *seed)),
            _ => None,
        }
    }

    /// The kinds of fault that the run has: those of the mixture, if there is one.
    pub fn kinds(&self) -> FaultKinds {
        match (self, self.mixture()) {
            (_, Some(mixture)) => mixture.kinds(),
            (FaultPlan::Drawn { kinds, .. }, None) => kinds.clone(),
            (FaultPlan::Given(schedule), None) => {
                let kinds = schedule.steps().iter().filter_map(|step| FaultKind::of(&step.fault));
                FaultKinds(kinds.chain(schedule.fails_calls().then_some(FaultKind::Disk)).collect())
            }
        }
    }

    /// Whether a schedule of the user's has a fault for which programs need disks of their own: the power
    /// fails, or the disk is full.
    pub fn needs_disks(&self) -> bool {
        let FaultPlan::Given(schedule) = self else { return false };
        let needs_one = |step: &Step| {
            let fault = &step.fault;
            matches!(fault, Fault::Shutdown(Shutdown::Unplug, _) | Fault::Node(NodeFault::Fill, _))
        };
        schedule.steps().iter().any(needs_one)
    }

    /// Whether the schedule has crash points, or asks for a list of them, so that nodes must be supervised.
    pub fn needs_supervisor(&self) -> bool {
        self.given().is_some_and(Schedule::needs_supervisor)
    }

    /// Whether the schedule has the step `list crash-points`.
    pub fn lists_crash_points(&self) -> bool {
        self.given().is_some_and(Schedule::lists_crash_points)
    }

    /// Returns the time of `space crash-points by`, if the schedule has that line.
    pub fn spacing(&self) -> Option<Duration> {
        self.given()?.spacing()
    }

    /// Whether a step of a written schedule cuts the power of a node.
    pub fn has_power_loss(&self) -> bool {
        let is_one = |step: &Step| matches!(step.fault, Fault::Shutdown(Shutdown::Unplug, _));
        self.given().is_some_and(|schedule| schedule.steps().iter().any(is_one))
    }

    /// Whether a step adds, removes or retires members.
    pub fn changes_members(&self) -> bool {
        let changes = |(_, step): (usize, Step)| {
            matches!(step.fault, Fault::Add(_) | Fault::Remove(_) | Fault::Retire(_))
        };
        // Only a plan that has such steps is searched: others may have a billion steps. The first one
        // is among the first few hundred.
        self.kinds().0.contains(&FaultKind::Membership) && self.steps().any(changes)
    }

    /// The faults as arguments of the command line, beside the seed, the length of the run and the number
    /// of nodes.
    pub fn arguments(&self) -> String {
        match self {
            FaultPlan::Drawn { swarm: true, .. } => "--nemesis swarm".to_owned(),
            FaultPlan::Drawn { kinds, .. } => format!("--nemesis {kinds}"),
            FaultPlan::Given(schedule) => {
                let steps = schedule.lines().into_iter().map(|line| format!("; {line}"));
                let steps = steps.collect::<String>().replace('\'', r"'\''");
                format!("--schedule 'seed {}{steps}'", schedule.seed())
            }
        }
    }
}

/// The steps of a [`FaultPlan`] in order of time, each with its number.
#[derive(Clone, Debug)]
pub struct Steps(std::iter::Enumerate<InOrder<Source>>);

impl Iterator for Steps {
    type Item = (usize, Step);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next()
    }
}

/// Where steps come from.
#[derive(Clone, Debug)]
enum Source {
    Rounds(Box<Rounds>),
    Swarm(Box<Strikes>),
    Given(std::vec::IntoIter<Step>),
}

impl Iterator for Source {
    type Item = Batch;

    fn next(&mut self) -> Option<Batch> {
        match self {
            Source::Rounds(rounds) => rounds.next(),
            Source::Swarm(strikes) => strikes.next(),
            Source::Given(steps) => {
                steps.next().map(|step| Batch { begins: step.at, steps: vec![step] })
            }
        }
    }
}

fn write_time<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    Moment(*time).serialize(serializer)
}

fn read_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    Moment::deserialize(deserializer).map(|Moment(time)| time)
}
